"""Recomputes the rows of a published epoch from the last checkpoint and the input, as crash recovery does."""

from __future__ import annotations

import collections
import os
import tempfile

from mrcore.base.urls import is_url
from mrcore.connectors.outages import Outages
from mrcore.errors import UsageError, shown
from mrcore.storage.epochs.epoch_records import Snapshot
from mrcore.streaming.epochs.events import Assign, Close, Cut, Publish, Restore, UseTables
from mrcore.streaming.epochs.ledger import Ledger
from mrcore.streaming.epochs.options import Options
from mrcore.streaming.inputs.files import FileSource
from mrcore.streaming.runner.in_process_worker import InProcessWorker
from mrcore.streaming.runner.stream_sources import StreamSources
from mrcore.streaming.state.table_files import TABLES
from mrcore.streaming.worker.worker import Settings
from mrcore.streaming.worker.worker_sources import ReadSource
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.epochs.epoch_records import Output, Record
    from mrcore.streaming.runner.stored import StoredStream


def replay_epoch(stream: StoredStream, epoch: int, folder: bytes, memory: int) -> tuple[Output, ...]:
    """Recomputes the output files of an epoch. The stream is not modified, and may be running.

    Args:
        folder: an empty directory. Each sink's files go into a subdirectory named after the sink's number.
        memory: the memory budget in bytes.

    Returns:
        The recomputed files. The caller compares them with those in the journal.

    Raises:
        UsageError: the epoch is not after the last checkpoint, or the stream's program is not native.
        CorruptionError: the state is corrupt.
        MrcoreError: the input no longer exists.
    """
    numbers = [record.epoch for record in stream.epochs]
    if epoch not in numbers:
        remedy = f"choose one from {numbers[0]} to {numbers[-1]}" if numbers else "no epoch can be replayed now"
        raise UsageError(
            f"cannot replay epoch {epoch}, which is not among the epochs after the last checkpoint: "
            f"{shown(stream.path)}: {remedy}"
        )
    program = stream.identity.program
    if program.has_functions:
        raise UsageError(
            f"the state does not hold the whole program: {shown(stream.path)}: only a stream without Python functions "
            "can be replayed; after a crash, every stream verifies its last epoch itself"
        )
    records: list[Record] = [] if stream.snapshot is None else [stream.snapshot]
    records += [record for record in stream.epochs if record.epoch <= epoch]
    paths = stream.identity.paths
    if url := next((path for source_paths in paths.values() for path in source_paths if is_url(path)), None):
        raise UsageError(
            f"the state does not store the settings for connecting to {shown(url)}: {shown(stream.path)}: only a "
            "stream of files can be replayed; after a crash, every stream verifies its last epoch itself"
        )
    sources = {
        source.number: ReadSource(FileSource(tuple(paths[source.number]), is_raw=source.raw))
        for source in program.sources
    }
    followed = StreamSources(sources, paths, stream.snapshot or Snapshot(0, (), 0, TIME_MIN, ()), Outages())
    try:
        staged = tuple([os.path.join(folder, b"%d" % number) for number in range(len(program.ends))])
        tables = os.path.join(stream.path, TABLES)
        with tempfile.TemporaryDirectory(dir=os.fsdecode(folder)) as scratch_dir:
            settings = Settings(0, os.fsencode(scratch_dir), staged, memory, begun=stream.runs, tables=tables)
            worker = InProcessWorker(program, {}, settings, followed)
            try:
                return _replay(Ledger(Options(), records, tables=records[-1].tables), worker)
            finally:
                worker.close()
    finally:
        followed.close()


def _replay(ledger: Ledger, worker: InProcessWorker) -> tuple[Output, ...]:
    """Performs the coordinator's actions until the replay ends, and returns the files of the last epoch."""
    outputs: tuple[Output, ...] = ()
    waiting = collections.deque(ledger.begin(0))
    while waiting:
        action = waiting.popleft()
        if isinstance(action, Publish):
            outputs = action.outputs
        elif isinstance(action, Restore | Assign | Cut | Close | UseTables):
            answer = worker.perform(action)
            waiting.extend([] if answer is None else ledger.handle(answer, 0))
    return outputs
