"""The schema of a node: its columns, each with its logical type and its lineage.

A :class:`~mrcore.formats.row_form.Column` holds the information that a task needs, chiefly the physical type. The
planner tracks two more properties:

* The **logical type** gives the meaning of the values: that an int counts days, that a timestamp has a time zone,
  or that text holds numbers or times.
* The **lineage** records where the values were read. It lets the planner inspect the input when a step needs more than
  types, such as the fields of an object, and it gives output columns the exact types of their input.

:mod:`mrcore.plan.schema_inference` derives both from a node's inputs, so nothing has to walk back through a plan.
Neither is part of a node's digest, a pickled plan or a task spec.

They are kept out of ``Column`` because columns are stored: in task specs, column files, stream states and pickled
plans. The lineage of a union refers to the lineages of its branches, since copying their origins would take quadratic
time when unions are built in a loop.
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
    from mrcore.plan.text_types import TextType

CHANGES_MAX = 64  # a derived schema shares its parent's dict of fields until more than this many columns differ
DAYS = "days"
SECONDS = "seconds"
TIMEDELTA = "timedelta"
ELEMENTS = None  # in the path of an origin: the elements of a list


class LogicalType(NamedTuple):
    """The meaning of a column's values, or of the elements of its lists.

    Attributes:
        unit: the unit of a duration. :data:`DAYS` and :data:`SECONDS` are numbers that result from subtracting dates or
            timestamps. A :data:`TIMEDELTA` is a Python object in a ``json`` column, as read from Parquet and Arrow.
        is_rescaled: the program has converted the unit itself, as in ``days * 24``, so it is not converted again.
        zone: the time zone of a timestamp. The values are still stored in UTC.
        is_zone_ignored: the zone comes from a file's metadata. Expressions use UTC instead, and print a note.
        scale: the product of the constants that days were multiplied by, or seconds divided by; 0 for powers.
        is_mixed: days and seconds were combined in a third unit, as in ``days * 24 + seconds / 3600``. Only notes use
            it.
        text: for text that may hold numbers or times; see :mod:`mrcore.plan.text_types`.
    """

    unit: str = ""
    is_rescaled: bool = False
    zone: str = ""
    is_zone_ignored: bool = False
    scale: float = 1.0
    is_mixed: bool = False
    text: TextType | None = None

    def with_text(self, text: TextType | None) -> LogicalType:
        """Returns this type with the given type of its text."""
        return self if text is self.text else self._replace(text=text)

    @property
    def is_plain(self) -> bool:
        """Whether the values have no unit and no time zone."""
        return self[:-1] == PLAIN[:-1]


PLAIN = LogicalType()


class Origin(NamedTuple):
    """A source column from which values are derived.

    Attributes:
        source: the table or in-memory objects that contain the column; None if a step computed it.
        position: the index of the column, for objects that are tuples.
        path: the path to the nested values that were extracted, as object keys and :data:`ELEMENTS`.
        list_depth: how many times the extracted values were then collected into lists.
    """

    column: Column
    source: Table | Items | None = None
    position: int = 0
    path: tuple[str | None, ...] = ()
    list_depth: int = 0

    @property
    def stored_kinds(self) -> list[str]:
        """The kinds that the column's ``stored_types`` record for the values at ``path``."""
        return [stored.kind for stored in self.column.stored_types if stored.path == self.path]


class Lineage(msgspec.Struct, frozen=True, eq=False):
    """The origins of a column, of which a union or outer join has several. Compared by identity.

    Attributes:
        first: the first origin.
        merged: the lineages that were combined, if there are several origins. Listing the origins at every step would
            take quadratic time for a chain of unions.
        is_computed: a step has computed some of the values, so output files use the column's plain type.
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
        """Returns a copy of this lineage that is marked as computed."""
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
        """Returns this lineage with ``change`` applied to each origin."""
        lineages = tuple([Lineage(change(origin)) for origin in self.origins])
        return Lineage(lineages[0].first, lineages, self.is_computed)


def computed_lineage(kind: str) -> Lineage:
    """Returns the lineage of computed values of type ``kind``, which have no source column."""
    return Lineage(Origin(Column("", kind)), is_computed=True)


class Field(NamedTuple):
    """A column with its logical type and lineage."""

    column: Column
    logical: LogicalType
    lineage: Lineage

    @property
    def name(self) -> str:
        """The name of the column."""
        return self.column.name


def computed_field(column: Column, logical: LogicalType = PLAIN) -> Field:
    """Returns the field of a column that a step computes."""
    return Field(column, logical, computed_lineage(column.type))


class Schema(Mapping[str, Column]):
    """An immutable mapping from names to the columns of rows and their nested fields.

    A chain of steps that each add one column has as many schemas as columns. These schemas share one dict of fields,
    and each stores only its changes.

    Attributes:
        inner_fields: the fields nested inside objects, such as ``user.name``.
        inner: the columns of ``inner_fields``.
    """

    def __init__(self, fields: Iterable[Field], inner_fields: Iterable[Field] = ()) -> None:
        self._fields: tuple[Field, ...] | None = tuple(fields)
        self._columns: tuple[Column, ...] | None = None
        self._shared = {field.name: field for field in self._fields}
        self._changed: dict[str, Field] = {}
        self.inner_fields = tuple(inner_fields)
        self.inner = tuple([field.column for field in self.inner_fields])
        self._inner = {field.name: field for field in self.inner_fields}
        # Adding or replacing a column with one of these names invalidates a nested field.
        self._hiding = {name for column in self.inner for name in (column.name, *column.path[:1])}

    @property
    def fields(self) -> tuple[Field, ...]:
        """The top-level fields."""
        if self._fields is None:
            self._fields = tuple((self._shared | self._changed).values())
        return self._fields

    @property
    def columns(self) -> tuple[Column, ...]:
        """The top-level columns."""
        if self._columns is None:
            self._columns = tuple([field.column for field in self.fields])
        return self._columns

    def field(self, name: str) -> Field:
        """Returns the field of a column; raises a KeyError if there is none."""
        return self._inner.get(name) or self._changed.get(name) or self._shared[name]

    def logical_type(self, name: str) -> LogicalType:
        """Returns the logical type of a column, or ``PLAIN`` if there is no such column."""
        return self.field(name).logical if name in self else PLAIN

    def renamed_inner_fields(self, new_names: Mapping[str, str]) -> list[Field]:
        """Returns the renamed nested fields of the columns in ``new_names``, which maps old names to new names."""
        fields = []
        for field in self.inner_fields:
            column = field.column
            if column.path[0] in new_names:
                path = (new_names[column.path[0]], *column.path[1:])
                fields.append(field._replace(column=Column(".".join(path), column.type, column.guessed, path=path)))
        return fields

    def with_fields(self, fields: Sequence[Field]) -> Schema:
        """Returns a schema with ``fields`` added or replaced. The nested fields of replaced columns are dropped."""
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
    """Returns ``name``, with underscores appended until it is not in ``names``."""
    while name in names:
        name += "_"
    return name
