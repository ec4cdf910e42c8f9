"""Calls RE2, the linear-time library for regular expressions in pyarrow, for many texts at once."""

from __future__ import annotations

import functools
import importlib.util
import re
import struct
import sys
from typing import Any

from mrcore.formats.arrow.arrow_library import import_pyarrow

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.kernels.expr.matcher import Answer


def is_loaded() -> bool:
    """Whether a call costs no import."""
    return "pyarrow.compute" in sys.modules


@functools.cache
def is_installed() -> bool:
    """Whether pyarrow is there."""
    return is_loaded() or importlib.util.find_spec("pyarrow") is not None


def show_scan(pattern: str) -> str:
    """Returns what ``explain()`` says of a native scan with a pattern."""
    from mrcore.formats.row_form import show_extract  # which loads msgspec, and `mrcore grep` does without

    return f"{show_extract(pattern)} by {'RE2' if is_installed() else 're, because RE2 needs pyarrow'}"


def search(pattern: str, data: bytes, bounds: bytes, *, has_groups: bool) -> Answer | None:
    """Finds the first match in each of some texts. Returns None if the pattern is beyond the limits of RE2.

    Args:
        pattern: whose groups all have names.
        bounds: the start and the end of each text in ``data``, as ascending int64.
    """
    found = _call("extract_regex_span" if has_groups else "match_substring_regex", data, bounds, pattern)
    if found is None:
        return None
    if not has_groups:
        return _buffer(found, 1), []
    groups = [found.field(index) for index in range(found.type.num_fields)]
    return _buffer(found, 0), [(_buffer(group, 0), _buffer(group.values, 1)) for group in groups]


def mark_matches(
    pattern: str, data: bytes, bounds: bytes, mark: str
) -> tuple[memoryview | None, memoryview | None] | None:
    """Returns the bounds and the data of the same texts with a mark on both sides of each match; see :func:`search`."""
    found = _call("replace_substring_regex", data, bounds, pattern, rf"{mark}\0{mark}")
    return None if found is None else (_buffer(found, 1), _buffer(found, 2))


def match_bytes(pattern: str, data: memoryview, offsets: memoryview, *, is_utf8: bool = False) -> memoryview | None:
    """Returns a bit for each of some adjacent texts, which is set if it has a match; None as :func:`search` does.

    The texts may have any bytes, each of which is one character for the pattern; with ``is_utf8``, they are UTF-8.

    Args:
        offsets: the start of each text in ``data``, and the end of the last, as int64.
    """
    has_match = _apply("match_substring_regex", _array_of(data, offsets, is_utf8), pattern)
    return None if has_match is None else _buffer(has_match, 1)


def mark_bytes(
    pattern: str, data: memoryview, offsets: memoryview, mark: str, *, is_utf8: bool = False
) -> tuple[memoryview, memoryview] | None:
    """Returns the data and the offsets of such texts with a mark on both sides of each match."""
    marked = _apply("replace_substring_regex", _array_of(data, offsets, is_utf8), pattern, rf"{mark}\0{mark}")
    if marked is None:
        return None
    marked_offsets = _buffer(marked, 1)
    assert marked_offsets is not None
    return _buffer(marked, 2) or memoryview(b""), marked_offsets[: offsets.nbytes].cast("q")


def _library() -> Any:
    return import_pyarrow("RE2", with_compute=True)


def _array_of(data: memoryview, offsets: memoryview, is_utf8: bool) -> Any:
    arrow = _library()
    buffers = [None, arrow.py_buffer(offsets), arrow.py_buffer(data)]
    text_type = arrow.large_string() if is_utf8 else arrow.large_binary()
    return arrow.Array.from_buffers(text_type, offsets.nbytes // 8 - 1, buffers)


def _call(function: str, data: bytes, bounds: bytes, *options: str) -> Any:
    arrow = _library()
    count = len(bounds) // 8 - 1
    valid = b"\x55" * (count // 8 + 1)  # the gaps between the texts are nulls
    texts = arrow.Array.from_buffers(arrow.large_string(), count, [*map(arrow.py_buffer, (valid, bounds, data))])
    return _apply(function, texts, *options)


def _apply(function: str, texts: Any, *options: str) -> Any:
    arrow = _library()
    try:
        return getattr(arrow.compute, function)(texts, *options)
    except arrow.ArrowInvalid:
        return None


def _buffer(array: Any, index: int) -> memoryview | None:
    assert not array.offset
    found = array.buffers()[index]
    return None if found is None else memoryview(found).cast("B")


def script_test(name: str) -> Callable[[str], bool] | None:
    """Returns whether a character is of a Unicode script, such as ``Greek``; None if there is none of this name."""
    pattern = f"\\p{{{name}}}"
    import_pyarrow(pattern, with_compute=True)

    def match(character: str) -> Answer | None:
        data = character.encode(errors="replace")
        return search(pattern, data, struct.pack("2q", 0, len(data)), has_groups=False)

    def test(character: str) -> bool:
        found: Any = match(character)
        return bool(found[0][0] & 1)

    return functools.cache(test) if re.fullmatch("[A-Za-z_]{2,}", name) and match("") else None
