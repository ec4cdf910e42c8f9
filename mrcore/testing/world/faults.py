"""Fault profiles: the rates at which simulated clocks, networks and disks fail.

A rate is the probability of a fault per operation. An interval is the mean time between faults, and 0 means never. The
defaults are high enough that every kind occurs within a few seeds. :meth:`Faults.swarm` disables random kinds for each
seed, because a simulation in which everything fails at once never gets far enough to reach the rarer faults (swarm
testing: Groce and others, ISSTA 2012).
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    import random

_MS = 1_000_000
_S = 1_000 * _MS


@dataclasses.dataclass(frozen=True, slots=True)
class ClockFaults:
    """The errors of a node's clock."""

    offset_ns_max: int = 2 * _S
    """The maximum initial offset, in either direction."""
    drift_ppm_max: int = 500
    """The maximum drift in microseconds per second. Real quartz clocks stay within 100."""
    jump_interval_ns: int = 60 * _S
    jump_ns_max: int = 30 * _S
    """The maximum size of a jump, forward or backward."""


@dataclasses.dataclass(frozen=True, slots=True)
class NetworkFaults:
    """The faults of connections. Rates are per delivery, except that ``refuse`` is per connection attempt."""

    delay_ns_min: int = 50_000
    delay_ns_max: int = 500_000
    """The range of normal latency, which is not a fault."""
    refuse: float = 0.02
    """The connection attempt is refused."""
    cut: float = 0.2
    """Only a random prefix of the bytes is delivered now."""
    slow: float = 0.05
    """The bytes take up to ``slow_ns_max``."""
    slow_ns_max: int = 200 * _MS
    clog: float = 0.01
    """Nothing moves in this direction for up to ``clog_ns_max``."""
    clog_ns_max: int = 5 * _S
    break_lost: float = 0.002
    """The connection breaks, and the bytes in flight are lost."""
    break_delivered: float = 0.002
    """The connection breaks after this direction's bytes have arrived, which the sender cannot know."""
    half_open: float = 0.002
    """The connection breaks and loses the bytes in flight; one side notices up to ``silence_ns_max`` later."""
    late: float = 0.002
    """The sender learns of a break now; its bytes, then the break, reach the receiver up to ``late_ns_max`` later."""
    silence_ns_max: int = 60 * _S
    late_ns_max: int = 10 * _S
    partition_interval_ns: int = 60 * _S
    partition_ns_max: int = 20 * _S
    """The maximum duration of a partition."""


@dataclasses.dataclass(frozen=True, slots=True)
class DiskFaults:
    """The faults of a disk."""

    full: float = 0.001
    """A write runs out of space after writing a prefix of its data."""
    sync_fails: float = 0.001
    """A sync fails, and its data may be lost although reads still return it."""
    flip: float = 0.0005
    """A read finds a flipped bit in the stored data."""


Profile = TypeVar("Profile", ClockFaults, NetworkFaults, DiskFaults)

SWITCHES: dict[type, tuple[str, ...]] = {
    ClockFaults: ("offset_ns_max", "drift_ppm_max", "jump_interval_ns"),
    NetworkFaults: (
        "refuse",
        "cut",
        "slow",
        "clog",
        "break_lost",
        "break_delivered",
        "half_open",
        "late",
        "partition_interval_ns",
    ),
    DiskFaults: ("full", "sync_fails", "flip"),
}
"""The fields that disable a kind of fault when set to 0. The other fields set the severity."""


def calm(profile: Profile) -> Profile:
    """Returns a copy of a profile with all faults disabled."""
    return dataclasses.replace(profile, **dict.fromkeys(SWITCHES[type(profile)], 0))


def disable_random_faults(profile: Profile, rng: random.Random) -> Profile:
    """Returns a copy of a profile in which each kind of fault is disabled with probability 1/2."""
    disabled = [name for name in SWITCHES[type(profile)] if rng.random() < 0.5]
    return dataclasses.replace(profile, **dict.fromkeys(disabled, 0))


CALM_NETWORK = calm(NetworkFaults())
CALM_DISK = calm(DiskFaults())


@dataclasses.dataclass(frozen=True, slots=True)
class Faults:
    """The clock, network and disk faults of one simulation."""

    clock: ClockFaults = ClockFaults()
    network: NetworkFaults = NetworkFaults()
    disk: DiskFaults = DiskFaults()

    def swarm(self, rng: random.Random) -> Faults:
        """Returns a copy in which each kind of fault is disabled with probability 1/2 (swarm testing)."""
        return Faults(
            disable_random_faults(self.clock, rng),
            disable_random_faults(self.network, rng),
            disable_random_faults(self.disk, rng),
        )


CALM = Faults(calm(ClockFaults()), CALM_NETWORK, CALM_DISK)
"""The profile without any faults."""
