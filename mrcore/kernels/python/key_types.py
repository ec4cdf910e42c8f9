"""The types that keys of Python jobs may have, as letters; which of them mix; and the error message for any other.

::

    type := a letter of NAMES
          | "(" type* ")"               a tuple
          | "(" type* "|" type+ ")"     a tuple that may end before any element behind the bar

None is a key of every type, so ``n`` stands where nothing else was seen yet. Each task finds the type of its own keys,
and :func:`common_kinds` gives that of all tasks, or the same verdict of failure, however the keys are divided among
them.

The codec (``mrcore/kernels/python/codec.pyx``) uses this module when a key widens the type, and when something is
wrong.

A bool does not mix with an int, although ``True == 1``: a result could show only one of the two keys.
"""

from __future__ import annotations

import datetime
from decimal import Decimal
from typing import Any

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

DEPTH_MAX = 100  # levels of tuples inside tuples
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
"""By the two letters, in ascending order."""


class KeyTypeError(TypeError):
    """A key has a type that has no order here, or one that does not mix with that of other keys."""


def kinds_of(key: object) -> str:
    """Returns the letters of a key's type.

    Raises:
        KeyTypeError: the key is of a type that keys cannot have.
    """
    return _kinds(key, 0)


def _kinds(key: Any, depth: int) -> str:
    if type(key) is tuple:
        if depth >= DEPTH_MAX:
            raise KeyTypeError(f"a key with tuples nested more than {DEPTH_MAX} deep")
        return "(" + "".join(_kinds(element, depth + 1) for element in key) + ")"
    letter = _letter(key)
    if letter is None:
        raise no_key_error(key)
    return letter


def _letter(key: Any) -> str | None:
    letter = _LETTERS.get(type(key))
    if letter is None and hasattr(type(key), "_is_plain_timedelta"):  # the result of mr.duration()
        return _LETTERS[datetime.timedelta]
    if letter in ("t", "h") and key.utcoffset() is not None:
        return "z" if letter == "t" else None  # without a date, a time with a zone is no instant
    return letter


def show_kinds(kinds: str) -> str:
    """Returns the letters of a type as Python writes the type: ``"(si)"`` becomes ``tuple[str, int]``."""
    return _shown(_parsed(iter(kinds)).elements[0])


# ---- types that mix -----------------------------------------------------------------------------


class _Tuple(NamedTuple):
    """The type of tuples with ``length_min`` or more of these elements."""

    elements: tuple[_Tuple | str, ...]
    length_min: int


def common_kinds(first: str, second: str) -> str:
    """Returns the narrowest type that has all keys of two types. An empty type has no keys.

    Raises:
        KeyTypeError: there is none. The message is only the remedy, because the caller knows where the keys were.
    """
    if not first or not second or first == second:
        return first or second
    common = _common(*_parsed(iter(first + second)).elements)
    _check_lengths(common, is_last=True)
    return _letters(common)


def _parsed(letters: Iterator[str]) -> _Tuple:
    """Returns the types up to the end of a tuple, or of the letters, as the type of that tuple."""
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
    """Refuses tuples of different lengths unless the end of the key's bytes shows where they end."""
    if isinstance(kind, str):
        return
    optional = kind.elements[kind.length_min :]
    if optional and (not is_last or any(map(_may_be_empty, optional))):
        raise KeyTypeError("only a tuple at the end of a key may vary in length: fill the shorter ones with None")
    for number, element in enumerate(kind.elements, 1):
        _check_lengths(element, is_last=is_last and number == len(kind.elements))


def _may_be_empty(kind: _Tuple | str) -> bool:
    return not isinstance(kind, str) and all(map(_may_be_empty, kind.elements[: kind.length_min]))


def _letters(kind: _Tuple | str) -> str:
    if isinstance(kind, str):
        return kind
    parts = [_letters(element) for element in kind.elements]
    if kind.length_min < len(parts):
        parts.insert(kind.length_min, "|")
    return "(" + "".join(parts) + ")"


def _shown(kind: _Tuple | str) -> str:
    if isinstance(kind, str):
        return NAMES[kind]
    names = [_shown(element) for element in kind.elements]
    names[kind.length_min :] = [f"optional {name}" for name in names[kind.length_min :]]
    return f"tuple[{', '.join(names) or '()'}]"


# ---- other types --------------------------------------------------------------------------------


def no_key_error(key: object) -> KeyTypeError:
    """Returns the error for an object of a class that keys cannot have."""
    kind = type(key)
    name = kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"
    zone = " with a zone" if kind is datetime.time else ""
    return KeyTypeError(
        f"a key of type {name}{zone}: keys are bytes, str, int, float, bool, None, dates and times, Decimal, or tuples "
        f"of these{_advice(key)}"
    )


def _advice(key: Any) -> str:
    """Returns advice on what to write instead. Each way is tried first, so that only a valid key is advised."""
    if is_missing(key):
        return "; write None"
    for text, make in _WAYS:
        try:
            made = make(key)
            is_comparable = isinstance(key, str | bytes | int | float) or isinstance(made, _TIMES)
            if made is not None and _is_key(made) and (not is_comparable or made == key):  # else keys would merge
                return f"; write {text}"
        except Exception:  # this way does not fit; a user's class may raise anything
            continue
    return ""


def _is_key(key: object) -> bool:
    return all(map(_is_key, key)) if type(key) is tuple else _letter(key) is not None


def is_missing(key: Any) -> bool:
    """Whether it is ``NaT`` or ``NA`` of pandas or NumPy."""
    if numpy_kind(key) in ("M", "m"):
        return bool(key != key)
    return is_of_pandas(key) and type(key).__name__ in ("NaTType", "NAType")


def is_of_pandas(key: object) -> bool:
    """Whether pandas defines its class."""
    return type(key).__module__.partition(".")[0] == "pandas"


def numpy_kind(key: Any) -> str:
    """Returns the letter of a NumPy scalar's type; for anything else an empty string."""
    return str(key.dtype.kind) if type(key).__module__ == "numpy" and getattr(key, "ndim", None) == 0 else ""


_TIMES = (datetime.date, datetime.timedelta)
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
    ("str(key)", lambda key: str(key) if type(key).__module__.partition(".")[0] in _HAVE_TEXTS else None),
)
