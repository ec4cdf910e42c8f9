"""The scheduler gives up an output only when a reader has missed it, or its holder is lost or serves nobody.

A holder that lives serves nobody if readers on two hosts could not fetch three of its outputs, or one reader tried nine
times and reached the others, or the coordinator is sure of it. Then the scheduler gives up all that it holds in one
answer, and starts nothing there while it avoids the worker. Reports count for a while only.
"""

from __future__ import annotations

from mrcore.base.ids import LossReason
from mrcore.scheduler import events as of
from mrcore.scheduler.actions import RevokeLease, StartAttempt
from mrcore.scheduler.records import OutputLost
from mrcore.scheduler.worker import LIVE, LOST
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.records import Record


class LostForAReason(Promise):
    """Compares losses with the reports and leases that led to them."""

    def __init__(self) -> None:
        self._reports: list[tuple[int, str, str, str, AttemptId]] = []  # when, holder, reader, its host, output
        self._lost: list[tuple[str, OutputLost]] = []  # in this answer, with their holders
        self._holder = ""  # of the output that the event reports
        self._gone: set[str] = set()  # workers that were lost at the last tick

    def on_recovered(self, *_: object) -> None:
        """Forgets the reports, as the new coordinator does."""
        self._reports.clear()

    def on_event(self, event: of.Event, now_ns: int) -> None:
        """Notes where the output is that a reader misses, before the scheduler answers."""
        self._holder = ""
        if isinstance(event, of.FetchFailed) and (output := self.model.scheduler.output(event.output)) is not None:
            self._holder = output.holder

    def on_decided(self, record: Record, event: of.Event) -> None:
        """Collects the losses of an answer."""
        if isinstance(record, OutputLost):
            task = (record.job, record.stage, record.task)
            self._lost.append((self.model.jobs[record.job].holders[task], record))

    def on_answered(self, event: of.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that the event is a reason for each loss, and that a holder that serves nobody is given up."""
        lost = self._lost
        self._lost = []
        is_heard = not any(isinstance(action, RevokeLease) for action in actions)
        is_dark = is_heard and isinstance(event, of.FetchFailed) and self._serves_nobody(event)
        for holder, record in lost:
            if isinstance(event, of.FetchFailed):
                is_missed = event.output == (record.job, record.stage, record.task, record.attempt)
                if not is_missed and not (is_dark and holder == self._holder):
                    self.broken(f"{event} led to {record}")
            elif not isinstance(event, of.TimePassed) or not self._is_lost(holder):
                self.broken(f"{event} led to {record}")
        if is_dark:
            self._check_given_up(self._holder)
            self._check_avoided(actions)
        if isinstance(event, of.TimePassed):
            gone = set(self.model.scheduler._core.lost)
            for holder in sorted(gone - self._gone):
                self._check_given_up(holder)
            self._gone = gone

    def _serves_nobody(self, event: of.FetchFailed) -> bool:
        """Adds a report; returns whether there are enough about its holder."""
        model = self.model
        holder = self._holder
        if not holder or event.reason is not LossReason.UNREACHABLE:
            return False
        host = model.workers[event.worker].host if event.worker else ""
        self._reports.append((model.now_ns, holder, event.worker, host, event.output))
        since_ns = model.now_ns - self.cluster.scenario.config.report_age_ns
        about = [report for report in self._reports if report[1] == holder and report[0] > since_ns]
        readers, hosts, outputs = [{report[part] for report in about} for part in (2, 3, 4)]
        others = {report[1] for report in self._reports if report[0] > since_ns and report[2] == event.worker}
        is_alone = len(readers) == 1 and len(about) >= 9 and others == {holder}
        is_dark = event.is_sure or (len(outputs) >= 3 if len(hosts) > 1 else is_alone)
        if is_dark:
            self._reports = [report for report in self._reports if report[1] != holder] + about[-1:]
        return is_dark

    def _check_given_up(self, holder: str) -> None:
        """Checks that nothing counts as there that only this worker held."""
        scheduler = self.model.scheduler
        number = scheduler.ledger.holder_number(holder)
        for name, job in scheduler._core.jobs.items():
            if number is not None and any(number in stage.ledger.holders for stage in job.stages):
                self.broken(f"{holder} is unreachable, but outputs of {name} still count as available")

    def _check_avoided(self, actions: Sequence[Action]) -> None:
        """Checks that a worker which serves nobody gets no work, if another one can take it."""
        known = self.model.scheduler._core.workers
        holder = self._holder
        build = known[holder].build
        others = [name for name, worker in known.items() if worker.state == LIVE and worker.build == build]
        gets_work = any(isinstance(action, StartAttempt) and action.worker == holder for action in actions)
        if set(others) - {holder} and gets_work:
            self.broken(f"{holder} is unreachable, but is given work")

    def _is_lost(self, holder: str) -> bool:
        worker = self.model.scheduler._core.workers.get(holder)
        return worker is None or worker.state == LOST
