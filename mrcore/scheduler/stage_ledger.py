"""The ledger of a stage: what is durable of its tasks, as a row over several arrays."""

from __future__ import annotations

from array import array

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.records import AnswerGiven

NO_ATTEMPT = -1
SHARED = -1
"""The holder of an output that is on the disk that all workers share."""


class StageLedger:
    """What is durable of a stage. In each array, the index is the number of the task.

    Attributes:
        attempts: number of the committed attempt, or NO_ATTEMPT.
        holders: who holds its output: an index into ``Ledger.holders``, or SHARED.
        sizes: bytes of its output.
        checks: XXH3-64 of its output.
        failures: how many attempts failed, of those that count, since a record was skipped.
        counters: by name, those of the attempt that was committed last, even if its output was lost since.
        results: by task, the results of committed attempts that have one.
        charged: by task and record, how often the task failed on it.
        skipped: by task, the records that it skips.
        spent: by task, the attempts that failed and count, and those whose output was lost. They can do nothing more,
            also if a worker says again how they ended.
        digests: by task, those of committed outputs, if workers say them.
        answers: by task, what workers have answered, if results are checked; of a committed task, the answer that
            counts, once for each worker that gave it.
    """

    __slots__ = (
        "answers", "attempts", "charged", "checks", "counters", "digests", "failures", "holders", "results", "sizes",
        "skipped", "spent",
    )  # fmt: skip

    def __init__(self, tasks: int) -> None:
        self.attempts = array("i", [NO_ATTEMPT]) * tasks
        self.holders = array("i", [SHARED]) * tasks
        self.sizes = array("q", [0]) * tasks
        self.checks = array("Q", [0]) * tasks
        self.failures = array("H", [0]) * tasks
        self.counters: dict[str, array[int]] = {}
        self.results: dict[int, bytes] = {}
        self.charged: dict[tuple[int, bytes], int] = {}
        self.skipped: dict[int, list[bytes]] = {}
        self.spent: dict[int, list[int]] = {}
        self.digests: dict[int, bytes] = {}
        self.answers: dict[int, list[AnswerGiven]] = {}

    def column(self, name: str) -> array[int]:
        """Returns a counter's values for all tasks; a new counter is 0 for each."""
        column = self.counters.get(name)
        if column is None:
            column = array("q", [0]) * len(self.attempts)
            self.counters[name] = column
        return column

    def settle(self, task: int, attempt: int) -> None:
        """Keeps of a task's answers that of the committed attempt, once for each worker that gave it."""
        answers = self.answers.pop(task, [])
        right = next((one.digest for one in answers if one.attempt == attempt), None)
        if right is not None:
            agreeing = {one.worker: one for one in reversed(answers) if one.digest == right}
            self.answers[task] = list(reversed(agreeing.values()))
