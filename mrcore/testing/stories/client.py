"""The client of a simulated cluster: submits jobs until the coordinator knows them, cancels some, and ends the others.

A coordinator that crashed may have forgotten what it had not yet made durable, so the client submits again when another
one has started. A job that others read is held until all of these have ended: then the client no longer holds it, if it
wants its outputs, and cancels it otherwise.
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
        clock: of the world.
        node: of the coordinator.
        jobs: by name.
    """

    def __init__(self, clock: Clock, node: CoordinatorNode, jobs: dict[str, JobPlan]) -> None:
        self._clock = clock
        self._node = node
        self._jobs = jobs
        self._wanted: dict[str, JobOptions] = {}  # jobs that were submitted, with the options of the last time
        self._unwanted: dict[str, None] = {}  # jobs that were cancelled
        self._released: dict[str, None] = {}  # jobs that are no longer held
        node.when_started = self._repeat
        node.when_ended = self._release_soon

    def schedule(self) -> None:
        """Plans all that the client does."""
        for job in self._jobs.values():
            self._clock.at(job.submit_ns, self._submit, job.name)
            for again_ns, options in job.again:
                self._clock.at(again_ns, self._submit, job.name, options)
            if job.cancel_ns:
                self._clock.at(job.cancel_ns, self._cancel, job.name)

    def _submit(self, job: str, options: JobOptions | None = None) -> None:
        """Submits a job, perhaps with other options than the last time; one that reads others comes after them."""
        known = self._wanted.get(job)
        plan = self._jobs[job]
        node = self._node
        if known is None and not self._knows(plan.reads):
            self._clock.after(S, self._submit, job, options)
            return
        said = options or known or plan.options
        said = msgspec.structs.replace(said, hold=said.hold and job not in self._released)
        self._wanted[job] = said
        node.count("submit" if known is None else "submit_again" if said == known else "submit_changed")
        node.ask(lambda it: it.submit(job, plan.stages, said, b"%d" % plan.tasks[0][0].seed, node.now_ns))

    def _knows(self, jobs: Iterable[str]) -> bool:
        """Whether the coordinator knows these jobs, or has refused them."""
        coordinator = self._node.coordinator
        return coordinator is not None and all(
            job in coordinator.scheduler.ledger.jobs or self._node.outcome(job) for job in jobs
        )

    def _cancel(self, job: str) -> None:
        node = self._node
        if job not in self._wanted:  # it waits for those that it reads
            self._clock.after(S, self._cancel, job)
            return
        self._unwanted[job] = None
        node.count("cancel")
        node.ask(lambda it: it.cancel(job, node.now_ns))

    def _release_soon(self) -> None:
        """Ends held jobs when the coordinator has said all that it is about to say."""
        self._clock.after(0, self._release)

    def _release(self) -> None:
        """Ends held jobs that nobody will read any more."""
        outcome = self._node.outcome
        for job, options in list(self._wanted.items()):
            readers = [other.name for other in self._jobs.values() if job in other.reads]
            if options.hold and not outcome(job) and job not in self._unwanted and all(map(outcome, readers)):
                self._node.count("release")
                if self._jobs[job].is_fetched:
                    self._released[job] = None
                    self._submit(job)
                else:
                    self._cancel(job)

    def _repeat(self) -> None:
        """Tells a coordinator that has just started what it does not know."""
        coordinator = self._node.coordinator
        assert coordinator is not None
        jobs = coordinator.scheduler.ledger.jobs
        for job in self._wanted:
            if job not in jobs or (jobs[job].options.hold and job in self._released):
                self._clock.after(0, self._submit, job)
        for job in self._unwanted:
            self._clock.after(1, self._cancel, job)
        self._clock.after(2, self._release)
