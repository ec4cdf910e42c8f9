"""Runs the steps of a task when they include ``map_partitions()`` functions.

Up to the last such function, elements are pulled: each function gets an iterator over the output of the steps before
it. The output of the last one is pushed through the remaining steps, as in any other task.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Generator
from typing import Any

from mrcore.engine.operators.user_functions import MAP_PARTITIONS
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.pull import Partition, elements_returned

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.engine.context import Context
    from mrcore.engine.operators import Step
    from mrcore.kernels.python.chain import Calls, Sink


def run_partition(
    elements: Iterable[Any],
    steps: Sequence[Step],
    sink: Sink,
    ctx: Context,
    cell: memoryview,
    calls: Calls | None = None,
    *,
    on_failure: Callable[[BaseException], bool] | None = None,
    on_end: Callable[[], None] | None = None,
) -> None:
    """Runs a task's elements through its steps. The functions' generators are closed at the end, even on error.

    Args:
        cell: receives the offset of the current record; see :class:`mrcore.kernels.python.pull.Partition`.
        calls: notified of each function call, if elements may contain the value iterators of groups.
        on_failure: decides whether to continue after a function before the first ``map_partitions()`` has failed.
        on_end: called after the last element. If it raises, no function sees the regular end of its partition.
    """
    if on_end is not None:
        elements = itertools.chain(elements, iter(on_end, None))
    with contextlib.ExitStack() as stack:
        start = 0
        for index, (kind, function) in enumerate(steps):
            if kind != MAP_PARTITIONS:
                continue
            partition = Partition(elements, steps[start:index], ctx, cell, calls, start, None if start else on_failure)
            stack.callback(partition.close)
            elements = elements_returned(function(partition), MAP_PARTITIONS, ctx)
            if isinstance(elements, Generator):  # a traceback would keep it and its resources open
                stack.callback(elements.close)
            start = index + 1
        Chain(steps[start:], sink, ctx, calls, start).push_all(elements, MAP_PARTITIONS)


def teardown_step(teardown: Callable[[Context], Any], ctx: Context) -> Step:
    """Returns a step that passes its elements on, and then those that the ``teardown`` of a class yields."""

    def with_teardown(elements: Iterator[Any]) -> Iterator[Any]:
        yield from elements
        last_elements = teardown(ctx)
        if last_elements is not None:
            yield from elements_returned(last_elements, "teardown", ctx)

    return MAP_PARTITIONS, with_teardown
