"""Tells the user when a function keeps state of which each task or worker has its own copy.

mrcore cannot make such a result right. Fixed splits would only make it wrong in the same way for all workers, even for
one, and a single worker would slow down every function that has a memo. The analysis cannot tell state from a memo, so
the note is conditional.
"""

from __future__ import annotations

import collections

from mrcore.base.notes import note
from mrcore.engine.operators.task_state import divided_variable
from mrcore.engine.spec import RunSource

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.executors.base import Step


class StateNotes:
    """Prints one note for each function of a job whose state is divided among tasks.

    Args:
        slots: the number of tasks that run at once.

    Attributes:
        plans: the job's task plans, by the name of their file.
    """

    def __init__(self, slots: int) -> None:
        self.plans: dict[bytes, TaskPlan] = {}
        self._slots = slots
        self._task_counts = collections.Counter[tuple[bytes, bool]]()  # by plan, and whether they are reduce tasks
        self._printed: set[str] = set()

    def check(self, step: Step) -> None:
        """Prints the notes for a step that is about to run."""
        tasks = [(spec.code.name, isinstance(spec.source, RunSource)) for spec in step.tasks if spec.code is not None]
        if tasks and step.merge is not None:
            tasks += [(tasks[0][0], True)] * step.merge.tasks
        self._task_counts.update(tasks)
        for name, is_reduce in dict.fromkeys(tasks):
            if name in self.plans and self._task_counts[name, is_reduce] > 1:
                plan = self.plans[name]
                for operator in (plan.reducer, *plan.after) if is_reduce else plan.operators:
                    self._check_operator(operator)

    def _check_operator(self, operator: Operator | None) -> None:
        if operator is None or not (variable := divided_variable(operator, has_one_worker=self._slots == 1)):
            return
        text = (
            f"{operator.describe()} changes {variable}, of which each task or worker has its own copy: if the result "
            "relies on that, it can vary with the number of workers: use distinct(), with_row_index() or sample() "
            "instead, or functools.cache for a cache"
        )
        if text not in self._printed:
            self._printed.add(text)
            note(text)
