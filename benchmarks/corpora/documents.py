"""Cuts generated text into documents with known duplicates, for corpus jobs of any size."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
from pathlib import Path

DOCUMENT_BYTES = 2000
CHANGED_BYTES = 20
LINE_BYTES = 100
RUN_LINES = 20


def write_documents(text: Path, folder: Path, files: int = 1) -> None:
    """Writes JSON lines. Of ten documents, one is a copy of an earlier passage, and one a copy with another end.

    Args:
        text: has nothing that JSON escapes, except line ends.
        folder: is created, and gets so many ``files``.
    """
    chance = random.Random(1)
    folder.mkdir()
    with text.open("rb") as source, contextlib.ExitStack() as stack:
        outputs = [stack.enter_context((folder / f"{index:03}.jsonl").open("wb")) for index in range(files)]
        for number in itertools.count():
            document = source.read(DOCUMENT_BYTES)
            if not document:
                return
            if number % 10 >= 8:
                original = 10 * chance.randrange(number // 10 + 1) + chance.randrange(8)
                copy = os.pread(source.fileno(), DOCUMENT_BYTES, original * DOCUMENT_BYTES)
                document = copy if number % 10 == 8 else copy[:-CHANGED_BYTES] + document[:CHANGED_BYTES]
            outputs[number // 10 % files].write(b'{"id":%d,"text":"%s"}\n' % (number, document.replace(b"\n", b" ")))


def write_lines(text: Path, folder: Path, files: int = 1) -> None:
    """Writes short lines. Of five runs of lines, two are copies of earlier runs.

    Args:
        text: has distinct lines of ``LINE_BYTES`` bytes.
        folder: is created, and gets so many ``files``.
    """
    chance = random.Random(1)
    folder.mkdir()
    run_bytes = RUN_LINES * LINE_BYTES
    runs = text.stat().st_size // run_bytes
    with text.open("rb") as source:
        for index in range(files):
            with (folder / f"{index:03}.txt").open("wb") as output:
                for number in range(index * runs // files, (index + 1) * runs // files):
                    original = number if number % 5 < 3 else 5 * chance.randrange(number // 5 + 1) + chance.randrange(3)
                    output.write(os.pread(source.fileno(), run_bytes, original * run_bytes))
