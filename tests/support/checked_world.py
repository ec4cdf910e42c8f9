"""A simulated cluster whose jobs have their results checked: workers that lie, machines that fail, and the laws.

Scheduler, ledger and the choice of early starts are the real ones. All that happens is drawn from a seed. There are at
most as many liars as the job asks to be protected from, and they conspire: all of them tell the same lie of a task. In
some stories, the function itself gives another result each time.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, NamedTuple

from seeded_world import play_seed

from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.executors.coordinator.early_starts import EarlyStarts
from mrcore.scheduler import actions as do
from mrcore.scheduler import events as of
from mrcore.scheduler import records
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.ledger import decode_ledger, encode_ledger
from mrcore.scheduler.ledger_image import read_ledger
from mrcore.scheduler.scheduler import Scheduler
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.testing.checkers.bookkeeping import disagreements
from mrcore.testing.checkers.law import BrokenLawError

if TYPE_CHECKING:
    from collections.abc import Sequence

S = 1_000_000_000
STEPS_MAX = 5_000
"""A story that takes longer has stopped for ever."""


def try_seed(seed: int) -> World:
    """See :func:`seeded_world.play_seed`."""
    return play_seed(World, seed)


class Peer:
    """A worker: what it has been told to run, and what it has said that nobody may have heard."""

    def __init__(self, name: str, host: str, *, lies: float) -> None:
        self.name = name
        self.host = host
        self.lies = lies
        self.generation = 0
        self.is_here = False
        self.running: dict[AttemptId, None] = {}
        self.said: dict[AttemptId, of.AttemptFinished] = {}


class Heard(NamedTuple):
    """An answer that the scheduler took, by the books of the laws."""

    worker: str
    answer: bytes


class World:
    """The story of a seed.

    Attributes:
        runs: how many attempts have finished.
        lied: workers that have told a lie which a durable record has.
        happened: what kinds of things did.
    """

    def __init__(self, seed: int) -> None:
        draw = Random(seed)
        self.draw = draw
        self.further = draw.choice((1, 1, 1, 2))
        self.is_random = draw.random() < 0.15
        self.faults = draw.choice((0, 5, 20))
        count = 2 * self.further + 1 + draw.randint(0, 2)
        hosts = draw.randint(1, count)
        liars = 0 if self.is_random else draw.randint(0, self.further)
        self.peers = {
            name: Peer(name, f"h{number % hosts}", lies=draw.choice((0.2, 1.0)) if number < liars else 0.0)
            for number, name in enumerate(draw.sample([f"w{number}" for number in range(count)], count))
        }
        self.tasks = draw.randint(1, 12)
        self.config = SchedulerConfig(tick_ns=S)
        self.now_ns = 0
        self.runs = 0
        self.journal: list[bytes] = []
        self.lied: dict[str, None] = {}
        self.happened: dict[str, int] = {}
        self.outcome = ""
        self._heard: dict[int, list[Heard]] = {}  # by task, answers with a durable record
        self._begin()
        options = JobOptions(verify_tasks=self.further, hold=True, backoff_ns=S, attempts_max=1000)
        self._tell(of.JobSubmitted("j", (StageSpec(self.tasks),), options))
        self._flush()

    # ---- the coordinator ------------------------------------------------------------------------------

    def _begin(self) -> None:
        """Starts a coordinator on the journal; all connections are new."""
        self.scheduler, self.actions = Scheduler.recover(self.config, read_ledger(None, self.journal), self.now_ns)
        self.early = EarlyStarts()
        for peer in self.peers.values():
            peer.is_here = False
        self._flush()

    def _tell(self, event: of.Event) -> None:
        self.actions += self.scheduler.handle(event, self.now_ns)
        for text in disagreements(self.scheduler):
            broken("bookkeeping", text)

    def _flush(self, left: int = 1 << 30) -> None:
        """Carries out what the scheduler wants, as the coordinator does: some starts first, then the records.

        Args:
            left: after so many steps, the coordinator dies.
        """
        early, self.actions = self.early.pick(self.actions)
        made = [action.record for action in self.actions if isinstance(action, do.AppendJournal)]
        steps: Sequence[do.Action | list[records.Record]] = (*early, made, *self.actions)
        self.actions = []
        for number, step in enumerate(steps):
            if number >= left:
                return
            if isinstance(step, list):
                self.journal += map(records.encode_record, step)
                for record in step:
                    self._check_record(record)
                self.early.mark_durable()
            elif not isinstance(step, do.AppendJournal):
                self._carry_out(step)

    def _carry_out(self, action: do.Action) -> None:
        match action:
            case do.GrantLease():
                self.peers[action.worker].generation = action.generation
            case do.StartAttempt():
                self._check_start(action)
                self.peers[action.worker].running[action.attempt] = None
            case do.CancelAttempt() if action.attempt in self.peers[action.worker].running:
                self._count("told to stop")
                if self.draw.random() < 0.5:  # else it is faster than the word to stop
                    del self.peers[action.worker].running[action.attempt]
                    said = of.AttemptFailed(action.worker, action.generation, action.attempt, FailureClass.CANCELLED)
                    self._tell(said)
            case do.EndJob():
                self.outcome = f"{action.outcome} {action.error}"

    # ---- workers --------------------------------------------------------------------------------------

    def _answer(self, peer: Peer, task: int) -> bytes:
        if self.is_random:
            return b"%d" % self.draw.randint(0, 3)
        return b"lie %d" % task if self.draw.random() < peer.lies else b"truth %d" % task

    def _register(self, peer: Peer) -> None:
        """A worker comes back, perhaps on another host, and names all that it has run or may have to say again."""
        if self.draw.random() < 0.2:
            peer.host = f"h{self.draw.randint(0, 9)}"
        peer.is_here = True
        listed = tuple([(attempt, 0) for attempt in (*peer.running, *peer.said)])
        event = of.WorkerRegistered(peer.name, 1, 1 << 30, 4000, peer.host, True, "", peer.generation, listed)
        self._tell(event)
        self._flush()
        for attempt, said in list(peer.said.items()):  # the coordinator may not have heard it
            self._tell(of.AttemptFinished(peer.name, peer.generation, attempt, 1, 0, {}, said.result))
        self._flush()

    def _finish(self, peer: Peer, *, left: int = 1 << 30) -> None:
        attempt = next(iter(peer.running))
        del peer.running[attempt]
        said = of.AttemptFinished(peer.name, peer.generation, attempt, 1, 0, {}, self._answer(peer, attempt.task))
        self.runs += 1
        peer.said[attempt] = said
        self._tell(said)
        self._flush(left)

    # ---- the story ------------------------------------------------------------------------------------

    def play(self) -> None:
        """Plays the story until the job is done or has failed, then asks the laws of the end."""
        for _ in range(STEPS_MAX):
            self.now_ns += int(self.draw.random() * S)
            if self.faults and self.draw.random() < 0.2:
                self.faults -= 1
                self._fail()
            else:
                self._go_on()
            if self.outcome or (not self.faults and self._is_done()):
                self._check_end()
                return
        broken("ends", f"the job has not ended: {self.scheduler.why_waiting('j')}")

    def _is_done(self) -> bool:
        return all(attempt >= 0 for attempt in self.scheduler.ledger.jobs["j"].stages[0].attempts)

    def _go_on(self) -> None:
        away = [peer for peer in self.peers.values() if not peer.is_here]
        busy = [peer for peer in self.peers.values() if peer.is_here and peer.running]
        if away and self.draw.random() < 0.5:
            self._register(self.draw.choice(away))
        elif busy and self.draw.random() < 0.8:
            self._finish(self.draw.choice(busy))
        else:
            for peer in self.peers.values():
                if peer.is_here:
                    running = tuple([(attempt, 0) for attempt in peer.running])
                    self._tell(of.HeartbeatReceived(peer.name, peer.generation, running))
                    peer.said.clear()
            self._tell(of.TimePassed())
            self._flush()

    def _fail(self) -> None:
        peer = self.draw.choice(list(self.peers.values()))
        match self.draw.choice(("crash", "crash in the middle", "death", "break", "twice", "loss", "failure")):
            case "crash":
                self._count("crash")
                self._begin()
            case "crash in the middle" if peer.is_here and peer.running:
                self._count("crash in the middle")
                self._finish(peer, left=self.draw.randint(0, 4))
                self._begin()
            case "death" if peer.is_here:
                peer.is_here = False
                peer.running.clear()
                peer.said.clear()
                self._tell(of.WorkerEnded(peer.name, peer.generation, of.EndCause.DISCONNECTED))
            case "break" if peer.is_here:
                peer.is_here = False
                self._tell(of.WorkerEnded(peer.name, peer.generation, of.EndCause.BROKEN))
            case "twice" if peer.is_here and peer.said:
                self._count("said twice")
                self._tell(next(iter(peer.said.values())))
            case "loss":
                task = self.draw.randrange(self.tasks)
                number = self.scheduler.ledger.jobs["j"].stages[0].attempts[task]
                if number >= 0:
                    self._count("output lost")
                    self._tell(of.FetchFailed("", 0, AttemptId("j", 0, task, number), LossReason.CORRUPT))
            case "failure" if peer.is_here and peer.running:
                attempt = next(iter(peer.running))
                del peer.running[attempt]
                self._tell(of.AttemptFailed(peer.name, peer.generation, attempt, FailureClass.DEFECT))
        self._flush()

    def _count(self, what: str) -> None:
        self.happened[what] = self.happened.get(what, 0) + 1

    # ---- laws -----------------------------------------------------------------------------------------

    def _check_start(self, start: do.StartAttempt) -> None:
        name = start.worker
        task = start.attempt.task
        if name in self.scheduler.ledger.evicted:
            broken("no_more_work", f"{name} is evicted, and gets {start.attempt}")
        heard = self._heard.get(task, [])
        known = self.scheduler.ledger.jobs["j"].stages[0].answers.get(task, [])
        if len(known) > len(heard):
            broken("answers_first", f"{name} is to check task {task} before the journal has what it checks")
        if any(one.worker == name for one in heard) and not self._agreed(task):
            broken("others_check", f"{name} has answered task {task}, and gets it again")

    def _agreed(self, task: int) -> list[bytes]:
        """Returns the answers of a task that enough different workers have given."""
        by_answer: dict[bytes, dict[str, None]] = {}
        for one in self._heard.get(task, ()):
            by_answer.setdefault(one.answer, {})[one.worker] = None
        return [answer for answer, workers in by_answer.items() if len(workers) >= self.further + 1]

    def _check_record(self, record: records.Record) -> None:
        match record:
            case records.AnswerGiven():
                answer = (
                    self.peers[record.worker]
                    .said[AttemptId(record.job, record.stage, record.task, record.attempt)]
                    .result
                )
                self._heard.setdefault(record.task, []).append(Heard(record.worker, answer))
                if answer.startswith(b"lie"):
                    self._count("lie")
                    self.lied[record.worker] = None
            case records.AttemptCommitted():
                if record.result not in self._agreed(record.task):
                    broken("enough_agree", f"task {record.task} is committed, and too few workers agree")
                if record.result.startswith(b"lie"):
                    broken("true_output", f"a lie is committed for task {record.task}")
            case records.WorkerEvicted():
                self._count("evicted")
                if not self.is_random and record.worker not in self.lied:
                    broken("liars_only", f"{record.worker} is evicted, and has told no lie")
                is_enough = len({worker for _, worker in record.others}) > self.further
                if not is_enough or record.digest == record.others_digest:
                    broken("evidence", f"the record of {record.worker} does not show what is wrong")

    def _check_end(self) -> None:
        ledger = self.scheduler.ledger
        if self.outcome and not self.is_random:
            broken("goes_on", f"liars have made the job fail: {self.outcome}")
        if self.outcome:
            self._count("not deterministic")
            if "another result each time" not in self.outcome or ledger.evicted:
                broken("nobody_blamed", f"{list(ledger.evicted)} are evicted: {self.outcome}")
        elif not self.is_random:
            wrong = [one.worker for some in self._heard.values() for one in some if one.answer.startswith(b"lie")]
            if free := [name for name in dict.fromkeys(wrong) if name not in ledger.evicted]:
                broken("liars_named", f"{free} have lied of tasks that are done, and go on")
        if encode_ledger(read_ledger(None, self.journal)) != encode_ledger(decode_ledger(self.scheduler.snapshot())):
            broken("replay", "the journal makes another ledger than the snapshot")


def broken(law: str, text: str) -> None:
    """Ends the story."""
    raise BrokenLawError(law, text)
