"""Takes the plan of a stream apart into steps that Python functions take on single rows."""

from __future__ import annotations

from typing import Any, NamedTuple

from mrcore.errors import UsageError
from mrcore.plan.nodes import Apply, Clocked, EventTime, Explode, GroupBy, InSessions, InWindows, Node, Select, Where
from mrcore.plan.physical.operator_choice import operator_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    Step = Callable[[Any], Iterable[Any]]


class RowSteps(NamedTuple):
    """What a stream does with a row.

    Attributes:
        before: what makes the rows that get a time.
        clock: says when a row happened.
        between: steps before the windows.
        windows, groups: what is made of the rows.
        after: steps on the rows of groups.
        functions: those of the user behind the clock.
    """

    before: Node
    clock: Clocked
    between: list[Step]
    windows: InWindows | InSessions
    groups: GroupBy
    after: list[Step]
    functions: list[Callable[..., Any]]


_WANTED: dict[type[Node], str] = {GroupBy: "window().group_by().agg()", Clocked: "with_time()"}


def row_steps(plan: Node) -> RowSteps:
    """Returns the steps of a plan without its end.

    Args:
        plan: as :func:`mrcore.plan.rewrite.row_columns.state_columns` returns it.

    Raises:
        UsageError: it has other steps.
    """
    functions: list[Callable[..., Any]] = []
    after, groups = steps_behind(plan, GroupBy, functions)
    assert isinstance(groups, GroupBy)
    windows = groups.input
    if not isinstance(windows, InWindows | InSessions):
        raise UsageError(
            "group_by() without a window(): a stream has no last row: add window() before it, or changes() after it"
        )
    between, clock = steps_behind(windows.input, Clocked, functions)
    assert isinstance(clock, Clocked)
    return RowSteps(clock.input, clock, between, windows, groups, after, functions)


def steps_behind(plan: Node, end: type[Node], functions: list[Callable[..., Any]]) -> tuple[list[Step], Node]:
    """Returns the steps on single rows behind a node of this kind, and the node."""
    found: list[Step] = []
    while not isinstance(plan, end):
        if isinstance(plan, Where | Select | Explode):
            found.insert(0, step_of(plan))
        elif isinstance(plan, Apply) and plan.kind in ("map", "filter", "flat_map"):
            functions.insert(0, plan.code)
            found.insert(0, _as_flat_map(plan.kind, plan.code))
        elif not isinstance(plan, EventTime):  # when a row happened matters only to windows
            raise UsageError(f"{_WANTED.get(end, 'a reader such as read_csv()')} is missing: stream windows need rows")
        plan = plan.input
    return found, plan


def step_of(node: Where | Select | Explode) -> Step:
    """Returns a step of expressions as Python takes it."""
    operator = operator_of(node)
    assert operator is not None
    return _as_flat_map(*operator.python_step())


def _as_flat_map(kind: str, function: Callable[[Any], Any]) -> Step:
    if kind == "map":
        return lambda element: (function(element),)
    if kind == "filter":
        return lambda element: (element,) if function(element) else ()
    return function


def run_steps(steps: Sequence[Step], element: Any) -> list[Any]:
    """Returns what becomes of an element."""
    found = [element]
    for step in steps:
        found = [made for one in found for made in step(one)]
    return found
