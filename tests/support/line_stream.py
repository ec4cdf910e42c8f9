"""A stream's worker in small: it reads whole lines of followed files, keeps a journal, and may be killed."""

from __future__ import annotations

import math
import os
import time
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from mrcore.connectors.files.descriptors import DescriptorPool
from mrcore.connectors.files.followed import FileFollower
from mrcore.connectors.files.identity import Position
from mrcore.connectors.files.lineage import Lineage
from mrcore.connectors.files.unseen_logs import first_look
from mrcore.streaming.worker.followed_text import FollowedText, TextBuffer

STEPS_MAX = 1000  # of one partition in one run: more would be for ever


class Mark(NamedTuple):
    """How far a partition was read when an epoch ended.

    Attributes:
        lines: since the partition was found.
    """

    position: Position | None
    lines: int
    is_finished: bool


class LineStream:
    """Follows paths, and collects the lines as ``name: line``.

    The clock is moved by :meth:`run` alone, so that no test has to wait.

    Args:
        open_max: how many files it reads at once.
        descriptors: how many of these may be open.
        snapshots_each: there is a snapshot behind each epoch, so that nothing is read again.
    """

    def __init__(
        self,
        *paths: str | Path,
        open_max: int = 1000,
        descriptors: int = 1000,
        snapshots_each: bool = False,
        **options: Any,
    ) -> None:
        self._paths = tuple(str(path) for path in paths)
        self._open_max = open_max
        self._descriptors = descriptors
        self._snapshots_each = snapshots_each
        self._options = options
        self.now_s = time.time()
        self.lines: list[str] = []
        self._snapshot: tuple[bytes, dict[str, Mark], int] = b"", {}, 0
        self._epochs: list[tuple[dict[str, Mark], int]] = []  # behind the snapshot
        self._first_look = first_look([os.fsencode(path) for path in paths], b"", has_read=False)
        self._start()

    def _start(self) -> None:
        state, marks, count = self._snapshot
        self._marks = dict(marks)
        self.followed = FileFollower(self._paths, state=state, first_look=self._first_look, **self._options)
        if self._descriptors < 1000:
            self.followed.files.descriptors = DescriptorPool(self._descriptors)
        self.lines = self.lines[:count]
        self._found: list[Lineage] = []
        self.open: dict[str, FollowedText] = {}
        self._buffer = TextBuffer(1 << 26)
        self._buffer.buffer = bytearray(200)
        self._counts: dict[str, int] = {}  # of the lines of each open partition
        self._ended: dict[str, Mark] = {}  # since the last epoch

    def run(self, seconds: float = 0.0) -> list[str]:
        """Lets time go by, reads all that is there, and returns the new lines."""
        self.now_s += seconds
        before = len(self.lines)
        self._found += self.followed.discover(self.now_s)
        if any(one.name in self._ended for one in self._found):  # a partition has one end in an epoch
            self.note()
        while self._found and len(self.open) < self._open_max:
            self._open(self._found.pop(0))
        for name in sorted(self.open):
            self._read(name, self.now_s)
        return self.lines[before:]

    def run_on(self) -> list[str]:
        """Lets 20 seconds go by, and returns the new lines."""
        return [line for _ in range(10) for line in self.run(2)]

    def _open(self, lineage: Lineage, reached: Position | None = None) -> None:
        """Begins with a partition, or goes on with it.

        Args:
            reached: of a partition that is read once more from its beginning: a place where it has been.
        """
        mark = self._marks.get(lineage.name)
        position = reached.began if reached else mark and mark.position
        self.open[lineage.name] = FollowedText(lineage, self._buffer, position)
        self._counts[lineage.name] = mark.lines if mark else 0

    def _read(self, name: str, now_s: float, until: Position | None = None) -> None:
        """Reads a partition, at most up to a position."""
        file = self.open[name]
        for _ in range(STEPS_MAX):
            pieces = [bytes(piece) for piece in file.read(now_s, until)]
            lines = [line for piece in pieces for line in piece.removesuffix(b"\n").split(b"\n")]
            self.lines += [f"{os.path.basename(name)}: {line.decode(errors='replace')}" for line in lines]
            self._counts[name] += len(lines)
            if file.is_finished:
                self._end(name)
            if not lines or file.is_finished:
                return
        raise AssertionError(f"{name} has no end")

    def _end(self, name: str) -> None:
        self._ended[name] = Mark(_place_of(self.open.pop(name)), self._counts.pop(name), True)
        self._marks.pop(name, None)

    def note(self) -> None:
        """Ends an epoch: its lines come out, and the journal gets how far each partition was read."""
        marks = {name: Mark(_place_of(file), self._counts[name], False) for name, file in self.open.items()}
        self._epochs.append((self._ended | marks, len(self.lines)))
        self._ended = {}
        if self._snapshots_each:
            self._seal()

    def cut(self) -> bytes:
        """Ends an epoch, and begins the journal anew with a snapshot; returns the state of the followed files in it."""
        self.note()
        return self._snapshot[0] if self._snapshots_each else self._seal()

    def _seal(self) -> bytes:
        marks = {name: mark for name, mark in self._epochs[-1][0].items() if not mark.is_finished}
        self._snapshot = self.followed.state(), {**self._marks, **marks}, len(self.lines)
        self._epochs = []
        return self._snapshot[0]

    def restart(self) -> None:
        """Kills the worker, and starts another one from the journal, which reads again what came out since."""
        self.followed.close()
        lines = self.lines[: self._epochs[-1][1]] if self._epochs else []
        self._start()
        if self._epochs:
            for marks, _ in self._epochs:
                self._read_again(marks)
            assert sorted(self.lines) == sorted(lines), f"lines differ: {set(self.lines) ^ set(lines)}"

    def _read_again(self, marks: dict[str, Mark]) -> None:
        for name, mark in marks.items():
            if name not in self.open:
                self._open(self.followed.find_again(name), None if name in self._marks else mark.position)
            if mark.position is not None:
                self._read(name, math.inf, mark.position)
            assert self._counts[name] == mark.lines, f"{name} has {self._counts[name]} lines, and had {mark.lines}"
            self.open[name].catch_up(mark.position, is_finished=mark.is_finished)
            if mark.is_finished:
                self._end(name)
            else:
                self.open[name].take_position()
        self._ended = {}


def _place_of(file: FollowedText) -> Position | None:
    position = file.cut(is_first=True)
    return msgspec.msgpack.decode(position, type=Position) if position else None
