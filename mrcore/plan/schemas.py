"""The schema of a node: its columns, each with its logical type and its lineage.

A :class:`~mrcore.formats.row_form.Column` has what a task needs, above all the physical type. The planner knows more:

* The **logical type** says what the values mean: that an int counts days, or that a timestamp has a time zone.
* The **lineage** says where they were read. It lets the planner look at the input when a step needs more than types,
  such as the format of a text, and gives output columns the exact types of their input.

:mod:`mrcore.plan.schema_inference` derives both from the inputs of a node, so nothing walks back through a plan.
Neither is part of a node's digest, of a pickled plan or of a task's spec.

They are not in ``Column``, because columns are stored: in task specs, column files, stream states and pickled plans.
The lineage of a union refers to those of its branches, since copying their origins would take quadratic time in a loop.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Iterator, Sequence

    from mrcore.plan.nodes import Items, Table

CHANGES_MAX = 64  # columns by which a schema may differ from the table that it shares with those before it
DAYS = "days"
SECONDS = "seconds"
TIMEDELTA = "timedelta"
ELEMENTS = None  # in the path of an origin: the elements of a list
SORT_KEY_END = "\x1f\x1e"
"""Stands between a sort key and the time in text that follows it, which keeps its lineage. No ordinary text has it."""


class LogicalType(NamedTuple):
    """What the values of a column mean, or the elements of its lists.

    Attributes:
        unit: of a duration. :data:`DAYS` and :data:`SECONDS` are numbers, which subtracting dates or timestamps makes.
            A :data:`TIMEDELTA` is a Python object in a column of type ``json``, as Parquet and Arrow give them.
        is_rescaled: the program has converted the unit itself, as in ``days * 24``, so it is not converted again.
        zone: of a timestamp. Its values are in UTC all the same.
        is_zone_ignored: the zone is the one that a file has stored. Expressions use UTC, and print a note.
        scale: the product of the constants that days were multiplied by, or seconds divided by; 0 for powers.
        is_mixed: days and seconds have met in a third unit, as in ``days * 24 + seconds / 3600``. Only notes use it.
    """

    unit: str = ""
    is_rescaled: bool = False
    zone: str = ""
    is_zone_ignored: bool = False
    scale: float = 1.0
    is_mixed: bool = False


PLAIN = LogicalType()


class Origin(NamedTuple):
    """A column from which values come.

    Attributes:
        source: the files or objects that have it; None if a step has made it.
        position: of the column, for objects that are tuples.
        path: leads from a value of the column to the part that was taken: keys of objects, and :data:`ELEMENTS`.
        list_depth: how often these parts were then collected into lists.
    """

    column: Column
    source: Table | Items | None = None
    position: int = 0
    path: tuple[str | None, ...] = ()
    list_depth: int = 0

    @property
    def stored_kinds(self) -> list[str]:
        """The kinds of those ``stored_types`` of the column that describe the part which was taken."""
        return [stored.kind for stored in self.column.stored_types if stored.path == self.path]


class Lineage(msgspec.Struct, frozen=True, eq=False):
    """The origins of a column. There are several behind a union or an outer join. It is compared by identity.

    Attributes:
        first: the first origin.
        merged: if there are several, the lineages that have them. Listing the origins in each step would take quadratic
            time for a chain of unions.
        is_computed: a step has computed some of the values, so that output has the plain type of the column.
    """

    first: Origin
    merged: tuple[Lineage, ...] = ()
    is_computed: bool = False

    @property
    def origins(self) -> list[Origin]:
        """Each origin once, in the order of the plan's inputs."""
        origins: dict[Origin, None] = {}
        visited: set[Lineage] = set()
        pending = [self]
        while pending:
            lineage = pending.pop()
            if lineage not in visited:
                visited.add(lineage)
                origins[lineage.first] = None
                pending += reversed(lineage.merged)
        return list(origins)

    def as_computed(self) -> Lineage:
        """Returns the lineage of values that a step has computed from these."""
        return Lineage(self.first, self.merged, is_computed=True)

    def part(self, key: str | None) -> Lineage:
        """Returns the lineage of a field of these objects, or of the :data:`ELEMENTS` of these lists."""

        def descend(origin: Origin) -> Origin:
            if origin.list_depth:
                return origin._replace(list_depth=origin.list_depth - 1)
            return origin._replace(path=(*origin.path, key))

        return self._mapped(descend)

    def collected(self) -> Lineage:
        """Returns the lineage of lists of these values."""
        return self._mapped(lambda origin: origin._replace(list_depth=origin.list_depth + 1))

    def _mapped(self, change: Callable[[Origin], Origin]) -> Lineage:
        lineages = tuple([Lineage(change(origin)) for origin in self.origins])
        return Lineage(lineages[0].first, lineages, self.is_computed)


def computed_lineage(kind: str) -> Lineage:
    """Returns the lineage of values of a type that a step computes."""
    return Lineage(Origin(Column("", kind)), is_computed=True)


class Field(NamedTuple):
    """A column, with what the planner knows of it."""

    column: Column
    logical: LogicalType
    lineage: Lineage

    @property
    def name(self) -> str:
        """That of the column."""
        return self.column.name


def computed_field(column: Column, logical: LogicalType = PLAIN) -> Field:
    """Returns the field of a column that a step computes."""
    return Field(column, logical, computed_lineage(column.type))


class Schema(Mapping[str, Column]):
    """The columns of rows and those inside their values, by name. It never changes.

    A chain of steps that add one column each has as many schemas as columns. They share what they have in common.

    Attributes:
        inner_fields: of the values inside objects, such as ``user.name``.
        inner: their columns.
    """

    def __init__(self, fields: Iterable[Field], inner_fields: Iterable[Field] = ()) -> None:
        self._fields: tuple[Field, ...] | None = tuple(fields)
        self._columns: tuple[Column, ...] | None = None
        self._shared = {field.name: field for field in self._fields}
        self._changed: dict[str, Field] = {}
        self.inner_fields = tuple(inner_fields)
        self.inner = tuple([field.column for field in self.inner_fields])
        self._inner = {field.name: field for field in self.inner_fields}
        self._hiding = {name for column in self.inner for name in (column.name, *column.path[:1])}

    @property
    def fields(self) -> tuple[Field, ...]:
        """The fields of the rows themselves."""
        if self._fields is None:
            self._fields = tuple((self._shared | self._changed).values())
        return self._fields

    @property
    def columns(self) -> tuple[Column, ...]:
        """The columns of the rows themselves."""
        if self._columns is None:
            self._columns = tuple([field.column for field in self.fields])
        return self._columns

    def field(self, name: str) -> Field:
        """Returns the field of a column; raises a KeyError if there is none."""
        return self._inner.get(name) or self._changed.get(name) or self._shared[name]

    def logical_type(self, name: str) -> LogicalType:
        """Returns the logical type of a column; the plain one if there is no such column."""
        return self.field(name).logical if name in self else PLAIN

    def renamed_inner_fields(self, new_names: Mapping[str, str]) -> list[Field]:
        """Returns the fields inside some columns, given the new names of these by their old ones."""
        fields = []
        for field in self.inner_fields:
            column = field.column
            if column.path[0] in new_names:
                path = (new_names[column.path[0]], *column.path[1:])
                fields.append(field._replace(column=Column(".".join(path), column.type, column.guessed, path=path)))
        return fields

    def with_fields(self, fields: Sequence[Field]) -> Schema:
        """Returns the schema with more columns, or with others in their places. What was inside those is gone."""
        changed = self._changed | {field.name: field for field in fields}
        if len(changed) > CHANGES_MAX or any(field.name in self._hiding for field in fields):
            names = {field.name for field in fields}
            inner = [field for field in self.inner_fields if names.isdisjoint((field.name, *field.column.path[:1]))]
            return Schema((self._shared | changed).values(), inner)
        schema = Schema(())
        vars(schema).update(vars(self), _fields=None, _columns=None, _changed=changed)
        return schema

    def __getitem__(self, name: str) -> Column:
        return self.field(name).column

    def __contains__(self, name: object) -> bool:
        return name in self._shared or name in self._changed or name in self._inner

    def __iter__(self) -> Iterator[str]:
        return iter(self._shared | self._changed | self._inner)

    def __len__(self) -> int:
        return len(self._shared | self._changed | self._inner)


NO_COLUMNS = Schema(())
"""Stands in for the schema of rows whose columns are not known."""


def unused_name(name: str, names: Container[str]) -> str:
    """Returns a name for one more column."""
    while name in names:
        name += "_"
    return name
