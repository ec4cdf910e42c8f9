"""Replays the journal of a real coordinator, and holds laws of the simulator against it.

It needs only the directory ``--state``, and changes nothing there. The coordinator may still run: what it writes
meanwhile looks like a torn tail.
"""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from mrcore.base.ids import AttemptId
from mrcore.executors.coordinator.coordinator import Coordinator
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.executors.coordinator.observer import Observer
from mrcore.executors.coordinator.settings import Settings
from mrcore.net.process_clock import ProcessClock
from mrcore.scheduler.records import Record, decode_record, encode_record
from mrcore.storage.journals.disk import RealDisk, RealFile
from mrcore.storage.journals.journal_replay import Replay as Reader
from mrcore.testing.checkers.committed_once import CommittedOnce
from mrcore.testing.checkers.nothing_lost import NothingLost
from mrcore.testing.checkers.replay import Replay


def read_records(state: Path) -> list[Record]:
    """Returns all records of a journal that was never compacted, as those of these tests are."""
    path = os.fsencode(state / "journal/journal")
    found = Reader(RealFile(os.open(path, os.O_RDONLY | os.O_CLOEXEC)), path)
    assert found.snapshot is None, "compacted: the first records are gone"
    return [decode_record(record) for record in found.records]


def check_journal(state: Path) -> None:
    """Checks that no task was committed twice, and that a later coordinator knows what the records say.

    Raises:
        BrokenLawError: a law did not hold.
    """
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(state / "journal/journal", folder)
        _check(read_records(state), folder)


def check_records(records: Sequence[Record]) -> None:
    """Checks the same of records that were no journal."""
    with tempfile.TemporaryDirectory() as folder:
        log = FileLog(RealDisk(os.fsencode(folder)), 0)
        log.append(map(encode_record, records))
        log.close()
        _check(records, folder)


def _check(records: Sequence[Record], folder: str) -> None:
    laws = CommittedOnce(), NothingLost(), Replay()
    heard = _Heard(laws)
    for record in records:
        heard.on_record_durable(record)
    settings = Settings(bytes(32), lambda: bytes(32), ProcessClock(), secret=bytes(32))
    later = Coordinator(FileLog(RealDisk(os.fsencode(folder)), 1), settings, _NoJobs(), time.monotonic_ns(), heard)
    for law in laws:
        law.on_started(later)
    later.stop(time.monotonic_ns())


class _Heard(Observer):
    """Passes records on to laws."""

    def __init__(self, laws: tuple[CommittedOnce, NothingLost, Replay]) -> None:
        self._laws = laws

    def on_record_durable(self, record: Record) -> None:
        for law in self._laws:
            law.on_record_durable(record)


class _NoJobs:
    """Has no tasks, and no disk: see :class:`mrcore.executors.coordinator.dispatch.Jobs`."""

    def spec(self, job: str, stage: int, task: int) -> bytes:
        raise AssertionError(f"{job} runs here")

    def publish_output(self, attempt: AttemptId) -> None:
        """It is published."""

    def discard_output(self, attempt: AttemptId) -> None:
        """It is gone."""

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Nobody waits for it."""
