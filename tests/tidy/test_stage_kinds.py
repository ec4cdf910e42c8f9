"""General code never asks which kind of stage it has, and every kind has the same entry files."""

import ast
import re
import typing

import pytest
from source_tree import Breach, breaches, imports, nodes_in, python_files, read_tree

from mrcore import stages
from mrcore.engine.spec import TaskKind
from mrcore.stages.kind import StageKind

LOWERING = {
    "mrcore/plan/physical/lower.py": "it makes the stages, and extends them",
    "mrcore/plan/physical/counter_notes.py": "it checks where lowering has placed the functions of the user",
    "mrcore/plan/physical/shared_shuffles.py": "it rewrites the stages that lowering has made",
    "mrcore/streaming/planner/view_forms.py": "it rewrites a lowered aggregation, so that it leaves states for a view",
}
REDUCER_CLASSES = {"StageKind", "GroupPairs"}  # besides those that are imported from a kind's folder
INTERFACE_MEMBERS_MAX = 25


def kinds_stay_in_their_folders(tree):
    for path, text in python_files(tree):
        if path.startswith("mrcore/stages/") or not any(
            word in text for word in ("reducer", ".kind", "aggregation_of")
        ):
            continue
        imported = [found.module for found in imports(path, text) if found.module.startswith("mrcore.stages.")]
        classes = REDUCER_CLASSES | {module.rpartition(".")[2] for module in imported}
        for node in nodes_in(text):
            if _asks_for_the_kind(node, classes):
                yield Breach(path, f"line {node.lineno} asks for the kind of a stage: add a question to StageKind")


def _asks_for_the_kind(node, classes):
    if isinstance(node, ast.Match):
        return _is_reducer(node.subject)
    if isinstance(node, ast.Compare):
        return any(_is_folder_of_kind(side) for side in (node.left, *node.comparators))
    if not isinstance(node, ast.Call) or not node.args:
        return False
    function = ast.unparse(node.func)
    if function == "isinstance":
        named = {name.id for name in ast.walk(node.args[1]) if isinstance(name, ast.Name)}
        return _is_reducer(node.args[0]) or bool(named & classes)
    return function == "aggregation_of" or (function == "type" and _is_reducer(node.args[0]))


def _is_reducer(node):
    """Other things have a ``kind``, too, so that name counts only on a stage."""
    if not isinstance(node, ast.Attribute):
        return False
    return node.attr == "reducer" or (node.attr == "kind" and "stage" in ast.unparse(node.value))


def _is_folder_of_kind(node):
    return isinstance(node, ast.Attribute) and ast.unparse(node).endswith(("kind.folder", "reducer.folder"))


def test_only_lowering_asks_for_the_kind_of_a_stage():
    assert breaches(kinds_stay_in_their_folders, read_tree(), LOWERING) == []


@pytest.mark.parametrize(
    "question",
    [
        "isinstance(stage.reducer, Count)",
        "isinstance(graph.stages[0].kind, plan.Count)",
        "reducer = stage.reducer\nisinstance(reducer, GroupPairs)",
        "from mrcore.stages.text.plan import Count\nisinstance(reducer, Count | Index)",
        "type(stage.reducer) is Count",
        "match stage.reducer:\n    case Count():\n        pass",
        "stage.kind.folder == 'text'",
        "aggregation_of(stage)",
    ],
)
def test_checking_the_stage_kind_outside_of_stages_is_a_violation(question):
    assert breaches(kinds_stay_in_their_folders, {"mrcore/runtime/driver.py": question})
    assert breaches(kinds_stay_in_their_folders, {"mrcore/stages/text/driver.py": question}) == []


def test_general_code_does_not_ask_for_the_class_of_a_kinds_task():
    """Such a list of classes easily omits one. An assertion, which only narrows a type, is no question."""
    tags = {tag for kind in stages.KINDS.values() for tag in kind.tags}
    names = "|".join(task.__name__ for task in typing.get_args(TaskKind) if task.__struct_config__.tag in tags)
    question = re.compile(rf"(?<!assert )isinstance\([^()]*\b({names})\b")
    exempt = ("mrcore/stages/", "mrcore/plan/")  # the logical plan has nodes with some of the names
    asking = [path for path, text in python_files(read_tree()) if not path.startswith(exempt) and question.search(text)]
    assert asking == []


def test_each_folder_is_a_kind_with_the_three_entry_files():
    paths = [path.split("/")[2:] for path, _ in python_files(read_tree(), "mrcore/stages/")]
    assert {path[0] for path in paths if len(path) > 1} == set(stages.KINDS)
    for folder, kind in stages.KINDS.items():
        classes = [value for value in vars(stages.load(folder, "plan")).values() if isinstance(value, type)]
        assert {value.folder for value in classes if issubclass(value, StageKind)} == {"", folder}
        assert hasattr(stages.load(folder, "driver"), kind.driver)
        assert callable(stages.load(folder, "tasks").run)


def test_the_interface_stays_small():
    members = [name for name in vars(StageKind) if not name.startswith("_")]
    assert len(members) <= INTERFACE_MEMBERS_MAX, members
