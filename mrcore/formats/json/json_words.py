"""Notices that a job takes the words of JSON lines as those of plain text, with their keys, quotes and escapes.

The driver looks at the names of the inputs, and into the first file. Only a task sees the bytes of a pipe, so it
reports a finding.
"""

from __future__ import annotations

import re

from mrcore.base.findings import Kind, report
from mrcore.base.notes import note
from mrcore.errors import MrcoreError, shown, suppress_unless_outage
from mrcore.storage.inputs.mapped import STDIN, shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.base.findings import Finding
    from mrcore.formats.discovery.inputs import Input

HEAD_BYTES = 512
_IN_PIPE = Kind("", "a pipe has JSON lines", is_told=False)


def are_words(tokenizer: str) -> bool:
    """Whether a tokenizer makes words. Lines and the matches of a pattern make sense in JSON too."""
    return tokenizer != "lines" and not tokenizer.startswith("regex:")


def note_json_inputs(inputs: Sequence[Input]) -> None:
    """Gives the note if an input is named like JSON lines, or if the first file begins like them."""
    if note_json_names([source.path for source in inputs]):
        return
    first = next((source for source in inputs if source.size and not source.is_stream), None)
    if first is None or first.copy:  # a look into an object would cost a request
        return
    from mrcore.formats.codecs.decompression import open_start  # every job loads this module, but only text comes here

    head = bytearray(HEAD_BYTES)
    with suppress_unless_outage(MrcoreError), open_start(first, HEAD_BYTES) as read:  # its task will say what is wrong
        read(memoryview(head))
    if _is_json(head):
        _note(first.path)


def note_json_names(paths: Iterable[bytes]) -> bool:
    """Gives the note if a path is named like JSON lines, compressed or not; returns whether one is."""
    for path in paths:
        if b"json" in path and re.search(rb"\.(jsonl|ndjson)(\.(gz|bz2|xz|zst|lz4))?$", path):
            _note(path)
            return True
    return False


def report_json_pipe(path: bytes, head: bytes | bytearray) -> None:
    """In a task, tells the driver if the first bytes of a pipe are those of JSON lines."""
    if _is_json(head):
        report(_IN_PIPE, 0, _name_of(path))


def note_json_pipes(findings: Iterable[Finding]) -> None:
    """Gives the note for what :func:`report_json_pipe` has reported."""
    for finding in findings:
        if finding.kind == _IN_PIPE:
            _note(finding.example.encode())


def _is_json(head: bytes | bytearray) -> bool:
    start = head.removeprefix(b"\xef\xbb\xbf").lstrip()
    return start.startswith(b"{") and re.match(rb'\{ *"(?:[^"\\\n]|\\.)*" *:', start) is not None


def _name_of(path: bytes) -> str:
    return "standard input" if shown_name(path) == STDIN else shown(path)


def _note(path: bytes) -> None:
    note(
        f"{_name_of(path)} has JSON lines, whose keys and punctuation count as text: name the column that holds the "
        "text with --field, in Python mr.read_jsonl(...).field(...)"
    )
