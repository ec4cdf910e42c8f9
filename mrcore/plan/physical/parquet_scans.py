"""Predicts from Parquet footers whether a source can be scanned natively, and how much memory the scan needs.

Tasks decide again for each row group, so a wrong prediction costs only time or memory.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.scan.nested_columns import nested_columns
from mrcore.engine.scan.parquet_columns import AS_BATCHES, leaves_of, why_unreadable
from mrcore.errors import InputError, suppress_unless_outage
from mrcore.formats.discovery.inputs import sampled, spread
from mrcore.formats.parquet.parquet_footer import expect_footers, open_footer
from mrcore.formats.parquet.parquet_schema import BYTE_ARRAY
from mrcore.formats.row_form import Parquet
from mrcore.plan.physical.scans import Rows, Text
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.parquet.parquet_footer import Footer
    from mrcore.formats.row_form import Column
    from mrcore.plan.physical.stages import Source

_SAMPLED_FILES = 1024
COLUMN_BYTES = 64 << 10  # memory per column for its cursor and its part of a batch, excluding pages
VALUE_BYTES = 8  # the minimum size of a decoded value
DICTIONARY_BYTES = 16  # for each entry of a decoded dictionary


class ParquetScan(NamedTuple):
    """How the Parquet files of a source are read.

    Attributes:
        by_pyarrow: the number of files that pyarrow must read.
        reason: why pyarrow must read the first of those files.
        bytes: the peak memory of the native scan, assuming that each column chunk is a single page.
        footer_bytes: the size of the largest footer, which a task holds in addition.
        rows: the total row count, estimated if there are many files; 0 if not counted.
        value_bytes: the approximate decoded size of the scanned columns, plus the footers.
    """

    by_pyarrow: int
    reason: str
    bytes: int
    footer_bytes: int = 0
    rows: int = 0
    value_bytes: int = 0
    has_nested: bool = False  # nested columns need pyarrow for their types, samples and errors


class _RowGroupSize(NamedTuple):
    """Size estimates for the largest row group of a file.

    Attributes:
        held: the bytes of memory needed to scan it.
        of_row: the decoded bytes per row.
    """

    held: int
    of_row: float
    has_nested: bool


def plan_scan(source: Source, inputs: Sequence[Input], *, is_pruned: bool) -> ParquetScan:
    """Returns the scan plan for Parquet inputs, based on a sample of their footers.

    Each footer with few row groups takes about 0.1 ms.

    Args:
        is_pruned: the scan already has only the columns that the source needs.
    """
    read = source.read
    assert isinstance(read, Text | Rows) and isinstance(read.form, Parquet)
    if isinstance(read, Text):
        columns: Sequence[Column] = () if read.column is None else (read.column,)
    elif not is_pruned:
        from mrcore.plan.physical.fusion import scanned

        columns, is_whole = scanned(source)
        if is_whole and source.row_batches is not None:
            return ParquetScan(len(inputs), AS_BATCHES, 0)
    else:
        columns = read.columns
    columns = [column for column in columns if not column.in_path]
    reasons = []
    peak_bytes = 0
    footer_bytes = 0
    rows = 0
    value_bytes = 0
    has_nested = False
    with expect_footers(sample := _largest_and_others(sampled(inputs))):
        for file in sample:
            # A task reports the error.
            with suppress_unless_outage(InputError), open_input(file.path) as fd, reading(file.path):
                footer = open_footer(fd, file.path, read.form)
                bytes_or_reason = _bytes_of(footer, columns)
                footer_bytes = max(footer_bytes, footer.size)
                file_rows = sum(group.rows for group in footer.row_groups)
                rows += file_rows
                if isinstance(bytes_or_reason, str):
                    reasons.append(bytes_or_reason)
                else:
                    peak_bytes = max(peak_bytes, bytes_or_reason.held)
                    has_nested |= bytes_or_reason.has_nested
                    value_bytes += footer.size + int(file_rows * bytes_or_reason.of_row)
    if len(sample) < len(inputs):
        all_bytes = sum(file.bytes for file in inputs)
        sampled_bytes = max(1, sum(file.bytes for file in sample))
        rows = rows * all_bytes // sampled_bytes
        value_bytes = value_bytes * all_bytes // sampled_bytes
    peak_bytes += COLUMN_BYTES * (len(columns) + 1)
    return ParquetScan(
        len(reasons), reasons[0] if reasons else "", peak_bytes, footer_bytes, rows, value_bytes, has_nested
    )


def _largest_and_others(inputs: Sequence[Input]) -> Sequence[Input]:
    """Returns the inputs or, if there are very many, a sample that includes the largest, which need the most memory."""
    if len(inputs) <= 2 * _SAMPLED_FILES:
        return inputs
    ordered = sorted(inputs, key=lambda file: (file.bytes, file.path))
    return [*spread(ordered[:-_SAMPLED_FILES], _SAMPLED_FILES), *ordered[-_SAMPLED_FILES:]]


def _bytes_of(footer: Footer, columns: Sequence[Column]) -> _RowGroupSize | str:
    """Returns the size estimates for scanning ``columns`` natively, or the reason why pyarrow must read the file."""
    nested = nested_columns(footer, columns)
    leaves = leaves_of(footer, columns, nested)
    if isinstance(leaves, str):
        return leaves
    if not footer.row_groups:
        return _RowGroupSize(0, 0, bool(nested))
    leaves += dict.fromkeys([leaf for column in nested.values() for leaf in column.leaves])
    group = max(footer.row_groups, key=lambda row_group: (row_group.size, row_group.rows))
    total = 0
    row_bytes = 0.0
    for leaf in filter(None, leaves):
        chunk = footer.chunk(group, leaf)
        if reason := why_unreadable(leaf, chunk):
            return reason
        entries = min(chunk.values, chunk.uncompressed_size // 4) if chunk.has_dictionary else 0
        total += chunk.size + chunk.uncompressed_size * (1 + (leaf.physical == BYTE_ARRAY)) + DICTIONARY_BYTES * entries
        row_bytes += max(VALUE_BYTES, chunk.decoded_size / max(1, group.rows))
    row_bytes /= 2 if nested and len(footer.row_groups) == 1 else 1  # one task reads it all, so workers gain less
    return _RowGroupSize(total, row_bytes, bool(nested))
