"""API response types that describe the cluster; see :mod:`mrcore.service.messages`.

``GET cluster`` returns a :class:`Cluster`, and ``GET cluster/workers`` a :class:`WorkerList`. If the coordinator does
not respond, both return the problem ``cluster_unreachable`` (502).
"""

from __future__ import annotations

from msgspec import Struct


class RootDisk(Struct, frozen=True):
    """The disk of an allowed root, or of the service's state. Its sizes are null if it cannot be read."""

    path: str
    total_bytes: int | None
    free_bytes: int | None


class Machine(Struct, frozen=True, kw_only=True):
    """The machine of the service.

    Attributes:
        build: the versions of mrcore and Python, and the CPU architecture.
        load: the one-minute load average.
        memory_bytes: the memory budget for all jobs, set by ``--memory``.
        memory_reserved_bytes: the part of the budget that running jobs have reserved.
        memory_free_bytes: the memory currently available on the system.
        running: the number of running jobs, at most ``running_max``.
        queued: the number of queued jobs.
    """

    host: str
    build: str
    cores: int
    load: float
    memory_bytes: int
    memory_reserved_bytes: int
    memory_free_bytes: int
    running: int
    running_max: int
    queued: int
    disks: list[RootDisk]


class ClusterWorker(Struct, frozen=True, kw_only=True):
    """A worker.

    Attributes:
        state: ``live``, ``avoided``, ``draining``, ``suspended``, ``absent``, ``lost`` or ``evicted``.
        busy: the number of slots in use.
        disk_used_bytes: the size of its files, or null if not reported.
        disk_free_bytes: space left for its files.
        addresses: the addresses of its data port.
        clock_ahead_ms: how far its clock is ahead of the coordinator's.
        evidence: why it was evicted.
    """

    name: str
    host: str
    state: str
    slots: int
    busy: int
    memory_bytes: int
    build: str
    disk_used_bytes: int | None = None
    disk_free_bytes: int | None = None
    addresses: list[str] = []
    clock_ahead_ms: int | None = None
    evidence: str | None = None


class ClusterHost(Struct, frozen=True, kw_only=True):
    """Totals of the connected workers of one host. ``disk_free_bytes`` is the minimum among them."""

    name: str
    workers: int
    slots: int
    busy: int
    memory_bytes: int
    disk_used_bytes: int | None
    disk_free_bytes: int | None
    builds: list[str]


class ClusterJob(Struct, frozen=True, kw_only=True):
    """A job on the coordinator, submitted by this service or by another driver.

    Attributes:
        name: the name to pass to ``mrcore cluster cancel``.
        driver: ``here``, ``away`` or ``detached``.
        running: the number of running attempts.
        waits: why no worker can run its tasks, or empty if a worker can.
    """

    name: str
    driver: str
    tasks: int
    done: int
    running: int
    waits: str = ""


class ClusterCoordinator(Struct, frozen=True):
    """A coordinator replica. ``behind`` is the number of log entries that it lacks, or null if it is unreachable."""

    address: str
    leads: bool
    behind: int | None


class ClusterLog(Struct, frozen=True):
    """The log of several coordinators, with ``final`` committed entries. Raft has a ``term``, and PBFT a ``view``."""

    final: int
    term: int | None = None
    view: int | None = None


class ClusterMember(Struct, frozen=True):
    """A process in the membership list: ``alive``, ``suspect`` or ``dead``, ``since`` this time."""

    name: str
    host: str
    status: str
    since: str
    in_ring: bool


class RingSeat(Struct, frozen=True):
    """A host in the ring.

    Attributes:
        place: its position on the ring, as 16 hexadecimal digits.
        share: the fraction of all keys that it owns, from 0 to 1.
        predecessor: empty if the host has not responded.
    """

    place: str
    host: str
    predecessor: str
    successors: list[str]
    share: float = 0.0


class Ring(Struct, frozen=True):
    """The Chord ring, empty while fewer than ``hosts_min`` hosts have workers. ``fault`` describes any problem."""

    hosts: int
    hosts_min: int
    seats: list[RingSeat]
    fault: str = ""


class Holding(Struct, frozen=True):
    """The parts of a dataset that one host stores."""

    host: str
    parts: int
    bytes: int


class ClusterDataset(Struct, frozen=True):
    """Files on the workers, which jobs name as ``cluster:NAME``.

    Attributes:
        replicas: the target number of copies of each part.
        least: the lowest number of copies of any part.
        holders: null for all but the 50 newest datasets.
    """

    name: str
    written: str
    parts: int
    bytes: int
    replicas: int
    least: int
    holders: list[Holding] | None = None


class Cluster(Struct, kw_only=True):
    """The cluster that runs the jobs. Without a ``coordinator``, jobs run on ``machine`` and the rest is empty.

    Attributes:
        coordinator: the value of ``--coordinator``.
        at: when the coordinator responded. ``members``, ``ring`` and ``datasets`` may be some seconds older.
        jobs: empty unless the caller is an admin, because they include jobs from outside the service.
        coordinators: empty if there is only one, in which case ``log`` is null.
        missing: why there is no data for ``members``, ``ring`` or ``datasets``, keyed by field name.
    """

    at: str
    machine: Machine
    coordinator: str | None = None
    hosts: list[ClusterHost] = []
    jobs: list[ClusterJob] = []
    coordinators: list[ClusterCoordinator] = []
    log: ClusterLog | None = None
    members: list[ClusterMember] = []
    ring: Ring | None = None
    datasets: list[ClusterDataset] = []
    missing: dict[str, str] = {}


class WorkerList(Struct):
    """All workers known to the coordinator; none without a coordinator."""

    at: str
    workers: list[ClusterWorker]
