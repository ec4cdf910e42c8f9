"""Plants a defect in mrcore while it runs: functions are given the code that they would have in another text.

A function keeps its identity, so whoever has imported it calls the new code, and nothing is imported anew: planting
costs the compilation of one module. What is not inside of a function cannot be planted.
"""

from __future__ import annotations

import contextlib
import importlib
from collections.abc import Iterator
from pathlib import Path
from types import CodeType, FunctionType, ModuleType

import mrcore

PACKAGE = Path(mrcore.__file__).parent


@contextlib.contextmanager
def planted(file: str, old: str, new: str) -> Iterator[None]:
    """Inside of this, ``new`` stands in a file of mrcore where ``old`` does.

    Raises:
        ValueError: ``old`` does not stand there, or more than once, or something changes that is in no function.
    """
    path = PACKAGE / file
    text = path.read_text()
    if text.count(old) != 1:
        raise ValueError(f"{file} holds {text.count(old)} times what is to be changed: {old}")
    module = importlib.import_module("mrcore." + file.removesuffix(".py").replace("/", "."))
    before = compile(text, str(path), "exec", dont_inherit=True)
    after = compile(text.replace(old, new), str(path), "exec", dont_inherit=True)
    changed = list(_changes(module, before, after))
    if not changed:
        raise ValueError(f"{file}: in no function: {old}")
    kept = [(function, function.__code__) for function, _ in changed]
    try:
        for function, code in changed:
            function.__code__ = code
        yield
    finally:
        for function, code in kept:
            function.__code__ = code


def _changes(module: ModuleType, before: CodeType, after: CodeType) -> Iterator[tuple[FunctionType, CodeType]]:
    """Functions whose code differs, of a module's or class's body, with the new code."""
    old = _parts(before)
    new = _parts(after)
    if before.co_code != after.co_code or before.co_names != after.co_names or list(old) != list(new):
        raise ValueError(f"{module.__name__}: outside of functions")
    for name, code in new.items():
        if (
            old[name].co_code == code.co_code
            and old[name].co_consts == code.co_consts
            and (old[name].co_names == code.co_names)
        ):
            continue
        found: object = module
        for part in name.split("."):
            found = vars(found)[part]
        if isinstance(found, type):
            yield from _changes(module, old[name], code)
        else:
            yield _function(found), code


def _parts(code: CodeType) -> dict[str, CodeType]:
    return {const.co_qualname: const for const in code.co_consts if isinstance(const, CodeType)}


def _function(found: object) -> FunctionType:
    if isinstance(found, property):
        found = found.fget
    if isinstance(found, (classmethod, staticmethod)):
        found = found.__func__
    assert isinstance(found, FunctionType), found
    return found
