"""The :class:`Dataset` class: transformations, which build a plan, and actions and sinks, which run it.

A dataset holds one node of :mod:`mrcore.plan.nodes`, and each transformation returns a dataset over a new node. A stage
runs as native code if all of it is supported, and in Python otherwise; the elements and their order are the same.
``explain`` shows which tier is used, and why.

Every program imports this module, so modules that only some methods need are imported inside those methods.
"""

from __future__ import annotations

import os
import sys
from operator import itemgetter
from types import BuiltinFunctionType, FunctionType
from typing import Any, Generic, Literal, NoReturn, TypeVar, cast, overload

import msgspec

from mrcore.base.importing import PausedGC
from mrcore.base.terminal import discard_output
from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import (
    Path,
    explains_calls,
    explains_methods,
    flags_per_sort_key,
    missing_attribute_error,
    operator_name,
    propagates_deferral,
    require_function,
    types_of,
    warn,
    whole_number,
)
from mrcore.dataflow.executors import Executor, options_of, with_limits
from mrcore.dataflow.methods.corpus_methods import CorpusMethods
from mrcore.dataflow.methods.kafka_methods import KafkaMethods
from mrcore.dataflow.methods.postgres_methods import PostgresMethods
from mrcore.dataflow.sink import Sink, explain_end, in_memory, writer_factory_for
from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Clock, ExcludingClock, TypesOf, check_condition
from mrcore.engine.spec import KeyExtraction
from mrcore.errors import UsageError, wrong_column_type
from mrcore.executors.local.early import start_for_plan
from mrcore.formats.registry import FORMATS
from mrcore.formats.row_form import Column, check_type
from mrcore.plan import nodes
from mrcore.plan.key_checks import check_across_lines, check_keys, word_keys
from mrcore.plan.options import parse_split
from mrcore.plan.properties import (
    columns_of,
    element_type,
    fields_of,
    has_groups,
    has_numbers,
    is_materialized_text,
    may_have_rows,
    producer_of,
    schema_of,
)
from mrcore.plan.rewrite.caches import use_caches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Sized
    from typing import TypedDict, Unpack

    from mrcore.connectors.files.cut import Cut
    from mrcore.connectors.sinks import StreamSink
    from mrcore.dataflow.expr.expressions import Expr
    from mrcore.dataflow.expr.series import Series
    from mrcore.dataflow.mapreduce import MapReduce
    from mrcore.dataflow.methods.grouped import Grouped
    from mrcore.dataflow.methods.windowed import Windowed
    from mrcore.dataflow.results import Result
    from mrcore.dataflow.starting import Job
    from mrcore.dataflow.streams import StreamOptions
    from mrcore.dataflow.unbounded.stream_ends import ForEachEpoch, View
    from mrcore.dataflow.unbounded.view_ends import ViewResult
    from mrcore.engine.aggregates import Count, First, Max, Mean, Min, Sum
    from mrcore.engine.aggregates.function_aggregates import Aggregate
    from mrcore.engine.aggregates.list_aggregates import Collect, TopK
    from mrcore.engine.aggregates.moments import Corr, Var
    from mrcore.engine.aggregates.value_aggregates import Distinct, Quantile
    from mrcore.runtime.handle import JobHandle
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import Sink as Place
    from mrcore.streaming.runner.handle import StreamHandle
    from mrcore.streaming.runner.run import StreamResult
    from mrcore.windowing.times import Timedelta
    from mrcore.windowing.windows import Sessions, Sliding, Tumbling

    Names = str | Sequence[str]
    Words = Iterable[str | bytes]

    class Tokenizing(TypedDict, total=False):
        """The arguments that define a word."""

        tokenizer: str
        lower: bool | Literal["keep-dotted-i"]
        stop_words: Words | None

    class Written(TypedDict, total=False):
        """The arguments of a ``write_*()`` method that is called with ``run=False``."""

        reducers: int | None
        single: bool
        overwrite: bool
        resume: bool
        compression: str

    class WrittenRows(Written, StreamOptions, total=False):
        """The arguments of a sink that also accepts streams."""

    class WrittenCells(WrittenRows, total=False):
        """The arguments of the CSV and TSV sinks."""

        escape_formulas: bool | None


T_co = TypeVar("T_co", covariant=True)
K = TypeVar("K")
V = TypeVar("V")
W = TypeVar("W")
N = TypeVar("N", int, float)
TextT = TypeVar("TextT", bound=bytes | str)

UNITS = {"s": (1_000_000, 1), "ms": (1_000, 1), "us": (1, 1), "ns": (1, 1_000)}
"""Microseconds per unit, as a fraction."""


class WriteOptions(NamedTuple):
    """The arguments of the ``write_*()`` methods; :meth:`Dataset.write_tsv` and its siblings document them."""

    reducers: int | None
    single: bool
    overwrite: bool
    resume: bool
    compression: str = "auto"
    escape_formulas: bool | None = None
    partition_by: str | Sequence[str] = ()
    plain_types: bool = False


@explains_methods
class Dataset(CorpusMethods, KafkaMethods, PostgresMethods, Generic[T_co]):
    """A lazy, immutable collection of elements, created by a source such as ``mr.read_text()`` or ``mr.from_items()``.

    A *transformation*, such as :meth:`map` or :meth:`count`, returns a new dataset and runs nothing. An *action*, such
    as :meth:`collect`, or a *sink*, such as :meth:`write_csv`, runs the whole chain as one job. With ``run=False`` they
    return a :class:`mrcore.Sink` instead, and :func:`mrcore.run` runs several of those as one job.

    Elements may have any type. Methods such as :meth:`reduce_by_key`, :meth:`map_values` and :meth:`cogroup` need
    ``(key, value)`` pairs, and :meth:`write_tsv` needs pairs or rows. Two datasets are equal if they apply the same
    steps to the same input.

    ``dataset["name"]`` returns one column as a :class:`Series`.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> totals = sales.filter(mr.col("year") == 2026).group_by("country").agg(total=mr.col("amount").sum())
        >>> totals.collect()
        [{'country': 'DE', 'total': 20.5}]
        >>> sales.select("amount").max().collect()
        [{'amount': 40.0}]
        >>> mr.from_items([1, 2, 3]).map(lambda number: number * 10).sum()
        60
    """

    __slots__ = ("_lineage", "_plan")

    def __init__(self, plan: nodes.Node) -> None:
        if not isinstance(cast("object", plan), nodes.Node):
            raise UsageError(
                f"Dataset() takes a plan, got {plan!r:.60}: write mr.from_items([...]) or mr.read_text(path)"
            )
        self._plan = plan

    @property
    def plan(self) -> nodes.Node:
        """The root node of the logical plan."""
        return self._plan

    def __eq__(self, other: object) -> bool:
        if type(other) is int:
            from mrcore.dataflow.diagnostics.counts_as_numbers import warn_of_comparison

            warn_of_comparison(self._plan)
        return isinstance(other, Dataset) and self._plan == other._plan

    def __hash__(self) -> int:
        return self._plan.__hash__()

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if not name.startswith("_"):
                if name in (schema_of(self._plan) or ()):
                    from mrcore.dataflow.diagnostics.guesses import UnknownNameError

                    raise UnknownNameError(f"columns are not attributes of a dataset: write mr.col({name!r})")
                if name in ("schema", "columns", "dtypes", "width", "shape") and schema_of(self._plan) is None:
                    from mrcore.dataflow.diagnostics.guesses import UnknownNameError
                    from mrcore.plan.unions import union_mismatch

                    if reason := union_mismatch(self._plan):
                        raise UnknownNameError(f"the rows have no common schema: {reason}")
                raise missing_attribute_error(self, "a dataset", name, self._kind_of_elements())
            raise missing_attribute_error(self, "a dataset", name)

        def __bool__(self):
            from mrcore.dataflow.diagnostics.counts_as_numbers import warn_of_condition

            warn_of_condition(self._plan)
            return True

        def _as_number(self, other):
            """Implements arithmetic and ordering operators, only to raise a helpful error after ``count()``."""
            from mrcore.dataflow.diagnostics.counts_as_numbers import COUNT_IS_NOT_SIZE_MESSAGE, is_counts

            if is_counts(self._plan):
                _raise_call_error(COUNT_IS_NOT_SIZE_MESSAGE)
            return NotImplemented

        __lt__ = _as_number
        __le__ = _as_number
        __gt__ = _as_number
        __ge__ = _as_number
        __radd__ = _as_number
        __sub__ = _as_number
        __rsub__ = _as_number
        __mul__ = _as_number
        __rmul__ = _as_number
        __truediv__ = _as_number
        __rtruediv__ = _as_number
        __floordiv__ = _as_number
        __rfloordiv__ = _as_number

        def __int__(self):
            from mrcore.dataflow.diagnostics.counts_as_numbers import COUNT_IS_NOT_SIZE_MESSAGE, is_counts

            if is_counts(self._plan):
                raise UsageError(COUNT_IS_NOT_SIZE_MESSAGE)  # "%d" would replace the message of a TypeError
            _raise_call_error("a dataset is not a number: size() counts its elements, and collect() returns them")

        __float__ = __int__

        def __add__(self, other):
            self._as_number(other)
            if isinstance(other, Dataset):
                _raise_call_error("datasets cannot be added: for the elements of both, write union(other)")
            return NotImplemented

        def __len__(self):
            _raise_call_error("a dataset is lazy, so it has no len(): size() runs a job that counts its elements")

        def __iter__(self):
            from mrcore.engine.functions.pair_functions import checked_key

            if getattr(self._plan, "code", None) is not checked_key:
                _raise_call_error(
                    "a dataset is lazy, so it is not iterable: collect() returns a list, and to_pandas() a data frame"
                )
            # dict() iterates over keys(), and replaces the message of an error that is raised before the first next().
            # So raise the error lazily.
            return map(
                _raise_call_error, ["a dataset is lazy: collect() returns a list, as in dict(dataset.collect())"]
            )

        def __contains__(self, element):
            if schema_of(self._plan) is not None:
                _raise_call_error(
                    f"a dataset is lazy, so it does not support 'in': to test for a column, write {element!r} in "
                    "dataset.columns"
                )
            is_key = element_type(self._plan) == "pairs" and not isinstance(element, tuple)
            condition = f"{'x[0]' if is_key else 'x'} == {element!r}"
            _raise_call_error(
                f"a dataset is lazy, so it does not support 'in': write filter(lambda x: {condition}).size() > 0"
            )

        def __setitem__(self, key, value):
            _raise_call_error("a dataset never changes: write dataset = dataset.with_columns(name=mr.col('a') + 1)")

    def __getitem__(self, key: Any) -> Any:
        from mrcore.dataflow.expr.series import item_of

        return item_of(self, key)

    @property
    def columns(self) -> list[str]:
        """The names of the columns. Datasets of lines, words, counts and indexes have columns too.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.columns
            ['country', 'year', 'amount']
            >>> mr.read_text("book.txt").words().count().columns
            ['word', 'count']
        """
        return list(self.schema)

    @property
    def schema(self) -> dict[str, str]:
        """The type of each column, such as ``int`` or ``string``; see ``docs/reference/types.md``.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.schema
            {'country': 'string', 'year': 'int', 'amount': 'float'}
        """
        from mrcore.plan.text_rows import implied_columns

        columns = columns_of(self._plan)
        if columns is None and (columns := implied_columns(self._plan)) is None:
            raise AttributeError  # __getattr__ explains it
        return {column.name: column.type for column in columns}

    @property
    def dtypes(self) -> list[str]:
        """The types of :attr:`schema` as a list.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.dtypes
            ['string', 'int', 'float']
        """
        return list(self.schema.values())

    @property
    def height(self) -> int:
        """The number of elements. Each use runs a job, as :meth:`size` does.

        Example:
            >>> mr.read_csv("sales.csv").height
            4
        """
        return self.size()

    @property
    def width(self) -> int:
        """The number of columns.

        Example:
            >>> mr.read_csv("sales.csv").width
            3
        """
        return len(self.columns)

    @property
    def shape(self) -> tuple[int, int]:
        """The numbers of rows and columns, as the tuple ``(height, width)``.

        This attribute is available only if the rows are cheap to count, because editors and debuggers read ``shape`` on
        every variable. The count must take at most two seconds, read at most 16 MiB, and call none of your functions.
        Otherwise use :attr:`height` and :attr:`width`.

        Example:
            >>> mr.read_csv("sales.csv").shape
            (4, 3)
        """
        from mrcore.dataflow.display.small_jobs import take_if_cheap
        from mrcore.dataflow.expr.expressions import row_count

        is_countable = self.width and self._plan.is_bounded
        count_rows = take_if_cheap(self.select(row_count()).plan, 1) if is_countable else None
        if not count_rows:
            raise AttributeError  # __getattr__ explains it
        return count_rows[0]["len"], self.width

    def collect_schema(self) -> dict[str, str]:
        """Returns :attr:`schema`. It exists for compatibility with Polars.

        Example:
            >>> mr.read_csv("sales.csv").collect_schema()["year"]
            'int'
        """
        return self.schema

    def get_column(self, name: str) -> Series:
        """Returns one column, as ``dataset[name]`` does.

        Example:
            >>> mr.read_csv("sales.csv").get_column("year").to_list()
            [2025, 2025, 2026, 2026]
        """
        if not isinstance(name, str):
            raise UsageError(
                f"get_column() needs the name of one column, got {name!r}: for several columns or an expression, "
                "write select()"
            )
        return cast("Series", self[name])

    def to_series(self, index: int = 0) -> Series:
        """Returns the column at a position.

        Example:
            >>> mr.read_csv("sales.csv").to_series(1).to_list()
            [2025, 2025, 2026, 2026]
        """
        return self.get_column(self.columns[index])

    def __dir__(self) -> list[str]:
        # Debuggers read every listed attribute, and reading these two would start jobs.
        return [name for name in super().__dir__() if name not in ("height", "shape")]

    def __repr__(self) -> str:
        from mrcore.dataflow.display.preview import show_text

        return show_text(self._plan)

    def __str__(self) -> str:
        from mrcore.dataflow.display.preview import show_printed

        return show_printed(self._plan)

    def _repr_html_(self) -> str:
        """Returns the columns and first rows as HTML for notebooks. It runs a job only if the job is cheap."""
        from mrcore.dataflow.display.preview import show_html

        return show_html(self._plan)

    # ---- transformations: elements ---------------------------------------------------------------

    def map(self, function: Callable[[T_co], V]) -> Dataset[V]:
        """Replaces each element with the result of a user-defined function (UDF), ``function(element)``.

        Example:
            >>> visits = mr.read_text("visits.txt", encoding="utf-8")
            >>> visits.map(str.split).map(lambda fields: (fields[0], int(fields[2]))).take(3)
            [('ann', 120), ('bob', 80), ('ann', 45)]
        """
        return self._apply("map", function)

    @overload
    def filter(self, function: Callable[[T_co], object]) -> Dataset[T_co]: ...
    @overload
    def filter(self, *conditions: Expr | Sequence[Expr], **constraints: Any) -> Dataset[dict[str, Any]]: ...
    def filter(self, function: Any = True, *conditions: Any, **constraints: Any) -> Dataset[Any]:
        """Keeps the rows for which all conditions are true, or the elements for which ``function(element)`` is true.

        With a condition, text and pairs become rows, as in :meth:`tail`. A function leaves the elements as they are.

        Use :meth:`map` rather than a filter function to modify rows. If a filter function does modify them, these rules
        apply:

        - In a stream, a function whose code assigns to items (``row["a"] = ...``) is treated as a :meth:`map`. Changing
          a value's type in any other way is an error.
        - If the output is Parquet or Arrow, the function must not change any value's type.

        Args:
            function: a Python function that returns true for the elements to keep, or the first condition.
            conditions: boolean expressions, which can run in native code. Null counts as false.
            constraints: the values that columns must have, such as ``country="DE"``.

        Raises:
            UsageError: a column does not exist, or the types do not match.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.filter(mr.col("amount") > 9, year=2026).collect()
            [{'country': 'DE', 'year': 2026, 'amount': 12.5}]
            >>> mr.from_items(range(10)).filter(lambda number: number % 3 == 0).collect()
            [0, 3, 6, 9]
        """
        if callable(function) and not conditions and not constraints:
            return self._apply("filter", function)
        from mrcore.dataflow.expr.expressions import all_of, expression_of, is_aggregate

        if function is None:
            raise UsageError("filter() needs a function, got None: to drop empty elements, write filter(bool)")
        if function is False or (function is True and not conditions and not constraints):
            raise UsageError("filter() needs an expression, such as mr.col('n') > 1, or a function")
        if not hasattr(function, "unresolved") and not isinstance(function, bool | str | list | tuple):
            function = expression_of(function) if is_aggregate(function) else require_function("filter", function)
        return self.where(all_of("filter", (function, *conditions), constraints))

    def flat_map(self, function: Callable[[T_co], Iterable[V]]) -> Dataset[V]:
        """Replaces each element with the items that ``function(element)`` yields or returns. Generators are fastest.

        A returned list or tuple is always flattened. If the tuple looks like a key-value pair, a note is printed.

        Example:
            >>> mr.from_items(["a,b", "c"]).flat_map(lambda text: text.split(",")).collect()
            ['a', 'b', 'c']
        """
        from mrcore.dataflow.diagnostics.lost_results import warn_of_lost_result

        warn_of_lost_result("the function of flat_map()", function)
        return self._apply("flat_map", function)

    def key_by(self, function: Callable[[T_co], K]) -> Dataset[tuple[K, T_co]]:
        """Replaces each element with the pair ``(function(element), element)``.

        Example:
            >>> mr.from_items(["fig", "pear"]).key_by(len).collect()
            [(3, 'fig'), (4, 'pear')]
        """
        return self._apply("key_by", function)

    def with_index(self) -> Dataset[tuple[int, T_co]]:
        """Replaces each element with ``(index, element)``, counting from 0 in the order of :meth:`collect`.

        To number the elements, the job writes them to a temporary file. To add an index column to rows, use
        :meth:`with_row_index`.

        Raises:
            UsageError: the dataset is a stream.

        Example:
            >>> mr.from_items(["a", "b", "c"]).with_index().collect()
            [(0, 'a'), (1, 'b'), (2, 'c')]
        """
        from mrcore.dataflow.methods.element_methods import check_bounded

        check_bounded("with_index", self._plan, "number the stream's output")
        return self._transform(nodes.Enumerate)

    def map_batches(
        self, function: Callable[..., Any], *, batch_rows: int = 65536, schema: Mapping[str, str | type] | Any = None
    ) -> Dataset[Any]:
        """Applies a vectorized Python function to batches of rows, or to batches of lines or words.

        **Rows**: ``function(batch)`` receives a ``pyarrow.RecordBatch``, and returns the new rows as a record batch, a
        ``pyarrow.Table``, a dict of arrays, or a pandas or Polars data frame. This needs the ``arrow`` extra.

        The output schema must be known before the job runs, so this method calls the function once with an empty batch.
        If the function cannot handle an empty batch, pass ``schema``. The call runs in your own process. Afterwards,
        mrcore undoes anything that it stored in your globals, objects and caches, such as a loaded model.

        Batch boundaries are arbitrary, so the result for a row must not depend on other rows.

        The function normally receives nested values, such as lists and structs, as JSON text. It receives Arrow's
        nested types only directly after :func:`mrcore.read_parquet` or :func:`mrcore.read_ipc`, and only if the reader
        uses neither Hive partitions nor ``follow``.

        A nested column that the function passes through keeps its nested type in the output, even if the function
        filters or renames it. If the function returns a data frame, mrcore recognizes such columns by name. In
        ``schema``, declare the column as ``"json"`` to keep its nested type, or as ``str`` to keep the JSON text.

        **Text**: ``function(data, offsets)`` receives many records at once. ``data`` is a uint8 array of the raw text,
        and ``offsets`` is an int64 array of shape (n, 2): record ``i`` is ``data[offsets[i, 0]:offsets[i, 1]]``. Both
        arrays are reused for the next batch, so copy what you keep. The function yields ``(key, value)`` pairs, or
        pairs of a key array and a value array of equal length.

        For text, ``map_batches()`` must directly follow :func:`mrcore.read_text`, optionally with ``words()`` or
        ``lines()`` in between. ``words()`` must use the ``whitespace`` or ``ascii`` tokenizer, without ``lower``.

        Args:
            function: ``function(batch)`` for rows, ``function(data, offsets)`` for text.
            batch_rows: the maximum number of rows in a batch.
            schema: the output types by column, such as ``{"user": str, "score": float}``, or a ``pyarrow.Schema``.

        Raises:
            UsageError: the input is neither rows with known columns nor raw text; the tokenizer modifies the words;
                pyarrow is missing; or the function fails on an empty batch.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> def add_tax(batch):
            ...     return {"country": batch["country"], "gross": batch["amount"].to_numpy() * 1.25}
            ...
            >>> sales.map_batches(add_tax).take(2)
            [{'country': 'DE', 'gross': 50.0}, {'country': 'FR', 'gross': 9.0625}]
        """
        udf = require_function("map_batches", function)
        input_schema = schema_of(self._plan)
        if input_schema is None:
            if schema is not None or batch_rows != 65536:
                raise UsageError("map_batches() takes batch_rows and schema only for rows whose columns are known")
            return self._transform(_map_text_batches, udf)
        from mrcore.plan.row_batches import map_row_batches

        output_schema = types_of(schema) if isinstance(schema, dict) else schema
        return self._transform(
            map_row_batches, udf, input_schema, whole_number(batch_rows, 1, "batch_rows"), output_schema
        )

    def map_partitions(self, function: Callable[[Iterator[T_co]], Iterable[V]]) -> Dataset[V]:
        r"""Calls ``function(elements)`` once for each partition, and keeps what it yields or returns.

        ``elements`` is an iterator that reads on demand, so a partition may be larger than memory. It may also be
        empty. The function may stop early, or yield after the last element.

        The function's ``finally`` and ``with`` blocks clean up even if the task fails or a later ``limit()`` has enough
        elements. The function runs again if its task is retried.

        ``skip_bad`` cannot skip errors in this function or in the functions of later steps, because they cannot be
        attributed to a single record.

        The results of all partitions are concatenated, and an empty input has no partitions. What a partition contains
        depends on the preceding steps, and never on the number of workers:

        - Before any shuffle, a partition is the input of one map task, whose size you set with ``split=``.
        - After :meth:`partition_by`, the function gets the partitions that you defined there.
        - After any other shuffle, the function normally gets that shuffle's partitions. If the job's result is ordered,
          as with :meth:`collect`, they are first merged by key and divided into partitions of about 32 MiB.

        Raises:
            UsageError: the dataset is a stream.

        Example:
            >>> import re
            >>> def seconds(lines):
            ...     pattern = re.compile(r"\d+$")  # once for each partition
            ...     for line in lines:
            ...         yield int(pattern.findall(line)[0])
            ...
            >>> mr.read_text("visits.txt", encoding="utf-8").map_partitions(seconds).collect()
            [120, 80, 45, 300, 15, 60]
        """
        from mrcore.dataflow.methods.task_methods import with_partition_function

        return self._transform(with_partition_function, function)

    def pipe_through(
        self,
        command: str | Sequence[str],
        *,
        env: Mapping[str, str] | None = None,
        timeout: float | None = 600,
        check: bool = True,
    ) -> Dataset[Any]:
        """Pipes each partition through a program, one element per line. Its output lines become the new elements.

        Elements are bytes, str, numbers, or tuples of these, whose fields are joined by TAB. The output lines are bytes
        if the first input element (or its first field) is bytes, and str otherwise. Text that a row method has turned
        into rows is passed as text, as in :meth:`write_text`.

        Partitions are defined as for :meth:`map_partitions`, and the program is not started for an empty partition.

        The program's standard error goes to the task's log, and lines of the form
        ``reporter:counter:GROUP,NAME,AMOUNT`` in it add to the counter ``GROUP,NAME``.

        The task's attempt fails if the program is missing, is killed, floods standard error or leaves processes behind.

        Args:
            command: a list of arguments, or a str that is split as a shell would split it. It is not run by a shell. An
                argument that names a file in the executor's ``files=`` is replaced by the path of that file's copy.
            env: additional environment variables. They are stored with the job's code, so pass secrets through the
                executor's ``env=`` instead.
            timeout: how many seconds the program may go without reading or writing; None for no limit.
            check: whether a nonzero exit status fails the attempt.

        Raises:
            UsageError: the command contains a shell operator, such as ``|``, or the dataset is a stream.

        Example:
            >>> mr.read_text("visits.txt", encoding="utf-8").pipe_through("cut -d ' ' -f 2").count().collect()
            [('/about', 2), ('/home', 4)]
        """
        from mrcore.dataflow.methods.piping import piped

        return self._transform(piped, command, env, timeout, check)

    def map_reduce(self, job: MapReduce | type[MapReduce], *, reducers: int | None = None) -> Dataset[Any]:
        """Runs a :class:`mrcore.MapReduce` class as a step: its ``map`` gets each element as the record.

        In a chain of such steps, each class receives the ``(key, value)`` pairs of the previous class, with their types
        preserved.

        If the class sets ``encoding``, lines and words that arrive as bytes are decoded with it, and with the class's
        ``errors``. The class's ``resources`` attribute is ignored, so pass ``resources`` to the executor instead.

        Args:
            job: a class derived from :class:`mrcore.MapReduce`, or an instance.
            reducers: the number of shuffle partitions; by default it is derived from the input. With 0, only ``map``
                runs, and the elements keep their order.

        Raises:
            UsageError: the class is not derived from ``MapReduce`` or lacks ``map``, or the dataset is a stream.

        Example:
            >>> class ByLength(mr.MapReduce):
            ...     def map(self, word, ctx):
            ...         yield len(word), word
            ...
            ...     def reduce(self, length, words, ctx):
            ...         yield length, list(words)
            ...
            >>> mr.from_items(["fig", "pear", "yam"]).map_reduce(ByLength).collect()
            [(3, ['fig', 'yam']), (4, ['pear'])]
        """
        from mrcore.dataflow.methods.task_methods import with_job

        return self._transform(with_job, job, reducers)

    def limit(self, count: int) -> Dataset[T_co]:
        """Keeps the first ``count`` elements, in the order of :meth:`collect`.

        Unless a shuffle precedes it, as for grouping, the job stops reading soon after it has enough elements. After
        :meth:`sort_by` it is a top-N query, which sorts only the rows that may be among the first.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.sort("amount", descending=True).limit(2).show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            DE       2026  12.5
        """
        return self._transform(nodes.Limit, whole_number(count, 0, "the count of limit()"))

    def head(self, n: int = 5) -> Dataset[T_co]:
        """Keeps the first ``n`` elements, as :meth:`limit` does; if ``n`` is negative, all rows but the last ``-n``.

        With a negative ``n``, text and pairs become rows, as in :meth:`tail`, although the annotation cannot say so.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.head(2).show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            FR       2025  7.25
        """
        if type(n) is int and n < 0:
            from mrcore.dataflow.methods.slicing import rows_between

            return rows_between("head", self._rows(), 0, n)
        return self.limit(whole_number(n, 0, "the count of head()"))

    def lazy(self) -> Dataset[T_co]:
        """Returns this dataset, which is lazy already. It exists so that code written for Polars runs.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.lazy() == sales
            True
        """
        return self

    def pipe(self, function: Callable[..., V], *arguments: Any, **keywords: Any) -> V:
        """Returns ``function(self, *arguments, **keywords)``, so that your own steps fit into a chain.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> def of_year(rows, year):
            ...     return rows.filter(mr.col("year") == year)
            ...
            >>> sales.pipe(of_year, 2025).size()
            2
        """
        if isinstance(function, str):
            raise UsageError(f"pipe() needs a function: for a command, write pipe_through({function!r})")
        return require_function("pipe", function)(self, *arguments, **keywords)  # type: ignore[no-any-return]

    @overload
    def sample(self, fraction: None = None, seed: int = 0, *, n: int) -> Dataset[dict[str, Any]]: ...
    @overload
    def sample(self, fraction: int, seed: int = 0) -> Dataset[Any]: ...
    @overload
    def sample(self, fraction: float, seed: int = 0) -> Dataset[T_co]: ...
    def sample(self, fraction: float | None = None, seed: int = 0, *, n: int | None = None) -> Dataset[Any]:
        """Keeps each element independently with probability ``fraction`` (Bernoulli sampling), preserving their order.

        The sample is reproducible. Whether an element is kept depends only on the seed, its file's name and its
        position in that file. After a shuffle, as for grouping, it depends on the element's value instead, so equal
        elements are all kept or all dropped.

        Args:
            fraction: the probability, from 0 to 1. An int greater than 1 is interpreted as ``n``.
            seed: a different seed gives a different sample.
            n: keep this many rows, in random order, instead of a fraction. Text and pairs become rows, as in
                :meth:`tail`. The job first writes the rows to a temporary file.

        Raises:
            UsageError: ``fraction`` is out of range, or ``seed`` is not an integer.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> mr.from_items(range(1000)).sample(0.1, seed=7).size()
            107
            >>> sales.sample(n=2).size()
            2
        """
        first_argument: Any = fraction
        if type(first_argument) is bool and type(seed) is not int:  # Spark's RDD.sample(withReplacement, fraction)
            raise UsageError(
                f"sample() takes the fraction first, and samples without replacement: write sample({seed})"
            )
        if type(seed) is not int:
            raise UsageError(f"the seed of sample() must be an integer, got {seed!r}")
        if n is None and type(first_argument) is int and first_argument > 1:
            fraction = None
            n = first_argument
        if fraction is None and n is not None:
            from mrcore.dataflow.methods.row_methods import sampled

            return sampled(self._rows(), whole_number(n, 0, "n of sample()"), seed % (1 << 63))
        if fraction is None or n is not None or type(fraction) not in (int, float) or not 0 <= fraction <= 1:
            raise UsageError(
                "sample() needs a fraction from 0 to 1, such as 0.01, or a row count n=, but not both, got "
                f"{fraction!r}"
            )
        if type(first_argument) is int and first_argument == 1:
            warn("sample(1) keeps all elements: write sample(n=1) for one row, or sample(1.0) for all")
        return self._transform(nodes.Sample, float(fraction), seed)

    @propagates_deferral
    def union(self, *others: Dataset[T_co]) -> Dataset[T_co]:
        """Appends the elements of the other datasets to this one. Duplicates are kept, as with SQL's ``UNION ALL``.

        Rows with the same column names form one table. A column that is int in one dataset and float in another becomes
        float.

        Example:
            >>> mr.from_items([1, 2]).union(mr.from_items([2, 3])).collect()
            [1, 2, 2, 3]
        """
        from mrcore.plan.unions import union_of

        return Dataset(union_of([_dataset_of("union", dataset).plan for dataset in (self, *others)]))

    # ---- transformations: text -------------------------------------------------------------------

    @overload
    def words(self: Dataset[TextT], **how: Unpack[Tokenizing]) -> Dataset[TextT]: ...
    @overload
    def words(self, column: str | None = None, *, by: Names = (), **how: Unpack[Tokenizing]) -> Dataset[Any]: ...
    def words(
        self,
        column: str | None = None,
        *,
        by: Names = (),
        tokenizer: str = "whitespace",
        lower: bool | Literal["keep-dotted-i"] = False,
        stop_words: Words | None = None,
    ) -> Dataset[Any]:
        r"""Tokenizes each element, which must be text. The words of a str are str, and those of bytes are bytes.

        For rows, it tokenizes one column and returns a row for each word. :meth:`count`, :meth:`top`, :meth:`index` and
        :meth:`ngrams` accept such rows, and return rows.

        Args:
            column: for rows, the column that holds the text; optional if it is the only one.
            by: for rows, the columns that identify a document. The result has these columns and ``word``.
            tokenizer: defines a word:

                - ``whitespace``: a maximal run of bytes other than ASCII white space (0x09-0x0D and 0x20).
                - ``ascii``: a maximal run of ``[A-Za-z0-9_]``.
                - ``unicode``: a maximal run of letters, marks and numbers of Unicode 16.0; bytes that are not UTF-8
                  separate words.
                - ``regex:PATTERN``: what ``re.findall`` finds in a line: the match, or the pattern's only group. Empty
                  matches are dropped. In a str, ``\w``, ``\d``, ``\s`` and ``\b`` are Unicode-aware. A pattern that
                  begins with ``(?a)``, or has an escape such as ``\xc3``, matches the bytes instead.
            lower: convert words to lower case. The ``unicode`` tokenizer, and a pattern that matches str, convert all
                letters. The other tokenizers convert only ``A-Z``. The Turkish ``İ`` becomes ``i``; pass
                ``lower="keep-dotted-i"`` to treat that letter as mrcore 0.11.0 did. A pattern is matched against the
                converted line, so write it in lower case.
            stop_words: words to drop, as str or bytes; or ``"english"`` for a short list of function words. With
                ``lower`` they are lowercased like the text; without it, case matters.

        Raises:
            UsageError: the tokenizer is unknown, its pattern is invalid or has several groups, the stop words are not a
                list of strings, or the elements are pairs.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> book.words().take(6)
            ['The', 'river', 'ran', 'past', 'the', 'mill,']
            >>> book.words(tokenizer="ascii", lower=True, stop_words="english").top(3).collect()
            [('river', 3), ('mill', 2), ('miller', 2)]
            >>> posts = mr.from_dict({"id": [1, 2], "text": ["to be", "or"]})
            >>> posts.words("text", by="id").collect()
            [{'id': 1, 'word': 'to'}, {'id': 1, 'word': 'be'}, {'id': 2, 'word': 'or'}]
        """
        keys = word_keys(tokenizer, lower, stop_words, is_bytes=element_type(self._plan) == "bytes")
        return self._tokens("words", keys, column, by)

    @overload
    def ngrams(
        self: Dataset[TextT], n: int, n_max: int | None = None, *, cross_lines: bool = False, **how: Unpack[Tokenizing]
    ) -> Dataset[TextT]: ...
    @overload
    def ngrams(
        self,
        n: int,
        n_max: int | None = None,
        *,
        column: str | None = None,
        by: Names = (),
        cross_lines: bool = False,
        **how: Unpack[Tokenizing],
    ) -> Dataset[Any]: ...
    def ngrams(
        self,
        n: int,
        n_max: int | None = None,
        *,
        column: str | None = None,
        by: Names = (),
        tokenizer: str = "whitespace",
        lower: bool | Literal["keep-dotted-i"] = False,
        stop_words: Words | None = None,
        cross_lines: bool = False,
    ) -> Dataset[Any]:
        """Produces n-grams: sequences of ``n`` words of a line, joined by one space.

        Args:
            n: the number of words, 1 to 64.
            n_max: if given, produce all n-grams of ``n`` to ``n_max`` words.
            column, by, tokenizer, lower, stop_words: as for :meth:`words`. If this call follows ``words()``, pass these
                arguments to ``words()`` instead. Stop words are dropped first, so the words on either side of a stop
                word become adjacent.
            cross_lines: let n-grams span lines, but not files or elements.

        Raises:
            UsageError: the elements are n-grams or pairs, ``n`` is out of range, ``tokenizer`` or ``lower`` is given
                after ``words()``, or ``cross_lines`` is given after ``checkpoint()`` or ``cache()`` of text.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> book.ngrams(2, tokenizer="ascii", lower=True).count().top(3).collect()
            [('the river', 3), ('and the', 2), ('the mill', 2)]
        """
        text = Dataset[Any](self.plan)
        plan = self.plan
        keys = word_keys(tokenizer, lower, stop_words, is_bytes=element_type(plan) == "bytes")
        if isinstance(plan, nodes.Explode) and column is None and not by and keys == KeyExtraction():
            from mrcore.plan.word_rows import documents_of

            if (documents := documents_of(plan)) is not None:
                text, column, by, keys = Dataset(documents.rows), *documents[1:]
        elif isinstance(plan, nodes.Tokens) and plan.keys.tokenizer != "lines":
            if keys != KeyExtraction():
                raise UsageError("ngrams() after words() takes no tokenizer, lower or stop_words: pass them to words()")
            text = Dataset(plan.input)
            keys = plan.keys
        elif isinstance(plan, nodes.Tokens) and self._is_text() and plan.keys == nodes.LINES:
            text = Dataset(plan.input)
        if cross_lines and is_materialized_text(text.plan):
            raise UsageError(
                "cross_lines=True needs the original text files: call ngrams() before checkpoint() or cache()"
            )
        if keys.ngrams:
            raise UsageError("ngrams() cannot take n-grams as input: call ngrams() once, on words")
        n_max = n if n_max is None else n_max
        keys = msgspec.structs.replace(keys, n_min=n, n_max=n_max, cross_lines=bool(cross_lines))
        if isinstance(text.plan, nodes.Scan):
            check_across_lines(keys, text.plan.encoding)
        return text._tokens("ngrams", keys, column, by)

    def lines(self: Dataset[TextT], *, lower: bool = False) -> Dataset[TextT]:
        r"""Splits each element, which must be text, into lines without their LF.

        The elements of :func:`mrcore.read_text` are lines already.

        Args:
            lower: convert ``A-Z`` to lower case.

        Example:
            >>> mr.from_items(["One\nTwo", "Three"]).lines(lower=True).collect()
            ['one', 'two', 'three']
        """
        return self._tokens("lines", KeyExtraction("lines", bool(lower)))

    def sort(
        self,
        *keys: Any,
        key: Callable[[T_co], Any] | None = None,
        by: Any = (),
        descending: bool | Sequence[bool] = False,
        nulls_last: bool | Sequence[bool] = False,
        maintain_order: bool = True,
        separator: str | bytes | None = None,
        reverse: bool = False,
        unique: bool = False,
        stable: bool = False,
        numeric: bool = False,
        general_numeric: bool = False,
        human_numeric: bool = False,
        month: bool = False,
        version: bool = False,
        ignore_case: bool = False,
        ignore_leading_blanks: bool = False,
        dictionary_order: bool = False,
        ignore_nonprinting: bool = False,
    ) -> Dataset[Any]:
        """Sorts elements by a key function, rows by columns or expressions, or lines as ``mrcore sort`` does.

        **Python objects, or any elements with** ``key``: the result is the same as with Python's ``sorted()``, but the
        data may be larger than memory. The sort is stable, even in reverse. An output directory gets one part file,
        unless ``reducers`` asks for more; the order then continues from each file to the next.

        A ``key`` function may return numbers, str, bytes, dates and times, and tuples or lists of these. None comes
        last in both directions, and keys that Python cannot compare are grouped by type.

        **Rows**: the sort is stable, nulls come first, and NaN is the largest number. With several part files, each
        file is sorted on its own.

        **Text**: lines are ordered as by ``LC_ALL=C sort``, and the order continues from each part file to the next.
        Directly after :func:`mrcore.read_text`, the sort runs in native code; after other steps, it computes its keys
        in Python. ``separator`` and the arguments after it, except ``reverse``, apply only to text. They match the
        options of Unix ``sort`` shown in parentheses.

        Args:
            keys: the sort keys, most significant first. For rows, they are columns or expressions. For text, they are
                key definitions as for ``sort -k``, and the default is the whole line. A key with its own option
                letters, such as ``"2,2n"``, ignores ``reverse`` and the ordering arguments, such as ``numeric`` and
                ``ignore_case``.
            key: a function that returns the sort key of an element. It can also be the only positional argument.
            by: an alias of ``keys``.
            descending, nulls_last: whether to sort from largest to smallest, and whether to put nulls last. Pass one
                bool for all keys, or a list with one for each key.
            maintain_order: has no effect, because rows with equal keys always keep their order.
            separator: the byte between fields (``-t``). By default, fields are separated by blanks, and each field
                includes its leading blanks.
            reverse: descending order (``-r``).
            unique: keep only the first of the elements with equal keys (``-u``).
            stable: keep elements with equal keys in their order, instead of comparing all of their bytes (``-s``).
            numeric: compare as decimal numbers (``-n``).
            general_numeric: compare as floating-point numbers (``-g``).
            human_numeric: compare as sizes, such as ``2K`` (``-h``).
            month: compare as names of months (``-M``).
            version: compare as version numbers (``-V``).
            ignore_case: compare ``a-z`` as ``A-Z`` (``-f``).
            ignore_leading_blanks: skip blanks at the start of a key (``-b``).
            dictionary_order: compare only letters, digits and blanks (``-d``).
            ignore_nonprinting: compare only printable ASCII characters (``-i``).

        Raises:
            UsageError: a key is invalid, orderings are incompatible, or the dataset is a stream.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.sort("country", "amount", descending=[False, True]).show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            DE       2026  12.5
            DE       2026  8.0
            FR       2025  7.25
            >>> mr.from_items(["pear", "fig", "banana"]).sort(key=len).collect()
            ['fig', 'pear', 'banana']
            >>> mr.read_text("visits.txt").sort("3,3nr").take(2)
            [b'cid /home 300', b'ann /home 120']
        """
        from mrcore.formats.text.sort_options import line_order
        from mrcore.plan.untyped_scores import scored_columns

        if not self._plan.is_bounded:
            raise UsageError("a dataset that follows files is unbounded, so it cannot be sorted: remove follow=True")
        keys = (*keys, *(by if isinstance(by, list | tuple) else [by]))
        flags = {
            "r": reverse,
            "n": numeric,
            "g": general_numeric,
            "h": human_numeric,
            "M": month,
            "V": version,
            "f": ignore_case,
            "b": ignore_leading_blanks,
            "d": dictionary_order,
            "i": ignore_nonprinting,
        }
        if key is None and len(keys) == 1 and callable(keys[0]):
            key = keys[0]
            keys = ()
        has_text_options = unique or separator is not None or any(flags[letter] for letter in flags if letter != "r")
        is_lines = element_type(self._plan) in ("bytes", "str") and not isinstance(producer_of(self._plan), nodes.Apply)
        uses_python_order = columns_of(self._plan) is None and not is_lines
        # Case 1: arbitrary elements, compared as sorted() compares them.
        if key is not None or (uses_python_order and not keys and not has_text_options):
            from mrcore.dataflow.methods.element_methods import sorted_elements

            if keys or has_text_options:
                raise UsageError("sort(key=f) takes only reverse=: to sort by several keys, make f return a tuple")
            return self._transform(sorted_elements, "sort", key, reverse or (descending == [True] or descending))
        if any(map(callable, keys)):
            raise UsageError(
                "sort() takes one function: to sort by several keys, return a tuple; for descending order, pass "
                "reverse=True by name"
            )
        # Case 2: rows, by columns or expressions.
        names = getattr(self, "columns", ()) or scored_columns(self._plan) or ()
        has_columns = any(
            sort_key in names if isinstance(sort_key, str) else not isinstance(sort_key, int) for sort_key in keys
        )
        if has_columns or columns_of(self._plan) is not None or element_type(self._plan) == "pairs":
            from mrcore.dataflow.methods.row_methods import sorted_rows

            if any(flags.values()) or unique or separator is not None:
                raise UsageError(
                    "sort() of rows takes only descending= and nulls_last=: the other options are for text"
                )
            return sorted_rows(self._rows(), keys, descending, nulls_last)
        # Case 3: lines of text, with the options of the sort command.
        if isinstance(producer_of(self._plan), nodes.Union):
            from mrcore.plan.unions import check_one_schema

            check_one_schema("sort", self._plan)
        if invalid_keys := [sort_key for sort_key in keys if not isinstance(sort_key, str)]:
            raise UsageError(f"a key of sort() must be a str such as '2,2n', got {invalid_keys[0]!r}")
        if not isinstance(separator, str | bytes | None):
            raise UsageError(f"the separator of sort() must be one character, got {separator!r}")
        flags["r"] = reverse or descending in (True, [True])
        letters = "".join([letter for letter, is_set in flags.items() if is_set])
        order = line_order(keys, letters, separator=separator, stable=bool(stable), unique=bool(unique))
        return self._transform(nodes.SortLines, order)

    @overload
    def index(self: Dataset[TextT], *, counts: Literal[False] = False) -> Dataset[tuple[TextT, list[bytes]]]: ...
    @overload
    def index(self: Dataset[TextT], *, counts: Literal[True]) -> Dataset[tuple[TextT, list[tuple[bytes, int]]]]: ...
    def index(self, *, counts: bool = False) -> Dataset[Any]:
        """Builds an inverted index: a ``(token, files)`` pair for each distinct word, n-gram or line, sorted by token.

        ``files`` is a list of file names as bytes, in path order.

        If you use the index as a table, it has one row for each word and file, with the columns ``word``, ``file`` and
        optionally ``count``. After ``words(column, by=...)`` the result always consists of such rows, with the ``by``
        columns in place of ``file``.

        Args:
            counts: make ``files`` a list of ``(file, count)`` pairs, with the token's frequency in each file.

        Raises:
            UsageError: another transformation precedes it, so the file of an element is unknown.

        Example:
            >>> index = mr.read_text("corpus/", encoding="utf-8").words(tokenizer="ascii").index(counts=True)
            >>> dict(index.collect())["water"]
            [(b'corpus/bread.txt', 1), (b'corpus/tides.txt', 1)]
        """
        if names := self._word_columns():
            from mrcore.plan.word_rows import indexed

            return Dataset(indexed(self._plan, names, counts=bool(counts)))
        if not self._is_text():
            raise UsageError(
                "index() must directly follow read_text(), or its words(), ngrams() or lines(); for rows, it must "
                "follow words('text', by='id')"
            )
        plan = self.plan
        keys = nodes.LINES
        if isinstance(plan, nodes.Tokens):
            keys = plan.keys
            plan = plan.input
        return Dataset(nodes.Group(nodes.Tokens(plan, keys, document=True), nodes.Postings(bool(counts))))

    # ---- transformations: keys -------------------------------------------------------------------

    @overload
    def count(self, *, min_count: int = 1) -> Dataset[tuple[T_co, int]]: ...
    @overload
    def count(self, executor: Executor) -> int: ...
    def count(self, executor: Executor | None = None, *, min_count: int = 1) -> Dataset[tuple[T_co, int]] | int:
        """Counts the occurrences of each distinct element: ``(element, count)`` pairs, sorted by element.

        You can also use the counts of text as a table, with the columns ``word`` (or ``line``) and ``count``.

        If the input consists of rows with a ``word`` or ``line`` column, as after ``words(column)``, identical rows are
        counted. The result has the input's columns and ``count``.

        For the total number of elements, use :meth:`size`. ``distinct(approx=True).count()`` and
        ``distinct().count(executor)`` also return that number, for compatibility with mrcore 0.1.0.

        Args:
            executor: runs the job on this executor, and returns the number of elements. Allowed only after
                :meth:`distinct`.
            min_count: drop elements that occur fewer times.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> book.words(tokenizer="ascii", lower=True).count(min_count=3).collect()
            [('river', 3), ('the', 8)]
        """
        if isinstance(self._plan, nodes.Distinct) and (self._plan.approx or executor is not None) and min_count == 1:
            return self.size(executor)
        if not isinstance(cast("object", executor), Executor | None):
            _raise_call_error(
                "count() counts each distinct element: to count one value, write filter(lambda x: x == "
                f"{executor!r}).size()"
            )
        if executor is not None:
            _raise_call_error("count() is a transformation and takes no executor: pass it to collect() or size()")
        if names := self._word_columns():
            from mrcore.plan.word_rows import counted

            return Dataset(counted(self._plan, names, whole_number(min_count, 1, "min_count")))
        self._refuse_rows("count", "size() returns the number of rows, and group_by('column').len() counts by value")
        if has_groups(self._plan):
            remedy = "for the size of each, write map_values(len); for their number, write size()"
            raise UsageError(f"count() does not apply to the groups of group_by_key(): {remedy}")
        return self._transform(nodes.Group, nodes.Counting(whole_number(min_count, 1, "min_count")))

    @overload
    def top(self: Dataset[tuple[K, N]], count: int) -> Dataset[tuple[K, N]]: ...  # type: ignore[overload-overlap]
    @overload
    def top(self, count: int) -> Dataset[tuple[T_co, int]]: ...
    @overload
    def top(self, count: int, key: Callable[[T_co], Any]) -> Dataset[T_co]: ...
    def top(self, count: int, key: Callable[[Any], Any] | None = None) -> Dataset[Any]:
        """Keeps the ``count`` most frequent elements or, with ``key``, the largest ones, in descending order.

        With ``key`` it is ``sort(key=key, reverse=True).limit(count)``: ties keep their order, and only elements that
        may be among the first are shuffled.

        Without ``key``, the pairs of :meth:`count` and :meth:`reduce_by_key` are ranked by their values, even after
        :meth:`filter`, and ties are sorted by key.

        Without ``key``, elements that do not come from ``count()`` or ``reduce_by_key()`` are counted first:
        ``words().top(3)`` means ``words().count().top(3)``. If such elements are numbers, or pairs with a number,
        mrcore prints a note, because you may have meant to rank them by that number. To do so, pass ``key``.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> book.words(tokenizer="ascii", lower=True).count().top(2).collect()
            [('the', 8), ('river', 3)]
            >>> mr.from_items(["pear", "fig", "banana"]).top(2, key=len).collect()
            ['banana', 'pear']
        """
        if key is not None:
            return self._first_by_key("top", count, key, descending=True)
        limit = whole_number(count, 1, "the count of top()")
        if names := self._word_columns():
            from mrcore.plan.word_rows import top

            return Dataset(top(self._plan, names, limit))
        self._refuse_rows("top", f"write top_k({limit}, by='column'), or top({limit}, key=f)")
        if has_numbers(self._plan):
            return self._transform(nodes.Sort, limit)
        from mrcore.plan.counted_top import counted_top

        self._refuse_estimate()
        return Dataset(counted_top(self._plan, limit))

    def bottom(self, count: int, key: Callable[[T_co], Any] | None = None) -> Dataset[T_co]:
        """Keeps the ``count`` smallest elements, smallest first: ``sort(key=key).limit(count)``.

        Example:
            >>> mr.from_items([5, 1, 4, 2]).bottom(2).collect()
            [1, 2]
        """
        if key is None:
            self._refuse_rows("bottom", f"write bottom_k({count}, by='column'), or bottom({count}, key=f)")
        return self._first_by_key("bottom", count, key, descending=False)

    def distinct(self, *columns: str, within: str | Timedelta | None = None, approx: bool = False) -> Dataset[T_co]:
        """Removes duplicate elements, and sorts the rest.

        With ``columns`` and ``within``, it drops repeated events instead, and must directly follow :meth:`with_time`.
        For example, ``distinct("id", within="1h")`` drops a row if the same file had a row with that ``id`` within the
        last hour of event time.

        A row that arrives more than ``within`` behind its file's event time is dropped too, because it can no longer be
        checked for duplicates.

        In a batch job whose ``with_time()`` has no ``disorder``, keys are never forgotten. A row is dropped if an
        earlier row of its file has the same key, and the row's time is less than ``within`` after that row's.

        With ``within``, each remembered key takes about 50 bytes, of which all but two can spill to disk. A stream
        fails if it has more than about 30,000 keys per MiB of memory, and continues if you restart it with more memory.

        Args:
            columns: the columns that identify an event. Rows with a null in these columns are always kept.
            within: how long a key is remembered, in event time, such as ``"1h"``.
            approx: only estimate the number of distinct elements, which :meth:`size` returns. The HyperLogLog sketch
                has a standard error of 0.81 % and takes 16 KiB per task.

        Example:
            >>> events = mr.from_dict({"id": ["a", "b", "a"], "second": [1, 2, 3]}).with_time("second", unit="s")
            >>> mr.from_items(["b", "a", "b"]).distinct().collect()
            ['a', 'b']
            >>> events.distinct("id", within="1h").collect()
            [{'id': 'a', 'second': 1}, {'id': 'b', 'second': 2}]
        """
        if within is None and not all(isinstance(column, str) for column in columns):
            call = "key_by(f).reduce_by_key(mr.First()).values()" if any(map(callable, columns)) else "distinct()"
            raise UsageError(f"distinct() takes neither a key function nor a number of partitions: write {call}")
        if columns or within is not None:
            return self._deduplicate(columns, within)
        if not approx and (all_columns := columns_of(self._plan)) is not None:
            from mrcore.plan.json_keys import comparing_keys, distinct_rows, may_have_extra_keys

            # This call also validates the columns.
            groups: Dataset[Any] = self.group_by(*[column.name for column in all_columns]).agg()
            # changes() must follow groups directly.
            may_have_unknown_keys = self._plan.is_bounded and may_have_extra_keys(self._plan)
            if may_have_unknown_keys:
                return self._transform(distinct_rows, all_columns)
            return groups._transform(comparing_keys)
        return self._transform(nodes.Distinct, bool(approx))

    @overload
    def reduce_by_key(self: Dataset[tuple[K, V]], aggregate: Sum | Min | Max | First) -> Dataset[tuple[K, V]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Count | Distinct) -> Dataset[tuple[K, int]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Mean) -> Dataset[tuple[K, float]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Var | Corr) -> Dataset[tuple[K, float | None]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, V]], aggregate: TopK | Collect) -> Dataset[tuple[K, list[V]]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Quantile | Aggregate) -> Dataset[tuple[K, Any]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, V]], aggregate: Callable[[V, V], V]) -> Dataset[tuple[K, V]]: ...
    def reduce_by_key(self, aggregate: Any) -> Dataset[Any]:
        """Aggregates the values of each key: ``(key, result)`` pairs, sorted by key.

        Args:
            aggregate: an aggregate such as ``mr.Sum()``, or an associative function of two values.

        Example:
            >>> pairs = mr.from_items([("b", 1), ("a", 2), ("b", 3)])
            >>> pairs.reduce_by_key(mr.Sum()).collect()
            [('a', 2), ('b', 4)]
            >>> pairs.reduce_by_key(max).collect()
            [('a', 2), ('b', 3)]
        """
        from mrcore.engine.aggregates import check_aggregate
        from mrcore.engine.aggregates.function_aggregates import Reduce

        reducer = Reduce(aggregate) if callable(aggregate) and not hasattr(aggregate, "fold") else aggregate
        check_aggregate(reducer)
        self._require_pairs("reduce_by_key")
        return self._transform(nodes.Group, reducer)

    def group_by_key(self: Dataset[tuple[K, V]]) -> Dataset[tuple[K, Iterable[V]]]:
        """Groups the values of each key: ``(key, values)`` pairs, sorted by key.

        ``values`` is a single-pass iterator in input order, so a group may be larger than memory. If several steps use
        it, such as :meth:`filter` and then :meth:`map_values`, each step starts from the first value. In the result of
        an action, such as :meth:`collect`, it is a list.

        Example:
            >>> pairs = mr.from_items([("b", 1), ("a", 2), ("b", 3)])
            >>> pairs.group_by_key().collect()
            [('a', [2]), ('b', [1, 3])]
        """
        self._require_pairs("group_by_key")
        return self._transform(nodes.Group)

    @overload
    def map_values(self: Dataset[tuple[K, V]], function: Callable[[V], W]) -> Dataset[tuple[K, W]]: ...  # type: ignore[overload-overlap]
    @overload
    def map_values(
        self: Dataset[tuple[K, Iterable[V]]], function: Callable[[Sized], int]
    ) -> Dataset[tuple[K, int]]: ...
    def map_values(self, function: Callable[[Any], Any]) -> Dataset[Any]:
        """Replaces each pair with ``(key, function(value))``. After :meth:`group_by_key`, ``len`` counts the values.

        Example:
            >>> pairs = mr.from_items([("b", 1), ("a", 2), ("b", 3)])
            >>> pairs.map_values(lambda value: value * 10).collect()
            [('b', 10), ('a', 20), ('b', 30)]
            >>> pairs.group_by_key().map_values(len).collect()
            [('a', 1), ('b', 2)]
        """
        from mrcore.dataflow.methods.element_methods import with_values_mapped

        return self._transform(with_values_mapped, function, False)

    def flat_map_values(self: Dataset[tuple[K, V]], function: Callable[[V], Iterable[W]]) -> Dataset[tuple[K, W]]:
        """Replaces each pair with a pair of its key and each item that ``function(value)`` yields or returns.

        Example:
            >>> mr.from_items([("ann", "red blue"), ("bob", "red")]).flat_map_values(str.split).collect()
            [('ann', 'red'), ('ann', 'blue'), ('bob', 'red')]
        """
        from mrcore.dataflow.methods.element_methods import with_values_mapped

        return self._transform(with_values_mapped, function, True)

    def keys(self: Dataset[tuple[K, Any]]) -> Dataset[K]:
        """Replaces each pair with its key.

        Example:
            >>> mr.from_items([("b", 1), ("a", 2)]).keys().collect()
            ['b', 'a']
        """
        from mrcore.dataflow.methods.element_methods import check_pairs
        from mrcore.engine.functions.pair_functions import checked_key

        check_pairs("keys", self._plan)
        return self._apply("map", checked_key)

    def values(self: Dataset[tuple[Any, V]]) -> Dataset[V]:
        """Replaces each pair with its value. After :meth:`group_by_key` that is a list, which must fit in memory.

        Example:
            >>> mr.from_items([("b", 1), ("a", 2)]).values().collect()
            [1, 2]
        """
        from mrcore.dataflow.methods.element_methods import check_pairs
        from mrcore.engine.functions.pair_functions import checked_value

        check_pairs("values", self._plan)
        pairs = cast("Dataset[Any]", self).map_values(list) if has_groups(self._plan) else self
        return pairs._apply("map", checked_value)

    def cogroup(
        self: Dataset[tuple[K, Any]], other: Dataset[tuple[K, Any]], *others: Dataset[tuple[K, Any]]
    ) -> Dataset[tuple[K, tuple[list[Any], ...]]]:
        """Groups the pairs of several datasets by key: ``(key, (values, other values, ...))``, sorted by key.

        Each dataset contributes a list of values in input order, so the values of one key must fit in memory.
        :meth:`join` has no such limit.

        Raises:
            UsageError: a dataset has rows or text instead of pairs, or is a stream.

        Example:
            >>> mr.from_items([("a", 1), ("a", 2)]).cogroup(mr.from_items([("a", "x"), ("b", "y")])).collect()
            [('a', ([1, 2], ['x'])), ('b', ([], ['y']))]
        """
        from mrcore.dataflow.methods.element_methods import cogrouped

        return Dataset(cogrouped([_dataset_of("cogroup", dataset).plan for dataset in (self, other, *others)]))

    def partition_by(
        self: Dataset[tuple[K, V]], partitions: int, function: Callable[[K, int], int] | None = None
    ) -> Dataset[tuple[K, V]]:
        """Repartitions the pairs. Each partition is sorted by key, and the values of a key stay in input order.

        Args:
            partitions: the number of partitions, 1 to 4096.
            function: the partitioner. ``function(key, partitions)`` returns the partition of a key, which is taken
                modulo ``partitions``. By default keys are hashed.

        Example:
            >>> pairs = mr.from_items([(3, "c"), (2, "b"), (1, "a"), (4, "d")])
            >>> by_parity = pairs.partition_by(2, lambda key, partitions: key % 2)
            >>> by_parity.map_partitions(lambda part: [list(part)]).collect()
            [[(2, 'b'), (4, 'd')], [(1, 'a'), (3, 'c')]]
        """
        if type(partitions) is not int or not 1 <= partitions <= 4096:
            raise UsageError(f"partitions must be an integer from 1 to 4096, got {partitions!r}")
        partitioner = None if function is None else require_function("partition_by", function)
        self._require_pairs("partition_by")
        return self._transform(nodes.Repartition, partitions, partitioner)

    # ---- transformations: rows -------------------------------------------------------------------

    def extract(self, pattern: str, types: Mapping[str, str | type] | None = None) -> Dataset[dict[str, Any]]:
        r"""Parses lines into rows with a regular expression. Each named group becomes a column.

        The pattern may match anywhere in the line, as with ``re.search``. Lines that do not match are dropped, and a
        group that did not participate is null. Bytes are decoded as UTF-8.

        If lines end with CR LF, the pattern sees the CR as part of the line.

        Matching is faster if the pattern begins with ``^``. It normally runs in native code. It runs in Python if the
        pattern needs Python's ``re`` engine, the encoding is not UTF-8, one of your functions precedes this call, or
        :meth:`sample` follows it. A stream that matched in Python at its first start keeps doing so after a restart.

        Args:
            pattern: a regular expression in the syntax of Python's ``re``, with groups such as ``(?P<size>\d+)``.
            types: the types by column, as for :func:`mrcore.read_csv`; other columns are text. A value that does not
                parse, such as ``-`` for a number, becomes null.

        Raises:
            UsageError: the elements are not text, the pattern is invalid or has no named group, or a type is unknown.

        Example:
            >>> pattern = r"^(?P<user>\w+) (?P<page>\S+) (?P<seconds>\d+)"
            >>> visits = mr.read_text("visits.txt").extract(pattern, types={"seconds": int})
            >>> visits.group_by("page").agg(mr.col("seconds").sum()).show()
            page    seconds
            string  int
            /about  125
            /home   495
        """
        from mrcore.engine.functions.row_makers import Extracted

        if columns_of(self._plan) is not None or element_type(self._plan) == "pairs":
            raise UsageError("extract() needs text, not rows or pairs: use mr.col('column').extract(pattern)")
        extractor = Extracted(pattern, types_of(types))
        return self._transform(_extract_rows, extractor)

    def named(self, /, *names: str, **types: str | type) -> Dataset[dict[str, Any]]:
        """Converts elements to rows. Each part of a pair or tuple becomes a column; other elements become one column.

        mrcore knows the types of text, of counts and of the values of :meth:`field`, so these need only a name. For
        values that your own functions return, give a type too, as in ``named(word=str, length=int)``.

        If the elements are dicts, the names select keys. Alternatively, pass one new name for each column to rename the
        columns in order.

        Args:
            names: the names of the first columns, whose types mrcore already knows.
            types: the remaining columns with their types, as for :func:`mrcore.read_jsonl`.

        Raises:
            UsageError: the number of names and parts differs, a type is unknown, or a name occurs twice.

        Example:
            >>> mr.read_text("book.txt").words().count().top(2).named("word", "n").show()
            word    n
            string  int
            the     6
            The     2
            >>> mr.from_items([("ann", 120), ("bob", 80)]).named(user=str, seconds=int).collect()
            [{'user': 'ann', 'seconds': 120}, {'user': 'bob', 'seconds': 80}]
        """
        from mrcore.engine.functions.row_makers import Named
        from mrcore.plan.text_rows import known_part_types

        if any(not isinstance(name, str) for name in names):
            raise UsageError("named() needs a distinct str for each column, as in named('word', 'n')")
        columns = [column.name for column in columns_of(self._plan) or ()]
        if columns and names and not types:  # rows, such as the counts of words("text"), whose types are all known
            return self._named_rows(columns, names)
        name_count = len(names) + len(types)
        part_types = known_part_types(self._plan)
        if part_types is not None and name_count != len(part_types):
            raise UsageError(
                f"named() got {name_count} names for elements with {len(part_types)} parts: name each part once"
            )
        column_types = dict(zip(names, part_types or [None] * name_count, strict=False)) | types_of(types)
        if not column_types or len(column_types) < name_count:
            raise UsageError("named() needs a distinct str for each column, as in named('word', 'n')")
        for name, kind in column_types.items():
            if kind is None:
                raise UsageError(f"named(): the type of {name!r} is unknown: declare it, as in named({name}=int)")
            check_type(kind, is_json=True)
        row_maker = Named(tuple([Column(name, str(kind)) for name, kind in column_types.items()]))
        return self._transform(nodes.Apply, "map", row_maker)

    def field(self, name: str) -> Dataset[Any]:
        """Returns a dataset of the values of one column, without nulls.

        Raises:
            UsageError: the column does not exist.

        Example:
            >>> mr.read_jsonl("events.jsonl").field("amount").collect()
            [40.0, 7.25, 12.5]
        """
        from mrcore.dataflow.methods import column_checks
        from mrcore.engine.functions.row_functions import ColumnOf

        rows = self._rows()._with_fields([name])
        fields = fields_of(rows.plan)
        column_checks.check_column(name, None if fields is None else column_checks.types_of(fields), is_key=True)
        return rows._transform(nodes.Apply, "flat_map", ColumnOf(name))

    @overload
    def where(self, condition: Callable[[T_co], object]) -> Dataset[T_co]: ...
    @overload
    def where(self, condition: Expr) -> Dataset[dict[str, Any]]: ...
    def where(self, condition: Expr | Callable[[Any], object]) -> Dataset[Any]:
        """Keeps the elements that satisfy one condition or function, as :meth:`filter` does.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.where(mr.col("country") == "FR").collect()
            [{'country': 'FR', 'year': 2025, 'amount': 7.25}]
        """
        from mrcore.dataflow.expr.expressions import Expr
        from mrcore.dataflow.expr.placeholders import placeholders_in
        from mrcore.plan.coercion import fit_expression

        if isinstance(condition, str):
            raise UsageError(f"where() needs an expression, such as mr.col('n') > 1, or a function, got {condition!r}")
        if not isinstance(condition, Expr):
            return self.filter(require_function("where", condition))
        rows = self._rows()
        if condition._rows is not None or condition._texts:
            from mrcore.dataflow.expr.selection import check_origin

            check_origin(rows.plan, condition)
        if placeholders_in(condition.unresolved):
            from mrcore.dataflow.methods.aggregation import where_aggregated

            return where_aggregated(rows, condition)
        predicate = fit_expression(rows.plan, condition.made)
        schema = schema_of(rows.plan)
        if schema is not None:
            if isinstance(predicate, Col) and predicate.name in schema and schema[predicate.name].type == "string":
                from mrcore.dataflow.expr.selection import is_bool

                predicate = (
                    fit_expression(rows.plan, (condition & True).made) if is_bool(rows.plan, predicate) else predicate
                )
            check_condition(predicate, TypesOf(schema))
        else:
            from mrcore.dataflow.methods.column_checks import check_scored

            check_scored(rows.plan, predicate)
        return rows._transform(nodes.Where, predicate)

    def select(self, /, *columns: Any, **computed: Any) -> Dataset[dict[str, Any]]:
        """Projects each row to the given columns and computed columns.

        If all columns are aggregates, such as ``mr.col("amount").sum()``, the result is one row. If an aggregate is
        mixed with other columns, its value is repeated in each row.

        Args:
            columns: names, expressions, or lists of both.
            computed: new columns by name, as expressions or as Python functions that take the row. A function needs a
                return annotation, as in ``def domain(row) -> str``; it may also return None.

        Raises:
            UsageError: a column does not exist, a name occurs twice, the types do not match, or a function has no
                return annotation.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.select("country", cents=mr.col("amount") * 100).take(2)
            [{'country': 'DE', 'cents': 4000.0}, {'country': 'FR', 'cents': 725.0}]
            >>> def label(row) -> str:
            ...     return f"{row['country']}/{row['year']}"
            ...
            >>> sales.select(label=label).take(2)
            [{'label': 'DE/2025'}, {'label': 'FR/2025'}]
        """
        from mrcore.dataflow.expr.selection import flattened
        from mrcore.dataflow.methods.key_selectors import before_select

        arguments = list(flattened(columns))
        return self._rows()._transform(before_select, arguments, computed)._select(arguments, computed, keeps=False)

    def with_columns(self, /, *columns: Any, **computed: Any) -> Dataset[dict[str, Any]]:
        """Adds or replaces columns. Arguments and errors are those of :meth:`select`.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.with_columns(mr.col("country").lower(), is_large=mr.col("amount") > 10).head(2).show()
            country  year  amount  is_large
            string   int   float   bool
            de       2025  40.0    True
            fr       2025  7.25    False
        """
        return self._rows()._select(columns, computed, keeps=True)

    def rename(
        self, mapping: Mapping[str, str] | Callable[[str], str], *, strict: bool = True
    ) -> Dataset[dict[str, Any]]:
        """Renames columns by a dict from old to new names, or by a function of the name.

        Args:
            strict: if false, the dict may name columns that do not exist.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.rename({"amount": "revenue"}).columns
            ['country', 'year', 'revenue']
            >>> sales.rename(str.upper).columns
            ['COUNTRY', 'YEAR', 'AMOUNT']
        """
        from mrcore.dataflow.methods.row_methods import renamed

        return renamed(self._rows(), mapping, strict=strict)

    def drop(self, *columns: str | Expr | Iterable[str | Expr], strict: bool = True) -> Dataset[dict[str, Any]]:
        """Removes columns. With ``strict=False``, names that do not exist are ignored.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.drop("year").columns
            ['country', 'amount']
        """
        from mrcore.dataflow.expr.selection import existing_names, flattened
        from mrcore.dataflow.methods.key_selectors import before_drop
        from mrcore.dataflow.methods.row_methods import project_columns

        arguments = list(flattened(columns))
        rows = self._rows()._transform(before_drop, arguments)
        dropped = existing_names("drop", rows.plan, arguments, strict=strict)
        return project_columns("drop", rows, {name: name for name in rows.columns if name not in dropped})

    def cast(self, dtypes: Mapping[str, Any], *, strict: bool = False, narrow: bool = False) -> Dataset[dict[str, Any]]:
        """Converts columns as :meth:`mrcore.Expr.cast` does, given their new types by name.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.cast({"year": str, "amount": int}).take(2)
            [{'country': 'DE', 'year': '2025', 'amount': 40}, {'country': 'FR', 'year': '2025', 'amount': 7}]
        """
        from mrcore.dataflow.expr.expressions import col

        kinds = dtypes if hasattr(dtypes, "items") and not isinstance(dtypes, type) else {"*": dtypes}
        return self.with_columns([col(name).cast(kind, strict=strict, narrow=narrow) for name, kind in kinds.items()])

    def drop_nulls(self, subset: str | Iterable[str] | None = None) -> Dataset[dict[str, Any]]:
        """Removes the rows that have a null in one of the columns ``subset``; by default in any column.

        Example:
            >>> rows = mr.from_dict({"name": ["ann", "bob", None], "age": [31, None, 45]})
            >>> rows.drop_nulls().collect()
            [{'name': 'ann', 'age': 31}]
            >>> rows.drop_nulls("age").collect()
            [{'name': 'ann', 'age': 31}, {'name': None, 'age': 45}]
        """
        from mrcore.dataflow.expr.expressions import Expr, all_columns
        from mrcore.dataflow.expr.selection import expressions_of

        rows = self._rows()
        values = expressions_of("drop_nulls", rows.plan, [all_columns() if subset is None else subset])
        return rows.filter([Expr(value).is_not_null() for value in values])

    def fill_null(self, value: bool | float | str) -> Dataset[dict[str, Any]]:
        """Replaces nulls with ``value`` in all columns whose type matches it: numbers, strings or bools.

        Example:
            >>> rows = mr.from_dict({"name": ["ann", "bob", None], "age": [31, None, 45]})
            >>> rows.fill_null(0).collect()
            [{'name': 'ann', 'age': 31}, {'name': 'bob', 'age': 0}, {'name': None, 'age': 45}]
        """
        from mrcore.dataflow.methods.row_methods import filled

        return filled(self._rows(), value)

    def unique(
        self, subset: str | Iterable[str] | None = None, *, keep: str = "any", maintain_order: bool = False
    ) -> Dataset[Any]:
        """Removes duplicate rows: keeps one of the rows that have the same values. Null equals null.

        In a stream, follow this call with :meth:`changes`. To keep the stream's state from growing without limit, use
        :meth:`distinct` with ``within`` instead.

        Args:
            subset: the columns to compare; by default all.
            keep: which of the duplicates to keep: ``first`` or ``last``. ``any`` is the same as ``first``, and ``none``
                drops every row that has a duplicate.
            maintain_order: keep the input order, which takes a sort. Otherwise the rows are sorted by ``subset``.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.unique("country", keep="last").show()
            country  year  amount
            string   int   float
            DE       2026  8.0
            FR       2025  7.25
        """
        from mrcore.dataflow.methods.row_methods import unique_rows
        from mrcore.plan.unions import check_one_schema

        if subset is None and keep != "none" and not maintain_order and columns_of(self._plan) is None:
            check_one_schema("unique", self._plan)
            return self.distinct()
        return unique_rows(self._rows(), subset, keep, maintain_order=maintain_order)

    def slice(self, offset: int, length: int | None = None) -> Dataset[dict[str, Any]]:
        """Keeps ``length`` rows from position ``offset`` on, counted from 0, or from the end if it is negative.

        If the input is Parquet files or a :meth:`cache`, the job reads only the requested rows, unless a filter or a
        computed column precedes the slice. After a sort, the job sorts only as many rows as the slice needs. In all
        other cases, it first writes the rows to a temporary file.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.slice(1, 2).show()
            country  year  amount
            string   int   float
            FR       2025  7.25
            DE       2026  12.5
        """
        from mrcore.dataflow.methods.slicing import slice_of

        return slice_of("slice", self._rows(), offset, length)

    def tail(self, n: int = 5) -> Dataset[dict[str, Any]]:
        """Keeps the last ``n`` rows, as :meth:`slice` does; if ``n`` is negative, all but the first ``-n``.

        Like every row method, it turns text and pairs into rows, so later functions and :meth:`collect` get dicts such
        as ``{"line": "text"}``. :meth:`write_text` still writes such rows as text.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.tail(1).collect()
            [{'country': 'DE', 'year': 2026, 'amount': 8.0}]
        """
        from mrcore.dataflow.methods.slicing import slice_of

        if type(n) is int and n < 0:
            return slice_of("tail", self._rows(), -n, None)
        return slice_of("tail", self._rows(), -whole_number(n, 0, "the count of tail()"), n)

    def reverse(self) -> Dataset[dict[str, Any]]:
        """Returns the rows in reverse order.

        Example:
            >>> mr.read_csv("sales.csv").reverse().take(1)
            [{'country': 'DE', 'year': 2026, 'amount': 8.0}]
        """
        from mrcore.dataflow.methods.slicing import reversed_rows

        return reversed_rows(self)

    def gather_every(self, n: int, offset: int = 0) -> Dataset[dict[str, Any]]:
        """Keeps every ``n``-th row from position ``offset`` on. The rows pass through an intermediate file.

        Example:
            >>> mr.from_dict({"x": [0, 1, 2, 3, 4, 5]}).gather_every(3, offset=1).collect()
            [{'x': 1}, {'x': 4}]
        """
        from mrcore.dataflow.methods.slicing import every_nth

        return every_nth(self._rows(), n, offset)

    @overload
    def top_k(self, k: int, *, by: Callable[[T_co], Any], reverse: bool = False) -> Dataset[T_co]: ...
    @overload
    def top_k(self, k: int, *, by: Any, reverse: bool | Sequence[bool] = False) -> Dataset[dict[str, Any]]: ...
    def top_k(self, k: int, *, by: Any, reverse: bool | Sequence[bool] = False) -> Dataset[Any]:
        """Keeps the ``k`` rows with the largest values of ``by``, largest first; with ``reverse``, the smallest.

        If ``by`` is a function, this is the same as :meth:`top` with a key, and works on any elements.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.top_k(2, by="amount").show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            DE       2026  12.5
        """
        flags = [] if isinstance(reverse, bool) else list(reverse)
        flags = flags_per_sort_key(flags, len(flags), "reverse")
        descending = not reverse if isinstance(reverse, bool) else [not flag for flag in flags]
        if callable(by):
            return self._first_by_key("top_k", k, by, descending=descending)
        return self._rows().sort(by=by, descending=descending, nulls_last=True).limit(k)

    @overload
    def bottom_k(self, k: int, *, by: Callable[[T_co], Any], reverse: bool = False) -> Dataset[T_co]: ...
    @overload
    def bottom_k(self, k: int, *, by: Any, reverse: bool | Sequence[bool] = False) -> Dataset[dict[str, Any]]: ...
    def bottom_k(self, k: int, *, by: Any, reverse: bool | Sequence[bool] = False) -> Dataset[Any]:
        """Keeps the ``k`` rows with the smallest values of ``by``, smallest first. Nulls come last.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.bottom_k(2, by="amount").show()
            country  year  amount
            string   int   float
            FR       2025  7.25
            DE       2026  8.0
        """
        if callable(by):
            return self._first_by_key("bottom_k", k, by, descending=reverse)
        return self._rows().sort(by=by, descending=reverse, nulls_last=True).limit(k)

    def pivot(
        self, on: str, *, index: Names | None = None, values: Names | None = None, aggregate_function: str | None = None
    ) -> Dataset[dict[str, Any]]:
        """Turns long rows into wide ones: a column for each value of ``on``, and a row for each value of ``index``.

        This call runs a job to find the values of ``on``.

        Args:
            index, values: the columns that identify an output row, and the columns that fill its cells. Each defaults
                to the columns that no other argument names.
            aggregate_function: how to combine several values for one cell of the result, such as ``sum``, ``mean``,
                ``first`` or ``len``.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.pivot("year", index="country", values="amount", aggregate_function="sum").show()
            country  2025   2026
            string   float  float
            DE       40.0   20.5
            FR       7.25   0.0
        """
        from mrcore.dataflow.methods.reshaping import pivoted

        return pivoted(self._rows(), on, index, values, aggregate_function)

    def unpivot(
        self,
        on: Names | None = None,
        *,
        index: Names | None = None,
        variable_name: str = "variable",
        value_name: str = "value",
    ) -> Dataset[dict[str, Any]]:
        """Turns wide rows into long ones: one output row for each input row and each column in ``on``.

        An output row has the ``index`` columns, the name of the ``on`` column, and its value. Numbers of mixed types
        become floats, and other values of mixed types become strings.

        Example:
            >>> rows = mr.from_dict({"country": ["DE", "FR"], "q1": [10, 20], "q2": [11, 21]})
            >>> rows.unpivot(["q1", "q2"], index="country", variable_name="quarter").show()
            country  quarter  value
            string   string   int
            DE       q1       10
            FR       q1       20
            DE       q2       11
            FR       q2       21
        """
        from mrcore.dataflow.methods.reshaping import unpivoted

        return unpivoted(self._rows(), on, index, (variable_name, value_name))

    def unnest(self, *columns: str | Iterable[str]) -> Dataset[dict[str, Any]]:
        """Replaces columns of objects with their fields; without arguments, all such columns.

        Example:
            >>> mr.read_jsonl("events.jsonl").unnest("user").head(2).show()
            name    country  amount
            string  string   float
            ann     DE       40.0
            cid     FR       7.25
        """
        from mrcore.dataflow.methods.reshaping import unnested

        return unnested(self._rows(), columns)

    def null_count(self) -> Dataset[dict[str, Any]]:
        """Returns one row with the number of nulls in each column.

        Example:
            >>> mr.read_jsonl("events.jsonl").null_count().collect()
            [{'user': 0, 'amount': 1}]
        """
        from mrcore.dataflow.expr.expressions import all_columns

        return self.select(all_columns().null_count())

    def explode(
        self, columns: str | Sequence[str], *more_columns: str, empty_as_null: bool = False, keep_nulls: bool = True
    ) -> Dataset[dict[str, Any]]:
        """Produces one row for each element of the lists in a column. The other columns are repeated.

        If the list elements are objects, you can name their fields by path, such as ``items.price``. After a ``select``
        or ``drop``, use ``.struct.field()`` instead.

        If you explode several columns, their elements are paired by position, so each row's lists must have equal
        lengths.

        If a stream aggregates the exploded rows with ``first``, ``last`` or ``collect``, call ``explode()`` before
        :meth:`with_time`.

        Args:
            empty_as_null: an empty list gives a row with a null. Otherwise it gives no row.
            keep_nulls: a null gives a row with a null. Otherwise it gives no row.

        Raises:
            UsageError: a column does not exist, or does not hold lists.

        Example:
            >>> rows = mr.from_dict({"id": [1, 2, 3], "tags": [["red", "new"], [], ["blue"]]})
            >>> rows.explode("tags").show()
            id   tags
            int  string
            1    red
            1    new
            3    blue
        """
        from mrcore.dataflow.expr.selection import plain_names
        from mrcore.plan.lists import explode

        names = plain_names("explode", [columns, *more_columns])
        return self._rows()._transform(explode, names, bool(empty_as_null), bool(keep_nulls))

    def with_row_index(self, name: str = "index", offset: int = 0) -> Dataset[dict[str, Any]]:
        """Adds a first column that numbers the rows in the order of :meth:`collect`, beginning with ``offset``.

        The numbers are the same for any number of workers and any split size. To number the rows, the job writes them
        to a temporary file.

        Raises:
            UsageError: the column exists, the columns are not known, or the dataset is a stream.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.sort("amount", descending=True).with_row_index("rank", offset=1).head(2).show()
            rank  country  year  amount
            int   string   int   float
            1     DE       2025  40.0
            2     DE       2026  12.5
        """
        from mrcore.plan.row_index import with_row_index

        return self._rows()._transform(with_row_index, name, offset)

    @overload
    def sort_by(self, *columns: str, descending: bool | Sequence[bool] = False) -> Dataset[dict[str, Any]]: ...
    @overload
    def sort_by(self, *columns: Callable[[T_co], Any], descending: bool | Sequence[bool] = False) -> Dataset[T_co]: ...
    def sort_by(self, *columns: str | Callable[[T_co], Any], descending: bool | Sequence[bool] = False) -> Dataset[Any]:
        """Sorts rows by columns as :meth:`sort` does, except that null is the smallest value in both directions.

        Args:
            columns: the sort key, most significant first. ``sort_by(f)`` with a function is ``sort(key=f)``.
            descending: whether to sort from largest to smallest: one bool for all columns, or a list with one for each.

        Raises:
            UsageError: a column does not exist, or has values of several types.

        Example:
            >>> mr.read_jsonl("events.jsonl").select("amount").sort_by("amount", descending=True).collect()
            [{'amount': 40.0}, {'amount': 12.5}, {'amount': 7.25}, {'amount': None}]
        """
        from mrcore.dataflow.methods.column_checks import order_of
        from mrcore.plan.sort_keys import fit_order

        if any(map(callable, columns)):
            if len(columns) > 1:
                raise UsageError(
                    "sort_by() takes one function: to sort by several keys, return a tuple; to set the direction, "
                    "pass descending= by name"
                )
            return self.sort(*columns, descending=descending)
        rows = self._rows()
        names = cast("tuple[str, ...]", columns)
        keyed = rows._with_fields(names)
        ordered = keyed._transform(fit_order, order_of("sort_by", keyed.plan, names, descending), nodes.Order)
        return ordered._without_fields(rows, names)

    @propagates_deferral
    def join(
        self,
        other: Dataset[Any],
        on: str | Sequence[str] | None = None,
        how: str = "inner",
        *,
        left_on: str | Sequence[str] = (),
        right_on: str | Sequence[str] = (),
        suffix: str = "_right",
        nulls_equal: bool = False,
        coalesce: bool | None = None,
        maintain_order: str | bool | None = None,
        before: str | Timedelta | None = None,
        after: str | Timedelta | None = None,
        refresh: str | Timedelta | None = None,
        name: str | None = None,
    ) -> Dataset[Any]:
        """Joins two datasets of rows on equal columns, or two datasets of pairs on their keys.

        **Rows**: the result has the columns of both sides. The key columns appear once, with their names in this
        dataset, and a null in a key matches nothing. A small right side is joined by a broadcast hash join, without a
        shuffle; :meth:`explain` shows the choice.

        In a broadcast join, every worker looks up rows in a hash table of one whole side, so the other side needs no
        shuffle. mrcore can broadcast in two cases:

        - The joined rows go into aggregates that do not depend on row order, such as sums, directly or through further
          joins. mrcore then decides at run time whether to broadcast, and counts such joins in ``adaptive_broadcasts``.
          It broadcasts the smaller side of an ``inner`` join, the left side of a ``right`` join, and otherwise the
          right side. The hash tables of a chain of joins are limited to 512 MiB, and to about half of a worker's
          memory.
        - The result is written to a directory of part files. The right side of an ``inner``, ``left``, ``semi`` or
          ``anti`` join is then broadcast if its files total at most about 1 MiB.

        A local job whose result is a data frame or a single file also joins a small side in memory. :meth:`explain`
        still shows a shuffle for such a join, and the rows come out in the order that the shuffle would give.

        A ``cross`` join keeps the order of the left side, and takes a right side of any size. With a right side of one
        row, it costs about as much as a constant column.

        A stream can be joined with a table, which the stream holds in memory. To join two streams, limit the time
        between matching rows with ``before`` or ``after``.

        **Pairs**: if you name no columns, ``(key, value)`` pairs are joined on their keys. Each result is
        ``(key, (value, other value))``, with None for a missing value, except that ``semi`` and ``anti`` joins return
        this dataset's pairs. The results are sorted by key, and then in input order.

        In a join of pairs, None is a key like any other, and the values of one key may be larger than memory. ``how``
        is the only option that applies, and streams are not supported.

        A ``cross`` join of elements without columns returns ``(element, other element)``.

        Args:
            other: the right side. It should be the one with fewer rows per key.
            on: the key columns, if both sides use the same names; otherwise pass ``left_on`` and ``right_on``.
            how: the kind of join.
                - ``inner`` keeps only rows that match.
                - ``left``, ``right`` and ``outer`` also keep the unmatched rows of one or both sides, padded with
                  nulls.
                - ``full`` is like ``outer``, but keeps the key columns of both sides.
                - ``semi`` returns the rows of this dataset that have a match, and ``anti`` the rows that have none.
                - ``cross`` returns the Cartesian product.
            suffix: appended to the name of a column of ``other`` if this dataset has a column of the same name.
            nulls_equal: a null in a key matches a null, as with ``IS NOT DISTINCT FROM``. Not for interval joins.
            coalesce: if True, a ``full`` join merges the key columns of the two sides, as an ``outer`` join does.
            maintain_order: which side's row order the result keeps, even across part files. Unmatched rows of the other
                side come last. Keeping the order needs a sort only in a ``full`` join, or if the other side does not
                fit in memory. It costs nothing if no result depends on the order.
                - ``none``, or the default, sorts the rows by key.
                - ``left``, ``left_right`` or True keeps this dataset's order. Each row's matches are in the order of
                  ``other``.
                - ``right`` or ``right_left`` keeps the order of ``other``. Each row's matches are in this dataset's
                  order.
            before, after: make this an interval join, which matches only rows that are close in event time. A row at
                time ``t`` matches the rows of ``other`` from ``t - before`` to ``t + after``, inclusive. An omitted
                bound is 0, and one bound may be negative. Both sides need :meth:`with_time`, and their late rows go to
                :meth:`late`. An output row has the event time of its left row, and the output is unordered.
            refresh: how often a stream reloads the table that it is joined with, such as ``"10m"``. By default it never
                does.
            name: the name of an interval join in the stream's status. When you change the program, mrcore finds the
                join's state by this name.

        Raises:
            UsageError: a column does not exist, the key types differ, two output columns have the same name, or both
                sides are streams and there is no interval.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> names = mr.from_dict({"country": ["DE", "IT"], "name": ["Germany", "Italy"]})
            >>> sales.join(names, on="country", how="left").show()
            country  year  amount  name
            string   int   float   string
            DE       2025  40.0    Germany
            DE       2026  12.5    Germany
            DE       2026  8.0     Germany
            FR       2025  7.25

            Pairs are joined on their keys:

            >>> mr.from_items([("a", 1), ("b", 2)]).join(mr.from_items([("a", "x")]), how="left").collect()
            [('a', (1, 'x')), ('b', (2, None))]

            An interval join finds the purchases within 30 seconds after a click. The same call works for two streams:

            >>> clicks = mr.read_csv("clicks/").with_time("ts")
            >>> purchases = mr.from_dict({"paid": ["2026-03-02T10:00:30"], "user": ["bob"]}).with_time("paid")
            >>> clicks.join(purchases, on="user", after="30s").show()
            ts                   user    paid
            string               string  string
            2026-03-02T10:00:20  bob     2026-03-02T10:00:30
        """
        from mrcore.dataflow.expr.selection import plain_names
        from mrcore.dataflow.methods.column_checks import check_keys_of
        from mrcore.dataflow.methods.null_safe_join import null_safe_join
        from mrcore.plan import joins
        from mrcore.plan.coercion import fit_join_keys, fit_time_keys

        if isinstance(on, FunctionType | BuiltinFunctionType | itemgetter):
            raise UsageError("join() takes columns or pairs: for key functions, write key_by(f).join(other.key_by(g))")
        if not isinstance(on, str) and hasattr(type(on), "__index__"):
            raise UsageError(f"join() takes no number of partitions, got {on}: write join(other)")
        if how not in (join_types := (*joins.HOWS, "full", "cross")):
            raise UsageError(f"unknown join type {how!r}: use one of {', '.join(join_types)}")
        keys = [plain_names("join", [side_keys]) for side_keys in (left_on, right_on)]
        # Without key columns, try to join the elements as pairs.
        if on is None and not any(keys):
            from mrcore.dataflow.methods.element_methods import joined_elements

            row_only_options = {
                "suffix": suffix != "_right",
                "coalesce": coalesce,
                "maintain_order": maintain_order,
                "before": before,
                "after": after,
                "refresh": refresh,
                "name": name,
            }
            pairs = joined_elements(
                _dataset_of("join", self).plan, _dataset_of("join", other).plan, how, row_only_options
            )
            if pairs is not None:
                return Dataset(pairs)
        # Otherwise join rows. First validate the combination of arguments.
        if coalesce is False and how != "full":
            raise UsageError("join(coalesce=False) needs how='full': otherwise copy the key with with_columns() first")
        ordered_side = joins.side_that_keeps_order(maintain_order, how)
        inputs = self._rows(needs_types=True), _dataset_of("join", other)._rows(needs_types=True)
        if shared_keys := plain_names("join", [on]):
            if any(side_keys not in ((), shared_keys) for side_keys in keys):
                raise UsageError("join() got both on= and other keys: pass either on=, or left_on= and right_on=")
            keys = [shared_keys, shared_keys]
        if bool(keys[0]) == (how == "cross") or len(keys[0]) != len(keys[1]):
            raise UsageError(
                "join() needs a key: pass on='column', or left_on and right_on of equal length; how='cross' takes none"
            )
        has_interval = before is not None or after is not None
        if has_interval and (how == "cross" or ordered_side or refresh is not None):
            raise UsageError("join() with before= or after= needs a key, and takes no maintain_order= or refresh=")
        if has_interval and nulls_equal:
            raise UsageError("join() with before= or after= takes no nulls_equal=: call fill_null() on the keys first")
        if not has_interval and not all(rows.plan.is_bounded for rows in inputs):
            from mrcore.dataflow.methods.keyed_methods import check_stream_join

            check_stream_join(inputs[0].plan, inputs[1].plan, how, is_refreshed=refresh is not None, name=name)
        if how == "cross":
            from mrcore.dataflow.methods.row_methods import cross_join

            return cross_join(*inputs, suffix, ordered_side)
        keeps_keys = how == "full" and not coalesce
        if keeps_keys and not has_interval and not nulls_equal:
            from mrcore.dataflow.methods.row_methods import full_join_with_both_keys

            return full_join_with_both_keys(*inputs, keys, suffix, ordered_side)
        # Coerce the keys to matching types, build the plan node, and check its columns.
        sides = fit_join_keys([rows._with_fields(names).plan for rows, names in zip(inputs, keys, strict=True)], keys)
        how = "outer" if how == "full" else how
        named_keys = keys[0]
        sides, left_keys = fit_time_keys(sides, keys, how)
        keys = [left_keys, keys[1]]
        joined = nodes.Join(sides[0], sides[1], keys[0], keys[1], how, suffix, maintain_order=ordered_side)
        if refresh is not None:
            from mrcore.windowing.times import parse_duration

            joined = msgspec.structs.replace(joined, refresh=parse_duration(refresh, "refresh", least=1))
        side_fields = [fields_of(side) for side in sides]
        for side, names in zip(sides, keys, strict=True):
            check_keys_of(side, names)
        if side_fields[0] is not None and side_fields[1] is not None:
            left, right = ({column.name: column.type for column in side} for side in (side_fields[0], side_fields[1]))
            joins.check_keys(left, right, joined)
            fields_of(joined)
        else:
            from mrcore.plan.unions import union_mismatch

            remedy = (
                union_mismatch(self._plan) or union_mismatch(other.plan) or "call it before map(), or after select()"
            )
            raise UsageError(f"join() needs rows whose columns are known: {remedy}")
        plan = null_safe_join(joined, keeps_keys=keeps_keys) if nulls_equal else joined
        if has_interval:
            from mrcore.dataflow.methods.keyed_methods import interval_join

            plan = interval_join(joined, before, after, name, keeps_keys=keeps_keys)
        result = Dataset[Any](plan)._without_fields(inputs[0], () if how in ("right", "outer") else named_keys)
        temporary_keys = [key for key in left_keys if key not in named_keys]
        return result.drop(temporary_keys) if temporary_keys else result

    @propagates_deferral
    def join_asof(
        self,
        other: Dataset[Any],
        *,
        on: str | None = None,
        left_on: str | None = None,
        right_on: str | None = None,
        by: str | Sequence[str] | None = None,
        by_left: str | Sequence[str] | None = None,
        by_right: str | Sequence[str] | None = None,
        strategy: str = "backward",
        tolerance: str | Timedelta | float | None = None,
        allow_exact_matches: bool = True,
        suffix: str = "_right",
        coalesce: bool = True,
        check_sortedness: bool = True,
        name: str | None = None,
        grace: str | Timedelta | None = None,
        delete: str | Expr | None = None,
    ) -> Dataset[dict[str, Any]]:
        """Joins each row with the row of ``other`` that is closest in time, or with nulls if there is no such row.

        Neither side has to be sorted, and the result has the order of this dataset. A null matches nothing. CSV or JSON
        columns whose first value is a time are compared as timestamps.

        Two streams are joined by event time, with the ``backward`` strategy, and the join's state holds one row of
        ``other`` per key. Batch datasets are joined in the same way if ``on`` is their :meth:`with_time` column. In
        both cases, the output is unordered, and :meth:`late` returns the rows that arrived late.

        In a join by event time, a late row of ``other`` is still used for later rows. For example, if it arrives when
        the watermark is at 10:05, it can match rows whose time is after 10:05.

        Args:
            on: the column to search by: times, numbers or text. If the two sides name it differently, pass ``left_on``
                and ``right_on``.
            by: columns that must be equal. If their names differ, pass ``by_left`` and ``by_right``.
            strategy: ``backward`` takes the last row that is not later, ``forward`` the first row that is not earlier,
                and ``nearest`` the closest row (the last one, in a tie).
            tolerance: the largest allowed distance between matching rows: a duration if ``on`` holds times, and
                otherwise a number.
            allow_exact_matches: False rules out a row with the same time.
            suffix: appended to the name of a column of ``other`` if this dataset has a column of the same name.
            coalesce: False keeps the right side's ``on`` column, even if both sides have the same name for it.
            check_sortedness: has no effect. It exists for compatibility with Polars.
            name: the name of the join in a stream's status. When you change the program, mrcore finds the join's state
                by this name.
            grace: how late a row of ``other`` may be and still match; by default there is no limit. ``"0s"`` drops all
                late rows.
            delete: marks rows of ``other`` as deletions, after which rows with that key are joined with nulls. Pass a
                condition, or the name of a bool column, which is then left out of the result. Null counts as false. A
                stream frees the deleted row, but remembers the deletion for the ``grace`` period, so that an older row
                that arrives late cannot bring the key back.

        Raises:
            UsageError: a column does not exist, corresponding columns differ in type, or only one side is a stream.

        Example:
            >>> trades = mr.from_dict({"time": [1, 5, 20], "shares": [100, 30, 70]})
            >>> quotes = mr.from_dict({"time": [0, 4, 6], "price": [9.5, 9.75, 10.0]})
            >>> trades.join_asof(quotes, on="time", tolerance=10).show()
            time  shares  price
            int   int     float
            1     100     9.5
            5     30      9.75
            20    70
        """
        from mrcore.dataflow.methods.asof_join import join_asof, key_names

        return join_asof(
            [self._rows(needs_types=True), _dataset_of("join_asof", other)._rows(needs_types=True)],
            key_names(on, left_on, right_on, "on"),
            key_names(by, by_left, by_right, "by"),
            strategy=strategy,
            tolerance=tolerance,
            allows_equal=allow_exact_matches,
            suffix=suffix,
            coalesce=coalesce,
            name=name,
            grace=grace,
            delete=delete,
        )

    def group_by(self, /, *columns: Any, **computed: Any) -> Grouped[Any]:
        """Groups rows by key columns. :meth:`Grouped.agg` then returns one row per group, sorted by key.

        Args:
            columns: the keys: names, expressions, or lists of both.
            computed: additional keys, as ``name=expression``; see :meth:`with_columns`. The keyword
                ``maintain_order=True`` does not define a key, but orders the groups by their first appearance in the
                input.

        Raises:
            UsageError: a column does not exist, or none is given.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").agg(mr.len(), mr.col("amount").sum()).show()
            country  len  amount
            string   int  float
            DE       3    60.5
            FR       1    7.25
            >>> sales.group_by(is_large=mr.col("amount") > 10).len().collect()
            [{'is_large': False, 'len': 2}, {'is_large': True, 'len': 2}]
        """
        from mrcore.dataflow.methods.grouped import Grouped, OrderedGroups

        if len(columns) == 1 and isinstance(columns[0], FunctionType | BuiltinFunctionType):
            raise UsageError("group_by() takes columns: for a function, write key_by(f).group_by_key()")
        is_ordered = isinstance(computed.get("maintain_order"), bool) and computed.pop("maintain_order")
        groups: Grouped[Any] = (OrderedGroups if is_ordered else Grouped)(self._rows().plan, (), Dataset)
        if not groups._set_keys(columns, computed)._by:
            raise UsageError(
                "group_by() needs at least one column: to aggregate all rows, call agg() directly on the dataset"
            )
        return groups

    def group_by_dynamic(self, index_column: str, *, every: Any, group_by: Any = ()) -> Grouped[Any]:
        """Groups rows into time intervals of length ``every``, and optionally by the ``group_by`` columns.

        For streams, use :meth:`window`.

        Example:
            >>> mr.read_csv("clicks/").group_by_dynamic("ts", every="2m", group_by="user").len().show()
            user    ts                   len
            string  timestamp            int
            ann     2026-03-02 10:00:00  3
            bob     2026-03-02 10:00:00  1
            bob     2026-03-02 10:02:00  1
        """
        from mrcore.dataflow.expr.expressions import col

        return self.group_by(group_by, col(index_column).dt.truncate(every))

    def agg(self, /, *aggregates: Any, **results: Any) -> Dataset[dict[str, Any]]:
        """Aggregates all rows into one. For empty input, counts are 0 and sums are null, as in SQL.

        Args:
            aggregates, results: as for :meth:`Grouped.agg`.

        Raises:
            UsageError: as for :meth:`Grouped.agg`; or no aggregate is given, or the dataset is unbounded.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.agg(n=mr.count(), total=mr.sum("amount")).collect()
            [{'n': 4, 'total': 67.75}]
        """
        from mrcore.dataflow.methods.grouped import aggregates_of, are_plain_aggregates
        from mrcore.plan.text_keys import with_original_texts

        def group(rows: Dataset[Any], objects: dict[str, Any]) -> Dataset[Any]:
            plan, validated_aggregates = aggregates_of(rows.plan, objects)
            return Dataset(with_original_texts(nodes.GroupBy(plan, (), validated_aggregates)))

        rows = self._rows()
        if not aggregates and not results:
            raise UsageError("agg() needs at least one aggregate, as in agg(n=mr.count())")
        if not self._plan.is_bounded:
            raise UsageError("agg() of a stream needs groups: call window() or group_by(all=mr.lit(1)) first")
        if not aggregates and are_plain_aggregates(rows.plan, results):
            return group(rows, results)
        from mrcore.dataflow.expr.selection import named_columns
        from mrcore.dataflow.methods.aggregation import aggregate

        return aggregate(rows, (), named_columns("agg", rows.plan, aggregates, results), group)

    # ---- transformations: event time and streams -------------------------------------------------

    def with_time(
        self,
        column: str,
        *,
        unit: str | None = None,
        disorder: str | Timedelta | None = "auto",
        future: str | Timedelta | None = "1h",
        exclude_idle: str | Timedelta | None = None,
        idle: str | Timedelta | None = None,
        format: str | None = None,  # noqa: A002 - the name that Polars and pandas have
        max_ahead: str | Timedelta | None = "15h",
    ) -> Dataset[T_co]:
        """Declares the event-time column and the watermark strategy, for windows, ``process()`` and time joins.

        The *watermark* is the event time before which no more rows are expected. Each file's watermark is its greatest
        event time so far, minus ``disorder``. A row with a time before the watermark is late, and is left out of
        windows that have already ended. By default, batch jobs have no ``disorder``, so their windows count every row,
        in any order.

        The output rows of a window, a time-based join or ``process()`` already have event times. On such rows, this
        call selects a different time column. The new time may be earlier than the old one by up to the window's size
        (or the join's ``before=``) plus ``disorder``. A row whose new time is even earlier is late.

        In a stream, put ``filter`` after this call, so that the rows that it drops still advance the watermark. If the
        filter comes first, windows that end before a dropped row's time stop waiting for that row's file. The results
        then match a batch job's only if the whole file, including dropped rows, is in order to within ``disorder``.

        A followed file counts as idle if, for one second, it delivers only rows without a usable time. These are rows
        whose time is missing or in the future, and rows that ``extract`` or ``map`` drops before the time is computed.
        Windows do not wait for an idle file, so its next rows are late if other files have moved more than ``disorder``
        ahead.

        Args:
            column: the column with the event time. It holds timestamps, dates, text such as ``2026-01-31T12:30:00Z``,
                or numbers with a ``unit``.
            unit: the unit of a numeric column that counts from 1970: ``s``, ``ms``, ``us`` or ``ns``. For text, omit it
                or pass ``iso``.
            disorder: how much older than its file's newest row a row may be without being late, such as ``"5s"``. With
                None, no row is late. ``"auto"`` means ``"5s"`` for a stream and for its replay with :meth:`upto`, and
                None for all other input.
            future: keeps a single wrong timestamp from making all later rows late. With ``"1h"``, a row that jumps more
                than an hour ahead of all earlier rows in its file advances the watermark only if the next row confirms
                the jump, by being less than an hour behind it. A file's first row needs the same confirmation. This
                argument has no effect without ``disorder``.
            exclude_idle: how long a followed file or partition may be silent before windows stop waiting for it. Event
                time still advances only when rows arrive. If all partitions pause, each gets the full timeout again
                when rows resume. With None, windows wait for every partition, so results depend only on the rows.
            idle: a timeout like ``exclude_idle``, except that the watermark also advances with the wall clock while all
                inputs are silent. The last windows then close and timers fire without further rows, but rows that a
                producer has delayed are late.
            format: a ``strptime`` format for text, such as ``"%d/%m/%Y %H:%M"``; or ``"DMY"`` or ``"MDY"`` for the
                order of day and month. By default, that order is inferred from the first values of CSV and JSON files.
            max_ahead: how far ahead of the wall clock a row may be and still advance a stream's watermark, or None for
                no limit. The default is large enough for local times of any zone that are read as UTC.
                - Rows that are too far ahead still go into their windows, and are counted in ``rows_future``.
                - A replay with :meth:`upto` repeats the stream's decisions about which rows were too far ahead.
                - Other batch jobs ignore ``max_ahead``. If they have a ``disorder``, two consecutive rows from the
                  future make the following rows late.

        Raises:
            UsageError: the column does not exist or holds no times, a duration is invalid, or the order of day and
                month is ambiguous. A job fails if no row of its bounded input has a time.

        Example:
            >>> events = mr.from_dict({"ms": [1_000, 4_000, 12_000]}).with_time("ms", unit="ms")
            >>> events.window(mr.Tumbling("10s")).len().show()
            window_start         window_end           len
            timestamp            timestamp            int
            1970-01-01 00:00:00  1970-01-01 00:00:10  2
            1970-01-01 00:00:10  1970-01-01 00:00:20  1
        """
        from mrcore.dataflow.methods.column_checks import check_column
        from mrcore.formats.schemas.time_formats import checked_format
        from mrcore.plan.clocks import split_union
        from mrcore.plan.text_times import detected_format
        from mrcore.windowing.times import parse_duration

        types = None if (fields := fields_of(self._plan)) is None else {field.name: field.type for field in fields}
        if types is None and not self._plan.is_bounded and len(branches := split_union(self._plan)) > 1:
            timed_branches = [
                Dataset[T_co](rows).with_time(
                    column,
                    unit=unit,
                    disorder=disorder,
                    future=future,
                    exclude_idle=exclude_idle,
                    idle=idle,
                    format=format,
                    max_ahead=max_ahead,
                )
                for rows in branches
            ]
            return timed_branches[0].union(*timed_branches[1:])  # the column's type may differ between the branches
        check_column(column, types)
        kind = None if types is None else types[column]
        is_numeric_text = kind == "string" and unit in UNITS
        time_format = ""
        if format is not None:
            time_format = checked_format(format)
            if unit is not None or kind not in ("string", "int", None):
                conflict = f"unit={unit!r}: remove one" if unit else f"the {kind} column {column!r}: remove the format"
                raise wrong_column_type(f"format={format!r} cannot be combined with {conflict}", column)
            kind = "string"
        elif kind == "string" and not is_numeric_text:
            time_format = detected_format(self._plan, column)
        multiply, divide = _time_unit(column, unit, "int" if is_numeric_text else kind)
        if disorder == "auto":
            disorder = "5s" if _reads_stream(self._plan) else None
        disorder_us = -1 if disorder is None else parse_duration(disorder, "disorder")
        future_us = -1 if disorder is None or future is None else parse_duration(future, "future")
        idle_us = -1 if idle is None else parse_duration(idle, "idle", least=1)
        max_ahead_us = -1 if max_ahead is None else parse_duration(max_ahead, "max_ahead")
        clock_type = Clock
        if exclude_idle is not None:
            if idle is not None:
                raise UsageError(
                    "with_time() has both idle= and exclude_idle=: remove one; idle= implies exclude_idle="
                )
            idle_us = parse_duration(exclude_idle, "exclude_idle", least=1)
            clock_type = ExcludingClock
        clock = _clock_at_cut(
            clock_type(column, multiply, divide, disorder_us, future_us, idle_us, max_ahead=max_ahead_us), self._plan
        )
        return self._transform(nodes.EventTime, clock, unit == "iso" or kind == "string", time_format, is_numeric_text)

    def window(
        self,
        windows: Tumbling | Sliding | Sessions,
        *,
        grace: str | Timedelta = "0s",
        early: str | Timedelta | None = None,
        name: str | None = None,
    ) -> Windowed:
        """Assigns rows to event-time windows. Continue with :meth:`Windowed.group_by` or :meth:`Windowed.agg`.

        Each resulting row has the last microsecond of its window as its event time, so another window may follow.

        Aggregates that need all values, such as a median, cost more than others. With overlapping windows, each value
        is processed once per window. With session windows, all values of one session are held in memory, and rows far
        behind the watermark stay in memory until their session is known.

        Args:
            windows: :class:`mrcore.Tumbling`, :class:`mrcore.Sliding` or :class:`mrcore.Sessions`.
            grace: the allowed lateness: how long after its end a window still accepts late rows. In a stream, a late
                row makes its window emit another row with the updated values.
            early: how often a stream emits preliminary results for windows that are still open, such as ``"10s"``. A
                window emits a row only if it has changed. Batch jobs do not need this.
            name: the name of the operator in a stream's status. When you change the program, mrcore finds the
                operator's saved state by this name.

        Raises:
            UsageError: the rows have no event time (see :meth:`with_time`), or they are no longer in file order, so
                mrcore cannot tell which rows are late.

        Example:
            >>> clicks = mr.read_csv("clicks/").with_time("ts")
            >>> clicks.window(mr.Tumbling("1m")).group_by("user").agg(n=mr.count()).show()
            window_start         window_end           user    n
            timestamp            timestamp            string  int
            2026-03-02 10:00:00  2026-03-02 10:01:00  ann     2
            2026-03-02 10:00:00  2026-03-02 10:01:00  bob     1
            2026-03-02 10:01:00  2026-03-02 10:02:00  ann     1
            2026-03-02 10:02:00  2026-03-02 10:03:00  bob     1
        """
        from mrcore.dataflow.methods.windowed import Windowed
        from mrcore.plan.clocks import clocked
        from mrcore.plan.time_zones import fit_windows
        from mrcore.windowing.times import parse_duration
        from mrcore.windowing.windows import Sessions, Sliding, Tumbling

        if not isinstance(windows, Tumbling | Sliding | Sessions):
            raise UsageError(f"window() needs mr.Tumbling('10s'), mr.Sliding(...) or mr.Sessions(...), got {windows!r}")
        if isinstance(windows, Tumbling) and windows.zone is not None:
            from mrcore.engine.operators.time_zones import check_zone

            check_zone(windows.zone)
        early_us = 0 if early is None else parse_duration(early, "early", least=1)
        rows = clocked(self._plan)
        grace_and_early = parse_duration(grace, "grace"), early_us
        return Windowed(rows, fit_windows(rows, windows), grace_and_early, Dataset, operator_name(name))

    def late(self) -> Dataset[Any]:
        """Returns the rows that ``process()`` or a time-based join drops because they arrive behind the watermark.

        Call it on the result of ``process()`` or a join to get that operator's late input rows. For a join, these rows
        have the columns of both sides, with nulls for the opposite side. :meth:`join_asof` still matches the late rows
        of its right side with later rows.

        For the rows that arrive too late for a window, use :meth:`Windowed.late`.

        Raises:
            UsageError: the rows have no event time.

        Example:
            >>> events = mr.from_dict({"second": [10, 60, 58, 20]}).with_time("second", unit="s", disorder="5s")
            >>> events.late().collect()
            [{'second': 20}]
        """
        from mrcore.dataflow.methods.keyed_methods import late_rows

        return late_rows(self)

    def changes(self, *, every: str | Timedelta = "1s", name: str | None = None) -> Dataset[T_co]:
        """Emits the changelog of a stream's running counts or groups.

        After each epoch (micro-batch), the stream emits the keys that received input in that epoch, with their new
        values. The last row emitted for a key therefore has its current value. In a batch job, this call has no effect,
        and only the final values are emitted.

        The call must directly follow ``count()``, ``reduce_by_key()``, ``agg()`` of rows, or ``distinct()``. After
        ``distinct()``, each element is emitted once.

        Args:
            every: the minimum time between two batches of updates.
            name: the name of the operator in the stream's status. When you change the program, mrcore finds the
                operator's saved state by this name.

        Example:
            >>> totals = mr.read_csv("clicks/", follow=True).group_by("user").agg(n=mr.count())
            >>> stream = totals.changes(every="1s").submit(mr.View("totals"), state="state/")
            >>> stream.drain().is_drained
            True
            >>> stream.view.scan()
            [{'user': 'ann', 'n': 3}, {'user': 'bob', 'n': 2}]
        """
        from mrcore.windowing.times import parse_duration

        groups = self._plan
        steps = []
        while isinstance(groups, nodes.Select):  # agg() with expressions ends in a Select node
            steps.append(groups)
            groups = groups.input
        interval = parse_duration(every, "every", least=1)
        if isinstance(groups, nodes.GroupBy):
            return Dataset(nodes.on_top_of(nodes.Changes(groups, interval, operator_name(name)), steps))
        return self._transform(nodes.Changes, interval, operator_name(name))

    def upto(self, cut: Cut) -> Dataset[T_co]:
        """Returns a stream's query as a batch job over the input that the stream had read up to a given point.

        The batch job stops at the *cut*, the input offsets that :meth:`StreamHandle.cut` returned. The job and the rest
        of the stream therefore together read each row exactly once.

        The job finds input files even if they have been renamed since the stream read them. It leaves out files that
        were already deleted when you called ``cut()``.

        From a source such as Kafka, the job reads from the offset at which the stream began. If the stream has skipped
        lost messages, the job starts after the last such gap. It leaves out messages that had already expired when you
        called ``cut()``.

        Args:
            cut: the source offsets that :meth:`StreamHandle.cut` returned for a stream of the same input.

        Raises:
            UsageError: the dataset does not read the stream's input with ``follow=True``.
            InputError: the stream had read only part of a compressed file or of a Parquet or Arrow file, or messages
                have expired.

        Example:
            >>> import time
            >>> clicks = mr.read_csv("clicks/", follow=True)
            >>> stream = clicks.submit("copy/", state="state/")
            >>> while clicks.upto(cut := stream.cut()).size() < 5:  # until the stream has read the file
            ...     time.sleep(0.05)
            ...
            >>> result = stream.stop()
            >>> clicks.upto(cut).group_by("user").len().collect()
            [{'user': 'ann', 'len': 3}, {'user': 'bob', 'len': 2}]
        """
        from mrcore.streaming.planner.up_to_cut import up_to_cut

        if self._plan.is_bounded:
            raise UsageError("upto() needs an unbounded dataset: read it with follow=True")
        cut.check()
        return Dataset(up_to_cut(self._plan, cut))

    # ---- transformations: caching, loops and checks ----------------------------------------------

    def checkpoint(self) -> Dataset[T_co]:
        """Materializes the elements on disk until the job is done, so that a resumed job does not recompute them.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> lengths = book.map(len).checkpoint()
            >>> list(lengths.write_jsonl("lengths/", resume=True).read())
            [56, 40, 44]
        """
        return self._transform(nodes.Checkpoint)

    def cache(self) -> Dataset[T_co]:
        """Materializes the elements on disk for later jobs of this program. The first job that needs them stores them.

        The cache is stored in the temporary directory. It is removed once this dataset and all datasets derived from it
        are garbage-collected. If an input has changed, the elements are recomputed. Elements may be instances of your
        script's own classes.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> german = sales.filter(country="DE").cache()
            >>> german.size()  # reads sales.csv
            3
            >>> german["amount"].sum()  # reads the cache
            60.5
        """
        from mrcore.runtime.cache import CacheCell

        return self._transform(nodes.Cache, CacheCell())

    def iterate(
        self,
        body: Callable[[Dataset[T_co]], Dataset[T_co]],
        rounds: int,
        *,
        until: Callable[[Dataset[T_co]], object] | None = None,
    ) -> Dataset[T_co]:
        """Applies ``body`` repeatedly, first to this dataset and then to the previous round's result.

        Returns the result of the last round. All rounds form one job: they share its worker processes, and
        loop-invariant datasets are computed once.

        Args:
            body: takes a dataset and returns the next one.
            rounds: the number of rounds; 0 returns this dataset.
            until: a convergence test. It is called with the result of each round, and the loop ends when it returns a
                true value. The test may run actions such as ``collect()`` on that result. If it does, the round runs as
                a separate job during the call of ``iterate()``, and its elements are cached for the next round.

        Example:
            >>> def halve(numbers):
            ...     return numbers.map(lambda number: number / 2)
            ...
            >>> mr.from_items([8, 40]).iterate(halve, rounds=2).collect()
            [2.0, 10.0]
            >>> mr.from_items([8, 40]).iterate(halve, rounds=100, until=lambda numbers: numbers.max() < 1).collect()
            [0.125, 0.625]
        """
        current: Dataset[T_co] = self
        for _ in range(whole_number(rounds, 0, "rounds")):
            current = body(current)
            if not isinstance(current, Dataset):
                raise UsageError(f"the body of iterate() must return a dataset, got {type(current).__name__}")
            if until is not None:
                current = current.cache()
                is_done = until(current)
                current = Dataset(use_caches(current.plan, of_last_job=True))  # drops the references to earlier rounds
                if is_done:
                    break
        return current

    def verify(self) -> Dataset[T_co]:
        """Checks your aggregates and combiners while the job runs. The elements are unchanged.

        The job fails if one of your aggregates or combiners violates a property that it declares, such as
        associativity. The test samples a few values of a key at a time, so passing it is no proof.

        Example:
            >>> pairs = mr.from_items([("a", 1), ("a", 2), ("a", 3), ("a", 4)])
            >>> pairs.reduce_by_key(lambda a, b: a + b).verify().collect()
            [('a', 10)]
            >>> try:
            ...     pairs.reduce_by_key(lambda a, b: a - b).verify().collect()
            ... except mr.MrcoreError as error:
            ...     print("not associative" in str(error))
            ...
            True
        """
        return self._transform(nodes.Verify)

    # ---- actions ---------------------------------------------------------------------------------

    @overload
    def collect(
        self,
        executor: Executor | None = None,
        *,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
    ) -> list[T_co]: ...
    @overload
    def collect(self, *, run: Literal[False]) -> Sink: ...
    def collect(
        self,
        executor: Executor | None = None,
        *,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
    ) -> list[T_co] | Sink:
        """Runs the job and returns all elements as a list.

        The elements are in input order, unless a step reorders them: a shuffle, as in :meth:`count`, sorts them by key,
        and :meth:`top` puts the largest first. The list is held in memory, outside the job's memory budget.

        Args:
            executor: where the job runs, such as :class:`mrcore.Inline`; by default ``mrcore.Local()``.
            workers, memory: the number of worker processes and the memory budget, such as ``"4GiB"``, like ``-j`` and
                ``--memory`` on the command line. They override the executor's settings; see :class:`mrcore.Local`.
            run: if False, do not run the job, but return a :class:`mrcore.Sink` to pass to :func:`mrcore.run`. The list
                is then in the ``elements`` attribute of the job's result.

        Raises:
            UserCodeError: one of your functions failed; its traceback is attached as a note.
            SerializationError: a function or a value cannot be pickled.
            UsageError, InputError, BudgetError, DiskFullError, MrcoreError: see :mod:`mrcore.errors`.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.head(2).collect()
            [{'country': 'DE', 'year': 2025, 'amount': 40.0}, {'country': 'FR', 'year': 2025, 'amount': 7.25}]
            >>> mr.read_text("visits.txt").words().top(2).collect(mr.Inline())
            [(b'/home', 4), (b'ann', 3)]
        """
        executor = with_limits(executor, workers, memory, run=run)
        return self._collect(None, executor, run=run)

    @overload
    def take(
        self,
        count: int,
        executor: Executor | None = None,
        *,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
    ) -> list[T_co]: ...
    @overload
    def take(self, count: int, *, run: Literal[False]) -> Sink: ...
    def take(
        self,
        count: int,
        executor: Executor | None = None,
        *,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
    ) -> list[T_co] | Sink:
        """Runs the job and returns the first ``count`` elements of :meth:`collect`.

        Unless the job has a shuffle, as for grouping or sorting, it stops reading soon after it has enough elements.
        Other arguments and errors are the same as for :meth:`collect`.

        Example:
            >>> mr.read_text("visits.txt").take(2)
            [b'ann /home 120', b'bob /about 80']
        """
        executor = with_limits(executor, workers, memory, run=run)
        return self._collect(whole_number(count, 0, "the count of take()"), executor, run=run)

    def show(self, count: int = 20, executor: Executor | None = None) -> None:
        """Runs the job and prints the first ``count`` elements: rows as a table, other elements one per line.

        The second line of a table has the types, and null is an empty cell. Long texts are truncated, and ``...``
        stands for further elements. Errors are those of :meth:`take`.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.show(2)
            country  year  amount
            string   int   float
            DE       2025  40.0
            FR       2025  7.25
            ...
        """
        from mrcore.dataflow.display.preview import show_elements

        elements = self.take(whole_number(count, 0, "the count of show()") + 1, executor)
        try:
            print(
                show_elements(self._plan, elements[:count]),
                *(["..."] if len(elements) > count else []),
                sep="\n",
                flush=True,
            )
        except BrokenPipeError:  # the reader closed the pipe, as `head` does
            discard_output(sys.stdout.fileno())

    @overload
    def size(
        self,
        executor: Executor | None = None,
        *,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
    ) -> int: ...
    @overload
    def size(self, *, run: Literal[False]) -> Sink: ...
    def size(
        self,
        executor: Executor | None = None,
        *,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
    ) -> int | Sink:
        """Runs the job and returns the number of elements; after ``distinct(approx=True)`` it is an estimate.

        Arguments and errors are those of :meth:`collect`. With ``run=False``, the count is in the ``number`` attribute
        of the job's result.

        Example:
            >>> mr.read_text("book.txt").words().size()
            28
        """
        executor = with_limits(executor, workers, memory, run=run)
        result = self._execute(nodes.Size(self._plan), executor, run=run)
        if isinstance(result, Sink):
            return result
        assert result.number is not None
        return result.number

    def reduce(
        self,
        function: Callable[[Any, Any], Any] | Any,
        *,
        default: Any = ...,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
    ) -> Any:
        """Runs the job and combines all elements into one value, as ``functools.reduce`` does with :meth:`collect`.

        Each task combines its own elements, and then one task combines the partial results. The assignment of elements
        to tasks depends only on the input, so even the rounding of floats does not depend on the workers.

        Args:
            function: ``function(a, b)``, where ``a`` stands for earlier elements than ``b``. It must be associative,
                but need not be commutative. It can also be an aggregate, such as ``mr.Sum()`` or ``mr.Aggregate(zero,
                add, merge)``, whose state may differ in type from the elements.
            default: the result for an empty dataset. An aggregate provides its own default.
            executor, workers, memory, run: as for :meth:`collect`. With ``run=False``, the job's result has the value
                as the only item of its ``elements`` list. The list is empty if there is no value.

        Raises:
            UsageError: the dataset is a stream; or it is empty, and there is no default.

        Example:
            >>> mr.from_items([1, 2, 3, 4]).reduce(lambda a, b: a * b)
            24
            >>> mr.from_items([]).reduce(max, default=0)
            0
        """
        from mrcore.dataflow.methods.element_methods import aggregate_of, only_value, reduced

        executor = with_limits(executor, workers, memory, run=run)
        aggregate = aggregate_of(function)
        results = self._transform(reduced, "reduce", aggregate)._collect(None, executor, run=run)
        if isinstance(results, Sink):
            return results
        if not results and default is ... and hasattr(function, "fold"):
            return aggregate.finish(aggregate.zero())
        return only_value("reduce", results, default)

    def describe(
        self, percentiles: float | Sequence[float] | None = (0.25, 0.5, 0.75), *, executor: Executor | None = None
    ) -> Dataset[dict[str, Any]]:
        """Runs a job, and returns a row for each statistic of the columns, such as ``count``, ``mean`` and ``50%``.

        The statistics are floats for numeric and bool columns, and strings for other columns. Percentiles are exact, so
        the job sorts each numeric column; ``percentiles=None`` reads the input once and sorts nothing. Timedeltas are
        described in seconds.

        Example:
            >>> mr.from_dict({"x": [1, 2, 3, 4, 10, None]}).describe().with_columns(mr.col("x").round(2)).show()
            statistic   x
            string      float
            count       5.0
            null_count  1.0
            mean        4.0
            std         3.54
            min         1.0
            25%         2.0
            50%         3.0
            75%         4.0
            max         10.0
        """
        from mrcore.dataflow.methods.summary import described

        return described(self._rows(), () if percentiles is None else percentiles, executor)

    def is_empty(self) -> bool:
        """Returns whether the dataset has no elements. It runs the job only up to the first element.

        Example:
            >>> mr.read_csv("sales.csv").filter(year=1999).is_empty()
            True
        """
        from mrcore.plan.lost_sorts import ignoring_lost_sorts

        with ignoring_lost_sorts():
            return not self.take(1)

    def item(self) -> Any:
        """Runs the job and returns its only value. Anything but one row with one column is a ``UsageError``.

        Example:
            >>> mr.read_csv("sales.csv").select(mr.col("amount").max()).item()
            40.0
        """
        from mrcore.plan.lost_sorts import ignoring_lost_sorts

        with ignoring_lost_sorts():
            first_rows = self.head(2).rows()
        if len(first_rows) != 1 or len(first_rows[0]) != 1:
            raise UsageError("item() needs one row with one column: otherwise write collect()[0]['column']")
        return first_rows[0][0]

    def rows(self) -> list[tuple[Any, ...]]:
        """Runs the job and returns a tuple for each row.

        Example:
            >>> mr.read_csv("sales.csv").head(1).rows()
            [('DE', 2025, 40.0)]
        """
        from mrcore.plan.json_keys import without_extra_keys

        rows = self._rows()
        if columns := columns_of(rows.plan):  # all tuples must have the same length
            rows = rows._transform(without_extra_keys, columns)
        return [tuple(row.values()) for row in rows.to_dicts()]

    def to_dicts(self, executor: Executor | None = None) -> list[dict[str, Any]]:
        """Runs the job and returns a dict for each row. Unlike :meth:`collect`, it also converts pairs and text.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> book.words().count().top(2).to_dicts()
            [{'word': 'the', 'count': 6}, {'word': 'The', 'count': 2}]
        """
        return self._rows().collect(executor)

    def to_arrow(self, executor: Executor | None = None, *, plain_types: bool = False) -> Any:
        """Runs the job and returns its rows as an in-memory ``pyarrow.Table``, which pandas, Polars and DuckDB accept.

        The table has the columns that are known before the job runs. It lacks JSON keys that schema inference did not
        see: those that first occur after the first MiB of a file, or after the 64th file. A warning on standard error
        then names one such key and its location. To include it, declare its type when you read the files.

        DuckDB, Polars and pyarrow can also read a dataset directly, through its ``__arrow_c_stream__`` method, so the
        result need not fit in memory. In Polars, use ``polars.DataFrame(dataset)``, because
        ``polars.from_arrow(dataset)`` returns a series of structs.

        Args:
            plain_types: use int64 for all ints, double for all floats, and so on. Otherwise Parquet and Arrow columns
                keep their types, except that timestamps are in UTC without a zone, as in :meth:`collect`.

        Raises:
            UsageError: pyarrow is missing, or the values of a column have no common type.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> table = sales.to_arrow()
            >>> table.column("amount").to_pylist()
            [40.0, 7.25, 12.5, 8.0]
        """
        from mrcore.formats.arrow.arrow_arrays import table_of
        from mrcore.formats.arrow.arrow_library import import_pyarrow

        import_pyarrow()  # if it is missing, fail before the job runs
        if (table := self._rows(needs_types=True)).plan is not self._plan:
            return table.to_arrow(executor, plain_types=plain_types)
        columns = columns_of(self._plan)
        if columns is None:
            elements: list[Any] = self.collect(executor)
            for non_row in (element for element in elements if not hasattr(element, "get")):
                remedy = "name its parts with named(), as in named(word=str, n=int)"
                raise UsageError(f"a table needs rows, got the element {non_row!r:.80}: {remedy}")
            return table_of(elements, columns)
        from mrcore.plan.json_keys import without_extra_keys
        from mrcore.plan.typed_outputs import with_numbers
        from mrcore.runtime.sinks.table import TableSink, table_end, table_of_objects

        rows, columns = with_numbers(without_extra_keys(self._plan, columns), columns)
        end = table_end(rows, columns, plain_types=plain_types)
        if end is None:
            return table_of_objects(Dataset[Any](rows).collect(executor), columns)
        sink = TableSink(end.columns)  # reads the tasks' Arrow files, so no Python object is built per row
        self._execute(end, executor, place=lambda: sink, run=True)
        return sink.table

    def to_pandas(self, executor: Executor | None = None, *, plain_types: bool = False) -> Any:
        """Runs the job and returns its rows as a ``pandas.DataFrame``. It needs pandas and pyarrow.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.head(2).to_pandas()
              country  year  amount
            0      DE  2025   40.00
            1      FR  2025    7.25
        """
        from mrcore.formats.arrow.pandas_frames import pandas_frame

        return pandas_frame(self.to_arrow(executor, plain_types=plain_types))

    def to_polars(self, executor: Executor | None = None, *, plain_types: bool = False) -> Any:
        """Runs the job and returns its rows as a ``polars.DataFrame``. It needs Polars and pyarrow.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.head(2).to_polars().rows()
            [('DE', 2025, 40.0), ('FR', 2025, 7.25)]
        """
        from mrcore.formats.arrow.record_batches import import_polars

        polars = import_polars()  # if it is missing, fail before the job runs
        return polars.from_arrow(self.to_arrow(executor, plain_types=plain_types))

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Lets DuckDB, Polars and pyarrow read the rows. The job runs when they ask for the first batch."""
        from mrcore.dataflow.methods.arrow_stream import reader_of

        return reader_of(self).__arrow_c_stream__(requested_schema)

    def __arrow_c_schema__(self) -> object:
        """Returns the schema of :meth:`__arrow_c_stream__`."""
        from mrcore.dataflow.methods.arrow_stream import reader_of

        return reader_of(self).schema.__arrow_c_schema__()

    def explain(self, executor: Executor | None = None) -> str:
        """Returns the plan of :meth:`collect` as text: the logical plan, the stages, the workers and the budgets.

        It does not run the job. It reads only the names and sizes of input files or, for a source such as Kafka, the
        offsets and a sample of the messages.

        To explain another action or a sink, call it with ``run=False``, and then call :meth:`mrcore.Sink.explain` on
        the result.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> print(sales.group_by("country").len().explain())
            collect()
            └ group_by('country').agg(len=count())
              └ read_csv('sales.csv')
            <BLANKLINE>
            stage 0    native
              map      csv ▸ country string ▸ group by country: len=count() in each task
              reduce   by key range ▸ group by country: len=count() ▸ elements
            ...
        """
        is_size = isinstance(self._plan, nodes.Distinct) and self._plan.approx
        return explain_end(nodes.Size(self._plan) if is_size else nodes.Collect(self._plan), executor)

    def run(
        self,
        path: Path | None = None,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        compression: str = "auto",
        escape_formulas: bool | None = None,
    ) -> JobResult:
        """Runs the job and returns its :class:`mrcore.JobResult`. The arguments are those of :meth:`submit`.

        Raises:
            UsageError, UserCodeError, OutputExistsError: as for :meth:`write_tsv`.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> result = sales.filter(country="FR").run()
            >>> result.counters["records_out"]
            1
            >>> list(result.read())
            [{'country': 'FR', 'year': 2025, 'amount': 7.25}]
        """
        from mrcore.dataflow.starting import run_now

        executor = with_limits(executor, workers, memory)
        write_options = WriteOptions(reducers, single, overwrite, resume, compression, escape_formulas)
        return run_now(self._job("run", path, write_options, split, executor))[0]

    @overload
    def submit(
        self,
        path: Path | None = None,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        compression: str = "auto",
        escape_formulas: bool | None = None,
    ) -> JobHandle[JobResult]: ...
    @overload
    def submit(
        self,
        path: Path | View | ForEachEpoch | StreamSink,
        *,
        state: Path,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        **stream: Unpack[StreamOptions],
    ) -> StreamHandle: ...
    @overload
    def submit(
        self, path: View | ForEachEpoch | StreamSink, *, run: Literal[False], **stream: Unpack[StreamOptions]
    ) -> Sink: ...
    def submit(
        self,
        path: Path | View | ForEachEpoch | StreamSink | None = None,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        **stream: Any,
    ) -> JobHandle[JobResult] | StreamHandle | Sink:
        """Starts the job in the background and returns a handle; ``handle.wait()`` returns the result.

        Args:
            path: where to write the pairs or rows, as for :meth:`write_tsv`, except that the file name selects the
                format. With None, the elements stay in memory, and ``handle.wait().read()`` returns them. For a stream,
                pass a directory, a :class:`mrcore.View`, a :class:`mrcore.ForEachEpoch` or a
                :class:`mrcore.StreamSink`.
            run: if False, start nothing, and return a :class:`mrcore.Sink` to pass to :func:`mrcore.submit`. Only
                streams allow this.
            stream: for a stream, ``state=DIR`` and the other :class:`StreamOptions`.

        Raises:
            UsageError: as for :meth:`write_tsv`. ``handle.wait()`` raises all other errors.

        Example:
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> handle = book.words().count().top(2).submit()
            >>> list(handle.wait().read())
            [('the', 6), ('The', 2)]

            A stream runs until it is stopped or drained:

            >>> clicks = mr.read_csv("clicks/", follow=True).with_time("ts")
            >>> stream = clicks.window(mr.Tumbling("1m")).len().submit("counts/", state="state/")
            >>> stream.drain().rows
            3
        """
        from mrcore.dataflow.starting import start

        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.submit, stream)
        write_options = WriteOptions(reducers, single, overwrite, resume, compression, escape_formulas)
        if path is not None and not isinstance(path, str | bytes | os.PathLike):
            from mrcore.dataflow.streams import note_unused
            from mrcore.dataflow.unbounded.stream_ends import submit_to

            defaults = WriteOptions(None, single=False, overwrite=False, resume=False)
            unused = [name for name in write_options._fields if getattr(write_options, name) != getattr(defaults, name)]
            if split is not None:
                unused.append("split")
            if executor is not None and not run:
                unused.append("executor")
            note_unused(unused, "this sink")
            return submit_to(path, self._plan, executor, stream, run=run)
        if path is not None and run and not self._plan.is_bounded:
            from mrcore.dataflow.streams import note_unused, stream_to

            note_unused([] if split is None else ["split"])
            handle = stream_to(self._sink("submit", "", path, write_options), executor, stream)
            handle.start()
            return handle
        if not run:
            _raise_call_error(
                "submit(run=False) needs a mr.View or mr.ForEachEpoch: for files, pass run=False to a write method"
            )
        if stream:
            _raise_call_error(
                f"submit() takes {min(stream)}= only for a stream with a path: read with follow=True, or remove it"
            )
        return start(Dataset._job, (self, "submit", path, write_options, split, executor), lambda results: results[0])

    # ---- statistics ------------------------------------------------------------------------------

    def sum(self, *, executor: Executor | None = None) -> Any:
        """Sums each column, or all elements.

        If the dataset has :attr:`columns`, this method takes no arguments and runs nothing. It returns a dataset with
        one row of sums, in which columns other than numbers, bools and durations are null.

        If the dataset has no columns, as with a list of plain numbers, this method runs the job and returns the sum.

        Example:
            >>> mr.read_csv("sales.csv").select("amount").sum().collect()
            [{'amount': 67.75}]
            >>> mr.from_items([1, 2, 3]).sum()
            6
        """
        return self._statistic("sum", executor=executor)

    def mean(self, *, executor: Executor | None = None) -> Any:
        """Computes the mean of each column, or of all elements; see :meth:`sum`.

        Example:
            >>> mr.from_items([1, 2, 6]).mean()
            3.0
        """
        return self._statistic("mean", executor=executor)

    def median(self, *, executor: Executor | None = None) -> Any:
        """Computes the exact median of each column, or of all elements; see :meth:`sum`.

        Example:
            >>> mr.from_items([1, 2, 3, 10]).median()
            2.5
        """
        return self._statistic("median", executor=executor)

    def min(
        self, key: Callable[[T_co], Any] | None = None, *, default: Any = ..., executor: Executor | None = None
    ) -> Any:
        """Finds the smallest value of each column, or the smallest element; see :meth:`sum`.

        Args:
            key: compare by ``key(element)``. The job then runs at once and returns a whole element, even for rows.
            default: the result for an empty dataset. Without it, an empty dataset raises a ``UsageError``.

        Example:
            >>> mr.from_items(["pear", "fig", "banana"]).min(key=len)
            'fig'
        """
        return self._statistic("min", key=key, default=default, executor=executor)

    def max(
        self, key: Callable[[T_co], Any] | None = None, *, default: Any = ..., executor: Executor | None = None
    ) -> Any:
        """Finds the largest value of each column, or the largest element. The arguments are those of :meth:`min`.

        Example:
            >>> mr.from_items(["pear", "fig", "banana"]).max(key=len)
            'banana'
        """
        return self._statistic("max", key=key, default=default, executor=executor)

    def std(self, ddof: int | None = None, *, executor: Executor | None = None) -> Any:
        """Computes the standard deviation of each column, or of all elements; see :meth:`sum`.

        Args:
            ddof: 0 divides by n (population), and 1 divides by n - 1 (sample). It is required if the dataset has no
                columns. For columns, the divisor is always n - 1.

        Example:
            >>> mr.from_items([1, 5]).std(ddof=0)
            2.0
        """
        return self._statistic("std", ddof=ddof, executor=executor)

    def var(self, ddof: int | None = None, *, executor: Executor | None = None) -> Any:
        """Computes the variance of each column, or of all elements. The arguments are those of :meth:`std`.

        Example:
            >>> mr.from_items([1, 5]).var(ddof=1)
            8.0
        """
        return self._statistic("var", ddof=ddof, executor=executor)

    def n_unique(self, subset: str | Iterable[str] | None = None) -> int:
        """Runs the job and returns the number of distinct elements, or of distinct values in the columns ``subset``.

        Example:
            >>> mr.read_csv("sales.csv").n_unique("country")
            2
        """
        return self.unique(subset).size()

    # ---- sinks -----------------------------------------------------------------------------------

    @overload
    def write_text(
        self: Dataset[dict[str, Any]],
        path: Path,
        *,
        split: int | str | None = None,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        **how: Unpack[Written],
    ) -> Result[Any]: ...
    @overload
    def write_text(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        compression: str = "auto",
    ) -> Result[T_co]: ...
    @overload
    def write_text(self, path: Path, *, run: Literal[False], **how: Unpack[Written]) -> Sink: ...
    def write_text(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        compression: str = "auto",
    ) -> Result[Any] | Sink:
        r"""Writes each element as a line. Arguments, result and errors are those of :meth:`write_tsv`.

        Row methods, such as :meth:`tail`, turn lines, words and the values of :meth:`field` into rows. While these have
        one column, with that text or with text computed from it, they are written as text, and null as an empty line.
        Other rows are written as the ``repr`` of a dict, with a note, and are refused under a name such as ``out.csv``.

        Example:
            >>> from pathlib import Path
            >>> result = mr.from_items(["one", "two"]).map(str.upper).write_text("shouted.txt")
            >>> Path("shouted.txt").read_text()
            'ONE\nTWO\n'
            >>> result = mr.read_text("shouted.txt").tail(1).write_text("last.txt")
            >>> Path("last.txt").read_text()
            'TWO\n'
        """
        executor = with_limits(executor, workers, memory, run=run)
        sink = self._sink("write_text", "text", path, WriteOptions(reducers, single, overwrite, resume, compression))
        return self._execute(sink.end, executor, split, sink.place, run=run)

    @overload
    def write_tsv(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        partition_by: Names = (),
    ) -> Result[T_co]: ...
    @overload
    def write_tsv(
        self, path: Path, *, run: Literal[False], partition_by: Names = (), **how: Unpack[WrittenCells]
    ) -> Sink: ...
    @overload
    def write_tsv(
        self,
        path: Path,
        *,
        state: Path,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...
    def write_tsv(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        partition_by: Names = (),
        **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:
        """Writes pairs as ``key TAB value`` lines, or rows as :meth:`write_csv` does but separated by tabs.

        The result's ``read()`` returns the pairs or rows.

        When mrcore counts text in native code, as in ``words().count()``, it writes the keys verbatim. In pairs that
        have passed through a Python function, it escapes backslash, TAB and LF.

        Args:
            path: the output directory, which gets part files, ``_manifest.json`` and ``_SUCCESS``. The output is a
                single file instead if you pass ``single``, or a name such as ``out.tsv`` or ``out.gz``.
            reducers: the number of part files. By default, a job with a shuffle writes one per 256 MiB of input,
                rounded to a power of two, and any other job writes one per map task.
            split: bytes per map task, as a number or as text such as ``"64MiB"``; or ``"file"`` for one task per file.
            single: write one file, in the order of :meth:`collect`.
            overwrite: replace existing output.
            resume: continue an interrupted or failed job in ``path``, if there is one; see :func:`mrcore.run`.
            executor, workers, memory: as for :meth:`collect`.
            run: if False, return a :class:`mrcore.Sink` to run later with :func:`mrcore.run`. In that case, pass
                ``executor``, ``workers``, ``memory`` and ``split`` to ``mr.run()``.
            compression: ``"gzip"``, ``"zstd"``, ``"bzip2"``, ``"xz"``, ``"lz4"`` or ``"none"``. With ``"auto"``, the
                suffix of a single file selects the codec, and part files are uncompressed.
            escape_formulas: which cells get a leading ``'``, which prevents CSV injection. By default, those of a
                single file that a spreadsheet would run as a function, reference or command; a note counts them. With
                False, none. With True, in any output, all that begin with ``=``, ``+``, ``-``, ``@``, TAB or CR, except
                negative numbers.
            partition_by, stream: as for :meth:`write_csv`. With ``partition_by``, pairs are written as rows.

        Raises:
            UsageError: the file's name states another format, such as ``out.parquet``.
            OutputExistsError: the output already exists, or the path is not writable.
            UserCodeError: one of your functions failed, or an element is not a pair.
            SerializationError: a function or a value cannot be pickled.

        Example:
            >>> import os
            >>> book = mr.read_text("book.txt", encoding="utf-8")
            >>> result = book.words().count().top(2).write_tsv("counts/")
            >>> sorted(os.listdir("counts"))
            ['_SUCCESS', '_identity', '_manifest.json', 'part-00000']
            >>> list(result.read())
            [('the', 6), ('The', 2)]
        """
        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.write_tsv, stream)
        write_options = WriteOptions(reducers, single, overwrite, resume, compression, escape_formulas, partition_by)
        return self._write(self._sink("write_tsv", "tsv", path, write_options), executor, split, stream, run=run)

    @overload
    def write_csv(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        compression: str = "auto",
        escape_formulas: bool | None = None,
    ) -> Result[T_co]: ...
    @overload
    def write_csv(
        self, path: Path, *, run: Literal[False], partition_by: Names = (), **how: Unpack[WrittenCells]
    ) -> Sink: ...
    @overload
    def write_csv(
        self,
        path: Path,
        *,
        state: Path,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...
    def write_csv(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:
        """Writes rows as CSV. Each file begins with a header line.

        Null is an empty field, and the empty string is ``""``. A float is written as the shortest text that
        round-trips. In a single file, text that a spreadsheet would run, such as ``=SUM(A1:A9)``, gets a leading
        apostrophe unless you pass ``escape_formulas=False``.

        The other arguments, the result and the errors are the same as for :meth:`write_tsv`.

        Args:
            partition_by: one or more columns for Hive partitioning: ``country=DE/part-00000.csv``. The files omit these
                columns, and reading the whole directory restores them.
            stream: ``state=DIR`` and the other :class:`StreamOptions`, for input that is read with ``follow=True``. The
                call then runs until it is interrupted.

        Raises:
            UsageError: the elements are not rows with known columns.

        Example:
            >>> from pathlib import Path
            >>> sales = mr.read_csv("sales.csv")
            >>> result = sales.group_by("country").agg(mr.col("amount").sum()).write_csv("totals.csv")
            >>> print(Path("totals.csv").read_text(), end="")
            country,amount
            DE,60.5
            FR,7.25
            >>> sales.write_csv("sales/", partition_by="year").outputs
            ('sales/year=2025/part-00000.csv', 'sales/year=2026/part-00000.csv')
        """
        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.write_csv, stream)
        write_options = WriteOptions(reducers, single, overwrite, resume, compression, escape_formulas, partition_by)
        return self._write(self._sink("write_csv", "csv", path, write_options), executor, split, stream, run=run)

    @overload
    def write_jsonl(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        compression: str = "auto",
    ) -> Result[T_co]: ...
    @overload
    def write_jsonl(
        self, path: Path, *, run: Literal[False], partition_by: Names = (), **how: Unpack[WrittenRows]
    ) -> Sink: ...
    @overload
    def write_jsonl(
        self,
        path: Path,
        *,
        state: Path,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        compression: str = "auto",
        **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...
    def write_jsonl(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        compression: str = "auto",
        **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:
        """Writes each element as a line of JSON: a row as an object, a pair as an array.

        NaN and infinities, which JSON lacks, become null. Bytes are written as base64 in rows with known columns, and
        otherwise as UTF-8 text. Arguments, result and errors are those of :meth:`write_csv`.

        Raises:
            UserCodeError: an element cannot be represented in JSON.

        Example:
            >>> from pathlib import Path
            >>> sales = mr.read_csv("sales.csv")
            >>> result = sales.head(2).write_jsonl("sales.jsonl")
            >>> print(Path("sales.jsonl").read_text(), end="")
            {"country":"DE","year":2025,"amount":40.0}
            {"country":"FR","year":2025,"amount":7.25}
        """
        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.write_jsonl, stream)
        write_options = WriteOptions(reducers, single, overwrite, resume, compression, partition_by=partition_by)
        return self._write(self._sink("write_jsonl", "jsonl", path, write_options), executor, split, stream, run=run)

    @overload
    def write_parquet(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        plain_types: bool = False,
    ) -> Result[T_co]: ...
    @overload
    def write_parquet(
        self,
        path: Path,
        *,
        run: Literal[False],
        reducers: int | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        plain_types: bool = False,
        **stream: Unpack[StreamOptions],
    ) -> Sink: ...
    @overload
    def write_parquet(
        self,
        path: Path,
        *,
        state: Path,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        plain_types: bool = False,
        **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...
    def write_parquet(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        plain_types: bool = False,
        **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:
        """Writes rows as Parquet, to a directory of part files or to one file. It needs the ``arrow`` extra.

        Columns keep the types that they have in Parquet or Arrow input, and JSON objects and arrays of a uniform shape
        become structs and lists. The other arguments, the result and the errors are the same as for :meth:`write_csv`.

        A column keeps its input type through filters, ``select``, sorts, joins, unions, group keys, ``partition_by``,
        ``min``, ``max``, ``first``, ``last``, ``collect`` and ``top_k``. After :meth:`map_batches` it has the returned
        type. These are the exceptions:

        - Dictionary-encoded strings stay dictionaries in Parquet output, but become unordered, with indices of at least
          32 bits. Other dictionaries, and all dictionaries in Arrow output, are decoded to plain values.
        - String views inside nested values become plain strings.
        - Unions, list views and Arrow's intervals become JSON text.
        - Extension types of other libraries become their storage type.
        - Parquet's ``INTERVAL`` is preserved in Parquet output. In Arrow output, it becomes text with an opaque
          extension type.
        - If a ``filter`` function adds fields to an object, the output struct lacks them. Add fields with :meth:`map`.
        - JSON objects are written as text, not structs, if the input is a stream or a pipe of more than 1 MiB.
        - If a stream also writes CSV or JSON, nested values are JSON text in all of its outputs.
        - In lists that a stream builds with ``collect``, NaN and infinities become null.

        Args:
            plain_types: do not preserve the input's types, but write ints as int64, floats as double, timestamps
                without a zone, and nested values as JSON text. UUIDs, times of day, durations and intervals become
                text, too.

        Raises:
            UsageError: the elements are not rows with known columns, or pyarrow is missing.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.write_parquet("sales/", partition_by="country").outputs
            ('sales/country=DE/part-00000.parquet', 'sales/country=FR/part-00000.parquet')
            >>> mr.read_parquet("sales/").filter(country="FR").collect()
            [{'year': 2025, 'amount': 7.25, 'country': 'FR'}]
        """
        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.write_parquet, stream)
        write_options = WriteOptions(
            reducers, single, overwrite, resume, partition_by=partition_by, plain_types=plain_types
        )
        return self._write(
            self._sink("write_parquet", "parquet", path, write_options), executor, split, stream, run=run
        )

    @overload
    def write_ipc(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: Literal[True] = True,
        plain_types: bool = False,
    ) -> Result[T_co]: ...
    @overload
    def write_ipc(
        self,
        path: Path,
        *,
        run: Literal[False],
        reducers: int | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        plain_types: bool = False,
        **stream: Unpack[StreamOptions],
    ) -> Sink: ...
    @overload
    def write_ipc(
        self,
        path: Path,
        *,
        state: Path,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        plain_types: bool = False,
        **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...
    def write_ipc(
        self,
        path: Path,
        *,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        plain_types: bool = False,
        **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:
        """Writes rows as Arrow IPC (Feather) files, which other programs can memory-map.

        Arguments, result and errors are those of :meth:`write_parquet`.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.write_ipc("sales.arrow").outputs
            ('sales.arrow',)
        """
        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.write_ipc, stream)
        write_options = WriteOptions(
            reducers, single, overwrite, resume, partition_by=partition_by, plain_types=plain_types
        )
        return self._write(self._sink("write_ipc", "arrow", path, write_options), executor, split, stream, run=run)

    def write_files(
        self,
        path: Path,
        *,
        format: str | None = None,  # noqa: A002
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        partition_by: Names = (),
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        run: bool = True,
        compression: str = "auto",
        escape_formulas: bool | None = None,
        **stream: Any,
    ) -> Any:
        """Writes rows in any format of :func:`mrcore.read_files`. Everything else is as in :meth:`write_csv`.

        Args:
            format: the output format, such as ``"parquet"``. By default it is inferred from the file name.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.write_files("sales/", format="jsonl", compression="gzip").outputs
            ('sales/part-00000.jsonl.gz',)
        """
        from mrcore.formats.table_formats import output_format

        executor = with_limits(executor, workers, memory, run=run)
        _check_stream_options(Dataset.write_files, stream)
        write_options = WriteOptions(reducers, single, overwrite, resume, compression, escape_formulas, partition_by)
        form = output_format(format, path)
        sink = self._sink("write_files", form, path, write_options, overrides_name=format is not None)
        return self._write(sink, executor, split, stream, run=run)

    def write_view(
        self,
        path: Path,
        *,
        name: str | None = None,
        key: str | Sequence[str] = (),
        overwrite: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
    ) -> ViewResult:
        """Runs the job and publishes its result as the new version of a materialized view for :func:`mrcore.serve`.

        A view can combine this job's result with a running stream's. Take a *cut* (the stream's input offsets) with
        :meth:`StreamHandle.cut`, and call ``write_view()`` after :meth:`upto`. The job computes the results up to the
        cut, and the stream's :class:`mrcore.View` supplies everything after it.

        The new version is published by one atomic rename. Until then, readers see the old version, even if a process is
        killed.

        The job may use the result of any of the last 15 calls of :meth:`StreamHandle.cut`. If the stream's ``View`` has
        no ``at=`` directory, those results expire unless a job starts writing within a day of the last call.

        In a view of pairs, a key cannot contain a ``Decimal``, ``time`` or ``timedelta``, and a tuple nested in a key
        cannot contain None. Values must be numbers, text, bytes, dates, decimals, or tuples, lists, sets and dicts of
        these.

        Only counts and partial aggregates are written to the view in native code. Other rows pass through Python.

        Args:
            path: the directory of the view.
            name: the view's name. It defaults to the name of the stream's view, of the previous version, or of the
                directory.
            key: the primary key of a view without a stream; by default the columns of ``group_by``.
            overwrite: replace the current version even if it has a different name, or is fed by a stream that will not
                feed the new version.
            executor, workers, memory: as for :meth:`collect`.

        Raises:
            UsageError: the elements have no keys, have a duplicate key, or cannot be merged exactly with the stream's
                results. Also raised if the offsets passed to ``upto()`` are older than the ones that the current
                version used.
            OutputExistsError: another job is writing the view, or replacing the view needs ``overwrite``.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> result = sales.group_by("country").agg(total=mr.sum("amount")).write_view("totals/")
            >>> mr.serve("totals/")["DE"]
            {'country': 'DE', 'total': 60.5}
        """
        from mrcore.dataflow.unbounded.view_ends import folder_of
        from mrcore.dataflow.unbounded.view_writing import write_view

        executor = with_limits(executor, workers, memory)
        return write_view(self._plan, folder_of(path), name, key, executor, overwrite=overwrite)

    # ---- other names in Polars -------------------------------------------------------------------

    vstack = union
    write_ndjson = write_jsonl
    sink_ndjson = write_jsonl
    sink_csv = write_csv
    sink_parquet = write_parquet
    sink_ipc = write_ipc

    # ---- building plans --------------------------------------------------------------------------

    def _transform(self, kind: Callable[..., nodes.Node], *fields: object) -> Dataset[Any]:
        """Returns a dataset over the node ``kind(plan, *fields)``."""
        self._refuse_estimate()
        return Dataset(kind(self._plan, *fields))

    def _apply(self, kind: str, function: object) -> Dataset[Any]:
        """Adds a step, such as ``map`` or ``filter``, that calls a user function. Warns if it treats bytes as str."""
        from mrcore.dataflow.diagnostics.str_comparisons import check_function

        check_function(kind, self._plan, require_function(kind, function))
        return self._transform(nodes.Apply, kind, function)

    def _statistic(self, method: str, **arguments: Any) -> Any:
        """Computes the statistic ``method``, such as ``sum``: a one-row dataset for rows, otherwise the value."""
        from mrcore.dataflow.methods.statistics import statistic_of

        return statistic_of(self, method, arguments)

    def _first_by_key(self, method: str, count: int, key: object, *, descending: object) -> Dataset[Any]:
        """Sorts the elements by the function ``key`` and keeps the first ``count``. Errors name ``method``."""
        from mrcore.dataflow.methods.element_methods import sorted_elements

        limit = whole_number(count, 0, f"the count of {method}()")
        return self._transform(sorted_elements, method, key, descending).limit(limit)

    def _tokens(self, name: str, keys: KeyExtraction, column: str | None = None, by: Names = ()) -> Dataset[Any]:
        """Adds the tokenizing step for the method ``name``, which is ``words``, ``ngrams`` or ``lines``."""
        check_keys(keys)
        if name != "lines" and (column is not None or by or schema_of(self._plan) is not None):
            from mrcore.dataflow.methods.documents import words_of_rows

            return Dataset(words_of_rows(name, self._with_fields([column]).plan, column, by, keys))
        self._refuse_rows(name, f"write field('column').{name}()")
        if element_type(self._plan) == "pairs":
            raise UsageError(f"{name}() needs text, got pairs: select the key or the value with map() first")
        return self._transform(nodes.Tokens, keys)

    def _kind_of_elements(self) -> str | None:
        """Returns ``rows``, ``text`` or ``pairs``, or None if the element type depends on a user function."""
        if schema_of(self._plan) is not None:
            return "rows"
        kind = element_type(self._plan)
        return "text" if kind in ("bytes", "str") else kind

    def _word_columns(self) -> tuple[str, ...] | None:
        """Returns the column names if the elements are rows of words or lines, and None otherwise."""
        if schema_of(self._plan) is None and not isinstance(producer_of(self._plan), nodes.Explode | nodes.GroupBy):
            return None
        from mrcore.plan.word_rows import names_of

        return names_of(self._plan)

    def _rows(self, *, needs_types: bool = False) -> Dataset[Any]:
        """Converts lines, words and pairs to rows with their implied columns. Other elements are unchanged."""
        self._refuse_estimate()
        if schema_of(self._plan) is not None:
            return self
        from mrcore.plan.text_rows import as_rows

        return Dataset(as_rows(self._plan, needs_types=needs_types))

    def _with_fields(self, names: Iterable[object]) -> Dataset[Any]:
        """Adds a column for each name in ``names`` that refers to a nested field, such as ``user.name``."""
        from mrcore.plan.lists import with_field_columns

        return Dataset(with_field_columns(self._plan, names))

    def _without_fields(self, before: Dataset[Any], names: Iterable[object]) -> Dataset[Any]:
        """Drops the columns that ``before._with_fields(names)`` has added."""
        from mrcore.plan.lists import field_paths

        added = list(field_paths(before.plan, names))
        return self.drop(added) if added else self

    def _restate(self, error: UsageError, call: Any, frame: Any) -> None:
        """Rewrites the message of a type error so that it quotes the expression as the user wrote it."""
        from mrcore.dataflow.expr.type_errors import restate

        restate(error, call, frame, Dataset(self._plan))

    def _select(self, unnamed: Sequence[Any], named: Mapping[str, Any], *, keeps: bool) -> Dataset[Any]:
        """Implements :meth:`select`, or :meth:`with_columns` if ``keeps`` is true."""
        from mrcore.dataflow.expr.placeholders import placeholders_in
        from mrcore.dataflow.expr.selection import named_columns
        from mrcore.plan.coercion import fit_expression

        method = "with_columns" if keeps else "select"
        plan = self._plan
        expressions = named_columns(method, plan, unnamed, named)
        if not expressions:
            raise UsageError(f"{method}() needs at least one column")
        if any(placeholders_in(expression) for expression in expressions.values()):
            from mrcore.dataflow.methods.aggregation import select_aggregated

            return select_aggregated(self, expressions, keeps=keeps)
        columns = tuple(
            [
                (key, expression if callable(expression) else fit_expression(plan, expression))
                for key, expression in expressions.items()
            ]
        )
        if any(callable(expression) for _, expression in columns):
            from mrcore.dataflow.expr.returned_types import function_returning
            from mrcore.plan.computed_columns import with_functions

            typed_columns = [
                (name, function_returning(name, expression) if callable(expression) else expression)
                for name, expression in columns
            ]
            return self._transform(with_functions, tuple(typed_columns), keeps)
        selected = self._transform(nodes.Select, columns, keeps)
        schema_of(selected.plan)  # raises if the types do not match
        return selected

    def _deduplicate(self, columns: tuple[str, ...], within: str | Timedelta | None) -> Dataset[T_co]:
        """Implements ``distinct(*columns, within=...)``, which drops events whose key was seen within that time.

        The key and the duration are stored in the node of the preceding ``with_time()`` call.
        """
        from mrcore.dataflow.methods.column_checks import check_column
        from mrcore.windowing.times import parse_duration

        plan = self._plan
        if not columns or within is None:
            raise UsageError(
                "de-duplication needs columns and within=, as in distinct('id', within='1h'); to get each id once "
                "without a time limit, use group_by('id').agg()"
            )
        if not isinstance(plan, nodes.EventTime) or plan.clock.ids:
            raise UsageError("distinct(within=...) needs event times: call it directly after with_time()")
        if plan.clock.disorder < 0 and _reads_stream(plan):
            raise UsageError("distinct(within=...) of a stream needs a watermark: use with_time(..., disorder='5s')")
        types = None if (fields := fields_of(plan)) is None else {field.name: field.type for field in fields}
        for column in columns:
            check_column(column, types)
            if types is not None and types[column] == "json":
                raise UsageError(f"distinct() needs scalar columns, but {column!r} has objects: choose another")
        within_us = parse_duration(within, "within", least=1)
        clock = msgspec.structs.replace(plan.clock, ids=columns, within=within_us)
        return Dataset(nodes.EventTime(plan.input, clock, plan.is_text, plan.format, plan.counts))

    def _is_text(self) -> bool:
        """Whether the elements are lines, words or n-grams that come directly from files."""
        plan = self._plan.input if isinstance(self._plan, nodes.Tokens) else self._plan
        return isinstance(plan, nodes.Scan)

    def _refuse_estimate(self) -> None:
        """Raises ``UsageError`` after ``distinct(approx=True)``, which has only a size and no elements."""
        if isinstance(self._plan, nodes.Distinct) and self._plan.approx:
            raise UsageError("distinct(approx=True) only estimates the number of elements: call size() on it")

    def _named_rows(self, columns: Sequence[str], names: Sequence[str]) -> Dataset[Any]:
        """Implements :meth:`named` for rows: existing names select columns, and new names rename them in order."""
        from mrcore.dataflow.expr.expressions import col

        if len(set(names)) < len(names):
            raise UsageError("named() needs a distinct str for each column, as in named('word', 'n')")
        if set(names) <= set(columns):
            return self.select(*names)
        is_in_order = all(name == column or name not in columns for name, column in zip(names, columns, strict=False))
        if len(names) != len(columns) or not is_in_order:
            raise UsageError(
                f"named() got names that do not match the columns {', '.join(columns)}: write select() or rename()"
            )
        return self.select(*[col(column).alias(name) for name, column in zip(names, columns, strict=True)])

    def _refuse_rows(self, name: str, remedy: str) -> None:
        """Raises ``UsageError`` if the elements are rows, which the method ``name`` does not support."""
        if schema_of(self._plan) is not None:
            raise UsageError(f"{name}() does not take rows: {remedy}")

    def _require_pairs(self, name: str) -> None:
        """Raises ``UsageError`` if the method ``name`` needs pairs and the elements are known to be something else."""
        if name.endswith("_by_key") or name == "partition_by":
            self._refuse_rows(name, "write group_by('column').agg(...), or call key_by() first")
        if (kind := element_type(self._plan)) in ("bytes", "str"):
            raise UsageError(f"{name}() needs (key, value) pairs, got {kind}: call key_by() or map() first")

    # ---- running plans ---------------------------------------------------------------------------

    def _collect(self, limit: int | None, executor: Executor | None, *, run: bool) -> list[Any] | Sink:
        """Runs the job and returns up to ``limit`` elements. If ``run`` is false, returns a :class:`Sink` instead."""
        self._refuse_estimate()
        result = self._execute(nodes.Collect(self._plan, limit), executor, run=run)
        if isinstance(result, Sink):
            return result
        assert result.elements is not None
        return result.elements

    def _execute(
        self,
        end: nodes.End,
        executor: Executor | None,
        split: int | str | None = None,
        place: Callable[[], Place | None] = in_memory,
        *,
        run: bool,
    ) -> JobResult | Sink:
        """Runs an action or a write. If ``run`` is false, returns it as a :class:`Sink` for :func:`mrcore.run`.

        Args:
            end: the root node of the plan, such as ``Collect`` or ``Write``.
            place: creates the writer of the output; returns None if the output goes to the caller.
        """
        if run:
            _check_bounded(end)
            options = options_of(executor, parse_split(split))
            with PausedGC():
                start_for_plan(end, options)
                from mrcore.dataflow.starting import run_now
                from mrcore.plan.physical.lower import job_graph

                graph = job_graph(end, options)
            return run_now((graph, options, [place()]))[0]
        if executor is not None or split is not None:
            raise UsageError("executor= and split= cannot be combined with run=False: pass them to mr.run()")
        return Sink(end, place)

    def _job(
        self,
        name: str,
        path: Path | None,
        write_options: WriteOptions,
        split: int | str | None,
        executor: Executor | None,
    ) -> Job:
        """Plans a job that writes to ``path``, or collects the elements if it is None.

        Errors name the method ``name``.
        """
        from mrcore.plan.physical.lower import job_graph

        _check_bounded(self._plan)
        options = options_of(executor, parse_split(split))
        self._refuse_estimate()
        end: nodes.End = nodes.Collect(self._plan)
        place = None
        if path is not None:
            sink = self._sink(name, "", path, write_options)
            end = sink.end
            place = sink.place()
        return job_graph(end, options), options, [place]

    def _sink(
        self, name: str, form: str, path: Path, write_options: WriteOptions, *, overrides_name: bool = False
    ) -> Sink:
        """Validates the arguments of a write, and returns the sink that writes this dataset to ``path``.

        Args:
            name: the calling method, for error messages.
            form: the format, as in :class:`mrcore.plan.nodes.Write`; ``tsv`` also accepts rows. If it is empty, the
                file name selects the format.
            overrides_name: whether ``form`` applies even if the file name states another format.
        """
        from mrcore.plan.writes import write_of
        from mrcore.runtime.sinks.names import target_of
        from mrcore.runtime.sinks.places import output_path
        from mrcore.runtime.sinks.spelling import PYTHON

        self._refuse_estimate()
        by = _partition_columns(write_options.partition_by)
        columns = None if form == "text" else columns_of(self._plan)
        if form in ("", "tsv") and not by:
            self._require_pairs(name)
        elif columns is None and (by or form not in ("text", "jsonl")):
            from mrcore.dataflow.expr.selection import unknown_schema_error

            # Parquet and Arrow would hold numbers of unknown type as text.
            if (rows := self._rows(needs_types=form in ("csv", "tsv", "jsonl"))).plan is self._plan:
                raise unknown_schema_error(name, self._plan)
            return rows._sink(name, form, path, write_options, overrides_name=overrides_name)
        if by and write_options.single:
            raise UsageError(
                "partition_by cannot be combined with single=True, because partitioned output is a directory of files"
            )
        target = target_of(
            output_path(path),
            PYTHON,
            single=write_options.single,
            resume=write_options.resume,
            compression=write_options.compression,
            is_partitioned=bool(by),
            is_stream=not self._plan.is_bounded,
        )
        if not form and columns is None and target.format not in ("", "tabs"):
            return self._sink(name, target.format, path, write_options)
        if form in ("", "tsv"):
            if columns is None:
                form = "tsv"  # pairs, as "key TAB value" lines
            elif form:
                form = "tabs"  # tab-separated rows
            else:
                form = target.format or "tabs"
        if not overrides_name:
            target.check_name(form, _writer_advice(target.format))
        elements = self._plan
        if form == "text" and may_have_rows(elements):
            from mrcore.plan.row_lines import for_write_text

            elements, columns = for_write_text(elements, target.path if target.format else b"")
        end = write_of(
            elements,
            form,
            columns or (),
            single=target.single,
            reducers=write_options.reducers,
            by=by,
            text=target.text_options(form, escape_formulas=write_options.escape_formulas),
            plain_types=write_options.plain_types,
        )
        if not self._plan.is_bounded:
            from mrcore.dataflow.streams import note_unused

            note_unused([name for name in ("overwrite", "resume") if getattr(write_options, name)])
        return Sink(
            end, writer_factory_for(path, single=target.single, overwrite=write_options.overwrite, resume=target.resume)
        )

    def _write(
        self, sink: Sink, executor: Executor | None, split: int | str | None, stream: Mapping[str, Any], *, run: bool
    ) -> JobResult | Sink | StreamResult:
        """Runs a sink as a batch job or as a stream, and returns the result. If ``run`` is false, returns the sink."""
        if sink.end.is_bounded and not stream:
            return self._execute(sink.end, executor, split, sink.place, run=run)
        from mrcore.dataflow.streams import note_unused, stream_to, with_options

        if not run:
            self._execute(sink.end, executor, split, sink.place, run=False)  # checks the arguments
            return with_options(sink, stream)
        note_unused([] if split is None else ["split"])
        return stream_to(sink, executor, stream).wait()


@explains_calls()
def concat(items: Iterable[Dataset[V]], *, how: str = "vertical") -> Dataset[V]:
    """Appends datasets to each other, as :meth:`Dataset.union` does.

    Args:
        how: with ``diagonal``, the datasets may have different columns. A row has null in the columns that its dataset
            lacks.

    Example:
        >>> old = mr.from_dict({"id": [1]})
        >>> new = mr.from_dict({"id": [2], "name": ["bob"]})
        >>> mr.concat([old, new], how="diagonal").collect()
        [{'id': 1, 'name': None}, {'id': 2, 'name': 'bob'}]
    """
    from mrcore.dataflow.methods.row_methods import concatenated

    parts = [] if isinstance(items, Dataset | str) or not hasattr(items, "__iter__") else list(items)
    if not parts:
        raise UsageError("concat() needs a list of datasets, as in concat([a, b]); mr.concat_str() joins strings")
    return concatenated([_dataset_of("concat", part) for part in parts], how)


def _dataset_of(method: str, argument: Any) -> Dataset[Any]:
    """Returns an argument of ``method`` as a dataset, converting it if it is a data frame."""
    if not isinstance(dataset := argument, Dataset):
        from mrcore.dataflow.readers.frame_tables import plan_of_frame

        if (plan := plan_of_frame(argument)) is None:
            raise UsageError(f"{method}() needs a dataset, such as mr.read_parquet(path), got {argument!r}")
        dataset = Dataset(plan)
    dataset._refuse_estimate()
    return dataset


def _writer_advice(form: str) -> str:
    """Returns the advice to call the method that writes a format, such as ``call write_ipc()``."""
    method = FORMATS[form].method if form in FORMATS else "tsv"
    return f"call write_{method or 'files'}()"


def _partition_columns(partition_by: Any) -> tuple[str, ...]:
    """Validates the ``partition_by`` argument and returns its column names as a tuple."""
    if partition_by is None or isinstance(partition_by, str):
        return (partition_by,) if partition_by else ()
    names = (
        tuple(partition_by)
        if hasattr(type(partition_by), "__iter__") and not hasattr(type(partition_by), "alias")
        else (partition_by,)
    )
    if not all(isinstance(name, str) for name in names):
        _raise_call_error(
            f"partition_by needs names of columns, got {partition_by!r}: add computed ones with with_columns() first"
        )
    return names


def _check_stream_options(method: Callable[..., Any], stream: Mapping[str, Any]) -> None:
    """Raises if an extra keyword argument is not a stream option. Imports the streaming code only if there are any."""
    if stream:
        from mrcore.dataflow.streams import check_option_names

        check_option_names(method, stream)


def _raise_call_error(message: str) -> NoReturn:
    """Raises a ``CallError``, which is both a ``UsageError`` and a ``TypeError``."""
    from mrcore.dataflow.diagnostics.guesses import CallError

    raise CallError(message)


def _check_bounded(plan: nodes.Node) -> None:
    if not plan.is_bounded:
        raise UsageError(
            "a dataset that follows files is unbounded: write it with write_csv(PATH, state=DIR) or write_jsonl(), or "
            "remove follow=True to read the current contents"
        )


def _extract_rows(text: nodes.Node, code: Any) -> nodes.Node:
    """Returns the node of ``extract()``. Files are decoded by the scan, which gives better error messages."""
    source = text.input if isinstance(text, nodes.Tokens) else text
    if isinstance(source, nodes.Scan) and source.encoding is None:
        scan = msgspec.structs.replace(source, encoding="utf-8")
        text = text.with_inputs((scan,)) if isinstance(text, nodes.Tokens) else scan
    return nodes.Apply(text, "flat_map", code)


def _map_text_batches(plan: nodes.Node, function: Callable[..., Any]) -> nodes.Node:
    """Returns the plan node for ``map_batches()`` over raw lines or words, or raises if the input is anything else."""
    from mrcore.engine.text.keys import is_plain

    if not isinstance(plan.input if isinstance(plan, nodes.Tokens) else plan, nodes.Scan):
        raise UsageError(
            "map_batches() must directly follow read_text() or its words(), or take rows whose columns are known"
        )
    keys = plan.keys if isinstance(plan, nodes.Tokens) else nodes.LINES
    if not is_plain(keys) or keys.lower:
        raise UsageError("map_batches() needs unmodified words: use the tokenizer whitespace or ascii, without lower")
    return nodes.Batches(plan, function)


def _reads_stream(plan: nodes.Node) -> bool:
    """Whether a plan reads streaming input: followed files, also after ``upto()``, or a ``StreamDriver``'s rows."""
    return not plan.is_bounded or any(scan.cut or scan.paths[:1] == (nodes.PLAYED,) for scan in _scans(plan))


def _scans(plan: nodes.Node) -> list[nodes.Table | nodes.Scan]:
    return [node for node in nodes.walk(plan) if isinstance(node, nodes.Table | nodes.Scan)]


def _clock_at_cut(clock: Clock, plan: nodes.Node) -> Clock:
    """Returns the event-time settings ``clock``, adapted so that a job after ``upto()`` has the stream's watermarks.

    The cut that was passed to ``upto()`` records the stream's source offsets and watermark decisions. If the plan has
    no cut, ``clock`` is returned unchanged.
    """
    encoded_cut = next((scan.cut for scan in _scans(plan) if scan.cut), None)
    if encoded_cut is None:
        return clock
    from mrcore.connectors.files.cut import Cut
    from mrcore.streaming.planner.up_to_cut import with_horizons

    return with_horizons(clock, Cut.decode(encoded_cut))


def _time_unit(column: str, unit: str | None, kind: str | None) -> tuple[int, int]:
    """Returns the microseconds per unit of a time column, as a fraction."""
    from mrcore.windowing.times import DAY

    if kind in ("int", "float") or (kind is None and unit in UNITS):
        if unit not in UNITS:
            remedy = f"use one of {', '.join(UNITS)}, or format='%Y%m%d' for numbers such as 20260131"
            raise UsageError(f"with_time() needs a unit for the numeric column {column!r}, got {unit!r}: {remedy}")
        return UNITS[unit]
    if kind not in ("timestamp", "date", "string", None):
        raise wrong_column_type(
            f"with_time() needs a column of times, numbers or text, but {column!r} is {kind}", column
        )
    if unit not in ((None, "iso") if kind in ("string", None) else (None,)):
        raise wrong_column_type(
            f"unit={unit!r} does not apply to the {kind} column {column!r}: remove the unit", column
        )
    return (DAY, 1) if kind == "date" else UNITS["us"]
