"""An attempt that a coordinator has started here, while files that it needs are on their way."""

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
    """Returns what :meth:`WaitingAttempt.missing` has for any of some attempts."""
    found: dict[tuple[str, int], dict[int, None]] = {}
    for waiting in attempts:
        for where, tasks in waiting.missing().items():
            found.setdefault(where, {}).update(dict.fromkeys(tasks))
    return found


class WaitingAttempt:
    """An attempt that was started, and whose files are not all here.

    Attributes:
        task: what the driver has sent.
        spec: exists once the context is here, because it refers to that.
        early_inputs: the outputs that were announced before the context came; None: it has come.
        blobs: how many blobs it waits for.
        outputs: by name, the outputs of earlier steps that it waits for.
        runs: by task, those of its own step that are here.
        coming: names of tasks whose outputs are being fetched.
    """

    def __init__(self, start: wire.StartAttempt) -> None:
        self.start = start
        self.task = decode_task(start.spec)
        self.spec: TaskSpec
        self.early_inputs: list[InputFile] | None = list(start.inputs)
        self.blobs = 1  # the context
        self.outputs: dict[bytes, Need] = {}
        self.runs: dict[str, InputFile] = {}
        self.coming: set[str] = set()

    def take_context(self, context: IndexedStepContext) -> list[InputFile]:
        """Finds out what the attempt needs; returns the outputs that were announced so far."""
        self.spec = decode_with_values(self.task.spec, context.values)
        self.outputs = {os.path.basename(need.name): need for need in needs_of(self.spec)}
        announced = self.early_inputs or []
        self.early_inputs = None
        return announced

    @property
    def is_ready(self) -> bool:
        """Whether all that it needs is here."""
        return not self.blobs and not self.outputs and len(self.runs) == self.task.run_count

    def missing(self) -> dict[tuple[str, int], list[int]]:
        """Returns the tasks whose outputs it waits for and has no place of, by step and stage."""
        found: dict[tuple[str, int], list[int]] = {}
        for name in self.outputs:
            output = parse_attempt(f"{name.decode()}.0")
            if output.task_name not in self.coming:
                found.setdefault((output.job, output.stage), []).append(output.task)
        if self.early_inputs is None and self.task.runs is not None:
            step, stage = self.task.runs
            names = [(number, task_name(step, stage, number)) for number in range(self.task.run_count)]
            found.setdefault((step, stage), []).extend(
                [number for number, name in names if name not in self.runs and name not in self.coming]
            )
        return {where: tasks for where, tasks in found.items() if tasks}

    def portion_of(self, output: AttemptId) -> Portion | None:
        """Returns what it reads of an output; None: it does not read the output."""
        if self.early_inputs is None and self.task.runs == (output.job, output.stage):
            partition = self.spec.partition
        elif (need := self.outputs.get(output.task_name.encode())) is not None:
            partition = need.partition
        else:
            return None
        # The digests of verified outputs cover whole partitions.
        keys = None if self.start.has_digests else self.spec.keys
        return partition, keys.bounds if keys is not None and partition == keys.partition else None
