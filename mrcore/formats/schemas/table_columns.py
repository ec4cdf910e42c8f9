"""Decides the columns of Parquet and Arrow files, which may have gained or lost some, or have widened a type."""

from __future__ import annotations

import os
from typing import Protocol, cast

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, shown
from mrcore.formats.arrow.arrow_library import NeedsArrow
from mrcore.formats.arrow.arrow_types import DECIMAL_DIGITS, WIDE_DIGITS, common_type, field_type, name_of, narrow_type
from mrcore.formats.parquet.parquet_footer import expect_footers
from mrcore.formats.parquet.parquet_schema import plain_name
from mrcore.formats.row_form import NUMBERS, WIDE_DECIMALS, WIDE_TYPES, Column, StoredType
from mrcore.formats.schemas import text_numbers_metadata
from mrcore.kernels.values.value import DECIMALS
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.formats.arrow.arrow_types import FieldType
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.parquet.pyarrow_reader import TableFile

    Path = tuple[str, ...]

INT_MAX = (1 << 63) - 1
WIDE_PLACES = 12
"""With so many places, 64 bits end at 9 million, which ordinary sums and bounds of a condition exceed."""


class Described(Protocol):
    """A :class:`mrcore.formats.parquet.pyarrow_reader.TableFile`, or just the
    :class:`mrcore.formats.parquet.parquet_footer.Footer` of one.
    """

    @property
    def fields(self) -> dict[Path, FieldType]:
        """The types of the columns, and of the fields of structs."""

    @property
    def metadata(self) -> Mapping[bytes, bytes]:
        """The keys and values that the writer has stored with the schema."""

    def is_null(self, path: Path) -> bool:
        """Whether a column has no value."""

    def has_only_markers(self, path: Path) -> bool:
        """Whether a column has no values but texts such as ``NA``."""

    def magnitudes(self, path: Path) -> Iterator[tuple[int, int]]:
        """Yields for parts of a column how many units its values have at most, and their number."""


class _Files(NamedTuple):
    """Files with one schema."""

    fields: dict[Path, FieldType]
    inputs: list[Input]


def find_table_columns(
    inputs: Sequence[Input], open_file: Callable[[int, bytes], Described], stated: Sequence[Column] = ()
) -> tuple[Column, ...]:
    """Returns the columns that any of the files has, and behind them the fields of structs, which have a ``path``.

    Args:
        open_file: takes a descriptor and the path of a file.
        stated: the columns of a schema. Then these are returned, as far as the files have them, with what those tell.

    Raises:
        InputError: a file cannot be read or has no column of the first, or a column has types that do not go together.
        UsageError: pyarrow is missing.
        NeedsArrow: ``open_file`` returns footers, and these do not tell enough.
    """
    look = _Look(open_file)
    schemas = dict[object, _Files]()
    alike = _Files({}, [])  # those with the schema of the last file
    with expect_footers(inputs):
        for source in inputs:
            if source.size is None:
                raise InputError(f"columnar input from a pipe: {shown(source.path)}: save it as a file first")
            fields = look.fields_of(source)
            if not fields or fields != alike.fields:
                alike = schemas.setdefault(tuple(fields.items()), _Files(fields, []))
            alike.inputs.append(source)
    groups = [files for files in schemas.values() if files.fields]
    paths = dict.fromkeys(path for files in groups for path in files.fields)
    if stated:
        kinds = {column.name: column.type for column in stated}
        named = {".".join(path): path for path in sorted(paths, key=len, reverse=True)}
        kinds = {path[0]: "json" for name, path in named.items() if name in kinds} | kinds
        columns = [look.stated(named[name], kind, groups) for name, kind in kinds.items() if name in named]
        return tuple([look.with_stored_types(column, groups) for column in columns])
    for files in groups[1:]:
        if files.fields.keys().isdisjoint(groups[0].fields):
            names = f"{shown(files.inputs[0].path)} and {shown(groups[0].inputs[0].path)}"
            raise InputError(f"files have different columns: {names} have none in common: read them separately")
    columns = [look.column(path, [one for one in groups if path in one.fields], len(schemas)) for path in paths]
    columns = text_numbers_metadata.with_text_numbers(columns, list(look.text_numbers))
    columns = [_as_guessed(look.with_stored_types(column, groups)) for column in columns]
    whole = {column.name: column for column in columns if not column.path}  # a name with a point comes before a path
    return (*whole.values(), *[column for column in columns if column.name not in whole])


def _as_guessed(column: Column) -> Column:
    """Lets text stand for times or truth values as it does in CSV, so that a converted file gives the same answers."""
    return replace(column, guessed=True) if column.type == "string" and not column.path else column


def columns_and_inner(
    stated: Sequence[Column], found: Sequence[Column]
) -> tuple[tuple[Column, ...], tuple[Column, ...]]:
    """Returns the columns of rows, and the fields of their structs.

    Args:
        stated: the columns of a schema, if there is one. A struct with a field in it is a column, as in JSON.
        found: by :func:`find_table_columns`; none if the files were not looked at.
    """
    known = {column.name: column for column in found}
    names = {one.name: one.type for one in stated}
    made = {} if stated else known
    for column in stated:
        is_inner = len(column.path) > 1 and names.get(column.path[0]) == "json"
        column = known.get(column.name) or replace(column, path=column.path if is_inner else ())
        if column.path and column.path[0] in known:
            made.setdefault(column.path[0], known[column.path[0]])
        made[column.name] = column
    return tuple([one for one in made.values() if not one.path]), tuple([one for one in made.values() if one.path])


def as_growing(column: Column) -> Column:
    """Returns a column of a stream. Files that are still to come may lack it, or have its first values."""
    if column.is_empty:
        column = replace(column, type="string", unseen=True, arrow="", is_empty=False)
    return replace(column, optional=True)


class _Look:
    """Decides single columns. Where their types do not tell enough, it looks into the files.

    Attributes:
        text_numbers: the different values that the files so far have for ``text_numbers_metadata.KEY``.
    """

    def __init__(self, open_file: Callable[[int, bytes], Described]) -> None:
        self._open_file = open_file
        self.text_numbers: dict[bytes, None] = {}

    def fields_of(self, source: Input) -> dict[Path, FieldType]:
        """Returns the types of a file's columns, with few calls, because there may be very many files."""
        if not source.copy:
            try:
                fd = os.open(source.path, os.O_RDONLY | os.O_CLOEXEC)
                try:
                    return self._read_fields(fd, source.path)
                finally:
                    os.close(fd)
            except (OSError, InputError):  # the usual way says what is wrong, such as that the file has changed
                pass
        with open_input(source.path, source.state) as fd:
            return self._read_fields(fd, source.path)

    def _read_fields(self, fd: int, path: bytes) -> dict[Path, FieldType]:
        file = self._open_file(fd, path)
        self.text_numbers[file.metadata.get(text_numbers_metadata.KEY, b"")] = None
        return file.fields

    def _opened(self, files: _Files) -> Iterator[Described]:
        for source in files.inputs:
            with open_input(source.path, source.state) as fd:
                yield self._open_file(fd, source.path)

    def column(self, path: Path, groups: list[_Files], schemas: int) -> Column:
        """Returns a column, given the files that have it, and how many schemas there are."""
        name = ".".join(path)
        is_inner = len(path) > 1
        optional = len(groups) < schemas or is_inner
        if len(groups) == 1 and _is_decided(field := groups[0].fields[path]):  # usual, and asked for each column
            return Column(
                name, field.kind, path=path if is_inner else (), arrow=_name_of(field, field.kind), optional=optional
            )
        groups = [files for files in groups if not files.fields[path].is_null]
        if not groups:
            return Column(name, "int", path=path if is_inner else (), arrow="null", optional=optional, is_empty=True)
        if len({files.fields[path].kind for files in groups}) > 1:
            filled = [files for files in groups if not all(file.is_null(path) for file in self._opened(files))]
            groups = filled or groups[:1]
            groups = self._without_markers(path, groups)
        kinds = {files.fields[path].kind: files.inputs[0] for files in reversed(groups)}
        kind = _common(list(kinds)) or ("json" if is_inner else "")
        if not kind:
            (now, here), *_, (then, there) = kinds.items()
            what = f"{name!r} is {now} in {shown(here.path)} and {then} in {shown(there.path)}"
            remedy = "read them separately, or list the columns you need, and their types, with --schema or schema="
            raise InputError(f"files have different columns: {what}: {remedy}")
        kind = self._widened(kind, path, groups)
        fields = [files.fields[path] for files in groups]
        arrow = _name_of(_common_field(fields), kind)
        is_unified = kind == "json" and _layouts_differ(fields)
        return Column(name, kind, path=path if is_inner else (), arrow=arrow, optional=optional, is_unified=is_unified)

    def _without_markers(self, path: Path, groups: list[_Files]) -> list[_Files]:
        """Leaves out files with only markers if the others have numbers, as CSV files do that were converted apart."""
        numeric = [files for files in groups if files.fields[path].kind in NUMBERS]
        others = [files for files in groups if files.fields[path].kind not in NUMBERS]
        if numeric and all(file.has_only_markers(path) for files in others for file in self._opened(files)):
            return numeric
        return groups

    def stated(self, path: Path, kind: str, groups: list[_Files]) -> Column:
        """Returns a column whose type the user states. In output it keeps that of the files, if it is such a one."""
        found = [files.fields[path] for files in groups if path in files.fields]
        is_inner = len(path) > 1
        common = _common_field(found)
        is_kept = common is not None and common.kind == narrow_type(kind) and not common.is_null
        optional = len(found) < len(groups) or is_inner
        arrow = _name_of(common, kind) if is_kept else ""
        is_unified = kind == "json" and _layouts_differ(found)
        name = ".".join(path)
        return Column(name, kind, path=path if is_inner else (), arrow=arrow, optional=optional, is_unified=is_unified)

    def with_stored_types(self, column: Column, groups: list[_Files]) -> Column:
        """Returns a column that says where it has ordered categories, and nested values that exceed 64 bits."""
        path = column.path or (column.name,)
        stored: list[StoredType] = []
        for files in groups:
            field = files.fields.get(path)
            if field is not None and field.is_ordered:
                stored.append(StoredType((), "ordered"))
            elif field is not None and getattr(field.arrow, "num_fields", 0) > 0:
                stored += self._types_inside(path, files)
        return replace(column, stored_types=tuple(dict.fromkeys(stored))) if stored else column

    def _types_inside(self, path: Path, files: _Files) -> Iterator[StoredType]:
        from mrcore.formats.arrow.arrow_leaves import value_types

        for inside, arrow_type in value_types(files.fields[path].arrow):
            leaf = field_type(arrow_type)
            if leaf.is_ordered or leaf.kind in WIDE_TYPES:
                yield StoredType(inside, "ordered" if leaf.is_ordered else leaf.kind)
            elif leaf.is_uint64 or (leaf.kind in DECIMALS and leaf.precision >= DECIMAL_DIGITS):
                opened = cast("Iterator[TableFile]", self._opened(files))  # footers describe no nested columns
                if any(units > INT_MAX for file in opened for units, _ in file.magnitudes(path, inside)):
                    decimals = WIDE_DECIMALS[leaf.scale] if leaf.precision <= WIDE_DIGITS else "json"
                    yield StoredType(inside, "uint64" if leaf.is_uint64 else decimals)

    def _widened(self, kind: str, path: Path, groups: list[_Files]) -> str:
        """Returns the type of a column of ints or decimals: a wide one if 64 bits may not do for it."""
        digits = max([files.fields[path].precision for files in groups])
        if kind == "int":
            groups = [files for files in groups if files.fields[path].is_uint64]
        elif kind not in DECIMALS or digits < DECIMAL_DIGITS:
            return kind
        places = 0 if kind == "int" else DECIMALS.index(kind)
        if places >= WIDE_PLACES and DECIMAL_DIGITS < digits <= WIDE_DIGITS:
            return WIDE_DECIMALS[places]
        largest = 0
        total = 0
        for files in groups:
            scale = files.fields[path].scale
            for file in self._opened(files):
                for magnitude, rows in file.magnitudes(path):
                    units = magnitude * 10 ** (places - scale)
                    largest = max(largest, units)
                    total = total + units * rows
        is_summed = places and digits > DECIMAL_DIGITS  # numbers without places are mostly ids
        if (total if is_summed else largest) <= INT_MAX:
            return kind
        return "uint64" if kind == "int" else WIDE_DECIMALS[places] if largest < 10**WIDE_DIGITS else "json"


def _is_decided(field: FieldType) -> bool:
    """Whether a column has a type of its files whatever their values are."""
    return not (field.is_null or field.is_uint64) and field.precision < DECIMAL_DIGITS


def _common_field(found: list[FieldType]) -> FieldType | None:
    """Returns a type that has the values of all of these; None if there is none, or it is the plain one."""
    different = list(dict.fromkeys([one for one in found if not one.is_null] or found))
    if len(different) == 1:
        return different[0]
    if isinstance(different[0].arrow, str):
        raise NeedsArrow
    common = common_type([one.arrow for one in different])
    return None if common is None else field_type(common)


def _layouts_differ(fields: list[FieldType]) -> bool:
    """Whether the values of some types differ in more than how Arrow holds them."""
    arrow_types = dict.fromkeys([field.arrow for field in fields if not field.is_null])
    if len(arrow_types) < 2:
        return False
    from mrcore.formats.arrow.arrow_cells import layout_of

    return len(set(map(layout_of, arrow_types))) > 1


def _name_of(found: FieldType | None, kind: str) -> str:
    """Returns what ``Column.arrow`` has for a type."""
    if found is None:
        return ""
    if isinstance(found.arrow, str):
        return "" if found.arrow == plain_name(kind) else found.arrow
    return name_of(found.arrow, kind)


def _common(kinds: list[str]) -> str:
    """Returns the type that all of these can be read as; empty if there is none."""
    if len(kinds) == 1:
        return kinds[0]
    if all(kind in ("date", "timestamp") for kind in kinds):
        return "timestamp"
    order = ("int", *DECIMALS, *WIDE_DECIMALS, "float")
    return max(kinds, key=order.index) if all(kind in order for kind in kinds) else ""
