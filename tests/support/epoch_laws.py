"""What must hold in each story of :mod:`epoch_world`, whoever dies.

The laws hear what the journal gets and what readers see. From the input and the cuts in the journal alone they work out
which rows an epoch must have, in the way of :mod:`windows_reference`.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NoReturn

from epoch_worker import Row
from windows_reference import Event, answer, story_of, windows_of

from mrcore.streaming.epochs import events as actions
from mrcore.testing.checkers.law import BrokenLawError
from mrcore.windowing.times import TIME_MAX, TIME_MIN

if TYPE_CHECKING:
    from collections.abc import Sequence

    from epoch_input import Input, Plan

    from mrcore.storage.epochs.epoch_records import Epoch, Output, PartitionCut, Record
    from mrcore.streaming.epochs.events import CutDone

Files = dict[str, tuple[Row, ...]]


class Partition:
    """How far a partition was read, by the journal.

    Args:
        before: the same partition, if it had finished and has grown again.
    """

    def __init__(self, cut: PartitionCut, before: Partition | None, floor: int) -> None:
        self.number = cut.number
        self.floor = floor
        self.rows = 0
        self.state = ""
        self.at: int = 0 if before is None else before.at
        self.greatest: int = TIME_MIN if before is None else before.greatest

    def watermark(self, disorder: int) -> int:
        """The time up to which no row is expected."""
        return max(self.floor, self.greatest - disorder - 1)


class Account:
    """What follows from the epochs of a journal, one after the other.

    Attributes:
        events: the rows that were read, each with the watermark of its partition before it.
        rows: that the last epoch must have.
    """

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._partitions = dict[str, Partition]()
        self.events = list[Event]()
        self.rows = set[Row]()
        self.watermark = TIME_MIN
        self._latest = TIME_MIN
        self._counts = Counter[tuple[int, str]]()
        self._changed = set[tuple[int, str]]()
        self._late = 0

    def add(self, record: Epoch) -> None:
        """Takes an epoch."""
        for cut in record.partitions:
            self._read(cut)
        self._pass(record)
        self.rows = self._close(record.watermark)
        if record.is_early:
            self.rows |= {Row(end, key, self._counts[end, key], True) for end, key in self._changed}
            self._changed = set()
        for one in self._partitions.values():
            if one.state == "idle":
                one.floor = record.watermark
        counters = {"rows_kept": len(self.events) - self._late, "rows_late": self._late}
        if dict(record.counters) != {name: count for name, count in counters.items() if count}:
            broken("counters", f"{record.counters} instead of {counters} in epoch {record.epoch}")

    def is_settled(self, stored: Input) -> bool:
        """Whether all rows were read, and the windows have closed that need no other rows for that."""
        if len(self.events) < sum(stored.there.values()):
            return False
        if self._plan.options.early_us is not None and self._changed:
            return False
        if self._plan.options.idle_us is not None:
            return not self._counts
        if all(name in self._partitions and stored.is_complete(name, rows) for name, rows in stored.there.items()):
            return all(end - 1 > self._latest for end, _ in self._counts)
        return True

    def _read(self, cut: PartitionCut) -> None:
        known = self._partitions.get(cut.name)
        if known is None or known.number != cut.number:
            if known is not None and known.state != "finished":
                broken("one_reader", f"{cut} begins while {known.number} is being read")
            known = Partition(cut, known, self.watermark)
            self._partitions[cut.name] = known
        at = int(cut.position)
        if at < known.at or cut.rows != known.rows + at - known.at:
            broken("each_row_once", f"{cut} follows row {known.at}, of {known.rows}")
        for place, (time, key) in enumerate(self._plan.rows[cut.name][known.at : at], known.at):
            event = Event(known.watermark(self._plan.disorder), cut.name, place, time, key)
            self.events.append(event)
            self._count(event)
            known.greatest = max(known.greatest, time)
        known.at = at
        known.rows = cut.rows
        known.state = cut.state
        if cut.watermark != known.watermark(self._plan.disorder):
            broken("floors", f"{cut} has not the watermark {known.watermark(self._plan.disorder)}")

    def _count(self, event: Event) -> None:
        ends = [one.end for one in windows_of(self._plan.windows, event.time) if event.watermark < one.end - 1]
        self._late += not ends
        for end in ends:
            if end - 1 <= self.watermark:
                broken("closed_stay_closed", f"{event} is kept for the window that ends at {end}")
            self._counts[end, event.key] += 1
            self._changed.add((end, event.key))

    def _pass(self, record: Epoch) -> None:
        """Checks how far time has gone on."""
        disorder = self._plan.disorder
        partitions = self._partitions.values()
        self._latest = max([self._latest, *[one.watermark(disorder) for one in partitions]])
        awake = [one.watermark(disorder) for one in partitions if one.state in ("waiting", "active")]
        wanted = max(self.watermark, min(awake) if awake else self._latest)
        goes_with_clock = not awake and self._plan.options.idle_us is not None and record.watermark >= wanted
        if record.watermark != wanted and not record.is_last and not goes_with_clock:
            broken("time", f"the watermark is {record.watermark} instead of {wanted} in epoch {record.epoch}")
        self.watermark = record.watermark

    def _close(self, watermark: int) -> set[Row]:
        closed = [(end, key) for end, key in self._counts if end - 1 <= watermark]
        self._changed -= set(closed)
        return {Row(end, key, self._counts.pop((end, key)), False) for end, key in closed}


class Laws:
    """Witnesses of a story."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._account = Account(plan)
        self._journal: list[Epoch] = []  # from the first epoch on
        self._rows = dict[int, set[Row]]()
        self._seen: dict[int, Files] = {}
        self._empty = 0  # epochs in a row in which nothing has happened
        self._kept = 0  # the epoch behind which the sinks were last noted

    def begin(self) -> None:
        """New workers begin, or somebody wants an epoch to end."""
        self._empty = 0

    def journal(self, record: Epoch) -> None:
        """The journal gets an epoch."""
        if record.epoch != len(self._journal) + 1:
            broken("in_order", f"epoch {record.epoch} follows {len(self._journal)}")
        before = self._account.watermark
        self._journal.append(record)
        self._account.add(record)
        self._rows[record.epoch] = self._account.rows
        is_empty = not record.partitions and not record.outputs and record.watermark == before
        self._empty = self._empty + 1 if is_empty else 0
        if self._empty > 4:  # a cut and the end that somebody wants, each with a snapshot behind it
            broken("rests", f"{self._empty} epochs without anything in them")

    def cut(self, event: CutDone) -> None:
        """A worker was cut. If that has happened before, it is where it was."""
        if event.epoch <= len(self._journal):
            before = {cut.name: cut for cut in self._journal[event.epoch - 1].partitions}
            if moved := [cut for cut in event.cuts if before.get(cut.name, cut) != cut]:
                broken("cuts_stay", f"{moved} in epoch {event.epoch}, and before: {before}")

    def tell_cut(self, epoch: int, partitions: Sequence[PartitionCut]) -> None:
        """Somebody hears how far the stream has read."""
        wanted = {cut.name: cut.position for record in self._journal for cut in record.partitions}
        if epoch != len(self._journal) or any(cut.position != wanted[cut.name] for cut in partitions):
            broken("told_cuts", f"{partitions} are told for epoch {epoch}, and the journal has {wanted}")

    def publish(self, epoch: int, outputs: Sequence[Output], staged: Files) -> None:
        """Readers are about to see what is staged for an epoch."""
        if epoch > len(self._journal):
            broken("journaled_first", f"epoch {epoch} is published, and the journal has {len(self._journal)}")
        if {one.name for one in outputs} != staged.keys():
            broken("right_rows", f"{staged.keys()} are staged for epoch {epoch}, and the journal has {outputs}")
        if self._seen.setdefault(epoch, dict(staged)) != staged:
            broken("seen_stays", f"epoch {epoch} was {self._seen[epoch]} and is {staged}")
        if epoch < max(self._seen) and epoch not in self._rows:
            broken("in_order", f"epoch {epoch} is published behind {max(self._seen)}")
        rows = [row for part in staged.values() for row in part]
        if len(rows) != len(set(rows)) or set(rows) != self._rows[epoch]:
            broken("right_rows", f"epoch {epoch} has {sorted(rows)} instead of {sorted(self._rows[epoch])}")

    def overlap(self, epoch: int, action: actions.Action) -> None:
        """The coordinator does something while an epoch is in flight."""
        match action:
            case actions.WriteJournal() | actions.Publish() | actions.BeginPublish() | actions.Restart():
                broken("one_in_flight", f"{action} while epoch {epoch} is in flight")
            case actions.Cut() if action.epoch > epoch + 1:
                broken("one_in_flight", f"{action} while epoch {epoch} is in flight")
            case actions.TellCut() | actions.Keep() | actions.End():
                broken("published_first", f"{action} while epoch {epoch} is in flight")

    def keep(self, epoch: int) -> None:
        """The sinks and the end of the journal are noted for a snapshot."""
        if epoch != len(self._journal):
            broken("published_first", f"sinks are noted for epoch {epoch}, and the journal has {len(self._journal)}")
        self._kept = epoch

    def compact(self, epoch: int) -> None:
        """A snapshot counts."""
        if epoch != self._kept:
            broken("published_first", f"the snapshot of epoch {epoch} has the sinks of epoch {self._kept}")

    def forget(self, records: Sequence[Record]) -> None:
        """The power has failed, and the journal has only these records."""
        last = records[-1].epoch if records else 0
        del self._journal[last:]
        self._account = Account(self._plan)
        for record in self._journal:
            self._account.add(record)
        for known in (self._rows, self._seen):
            for epoch in [epoch for epoch in known if epoch > last]:
                del known[epoch]

    def is_settled(self, stored: Input) -> bool:
        """Whether nothing more is to be expected of the stream."""
        return self._account.is_settled(stored)

    def end(self, stored: Input, shown: dict[int, Files]) -> None:
        """The stream was drained."""
        wanted = {epoch: rows for epoch, rows in self._rows.items() if rows}
        there = {epoch: {row for part in files.values() for row in part} for epoch, files in shown.items()}
        if there != wanted:
            broken("all_is_seen", f"readers see {there} instead of {wanted}")
        events = sorted(self._account.events)
        if len(events) != sum(stored.there.values()):
            broken("all_is_read", f"{len(events)} rows were read of {stored.there}")
        if self._plan.is_pure and events != story_of(self._plan.rows, self._plan.disorder):
            broken("reference", "other rows are late than if each partition were alone")
        first = answer(events, self._plan.windows, 0).first
        rows = {Row(window.end, key, len(names), False) for (window, key), names in first.items()}
        if rows != {row for files in there.values() for row in files if not row.is_early}:
            broken("reference", f"the rows are not {sorted(rows)}")
        if self._account.watermark != TIME_MAX:
            broken("all_is_seen", "windows are open")


def broken(law: str, text: str) -> NoReturn:
    """Ends the story."""
    raise BrokenLawError(law, text)
