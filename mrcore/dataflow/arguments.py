"""Validates arguments of the public API, and provides decorators that turn invalid calls into helpful errors."""

from __future__ import annotations

import datetime
import functools
import os
import sys
from typing import Any, TypeVar, cast

from mrcore.base.urls import fspath_or_url, refuse_url
from mrcore.dataflow.lineage import call_recorded
from mrcore.errors import MrcoreError, UsageError, shorten_traceback
from mrcore.storage.inputs.remote_files import split_host_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    ClassT = TypeVar("ClassT", bound=type)
    FunctionT = TypeVar("FunctionT", bound=Callable[..., Any])

Path = str | bytes | os.PathLike[str]


class Recorded:
    """Base class of expression objects that store the call that created them, so that a type error can quote it."""

    __slots__ = ("_written",)
    _written: tuple[Any, tuple[Any, ...], dict[str, Any]]  # the function, its arguments and its keywords


def records_calls(function: FunctionT) -> FunctionT:
    """Decorates a function so that each call is stored in its result, if the result is a :class:`Recorded`.

    If decorated calls are nested, the outermost call is the one that remains stored.
    """

    @functools.wraps(function)
    def recording(*arguments: Any, **keywords: Any) -> Any:
        return _store_call_in_result(function(*arguments, **keywords), recording, arguments, keywords)

    return cast("FunctionT", recording)


def _store_call_in_result(result: Any, function: Any, arguments: tuple[Any, ...], keywords: dict[str, Any]) -> Any:
    """Stores the call in ``result`` if it is a :class:`Recorded` that the call created. Returns ``result``."""
    if isinstance(result, Recorded):
        first_argument: Any = arguments or tuple(keywords.values())
        while type(first_argument) in (list, tuple) and first_argument:
            first_argument = first_argument[0]
        # coalesce(x) returns x itself, and a dataset's pipe() may return any existing object.
        if result is not first_argument and not hasattr(type(first_argument), "plan"):
            result._written = function, arguments, keywords
    return result


def explains_calls(**remedies: str) -> Callable[[FunctionT], FunctionT]:
    """Returns a decorator that turns a call that does not match the signature into a ``UsageError`` with a remedy.

    The decorator also shortens tracebacks, as :func:`mrcore.errors.short_tracebacks` does, and records the call for
    :mod:`mrcore.dataflow.lineage` and :mod:`mrcore.dataflow.expr.type_errors`.

    Args:
        remedies: maps each unsupported keyword to advice on what to write instead.
    """

    def decorate(function: Any) -> Any:
        @functools.wraps(function)
        def explained(*arguments: Any, **keywords: Any) -> Any:
            try:
                return function(*arguments, **keywords)
            except TypeError as error:
                # The error comes from the function's body, not from binding its arguments.
                if error.__traceback__ is None or error.__traceback__.tb_next is not None:
                    raise
                from mrcore.dataflow.diagnostics.guesses import wrong_call

                raise wrong_call(function, arguments, keywords, remedies, error) from None

        @functools.wraps(function)
        def checked(*arguments: Any, **keywords: Any) -> Any:
            try:
                return _store_call_in_result(
                    call_recorded(explained, arguments, keywords), checked, arguments, keywords
                )
            except (MrcoreError, KeyboardInterrupt) as error:
                if getattr(error, "_mismatch", "") and arguments and hasattr(type(arguments[0]), "_restate"):
                    arguments[0]._restate(error, (checked, arguments, keywords), sys._getframe())
                shorten_traceback(error)
                raise

        return checked

    return decorate


def explains_methods(cls: ClassT) -> ClassT:
    """Applies :func:`explains_calls` to a class's public methods, and :func:`records_calls` to its operators.

    Only operators that are annotated to return ``Expr`` are decorated.
    """
    for name, method in list(vars(cls).items()):
        if not name.startswith("_") and callable(method):
            setattr(cls, name, explains_calls()(method))
        elif name.startswith("__") and getattr(method, "__annotations__", {}).get("return") == "Expr":
            setattr(cls, name, records_calls(method))
    return cls


def explains_fields(cls: ClassT) -> ClassT:
    """Decorates an executor's named tuple class so that an unknown keyword raises a ``UsageError`` with a remedy."""
    tuple_class: Any = cls
    construct = tuple_class.__new__

    @functools.wraps(construct)
    def checked(*arguments: Any, **keywords: Any) -> Any:
        for name in keywords:
            if name not in tuple_class._fields:
                from mrcore.dataflow.diagnostics.guesses import unknown_field

                raise unknown_field(tuple_class.__name__, name, tuple_class._fields)
        return construct(*arguments, **keywords)

    tuple_class.__new__ = staticmethod(checked)
    return cls


def propagates_deferral(method: FunctionT) -> FunctionT:
    """Decorates a dataset method so that the call is deferred if one of the datasets passed to it is deferred.

    A deferred dataset records calls and applies them later; see :class:`mrcore.dataflow.unbounded.deferred.Deferred`.
    """
    # explains_calls() must wrap the method directly, or it would not detect calls with invalid arguments.
    checked = explains_calls()(method)

    @functools.wraps(method)
    def call(dataset: Any, /, *arguments: Any, **keywords: Any) -> Any:
        for argument in arguments:
            if hasattr(type(argument), "defer_call"):
                return argument.defer_call(dataset, method.__name__, arguments, keywords)
        return checked(dataset, *arguments, **keywords)

    return cast("FunctionT", call)


def missing_attribute_error(owner: Any, kind: str, name: str, elements: str | None = None) -> AttributeError:
    """Returns the ``AttributeError`` for a missing attribute of ``owner``, with a remedy if the name is public.

    For ``kind`` and ``elements``, see :func:`mrcore.dataflow.diagnostics.guesses.unknown_name`.
    """
    if name.startswith("_"):  # libraries probe for such names
        return AttributeError(f"{type(owner).__name__!r} object has no attribute {name!r}")
    from mrcore.dataflow.diagnostics.guesses import unknown_name

    return unknown_name(kind, name, dir(type(owner)), elements)


def operator_name(name: object) -> str:
    """Validates and returns the ``name=`` argument of a stateful operator. None becomes the empty string."""
    if name is None:
        return ""
    if not isinstance(name, str) or not 0 < len(name) <= 100 or not name.isprintable() or "," in name:
        raise UsageError(f"name={name!r}: write up to 100 printable characters without a comma, such as 'cart'")
    return name


def warn(text: str) -> None:
    """Issues a ``UserWarning`` that is attributed to the line of the user's program that called mrcore."""
    import warnings

    level = 2
    frame = sys._getframe(1)
    while frame.f_back is not None and frame.f_globals.get("__name__", "").partition(".")[0] == "mrcore":
        level = level + 1
        frame = frame.f_back
    warnings.warn(text, stacklevel=level)


def whole_number(value: object, minimum: int, description: str) -> int:
    """Checks that ``value`` is an integer of at least ``minimum``, and returns it, capped at the largest int64.

    Args:
        description: the subject of the error message, such as ``the count of top()``.

    Raises:
        UsageError: the value is not an integer, or is too small.
    """
    if isinstance(value, bool) or not isinstance(value, int) or value < minimum:
        raise UsageError(f"{description} must be an integer of at least {minimum}, got {value!r}")
    return min(value, sys.maxsize)


def is_misread_flag(flag: object) -> bool:
    """Whether a sort flag is a string such as ``"asc"``, which is truthy although it does not mean true."""
    return isinstance(flag, str) and flag.lower() not in ("", "desc", "descending", "true")


def flags_per_sort_key(flags: Any, count: int, name: str) -> list[bool]:
    """Returns one flag for each of ``count`` sort keys, given a single bool for all keys or a list of flags."""
    per_key = [flags] * count if isinstance(flags, bool) else flags
    if not isinstance(per_key, list | tuple) or len(per_key) != count or any(map(is_misread_flag, per_key)):
        raise UsageError(f"{name}={flags!r}: write True or False, or a list with one bool for each of {count} keys")
    return [bool(flag) for flag in per_key]


def path_of(path: Path, *, may_be_url: bool = False) -> str | bytes:
    """Returns a path as str or bytes.

    Raises:
        UsageError: the value is not a path, or it is a URL and ``may_be_url`` is false.
    """
    try:
        plain_path = fspath_or_url(path)
    except TypeError:
        raise UsageError(f"not a path: {path!r}: write str, bytes or an os.PathLike") from None
    if not may_be_url:
        refuse_url(plain_path, "this path")
    return plain_path


def paths_of(paths: Path | Iterable[Path]) -> tuple[str | bytes, ...]:
    """Returns one path or an iterable of paths as a tuple of str or bytes.

    Raises:
        UsageError: one of the values is not a path.
    """
    if isinstance(paths, str | bytes | os.PathLike):
        paths = (paths,)
    try:
        path_list = list(paths)
    except TypeError:
        raise UsageError(f"not a path: {paths!r}: write str, bytes, an os.PathLike, or a list of them") from None
    plain_paths = tuple(path_of(path, may_be_url=True) for path in path_list)
    if any(split_host_path(os.fsencode(path)) for path in plain_paths):
        from mrcore.distributed.driver.input_finder import use_default_cluster_inputs

        use_default_cluster_inputs()
    return plain_paths


def types_of(types: Mapping[str, str | type] | None) -> dict[str, str]:
    """Returns mrcore's type name for each column in a ``types=`` argument. For example, ``int`` becomes ``"int"``."""
    if types is not None and not hasattr(types, "items"):
        raise UsageError(f"types must be a dict by column, such as {{'size': int}}, got {types!r}")
    return {name: _type_name(kind) for name, kind in (types or {}).items()}


def _type_name(kind: Any) -> Any:
    """Returns mrcore's name for a type. Other values are returned unchanged, for the caller to reject."""
    if isinstance(kind, str):
        kind = str(kind)  # plans are encoded by msgspec, which rejects subclasses of str such as DataType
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


def require_function(name: str, function: Any) -> Any:
    """Checks that the argument passed to the method ``name`` is a function, and returns it.

    Raises:
        UsageError: the argument is not callable, or is an expression method without its parentheses.
    """
    if not callable(function):
        raise UsageError(f"{name}() needs a function, got {function!r}")
    refuse_uncalled(function)
    return function


def refuse_uncalled(value: Any) -> None:
    """Raises if ``value`` is an expression method that was not called, as in ``filter(mr.col("v").is_null)``."""
    if callable(value) and hasattr(type(getattr(value, "__self__", None)), "_makes_expressions"):
        from mrcore.dataflow.diagnostics.guesses import CallError

        raise CallError(f"{value.__name__} is a method: write {value.__name__}()")
