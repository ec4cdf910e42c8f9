"""Tracks which workers store files of which jobs, and derives the access keys for fetching those files.

Workers report their files in heartbeats, and list them all again after each registration. The dispatcher needs the keys
when it starts an attempt, and the workers when a job ends and its files must be removed. For jobs with replicated
outputs, the locations of individual files are tracked too.
"""

from __future__ import annotations

import hashlib
import hmac

from mrcore.wire.cluster_fields import JobKey

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


class Holdings:
    """The workers that store each job's files, and each job's access key.

    Args:
        secret: the secret from which keys are derived; empty if all workers share a disk and need no keys.
    """

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self._holders: dict[str, dict[str, None]] = {}  # job -> workers
        self._keys: dict[str, JobKey] = {}
        self._files: dict[str, dict[str, list[str]]] = {}  # job -> file name -> workers

    def keys(self, jobs: Iterable[str]) -> tuple[JobKey, ...]:
        """Returns the access key of each distinct job, or an empty tuple if keys are not used."""
        return tuple([self._key(job) for job in dict.fromkeys(jobs)]) if self._secret else ()

    def add(self, worker: str, files: Iterable[str]) -> list[str]:
        """Records that a worker stores these files. Returns the jobs that it had not reported any file of before."""
        jobs = dict.fromkeys([name.partition(".")[0] for name in files])
        new_jobs = [job for job in jobs if worker not in self._holders.get(job, ())]
        for job in new_jobs:
            self._holders.setdefault(job, {})[worker] = None
        return new_jobs

    def note_copies(self, worker: str, files: Iterable[str]) -> None:
        """Records that a worker stores these files of replicated outputs."""
        for name in files:
            workers = self._files.setdefault(name.partition(".")[0], {}).setdefault(name, [])
            if worker not in workers:
                workers.append(worker)

    def copies(self, name: str, holder: str) -> list[str]:
        """Returns the workers other than ``holder`` that have a replica of the output ``name``."""
        workers = self._files.get(name.partition(".")[0], {}).get(name, ())
        return [worker for worker in workers if worker != holder]

    def reset_worker(self, worker: str) -> None:
        """Drops all entries of a worker, which lists its files again after registering."""
        for holders in self._holders.values():
            holders.pop(worker, None)
        for files in self._files.values():
            for workers in files.values():
                if worker in workers:
                    workers.remove(worker)

    def end(self, job: str) -> list[str]:
        """Drops all entries of a job, and returns the workers that store files of it."""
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
