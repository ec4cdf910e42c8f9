"""Runs small jobs in a row, with its own function or a module's: ``python small_jobs.py COUNT FILE [MODULE]``."""

import importlib
import sys
from pathlib import Path

import mrcore as mr


def first_word(line: bytes) -> tuple[bytes, int]:
    return line.partition(b" ")[0].title(), 1


if __name__ == "__main__":
    count, path, *module = sys.argv[1:]
    function = importlib.import_module(module[0]).first_word if module else first_word
    results = [mr.read_text(path).map(function).reduce_by_key(mr.Sum()).collect() for _ in range(int(count))]
    Path("out").write_text(repr(results))
