"""Ends of streams that are no files: views, which answer for a key, and functions of yours."""

from __future__ import annotations

import os
from inspect import isasyncgenfunction, iscoroutinefunction, isgeneratorfunction
from typing import Any, NamedTuple

from mrcore.dataflow.arguments import Path, function_of, path_of
from mrcore.dataflow.sink import Sink, in_memory
from mrcore.engine.row_spec import BOUNDS
from mrcore.errors import UsageError, did_you_mean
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
    """An end of a stream that holds the newest row of each key in memory, and answers for it.

    >>> words = mr.read_text("logs/", follow=True).words().count().changes(every="1s")
    >>> stream = words.submit(mr.View("words"), state="state/")
    >>> stream.view["error"]
    12

    Other programs of the same user read it with :func:`mrcore.open_view`. It goes on after a stop or a crash.

    From its first :meth:`~mrcore.streaming.runner.handle.StreamHandle.cut` on, it also writes what is new into its
    state, for :meth:`mrcore.Dataset.write_view` and :func:`mrcore.serve`.

    Args:
        name: for :func:`mrcore.open_view`.
        key: the columns that name a row; by default those of ``group_by``, behind the start of the window.
        keep: for how long rows stay behind the end of their window, in event time, such as ``"1d"``. Rows of windows
            need it, because there are always new ones.
        at: a folder that holds the rows instead of the memory, however many they are; :func:`mrcore.serve` reads it. If
            the folder has the view of an earlier stream or job, this stream replaces that when it has caught up.
    """

    name: str
    key: str | Sequence[str] = ()
    keep: str | Timedelta | None = None
    at: Path | None = None

    def end_of(self, plan: Node) -> Sink:
        """Returns the end for a dataset.

        Raises:
            UsageError: its elements have no key.
        """
        from mrcore.streaming.sinks.served_end import ServedEnd
        from mrcore.streaming.view.view import ViewEnd
        from mrcore.windowing.times import parse_duration

        if not isinstance(self.name, str) or not self.name:
            raise UsageError(f"View({self.name!r}): write a name, such as 'counts'")
        keep = None if self.keep is None else parse_duration(self.keep, "keep")
        at = b"" if self.at is None else os.path.realpath(os.fsencode(path_of(self.at)))
        if element_type(plan) == "pairs":
            if self.key or self.keep is not None:
                raise UsageError("View() of counts: a word is the key, and has no time: leave key= and keep= away")
            return Sink(Write(plan, "pairs"), in_memory, ServedEnd(ViewEnd(self.name), plan, at))
        columns = columns_of(plan)
        if columns is None:
            raise UsageError("View() of what has no columns, or came out of map(): call it on grouped rows")
        key = checked_key(f"View({self.name!r})", plan, self.key)
        if at:
            self._check_folder(key, [column.name for column in columns])
        elif keep is None and {*key} & {*BOUNDS}:
            raise UsageError(f"View({self.name!r}) of windows grows for ever: say how long to keep them: keep='1d'")
        return Sink(Write(plan, "csv", columns=columns), in_memory, ServedEnd(ViewEnd(self.name, key, keep), plan, at))

    def _check_folder(self, key: tuple[str, ...], names: list[str]) -> None:
        if self.keep is not None:
            raise UsageError(f"View({self.name!r}) with at= and keep=: a folder keeps all windows: leave one away")
        if BOUNDS[1] in names and not {*key} & {*BOUNDS}:  # in memory, the row of the latest window counts
            raise UsageError(f"View({self.name!r}) of windows with at=: name {BOUNDS[0]} in key=, or leave key= away")


def checked_key(what: str, plan: Node, key: str | Sequence[str]) -> tuple[str, ...]:
    """Returns the columns that name the rows of a view, given those that the user has named, if any.

    Raises:
        UsageError: the rows have no such column.
    """
    from mrcore.streaming.planner.view_forms import key_of

    columns = columns_of(plan)
    if columns is None and key:
        raise UsageError(f"{what} of pairs, which have their key: leave key= away")
    found = () if columns is None else ((key,) if isinstance(key, str) else tuple(key)) if key else key_of(plan)
    names = [column.name for column in columns or ()]
    for name in found:
        if name not in names:
            remedy = did_you_mean(name, names)
            raise UsageError(f"{what} without column {name!r}{remedy}: say with key= what names a row")
    return found


class ForEachEpoch(NamedTuple):
    """An end of a stream that calls a function of yours with the rows of each epoch, one epoch after the other.

    >>> def store(epoch, rows):
    ...     with database:  # one transaction
    ...         if database.last_epoch() < epoch:
    ...             database.add(rows)
    ...             database.set_last_epoch(epoch)
    >>> clicks.submit(mr.ForEachEpoch(store), state="state/")

    If the process dies while the function is at work, or just when it has returned, the next start calls it once more
    with the same number and the same rows. After a power failure it may get several epochs once more; only with
    ``sync="epoch"`` these have the same rows, too. So whoever stores the number together with the rows, and leaves out
    numbers that are not greater, has each row once.

    The stream reads no further while the function is at work. If it raises, the stream ends with a
    :class:`mrcore.UserCodeError`. The next start goes on with the same epoch.

    Args:
        function: ``function(epoch, rows)``. Numbers rise, and those of epochs without rows are left out. ``rows`` is an
            iterator over what :meth:`mrcore.Dataset.collect` returns.
    """

    function: Callable[[int, Iterator[Any]], object]

    def end_of(self, plan: Node) -> Sink:
        """Returns the end for a dataset.

        Raises:
            UsageError: a call of the function would do nothing.
        """
        from mrcore.streaming.sinks.function_end import FunctionEnd

        function = function_of("ForEachEpoch", self.function)
        if any(is_lazy(function) for is_lazy in (iscoroutinefunction, isgeneratorfunction, isasyncgenfunction)):
            raise UsageError("ForEachEpoch() of a function that yields or awaits: nobody would go on with it: return")
        columns = columns_of(plan) or ()
        form = "pairs" if element_type(plan) == "pairs" else "csv" if columns else "elements"
        return Sink(Write(plan, form, columns=columns), in_memory, FunctionEnd(function))


def open_view(state: Path, name: str = "") -> StreamView:
    """Returns a view of a stream that another program of the same user runs.

    >>> mr.open_view("state/")["error"]
    12

    Args:
        state: the ``state=`` of the stream.
        name: of the view; it may be left out if there is one.

    Raises:
        UsageError: no stream runs there, or it has no such view.
    """
    from mrcore.streaming.view.view_reader import StreamView

    view = StreamView(_Elsewhere(os.path.abspath(os.fsencode(path_of(state))), name))
    len(view)  # says what is wrong
    return view


class _Elsewhere(NamedTuple):
    """A view in another process; see :class:`mrcore.streaming.view.view_reader.ViewSource`."""

    state: bytes
    name: str

    def ask(self, request: ViewRequest) -> ViewAnswer:
        from mrcore.streaming.runner.control import ask_view

        return ask_view(self.state, self.name, request)


def submit_to(
    end: View | ForEachEpoch, plan: Node, executor: Executor | None, how: Mapping[str, Any], *, run: bool
) -> StreamHandle | Sink:
    """Starts the stream of a dataset with one end; without ``run``, returns the end for :func:`mrcore.submit`."""
    from mrcore.dataflow.streams import stream_to, with_options

    if not isinstance(end, View | ForEachEpoch):
        raise UsageError(f"submit({end!r}): write a path, mr.View('name') or mr.ForEachEpoch(function)")
    if plan.is_bounded:
        raise UsageError(f"{type(end).__name__}() of a dataset that ends: read with follow=True, or call collect()")
    sink = end.end_of(plan)
    if not run:
        return with_options(sink, how)
    handle = stream_to(sink, executor, how)
    handle.start()
    return handle
