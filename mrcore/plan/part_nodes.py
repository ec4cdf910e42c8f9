"""More nodes of :mod:`mrcore.plan.nodes`: they take a part of the elements, or many rows at a time."""

from __future__ import annotations

from mrcore.plan.nodes import Order, Step, Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.row_spec import Sampling
    from mrcore.engine.udf.program import BatchFunction
    from mrcore.formats.row_form import Column


class Limit(Step, frozen=True, eq=False):
    """The first ``limit`` elements, in the order in which :class:`mrcore.plan.nodes.Collect` gives them."""

    limit: int


class FirstOfOrder(Order, frozen=True, eq=False, kw_only=True):
    """Sorted rows of which nobody reads more than the first ``limit``. There may be more of them."""

    limit: int


class Best(Step, frozen=True, eq=False):
    """The first ``limit`` rows of each group, as columns sort them; groups are sorted by their keys.

    Attributes:
        by: the columns of a group's key.
        order: as of :class:`mrcore.plan.nodes.Order`.
        names: of all columns.
        columns: the same, if rows have no others.
    """

    by: tuple[str, ...]
    order: tuple[tuple[str, bool], ...]
    limit: int
    names: tuple[str, ...] = ()
    columns: tuple[Column, ...] = ()


class RowBatches(Step, frozen=True, eq=False):
    """Calls a function with record batches of rows."""

    code: BatchFunction


class Sample(Step, frozen=True, eq=False):
    """About this fraction of the elements. Rewriting the plan replaces it; see :mod:`mrcore.plan.rewrite.samples`."""

    fraction: float
    seed: int


class SampledTable(Table, frozen=True, eq=False, kw_only=True):
    """Some of the rows of files."""

    sample: Sampling
