"""Writes the files that the tasks of non-fused stages read: task plans, and items passed in by the program."""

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

    from mrcore.engine.spec import Code, Library, ModuleVariable
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.engine.udf.pickling import ProgramPickler
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.stages.stage_steps import StageSteps

ITEM_TASKS = 16  # the maximum number of tasks for the in-memory items of one source


class PlanFiles:
    """The plan files and item files of one job.

    Everything is pickled in the constructor, so that a pickling error is raised before any task runs.

    Attributes:
        items: the segment of the item file that each task reads, by stage and source index.
        item_bytes: the total size of the item files, by stage.
        places: the paths from which workers import the user's modules; None if the job has no user objects.
        replaces_workers: whether the job has a ``teardown`` or user modules, whose state ends a worker.

    Raises:
        SerializationError: an object cannot be pickled; the error names it.
    """

    def __init__(self, steps: StageSteps) -> None:
        self._steps = steps
        self.replaces_workers = False
        self.items: dict[tuple[int, int], list[Elements]] = {}
        self.item_bytes: dict[int, int] = {}
        self.places: tuple[bytes, ...] | None = None
        self._pickler: ProgramPickler | None = None
        self._libraries: tuple[Library, ...] = ()
        self._variables: tuple[ModuleVariable, ...] = ()
        # Keyed by plan digest, because the iterations of a loop have equal plans. The plan is stored too, since its
        # digest is valid only while it is alive.
        self._written: dict[bytes, tuple[TaskPlan, Code]] = {}
        self._main_definitions: dict[str, Any] = {}  # the classes and functions of __main__ that elements use
        for index, stage in enumerate(steps.graph.stages):
            for number, source in enumerate(stage.sources):
                if isinstance(source.read, Objects):
                    self._write_items(index, number, source.read)
                elif isinstance(source.read, Stored):
                    self._main_definitions |= source.read.main_definitions()
        if has_user_objects(steps.graph):
            self._pickle_user_objects()
        steps.execution.control.meter.expect(expected_input_bytes(steps.sizing))

    def _pickle_user_objects(self) -> None:
        """Writes the plan files of all stages, and finds the modules and libraries that workers need for them."""
        from mrcore.engine.udf.pickling import ProgramPickler
        from mrcore.runtime.stages.stateful_functions import StateNotes

        graph = self._steps.graph
        plans: list[TaskPlan] = []
        for index, stage in enumerate(graph.stages):
            plans += stage.kind.task_plans(graph, index)
        # All stages are pickled together, so that they share the globals of the user's script.
        programs = [EncodedPlan(plan).user_objects for plan in plans]
        self._pickler = ProgramPickler(programs, self._main_definitions.values())
        self.replaces_workers = self._pickler.has_modules or any(plan.has_teardown for plan in plans)
        if self._pickler.has_modules:
            from mrcore.engine.udf.module_variables import digests_of_variables

            self._variables = digests_of_variables([value for program in programs for value in program])
        self._steps.state_notes = StateNotes(self._steps.sizing.slots)
        self._steps.main_names = self._pickler.main_names
        if self._steps.options.cluster is not None:
            from mrcore.engine.python.libraries import imported_libraries

            self._libraries = imported_libraries(self._pickler.files, sys.path, of_main=True)
        for plan in plans:
            self.places = self.code_of(plan).places

    def code_of(self, plan: TaskPlan) -> Code:
        """Returns the reference to a plan's file, writing the file unless an equal plan already has one."""
        digest = digest_of([plan])
        if digest not in self._written:
            path = self._steps.fresh_file(f"program-{len(self._written)}")
            code = msgspec.structs.replace(
                EncodedPlan(plan).write(path, self._pickler),
                name=os.path.basename(path),
                ceiling=self._steps.sizing.ceiling,
                memory=self._steps.options.task.memory or 0,
                libraries=self._libraries,
                variables=self._variables,
            )
            if self._steps.state_notes is not None:
                self._steps.state_notes.plans[code.name] = plan
            self._written[digest] = plan, code
        return self._written[digest][1]

    def _write_items(self, index: int, number: int, read: Objects) -> None:
        """Writes the in-memory items of source ``number`` of stage ``index`` to a run file, one partition per task."""
        from mrcore.kernels.shuffle.merge import encode_bytes_record
        from mrcore.storage.intermediate.runfile import RunWriter

        items = read.items
        dumps = self._pickler_of(read)
        path = self._steps.fresh_file(f"items-{len(self.items)}")
        items_per_task = max(1, -(-len(items) // ITEM_TASKS))
        starts = range(0, len(items), items_per_task)
        with RunWriter(path, max(1, len(starts)), kind="values", sync=False, disk=self._steps.execution.disk) as file:
            for partition, start in enumerate(starts):
                file.begin()
                records = 0
                for block in _encoded(items[start : start + items_per_task], dumps):
                    file.block(encode_bytes_record(b"", block))
                    records += 1
                file.end(partition, records)
        name = os.path.basename(path)
        self.items[index, number] = [Elements(name, partition, start) for partition, start in enumerate(starts)]
        self.item_bytes[index] = self.item_bytes.get(index, 0) + file.size

    def _pickler_of(self, read: Objects) -> Callable[[Any], bytes]:
        """Returns the function that pickles the items of ``read``, noting any ``__main__`` definitions they use."""
        if read.is_plain_row:
            from mrcore.engine.value_pickles import dumps

            return dumps
        from mrcore.engine.udf.pickling import dump_item

        return lambda value: dump_item(value, self._main_definitions)


def has_user_objects(graph: StageGraph) -> bool:
    """Whether tasks receive user functions, or elements that may be instances of the user's classes."""
    reads = [source.read for stage in graph.stages for source in stage.sources]
    has_items = any(isinstance(read, Objects) and not read.is_plain_row for read in reads)
    has_cached_objects = any(isinstance(read, Stored) and not read.columns for read in reads)
    return has_items or has_cached_objects or graph.calls_user


def _encoded(items: tuple[Any, ...], dumps: Callable[[Any], bytes]) -> Iterator[bytes]:
    """Yields the encoded items in chunks of about one block. ``dumps`` pickles values without a native encoding."""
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
