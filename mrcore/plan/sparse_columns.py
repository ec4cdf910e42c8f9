"""Determines whether a CSV column is numeric when its sample has only empty fields or markers such as ``NA``.

Such a *sparse* column is read as text. Many files have columns that are empty throughout, so the planner reads beyond
the sample only when a step needs the type: a sort, an aggregate, a null test or a typed output.

The planner also reads ahead before it assigns a type to numbers mixed with markers in a job that cannot be restarted.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.errors import InputError, suppress_unless_outage
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import NUMBERS, Csv
from mrcore.kernels.formats.csv import is_missing
from mrcore.plan.nodes import Table, cached_in_nodes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Schema

SEARCH_BYTES = 256 << 20  # the read-ahead limit over all files; one process reads this much in about a second


def with_later_numbers(schema: Schema, names: Iterable[str]) -> dict[str, Column]:
    """Returns the named columns that are empty in the sample but have numbers later, marked as numeric text."""
    names_by_table: dict[Table, dict[str, str]] = {}  # maps each schema name to the name in the files
    for name in names:
        if name not in schema or schema[name].type != "string":
            continue
        lineage = schema.field(name).lineage
        column, table, *_ = lineage.first
        if _is_sparse(column) and not (lineage.merged or lineage.is_computed) and isinstance(table, Table):
            names_by_table.setdefault(table, {})[name] = column.name
    numeric = {}
    for table, names_in_files in names_by_table.items():
        cache = _inferred_so_far(table)
        if new_names := [name for name in dict.fromkeys(names_in_files.values()) if name not in cache]:
            cache |= dict.fromkeys(new_names) | _infer(table, new_names)
        for name, name_in_files in names_in_files.items():
            if (numeric_column := cache[name_in_files]) is not None:
                numeric[name] = replace(numeric_column, name=name)
    return numeric


def output_types_of_all_rows(schema: Schema, names: Iterable[str]) -> dict[str, str]:
    """Returns the ``output_type`` of each named numeric text column, inferred from all rows instead of the sample.

    The type is "" if the column also holds other text. Columns whose files cannot be read ahead are omitted.
    """
    names_by_table: dict[Table, dict[str, str]] = {}  # maps each schema name to the name in the files
    for name in names:
        lineage = schema.field(name).lineage
        column, table, *_ = lineage.first
        if isinstance(table, Table) and _can_read_ahead(table) and not (lineage.merged or column.in_path):
            names_by_table.setdefault(table, {})[name] = column.name
    output_types = {}
    for table, names_in_files in names_by_table.items():
        columns = _infer(table, list(dict.fromkeys(names_in_files.values())), reads_all=True)
        for name, name_in_files in names_in_files.items():
            output_types[name] = columns[name_in_files].output_type if name_in_files in columns else ""
    return output_types


def _can_read_ahead(table: Table) -> bool:
    """Whether a table consists of complete, rereadable CSV files that have rows beyond the sample."""
    is_pipe = table.size is None
    if not isinstance(table.form, Csv) or is_pipe or not table.is_bounded or table.cut:
        return False
    return options_of(table.paths).is_sampled


def _is_sparse(column: Column) -> bool:
    """Whether a column's type was inferred from a sample with only empty fields or missing-value markers."""
    has_only_markers = not column.numbers and bool(column.markers) and is_missing(column.markers[0].encode())
    return column.guessed and not column.in_path and (column.unseen or has_only_markers)


@cached_in_nodes(lambda node: ())
def _inferred_so_far(table: Node) -> dict[str, Column | None]:
    """Returns the table's mutable cache of :func:`_infer` results, in which None marks a non-numeric column."""
    return {}


def _infer(table: Table, names: Sequence[str], *, reads_all: bool = False) -> dict[str, Column]:
    """Reads beyond the sample and returns the named columns that contain numbers.

    Reading stops after ``SEARCH_BYTES``, or once every column has had a value. With ``reads_all``, it stops early only
    once every column has had a non-numeric value.
    """
    if not _can_read_ahead(table):
        return {}
    form = table.form
    assert isinstance(form, Csv)
    from mrcore.formats.codecs.decompression import open_head
    from mrcore.formats.csv.csv_header import HEADER_BYTES, read_header
    from mrcore.formats.csv.csv_pieces import row_pieces
    from mrcore.formats.csv.csv_sample import Sample

    sample = Sample(tuple(names), form, {})
    sample.is_whole = False
    bytes_left = SEARCH_BYTES
    with suppress_unless_outage(InputError):  # the job reports it
        for source in sorted(find_inputs(table.paths, raw=table.raw, look=True), key=lambda source: source.path):
            if bytes_left <= 0:
                break
            bytes_left -= SEARCH_BYTES // 4096  # so that the number of files has a limit too
            with open_head(source, HEADER_BYTES, form.encoding) as head:
                header = read_header(head.fd, source.path, form)
            for piece in row_pieces(source, form, header) if header.names else ():
                sample.read(piece or b"", header, 0, is_whole=True)
                bytes_left -= len(piece or b"")
                if all(sample.texts_of(name) or (sample.has_numbers(name) and not reads_all) for name in names):
                    bytes_left = 0
                if bytes_left <= 0:
                    break
    return {column.name: _as_text(column, form) for column in sample.columns() if sample.has_numbers(column.name)}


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
