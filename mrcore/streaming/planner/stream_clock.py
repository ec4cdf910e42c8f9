"""Extracts the ``with_time`` settings that workers need from a stream's plan."""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators import row_spec
from mrcore.plan.nodes import Apply, Clocked, Select, Table, Where
from mrcore.streaming.worker.partition_time import StreamClock


def clock_of(clocked: Clocked, *, needs_watermark: bool) -> StreamClock:
    """Returns a source's event-time settings. Without ``needs_watermark``, they serve only to drop repeated events."""
    clock = StreamClock(None if clocked.step.max_ahead < 0 else clocked.step.max_ahead)
    return _with_unfiltered(clock, clocked) if needs_watermark else clock


def _with_unfiltered(clock: StreamClock, clocked: Clocked) -> StreamClock:
    """Adds the steps that compute the event times of rows which a filter drops before ``with_time``.

    Returns ``clock`` unchanged if there is no such filter, or if the other steps cannot run natively.
    """
    node = clocked.input
    steps = list[row_spec.RowStep]()
    has_filter = False
    while not isinstance(node, Table):
        if isinstance(node, Select):
            steps.insert(0, row_spec.Select(node.columns, node.keeps))
        elif isinstance(node, Where) or (isinstance(node, Apply) and node.kind == "filter"):
            has_filter = True
        else:
            return clock
        node = node.input
    if not has_filter or not all(map(row_spec.is_native_step, steps)):
        return clock
    name = clocked.step.time
    pruned, needed = row_spec.prune((*steps, row_spec.Select(((name, Col(name)),))), (name,))
    columns = tuple([column for column in (*node.columns, *node.inner) if column.name in needed])
    if len(columns) < len(set(needed)):  # a key that only some rows have
        return clock
    return clock._replace(columns=columns, steps=(*pruned, msgspec.structs.replace(clocked.step, ids=())))
