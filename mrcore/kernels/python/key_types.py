"""Type codes for the keys of Python jobs, the rules for combining them, and the errors for unsupported keys.

A type code (``kinds``) is a string of letters::

    type := a letter of NAMES
          | "(" type* ")"               a tuple
          | "(" type* "|" type+ ")"     a tuple that may end before any element after the bar

None is a valid key of every type, so ``n`` marks a position where only None was seen so far. Each task infers the type
of its own keys, and :func:`common_kinds` combines the types of all tasks. Neither the result nor a failure depends on
how the keys are divided among tasks.

The codec (``mrcore/kernels/python/codec.pyx``) uses this module only to widen the type and to report errors.

Bools cannot be mixed with ints, although ``True == 1``, because a result could show only one of the two keys.
"""

from __future__ import annotations

import datetime
from decimal import Decimal
from typing import Any

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

DEPTH_MAX = 100  # maximum nesting of tuples
UNKNOWN = "n"
NAMES = {
    "b": "bytes",
    "s": "str",
    "i": "int",
    "f": "float",
    "?": "bool",
    "d": "date",
    "t": "datetime",
    "z": "datetime with a zone",
    "h": "time",
    "l": "timedelta",
    "m": "Decimal",
    UNKNOWN: "None",
}
_LETTERS = {
    bytes: "b",
    str: "s",
    int: "i",
    float: "f",
    bool: "?",
    datetime.date: "d",
    datetime.datetime: "t",
    datetime.time: "h",
    datetime.timedelta: "l",
    Decimal: "m",
    type(None): UNKNOWN,
}
_REMEDIES = {
    "?i": "write int(x) for the bool", "?f": "write float(x) for the bool", "fi": "write float(x) for the int",
    "im": "write Decimal(x) for the int", "fm": "write float(x) for the Decimal",
    "bs": "write x.encode() for the str, or read the text with encoding='utf-8'",
    "dt": "write x.date() for the datetime", "dz": "write x.date() for the datetime",
    "tz": "give each datetime a zone, as x.replace(tzinfo=datetime.UTC) does",
}  # fmt: skip
"""Advice for incompatible types, keyed by their two letters in ascending order."""


class KeyTypeError(TypeError):
    """A key has an unsupported type, or a type that cannot be mixed with that of the other keys."""


def kinds_of(key: object) -> str:
    """Returns the type code of a key, such as ``"(si)"`` for a tuple of a str and an int.

    Raises:
        KeyTypeError: the key has an unsupported type.
    """
    return _kinds(key, 0)


def _kinds(key: Any, depth: int) -> str:
    """Returns the type code of a key or element that is nested in ``depth`` tuples."""
    if type(key) is tuple:
        if depth >= DEPTH_MAX:
            raise KeyTypeError(f"a key with tuples nested more than {DEPTH_MAX} deep")
        return "(" + "".join(_kinds(element, depth + 1) for element in key) + ")"
    letter = _letter(key)
    if letter is None:
        raise no_key_error(key)
    return letter


def _letter(key: Any) -> str | None:
    """Returns the type letter of a scalar key, or None if its type is not supported."""
    letter = _LETTERS.get(type(key))
    if letter is None and hasattr(type(key), "_is_plain_timedelta"):  # the result of mr.duration()
        return _LETTERS[datetime.timedelta]
    if letter in ("t", "h") and key.utcoffset() is not None:
        return "z" if letter == "t" else None  # without a date, a time with a zone is not an instant
    return letter


def show_kinds(kinds: str) -> str:
    """Returns a type code in Python's notation: ``"(si)"`` becomes ``tuple[str, int]``."""
    return _shown(_parsed(iter(kinds)).elements[0])


# ---- types that mix -----------------------------------------------------------------------------


class _Tuple(NamedTuple):
    """A tuple type whose elements after the first ``length_min`` are optional."""

    elements: tuple[_Tuple | str, ...]
    length_min: int


def common_kinds(first: str, second: str) -> str:
    """Returns the narrowest type code that covers two others. An empty code means that there were no keys.

    Raises:
        KeyTypeError: the types are incompatible. The message is only the remedy; the caller adds where the keys came
            from.
    """
    if not first or not second or first == second:
        return first or second
    common = _common(*_parsed(iter(first + second)).elements)
    _check_lengths(common, is_last=True)
    return _letters(common)


def _parsed(letters: Iterator[str]) -> _Tuple:
    """Parses a type code up to the closing parenthesis or its end, and returns the types as a tuple type."""
    elements: list[_Tuple | str] = []
    length_min = None
    for letter in letters:
        if letter == ")":
            break
        if letter == "|":
            length_min = len(elements)
        else:
            elements.append(_parsed(letters) if letter == "(" else letter)
    return _Tuple(tuple(elements), len(elements) if length_min is None else length_min)


def _common(first: _Tuple | str, second: _Tuple | str) -> _Tuple | str:
    """Returns the narrowest type that covers two parsed types, or raises KeyTypeError with a remedy."""
    if first == UNKNOWN:
        return second
    if second in (UNKNOWN, first):
        return first
    if isinstance(first, str) or isinstance(second, str):
        letters = "".join(sorted(kind for kind in (first, second) if isinstance(kind, str)))
        raise KeyTypeError(_REMEDIES.get(letters, "convert them to one type, which None may join"))
    shared = tuple(map(_common, first.elements, second.elements))
    rest = max(first.elements, second.elements, key=len)[len(shared) :]
    return _Tuple(shared + rest, min(first.length_min, second.length_min))


def _check_lengths(kind: _Tuple | str, *, is_last: bool) -> None:
    """Rejects variable-length tuples, unless the end of the encoded key unambiguously marks their end."""
    if isinstance(kind, str):
        return
    optional = kind.elements[kind.length_min :]
    if optional and (not is_last or any(map(_may_be_empty, optional))):
        raise KeyTypeError("only a tuple at the end of a key may vary in length: fill the shorter ones with None")
    for number, element in enumerate(kind.elements, 1):
        _check_lengths(element, is_last=is_last and number == len(kind.elements))


def _may_be_empty(kind: _Tuple | str) -> bool:
    """Returns whether a value of this type can be encoded as zero bytes, as an empty tuple is."""
    return not isinstance(kind, str) and all(map(_may_be_empty, kind.elements[: kind.length_min]))


def _letters(kind: _Tuple | str) -> str:
    """Returns the type code of a parsed type."""
    if isinstance(kind, str):
        return kind
    parts = [_letters(element) for element in kind.elements]
    if kind.length_min < len(parts):
        parts.insert(kind.length_min, "|")
    return "(" + "".join(parts) + ")"


def _shown(kind: _Tuple | str) -> str:
    """Returns a parsed type in Python's notation, for error messages."""
    if isinstance(kind, str):
        return NAMES[kind]
    names = [_shown(element) for element in kind.elements]
    names[kind.length_min :] = [f"optional {name}" for name in names[kind.length_min :]]
    return f"tuple[{', '.join(names) or '()'}]"


# ---- other types --------------------------------------------------------------------------------


def no_key_error(key: object) -> KeyTypeError:
    """Returns the exception for a key of an unsupported type, with advice on how to convert it."""
    kind = type(key)
    name = kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"
    zone = " with a zone" if kind is datetime.time else ""
    return KeyTypeError(
        f"a key of type {name}{zone}: keys are bytes, str, int, float, bool, None, dates and times, Decimal, or tuples "
        f"of these{_advice(key)}"
    )


def _advice(key: Any) -> str:
    """Returns a message suffix with the first conversion that turns ``key`` into a valid key, or an empty string."""
    if is_missing(key):
        return "; write None"
    for expression, convert in _KEY_CONVERSIONS:
        try:
            converted = convert(key)
            is_comparable = isinstance(key, str | bytes | int | float) or isinstance(converted, _TIMES)
            # A conversion that changes the value could merge distinct keys.
            if converted is not None and _is_key(converted) and (not is_comparable or converted == key):
                return f"; write {expression}"
        except Exception:  # this conversion does not apply; a user's class may raise anything
            continue
    return ""


def _is_key(key: object) -> bool:
    return all(map(_is_key, key)) if type(key) is tuple else _letter(key) is not None


def is_missing(key: Any) -> bool:
    """Returns whether ``key`` is the ``NaT`` or ``NA`` of pandas or NumPy."""
    if numpy_kind(key) in ("M", "m"):
        return bool(key != key)
    return is_of_pandas(key) and type(key).__name__ in ("NaTType", "NAType")


def is_of_pandas(key: object) -> bool:
    """Returns whether the class of ``key`` is defined by pandas."""
    return type(key).__module__.partition(".")[0] == "pandas"


def numpy_kind(key: Any) -> str:
    """Returns the ``dtype.kind`` of a NumPy scalar, or an empty string for any other object."""
    return str(key.dtype.kind) if type(key).__module__ == "numpy" and getattr(key, "ndim", None) == 0 else ""


_TIMES = (datetime.date, datetime.timedelta)
_MODULES_WITH_STABLE_STR = {"datetime", "decimal", "fractions", "ipaddress", "numpy", "pathlib", "uuid"}
"""Modules whose objects have the same ``str()`` in every process."""

# The code to suggest, and a function that tries it. The function returns None or raises if it does not apply.
_KEY_CONVERSIONS: tuple[tuple[str, Callable[[Any], Any]], ...] = (
    ("key.value", lambda key: key.value if hasattr(type(key), "__members__") else None),
    ("int(key)", lambda key: int(key) if isinstance(key, int) else None),
    ("float(key)", lambda key: float(key) if isinstance(key, float) else None),
    ("str(key)", lambda key: str(key) if isinstance(key, str) else None),
    ("str.__str__(key)", lambda key: str.__str__(key)),
    ("bytes(key)", lambda key: bytes(key) if isinstance(key, bytes | bytearray | memoryview) else None),
    ("tuple(key)", lambda key: tuple(key) if isinstance(key, tuple | list) else None),
    ("tuple(sorted(key))", lambda key: tuple(sorted(key)) if isinstance(key, set | frozenset) else None),
    ("tuple(sorted(key.items()))", lambda key: tuple(sorted(key.items())) if isinstance(key, dict) else None),
    ("bool(key)", lambda key: bool(key) if numpy_kind(key) == "b" else None),
    ("int(key)", lambda key: int(key) if numpy_kind(key) in ("i", "u") else None),
    ("float(key)", lambda key: float(key) if numpy_kind(key) == "f" else None),
    ("key.item()", lambda key: key.item() if numpy_kind(key) and isinstance(key.item(), _TIMES) else None),
    ("key.tobytes()", lambda key: key.tobytes() if type(key).__name__ == "ndarray" else None),
    ("key.to_pydatetime()", lambda key: None if key.nanosecond else key.to_pydatetime()),
    ("key.to_pytimedelta()", lambda key: key.to_pytimedelta()),
    ("key.value", lambda key: key.value if is_of_pandas(key) and hasattr(key, "asm8") else None),  # nanoseconds
    ("Decimal(key)", lambda key: Decimal(key) if isinstance(key, Decimal) else None),
    ("key.isoformat()", lambda key: key.isoformat() if isinstance(key, datetime.date | datetime.time) else None),
    ("str(key)", lambda key: str(key) if type(key).__module__.partition(".")[0] in _MODULES_WITH_STABLE_STR else None),
)
