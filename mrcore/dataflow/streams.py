"""Plans streams from the sinks of unbounded datasets. A stream runs until it is stopped, and can then be resumed."""

from __future__ import annotations

import contextlib
import functools
import os
from typing import TypedDict

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.dataflow.arguments import path_of
from mrcore.dataflow.executors import Local, local_of, options_of
from mrcore.errors import UsageError, shown
from mrcore.streaming.planner.stream_options import OPTIONS, option_names_in_errors, parse_settings

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.connectors.outages import Outages
    from mrcore.dataflow.executors import Executor
    from mrcore.dataflow.sink import Sink
    from mrcore.streaming.planner.stream_code import StreamCode
    from mrcore.streaming.planner.stream_options import StreamSettings
    from mrcore.streaming.runner.handle import StreamHandle
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity
    from mrcore.streaming.runner.stream_tables import TableSource
    from mrcore.streaming.sinks.epoch_sinks import StreamEnd
    from mrcore.windowing.times import Timedelta


DEFAULT_STREAM_MEMORY = 256 << 20
"""A stream's memory budget in bytes, if its executor does not set one."""
# The smallest memory budget per worker, in bytes.
MEMORY_MIN = 16 << 20
WORKERS_MAX = 64
# The default epoch intervals for a stream with an external sink, and for one whose state is in an object store.
EXTERNAL_EPOCH_US = 250_000
STORE_EPOCH_US = 1_000_000


class StreamOptions(TypedDict, total=False):
    """The keyword arguments that a stream takes in addition to ``state``, in ``write_*()`` and ``submit()``.

    ``state`` is the directory from which the stream resumes after a stop or a crash. Only one stream at a time can use
    it. The state contains pickles, so anyone who can write to it can run code in the stream.

    ``state`` may also be a URL in an object store with conditional writes, such as ``s3://bucket/clicks/``. Any machine
    can then resume the stream, so its sources and sinks must not be local files. With such a state, every epoch
    (micro-batch) is stored durably, and lasts one second by default.

    Options of a sink created with ``run=False`` apply to the whole stream, except ``compact``, which is per sink.

    Attributes:
        sync: how much output a power failure can lose. With ``epoch``, all output that readers have seen survives. With
            ``interval``, the default, about the last second can be lost, and with ``none``, more. A process crash never
            loses or duplicates rows. A stream always uses ``epoch`` if it writes to a server or keeps its state in an
            object store.
        epoch: the minimum interval between epochs, the micro-batches in which a stream commits its output. ``stop()``,
            ``drain()`` and ``cut()`` end an epoch without waiting. By default, a window's rows are emitted as soon as
            it closes, and other rows at most ten times a second. If a stream has a backlog and a slow sink, its default
            epochs grow to as much as 10 seconds of reading.
        snapshot: how often the stream saves a checkpoint of its open windows. After a crash, it processes the input
            since the last checkpoint again.
        compact: merge older output files into files of up to this size, such as ``"256MiB"``. By default each epoch
            (micro-batch) keeps its own files. Only mrcore's readers are guaranteed to see each row exactly once during
            a merge.
        on_gap: what to do when input was deleted before the stream read it. ``fail`` ends the stream, with an error
            that names the file or the offsets. ``skip`` continues, and counts the loss in ``files_lost`` or
            ``gaps_skipped``.
        on_partial: what to do when a half-written epoch (micro-batch) cannot be completed. This happens if a machine is
            lost after a sink has committed the epoch's first rows, and recomputing the epoch gives different rows.
            - ``fail`` ends the stream.
            - ``resend`` sends the whole recomputed epoch, so some input is reflected in the sink twice.
            - ``resume`` skips as many recomputed rows as the sink already has. This is correct if the rows differ only
              in their values, and otherwise loses or duplicates rows.
        upgrade: resume with a changed program, keeping the input offsets, open windows and output. You need it, for
            example, after you change a stateless step such as ``filter``, change ``disorder``, or remove an input.
            Editing only a function's body needs just a restart. An upgrade finds each operator's state by its
            ``name=``, reloads joined tables, and refuses changes that do not fit the saved state. See
            docs/operations/stream-upgrades.md.
        drop_state: the names of operators whose saved state is discarded, so that they start empty. It implies
            ``upgrade``. Restarting with the same option does not discard their state again.
        skip_bad: how many bad rows may be skipped: a total since the stream started, or a rate such as ``"1%"`` of the
            last rows of each file or partition. A row is bad if it cannot be parsed, if an expression or a function
            fails on it, or if a sink refuses it.
        skipped: the dead-letter file, to which each bad row is appended once; by default ``skipped.jsonl`` in the state
            directory. If the state is in an object store, this option is not allowed, and the rows go to objects under
            the state's ``skipped/`` prefix, one per epoch (micro-batch).
        olddir: the directory into which logs are rotated, as with logrotate's ``olddir``. Without it, the stream looks
            for rotated files only in and near the log's own directory.
        standby: wait while another process runs the stream with the same ``state``, and take over when it stops or
            dies. If the state is in an object store, a crash is detected within six seconds, and a process that has
            been replaced becomes a standby again. A standby ends once the stream has been ended permanently by a drain.

    Example:
        >>> counts = mr.read_csv("clicks/", follow=True).with_time("ts").window(mr.Tumbling("1m")).len()
        >>> stream = counts.submit("counts/", state="state/", sync="epoch", skip_bad="1%")
        >>> stream.drain().rows
        3
    """

    sync: str
    epoch: str | Timedelta
    snapshot: str | Timedelta
    compact: int | str
    on_gap: str
    on_partial: str
    upgrade: bool
    drop_state: str | Sequence[str]
    skip_bad: int | str
    skipped: str | os.PathLike[str]
    olddir: str | os.PathLike[str]
    standby: bool


def stream_to(
    sink: Sink, executor: Executor | None, stream_options: Mapping[str, object], *, is_command: bool = False
) -> StreamHandle:
    """Plans a stream with one sink and returns its handle, without starting it; see :func:`stream_of`."""
    with option_names_in_errors(is_command=is_command):
        return stream_of([sink], executor, stream_options, is_command=is_command)


def stream_of(
    sinks: Sequence[Sink], executor: Executor | None, stream_options: Mapping[str, object], *, is_command: bool = False
) -> StreamHandle:
    """Plans a stream and returns its handle, without starting it.

    Args:
        sinks: the outputs of the stream.
        executor: sets the memory budget and the number of workers, which is one by default.
        stream_options: ``state`` and the :class:`StreamOptions`. They are merged with the options of the sinks and of
            the executor.
        is_command: whether error messages name command-line flags instead of Python arguments.

    Raises:
        UsageError: an argument is invalid, or the dataset has a step that streams do not support.
    """
    from mrcore.connectors.outages import Outages
    from mrcore.streaming.runner.worker_processes import start_supply

    if any(sink.end.is_bounded for sink in sinks):
        raise _not_a_stream(stream_options)
    state = _state_of(sinks, stream_options)
    options_by_origin = [
        ("in the command" if is_command else "in the call", stream_options),
        ("in the executor", _executor_stream_options(executor)),
    ]
    plan_for = functools.partial(_plan_of, sinks, executor, options_by_origin, state, Outages(), is_command=is_command)
    if is_url(state):
        _check_sinks(sinks, state)  # fail before the first request to the object store
    with contextlib.ExitStack() as cleanup:
        # Start the workers early: they load their code while this process spends a similar time importing the planner
        # and the runner.
        supply = None
        # Do not start them early for a state in an object store, where acquiring the lease may take arbitrarily long.
        if (options_of(executor).workers or 1) > 1 and not is_url(state):
            supply = cleanup.enter_context(contextlib.closing(start_supply()))
        from mrcore.streaming.runner.handle import StreamHandle
        from mrcore.streaming.runner.state_folder import read_stored_identity

        plan = plan_for(read_stored_identity(state))._replace(replan=plan_for)
        if plan.workers > 1 and not plan.settings.standby:
            plan = plan._replace(supply=supply)
            cleanup.pop_all()
        return StreamHandle(plan)


def _not_a_stream(stream_options: Mapping[str, object]) -> UsageError:
    """Returns the error for a batch job that was given stream options."""
    name = "state" if "state" in stream_options or not stream_options else min(stream_options)
    if name == "skip_bad":
        remedy = f"pass executor=mr.Local(skip_bad={stream_options[name]!r})"
        return UsageError(f"a batch job takes skip_bad= from its executor: {remedy}")
    return UsageError(f"{name}= is only for streams: read with follow=True, or remove {name}=")


def _plan_of(
    sinks: Sequence[Sink],
    executor: Executor | None,
    options_by_origin: Sequence[tuple[str, Mapping[str, object]]],
    state: bytes,
    outages: Outages,
    saved_identity: Identity | None,
    *,
    is_command: bool,
) -> StreamPlan:
    """Validates a stream's options and builds its plan.

    Args:
        options_by_origin: pairs of an origin for error messages, such as ``in the call``, and the options set there.
        state: the path or URL of the state.
        saved_identity: the description of the stream that is stored in the state, or None for a new stream.
    """
    from mrcore.dataflow.unbounded.resumed_streams import adapt_sinks_to_state, code_of
    from mrcore.engine.operators.row_spec import ExcludingClock
    from mrcore.streaming.epochs.options import Options, TimedSource
    from mrcore.streaming.planner.kept_schema import schema_of
    from mrcore.streaming.planner.stream_code import is_passing
    from mrcore.streaming.program import Keyed
    from mrcore.streaming.runner.run import StreamPlan

    sink_options = [("in a sink", dict(sink.options) | {"compact": None}) for sink in sinks]
    settings = parse_settings([*options_by_origin, *sink_options])
    sinks = sorted(sinks, key=lambda sink: is_passing(sink.end))
    sinks = (
        sinks
        if saved_identity is None
        else adapt_sinks_to_state(sinks, state, saved_identity, is_upgrade=settings.upgrade)
    )
    compact_sizes = [parse_settings([*options_by_origin, ("in a sink", dict(sink.options))]).compact for sink in sinks]
    _check_compacted([sink for sink, size in zip(sinks, compact_sizes, strict=True) if size])
    ends = tuple([_end_of(sink, size) for sink, size in zip(sinks, compact_sizes, strict=True)])
    if len({end.name for end in ends}) < len(ends):
        raise UsageError("two sinks have the same name: give each its own directory or name")
    code = _with_views(code_of([sink.end for sink in sinks], saved_identity, is_upgrade=settings.upgrade), ends)
    if is_url(state):
        _check_sources(code, state)
        settings = _for_store(settings, state)
    if any(end.traits.is_external for end in ends):
        settings = _for_external_sinks(settings)
    resources = options_of(executor)
    if resources.cluster is not None:
        raise UsageError("streams cannot run on a cluster: remove the executor, or use mr.Local()")
    memory = resources.memory or DEFAULT_STREAM_MEMORY
    workers = resources.workers or 1
    if not 1 <= workers <= WORKERS_MAX:
        raise UsageError(f"a stream takes 1 to {WORKERS_MAX} workers, got {workers}")
    if workers > 1 and (reason := _single_worker_reason(code, sinks, workers, memory)):
        note(f"using one worker instead of {workers}: {reason}")
        workers = 1
    if memory < MEMORY_MIN * workers:
        raise UsageError(f"a stream needs {MEMORY_MIN * workers >> 20} MiB of memory or more, got {memory:,} bytes")
    timed_sources = [
        TimedSource(number, source.idle_us) for number, source in code.sources.items() if source.clock is not None
    ]
    idle_timeouts = [source.idle_us for source in timed_sources]
    exclude_idle = [source.step.idle for source in code.sources.values() if isinstance(source.step, ExcludingClock)]
    has_keyed = any(isinstance(operator, Keyed) for operator in code.program.operators)
    options = Options(
        early_us=code.early or None,
        epoch_us=100_000 if settings.epoch is None else settings.epoch,
        snapshot_us=settings.snapshot,
        idle_us=None if None in idle_timeouts or exclude_idle else max(filter(None, idle_timeouts), default=None),
        exclude_idle_us=max(exclude_idle, default=None),
        is_paced=settings.epoch is not None,
        sources=tuple(timed_sources) if len(code.sources) > 1 else (),
        rests=has_keyed,
        cuts_when_full=has_keyed and settings.epoch is None and all(sink.stream_end is None for sink in sinks),
    )
    steps = " and ".join([sink.show_steps(is_whole=True) + _describe_text_options(sink) for sink in sinks])
    schemas = {
        number: schema_of([sink.end for sink in sinks], source.leaf.paths) for number, source in code.sources.items()
    }
    return StreamPlan(
        code,
        steps,
        options,
        outages,
        state,
        ends,
        memory,
        settings.sync,
        workers,
        settings,
        is_command,
        schemas,
        _tables_of(code, memory),
        saved_identity,
    )


def _single_worker_reason(code: StreamCode, sinks: Sequence[Sink], workers: int, memory: int) -> str:
    """Returns the reason why a stream cannot use several workers, with a remedy, or an empty string if it can."""
    if code.single_worker_reason or not code.program.ran_in_one_process:
        return code.single_worker_reason
    if memory < MEMORY_MIN * workers:
        return (
            f"{workers} workers need {MEMORY_MIN * workers >> 20} MiB or more: raise the stream's memory, or use "
            "fewer workers"
        )
    from mrcore.streaming.runner.in_process import in_process_reason

    return in_process_reason(code, [sink.end for sink in sinks])


def _check_sinks(sinks: Sequence[Sink], state: bytes) -> None:
    """Raises ``UsageError`` if a stream whose state is in an object store has a sink that writes local files.

    Any machine must be able to resume such a stream.
    """
    for end in [_end_of(sink, 0) for sink in sinks]:
        if end.paths:
            remedy = "write to Kafka, PostgreSQL or another mr.StreamSink, or use a local state"
            problem = (
                f"cannot combine a local output with state in an object store: {shown(end.paths[0])} and {shown(state)}"
            )
            raise UsageError(f"{problem}: {remedy}")


def _check_sources(code: StreamCode, state: bytes) -> None:
    """Raises ``UsageError`` if a stream whose state is in an object store has a local source.

    Any machine must be able to resume such a stream, and to replay its input.
    """
    for source in code.sources.values():
        if source.is_local:
            source_name = "listen()" if source.listener is not None else shown(source.leaf.paths[0])
            remedy = "read from Kafka or another mr.StreamSource, or use a local state"
            raise UsageError(
                f"cannot combine a local input with state in an object store: {source_name} and {shown(state)}: "
                f"{remedy}"
            )


def _for_store(settings: StreamSettings, state: bytes) -> StreamSettings:
    """Returns the settings adjusted for a state in an object store, where each epoch costs a request."""
    if settings.skipped is not None:
        raise UsageError(
            "cannot use skipped= with state in an object store: remove the option, and read the skipped rows in "
            f"{shown(state)}skipped/"
        )
    if settings.sync == "none":
        note_unused(["sync"], "state in an object store, where each epoch is already durable")
    return settings._replace(sync="epoch", epoch=STORE_EPOCH_US if settings.epoch is None else settings.epoch)


def _for_external_sinks(settings: StreamSettings) -> StreamSettings:
    """Returns the settings adjusted for a stream that writes to a :class:`mrcore.StreamSink`.

    Each epoch is synced, so that a power failure cannot make the journal lose an epoch that the sink has committed.
    Epochs are also longer by default, because each commit takes network round trips.
    """
    if settings.sync == "none":
        note_unused(["sync"], "a stream that writes to a server, which always syncs each epoch")
    return settings._replace(sync="epoch", epoch=EXTERNAL_EPOCH_US if settings.epoch is None else settings.epoch)


def _tables_of(code: StreamCode, memory: int) -> tuple[TableSource, ...]:
    """Returns a loader for each table that the stream joins with, and divides the tables' memory budget among them."""
    if not code.tables:
        return ()
    from mrcore.dataflow.unbounded.join_tables import write_join_table
    from mrcore.streaming.runner.stream_tables import TableSource
    from mrcore.streaming.state.table_files import TABLES_SHARE

    # A refresh builds the new copy while the old one is in use.
    copies = sum([2 if table.refresh else 1 for table in code.tables])
    share = memory // TABLES_SHARE // copies
    return tuple(
        [
            TableSource(functools.partial(write_join_table, table.rows, join, share), table.refresh)
            for table, join in zip(code.tables, code.program.lookups, strict=True)
        ]
    )


def check_option_names(function: Callable[..., object], stream_options: Mapping[str, object]) -> None:
    """Checks that the extra keyword arguments passed to ``function`` are all stream options.

    Raises:
        UsageError: a keyword is unknown. The error is also a ``TypeError``.
    """
    if unknown := set(stream_options) - {"state", *OPTIONS}:
        from mrcore.dataflow.diagnostics.guesses import unknown_argument

        raise unknown_argument(function, min(unknown), ["state", *OPTIONS])


def with_options(sink: Sink, stream_options: Mapping[str, object]) -> Sink:
    """Returns a ``run=False`` sink with the stream options attached. A batch sink ignores them, with a note."""
    if sink.end.is_bounded:
        note_unused(list(stream_options), "a batch job", "read with follow=True, or remove it")
        return sink
    return sink._replace(options=tuple(stream_options.items()))


def note_unused(names: Sequence[str], target: str = "a stream", remedy: str = "remove it") -> None:
    """Prints a note for each argument that has no effect. It does not raise, because earlier releases accepted them."""
    for name in names:
        note(f"{name}= has no effect on {target}: {remedy}")


def _state_of(sinks: Sequence[Sink], stream_options: Mapping[str, object]) -> bytes:
    """Returns the URL or the real path of the state. The call's ``state=`` takes precedence over the sinks'."""
    from mrcore.streaming.runner.state_folder import state_url

    state_arguments = [
        options["state"] for options in (stream_options, *[dict(sink.options) for sink in sinks]) if "state" in options
    ]
    encoded_paths = [
        os.fsencode(path_of(argument, may_be_url=True))  # type: ignore[arg-type]
        for argument in state_arguments
    ]
    paths = [state_url(path).encode() if is_url(path) else os.path.realpath(path) for path in encoded_paths]
    if not paths:
        raise UsageError("a dataset with follow=True is unbounded: give a state directory: state='DIR'")
    if len(set(paths)) > 1:
        if "state" not in stream_options:
            raise UsageError(
                f"the sinks of one stream have different state directories: {state_arguments!r}: pass state= to "
                "mr.submit()"
            )
        note_unused(["state"], "a sink whose stream is started with another state directory")
    return paths[0]


def _executor_stream_options(executor: Executor | None) -> dict[str, object]:
    """Returns an executor's non-default settings, and prints a note for each one that streams ignore."""
    fields = local_of(executor)._asdict()
    non_default = {name: value for name, value in fields.items() if value != Local._field_defaults[name]}
    note_unused([name for name in non_default if name not in ("workers", "memory", *OPTIONS)])
    return non_default


def _describe_text_options(sink: Sink) -> str:
    """Returns a description of a sink's formula escaping and compression, or an empty string.

    It is part of the stream's recorded steps, so that a program with different options cannot resume the stream.
    """
    from mrcore.plan.nodes import Write

    if not isinstance(sink.end, Write) or (text := sink.end.text) is None:
        return ""
    return " with " + ", ".join(filter(None, [text.formulas and "escaped formulas", text.compression]))


def _with_views(code: StreamCode, ends: Sequence[StreamEnd]) -> StreamCode:
    """Returns the compiled stream, changed to send per-epoch deltas to the views that can merge them by key.

    ``ends`` has the destination of each output of the stream. Only those that are materialized views are affected.

    Raises:
        UsageError: two views have the same name.
    """
    from msgspec.structs import replace

    from mrcore.streaming.planner.view_forms import added_form
    from mrcore.streaming.sinks.served_sink import ServedEnd

    views = {number: end for number, end in enumerate(ends) if isinstance(end, ServedEnd)}
    if len({end.rows.view for end in views.values()}) < len(views):
        raise UsageError("two sinks have the same name: give each its own directory or name")
    program = code.program
    operators = dict(program.named)
    for sink in program.sinks:
        sink_views = {number: end for number, end in views.items() if program.sink_of(number) is sink}
        delta_views = tuple([number for number, end in sink_views.items() if added_form(program, number, end.rows.key)])
        has_rows = sum([bool(views[number].at) for number in delta_views]) < len(sink.output.ends)
        operators[sink.name] = replace(sink, output=replace(sink.output, added=delta_views, has_rows=has_rows))
    return code._replace(program=replace(program, operators=tuple(operators.values())))


def _check_compacted(sinks: Sequence[Sink]) -> None:
    """Raises ``UsageError`` if none of the sinks with ``compact=`` writes files, or if one writes compressed text."""
    from mrcore.plan.nodes import Write

    if sinks and all(sink.stream_end is not None for sink in sinks):
        raise UsageError("compact= only applies to file sinks such as write_csv(): remove it")
    if any(isinstance(sink.end, Write) and sink.end.text and sink.end.text.compression for sink in sinks):
        raise UsageError(
            "cannot combine compact= with compression=: compressed files are not merged: remove one, or write Parquet"
        )


def _end_of(sink: Sink, compact: int) -> StreamEnd:
    """Returns the destination of a stream sink's rows: a view or an external sink, or else its output directory.

    ``compact`` is the size in bytes up to which the directory's old files are merged, or 0 for no merging.
    """
    from mrcore.streaming.runner.stream_inputs import absolute
    from mrcore.streaming.sinks.output_folder import FolderEnd

    if sink.stream_end is not None:
        return sink.stream_end
    place = sink.place()
    if place is None:
        raise UsageError("a dataset with follow=True is unbounded: write it with write_csv() or write_jsonl()")
    return FolderEnd(absolute(place.path or b""), compact)
