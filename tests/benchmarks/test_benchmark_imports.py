"""What benchmarks and examples import of mrcore exists."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]


def imported() -> Iterator[tuple[Path, str, str]]:
    """Each name that they take from a module of mrcore."""
    for path in sorted([*ROOT.glob("benchmarks/**/*.py"), *ROOT.glob("docs/examples/*.py")]):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == "mrcore":
                yield from ((path, str(node.module), alias.name) for alias in node.names)


def exists(module: str, name: str) -> bool:
    try:
        return hasattr(importlib.import_module(module), name) or bool(importlib.import_module(f"{module}.{name}"))
    except ImportError:
        return False


def test_all_names_that_benchmarks_import_exist():
    found = list(imported())
    assert len(found) > 50
    assert [each for each in found if not exists(*each[1:])] == []
