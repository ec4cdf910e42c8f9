"""Reads the parts of a function object that every analysis of user code needs."""

from __future__ import annotations

import types
from typing import Any


def cell_content(cell: types.CellType, default: object = None) -> Any:
    """Returns the value of a closure variable, or ``default`` if it is not assigned."""
    try:
        return cell.cell_contents
    except ValueError:
        return default


def closure_of(function: types.FunctionType, default: object = None) -> dict[str, Any]:
    """Returns a function's closure variables by name, with ``default`` for those that are not assigned."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    return {name: cell_content(cell, default) for name, cell in cells}


def with_nested_code(code: types.CodeType) -> list[types.CodeType]:
    """Returns a code object, and those of all functions and classes inside it."""
    codes = [code]
    for outer in codes:
        codes += [constant for constant in outer.co_consts if isinstance(constant, types.CodeType)]
    return codes
