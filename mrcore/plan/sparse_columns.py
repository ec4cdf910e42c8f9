"""Determines whether a CSV column is numeric when its sample has only empty fields or markers such as ``NA``.

Such a *sparse* column is read as text. Many files have columns that are empty throughout, so the planner reads beyond
the sample only when a step needs the type: a sort, an aggregate, a null test or a typed output.

The planner also reads ahead before it assigns a type to numbers mixed with markers in a job that cannot be restarted.
"""

from __future__ import annotations

import sys

from msgspec.structs import replace

from mrcore.errors import InputError, suppress_unless_outage
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import NUMBERS, Csv
from mrcore.kernels.formats.csv import is_missing
from mrcore.plan.nodes import cached_in_nodes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node, Table

SEARCH_BYTES = 256 << 20  # the read-ahead limit over all files; one process reads this much in about a second
_BYTES_AFTER_FIRST_NUMBER = 1 << 20  # a sample as for other columns, which may show fractions, codes or versions


def with_later_values(sources: Sequence[tuple[Table | None, Column]]) -> list[Column]:
    """Returns the source columns, with each sparse one inferred again from the rows beyond the sample."""
    later_columns = {}
    for table, names in _names_by_table([source for source in sources if is_sparse(source[1])]).items():
        cache = _inferred_so_far(table)
        if new_names := [name for name in names if name not in cache]:
            cache |= dict.fromkeys(new_names) | _infer(table, new_names)
        later_columns[table] = cache
    return [(table and is_sparse(column) and later_columns[table][column.name]) or column for table, column in sources]


def with_all_values(sources: Sequence[tuple[Table | None, Column]]) -> list[Column]:
    """Returns the source columns inferred from all rows instead of the sample, if their files can be read ahead."""
    from mrcore.plan.piped_tables import json_columns

    inferred = {
        table: _infer(table, names, reads_all=True) or json_columns(table)
        for table, names in _names_by_table(sources).items()
    }
    return [(table and not column.in_path and inferred[table].get(column.name)) or column for table, column in sources]


def _names_by_table(sources: Sequence[tuple[Table | None, Column]]) -> dict[Table, list[str]]:
    """Groups the names of the columns in files by table, so that each table is read once."""
    names: dict[Table, dict[str, None]] = {}
    for table, column in sources:
        if table is not None and not column.in_path:
            names.setdefault(table, {})[column.name] = None
    return {table: list(table_names) for table, table_names in names.items()}


def _can_read_ahead(table: Table) -> bool:
    """Whether a table consists of complete, rereadable CSV files that have rows beyond the sample."""
    from mrcore.plan.piped_tables import rereadable_paths

    if not isinstance(table.form, Csv) or not table.is_bounded or table.cut or rereadable_paths(table) is None:
        return False
    return options_of(table.paths).is_sampled


def is_sparse(column: Column) -> bool:
    """Whether a column's type was inferred from a sample with only empty fields or missing-value markers."""
    has_only_markers = not column.numbers and bool(column.markers) and is_missing(column.markers[0].encode())
    return column.type == "string" and column.guessed and not column.in_path and (column.unseen or has_only_markers)


@cached_in_nodes(lambda node: ())
def _inferred_so_far(table: Node) -> dict[str, Column | None]:
    """Returns the table's mutable cache of :func:`_infer` results, in which None marks a column that was not read."""
    return {}


def _infer(table: Table, names: Sequence[str], *, reads_all: bool = False) -> dict[str, Column]:
    """Reads beyond the sample and returns the named columns as inferred from those rows.

    Reading stops after ``SEARCH_BYTES``, or soon after every column has had a value. With ``reads_all``, it stops early
    only once every column has had a non-numeric value.
    """
    if not _can_read_ahead(table):
        return {}
    form = table.form
    assert isinstance(form, Csv)
    from mrcore.formats.codecs.decompression import open_head
    from mrcore.formats.csv.csv_header import HEADER_BYTES, read_header
    from mrcore.formats.csv.csv_pieces import row_pieces
    from mrcore.formats.csv.csv_sample import Sample
    from mrcore.plan.piped_tables import rereadable_paths

    sample = Sample(tuple(names), form, {})
    sample.is_whole = False
    bytes_left = sys.maxsize if reads_all and table.size is None else SEARCH_BYTES  # a pipe allows no second run
    paths = rereadable_paths(table) or ()
    with suppress_unless_outage(InputError):  # the job reports it
        for source in sorted(find_inputs(paths, raw=table.raw, look=True), key=lambda source: source.path):
            if bytes_left <= 0:
                break
            bytes_left -= SEARCH_BYTES // 4096  # so that the number of files has a limit too
            with open_head(source, HEADER_BYTES, form.encoding) as head:
                header = read_header(head.fd, source.path, form)
            for piece in row_pieces(source, form, header) if header.names else ():
                sample.read(piece or b"", header, 0, is_whole=True)
                bytes_left -= len(piece or b"")
                if all(map(sample.texts_of, names)):
                    bytes_left = 0
                elif not reads_all and all(sample.texts_of(name) or sample.has_numbers(name) for name in names):
                    bytes_left = min(bytes_left, _BYTES_AFTER_FIRST_NUMBER)
                if bytes_left <= 0:
                    break
    return {column.name: _as_text(column, form) for column in sample.columns()}


def _as_text(column: Column, form: Csv) -> Column:
    """Returns a numeric column as a text column that is marked as holding numbers.

    The scan keeps the text type that was inferred from the sample.
    """
    if column.type not in NUMBERS:
        return column
    (separators,) = form.separators_of([column.name])
    return replace(
        column,
        type="string",
        numbers=column.type,
        markers=(),
        separators="" if separators == "." else separators,
        output_type=column.type,
    )
