"""A worker as the scheduler knows it: a lease that its heartbeats renew.

A worker has a name and a generation. Each connection has a generation of its own: a worker that connects anew registers
anew, and messages under the old generation no longer count. This keeps out a worker that was taken for dead and comes
back. If the worker comes back within its lease, it may go on with its attempts (:mod:`mrcore.scheduler.resumption`);
otherwise they are over. The outputs on its disk belong to the name, not to a generation.
"""

from __future__ import annotations

from mrcore.base.states import Row, Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.attempt import Attempt

TABLE = Table(
    "worker",
    "live",
    ("lost", "replaced"),
    [
        Row("live", "heard", "live", "a heartbeat: its lease is renewed"),
        Row("live", "excluded", "avoided", "its attempts keep failing: it temporarily gets no new ones"),
        Row("live", "drained", "draining", "it gets no new attempts, and finishes the running ones"),
        Row("live", "silent", "lost", "no heartbeat within the lease"),
        Row("live", "ended", "absent", "its process exited or closed the connection; it may return with its disk"),
        Row("live", "link lost", "suspended", "its connection broke: its attempts may continue; it gets no new ones"),
        Row("live", "registered", "replaced", "it reconnected before its absence was detected"),
        Row("avoided", "heard", "avoided", "its lease is renewed"),
        Row("avoided", "readmitted", "live", "the exclusion period is over, or no other worker is available"),
        Row("avoided", "drained", "draining", "it finishes its running attempts"),
        Row("avoided", "silent", "lost", "no heartbeat within the lease"),
        Row("avoided", "ended", "absent", "its process exited or closed the connection"),
        Row("avoided", "link lost", "suspended", "its connection broke"),
        Row("avoided", "registered", "replaced", "it reconnected before its absence was detected"),
        Row("draining", "heard", "draining", "its lease is renewed"),
        Row("draining", "silent", "lost", "no heartbeat within the lease"),
        Row("draining", "ended", "absent", "on request, or before its attempts finished"),
        Row("draining", "link lost", "suspended", "its connection broke"),
        Row("draining", "registered", "replaced", "it restarted, or has a new connection"),
        Row("suspended", "heard", "suspended", "a zombie: it is told that its lease has expired"),
        Row("suspended", "silent", "lost", "it did not reconnect within its lease"),
        Row("suspended", "ended", "absent", "its parent reports that its process has exited"),
        Row("suspended", "registered", "replaced", "it reconnected, and its attempts continue"),
        Row("absent", "heard", "absent", "a zombie: it is told that its lease has expired"),
        Row("absent", "silent", "lost", "it did not return within the lease: outputs without another copy are lost"),
        Row("absent", "registered", "replaced", "it returned, and its outputs are available again"),
        Row("lost", "heard", "lost", "a zombie: it is told that its lease has expired"),
    ],
)
LIVE, AVOIDED, DRAINING, SUSPENDED, ABSENT, LOST = map(
    TABLE.state, ("live", "avoided", "draining", "suspended", "absent", "lost")
)
HEARD, EXCLUDED, DRAINED, SILENT, ENDED, CUT_OFF, REGISTERED, READMITTED = map(
    TABLE.event, ("heard", "excluded", "drained", "silent", "ended", "link lost", "registered", "readmitted")
)
GONE = (SUSPENDED, ABSENT, LOST)
"""States in which nothing that is said under the worker's generation counts."""

LIFE_SHIFT = 32
"""Bits for the generations of one life: one coordinator can take 2**32 registrations."""


class Worker:
    """One generation of a worker.

    Attributes:
        name: the same in all generations.
        generation: rises with each registration of any worker; 0 for one that the journal names and that has not
            registered yet.
        resumed: the last generation that it had heard of when it registered; 0: none.
        host: where it runs; tasks prefer hosts that have their input.
        build: what it runs tasks with, such as versions of mrcore and Python.
        keeps_outputs: whether its outputs are on its own disk, and lost with it.
        slots, memory_bytes, cpu_milli: what its attempts may have together.
        free_slots, free_memory_bytes, free_cpu_milli: what new attempts may have.
        attempts: those that hold a slot.
        expires_ns: when its lease is over.
        idle_ns: when it last ended a task whose input was on its host, or on none, and was there.
        state: one of the table.
        failures: for each attempt that failed since one finished, its task.
        avoidances: how often it was avoided since it registered.
        avoided_until_ns: when it gets work again.
    """

    __slots__ = (
        "attempts", "avoidances", "avoided_until_ns", "build", "cpu_milli", "expires_ns", "failures", "free_cpu_milli",
        "free_memory_bytes", "free_slots", "generation", "host", "idle_ns", "keeps_outputs", "memory_bytes", "name",
        "resumed", "slots", "state",
    )  # fmt: skip

    def __init__(
        self,
        name: str,
        generation: int,
        host: str = "",
        slots: int = 0,
        memory_bytes: int = 0,
        cpu_milli: int = 0,
        keeps_outputs: bool = True,
        build: str = "",
        resumed: int = 0,
    ) -> None:
        self.name = name
        self.generation = generation
        self.host = host
        self.keeps_outputs = keeps_outputs
        self.free_slots = slots
        self.free_memory_bytes = memory_bytes
        self.free_cpu_milli = cpu_milli
        self.slots = slots
        self.memory_bytes = memory_bytes
        self.cpu_milli = cpu_milli
        self.build = build
        self.resumed = resumed
        self.attempts: dict[AttemptId, Attempt] = {}
        self.expires_ns = 0
        self.idle_ns = 0
        self.state = LIVE
        self.failures: list[tuple[str, int, int]] = []
        self.avoidances = 0
        self.avoided_until_ns = 0
