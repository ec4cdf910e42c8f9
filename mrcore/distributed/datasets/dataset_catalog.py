"""The coordinator's part in datasets: who may write which name, which datasets there are, and where their parts are.

Only the journal says which datasets there are. A claim to a name is kept in memory: it saves a second driver the work,
and if the coordinator has forgotten it, the journal still decides who gets the name.
"""

from __future__ import annotations

import hashlib
import hmac
import math
import time
from collections.abc import Sequence
from typing import NamedTuple, Protocol

from mrcore.base.ids import parse_task
from mrcore.distributed.datasets.orphans import Orphans
from mrcore.distributed.datasets.part_places import is_sound
from mrcore.distributed.datasets.part_upkeep import PartUpkeep, Wanted
from mrcore.errors import ProtocolError
from mrcore.scheduler.records import DatasetPart, DatasetRemoved, DatasetWritten
from mrcore.scheduler.worker import GONE
from mrcore.wire import dataset_messages as wire
from mrcore.wire.cluster_fields import TEXT_MAX, clipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.distributed.coordinator.machine import Time
    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.scheduler import Output
    from mrcore.wire.driver_messages import ToDriver

    Tell = Callable[[ToDriver], None]

CLAIM_S = 30.0
ANSWER_S = 5.0
"""A driver that waits for copies hears after this time how many are left, and asks again."""
REMOVED_MAX = 10_000
PENDING_MAX = 1000
HELD_MAX = 1 << 22
LISTED_S = 10.0
"""After this time, a worker has named all of its parts."""
LOOK_S = 0.02
"""How long datasets are looked after at a time. The others have their turn in the next round."""
TAKERS_MAX = 32  # workers that take parts from one driver


class Addressed(Protocol):
    """The connection of a worker."""

    addresses: tuple[str, ...]


class _Claim(NamedTuple):
    dataset: str
    until: float


class _Pending:
    """A dataset that a driver wants committed.

    Attributes:
        tell: takes the answer that is due; None: the driver has it, and will ask again.
        record: what is on its way into the journal.
        refused: parts whose outputs could not be linked.
        why: the last worker could not make a part.
    """

    def __init__(self, message: wire.CommitDataset, key: bytes) -> None:
        self.name = message.name
        self.is_trial = message.is_trial
        self.wanted = Wanted(message.dataset, key, message.replicas, message.parts)
        self.tell: Tell | None = None
        self.until = 0.0
        self.record: DatasetWritten | None = None
        self.refused: dict[int, None] = {}
        self.why = ""


class DatasetCatalog:
    """The catalog of a cluster's datasets. All calls are made on the thread of the coordinator.

    Args:
        coordinator: has the journal, and the connections of workers.
        ends: connections of workers by name.
        secret: the keys of datasets are made from it.
        note: takes lines for the log.
        clock: tells the time.
    """

    def __init__(
        self,
        coordinator: Coordinator,
        ends: Mapping[str, Addressed],
        secret: bytes,
        note: Callable[[str], None],
        clock: Time = time,
    ) -> None:
        self._coordinator = coordinator
        self._ends = ends
        self._secret = secret
        self._note = note
        self._time = clock
        self._written = dict(coordinator.scheduler.ledger.datasets)  # what is durable
        self._names = {one.id: name for name, one in self._written.items()}
        self._kept = {one.id: self._wanted_of(one) for one in self._written.values()}
        self._claims: dict[str, _Claim] = {}
        self._pending: dict[str, _Pending] = {}  # by the dataset's id
        self._removals: dict[str, Tell] = {}  # by the dataset's id, who waits until that is durable
        self._removed: dict[str, None] = {}  # of late, so that workers that were away hear it when they come back
        self._orphans = Orphans(note)
        self._upkeep = PartUpkeep(coordinator.say, self._time.monotonic())
        self._due = dict.fromkeys(self._kept)  # datasets of which parts need a look
        self._next_round = math.inf  # when all need one

    def _key(self, dataset: str) -> bytes:
        return hmac.digest(self._secret, b"dataset" + dataset.encode(), hashlib.sha256)

    def _tell_key(self, worker: str, dataset: str) -> None:
        self._coordinator.say(worker, wire.TakeParts(dataset, self._key(dataset), dataset in self._kept))

    # ---- what workers say -------------------------------------------------------------------------

    def hear(self, worker: str, news: wire.DatasetNews) -> None:
        """Takes what a worker says of the parts on its disk."""
        now = self._time.monotonic()
        if isinstance(news, wire.PartGone):
            if self._upkeep.drop(worker, news.dataset, news.part, now) and (one := self._pending.get(news.dataset)):
                one.refused[news.part] = None
                one.why = f"{worker}: {news.reason}"
            kept = self._kept.get(news.dataset)
            if kept is not None and not self._upkeep.places.sound(news.dataset, news.part, kept.parts):
                name = self._names[news.dataset]
                self._note(f"dataset {name}: no intact copy of part {news.part} is left: {worker}: {news.reason}")
            return self._stir(news.dataset, news.part)
        if news.is_first:
            self._upkeep.begin_anew(worker)
            self._next_round = now + LISTED_S  # it may not have all that it had
        if self._upkeep.places.counts[worker] > HELD_MAX:
            raise ProtocolError("it has more parts of datasets than can be")
        for part in news.added:
            self._add(worker, part)
        for dataset in dict.fromkeys([part.dataset for part in news.added if not part.owner]):
            if self._wanted(dataset) is not None:
                self._tell_key(worker, dataset)
        return None

    def _add(self, worker: str, part: wire.HeldPart) -> None:
        wanted = self._wanted(part.dataset)
        if part.dataset in self._removed or (wanted is not None and part.part >= len(wanted.parts)):
            return self._coordinator.say(worker, wire.DropParts(part.dataset, (part.part,)))
        if wanted is None and part.owner != wire.owner_mark(self._key(part.dataset)):
            return self._orphans.leave(worker, part.dataset)
        # What a driver says of parts may change until the dataset is written. So they are compared when that is due.
        is_known = part.dataset in self._kept and wanted is not None and is_sound(part, wanted.parts)
        if part.is_damaged and part.dataset in self._names:
            self._note(f"dataset {self._names[part.dataset]}: the copy of part {part.part} on {worker} is damaged")
        self._upkeep.add(worker, part, is_known=is_known)
        return self._stir(part.dataset, part.part)

    def _wanted(self, dataset: str) -> Wanted | None:
        pending = self._pending.get(dataset)
        return self._kept.get(dataset) if pending is None else pending.wanted

    def _wanted_of(self, one: DatasetWritten) -> Wanted:
        return Wanted(one.id, self._key(one.id), one.replicas, _PartList(one.parts))

    def _stir(self, dataset: str, part: int) -> None:
        """Notes that something about a part has changed."""
        if (wanted := self._wanted(dataset)) is not None:
            wanted.stir(part)
            if dataset in self._kept:
                self._due[dataset] = None

    # ---- what drivers ask ---------------------------------------------------------------------------

    def ask(self, question: wire.DatasetQuestion, tell: Tell) -> None:
        """Answers a driver, now or later."""
        match question:
            case wire.ClaimDataset():
                tell(self._claim(question))
            case wire.CommitDataset():
                self._commit(question, tell)
            case wire.FindDataset():
                one = self._written.get(question.name)
                unknown = wire.DatasetFound("", 0, b"", (), (), (), _unknown(question.name))
                tell(unknown if one is None else _describe_parts(one, self._key(one.id), self._upkeep))
            case wire.ListDatasets():
                summaries = [_summarize(dataset, self._upkeep) for _, dataset in sorted(self._written.items())]
                tell(wire.DatasetsSeen(tuple(summaries)))
            case wire.RemoveDataset():
                known = self._coordinator.scheduler.ledger.datasets.get(question.name)
                if known is None or question.dataset not in ("", known.id):
                    return tell(wire.DatasetRemoved(_unknown(question.name)))
                self._removals[known.id] = tell
                self._coordinator.keep(DatasetRemoved(question.name))
        return None

    def _why_taken(self, name: str, dataset: str, *, replaces: bool) -> str:
        """Returns why a driver cannot have a name; else it has it from now on."""
        now = self._time.monotonic()
        claim = self._claims.get(name)
        known = self._coordinator.scheduler.ledger.datasets.get(name)
        if known is not None and known.id != dataset and not replaces:
            return f"dataset exists: {name}: name another one, or remove it with 'mrcore cluster rm {name}'"
        if claim is not None and claim.dataset != dataset and now < claim.until:
            return f"somebody else writes the dataset {name} now: name another one, or wait"
        self._claims[name] = _Claim(dataset, now + CLAIM_S)
        return ""

    def _claim(self, message: wire.ClaimDataset) -> wire.DatasetClaimed:
        claim = self._claims.get(message.name)
        if message.is_over:
            if claim is not None and claim.dataset == message.dataset:
                del self._claims[message.name]
            pending = self._pending.get(message.dataset)
            is_on_its_way = pending is not None and pending.record is not None  # into the journal: nothing stops that
            if message.dataset not in self._names and not is_on_its_way:
                self._pending.pop(message.dataset, None)
                self._drop(message.dataset)
            return wire.DatasetClaimed(b"", ())
        if why := self._why_taken(message.name, message.dataset, replaces=message.replaces):
            return wire.DatasetClaimed(b"", (), why)
        self._meet()
        key = self._key(message.dataset)
        present = self._upkeep.present
        counts = self._upkeep.places.counts
        takers = sorted(present, key=lambda name: (counts[name], name))[:TAKERS_MAX]
        for name in takers:
            self._tell_key(name, message.dataset)
        return wire.DatasetClaimed(key, tuple([present[name] for name in takers]))

    def _commit(self, message: wire.CommitDataset, tell: Tell) -> None:
        known = self._written.get(message.name)
        is_past = message.dataset in self._coordinator.scheduler.ledger.past  # written, and removed since
        if is_past or (known is not None and known.id == message.dataset):
            return tell(wire.DatasetProgress(True, (), self._upkeep.hosts()))
        names = [part.name for part in message.parts]
        why = self._why_taken(message.name, message.dataset, replaces=message.replaces)
        if not why and len(set(names)) < len(names):
            why = "two parts of a dataset have the same name: give them others"
        if why:
            return tell(wire.DatasetProgress(False, error=why))
        pending = self._pending.get(message.dataset)
        before = pending
        if before is None and len(self._pending) >= PENDING_MAX:
            return tell(wire.DatasetProgress(False, error="too many datasets are written at a time: try again later"))
        if pending is None or pending.record is None:
            pending = _Pending(message, self._key(message.dataset))
            self._pending[message.dataset] = pending
            pending.why = "" if before is None else before.why
        pending.tell = tell
        pending.until = self._time.monotonic() + ANSWER_S
        self._meet()
        return self._go_on(pending)

    def holders(self, name: str) -> dict[str, tuple[str, ...]]:
        """Returns by the names of a dataset's parts the workers that have them."""
        one = self._written.get(name)
        if one is None:
            return {}
        return {part.name: self._upkeep.places.holders(one.id, at) for at, part in enumerate(one.parts)}

    # ---- commits ------------------------------------------------------------------------------------

    def _go_on(self, pending: _Pending) -> None:
        """Has copies made of what a driver wants committed, and commits it when there are enough."""
        if pending.record is not None:
            return
        now = self._time.monotonic()
        wanted = pending.wanted
        upkeep = self._upkeep
        missing = upkeep.look_after(wanted, now, is_written=False, make=lambda number: self._link(pending, number))
        # A worker may not have said yet that it has what a driver has just sent.
        is_sure = any(wanted.parts[number].output for number in missing)
        left = len(wanted.due)
        is_ready = not left and bool(upkeep.present)
        if is_ready and not pending.is_trial:
            parts = [
                DatasetPart(one.name, one.size_bytes, int.from_bytes(one.check, "big"), one.packing)
                for one in wanted.parts
            ]
            pending.record = DatasetWritten(
                pending.name, wanted.dataset, wanted.replicas, self._time.time_ns() // 1_000_000, tuple(parts)
            )
            if pending.name in self._coordinator.scheduler.ledger.datasets:  # it takes its place, in the same batch
                self._coordinator.keep(DatasetRemoved(pending.name))
            self._coordinator.keep(pending.record)
        elif pending.tell is not None and (is_ready or is_sure or now >= pending.until):
            why = clipped(pending.why, TEXT_MAX)
            pending.tell(wire.DatasetProgress(False, tuple(missing), upkeep.hosts(), left, reason=why))
            pending.tell = None

    def _link(self, pending: _Pending, number: int) -> bool:
        """Has a worker take the output of an attempt for a part; returns whether somebody makes the part."""
        dataset = pending.wanted.dataset
        facts = pending.wanted.parts[number]
        if not facts.output or number in pending.refused:
            return False
        output = self._output(facts.output)
        if output is None or not output.holder:
            return False
        if output.holder not in self._upkeep.present:
            return True  # it comes back, or the scheduler gives the output up
        key = pending.wanted.key
        link = wire.LinkPart(dataset, key, number, str(output.attempt), facts.size_bytes, facts.check)
        self._upkeep.order(output.holder, link, number)
        return True

    def _output(self, name: str) -> Output | None:
        """Returns the committed output of a task, if it is there."""
        try:
            return self._coordinator.scheduler.committed(parse_task(name))
        except ValueError:
            return None

    def _drop(self, dataset: str) -> None:
        """Has all workers remove their parts of a dataset."""
        self._removed[dataset] = None
        if len(self._removed) > REMOVED_MAX:
            del self._removed[next(iter(self._removed))]
        for worker in self._upkeep.places.workers(dataset):
            self._coordinator.say(worker, wire.DropParts(dataset))

    def durable(self, record: DatasetWritten | DatasetRemoved) -> None:
        """Takes note that the journal has a record."""
        if isinstance(record, DatasetWritten):
            self._written[record.name] = record
            self._names[record.id] = record.name
            self._kept[record.id] = self._wanted_of(record)
            self._due[record.id] = None
            self._claims.pop(record.name, None)
            for worker in self._upkeep.present:  # all who read it get the key, and each coordinator has it
                self._tell_key(worker, record.id)
            pending = self._pending.pop(record.id, None)
            if pending is not None and pending.tell is not None:
                pending.tell(wire.DatasetProgress(True, (), self._upkeep.hosts()))
            return
        gone = self._written.pop(record.name)
        del self._names[gone.id], self._kept[gone.id]
        self._drop(gone.id)
        if (tell := self._removals.pop(gone.id, None)) is not None:
            tell(wire.DatasetRemoved())

    # ---- time -----------------------------------------------------------------------------------------

    def _meet(self) -> None:
        present = {
            one.name: wire.Holder(one.name, one.host, self._ends[one.name].addresses)
            for one in self._coordinator.scheduler.workers()
            if one.state not in GONE and one.name in self._ends and self._ends[one.name].addresses
        }
        if self._upkeep.meet(present, self._time.monotonic()):
            self._stir_all()

    def _stir_all(self) -> None:
        """Has all parts looked at."""
        for wanted in (*self._kept.values(), *[one.wanted for one in self._pending.values()]):
            wanted.stir_all()
        self._due = dict.fromkeys(self._kept)

    def look(self) -> None:
        """Does what is due. It is to be called a few times a second."""
        self._meet()
        now = self._time.monotonic()
        if now >= self._next_round:
            self._next_round = math.inf
            self._stir_all()
        for pending in list(self._pending.values()):
            if pending.tell is None and now - pending.until >= CLAIM_S and pending.record is None:
                del self._pending[pending.wanted.dataset]  # its driver has gone
            else:
                self._go_on(pending)
        for dataset in list(self._due):
            if self._time.monotonic() - now >= LOOK_S:
                break
            del self._due[dataset]
            if (wanted := self._kept.get(dataset)) is not None:
                self._upkeep.look_after(wanted, now)
                if wanted.due:
                    self._due[dataset] = None  # behind the others
        self._remove_orphans(now)

    def _remove_orphans(self, now: float) -> None:
        """Removes parts of datasets whose drivers have gone before they were written."""
        claimed = {one.dataset for one in self._claims.values()}
        unknown = [
            one
            for one in self._upkeep.places.datasets()
            if one not in self._names and one not in claimed and one not in self._pending
        ]
        self._claims = {name: claim for name, claim in self._claims.items() if now < claim.until}
        for dataset in self._orphans.look(unknown, now):
            workers = self._upkeep.places.workers(dataset)
            self._note(f"removing parts of a deleted or unfinished dataset from {', '.join(workers)}: {dataset}")
            for worker in workers:
                self._coordinator.say(worker, wire.DropParts(dataset))


class _PartList(Sequence[wire.PartFacts]):
    """The parts of a written dataset as messages have them, each made when somebody needs it."""

    def __init__(self, parts: tuple[DatasetPart, ...]) -> None:
        self._parts = parts

    def __len__(self) -> int:
        return len(self._parts)

    def __getitem__(self, number):  # type: ignore[no-untyped-def]
        part = self._parts[number]
        return wire.PartFacts(part.name, part.size_bytes, part.check.to_bytes(8, "big"), part.packing)


def _describe_parts(dataset: DatasetWritten, key: bytes, upkeep: PartUpkeep) -> wire.DatasetFound:
    """Returns the parts of a dataset with all that give them: those that are there now first."""
    facts = _PartList(dataset.parts)
    numbers = dict[str, int]()
    places = list[tuple[int, ...]]()
    for part in range(len(dataset.parts)):
        holders = [worker for worker in upkeep.places.givers(dataset.id, part, facts) if upkeep.know(worker)]
        holders.sort(key=lambda worker: worker not in upkeep.present)
        places.append(tuple([numbers.setdefault(worker, len(numbers)) for worker in holders]))
    known = [holder for holder in map(upkeep.know, numbers) if holder is not None]
    return wire.DatasetFound(dataset.id, dataset.written_ms, key, tuple(facts), tuple(known), tuple(places))


def _summarize(dataset: DatasetWritten, upkeep: PartUpkeep) -> wire.SeenDataset:
    """Returns a dataset as a list of them has it."""
    facts = _PartList(dataset.parts)
    copies = [upkeep.copies(dataset.id, part, facts) for part in range(len(dataset.parts))]
    least = min(copies, default=dataset.replicas)
    size = sum(part.size_bytes for part in dataset.parts)
    return wire.SeenDataset(dataset.name, dataset.written_ms, len(dataset.parts), size, dataset.replicas, least)


def _unknown(name: str) -> str:
    return f"no dataset {name}: 'mrcore cluster ls' lists them"
