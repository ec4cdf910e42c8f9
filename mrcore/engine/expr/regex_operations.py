"""The ``regex`` namespace. The second argument of each operation is a pattern in the syntax of Polars."""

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
"""Pairs of literal text and the capture that follows it: an index into the requested groups, or -1 for none."""

_REFERENCE = re.compile(r"\$(?:(\$)|\{([^}]*)\}|(\w+))", re.ASCII)


def bind_call(call: Any) -> MatchFunction:
    """Returns the kernel for a ``regex.*`` call, or for ``extract``, whose pattern has Python's ``re`` syntax."""
    name = call.operation.removeprefix("regex.")
    (pattern, *options) = [argument.value for argument in call.arguments[1:]]
    if name == "extract":
        return MatchFunction(matcher_of(pattern, options, is_python=name == call.operation), name)
    if name == "replace":
        groups, template = _replacement(pattern, options[0])
        return MatchFunction(matcher_of(pattern, groups, options[1]), name, template)
    if name == "extract_groups":
        # The template writes a JSON object: {"key":capture,"key":capture}
        keys = [
            b"%c%b:" % (b"{,"[index > 0], msgspec.json.encode(key)) for index, key in enumerate(group_keys(pattern))
        ]
        template = [*[(key, index) for index, key in enumerate(keys)], (b"}", -1)]
        return MatchFunction(matcher_of(pattern, range(1, len(keys) + 1)), "object", template)
    result, groups, limit = {
        "contains": ("contains", (), 1),
        "find": ("find", (0,), 1),
        "count_matches": ("count", (0,), -1),
        "extract_all": ("list", (0,), -1),
        "split": ("split inclusive" if any(options) else "split", (0,), -1),
    }[name]
    return MatchFunction(matcher_of(pattern, groups, limit), result)


@functools.lru_cache(256)
def _replacement(pattern: str, value: str) -> tuple[tuple[int, ...], Template]:
    """Parses a replacement string with ``$1``, ``$name``, ``${name}`` and ``$$``.

    Returns the numbers of the groups to capture, and the replacement as a list of pairs: literal text, and the index
    among those numbers of the group that follows it, or -1. A reference to an unknown group expands to nothing.
    """
    names = polars_pattern(pattern).names
    parts = list[tuple[str, int]]()
    offset = 0
    for reference in _REFERENCE.finditer(value):
        name = reference[2] or reference[3] or ""
        is_number = name.isascii() and name.isdigit() and len(name) < 20
        if is_number:
            number = int(name)
        elif name and name in names:
            number = names.index(name)
        else:
            number = -1
        parts.append((value[offset : reference.start()] + (reference[1] or ""), number if number < len(names) else -1))
        offset = reference.end()
    parts.append((value[offset:], -1))
    groups = tuple(sorted({0, *[number for _, number in parts if number > 0]}))
    return groups, [(text.encode(), number if number < 0 else groups.index(number)) for text, number in parts]


def group_keys(pattern: str) -> list[str]:
    """Returns the keys of the result of ``extract_groups``: the name of each group, or else its number."""
    return [name or str(number) for number, name in enumerate(polars_pattern(pattern).names)][1:]


def _text(data: bytes, span: slice | None) -> str | None:
    return None if span is None else data[span].decode(errors="surrogatepass")


def _extract(value: str, pattern: str, group: int) -> str | None:
    data, matches = spans_in(value, pattern, (group,))
    return _text(data, matches[0][0]) if matches else None


def _find(value: str, pattern: str) -> int | None:
    """Returns the character offset of the first match, or None if there is no match."""
    matches: Any
    data, matches = spans_in(value, pattern, (0,))
    return len(data[: matches[0][0].start].decode(errors="surrogatepass")) if matches else None


def _extract_all(value: str, pattern: str) -> list[str | None]:
    data, matches = spans_in(value, pattern, (0,), -1)
    return [_text(data, spans[0]) for spans in matches]


def _extract_groups(value: str, pattern: str) -> dict[str, str | None]:
    keys = group_keys(pattern)
    data, matches = spans_in(value, pattern, tuple(range(1, len(keys) + 1)))
    return {key: _text(data, matches[0][index]) if matches else None for index, key in enumerate(keys)}


def _replace(value: str, pattern: str, new: str, limit: int) -> str:
    """Replaces up to ``limit`` matches with ``new``, expanding its group references."""
    groups, template = _replacement(pattern, new)
    data, matches = spans_in(value, pattern, groups, limit)
    parts = list[bytes]()
    offset = 0
    spans: Any
    for spans in matches:
        parts.append(data[offset : spans[0].start])
        parts += [text + data[spans[group]] if group >= 0 and spans[group] else text for text, group in template]
        offset = spans[0].stop
    return b"".join([*parts, data[offset:]]).decode(errors="surrogatepass")


def _split(value: str, pattern: str, inclusive: bool) -> list[str | None]:
    """Splits a string at each match. With ``inclusive``, each part keeps the match that ends it."""
    data, matches = spans_in(value, pattern, (0,), -1)
    parts = list[str | None]()
    offset = 0
    span: Any
    for (span,) in matches:
        parts.append(_text(data, slice(offset, span.stop if inclusive else span.start)))
        offset = span.stop
    return parts if inclusive and offset == len(data) else [*parts, _text(data, slice(offset, None))]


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
