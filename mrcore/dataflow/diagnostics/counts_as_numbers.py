"""What to say if the result of ``count()`` is taken for the number of elements, which it is in RDDs and bags."""

from __future__ import annotations

from mrcore.dataflow.arguments import warn
from mrcore.plan import nodes

COUNTS_ARE_NO_TOTAL = "count() counts each distinct element, and returns a dataset: for the total number, write size()"


def is_counts(plan: nodes.Node) -> bool:
    """Whether the last step of a plan is ``count()``."""
    return isinstance(plan, nodes.Group) and isinstance(plan.aggregate, nodes.Counting)


def warn_of_comparison(plan: nodes.Node) -> None:
    """Warns if counts are compared with a number. It is no error, because ``in`` compares anything with anything."""
    if is_counts(plan):
        warn(f"a dataset never equals a number: {COUNTS_ARE_NO_TOTAL}")


def warn_of_condition(plan: nodes.Node) -> None:
    """Warns if counts are tested for truth. It is no error, because ``counts or other`` may test for None."""
    if is_counts(plan):
        warn("count() returns a dataset, which is always true: to test for elements, write not dataset.is_empty()")
