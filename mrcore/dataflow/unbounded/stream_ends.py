"""Stream sinks other than files: materialized views with lookup by key, and user functions."""

from __future__ import annotations

import os
from inspect import isasyncgenfunction, iscoroutinefunction, isgeneratorfunction
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.connectors.sinks import StreamSink
from mrcore.dataflow.arguments import Path, path_of, require_function
from mrcore.dataflow.external_sinks import sink_for, staged_write
from mrcore.dataflow.sink import Sink, in_memory
from mrcore.engine.column_names import BOUNDS
from mrcore.errors import UsageError, did_you_mean, missing_column
from mrcore.plan.nodes import Node, Write
from mrcore.plan.properties import columns_of, element_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.dataflow.executors import Executor
    from mrcore.streaming.runner.handle import StreamHandle
    from mrcore.streaming.view.view import ViewAnswer, ViewRequest
    from mrcore.streaming.view.view_reader import StreamView
    from mrcore.windowing.times import Timedelta


class View(NamedTuple):
    """A stream sink that keeps a queryable materialized view in memory: the latest row of each key.

    Other programs of the same user read it with :func:`mrcore.open_view`. It survives a stop or a crash.

    Once you have called :meth:`StreamHandle.cut`, the view also writes its changes to the stream's state directory.
    :meth:`mrcore.Dataset.write_view` and :func:`mrcore.serve` combine these changes with a batch job's results. Each
    ``View`` can feed only one view directory.

    Without ``at``, rows take about 400 bytes each, and must fit in a quarter of the stream's memory. The exception is
    window results with the default ``key``, which spill to disk.

    Args:
        name: the name by which :func:`mrcore.open_view` finds the view.
        key: the key columns; by default the window start followed by the ``group_by`` columns.
        keep: the retention after a window's end, in event time, such as ``"1d"``. Required for windowed rows, which
            otherwise grow without bound.
        at: a directory that stores the rows on disk, with no limit on their number; :func:`mrcore.serve` reads it. If
            the directory has the view of an earlier stream or job, this stream replaces that view once it has caught
            up.

    Example:
        >>> counts = mr.read_text("corpus/", encoding="utf-8", follow=True).words().count()
        >>> stream = counts.changes(every="1s").submit(mr.View("words"), state="state/")
        >>> result = stream.drain()
        >>> stream.view["the"]
        15
    """

    name: str
    key: str | Sequence[str] = ()
    keep: str | Timedelta | None = None
    at: Path | None = None

    def end_of(self, plan: Node) -> Sink:
        """Returns the sink that writes the output of ``plan`` to this view.

        Raises:
            UsageError: the elements have no key, or an argument of the view is invalid.
        """
        from mrcore.streaming.sinks.served_sink import ServedEnd
        from mrcore.streaming.view.view import ViewEnd
        from mrcore.windowing.times import parse_duration

        if not isinstance(self.name, str) or not self.name:
            raise UsageError(f"View({self.name!r}): write a name, such as 'counts'")
        keep = None if self.keep is None else parse_duration(self.keep, "keep")
        directory = b"" if self.at is None else os.path.realpath(os.fsencode(path_of(self.at)))
        if element_type(plan) == "pairs":
            if self.key or self.keep is not None:
                raise UsageError("View() of word counts is keyed by word and has no time: remove key= and keep=")
            return Sink(Write(plan, "pairs"), in_memory, ServedEnd(ViewEnd(self.name), plan, directory))
        columns = columns_of(plan)
        if columns is None:
            raise UsageError("View() needs columns, and cannot follow map(): call it on grouped rows")
        key = checked_key(f"View({self.name!r})", plan, self.key)
        if directory:
            self._check_folder(key, [column.name for column in columns])
        elif keep is None and {*key} & {*BOUNDS}:
            raise UsageError(f"View({self.name!r}) of windows grows without bound: set a retention, such as keep='1d'")
        return Sink(
            Write(plan, "csv", columns=columns), in_memory, ServedEnd(ViewEnd(self.name, key, keep), plan, directory)
        )

    def _check_folder(self, key: tuple[str, ...], names: list[str]) -> None:
        """Checks the restrictions on a view on disk: it has no retention, and windowed rows are keyed by window."""
        if self.keep is not None:
            raise UsageError(
                f"View({self.name!r}) cannot have both at= and keep=, because a view on disk keeps all windows: "
                "remove one"
            )
        # Only a view in memory can keep the latest window's row per key.
        if BOUNDS[1] in names and not {*key} & {*BOUNDS}:
            raise UsageError(
                f"View({self.name!r}) stores windows on disk (at=), so its key must identify the window: include "
                f"{BOUNDS[0]} in key=, or remove key="
            )


def checked_key(caller: str, plan: Node, key: str | Sequence[str]) -> tuple[str, ...]:
    """Returns the key columns of a view: ``key`` if it is given, and otherwise the plan's group keys.

    Raises:
        UsageError: a key column does not exist. The message starts with ``caller``.
    """
    from mrcore.streaming.planner.view_forms import key_of

    if key and not hasattr(key, "__iter__"):
        raise UsageError(f"{caller} needs the names of columns as its key, got {key!r}")
    columns = columns_of(plan)
    if columns is None and key:
        raise UsageError(f"{caller} got pairs, which already have a key: remove key=")
    key_columns: tuple[str, ...]
    if columns is None:
        key_columns = ()
    elif key:
        key_columns = (key,) if isinstance(key, str) else tuple(key)
    else:
        key_columns = key_of(plan)
    names = [column.name for column in columns or ()]
    for name in key_columns:
        if name not in names:
            remedy = did_you_mean(name, names, "give the key columns with key=")
            raise missing_column(f"{caller} has no column {name!r}{remedy}")
    return key_columns


class ForEachEpoch(NamedTuple):
    """A stream sink that calls your function with the rows of each epoch (micro-batch), in order.

    Delivery is at-least-once. If the process dies during a call or just after it, the next start repeats the call with
    the same epoch number, and with rows recomputed from the same input. After a power failure several epochs may be
    repeated. They are guaranteed to cover the same input as before only with ``sync="epoch"``.

    For exactly-once output, store the epoch number together with the rows, and ignore any call whose number is not
    greater than the stored one.

    The stream pauses during a call. If the function raises, the stream fails with a :class:`mrcore.UserCodeError`, and
    the next start retries the same epoch.

    Args:
        function: ``function(epoch, rows)``. Epoch numbers increase, and empty epochs are skipped. ``rows`` is an
            iterator over what :meth:`mrcore.Dataset.collect` returns.

    Example:
        >>> users: list[str] = []
        >>> def store(epoch, rows):
        ...     users.extend(row["user"] for row in rows)
        ...
        >>> stream = mr.read_csv("clicks/", follow=True).submit(mr.ForEachEpoch(store), state="state/")
        >>> result = stream.drain()
        >>> users
        ['ann', 'bob', 'ann', 'ann', 'bob']
    """

    function: Callable[[int, Iterator[Any]], object]

    def end_of(self, plan: Node) -> Sink:
        """Returns the sink that passes the output of ``plan`` to the function.

        Raises:
            UsageError: the function is a generator or async, so calling it would do nothing.
        """
        from mrcore.streaming.sinks.external_sink import ExternalEnd
        from mrcore.streaming.sinks.function_sink import EpochFunction

        function = require_function("ForEachEpoch", self.function)
        if any(is_lazy(function) for is_lazy in (iscoroutinefunction, isgeneratorfunction, isasyncgenfunction)):
            raise UsageError("ForEachEpoch() cannot run a generator or an async function: use a plain function")
        end = staged_write(plan, "csv")
        # CSV does not distinguish the string "1" from the number.
        if any(column.type == "json" for column in end.columns):
            end = Write(plan, "elements", columns=end.columns)
        return Sink(end, in_memory, ExternalEnd(EpochFunction(function), is_external=False))


def open_view(state: Path, name: str = "") -> StreamView:
    """Returns a view of a stream that another program of the same user runs.

    Args:
        state: the ``state=`` of the stream.
        name: the view's name; optional if the stream has only one view.

    Raises:
        UsageError: no stream runs there, or it has no such view.

    Example:
        >>> import time
        >>> counts = mr.read_csv("clicks/", follow=True).group_by("user").agg(n=mr.count())
        >>> stream = counts.changes(every="100ms").submit(mr.View("totals"), state="state/")
        >>> while "ann" not in stream.view:
        ...     time.sleep(0.05)
        ...
        >>> mr.open_view("state/")["ann"]  # usually in another program
        {'user': 'ann', 'n': 3}
        >>> result = stream.stop()
    """
    from mrcore.streaming.view.view_reader import StreamView

    view = StreamView(_Elsewhere(os.path.abspath(os.fsencode(path_of(state))), name))
    len(view)  # raises now if the stream or the view does not exist
    return view


class _Elsewhere(NamedTuple):
    """A view in another process; see :class:`mrcore.streaming.view.view_reader.ViewSource`."""

    state: bytes
    name: str

    def ask(self, request: ViewRequest) -> ViewAnswer:
        """Sends a request to the process that runs the stream, and returns its answer."""
        from mrcore.streaming.runner.control import ask_view

        return ask_view(self.state, self.name, request)


def submit_to(
    destination: View | ForEachEpoch | StreamSink,
    plan: Node,
    executor: Executor | None,
    stream_options: Mapping[str, Any],
    *,
    run: bool,
) -> StreamHandle | Sink:
    """Starts a stream that writes to one destination. If ``run`` is false, returns its :class:`Sink` instead."""
    from mrcore.dataflow.streams import stream_to, with_options

    if not isinstance(destination, View | ForEachEpoch | StreamSink):
        raise UsageError(
            f"submit({destination!r}): write a path, mr.View('name') or mr.ForEachEpoch(function), or pass an "
            "instance of mr.StreamSink"
        )
    if plan.is_bounded and (run or not isinstance(destination, StreamSink)):
        remedy = "pass run=False, and call mr.run([...])" if isinstance(destination, StreamSink) else "call collect()"
        raise UsageError(
            f"{type(destination).__name__}() needs an unbounded dataset: read with follow=True, or {remedy}"
        )
    sink = sink_for(destination, plan) if isinstance(destination, StreamSink) else destination.end_of(plan)
    if not run:
        return with_options(sink, stream_options)
    handle = stream_to(sink, executor, stream_options)
    handle.start()
    return handle
