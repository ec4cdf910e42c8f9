"""The logical plan: what a job computes, as immutable nodes that run nothing.

A node refers to its inputs, so a plan is represented by its last node::

    wordcount  Write(Group(Tokens(Scan(paths), keys), Counting()))
    top        Collect(Sort(Group(Tokens(Scan(paths), keys), Counting()), limit=20))
    index      Write(Group(Tokens(Scan(paths), keys, document=True), Postings()))
    sort       Write(SortLines(Scan(paths), order), "text")
    aggregate  Write(GroupBy(Table(paths, form, columns), by, aggregates))
    UDFs       Collect(Group(Apply(Scan(paths), "map", function), mr.Sum()))

Each node has a digest of its class, its fields and its inputs' digests. Nodes with the same digest are equal, and this
is how :mod:`mrcore.plan.rewrite` finds what two branches share. The digest covers a UDF by identity, which is
enough while the plan is alive. :mod:`mrcore.plan.properties` derives a node's properties, such as its element type.
Service bundles contain pickled plans, so class names and field order are a stored format.
"""

from __future__ import annotations

import functools
import operator
from typing import Any, TypeVar

import msgspec

from mrcore.engine.spec import LINES as LINES
from mrcore.engine.spec import KeyExtraction
from mrcore.plan.digests import Digested, Identity, digest_of
from mrcore.windowing.times import CLOSE_DELAY

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.listen.listener import Listener
    from mrcore.engine.analytic.steps import AnalyticStep
    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.keyed.steps import AnyKeyedStep
    from mrcore.engine.operators import Operator, row_spec
    from mrcore.engine.operators.pairs import KeyOrder
    from mrcore.engine.operators.program import BatchFunction
    from mrcore.engine.operators.row_spec import Clock, RowAggregate, RowStep, Sampling, TooLate, Windows
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.formats.text.line_order import LineOrder
    from mrcore.formats.text.text_options import TextOptions

T = TypeVar("T")

PLAYED = "test rows can be read only by a mrcore.testing.StreamDriver"
"""The placeholder path of a table whose rows come from a ``StreamDriver``."""


class Counting(msgspec.Struct, frozen=True):
    """Counts the occurrences of each element, and drops elements that occur fewer than ``least`` times."""

    least: int = 1


class Postings(msgspec.Struct, frozen=True):
    """Builds an inverted index from ``(token, file)`` pairs: the files of each token, in path order."""

    counts: bool = False  # include the token's frequency in each file


class Hooks(msgspec.Struct, frozen=True):
    """The functions of a job class that each task calls with its ``ctx``, once before and once after its work."""

    setup: Callable[[Any], Any] | None = None
    teardown: Callable[[Any], Any] | None = None


class Node(Digested, frozen=True, eq=False, kw_only=True, dict=True):
    """Base class of logical operators. Its ``__dict__`` holds the results of :func:`cached_in_nodes`."""

    @property
    def is_bounded(self) -> bool:
        """Whether the input is finite, as opposed to a stream."""
        return not self.inputs or _is_bounded(self)

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The nodes whose elements this one reads."""
        return ()

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its inputs replaced."""
        return self

    def __reduce__(self) -> Any:
        """Pickles a plan as a flat list of nodes, because pickling a deeply nested plan would overflow the stack."""
        if not self.inputs:
            return super().__reduce__()
        nodes = walk(self)
        index_by_digest = {node.digest: index for index, node in enumerate(nodes)}
        detached_nodes: list[Any] = [
            super(Node, node.with_inputs((Node(),) * len(node.inputs))).__reduce__() for node in nodes
        ]
        for _, (_, fields) in detached_nodes:
            fields.pop("former", None)  # see GroupBy
        return _connected, (
            detached_nodes,
            [[index_by_digest[source.digest] for source in node.inputs] for node in nodes],
        )


def _connected(detached_nodes: list[Any], inputs: list[list[int]]) -> Node:
    """Rebuilds a plan that :meth:`Node.__reduce__` flattened, and returns its root.

    Args:
        detached_nodes: the constructor and arguments of each node, in topological order.
        inputs: the indexes of each node's inputs.
    """
    nodes = list[Node]()
    for (constructor, arguments), input_indexes in zip(detached_nodes, inputs, strict=True):
        nodes.append(constructor(*arguments).with_inputs(tuple([nodes[index] for index in input_indexes])))
    return nodes[-1]


# ---- sources


class Scan(Node, frozen=True, eq=False):
    """The lines of text files: bytes, or str if an encoding is given.

    If ``form`` is set, the text is the non-null values of ``column`` instead. Only :class:`Tokens` reads such a scan.
    """

    paths: tuple[str | bytes, ...]
    encoding: str | None = None
    raw: bool = False  # read the bytes as they are, even if a file looks compressed
    form: RowForm | None = None
    column: Column | None = None
    cut: bytes = b""  # encoded source offsets of a stream, at which reading stops; empty: read everything


class DelimitedScan(Scan, frozen=True, eq=False, kw_only=True):
    """The records, as bytes, of text files in which each record ends with ``delimiter`` instead of LF.

    Its only reader is an :class:`Apply` of :class:`mrcore.engine.functions.decoded.Record`, so it is never fused.
    """

    delimiter: bytes
    takes_crlf: bool = False  # see mrcore.engine.text.delimited


class Table(Node, frozen=True, eq=False):
    """The rows of files, as dicts by column name."""

    paths: tuple[str | bytes, ...]
    form: RowForm
    columns: tuple[Column, ...]
    raw: bool = False
    inner: tuple[Column, ...] = ()  # nested fields, which can be grouping keys
    steps: tuple[RowStep, ...] = ()  # native steps fused into the scan; if there are any, the consumer is a GroupBy
    size: int | None = None  # estimated bytes of text in the files; None: unknown
    cut: bytes = b""  # encoded source offsets of a stream, at which reading stops; empty: read everything


class SampledTable(Table, frozen=True, eq=False, kw_only=True):
    """A table scan that reads a sample of the rows."""

    sample: Sampling


class FollowedTable(Table, frozen=True, eq=False):
    """An unbounded table: the rows of growing and new files.

    Attributes:
        listener: the listener that spools to these files; None if another program writes them.
        given: names and types of the columns that are declared, not inferred.
        arguments: see :class:`mrcore.streaming.planner.kept_schema.KeptSchema`.
    """

    listener: Listener | None = None
    given: tuple[tuple[str, str], ...] = ()
    arguments: str = ""

    @property
    def is_bounded(self) -> bool:
        """Always false."""
        return False


class FollowedScan(Scan, frozen=True, eq=False):
    """An unbounded text scan: the lines of growing and new files. ``listener`` is as in :class:`FollowedTable`."""

    listener: Listener | None = None

    @property
    def is_bounded(self) -> bool:
        """Always false."""
        return False


class Items(Node, frozen=True, eq=False):
    """In-memory objects, in order. The digest covers them by identity, because there may be millions."""

    items: tuple[Any, ...]

    def __post_init__(self) -> None:
        msgspec.structs.force_setattr(self, "digest", digest_of(["Items", Identity(self.items)]))


# ---- transformations


class Step(Node, frozen=True, eq=False):
    """Base class of operators with one input."""

    input: Node

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The one input."""
        return (self.input,)

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its input replaced."""
        (new_input,) = inputs
        return self if new_input is self.input else msgspec.structs.replace(self, input=new_input)


class Tokens(Step, frozen=True, eq=False):
    """The words, n-grams or lines of each element, which is text; with ``document``, pairs of a token and its file."""

    keys: KeyExtraction = KeyExtraction()
    document: bool = False


class Apply(Step, frozen=True, eq=False):
    """Calls a UDF for each element or, with ``map_partitions``, once per task with an iterator over its elements."""

    kind: str  # map, filter, flat_map, key_by, map_partitions; map_record: a flat_map whose function also gets ctx
    code: Callable[..., Any]
    hooks: Hooks = Hooks()


class Batches(Step, frozen=True, eq=False):
    """Calls a vectorized UDF with arrays of lines or words."""

    code: Callable[..., Any]
    hooks: Hooks = Hooks()


class RowBatches(Step, frozen=True, eq=False):
    """Calls a vectorized UDF with Arrow record batches."""

    code: BatchFunction
    inner: tuple[Column, ...] = ()  # the nested fields of the columns that the UDF returns unchanged


class Where(Step, frozen=True, eq=False):
    """Keeps the rows for which a predicate is true, and not null."""

    condition: Expression


class Select(Step, frozen=True, eq=False):
    """A projection; with ``keeps``, the input columns are kept as well."""

    columns: tuple[tuple[str, Expression], ...]
    keeps: bool = False


class InnerSelect(Select, frozen=True, eq=False):
    """A projection that an API method inserts around its operator. It is omitted when the plan is printed."""


class SelectRemaining(Select, frozen=True, eq=False):
    """A projection that lists the remaining input columns, where the user named only those to drop or rename."""


class SelectWithKeys(SelectRemaining, frozen=True, eq=False, kw_only=True):
    """A projection that also outputs the JSON keys that are not among the names ``known``. Only rewrites insert it."""

    known: tuple[str, ...]


class SelectValues(Select, frozen=True, eq=False):
    """A projection that stands for the values of ``field()``, which a row method has converted to rows."""


class SelectWithFields(Select, frozen=True, eq=False):
    """A projection that keeps columns unchanged, including their nested fields. Only rewrites insert it."""


class Explode(Step, frozen=True, eq=False):
    """A row for each element of the lists in some columns; see :mod:`mrcore.plan.lists`."""

    step: row_spec.Explode
    inner: tuple[Column, ...] = ()  # the fields of elements that are objects


class Order(Step, frozen=True, eq=False):
    """A stable sort of rows. ``by`` has pairs of a column and whether it is descending."""

    by: tuple[tuple[str, bool], ...]
    names: tuple[str, ...] = ()  # the names of all columns; set by state_columns()
    columns: tuple[Column, ...] = ()  # the schema, if rows have no other columns
    known: tuple[Column, ...] = ()  # the schema, if they may have


class FirstOfOrder(Order, frozen=True, eq=False, kw_only=True):
    """A sort of which only the first ``limit`` rows are read (top-N). It may produce more."""

    limit: int


class PositionOrder(Order, frozen=True, eq=False):
    """A sort whose last key is a row number from :class:`RowPosition`, so that no two rows tie."""


class Best(Step, frozen=True, eq=False):
    """The top ``limit`` rows of each group; the groups are sorted by key.

    Attributes:
        by: the grouping columns.
        order: the sort key within each group, in the format of ``Order.by``.
        names, columns, known: as in :class:`Order`.
    """

    by: tuple[str, ...]
    order: tuple[tuple[str, bool], ...]
    limit: int
    names: tuple[str, ...] = ()
    columns: tuple[Column, ...] = ()
    known: tuple[Column, ...] = ()


class Limit(Step, frozen=True, eq=False):
    """The first ``limit`` elements, in the order of :class:`Collect`."""

    limit: int
    # The schema, if the limit is large and column files can hold the rows; set by choose_tiers().
    columns: tuple[Column, ...] = ()


class Slice(Step, frozen=True, eq=False):
    """The rows ``[start:stop]`` of its input, sliced like a list, and in reverse order if ``is_reversed``."""

    start: int = 0
    stop: int | None = None
    is_reversed: bool = False
    columns: tuple[Column, ...] = ()  # the schema; set by state_columns()

    @property
    def rows_read(self) -> int | None:
        """The number of leading input rows that determine the result, or None if all rows are needed."""
        return self.stop if self.start >= 0 and self.stop is not None and self.stop >= 0 else None


class RowIndex(Step, frozen=True, eq=False):
    """Prepends a column that numbers the rows, starting at ``offset``; see :mod:`mrcore.plan.row_index`."""

    name: str
    offset: int = 0
    columns: tuple[Column, ...] = ()  # the input schema, if rows have no other columns; set by state_columns()


class RowPosition(RowIndex, frozen=True, eq=False):
    """A temporary row index that an API method adds for its own later steps, and then drops."""


class Sample(Step, frozen=True, eq=False):
    """A Bernoulli sample of the elements. :mod:`mrcore.plan.rewrite.samples` replaces this node."""

    fraction: float
    seed: int


class Curate(Step, frozen=True, eq=False):
    """Removes, changes or reorders documents by a step of :mod:`mrcore.corpus.steps`."""

    step: Any
    # Splits the whole plan at its corpus steps. It is a callback because the planner cannot import the corpus package.
    # Only lowering uses the result.
    lower: Callable[[Node], Any]
    against: Node | None = None  # the reference documents


class Group(Step, frozen=True, eq=False):
    """Groups pairs by key, sorted by key. Without ``aggregate`` and ``combine``, a key keeps all of its values.

    Attributes:
        aggregate: :class:`Counting`, :class:`Postings`, or an aggregate of the pairs' values, such as ``mr.Sum()``.
        combine: ``combine(key, values, ctx)`` yields pairs of the same key; it may be called any number of times.
        reduce: ``reduce(key, values, ctx)`` yields the output elements.
        partitioner: ``partitioner(key, partitions)`` returns the partition of a key; by default keys are hashed.
        partitions: the number of partitions; None: the engine chooses.
        early: map tasks pre-aggregate, so that less is shuffled; see
            :func:`mrcore.plan.rewrite.rules.enable_combiners`.
        order: the order of the keys in a secondary sort.
    """

    aggregate: Any = None
    combine: Callable[..., Any] | None = None
    reduce: Callable[..., Any] | None = None
    partitioner: Callable[[Any, int], int] | None = None
    partitions: int | None = None
    early: bool = False
    hooks: Hooks = Hooks()
    order: KeyOrder | None = None


class GroupBy(Step, frozen=True, eq=False):
    """Aggregates rows: one row of the key and the aggregates for each group, sorted by key.

    Without keys it is a *scalar aggregate*, which outputs exactly one row even if its input is empty.

    Attributes:
        former: in a stream whose computed keys shadow columns, the plan of the whole ``agg()`` call and the plan that
            mrcore 0.11.0 made for it. The stream's state, which decides between them, is not known until the sink is
            called. The field says nothing about what the node computes, so it is neither digested nor pickled.
    """

    by: tuple[str, ...]
    aggregates: tuple[RowAggregate, ...]
    columns: tuple[Column, ...] = ()  # the input schema; set by state_columns()
    shown: tuple[str, ...] = ()  # the key columns in output order, if that differs from ``by``
    former: tuple[Node, Node] | None = None


class UnorderedGroupBy(GroupBy, frozen=True, eq=False):
    """An aggregation whose groups may come in any order. Only :mod:`mrcore.plan.rewrite.loop_inputs` inserts it."""


class Repartition(Step, frozen=True, eq=False):
    """The same pairs in ``partitions`` partitions, each sorted by key; None: the engine chooses how many."""

    partitions: int | None = None
    partitioner: Callable[[Any, int], int] | None = None
    hooks: Hooks = Hooks()
    order: KeyOrder | None = None  # as in Group


class Sort(Step, frozen=True, eq=False):
    """The ``limit`` pairs with the largest numbers, largest first; pairs with equal numbers are sorted by key.

    Attributes:
        checks_keys: ``top()`` counted the elements implicitly, so check whether the user meant to rank them; see
            :mod:`mrcore.plan.counted_top`.
    """

    limit: int
    checks_keys: bool = False


class SortLines(Step, frozen=True, eq=False):
    """Sorts lines of text in a total order, which also holds across part files."""

    order: LineOrder


class SortBy(Step, frozen=True, eq=False):
    """A stable sort of arbitrary elements in a total order, which also holds across part files.

    Attributes:
        key: returns the sort key of an element; None compares the elements themselves.
        limit: the number of leading elements that are read (top-N), though the sort may produce more; None: all.
    """

    key: Callable[[Any], Any] | None = None
    descending: bool = False
    limit: int | None = None


class Enumerate(Step, frozen=True, eq=False):
    """Pairs of each element's position, in the order of :class:`Collect`, and the element."""


class Reduce(Step, frozen=True, eq=False):
    """Aggregates all elements into one, or none if the input is empty. ``aggregate`` is as in :class:`Group`."""

    aggregate: Any


class InLogicalOrder(Step, frozen=True, eq=False):
    """Gives the next shuffle its elements in the order of :class:`Collect`, and not partition by partition."""


class EvenParts(Step, frozen=True, eq=False):
    """Divides sorted elements evenly among part files. Only :mod:`mrcore.plan.rewrite.part_counts` inserts it."""

    parts: int


class Distinct(Step, frozen=True, eq=False):
    """Each distinct element once, sorted. With ``approx``, only an estimate of their number is needed."""

    approx: bool = False


class Branches(Node, frozen=True, eq=False):
    """Base class of operators with any number of inputs."""

    branches: tuple[Node, ...]

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The branches."""
        return self.branches

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its branches replaced."""
        return self if all(map(operator.is_, inputs, self.branches)) else type(self)(inputs)


class CoGroup(Branches, frozen=True, eq=False):
    """Groups the values of several datasets of pairs by key. The output is sorted by key.

    Attributes:
        how: the kind of join to compute, as in :class:`Join`; if empty, each key gets one list per branch. ``cross``
            accepts arbitrary elements and outputs their Cartesian product.
    """

    how: str = ""

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its branches replaced."""
        return self if all(map(operator.is_, inputs, self.branches)) else CoGroup(inputs, self.how)


class Mixture(Branches, frozen=True, eq=False):
    """The sources of a mix. Only the :class:`Curate` with the weights reads it."""


class Union(Branches, frozen=True, eq=False):
    """The elements of all branches, one branch after the other.

    Attributes:
        columns, is_known, inner: unused; the pickled plans of mrcore 0.9.0 and 0.10.0 have them.
    """

    columns: tuple[Column, ...] | None = None
    is_known: bool = False
    inner: tuple[Column, ...] = ()


class Join(Node, frozen=True, eq=False):
    """A join of two datasets of rows, sorted by key; ``how`` is one of :data:`mrcore.plan.joins.HOWS`, or ``cross``.

    A cross join has no keys, so its rows are in the order of the left input.
    """

    left: Node
    right: Node
    left_on: tuple[str, ...]
    right_on: tuple[str, ...]
    how: str = "inner"
    suffix: str = "_right"
    columns: tuple[tuple[Column, ...], tuple[Column, ...]] | None = None  # both schemas; set by state_columns()
    floats: tuple[bool, ...] = ()  # for each key column, whether ints are compared with floats
    whole: tuple[bool, bool] = (False, False)  # whether the rows of each side have no other columns
    held: bool = False  # a broadcast hash join of the right side; see mrcore.plan.rewrite.broadcast_joins
    first: str = ""  # the build side of a runtime filter, if any; see mrcore.plan.rewrite.build_sides
    table_bytes: int = 0  # unused; the pickled plans of mrcore 0.9.0 have it
    is_unordered: bool = False  # no result depends on the row order, so the strategy may be chosen at run time
    maintain_order: str = ""  # left or right: the rows are in the order of that input, and then of the other
    refresh: int = 0  # microseconds after which a stream reads the right side again; 0: never

    @property
    def keeps_an_order(self) -> bool:
        """Whether its rows are in the order of an input, instead of sorted by key."""
        return self.how == "cross" or bool(self.maintain_order)

    @property
    def inputs(self) -> tuple[Node, ...]:
        """Both sides."""
        return (self.left, self.right)

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its left and right inputs replaced."""
        left, right = inputs
        if left is self.left and right is self.right:
            return self
        return msgspec.structs.replace(self, left=left, right=right)


class Over(Node, frozen=True, eq=False):
    """Extends the rows of its first input, in order, with window function results or the columns of a matching row.

    Attributes:
        branches: the input rows and, for a join, the right input, such as the groups of an aggregation.
        columns: the schema of each branch; set by state_columns().
    """

    branches: tuple[Node, ...]
    step: AnalyticStep
    columns: tuple[tuple[Column, ...], ...] = ()

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The branches."""
        return self.branches

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its branches replaced."""
        return self if all(map(operator.is_, inputs, self.branches)) else msgspec.structs.replace(self, branches=inputs)


class Keyed(Node, frozen=True, eq=False):
    """Processes the rows of each key in event-time order: ``process()``, or a join by time.

    :mod:`mrcore.plan.keyed` builds this node. Its output has hidden columns, which the next step drops.

    Attributes:
        branches: the inputs, which carry the event-time columns.
        code: the user's :class:`mrcore.KeyedProcess`, if the step has one.
        name: identifies the operator's state in a stream; if empty, its kind and position are used.
        columns: the schema of each input; set by state_columns().
        is_serial: a batch job evaluates all keys in one partition, so that rows come in the same order as in a stream.
    """

    branches: tuple[Node, ...]
    step: AnyKeyedStep
    code: Any = None
    name: str = ""
    columns: tuple[tuple[Column, ...], ...] = ()
    is_serial: bool = False

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The branches."""
        return self.branches

    def with_inputs(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with its branches replaced."""
        return self if all(map(operator.is_, inputs, self.branches)) else msgspec.structs.replace(self, branches=inputs)


class Verify(Step, frozen=True, eq=False):
    """Passes its input on, and makes the job test the algebraic properties that its aggregates declare."""


class Checkpoint(Step, frozen=True, eq=False):
    """Materializes its input on disk until the job is done."""

    columns: tuple[Column, ...] = ()  # the schema, if rows have no other columns; set by state_columns()


class Materialized(Checkpoint, frozen=True, eq=False):
    """Stores rows in column files, which are kept until their last reader finishes. Only rewrites insert it.

    Attributes:
        partition_by: rows with equal values of these columns share a partition. Their order is lost.
    """

    partition_by: tuple[str, ...] = ()


class SortedRows(Checkpoint, frozen=True, eq=False):
    """A checkpoint that keeps the order of its rows; see :mod:`mrcore.plan.rewrite.sort_enforcement`."""


class EvenRowParts(SortedRows, frozen=True, eq=False, kw_only=True):
    """Divides ordered rows evenly among part files, like :class:`EvenParts` but without creating Python objects."""

    parts: int


class Cache(Step, frozen=True, eq=False):
    """Materializes its input on disk, in ``cell``, for later jobs of the program."""

    cell: Any  # a mrcore.runtime.cache.CacheCell
    columns: tuple[Column, ...] = ()  # the schema, if rows have no other columns; set by state_columns()


class Cached(Node, frozen=True, eq=False):
    """Reads the elements that an earlier job has stored in a cache cell."""

    stored: Any  # a mrcore.plan.physical.scans.Stored
    type: str | None = None  # the element type, as returned by mrcore.plan.properties.element_type()
    has_numbers: bool = False


class InOrder(Step, frozen=True, eq=False):
    """Sorts by key for one consumer of a shared node, where another wants part files. Only lowering inserts it."""


class InParts(Step, frozen=True, eq=False):
    """Repartitions a shared native stage for a consumer that needs ``parts`` partitions. Only lowering inserts it."""

    parts: int | None


class Operate(Step, frozen=True, eq=False):
    """Runs a physical operator on each element. No rewrite rule moves anything past it."""

    operator: Operator


# ---- event time


class Changes(Step, frozen=True, eq=False):
    """The changelog of a running aggregate: a key and its number, whenever the number has changed.

    Attributes:
        every: the minimum interval between two updates, in microseconds.
        name: as in :class:`Keyed`.
    """

    every: int
    name: str = ""


class EventTime(Step, frozen=True, eq=False):
    """Declares the event-time column of its input. Only downstream windows use it.

    Attributes:
        is_text: the column has text, such as ``2026-01-31T12:30:00Z``.
        format: the time format of that text; see :mod:`mrcore.formats.schemas.time_formats`.
        counts: the text is a number in the clock's unit.
    """

    clock: Clock
    is_text: bool = False
    format: str = ""
    counts: bool = False


class Clocked(Step, frozen=True, eq=False):
    """Adds the columns :data:`mrcore.engine.column_names.TIMES` to each row."""

    step: Clock


class Delayed(Select, frozen=True, eq=False, kw_only=True):
    """The last step in assigning new event times to an operator's output, up to ``delay`` microseconds earlier."""

    delay: int


class InWindows(Step, frozen=True, eq=False):
    """Assigns windows: emits a row once for each window that it is in.

    See :class:`mrcore.engine.operators.row_spec.Windows`.

    Attributes:
        shown: the windows as the user wrote them.
        name: as in :class:`Keyed`.
    """

    step: Windows
    shown: str = ""
    name: str = ""


class LateForDays(Step, frozen=True, eq=False):
    """The rows that are too late for their calendar-day windows. ``shown`` is as in :class:`InWindows`."""

    step: TooLate
    shown: str = ""


class InSessions(Step, frozen=True, eq=False):
    """Assigns session windows: emits the rows that have an event time, each with its session's start and end.

    Attributes:
        by: the key columns; each key has its own sessions.
        gap, grace: the session gap and the allowed lateness, in microseconds; see :mod:`mrcore.windowing.sessions`.
        early: as in :class:`mrcore.engine.operators.row_spec.Windows`.
        close_delay: see :data:`mrcore.windowing.times.CLOSE_DELAY`.
        name: as in :class:`Keyed`.
    """

    by: tuple[str, ...]
    gap: int
    grace: int
    early: int = 0
    close_delay: int = CLOSE_DELAY
    name: str = ""


class LateForSessions(Step, frozen=True, eq=False):
    """The rows that are too late for the sessions of their key. The fields are as in :class:`InSessions`."""

    by: tuple[str, ...]
    gap: int
    grace: int
    close_delay: int = CLOSE_DELAY


# ---- actions and sinks


class End(Step, frozen=True, eq=False, kw_only=True):
    """Base class of actions and sinks: the root of a plan, or one of the branches of :class:`Ends`."""

    number: int = 0  # position among the job's sinks, which keeps two equal sinks distinct


class Write(End, frozen=True, eq=False):
    """Writes lines to part files, or with ``single`` to one file that is sorted as a whole."""

    format: str = "tsv"  # tsv: key TAB value; text: each element; jsonl: each as JSON; others: rows
    single: bool = False
    partitions: int | None = None
    columns: tuple[Column, ...] = ()  # the files' schema, if known; for text, the column with the lines, if any
    folders: tuple[Column, ...] = ()  # Hive partition columns; the rows arrive sorted by them
    text: TextOptions | None = None  # compression, and escaping of formulas


class WriteFiles(Write, frozen=True, eq=False):
    """The sink of a batch job that writes JSON rows to the user's files, and not to a data frame or another system."""


class Store(Write, frozen=True, eq=False):
    """Writes the elements, in order, to an intermediate file for corpus steps. Only the corpus planner inserts it."""


class Collect(End, frozen=True, eq=False):
    """Returns the elements in order; with a limit, only the first ones."""

    limit: int | None = None
    columns: tuple[Column, ...] = ()  # the schema, if rows have no other columns; set by state_columns()


class CorpusEnd(End, frozen=True, eq=False):
    """Copies records or computes their statistics. The fields are as in :class:`Curate`."""

    step: Any
    lower: Callable[[Node], Any]


class Size(End, frozen=True, eq=False):
    """The number of elements."""


class Total(End, frozen=True, eq=False):
    """The sum of the elements, which are numbers."""


class Ends(Branches, frozen=True, eq=False):
    """The root of a job with several actions or sinks. Shared subplans are computed once."""


def ends_of(ends: Sequence[End]) -> Node:
    """Returns the plan of a job with these actions and sinks."""
    numbered = (msgspec.structs.replace(end, number=number) for number, end in enumerate(ends))
    return ends[0] if len(ends) == 1 else Ends(tuple(numbered))


# ---- traversal


def cached_in_nodes(
    needs: Callable[[Node], Sequence[Node]] = operator.attrgetter("inputs"),
) -> Callable[[Callable[[Node], T]], Callable[[Node], T]]:
    """Memoizes a recursive function of a node, so that it runs once for each node.

    The inputs are evaluated first and iteratively, so the stack does not grow with the depth of the plan.

    Args:
        needs: returns the inputs on which the function recurses.
    """

    def decorate(compute: Callable[[Node], T]) -> Callable[[Node], T]:
        name = f"{compute.__module__}.{compute.__name__}"

        @functools.wraps(compute)
        def cached(node: Node) -> T:
            stack = [node]
            while name not in node.__dict__:
                if name in stack[-1].__dict__:
                    stack.pop()
                elif missing := [source for source in needs(stack[-1]) if name not in source.__dict__]:
                    stack += missing
                else:
                    stack[-1].__dict__[name] = compute(stack[-1])
            return node.__dict__[name]  # type: ignore[no-any-return]

        return cached

    return decorate


@cached_in_nodes()
def _is_bounded(node: Node) -> bool:
    return all(source.is_bounded for source in node.inputs)


def first_source(node: Node) -> Node:
    """Returns the source that a node reads through the first input of each step."""
    return _first_source_below(node) if node.inputs else node


@cached_in_nodes(lambda node: [first for first in node.inputs[:1] if first.inputs])
def _first_source_below(node: Node) -> Node:
    """Returns the source reached by following first inputs, for a node that has inputs."""
    return first_source(node.inputs[0])


def walk(plan: Node) -> list[Node]:
    """Returns each node of a plan once, in topological order: inputs first."""
    visited: dict[bytes, Node] = {}
    path = [(plan, iter(plan.inputs))]
    while path:
        node, inputs = path[-1]
        for source in inputs:
            if source.digest not in visited:
                path.append((source, iter(source.inputs)))
                break
        else:
            visited[node.digest] = node
            path.pop()
    return list(visited.values())


def on_top_of(node: Node, steps: Sequence[Node]) -> Node:
    """Returns ``steps`` applied to ``node``. The steps are listed last step first."""
    for step in reversed(steps):
        node = step.with_inputs((node,))
    return node


def rebuild(plan: Node, change: Callable[[Node], Node]) -> Node:
    """Returns the plan with ``change`` applied to each node, inputs first. Equal nodes become one object."""
    rebuilt_nodes: dict[bytes, Node] = {}
    for node in walk(plan):
        old = node.with_inputs(tuple([rebuilt_nodes[source.digest] for source in node.inputs]))
        new = change(old)
        # Prefer the old node, whose properties are cached.
        rebuilt_nodes[node.digest] = old if new.digest == old.digest else new
    return rebuilt_nodes[plan.digest]
