"""Opens the hash tables of a task's broadcast joins: maps table files, or builds small tables from column files."""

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
COLUMN_FILTER_BYTES = 1 << 20  # the memory limit of the filter on one key column, small enough to stay in the CPU cache


def open_tables(joins: Sequence[Lookup], sides: Sequence[RowSource], memory: int, env: TaskEnv) -> list[LookupTable]:
    """Returns the table of each broadcast join, ordered by the index of its build side in ``sides``.

    Raises:
        BudgetError: the tables do not fit into their share of ``memory``.
    """
    memory_left = memory // TABLES_SHARE
    tables = dict[int, "LookupTable"]()
    for join in joins:
        side = sides[join.side]
        if join.how == "cross":
            from mrcore.engine.rows.cross_sides import CrossSide

            # The cast is safe because only the cross join step uses this entry.
            tables[join.side] = cast("LookupTable", CrossSide(side, join, memory_left, env))
            continue
        table = (
            _map_table_file(side, join, env)
            if isinstance(side.form, TableFile)
            else table_of(side, join, memory_left, env)
        )
        if table is None or table.memory_bytes > memory:
            raise build_side_too_large(memory_left)
        tables[join.side] = table
        memory_left = max(0, memory_left - table.memory_bytes)
    # Spend the remaining memory on per-column filters for composite keys.
    for join in joins:
        side = sides[join.side]
        if len(join.on) > 1 and join.how in ("inner", "semi", FILTER) and not isinstance(side.form, TableFile):
            memory_left -= _add_column_filters(tables[join.side], side, join, memory_left, env)
    return [tables[side] for side in sorted(tables)]


def _add_column_filters(table: LookupTable, side: RowSource, join: Lookup, memory: int, env: TaskEnv) -> int:
    """Adds a filter for each int or date column of a composite join key to ``table``. Returns the bytes added.

    A scan applies these filters before it decodes other columns, which is much faster than encoding and hashing every
    key.
    """
    bytes_before = table.memory_bytes
    for position, pair in enumerate(join.on):
        fits_memory = table.memory_bytes - bytes_before + 2 * COLUMN_FILTER_BYTES <= memory
        if fits_memory and table.key_types[position] in ("int", "date"):
            column_join = msgspec.structs.replace(join, on=(pair,), how=FILTER, taken=())
            column_table = table_of(side, column_join, COLUMN_FILTER_BYTES, env)
            if column_table is not None and column_table.key_filter is not None:
                table.column_filters[position] = column_table.key_filter
                table.memory_bytes += column_table.memory_bytes
    return table.memory_bytes - bytes_before


def table_of(side: RowSource, join: Lookup, memory: int, env: TaskEnv) -> LookupTable | None:
    """Builds a join's hash table from column files. Returns None if it needs more than ``memory`` bytes."""
    from mrcore.engine.scan.column_rows import ColumnReader

    columns_by_name = {column.name: column for column in join.columns}
    keys = [name for _, name in join.on]
    values = [name for _, name in join.taken]
    names = [*dict.fromkeys([*keys, *values])]

    def read(with_values: bool) -> Iterator[Columns]:
        columns = tuple([columns_by_name[name] for name in (names if with_values else dict.fromkeys(keys))])
        reader = ColumnReader(msgspec.structs.replace(side, columns=columns), lambda count: env.progress(0))
        for span in side.spans:
            yield from reader.batches(msgspec.structs.replace(span, path=env.file(span.path)))

    types = [columns_by_name[name].type for name in names]
    return build_table(read, types, [*map(names.index, keys)], [*map(names.index, values)], join.how, memory)


def build_side_too_large(memory: int) -> BudgetError:
    """Returns the error for a build side that does not fit into ``memory`` bytes."""
    return BudgetError(f"the build side of a join needs more than {memory:,} bytes: raise --memory, or lower -j")


def _map_table_file(side: RowSource, join: Lookup, env: TaskEnv) -> LookupTable:
    """Returns a join's hash table by memory-mapping its table file."""
    from mrcore.storage.intermediate.table_file import map_table

    assert isinstance(side.form, TableFile)
    types = {column.name: column.type for column in join.columns}
    key_types = [types[name] for _, name in join.on]
    value_types = [types[name] for _, name in join.taken]
    return map_table(env.file(side.spans[0].path), key_types, value_types, side.form.sharers)
