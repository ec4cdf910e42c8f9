"""Tracks the outputs that a worker holds, and which of them it has not yet reported to the coordinator."""

from __future__ import annotations

from mrcore.base.ids import job_of_step
from mrcore.wire.cluster_fields import FILES_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.members.locations import Locations
    from mrcore.wire.cluster_fields import HeldFile


class HeldOutputs:
    """An in-memory index of a worker's outputs, by job. It does no file I/O.

    Args:
        locations: publishes the outputs in the ring, or None if the worker is not in the gossip membership.
    """

    def __init__(self, locations: Locations | None = None) -> None:
        self._locations = locations
        self._by_job: dict[str, dict[str, HeldFile]] = {}
        self._unreported: list[HeldFile] = []

    def add(self, file: HeldFile) -> None:
        """Records a new output, and queues it for the next heartbeat."""
        self._by_job.setdefault(_job_of(file.name), {})[file.name] = file
        self._unreported.append(file)
        if self._locations is not None:
            self._locations.add(file)

    def drop(self, name: str) -> None:
        """Removes an output from the index, if it is there."""
        if self._locations is not None:
            self._locations.drop(name)
        job = _job_of(name)
        files = self._by_job.get(job, {})
        files.pop(name, None)
        if not files:
            self._by_job.pop(job, None)

    def forget(self, step: str) -> None:
        """Removes all outputs of a step from the index."""
        if self._locations is not None:
            self._locations.forget(step)
        job = job_of_step(step)
        prefix = f"{step}."
        remaining = {name: file for name, file in self._by_job.pop(job, {}).items() if not name.startswith(prefix)}
        if remaining:
            self._by_job[job] = remaining

    def has(self, job: str) -> bool:
        """Returns whether the worker holds any outputs of a job."""
        return job in self._by_job

    def __bool__(self) -> bool:
        return bool(self._by_job)

    def take_unreported(self, *, anew: bool) -> tuple[HeldFile, ...]:
        """Returns the next batch of outputs to report to the coordinator, and marks them as reported.

        Args:
            anew: start again with all outputs, because the worker has registered under a new generation.
        """
        if anew:
            self._unreported = [file for files in self._by_job.values() for file in files.values()]
        batch = self._unreported[:FILES_MAX]
        self._unreported = self._unreported[FILES_MAX:]
        return tuple(batch)


def _job_of(output: str) -> str:
    return job_of_step(output.partition(".")[0])
