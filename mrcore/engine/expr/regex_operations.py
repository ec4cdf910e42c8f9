"""The operations ``regex.*``, whose patterns are those of Polars. Their second argument is the pattern."""

from __future__ import annotations

import functools
import re
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import Operation
from mrcore.engine.regex.search import matcher_of, spans_in
from mrcore.engine.regex.syntax import polars_pattern
from mrcore.kernels.expr.regex_functions import MatchFunction

Template = list[tuple[bytes, int]]
"""Texts, each followed by a group or -1. A group is an index of the numbers that come with the template."""

_REFERENCE = re.compile(r"\$(?:(\$)|\{([^}]*)\}|(\w+))", re.ASCII)


def bind_call(call: Any) -> MatchFunction:
    """Returns the kernel for a call of one of these operations, or of ``extract``, whose pattern is one of ``re``."""
    name = call.operation.removeprefix("regex.")
    (pattern, *rest) = [one.value for one in call.arguments[1:]]
    if name == "extract":
        return MatchFunction(matcher_of(pattern, rest, is_python=name == call.operation), name)
    if name == "replace":
        groups, template = _replacement(pattern, rest[0])
        return MatchFunction(matcher_of(pattern, groups, rest[1]), name, template)
    if name == "extract_groups":
        keys = [b"%c%b:" % (b"{,"[at > 0], msgspec.json.encode(key)) for at, key in enumerate(group_keys(pattern))]
        template = [*[(key, at) for at, key in enumerate(keys)], (b"}", -1)]
        return MatchFunction(matcher_of(pattern, range(1, len(keys) + 1)), "object", template)
    result, groups, limit = {
        "contains": ("contains", (), 1),
        "find": ("find", (0,), 1),
        "count_matches": ("count", (0,), -1),
        "extract_all": ("list", (0,), -1),
        "split": ("split inclusive" if any(rest) else "split", (0,), -1),
    }[name]
    return MatchFunction(matcher_of(pattern, groups, limit), result)


@functools.lru_cache(256)
def _replacement(pattern: str, value: str) -> tuple[tuple[int, ...], Template]:
    """Returns the groups that a replacement needs, and its template. An unknown group stands for no text."""
    names = polars_pattern(pattern).names
    parts = list[tuple[str, int]]()
    at = 0
    for found in _REFERENCE.finditer(value):
        name = found[2] or found[3] or ""
        is_number = name.isascii() and name.isdigit() and len(name) < 20
        number = int(name) if is_number else names.index(name) if name and name in names else -1
        parts.append((value[at : found.start()] + (found[1] or ""), number if number < len(names) else -1))
        at = found.end()
    parts.append((value[at:], -1))
    groups = tuple(sorted({0, *[number for _, number in parts if number > 0]}))
    return groups, [(text.encode(), number if number < 0 else groups.index(number)) for text, number in parts]


def group_keys(pattern: str) -> list[str]:
    """Returns the keys of the object that ``extract_groups`` makes: the name of each group, or else its number."""
    return [name or str(number) for number, name in enumerate(polars_pattern(pattern).names)][1:]


def _text(data: bytes, span: slice | None) -> str | None:
    return None if span is None else data[span].decode(errors="surrogatepass")


def _extract(value: str, pattern: str, group: int) -> str | None:
    data, found = spans_in(value, pattern, (group,))
    return _text(data, found[0][0]) if found else None


def _find(value: str, pattern: str) -> int | None:
    found: Any
    data, found = spans_in(value, pattern, (0,))
    return len(data[: found[0][0].start].decode(errors="surrogatepass")) if found else None


def _extract_all(value: str, pattern: str) -> list[str | None]:
    data, found = spans_in(value, pattern, (0,), -1)
    return [_text(data, spans[0]) for spans in found]


def _extract_groups(value: str, pattern: str) -> dict[str, str | None]:
    keys = group_keys(pattern)
    data, found = spans_in(value, pattern, tuple(range(1, len(keys) + 1)))
    return {key: _text(data, found[0][at]) if found else None for at, key in enumerate(keys)}


def _replace(value: str, pattern: str, new: str, limit: int) -> str:
    groups, template = _replacement(pattern, new)
    data, found = spans_in(value, pattern, groups, limit)
    parts = list[bytes]()
    at = 0
    spans: Any
    for spans in found:
        parts.append(data[at : spans[0].start])
        parts += [text + data[spans[group]] if group >= 0 and spans[group] else text for text, group in template]
        at = spans[0].stop
    return b"".join([*parts, data[at:]]).decode(errors="surrogatepass")


def _split(value: str, pattern: str, inclusive: bool) -> list[str | None]:
    data, found = spans_in(value, pattern, (0,), -1)
    parts = list[str | None]()
    at = 0
    span: Any
    for (span,) in found:
        parts.append(_text(data, slice(at, span.stop if inclusive else span.start)))
        at = span.stop
    return parts if inclusive and at == len(data) else [*parts, _text(data, slice(at, None))]


def _operation(gives: str, compute: Any, *options: str) -> Operation:
    return Operation(("string", "string", *options), gives, compute, options=1 + len(options))


OPERATIONS = {
    "contains": _operation("bool", lambda value, pattern: bool(spans_in(value, pattern, ())[1])),
    "count_matches": _operation("int", lambda value, pattern: len(spans_in(value, pattern, (0,), -1)[1])),
    "find": _operation("int", _find),
    "extract": _operation("string", _extract, "int"),
    "extract_all": _operation("json", _extract_all),
    "extract_groups": _operation("json", _extract_groups),
    "replace": _operation("string", _replace, "string", "int"),
    "split": _operation("json", _split, "bool"),
}
