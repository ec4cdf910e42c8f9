"""Keeps each dataset part on exactly as many hosts as its driver requested.

Copies are assigned to workers that have free space and few outstanding orders. The replicas of a disconnected worker
still count for a while, because most workers come back. After that they count as lost and are re-replicated. If the
worker returns after all, the surplus replicas are deleted.

A corrupt or mismatched replica is deleted only once enough others are intact, because until then it may have the only
good copy of some block. Its worker is therefore asked first to repair it, reading from all holders.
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
"""How long after a worker's lease has expired its parts are re-replicated."""
SETTLED_S = 5.0
"""How long after the coordinator's start all live workers have registered. Until then, more may appear."""
REFUSED_S = 30.0
"""How long a worker gets no orders after it has failed one."""
REPAIR_RETRY_S = 600.0
"""The delay before a worker retries a failed repair, which reads the whole part."""
ORDERS_MAX = 256  # outstanding orders per worker, which executes a few at a time
PARTS_PER_PASS_MAX = 5000  # parts checked per call, which takes about 10 ms
SOURCES_MAX = 8


class ReplicationTarget:
    """The desired parts and replica count of a committed or pending dataset.

    Attributes:
        due: the numbers of the parts that need checking, because their state has changed or they lack replicas.
    """

    def __init__(self, dataset: str, key: bytes, replicas: int, parts: Sequence[PartFacts]) -> None:
        self.dataset = dataset
        self.key = key
        self.replicas = replicas
        self.parts = parts
        self.due: dict[int, None] = {}
        self.mark_all_due()

    def mark_due(self, part: int) -> None:
        """Schedules a check of a part whose state has changed."""
        if part < len(self.parts):
            self.due[part] = None

    def mark_all_due(self) -> None:
        """Schedules a check of every part."""
        self.due = dict.fromkeys(range(len(self.parts)))


class PartUpkeep:
    """Decides which workers copy, repair or delete replicas.

    Used only on the coordinator's thread. All times are seconds on the same clock.

    Args:
        send_order: sends an order to a worker.
        now: the current time.

    Attributes:
        places: the index of which workers hold which parts.
        present: the available workers, by name.
    """

    def __init__(self, send_order: Callable[[str, DatasetOrder], None], now: float) -> None:
        self._send_order = send_order
        self._began = now
        self.places = PartPlaces()
        self.present = dict[str, Holder]()
        self._known: dict[str, Holder] = {}  # available and recently departed workers
        self._away: dict[str, float] = {}  # when each departed worker left
        self._orders: dict[tuple[str, int], str] = {}  # the worker that is creating each (dataset, part)
        self._load: Counter[str] = Counter()  # the number of outstanding orders per worker
        self._round_robin: deque[str] = deque()  # the available workers in round-robin order
        self._refused: dict[str, float] = {}  # when each worker last failed an order
        self._repairs: dict[tuple[str, int, str], float] = {}  # when each (dataset, part, worker) repair was ordered

    # ---- workers ---------------------------------------------------------------------------

    def update_workers(self, present: dict[str, Holder], now: float) -> bool:
        """Updates the set of available workers, and returns whether replication must be rechecked."""
        departed = [name for name in self.present if name not in present]
        self._away.update((name, now) for name in departed)
        self._cancel(lambda worker: worker not in present)
        has_changed = present != self.present
        if has_changed:
            self.present = present
            self._round_robin = deque(sorted(present))
        self._known |= present
        self._repairs = {replica: since for replica, since in self._repairs.items() if now - since < REPAIR_RETRY_S}
        for name in [name for name in self._away if name in present]:
            del self._away[name]
        for name in [name for name, since in self._away.items() if now - since >= AWAY_S]:
            del self._away[name]
            self._known.pop(name, None)
            self.places.forget(name)
            has_changed = True
        return has_changed

    def find_worker(self, worker: str) -> Holder | None:
        """Returns a worker that is available or has left only recently, otherwise None."""
        return self._known.get(worker)

    def reset_worker(self, worker: str) -> None:
        """Forgets a worker's replicas and orders, because it is about to report all its parts again."""
        self.places.forget(worker)
        self._cancel(lambda name: name == worker)

    def _cancel(self, matches: Callable[[str], bool]) -> None:
        """Drops the outstanding orders of the workers that match a predicate, so that they can be reassigned."""
        for part in [part for part, worker in self._orders.items() if matches(worker)]:
            self._load[self._orders.pop(part)] -= 1

    def add(self, worker: str, part: HeldPart, *, is_known: bool = False) -> None:
        """Records that a worker has a part. ``is_known`` means that the replica matches the journal."""
        self.places.add(worker, part.dataset, part.part, None if is_known else part)
        self._end_order(worker, part.dataset, part.part)

    def drop(self, worker: str, dataset: str, part: int, now: float) -> bool:
        """Records that a worker does not have a part, and returns whether it had been ordered to create it."""
        self.places.drop(worker, dataset, part)
        was_ordered = self._end_order(worker, dataset, part)
        if was_ordered:
            self._refused[worker] = now
        return was_ordered

    def _end_order(self, worker: str, dataset: str, part: int) -> bool:
        """Clears a worker's outstanding order for a part, and returns whether it had one."""
        if self._orders.get((dataset, part)) != worker:
            return False
        del self._orders[dataset, part]
        self._load[worker] -= 1
        return True

    # ---- orders -------------------------------------------------------------------------

    def order(self, worker: str, order: DatasetOrder, part: int) -> None:
        """Orders a worker to create a part, unless an order for that part is outstanding."""
        if (order.dataset, part) not in self._orders:
            self._orders[order.dataset, part] = worker
            self._load[worker] += 1
            self._send_order(worker, order)

    def is_ordered(self, dataset: str, part: int) -> bool:
        """Returns whether an order to create a part is outstanding."""
        return (dataset, part) in self._orders

    def hosts(self) -> int:
        """Returns the number of hosts with workers, including workers that may come back."""
        return len({worker.host for worker in self._known.values()})

    def copies(self, dataset: str, part: int, parts: Sequence[PartFacts]) -> int:
        """Returns the number of available hosts with an intact replica. ``parts`` has the expected checksums."""
        holders = self.places.intact_holders(dataset, part, parts)
        return len({self.present[worker].host for worker in holders if worker in self.present})

    def reconcile(
        self,
        target: ReplicationTarget,
        now: float,
        *,
        is_written: bool = True,
        make: Callable[[int], bool] = lambda part: False,
    ) -> list[int]:
        """Checks a batch of the parts that are due, ordering missing replicas and deleting surplus ones.

        Args:
            is_written: whether the dataset is already committed, so that its holders may still reconnect.
            make: orders the creation of a part that no worker has, and returns False if that is impossible.

        Returns:
            The numbers of the checked parts that no worker has or is creating.
        """
        is_settled = now - self._began >= SETTLED_S
        required_hosts = min(target.replicas, self.hosts()) if is_settled else target.replicas
        missing = list[int]()
        awaits_reconnects = is_written and now - self._began < AWAY_S
        for number in list(itertools.islice(target.due, PARTS_PER_PASS_MAX)):
            del target.due[number]
            holders = self.places.intact_holders(target.dataset, number, target.parts)
            intact = [name for name in holders if name in self.present]
            all_holders = self.places.holders(target.dataset, number)
            bad = [name for name in all_holders if name in self.present and name not in intact]
            hosts = {self.present[name].host for name in intact}
            for worker in intact:  # after a successful repair, allow another one without delay
                self._repairs.pop((target.dataset, number, worker), None)
            if intact and len(hosts) >= required_hosts:
                for worker in bad:
                    self._remove(worker, target.dataset, number)
                if len(intact) > target.replicas:
                    self._remove_surplus_replica(target.dataset, number, intact)
                continue
            target.due[number] = None  # requeue after the other parts
            if self.is_ordered(target.dataset, number):
                continue
            if intact or (is_written and bad):
                away_hosts = {
                    holder.host for name in holders if name not in self.present and (holder := self.find_worker(name))
                }
                can_repair = intact and bad  # a repair need not wait for other holders to reconnect
                if (can_repair or not awaits_reconnects) and len(hosts | away_hosts) < required_hosts:
                    self._order_copy(target, number, intact, bad, now)
            elif not make(number):
                missing.append(number)
        return missing

    def _order_copy(
        self, target: ReplicationTarget, number: int, intact: list[str], bad: list[str], now: float
    ) -> None:
        """Orders one more replica of a part, on a host that has no intact replica.

        A worker with a corrupt replica is preferred, and repairs it. Otherwise the workers take turns.
        """
        hosts = {self.present[name].host for name in intact}
        repairable = [name for name in bad if (target.dataset, number, name) not in self._repairs]
        worker = next((name for name in repairable if self._can_take_copy(name, hosts, now)), None)
        if worker is not None:
            self._repairs[target.dataset, number, worker] = now
        for _ in range(len(self._round_robin) if intact and worker is None else 0):
            self._round_robin.rotate(-1)
            if self._round_robin[-1] not in bad and self._can_take_copy(self._round_robin[-1], hosts, now):
                worker = self._round_robin[-1]
                break
        if worker is None:
            return
        source_workers = [
            name for name in self.places.readable_holders(target.dataset, number, target.parts) if name in self.present
        ]
        sources = tuple([address for name in source_workers for address in self.present[name].addresses][:SOURCES_MAX])
        facts = target.parts[number]
        copy = CopyPart(target.dataset, target.key, number, facts.size_bytes, facts.check, sources)
        self.order(worker, copy, number)

    def _can_take_copy(self, worker: str, excluded_hosts: set[str], now: float) -> bool:
        """Returns whether a worker is neither overloaded, nor backing off after a failure, nor on an excluded host."""
        has_capacity = self._load[worker] < ORDERS_MAX and now - self._refused.get(worker, -REFUSED_S) >= REFUSED_S
        return has_capacity and self.present[worker].host not in excluded_hosts

    def _remove_surplus_replica(self, dataset: str, number: int, holders: list[str]) -> None:
        """Deletes one replica: preferably one that shares its host with another, otherwise the newest."""
        hosts = Counter(self.present[worker].host for worker in holders)
        victim = next((worker for worker in reversed(holders) if hosts[self.present[worker].host] > 1), holders[-1])
        self._remove(victim, dataset, number)

    def _remove(self, worker: str, dataset: str, number: int) -> None:
        self.places.drop(worker, dataset, number)  # the worker will also report this
        self._send_order(worker, DropParts(dataset, (number,)))
