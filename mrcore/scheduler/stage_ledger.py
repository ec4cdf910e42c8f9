"""The durable state of a stage's tasks, stored in parallel arrays."""

from __future__ import annotations

from array import array

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.records import AnswerGiven

NO_ATTEMPT = -1
SHARED = -1
"""The holder number of an output that is on shared storage rather than on a worker's local disk."""


class StageLedger:
    """The durable state of a stage. The arrays are indexed by task number.

    Attributes:
        attempts: the number of the committed attempt, or NO_ATTEMPT.
        holders: the worker that stores the output, as an index into ``Ledger.holders``, or SHARED.
        sizes: the size of the output in bytes.
        checks: the XXH3-64 checksum of the output.
        failures: the number of failures charged to the task since it last skipped a bad record.
        counters: for each counter name, the values of the last committed attempts, even if their outputs were lost.
        results: the result of each committed task that has one.
        charged: the number of failures for each pair of task and input record.
        skipped: the input records that each task skips.
        spent: for each task, the attempts that were charged with a failure or whose output was lost. They are ignored
            if a worker reports their outcome again.
        digests: the digest of each committed output, if workers report digests.
        answers: if tasks are verified, the results that workers reported for each task. A committed task keeps only the
            accepted answer, once per worker that gave it.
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
        """Returns a counter's array of per-task values, creating it filled with zeros if the counter is new."""
        column = self.counters.get(name)
        if column is None:
            column = array("q", [0]) * len(self.attempts)
            self.counters[name] = column
        return column

    def forget_failures(self) -> int:
        """Gives every task all its attempts back. Returns how many records the unfinished tasks no longer skip.

        What made those records fail, such as too little memory, may have been corrected.
        """
        self.failures = array("H", [0]) * len(self.attempts)
        self.charged.clear()
        unfinished = [task for task in self.skipped if self.attempts[task] == NO_ATTEMPT]
        return sum([len(self.skipped.pop(task)) for task in unfinished])

    def settle(self, task: int, attempt: int) -> None:
        """Drops the results that workers reported for a task, except those that match the committed ``attempt``.

        Keeps one matching result per worker.
        """
        answers = self.answers.pop(task, [])
        accepted_digest = next((answer.digest for answer in answers if answer.attempt == attempt), None)
        if accepted_digest is not None:
            agreeing = {answer.worker: answer for answer in reversed(answers) if answer.digest == accepted_digest}
            self.answers[task] = list(reversed(agreeing.values()))
