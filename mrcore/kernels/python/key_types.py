"""The types that keys of Python jobs may have, as letters, and the error message for any other type.

The codec (``mrcore/kernels/python/codec.pyx``) uses this module once per job, and when something is wrong.
"""

from __future__ import annotations

from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

DEPTH_MAX = 100  # levels of tuples inside tuples
NAMES = {"b": "bytes", "s": "str", "i": "int", "f": "float"}
_LETTERS = {bytes: "b", str: "s", int: "i", float: "f"}


class KeyTypeError(TypeError):
    """A key has a type that has no order here, or another type than the keys before."""


def kinds_of(key: object) -> str:
    """Returns the letters of a key's type: those in :data:`NAMES`; for a tuple those of its elements, in parentheses.

    Raises:
        KeyTypeError: the key is of a type that keys cannot have.
    """
    try:
        return _kinds(key, 0)
    except _NoKeyError as error:
        part = error.args[0]
        raise KeyTypeError(
            f"a key of type {_type_name(part)}: keys are bytes, str, int, float, or tuples of these{_advice(part)}"
        ) from None


class _NoKeyError(Exception):
    """An object is of a type that keys cannot have."""


def _kinds(key: object, depth: int) -> str:
    if type(key) in _LETTERS:
        return _LETTERS[type(key)]
    if type(key) is not tuple:
        raise _NoKeyError(key)
    if depth >= DEPTH_MAX:
        raise KeyTypeError(f"a key with tuples nested more than {DEPTH_MAX} deep")
    return "(" + "".join(_kinds(element, depth + 1) for element in key) + ")"


def show_kinds(kinds: str) -> str:
    """Returns the letters of a type as Python writes the type: ``"(si)"`` becomes ``tuple[str, int]``."""
    shown: list[str] = []
    for letter in kinds:
        if letter == ")":
            shown.append("()" if shown[-1] == "tuple[" else shown.pop().removesuffix(", "))
            shown.append("], ")
        else:
            shown.append("tuple[" if letter == "(" else NAMES[letter] + ", ")
    return "".join(shown).removesuffix(", ")


def _type_name(key: object) -> str:
    kind = type(key)
    return kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"


def _advice(key: Any) -> str:
    """Returns advice on what to write instead. Each way is tried first, so that only a valid key is advised."""
    for text, make in _WAYS:
        try:
            made = make(key)
            _kinds(made, 0)
            if made == key or not isinstance(key, str | bytes | int | float):  # a user's class may write something else
                return f"; write {text}"
        except Exception:  # this way does not fit; a user's class may raise anything
            continue
    return ""


def _numpy_kind(key: Any) -> str:
    """Returns the letter of a NumPy scalar's type; for anything else an empty string."""
    return str(key.dtype.kind) if type(key).__module__ == "numpy" and key.ndim == 0 else ""


_HAVE_TEXTS = {"datetime", "decimal", "fractions", "ipaddress", "numpy", "pathlib", "uuid"}
"""Modules whose objects have the same text in every process."""

_WAYS: tuple[tuple[str, Callable[[Any], Any]], ...] = (
    ("key.value", lambda key: key.value if hasattr(type(key), "__members__") else None),
    ("int(key)", lambda key: int(key) if isinstance(key, int) else None),
    ("float(key)", lambda key: float(key) if isinstance(key, float) else None),
    ("str(key)", lambda key: str(key) if isinstance(key, str) else None),
    ("str.__str__(key)", lambda key: str.__str__(key)),
    ("bytes(key)", lambda key: bytes(key) if isinstance(key, bytes | bytearray | memoryview) else None),
    ("tuple(key)", lambda key: tuple(key) if isinstance(key, tuple | list) else None),
    ("tuple(sorted(key))", lambda key: tuple(sorted(key)) if isinstance(key, set | frozenset) else None),
    ("tuple(sorted(key.items()))", lambda key: tuple(sorted(key.items())) if isinstance(key, dict) else None),
    ("int(key)", lambda key: int(key) if _numpy_kind(key) in ("b", "i", "u") else None),
    ("float(key)", lambda key: float(key) if _numpy_kind(key) == "f" else None),
    ("key.tobytes()", lambda key: key.tobytes() if type(key).__name__ == "ndarray" else None),
    ("str(key)", lambda key: str(key) if type(key).__module__.partition(".")[0] in _HAVE_TEXTS else None),
)  # fmt: skip
