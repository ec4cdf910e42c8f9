"""Finds the type of the column that a user's function makes: what stands behind its ``->``."""

from __future__ import annotations

import functools
import inspect
import sys
import types
import typing
from typing import Any

from mrcore.dataflow.arguments import types_of
from mrcore.engine.functions.function_columns import Function
from mrcore.errors import UsageError
from mrcore.formats.row_form import check_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


def function_returning(name: str, function: Callable[..., Any]) -> Function:
    """Returns a function with the type of its results, which may also be None.

    Args:
        name: of the column.

    Raises:
        UsageError: the function does not say its type, or columns have none such.
    """
    found = _returned(function)
    several = [one for one in typing.get_args(found) if one is not types.NoneType] if _is_choice(found) else [found]
    one = several[0] if len(several) == 1 else None
    kind = "json" if (typing.get_origin(one) or one) in (dict, list) else types_of({name: one or ""})[name]
    try:
        check_type(kind, is_json=True)
    except UsageError:
        raise UsageError(
            f"{name}={Function(function, '').name}: a column's type must be known before the job runs: add a return "
            f"annotation, as in 'def {name}(row) -> int:'; other column types are float, str, bool, bytes, "
            "datetime.date, datetime.datetime, dict and list"
        ) from None
    return Function(function, kind)


def _is_choice(found: Any) -> bool:
    """Whether a type is one of several, as ``int | None`` is."""
    return typing.get_origin(found) in (typing.Union, types.UnionType)


def _returned(function: Any) -> Any:
    """Returns the type behind a function's ``->``; None if there is none, or it cannot be found."""
    try:
        if sys.version_info >= (3, 14):  # other annotations may name what only a type checker imports
            import annotationlib

            stated = inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF).return_annotation
        else:
            stated = inspect.signature(function).return_annotation
        if isinstance(stated, str):  # as ``from __future__ import annotations`` leaves it
            made = inspect.unwrap(function.func if isinstance(function, functools.partial) else function)
            alone = types.SimpleNamespace(__annotations__={"return": stated})
            return typing.get_type_hints(alone, getattr(made, "__globals__", {}))["return"]
    except (NameError, TypeError, ValueError, AttributeError, SyntaxError):
        return None
    return stated
