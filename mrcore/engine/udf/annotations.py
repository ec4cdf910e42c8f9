"""Reads what Python evaluates lazily, and so may name what only a type checker imports.

These are type aliases and the bounds of type parameters from Python 3.12 on, and annotations from 3.14 on.
"""

from __future__ import annotations

import re
import sys
import typing
from typing import Any

if sys.version_info >= (3, 14):
    import annotationlib

    LAZY_TYPES: tuple[type, ...] = (typing.TypeVar, typing.TypeAliasType, annotationlib.ForwardRef)
elif sys.version_info >= (3, 12):
    LAZY_TYPES: tuple[type, ...] = (typing.TypeVar, typing.TypeAliasType)
else:
    LAZY_TYPES: tuple[type, ...] = ()


def annotations_of(owner: Any) -> Any:
    """Returns the annotations of a function, or of a class without its bases.

    Those that cannot be evaluated are strings, as with ``from __future__ import annotations``.
    """
    if sys.version_info >= (3, 14):
        try:
            return annotationlib.get_annotations(owner)
        except Exception:  # they are the user's code
            return _partly_evaluated(owner)
    else:
        return vars(owner).get("__annotations__", {}) if isinstance(owner, type) else owner.__annotations__


def lazy_type_parts(value: Any) -> tuple[Any, ...] | None:
    """Returns how an object of :data:`LAZY_TYPES` is pickled, if the usual way would fail; else None."""
    kind = type(value)
    if kind is typing.ForwardRef:  # it may hold all globals of its module
        return kind, (value.__forward_arg__,)
    if kind is typing.TypeVar:
        try:
            _ = value.__bound__, value.__constraints__, getattr(value, "__default__", None)
        except Exception:  # they are the user's code
            return kind, (value.__name__,)
        return None
    if value.__module__ != "__main__":
        return None
    name = value.__name__
    try:
        meant = name if re.search(rf"\b{name}\b", repr(value.__value__)) else value.__value__
    except Exception:
        meant = name
    return _make_alias, (name, meant, value.__type_params__)


def _make_alias(name: str, meant: object, parameters: tuple[Any, ...]) -> Any:
    """Returns an alias of the program's own file. If it is recursive or undefined, ``meant`` is only its name."""
    return vars(typing)["TypeAliasType"](name, meant, type_params=parameters)


if sys.version_info >= (3, 14):

    def _partly_evaluated(owner: Any) -> dict[str, Any]:
        texts = annotationlib.get_annotations(owner, format=annotationlib.Format.STRING)
        try:
            values = annotationlib.get_annotations(owner, format=annotationlib.Format.FORWARDREF)
        except Exception:  # not a missing name, but another fault, which Python itself never notices
            return texts
        return {name: texts[name] if isinstance(one, annotationlib.ForwardRef) else one for name, one in values.items()}
