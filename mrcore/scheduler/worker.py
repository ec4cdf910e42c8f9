"""The scheduler's view of a worker: a lease that heartbeats renew.

A worker has a name and a generation. Each time it connects, it registers and gets a new generation, after which
messages with the old generation are ignored. This fences off a worker that was presumed dead and comes back. A worker
that reconnects within its lease may continue its attempts (:mod:`mrcore.scheduler.resumption`); otherwise they are
lost. The outputs on its disk belong to the name, not to a generation.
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
"""States in which messages from the worker's generation are ignored."""

LIFE_SHIFT = 32
"""A generation has the coordinator's incarnation number above this many bits, which allows 2**32 registrations each."""


class Worker:
    """One generation of a worker.

    Attributes:
        name: the worker's name, which is stable across generations.
        generation: increases with each registration of any worker; 0 for a worker that is known from the journal but
            has not registered yet.
        resumed: the last generation that the worker knew of when it registered, or 0.
        host: the host that it runs on. Tasks prefer hosts that store their input.
        build: identifies its software, such as the versions of mrcore and Python.
        keeps_outputs: whether outputs are stored on its local disk, and are therefore lost with it.
        slots, memory_bytes, cpu_milli: its total capacity.
        free_slots, free_memory_bytes, free_cpu_milli: the capacity available to new attempts.
        attempts: the attempts that occupy a slot.
        expires_ns: when its lease expires.
        idle_ns: when it last ended a task whose inputs were complete, and either local or without a preferred host.
            Delay scheduling measures the wait from this time.
        state: the current state in ``TABLE``.
        failures: the task of each attempt that has failed since the last successful one.
        avoidances: how many times it has been avoided since it registered.
        avoided_until_ns: when an avoided worker gets tasks again.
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
