"""Warns when a job tokenizes JSON lines as plain text, so that keys, quotes and escapes count as words.

The driver checks the names of the inputs and the start of the first file. Only a task sees the bytes of a pipe, so the
task reports a finding to the driver.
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
    """Whether a tokenizer splits text into words. The line and regex tokenizers are also meaningful for JSON."""
    return tokenizer != "lines" and not tokenizer.startswith("regex:")


def note_json_inputs(inputs: Sequence[Input]) -> None:
    """Warns that JSON lines are read as text, if an input's name or the start of the first file suggests so."""
    if note_json_names([source.path for source in inputs]):
        return
    first = next((source for source in inputs if source.size and not source.is_stream), None)
    if first is None or first.copy:  # reading a remote object would cost a request
        return
    # Imported lazily: every job loads this module, but only text jobs get here.
    from mrcore.formats.codecs.decompression import open_start

    head = bytearray(HEAD_BYTES)
    with suppress_unless_outage(MrcoreError), open_start(first, HEAD_BYTES) as read:  # the task reports errors
        read(memoryview(head))
    if _is_json(head):
        _note(first.path)


def note_json_names(paths: Iterable[bytes]) -> bool:
    """Warns if a text input has a JSON lines suffix, compressed or not. Returns whether it warned."""
    for path in paths:
        if b"json" in path and re.search(rb"\.(jsonl|ndjson)(\.(gz|bz2|xz|zst|lz4))?$", path):
            _note(path)
            return True
    return False


def report_json_pipe(path: bytes, head: bytes | bytearray) -> None:
    """Notifies the driver, from a task, if the first bytes of a pipe look like JSON lines."""
    if _is_json(head):
        report(_IN_PIPE, 0, _name_of(path))


def note_json_pipes(findings: Iterable[Finding]) -> None:
    """Warns about each pipe in which a task found JSON lines (:func:`report_json_pipe`)."""
    for finding in findings:
        if finding.kind == _IN_PIPE:
            _note(finding.example.encode())


def _is_json(head: bytes | bytearray) -> bool:
    start = head.removeprefix(b"\xef\xbb\xbf").lstrip()
    return start.startswith(b"{") and re.match(rb'\{ *"(?:[^"\\\n]|\\.)*" *:', start) is not None


def _name_of(path: bytes) -> str:
    return "standard input" if shown_name(path) == STDIN else shown(path)


def _note(path: bytes) -> None:
    """Prints the note that a file of JSON lines is being tokenized as plain text."""
    note(
        f"{_name_of(path)} has JSON lines, whose keys and punctuation count as text: name the column that holds the "
        "text with --field, in Python mr.read_jsonl(...).field(...)"
    )
