"""Which packages may open sockets and start processes, and what may not decide an order."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest
from source_tree import Breach, Rule, Tree, breaches, imports, nodes_in, python_files, read_tree

MAY_ASK_ADDRESSES = {
    "mrcore/distributed/dask_ray/resumable_executor.py::_stable_digest": "caches digests of values",
    "mrcore/distributed/shared_values.py::_ValueTable.with_references": "knows objects again; the specs give the order",
    "mrcore/connectors/kafka/avro_resolution.py::Resolution._resolve_type": "recognizes resolved records",
    "mrcore/engine/udf/side_effects.py::_Walk._follow": "finds the objects that it has visited already",
    "mrcore/engine/needs.py::names_in": "knows lists again; the specs give the order",
    "mrcore/engine/expr/expressions.py::_flatten_calls": "finds visited calls; their arguments decide the order",
    "mrcore/engine/operators/user_functions.py::UserObject.__hash__": "equal plans share a file; no order follows",
    "mrcore/plan/digests.py::_digest_of_field": "live nodes with one function are equal; nothing is written by it",
    "mrcore/engine/udf/canonical.py::address_of": "finds what was met before; nothing is written or sorted by it",
}

MAY_CONNECT = tuple(
    f"mrcore/{package}/"
    for package in (
        "net",
        "transfer",
        "connectors",
        "executors",
        "distributed",
        "runtime",
        "streaming/runner",
        "bench",
        "engine/programs",
    )
)
CONNECTING = {"asyncio", "multiprocessing", "pty", "socket", "socketserver", "ssl", "subprocess"}
SPAWNING = ("os.posix_spawn", "os.fork", "os.exec", "os.spawn", "os.system", "os.popen")

TAKES_IN_ORDER = {"list", "tuple", "iter", "next", "enumerate", "map", "zip", "join", "dict", "fromkeys", "reversed"}


def calls(tree: Tree, pattern: str) -> Iterator[tuple[str, str, ast.Call]]:
    """path::function, dotted name of what is called, and the call; only of files that match the pattern."""
    for path, text in python_files(tree):
        for where, name, call in _calls_of(text) if re.search(pattern, text) else ():
            yield f"{path}::{where}", name, call


def _calls_of(text: str) -> list[tuple[str, str, ast.Call]]:
    found: list[tuple[str, str, ast.Call]] = []

    def visit(node: ast.AST, where: str) -> None:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, ast.Call):
                found.append((where, ast.unparse(child.func), child))
            inner = where
            if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                inner = f"{where}.{child.name}" if where else child.name
            visit(child, inner)

    visit(ast.parse(text), "")
    return found


def few_packages_start_and_connect(tree: Tree) -> Iterator[Breach]:
    for path, text in python_files(tree):
        of_stores = "mrcore/storage/stores/http_", "mrcore/storage/stores/machine_cache.py"
        if not path.startswith((*MAY_CONNECT, "mrcore/service/", "mrcore/client/", *of_stores)):
            for found in imports(path, text):
                if found.module.split(".")[0] in CONNECTING and not found.typing_only:
                    yield Breach(path, f"imports {found.module}: sockets and processes are opened in {MAY_CONNECT}")
    for where, name, _ in calls(tree, "|".join(SPAWNING)):
        if name.startswith(SPAWNING) and not where.startswith(MAY_CONNECT):
            yield Breach(where, f"calls {name}: processes are started in {MAY_CONNECT}")


def new_interpreters_look_past_the_current_folder(tree: Tree) -> Iterator[Breach]:
    """In a clone it holds an mrcore without its kernels; anywhere, some file that poses as a module."""
    for path, text in tree.items():
        for node in nodes_in(text) if path.endswith(".py") and "sys.executable" in text else ():
            if type(node) in (ast.List, ast.Tuple) and "executable" in map(_last_name, node.elts):
                words = [ast.unparse(element) for element in node.elts]
                first = words.index("sys.executable") if "sys.executable" in words else len(words)
                options = words[first + 1 : first + 2]
                if options and options[0] in ("'-c'", "'-m'"):
                    yield Breach(path, f"line {node.lineno}: starts Python with {options[0]}: put '-P' before it")


def no_order_by_address_or_hash(tree: Tree) -> Iterator[Breach]:
    for where, name, _ in calls(tree, r"\b(hash|id)\("):
        if name in ("hash", "id"):
            yield Breach(where, f"calls {name}(), which differs from process to process")


def no_set_decides_an_order(tree: Tree) -> Iterator[Breach]:
    """Sees sets that are displayed, called for, annotated, or bound to a name in the same file."""
    kinds = {ast.For, ast.comprehension, ast.Call, ast.Assign, ast.AnnAssign, ast.arg}
    for path, text in python_files(tree):
        nodes = [node for node in nodes_in(text) if type(node) in kinds]
        names = _set_names(nodes)
        for node in nodes:
            if isinstance(node, ast.For | ast.comprehension) and _is_set(node.iter, names):
                yield Breach(path, f"iterates over the set {ast.unparse(node.iter)}: sort it")
            elif isinstance(node, ast.Call) and _last_name(node.func) in TAKES_IN_ORDER:
                for argument in node.args:
                    if _is_set(argument, names):
                        yield Breach(path, f"takes the set {ast.unparse(argument)} in its order: sort it")


def _last_name(node: ast.expr) -> str:
    return getattr(node, "id", None) or getattr(node, "attr", "")


def _is_set_type(annotation: ast.expr) -> bool:
    if isinstance(annotation, ast.BinOp):
        return _is_set_type(annotation.left)
    if isinstance(annotation, ast.Subscript):
        return _is_set_type(annotation.value)
    return getattr(annotation, "id", "") in ("set", "frozenset")


def _set_names(nodes: list[ast.AST]) -> set[str]:
    names = set()
    for node in nodes:
        if isinstance(node, ast.Assign) and _is_set(node.value, set()):
            names |= {ast.unparse(target) for target in node.targets}
        elif isinstance(node, ast.AnnAssign) and _is_set_type(node.annotation):
            names.add(ast.unparse(node.target))
        elif isinstance(node, ast.arg) and node.annotation and _is_set_type(node.annotation):
            names.add(node.arg)
    return names


def _is_set(node: ast.expr, names: set[str]) -> bool:
    if isinstance(node, ast.IfExp):
        return _is_set(node.body, names) or _is_set(node.orelse, names)
    if isinstance(node, ast.BinOp):
        return _is_set(node.left, names) or _is_set(node.right, names)
    if isinstance(node, ast.Call):
        return getattr(node.func, "id", "") in ("set", "frozenset")
    return isinstance(node, ast.Set | ast.SetComp) or (bool(names) and ast.unparse(node) in names)


RULES: dict[Rule, dict[str, str]] = {
    few_packages_start_and_connect: {
        "mrcore/engine/a.py": "def f():\n    import subprocess",
        "mrcore/storage/b.py": "os.posix_spawnp('ls', [], {})",
        "mrcore/cli/c.py": "import asyncio.subprocess",
    },
    new_interpreters_look_past_the_current_folder: {
        "tests/a.py": "subprocess.run([sys.executable, '-c', 'import mrcore'])",
        "mrcore/executors/b.py": "os.posix_spawn(sys.executable, [sys.executable, '-m', 'mrcore.worker'], {})",
    },
    no_order_by_address_or_hash: {"mrcore/engine/a.py": "key = lambda x: hash(x)", "mrcore/cli/b.py": "id(3)"},
    no_set_decides_an_order: {
        "mrcore/engine/a.py": "for x in {1, 2}:\n    pass",
        "mrcore/engine/b.py": "def f(seen: set[int]) -> list[int]:\n    return [x + 1 for x in seen]",
        "mrcore/engine/c.py": "ready = set()\nout = tuple(ready)",
        "mrcore/engine/d.py": "self.live: set[str] = set()\nb','.join(self.live | other)",
    },
}
EXCEPTIONS: dict[Rule, dict[str, str]] = {no_order_by_address_or_hash: MAY_ASK_ADDRESSES}

SOUND = {
    "mrcore/executors/worker_process.py": "import socket\nos.posix_spawn(a, [sys.executable, '-P', '-m', 'b'], c)",
    "mrcore/engine/a.py": "s = {1}\nfor x in sorted(s):\n    s.add(x)\nlen(s), 1 in s, sorted(x for x in [1])",
}


@pytest.mark.parametrize("rule", RULES)
def test_this_repository_follows_each_socket_and_order_rule(rule: Rule) -> None:
    assert breaches(rule, read_tree(), EXCEPTIONS.get(rule)) == []


@pytest.mark.parametrize("rule", RULES)
def test_a_violation_of_each_socket_and_order_rule_is_detected(rule: Rule) -> None:
    for path, text in RULES[rule].items():
        assert breaches(rule, {path: text}), f"{path}: {text!r}"
    assert breaches(rule, SOUND) == []


def test_an_unused_exemption_is_a_violation() -> None:
    assert breaches(no_order_by_address_or_hash, SOUND, {"mrcore/a.py::f": "no longer true"}) == [
        "mrcore/a.py::f: listed as an exception that is no longer needed"
    ]
