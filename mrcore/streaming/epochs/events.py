"""What happens to a stream, and what its coordinator does about it: the words between the ledger and the runtime."""

from __future__ import annotations

from typing import NamedTuple

from mrcore.base.findings import Finding
from mrcore.errors import MrcoreError
from mrcore.storage.epochs.epoch_records import Epoch, Layout, Output, PartitionCut, Snapshot, StateRun
from mrcore.windowing.times import TIME_MIN

# ---- events ------------------------------------------------------------------------------------


class Found(NamedTuple):
    """The sources were looked at. This is said now and then, after a replay and when a partition has finished.

    Attributes:
        partitions: what they have found, in the order in which it counts. A partition that has finished may be found
            again, because more was written to it. It then goes on where it was.
    """

    partitions: tuple[str, ...]


class Progress(NamedTuple):
    """How far a partition has been read since the last cut.

    Attributes:
        watermark: no row up to this time is expected in it any more.
        state, filtered: see :class:`mrcore.storage.epochs.epoch_records.PartitionCut`.
    """

    partition: str
    watermark: int
    state: str
    filtered: int = TIME_MIN


class Reported(NamedTuple):
    """A worker has read rows, or found that there are none.

    Attributes:
        progress: of the partitions in which something has changed.
        due: the least watermark at which windows of this worker close; ``TIME_MAX``: it has no open windows.
        silence_us: for how long it has found nothing to read, in whatever partitions it has. 0: there may be something.
        has_rows: whether it has read rows since the last cut.
        is_at_end: whether it has just read all that was there or has arrived, so that no input waits.
        filtered_us: for how long it has kept up with its partitions, and no row of them could move event time.
        error: it reads no more because of a bad row; see :mod:`mrcore.streaming.worker.bad_rows`.
        unclean: its operator has failed amid a batch, so its state is of no use: the partition, and its records behind
            that batch. None: the worker has stopped before the bad row.
        operators: what they have done, if an epoch has ended since the last report. Its rows do not wait for this.
        is_full: the rows of this epoch fill the sort buffer of a keyed operator.
        needs_cut: a partition waits until the journal has its position.
        stalled: the partitions whose source has for a while neither delivered a message nor confirmed their end.
    """

    worker: int
    progress: tuple[Progress, ...]
    due: int
    silence_us: int
    has_rows: bool
    is_at_end: bool = False
    filtered_us: int = 0
    error: MrcoreError | None = None
    unclean: tuple[str, int] | None = None
    operators: tuple[OperatorCounts, ...] = ()
    is_full: bool = False
    needs_cut: bool = False
    stalled: tuple[str, ...] = ()


class InputChange(NamedTuple):
    """A replay has found other input in a partition than the journal has.

    Attributes:
        missing_rows: how many messages are gone; 0: a file was modified.
    """

    partition: str
    missing_rows: int


class CutDone(NamedTuple):
    """A worker has stopped between two rows.

    Attributes:
        cuts: how far it has read the partitions that are new or have changed since the last cut.
        silence_us, filtered_us: as of :class:`Reported`.
        counters: what it has counted since the last cut.
        findings: what the user is to be told of the data since then; the counters include it.
        latest: as of :class:`mrcore.storage.epochs.epoch_records.Epoch`, of the rows that it has read.
    """

    worker: int
    epoch: int
    cuts: tuple[PartitionCut, ...]
    silence_us: int
    counters: tuple[tuple[str, int], ...] = ()
    findings: tuple[Finding, ...] = ()
    filtered_us: int = 0
    latest: tuple[tuple[int, int], ...] = ()
    input_changes: tuple[InputChange, ...] = ()


class OperatorCounts(NamedTuple):
    """The rows that an operator of a worker has taken and made in an epoch, and its bytes of state; None: unknown."""

    name: str
    rows_in: int
    rows_out: int
    state_bytes: int | None


class Staged(NamedTuple):
    """A worker has written the rows that an epoch gives into files that nobody else reads yet.

    Attributes:
        counters: what it has counted since the cut: whether a row is late for a session is only known when it closes.
    """

    worker: int
    epoch: int
    outputs: tuple[Output, ...]
    counters: tuple[tuple[str, int], ...] = ()
    findings: tuple[Finding, ...] = ()


class Published(NamedTuple):
    """All sinks have the rows of the epoch that was in flight; see :class:`BeginPublish`."""

    epoch: int


class Sealed(NamedTuple):
    """A worker has written its state into sorted runs, as it was behind an epoch."""

    worker: int
    epoch: int
    runs: tuple[StateRun, ...]


class Compacted(NamedTuple):
    """The journal has begun anew with the last snapshot."""


class Ticked(NamedTuple):
    """Time has passed."""


class Lost(NamedTuple):
    """A worker has died, or does not answer any more."""

    worker: int


class StopWanted(NamedTuple):
    """The stream is to end so that it can go on later.

    Attributes:
        drains: it ends when all was read that the sources have found. Then all windows close, and it cannot go on.
    """

    drains: bool = False


class CutWanted(NamedTuple):
    """Somebody wants to know how far the stream has read when an epoch ends. It also gives what has changed."""


class Refreshed(NamedTuple):
    """There are newer tables for joins. They count from the next epoch on.

    Attributes:
        tables: as of :class:`mrcore.storage.epochs.epoch_records.Epoch`.
    """

    tables: tuple[int, ...]


Event = (
    Found
    | Reported
    | CutDone
    | Staged
    | Published
    | Sealed
    | Compacted
    | Ticked
    | Lost
    | StopWanted
    | CutWanted
    | Refreshed
)

# ---- actions: in a list, each must have its effect before the next begins -------------------------


class Retract(NamedTuple):
    """Take back what readers have seen of epochs behind this one.

    There is something only after a power failure that took these epochs from the journal. They will be other ones.
    """

    epoch: int


class Restart(NamedTuple):
    """End all workers, and begin with new ones: one has died, or keys are to belong to other workers.

    What the old ones have said does not count any more. What they have staged is to be removed, and all runs that the
    last snapshot does not name. The sources begin anew, too, with what they knew at that snapshot.
    """


class Restore(NamedTuple):
    """Give a worker its part of the state, of which windows up to a watermark have closed.

    Attributes:
        runs: of all workers.
        before: the layout of the workers that have written them.
        now: that of the workers that go on with them.
    """

    worker: int
    runs: tuple[StateRun, ...]
    watermark: int
    before: Layout
    now: Layout


class Assign(NamedTuple):
    """Give a partition to a worker.

    Attributes:
        cut: where to begin. An empty position is the beginning, or the place where the partition has finished before.
        reached: the first position in the journal, if the partition is read again from its beginning; else empty.
    """

    worker: int
    cut: PartitionCut
    reached: bytes = b""


class UseTables(NamedTuple):
    """Have a worker join rows with these versions of the tables from now on."""

    worker: int
    tables: tuple[int, ...]


class Read(NamedTuple):
    """Let a worker read its partitions until it is cut. Before that it reads only what a cut says."""

    worker: int


class Cut(NamedTuple):
    """Have a worker stop between two rows and say where.

    Attributes:
        until: where it must stop in each partition, because it did so before; None: wherever it is.
    """

    worker: int
    epoch: int
    until: tuple[PartitionCut, ...] | None = None


class Close(NamedTuple):
    """Have a worker close the windows that have ended, and stage their rows.

    Attributes:
        floors: partitions that are idle: should they have rows again, these cannot be older than the watermark.
        is_early: open windows that have changed give rows, too.
        parts: into how many files the rows go, by their keys; worker ``P % workers`` writes file P. So fewer or more
            workers make the same files when they read the epoch again.
        latest, is_ordered: as of :class:`mrcore.storage.epochs.epoch_records.Epoch`.
    """

    worker: int
    epoch: int
    watermark: int
    floors: tuple[str, ...] = ()
    is_early: bool = False
    parts: int = 1
    latest: tuple[tuple[int, int], ...] = ()
    is_ordered: bool = True


class WriteJournal(NamedTuple):
    """Append a record to the journal."""

    record: Epoch


class Publish(NamedTuple):
    """Show staged rows to readers.

    In a replay, it may have happened before. But a power failure may have damaged what readers see.

    Attributes:
        journalled: what the journal has for a replayed epoch, which may differ; None: the epoch is new.
    """

    epoch: int
    outputs: tuple[Output, ...]
    journalled: tuple[Output, ...] | None = None


class BeginPublish(NamedTuple):
    """Begin what :class:`Publish` does, in the background. The epoch is *in flight* until :class:`Published`."""

    epoch: int
    outputs: tuple[Output, ...]


class AwaitPublished(NamedTuple):
    """Wait for the epoch in flight, and answer with :class:`Published`.

    Attributes:
        queued: the files of the next epoch, if that is staged already.
    """

    queued: tuple[Output, ...] = ()


class TellCut(NamedTuple):
    """Tell those who want to know it how far the stream has read; see :class:`CutWanted`."""

    epoch: int
    partitions: tuple[PartitionCut, ...]


class Mark(NamedTuple):
    """Note how the sources are behind an epoch: a snapshot of this moment is about to be written."""

    epoch: int


class Keep(NamedTuple):
    """Note for that snapshot how the sinks and the journal are, now that its epoch is published."""

    epoch: int


class Seal(NamedTuple):
    """Have a worker write its state into sorted runs, with what has changed since the last early rows.

    It is the state of this moment, though the worker goes on meanwhile.

    Attributes:
        is_urgent: everybody waits for it.
    """

    worker: int
    epoch: int
    is_urgent: bool = False


class Compact(NamedTuple):
    """Begin the journal anew with a snapshot, and what came behind its mark.

    After that, files of state that the snapshot does not name can go. Epochs before it are not published again. So they
    must survive all that the snapshot survives.
    """

    snapshot: Snapshot


class End(NamedTuple):
    """The stream has ended; it can go on later unless it was drained."""

    is_drained: bool


Action = (
    Retract
    | Restart
    | Restore
    | Assign
    | Read
    | Cut
    | Close
    | WriteJournal
    | Publish
    | BeginPublish
    | AwaitPublished
    | TellCut
    | Mark
    | Keep
    | Seal
    | Compact
    | End
    | UseTables
)
