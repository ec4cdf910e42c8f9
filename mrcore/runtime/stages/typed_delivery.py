"""Delivers the output of Python stages: parts become one whole, in order, and each column has one type."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.engine.python.column_types import Retyped, Types, differ, merged_types
from mrcore.formats.typed_text import parse_line
from mrcore.kernels.output import lines_of, put_typed
from mrcore.plan.physical.stages import Elements, Number
from mrcore.runtime.stages.left_parts import remove_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.delivery import Delivery
    from mrcore.runtime.stages.merged_parts import PartMerger
    from mrcore.storage.budget import DiskBudget
    from mrcore.storage.workdir import WorkDir


class TypedDelivery:
    """Gives all parts of a Python stage to a :class:`Delivery`."""

    def __init__(self, delivery: Delivery, merger: PartMerger, work: WorkDir, disk: DiskBudget) -> None:
        self._delivery, self._merger, self._work, self._disk = delivery, merger, work, disk

    def end(self, emit: object, parts: Sequence[TaskResult], *, by_key: bool) -> None:
        """Delivers the output of a stage that is done.

        Args:
            emit: what the stage leaves.
            parts: all its parts, in order.
            by_key: the parts are runs, which must be merged into key order.
        """
        if isinstance(emit, Elements | Number):
            elements = self._merger.elements(parts, by_key=by_key)
            if isinstance(emit, Number):
                self._delivery.take_number(sum(elements))
            else:
                self._keep(elements)
            return
        types = merged_types([part.types for part in parts])
        if by_key:
            self._merge_lines(parts, types)
            return
        for part in parts:
            if self._delivery.is_ordered and differ(part.types, types):
                self._delivery.write(iter(Retyped(part.output, part.types, types)), part.records_out)
                self._delivery.records += part.records_out
                remove_file(part.output, self._disk)
            else:
                self._delivery.take(part)
        if self._delivery.is_ordered:
            self._delivery.types = [types]

    def _keep(self, elements: Iterator[Any]) -> None:
        delivery = self._delivery
        for element in elements:
            if len(delivery.elements) == delivery.limit:
                break
            delivery.elements.append(element)
        delivery.records = len(delivery.elements)

    # ---- parts that are merged by key ---------------------------------------------------------

    def _merge_lines(self, parts: Sequence[TaskResult], types: Types) -> None:
        parts = [self._typed_run(part, types) if differ(part.types, types) else part for part in parts]
        with self._merger.merging(parts) as merging:
            lines = (lines_of(chunk) for chunk in merging.final("records", None))
            self._delivery.write(lines, sum(part.records_out for part in parts))
        self._delivery.records = sum(part.records_out for part in parts)
        self._delivery.types = [types]
        for part in parts:
            remove_file(part.output, self._disk)

    def _typed_run(self, part: TaskResult, types: Types) -> TaskResult:
        """Returns a copy of a run in which the columns of the lines have these types."""
        from mrcore.engine.python.python_output import PythonOutput
        from mrcore.storage.runfile import RunReader

        path = self._work.file(f"typed-{part.task}")
        parse = functools.partial(parse_line, types=part.types)
        with PythonOutput(
            path, columns=len(types), keyed=True, sync=False, disk=self._disk, types=types
        ) as output, RunReader(part.output) as reader:  # fmt: skip
            for segment in reader.segments(0):
                for block in reader.blocks(segment):
                    put_typed(block, parse, output.sink)
            output.finish()
        remove_file(part.output, self._disk)
        return msgspec.structs.replace(part, output=path, types=types)
