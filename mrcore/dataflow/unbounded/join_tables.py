"""Reads the table side of a stream's join with a batch job, and writes a hash table that workers memory-map."""

from __future__ import annotations

import contextlib
import os

from mrcore.dataflow.executors import Inline, options_of
from mrcore.dataflow.starting import run_now
from mrcore.engine.scan.column_rows import ColumnReader
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import BudgetError, MrcoreError
from mrcore.formats.registry import ARROW_MEMORY
from mrcore.formats.row_form import Columnar, ColumnFiles
from mrcore.kernels.join.lookup import build_table
from mrcore.plan import nodes
from mrcore.plan.physical.lower import job_graph
from mrcore.runtime.cache import CacheCell
from mrcore.storage.intermediate.table_file import write_table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.operators.row_spec import Lookup
    from mrcore.kernels.values.columns import Columns

JOB_MEMORY_MIN = 64 << 20


def write_join_table(rows: nodes.Node, join: Lookup, memory: int, path: bytes) -> int:
    """Computes ``rows``, writes them to ``path`` as the hash table of a join, and returns the number of rows.

    Raises:
        BudgetError: the hash table needs more than ``memory`` bytes.
        MrcoreError: the batch job fails, or its input changes while it runs.
    """
    job_memory = max(memory, JOB_MEMORY_MIN)
    try:
        stored = _cached(rows, job_memory).stored
    except BudgetError:
        if not any(isinstance(getattr(node, "form", None), Columnar) for node in nodes.walk(rows)):
            raise
        # Retry with the memory that a batch job reserves for pyarrow in its driver and in its task. A stream's budget
        # does not include pyarrow.
        stored = _cached(rows, job_memory + 2 * ARROW_MEMORY).stored
    if stored is None:
        raise MrcoreError("the table of a join has changed while it was read: start again when it is complete")
    columns_by_name = {column.name: column for column in join.columns}
    keys = [name for _, name in join.on]
    values = [name for _, name in join.taken]
    names = [*dict.fromkeys([*keys, *values])]

    def read(with_values: bool) -> Iterator[Columns]:
        columns = tuple([columns_by_name[name] for name in (names if with_values else dict.fromkeys(keys))])
        reader = ColumnReader(RowSource((), ColumnFiles(), columns))
        for part in stored.parts:
            yield from reader.batches(Span(part.path, 0, part.size, part.size, raw=True))

    types = [columns_by_name[name].type for name in names]
    table = build_table(read, types, [*map(names.index, keys)], [*map(names.index, values)], join.how, memory)
    if table is None:
        raise BudgetError(
            f"the table of a join needs more than {memory:,} bytes, its share of the stream's memory: raise memory=, "
            "or select fewer of its columns"
        )
    with contextlib.suppress(FileNotFoundError):  # remove a partial file left by a killed run
        os.unlink(path)
    write_table(path, table, lambda count: None, sync=True, disk=None)
    return sum([part.rows for part in stored.parts])


def _cached(rows: nodes.Node, memory: int) -> CacheCell:
    """Runs a job in this process that materializes ``rows`` on disk, and returns the cache that holds them."""
    cell = CacheCell()
    options = options_of(Inline(memory=memory))
    run_now((job_graph(nodes.Size(nodes.Cache(rows, cell)), options), options, [None]))
    return cell
