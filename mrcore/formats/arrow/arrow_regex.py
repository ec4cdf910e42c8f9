"""Runs pyarrow's linear-time regular expression engine, RE2, on batches of strings."""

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
    """Whether ``pyarrow.compute`` is already imported, so that using RE2 has no start-up cost."""
    return "pyarrow.compute" in sys.modules


@functools.cache
def is_installed() -> bool:
    """Whether pyarrow is installed."""
    return is_loaded() or importlib.util.find_spec("pyarrow") is not None


def show_scan(pattern: str) -> str:
    """Returns the ``explain()`` text of a native scan that extracts fields with a pattern."""
    from mrcore.formats.row_form import show_extract  # this loads msgspec, which `mrcore grep` does not need

    return f"{show_extract(pattern)} by {'RE2' if is_installed() else 're, because RE2 needs pyarrow'}"


def search(pattern: str, data: bytes, bounds: bytes, *, has_groups: bool) -> Answer | None:
    """Finds the first match in each string of a batch.

    Args:
        pattern: a regular expression in which every group is named.
        bounds: the start and the end of each string in ``data``, as ascending int64.

    Returns:
        The bitmap of matches and, for each group, its validity bitmap and its spans. None if RE2 rejects the pattern.
    """
    matches = _call("extract_regex_span" if has_groups else "match_substring_regex", data, bounds, pattern)
    if matches is None:
        return None
    if not has_groups:
        return _buffer(matches, 1), []
    groups = [matches.field(index) for index in range(matches.type.num_fields)]
    return _buffer(matches, 0), [(_buffer(group, 0), _buffer(group.values, 1)) for group in groups]


def mark_matches(
    pattern: str, data: bytes, bounds: bytes, mark: str
) -> tuple[memoryview | None, memoryview | None] | None:
    """Inserts ``mark`` before and after each match, and returns the new bounds and data.

    The other arguments are as in :func:`search`. Returns None if RE2 rejects the pattern.
    """
    marked = _call("replace_substring_regex", data, bounds, pattern, rf"{mark}\0{mark}")
    return None if marked is None else (_buffer(marked, 1), _buffer(marked, 2))


def match_bytes(pattern: str, data: memoryview, offsets: memoryview, *, is_utf8: bool = False) -> memoryview | None:
    """Returns a bitmap of the strings in ``data`` that contain a match, or None if RE2 rejects the pattern.

    The strings are UTF-8 if ``is_utf8`` is set. Otherwise they are arbitrary bytes, and each byte is one character.

    Args:
        offsets: the start of each text in ``data``, and the end of the last, as int64.
    """
    has_match = _apply("match_substring_regex", _array_of(data, offsets, is_utf8), pattern)
    return None if has_match is None else _buffer(has_match, 1)


def mark_bytes(
    pattern: str, data: memoryview, offsets: memoryview, mark: str, *, is_utf8: bool = False
) -> tuple[memoryview, memoryview] | None:
    """Inserts ``mark`` before and after each match, and returns the new data and offsets.

    The other arguments are as in :func:`match_bytes`. Returns None if RE2 rejects the pattern.
    """
    marked = _apply("replace_substring_regex", _array_of(data, offsets, is_utf8), pattern, rf"{mark}\0{mark}")
    if marked is None:
        return None
    marked_offsets = _buffer(marked, 1)
    assert marked_offsets is not None
    return _buffer(marked, 2) or memoryview(b""), marked_offsets[: offsets.nbytes].cast("q")


def _library() -> Any:
    return import_pyarrow("RE2", with_compute=True)


def _array_of(data: memoryview, offsets: memoryview, is_utf8: bool) -> Any:
    """Wraps adjacent strings and their int64 offsets in a pyarrow array, without copying."""
    arrow = _library()
    buffers = [None, arrow.py_buffer(offsets), arrow.py_buffer(data)]
    text_type = arrow.large_string() if is_utf8 else arrow.large_binary()
    return arrow.Array.from_buffers(text_type, offsets.nbytes // 8 - 1, buffers)


def _call(function: str, data: bytes, bounds: bytes, *options: str) -> Any:
    """Calls a pyarrow compute function on the strings in ``data`` that the (start, end) pairs in ``bounds`` select."""
    arrow = _library()
    count = len(bounds) // 8 - 1
    valid = b"\x55" * (count // 8 + 1)  # the gaps between the texts are nulls
    texts = arrow.Array.from_buffers(arrow.large_string(), count, [*map(arrow.py_buffer, (valid, bounds, data))])
    return _apply(function, texts, *options)


def _apply(function: str, texts: Any, *options: str) -> Any:
    """Calls the named pyarrow compute function on an array. Returns None if pyarrow rejects the arguments."""
    arrow = _library()
    try:
        return getattr(arrow.compute, function)(texts, *options)
    except arrow.ArrowInvalid:
        return None


def _buffer(array: Any, index: int) -> memoryview | None:
    """Returns a buffer of an unsliced array as a view of bytes, or None if the buffer is absent."""
    assert not array.offset
    buffer = array.buffers()[index]
    return None if buffer is None else memoryview(buffer).cast("B")


def script_test(name: str) -> Callable[[str], bool] | None:
    """Returns a predicate for the characters of a Unicode script, such as ``Greek``, or None for an unknown script."""
    pattern = f"\\p{{{name}}}"
    import_pyarrow(pattern, with_compute=True)

    def match(character: str) -> Answer | None:
        data = character.encode(errors="replace")
        return search(pattern, data, struct.pack("2q", 0, len(data)), has_groups=False)

    def test(character: str) -> bool:
        result: Any = match(character)
        return bool(result[0][0] & 1)

    return functools.cache(test) if re.fullmatch("[A-Za-z_]{2,}", name) and match("") else None
