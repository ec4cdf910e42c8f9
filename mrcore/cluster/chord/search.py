"""Chord's iterative lookup: each hop gets closer to the key, and dead members are bypassed.

Stoica et al., "Chord: A Scalable Peer-to-Peer Lookup Protocol for Internet Applications", IEEE/ACM Transactions on
Networking 11(1), 2003, section IV. The searching node queries each member itself, so it can try the next best candidate
after a timeout.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable

from mrcore.cluster.chord.identifiers import SIZE, Member, between
from mrcore.cluster.chord.messages import Step

CHOICES = 8
"""The maximum number of next hops in a reply, in addition to the successors.

If half of all members are dead, the chance that all of these hops are dead is 1 in 256.
"""


class Routes:
    """A node's routing table of distant members. It only shortens lookups, so dead entries cause no wrong results.

    Attributes:
        fingers: maps an exponent i to the owner of the position 2**i after this node.
    """

    __slots__ = ("_me", "_places", "_ring", "fingers")

    def __init__(self, me: Member) -> None:
        self._me = me
        self.fingers: dict[int, Member] = {}
        self._ring: list[Member] = []
        self._places: list[int] = []

    def learn(self, members: Iterable[Member]) -> None:
        """Stores a list of all members, so that most lookups need only one hop."""
        self._ring = sorted(members)
        self._places = [member.id for member in self._ring]

    def guess(self, place: int) -> Member | None:
        """Returns the owner of a position according to the list of all members, or None if there is no such list."""
        return self._ring[bisect_left(self._places, place) % len(self._ring)] if self._ring else None

    def forget(self, member: Member) -> None:
        """Removes a member that did not reply."""
        self.fingers = {exponent: finger for exponent, finger in self.fingers.items() if finger != member}
        if member in self._ring:
            self.learn(entry for entry in self._ring if entry != member)

    def closest(self, place: int, successors: tuple[Member, ...]) -> tuple[Member, ...]:
        """Returns known members strictly between this node and a position, closest to the position first."""
        index = bisect_left(self._places, place)
        preceding = [self._ring[index - back] for back in range(1, min(CHOICES, len(self._ring)) + 1)]
        own_id = self._me.id
        by_distance = {
            (place - member.id) % SIZE: member
            for member in (*successors, *self.fingers.values(), *preceding)
            if member.name and between(own_id, member.id, place)
        }
        return tuple(by_distance[distance] for distance in sorted(by_distance)[:CHOICES])


class Search:
    """The state of one lookup. It finds the closest predecessor of a position, then the first live member after it.

    Args:
        place: the position of the key.
        then: called with this search when it has finished.
        for_predecessor: whether to stop at the last member before the position, as a joining node does.

    Attributes:
        predecessor: the closest member before the position that has replied.
        owner: the first live member at or after the position, if found.
        successors: the owner's successors.
        hops: the number of members that replied, including the owner.
        timeouts: the number of members that did not reply.
    """

    __slots__ = (
        "_asked",
        "_choices",
        "_distance",
        "_for_predecessor",
        "_owner_candidates",
        "hops",
        "owner",
        "place",
        "predecessor",
        "successors",
        "then",
        "timeouts",
    )  # fmt: skip

    def __init__(self, place: int, then: Callable[[Search], None], for_predecessor: bool = False) -> None:
        self.place = place
        self.then = then
        self._for_predecessor = for_predecessor
        self.predecessor: Member | None = None
        self.owner: Member | None = None
        self.successors: tuple[Member, ...] = ()
        self.hops = 0
        self.timeouts = 0
        self._distance = SIZE  # from the predecessor to the target position
        # The predecessor's successors; None once the search has passed the target.
        self._owner_candidates: tuple[Member, ...] | None = ()
        self._asked: set[int] = set()
        self._choices: dict[int, Member] = {}  # the members left to query, by their distance from the target

    def choose(self) -> Member | None:
        """Returns the next member to query, or None if the search has finished."""
        while self._choices:
            member = self._choices.pop(min(self._choices))
            if member.id not in self._asked:
                self._asked.add(member.id)
                return member
        if self._owner_candidates is None or self._for_predecessor:
            return None
        candidates = self._owner_candidates
        self._owner_candidates = None
        self._add_owner_candidates(
            member for member in candidates if _distance_to(member, self.place) >= self._distance
        )
        return self.choose()

    def add(self, members: Iterable[Member]) -> None:
        """Adds as candidates the members that are closer to the target than any member that has replied."""
        for member in members:
            if member.name and (distance := _distance_to(member, self.place)) < self._distance:
                self._choices[distance] = member

    def take(self, member: Member, step: Step) -> None:
        """Records a member's reply, which may make it the owner or the closest predecessor so far."""
        is_owner = _distance_to(step.predecessor, self.place) <= _distance_to(step.predecessor, member.id)
        if self._owner_candidates is None or (is_owner and not self._for_predecessor):
            self.owner = member
            self.successors = step.successors
            self._owner_candidates = None
            self._choices = {}
            if not is_owner:  # a new member has joined just before this one, and its predecessor does not know yet
                self._add_owner_candidates([step.predecessor])
        elif (distance := _distance_to(member, self.place)) < self._distance:
            self.predecessor = member
            self._distance = distance
            self._owner_candidates = step.successors
            self._choices = {
                candidate_distance: candidate
                for candidate_distance, candidate in self._choices.items()
                if candidate_distance < distance
            }
            self.add((*step.successors, *step.closer))

    def _add_owner_candidates(self, members: Iterable[Member]) -> None:
        """Adds members at or after the target position as candidates, skipping placeholders."""
        self._choices |= {(member.id - self.place) % SIZE: member for member in members if member.name}


def _distance_to(member: Member, place: int) -> int:
    """Returns the clockwise gap from a member to a position. A member exactly at the position is the farthest."""
    return (place - member.id - 1) % SIZE
