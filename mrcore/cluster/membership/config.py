"""Membership settings. Times are in nanoseconds; the defaults suit up to 1,000 machines on a local network."""

from __future__ import annotations

import msgspec

_MS = 1_000_000


class MembershipConfig(msgspec.Struct, frozen=True):
    """The settings of the membership protocol, which should be equal on all members of a cluster."""

    period_ns: int = 600 * _MS
    """The interval between pings."""
    answer_ns: int = 150 * _MS
    """The timeout after which an unanswered ping counts as lost."""
    relays: tuple[int, ...] = (0, 1, 6)
    """For each ping attempt before a member is suspected, the number of other members that also ping it indirectly.

    Most failed pings are just lost packets, so the second attempt is kept cheap.
    """
    deaf_tries: int = 12
    """The maximum number of ping attempts, including those that do not count because no message at all arrived.

    The member is then suspected anyway, because there may be no other member left.
    """
    suspicion_ns: int = 850 * _MS
    """How long a suspect has to refute. It is then asked once more, and declared dead ``answer_ns`` later."""
    hearsay_ns: int = 1_200 * _MS
    """The suspicion timeout on members that only learned of the suspicion through gossip.

    They need to ask the suspect and decide only if they miss the outcome.
    """
    burst: int = 3
    """The number of members that an update is sent to immediately. After that it is piggybacked on pings."""
    burst_ns: int = 500 * _MS
    """The minimum average interval between bursts of updates."""
    pull_ns: int = 4_000 * _MS
    """How often a member asks another one for a page of its table."""
    forget_ns: int = 3_600_000 * _MS
    """How long a dead member stays in the table."""
    members_max: int = 4_096
    """The maximum size of the table. Further members are ignored, so that a peer cannot exhaust memory with names."""
