"""Builds a stage's output from the parts that its tasks wrote. Every stage ends through :class:`PartJoiner`.

The handling depends only on what the stage emits and on the kind of its parts, not on the code that wrote them:

==========================  ===========================================  =========================================
parts                       in a final stage (:mod:`.delivery`)          for later stages (:mod:`.stage_outputs`)
==========================  ===========================================  =========================================
shuffle run files                                                        kept
partial counts              summed
top-N candidates            the overall top lines                        the overall top lines, in one file
to be merged by key         merged (:mod:`.merged_parts`)                merged into one file
with a limit                delivered up to the limit                    kept; the last needed part is truncated
with a row slice                                                         trimmed (:mod:`.row_slices`)
sorted, for part files                                                   divided evenly (:mod:`.even_parts`)
all others                  delivered in order, one type per column      kept
==========================  ===========================================  =========================================

A part may itself have been concatenated from the pieces of several tasks; see :mod:`.joined_parts`.
"""

from __future__ import annotations

import itertools

from mrcore.engine.spec import PartWrite, ShuffleWrite
from mrcore.plan.physical.outputs import ElementParts, Elements, Number, RowSlice, Top
from mrcore.runtime.stages.stage_outputs import MaterializedPart, materialized_part, remove_file, run_parts

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.parts import Part
    from mrcore.engine.spec import Target, TaskResult
    from mrcore.runtime.stages.delivery import Delivery
    from mrcore.runtime.stages.merged_parts import PartMerger
    from mrcore.runtime.stages.stage_steps import StageSteps


class PartJoiner:
    """Builds one stage's output from the parts that its tasks wrote.

    The runner may pass each part to :meth:`take` as it completes, and must pass all parts to :meth:`finish`.

    Args:
        index: the index of the stage.
        target: the target of a task that writes a whole part.
    """

    def __init__(self, steps: StageSteps, index: int, target: Target) -> None:
        self._steps = steps
        self._index = index
        self._stage = steps.graph.stages[index]
        self._target = target
        self._kind = target.kind if isinstance(target, PartWrite) else ""
        self._delivery = steps.deliveries.get(index)
        self._delivers_early = self._kind != "run" and not isinstance(self._stage.emit, Top | Number)
        self._delivered = 0  # the number of parts that take() has delivered

    def take(self, part: TaskResult) -> None:
        """Delivers the next part while other tasks still run, unless its delivery depends on later parts."""
        if part.types:  # user functions determined the types, and a later part may have different ones
            self._delivers_early = False
        if self._delivery is not None and self._delivers_early:
            self._delivery.take(part)
            self._delivered += 1

    def finish(self, parts: Sequence[TaskResult]) -> int:
        """Builds the stage's output from all of its parts, given in order, and returns the output's part count.

        Raises:
            UserCodeError: the parts have lines of different types.
        """
        emit = self._stage.emit
        if isinstance(self._target, ShuffleWrite):
            self._steps.left.put(self._index, run_parts(parts, self._target.partitions))
            return len(parts)
        by_key = self._must_merge(parts)
        if isinstance(emit, Number):
            self._add_up(parts, by_key=by_key)
            return 1
        if isinstance(emit, Top):
            self._join_top(parts, emit.limit)
            return 1
        if by_key and (merged := self._merger().merge_in_tasks(parts)) is not None:
            self._target, parts = merged
            self._kind = self._target.kind
            by_key = False
        if self._delivery is not None:
            self._deliver(self._delivery, parts[self._delivered :], by_key=by_key)
        elif by_key:
            self._materialize_merged(parts)
        elif isinstance(emit, ElementParts):
            from mrcore.runtime.stages.even_parts import materialize_even_parts

            materialize_even_parts(self._steps, self._index, parts, emit.parts)
        elif isinstance(emit, RowSlice):
            self._materialize_slice([materialized_part(part) for part in parts], emit)
        elif self._stage.limit is not None:
            self._materialize_first(parts, self._stage.limit)
        else:
            self._steps.left.put(self._index, [self._describe_part(part) for part in parts])
        return len(parts)

    def _must_merge(self, parts: Sequence[TaskResult]) -> bool:
        """Whether the output must be in key order but is spread over the run files of several partitions."""
        if self._kind != "run" or self._stage.exchange is None or not self._stage.ordered:
            return False
        # The key ranges of one partition are in order already.
        return len({part.task if part.keys is None else part.keys.partition for part in parts}) > 1

    def _merger(self) -> PartMerger:
        from mrcore.runtime.stages.merged_parts import PartMerger

        return PartMerger(self._steps, self._index)

    def _add_up(self, parts: Sequence[TaskResult], *, by_key: bool) -> None:
        """Delivers the sum of the parts' elements, or the number of keys if the tasks have only counted them."""
        assert self._delivery is not None
        if self._kind == "run":
            self._delivery.take_number(sum(self._merger().elements(parts, by_key=by_key)))
        else:
            self._delivery.take_number(sum(part.records_out for part in parts))

    def _join_top(self, parts: Sequence[TaskResult], count: int) -> None:
        """Combines the tasks' top-N lines into the overall top ``count``, and delivers or materializes them."""
        paths = [part.output for part in parts]
        if self._delivery is not None:
            self._delivery.take_lines(_best_lines(paths, count))
            return
        self._steps.executor.fetch(paths)
        limit = self._stage.limit
        lines = self._stage.lines
        text = b"".join(_best_lines(paths, count if limit is None else min(count, limit)))
        self._steps.executor.remove(paths)
        columns = lines.columns if lines is not None and lines.format == "rows" else None
        with self._open_part(PartWrite(columns=columns, measures_text=True)) as output:
            if columns is None:
                output.write(text)
            else:
                from mrcore.engine.parts.key_rows import write_rows

                write_rows(output, [text])
        self._steps.left.put(self._index, [_describe_driver_part(output)])

    # ---- for a final stage--------------------------------------------------------------------

    def _deliver(self, delivery: Delivery, parts: Sequence[TaskResult], *, by_key: bool) -> None:
        """Delivers the parts of a final stage, merging them by key or unifying their column types if needed."""
        if self._kind == "run" and isinstance(self._stage.emit, Elements):
            delivery.take_elements(self._merger().elements(parts, by_key=by_key))
        elif by_key:
            self._merger().deliver_lines(parts, delivery)
        elif any(part.types for part in parts):
            self._deliver_typed(delivery, parts)
        else:
            for part in parts:
                delivery.take(part)

    def _deliver_typed(self, delivery: Delivery, parts: Sequence[TaskResult]) -> None:
        """Delivers parts whose column types were chosen per task. For a single file, converts them to common types."""
        from mrcore.engine.python.column_types import Retyped, differ, merged_types

        types = merged_types([part.types for part in parts])
        for part in parts:
            if delivery.is_ordered and differ(part.types, types):
                delivery.write(Retyped(part.output, part.types, types), part.records_out)
                remove_file(part.output, self._steps.execution.disk)
            else:
                delivery.take(part)
        if delivery.is_ordered:
            delivery.types = [types]

    # ---- for later stages ---------------------------------------------------------------------

    def _materialize_merged(self, parts: Sequence[TaskResult]) -> None:
        """Merges the parts into one key-ordered file for later stages; keeps them too if a reader needs no order."""
        stage_outputs = self._steps.left
        limit = self._stage.limit
        columns = self._stage.materialized_columns
        paths = [part.output for part in parts]
        self._steps.executor.fetch(paths)
        if columns is not None:
            with self._open_part(PartWrite(columns=columns)) as rows:
                self._merger().write_lines(parts, rows)
            if isinstance(self._stage.emit, RowSlice):
                self._materialize_slice([_describe_driver_part(rows)], self._stage.emit)
            else:
                stage_outputs.put(self._index, [_describe_driver_part(rows)])
            stage_outputs.drop(self._index, paths)
            return
        merged = self._merger().write_merged(parts, self._new_path(), limit)
        stage_outputs.put(
            self._index, [self._describe_part(part) for part in parts] if limit is None else [merged], merged
        )
        if limit is not None or stage_outputs.readers_in_order(self._index) == self._steps.graph.readers[self._index]:
            stage_outputs.drop(self._index, paths)  # no stage reads the unmerged parts

    def _materialize_slice(self, parts: Sequence[MaterializedPart], row_slice: RowSlice) -> None:
        from mrcore.runtime.stages.row_slices import materialize_slice

        materialize_slice(self._steps, self._index, parts, row_slice)

    def _materialize_first(self, parts: Sequence[TaskResult], limit: int) -> None:
        """Keeps the first ``limit`` elements for later stages. At least one part is kept, even if ``limit`` is 0."""
        needed_parts: list[MaterializedPart] = []
        unused_paths: list[bytes] = []
        for part in parts:
            is_needed = limit > 0 or not needed_parts
            if is_needed and part.records_out <= limit:
                needed_parts.append(
                    materialized_part(part)._replace(payload=part.raw_bytes or part.payload or part.bytes_out)
                )
            else:
                unused_paths.append(part.output)
                if is_needed:
                    needed_parts.append(self._shortened(part, limit))
            limit -= part.records_out
        self._steps.left.put(self._index, needed_parts)
        self._steps.left.drop(self._index, unused_paths)

    def _shortened(self, part: TaskResult, count: int) -> MaterializedPart:
        """Copies the first ``count`` elements of a part to a new file, and returns it."""
        if (columns := self._stage.materialized_columns) is not None:
            from mrcore.runtime.stages.row_slices import copy_rows

            return copy_rows(self._steps, self._index, columns, [(materialized_part(part), range(count))])[0]
        self._steps.executor.fetch([part.output])
        if self._kind == "run":
            return self._merger().write_first(part, self._new_path(), count)
        with self._open_part(PartWrite()) as output:
            output.append_first(part.output, count)
        return _describe_driver_part(output)

    def _describe_part(self, part: TaskResult) -> MaterializedPart:
        """Describes a task's output file for the later stages that read it.

        Those stages choose their number of partitions, and thus of part files, from the ``payload`` size set here.
        """
        assert isinstance(self._target, PartWrite)
        payload = part.payload
        if self._kind == "text":
            payload = part.bytes_out
        elif len(self._steps.graph.readers[self._index]) > 1 and not self._target.measures_text:
            payload = part.raw_bytes or payload
        return materialized_part(part)._replace(payload=payload)

    def _open_part(self, target: PartWrite) -> Part:
        return self._steps.open_part(f"merged-{self._index}", target)

    def _new_path(self) -> bytes:
        """Returns the path of the only file that the driver writes for the stage."""
        path = self._steps.execution.work.file(f"merged-{self._index}")
        remove_file(path, self._steps.execution.disk)  # left by the run that this one resumes
        return path


def _describe_driver_part(part: Part) -> MaterializedPart:
    """Describes a file that the driver has written, for the stages that read it."""
    return MaterializedPart(part.path, part.size, part.payload, raw_bytes=part.raw_bytes, rows=part.rows)


def _best_lines(paths: Sequence[bytes], count: int) -> list[bytes]:
    """Returns the top ``count`` lines of files whose ``key TAB count LF`` lines are sorted by descending count."""
    import heapq

    best: list[tuple[int, bytes]] = []
    for path in paths:
        with open(path, "rb") as file:
            best = list(itertools.islice(heapq.merge(best, map(_ranked, file)), count))
    return [b"%s\t%d\n" % (key, -rank) for rank, key in best]


def _ranked(line: bytes) -> tuple[int, bytes]:
    """Returns the sort key of a ``key TAB count`` line: the negated count, then the key."""
    key, _, count = line.rpartition(b"\t")
    return -int(count), key
