"""Simulated workers, which speak the real protocol and violate it as their fault plans specify.

A :class:`WorkerNode` holds a worker's name, plan and host across restarts; :mod:`worker_process` is one run of it.

Events are counted for coverage as ``worker.KIND``, for the kinds in :data:`KINDS`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mrcore.base.ids import FailureClass
from mrcore.testing.stories.worker_process import WorkerProcess

if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.testing.stories.context import ClusterContext
    from mrcore.testing.stories.scenario import WorkerPlan
    from mrcore.testing.world.host import Host

KINDS = (
    "start",
    "die_process",
    "die_machine",
    "power_cut",
    "stall",
    "slow",
    "false_progress",
    "zombie_attempt",
    "zombie_heartbeat",
    "zombie_finish",
    "lease_lost",
    "lease_over",
    "disconnected",
    "refused",
    "reported_dead",
    "reconnect",
    "resume",
    "say_again",
    "register_again",
    "register_late",
    "reregister",
    "hang",
    "forget",
    "bad_record",
    "disk_full",
    "disk_error",
    "cancelled",
    "cancelled_unknown",
    "false_loss",
    "drain",
    "goodbye",
    "fetch_missing",
    "fetch_corrupt",
    "fetch_unreachable",
    "held_keys",
    "forget_job",
    *(f"fail_{failure.value}" for failure in FailureClass),
)
"""The events that are counted for coverage, each as ``worker.KIND``."""


class WorkerNode:
    """A simulated worker, which starts a new process after each death.

    Args:
        context: the state that the cluster's nodes share.
        plan: the worker's resources and faults.
        host: the machine that the worker runs on.
        report_death: notifies the coordinator that a worker's process has ended, and which record it was reading.
    """

    def __init__(
        self, context: ClusterContext, plan: WorkerPlan, host: Host, report_death: Callable[[str, bytes], None]
    ) -> None:
        self.context = context
        self.plan = plan
        self.host = host
        self.rng = context.world.rng_of(plan.name)
        self.process: WorkerProcess | None = None
        self.start_count = 0
        self._report_death = report_death
        host.residents.append(self)

    def start(self) -> None:
        """Starts a process, if none runs and the host has power."""
        if self.process is None and self.host.is_up:
            self.start_count += 1
            self.process = WorkerProcess(self)

    def die(self, kind: str, pause_ns: int) -> None:
        """Ends the process, and starts another one after a pause."""
        process = self.process
        self.process = None
        world = self.context.world
        if process is not None:
            if kind == "die_process" and process.plan.is_child and not world.is_calm:
                process.count("reported_dead")
                self._report_death(self.plan.name, process.bad_record())
            process.terminate()
            process.count(kind)
            world.say(self.plan.name, kind)
            world.network.crash(self.plan.name, silent=kind in ("die_machine", "power_cut"))
            world.clock.after(pause_ns, self.start)
