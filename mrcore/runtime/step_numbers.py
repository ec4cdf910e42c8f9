"""Numbers the steps of a job, so that a resumed run finds each one in the journal.

In a resumable job with ``n`` stages, step ``k`` of stage ``s`` has the number ``s + k * n``. The number does not depend
on the steps of other stages, whose code may change between runs. Other jobs number their steps consecutively.

A resumed run must determine whether a stage is complete without planning its steps, because the inputs of a complete
stage have been removed. The marker file ``steps-S`` records this: it is empty while stage ``S`` runs, and afterwards
holds the stage's step count. If the file is absent, the stage has one step.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.ownership import own_opener

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from mrcore.storage.intermediate.workdir import WorkDir

_REUSABLE_STEPS_MAX = 100  # steps whose index k within their stage is at least this are never reused
_DIGITS_MAX = 6  # the maximum digits read from a stage's steps-N file


class StepNumbers:
    """Assigns numbers to a job's steps, and records which stages are complete.

    Args:
        stages: the number of stages in the job.
        work: the work directory of a resumable job; None for other jobs.
        is_done: returns whether an earlier run has completed the step with a given number.
    """

    def __init__(self, stages: int, work: WorkDir | None, is_done: Callable[[int], bool]) -> None:
        self._stages = stages
        self._work = work
        self._is_done = is_done
        self._numbers: dict[int, list[int]] = {}
        self._count = 0

    def of(self, stage: int) -> list[int]:
        """Returns the numbers of the stage's steps so far."""
        return self._numbers.get(stage, [])

    def take(self, stage: int, *, is_resumed: bool = True) -> int:
        """Allocates the number of the stage's next step.

        If ``is_resumed`` is false, later runs never reuse the step.
        """
        step_index = len(self.of(stage)) + (0 if is_resumed else _REUSABLE_STEPS_MAX)
        number = self._count if self._work is None else stage + step_index * self._stages
        self._numbers.setdefault(stage, []).append(number)
        self._count += 1
        return number

    def spare(self) -> int:
        """Returns a new number for a step that belongs to no stage, and that no later run reuses."""
        self._count += 1
        return 2 * _REUSABLE_STEPS_MAX * self._stages + self._count

    def is_next_done(self, stage: int) -> bool:
        """Whether an earlier run has completed the stage's next step."""
        return self._work is not None and self._is_done(stage + len(self.of(stage)) * self._stages)

    def is_stage_done(self, stage: int) -> bool:
        """Whether an earlier run has completed all steps of a stage."""
        if self._work is None:
            return False
        try:
            with open(self._work.file(f"steps-{stage}"), "rb", opener=own_opener) as file:
                text = file.read(_DIGITS_MAX)
        except FileNotFoundError:
            text = b"1"
        except OSError:
            return False
        return text.isdigit() and int(text) > 0 and self._is_done(stage + (int(text) - 1) * self._stages)

    def begin(self, stage: int) -> None:
        """Records that a stage is incomplete, unless an earlier run has completed it."""
        if not self.is_stage_done(stage):
            self._record(stage, b"")

    def end(self, stage: int) -> None:
        """Records that a stage is complete."""
        count = len(self.of(stage))
        self._record(stage, None if count == 1 else b"%d" % count)

    def _record(self, stage: int, text: bytes | None) -> None:
        """Writes the stage's marker file, or removes it if ``text`` is None. Does nothing in a non-resumable job."""
        if self._work is None:
            return
        path = self._work.file(f"steps-{stage}")
        with writing(path):
            if text is None:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
                return
            with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_TRUNC, 0o600), "wb") as file:
                file.write(text)


class KeptSteps:
    """The set of step numbers that a resumed run reuses.

    Args:
        stages: the indexes of the unchanged stages.
        before, now: the number of stages in the earlier run and in this run. If they differ, only the first step of
            each stage keeps its number and is reused.
        leading_steps: for each stage that has changed only in part, how many of its first steps are unchanged.
    """

    def __init__(
        self, stages: Collection[int], before: int, now: int, leading_steps: Mapping[int, int] | None = None
    ) -> None:
        self._unchanged_steps = {**(leading_steps or {}), **dict.fromkeys(stages, _REUSABLE_STEPS_MAX)}
        self._count = now
        self._steps = _REUSABLE_STEPS_MAX if before == now else 1

    def __contains__(self, number: object) -> bool:
        if not isinstance(number, int):
            return False
        step_index, stage = divmod(number, self._count)
        return step_index < min(self._steps, self._unchanged_steps.get(stage, 0))
