"""The part of the simulated client that fetches final outputs from workers and reports them as published."""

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
        context: the state that the cluster's nodes share.
        node: the coordinator's node, on whose machine the client runs.
        jobs: the job plans, by name.
    """

    def __init__(self, context: ClusterContext, node: CoordinatorNode, jobs: dict[str, JobPlan]) -> None:
        self._context = context
        self._node = node
        self._jobs = jobs
        # By task: identifies the latest collect() call, so that older ones stop.
        self._latest_tokens: dict[str, object] = {}
        node.when_held = self.collect

    def collect(self, attempt: AttemptId) -> None:
        """Starts fetching a final output, superseding any earlier request, as after a coordinator restart."""
        if self._jobs[attempt.job].is_fetched:
            token = object()
            self._latest_tokens[attempt.task_name] = token
            self._context.world.clock.after(0, self._continue_collecting, attempt, token, None)

    def _continue_collecting(self, attempt: AttemptId, token: object, fetch: Fetch | None) -> None:
        """Runs one step of collecting an output, and reschedules itself until it is published, lost or superseded."""
        node = self._node
        outputs = self._context.outputs
        clock = self._context.world.clock
        coordinator = node.coordinator
        if coordinator is None or self._latest_tokens[attempt.task_name] is not token or node.outcome(attempt.job):
            return
        if outputs.published(attempt.job, attempt.stage, attempt.task) is not None:  # possibly published before a crash
            if outputs.sync_final():
                node.ask(lambda current: current.published(attempt, node.now_ns))
            else:
                clock.after(S, self._continue_collecting, attempt, token, fetch)
            return
        if coordinator.scheduler.output(attempt) is None:  # lost, possibly while no task needed it
            node.ask(lambda current: current.report_lost(attempt, LossReason.MISSING, node.now_ns))
            return
        file = coordinator.output(attempt)
        if file is None:  # its worker has not reconnected yet
            clock.after(S, self._continue_collecting, attempt, token, fetch)
            return
        if fetch is None:
            key = key_of(SECRET, attempt.job)
            fetch = Fetch(outputs, self._context.world.coverage, COORDINATOR, key, file)
        elif file != fetch.file:
            fetch.move(file)
        self._fetch_piece(attempt, fetch)
        clock.after(max(0, fetch.next_ns - clock.now_ns), self._continue_collecting, attempt, token, fetch)

    def _fetch_piece(self, attempt: AttemptId, fetch: Fetch) -> None:
        """Fetches the next piece of an output, then publishes the output if it is complete or reports a failure."""
        node = self._node
        outputs = self._context.outputs
        result = fetch.step(self._context.world.clock.now_ns)
        if isinstance(result, LossReason):
            node.count("missed")
            node.ask(lambda coordinator: coordinator.report_lost(attempt, result, node.now_ns))
        elif result is not None:
            node.count("collected")
            with contextlib.suppress(OSError):  # the next step retries
                outputs.write(FINAL, str(attempt), result)
                outputs.publish(str(attempt), published_name(attempt.job, attempt.stage, attempt.task))
