"""The client's hand that fetches final outputs from the workers which hold them, and says when each is published."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING

from mrcore.base.ids import LossReason
from mrcore.executors.coordinator.holdings import key_of
from mrcore.testing.stories.context import COORDINATOR, SECRET
from mrcore.testing.stories.fetching import Fetch
from mrcore.testing.stories.outputs import FINAL, published_name

if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.testing.stories.context import ClusterContext
    from mrcore.testing.stories.coordinator_node import CoordinatorNode
    from mrcore.testing.stories.scenario import JobPlan

S = 1_000_000_000


class Collector:
    """Fetches the final outputs of all jobs whose client wants them.

    Args:
        context: of the cluster.
        node: of the coordinator, on whose machine the client is.
        jobs: by name.
    """

    def __init__(self, context: ClusterContext, node: CoordinatorNode, jobs: dict[str, JobPlan]) -> None:
        self._context = context
        self._node = node
        self._jobs = jobs
        self._wanted: dict[str, object] = {}  # by task: what the last word about its output has begun
        node.when_held = self.collect

    def collect(self, attempt: AttemptId) -> None:
        """Begins to fetch an output; a coordinator that has just started says it again."""
        if self._jobs[attempt.job].is_fetched:
            begun = object()
            self._wanted[attempt.task_name] = begun
            self._context.world.clock.after(0, self._go_on, attempt, begun, None)

    def _go_on(self, attempt: AttemptId, begun: object, fetch: Fetch | None) -> None:
        node = self._node
        outputs = self._context.outputs
        clock = self._context.world.clock
        coordinator = node.coordinator
        if coordinator is None or self._wanted[attempt.task_name] is not begun or node.outcome(attempt.job):
            return
        if outputs.published(attempt.job, attempt.stage, attempt.task) is not None:  # as it was before a crash, perhaps
            if outputs.sync_final():
                node.ask(lambda it: it.published(attempt, node.now_ns))
            else:
                clock.after(S, self._go_on, attempt, begun, fetch)
            return
        if coordinator.scheduler.output(attempt) is None:  # lost, perhaps when nobody had to read it
            node.ask(lambda it: it.report_lost(attempt, LossReason.MISSING, node.now_ns))
            return
        file = coordinator.output(attempt)
        if file is None:  # its holder has not come back yet
            clock.after(S, self._go_on, attempt, begun, fetch)
            return
        if fetch is None:
            key = key_of(SECRET, attempt.job)
            fetch = Fetch(outputs, self._context.world.coverage, COORDINATOR, key, file)
        elif file != fetch.file:
            fetch.move(file)
        self._take(attempt, fetch)
        clock.after(max(0, fetch.next_ns - clock.now_ns), self._go_on, attempt, begun, fetch)

    def _take(self, attempt: AttemptId, fetch: Fetch) -> None:
        """Takes a piece. The whole output gets its final name at once; what is wrong is reported."""
        node = self._node
        outputs = self._context.outputs
        found = fetch.step(self._context.world.clock.now_ns)
        if isinstance(found, LossReason):
            node.count("missed")
            node.ask(lambda it: it.report_lost(attempt, found, node.now_ns))
        elif found is not None:
            node.count("collected")
            with contextlib.suppress(OSError):  # then the next round does it again
                outputs.write(FINAL, str(attempt), found)
                outputs.publish(str(attempt), published_name(attempt.job, attempt.stage, attempt.task))
