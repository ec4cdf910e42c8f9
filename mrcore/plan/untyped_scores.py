"""What is known of rows after ``score()`` has added a column whose type only the job can tell: their names."""

from __future__ import annotations

from mrcore.plan import nodes
from mrcore.plan.properties import fields_of

REMEDY = "if the model of score() returns numbers, annotate it with -> list[float]; else declare them with named()"


def scored_columns(plan: nodes.Node) -> list[str] | None:
    """Returns the names of the columns and their fields, if only such scores keep a plan from having a schema."""
    added: list[str] = []
    while (known := fields_of(plan)) is None:
        if not isinstance(plan, nodes.Curate | nodes.Where | nodes.Sample):
            return None
        if isinstance(plan, nodes.Curate):
            added[:0] = dict(plan.step.new_columns)
        plan = plan.input
    return [*[column.name for column in known], *added] if added else None
