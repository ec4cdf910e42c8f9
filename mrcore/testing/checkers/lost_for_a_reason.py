"""Invariant: an output is declared lost only if a fetch of it failed, or its worker is lost or unreachable.

A live worker is unreachable if readers on two hosts failed to fetch three of its outputs, if a single reader failed
nine times while reaching all other workers, or if the coordinator is certain of it. The scheduler then declares all of
the worker's outputs lost at once, and starts nothing there while it avoids the worker. Failure reports expire after a
while.
"""

from __future__ import annotations

from mrcore.base.ids import LossReason
from mrcore.scheduler import events
from mrcore.scheduler.actions import RevokeLease, StartAttempt
from mrcore.scheduler.records import OutputLost
from mrcore.scheduler.worker import LIVE, LOST
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.records import Record


class LostForAReason(ModelLaw):
    """Checks each lost output against the fetch failures and expired leases that justify it."""

    def __init__(self) -> None:
        self._reports: list[tuple[int, str, str, str, AttemptId]] = []  # when, holder, reader, its host, output
        self._lost: list[tuple[str, OutputLost]] = []  # the outputs lost during the current event, with their workers
        self._holder = ""  # the worker with the output that the current event failed to fetch
        self._gone: set[str] = set()  # workers that were lost at the last tick

    def on_recovered(self, *_: object) -> None:
        """Forgets the reports, as the new coordinator does."""
        self._reports.clear()

    def on_event(self, event: events.Event, now_ns: int) -> None:
        """Records which worker holds the output of a failed fetch, before the scheduler handles the event."""
        self._holder = ""
        if isinstance(event, events.FetchFailed) and (output := self.model.scheduler.output(event.output)) is not None:
            self._holder = output.holder

    def on_decided(self, record: Record, event: events.Event) -> None:
        """Collects the outputs that the current event causes to be declared lost."""
        if isinstance(record, OutputLost):
            task = (record.job, record.stage, record.task)
            self._lost.append((self.model.jobs[record.job].holders[task], record))

    def on_answered(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that the event justifies each loss, and that an unreachable worker's outputs are all dropped."""
        lost = self._lost
        self._lost = []
        is_accepted = not any(isinstance(action, RevokeLease) for action in actions)
        is_unreachable = is_accepted and isinstance(event, events.FetchFailed) and self._record_fetch_failure(event)
        for holder, record in lost:
            if isinstance(event, events.FetchFailed):
                is_failed_output = event.output == (record.job, record.stage, record.task, record.attempt)
                if not is_failed_output and not (is_unreachable and holder == self._holder):
                    self.report_violation(
                        f"a failed fetch caused the loss of an unrelated output: {event} led to {record}"
                    )
            elif not isinstance(event, events.TimePassed) or not self._is_lost(holder):
                self.report_violation(
                    f"an output was declared lost without a failed fetch or an expired lease: {event} led to {record}"
                )
        if is_unreachable:
            self._check_outputs_dropped(self._holder)
            self._check_avoided(actions)
        if isinstance(event, events.TimePassed):
            lost_workers = set(self.model.scheduler._core.lost)
            for holder in sorted(lost_workers - self._gone):
                self._check_outputs_dropped(holder)
            self._gone = lost_workers

    def _record_fetch_failure(self, event: events.FetchFailed) -> bool:
        """Records a failed fetch, and returns whether the reports now show that the output's worker is unreachable."""
        model = self.model
        holder = self._holder
        if not holder or event.reason is not LossReason.UNREACHABLE:
            return False
        host = model.workers[event.worker].host if event.worker else ""
        self._reports.append((model.now_ns, holder, event.worker, host, event.output))
        since_ns = model.now_ns - self.cluster.scenario.config.report_age_ns
        holder_reports = [report for report in self._reports if report[1] == holder and report[0] > since_ns]
        readers, hosts, outputs = [{report[part] for report in holder_reports} for part in (2, 3, 4)]
        failed_holders = {report[1] for report in self._reports if report[0] > since_ns and report[2] == event.worker}
        has_single_reader_proof = len(readers) == 1 and len(holder_reports) >= 9 and failed_holders == {holder}
        is_unreachable = event.is_sure or (len(outputs) >= 3 if len(hosts) > 1 else has_single_reader_proof)
        if is_unreachable:
            self._reports = [report for report in self._reports if report[1] != holder] + holder_reports[-1:]
        return is_unreachable

    def _check_outputs_dropped(self, holder: str) -> None:
        """Checks that no output held only by this worker still counts as available."""
        scheduler = self.model.scheduler
        number = scheduler.ledger.holder_number(holder)
        for name, job in scheduler._core.jobs.items():
            if number is not None and any(number in stage.ledger.holders for stage in job.stages):
                self.report_violation(f"{holder} is unreachable, but outputs of {name} still count as available")

    def _check_avoided(self, actions: Sequence[Action]) -> None:
        """Checks that an unreachable worker gets no work if another worker could take it."""
        workers = self.model.scheduler._core.workers
        holder = self._holder
        build = workers[holder].build
        eligible = [name for name, worker in workers.items() if worker.state == LIVE and worker.build == build]
        gets_work = any(isinstance(action, StartAttempt) and action.worker == holder for action in actions)
        if set(eligible) - {holder} and gets_work:
            self.report_violation(f"{holder} is unreachable, but is given work")

    def _is_lost(self, holder: str) -> bool:
        worker = self.model.scheduler._core.workers.get(holder)
        return worker is None or worker.state == LOST
