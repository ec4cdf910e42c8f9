"""A streaming job as both engines get it, and its answer as text.

An answer says whether the job succeeded, and then lists its counters and each file of its output, line by line. Two
engines agree if their texts are equal, so a difference reads as a diff.
"""

from __future__ import annotations

import bz2
import gzip
import itertools
import shlex
import zlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

Counters = Mapping[tuple[str, str], int]

FAILED = "failed\n"
FRAMEWORK = "Map-Reduce Framework"
# The built-in counters that depend neither on the machine nor on how often a combiner runs.
RECORD_COUNTERS = ("Map input records", "Map output records", "Reduce input records", "Reduce output records")
_DECOMPRESS = {".gz": gzip.decompress, ".bz2": bz2.decompress, ".deflate": zlib.decompress}


@dataclass(frozen=True)
class Job:
    """A command line and the files that it needs.

    Attributes:
        command: as typed in a shell. ``-output out`` is added, and ``-input in`` unless it names an input.
        files: the content of each path. No file is executable.
        sort_key: where Hadoop leaves the order of some lines unspecified: what such lines have in common.
        groups: the groups of counters that belong to the answer.
    """

    command: str
    files: Mapping[str, bytes | str]
    sort_key: Callable[[bytes], object] | None = None
    groups: tuple[str, ...] = ()

    def arguments(self, output: str = "out") -> list[str]:
        words = shlex.split(self.command)
        return [*words, *([] if "-input" in words else ["-input", "in"]), "-output", output]

    def write_files(self, folder: Path) -> None:
        for name, content in self.files.items():
            path = folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content.encode() if isinstance(content, str) else content)

    def answer(self, output: Path, counters: Counters) -> str:
        """Describes a run that succeeded."""
        lines = ["succeeded"]
        for (group, name), value in sorted(counters.items()):
            if group in self.groups and (group != FRAMEWORK or name in RECORD_COUNTERS):
                lines.append(f"counter {group!a} {name!a} {value}")
        for name, content in read_parts(output).items():
            lines.append(name)
            lines += [f"    {repr(line)[1:]}" for line in self._lines(content)]
        if not (output / "_SUCCESS").exists():
            lines.append("no _SUCCESS")
        return "".join(f"{line}\n" for line in lines)

    def _lines(self, content: bytes) -> list[bytes]:
        *ended, rest = content.split(b"\n")
        if self.sort_key is not None:
            ended = [line for _, tied in itertools.groupby(ended, self.sort_key) for line in sorted(tied)]
        return [line + b"\n" for line in ended] + ([rest] if rest else [])


def read_parts(output: Path) -> dict[str, bytes]:
    """The decompressed content of each file that a later job would read."""
    paths = [path for path in sorted(output.iterdir()) if not path.name.startswith(("_", "."))]
    return {path.name: _DECOMPRESS.get(path.suffix, bytes)(path.read_bytes()) for path in paths}


def fields(*numbers: int, separator: bytes = b"\t") -> Callable[[bytes], object]:
    """A ``sort_key`` of these fields of an output line, counted from 1."""
    return lambda line: [line.split(separator)[number - 1 : number] for number in numbers]
