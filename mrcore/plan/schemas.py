"""The columns of the rows of a node, by name."""

from __future__ import annotations

from collections.abc import Mapping

from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

CHANGES_MAX = 64  # columns by which a schema may differ from the table that it shares with those before it


class Schema(Mapping[str, Column]):
    """Columns of rows, and those inside their values. It never changes.

    A chain of steps that add one column each has as many schemas as columns. They share what they have in common.
    """

    def __init__(self, columns: Iterable[Column], inner: Iterable[Column] = ()) -> None:
        self._columns: tuple[Column, ...] | None = tuple(columns)
        self._shared, self._changed = {one.name: one for one in self._columns}, dict[str, Column]()
        self.inner = tuple(inner)
        self._inner = {one.name: one for one in self.inner}
        self._hiding = {name for one in self.inner for name in (one.name, *one.path[:1])}

    @property
    def columns(self) -> tuple[Column, ...]:
        """The columns of the rows themselves."""
        if self._columns is None:
            self._columns = tuple((self._shared | self._changed).values())
        return self._columns

    def with_columns(self, made: Sequence[Column]) -> Schema:
        """Returns the schema with more columns, or with others in their places. What was inside those is gone."""
        changed = self._changed | {one.name: one for one in made}
        if len(changed) > CHANGES_MAX or any(one.name in self._hiding for one in made):
            names = {one.name for one in made}
            inner = [one for one in self.inner if names.isdisjoint((one.name, *one.path[:1]))]
            return Schema((self._shared | changed).values(), inner)
        new = Schema(())
        vars(new).update(vars(self), _columns=None, _changed=changed)
        return new

    def __getitem__(self, name: str) -> Column:
        return self._inner.get(name) or self._changed.get(name) or self._shared[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._shared | self._changed | self._inner)

    def __len__(self) -> int:
        return len(self._shared | self._changed | self._inner)
