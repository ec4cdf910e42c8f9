"""The schema that a stream inferred from its files. It is stored, so that later starts do not depend on the files."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.message_rules import MessageRules
from mrcore.formats.row_form import Column, Csv, RowForm
from mrcore.plan.nodes import FollowedTable, walk

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.plan.nodes import Node, Table


class KeptSchema(msgspec.Struct, frozen=True):
    """The stored dialect and columns of followed files, as in :class:`mrcore.plan.nodes.Table`.

    Attributes:
        arguments: the text of the reader arguments with which the schema was inferred. Empty if an earlier release
            started the stream, in which case only the columns that its program reads are known.
        rules: the rules that convert messages to rows. None for files, and for the rules of mrcore 0.11.0.
    """

    form: RowForm
    columns: tuple[Column, ...]
    inner: tuple[Column, ...] = ()
    arguments: str = ""
    rules: MessageRules | None = None


def schema_of(ends: Sequence[Node], paths: tuple[str | bytes, ...]) -> KeptSchema | None:
    """Returns the schema with which the plans follow ``paths``, or None if they do not read them as rows."""
    for table in [node for end in ends for node in walk(end) if isinstance(node, FollowedTable)]:
        if table.paths == paths and table.listener is None and messages_of(table.paths) is messages_of(paths):
            return KeptSchema(table.form, table.columns, table.inner, table.arguments)
    return None


def with_kept_schema(table: Table, stored: KeptSchema, declared_types: Mapping[str, str], arguments: str) -> Table:
    """Returns the table with the stored columns, followed by any that only its current files have.

    Args:
        declared_types: the types that the user gave, which override the stored ones.
        arguments: as in :class:`KeptSchema`.
    """
    table = _with_kept_header(table, stored)
    if isinstance(form := table.form, Csv) and isinstance(old := stored.form, Csv):
        shared_count = len(set(form.header).intersection(old.header))
        # After rotation, the log starts with a data row, which was mistaken for its header.
        is_row = len(form.header) == len(old.header) > 0 and not shared_count
        # The release that started the stream mistook a title for the header. Generated names such as c3 may be in both.
        is_below_title = form.title_lines > old.title_lines and 2 * shared_count <= len(old.header)
        if form.names is not None:  # the files have no other columns
            stored = replace(
                stored,
                columns=tuple([column for column in stored.columns if column.name in form.names or column.in_path]),
            )
        elif is_row or is_below_title:
            columns = tuple([column for column in table.columns if column.in_path])
            table = replace(table, form=replace(form, header=old.header), columns=columns)
    if not stored.arguments:  # the order of all columns is not known; with_original_columns() gives them their types
        return replace(table, columns=_joined(table.columns, stored.columns), inner=_joined(table.inner, stored.inner))
    if arguments == stored.arguments:
        columns = _joined(stored.columns, table.columns)
        inner = _joined(stored.inner, table.inner)
        return replace(table, form=stored.form, columns=columns, inner=inner)
    declared_columns = {
        column.name: column for column in (*table.columns, *table.inner) if column.name in declared_types
    }
    columns = _joined(tuple([declared_columns.get(column.name, column) for column in stored.columns]), table.columns)
    inner = _joined(tuple([declared_columns.get(column.name, column) for column in stored.inner]), table.inner)
    return replace(table, form=with_kept_dialect(table.form, stored.form), columns=columns, inner=inner)


def _with_kept_header(table: Table, stored: KeptSchema) -> Table:
    """Returns the table with the first start's decision on whether the CSV files have a header."""
    form = table.form
    old = stored.form
    if not isinstance(form, Csv) or not isinstance(old, Csv):
        return table
    partition_columns = tuple([column for column in table.columns if column.in_path])
    if "names" in old.detected and form.names is None:
        form = replace(form, names=old.names, header=old.header, detected=(*form.detected, "names"))
        return replace(table, form=form, columns=partition_columns)
    if "names" not in form.detected or old.names is not None:
        return table
    # Either the stream was started by a release that always assumed a header, or a rotated log starts with a row.
    names = dict(zip(form.names or (), form.header, strict=True))
    is_header = all(column.in_path or column.name in form.header for column in stored.columns)
    renamed = [column if column.in_path else replace(column, name=names[column.name]) for column in table.columns]
    detected = tuple([field for field in form.detected if field != "names"])
    form = replace(form, names=None, header=old.header, detected=detected)
    return replace(table, form=form, columns=tuple(renamed) if is_header else partition_columns)


def with_kept_dialect(form: RowForm, stored: RowForm) -> RowForm:
    """Returns ``form`` with the CSV dialect detected at the first start, except where the user overrides it."""
    if not isinstance(form, Csv) or not isinstance(stored, Csv):
        return form
    names = [name for name in stored.detected if name in form.detected or getattr(form, name) == getattr(Csv(), name)]
    values = {name: getattr(stored, name) for name in names}
    return replace(form, **values, detected=tuple(dict.fromkeys([*form.detected, *names])))


def _joined(first: tuple[Column, ...], second: tuple[Column, ...]) -> tuple[Column, ...]:
    """Returns the columns of ``first``, followed by the columns of ``second`` that have other names."""
    first_names = {column.name for column in first}
    return (*first, *[column for column in second if column.name not in first_names])
