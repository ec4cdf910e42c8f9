"""Divides the output of an earlier stage among map tasks, if it has too few or too unequal files for the slots."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.row_spec import Clock
from mrcore.plan.physical.input_splits import equal_count, is_read_natively
from mrcore.plan.physical.stages import LeftRows
from mrcore.plan.physical.task_bounds import has_visible_splits

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span
    from mrcore.plan.physical.stages import Source, StageGraph


def split_left(
    files: Sequence[Span], graph: StageGraph, index: int, source: Source, slots: int, raw_bytes: int = 0
) -> list[Span]:
    """Returns a span for each map task of a source, in order.

    Args:
        files: whole files of lines, or column files.
        index: of the stage that reads them.
        raw_bytes: of the values in column files, which is a better measure of the work than their size.
    """
    total = sum(file.size for file in files)
    is_native = is_read_natively(graph.stages[index], source)
    count = min(slots, equal_count(raw_bytes or total, slots, is_native=is_native))
    steps = source.read.steps if isinstance(source.read, LeftRows) else ()
    is_in_order = source.is_in_order or any(isinstance(step, Clock) for step in steps)
    if count == 1 or is_in_order or has_visible_splits(graph, index):
        return list(files)
    return divide_files(files, count)


def divide_files(files: Sequence[Span], count: int) -> list[Span]:
    """Returns about so many equal spans of whole files, and at least one of each."""
    total, spans = sum(file.size for file in files), []
    for file in files:
        pieces = max(1, round(file.size * count / total))
        ends = [file.size * piece // pieces for piece in range(pieces + 1)]
        spans += [replace(file, start=ends[piece], stop=ends[piece + 1]) for piece in range(pieces)]
    return spans
