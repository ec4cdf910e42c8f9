"""Checks paths and numbers that users give to the functions of the library."""

from __future__ import annotations

import datetime
import functools
import os
import sys
from typing import Any, TypeVar, cast

from mrcore.base.urls import refuse_url, unfolded
from mrcore.dataflow.lineage import call_recorded
from mrcore.errors import MrcoreError, UsageError, shorten_traceback
from mrcore.storage.inputs.remote_files import host_and_place

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    ClassT = TypeVar("ClassT", bound=type)
    FunctionT = TypeVar("FunctionT", bound=Callable[..., Any])

Path = str | bytes | os.PathLike[str]


class Recorded:
    """An expression, or a part of one, that knows the call which made it, so that a type error can show that call."""

    __slots__ = ("_written",)
    _written: tuple[Any, tuple[Any, ...], dict[str, Any]]  # the function, its arguments and its keywords


def records_calls(function: FunctionT) -> FunctionT:
    """Decorates a function, so that a :class:`Recorded` result knows the call. An outer call replaces inner ones."""

    @functools.wraps(function)
    def recording(*arguments: Any, **keywords: Any) -> Any:
        return _recorded(function(*arguments, **keywords), recording, arguments, keywords)

    return cast("FunctionT", recording)


def _recorded(result: Any, function: Any, arguments: tuple[Any, ...], keywords: dict[str, Any]) -> Any:
    if isinstance(result, Recorded):
        first: Any = arguments or tuple(keywords.values())
        while type(first) in (list, tuple) and first:
            first = first[0]
        if result is not first and not hasattr(type(first), "plan"):  # coalesce(x) is x, and pipe() returns anything
            result._written = function, arguments, keywords
    return result


def explains_calls(**remedies: str) -> Callable[[FunctionT], FunctionT]:
    """Returns a decorator. With it, arguments that do not fit a function are a ``UsageError`` that says what does.

    It also does what :func:`mrcore.errors.short_tracebacks` does, and records the call for
    :mod:`mrcore.dataflow.lineage` and :mod:`mrcore.dataflow.expr.type_errors`.

    Args:
        remedies: what to write instead of keywords that the function lacks.
    """

    def decorate(function: Any) -> Any:
        @functools.wraps(function)
        def explained(*arguments: Any, **keywords: Any) -> Any:
            try:
                return function(*arguments, **keywords)
            except TypeError as error:
                if error.__traceback__ is None or error.__traceback__.tb_next is not None:  # it had begun
                    raise
                from mrcore.dataflow.diagnostics.guesses import wrong_call

                raise wrong_call(function, arguments, keywords, remedies, error) from None

        @functools.wraps(function)
        def checked(*arguments: Any, **keywords: Any) -> Any:
            try:
                return _recorded(call_recorded(explained, arguments, keywords), checked, arguments, keywords)
            except (MrcoreError, KeyboardInterrupt) as error:
                if getattr(error, "_mismatch", "") and arguments and hasattr(type(arguments[0]), "_restate"):
                    arguments[0]._restate(error, (checked, arguments, keywords), sys._getframe())
                shorten_traceback(error)
                raise

        return checked

    return decorate


def explains_methods(cls: ClassT) -> ClassT:
    """Applies :func:`explains_calls` to the public methods of a class, and records the operators of expressions."""
    for name, method in list(vars(cls).items()):
        if not name.startswith("_") and callable(method):
            setattr(cls, name, explains_calls()(method))
        elif name.startswith("__") and getattr(method, "__annotations__", {}).get("return") == "Expr":
            setattr(cls, name, records_calls(method))
    return cls


def explains_fields(cls: ClassT) -> ClassT:
    """Decorates an executor's named tuple, so that an unknown keyword is a ``UsageError`` that says what to write."""
    kind: Any = cls
    construct = kind.__new__

    @functools.wraps(construct)
    def checked(*arguments: Any, **keywords: Any) -> Any:
        for name in keywords:
            if name not in kind._fields:
                from mrcore.dataflow.diagnostics.guesses import unknown_field

                raise unknown_field(kind.__name__, name, kind._fields)
        return construct(*arguments, **keywords)

    kind.__new__ = staticmethod(checked)
    return cls


def waits_for_others(method: FunctionT) -> FunctionT:
    """Decorates a method of datasets that takes other datasets. If one of these is deferred, so is its result.

    See :class:`mrcore.dataflow.unbounded.deferred.Deferred`.
    """
    checked = explains_calls()(method)  # which tells a wrong call only of the function that it wraps itself

    @functools.wraps(method)
    def call(dataset: Any, /, *arguments: Any, **keywords: Any) -> Any:
        for argument in arguments:
            if hasattr(type(argument), "defer_call"):
                return argument.defer_call(dataset, method.__name__, arguments, keywords)
        return checked(dataset, *arguments, **keywords)

    return cast("FunctionT", call)


def missing_name(owner: Any, kind: str, name: str, elements: str | None = None) -> AttributeError:
    """Returns the error for an attribute that an object lacks; see
    :func:`mrcore.dataflow.diagnostics.guesses.unknown_name`.
    """
    if name.startswith("_"):  # libraries ask for these
        return AttributeError(f"{type(owner).__name__!r} object has no attribute {name!r}")
    from mrcore.dataflow.diagnostics.guesses import unknown_name

    return unknown_name(kind, name, dir(type(owner)), elements)


def operator_name(name: object) -> str:
    """Returns the ``name=`` of a stateful operator; empty if it has none."""
    if name is None:
        return ""
    if not isinstance(name, str) or not 0 < len(name) <= 100 or not name.isprintable() or "," in name:
        raise UsageError(f"name={name!r}: write up to 100 printable characters without a comma, such as 'cart'")
    return name


def warn(text: str) -> None:
    """Issues a ``UserWarning`` for the line of the user's program that called mrcore."""
    import warnings

    level = 2
    frame = sys._getframe(1)
    while frame.f_back is not None and frame.f_globals.get("__name__", "").partition(".")[0] == "mrcore":
        level = level + 1
        frame = frame.f_back
    warnings.warn(text, stacklevel=level)


def whole_number(value: object, least: int, what: str) -> int:
    """Returns the value if it is a whole number of ``least`` or more. Beyond int64, it counts as the largest int64.

    Args:
        what: the subject of the error message, such as ``the count of top()``.

    Raises:
        UsageError: it is no such number.
    """
    if isinstance(value, bool) or not isinstance(value, int) or value < least:
        raise UsageError(f"{what} must be an integer of at least {least}, got {value!r}")
    return min(value, sys.maxsize)


def is_misread_flag(flag: object) -> bool:
    """Whether a flag is a text such as ``"asc"``, which is true although it does not say so."""
    return isinstance(flag, str) and flag.lower() not in ("", "desc", "descending", "true")


def flag_for_each(flags: Any, count: int, name: str) -> list[bool]:
    """Returns a flag for each key of a sort, given one for all or a list."""
    each = [flags] * count if isinstance(flags, bool) else flags
    if not isinstance(each, list | tuple) or len(each) != count or any(map(is_misread_flag, each)):
        raise UsageError(f"{name}={flags!r}: write True or False, or a list with one of them for each of {count} keys")
    return [bool(flag) for flag in each]


def path_of(path: Path, *, may_be_url: bool = False) -> str | bytes:
    """Returns a path as str or bytes.

    Raises:
        UsageError: it is no path, or a URL where none may be.
    """
    try:
        found = unfolded(path)
    except TypeError:
        raise UsageError(f"not a path: {path!r}: write str, bytes or an os.PathLike") from None
    if not may_be_url:
        refuse_url(found, "this path")
    return found


def paths_of(paths: Path | Iterable[Path]) -> tuple[str | bytes, ...]:
    """Returns one or several paths as a tuple.

    Raises:
        UsageError: one of them is no path.
    """
    if isinstance(paths, str | bytes | os.PathLike):
        paths = (paths,)
    try:
        several = list(paths)
    except TypeError:
        raise UsageError(f"not a path: {paths!r}: write str, bytes, an os.PathLike, or a list of them") from None
    found = tuple(path_of(path, may_be_url=True) for path in several)
    if any(host_and_place(os.fsencode(path)) for path in found):
        from mrcore.distributed.driver.input_finder import look_where_told

        look_where_told()
    return found


def types_of(types: Mapping[str, str | type] | None) -> dict[str, str]:
    """Returns the types of columns as they are called here: ``int`` and ``"int"`` are the same, and so on."""
    if types is not None and not hasattr(types, "items"):
        raise UsageError(f"types must be a dict by column, such as {{'size': int}}, got {types!r}")
    return {name: _type_name(kind) for name, kind in (types or {}).items()}


def _type_name(kind: Any) -> Any:
    """Returns the name of a type. What is no type is left for the caller to refuse."""
    if isinstance(kind, str):
        kind = str(kind)  # plans are encoded by msgspec, which takes no subclass such as DataType
    return _TYPES.get(kind, kind) if isinstance(kind, str | type) else kind


_TYPES: dict[Any, Any] = {
    int: "int",
    float: "float",
    str: "string",
    "str": "string",
    bool: "bool",
    datetime.date: "date",
    datetime.datetime: "timestamp",
    bytes: "binary",
}


def function_of(name: str, function: Any) -> Any:
    """Returns the function that a step was given.

    Raises:
        UsageError: it is none.
    """
    if not callable(function):
        raise UsageError(f"{name}() needs a function, got {function!r}")
    refuse_uncalled(function)
    return function


def refuse_uncalled(value: Any) -> None:
    """Refuses a method of an expression that lacks its parentheses, as in ``filter(mr.col("v").is_null)``."""
    if callable(value) and hasattr(type(getattr(value, "__self__", None)), "_makes_expressions"):
        from mrcore.dataflow.diagnostics.guesses import CallError

        raise CallError(f"{value.__name__} is a method: write {value.__name__}()")
