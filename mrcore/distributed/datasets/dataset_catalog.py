"""The coordinator's catalog of datasets: name claims, committed datasets and the locations of their parts.

The journal alone determines which datasets exist. A claim on a name is kept only in memory, to save a second driver
from wasted work. If the coordinator loses a claim, the journal still decides which driver gets the name.
"""

from __future__ import annotations

import hashlib
import hmac
import math
import time
from collections.abc import Sequence
from typing import NamedTuple, Protocol

from mrcore.base.ids import parse_task
from mrcore.base.shell import quote
from mrcore.distributed.datasets.orphans import Orphans
from mrcore.distributed.datasets.part_places import replica_matches
from mrcore.distributed.datasets.part_upkeep import PartUpkeep, ReplicationTarget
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

    Reply = Callable[[ToDriver], None]

CLAIM_S = 30.0
ANSWER_S = 5.0
"""A driver that is waiting for replication gets a progress report after this time, and then asks again."""
REMOVED_MAX = 10_000
PENDING_MAX = 1000
HELD_MAX = 1 << 22
LISTED_S = 10.0
"""The time allowed for a worker to report all of its parts."""
MAINTENANCE_BUDGET_S = 0.02
"""The time budget for dataset maintenance per tick. The remaining datasets are handled in the next tick."""
UPLOAD_TARGETS_MAX = 32  # the number of workers to which one driver uploads parts


class Addressed(Protocol):
    """A worker's connection, which knows the addresses of the worker's data port."""

    addresses: tuple[str, ...]


class _Claim(NamedTuple):
    dataset: str
    until: float


class _Pending:
    """A dataset whose commit a driver has requested.

    Attributes:
        reply: sends the outstanding reply. None if the driver has been answered and will ask again.
        record: the commit record, once it is being written to the journal.
        refused: the parts that could not be linked from task outputs.
        last_failure: the latest reason why a worker could not create a part.
    """

    def __init__(self, message: wire.CommitDataset, key: bytes) -> None:
        self.name = message.name
        self.is_trial = message.is_trial
        self.target = ReplicationTarget(message.dataset, key, message.replicas, message.parts)
        self.reply: Reply | None = None
        self.reply_deadline = 0.0
        self.record: DatasetWritten | None = None
        self.refused: dict[int, None] = {}
        self.last_failure = ""


class DatasetCatalog:
    """The catalog of a cluster's datasets. Used only on the coordinator's thread.

    Args:
        coordinator: writes the journal and sends messages to workers.
        ends: the workers' connections, by name.
        secret: the secret from which dataset keys are derived.
        note: writes a line to the log.
        clock: the source of time.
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
        self._written = dict(coordinator.scheduler.ledger.datasets)  # durably committed datasets, by name
        self._names = {record.id: name for name, record in self._written.items()}
        self._committed_targets = {record.id: self._target_from_record(record) for record in self._written.values()}
        self._claims: dict[str, _Claim] = {}
        self._pending: dict[str, _Pending] = {}  # by the dataset's id
        self._removals: dict[str, Reply] = {}  # by dataset id, the reply to send once the removal is durable
        self._removed: dict[str, None] = {}  # recently removed datasets, so that returning workers drop them too
        self._orphans = Orphans(note)
        self._upkeep = PartUpkeep(coordinator.say, self._time.monotonic())
        self._due = dict.fromkeys(self._committed_targets)  # datasets with parts that need checking
        self._next_round = math.inf  # when to recheck all datasets

    def _key(self, dataset: str) -> bytes:
        return hmac.digest(self._secret, b"dataset" + dataset.encode(), hashlib.sha256)

    def _send_key(self, worker: str, dataset: str) -> None:
        """Sends a worker a dataset's key, and whether the dataset is committed or still accepts uploads."""
        self._coordinator.say(worker, wire.TakeParts(dataset, self._key(dataset), dataset in self._committed_targets))

    # ---- reports from workers -------------------------------------------------------------------------

    def handle_worker_report(self, worker: str, news: wire.DatasetNews) -> None:
        """Handles a worker's report of parts that were added to or lost from its disk."""
        now = self._time.monotonic()
        if isinstance(news, wire.PartGone):
            if self._upkeep.drop(worker, news.dataset, news.part, now) and (pending := self._pending.get(news.dataset)):
                pending.refused[news.part] = None
                pending.last_failure = f"{worker}: {news.reason}"
            target = self._committed_targets.get(news.dataset)
            if target is not None and not self._upkeep.places.intact_holders(news.dataset, news.part, target.parts):
                name = self._names[news.dataset]
                self._note(f"dataset {name}: no intact copy of part {news.part} is left: {worker}: {news.reason}")
            return self._mark_part_due(news.dataset, news.part)
        if news.is_first:
            self._upkeep.reset_worker(worker)
            self._next_round = now + LISTED_S  # the worker may have lost some parts
        if self._upkeep.places.counts[worker] > HELD_MAX:
            raise ProtocolError("the worker reported more dataset parts than the limit allows")
        for part in news.added:
            self._add(worker, part)
        for dataset in dict.fromkeys([part.dataset for part in news.added if not part.owner]):
            if self._find_target(dataset) is not None:
                self._send_key(worker, dataset)
        return None

    def _add(self, worker: str, part: wire.HeldPart) -> None:
        """Records a dataset part that a worker holds.

        The worker is told to delete an obsolete part. A part from another cluster only causes a warning.
        """
        target = self._find_target(part.dataset)
        if part.dataset in self._removed or (target is not None and part.part >= len(target.parts)):
            return self._coordinator.say(worker, wire.DropParts(part.dataset, (part.part,)))
        if target is None and part.owner != wire.owner_mark(self._key(part.dataset)):
            return self._orphans.warn_foreign(worker, part.dataset)
        # The driver may change a part's size and checksum until the commit, so uncommitted parts are compared later.
        matches_journal = (
            part.dataset in self._committed_targets and target is not None and replica_matches(part, target.parts)
        )
        if part.is_damaged and part.dataset in self._names:
            self._note(f"dataset {self._names[part.dataset]}: the copy of part {part.part} on {worker} is damaged")
        self._upkeep.add(worker, part, is_known=matches_journal)
        return self._mark_part_due(part.dataset, part.part)

    def _find_target(self, dataset: str) -> ReplicationTarget | None:
        """Returns the parts and replica count that a pending or committed dataset should have, or None if unknown."""
        pending = self._pending.get(dataset)
        return self._committed_targets.get(dataset) if pending is None else pending.target

    def _target_from_record(self, record: DatasetWritten) -> ReplicationTarget:
        return ReplicationTarget(record.id, self._key(record.id), record.replicas, _PartList(record.parts))

    def _mark_part_due(self, dataset: str, part: int) -> None:
        """Schedules a replication check of a part whose state has changed."""
        if (target := self._find_target(dataset)) is not None:
            target.mark_due(part)
            if dataset in self._committed_targets:
                self._due[dataset] = None

    # ---- requests from drivers ---------------------------------------------------------------------------

    def ask(self, question: wire.DatasetQuestion, send_reply: Reply) -> None:
        """Handles a driver's dataset request, and replies through ``send_reply``, possibly later."""
        match question:
            case wire.ClaimDataset():
                send_reply(self._claim(question))
            case wire.CommitDataset():
                self._commit(question, send_reply)
            case wire.FindDataset():
                record = self._written.get(question.name)
                unknown = wire.DatasetFound("", 0, b"", (), (), (), _no_such_dataset_message(question.name))
                send_reply(unknown if record is None else _describe_parts(record, self._key(record.id), self._upkeep))
            case wire.ListDatasets():
                summaries = [_summarize(dataset, self._upkeep) for _, dataset in sorted(self._written.items())]
                send_reply(wire.DatasetsSeen(tuple(summaries)))
            case wire.RemoveDataset():
                existing = self._coordinator.scheduler.ledger.datasets.get(question.name)
                if existing is None or question.dataset not in ("", existing.id):
                    return send_reply(wire.DatasetRemoved(_no_such_dataset_message(question.name)))
                self._removals[existing.id] = send_reply
                self._coordinator.keep(DatasetRemoved(question.name))
        return None

    def _try_claim_name(self, name: str, dataset: str, *, replaces: bool) -> str:
        """Claims a name for a dataset and returns "", or returns an error message if the name is taken."""
        now = self._time.monotonic()
        claim = self._claims.get(name)
        existing = self._coordinator.scheduler.ledger.datasets.get(name)
        if existing is not None and existing.id != dataset and not replaces:
            return f"dataset exists: {name}: name another one, or remove it with 'mrcore cluster rm {quote(name)}'"
        if claim is not None and claim.dataset != dataset and now < claim.until:
            return f"somebody else writes the dataset {name} now: name another one, or wait"
        self._claims[name] = _Claim(dataset, now + CLAIM_S)
        return ""

    def _claim(self, message: wire.ClaimDataset) -> wire.DatasetClaimed:
        """Takes, renews or releases a claim on a name. A granted claim returns the key and workers for uploads."""
        claim = self._claims.get(message.name)
        if message.is_over:
            if claim is not None and claim.dataset == message.dataset:
                del self._claims[message.name]
            pending = self._pending.get(message.dataset)
            is_committing = pending is not None and pending.record is not None  # a journal write cannot be cancelled
            if message.dataset not in self._names and not is_committing:
                self._pending.pop(message.dataset, None)
                self._drop(message.dataset)
            return wire.DatasetClaimed(b"", ())
        if error := self._try_claim_name(message.name, message.dataset, replaces=message.replaces):
            return wire.DatasetClaimed(b"", (), error)
        self._refresh_workers()
        key = self._key(message.dataset)
        present = self._upkeep.present
        counts = self._upkeep.places.counts
        upload_targets = sorted(present, key=lambda name: (counts[name], name))[:UPLOAD_TARGETS_MAX]
        for name in upload_targets:
            self._send_key(name, message.dataset)
        return wire.DatasetClaimed(key, tuple([present[name] for name in upload_targets]))

    def _commit(self, message: wire.CommitDataset, send_reply: Reply) -> None:
        """Validates a commit request, and starts or continues replicating the dataset. Safe to repeat."""
        existing = self._written.get(message.name)
        is_past = message.dataset in self._coordinator.scheduler.ledger.past  # written, and removed since
        if is_past or (existing is not None and existing.id == message.dataset):
            return send_reply(wire.DatasetProgress(True, (), self._upkeep.hosts()))
        names = [part.name for part in message.parts]
        error = self._try_claim_name(message.name, message.dataset, replaces=message.replaces)
        if not error and len(set(names)) < len(names):
            error = "two parts of a dataset have the same name: give them others"
        if error:
            return send_reply(wire.DatasetProgress(False, error=error))
        pending = self._pending.get(message.dataset)
        previous = pending
        if previous is None and len(self._pending) >= PENDING_MAX:
            return send_reply(
                wire.DatasetProgress(False, error="too many datasets are written at a time: try again later")
            )
        if pending is None or pending.record is None:
            pending = _Pending(message, self._key(message.dataset))
            self._pending[message.dataset] = pending
            pending.last_failure = "" if previous is None else previous.last_failure
        pending.reply = send_reply
        pending.reply_deadline = self._time.monotonic() + ANSWER_S
        self._refresh_workers()
        return self._advance_commit(pending)

    def holders(self, name: str) -> dict[str, tuple[str, ...]]:
        """Returns a map from each part name of a dataset to the workers that hold the part."""
        record = self._written.get(name)
        if record is None:
            return {}
        return {part.name: self._upkeep.places.holders(record.id, number) for number, part in enumerate(record.parts)}

    # ---- commits ------------------------------------------------------------------------------------

    def _advance_commit(self, pending: _Pending) -> None:
        """Replicates a pending dataset's parts, and commits it once each has enough replicas.

        Until then, reports progress to the driver when a reply is due.
        """
        if pending.record is not None:
            return
        now = self._time.monotonic()
        target = pending.target
        upkeep = self._upkeep
        missing = upkeep.reconcile(target, now, is_written=False, make=lambda number: self._link(pending, number))
        # Only a missing task output is certainly lost. A part that was just uploaded may not be reported yet.
        is_output_lost = any(target.parts[number].output for number in missing)
        remaining = len(target.due)
        is_ready = not remaining and bool(upkeep.present)
        if is_ready and not pending.is_trial:
            parts = [
                DatasetPart(part.name, part.size_bytes, int.from_bytes(part.check, "big"), part.packing)
                for part in target.parts
            ]
            pending.record = DatasetWritten(
                pending.name, target.dataset, target.replicas, self._time.time_ns() // 1_000_000, tuple(parts)
            )
            if pending.name in self._coordinator.scheduler.ledger.datasets:  # replace the old dataset in the same batch
                self._coordinator.keep(DatasetRemoved(pending.name))
            self._coordinator.keep(pending.record)
        elif pending.reply is not None and (is_ready or is_output_lost or now >= pending.reply_deadline):
            reason = clipped(pending.last_failure, TEXT_MAX)
            pending.reply(wire.DatasetProgress(False, tuple(missing), upkeep.hosts(), remaining, reason=reason))
            pending.reply = None

    def _link(self, pending: _Pending, number: int) -> bool:
        """Orders a worker to hard-link a task's output as a part. Returns False if the output cannot be used."""
        dataset = pending.target.dataset
        facts = pending.target.parts[number]
        if not facts.output or number in pending.refused:
            return False
        output = self._output(facts.output)
        if output is None or not output.holder:
            return False
        if output.holder not in self._upkeep.present:
            return True  # either the worker returns, or the scheduler declares the output lost
        key = pending.target.key
        link = wire.LinkPart(dataset, key, number, str(output.attempt), facts.size_bytes, facts.check)
        self._upkeep.order(output.holder, link, number)
        return True

    def _output(self, name: str) -> Output | None:
        """Returns the committed output of the named task, or None if there is none."""
        try:
            return self._coordinator.scheduler.committed(parse_task(name))
        except ValueError:
            return None

    def _drop(self, dataset: str) -> None:
        """Orders all workers to delete their parts of a dataset."""
        self._removed[dataset] = None
        if len(self._removed) > REMOVED_MAX:
            del self._removed[next(iter(self._removed))]
        for worker in self._upkeep.places.workers(dataset):
            self._coordinator.say(worker, wire.DropParts(dataset))

    def on_record_durable(self, record: DatasetWritten | DatasetRemoved) -> None:
        """Applies a commit or removal that has become durable, and replies to the waiting driver."""
        if isinstance(record, DatasetWritten):
            self._written[record.name] = record
            self._names[record.id] = record.name
            self._committed_targets[record.id] = self._target_from_record(record)
            self._due[record.id] = None
            self._claims.pop(record.name, None)
            # Close the dataset to uploads, because every reader gets its key, and every coordinator has it.
            for worker in self._upkeep.present:
                self._send_key(worker, record.id)
            pending = self._pending.pop(record.id, None)
            if pending is not None and pending.reply is not None:
                pending.reply(wire.DatasetProgress(True, (), self._upkeep.hosts()))
            return
        removed = self._written.pop(record.name)
        del self._names[removed.id], self._committed_targets[removed.id]
        self._drop(removed.id)
        if (reply := self._removals.pop(removed.id, None)) is not None:
            reply(wire.DatasetRemoved())

    # ---- periodic work --------------------------------------------------------------------------------

    def _refresh_workers(self) -> None:
        """Updates the set of available workers, and schedules all parts for a check if it has changed."""
        present = {
            worker.name: wire.Holder(worker.name, worker.host, self._ends[worker.name].addresses)
            for worker in self._coordinator.scheduler.workers()
            if worker.state not in GONE and worker.name in self._ends and self._ends[worker.name].addresses
        }
        if self._upkeep.update_workers(present, self._time.monotonic()):
            self._mark_all_due()

    def _mark_all_due(self) -> None:
        """Schedules a replication check of every part of every dataset."""
        for target in (*self._committed_targets.values(), *[pending.target for pending in self._pending.values()]):
            target.mark_all_due()
        self._due = dict.fromkeys(self._committed_targets)

    def run_maintenance(self) -> None:
        """Advances pending commits, repairs replication and removes orphans. Call it a few times a second."""
        self._refresh_workers()
        now = self._time.monotonic()
        if now >= self._next_round:
            self._next_round = math.inf
            self._mark_all_due()
        for pending in list(self._pending.values()):
            if pending.reply is None and now - pending.reply_deadline >= CLAIM_S and pending.record is None:
                del self._pending[pending.target.dataset]  # its driver has gone
            else:
                self._advance_commit(pending)
        for dataset in list(self._due):
            if self._time.monotonic() - now >= MAINTENANCE_BUDGET_S:
                break
            del self._due[dataset]
            if (target := self._committed_targets.get(dataset)) is not None:
                self._upkeep.reconcile(target, now)
                if target.due:
                    self._due[dataset] = None  # requeue after the other datasets
        self._remove_orphans(now)

    def _remove_orphans(self, now: float) -> None:
        """Deletes the parts of datasets whose drivers disappeared before the commit."""
        claimed = {claim.dataset for claim in self._claims.values()}
        unknown = [
            dataset
            for dataset in self._upkeep.places.datasets()
            if dataset not in self._names and dataset not in claimed and dataset not in self._pending
        ]
        self._claims = {name: claim for name, claim in self._claims.items() if now < claim.until}
        for dataset in self._orphans.find_expired(unknown, now):
            workers = self._upkeep.places.workers(dataset)
            self._note(f"removing parts of a deleted or unfinished dataset from {', '.join(workers)}: {dataset}")
            for worker in workers:
                self._coordinator.say(worker, wire.DropParts(dataset))


class _PartList(Sequence[wire.PartFacts]):
    """A lazy view of a committed dataset's parts in their wire format."""

    def __init__(self, parts: tuple[DatasetPart, ...]) -> None:
        self._parts = parts

    def __len__(self) -> int:
        return len(self._parts)

    def __getitem__(self, number):  # type: ignore[no-untyped-def]
        part = self._parts[number]
        return wire.PartFacts(part.name, part.size_bytes, part.check.to_bytes(8, "big"), part.packing)


def _describe_parts(dataset: DatasetWritten, key: bytes, upkeep: PartUpkeep) -> wire.DatasetFound:
    """Returns a dataset's parts with the workers that serve each one, connected workers first."""
    facts = _PartList(dataset.parts)
    holder_indexes = dict[str, int]()
    part_holders = list[tuple[int, ...]]()
    for part in range(len(dataset.parts)):
        holders = [
            worker for worker in upkeep.places.readable_holders(dataset.id, part, facts) if upkeep.find_worker(worker)
        ]
        holders.sort(key=lambda worker: worker not in upkeep.present)
        part_holders.append(tuple([holder_indexes.setdefault(worker, len(holder_indexes)) for worker in holders]))
    all_holders = [holder for holder in map(upkeep.find_worker, holder_indexes) if holder is not None]
    return wire.DatasetFound(dataset.id, dataset.written_ms, key, tuple(facts), tuple(all_holders), tuple(part_holders))


def _summarize(dataset: DatasetWritten, upkeep: PartUpkeep) -> wire.SeenDataset:
    """Returns the entry for a dataset in the dataset listing."""
    facts = _PartList(dataset.parts)
    copies = [upkeep.copies(dataset.id, part, facts) for part in range(len(dataset.parts))]
    min_replicas = min(copies, default=dataset.replicas)
    size = sum(part.size_bytes for part in dataset.parts)
    return wire.SeenDataset(dataset.name, dataset.written_ms, len(dataset.parts), size, dataset.replicas, min_replicas)


def _no_such_dataset_message(name: str) -> str:
    return f"no dataset {name}: 'mrcore cluster ls' lists them"
