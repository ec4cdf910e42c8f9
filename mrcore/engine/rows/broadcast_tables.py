"""Gives a task the tables of its broadcast hash joins: it maps their files, or builds small ones from column files."""

from __future__ import annotations

from typing import cast

import msgspec

from mrcore.errors import BudgetError
from mrcore.formats.row_form import TableFile
from mrcore.kernels.join.lookup import FILTER, build_table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.row_spec import Lookup
    from mrcore.engine.spec import RowSource
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.kernels.values.columns import Columns

TABLES_SHARE = 2  # all tables together may take half of a task's memory
COLUMN_FILTER_BYTES = 1 << 20  # which stay in the cache


def open_tables(joins: Sequence[Lookup], sides: Sequence[RowSource], memory: int, env: TaskEnv) -> list[LookupTable]:
    """Returns the tables of some joins, by the numbers of their sides.

    Raises:
        BudgetError: they do not fit into their share of ``memory``.
    """
    left = memory // TABLES_SHARE
    found = dict[int, "LookupTable"]()
    for join in joins:
        side = sides[join.side]
        if join.how == "cross":
            from mrcore.engine.rows.cross_sides import CrossSide

            found[join.side] = cast("LookupTable", CrossSide(side, join, left, env))  # only its own step looks at it
            continue
        table = _mapped(side, join, env) if isinstance(side.form, TableFile) else table_of(side, join, left, env)
        if table is None or table.memory_bytes > memory:
            raise too_large(left)
        found[join.side] = table
        left = max(0, left - table.memory_bytes)
    for join in joins:
        side = sides[join.side]
        if len(join.on) > 1 and join.how in ("inner", "semi", FILTER) and not isinstance(side.form, TableFile):
            left -= _add_column_filters(found[join.side], side, join, left, env)
    return [found[side] for side in sorted(found)]


def _add_column_filters(table: LookupTable, side: RowSource, join: Lookup, memory: int, env: TaskEnv) -> int:
    """Gives the table of a composite key a filter for each column of ints or dates; returns the bytes that they take.

    A scan tests these before it decodes other columns, which is much faster than to encode and hash each key.
    """
    bytes_before = table.memory_bytes
    for position, pair in enumerate(join.on):
        has_room = table.memory_bytes - bytes_before + 2 * COLUMN_FILTER_BYTES <= memory
        if has_room and table.key_types[position] in ("int", "date"):
            single = msgspec.structs.replace(join, on=(pair,), how=FILTER, taken=())
            keys = table_of(side, single, COLUMN_FILTER_BYTES, env)
            if keys is not None and keys.key_filter is not None:
                table.column_filters[position] = keys.key_filter
                table.memory_bytes += keys.memory_bytes
    return table.memory_bytes - bytes_before


def table_of(side: RowSource, join: Lookup, memory: int, env: TaskEnv) -> LookupTable | None:
    """Builds the table of a join from column files; None if it needs more than ``memory``."""
    from mrcore.engine.scan.column_rows import ColumnReader

    known = {column.name: column for column in join.columns}
    keys, values = [[name for _, name in pairs] for pairs in (join.on, join.taken)]
    names = [*dict.fromkeys([*keys, *values])]

    def read(with_values: bool) -> Iterator[Columns]:
        columns = tuple([known[name] for name in (names if with_values else dict.fromkeys(keys))])
        reader = ColumnReader(msgspec.structs.replace(side, columns=columns), lambda count: env.progress(0))
        for span in side.spans:
            yield from reader.batches(msgspec.structs.replace(span, path=env.file(span.path)))

    types = [known[name].type for name in names]
    return build_table(read, types, [*map(names.index, keys)], [*map(names.index, values)], join.how, memory)


def too_large(memory: int) -> BudgetError:
    """Returns the error for a table that had so many bytes."""
    return BudgetError(f"the build side of a join needs more than {memory:,} bytes: raise --memory, or lower -j")


def _mapped(side: RowSource, join: Lookup, env: TaskEnv) -> LookupTable:
    from mrcore.storage.intermediate.table_file import map_table

    assert isinstance(side.form, TableFile)
    types = {column.name: column.type for column in join.columns}
    keys, values = [[types[name] for _, name in pairs] for pairs in (join.on, join.taken)]
    return map_table(env.file(side.spans[0].path), keys, values, side.form.sharers)
