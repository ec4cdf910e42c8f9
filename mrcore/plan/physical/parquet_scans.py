"""Finds out from the footers of a source's Parquet files whether they are scanned natively, and with how much memory.

Tasks decide again for each row group, so a wrong forecast costs only time or memory.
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
COLUMN_BYTES = 64 << 10  # that a cursor and its part of a batch take besides pages
VALUE_BYTES = 8  # at least, of a decoded value
DICTIONARY_BYTES = 16  # for each entry of a decoded dictionary


class ParquetScan(NamedTuple):
    """How the Parquet files of a source are read.

    Attributes:
        by_pyarrow: number of files that pyarrow reads.
        reason: why it reads the first of these.
        bytes: the most that the native scan would hold, if each column chunk were a single page.
        footer_bytes: of the largest footer, which a task holds besides.
        rows: of all files, estimated if there are many objects; 0 if they are not counted.
        value_bytes: about what the columns that are read take when they are decoded, with the footers.
    """

    by_pyarrow: int
    reason: str
    bytes: int
    footer_bytes: int = 0
    rows: int = 0
    value_bytes: int = 0
    has_nested: bool = False  # such columns load pyarrow for their types, samples and errors


class _Bytes(NamedTuple):
    """What the largest row group of a file takes: in the memory of a scan, and for the values of one row."""

    held: int
    of_row: float
    has_nested: bool


def plan_scan(source: Source, inputs: Sequence[Input], *, is_pruned: bool) -> ParquetScan:
    """Looks at the footers of a sample of the inputs. Cost: about 0.1 ms for each with few row groups.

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
    most = 0
    footer_bytes = 0
    rows = 0
    value_bytes = 0
    has_nested = False
    with expect_footers(some := _largest_and_others(sampled(inputs))):
        for file in some:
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
                    most = max(most, bytes_or_reason.held)
                    has_nested |= bytes_or_reason.has_nested
                    value_bytes += footer.size + int(file_rows * bytes_or_reason.of_row)
    if len(some) < len(inputs):
        all_bytes = sum(file.bytes for file in inputs)
        seen_bytes = max(1, sum(file.bytes for file in some))
        rows = rows * all_bytes // seen_bytes
        value_bytes = value_bytes * all_bytes // seen_bytes
    most += COLUMN_BYTES * (len(columns) + 1)
    return ParquetScan(len(reasons), reasons[0] if reasons else "", most, footer_bytes, rows, value_bytes, has_nested)


def _largest_and_others(inputs: Sequence[Input]) -> Sequence[Input]:
    """Returns a sample of very many files. The largest ones decide how much memory a task needs."""
    if len(inputs) <= 2 * _SAMPLED_FILES:
        return inputs
    ordered = sorted(inputs, key=lambda file: (file.bytes, file.path))
    return [*spread(ordered[:-_SAMPLED_FILES], _SAMPLED_FILES), *ordered[-_SAMPLED_FILES:]]


def _bytes_of(footer: Footer, columns: Sequence[Column]) -> _Bytes | str:
    """Returns the bytes for some columns of a file, or why pyarrow must read it."""
    nested = nested_columns(footer, columns)
    leaves = leaves_of(footer, columns, nested)
    if isinstance(leaves, str):
        return leaves
    if not footer.row_groups:
        return _Bytes(0, 0, bool(nested))
    leaves += dict.fromkeys([leaf for column in nested.values() for leaf in column.leaves])
    group = max(footer.row_groups, key=lambda row_group: (row_group.size, row_group.rows))
    total = 0
    of_row = 0.0
    for leaf in filter(None, leaves):
        chunk = footer.chunk(group, leaf)
        if reason := why_unreadable(leaf, chunk):
            return reason
        entries = min(chunk.values, chunk.uncompressed_size // 4) if chunk.has_dictionary else 0
        total += chunk.size + chunk.uncompressed_size * (1 + (leaf.physical == BYTE_ARRAY)) + DICTIONARY_BYTES * entries
        of_row += max(VALUE_BYTES, chunk.decoded_size / max(1, group.rows))
    of_row /= 2 if nested and len(footer.row_groups) == 1 else 1  # one task reads it all, so workers gain less
    return _Bytes(total, of_row, bool(nested))
