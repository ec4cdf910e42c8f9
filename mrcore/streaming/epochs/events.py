"""The events that the runtime reports to the ledger, and the actions with which the ledger responds."""

from __future__ import annotations

from typing import NamedTuple

from mrcore.base.findings import Finding
from mrcore.errors import MrcoreError
from mrcore.storage.epochs.epoch_records import Epoch, Layout, Output, PartitionCut, Snapshot, StateRun
from mrcore.windowing.times import TIME_MIN

# ---- events ------------------------------------------------------------------------------------


class Found(NamedTuple):
    """The sources were polled for partitions. Sent periodically, after a replay, and when a partition finishes.

    Attributes:
        partitions: the discovered partitions, in the order in which to number them. A finished partition may be
            discovered again if more was written to it, and then resumes where it ended.
    """

    partitions: tuple[str, ...]


class Progress(NamedTuple):
    """The event-time progress of a partition during the current epoch.

    Attributes:
        watermark: the event time up to which no more rows are expected in the partition.
        state, filtered: see :class:`mrcore.storage.epochs.epoch_records.PartitionCut`.
    """

    partition: str
    watermark: int
    state: str
    filtered: int = TIME_MIN


class Reported(NamedTuple):
    """A worker's progress report, sent after it has read rows or found none.

    Attributes:
        progress: the progress of the partitions that have changed.
        due: the lowest watermark at which one of the worker's windows closes; ``TIME_MAX`` if none is open.
        silence_us: how long the worker has found nothing to read in any of its partitions; 0 if there may be input.
        has_rows: whether the worker has read rows in this epoch.
        is_at_end: whether the worker has just read all available input.
        filtered_us: how long the worker has kept up with its partitions without a row that could advance event time.
        error: the bad row's error that made the worker stop reading; see :mod:`mrcore.streaming.worker.bad_rows`.
        unclean: set if an operator failed in the middle of a batch, which leaves its state unusable: the partition, and
            its record count after that batch. None if the worker stopped before the bad row.
        operators: the operators' counts, if an epoch has ended since the last report. The epoch's output does not wait
            for them.
        is_full: the rows of this epoch fill the sort buffer of a keyed operator.
        needs_cut: a partition is blocked until its position has been journaled.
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
    """During a replay, a partition's input differs from what the journal recorded.

    Attributes:
        missing_rows: the number of missing messages, or 0 if a file was modified.
    """

    partition: str
    missing_rows: int


class CutDone(NamedTuple):
    """A worker has paused between two rows to end an epoch, and reports its source offsets.

    Attributes:
        cuts: the offsets of the partitions that are new or have changed in this epoch.
        silence_us, filtered_us: as in :class:`Reported`.
        counters: the worker's counts for this epoch.
        findings: this epoch's warnings about the data, for the user. The counters include them.
        latest: as in :class:`mrcore.storage.epochs.epoch_records.Epoch`, for the rows that the worker has read.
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
    """An operator's input and output rows in one epoch on one worker, and its state size (None if unknown)."""

    name: str
    rows_in: int
    rows_out: int
    state_bytes: int | None


class Staged(NamedTuple):
    """A worker has written an epoch's output to staging files, which readers cannot see yet.

    Attributes:
        counters: the counts since reading paused. Whether a row is late for a session is known only when sessions
            close.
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
    """A worker has written its part of a checkpoint: sorted runs with its state after ``epoch``."""

    worker: int
    epoch: int
    runs: tuple[StateRun, ...]


class Compacted(NamedTuple):
    """The journal has been rewritten to start with the latest checkpoint."""


class Ticked(NamedTuple):
    """Time has passed."""


class Lost(NamedTuple):
    """A worker has died or stopped responding."""

    worker: int


class StopWanted(NamedTuple):
    """A request to stop the stream so that it can resume later.

    Attributes:
        drains: instead read all discovered input, close all windows, and end the stream permanently.
    """

    drains: bool = False


class CutWanted(NamedTuple):
    """A request to end the epoch and report its source offsets. The epoch also emits pending changes."""


class Refreshed(NamedTuple):
    """Newer versions of the join tables are available. They apply from the next epoch on.

    Attributes:
        tables: as in :class:`mrcore.storage.epochs.epoch_records.Epoch`.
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

# ---- actions: each action in a list must take effect before the next one begins


class Retract(NamedTuple):
    """Withdraw the published output of all epochs after ``epoch``.

    Such output exists only if a power failure lost those epochs from the journal. The new epochs with the same numbers
    will have different rows.
    """

    epoch: int


class Restart(NamedTuple):
    """Replace all workers, because one has died or because keys are being rebalanced.

    Ignore messages from the old workers. Remove their staged files and all runs that the latest checkpoint does not
    name. Restart the sources, too, from their state at that checkpoint.
    """


class Restore(NamedTuple):
    """Load a worker's share of a checkpoint, in which all windows up to ``watermark`` are closed.

    Attributes:
        runs: the runs of all workers.
        before: the layout of the workers that wrote the runs.
        now: the layout of the workers that resume from them.
    """

    worker: int
    runs: tuple[StateRun, ...]
    watermark: int
    before: Layout
    now: Layout


class Assign(NamedTuple):
    """Assign a partition to a worker.

    Attributes:
        cut: where to start reading. An empty position means the beginning, or where the partition last finished.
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
    """Let a worker read its partitions until the next :class:`Cut`. Without this, it only replays to given offsets."""

    worker: int


class Cut(NamedTuple):
    """Have a worker pause between two rows and report its source offsets.

    Attributes:
        until: in a replay, the journaled offsets at which the worker must stop. If None, it stops where it is.
    """

    worker: int
    epoch: int
    until: tuple[PartitionCut, ...] | None = None


class Close(NamedTuple):
    """Have a worker close the windows that have ended, and stage their rows.

    Attributes:
        floors: the idle partitions. If they become active again, their own watermarks start at ``watermark``.
        is_early: open windows that have changed also emit rows.
        parts: the number of files into which the rows are divided by key. Worker ``P % workers`` writes file P, so a
            replay produces the same files with any number of workers.
        latest, is_ordered: as in :class:`mrcore.storage.epochs.epoch_records.Epoch`.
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
    """Make an epoch's staged rows visible to readers.

    A replayed epoch may already have been published, but a power failure may have corrupted that output.

    Attributes:
        journalled: the outputs that the journal recorded for a replayed epoch, which may differ from ``outputs``. None
            for a new epoch.
    """

    epoch: int
    outputs: tuple[Output, ...]
    journalled: tuple[Output, ...] | None = None


class BeginPublish(NamedTuple):
    """Start publishing an epoch in the background. The epoch is *in flight* until :class:`Published`."""

    epoch: int
    outputs: tuple[Output, ...]


class AwaitPublished(NamedTuple):
    """Wait for the epoch in flight, and answer with :class:`Published`.

    Attributes:
        queued: the files of the next epoch, if that is staged already.
    """

    queued: tuple[Output, ...] = ()


class TellCut(NamedTuple):
    """Deliver the source offsets to the callers that requested them; see :class:`CutWanted`."""

    epoch: int
    partitions: tuple[PartitionCut, ...]


class Mark(NamedTuple):
    """Capture the state of the sources after an epoch, for the checkpoint that is about to be written."""

    epoch: int


class Keep(NamedTuple):
    """Capture the state of the sinks and the journal for a checkpoint, now that its epoch is published."""

    epoch: int


class Seal(NamedTuple):
    """Have a worker checkpoint its state as sorted runs, including the changes since the last early firing.

    The runs hold the state as of this action, although the worker keeps reading while it writes them.

    Attributes:
        is_urgent: the whole stream waits for the checkpoint.
    """

    worker: int
    epoch: int
    is_urgent: bool = False


class Compact(NamedTuple):
    """Rewrite the journal to contain only a checkpoint and the records that came after it.

    State files that the checkpoint does not name can then be deleted. Earlier epochs will never be published again, so
    their output must be as durable as the checkpoint.
    """

    snapshot: Snapshot


class End(NamedTuple):
    """The stream has ended. It can resume later unless it was drained."""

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
