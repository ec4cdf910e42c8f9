"""Checks that the rows of a dataset fit a table, and builds the SQL statements that write them."""

from __future__ import annotations

from typing import NamedTuple

import xxhash

from mrcore.connectors.postgres.column_types import conversion
from mrcore.connectors.postgres.tables import listed, quoted
from mrcore.engine.column_names import BOUNDS
from mrcore.errors import UsageError, shown, wrong_column_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.postgres.column_types import RowColumn
    from mrcore.connectors.postgres.tables import Table, TableName

REPLACES = "replaces"
_ENUMS = "E"  # the typcategory of enum types
NULL_KEY = "mrcore_null_key"  # the constraint of the staging table
NULLS_NOT_DISTINCT_SINCE = 150000  # the server's version


class RowLayout(NamedTuple):
    """The layout of the rows that a sink receives.

    Attributes:
        columns: the columns, in the order of the CSV fields.
        key: the key columns of an upsert; empty if rows are appended.
        optional: the columns that a stream adds to updating results. They are written only if the table has them.
        delete: the bool column that marks deletions, which is not written; empty if there is none.
    """

    columns: tuple[RowColumn, ...]
    key: tuple[str, ...] = ()
    optional: tuple[str, ...] = ()
    delete: str = ""

    @property
    def stored(self) -> list[RowColumn]:
        """The columns that may be written to a table: all except the deletion flag."""
        return [column for column in self.columns if column.name != self.delete]


class Statements:
    """The statements that write rows to one definition of a table.

    Args:
        place: the table and its database, for errors.

    Attributes:
        is_direct: whether ``copy`` writes to the table itself rather than to the staging table.
        copy: the ``COPY`` statement that loads the CSV.
        staging: the name of a temporary table with the columns of the rows, followed by a row number. The name changes
            with the definition, so a pooled session never supplies an outdated table.
        has_null_key: the SQL condition for a staged row with a null key that the table's index cannot match; empty if
            no row can have one.
        needs_single_rows: whether rows must be applied one by one, because the order of different keys matters.

    Raises:
        UsageError: the rows do not fit the table.
    """

    def __init__(self, table: Table, layout: RowLayout, place: str, *, is_batch: bool) -> None:
        self.table = table
        self._layout = layout
        self._conversions = _conversions(table, layout, place)
        names = [column.name for column in layout.columns]
        prefix = "mrcore_row"
        while any(name.startswith(prefix) for name in names):
            prefix += "_"
        self._number = quoted(prefix)
        self._is_deleted = quoted(f"{prefix}_deleted")
        self._replaces = quoted(f"{prefix}_replaces")  # without the conversion to the table's type
        self.has_null_key = _null_key_condition(table, layout, place) if layout.key else ""
        self.needs_single_rows = bool(layout.delete) and table.cascades_to_itself
        # COPY refuses a table with row-level security.
        self.is_direct = not layout.key and not any(self._conversions.values()) and table.policies is None
        targets = [table.columns[name] for name in self._conversions]
        # A stream keeps its staging table to avoid catalog churn, unless that would block a migration's DROP TYPE.
        has_custom_key = any(table.columns[name].is_enum_or_domain for name in layout.key)
        self._keeps_staging = not (is_batch or self.is_direct or has_custom_key)
        definition = repr((layout, targets, self.has_null_key, self._keeps_staging))
        self.staging = f"pg_temp.mrcore_{xxhash.xxh3_64_hexdigest(definition.encode())}"
        destination = table.name.sql if self.is_direct else self.staging
        self.copy = f"copy {destination} ({listed(names)}) from stdin (format csv)"

    def create_staging(self) -> str:
        """Returns the statements that create the staging table."""
        fields = ", ".join([f"{self._staged_type(column)} as {quoted(column.name)}" for column in self._layout.columns])
        check = f", add constraint {NULL_KEY} check (not ({self.has_null_key}))" if self.has_null_key else ""
        return (
            f"create temporary table {self.staging} on commit {'delete rows' if self._keeps_staging else 'drop'} "
            f"as select {fields} from {self.table.name.sql} t with no data; "
            f"alter table {self.staging} add {self._number} bigint generated always as identity (cache 1000000){check}"
        )

    def _staged_type(self, column: RowColumn) -> str:
        """Returns an expression of the type that a column has in the staging table."""
        if self._conversions.get(column.name) != "":
            return f"null::{column.created}"
        target = self.table.columns[column.name]
        if column.name in self._layout.key or not target.is_enum_or_domain:
            return f"t.{quoted(column.name)}"  # so that keys compare as they do in the table
        # The type itself would block DROP TYPE, and a domain may refuse the null of a deletion.
        return "null::text" if target.category == _ENUMS else f"null::{target.base}"

    def _value(self, name: str) -> str:
        """Returns an expression that gives a staged column a type that the table accepts."""
        text = self._conversions.get(name)
        if text == "" and self.table.columns[name].category == _ENUMS:
            return f"{quoted(name)}::{self.table.columns[name].base}"
        return text or quoted(name)

    def apply(self, source: str) -> str:
        """Returns the SQL that inserts, upserts or deletes the rows of ``source`` in the target table.

        ``source`` has the columns of the staging table. If several rows have the same key, the last one wins.
        """
        layout = self._layout
        names = listed(self._conversions)
        values = [f"{self._value(column.name)} as {quoted(column.name)}" for column in layout.columns]
        if REPLACES in layout.optional:
            values.append(f"{quoted(REPLACES)} as {self._replaces}")
        rows = f"(select {', '.join(values)}, {self._number} from {source} staged) s"
        insert = f"insert into {self.table.name.sql} ({names}) overriding system value select"
        if not layout.key:
            return f"{insert} {names} from {rows}"
        key = listed(layout.key)
        value_columns = [quoted(name) for name in self._conversions if name not in layout.key]
        updates = ", ".join([f"{name} = excluded.{name}" for name in value_columns])
        on_conflict = f"on conflict ({key}) do {f'update set {updates}' if updates else 'nothing'}"
        # Sorting by key prevents deadlocks between two writers of one table, and keeps the index's pages in the cache.
        order = f"order by {key}, {self._number} desc"
        merges_sessions = REPLACES in layout.optional and any(bound in layout.key for bound in BOUNDS)
        if not layout.delete and not merges_sessions:
            return f"{insert} distinct on ({key}) {names} from {rows} {order} {on_conflict}"
        flag = quoted(layout.delete) if layout.delete else "false"
        changes = f"select {names}, {self._number}, {flag} as {self._is_deleted} from {rows}"
        if merges_sessions:
            changes += f" union all {self._replaced_sessions(rows)}"
        latest = f"select distinct on ({key}) * from ({changes}) c {order}"
        upsert = f"{insert} {names} from ({latest}) s where not {self._is_deleted} {on_conflict}"
        # A key that is reinserted in the same epoch is still deleted first, so that the columns which only the table
        # has do not depend on the epoch boundaries.
        return f"{self._delete(f'(select {key} from ({changes}) c where {self._is_deleted}) r')}; {upsert}"

    def _replaced_sessions(self, rows: str) -> str:
        """Returns a query with a deletion for each session window that was merged into one of ``rows``.

        A row that replaces its own key updates it instead, which keeps the columns that only the table has.
        """
        key = self._layout.key
        bounds = {name: f"(r.bounds ->> {number})::timestamptz" for number, name in enumerate(BOUNDS) if name in key}
        fields = ", ".join([bounds.get(name, f"s.{quoted(name)}") for name in self._conversions])
        differs = " or ".join([f"{text} <> s.{quoted(name)}" for name, text in bounds.items()])
        return (
            f"select {fields}, s.{self._number}, true from {rows}, "
            f"jsonb_array_elements(s.{self._replaces}::jsonb) r(bounds) where {differs}"
        )

    def _delete(self, keys: str) -> str:
        """Returns the statements that delete the keys of a subquery with the alias ``r``."""
        delete = f"delete from {self.table.name.sql} t using {keys} where"
        equal = {name: f"t.{quoted(name)} = r.{quoted(name)}" for name in self._layout.key}
        statements = f"{delete} {' and '.join(equal.values())}"
        if nullable := [name for name in equal if not self.table.columns[name].is_not_null]:
            # IS NOT DISTINCT FROM cannot use an index. This form can, but less well than equality, so only null keys
            # use it.
            for name in nullable:
                equal[name] = f"({equal[name]} or t.{quoted(name)} is null and r.{quoted(name)} is null)"
            has_null = " or ".join([f"r.{quoted(name)} is null" for name in nullable])
            conditions = [f"exists (select from {keys} where {has_null})", f"({has_null})", *equal.values()]
            statements += f"; {delete} {' and '.join(conditions)}"
        # The planner has no statistics for the temporary table, and would scan the whole target in each epoch.
        return (
            f"set local enable_hashjoin = off; set local enable_mergejoin = off; {statements}; "
            "set local enable_hashjoin = on; set local enable_mergejoin = on"
        )


def create_table(name: TableName, layout: RowLayout, server_version: int) -> str:
    """Returns the statement that creates a table for the rows."""
    columns = [column for column in layout.stored if column.name != REPLACES or column.name not in layout.optional]
    parts = [f"{quoted(column.name)} {column.created}" for column in columns]
    if layout.key:  # group_by() keeps the null group, which a primary key would refuse
        kind = "unique nulls not distinct" if server_version >= NULLS_NOT_DISTINCT_SINCE else "primary key"
        parts.append(f"{kind} ({listed(layout.key)})")
    return f"create table if not exists {name.sql} ({', '.join(parts)})"


def _conversions(table: Table, layout: RowLayout, place: str) -> dict[str, str]:
    """Returns, for each column to write, the SQL expression that converts it, or "" if none is needed.

    Raises UsageError if the rows do not fit the table.
    """
    if table.kind not in ("r", "p"):
        raise UsageError(f"not a table: {place}: name a table, not a view or foreign table")
    if denied := table.denied(["INSERT", "SELECT", "DELETE"] if layout.delete else ["INSERT"]):
        raise UsageError(f"row-level security allows no {', '.join(denied)}: {place}: create a policy for this role")
    written_columns = [
        field for field in layout.stored if field.name in table.columns or field.name not in layout.optional
    ]
    names = [column.name for column in written_columns]
    comparison = f"the rows have {_named(names)}, and the table has {_named(list(table.columns))}"
    if missing := [name for name in names if name not in table.columns]:
        remedy = "add the column to the table, or rename() or drop() it"
        raise UsageError(f"the table has no column {_named(missing)}: {place}: {comparison}: {remedy}")
    required = [field.name for field in table.columns.values() if field.is_not_null and not field.has_default]
    may_only_delete = bool(layout.delete) and len(names) == len(layout.key)
    if (unfilled := [name for name in required if name not in names]) and not (table.has_triggers or may_only_delete):
        remedy = "add it with with_columns(), or give it a default"
        raise UsageError(f"the table requires the column {_named(unfilled)}: {place}: {comparison}: {remedy}")
    conversions = {}
    for column in written_columns:
        target = table.columns[column.name]
        if target.is_generated:
            raise UsageError(f"the table generates the column {column.name!r} itself: {place}: drop() it")
        text = conversion(column, target)
        if text is None:
            raise wrong_column_type(
                f"column {column.name!r} is {column.type} in the rows, but {shown(target.declared)} in the table: "
                f"{place}: cast() it, or change the table's column to {column.created}",
                column.name,
            )
        conversions[column.name] = text
    return conversions


def _named(names: Sequence[str]) -> str:
    return ", ".join(map(repr, names))


def _null_key_condition(table: Table, layout: RowLayout, place: str) -> str:
    """Returns the SQL condition for a staged row with a null key that the table's index cannot match, or ``""``.

    Raises:
        UsageError: no unique index has exactly the key columns.
    """
    key = layout.key
    key_indexes = [index for index in table.indexes if sorted(index.columns) == sorted(key)]
    if not key_indexes:
        existing = " and on ".join([f"({_named(index.columns)})" for index in table.indexes])
        raise UsageError(
            f"no unique index fits key=({_named(key)}): {place}: the table has "
            f"{f'one on {existing}' if existing else 'none'}: change key=, or run: create unique index on "
            f"{shown(table.name.sql)} ({shown(listed(key))})"
        )
    conditions = []
    for name in key:
        if table.columns[name].is_not_null:
            if layout.delete:  # the table itself refuses the other rows
                conditions.append(f"{quoted(layout.delete)} and {quoted(name)} is null")
        elif not any(index.nulls_are_equal for index in key_indexes):
            conditions.append(f"{quoted(name)} is null")
    return " or ".join(conditions)
