"""The scheduler considers a worker alive while it holds a lease, which the worker's heartbeats renew.

A worker has a name and a generation number. Each time it connects, it registers and gets a higher generation, and the
scheduler then ignores messages that carry the old generation. This fences off a worker that was presumed dead and comes
back.

A worker that reconnects before its lease expires may continue its running task attempts
(:mod:`mrcore.scheduler.resumption`). Otherwise those attempts are lost. The task outputs on a worker's disk belong to
its name, so they outlast a generation.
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
        Row("live", "heard", "live", "a heartbeat arrived, and renews the worker's lease"),
        Row("live", "excluded", "avoided", "its attempts keep failing, so it gets no further tasks for a while"),
        Row("live", "drained", "draining", "the worker is to shut down, and only finishes its running attempts"),
        Row("live", "silent", "lost", "no heartbeat arrived before the worker's lease expired"),
        Row("live", "ended", "absent", "its process exited or closed the connection; it may return with its disk"),
        Row("live", "link lost", "suspended", "its connection broke; its attempts may continue, but no more start"),
        Row("live", "registered", "replaced", "the worker reconnected before its absence was detected"),
        Row("avoided", "heard", "avoided", "a heartbeat arrived, and renews the worker's lease"),
        Row("avoided", "readmitted", "live", "the exclusion period is over, or no other worker is available"),
        Row("avoided", "drained", "draining", "the worker is to shut down, and only finishes its running attempts"),
        Row("avoided", "silent", "lost", "no heartbeat arrived before the worker's lease expired"),
        Row("avoided", "ended", "absent", "the worker's process exited or closed the connection"),
        Row("avoided", "link lost", "suspended", "the worker's connection broke"),
        Row("avoided", "registered", "replaced", "the worker reconnected before its absence was detected"),
        Row("draining", "heard", "draining", "a heartbeat arrived, and renews the worker's lease"),
        Row("draining", "silent", "lost", "no heartbeat arrived before the worker's lease expired"),
        Row("draining", "ended", "absent", "the worker exited, as requested or before its attempts finished"),
        Row("draining", "link lost", "suspended", "the worker's connection broke"),
        Row("draining", "registered", "replaced", "the worker restarted or reconnected"),
        Row("suspended", "heard", "suspended", "a stale heartbeat: the worker is told that its lease has expired"),
        Row("suspended", "silent", "lost", "the worker did not reconnect before its lease expired"),
        Row("suspended", "ended", "absent", "the worker's parent process reports that the worker has exited"),
        Row("suspended", "registered", "replaced", "the worker reconnected, and its attempts continue"),
        Row("absent", "heard", "absent", "a stale heartbeat: the worker is told that its lease has expired"),
        Row("absent", "silent", "lost", "its lease expired, so outputs that have no copy elsewhere are lost"),
        Row("absent", "registered", "replaced", "the worker returned, and its outputs are available again"),
        Row("lost", "heard", "lost", "a stale heartbeat: the worker is told that its lease has expired"),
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
