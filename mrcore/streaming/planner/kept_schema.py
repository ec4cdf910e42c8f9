"""The schema that a stream has inferred from its files. Its state keeps it, so later starts do not depend on them."""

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
    """Dialect and columns of followed files, as :class:`mrcore.plan.nodes.Table` has them.

    Attributes:
        arguments: of the reader that has found them, as text. Empty: an earlier release began the stream, and only the
            columns that its program reads are known.
        rules: by which messages become rows. None: they are files, or have the rules of mrcore 0.11.0.
    """

    form: RowForm
    columns: tuple[Column, ...]
    inner: tuple[Column, ...] = ()
    arguments: str = ""
    rules: MessageRules | None = None


def schema_of(ends: Sequence[Node], paths: tuple[str | bytes, ...]) -> KeptSchema | None:
    """Returns the schema with which some ends follow these paths; None if they have no files of rows there."""
    for table in [node for end in ends for node in walk(end) if isinstance(node, FollowedTable)]:
        if table.paths == paths and table.listener is None and messages_of(table.paths) is messages_of(paths):
            return KeptSchema(table.form, table.columns, table.inner, table.arguments)
    return None


def with_kept_schema(table: Table, kept: KeptSchema, stated: Mapping[str, str], arguments: str) -> Table:
    """Returns a table with the kept columns, followed by those that only its files have.

    Args:
        stated: types that the user gives, which count before the kept ones.
        arguments: as of :class:`KeptSchema`.
    """
    table = _with_kept_header(table, kept)
    if isinstance(form := table.form, Csv) and isinstance(old := kept.form, Csv):
        shared_count = len(set(form.header).intersection(old.header))
        # After rotation, the log begins with a row, which was taken for its header.
        is_row = len(form.header) == len(old.header) > 0 and not shared_count
        # The release that began the stream took a title for the header. Made-up names such as c3 may be in both.
        is_below_title = form.title_lines > old.title_lines and 2 * shared_count <= len(old.header)
        if form.names is not None:  # the files have no other columns
            kept = replace(kept, columns=tuple([one for one in kept.columns if one.name in form.names or one.in_path]))
        elif is_row or is_below_title:
            columns = tuple([one for one in table.columns if one.in_path])
            table = replace(table, form=replace(form, header=old.header), columns=columns)
    if not kept.arguments:  # the order of all columns is not known; as_begun() gives them their types
        return replace(table, columns=_joined(table.columns, kept.columns), inner=_joined(table.inner, kept.inner))
    if arguments == kept.arguments:
        columns = _joined(kept.columns, table.columns)
        inner = _joined(kept.inner, table.inner)
        return replace(table, form=kept.form, columns=columns, inner=inner)
    given = {column.name: column for column in (*table.columns, *table.inner) if column.name in stated}
    columns = _joined(tuple([given.get(one.name, one) for one in kept.columns]), table.columns)
    inner = _joined(tuple([given.get(one.name, one) for one in kept.inner]), table.inner)
    return replace(table, form=with_kept_dialect(table.form, kept.form), columns=columns, inner=inner)


def _with_kept_header(table: Table, kept: KeptSchema) -> Table:
    """Returns a table whose files have a header if they had one when the stream began, whatever is detected now."""
    form = table.form
    old = kept.form
    if not isinstance(form, Csv) or not isinstance(old, Csv):
        return table
    folders = tuple([column for column in table.columns if column.in_path])
    if "names" in old.detected and form.names is None:
        form = replace(form, names=old.names, header=old.header, detected=(*form.detected, "names"))
        return replace(table, form=form, columns=folders)
    if "names" not in form.detected or old.names is not None:
        return table
    # Either a release that took every first line for a header began the stream, or a rotated log begins with a row.
    names = dict(zip(form.names or (), form.header, strict=True))
    is_header = all(column.in_path or column.name in form.header for column in kept.columns)
    renamed = [column if column.in_path else replace(column, name=names[column.name]) for column in table.columns]
    detected = tuple([field for field in form.detected if field != "names"])
    form = replace(form, names=None, header=old.header, detected=detected)
    return replace(table, form=form, columns=tuple(renamed) if is_header else folders)


def with_kept_dialect(form: RowForm, kept: RowForm) -> RowForm:
    """Returns a form with what was detected when the stream began, unless the user states something else."""
    if not isinstance(form, Csv) or not isinstance(kept, Csv):
        return form
    names = [name for name in kept.detected if name in form.detected or getattr(form, name) == getattr(Csv(), name)]
    values = {name: getattr(kept, name) for name in names}
    return replace(form, **values, detected=tuple(dict.fromkeys([*form.detected, *names])))


def _joined(first: tuple[Column, ...], second: tuple[Column, ...]) -> tuple[Column, ...]:
    known = {column.name for column in first}
    return (*first, *[column for column in second if column.name not in known])
