"""Finds a predicate that compares words that are bytes with str, which are never equal: ``w not in {"the", "a"}``."""

from __future__ import annotations

import dis
import inspect
import types
from typing import Any

from mrcore.plan import nodes
from mrcore.plan.properties import element_type, maker_of

# what the stack of the predicate holds besides known values
_WORD = object()
_PAIR = object()
_UNKNOWN = object()
_KEEP_BYTES = ("lower", "upper", "strip", "lstrip", "rstrip")
_COLLECTIONS = (set, frozenset, list, tuple, dict)


def warning_of(plan: nodes.Node, function: object) -> str | None:
    """Returns the warning for a filter of words, lines or their counts that compares bytes with str, if it does."""
    maker = maker_of(plan)
    is_pair = element_type(plan) == "pairs"
    while isinstance(maker, nodes.Sort):
        maker = maker_of(maker.input)
    if isinstance(maker, nodes.Group) and isinstance(maker.aggregate, nodes.Counting):
        plan = maker.input
    if element_type(plan) != "bytes" or (found := str_compared(function, is_pair=is_pair)) is None:
        return None
    return (
        f"filter() compares bytes with the str {found[:40]!r}, and these are never equal: pass encoding='utf-8' to "
        "read_text(), or drop words with words(stop_words=[...])"
    )


def str_compared(function: object, *, is_pair: bool) -> str | None:
    """Returns a str with which a predicate compares its element, or the key of its pair; None if none can be seen.

    It follows the bytecode as far as values are certain, and runs none of it.
    """
    if isinstance(function, types.BuiltinMethodType | types.MethodWrapperType):
        return _str_among(function.__self__) if function.__name__ == "__contains__" and not is_pair else None
    if not isinstance(function, types.FunctionType) or not function.__code__.co_argcount:
        return None
    steps = list(dis.get_instructions(function))
    names = _names_of(function, _PAIR if is_pair else _WORD)
    for step in steps:
        for name in _operands(step) if "STORE" in step.opname or "DELETE" in step.opname else ():
            names.pop(name, None)
    if any(step.argval == "isinstance" for step in steps):  # it is written for both types
        return None
    stack: list[Any] = []
    for step in steps:
        if step.is_jump_target:
            stack.clear()
        if (found := _take(step, stack, names)) is not None:
            is_mixed = any(isinstance(one.argval, bytes) for one in steps) and step.opname == "COMPARE_OP"
            return None if is_mixed else found
    return None


def _names_of(function: types.FunctionType, element: object) -> dict[str, Any]:
    """Returns the values that the variables of a function have when it is called with one argument."""
    code = function.__code__
    names = dict(function.__globals__)
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        try:
            names[name] = cell.cell_contents
        except ValueError:  # not assigned yet
            names[name] = _UNKNOWN
    names |= dict.fromkeys((*code.co_varnames, *code.co_cellvars), _UNKNOWN)
    names |= zip(code.co_varnames[: code.co_argcount][::-1], (function.__defaults__ or ())[::-1], strict=False)
    return names | (function.__kwdefaults__ or {}) | {code.co_varnames[0]: element}


def _operands(step: dis.Instruction) -> tuple[Any, ...]:
    """Returns the variables that an instruction names. Since Python 3.13 there may be two."""
    return step.argval if isinstance(step.argval, tuple) else (step.argval,)


def _take(step: dis.Instruction, stack: list[Any], names: dict[str, Any]) -> str | None:
    """Applies an instruction to the known top of the stack; returns a str that it compares with the word."""
    kind = step.opname
    (left, right) = [_UNKNOWN, _UNKNOWN, *stack][-2:]
    if kind in ("LOAD_CONST", "LOAD_SMALL_INT"):
        stack.append(step.argval)
    elif kind.startswith(("LOAD_FAST", "LOAD_GLOBAL", "LOAD_DEREF")):
        stack += [names.get(name, _UNKNOWN) for name in _operands(step)]
    elif kind in ("LOAD_ATTR", "LOAD_METHOD") and right is _WORD:
        stack[-1] = _WORD if step.argval in _KEEP_BYTES else _UNKNOWN
    elif kind == "LOAD_ATTR" and stack:
        stack[-1] = inspect.getattr_static(right, step.argval, _UNKNOWN) if right is not _PAIR else _UNKNOWN
    elif kind in ("PRECALL", "CALL") and not step.arg and right is _WORD:
        pass
    elif (kind == "BINARY_SUBSCR" or step.argrepr == "[]") and left is _PAIR and type(right) is int and right == 0:
        stack[-2:] = [_WORD]
    else:
        stack.clear()
        if kind == "CONTAINS_OP" and left is _WORD:
            return _str_among(right)
        if kind == "COMPARE_OP" and step.argval in ("==", "!=") and (left is _WORD or right is _WORD):
            return _str_among((left if right is _WORD else right,))
    return None


def _str_among(values: Any) -> str | None:
    """Returns one of the values if these are a plain collection of str only."""
    is_plain = type(values) in _COLLECTIONS and all(type(one) is str for one in values)
    return min(values, default=None) if is_plain else None
