"""The client of a simulated cluster: submits, resubmits, cancels and releases jobs.

A crashed coordinator may lose requests that were not durable yet, so the client repeats them after each restart. A job
that other jobs read is held open until they have all ended. The client then releases it if it wants the job's outputs,
and cancels it otherwise.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.scheduler.spec import JobOptions
    from mrcore.testing.stories.coordinator_node import CoordinatorNode
    from mrcore.testing.stories.scenario import JobPlan
    from mrcore.testing.world.clock import Clock

S = 1_000_000_000


class Client:
    """Submits and cancels the jobs of a scenario.

    Args:
        clock: the simulation's clock.
        node: the coordinator's node.
        jobs: the job plans, by name.
    """

    def __init__(self, clock: Clock, node: CoordinatorNode, jobs: dict[str, JobPlan]) -> None:
        self._clock = clock
        self._node = node
        self._jobs = jobs
        self._submitted: dict[str, JobOptions] = {}  # the submitted jobs, with their latest options
        self._cancelled: dict[str, None] = {}  # jobs that were cancelled
        self._released: dict[str, None] = {}  # jobs that are no longer held
        node.when_started = self._resend_requests
        node.when_ended = self._release_soon

    def schedule(self) -> None:
        """Schedules all submissions and cancellations of the scenario."""
        for job in self._jobs.values():
            self._clock.at(job.submit_ns, self._submit, job.name)
            for again_ns, options in job.again:
                self._clock.at(again_ns, self._submit, job.name, options)
            if job.cancel_ns:
                self._clock.at(job.cancel_ns, self._cancel, job.name)

    def _submit(self, job: str, options: JobOptions | None = None) -> None:
        """Submits a job, optionally with new options. Its first submission waits for the jobs that it reads."""
        previous_options = self._submitted.get(job)
        plan = self._jobs[job]
        node = self._node
        if previous_options is None and not self._knows(plan.reads):
            self._clock.after(S, self._submit, job, options)
            return
        new_options = options or previous_options or plan.options
        new_options = msgspec.structs.replace(new_options, hold=new_options.hold and job not in self._released)
        self._submitted[job] = new_options
        if previous_options is None:
            node.count("submit")
        else:
            node.count("submit_again" if new_options == previous_options else "submit_changed")
        node.ask(
            lambda coordinator: coordinator.submit(
                job, plan.stages, new_options, b"%d" % plan.tasks[0][0].seed, node.now_ns
            )
        )

    def _knows(self, jobs: Iterable[str]) -> bool:
        """Returns whether the coordinator has admitted or rejected all of these jobs."""
        coordinator = self._node.coordinator
        return coordinator is not None and all(
            job in coordinator.scheduler.ledger.jobs or self._node.outcome(job) for job in jobs
        )

    def _cancel(self, job: str) -> None:
        node = self._node
        if job not in self._submitted:  # not submitted yet: it is waiting for the jobs that it reads
            self._clock.after(S, self._cancel, job)
            return
        self._cancelled[job] = None
        node.count("cancel")
        node.ask(lambda coordinator: coordinator.cancel(job, node.now_ns))

    def _release_soon(self) -> None:
        """Schedules the release of held jobs for after the coordinator's current actions."""
        self._clock.after(0, self._release)

    def _release(self) -> None:
        """Lets each job that was kept open for other jobs to read end, once those jobs have all ended.

        It is allowed to finish if the client wants its outputs, and cancelled otherwise.
        """
        outcome = self._node.outcome
        for job, options in list(self._submitted.items()):
            readers = [other.name for other in self._jobs.values() if job in other.reads]
            if options.hold and not outcome(job) and job not in self._cancelled and all(map(outcome, readers)):
                self._node.count("release")
                if self._jobs[job].is_fetched:
                    self._released[job] = None
                    self._submit(job)
                else:
                    self._cancel(job)

    def _resend_requests(self) -> None:
        """Resends the submissions, cancellations and releases that a restarted coordinator may have lost."""
        coordinator = self._node.coordinator
        assert coordinator is not None
        jobs = coordinator.scheduler.ledger.jobs
        for job in self._submitted:
            if job not in jobs or (jobs[job].options.hold and job in self._released):
                self._clock.after(0, self._submit, job)
        for job in self._cancelled:
            self._clock.after(1, self._cancel, job)
        self._clock.after(2, self._release)
