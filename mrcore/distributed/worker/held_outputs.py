"""Which outputs a worker holds for others, by the driver's job, and which of them its coordinator has not heard of."""

from __future__ import annotations

from mrcore.base.ids import job_of_step
from mrcore.wire.cluster_fields import FILES_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.members.locations import Locations
    from mrcore.wire.cluster_fields import HeldFile


class HeldOutputs:
    """See the module. It opens no file.

    Args:
        locations: tell other members the same; None: there are none to be told.
    """

    def __init__(self, locations: Locations | None = None) -> None:
        self._locations = locations
        self._by_job: dict[str, dict[str, HeldFile]] = {}
        self._untold: list[HeldFile] = []

    def add(self, file: HeldFile) -> None:
        """Adds an output that is there now."""
        self._by_job.setdefault(_job_of(file.name), {})[file.name] = file
        self._untold.append(file)
        if self._locations is not None:
            self._locations.add(file)

    def drop(self, name: str) -> None:
        """Notes that one is gone; if it was never there, this does nothing."""
        if self._locations is not None:
            self._locations.drop(name)
        job = _job_of(name)
        files = self._by_job.get(job, {})
        files.pop(name, None)
        if not files:
            self._by_job.pop(job, None)

    def forget(self, step: str) -> None:
        """Notes that all of a step are gone."""
        if self._locations is not None:
            self._locations.forget(step)
        job = job_of_step(step)
        start = f"{step}."
        left = {name: file for name, file in self._by_job.pop(job, {}).items() if not name.startswith(start)}
        if left:
            self._by_job[job] = left

    def has(self, job: str) -> bool:
        """Whether there are some of a driver's job."""
        return job in self._by_job

    def __bool__(self) -> bool:
        return bool(self._by_job)

    def untold(self, *, anew: bool) -> tuple[HeldFile, ...]:
        """Returns some that the coordinator does not know, and takes it that it will hear of them.

        Args:
            anew: it knows none, because a new generation of this worker begins.
        """
        if anew:
            self._untold = [file for files in self._by_job.values() for file in files.values()]
        some = self._untold[:FILES_MAX]
        self._untold = self._untold[FILES_MAX:]
        return tuple(some)


def _job_of(output: str) -> str:
    return job_of_step(output.partition(".")[0])
