"""The simulator has a world, stories that play in it, and checkers that watch them: no import goes back."""

from __future__ import annotations

import graphlib
from collections.abc import Iterator

import pytest
from source_tree import Breach, Rule, Tree, breaches, imports, module_name, python_files, read_tree

TESTING = "mrcore/testing/"
ORDER = ("world", "stories", "checkers")


def imports_go_one_way(tree: Tree) -> Iterator[Breach]:
    for place, folder in enumerate(ORDER):
        for path, text in python_files(tree, f"{TESTING}{folder}/"):
            for found in imports(path, text):
                for later in ORDER[place + 1 :]:
                    if found.module.startswith(f"mrcore.testing.{later}."):
                        yield Breach(path, f"imports {found.module}: {folder} knows nothing of {later}")


def the_world_knows_no_protocol(tree: Tree) -> Iterator[Breach]:
    for path, text in python_files(tree, f"{TESTING}world/"):
        for found in imports(path, text):
            if found.module.startswith("mrcore.") and not found.module.startswith("mrcore.testing.world."):
                yield Breach(path, f"imports {found.module}: nodes of any protocol run in the world")


def no_module_imports_itself_by_others(tree: Tree) -> Iterator[Breach]:
    modules = {module_name(path): path for path, _ in python_files(tree, TESTING)}
    graph: dict[str, set[str]] = {}
    for module, path in modules.items():
        needed = {found.module for found in imports(path, tree[path]) if not found.typing_only}
        graph[module] = {name if name in modules else name.rpartition(".")[0] for name in needed} & modules.keys()
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        yield Breach(modules[error.args[1][0]], f"a circle: {' <- '.join(error.args[1])}")


RULES: dict[Rule, dict[str, str]] = {  # each rule with sources that break it
    imports_go_one_way: {
        "mrcore/testing/world/clock.py": "if TYPE_CHECKING:\n    from mrcore.testing.stories.cluster import Cluster",
        "mrcore/testing/stories/cluster.py": "def f():\n    from mrcore.testing.checkers import laws",
    },
    the_world_knows_no_protocol: {"mrcore/testing/world/host.py": "from mrcore.scheduler.attempt import AttemptId"},
    no_module_imports_itself_by_others: {
        "mrcore/testing/stories/cluster.py": "from mrcore.testing.stories import cluster",
    },
}
SOUND = {
    "mrcore/testing/world/clock.py": "import heapq\nif TYPE_CHECKING:\n    from mrcore.testing.world.disk import Disk",
    "mrcore/testing/world/disk.py": "from mrcore.testing.world.clock import Clock",
    "mrcore/testing/checkers/law.py": "from mrcore.testing.stories.story import Witness",
    "mrcore/testing/stories/story.py": "from mrcore.executors.coordinator.observer import Observer",
}


@pytest.mark.parametrize("rule", RULES)
def test_this_repository_keeps(rule: Rule) -> None:
    assert breaches(rule, read_tree()) == []


@pytest.mark.parametrize("rule", RULES)
def test_a_breach_is_seen_of(rule: Rule) -> None:
    for path, text in RULES[rule].items():
        assert breaches(rule, {path: text}), f"{path}: {text!r}"
    assert breaches(rule, SOUND) == []


def test_a_circle_of_several_modules_is_seen() -> None:
    circle = {f"mrcore/testing/{a}.py": f"from mrcore.testing.{b} import x" for a, b in ("ab", "bc", "ca")}
    assert breaches(no_module_imports_itself_by_others, circle)
