"""How a key is found: from member to member, each closer to the key, and around those that are dead.

Stoica et al., "Chord: A Scalable Peer-to-Peer Lookup Protocol for Internet Applications", IEEE/ACM Transactions on
Networking 11(1), 2003, section IV. Who searches asks each member itself, so it can try the next best one when one is
silent.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable

from mrcore.cluster.chord.identifiers import SIZE, Member, between
from mrcore.cluster.chord.messages import Step

CHOICES = 8
"""Members that an answer names at most, besides the successors. All are dead once in 256 times when half of all are."""


class Routes:
    """Members far away that a node knows. They may be dead: they make a search short, and never wrong.

    Attributes:
        fingers: for an exponent i, who has the place 2**i behind this node.
    """

    __slots__ = ("_me", "_places", "_ring", "fingers")

    def __init__(self, me: Member) -> None:
        self._me = me
        self.fingers: dict[int, Member] = {}
        self._ring: list[Member] = []
        self._places: list[int] = []

    def learn(self, members: Iterable[Member]) -> None:
        """Takes over a list of all members, so that most searches need one step."""
        self._ring = sorted(members)
        self._places = [member.id for member in self._ring]

    def guess(self, place: int) -> Member | None:
        """Returns who has a place if the list of all members is right; None: there is no list."""
        return self._ring[bisect_left(self._places, place) % len(self._ring)] if self._ring else None

    def forget(self, member: Member) -> None:
        """Drops who did not answer."""
        self.fingers = {exponent: finger for exponent, finger in self.fingers.items() if finger != member}
        if member in self._ring:
            self.learn(one for one in self._ring if one != member)

    def closest(self, place: int, successors: tuple[Member, ...]) -> tuple[Member, ...]:
        """Returns members between this node and a place, the closest to the place first. Never this node itself."""
        index = bisect_left(self._places, place)
        mapped = [self._ring[index - back] for back in range(1, min(CHOICES, len(self._ring)) + 1)]
        here = self._me.id
        found = {
            (place - member.id) % SIZE: member
            for member in (*successors, *self.fingers.values(), *mapped)
            if member.name and between(here, member.id, place)
        }
        return tuple(found[distance] for distance in sorted(found)[:CHOICES])


class Search:
    """One search. First it comes as close to the place as it can, then it looks for the first member behind it.

    Args:
        place: of the key.
        then: is called with this search when it has ended.
        for_predecessor: whether it ends with the last member before the place, as for a node that joins.

    Attributes:
        predecessor: the last member before the place that has answered.
        owner: the first member at the place or behind it that is alive, if found.
        successors: of the owner.
        hops: members that have answered, the owner too.
        timeouts: members that have not.
    """

    __slots__ = (
        "_asked", "_behind", "_choices", "_distance", "_for_predecessor", "hops", "owner", "place", "predecessor",
        "successors", "then", "timeouts",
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
        self._distance = SIZE  # from the predecessor to the place
        self._behind: tuple[Member, ...] | None = ()  # successors of the predecessor; None: the place was passed
        self._asked: set[int] = set()
        self._choices: dict[int, Member] = {}  # by their distance, before the place or behind it

    def choose(self) -> Member | None:
        """Returns whom to ask next; None: the search has ended."""
        while self._choices:
            member = self._choices.pop(min(self._choices))
            if member.id not in self._asked:
                self._asked.add(member.id)
                return member
        if self._behind is None or self._for_predecessor:
            return None
        behind = self._behind
        self._behind = None
        self._add_behind(member for member in behind if _before(member, self.place) >= self._distance)
        return self.choose()

    def add(self, members: Iterable[Member]) -> None:
        """Adds members that may be closer to the place than who has answered."""
        for member in members:
            if member.name and (distance := _before(member, self.place)) < self._distance:
                self._choices[distance] = member

    def take(self, member: Member, step: Step) -> None:
        """Takes what a member has answered."""
        is_owner = _before(step.predecessor, self.place) <= _before(step.predecessor, member.id)
        if self._behind is None or (is_owner and not self._for_predecessor):
            self.owner = member
            self.successors = step.successors
            self._behind = None
            self._choices = {}
            if not is_owner:  # somebody has joined before it, whom its predecessor does not know yet
                self._add_behind([step.predecessor])
        elif (distance := _before(member, self.place)) < self._distance:
            self.predecessor = member
            self._distance = distance
            self._behind = step.successors
            self._choices = {before: one for before, one in self._choices.items() if before < distance}
            self.add((*step.successors, *step.closer))

    def _add_behind(self, members: Iterable[Member]) -> None:
        self._choices |= {(member.id - self.place) % SIZE: member for member in members if member.name}


def _before(member: Member, place: int) -> int:
    """Returns how far a member is before a place. One that is at the place is the farthest."""
    return (place - member.id - 1) % SIZE
