"""The ``.list`` methods, and the ``.str`` methods that split strings into lists."""

from __future__ import annotations

from typing import Any, NoReturn, get_args

from mrcore.dataflow.expr.operands import Operand, call
from mrcore.dataflow.namespaces import Namespace
from mrcore.engine.expr.expressions import INT_MAX, Call, Col, Lit
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr

_ELEMENTS = {
    "str": "string", "string": "string", "int": "int", "uint": "int", "float": "float", "bool": "bool",
    "boolean": "bool", "object": "json", "dict": "json",
}  # fmt: skip


def _int_operand(name: str, value: Any) -> Any:
    """Validates an integer argument of ``list.NAME()``: an int, an expression, or a column name.

    Returns the operand.
    """
    if isinstance(value, str):
        return Col(value)
    if not isinstance(value, Operand) and (type(value) is not int or abs(value) > INT_MAX):
        raise UsageError(f"list.{name}({value!r}): pass an int, an expression, or the name of a column")
    return value


def _separator_operand(name: str, value: Any) -> Any:
    """Checks that the separator passed to the method ``name`` is a str or an expression, and returns it."""
    if not isinstance(value, str | Operand):
        raise UsageError(f"{name}({value!r}): the separator must be a str or an expression, as in {name}(',')")
    return value


def cast_elements(lists: Operand, kind: Any) -> Expr:
    """Implements a cast to a list type, such as ``list[int]`` or its Polars equivalent, by converting each element."""
    inner = next(iter(get_args(kind)), getattr(kind, "inner", None))
    name = str(getattr(inner, "__name__", inner)).lower().rstrip("0123456789")
    if name not in _ELEMENTS:
        raise UsageError(f"cast({kind}): use list[str], list[int], list[float], list[bool], or list[object]")
    return call("list.cast", lists, _ELEMENTS[name])


class ListMethods(Namespace):
    """``col("tags").list``: the methods of lists. They return null if the list is null.

    An index or a length is an int, an expression, or the name of a column. Negative indices count from the end.

    ``sort``, ``reverse`` and ``unique`` take 16 bytes of memory for each element.

    Example:
        >>> rows = mr.from_dict({"x": [[3, 1, 2], [5]]})
        >>> rows.with_columns(length=mr.col("x").list.len(), first=mr.col("x").list[0]).show()
        x          length  first
        json       int     int
        [3, 1, 2]  3       3
        [5]        1       5
    """

    __slots__ = ()

    def _list_call(self, name: str, *arguments: Any) -> Expr:
        """Returns the expression that applies the operation ``list.NAME`` to these lists."""
        return self._call(f"list.{name}", *arguments, "")  # the planner fills in the element type

    def len(self) -> Expr:
        """The number of elements, nulls included.

        Example:
            >>> rows = mr.from_dict({"x": [[3, None, 2], []]})
            >>> rows.with_columns(length=mr.col("x").list.len()).show()
            x             length
            json          int
            [3, None, 2]  3
            []            0
        """
        return self._list_call("len")

    def get(self, index: int | str | Expr, *, null_on_oob: bool = False) -> Expr:
        """The element at a 0-based index. An index out of bounds is an error, or gives null with ``null_on_oob``.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], [5]]})
            >>> rows.with_columns(
            ...     second=mr.col("x").list.get(1, null_on_oob=True),
            ...     last=mr.col("x").list.get(-1),
            ... ).show()
            x          second  last
            json       int     int
            [3, 1, 2]  1       2
            [5]                5
        """
        return self._list_call("get", _int_operand("get", index), bool(null_on_oob))

    def __getitem__(self, index: int | str | Expr) -> Expr:
        if type(index).__name__ == "slice":
            raise UsageError("list[a:b] is not supported: write list.slice(offset, length), list.head() or list.tail()")
        return self.get(index)

    def __iter__(self) -> NoReturn:
        raise UsageError("an expression has no elements until a job runs: explode() gives a row for each list element")

    def first(self) -> Expr:
        """The first element; null if there is none.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], []]})
            >>> rows.with_columns(first=mr.col("x").list.first()).show()
            x          first
            json       int
            [3, 1, 2]  3
            []
        """
        return self.get(0, null_on_oob=True)

    def last(self) -> Expr:
        """The last element; null if there is none.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], []]})
            >>> rows.with_columns(last=mr.col("x").list.last()).show()
            x          last
            json       int
            [3, 1, 2]  2
            []
        """
        return self.get(-1, null_on_oob=True)

    def contains(self, item: Any, *, nulls_equal: bool = True) -> Expr:
        """Whether the list contains a value, which may be an expression.

        If ``nulls_equal`` is false, searching for null gives null.

        Example:
            >>> rows = mr.from_dict({"tags": [["red", "new"], ["blue"]]})
            >>> rows.with_columns(is_new=mr.col("tags").list.contains("new")).show()
            tags            is_new
            json            bool
            ['red', 'new']  True
            ['blue']        False
        """
        return self._list_call("contains", item, bool(nulls_equal))

    def join(self, separator: str | Expr, *, ignore_nulls: bool = True) -> Expr:
        """Joins the list's strings with a separator. If ``ignore_nulls`` is false, a null element gives null.

        Example:
            >>> rows = mr.from_dict({"tags": [["red", "new"], ["blue"]]})
            >>> rows.with_columns(text=mr.col("tags").list.join(", ")).show()
            tags            text
            json            string
            ['red', 'new']  red, new
            ['blue']        blue
        """
        return self._list_call("join", _separator_operand("list.join", separator), bool(ignore_nulls))

    def sum(self) -> Expr:
        """The sum of the numbers, or the count of true values in a list of bools; 0 if there are none.

        A sum that overflows is an error.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], []]})
            >>> rows.with_columns(sum=mr.col("x").list.sum()).show()
            x          sum
            json       int
            [3, 1, 2]  6
            []         0
        """
        return self._list_call("sum")

    def mean(self) -> Expr:
        """The mean of the numbers; null if there are none.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], []]})
            >>> rows.with_columns(mean=mr.col("x").list.mean()).show()
            x          mean
            json       float
            [3, 1, 2]  2.0
            []
        """
        return self._list_call("mean")

    def min(self) -> Expr:
        """The smallest element. Nulls are ignored, and so is NaN unless there is no other value.

        Example:
            >>> rows = mr.from_dict({"x": [[3, None, 2]]})
            >>> rows.with_columns(min=mr.col("x").list.min()).show()
            x             min
            json          int
            [3, None, 2]  2
        """
        return self._list_call("min")

    def max(self) -> Expr:
        """The largest element. Nulls are ignored, and so is NaN unless there is no other value.

        Example:
            >>> rows = mr.from_dict({"x": [[3, None, 2]]})
            >>> rows.with_columns(max=mr.col("x").list.max()).show()
            x             max
            json          int
            [3, None, 2]  3
        """
        return self._list_call("max")

    def head(self, n: int | str | Expr = 5) -> Expr:
        """A list of the first ``n`` elements.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], [5]]})
            >>> rows.with_columns(head=mr.col("x").list.head(2)).show()
            x          head
            json       json
            [3, 1, 2]  [3, 1]
            [5]        [5]
        """
        return self._list_call("slice", 0, _int_operand("head", n))

    def tail(self, n: int | str | Expr = 5) -> Expr:
        """A list of the last ``n`` elements.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], [5]]})
            >>> rows.with_columns(tail=mr.col("x").list.tail(2)).show()
            x          tail
            json       json
            [3, 1, 2]  [1, 2]
            [5]        [5]
        """
        count = _int_operand("tail", n)
        offset = Call("multiply", (count, Lit(-1))) if isinstance(count, Col) else -count
        return self._list_call("slice", offset, count)

    def slice(self, offset: int | str | Expr, length: int | str | Expr | None = None) -> Expr:
        """The sublist of ``length`` elements that starts at ``offset``; by default up to the end.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], [5]]})
            >>> rows.with_columns(rest=mr.col("x").list.slice(1), middle=mr.col("x").list.slice(1, 1)).show()
            x          rest    middle
            json       json    json
            [3, 1, 2]  [1, 2]  [1]
            [5]        []      []
        """
        return self._list_call(
            "slice", _int_operand("slice", offset), -1 if length is None else _int_operand("slice", length)
        )

    def reverse(self) -> Expr:
        """The list in reverse order.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 2], [5]]})
            >>> rows.with_columns(reversed=mr.col("x").list.reverse()).show()
            x          reversed
            json       json
            [3, 1, 2]  [2, 1, 3]
            [5]        [5]
        """
        return self._list_call("reverse")

    def sort(self, *, descending: bool = False, nulls_last: bool = False) -> Expr:
        """The sorted list. Strings sort by code point, and NaN is the largest float.

        Example:
            >>> rows = mr.from_dict({"x": [[3, None, 1, 2]]})
            >>> rows.with_columns(
            ...     up=mr.col("x").list.sort(),
            ...     down=mr.col("x").list.sort(descending=True, nulls_last=True),
            ... ).show()
            x                up               down
            json             json             json
            [3, None, 1, 2]  [None, 1, 2, 3]  [3, 2, 1, None]
        """
        return self._list_call("sort", bool(descending), bool(nulls_last))

    def unique(self, *, maintain_order: bool = False) -> Expr:
        """The list without duplicates. It always keeps the order of the elements, regardless of ``maintain_order``.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 3, None]]})
            >>> rows.with_columns(unique=mr.col("x").list.unique()).show()
            x                unique
            json             json
            [3, 1, 3, None]  [3, 1, None]
        """
        return self._list_call("unique")

    def n_unique(self) -> Expr:
        """The number of distinct elements. Null counts as one.

        Example:
            >>> rows = mr.from_dict({"x": [[3, 1, 3, None]]})
            >>> rows.with_columns(distinct=mr.col("x").list.n_unique()).show()
            x                distinct
            json             int
            [3, 1, 3, None]  3
        """
        return self._list_call("n_unique")


class SplittingMethods(Namespace):
    """The ``.str`` methods that split strings into lists."""

    __slots__ = ()

    def split(self, by: str | Expr, *, inclusive: bool = False, literal: bool = True, strict: bool = True) -> Expr:
        """The list of the parts between separators. An empty separator splits into characters.

        Args:
            inclusive: each part keeps the separator that ends it.
            literal: if false, ``by`` is a regular expression.
            strict: a pattern that does not parse is always an error, so this must be true.

        Example:
            >>> rows = mr.from_dict({"path": ["docs/guides/cli.md"]})
            >>> parts = mr.col("path").str.split("/")
            >>> rows.select(parts=parts, file=parts.list.last()).show()
            parts                         file
            json                          string
            ['docs', 'guides', 'cli.md']  cli.md
        """
        if not strict:
            raise UsageError(
                "str.split(strict=False) is not supported, because an invalid pattern is always an error: remove "
                "strict="
            )
        if not literal:
            from mrcore.dataflow.namespaces.patterns import checked_pattern

            return self._call("regex.split", checked_pattern("split", by), bool(inclusive))
        return self._call("list.split", _separator_operand("str.split", by), bool(inclusive), "string")

    def splitn(self, by: str | Expr, n: int) -> NoReturn:
        """Not supported: expressions cannot create structs. Use ``split(by).list.get(i, null_on_oob=True)``.

        Example:
            >>> rows = mr.from_dict({"setting": ["color=red", "verbose"]})
            >>> rows.select(value=mr.col("setting").str.split("=").list.get(1, null_on_oob=True)).collect()
            [{'value': 'red'}, {'value': None}]
        """
        raise UsageError(
            "str.splitn() returns a struct, which expressions cannot create: with parts = "
            f"mr.col(...).str.split({by!r}), a field is parts.list.get(0, null_on_oob=True), and the last field is "
            f"parts.list.slice({n} - 1).list.join({by!r})"
        )

    def split_exact(self, by: str | Expr, n: int, *, inclusive: bool = False) -> NoReturn:
        """Not supported: expressions cannot create structs. Use ``split(by).list.get(i, null_on_oob=True)``.

        Example:
            >>> rows = mr.from_dict({"setting": ["color=red", "verbose"]})
            >>> parts = mr.col("setting").str.split("=")
            >>> rows.select(name=parts.list.get(0), value=parts.list.get(1, null_on_oob=True)).collect()
            [{'name': 'color', 'value': 'red'}, {'name': 'verbose', 'value': None}]
        """
        raise UsageError(
            "str.split_exact() returns a struct, which expressions cannot create: compute a column for each field, "
            f"as with mr.col(...).str.split({by!r}).list.get(0, null_on_oob=True)"
        )
