"""The interfaces of a stream's sinks, and the object that publishes each epoch to all of them.

Workers write an epoch's rows to files in each sink's ``staged`` directory. The coordinator journals the epoch, and then
each sink makes the rows visible to its readers. In identifiers, an "end" is the description of a sink.
"""

from __future__ import annotations

import functools
import os
from typing import NamedTuple, Protocol

from mrcore.errors import UsageError, shown
from mrcore.storage.epochs.epoch_records import Epoch
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.streaming.sinks.publishing_thread import PublishingThread
from mrcore.streaming.sinks.served_sink import ServedSink

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future

    from mrcore.connectors.outages import Outages
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.program import Output as Files
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.state_folder import StateFolder
    from mrcore.streaming.sinks.end_traits import EndTraits
    from mrcore.streaming.sinks.refused_rows import StreamRefusals


class StreamDrainedError(UsageError):
    """The sinks of a stream have recorded its drain, so it cannot run again."""


class EpochSink(Protocol):
    """An open sink, which makes the rows of each epoch visible to its readers.

    It receives epochs in order. After a crash, or the death of a worker, it receives the epochs after the last
    checkpoint again, because only the sink knows which of them its readers already have.
    """

    staged: bytes
    """The directory for epochs that are not published yet. It is empty when the sink is opened."""
    is_finished: bool | None
    """Whether :meth:`finish` was called, perhaps in an earlier run; None if the sink does not record that."""

    def prepare(self, outputs: Sequence[Output]) -> None:
        """May start to work on the next epoch's files, while another thread still publishes the previous epoch."""

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Publishes the rows of an epoch, unless readers already have them.

        Args:
            outputs: the epoch's files in ``staged``.
            watermark: windows that end at or before this time have closed.
        """

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Returns the staged files to publish for a replayed epoch, or None to keep the published version.

        Args:
            journalled: the epoch's original files, as recorded in the journal.
            outputs: the files of the replay, which may differ or be empty.
        """

    def retract(self, epoch: int) -> None:
        """Retracts the epochs after ``epoch``, which the journal lost in a power failure."""

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        """Saves the state that the sink needs to resume after ``epoch``.

        Returns:
            The names of the files written to the runs directory, which that epoch's checkpoint retains.
        """

    def sync(self) -> None:
        """Syncs all published rows to disk. Any thread may call this."""

    def finish(self) -> None:
        """Marks the output as complete: no more epochs will follow."""

    def close(self) -> None:
        """Releases all resources, and removes unpublished files."""


class EpochSinkContext(NamedTuple):
    """The information about its stream that a sink is opened with.

    Attributes:
        stream: the stream's ID.
        number: the sink's index.
        state: the state directory.
        runs: its subdirectory for checkpoint files.
        kept: the names that :meth:`EpochSink.save_checkpoint` returned for the last checkpoint, for all sinks.
        epoch: the epoch of that checkpoint; 0 if there is none yet.
        published: the last epoch that had rows for this sink, or else the checkpoint's epoch.
        files: the format of the staged files.
        memory: the sink's memory budget in bytes.
        sync: see :class:`mrcore.dataflow.streams.StreamOptions`.
        settled: returns the epoch up to which nothing is published again, even after a crash.
        do_beside: runs a function on the state's background thread, before the next journal compaction.
        added: the program, if the sink also receives each epoch's partial aggregates per key.
        columns_since: epochs up to this one have different columns from ``files``.
        outages: retries calls to a server.
        is_first_start: whether the stream has never run. An unreachable server then probably has a mistyped address.
        journalled: the epochs after the checkpoint that have rows for this sink, each with its files.
        check_held: see :class:`mrcore.streaming.runner.state_folder.StateFolder`.
        on_partial: see :class:`mrcore.dataflow.streams.StreamOptions`.
        refusals: records the rows that a server refuses.
    """

    stream: str
    number: int
    state: bytes
    runs: bytes
    kept: tuple[str, ...]
    epoch: int
    published: int
    files: Files
    memory: int
    sync: str
    settled: Callable[[], int]
    do_beside: Callable[[Callable[[], None]], None]
    added: Program | None = None
    columns_since: int = 0
    outages: Outages | None = None
    is_first_start: bool = False
    journalled: tuple[tuple[int, tuple[Output, ...]], ...] = ()
    check_held: Callable[[], None] = lambda: None
    on_partial: str = "fail"
    refusals: StreamRefusals | None = None


class StreamEnd(Protocol):
    """The description of a stream's sink, which is opened for each run.

    Attributes:
        name: its kind and location, as text. A restarted stream must have the same sinks.
        paths: the paths that it writes, for display.
        traits: how the stream must treat it.
    """

    @property
    def name(self) -> str: ...

    @property
    def paths(self) -> tuple[str, ...]: ...

    @property
    def traits(self) -> EndTraits: ...

    def open(self, place: EpochSinkContext) -> EpochSink:
        """Opens the sink and returns it."""


class EpochSinks:
    """Opens all sinks of a stream, and forwards the calls of :class:`EpochSink` to each.

    Args:
        ends: the sinks to open.
        state: the stream's state directory.
        memory: each sink's memory budget in bytes.
        sync, outages, refusals, on_partial: see :class:`EpochSinkContext`.

    Raises:
        StreamDrainedError: the stream was drained.
        MrcoreError: a sink failed to open.
    """

    def __init__(
        self,
        ends: Sequence[StreamEnd],
        state: StateFolder,
        memory: int,
        sync: str,
        outages: Outages,
        refusals: StreamRefusals,
        *,
        on_partial: str,
    ) -> None:
        self._sinks = list[EpochSink]()
        self._names = [end.name for end in ends]
        traits = [end.traits for end in ends]
        self._groups = [sink.commit_group for sink in traits]
        self._check_held = state.check_recent
        self._outages = outages
        # Files and views are too quick to gain from a thread.
        has_thread = any(sink.is_external for sink in traits) and not any(sink.pauses_stream for sink in traits)
        self._thread = PublishingThread(self._outages) if has_thread else None
        epochs = [record for record in state.records if isinstance(record, Epoch)]
        checkpoint_files = state.snapshot.kept
        checkpoint_epoch = state.snapshot.epoch
        try:
            for number, (end, files) in enumerate(zip(ends, state.program.ends, strict=True)):
                sink_outputs = [
                    (record.epoch, tuple([file for file in record.outputs if file.end == number])) for record in epochs
                ]
                journalled = tuple([(epoch, outputs) for epoch, outputs in sink_outputs if outputs])
                published = [epoch for epoch, _ in journalled]
                context = EpochSinkContext(
                    state.id,
                    number,
                    state.path,
                    state.runs,
                    checkpoint_files,
                    checkpoint_epoch,
                    max(published, default=checkpoint_epoch),
                    files,
                    memory,
                    sync,
                    lambda: state.settled,
                    state.run_in_background,
                    state.program if number in state.program.sink_of(number).output.added else None,
                    state.identity.columns_since,
                    outages,
                    state.is_first_start,
                    journalled,
                    state.check_held,
                    on_partial,
                    refusals,
                )
                self._call(functools.partial(self._open, end, context))
            if {sink.is_finished for sink in self._sinks} - {None} == {True}:
                name = shown(ends[0].name)
                raise StreamDrainedError(
                    f"the stream was drained and cannot restart: {name}: use a new state and output"
                )
        except BaseException:
            self.close()
            raise

    def _open(self, end: StreamEnd, place: EpochSinkContext) -> None:
        self._sinks.append(self._outages.watched(end.name, "open", lambda: end.open(place)))

    def _call(self, call: Callable[[], None]) -> None:
        """Runs a function on the publishing thread, if there is one, and waits for it."""
        if self._thread is None:
            call()
        else:
            self._thread.submit(call).result()

    @property
    def has_thread(self) -> bool:
        """Whether :meth:`begin_publish` may be called."""
        return self._thread is not None

    @property
    def sinks(self) -> Sequence[EpochSink]:
        """The open sinks, in the order of the plan."""
        return self._sinks

    @property
    def views(self) -> dict[str, ServedSink]:
        """The sinks that are views, by name."""
        return {sink.end.rows.view: sink for sink in self._sinks if isinstance(sink, ServedSink)}

    @property
    def is_behind(self) -> bool:
        """Whether a view is waiting for the stream to catch up before it replaces an older version."""
        return any(isinstance(sink, ServedSink) and sink.live and sink.live.is_behind for sink in self._sinks)

    def take_over(self) -> None:
        """Makes each view that was catching up replace its older version."""
        for sink in self.views.values():
            if sink.live is not None:
                sink.live.take_over()

    @property
    def staged(self) -> tuple[bytes, ...]:
        """Each sink's directory for unpublished epochs."""
        return tuple([sink.staged for sink in self._sinks])

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Publishes an epoch to all sinks, and waits until they have it."""
        self._call(lambda: self._publish(epoch, outputs, watermark))

    def begin_publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> Future[None]:
        """Starts to publish an epoch in the background, and returns the future.

        Until it completes, call only ``prepare``, ``sync`` and ``abandon``.
        """
        assert self._thread is not None
        return self._thread.submit(lambda: self._publish(epoch, outputs, watermark))

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Starts to merge the next epoch's files while the previous epoch is still being published."""
        for number, sink in enumerate(self._sinks):
            if sink_outputs := [output for output in outputs if output.end == number]:
                sink.prepare(sink_outputs)

    def abandon(self, grace_s: float) -> None:
        """Waits for a failed stream's epoch in flight, giving up on unavailable servers after ``grace_s``."""
        if self._thread is not None:
            self._thread.abandon(grace_s)

    def _publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        self._check_held()  # a replayed epoch writes no journal entry, which would detect a takeover
        commits: list[tuple[str, Callable[[], None]]] = []
        for number, sink in enumerate(self._sinks):
            sink_outputs = [output for output in outputs if output.end == number]
            if sink_outputs:
                publish = functools.partial(sink.publish, epoch, sink_outputs, watermark)
                watched = functools.partial(
                    self._outages.watched, self._names[number], f"commit epoch {epoch}", publish
                )
                commits.append((self._groups[number], watched))
        if self._thread is not None:
            self._thread.run_commits(commits)
        else:
            for _, commit in commits:
                commit()

    def clear(self) -> None:
        """Removes all staged, unpublished files after a worker has died."""
        for folder in self.staged:
            with writing(folder):
                remove_tree(folder)
                os.mkdir(folder)

    def retract(self, epoch: int) -> None:
        for sink in self._sinks:
            sink.retract(epoch)

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        """Saves each sink's state for the checkpoint of ``epoch``, and returns the file names."""
        return tuple([name for sink in self._sinks for name in sink.save_checkpoint(epoch)])

    def sync(self) -> None:
        for sink in self._sinks:
            sink.sync()

    def finish(self) -> None:
        for sink in self._sinks:
            sink.finish()

    def close(self) -> None:
        if self._thread is None:
            self._close_sinks()
        else:
            self._thread.close(self._close_sinks)

    def _close_sinks(self) -> None:
        for sink, name in zip(self._sinks, self._names, strict=False):  # not all may have opened
            self._outages.watched(name, "close", sink.close)
