"""Breaks parts of a cluster at random, and mends them again after a while.

At a time, one thing is broken on each machine, and then nothing for a while: who starts a job gives up when there is no
coordinator for half a minute. The seed decides what and when; what it meets is a matter of luck.
"""

from __future__ import annotations

import collections
import itertools
import os
import random
import time
from collections.abc import Callable

from lab_cluster import COUNT_WORDS, SHUFFLE_TWICE, LabCluster
from lab_machine import Machine

_PAUSE_S = 0.2, 3.0  # between two of them
_AWAY_S = 0.5, 3.0, 14.0  # a moment, less than the lease, and more
_WHOLE_S = 8.0  # longer than between two tries to connect


class Havoc:
    """See the module.

    Args:
        cluster: that suffers.
        seed: of all decisions.

    Attributes:
        counts: of what was broken, by kind.
    """

    def __init__(self, cluster: LabCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = random.Random(seed)
        self._mends: dict[Machine, tuple[float, Callable[[], object]]] = {}
        self._whole: dict[Machine, float] = {}  # until when nothing may break there
        self._next = 0.0
        self.counts: collections.Counter[str] = collections.Counter()

    def look(self, now: float) -> None:
        """Mends and breaks what is due."""
        for machine, (due, mend) in list(self._mends.items()):
            if now >= due:
                del self._mends[machine]
                self._whole[machine] = now + _WHOLE_S
                mend()
        if now >= self._next:
            self._next = now + self._random.uniform(*_PAUSE_S)
            machine = self._random.choice(self._cluster.services)
            if machine not in self._mends and now >= self._whole.get(machine, 0):
                self._mends[machine] = now + self._random.choice(_AWAY_S), self._break(machine)

    def mend(self) -> None:
        """Mends all."""
        for _, mend in self._mends.values():
            mend()
        self._mends.clear()

    def _break(self, machine: Machine) -> Callable[[], object]:
        """Breaks something, and returns what mends it."""
        cluster = self._cluster
        if machine not in cluster.workers:
            kind = self._random.choice(cluster.fates)
            self.counts[f"coordinators {kind}"] += 1
            return cluster.strike(machine, kind)
        kind = self._random.choice(("tasks", "workers", "hosts", "links", "connections"))
        self.counts[kind] += 1
        match kind:
            case "tasks":
                found = [pid for pid, command in machine.room.processes().items() if "executors.worker" in command]
                machine.run("sh", "-c", f"kill -9 {' '.join(map(str, found))} 2>&- || :")
            case "workers":
                machine.kill_all()
                return lambda: cluster.start_worker(machine)
            case "hosts":
                machine.die()
                return lambda: self._boot(machine)
            case "links":
                machine.unplug()
                return machine.plug_in
            case "connections":
                machine.reset_connections("dst", cluster.centre.address)
        return lambda: None

    def _boot(self, machine: Machine) -> None:
        machine.boot()
        self._cluster.start_worker(machine)


def run_jobs(cluster: LabCluster, seconds: float) -> str:
    """Runs jobs while all breaks for so long, and checks each; returns what happened, in words."""
    seed = int(os.environ.get("MRCORE_HAVOC_SEED") or random.randrange(1_000_000))
    print(f"again with MRCORE_HAVOC_SEED={seed}")
    havoc = Havoc(cluster, seed)
    end = time.monotonic() + seconds
    jobs = 0
    for words in itertools.cycle([COUNT_WORDS, SHUFFLE_TWICE]):
        job = cluster.start(*words, "--max-attempts", "100")
        while job.process.poll() is None:
            if (now := time.monotonic()) < end:
                havoc.look(now)
            else:
                havoc.mend()
            time.sleep(0.01)
        cluster.check(job)
        jobs += 1
        if time.monotonic() > end:
            break
    havoc.mend()
    broken = ", ".join(f"{count} {kind}" for kind, count in sorted(havoc.counts.items()))
    return f"{jobs} jobs, each with the right bytes, while these died or broke: {broken}"
