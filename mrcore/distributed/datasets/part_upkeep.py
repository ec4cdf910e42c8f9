"""Sees to it that each part of a dataset is on as many hosts as its driver wanted, and on no more.

Copies are ordered from workers that have room and little to do. A worker that is away keeps its parts for a while: most
come back. Then its parts count as lost, and others are copied; when it is back after all, superfluous copies go.

A copy that is damaged, or is something else, goes only when enough others are sound. Until then it may have the only
right bytes of some block. So its worker is to mend it first, with what all holders have.
"""

from __future__ import annotations

import itertools
from collections import Counter, deque

from mrcore.distributed.datasets.part_places import PartPlaces
from mrcore.wire.dataset_messages import CopyPart, DropParts, Holder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.wire.dataset_messages import DatasetOrder, HeldPart, PartFacts

AWAY_S = 60.0
"""How long a worker may be away after its lease before its parts are copied."""
SETTLED_S = 5.0
"""After this time since the coordinator's start, workers that live have registered. There may be others before."""
REFUSED_S = 30.0
"""For how long a worker gets no order after one that it could not carry out."""
MEND_S = 600.0
"""After this time, a worker is to mend a copy again that it could not mend. It reads all of it."""
ORDERS_MAX = 256  # that a worker has at a time; it makes a few parts at once
LOOKS_MAX = 5000  # parts that are looked at in one go: about 10 ms
SOURCES_MAX = 8


class Wanted:
    """A dataset that is there, or is to be.

    Attributes:
        due: numbers of parts that need a look, because something about them has changed or they lack copies.
    """

    def __init__(self, dataset: str, key: bytes, replicas: int, parts: Sequence[PartFacts]) -> None:
        self.dataset = dataset
        self.key = key
        self.replicas = replicas
        self.parts = parts
        self.due: dict[int, None] = {}
        self.stir_all()

    def stir(self, part: int) -> None:
        """Notes that something about a part has changed."""
        if part < len(self.parts):
            self.due[part] = None

    def stir_all(self) -> None:
        """Notes that there may be news of all parts."""
        self.due = dict.fromkeys(range(len(self.parts)))


class PartUpkeep:
    """See the module. All calls are made on the thread of the coordinator; times are seconds of one clock.

    Args:
        say: sends a worker an order.
        now: the time.

    Attributes:
        places: who has which part.
        present: the workers that are there, by name.
    """

    def __init__(self, say: Callable[[str, DatasetOrder], None], now: float) -> None:
        self._say = say
        self._began = now
        self.places = PartPlaces()
        self.present = dict[str, Holder]()
        self._known: dict[str, Holder] = {}  # also those that are away
        self._away: dict[str, float] = {}  # since when
        self._orders: dict[tuple[str, int], str] = {}  # to whom
        self._load: Counter[str] = Counter()  # by worker, how many of these
        self._turn: deque[str] = deque()  # the names of those that are there
        self._refused: dict[str, float] = {}  # who could not do something, and when
        self._mending: dict[tuple[str, int, str], float] = {}  # who was to mend its copy of a part, and when

    # ---- who is there ---------------------------------------------------------------------------

    def meet(self, present: dict[str, Holder], now: float) -> bool:
        """Notes who is there now; returns whether that has changed what is to be done."""
        gone = [name for name in self.present if name not in present]
        self._away.update((name, now) for name in gone)
        self._cancel(lambda worker: worker not in present)
        is_new = present != self.present
        if is_new:
            self.present = present
            self._turn = deque(sorted(present))
        self._known |= present
        self._mending = {one: since for one, since in self._mending.items() if now - since < MEND_S}
        for name in [name for name in self._away if name in present]:
            del self._away[name]
        for name in [name for name, since in self._away.items() if now - since >= AWAY_S]:
            del self._away[name]
            self._known.pop(name, None)
            self.places.forget(name)
            is_new = True
        return is_new

    def know(self, worker: str) -> Holder | None:
        """Returns a worker that is there, or has been until a while ago."""
        return self._known.get(worker)

    def begin_anew(self, worker: str) -> None:
        """Forgets what a worker has, because it will say that again."""
        self.places.forget(worker)
        self._cancel(lambda one: one == worker)

    def _cancel(self, is_over: Callable[[str], bool]) -> None:
        """Forgets the orders of some workers, so that others get them."""
        for part in [part for part, worker in self._orders.items() if is_over(worker)]:
            self._load[self._orders.pop(part)] -= 1

    def add(self, worker: str, part: HeldPart, *, is_known: bool = False) -> None:
        """Notes that a worker has a part; ``is_known``: as it is in the journal."""
        self.places.add(worker, part.dataset, part.part, None if is_known else part)
        self._end_order(worker, part.dataset, part.part)

    def drop(self, worker: str, dataset: str, part: int, now: float) -> bool:
        """Notes that a worker does not have a part; returns whether it was told to make it."""
        self.places.drop(worker, dataset, part)
        was_ordered = self._end_order(worker, dataset, part)
        if was_ordered:
            self._refused[worker] = now
        return was_ordered

    def _end_order(self, worker: str, dataset: str, part: int) -> bool:
        if self._orders.get((dataset, part)) != worker:
            return False
        del self._orders[dataset, part]
        self._load[worker] -= 1
        return True

    # ---- what is to be done -------------------------------------------------------------------------

    def order(self, worker: str, order: DatasetOrder, part: int) -> None:
        """Has a worker make a part, if nobody does already."""
        if (order.dataset, part) not in self._orders:
            self._orders[order.dataset, part] = worker
            self._load[worker] += 1
            self._say(worker, order)

    def is_ordered(self, dataset: str, part: int) -> bool:
        """Whether a worker was told to make a part."""
        return (dataset, part) in self._orders

    def hosts(self) -> int:
        """Returns on how many hosts there are workers, with those that may come back."""
        return len({one.host for one in self._known.values()})

    def copies(self, dataset: str, part: int, parts: Sequence[PartFacts]) -> int:
        """Returns on how many hosts a part can be had now. ``parts`` says how all parts of the dataset should be."""
        holders = self.places.sound(dataset, part, parts)
        return len({self.present[one].host for one in holders if one in self.present})

    def look_after(
        self, wanted: Wanted, now: float, *, is_written: bool = True, make: Callable[[int], bool] = lambda part: False
    ) -> list[int]:
        """Looks at some of the parts that are due: orders copies that are missing, and has superfluous ones removed.

        Args:
            is_written: whether the dataset was there before, so that holders may still come back.
            make: has a part made that nobody has; returns False if that is not possible.

        Returns:
            The parts among them that nobody has, and nobody makes.
        """
        is_settled = now - self._began >= SETTLED_S
        least = min(wanted.replicas, self.hosts()) if is_settled else wanted.replicas
        missing = list[int]()
        waits = is_written and now - self._began < AWAY_S
        for number in list(itertools.islice(wanted.due, LOOKS_MAX)):
            del wanted.due[number]
            holders = self.places.sound(wanted.dataset, number, wanted.parts)
            here = [one for one in holders if one in self.present]
            all_holders = self.places.holders(wanted.dataset, number)
            bad = [one for one in all_holders if one in self.present and one not in here]
            hosts = {self.present[one].host for one in here}
            for worker in here:  # if it has mended its copy, it can do so again
                self._mending.pop((wanted.dataset, number, worker), None)
            if here and len(hosts) >= least:
                for worker in bad:
                    self._remove(worker, wanted.dataset, number)
                if len(here) > wanted.replicas:
                    self._thin_out(wanted.dataset, number, here)
                continue
            wanted.due[number] = None  # behind the others
            if self.is_ordered(wanted.dataset, number):
                continue
            if here or (is_written and bad):
                away = {known.host for one in holders if one not in self.present and (known := self.know(one))}
                can_mend = here and bad  # for which no further holder has to come back
                if (can_mend or not waits) and len(hosts | away) < least:
                    self._copy(wanted, number, here, bad, now)
            elif not make(number):
                missing.append(number)
        return missing

    def _copy(self, wanted: Wanted, number: int, here: list[str], bad: list[str], now: float) -> None:
        """Has a worker on a further host make a copy: one whose own is bad, or else the next in turn."""
        hosts = {self.present[one].host for one in here}
        others = [one for one in bad if (wanted.dataset, number, one) not in self._mending]
        worker = next((one for one in others if self._is_able(one, hosts, now)), None)
        if worker is not None:
            self._mending[wanted.dataset, number, worker] = now
        for _ in range(len(self._turn) if here and worker is None else 0):
            self._turn.rotate(-1)
            if self._turn[-1] not in bad and self._is_able(self._turn[-1], hosts, now):
                worker = self._turn[-1]
                break
        if worker is None:
            return
        givers = [one for one in self.places.givers(wanted.dataset, number, wanted.parts) if one in self.present]
        sources = tuple([address for one in givers for address in self.present[one].addresses][:SOURCES_MAX])
        facts = wanted.parts[number]
        copy = CopyPart(wanted.dataset, wanted.key, number, facts.size_bytes, facts.check, sources)
        self.order(worker, copy, number)

    def _is_able(self, worker: str, hosts: set[str], now: float) -> bool:
        """Whether a worker can make a copy, and is on none of some hosts."""
        is_willing = self._load[worker] < ORDERS_MAX and now - self._refused.get(worker, -REFUSED_S) >= REFUSED_S
        return is_willing and self.present[worker].host not in hosts

    def _thin_out(self, dataset: str, number: int, here: list[str]) -> None:
        """Has the copy removed that shares its host with another one, or else came last."""
        hosts = Counter(self.present[one].host for one in here)
        victim = next((one for one in reversed(here) if hosts[self.present[one].host] > 1), here[-1])
        self._remove(victim, dataset, number)

    def _remove(self, worker: str, dataset: str, number: int) -> None:
        self.places.drop(worker, dataset, number)  # it will say so, too
        self._say(worker, DropParts(dataset, (number,)))
