"""The ``str`` namespace: type rules and Python implementations. The native ones are in ``csrc/expr/mr_str.h``."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import INT_MAX, Operation
from mrcore.kernels.expr.str_functions import NAMES, WHITESPACE, bind, change_letters, not_a_bool
from mrcore.kernels.strings import normalization
from mrcore.kernels.values.value import read_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.kernels.expr.function import Function

_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"


def _stripping(strip: Callable[[str, str], str]) -> Operation:
    """Builds the operation for ``str.strip``, ``lstrip`` or ``rstrip``. It strips whitespace by default."""

    def compute(text: str, characters: str | None) -> str:
        return strip(text, WHITESPACE if characters is None else characters)

    return Operation(("string", "string"), "string", compute, options=1)


def _slice(text: str, offset: int, length: int) -> str:
    start = offset + len(text) if offset < 0 else offset
    return str.__getitem__(text, slice(max(start, 0), max(start + length, 0)))


def _join_present(a: str | None, b: str | None, separator: str) -> str | None:
    """Joins the non-null strings, or returns None if both are null."""
    return None if a is None and b is None else separator.join([text for text in (a, b) if text is not None])


def _to_integer(text: str, base: int) -> int | None:
    """Parses an optionally signed integer in ``base``. Returns None if it is invalid or outside int64."""
    digits = text[text.startswith(("+", "-")) :]
    if not digits or not digits.isascii() or digits.lower().strip(_DIGITS[:base]) or len(digits.lstrip("0")) > 64:
        return None
    number = int(digits[-64:], base) * (-1 if text[0] == "-" else 1)
    return number if -INT_MAX - 1 <= number <= INT_MAX else None


def _contains_any(text: str, patterns: str, ignores_case: bool) -> bool:
    data = text.encode(errors="surrogatepass")
    return any(map((data.lower() if ignores_case else data).__contains__, _patterns_of(patterns, ignores_case)))


@functools.lru_cache(4)
def _patterns_of(array: str, ignores_case: bool) -> list[bytes]:
    """Decodes the patterns of ``contains_any`` from the JSON array in which a literal stores them."""
    return [pattern.encode().lower() if ignores_case else pattern.encode() for pattern in msgspec.json.decode(array)]


def _bind_contains_any(call: Any, types: Sequence[str]) -> Function:
    _, array, ignores_case = call.arguments
    return bind("contains_any", types, [_patterns_of(array.value, ignores_case.value), ignores_case.value])


def _bind_normalize(call: Any, types: Sequence[str]) -> Function:
    return normalization.bind(call.arguments[1].value)


def _to_bool(text: str) -> bool:
    try:
        return bool(read_value("bool", text.encode(errors="replace")))
    except ValueError:
        raise not_a_bool(text) from None


_TEXT = ("string",)
_COUNTED = ("string", "int")

OPERATIONS = {
    **{name: Operation(_TEXT, "string", functools.partial(change_letters, name)) for name in NAMES[:4]},
    "normalize": Operation(_TEXT * 2, "string", normalization.normalize, options=1, bind=_bind_normalize),
    "pad_start": Operation((*_COUNTED, "string"), "string", str.rjust, options=2),
    "pad_end": Operation((*_COUNTED, "string"), "string", str.ljust, options=2),
    "zfill": Operation(_COUNTED, "string", str.zfill, options=1),
    "concat": Operation(_TEXT * 2, "string", lambda a, b: "".join((a, b)), "+"),
    "join": Operation(_TEXT * 3, "string", lambda a, b, separator: separator.join((a, b)), options=1),
    "join_present": Operation(_TEXT * 3, "string", _join_present, options=1, takes_nulls=True),
    "strip_chars": _stripping(str.strip),
    "strip_chars_start": _stripping(str.lstrip),
    "strip_chars_end": _stripping(str.rstrip),
    "strip_prefix": Operation(_TEXT * 2, "string", str.removeprefix),
    "strip_suffix": Operation(_TEXT * 2, "string", str.removesuffix),
    "slice": Operation((*_COUNTED, "int"), "string", _slice),
    "head": Operation(_COUNTED, "string", lambda text, n: str.__getitem__(text, slice(n))),
    "tail": Operation(_COUNTED, "string", lambda text, n: str.__getitem__(text, slice(-n if n else len(text), None))),
    "len_bytes": Operation(_TEXT, "int", lambda text: len(text.encode(errors="surrogatepass"))),
    "to_integer": Operation(_COUNTED, "int", _to_integer, options=1),
    "contains_any": Operation((*_TEXT * 2, "bool"), "bool", _contains_any, options=2, bind=_bind_contains_any),
    "to_bool": Operation(_TEXT, "bool", _to_bool, may_fail=True),  # only mrcore.plan.text_numbers puts it into plans
}
