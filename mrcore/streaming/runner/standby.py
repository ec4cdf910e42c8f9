"""Runs a stream once no other process holds its state. With ``standby=True``, waits for the holder to exit."""

from __future__ import annotations

import contextlib
import functools
import os
import re

from mrcore.base.notes import note, rewritten_notes
from mrcore.base.urls import is_url
from mrcore.errors import MrcoreError, OutputExistsError, UsageError, shown
from mrcore.plan.reader_flags import as_arguments
from mrcore.storage.job_history.stream_records import find_record, is_stream_running
from mrcore.streaming.failover.entries import ANSWER_NAME
from mrcore.streaming.planner.stream_options import option_names_in_errors
from mrcore.streaming.runner.run import StreamResult, identity_of, run_stream
from mrcore.streaming.runner.state_folder import StateChangedError, StateTakenError, read_stored_identity
from mrcore.streaming.runner.stored import StoredStream
from mrcore.streaming.runner.upgrade_checks import check_start
from mrcore.streaming.sinks.epoch_sinks import StreamDrainedError

TYPE_CHECKING = False
if TYPE_CHECKING:
    import threading
    from collections.abc import Callable, Iterator, Mapping

    from mrcore.streaming.failover.holder import StateHolder
    from mrcore.streaming.runner.loop import StreamLoop
    from mrcore.streaming.runner.run import Began, StreamPlan
    from mrcore.streaming.sinks.served_sink import ServedSink

LOCK_POLL_S = 0.05
"""The interval at which a standby polls the lock of a local state."""


def run_in_turn(plan: StreamPlan, began: Began, waits: Callable[[], None], stopped: threading.Event) -> StreamResult:
    """Acquires a stream's state, local or in an object store, and runs the stream.

    See :func:`mrcore.streaming.runner.run.run_stream`.

    Args:
        began: called each time that this process starts to run the stream.
        waits: called when this process has lost the state and is a standby again.
        stopped: set by the caller to stop the stream.
    """
    if not is_url(plan.state) and not plan.settings.standby:
        return run_stream(plan, began)
    with option_names_in_errors(is_command=plan.is_command):
        if plan.settings.standby and plan.begun is not None:
            with rewritten_notes(lambda text: ""):  # fail now, not at the takeover, if the state is incompatible
                check_start(plan, plan.begun, identity_of(plan))
        return _run_in_store(plan, began, waits, stopped) if is_url(plan.state) else _run_local(plan, began, stopped)


def _run_local(plan: StreamPlan, began: Began, stopped: threading.Event) -> StreamResult:
    """Stands by until the lock of a local state is free, and then runs the stream unless it was drained."""
    has_begun = False
    has_announced = False

    def begin(loop: StreamLoop, views: Mapping[str, ServedSink]) -> None:
        nonlocal has_begun
        has_begun = True
        began(loop, views)

    while True:
        while is_stream_running(plan.state):
            if not has_announced:
                has_announced = True
                note(f"{shown(plan.state)}: standing by for the process that runs the stream")
            if stopped.wait(LOCK_POLL_S):
                return _empty_result(plan)
        record = find_record(plan.state)
        if record is not None and record.outcome == "drained" and (result := _result_if_drained(plan)) is not None:
            return result
        try:
            return run_stream(_replan_if_changed(plan, plan.state), begin)
        except StreamDrainedError:  # the history has no record, or another standby has drained the stream meanwhile
            if (result := _result_if_drained(plan)) is None:
                raise
            return result
        except (OutputExistsError, StateChangedError) as error:
            is_race = isinstance(error, StateTakenError | StateChangedError) or is_stream_running(plan.state)
            if has_begun or not is_race:
                raise
        if stopped.wait(LOCK_POLL_S):
            return _empty_result(plan)


def _result_if_drained(plan: StreamPlan) -> StreamResult | None:
    """Returns a standby's result if its local state was drained. A record or a sink may belong to a deleted state."""
    with contextlib.suppress(MrcoreError):
        if (stored := StoredStream(plan.state)).is_drained:
            return _empty_result(plan, stored.progress.counters, is_drained=True)
    return None


def _run_in_store(plan: StreamPlan, began: Began, waits: Callable[[], None], stopped: threading.Event) -> StreamResult:
    """Runs a stream under the lease of a state in an object store. A standby that loses the lease waits again."""
    from mrcore.streaming.failover.holder import StateHolder, WaitEndedError

    url = os.fsdecode(plan.state)
    while True:
        with StateHolder(url, plan.outages, stopped, [end.name for end in plan.ends]) as holder:
            try:
                holder.wait_for_lease(is_standby=plan.settings.standby)
                return _take_over_and_run(plan, holder, began)
            except WaitEndedError:
                return _empty_result(plan)
            except Exception:
                # After a lost lease, the error may come from a sink that the successor fenced.
                if not holder.has_lost():
                    raise
                if not plan.settings.standby:
                    raise holder.lost() from None
        plan.outages.forget()
        waits()
        note(f"{shown(url)}: another process has taken over the stream, so this one stands by")
        if stopped.is_set():
            return _empty_result(plan)


def _take_over_and_run(plan: StreamPlan, holder: StateHolder, began: Began) -> StreamResult:
    """Takes over a leased state, downloads it to the local cache, and runs the stream.

    Starts over if another process changes the journal in the meantime.
    """
    from mrcore.streaming.failover.journal import JournalChangedError
    from mrcore.streaming.failover.store_folder import StoreFolder, checked_state, counters_of, fill_cache

    while True:
        holder.take_over()
        if plan.settings.standby and holder.journal.contents.is_finished:
            records = checked_state(holder.url, holder.journal.contents)[1]
            return _empty_result(plan, counters_of(holder.url, holder.journal.contents, records[-1]), is_drained=True)
        if holder.journal.contents.is_finished:
            raise UsageError(f"the stream was drained and cannot restart: {shown(holder.url)}: use a new state")
        fill_cache(holder)
        local_plan = _replan_if_changed(plan, holder.cache)._replace(
            state=holder.cache, url=holder.url, open_state=functools.partial(StoreFolder, holder)
        )
        with contextlib.suppress(JournalChangedError), _naming_url(holder):
            return run_stream(local_plan, began)


def _replan_if_changed(plan: StreamPlan, folder: bytes) -> StreamPlan:
    """Returns the plan, rebuilt if another process has created or upgraded the state since planning."""
    stored_identity = read_stored_identity(folder)
    return plan if plan.replan is None or stored_identity == plan.begun else plan.replan(stored_identity)


@contextlib.contextmanager
def _naming_url(holder: StateHolder) -> Iterator[None]:
    """Replaces the cache's path with the state's URL in the warnings and usage errors of a ``with`` block."""

    def with_url(text: str) -> str:
        return re.sub(rf"{re.escape(shown(holder.cache))}(/(?={ANSWER_NAME})|(?!/))", lambda _: shown(holder.url), text)

    try:
        with rewritten_notes(lambda text: with_url(as_arguments(text))):
            yield
    except UsageError as error:
        if error.args and isinstance(error.args[0], str):
            error.args = (with_url(error.args[0]), *error.args[1:])
        raise


def _empty_result(
    plan: StreamPlan, counters: dict[str, int] | None = None, *, is_drained: bool = False
) -> StreamResult:
    """Returns the result of a process that exits without publishing any epoch."""
    return StreamResult(tuple([path for end in plan.ends for path in end.paths]), counters or {}, 0, 0, is_drained)
