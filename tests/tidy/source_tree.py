"""The source tree as the tidy rules see it: text by path, what it imports, where its functions are.

A rule is a function from a tree to breaches. So each is tried twice: on this repository, where
only listed exceptions may break it, and on a tree of a few lines that must break it.
"""

from __future__ import annotations

import ast
import functools
import re
from collections.abc import Callable, Container, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from mrcore.base.importing import PausedGC

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = (".ci", "benchmarks", "csrc", "docs", "mrcore", "tests")
SUFFIXES = (".py", ".pyx", ".pxd", ".pyi", ".c", ".h", ".toml", ".md", ".sh", ".yml")
NAMES = (".gitignore", "Makefile", "run")

Tree = Mapping[str, str]  # path, relative and with slashes -> text


class Breach(NamedTuple):
    """One place that breaks a rule."""

    key: str  # what an exception is listed under: a path, or path::function
    what: str


Rule = Callable[[Tree], Iterator[Breach]]


class Import(NamedTuple):
    """One imported name, such as ``os.path`` or ``mrcore.errors.InputError``."""

    module: str
    line: int
    typing_only: bool


@functools.cache
def read_tree() -> Tree:
    """The files that people write: no build products, no data. They are read once."""
    folders = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*")]
    return {
        path.relative_to(ROOT).as_posix(): path.read_text(encoding="utf-8")
        for path in sorted([*ROOT.iterdir(), *folders])
        if path.is_file() and (path.suffix in SUFFIXES or path.name in NAMES) and "__pycache__" not in path.parts
    }


def breaches(rule: Rule, tree: Tree, exceptions: Mapping[str, str] | None = None) -> list[str]:
    """Lines that say what breaks a rule, and which exceptions nothing needs any more."""
    exceptions = exceptions or {}
    found = list(rule(tree))
    unused = exceptions.keys() - {breach.key for breach in found}
    return [f"{breach.key}: {breach.what}" for breach in found if breach.key not in exceptions] + [
        f"{key}: listed as an exception that is no longer needed" for key in sorted(unused)
    ]


def python_files(tree: Tree, under: str = "mrcore/") -> Iterator[tuple[str, str]]:
    """Path and text of the .py files below a folder."""
    return ((path, text) for path, text in tree.items() if path.startswith(under) and path.endswith(".py"))


def nodes_in(text: str) -> list[ast.AST]:
    """Returns the nodes of a module, without the contexts of names. ``ast.walk`` takes longer than the parser."""
    with PausedGC():
        nodes: list[ast.AST] = [ast.parse(text)]
        for node in nodes:  # which grows
            if type(node) in (ast.Name, ast.Constant):
                continue
            for field in node._fields:
                value = getattr(node, field)
                if type(value) is list:
                    nodes += [child for child in value if isinstance(child, ast.AST)]
                elif isinstance(value, ast.AST):
                    nodes.append(value)
    return nodes


@functools.cache
def module_name(path: str) -> str:
    """``mrcore/engine/task.py`` is ``mrcore.engine.task``."""
    return re.sub(r"(/__init__)?\.\w+$", "", path).replace("/", ".")


@functools.cache
def imports(path: str, text: str) -> tuple[Import, ...]:
    """Everything that a Python or Cython file imports, wherever in it."""
    is_python = path.endswith((".py", ".pyi"))
    with PausedGC():
        return tuple(_python_imports(ast.parse(text).body) if is_python else _cython_imports(text))


def longest_module(dotted_name: str, modules: Container[str]) -> str:
    """Returns the module that a dotted name begins with; an empty text if there is none."""
    while dotted_name and dotted_name not in modules:
        dotted_name = dotted_name.rpartition(".")[0]
    return dotted_name


def modules_in_strings(text: str, modules: Container[str]) -> Iterator[str]:
    """Yields the modules that string literals name, as lazy tables, preload lists and ``import_module`` do.

    A name may be relative to ``mrcore``, or to a package that an f-string in the same file begins with.
    """
    packages = _COMPUTED_NAME.findall(text)
    yield from (package for package in packages if package != "mrcore" and package in modules)
    for name in _DOTTED_STRING.findall(text):
        if name.startswith("mrcore."):
            if (module := longest_module(name, modules)) not in ("", "mrcore"):
                yield module
            continue
        for package in dict.fromkeys(["mrcore", *packages]):
            module = longest_module(f"{package}.{name}", modules)
            if module.count(".") >= package.count(".") + 2:  # or it is a file name, such as "corpus.jsonl"
                yield module


_DOTTED_STRING = re.compile(r'"(\w+(?:\.\w+)+)(?::\w+)?\.?"')
_COMPUTED_NAME = re.compile(r'\bf"(mrcore[\w.]*)\.\{')


def _python_imports(statements: list[ast.stmt], typing_only: bool = False) -> Iterator[Import]:
    for node in statements:
        if isinstance(node, ast.Import):
            yield from (Import(alias.name, node.lineno, typing_only) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = "." * node.level + (node.module or "")
            yield from (Import(f"{module}.{alias.name}", node.lineno, typing_only) for alias in node.names)
        is_guard = isinstance(node, ast.If) and getattr(node.test, "id", getattr(node.test, "attr", "")) == _GUARD
        for field in ("body", "orelse", "handlers", "finalbody", "cases"):
            if inner := getattr(node, field, None):
                yield from _python_imports(inner, typing_only or (is_guard and field == "body"))


_GUARD = "TYPE_CHECKING"
_CYTHON_IMPORT = re.compile(r"^\s*(?:from\s+([\w.]+)\s+)?c?import\s+([\w., ]+)")


def _cython_imports(text: str) -> Iterator[Import]:
    for number, line in enumerate(text.splitlines(), 1):
        if found := _CYTHON_IMPORT.match(line):
            for name in found[2].split(","):
                yield Import(f"{found[1]}.{name.split()[0]}" if found[1] else name.split()[0], number, False)
