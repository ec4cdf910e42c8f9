"""Finds the column names of rows after ``score()`` has added a column whose type is known only at run time."""

from __future__ import annotations

from mrcore.plan import nodes
from mrcore.plan.properties import fields_of

REMEDY = (
    "if the model of score() returns numbers, annotate it with -> list[float]; otherwise declare the columns with "
    "named()"
)


def scored_columns(plan: nodes.Node) -> list[str] | None:
    """Returns all column and field names if the plan lacks a schema only because of untyped scores, otherwise None."""
    score_names: list[str] = []
    while (columns := fields_of(plan)) is None:
        if not isinstance(plan, nodes.Curate | nodes.Where | nodes.Sample):
            return None
        if isinstance(plan, nodes.Curate):
            score_names[:0] = dict(plan.step.new_columns)
        plan = plan.input
    return [*[column.name for column in columns], *score_names] if score_names else None
