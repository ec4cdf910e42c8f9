"""Which workers hold files of which jobs, as their heartbeats say, and the keys with which others may fetch them.

The dispatcher asks for these when it starts an attempt, and when a job ends: then it tells the workers that hold files
of the job to remove them. A worker lists its files anew after each registration. Of jobs that want copies of their
outputs, it is also known who has which file.
"""

from __future__ import annotations

import hashlib
import hmac

from mrcore.wire.cluster_fields import JobKey

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


class Holdings:
    """Holders by job, and the keys of jobs.

    Args:
        secret: keys are made from it; empty: there are none, because all workers share a disk.
    """

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self._holders: dict[str, dict[str, None]] = {}  # by job, workers
        self._keys: dict[str, JobKey] = {}
        self._files: dict[str, dict[str, list[str]]] = {}  # by job and name, workers

    def keys(self, jobs: Iterable[str]) -> tuple[JobKey, ...]:
        """Returns the keys of jobs, each once."""
        return tuple([self._key(job) for job in dict.fromkeys(jobs)]) if self._secret else ()

    def add(self, worker: str, files: Iterable[str]) -> list[str]:
        """Notes files that a worker holds; returns the jobs of which it had named none before."""
        named = dict.fromkeys([name.partition(".")[0] for name in files])
        new = [job for job in named if worker not in self._holders.get(job, ())]
        for job in new:
            self._holders.setdefault(job, {})[worker] = None
        return new

    def note_copies(self, worker: str, files: Iterable[str]) -> None:
        """Notes who has files of which there may be copies."""
        for name in files:
            workers = self._files.setdefault(name.partition(".")[0], {}).setdefault(name, [])
            if worker not in workers:
                workers.append(worker)

    def copies(self, name: str, holder: str) -> list[str]:
        """Returns the workers that have a copy of an output, besides its holder."""
        workers = self._files.get(name.partition(".")[0], {}).get(name, ())
        return [worker for worker in workers if worker != holder]

    def begin_anew(self, worker: str) -> None:
        """Forgets what a worker holds, because it will say that again."""
        for holders in self._holders.values():
            holders.pop(worker, None)
        for files in self._files.values():
            for workers in files.values():
                if worker in workers:
                    workers.remove(worker)

    def end(self, job: str) -> list[str]:
        """Forgets a job; returns the workers that hold files of it."""
        self._keys.pop(job, None)
        self._files.pop(job, None)
        return list(self._holders.pop(job, ()))

    def _key(self, job: str) -> JobKey:
        if (key := self._keys.get(job)) is None:
            key = JobKey(job, key_of(self._secret, job))
            self._keys[job] = key
        return key


def key_of(secret: bytes, job: str) -> bytes:
    """Returns the 32 bytes that allow a worker to fetch outputs of a job."""
    return hmac.digest(secret, b"job" + job.encode(), hashlib.sha256)
