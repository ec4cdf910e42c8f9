"""The logical plan: what a job computes, as immutable nodes that run nothing.

A node refers to its inputs, so a plan is represented by its last node::

    wordcount  Write(Group(Tokens(Scan(paths), keys), Counting()))
    top        Collect(Sort(Group(Tokens(Scan(paths), keys), Counting()), limit=20))
    index      Write(Group(Tokens(Scan(paths), keys, document=True), Postings()))
    aggregate  Write(GroupBy(Table(paths, form, columns), by, aggregates))
    own steps  Collect(Group(Apply(Scan(paths), "map", function), mr.Sum()))

Each node has a digest of its class, its fields and its inputs' digests. Nodes with the same digest are equal, and this
is how :mod:`mrcore.plan.rewrite` finds what two branches share. The digest covers a user's function by identity, which
is enough while the plan is alive. :mod:`mrcore.plan.properties` computes what follows from a node, such as the type of
its elements.
"""

from __future__ import annotations

import functools
import operator
from typing import Any, TypeVar

import msgspec

from mrcore.engine.expr.expressions import Expression
from mrcore.engine.row_spec import RowAggregate, RowStep
from mrcore.engine.spec import LINES as LINES
from mrcore.engine.spec import KeyExtraction
from mrcore.formats.row_form import Column, RowForm
from mrcore.formats.text_options import TextOptions
from mrcore.plan.digests import Digested, Identity, digest_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

T = TypeVar("T")


class Counting(msgspec.Struct, frozen=True):
    """Counts how often each element occurs, and leaves out elements that occur fewer than ``least`` times."""

    least: int = 1


class Postings(msgspec.Struct, frozen=True):
    """Lists the files of each token in path order, given pairs of a token and its file."""

    counts: bool = False  # also say how often the token occurs in each file


class Hooks(msgspec.Struct, frozen=True):
    """Functions of a job's class that each task calls once, before and after its work, with the task's ``ctx``."""

    setup: Callable[[Any], Any] | None = None
    teardown: Callable[[Any], Any] | None = None


class Node(Digested, frozen=True, eq=False, kw_only=True, dict=True):
    """A part of a plan. Its ``__dict__`` holds the results of :func:`cached_in_nodes`."""

    @property
    def is_bounded(self) -> bool:
        """Whether its elements end some time."""
        return not self.inputs or _is_bounded(self)

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The nodes whose elements this one reads."""
        return ()

    def reading(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with other inputs."""
        return self

    def __reduce__(self) -> Any:
        """Pickles a plan as a list of nodes, because a pickler needs the stack for each level of nested objects."""
        if not self.inputs:
            return super().__reduce__()
        nodes = walk(self)
        places = {node.digest: index for index, node in enumerate(nodes)}
        alone = [super(Node, node.reading((Node(),) * len(node.inputs))).__reduce__() for node in nodes]
        return _connected, (alone, [[places[one.digest] for one in node.inputs] for node in nodes])


def _connected(alone: list[Any], inputs: list[list[int]]) -> Node:
    made = list[Node]()
    for (make, arguments), places in zip(alone, inputs, strict=True):
        made.append(make(*arguments).reading(tuple([made[index] for index in places])))
    return made[-1]


class Scan(Node, frozen=True, eq=False):
    """The lines of text files: bytes, or str if an encoding is given.

    With ``form``, the text is the values of a column of rows, without nulls. Only :class:`Tokens` reads it then.
    """

    paths: tuple[str | bytes, ...]
    encoding: str | None = None
    raw: bool = False  # read the bytes as they are, even if a file looks compressed
    form: RowForm | None = None
    column: Column | None = None
    cut: bytes = b""  # of a stream, encoded: the files count up to there; empty: all of them does


class Table(Node, frozen=True, eq=False):
    """The rows of files: dicts of the values of their columns, by name."""

    paths: tuple[str | bytes, ...]
    form: RowForm
    columns: tuple[Column, ...]
    raw: bool = False
    inner: tuple[Column, ...] = ()  # columns inside the values of these, by which rows can be grouped
    steps: tuple[RowStep, ...] = ()  # what native code does with the rows; only GroupBy reads them then
    size: int | None = None  # about how many bytes of text the files have; None: nobody knows
    cut: bytes = b""  # of a stream, encoded: the files count up to there; empty: all of them does


class Items(Node, frozen=True, eq=False):
    """Objects of the program, in their order. The digest covers them by identity, because there may be millions."""

    items: tuple[Any, ...]

    def __post_init__(self) -> None:
        msgspec.structs.force_setattr(self, "digest", digest_of(["Items", Identity(self.items)]))


class Step(Node, frozen=True, eq=False):
    """A node with one input."""

    input: Node

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The one input."""
        return (self.input,)

    def reading(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with another input."""
        (found,) = inputs
        return self if found is self.input else msgspec.structs.replace(self, input=found)


class Tokens(Step, frozen=True, eq=False):
    """The words, n-grams or lines of each element, which is text; with ``document``, pairs of a token and its file."""

    keys: KeyExtraction = KeyExtraction()
    document: bool = False


class Apply(Step, frozen=True, eq=False):
    """Calls a function with each element."""

    kind: str  # map, filter, flat_map, key_by; map_record: a flat_map whose function also gets ctx
    code: Callable[..., Any]
    hooks: Hooks = Hooks()


class Batches(Step, frozen=True, eq=False):
    """Calls a function with arrays that hold many lines or words at a time."""

    code: Callable[..., Any]
    hooks: Hooks = Hooks()


class Where(Step, frozen=True, eq=False):
    """The rows for which a condition is true, and not null."""

    condition: Expression


class Select(Step, frozen=True, eq=False):
    """Rows of new columns; with ``keeps``, the other columns of each row stay, too."""

    columns: tuple[tuple[str, Expression], ...]
    keeps: bool = False


class Order(Step, frozen=True, eq=False):
    """The rows sorted by the values of columns, each with whether it descends; equal ones stay in their order."""

    by: tuple[tuple[str, bool], ...]
    names: tuple[str, ...] = ()  # of all columns, as state_columns() finds them
    columns: tuple[Column, ...] = ()  # the same, if rows have no others


class Group(Step, frozen=True, eq=False):
    """Brings equal keys together, sorted by key. Without an aggregate and ``combine``, a key has all of its values.

    Attributes:
        aggregate: :class:`Counting`, :class:`Postings`, or an aggregate of the pairs' values, such as ``mr.Sum()``.
        combine: ``combine(key, values, ctx)`` yields pairs of the same key; it may be called any number of times.
        reduce: ``reduce(key, values, ctx)`` yields the elements that come out.
        partitioner: ``partitioner(key, partitions)`` returns the partition of a key; by default a hash decides.
        partitions: how many partitions; None: the engine chooses.
        early: map tasks fold their own values, so that less is shuffled; see :func:`mrcore.plan.rewrite.rules.lift`.
    """

    aggregate: Any = None
    combine: Callable[..., Any] | None = None
    reduce: Callable[..., Any] | None = None
    partitioner: Callable[[Any, int], int] | None = None
    partitions: int | None = None
    early: bool = False
    hooks: Hooks = Hooks()


class GroupBy(Step, frozen=True, eq=False):
    """Groups rows by the values of columns: a row of the key and the aggregates for each group, sorted by key."""

    by: tuple[str, ...]
    aggregates: tuple[RowAggregate, ...]
    columns: tuple[Column, ...] = ()  # of the rows, as state_columns() finds them
    shown: tuple[str, ...] = ()  # the columns of the key as rows have them, if not in the order of ``by``


class Repartition(Step, frozen=True, eq=False):
    """The same pairs in ``partitions`` partitions, each sorted by key; None: the engine chooses how many."""

    partitions: int | None = None
    partitioner: Callable[[Any, int], int] | None = None
    hooks: Hooks = Hooks()


class Sort(Step, frozen=True, eq=False):
    """The ``limit`` pairs with the largest numbers, largest first; pairs with equal numbers are sorted by key."""

    limit: int


class Distinct(Step, frozen=True, eq=False):
    """Each distinct element once, sorted. With ``approx``, only their number is wanted, and an estimate is enough."""

    approx: bool = False


class Branches(Node, frozen=True, eq=False):
    """A node with any number of inputs."""

    branches: tuple[Node, ...]

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The branches."""
        return self.branches

    def reading(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with other branches."""
        return self if all(map(operator.is_, inputs, self.branches)) else type(self)(inputs)


class Union(Branches, frozen=True, eq=False):
    """The elements of all branches, one branch after the other.

    Attributes:
        columns: those of the rows, if there are any and ``is_known``. Loops make unions of unions, so that to look for
            them in all branches again and again would take exponential time. A changed node has to be looked at anew.
        inner: the same of the columns inside their values.
    """

    columns: tuple[Column, ...] | None = None
    is_known: bool = False
    inner: tuple[Column, ...] = ()


class Join(Node, frozen=True, eq=False):
    """Rows of two datasets whose keys are equal; ``how`` is one of :data:`mrcore.plan.joins.HOWS`."""

    left: Node
    right: Node
    left_on: tuple[str, ...]
    right_on: tuple[str, ...]
    how: str = "inner"
    suffix: str = "_right"
    columns: tuple[tuple[Column, ...], tuple[Column, ...]] | None = None  # of both, as state_columns() finds them
    floats: tuple[bool, ...] = ()  # whether ints meet floats, for each column of the key
    whole: tuple[bool, bool] = (False, False)  # whether the rows of each side have no other columns
    held: bool = False  # each process holds the right rows in memory; see mrcore.plan.rewrite.held_sides
    first: str = ""  # which side is to be shuffled first, if any; see mrcore.plan.rewrite.first_sides
    table_bytes: int = 0  # up to which size its rows may be held instead; 0: never; see mrcore.plan.physical.map_joins

    @property
    def inputs(self) -> tuple[Node, ...]:
        """Both sides."""
        return (self.left, self.right)

    def reading(self, inputs: tuple[Node, ...]) -> Node:
        """Returns this node with other sides."""
        left, right = inputs
        if left is self.left and right is self.right:
            return self
        return msgspec.structs.replace(self, left=left, right=right)


class Verify(Step, frozen=True, eq=False):
    """The same elements. The job also tests whether the plan's aggregates keep their promises."""


class Checkpoint(Step, frozen=True, eq=False):
    """The same elements, kept on disk until the job is done."""

    columns: tuple[Column, ...] = ()  # of rows that have no others, as state_columns() finds them


class Cache(Step, frozen=True, eq=False):
    """The same elements, kept on disk in ``cell`` for later jobs of the program."""

    cell: Any  # a mrcore.runtime.cache.CacheCell
    columns: tuple[Column, ...] = ()  # of rows that have no others, as state_columns() finds them


class Cached(Node, frozen=True, eq=False):
    """The elements that an earlier job has left in a cell."""

    stored: Any  # a mrcore.plan.physical.stages.Stored
    type: str | None = None  # of its elements, as mrcore.plan.properties.element_type() returns it
    has_numbers: bool = False


class InOrder(Step, frozen=True, eq=False):
    """The same elements sorted by key, where another reader wants them in part files. Only lowering makes this node."""


class InParts(Step, frozen=True, eq=False):
    """The same keys of native code in so many partitions, where another reader wants another number. As above."""

    parts: int | None


class End(Step, frozen=True, eq=False, kw_only=True):
    """The last node of a plan, or one of several: see :class:`Ends`."""

    number: int = 0  # index among the ends of a job, so that two equal ends stay apart


class Write(End, frozen=True, eq=False):
    """Writes lines to part files, or with ``single`` to one file that is sorted as a whole."""

    format: str = "tsv"  # tsv: key TAB value; text: each element; jsonl: each as JSON; others: rows
    single: bool = False
    partitions: int | None = None
    columns: tuple[Column, ...] = ()  # of rows in the files; empty if they are not known, as those of JSON may be
    folders: tuple[Column, ...] = ()  # further columns, whose values are names of folders; rows come sorted by them
    text: TextOptions | None = None  # compression, and escaping of formulas


class Collect(End, frozen=True, eq=False):
    """The elements themselves, in order; with a limit, only the first ones."""

    limit: int | None = None
    columns: tuple[Column, ...] = ()  # of rows that have no others, as state_columns() finds them


class Size(End, frozen=True, eq=False):
    """The number of elements."""


class Total(End, frozen=True, eq=False):
    """The sum of the elements, which are numbers."""


class Ends(Branches, frozen=True, eq=False):
    """Several ends of one job. What they share is computed once."""


def ends_of(ends: Sequence[End]) -> Node:
    """Returns the plan of a job with these ends."""
    numbered = (msgspec.structs.replace(end, number=number) for number, end in enumerate(ends))
    return ends[0] if len(ends) == 1 else Ends(tuple(numbered))


def cached_in_nodes(
    needs: Callable[[Node], Sequence[Node]] = operator.attrgetter("inputs"),
) -> Callable[[Callable[[Node], T]], Callable[[Node], T]]:
    """Decorates a function of a node that calls itself for the node's inputs, so that it runs once for each node.

    It runs for the inputs first, so a plan of any depth takes no more of the stack than a short one.

    Args:
        needs: returns the inputs for which the function calls itself.
    """

    def decorate(compute: Callable[[Node], T]) -> Callable[[Node], T]:
        name = f"{compute.__module__}.{compute.__name__}"

        @functools.wraps(compute)
        def cached(node: Node) -> T:
            left = [node]
            while name not in node.__dict__:
                if name in left[-1].__dict__:
                    left.pop()
                elif missing := [one for one in needs(left[-1]) if name not in one.__dict__]:
                    left += missing
                else:
                    left[-1].__dict__[name] = compute(left[-1])
            return node.__dict__[name]  # type: ignore[no-any-return]

        return cached

    return decorate


@cached_in_nodes()
def _is_bounded(node: Node) -> bool:
    return all(one.is_bounded for one in node.inputs)


def walk(plan: Node) -> list[Node]:
    """Returns each node of a plan once, inputs before the nodes that read them."""
    found: dict[bytes, Node] = {}
    left = [plan]
    while left:
        missing = [one for one in left[-1].inputs if one.digest not in found]
        if missing:
            left += reversed(missing)
        else:
            node = left.pop()
            found.setdefault(node.digest, node)
    return list(found.values())


def on_top_of(node: Node, steps: Sequence[Node]) -> Node:
    """Returns a chain of steps with another node below it. The last step comes first in ``steps``."""
    for step in reversed(steps):
        node = step.reading((node,))
    return node


def rebuild(plan: Node, change: Callable[[Node], Node]) -> Node:
    """Returns the plan with ``change`` applied to each node, inputs first. Equal nodes become one object."""
    made: dict[bytes, Node] = {}
    for node in walk(plan):
        old = node.reading(tuple([made[one.digest] for one in node.inputs]))
        new = change(old)
        made[node.digest] = old if new.digest == old.digest else new  # the old one has cached its properties
    return made[plan.digest]
