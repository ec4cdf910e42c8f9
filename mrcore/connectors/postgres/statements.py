"""Fits the rows of a dataset to a table, and makes the statements that write them."""

from __future__ import annotations

from typing import NamedTuple

import xxhash

from mrcore.connectors.postgres.column_types import conversion
from mrcore.connectors.postgres.tables import listed, quoted
from mrcore.engine.column_names import BOUNDS
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.postgres.column_types import RowColumn
    from mrcore.connectors.postgres.tables import Table, TableName

REPLACES = "replaces"
NULLS_NOT_DISTINCT_SINCE = 150000  # the server's version


class RowLayout(NamedTuple):
    """The rows that a sink gets.

    Attributes:
        columns: in the order of the fields.
        key: the columns of an upsert; empty: rows are appended.
        optional: the columns that a stream adds to updating results. They are written only if the table has them.
    """

    columns: tuple[RowColumn, ...]
    key: tuple[str, ...] = ()
    optional: tuple[str, ...] = ()


class Statements(NamedTuple):
    """What writes the rows of an epoch, in this order. Those that are not needed are empty.

    Attributes:
        stage: creates the temporary table ``staged``.
        copy: takes the CSV.
        find_null_key: returns a row if a key has a null, which the table's index would not find again.
        apply: moves the rows from the temporary table.
    """

    stage: str
    copy: str
    find_null_key: str = ""
    apply: str = ""
    staged: str = ""


def create_table(name: TableName, layout: RowLayout, server_version: int) -> str:
    """Returns the statement that creates a table for the rows."""
    wanted = [one for one in layout.columns if one.name != REPLACES or one.name not in layout.optional]
    parts = [f"{quoted(column.name)} {column.created}" for column in wanted]
    if layout.key:  # group_by() keeps the null group, which a primary key would refuse
        kind = "unique nulls not distinct" if server_version >= NULLS_NOT_DISTINCT_SINCE else "primary key"
        parts.append(f"{kind} ({listed(layout.key)})")
    return f"create table if not exists {name.sql} ({', '.join(parts)})"


def statements_for(table: Table, layout: RowLayout, place: str, stream_id: str) -> Statements:
    """Returns the statements.

    Args:
        place: the table and its database, for errors.

    Raises:
        UsageError: the rows do not fit the table.
    """
    conversions = _conversions(table, layout, place)
    names = [column.name for column in layout.columns]
    options = "from stdin (format csv)"
    if not layout.key and not any(conversions.values()):
        return Statements("", f"copy {table.name.sql} ({listed(names)}) {options}")
    order = "mrcore_row"  # the column that numbers the rows
    while any(name.startswith(order) for name in names):
        order += "_"
    # Unconverted columns have the table's types, so keys compare as they do there.
    fields = [
        f"t.{quoted(one.name)}" if conversions.get(one.name) == "" else f"null::{one.created} as {quoted(one.name)}"
        for one in layout.columns
    ]
    declared = [table.columns[name].declared for name in conversions]
    staged = "pg_temp.mrcore_" + xxhash.xxh3_64_hexdigest(repr((stream_id, fields, declared)).encode())
    stage = (
        f"create temporary table {staged} on commit delete rows as select {', '.join(fields)} from {table.name.sql} t "
        f"with no data; alter table {staged} add {quoted(order)} bigint generated always as identity (cache 1000000)"
    )
    values = ", ".join([f"{text or quoted(name)} as {quoted(name)}" for name, text in conversions.items()])
    rows = f"(select {values}, {quoted(order)} from {staged}) s"
    insert = f"insert into {table.name.sql} ({listed(conversions)}) overriding system value select"
    copy = f"copy {staged} ({listed(names)}) {options}"
    if not layout.key:
        return Statements(stage, copy, "", f"{insert} {listed(conversions)} from {rows}", staged)
    key = listed(layout.key)
    updates = ", ".join([f"{quoted(name)} = excluded.{quoted(name)}" for name in conversions if name not in layout.key])
    # The order of the keys keeps two writers of one table from a deadlock, and the index's pages in the cache.
    upsert = (
        f"{insert} distinct on ({key}) {listed(conversions)} from {rows} order by {key}, {quoted(order)} desc "
        f"on conflict ({key}) do {f'update set {updates}' if updates else 'nothing'}"
    )
    if REPLACES in layout.optional and any(bound in layout.key for bound in BOUNDS):
        rows = f"(select {values}, {quoted(order)}, {quoted(REPLACES)} as {quoted(order + '_replaces')} from {staged})"
        upsert = f"{_delete_replaced(table, layout.key, staged, rows, order)}; {upsert}"
    return Statements(stage, copy, _find_null_key(table, layout.key, place, staged), upsert, staged)


def _conversions(table: Table, layout: RowLayout, place: str) -> dict[str, str]:
    """Returns the result of :func:`conversion` for each column that is written, or raises UsageError."""
    if table.kind not in ("r", "p"):
        raise UsageError(f"not a table: {place}: name a table, and no view or foreign table")
    written = [one for one in layout.columns if one.name in table.columns or one.name not in layout.optional]
    names = [column.name for column in written]
    both = f"the rows have {_named(names)}, and the table has {_named(list(table.columns))}"
    if missing := [name for name in names if name not in table.columns]:
        remedy = "add the column to the table, or rename() or drop() it"
        raise UsageError(f"the table has no column {_named(missing)}: {place}: {both}: {remedy}")
    required = [one.name for one in table.columns.values() if one.is_not_null and not one.has_default]
    if (unfilled := [name for name in required if name not in names]) and not table.has_triggers:
        remedy = "add it with with_columns(), or give it a default"
        raise UsageError(f"the table requires the column {_named(unfilled)}: {place}: {both}: {remedy}")
    conversions = {}
    for column in written:
        target = table.columns[column.name]
        if target.is_generated:
            raise UsageError(f"the table generates the column {column.name!r} itself: {place}: drop() it")
        text = conversion(column, target)
        if text is None:
            raise UsageError(
                f"column {column.name!r} is {column.type} in the rows, but {shown(target.declared)} in the table: "
                f"{place}: cast() it, or change the table's column to {column.created}"
            )
        conversions[column.name] = text
    return conversions


def _named(names: Sequence[str]) -> str:
    return ", ".join(map(repr, names))


def _find_null_key(table: Table, key: Sequence[str], place: str, staged: str) -> str:
    """Returns that field of :class:`Statements`, or raises UsageError if no index fits the key."""
    fitting = [index for index in table.indexes if sorted(index.columns) == sorted(key)]
    if not fitting:
        found = " and on ".join([f"({_named(index.columns)})" for index in table.indexes])
        raise UsageError(
            f"no unique index fits key=({_named(key)}): {place}: the table has {f'one on {found}' if found else 'none'}"
            f": change key=, or run: create unique index on {shown(table.name.sql)} ({shown(listed(key))})"
        )
    nullable = [name for name in key if not table.columns[name].is_not_null]
    if not nullable or any(index.nulls_are_equal for index in fitting):
        return ""
    return f"select from {staged} where {' or '.join([f'{quoted(name)} is null' for name in nullable])} limit 1"


def _delete_replaced(table: Table, key: Sequence[str], staged: str, rows: str, order: str) -> str:
    """Returns statements that delete the sessions that rows replace: from the table, and from the earlier rows.

    A row that replaces its own key updates it instead, which keeps the columns that only the table has.
    """
    bounds = {name: f"(old.bounds ->> {number})::timestamptz" for number, name in enumerate(BOUNDS) if name in key}
    fields = ", ".join([f"{bounds.get(name, f's.{quoted(name)}')} as {quoted(name)}" for name in key])
    differs = " or ".join([f"{text} <> s.{quoted(name)}" for name, text in bounds.items()])
    replaced = (
        f"(select {fields}, s.{quoted(order)} from {rows} s, "
        f"jsonb_array_elements(s.{quoted(order + '_replaces')}::jsonb) old(bounds) where {differs}) r"
    )
    others = [name for name in key if name not in bounds]
    has_null = " or ".join([f"r.{quoted(name)} is null" for name in others]) or "false"

    def matches(alias: str, operator: str) -> str:
        signs = {name: operator if name in others else "=" for name in key}
        return " and ".join([f"{alias}.{quoted(name)} {sign} r.{quoted(name)}" for name, sign in signs.items()])

    # Neither an index nor a hash join serves IS NOT DISTINCT FROM, so only keys with nulls use it.
    cases = [("", "="), (f"({has_null}) and ", "is not distinct from")]
    number = quoted(order)
    from_table = [
        f"delete from {table.name.sql} t using {replaced} where {guard}{matches('t', operator)}"
        for guard, operator in cases
    ]
    superseded = " union all ".join(
        [
            f"select e.{number} from {rows} e, {replaced} where e.{number} < r.{number} and "
            f"{guard}{matches('e', operator)}"
            for guard, operator in cases
        ]
    )
    # The planner knows nothing of the temporary table, and would read the whole target in each epoch.
    return "; ".join(
        [
            "set local enable_hashjoin = off; set local enable_mergejoin = off",
            from_table[0],
            "set local enable_hashjoin = on; set local enable_mergejoin = on",
            from_table[1],
            f"delete from {staged} where {number} in ({superseded})",
        ]
    )
