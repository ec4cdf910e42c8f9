"""Operators that convert rows at the end of a stage, or that handle extra JSON keys outside the schema.

The kernels handle only columns. The native step of an extra-key operator therefore covers only rows without extra keys,
and a task passes batches that have any to the Python step.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import Lit
from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import Select, selection_of
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping


class ColumnValues(Operator, msgspec.Struct, frozen=True, array_like=True, tag="column values"):
    """Gives the values of one column, without nulls."""

    name: str

    @property
    def method(self) -> str:
        return "field"

    @property
    def columns_read(self) -> tuple[str, ...]:
        return (self.name,)

    @property
    def keeps_columns(self) -> bool:
        return False

    def describe(self) -> str:
        return f"field({self.name!r})"


class DropOtherKeys(Operator, msgspec.Struct, frozen=True, array_like=True, tag="drop other keys"):
    """Keeps only the known columns. The task reports the first key that it drops."""

    columns: tuple[Column, ...]

    @property
    def method(self) -> str:
        return "select"

    def describe(self) -> str:
        return f"select({', '.join(column.name for column in self.columns)})"

    def native_step(self, columns: Mapping[str, Column]) -> Select:
        return selection_of(self.columns)


class PackOtherKeys(Operator, msgspec.Struct, frozen=True, array_like=True, tag="pack other keys"):
    """Stores a row's extra keys as JSON text in the last of ``columns``, which is null if there are none.

    Attributes:
        is_reversible: whether the text preserves nulls and key order, for :class:`RestoreOtherKeys`. Otherwise it is
            canonical, so that equal rows have equal text.
        keeps: the row keeps the keys as well.
    """

    columns: tuple[Column, ...]
    is_reversible: bool
    keeps: bool = False

    def describe(self) -> str:
        return "other keys as text"

    def native_step(self, columns: Mapping[str, Column]) -> Select:
        *schema_columns, packed_column = self.columns
        return Select((*selection_of(schema_columns).columns, (packed_column.name, Lit(None, "string"))))


class RestoreOtherKeys(Operator, msgspec.Struct, frozen=True, array_like=True, tag="restore other keys"):
    """Undoes a reversible :class:`PackOtherKeys`. ``columns`` is the schema without the packed column."""

    columns: tuple[Column, ...]

    def describe(self) -> str:
        return "other keys of text"

    def native_step(self, columns: Mapping[str, Column]) -> Select:
        return selection_of(self.columns)


class SelectWithOtherKeys(Operator, msgspec.Struct, frozen=True, array_like=True, tag="select with other keys"):
    """A projection that also outputs the keys that are not among the names ``known``."""

    select: Select
    known: tuple[str, ...]

    @property
    def method(self) -> str:
        return self.select.method

    def describe(self) -> str:
        return self.select.describe()

    def native_step(self, columns: Mapping[str, Column]) -> Select | None:
        return self.select.native_step(columns)


class MatchOtherKeys(Operator, msgspec.Struct, frozen=True, array_like=True, tag="match other keys"):
    """Drops the extra keys that match a regular expression in ``ignored``, and rejects those that match ``refused``."""

    columns: tuple[Column, ...]
    ignored: tuple[str, ...]
    refused: tuple[str, ...]

    def native_step(self, columns: Mapping[str, Column]) -> Select:
        return Select((), keeps=True)


ON_OTHER_KEYS = (DropOtherKeys, PackOtherKeys, RestoreOtherKeys, MatchOtherKeys)
KEEP_OTHER_KEYS = (SelectWithOtherKeys, PackOtherKeys, RestoreOtherKeys)


class DivideIntoFolders(Operator, msgspec.Struct, frozen=True, array_like=True, tag="folders"):
    """Takes the Hive partition columns out of rows that are sorted by them, and ends a file where they change."""

    by: tuple[str, ...]

    def native_step(self, columns: Mapping[str, Column]) -> Select | None:
        if not all(name in columns for name in self.by):
            return None
        return selection_of([column for column in columns.values() if column.name not in self.by])


class EncodeRows(Operator, msgspec.Struct, frozen=True, array_like=True, tag="encode rows"):
    """Encodes rows as the bytes that a format's writer expects. It is the last operator of a stage that writes rows.

    The kernels write whole batches in its place, so it has no native step of its own.

    Attributes:
        columns: empty if they are unknown, as they may be for JSON.
    """

    format: str
    columns: tuple[Column, ...]
