"""The word counts of ``function_programs.py`` with ``multiprocessing``: function_pools.py JOB FORMULATION.

Each of two processes counts half of the files in memory, and the parent adds the counts. The output has the lines that
mrcore writes, but is not sorted.
"""

from __future__ import annotations

import functools
import gzip
import json
import multiprocessing
import os
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TextIO

PROCESSES = 2
BLOCK_CHARACTERS = 1 << 16
WORD_RE = re.compile(r"[\w']+")


def folded_words(text: str) -> list[str]:
    return [word.strip(".,") for word in text.casefold().split()]


def words_of_documents(lines: str) -> list[str]:
    return " ".join([json.loads(line)["text"] for line in lines.split("\n") if line]).split()


def blocks(file: TextIO) -> Iterable[str]:
    while block := file.read(BLOCK_CHARACTERS):
        yield block + file.readline()


POOLS: dict[str, Callable[[str], list[str]]] = {
    "wordcount": str.split,
    "untranslated": folded_words,
    "findall": WORD_RE.findall,
    "column": words_of_documents,
    "json-words": words_of_documents,
}
DOCUMENT_JOBS = ("column", "json-words")
FORMULATIONS: dict[str, Callable[[TextIO], Iterable[str]]] = {"lines": iter, "blocks": blocks}


def count_words(job: str, formulation: str, paths: Sequence[Path]) -> Counter[str]:
    words_of = POOLS[job]
    counts = Counter[str]()
    for path in paths:
        with (gzip.open if path.suffix == ".gz" else open)(path, "rt", encoding="utf-8") as file:
            for text in FORMULATIONS[formulation](file):
                counts.update(words_of(text))
    return in_lower_case(counts) if job in ("findall", *DOCUMENT_JOBS) else counts


def in_lower_case(counts: Counter[str]) -> Counter[str]:
    """Merges the counts of the words that have the same lower case, which is faster than converting each token."""
    merged = Counter[str]()
    for word, count in counts.items():
        merged[word.lower()] += count
    return merged


def main(job: str, formulation: str) -> None:
    paths = sorted(Path("../documents" if job in DOCUMENT_JOBS else "../text").iterdir())
    shares = [paths[first::PROCESSES] for first in range(PROCESSES)]
    totals = Counter[str]()
    with multiprocessing.get_context("fork").Pool(PROCESSES) as pool:  # starts faster than the default
        for counts in pool.imap_unordered(functools.partial(count_words, job, formulation), shares):
            totals.update(counts)
    lines = "".join([f"{word}\t{count}\n" for word, count in totals.items()])
    os.mkdir("out")
    Path("out/part-00000").write_text(lines.replace("\\", "\\\\"), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
