"""Quotes and parses table names, and reads table definitions from PostgreSQL's catalog."""

from __future__ import annotations

from typing import NamedTuple

from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.connectors.postgres.session import Session

NAME_BYTES = 63

# tgtype & 7 = 7 means BEFORE INSERT FOR EACH ROW. Role 0 is PUBLIC.
_TABLE = """select n.nspname, c.relkind, c.relpersistence = 'u',
c.relhastriggers and (c.relkind = 'p' or exists (select from pg_trigger where tgrelid = c.oid and tgtype & 7 = 7)),
exists (select from pg_constraint where conrelid = c.oid and confrelid = c.oid and confdeltype in ('c', 'n', 'd')),
case when row_security_active(c.oid) then array(
    select polcmd::text from pg_policy, unnest(polroles) grantee
    where polrelid = c.oid and polpermissive and (grantee = 0 or pg_has_role(grantee, 'usage'))
) end
from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = {oid}"""
_POLICY_COMMANDS = {"SELECT": "r", "INSERT": "a", "UPDATE": "w", "DELETE": "d"}

# A domain counts as its base type.
_COLUMNS = """with recursive types(number, type, not_null, has_default) as (
    select attnum, atttypid, attnotnull, atthasdef or attidentity <> ''
    from pg_attribute where attrelid = {oid} and attnum > 0 and not attisdropped
    union all
    select number, typbasetype, not_null or typnotnull, has_default or typdefault is not null
    from types join pg_type on oid = type where typtype = 'd'
)
select a.attname, format_type(a.atttypid, a.atttypmod), format_type(t.oid, -1), t.typname, t.typcategory,
    coalesce(e.typname, ''), not_null, has_default, a.attgenerated <> '', a.attcollation,
    t.oid <> a.atttypid or t.typtype = 'e'
from types join pg_type t on t.oid = type and t.typtype <> 'd'
join pg_attribute a on a.attrelid = {oid} and a.attnum = number
left join pg_type e on e.oid = t.typelem and t.typcategory = 'A'
order by number"""

# Before version 15, pg_index has no indnullsnotdistinct.
_UNIQUE = """select array(
    select attname::text from pg_attribute
    where attrelid = indrelid and attnum = any((indkey::int2[])[:indnkeyatts - 1])
), coalesce((to_jsonb(i) ->> 'indnullsnotdistinct')::boolean, false)
from pg_index i
where indrelid = {oid} and indisunique and indisvalid and indimmediate and indpred is null and indexprs is null"""

# A change of a row of the catalog gives it a new xmin. Renaming a type, or validating an index, may not.
_VERSION = """select oid, xmin::text, row_security_active(oid), array(
    select concat(xmin, format_type(atttypid, null)) from pg_attribute where attrelid = c.oid and attnum > 0
    union all select concat(xmin, indisvalid) from pg_index where indrelid = c.oid
    union all select xmin::text from pg_trigger where tgrelid = c.oid
    union all select xmin::text from pg_policy where polrelid = c.oid
) from pg_class c where oid = {oid}"""

# A partition's constraint or index can be dropped only through the one that it inherits from.
_DROP = """with recursive ancestors as (
    select conrelid, conname, conparentid from pg_constraint where conrelid = {table} and conname = {name}
    union all select c.conrelid, c.conname, c.conparentid from pg_constraint c join ancestors a on c.oid = a.conparentid
)
select format('alter table %s drop constraint %I', conrelid::regclass, conname) from ancestors where conparentid = 0
union all select format('drop index %s', coalesce(pg_partition_root(indexrelid), indexrelid::regclass))
from pg_index where indexrelid = {index} and not exists (select from ancestors)"""


def quoted(name: str) -> str:
    """Returns a name as a quoted SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def literal(text: str) -> str:
    """Returns text as an SQL string literal, for requests with several statements, which cannot have parameters."""
    return "E'" + text.replace("\\", "\\\\").replace("'", "''") + "'"


def listed(names: Iterable[str]) -> str:
    """Returns names as a comma-separated list of quoted SQL identifiers."""
    return ", ".join(map(quoted, names))


def check_name(name: str, kind: str) -> None:
    """Raises UsageError for a name that PostgreSQL does not allow, or would truncate silently."""
    if not name or "\0" in name or _has_surrogates(name):
        raise UsageError(f"invalid name of a PostgreSQL {kind}: {name!r}: choose another")
    if len(name.encode()) > NAME_BYTES:
        raise UsageError(f"name of a PostgreSQL {kind} is too long: {name!r}: use at most {NAME_BYTES} bytes")


def _has_surrogates(name: str) -> bool:
    return any("\ud800" <= letter <= "\udfff" for letter in name)


class TableName(NamedTuple):
    """The name of a table. If ``schema`` is empty, the search path determines it."""

    schema: str
    table: str

    @classmethod
    def parse(cls, given: object) -> TableName:
        """Returns the name for ``"table"``, ``"schema.table"`` or ``("schema", "table")``, or raises UsageError."""
        parts: list[str] = []
        if isinstance(given, str):
            parts = given.split(".")
        elif isinstance(given, tuple | list):
            parts = list(given)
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
        declared: the declared type, as SQL.
        base: that type without a domain or a length, so that a cast to it truncates nothing.
        type_name, category: ``typname`` and ``typcategory`` of ``base``.
        element: ``typname`` of the elements of an array; otherwise empty.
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
    collation_oid: int
    is_enum_or_domain: bool


class UniqueIndex(NamedTuple):
    """An index that ``ON CONFLICT`` can use."""

    columns: list[str]
    nulls_are_equal: bool


class Table(NamedTuple):
    """The definition of an existing relation. Its ``name`` includes the schema, and ``kind`` is ``relkind``.

    Attributes:
        has_triggers: whether a trigger may fill the columns of a new row.
        cascades_to_itself: whether deleting a row may delete or change other rows of the table, through a foreign key.
        policies: ``polcmd`` of the permissive policies for this role; None if row-level security does not apply.
    """

    name: TableName
    kind: str
    is_unlogged: bool
    has_triggers: bool
    cascades_to_itself: bool
    policies: list[str] | None
    columns: dict[str, TableColumn]
    indexes: list[UniqueIndex]

    def denied(self, commands: Iterable[str]) -> list[str]:
        """Returns those commands, such as ``INSERT``, for which row-level security allows no row at all."""
        if self.policies is None or "*" in self.policies:
            return []
        return [command for command in commands if _POLICY_COMMANDS[command] not in self.policies]


def read_table(session: Session, name: TableName) -> Table | None:
    """Returns a table's definition from the catalog, or None if the table does not exist."""
    queries = [query.format(oid=_oid_of(name)) for query in (_TABLE, _COLUMNS, _UNIQUE)]
    table_rows, column_rows, index_rows = session.fetch_each(queries)
    if not table_rows:
        return None
    schema, *properties = table_rows[0]
    columns = {row[0]: TableColumn(*row) for row in column_rows}
    indexes = [UniqueIndex(*row) for row in index_rows]
    return Table._make([TableName(schema, name.table), *properties, columns, indexes])


def version_query(name: TableName) -> str:
    """Returns a query whose result changes with the table's definition. It is cheaper than :func:`read_table`."""
    return _VERSION.format(oid=_oid_of(name))


def drop_statement(session: Session, table: TableName, constraint: str) -> str:
    """Returns the SQL that drops a table's constraint or unique index, or ``""`` if it has none of that name."""
    # to_regclass() fails for a schema that the role may not use, in which another table's foreign key may be.
    oid = (
        "(select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace where nspname = {} and relname = {})"
    )
    query = _DROP.format(
        table=oid.format(literal(table.schema), literal(table.table)),
        index=oid.format(literal(table.schema), literal(constraint)),
        name=literal(constraint),
    )
    return "".join([statement for (statement,) in session.run(query)])


def _oid_of(name: TableName) -> str:
    return f"to_regclass({literal(name.sql)})"
