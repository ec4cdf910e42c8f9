"""Plans the handling of extra keys in JSON lines: keys that schema inference did not see.

A plan, as the API builds it, drops extra keys at every projection, and a check before the projection names the first
one. Streams run it in that form. For a batch job, :mod:`mrcore.plan.rewrite.kept_keys` makes the keys pass on to the
results that can hold them. The markers here tell that rule what a step needs. They change no row, and a printed plan
omits them, so a stream that joins a table keeps its identity.

Most rows have no such keys, so the Python functions that handle them are imported only where a plan needs them.
"""

from __future__ import annotations

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import Call, Col
from mrcore.formats.row_form import Column, JsonLines
from mrcore.plan.nodes import (
    Apply,
    Best,
    Clocked,
    Explode,
    GroupBy,
    InnerSelect,
    Join,
    Keyed,
    Node,
    Over,
    RowIndex,
    Select,
    SelectRemaining,
    SelectWithKeys,
    Table,
    Union,
    Where,
    cached_in_nodes,
)
from mrcore.plan.properties import columns_of, producer_of
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.expr.expressions import Expression

ALL_KEYS = ("",)
"""The patterns that match every key."""


class KeyMarker(Select, frozen=True, eq=False):
    """Base class of the markers, each of which concerns the step that reads it."""

    columns: tuple[tuple[str, Expression], ...] = ()
    keeps: bool = True


class KeyCheck(KeyMarker, frozen=True, eq=False):
    """Stands for the check for extra keys, where only the keys that earlier projections pass on can arrive."""


class ComparedKeys(KeyMarker, frozen=True, eq=False):
    """The next step groups rows by all of their columns, so their extra keys must be equal too."""


class IgnoredKeys(KeyMarker, frozen=True, eq=False, kw_only=True):
    """The next projection leaves out the keys that match one of the regular expressions, and keeps all others."""

    patterns: tuple[str, ...]


class NeededKeys(KeyMarker, frozen=True, eq=False, kw_only=True):
    """The next steps would lose the keys that match one of the regular expressions, so these must become columns.

    Attributes:
        only_whole: the steps leave the values unchanged, so the keys matter only if whole rows are written.
    """

    patterns: tuple[str, ...]
    only_whole: bool


class UnnestedKeys(KeyMarker, frozen=True, eq=False, kw_only=True):
    """The next projection replaces objects with their fields. ``objects`` has each column and its known fields."""

    objects: tuple[tuple[str, tuple[str, ...]], ...]


def needing_keys(rows: Node, patterns: Iterable[str] = ALL_KEYS, *, only_whole: bool = False) -> Node:
    """Returns the rows, marked with :class:`NeededKeys` if they may have extra keys."""
    patterns = tuple(patterns)
    return NeededKeys(rows, patterns=patterns, only_whole=only_whole) if patterns and may_keep_keys(rows) else rows


def ignoring_keys(rows: Node, patterns: Iterable[str]) -> Node:
    """Returns the rows, marked with :class:`IgnoredKeys` if they may have extra keys."""
    return IgnoredKeys(rows, patterns=tuple(patterns)) if may_keep_keys(rows) else rows


def comparing_keys(step: Node) -> Node:
    """Returns a step that groups by all columns, with its input marked with :class:`ComparedKeys` if necessary."""
    is_marked = isinstance(step, GroupBy | Best) and may_keep_keys(step.input)
    return step.with_inputs((ComparedKeys(step.inputs[0]),)) if is_marked else step


def without_extra_keys(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns a plan that drops the JSON keys outside ``columns``, which must list all known columns.

    Directly below a sort or a :class:`~mrcore.plan.nodes.SelectRemaining`, it drops them only if no result can
    hold them.
    """
    if may_have_extra_keys(rows):
        from mrcore.engine.functions.known_columns import KnownColumns

        if not isinstance(rows, RowIndex):
            return Apply(rows, "map_record", KnownColumns(columns))
        # Native code can number rows only if they have no extra keys.
        projection = tuple([(column.name, Col(column.name)) for column in columns[1:]])
        rows = rows.with_inputs((SelectRemaining(without_extra_keys(rows.input, columns[1:]), projection),))
    return KeyCheck(rows) if may_keep_keys(rows) else rows


def select_with_keys(rows: Node, columns: tuple[tuple[str, Expression], ...]) -> Select:
    """Returns a projection that passes on the extra keys, if the rows may have any. It is for rewrite rules."""
    if not may_have_extra_keys(rows):
        return Select(rows, columns)
    return SelectWithKeys(rows, columns, known=tuple([column.name for column in columns_of(rows) or ()]))


@cached_in_nodes()
def may_have_extra_keys(rows: Node) -> bool:
    """Whether the rows may have JSON keys that are not in their schema."""
    producer = producer_of(rows)
    if isinstance(producer, Table):
        return isinstance(producer.form, JsonLines) and not producer.form.is_closed and not producer.steps
    if isinstance(producer, Apply):
        from mrcore.engine.functions.other_keys import KeysOfText, LateFields

        if isinstance(producer.code, KeysOfText | LateFields):
            return True
    return any(map(may_have_extra_keys, _sources_of_keys(producer)))


@cached_in_nodes()
def may_keep_keys(rows: Node) -> bool:
    """Whether the rows of a batch job may have extra keys, once earlier projections pass them on."""
    if not rows.is_bounded:
        return False
    producer = producer_of(rows)
    if isinstance(producer, UnnestedKeys) or may_have_extra_keys(rows):
        return True
    # A join that cannot pass keys on needs them as columns if later steps want them, so it counts too.
    passes = is_check(producer) or isinstance(producer, Over | Keyed | InnerSelect) or compares_keys(producer)
    passes = passes or (isinstance(producer, Select) and passes_keys_on(producer))
    return any(map(may_keep_keys, producer.inputs if passes else _sources_of_keys(producer)))


def _sources_of_keys(step: Node) -> tuple[Node, ...]:
    """Returns the inputs whose extra keys a step outputs."""
    if isinstance(step, Select):
        keeps = step.keeps or isinstance(step, SelectWithKeys)
    elif isinstance(step, Apply):
        from mrcore.engine.functions.function_columns import FunctionColumns
        from mrcore.engine.functions.other_keys import KeysAlsoAsText, MatchedKeys

        keeps = isinstance(step.code, KeysAlsoAsText | MatchedKeys)
        keeps = keeps or (isinstance(step.code, FunctionColumns) and step.code.keeps)
    else:
        keeps = isinstance(step, Clocked | Explode | Join | RowIndex | Union)
    return step.inputs if keeps else ()


def passes_keys_on(projection: Select) -> bool:
    """Whether a projection lists the columns that remain, as opposed to those that the user chose."""
    if isinstance(projection, InnerSelect):
        return TIMES[0] in dict(projection.columns)  # it only aligns the branches of a union
    return isinstance(projection, SelectRemaining) or (
        not projection.keeps and isinstance(projection.input, IgnoredKeys)
    )


def compares_keys(step: Node) -> bool:
    """Whether a step groups rows by all of their columns and extra keys."""
    return isinstance(step, GroupBy | Best) and isinstance(step.input, ComparedKeys)


def is_check(node: Node) -> bool:
    """Whether :func:`without_extra_keys` has added this node."""
    if not isinstance(node, Apply):
        return isinstance(node, KeyCheck)
    from mrcore.engine.functions.known_columns import KnownColumns

    return isinstance(node.code, KnownColumns)


def unchecked(rows: Node) -> Node:
    """Returns the input of a check for extra keys, and any other node unchanged."""
    return rows.inputs[0] if is_check(rows) else rows


def distinct_rows(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns a plan for the distinct rows. Rows with keys outside ``columns`` come last."""
    from mrcore.engine.functions.other_keys import KeysAsText, KeysOfText

    names = tuple([column.name for column in columns])
    name = unused_name("other keys", names)
    groups = GroupBy(Apply(rows, "map", KeysAsText((*columns, Column(name, "string")))), (*names, name), ())
    # Most rows have no extra keys. Give them their own branch, so that later steps can run natively on them.
    is_plain = Call("is_null", (Col(name),))
    plain_rows = Select(Where(groups, is_plain), tuple([(name, Col(name)) for name in names]))
    rows_with_extra_keys = Apply(Where(groups, Call("not", (is_plain,))), "map", KeysOfText(columns, name))
    return Union((plain_rows, rows_with_extra_keys))
