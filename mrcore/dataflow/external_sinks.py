"""Plans the write of a dataset to a :class:`mrcore.StreamSink`, for a stream or a batch job."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.connectors.sinks import check_sink
from mrcore.dataflow.executors import options_of
from mrcore.dataflow.sink import Sink, in_memory
from mrcore.errors import UsageError
from mrcore.plan.nodes import Changes, InSessions, InWindows, Write, walk
from mrcore.plan.options import parse_split
from mrcore.plan.properties import columns_of, element_type
from mrcore.plan.typed_outputs import with_numbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.connectors.sinks import SinkFormat, StreamSink
    from mrcore.dataflow.executors import Executor
    from mrcore.plan.nodes import Node
    from mrcore.runtime.results import JobResult
    from mrcore.streaming.runner.run import StreamResult


def sink_for(sink: StreamSink, plan: Node) -> Sink:
    """Returns the :class:`Sink` that writes the output of ``plan`` to an external sink.

    A batch job commits its whole result as epoch 1 of a new stream ID.

    Raises:
        UsageError: the sink's attributes are invalid, or its format needs columns that are not known.
    """
    check_sink(sink)
    end = staged_write(plan, sink.format)
    if plan.is_bounded:
        from mrcore.runtime.sinks.external import ExternalSink

        return Sink(end, functools.partial(ExternalSink, sink, end.format, end.columns))
    from mrcore.streaming.sinks.external_sink import ExternalEnd

    return Sink(end, in_memory, ExternalEnd(sink, is_updating(plan), end.columns))


def write_to(
    sink: StreamSink,
    plan: Node,
    executor: Executor | None,
    split: int | str | None,
    stream_options: Mapping[str, Any],
    *,
    run: bool,
) -> JobResult | Sink | StreamResult:
    """Writes to an external sink as a batch job or as a stream. If ``run`` is false, returns the :class:`Sink`."""
    from mrcore.dataflow.starting import run_now
    from mrcore.dataflow.streams import note_unused, stream_to, with_options
    from mrcore.plan.physical.lower import job_graph

    planned_sink = sink_for(sink, plan)
    if not run and (executor is not None or split is not None):
        raise UsageError("executor= and split= cannot be combined with run=False: pass them to mr.run()")
    if not run:
        return with_options(planned_sink, stream_options)
    if stream_options or not plan.is_bounded:
        note_unused([] if split is None else ["split"])
        return stream_to(planned_sink, executor, stream_options).wait()
    options = options_of(executor, parse_split(split))
    return run_now((job_graph(planned_sink.end, options), options, [planned_sink.place()]))[0]


def staged_write(plan: Node, form: SinkFormat) -> Write:
    """Returns the plan node that writes the output in the format ``form``, for an external sink to commit later.

    In a stream, elements that are not rows are written as Python objects, unless the format is ``jsonl``.
    """
    columns = columns_of(plan) or ()
    if form == "arrow":
        from mrcore.formats.arrow.arrow_library import import_pyarrow

        import_pyarrow("Arrow")
        if not columns:
            raise UsageError("a sink with format='arrow' needs rows with known columns: state them with named()")
        plan, columns = with_numbers(plan, columns)
    if plan.is_bounded:
        if not columns and form != "jsonl":
            raise UsageError(f"a sink with format={form!r} needs rows with known columns: state them with named()")
        return Write(plan, form, True, None, columns)
    if form == "jsonl":
        return Write(plan, form, columns=columns)
    if element_type(plan) == "pairs":
        return Write(plan, "pairs", columns=columns)
    return Write(plan, form if columns else "elements", columns=columns)


def is_updating(plan: Node) -> bool:
    """Whether a later row of a stream may replace an earlier one."""
    for node in walk(plan):
        step = node.step if isinstance(node, InWindows) else node
        has_panes = isinstance(node, InWindows | InSessions) and (step.early or step.grace)  # type: ignore[union-attr]
        if not node.is_bounded and (has_panes or isinstance(node, Changes)):
            return True
    return False
