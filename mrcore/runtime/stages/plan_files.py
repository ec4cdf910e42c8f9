"""Writes the files that the tasks of stages that are not fused read: their plans, and the objects of the program."""

from __future__ import annotations

import os
import sys
from typing import Any

import msgspec

from mrcore.engine.spec import Elements
from mrcore.engine.task_plan import EncodedPlan
from mrcore.plan.digests import digest_of
from mrcore.plan.physical.scans import Objects, Stored
from mrcore.runtime.stages.slow_functions import expected_input_bytes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.spec import Code, Library
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.engine.udf.pickling import ProgramPickler
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.stages.stage_steps import StageSteps

ITEM_TASKS = 16  # most tasks among which the items of a source are divided


class PlanFiles:
    """The files of one job. Whatever has to be pickled is written at once, so that it fails before any task runs.

    Attributes:
        items: by stage and source, what each task reads of the program's objects.
        item_bytes: by stage, the size of their files.
        places: where workers find the modules of the user's; None if the job has no object of the user's.

    Raises:
        SerializationError: something cannot be pickled; the error names it.
    """

    def __init__(self, steps: StageSteps) -> None:
        self._steps = steps
        self.items: dict[tuple[int, int], list[Elements]] = {}
        self.item_bytes: dict[int, int] = {}
        self.places: tuple[bytes, ...] | None = None
        self._pickler: ProgramPickler | None = None
        self._libraries: tuple[Library, ...] = ()
        # By the digests of plans, because the rounds of a loop have the same. A digest is valid while its plan lives.
        self._written: dict[bytes, tuple[TaskPlan, Code]] = {}
        self._named: dict[str, Any] = {}  # the classes and functions of __main__ that items use
        for index, stage in enumerate(steps.graph.stages):
            for number, source in enumerate(stage.sources):
                if isinstance(source.read, Objects):
                    self._write_items(index, number, source.read)
        if has_user_objects(steps.graph):
            self._pickle_user_objects()
        steps.execution.control.meter.expect(expected_input_bytes(steps.sizing))

    def _pickle_user_objects(self) -> None:
        from mrcore.engine.udf.pickling import ProgramPickler

        graph = self._steps.graph
        plans: list[TaskPlan] = []
        for index, stage in enumerate(graph.stages):
            plans += stage.kind.task_plans(graph, index)
        # All stages are pickled together, so that they share the globals of the user's script.
        self._pickler = ProgramPickler([EncodedPlan(plan).user_objects for plan in plans], self._named.values())
        if self._steps.options.cluster is not None:
            from mrcore.engine.python.libraries import imported_libraries

            self._libraries = imported_libraries(self._pickler.files, sys.path, of_main=True)
        for plan in plans:
            self.places = self.code_of(plan).places

    def code_of(self, plan: TaskPlan) -> Code:
        """Returns the file of a plan, which it writes unless an equal plan has one."""
        digest = digest_of([plan])
        if digest not in self._written:
            path = self._steps.fresh_file(f"program-{len(self._written)}")
            code = msgspec.structs.replace(
                EncodedPlan(plan).write(path, self._pickler),
                name=os.path.basename(path),
                ceiling=self._steps.sizing.ceiling,
                memory=self._steps.options.task.memory or 0,
                libraries=self._libraries,
            )
            self._written[digest] = plan, code
        return self._written[digest][1]

    def _write_items(self, index: int, number: int, read: Objects) -> None:
        from mrcore.kernels.shuffle.merge import encode_bytes_record
        from mrcore.storage.intermediate.runfile import RunWriter

        items = read.items
        dumps = self._pickler_of(read)
        path = self._steps.fresh_file(f"items-{len(self.items)}")
        chunk = max(1, -(-len(items) // ITEM_TASKS))
        starts = range(0, len(items), chunk)
        with RunWriter(path, max(1, len(starts)), kind="values", sync=False, disk=self._steps.execution.disk) as file:
            for partition, start in enumerate(starts):
                file.begin()
                records = 0
                for block in _encoded(items[start : start + chunk], dumps):
                    file.block(encode_bytes_record(b"", block))
                    records += 1
                file.end(partition, records)
        name = os.path.basename(path)
        self.items[index, number] = [Elements(name, partition, start) for partition, start in enumerate(starts)]
        self.item_bytes[index] = self.item_bytes.get(index, 0) + file.size

    def _pickler_of(self, read: Objects) -> Callable[[Any], bytes]:
        if read.is_plain_row:
            from mrcore.engine.value_pickles import dumps

            return dumps
        from mrcore.engine.udf.pickling import dump_item

        return lambda value: dump_item(value, self._named)


def has_user_objects(graph: StageGraph) -> bool:
    """Whether tasks get functions of the user's, or elements that may be of the user's classes."""
    reads = [source.read for stage in graph.stages for source in stage.sources]
    has_items = any(isinstance(read, Objects) and not read.is_plain_row for read in reads)
    has_cached_objects = any(isinstance(read, Stored) and not read.columns for read in reads)
    return has_items or has_cached_objects or graph.calls_user


def _encoded(items: tuple[Any, ...], dumps: Callable[[Any], bytes]) -> Iterator[bytes]:
    """Yields the encoded items, in pieces of about a block. ``dumps`` pickles what has no native encoding."""
    from mrcore.kernels.python.codec import encode_values
    from mrcore.storage.intermediate.runfile import BLOCK_SIZE

    pending: list[bytes] = []
    size = 0
    for item in items:
        encoded = encode_values([item], dumps)
        pending.append(encoded)
        size += len(encoded)
        if size >= BLOCK_SIZE:
            yield b"".join(pending)
            pending.clear()
            size = 0
    if pending:
        yield b"".join(pending)
