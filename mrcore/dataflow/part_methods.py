"""The steps of datasets that take a part of the elements."""

from __future__ import annotations

from typing import Any, TypeVar

from mrcore.dataflow.arguments import whole_number
from mrcore.dataflow.row_ends import RowEnds
from mrcore.errors import UsageError
from mrcore.plan.nodes import Limit, Sample

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan import nodes

T_co = TypeVar("T_co", covariant=True)


class PartMethods(RowEnds[T_co]):
    """A part of :class:`mrcore.Dataset`."""

    __slots__ = ()

    if TYPE_CHECKING:

        def _step(self, kind: Callable[..., nodes.Node], *fields: object) -> Dataset[Any]: ...

    def limit(self, count: int) -> Dataset[T_co]:
        """Keeps the first ``count`` elements, in the order of :meth:`collect`.

        Without a shuffle before it, the job reads little more than these elements need. Behind :meth:`sort_by`, it only
        sorts what may be among the first rows.

        >>> mr.read_csv("sales.csv").sort_by("amount", descending=True).limit(100).write_csv("best.csv", single=True)
        """
        return self._step(Limit, whole_number(count, 0, "limit of"))

    def sample(self, fraction: float, seed: int = 0) -> Dataset[T_co]:
        """Keeps about this fraction of the elements, in their order. Each is chosen by itself, as if by chance.

        >>> mr.read_parquet("events/").sample(0.001).to_pandas()

        The choice follows from the seed, and from the name of the file and the place in it where an element was read.
        So it is the same whatever the workers, the splits and the other files are. Of elements that a shuffle has made,
        it follows from what they are; equal ones are then all kept or all left out.

        Args:
            fraction: from 0 to 1.
            seed: another one gives another sample.

        Raises:
            UsageError: ``fraction`` is out of range, or ``seed`` is no int.
        """
        if type(fraction) not in (int, float) or not 0 <= fraction <= 1:
            raise UsageError(f"sample of {fraction!r}: write a fraction from 0 to 1, such as 0.01")
        if type(seed) is not int:
            raise UsageError(f"sample with seed {seed!r}: write an int")
        return self._step(Sample, float(fraction), seed)
