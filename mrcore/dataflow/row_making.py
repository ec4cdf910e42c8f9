"""The steps of datasets that make rows of other elements."""

from __future__ import annotations

from typing import Any, TypeVar

import msgspec

from mrcore.dataflow.arguments import types_of
from mrcore.dataflow.part_methods import PartMethods
from mrcore.errors import UsageError
from mrcore.formats.row_form import Column, check_type
from mrcore.plan import nodes
from mrcore.plan.properties import columns_of, element_type, part_types

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.dataflow.dataset import Dataset

T_co = TypeVar("T_co", covariant=True)


class RowMaking(PartMethods[T_co]):
    """A part of :class:`mrcore.Dataset`."""

    __slots__ = ()

    def extract(self, pattern: str, types: Mapping[str, str | type] | None = None) -> Dataset[dict[str, Any]]:
        """Makes a row of each line that a regular expression matches: a column for each of its named groups.

        The pattern may match anywhere in the line, as with ``re.search``. Lines without a match are left out. A group
        that took no part is null. Text in bytes counts as UTF-8.

        >>> log = mr.read_text("access.log").extract(r'"GET (?P<path>\\S+)[^"]*" (?P<status>\\d+) (?P<size>\\S+)',
        ...                                          types={"size": int})
        >>> log.group_by("path").agg(n=mr.count(), bytes=mr.sum("size")).collect()

        Args:
            pattern: as of Python's ``re``, with groups such as ``(?P<size>\\d+)``.
            types: by column, as for :func:`mrcore.read_csv`; the others are text. What is no such value is null, as
                ``-`` is where a number is expected.

        Raises:
            UsageError: the elements are no text, the pattern does not parse or names no group, or a type is wrong.
        """
        from mrcore.plan.functions.row_makers import Extracted

        if columns_of(self._plan) is not None or element_type(self._plan) == "pairs":
            raise UsageError("extract() of rows or pairs: it takes text: write mr.col('column').extract(pattern)")
        made = Extracted(pattern, types_of(types))
        return self._step(_extracting, made)

    def named(self, *names: str, **types: str | type) -> Dataset[dict[str, Any]]:
        """Makes a row of each element: pairs and other tuples have a column for each part, and all else has one column.

        >>> words = mr.read_text("book.txt").words().count().named("word", "n")
        >>> words.where(mr.col("n") > 9).write_csv("words.csv", single=True)

        mrcore knows the types of text, and of counts. You state those of what your own functions return. Of dicts, the
        columns are the values of these keys.

        >>> visits = mr.read_text("visits.txt", encoding="utf-8").map(str.split).map(lambda v: (v[0], int(v[2])))
        >>> visits.named(visitor=str, seconds=int).group_by("visitor").agg(longest=mr.max("seconds")).collect()

        Args:
            names: of columns whose types are known.
            types: by the names of the columns behind these, as for :func:`mrcore.read_jsonl`.

        Raises:
            UsageError: there are more or fewer parts, a type is unknown, or two columns have one name.
        """
        from mrcore.plan.functions.row_makers import Named

        many, known = len(names) + len(types), part_types(self._plan)
        if known is not None and many != len(known):
            raise UsageError(f"named() with {many} names, and elements with {len(known)}: name each part once")
        given = dict(zip(names, known or [None] * many, strict=False)) | types_of(types)
        if not given or len(given) < many or any(not isinstance(name, str) for name in names):
            raise UsageError("named() gives each column a name of its own: write named('word', 'n')")
        for name, kind in given.items():
            if kind is None:
                raise UsageError(f"named({name!r}): its type is not known: state it, as named({name}=int)")
            check_type(kind, is_json=True)
        made = Named(tuple([Column(name, str(kind)) for name, kind in given.items()]))
        return self._step(nodes.Apply, "map", made)


def _extracting(text: nodes.Node, code: Any) -> nodes.Node:
    """Returns the node that extracts rows. What files have becomes text where it is read, which has better errors."""
    below = text.input if isinstance(text, nodes.Tokens) else text
    if isinstance(below, nodes.Scan) and below.encoding is None:
        scan = msgspec.structs.replace(below, encoding="utf-8")
        text = text.reading((scan,)) if isinstance(text, nodes.Tokens) else scan
    return nodes.Apply(text, "flat_map", code)
