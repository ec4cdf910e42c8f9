"""Finds the records on which a task's functions fail, within one attempt and a few passes over its input.

The definition of a bad record is that of restarting: run the task with fresh functions, and skip the first record that
fails, once it has failed twice. That takes two passes for each bad record, so it is only the fallback. Normally:

1. A *search* runs the task, and continues after each failure. Its output is discarded, unless nothing failed.
2. The records that failed, the *suspects*, must fail again in the same way in *confirmation* passes.
3. The next search omits them, and normally succeeds.

Only the first failure of a pass is certain. A bad record may leave a function's state broken, so that good records fail
after it. Some suspects are therefore confirmed alone, and if one of them succeeds, the task falls back to restarting.

The records most likely to show a broken state are run alone: the first with each class of exception and place in the
code, and the last and a middle one of the longest runs of failures. If a record does not fail again, these checks are
repeated with all good records, which a check for duplicates needs. Then only the first record of each run is tried,
which suits a function that remembers its previous line. If that fails too, the task restarts for each bad record.

This is evidence, not proof; ``docs/guides/malformed-rows.md`` says what it can miss. Proof needs a copy of the state
before each failure. A fork gives one, but takes over a millisecond, and shares connections and files with its parent.

A class with a ``teardown`` may emit what discarded passes have left in globals. Each further search of its task runs in
a new worker, which takes over the findings so far (:mod:`mrcore.engine.python.skip_progress`).

Crashes are not handled here. The scheduler finds those records, and lists them in ``TaskEnv.skip``.
"""

from __future__ import annotations

import bisect
import collections
import heapq
import itertools
from array import array

import msgspec

from mrcore.base.findings import Finding, Kind
from mrcore.base.skip_limit import SKIPS_MAX
from mrcore.engine.interruption import NewWorkerNeeded
from mrcore.engine.python.pass_failures import Failures
from mrcore.engine.python.skip_progress import SkipProgress
from mrcore.engine.skipped_rows import FailedRecords
from mrcore.engine.spec import ElementSource
from mrcore.engine.task_pass import NO_POSITION, PassDiscarded, TaskPass
from mrcore.errors import CorruptionError, JobCancelledError, MrcoreError, StoreUnavailableError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.engine.task_pass import Positions

SEARCHES_MAX = 6  # before the task falls back to restarting
SIGNATURES_MAX = 6  # the kinds of failure that get a pass of their own; each calls setup() and scans the input
FOLLOWERS = 8  # the good records that may fail after each bad one without ending a search early
SUSPECTS_MAX = 2 * SKIPS_MAX  # in one search; each takes 24 bytes
TRANSIENT_FAILURES_MAX = 16  # an attempt fails if more records than this have failed only once
_NONE: Positions = array("q")
_UNLISTED = Kind("", "batches, groups or intermediate records were skipped, which are counted but not listed")


def run_skipping(run: Callable[[], TaskResult], spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Calls ``run``, which runs the task, until it succeeds without the bad records.

    The output does not depend on the limit in ``spec.code.skips``, which only decides whether the task fails.

    Raises:
        UserCodeError, BadRecordError: the task has more bad records than the limit allows.
        NewWorkerNeeded: the search continues in the task's next attempt.
    """
    search = _SkipSearch(run, spec, env)
    return search.run_continuing() or search.run_restarting()


class _SkipSearch:
    """The passes of one attempt, and the bad records that they have found."""

    def __init__(self, run: Callable[[], TaskResult], spec: TaskSpec, env: TaskEnv) -> None:
        assert spec.code is not None
        self._run = run
        self._env = env
        self._limit = spec.code.skips
        self._inputs = len(spec.source.segments if isinstance(spec.source, ElementSource) else spec.spans)
        self._progress = SkipProgress.take_over(spec.code, env)
        self._last_error = FailedRecords(0)  # the error that ended the last pass
        self._reported_bytes = 0

    @property
    def _failed(self) -> FailedRecords | None:
        """The number of bad records, including those that crashed, and the error of one. None if there are none."""
        count = len(self._progress.bad) + len(self._env.skip)
        example = self._progress.example if self._progress.bad else FailedRecords(0)
        return msgspec.structs.replace(example, count=count) if count else None

    def run_continuing(self) -> TaskResult | None:
        """Alternates searches and confirmations. Returns None if their evidence is inconsistent."""
        progress = self._progress
        while progress.searches < SEARCHES_MAX and not progress.is_restarting:
            earlier = progress.suspects
            suspects = self._search(self._may_be_within_limit)
            if not isinstance(suspects, Failures):
                return suspects
            if suspects.positions == earlier:  # it was not a transient failure that prevented their confirmation
                return None
            if any(earlier_at >= at for earlier_at, at in itertools.pairwise(suspects.positions)):
                return None  # confirmation needs an input that is read in the order of its offsets
            if progress.bad and any(at < progress.bad[-1] and not _has(earlier, at) for at in suspects.positions):
                progress.bad = _NONE  # later records were judged in a state that this record should not have changed
            elif not self._confirm_all(suspects):
                # A function that remembers its previous record fails on the record after each bad one.
                firsts = array("q", [index for index in range(len(suspects)) if not suspects.is_consecutive(index)])
                if len(firsts) == 1 < len(suspects):  # the state never recovers, so a search finds one bad record
                    return None
                if len(firsts) < len(suspects):
                    self._confirm(suspects, firsts, runs_all=True)
            progress.suspects = suspects.positions
            progress.searches += 1
        return None

    def run_restarting(self) -> TaskResult:
        """Starts over, and ends each pass at its first failure."""
        if not self._progress.is_restarting:
            self._progress.is_restarting = True
            self._progress.bad = _NONE
        failed_once = self._progress.failed_once
        while isinstance(suspects := self._search(lambda failures: False), Failures):
            (position,) = suspects.positions
            if position in failed_once:
                failed_once.remove(position)
                self._accept([position], suspects.reasons)
            elif len(failed_once) < TRANSIENT_FAILURES_MAX:
                failed_once.add(position)
            else:
                raise self._last_error.error()
        return suspects

    def _may_be_within_limit(self, suspects: Failures) -> bool:
        """Whether a search should go on. A few suspects after each bad record may be good, and do not count."""
        skips_left = self._limit - len(self._progress.bad)
        return suspects.runs <= skips_left and len(suspects) <= min(
            skips_left + FOLLOWERS * suspects.runs, SUSPECTS_MAX
        )

    def _search(self, continues: Callable[[Failures], bool]) -> TaskResult | Failures:
        """Runs the task without the bad records, and returns its result or its failures."""
        if self._env.definitions is not None and self._env.definitions.needs_new_worker:
            self._progress.hand_over(self._env)
            raise NewWorkerNeeded
        failures = Failures(continues)
        search = TaskPass(self._inputs, self._progress.bad, self._progress.reasons, failures.handle)
        if (result := self._run_pass(search, failures)) is None:
            return failures
        findings = result.findings
        if self._progress.bad and not search.has_reported:  # the user would otherwise never see an exception
            findings += (Finding(_UNLISTED, 0, f"one failed with {self._progress.reasons[self._progress.bad[0]]}"),)
        return msgspec.structs.replace(result, failed=self._failed, findings=findings)

    def _confirm_all(self, suspects: Failures) -> bool:
        """Tries to confirm all suspects: at first without most good records, which a function rarely needs to fail."""
        indexes = range(len(suspects))
        return self._confirm(suspects, indexes, runs_all=False) or self._confirm(suspects, indexes, runs_all=True)

    def _confirm(self, suspects: Failures, indexes: Sequence[int], *, runs_all: bool) -> bool:
        """Accepts the suspects with these indexes as bad if all of them fail again, and returns whether they did.

        Args:
            runs_all: run all records that are not suspects, instead of only the last good one before each suspect.
        """
        reasons: dict[int, str] = {}
        for members in _divided(suspects, indexes):
            expected = _ExpectedFailures(suspects, members, allows_consecutive=len(indexes) < len(suspects))
            if runs_all:
                others = (at for at in suspects.positions if not _has(expected.positions, at))
                listed = _merged(self._progress.bad, others)
            else:
                last_good = (suspects.last_good[index] for index in members)
                listed = _merged(expected.positions, (at for at in last_good if at != NO_POSITION))
            failures = Failures(expected.continues)
            confirmation = TaskPass(
                self._inputs, listed, {}, failures.handle, runs_only_listed=not runs_all, is_trial=True
            )
            self._run_pass(confirmation, failures, expected)
            if not expected.are_complete:
                return False
            reasons |= failures.reasons
        # A message may quote the function's state, which was closer to the truth in the search.
        self._accept((suspects.positions[index] for index in indexes), reasons | suspects.reasons)
        return True

    def _accept(self, positions: Iterable[int], reasons: dict[int, str]) -> None:
        """Adds bad records, one of which has ended the last pass. Raises its error if they exceed the limit."""
        self._progress.bad = _merged(self._progress.bad, positions)
        self._progress.reasons |= reasons
        self._progress.example = self._last_error
        if (failed := self._failed) is not None and failed.count > self._limit:
            raise failed.limit_error(self._limit)

    def _run_pass(
        self, task_pass: TaskPass, failures: Failures, expected: _ExpectedFailures | None = None
    ) -> TaskResult | None:
        """Runs the task once. Returns None if it fails after a record has, or if it only tests ``expected``."""
        env = self._env
        report = env.progress
        consumed_bytes = 0

        def progress(count: int) -> None:
            # Input that an earlier pass has reported counts as one byte, which shows the task's timeout that it runs.
            nonlocal consumed_bytes
            consumed_bytes += count
            new_bytes = max(consumed_bytes - self._reported_bytes, min(count, 1))
            self._reported_bytes += new_bytes
            report(new_bytes)
            if expected is not None and expected.is_overdue(task_pass.position):
                raise PassDiscarded

        env.progress = progress
        env.current_pass = task_pass
        try:
            return self._run()
        except JobCancelledError, StoreUnavailableError, CorruptionError:
            raise
        except MrcoreError as error:
            # An earlier failure may have caused this error. If not, a later search meets it before any failure.
            if expected is None and not failures:
                raise
            self._last_error = FailedRecords.of(error)
        finally:
            env.progress = report
            env.current_pass = None
            task_pass.close()
        report(1)  # reduce tasks report no bytes
        return None


class _ExpectedFailures:
    """Checks that a confirmation pass fails on its suspects as the search did, and on no other record.

    Args:
        members: the indexes of these suspects.
        allows_consecutive: whether other records may fail directly after a failure.
    """

    def __init__(self, suspects: Failures, members: Sequence[int], *, allows_consecutive: bool) -> None:
        self.positions = array("q", [suspects.positions[index] for index in members])
        self._signatures = array("q", [suspects.signatures[index] for index in members])
        self._allows_consecutive = allows_consecutive
        self._confirmed = 0

    @property
    def are_complete(self) -> bool:
        """Whether all have failed again."""
        return self._confirmed == len(self.positions)

    def is_overdue(self, position: int) -> bool:
        """Whether a pass that has reached ``position`` is beyond the next suspect, which therefore has succeeded."""
        return not self.are_complete and position > self.positions[self._confirmed]

    def continues(self, failures: Failures) -> bool:
        """Checks the latest failure, and returns whether the pass has more to confirm."""
        if failures.positions[-1] != self.positions[self._confirmed]:
            return self._allows_consecutive and failures.is_consecutive(len(failures) - 1)
        if failures.signatures[-1] != self._signatures[self._confirmed]:
            return False
        self._confirmed += 1
        return not self.are_complete


def _divided(suspects: Failures, indexes: Sequence[int]) -> list[Sequence[int]]:
    """Divides suspects among confirmation passes, and returns the indexes for each pass.

    A few *probes* get a pass of their own, where no other failure can affect them. They are the suspects most likely to
    be good if any are: a record that fails because of an earlier one usually fails in another way, or else directly
    after it. The first suspect is a probe too, so that the last pass runs all others without it.
    """
    first_by_signature: dict[int, int] = {}
    counts: collections.Counter[int] = collections.Counter()
    for index in indexes:
        first_by_signature.setdefault(suspects.signatures[index], index)
        counts[suspects.signatures[index]] += 1
    probes = {indexes[0], *[first_by_signature[signature] for signature, _ in counts.most_common(SIGNATURES_MAX)]}
    if len(indexes) == len(suspects) > suspects.runs:
        longest_run = _longest(suspects.last_good)
        longest_alike = _longest(zip(suspects.last_good, suspects.signatures, strict=True))
        probes |= {longest_run[-1], longest_alike[len(longest_alike) // 2]}
    others = array("q", (index for index in indexes if index not in probes))
    # A later probe is more likely to be good, which ends the confirmation.
    return [*[[probe] for probe in sorted(probes, reverse=True)], *filter(None, [others])]


def _longest(values: Iterable[object]) -> range:
    """Returns the indexes of the longest run of equal values."""
    longest = range(0)
    start = 0
    for _, run in itertools.groupby(values):
        stop = start + sum(1 for _ in run)
        longest = max(longest, range(start, stop), key=len)
        start = stop
    return longest


def _merged(first: Iterable[int], second: Iterable[int]) -> Positions:
    """Returns the distinct positions of two ascending sequences, in ascending order."""
    return array("q", (position for position, _ in itertools.groupby(heapq.merge(first, second))))


def _has(positions: Positions, position: int) -> bool:
    index = bisect.bisect_left(positions, position)
    return index < len(positions) and positions[index] == position
