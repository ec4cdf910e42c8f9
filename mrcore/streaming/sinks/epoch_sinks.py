"""Where the rows of a stream go: what each of its ends does with an epoch.

Workers write the rows of an epoch into files in the folder ``staged`` of each end. The journal gets the epoch, and then
the end shows the rows to its readers, whatever these are.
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
from mrcore.streaming.sinks.served_end import ServedSink

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future

    from mrcore.connectors.outages import Outages
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.program import Output as Files
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.state_folder import StateFolder
    from mrcore.streaming.sinks.refused_rows import StreamRefusals


class EpochSink(Protocol):
    """Shows the rows of epochs to the readers of an end.

    It gets the epochs in their order. After a crash it gets those behind the last snapshot once more, because
    nobody else knows which of them its readers have. The same happens when only a worker has died.
    """

    staged: bytes
    """Takes the folders of epochs that are not shown yet. A new sink has an empty one."""
    is_finished: bool | None
    """Whether :meth:`finish` was called for the end, perhaps in an earlier run; None: nothing remembers that."""

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Shows the rows of an epoch, unless readers have them already.

        Args:
            outputs: the files in ``staged`` that have them.
            watermark: windows that end up to this time have closed.
        """

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Returns the staged files to publish for a replayed epoch; None: readers keep the version that they have.

        Args:
            journalled: the files that the epoch had at first.
            outputs: those of the replay, which may differ or be none.
        """

    def retract(self, epoch: int) -> None:
        """Takes back the epochs behind one, which a power failure has taken from the journal."""

    def keep(self, epoch: int) -> tuple[str, ...]:
        """Writes down what the end needs to go on behind an epoch.

        Returns:
            The names of these files, in the folder for runs. The snapshot of this epoch keeps them.
        """

    def sync(self) -> None:
        """Makes durable what was published so far. Any thread may call this."""

    def finish(self) -> None:
        """Says that nothing will follow."""

    def leave(self) -> None:
        """Lets go of everything, and removes what was not published."""


class SinkPlace(NamedTuple):
    """What a sink must know of its stream.

    Attributes:
        stream: id of the stream.
        number: of the end.
        state: folder of the state.
        runs: the folder in it for what snapshots keep.
        kept: what :meth:`EpochSink.keep` has returned for the last snapshot, of all ends.
        epoch: that of the snapshot; 0: there is none yet.
        published: the last epoch that had rows for this end, or that of the snapshot.
        files: what the files of its rows are like.
        memory: bytes that it may hold.
        sync: as of :class:`mrcore.dataflow.streams.StreamOptions`.
        settled: returns the last epoch up to which none is published again, whatever dies.
        do_beside: as of :class:`mrcore.streaming.runner.state_folder.StateFolder`.
        added: the program, if the end also gets what each epoch has added to a key.
        columns_since: the epochs up to this one have other columns than ``files``.
        outages: repeats its calls to a server.
        is_first_start: whether the stream has never run, so that a server that does not answer is likely mistyped.
        journalled: the epochs behind the snapshot that have rows for this end, each with its files.
        check_held: as of :class:`mrcore.streaming.runner.state_folder.StateFolder`.
        on_partial: as of :class:`mrcore.dataflow.streams.StreamOptions`.
        refusals: takes the rows that a server refuses.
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
    """An end of a stream that can be run.

    Attributes:
        name: what it is, and where, as text. A stream that goes on must have the same ends.
        paths: that it writes, for people.
    """

    @property
    def name(self) -> str: ...

    @property
    def paths(self) -> tuple[str, ...]: ...

    def open(self, place: SinkPlace) -> EpochSink:
        """Returns what takes its rows."""


class EpochSinks:
    """All ends of a stream.

    Args:
        ends: to open.
        state: of the stream.
        memory: bytes that each end may hold.
        sync, outages, refusals, on_partial: as of :class:`SinkPlace`.

    Raises:
        UsageError: the stream was drained.
        MrcoreError: as of the ends.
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
        self._groups = list[str]()  # the commit group of each
        self._check_held = state.check_recent
        self._outages = outages
        # Files and views are too quick to gain from a thread, and ForEachEpoch promises that the stream pauses.
        is_external = {end.is_external for end in ends if hasattr(end, "is_external")}
        self._thread = PublishingThread(self._outages) if is_external == {True} else None
        epochs = [one for one in state.records if isinstance(one, Epoch)]
        kept = state.snapshot.kept
        last = state.snapshot.epoch
        try:
            for number, (end, files) in enumerate(zip(ends, state.program.ends, strict=True)):
                own = [(one.epoch, tuple([file for file in one.outputs if file.end == number])) for one in epochs]
                journalled = tuple([(epoch, outputs) for epoch, outputs in own if outputs])
                published = [epoch for epoch, _ in journalled]
                place = SinkPlace(
                    state.id,
                    number,
                    state.path,
                    state.runs,
                    kept,
                    last,
                    max(published, default=last),
                    files,
                    memory,
                    sync,
                    lambda: state.settled,
                    state.do_beside,
                    state.program if number in state.program.sink_of(number).output.added else None,
                    state.identity.columns_since,
                    outages,
                    state.is_first_start,
                    journalled,
                    state.check_held,
                    on_partial,
                    refusals,
                )
                self._call(functools.partial(self._open, end, place))
            if {sink.is_finished for sink in self._sinks} - {None} == {True}:
                name = shown(ends[0].name)
                raise UsageError(f"the stream was drained and cannot restart: {name}: use a new state and output")
        except BaseException:
            self.leave()
            raise

    def _open(self, end: StreamEnd, place: SinkPlace) -> None:
        self._sinks.append(self._outages.watched(end.name, "open", lambda: end.open(place)))
        self._groups.append(end.sink.commit_group if hasattr(end, "sink") else "")

    def _call(self, call: Callable[[], None]) -> None:
        """Runs a call in the thread of the sinks, and waits for it."""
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
        """The sink of each end."""
        return self._sinks

    @property
    def views(self) -> dict[str, ServedSink]:
        """The views among them, by name."""
        return {sink.end.rows.view: sink for sink in self._sinks if isinstance(sink, ServedSink)}

    @property
    def is_behind(self) -> bool:
        """Whether a view waits for the stream to have read all there is, to replace an older one."""
        return any(isinstance(sink, ServedSink) and sink.live and sink.live.is_behind for sink in self._sinks)

    def take_over(self) -> None:
        """Lets those views replace the older ones."""
        for sink in self.views.values():
            if sink.live is not None:
                sink.live.take_over()

    @property
    def staged(self) -> tuple[bytes, ...]:
        """The folder of each end for epochs that are not shown yet."""
        return tuple([sink.staged for sink in self._sinks])

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Shows the rows of an epoch; see :class:`EpochSink`, as for the other methods."""
        self._call(lambda: self._publish(epoch, outputs, watermark))

    def begin_publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> Future[None]:
        """Does the same in the background. Until its end, call only ``prepare``, ``sync`` and ``abandon``."""
        assert self._thread is not None
        return self._thread.submit(lambda: self._publish(epoch, outputs, watermark))

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Uses the wait for the epoch in flight to begin the merge of the next one."""
        for number, sink in enumerate(self._sinks):
            if hasattr(sink, "prepare") and (own := [one for one in outputs if one.end == number]):
                sink.prepare(own)

    def abandon(self, grace_s: float) -> None:
        """Waits for the epoch in flight of a stream that has failed; for its servers, only for some seconds."""
        if self._thread is not None:
            self._thread.abandon(grace_s)

    def _publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        self._check_held()  # an epoch of a replay has no new journal entry that would tell of a takeover
        commits: list[tuple[str, Callable[[], None]]] = []
        for number, sink in enumerate(self._sinks):
            found = [one for one in outputs if one.end == number]
            if found:
                publish = functools.partial(sink.publish, epoch, found, watermark)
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
        """Removes what was staged and not published, because a worker has died."""
        for folder in self.staged:
            with writing(folder):
                remove_tree(folder)
                os.mkdir(folder)

    def retract(self, epoch: int) -> None:
        for sink in self._sinks:
            sink.retract(epoch)

    def keep(self, epoch: int) -> tuple[str, ...]:
        return tuple([name for sink in self._sinks for name in sink.keep(epoch)])

    def sync(self) -> None:
        for sink in self._sinks:
            sink.sync()

    def finish(self) -> None:
        for sink in self._sinks:
            sink.finish()

    def leave(self) -> None:
        if self._thread is None:
            self._leave()
        else:
            self._thread.close(self._leave)

    def _leave(self) -> None:
        for sink, name in zip(self._sinks, self._names, strict=False):  # not all may have opened
            self._outages.watched(name, "close", sink.leave)
