"""Names of tables, and what the catalog says of them."""

from __future__ import annotations

from typing import NamedTuple

from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.connectors.postgres.session import Session

NAME_BYTES = 63

_TABLE = """select c.oid, n.nspname, c.relkind, c.relpersistence = 'u', c.relhastriggers
from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = to_regclass(%s)"""

# A domain counts as its base type.
_COLUMNS = """with recursive types(number, type, not_null, has_default) as (
    select attnum, atttypid, attnotnull, atthasdef or attidentity <> ''
    from pg_attribute where attrelid = %s and attnum > 0 and not attisdropped
    union all
    select number, typbasetype, not_null or typnotnull, has_default or typdefault is not null
    from types join pg_type on oid = type where typtype = 'd'
)
select a.attname, format_type(a.atttypid, a.atttypmod), format_type(t.oid, -1), t.typname, t.typcategory,
    coalesce(e.typname, ''), not_null, has_default, a.attgenerated <> ''
from types join pg_type t on t.oid = type and t.typtype <> 'd'
join pg_attribute a on a.attrelid = %s and a.attnum = number
left join pg_type e on e.oid = t.typelem and t.typcategory = 'A'
order by number"""

# Before version 15, pg_index has no indnullsnotdistinct.
_UNIQUE = """select array(
    select attname::text from pg_attribute
    where attrelid = indrelid and attnum = any((indkey::int2[])[:indnkeyatts - 1])
), coalesce((to_jsonb(i) ->> 'indnullsnotdistinct')::boolean, false)
from pg_index i
where indrelid = %s and indisunique and indisvalid and indimmediate and indpred is null and indexprs is null"""


def quoted(name: str) -> str:
    """Returns a name as an identifier of SQL."""
    return '"' + name.replace('"', '""') + '"'


def listed(names: Iterable[str]) -> str:
    """Returns names as identifiers with commas."""
    return ", ".join(map(quoted, names))


def check_name(name: str, what: str) -> None:
    """Refuses a name that PostgreSQL cannot have, or would shorten silently."""
    if not name or "\0" in name or _has_surrogates(name):
        raise UsageError(f"invalid name of a PostgreSQL {what}: {name!r}: choose another")
    if len(name.encode()) > NAME_BYTES:
        raise UsageError(f"name of a PostgreSQL {what} is too long: {name!r}: use at most {NAME_BYTES} bytes")


def _has_surrogates(name: str) -> bool:
    return any("\ud800" <= letter <= "\udfff" for letter in name)


class TableName(NamedTuple):
    """The name of a table. An empty ``schema`` leaves that to the search path."""

    schema: str
    table: str

    @classmethod
    def parse(cls, given: object) -> TableName:
        """Returns the name for ``"table"``, ``"schema.table"`` or ``("schema", "table")``, or raises UsageError."""
        parts = given.split(".") if isinstance(given, str) else list(given) if isinstance(given, tuple | list) else []
        if len(parts) not in (1, 2) or not all(isinstance(part, str) for part in parts):
            remedy = "write 'table' or 'schema.table', or ('schema', 'table') if a name has a dot"
            raise UsageError(f"invalid name of a PostgreSQL table: {given!r}: {remedy}")
        for part in parts:
            check_name(part, "table")
        return cls(*parts) if len(parts) == 2 else cls("", parts[0])

    @property
    def sql(self) -> str:
        return ".".join([quoted(part) for part in self if part])

    def __str__(self) -> str:
        return shown(".".join([quoted(part) if "." in part or '"' in part else part for part in self if part]))


class TableColumn(NamedTuple):
    """A column of a table.

    Attributes:
        declared: its type, as SQL.
        base: the same without a domain or a length, so that a cast to it shortens nothing.
        type_name, category: ``typname`` and ``typcategory`` of ``base``.
        element: ``typname`` of the elements of an array; else empty.
    """

    name: str
    declared: str
    base: str
    type_name: str
    category: str
    element: str
    is_not_null: bool
    has_default: bool
    is_generated: bool


class UniqueIndex(NamedTuple):
    """An index that ``ON CONFLICT`` can use."""

    columns: list[str]
    nulls_are_equal: bool


class Table(NamedTuple):
    """A relation that exists. Its ``name`` has a schema, and ``kind`` is ``relkind``."""

    name: TableName
    kind: str
    is_unlogged: bool
    has_triggers: bool
    columns: dict[str, TableColumn]
    indexes: list[UniqueIndex]


def read_table(session: Session, name: TableName) -> Table | None:
    """Returns what the catalog says of a table; None if there is none."""
    found = session.run(_TABLE, name.sql).fetchone()
    if found is None:
        return None
    oid, schema, kind, is_unlogged, has_triggers = found
    columns = {row[0]: TableColumn(*row) for row in session.run(_COLUMNS, oid, oid)}
    indexes = [UniqueIndex(*row) for row in session.run(_UNIQUE, oid)]
    return Table(TableName(schema, name.table), kind, is_unlogged, has_triggers, columns, indexes)
