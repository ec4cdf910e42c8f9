"""Refuses WARC files (ISO 28500), among them Common Crawl's WET and WAT files, as the input of a corpus job.

They look like text, but their documents are records of a stated length, which removing or moving lines would destroy.
The planner checks one file, so that the error comes before any note. Tasks check all files.
"""

from __future__ import annotations

import re

from mrcore.errors import InputError, shown
from mrcore.storage.inputs.mapped import STDIN, shown_name

WARC_HEAD_BYTES = 128
_FIRST_RECORD = rb"(?:\xef\xbb\xbf)?\s*WARC/\d+\.\d+\r?\n[\w-]+:"  # the version, and the name of a header


def check_not_warc(path: bytes, head: bytes) -> None:
    """Raises ``InputError`` if the first bytes of a file, after decompression, are those of WARC."""
    if b"WARC/" in head and re.match(_FIRST_RECORD, head):
        name = "standard input" if shown_name(path) == STDIN else shown(path)
        raise InputError(
            f"a WARC or WET file, whose documents are records and not lines: {name}: convert it to JSON lines first, "
            "for example with FastWARC, as in the recipes of docs/guides/corpus.md"
        )
