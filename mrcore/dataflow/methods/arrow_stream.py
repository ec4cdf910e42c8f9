"""Exports the rows of a dataset to other libraries through the Arrow PyCapsule interface.

Consumers such as DuckDB open several Arrow streams, and read only the schema from most of them. The job therefore runs
only when the first batch is requested. It writes Arrow files, which the stream then reads one batch at a time.
"""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.executors import options_of
from mrcore.dataflow.starting import run_now
from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import output_schema
from mrcore.plan.json_keys import without_extra_keys
from mrcore.plan.physical.lower import job_graph
from mrcore.plan.properties import columns_of
from mrcore.plan.text_rows import as_rows
from mrcore.plan.typed_outputs import with_numbers
from mrcore.runtime.sinks.table import BatchSink, table_end

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.nodes import Write


def reader_of(dataset: Dataset[Any]) -> Any:
    """Returns a ``pyarrow.RecordBatchReader`` of the rows.

    If the column types can only be inferred from the values, the job runs now, and its rows are held in memory.

    Raises:
        UsageError: pyarrow is missing, or the dataset is a stream.
    """
    arrow = import_pyarrow("An Arrow stream")
    rows = as_rows(dataset.plan)
    if not rows.is_bounded:
        raise UsageError("a dataset that follows files is unbounded: remove follow=True to read the current contents")
    columns = columns_of(rows)
    if columns is None:
        return dataset.to_arrow().to_reader()
    rows, columns = with_numbers(without_extra_keys(rows, columns), columns, is_delivered=True)
    end = table_end(rows, columns, plain_types=False)
    if end is None:
        return dataset.to_arrow().to_reader()
    return arrow.RecordBatchReader.from_batches(output_schema(end.columns), _batches(end))


def _batches(end: Write) -> Iterator[Any]:
    """Runs the job on the first iteration, and yields its output as Arrow record batches."""
    sink = BatchSink(end.columns)
    options = options_of(None, None)
    run_now((job_graph(end, options), options, [sink]))
    yield from sink.batches()
