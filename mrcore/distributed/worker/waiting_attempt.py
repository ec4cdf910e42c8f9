"""The state of an attempt that the coordinator has started on this worker, while its inputs are being fetched."""

from __future__ import annotations

import os

from mrcore.base.ids import parse_attempt, task_name
from mrcore.distributed.sent_tasks import decode_task
from mrcore.distributed.shared_values import decode_with_values
from mrcore.engine.needs import needs_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.base.ids import AttemptId
    from mrcore.distributed.worker.step_contexts import IndexedStepContext
    from mrcore.engine.needs import Need
    from mrcore.engine.spec import TaskSpec
    from mrcore.transfer.fetch_events import Portion
    from mrcore.wire import cluster_messages as wire
    from mrcore.wire.cluster_fields import InputFile


def missing_in(attempts: Iterable[WaitingAttempt]) -> dict[tuple[str, int], dict[int, None]]:
    """Returns the tasks whose outputs any of the attempts still has to locate, by step and stage."""
    missing: dict[tuple[str, int], dict[int, None]] = {}
    for waiting in attempts:
        for stage, tasks in waiting.missing().items():
            missing.setdefault(stage, {}).update(dict.fromkeys(tasks))
    return missing


class WaitingAttempt:
    """An attempt that is waiting for its input files.

    Attributes:
        task: the task as the driver sent it.
        spec: the decoded spec. It is set once the context has arrived, because it refers to the context's values.
        early_inputs: the outputs announced before the context arrived, or None after that.
        blobs: the number of blobs that the attempt is waiting for.
        outputs: the outputs of earlier steps that it is waiting for, by name.
        runs: the map outputs to merge that have arrived, by task name.
        in_flight: the names of the tasks whose outputs are being fetched.
    """

    def __init__(self, start: wire.StartAttempt) -> None:
        self.start = start
        self.task = decode_task(start.spec)
        self.spec: TaskSpec
        self.early_inputs: list[InputFile] | None = list(start.inputs)
        self.blobs = 1  # the context
        self.outputs: dict[bytes, Need] = {}
        self.runs: dict[str, InputFile] = {}
        self.in_flight: set[str] = set()

    def take_context(self, context: IndexedStepContext) -> list[InputFile]:
        """Decodes the spec and determines the needed inputs. Returns the outputs that were announced so far."""
        self.spec = decode_with_values(self.task.spec, context.values)
        self.outputs = {os.path.basename(need.name): need for need in needs_of(self.spec)}
        announced = self.early_inputs or []
        self.early_inputs = None
        return announced

    @property
    def is_ready(self) -> bool:
        """Whether all inputs have arrived."""
        return not self.blobs and not self.outputs and len(self.runs) == self.task.run_count

    def missing(self) -> dict[tuple[str, int], list[int]]:
        """Returns the tasks whose outputs are needed but not being fetched, by step and stage."""
        missing: dict[tuple[str, int], list[int]] = {}
        for name in self.outputs:
            output = parse_attempt(f"{name.decode()}.0")
            if output.task_name not in self.in_flight:
                missing.setdefault((output.job, output.stage), []).append(output.task)
        if self.early_inputs is None and self.task.runs is not None:
            step, stage = self.task.runs
            names = [(number, task_name(step, stage, number)) for number in range(self.task.run_count)]
            missing.setdefault((step, stage), []).extend(
                [number for number, name in names if name not in self.runs and name not in self.in_flight]
            )
        return {stage_key: tasks for stage_key, tasks in missing.items() if tasks}

    def portion_of(self, output: AttemptId) -> Portion | None:
        """Returns the partition and key range that the attempt reads of an output, or None if it reads none."""
        if self.early_inputs is None and self.task.runs == (output.job, output.stage):
            partition = self.spec.partition
        elif (need := self.outputs.get(output.task_name.encode())) is not None:
            partition = need.partition
        else:
            return None
        # The digests of verified outputs cover whole partitions.
        keys = None if self.start.has_digests else self.spec.keys
        return partition, keys.bounds if keys is not None and partition == keys.partition else None
