"""The operations ``str.*`` of expressions: their types, and what they mean.

``csrc/expr/mr_str.h`` computes the same.
"""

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
    def compute(text: str, characters: str | None) -> str:
        return strip(text, WHITESPACE if characters is None else characters)

    return Operation(("string", "string"), "string", compute, options=1)


def _slice(text: str, offset: int, length: int) -> str:
    start = offset + len(text) if offset < 0 else offset
    return str.__getitem__(text, slice(max(start, 0), max(start + length, 0)))


def _join_present(a: str | None, b: str | None, separator: str) -> str | None:
    return None if a is None and b is None else separator.join([one for one in (a, b) if one is not None])


def _to_integer(text: str, base: int) -> int | None:
    digits = text[text.startswith(("+", "-")) :]
    if not digits or not digits.isascii() or digits.lower().strip(_DIGITS[:base]) or len(digits.lstrip("0")) > 64:
        return None
    made = int(digits[-64:], base) * (-1 if text[0] == "-" else 1)
    return made if -INT_MAX - 1 <= made <= INT_MAX else None


def _contains_any(text: str, patterns: str, folds: bool) -> bool:
    found = text.encode(errors="surrogatepass")
    return any(map((found.lower() if folds else found).__contains__, _patterns_of(patterns, folds)))


@functools.lru_cache(4)
def _patterns_of(array: str, folds: bool) -> list[bytes]:
    """Returns the texts of an array of JSON, which is how a literal holds them."""
    return [one.encode().lower() if folds else one.encode() for one in msgspec.json.decode(array)]


def _bind_contains_any(call: Any, types: Sequence[str]) -> Function:
    _, array, folds = call.arguments
    return bind("contains_any", types, [_patterns_of(array.value, folds.value), folds.value])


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
