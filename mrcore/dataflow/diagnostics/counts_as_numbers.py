"""Diagnostics for code that expects ``count()`` to return the number of elements, as in Spark RDDs and Dask bags."""

from __future__ import annotations

from mrcore.dataflow.arguments import warn
from mrcore.plan import nodes

COUNT_IS_NOT_SIZE_MESSAGE = (
    "count() counts each distinct element, and returns a dataset: for the total number, write size()"
)


def is_counts(plan: nodes.Node) -> bool:
    """Whether the last step of a plan is ``count()``."""
    return isinstance(plan, nodes.Group) and isinstance(plan.aggregate, nodes.Counting)


def warn_of_comparison(plan: nodes.Node) -> None:
    """Warns if the dataset being compared with a number is the result of ``count()``.

    This is not an error, because the ``in`` operator compares arbitrary objects.
    """
    if is_counts(plan):
        warn(f"a dataset never equals a number: {COUNT_IS_NOT_SIZE_MESSAGE}")


def warn_of_condition(plan: nodes.Node) -> None:
    """Warns if the dataset being tested for truth is the result of ``count()``.

    This is not an error, because ``counts or other`` may be a test for None.
    """
    if is_counts(plan):
        warn(
            "count() returns a dataset, which is always true: to test whether it has elements, use 'not "
            "dataset.is_empty()'"
        )
