"""The table of column aggregates: the functions of ``group_by().agg()`` and of ``mrcore aggregate --agg``.

A plan names an aggregate by its key in :data:`AGGREGATES`, and reaches the entry through
:attr:`mrcore.engine.operators.row_spec.RowAggregate.definition`. Names and native layouts are part of the stored state
of streams and views, so existing entries must not change.
"""

from __future__ import annotations

import importlib
from typing import Any, Literal

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


class Argument(NamedTuple):
    """The argument that follows an aggregate's column. Plans store it as text.

    Attributes:
        keyword: the name of the constructor parameter, which is also the name of the attribute.
        parse: converts the stored text to the argument's value.
        what, example: a description of the argument and a sample value, for error messages.
    """

    keyword: str
    parse: Callable[[str], Any]
    what: str
    example: str


FRACTION = Argument("quantile", float, "a fraction", "0.95")
LIMIT = Argument("k", int, "a count", "20")
SECOND_COLUMN = Argument("other", str, "a second column", "COLUMN")


class Native(NamedTuple):
    """How the kernels compute an aggregate; :mod:`mrcore.engine.rows.group_layout` applies it.

    Attributes:
        result: the final step, one of ``RESULTS`` in :mod:`mrcore.kernels.groupby.gather`.
        states: the accumulators that it reads, as :mod:`mrcore.kernels.groupby.grouping` names them. An aggregate of
            two columns lists none: it gets their sums, squares and products.
        series: instead of states, a holistic aggregate reads a group's values: ``sorted``, in ``input`` order, or as a
            ``sketch``.
    """

    result: str
    states: tuple[str, ...] = ()
    series: str = ""


class Definition(NamedTuple):
    """Everything that the planner, the engine and the command need to know about one aggregate.

    Attributes:
        class_name: the full name of the public class, whose first argument is the column. It is imported on first use.
        takes: ``numbers``; ``ordered`` values; other ``scalar`` values; or ``any``, which includes JSON of mixed types.
        returns: ``int``, a count; ``float``; ``same``, the type of the column; one ``value`` of the column; or a
            ``list`` of its values.
        native: the layout in the kernels.
        untyped: how streams encode values of undeclared types; see :mod:`mrcore.engine.functions.untyped_columns`.
        argument: the argument that follows the column, if there is one.
        options: the constructor arguments that select this entry among those of the same class.
        fallback: the name of a class in :mod:`mrcore.engine.aggregates.column_fallbacks` that wraps the public
            aggregate in the Python tier. It is set if the public aggregate would treat a column differently than the
            kernels do.
        is_order_sensitive: the result depends on the order of the rows.
        usage: the call for error messages, if it is not ``mr.NAME('column')``.
    """

    class_name: str
    takes: Literal["numbers", "ordered", "scalar", "any"]
    returns: Literal["int", "float", "same", "value", "list"]
    native: Native
    untyped: str
    argument: Argument | None = None
    options: Mapping[str, Any] = {}
    fallback: str = ""
    is_order_sensitive: bool = False
    usage: str = ""

    @property
    def cls(self) -> Any:
        """The public class."""
        module, _, name = self.class_name.rpartition(".")
        return getattr(importlib.import_module(module), name)

    @property
    def takes_two_columns(self) -> bool:
        """Whether the argument is another column."""
        return self.argument is SECOND_COLUMN

    def build(self, column: str | None, argument: str = "") -> Any:
        """Returns an instance of the public aggregate class, given the column and the argument as text."""
        keyword_arguments = {self.argument.keyword: self.argument.parse(argument)} if self.argument else {}
        return self.cls(column, **self.options, **keyword_arguments)

    def in_python(self, argument: str) -> Any:
        """Returns the object that aggregates a column's non-null values, or pairs of them, in the Python tier."""
        public = self.cls(**self.options) if self.takes_two_columns else self.build(None, argument)
        if not self.fallback:
            return public
        from mrcore.engine.aggregates import column_fallbacks

        return getattr(column_fallbacks, self.fallback)(public)

    def empty_result(self) -> Any:
        """Returns the result for a group without values."""
        return {"int": 0, "list": []}.get(self.returns)


_SIMPLE = "mrcore.engine.aggregates"
_MOMENTS = "mrcore.engine.aggregates.moments"
_LISTS = "mrcore.engine.aggregates.list_aggregates"
_QUANTILE = "mrcore.engine.aggregates.value_aggregates.Quantile"
_DISTINCT = "mrcore.engine.aggregates.value_aggregates.Distinct"

AGGREGATES: dict[str, Definition] = {
    "count": Definition(f"{_SIMPLE}.Count", "any", "int", Native("values"), "presence"),
    "sum": Definition(f"{_SIMPLE}.Sum", "numbers", "same", Native("state", ("sum",)), "numbers", fallback="Total"),
    "mean": Definition(f"{_SIMPLE}.Mean", "numbers", "float", Native("mean", ("sum",)), "numbers", fallback="Total"),
    "min": Definition(f"{_SIMPLE}.Min", "ordered", "value", Native("state", ("min",)), "ascending", fallback="Extreme"),
    "max": Definition(
        f"{_SIMPLE}.Max", "ordered", "value", Native("state", ("max",)), "descending", fallback="Extreme"
    ),
    "first": Definition(
        f"{_SIMPLE}.First", "any", "value", Native("state", ("first",)), "pickled", is_order_sensitive=True
    ),
    "last": Definition(
        f"{_SIMPLE}.Last", "any", "value", Native("state", ("last",)), "pickled", is_order_sensitive=True
    ),
    "var": Definition(f"{_MOMENTS}.Var", "numbers", "float", Native("variance", ("sum", "squares")), "numbers"),
    "std": Definition(f"{_MOMENTS}.Std", "numbers", "float", Native("deviation", ("sum", "squares")), "numbers"),
    "corr": Definition(
        f"{_MOMENTS}.Corr",
        "numbers",
        "float",
        Native("correlation"),
        "floats",
        SECOND_COLUMN,
        usage="mr.corr('column', 'another')",
    ),
    "median": Definition(
        _QUANTILE,
        "numbers",
        "float",
        Native("between", series="sorted"),
        "numbers",
        options={"quantile": 0.5, "interpolate": True},
    ),
    "quantile": Definition(
        _QUANTILE,
        "ordered",
        "value",
        Native("at", series="sorted"),
        "ascending",
        FRACTION,
        usage="mr.quantile('column', 0.95)",
    ),
    "quantile_cont": Definition(
        _QUANTILE,
        "numbers",
        "float",
        Native("between", series="sorted"),
        "numbers",
        FRACTION,
        {"interpolate": True},
        usage="mr.quantile('column', 0.95, interpolate=True)",
    ),
    "quantile_nearest": Definition(
        _QUANTILE,
        "numbers",
        "float",
        Native("between", series="sorted"),
        "numbers",
        FRACTION,
        {"nearest": True},
        usage="mr.col('column').quantile(0.95)",
    ),
    "approx_quantile": Definition(
        _QUANTILE,
        "numbers",
        "float",
        Native("at", series="sorted"),
        "floats",
        FRACTION,
        {"approx": True},
        usage="mr.quantile('column', 0.95, approx=True)",
    ),
    "distinct": Definition(_DISTINCT, "any", "int", Native("different", series="sorted"), "distinct"),
    "approx_distinct": Definition(
        _DISTINCT,
        "any",
        "int",
        Native("about", series="sketch"),
        "sketches",
        options={"approx": True},
        usage="mr.distinct('column', approx=True)",
    ),
    "top": Definition(
        f"{_LISTS}.TopK",
        "ordered",
        "list",
        Native("top", ("top",)),
        "descending",
        LIMIT,
        fallback="Largest",
        usage="mr.top_k('column', 10)",
    ),
    "collect": Definition(
        f"{_LISTS}.Collect", "scalar", "list", Native("all", series="input"), "pickled", is_order_sensitive=True
    ),
}


def identify(aggregate: object) -> tuple[str, str] | None:
    """Returns the registry name and the argument text of an aggregate, or None if it is not a column aggregate.

    Among the entries of its class, the one with the most matching options wins.
    """
    class_name = f"{type(aggregate).__module__}.{type(aggregate).__qualname__}"
    matches = [
        name
        for name, definition in AGGREGATES.items()
        if class_name == definition.class_name
        and all(type(value)(getattr(aggregate, option)) == value for option, value in definition.options.items())
    ]
    if not matches:
        return None
    name = max(matches, key=lambda name: len(AGGREGATES[name].options))
    argument = AGGREGATES[name].argument
    value = None if argument is None else getattr(aggregate, argument.keyword)
    return name, "" if value is None else str(value)
