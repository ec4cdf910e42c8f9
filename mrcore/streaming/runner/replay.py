"""Makes the rows of a published epoch again, from the last snapshot and the input, as a start after a crash does."""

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
from mrcore.streaming.runner.own_worker import OwnWorker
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
    """Makes the files of an epoch again. Nothing of the stream is changed, and it may run meanwhile.

    Args:
        folder: an empty one. The files of each end go into a folder there, which has its number as its name.
        memory: bytes that this may hold.

    Returns:
        The files, which have the digests of those that were published.

    Raises:
        UsageError: the epoch is not behind the last snapshot, or the program of the stream is not native.
        CorruptionError: the rows are others than those that were published.
        MrcoreError: the input is not there any more.
    """
    numbers = [one.epoch for one in stream.epochs]
    if epoch not in numbers:
        there = f"choose one from {numbers[0]} to {numbers[-1]}" if numbers else "no epoch can be replayed now"
        raise UsageError(f"epoch {epoch} is not after the last checkpoint: {shown(stream.path)}: {there}")
    program = stream.identity.program
    if program.has_functions:
        raise UsageError(
            f"the state does not hold the whole program: {shown(stream.path)}: only a stream without Python functions "
            "can be replayed; after a crash, every stream verifies its last epoch itself"
        )
    records: list[Record] = [] if stream.snapshot is None else [stream.snapshot]
    records += [one for one in stream.epochs if one.epoch <= epoch]
    paths = stream.identity.paths
    if url := next((path for own in paths.values() for path in own if is_url(path)), None):
        raise UsageError(
            f"the state does not say how to reach {shown(url)}: {shown(stream.path)}: only a stream of files can be "
            "replayed; after a crash, every stream verifies its last epoch itself"
        )
    sources = {one.number: ReadSource(FileSource(tuple(paths[one.number]), is_raw=one.raw)) for one in program.sources}
    followed = StreamSources(sources, paths, stream.snapshot or Snapshot(0, (), 0, TIME_MIN, ()), Outages())
    try:
        staged = tuple([os.path.join(folder, b"%d" % number) for number in range(len(program.ends))])
        tables = os.path.join(stream.path, TABLES)
        with tempfile.TemporaryDirectory(dir=os.fsdecode(folder)) as own:
            settings = Settings(0, os.fsencode(own), staged, memory, begun=stream.runs, tables=tables)
            worker = OwnWorker(program, {}, settings, followed)
            try:
                return _replay(Ledger(Options(), records, tables=records[-1].tables), worker)
            finally:
                worker.close()
    finally:
        followed.close()


def _replay(ledger: Ledger, worker: OwnWorker) -> tuple[Output, ...]:
    """Does what the ledger wants until it has no more old epochs. It compares the rows of the last one itself."""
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
