"""Recognizes WARC files (ISO 28500), among them Common Crawl's WET files, by their first bytes.

They look like text, but their documents are length-prefixed records, which removing or moving lines would corrupt. The
planner therefore inspects one file to choose the reader, and a task that reads lines rejects a WARC file.
"""

from __future__ import annotations

import re

from mrcore.errors import InputError, shown
from mrcore.storage.inputs.mapped import STDIN, shown_name

WARC_HEAD_BYTES = 128
_FIRST_RECORD = rb"(?i)(?:\xef\xbb\xbf)?\s*WARC/\d+\.\d+\r?\n[\w-]+:"  # the version, and the name of a header


def is_warc(head: bytes) -> bool:
    """Whether a file is WARC, given its first bytes after decompression."""
    return b"WARC/" in head.upper() and re.match(_FIRST_RECORD, head) is not None


def is_arc(head: bytes) -> bool:
    """Whether a file is ARC, the Internet Archive's predecessor of WARC, given its first bytes."""
    return head.startswith(b"filedesc://")


def check_not_warc(path: bytes, head: bytes) -> None:
    """Raises ``InputError`` if a file that is about to be read as lines starts like a WARC file."""
    if is_warc(head):
        name = "standard input" if shown_name(path) == STDIN else shown(path)
        raise InputError(
            f"a WARC or WET file, whose documents are records and not lines: {name}: read it apart from other files, "
            "with --format warc or mr.read_warc()"
        )
