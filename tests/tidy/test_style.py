"""The rules of style in CONTRIBUTING.md that ruff does not check."""

import ast
import re

import pytest
from source_tree import nodes_in, python_files, read_tree

FORMAT_EXEMPTION = re.compile(r"  # fmt: (?:skip|off)\b")
JUDGED_NODES = {ast.Assign, ast.AnnAssign, ast.AugAssign, ast.BinOp}


def faults_of_style(text):
    """Returns the line and a description of each."""
    faults = []
    exempted_lines = {text.count("\n", 0, match.start()) + 1 for match in FORMAT_EXEMPTION.finditer(text)}
    for node in nodes_in(text):
        if type(node) not in JUDGED_NODES:
            continue
        is_exempted = node.end_lineno in exempted_lines and isinstance(node, ast.Assign | ast.AnnAssign)
        if is_exempted and _is_table_of_constants(node.value):
            exempted_lines.remove(node.end_lineno)
        if isinstance(node, ast.Assign) and _is_multiple_assignment(node):
            faults.append((node.lineno, "write one assignment a line"))
        elif _multiplies_by_a_truth_value(node):
            faults.append((node.lineno, "write a condition instead of multiplying by a truth value"))
    rule = "only a literal table of constants may keep its own layout"
    return faults + [(number, rule) for number in sorted(exempted_lines)]


def _is_table_of_constants(value):
    if isinstance(value, ast.Call) and ast.unparse(value.func) == "frozenset" and value.args:
        value = value.args[0]
    literal = ast.List | ast.Tuple | ast.Set | ast.Dict | ast.Constant | ast.UnaryOp | ast.unaryop | ast.Load
    return value is not None and all(isinstance(node, literal) for node in ast.walk(value))


def _is_multiple_assignment(assignment):
    """A swap is none, nor is any assignment whose right side reads one of its targets."""
    target, *others = assignment.targets
    if others:
        return True
    if not isinstance(target, ast.Tuple) or not isinstance(assignment.value, ast.Tuple):
        return False
    if any(isinstance(item, ast.Starred) for item in (*target.elts, *assignment.value.elts)):
        return False
    written = {ast.unparse(item.value if isinstance(item, ast.Subscript) else item) for item in target.elts}
    read = {ast.unparse(node) for node in ast.walk(assignment.value) if isinstance(node, ast.Name | ast.Attribute)}
    return written.isdisjoint(read)


def _multiplies_by_a_truth_value(node):
    if not isinstance(node, ast.BinOp | ast.AugAssign) or not isinstance(node.op, ast.Mult):
        return False
    return any(map(_is_truth_value, [node.value] if isinstance(node, ast.AugAssign) else [node.left, node.right]))


def _is_truth_value(node):
    if isinstance(node, ast.BoolOp):
        return all(map(_is_truth_value, node.values))
    if isinstance(node, ast.Call):
        return ast.unparse(node.func) in ("bool", "isinstance")
    return isinstance(node, ast.Compare) or (isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not))


@pytest.mark.parametrize("folder", ["mrcore/", "tests/", "benchmarks/", "docs/"])
def test_this_repository_keeps_its_style(folder):
    files = python_files(read_tree(), folder)
    assert [f"{path}:{line}: {what}" for path, text in files for line, what in faults_of_style(text)] == []


@pytest.mark.parametrize(
    "text",
    [
        "first, last = 0, 1",
        "first = last = 0",
        "lines = [line] * bool(count)",
        "text = 's' * (count > 1)",
        "size *= is_large(file) is True or not is_cached",
        "call(1,\n     2)  # fmt" + ": skip",
        "SIZES = [\n    KIB, MIB,\n]  # fmt" + ": skip",
    ],
)
def test_a_fault_of_style_is_seen(text):
    assert len(faults_of_style(text)) == 1


@pytest.mark.parametrize(
    "text",
    ["a, b = b, a", "first, *others = 1, 2, 3", "a, b = pair", "size = 2 * count", "A = (\n-1, 'x')  # fmt" + ": skip"],
)
def test_sound_code_has_no_fault(text):
    assert faults_of_style(text) == []
