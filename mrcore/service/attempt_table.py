"""The attempts of one job as columns of numbers: 30 bytes for each, so that a million fit into the service.

The columns have what lists are filtered and sorted by. All else stays in the record, and a row has the offset of its
event there. :mod:`mrcore.storage.job_history.history_replay` makes objects of the same events, for commands that print
them all.
"""

from __future__ import annotations

import collections
from array import array
from typing import get_args

from mrcore.service.event_tail import EventTail, Line, decode_line
from mrcore.service.task_messages import AttemptError, Outcome, Worker

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.job_history.history_reader import StoredJob

OUTCOMES: tuple[Outcome, ...] = get_args(Outcome)
RUNNING, COMMITTED, FAILED, LOST = range(4)
UNKNOWN = OUTCOMES.index("unknown")
SPECULATIVE = 1
STANDS = 2
"""Flags of a row. The attempt that *stands* for its task is the committed one, or else the last."""
NAMES_MAX = 0xFFFF  # stages, and workers
TASKS_MAX = 1 << 24
OFFSET_MAX = 0xFFFF_FFFF
ERRORS_MAX = 100
OPERATORS_MAX = 200
SAMPLES_MAX = 5000
_CODES: dict[str, int] = {name: code for code, name in enumerate(OUTCOMES) if code != RUNNING}


class StageRows:
    """What is known of a stage.

    Attributes:
        standing: for each task, one more than the row that stands for it; 0: it has not begun.
        outcomes: how many attempts have each.
    """

    def __init__(self, number: int, identity: str, line: Line) -> None:
        self.number = number
        self.id = identity
        self.phase = line.name
        self.tasks = line.tasks
        self.operators = line.operators[:OPERATORS_MAX]
        self.plan_stage = line.plan_stage
        self.start_s = line.t / 1e9
        self.end_s = self.start_s
        self.standing = array("I")
        self.outcomes = [0] * len(OUTCOMES)
        self.done = 0


class AttemptTable:
    """See the module. Rows are in the order in which attempts began.

    Attributes:
        start, seconds, bytes_in, task, stage, worker, outcome, flags, offset: the columns.
        last_s: the time of the last event.
        note_rows, note_offsets: for each note, its attempt and its event.
        usage: for each sample, its time, the processor time until then, and the memory.
    """

    def __init__(self, record: StoredJob) -> None:
        self.tail = EventTail(record)
        self.start = array("d")
        self.seconds = array("f")
        self.bytes_in = array("f")
        self.task = array("I")
        self.offset = array("I")
        self.stage = array("H")
        self.worker = array("H")
        self.outcome = array("B")
        self.flags = array("B")
        self.note_rows = array("I")
        self.note_offsets = array("I")
        self.usage: list[tuple[float, float, int]] = []
        self.stages: list[StageRows] = []
        self.stage_by_id: dict[str, StageRows] = {}
        self.workers: list[Worker] = []
        self.worker_by_name: dict[str, int] = {}
        self.errors: dict[str, AttemptError] = {}
        self.open: dict[str, int] = {}  # rows of attempts without an end
        self.last_s = 0.0
        self.end_s = 0.0
        self._recent: collections.deque[tuple[str, int]] = collections.deque(maxlen=64)  # a note may follow the end
        self._tasks = 0  # entries of all ``standing``

    def __len__(self) -> int:
        return len(self.start)

    @property
    def read(self) -> float:
        """How much of the events is in the table."""
        return 1.0 if self.tail.is_at_end else min(0.999, round(self.tail.offset / max(1, self.tail.size), 3))

    def read_more(self) -> None:
        """Takes the next events. Cost: 2 ms."""
        for at, data in self.tail.read():
            if at > OFFSET_MAX or (line := decode_line(data)) is None:
                continue
            self.last_s = max(self.last_s, line.t / 1e9)
            if line.event == "start":
                self._start(at, line)
            elif line.event == "end":
                self._end(at, line)
            else:
                self._other(at, line)

    def settle(self, now_s: float | None) -> None:
        """Lets attempts without an end last until now; None: the job has ended, and nobody knows how they did."""
        self.end_s = max(self.last_s, (now_s or 0.0) if self.tail.is_at_end else 0.0)
        for name, row in list(self.open.items()):
            self.seconds[row] = self.end_s - self.start[row]
            self.stages[self.stage[row]].end_s = self.end_s
            if now_s is None and self.tail.is_at_end:
                self._close(self.open.pop(name), UNKNOWN)

    def row_of(self, task: str) -> tuple[StageRows, int] | None:
        """Returns the stage of a task and its number there; None if there is no such stage."""
        stage, _, number = task.rpartition(".")
        found = self.stage_by_id.get(stage)
        is_number = number.isascii() and number.isdigit() and len(number) < 10
        return (found, int(number)) if found is not None and is_number else None

    def _start(self, at: int, line: Line) -> None:
        found = self.row_of(line.attempt.rpartition(".")[0])
        if found is None or not self._make_room(*found):
            return
        (stage, task) = found
        row = len(self.start)
        worker = self._worker(line.worker)
        if line.attempt in self.open:
            self._close(self.open[line.attempt], UNKNOWN)
        self.open[line.attempt] = row
        self.start.append(self.last_s)
        self.seconds.append(0.0)
        self.bytes_in.append(0.0)
        self.task.append(task)
        self.offset.append(at)
        self.stage.append(stage.number)
        self.worker.append(worker)
        self.outcome.append(RUNNING)
        self.flags.append(line.speculative)
        stage.outcomes[RUNNING] += 1
        self.workers[worker].attempts += 1
        self.workers[worker].running += 1
        if not stage.standing[task] or self.outcome[stage.standing[task] - 1] != COMMITTED:
            self._stand(stage, row)

    def _make_room(self, stage: StageRows, task: int) -> bool:
        """Makes an entry for a task, unless its number is one that only damage can have made."""
        more = task + 1 - len(stage.standing)
        if more > 0:
            if self._tasks + more > TASKS_MAX:
                return False
            stage.standing.frombytes(bytes(more * stage.standing.itemsize))
            self._tasks += more
        return True

    def _stand(self, stage: StageRows, row: int) -> None:
        task = self.task[row]
        if before := stage.standing[task]:
            self.flags[before - 1] &= ~STANDS
        stage.standing[task] = row + 1
        self.flags[row] |= STANDS

    def _end(self, at: int, line: Line) -> None:
        row = self.open.pop(line.attempt, None)
        if row is None:
            return
        stage = self.stages[self.stage[row]]
        outcome = _CODES.get(line.outcome, UNKNOWN)
        self.seconds[row] = self.last_s - self.start[row]
        self.bytes_in[row] = line.bytes_in
        self.offset[row] = at
        stage.end_s = self.last_s
        if outcome == COMMITTED:
            stage.done += self.outcome[stage.standing[self.task[row]] - 1] != COMMITTED
            self._stand(stage, row)
        self._close(row, outcome)
        self._recent.append((line.attempt, row))
        if line.error and (line.error in self.errors or len(self.errors) < ERRORS_MAX):
            self.errors.setdefault(line.error, AttemptError(line.error, 0, line.attempt)).count += 1

    def _close(self, row: int, outcome: int) -> None:
        counts = self.stages[self.stage[row]].outcomes
        worker = self.workers[self.worker[row]]
        self.outcome[row] = outcome
        counts[RUNNING] -= 1
        counts[outcome] += 1
        worker.running -= 1
        worker.failed += outcome in (FAILED, LOST)
        worker.busy_s += self.seconds[row]

    def _other(self, at: int, line: Line) -> None:
        if line.event == "phase" and len(self.stages) < NAMES_MAX:
            stage = StageRows(len(self.stages), f"{line.step}.{line.stage}", line)
            self.stages.append(stage)
            self.stage_by_id[stage.id] = stage
        elif line.event in ("worker", "worker_ended"):
            worker = self.workers[self._worker(line.worker)]
            worker.pid = line.pid or worker.pid
            worker.ended = None if line.event == "worker" else line.how
        elif line.event == "usage" and len(self.usage) < SAMPLES_MAX:
            self.usage.append((self.last_s, line.cpu_s, line.memory))
        elif line.event == "note":
            row = self.open[line.attempt] if line.attempt in self.open else dict(self._recent).get(line.attempt)
            if row is not None:
                self.note_rows.append(row)
                self.note_offsets.append(at)

    def _worker(self, name: str) -> int:
        if name not in self.worker_by_name and len(self.workers) < NAMES_MAX:
            self.worker_by_name[name] = len(self.workers)
            self.workers.append(Worker(name))
        return self.worker_by_name.get(name, NAMES_MAX - 1)
