"""Stores a job's attempts in numeric columns. At 30 bytes per attempt, the service can hold a million.

The columns hold only the fields used for filtering and sorting. Everything else stays in the job's event log, and each
row has the offset of its event there. :mod:`mrcore.storage.job_history.history_replay` builds objects from the same
events, for commands that print them all.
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
REPRESENTATIVE = 2
"""Row flags. A task's representative attempt is its committed attempt, or else its latest."""
NAMES_MAX = 0xFFFF  # limit for stages, and for workers
TASKS_MAX = 1 << 24
OFFSET_MAX = 0xFFFF_FFFF
ERRORS_MAX = 100
OPERATORS_MAX = 200
SAMPLES_MAX = 5000
_CODES: dict[str, int] = {name: code for code, name in enumerate(OUTCOMES) if code != RUNNING}


class StageRows:
    """The summary of a stage, and the index from its tasks to rows.

    Attributes:
        representative_rows: for each task, the row of its representative attempt plus one, or 0 if it has not started.
        outcomes: the number of attempts with each outcome.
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
        self.representative_rows = array("I")
        self.outcomes = [0] * len(OUTCOMES)
        self.done = 0


class AttemptTable:
    """A columnar table of a job's attempts in start order, built incrementally from its event log.

    Attributes:
        start, seconds, bytes_in, task, stage, worker, outcome, flags, offset: the columns.
        last_s: the time of the last event.
        note_rows, note_offsets: for each note, the row of its attempt and the offset of its event.
        usage: samples of (time, cumulative CPU time, memory).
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
        self.open: dict[str, int] = {}  # rows of unfinished attempts, by attempt ID
        self.last_s = 0.0
        self.end_s = 0.0
        # Recently ended attempts, since a note may follow the end event.
        self._recent: collections.deque[tuple[str, int]] = collections.deque(maxlen=64)
        self._tasks = 0  # total length of ``representative_rows`` over all stages

    def __len__(self) -> int:
        return len(self.start)

    @property
    def read(self) -> float:
        """The fraction of the event log that has been loaded."""
        return 1.0 if self.tail.is_at_end else min(0.999, round(self.tail.offset / max(1, self.tail.size), 3))

    def read_more(self) -> None:
        """Loads the next chunk of events, which takes about 2 ms."""
        for offset, data in self.tail.read():
            if offset > OFFSET_MAX or (line := decode_line(data)) is None:
                continue
            self.last_s = max(self.last_s, line.t / 1e9)
            if line.event == "start":
                self._start(offset, line)
            elif line.event == "end":
                self._end(offset, line)
            else:
                self._other(offset, line)

    def update_open_attempts(self, now_s: float | None) -> None:
        """Extends the duration of unfinished attempts to ``now_s``.

        None means that the job has ended. Once all events are read, such attempts then get the outcome ``unknown``.
        """
        self.end_s = max(self.last_s, (now_s or 0.0) if self.tail.is_at_end else 0.0)
        for name, row in list(self.open.items()):
            self.seconds[row] = self.end_s - self.start[row]
            self.stages[self.stage[row]].end_s = self.end_s
            if now_s is None and self.tail.is_at_end:
                self._close(self.open.pop(name), UNKNOWN)

    def row_of(self, task: str) -> tuple[StageRows, int] | None:
        """Returns the stage and task number for a task ID, or None if it is malformed or its stage is unknown."""
        stage_id, _, number = task.rpartition(".")
        stage_rows = self.stage_by_id.get(stage_id)
        is_number = number.isascii() and number.isdigit() and len(number) < 10
        return (stage_rows, int(number)) if stage_rows is not None and is_number else None

    def _start(self, offset: int, line: Line) -> None:
        """Appends a row for the start event of an attempt."""
        location = self.row_of(line.attempt.rpartition(".")[0])
        if location is None or not self._reserve_task(*location):
            return
        (stage, task) = location
        row = len(self.start)
        worker = self._worker(line.worker)
        if line.attempt in self.open:
            self._close(self.open[line.attempt], UNKNOWN)
        self.open[line.attempt] = row
        self.start.append(self.last_s)
        self.seconds.append(0.0)
        self.bytes_in.append(0.0)
        self.task.append(task)
        self.offset.append(offset)
        self.stage.append(stage.number)
        self.worker.append(worker)
        self.outcome.append(RUNNING)
        self.flags.append(line.speculative)
        stage.outcomes[RUNNING] += 1
        self.workers[worker].attempts += 1
        self.workers[worker].running += 1
        if not stage.representative_rows[task] or self.outcome[stage.representative_rows[task] - 1] != COMMITTED:
            self._set_representative(stage, row)

    def _reserve_task(self, stage: StageRows, task: int) -> bool:
        """Grows a stage's index to include a task. Returns False for a number so large that it must be corrupt."""
        missing = task + 1 - len(stage.representative_rows)
        if missing > 0:
            if self._tasks + missing > TASKS_MAX:
                return False
            stage.representative_rows.frombytes(bytes(missing * stage.representative_rows.itemsize))
            self._tasks += missing
        return True

    def _set_representative(self, stage: StageRows, row: int) -> None:
        """Makes the attempt in ``row`` the one that task lists show for its task, replacing the previous one."""
        task = self.task[row]
        if previous := stage.representative_rows[task]:
            self.flags[previous - 1] &= ~REPRESENTATIVE
        stage.representative_rows[task] = row + 1
        self.flags[row] |= REPRESENTATIVE

    def _end(self, offset: int, line: Line) -> None:
        """Records the duration, outcome and error from the end event of an attempt."""
        row = self.open.pop(line.attempt, None)
        if row is None:
            return
        stage = self.stages[self.stage[row]]
        outcome = _CODES.get(line.outcome, UNKNOWN)
        self.seconds[row] = self.last_s - self.start[row]
        self.bytes_in[row] = line.bytes_in
        self.offset[row] = offset
        stage.end_s = self.last_s
        if outcome == COMMITTED:
            stage.done += self.outcome[stage.representative_rows[self.task[row]] - 1] != COMMITTED
            self._set_representative(stage, row)
        self._close(row, outcome)
        self._recent.append((line.attempt, row))
        if line.error and (line.error in self.errors or len(self.errors) < ERRORS_MAX):
            self.errors.setdefault(line.error, AttemptError(line.error, 0, line.attempt)).count += 1

    def _close(self, row: int, outcome: int) -> None:
        """Sets an attempt's outcome, and updates the totals of its stage and worker."""
        counts = self.stages[self.stage[row]].outcomes
        worker = self.workers[self.worker[row]]
        self.outcome[row] = outcome
        counts[RUNNING] -= 1
        counts[outcome] += 1
        worker.running -= 1
        worker.failed += outcome in (FAILED, LOST)
        worker.busy_s += self.seconds[row]

    def _other(self, offset: int, line: Line) -> None:
        """Records a phase, worker, usage or note event."""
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
                self.note_offsets.append(offset)

    def _worker(self, name: str) -> int:
        """Returns a worker's index, adding it if it is new. Workers beyond ``NAMES_MAX`` share the last index."""
        if name not in self.worker_by_name and len(self.workers) < NAMES_MAX:
            self.worker_by_name[name] = len(self.workers)
            self.workers.append(Worker(name))
        return self.worker_by_name.get(name, NAMES_MAX - 1)
