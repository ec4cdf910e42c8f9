"""The steps of datasets whose elements are rows."""

from __future__ import annotations

from typing import Any, TypeVar

from mrcore.dataflow.time_methods import TimeMethods
from mrcore.engine.expr.expressions import Col
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.properties import columns_of, fields_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Executor
    from mrcore.dataflow.expressions import Expr
    from mrcore.dataflow.grouped import Grouped

T_co = TypeVar("T_co", covariant=True)


class RowMethods(TimeMethods[T_co]):
    """A part of :class:`mrcore.Dataset`."""

    __slots__ = ()

    if TYPE_CHECKING:

        def _of(self, plan: nodes.Node) -> Dataset[Any]: ...

    def where(self, condition: Expr | Callable[[Any], object]) -> Dataset[T_co]:
        """Keeps the rows for which a condition is true, and not null.

        >>> mr.read_csv("sales.csv").where(mr.col("amount") > 9).group_by("country").agg(n=mr.count()).collect()

        Args:
            condition: an expression such as ``mr.col("amount") > 9``, which native code can compute; or a function of
                the row.

        Raises:
            UsageError: there is no such column, or types do not fit.
        """
        from mrcore.dataflow.expressions import Expr
        from mrcore.engine.row_spec import TypesOf, check_condition
        from mrcore.plan.text_numbers import fit_expression

        if not isinstance(condition, Expr):
            return self._step(nodes.Apply, "filter", _function("where", condition))
        made = fit_expression(self._plan, condition.made)
        if (known := schema_of(self._plan)) is not None:
            check_condition(made, TypesOf(known))
        return self._step(nodes.Where, made)

    def select(self, *columns: str, **computed: Any) -> Dataset[dict[str, Any]]:
        """Makes a row of some columns, and of new ones.

        >>> mr.read_csv("sales.csv").select("country", cents=mr.col("amount") * 100).take(3)

        Args:
            columns: names of columns to keep.
            computed: by the names of new columns, expressions, or functions of the row. A function says which type it
                returns, as ``def domain(row) -> str``; it may also return None.

        Raises:
            UsageError: there is no such column, two have one name, types do not fit, or a function does not say what it
                returns.
        """

        if any(not isinstance(name, str) for name in columns):
            raise UsageError("select() of what is no name: write select('a', 'b', c=mr.col('d') + 1)")
        if len({**dict.fromkeys(columns), **computed}) < len(columns) + len(computed):
            raise UsageError("select() of two columns of one name")
        made = [(name, Col(name)) for name in columns]
        return self._select((*made, *_made(computed)), keeps=False)

    def with_columns(self, **computed: Any) -> Dataset[dict[str, Any]]:
        """Adds columns to each row, or replaces them. Arguments and errors are those of :meth:`select`."""
        return self._select(_made(computed), keeps=True)

    def _select(self, columns: tuple[tuple[str, Any], ...], *, keeps: bool) -> Dataset[Any]:
        from mrcore.engine.row_spec import columns_made
        from mrcore.plan.text_numbers import fit_expression

        if not columns:
            raise UsageError("no columns: name some")
        columns = tuple([(name, one if callable(one) else fit_expression(self._plan, one)) for name, one in columns])
        if any(callable(made) for _, made in columns):
            from mrcore.dataflow.returned_types import function_returning
            from mrcore.plan.functions.function_columns import with_functions

            made = [(name, function_returning(name, one) if callable(one) else one) for name, one in columns]
            return self._step(with_functions, tuple(made), keeps)
        if (known := schema_of(self._plan)) is not None:
            columns_made(known, columns)
        return self._step(nodes.Select, columns, keeps)

    def sort_by(self, *columns: str, descending: bool | Sequence[bool] = False) -> Dataset[T_co]:
        """Sorts rows by the values of columns, as :meth:`collect`, :meth:`take` and one file (``single``) show them.

        Rows that are equal in these columns stay in their order. Null is less than all values, and NaN is the largest
        number. Of several part files, each is sorted.

        >>> mr.read_csv("sales.csv").sort_by("amount", descending=True).take(10)

        Args:
            columns: the first one decides, then the next.
            descending: for all of them, or one for each.

        Raises:
            UsageError: there is no such column, or it has values of several types.
        """
        from mrcore.dataflow.grouped import order_of
        from mrcore.plan.text_numbers import fit_order

        return self._step(fit_order, order_of("sort_by", self._plan, columns, descending), nodes.Order)

    def join(
        self, other: Dataset[Any], on: str | Sequence[str] | None = None, how: str = "inner", *,
        left_on: str | Sequence[str] = (), right_on: str | Sequence[str] = (), suffix: str = "_right",
    ) -> Dataset[dict[str, Any]]:  # fmt: skip
        """Joins rows with those of another dataset that have the same key. A null in a key equals nothing.

        The result has the columns of both; those of the key are there once, with their names in this dataset.

        >>> events.join(users, on="user", how="left").group_by("country").agg(n=mr.count())

        Args:
            other: rows; those of one key are held in memory at a time.
            on: columns of the key, if they have the same names in both; else ``left_on`` and ``right_on``.
            how: ``inner``; ``left``, ``right`` and ``outer`` also keep rows without a partner, with nulls in place of
                it; ``semi`` and ``anti`` give the rows of this dataset that have a partner, and those that have none.
            suffix: for columns of ``other`` whose names are taken.

        Raises:
            UsageError: there is no such column, the types of the keys differ, or two columns get one name.
        """
        from mrcore.dataflow.grouped import check_keys_of
        from mrcore.plan.joins import HOWS, check_keys
        from mrcore.plan.text_numbers import NO_COLUMNS, fit_columns, tell_of_keys

        if how not in HOWS:
            raise UsageError(f"no join {how!r}: write one of {', '.join(HOWS)}")
        keys = [(one,) if isinstance(one, str) else tuple(one) for one in ((on, on) if on else (left_on, right_on))]
        if not keys[0] or len(keys[0]) != len(keys[1]):
            raise UsageError("join() without a key: write on='column', or left_on and right_on with as many columns")
        sides = []
        for rows, names, partner, partners in zip((self, other), keys, (other, self), keys[::-1], strict=True):
            schema = schema_of(partner.plan) or NO_COLUMNS
            met = {name: schema[one] for name, one in zip(names, partners, strict=True) if one in schema}
            tell_of_keys(rows.plan, names, meets_others=True)
            sides.append(fit_columns(rows.plan, met))
        made = nodes.Join(sides[0], sides[1], keys[0], keys[1], how, suffix)
        known = [fields_of(side) for side in sides]
        for side, names in zip(sides, keys, strict=True):
            check_keys_of(side, names)
        if known[0] is not None and known[1] is not None:
            check_keys({one.name: one.type for one in known[0]}, {one.name: one.type for one in known[1]}, made)
            fields_of(made)
        else:
            from mrcore.plan.unions import difference

            remedy = difference(self._plan) or difference(other.plan) or "call it before map(), or on select() of them"
            raise UsageError(f"join() of rows whose columns are unknown: {remedy}")
        return self._of(made)

    def to_arrow(self, executor: Executor | None = None, *, plain_types: bool = False) -> Any:
        """Runs the job and returns its rows as a ``pyarrow.Table``, which pandas, Polars and DuckDB take.

        The table is in memory, as the list of :meth:`collect` is. It has the columns that are known before the job
        runs. So it lacks keys of JSON that first stand behind the first MiB of a file, or in the 65th file or a later
        one. A line on standard error then names one, and where it is: state its type when the files are read.

        Args:
            plain_types: all ints are int64, floats double, and so on. Otherwise columns of Parquet and Arrow keep their
                types, except timestamps, which are in UTC without a zone, as in :meth:`collect`.

        Raises:
            UsageError: pyarrow is missing, or the values of a column have no type in common.
        """
        from mrcore.formats.arrow_arrays import table_of
        from mrcore.formats.arrow_library import import_pyarrow

        import_pyarrow()  # before the job runs
        columns = columns_of(self._plan)
        if columns is None:
            return table_of(self.collect(executor), columns)  # type: ignore[arg-type]  # of rows
        from mrcore.plan.functions.known_columns import without_others

        rows = without_others(self._plan, columns)
        from mrcore.runtime.sinks.table import TableSink, table_end

        end = table_end(rows, columns, plain_types=plain_types)
        if end is None:
            return table_of(self._of(rows).collect(executor), columns)
        sink = TableSink(end.columns)  # of the files that tasks write, so that nobody makes objects of rows
        self._finish(end, executor, place=lambda: sink, run=True)
        return sink.table

    def to_pandas(self, executor: Executor | None = None, *, plain_types: bool = False) -> Any:
        """Runs the job and returns its rows as a ``pandas.DataFrame``. It needs pandas beside pyarrow."""
        return self.to_arrow(executor, plain_types=plain_types).to_pandas()

    def to_polars(self, executor: Executor | None = None, *, plain_types: bool = False) -> Any:
        """Runs the job and returns its rows as a ``polars.DataFrame``. It needs Polars beside pyarrow."""
        from mrcore.formats.record_batches import import_polars

        polars = import_polars()  # before the job runs
        return polars.from_arrow(self.to_arrow(executor, plain_types=plain_types))

    def field(self, name: str) -> Dataset[Any]:
        """Takes the values of one column of rows, without nulls.

        >>> mr.read_jsonl("events.jsonl").field("message").words().count().top(20).collect()

        Raises:
            UsageError: there is no such column.
        """
        from mrcore.dataflow.grouped import check_column, types_of
        from mrcore.plan.functions.row_functions import ColumnOf

        self._refuse_estimate()
        known = fields_of(self._plan)
        check_column(name, None if known is None else types_of(known), is_key=True)
        return self._step(nodes.Apply, "flat_map", ColumnOf(name))

    def agg(self, **results: Any) -> Dataset[dict[str, Any]]:
        """Makes one row of aggregates of all rows. If there are none, counts are 0 and sums are null, as in SQL.

        >>> mr.read_csv("sales.csv").agg(n=mr.count(), total=mr.sum("amount")).collect()

        Args:
            results: as of :meth:`Grouped.agg`.

        Raises:
            UsageError: as of :meth:`Grouped.agg`; or no aggregate is named, or the rows have no end.
        """
        from mrcore.dataflow.grouped import aggregates_of
        from mrcore.plan.whole_rows import aggregate_all

        self._refuse_estimate()
        if not results:
            raise UsageError("agg() without an aggregate: write agg(n=mr.count())")
        if not self._plan.is_bounded:
            raise UsageError("agg() of rows without an end: write window() or group_by(all=mr.lit(1)) before it")
        return self._of(aggregate_all(*aggregates_of(self._plan, results)))

    def group_by(self, *columns: str, **computed: Any) -> Grouped[Any]:
        """Groups rows by the values of columns; :meth:`Grouped.agg` then makes a row of each group, sorted by its key.

        >>> mr.read_csv("sales.csv").group_by("country").agg(n=mr.count(), total=mr.sum("amount")).collect()
        >>> mr.read_jsonl("events.jsonl").group_by(day=mr.col("ts").date()).agg(n=mr.count()).collect()

        Args:
            columns: names of columns.
            computed: expressions by the names of new columns, as of :meth:`with_columns`; they follow the others.

        Raises:
            UsageError: there is no such column, or none is named.
        """
        from mrcore.dataflow.grouped import Grouped, check_keys_of

        self._refuse_estimate()
        if computed:
            return self.with_columns(**computed).group_by(*columns, *computed)
        if any(not isinstance(column, str) for column in columns):
            raise UsageError(f"group_by{columns!r}: columns are str, one argument for each: group_by('a', 'b')")
        if not columns or len(set(columns)) < len(columns):
            raise UsageError(f"group_by{columns!r}: name each column once, and at least one")
        check_keys_of(self._plan, columns)
        return Grouped(self._plan, columns, self._of)


def _made(computed: dict[str, Any]) -> tuple[tuple[str, Any], ...]:
    from mrcore.dataflow.expressions import expression_of

    made = [(name, one if callable(one) else expression_of(one).made) for name, one in computed.items()]
    return tuple(made)


def _function(name: str, function: Any) -> Any:
    from mrcore.dataflow.arguments import function_of

    return function_of(name, function)
