"""Finds the steps of a plan that take one row at a time, and runs them in Python where native code cannot."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.engine.column_names import TIMES
from mrcore.engine.functions import python_step
from mrcore.engine.operators.row_spec import Clock, RowStep, Select, TooLate, Where, is_native_step
from mrcore.engine.scan.pruning import may_fail
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.explain import show_node
from mrcore.plan.physical.operator_choice import operator_of
from mrcore.plan.properties import below_native_steps
from mrcore.streaming.planner.row_writes import may_write
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.plan.nodes import Node

    Run = Callable[[Any], list[Any]]

EXPRESSION_STEPS = nodes.Where | nodes.Select | nodes.Explode
_ROW_STEPS = EXPRESSION_STEPS | nodes.Apply | nodes.Tokens | nodes.Batches | nodes.RowBatches


def steps_above(plan: Node) -> tuple[list[Node], Node]:
    """Returns a plan's trailing per-element steps in execution order, and the node that they read."""
    steps: list[Node] = []
    while isinstance(plan, _ROW_STEPS):
        steps.append(plan)
        plan = plan.input
    return steps[::-1], plan


def native_step(node: Node) -> RowStep | None:
    """Returns the native step for a plan node, or None if it must run in Python."""
    step = operator_of(node) if isinstance(node, EXPRESSION_STEPS) else None
    return step if isinstance(step, RowStep) and is_native_step(step) else None


def last_python_step(plan: Node) -> Node:
    """Returns the last node that must run in Python, in a plan with functions. Later steps can run natively."""
    last = below_native_steps(plan) or plan
    # Exploded rows need the function operator's row numbers.
    while plan is not last and not isinstance(plan, nodes.Explode):
        plan = plan.inputs[0]
    return plan


def may_change_types(rows: Node) -> bool:
    """Whether a filter function may modify the rows after the last step that determines their types."""
    for node in reversed(nodes.walk(rows)):
        if isinstance(node, nodes.Apply) and (node.kind != "filter" or may_write(node.code)):
            return node.kind == "filter"
    return False


def run_of(steps: Sequence[Node], first: Callable[[Any], Any] | None = None) -> Run:
    """Returns a function that runs the steps on one element in Python and returns the list of results.

    Args:
        first: a function to apply to the element before the steps.

    Raises:
        UsageError: a step needs whole batches.
    """
    functions = [] if first is None else [("map", first)]
    for node in steps:
        if isinstance(node, nodes.Apply) and node.kind in ("map", "filter", "flat_map"):
            functions.append((node.kind, node.code))
        elif isinstance(node, EXPRESSION_STEPS) and (operator := operator_of(node)) is not None:
            functions.append(python_step(operator))
        else:
            call = show_node(node).partition("(")[0]
            raise UsageError(f"{call}() of a stream must come before with_time(), join() and group_by(): move it there")
    return functools.partial(run_steps, functions)


def run_steps(functions: Sequence[tuple[str, Callable[[Any], Any]]], element: Any) -> list[Any]:
    """Runs an element through (kind, function) steps and returns the results."""
    elements = [element]
    for kind, function in functions:
        if kind == "flat_map":
            elements = [result for item in elements for result in function(item)]
        else:
            elements = [*map(function, elements)] if kind == "map" else [*filter(function, elements)]
    return elements


def trial_of(steps: Iterable[RowStep]) -> tuple[tuple[str, Callable[[Any], bool]], ...]:
    """Returns a filter that test-runs native steps in Python when bad rows are skipped; empty if they cannot fail.

    A failure can be traced to its input row only directly after the functions that produced the failing row.
    """
    trial_steps: list[Where | Select] = []
    for step in steps:
        if isinstance(step, Where | Select):
            trial_steps.append(step)
        elif not isinstance(step, Clock | TooLate):
            break
    expressions = [step.condition for step in trial_steps if isinstance(step, Where)]
    expressions += [value for step in trial_steps if isinstance(step, Select) for _, value in step.columns]
    if not any(map(may_fail, expressions)):
        return ()
    return (("filter", functools.partial(_try_steps, [python_step(step) for step in trial_steps])),)


def _try_steps(functions: Sequence[tuple[str, Callable[[Any], Any]]], row: dict[str, Any]) -> bool:
    """A filter that keeps every row, but test-runs later steps on a copy while the worker is isolating bad rows.

    Any error is then raised here, where it can still be traced to its input row.
    """
    if bad_rows.current().is_careful:
        run_steps(functions, {**row, **dict.fromkeys(TIMES, 0)})
    return True
