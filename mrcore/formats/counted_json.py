"""Recognizes JSON among the files of a counting command, because its keys and punctuation are not words.

:func:`mrcore.cli.arguments.row_options.text_of_files` imports this module only if a name or a first byte suggests JSON.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.errors import InputError, suppress_unless_outage
from mrcore.formats.codecs.decompression import open_start
from mrcore.formats.discovery.content import is_json_object
from mrcore.formats.discovery.inputs import SNIFFED_FILES, sampled, spread
from mrcore.formats.discovery.skipping import is_auxiliary_name, table_extension
from mrcore.formats.json.json_documents import read_up_to

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from mrcore.formats.discovery.inputs import Input

_JSON_LINES = (b".jsonl", b".ndjson")
_START_BYTES = 64 << 10
_CHECKED_FILES = 64


class _Document(msgspec.Struct):
    text: object = msgspec.UNSET


def find_json(inputs: Sequence[Input], named: Container[bytes]) -> tuple[Input | None, bool]:
    """Returns a file of JSON lines, or None, and whether all the files are JSON.

    A single JSON document counts only if all the files are JSON, because trees of source code have many. Empty files
    are ignored, and so is the documentation that a table reader would skip because it is not among ``named``.
    """
    files = [source for source in inputs if source.size]
    files = [
        source for source in files if source.path in named or not is_auxiliary_name(os.path.basename(source.path))
    ] or files
    candidates = [source for source in files if source.first_byte == b"{"][:SNIFFED_FILES]
    candidates += [source for source in files if source.packing][:1]  # decompressing even the start can be slow
    object_counts = {source.path: _leading_objects(source) for source in candidates}
    extensions = {*_JSON_LINES, b".json", *[_kind_of(path) for path, count in object_counts.items() if count]}

    def is_json(source: Input) -> bool:
        if table_extension(source.path) in (*_JSON_LINES, b".json"):
            return True
        if source.path in object_counts:
            return object_counts[source.path] > 0
        return source.first_byte in (b"", b"{") and _kind_of(source.path) in extensions  # assumed to be like the others

    if files and all(map(is_json, files)):
        return files[0], True
    json_lines = (
        source
        for source in files
        if table_extension(source.path) in _JSON_LINES or object_counts.get(source.path, 0) > 1
    )
    return next(json_lines, None), False


def find_without_text(inputs: Sequence[Input]) -> Input | None:
    """Returns a sampled file whose first rows have no field ``text``, or have lists or objects there; else None."""
    for source in spread(sampled(inputs), _CHECKED_FILES):
        if source.is_stream or is_auxiliary_name(os.path.basename(source.path)):
            continue
        rows = 0
        for line in _start_of(source).splitlines():
            try:
                text = msgspec.json.decode(line, type=_Document).text
            except msgspec.DecodeError, UnicodeDecodeError:  # cut off, or malformed, which the job reports
                continue
            if isinstance(text, list | dict):
                return source
            if text is not msgspec.UNSET:
                break
            rows += 1
        else:
            if rows:
                return source
    return None


def _start_of(source: Input) -> bytes:
    with suppress_unless_outage(InputError), open_start(source, _START_BYTES) as read:  # the job reports errors
        return read_up_to(read, _START_BYTES)
    return b""


def _kind_of(path: bytes) -> bytes:
    """Returns a file's extension, ignoring the number of a rotated log."""
    return table_extension(path).rstrip(b"0123456789")


def _leading_objects(source: Input) -> int:
    """Returns how many of a file's first two lines are JSON objects."""
    start = _start_of(source)
    lines = start.lstrip().split(b"\n", 2)
    count = 0
    for line in lines[:2]:
        if not is_json_object(line, is_whole=line is not lines[-1] or len(start) < _START_BYTES):
            break
        count += 1
    return count
