"""Renders previews of datasets as text or HTML: their columns, and their first rows if those are cheap to compute.

``repr`` never runs a job. It shows rows only if built-in operators can compute them from the first bytes of a file.
After a shuffle or a user function, it shows only the columns. A notebook also shows the rows of jobs that
:mod:`mrcore.dataflow.display.small_jobs` considers cheap.
"""

from __future__ import annotations

import contextlib
import html
import itertools
from typing import Any

from mrcore.dataflow.diagnostics.counts_as_numbers import COUNT_IS_NOT_SIZE_MESSAGE, is_counts
from mrcore.dataflow.display.terminal_table import fit_table, terminal_width
from mrcore.engine.functions import python_step
from mrcore.engine.operators.text import Tokenize
from mrcore.engine.scan.row_reader import MEMORY, UnverifiedRowError, reader_of
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import MrcoreError, shown
from mrcore.formats.codecs.decompression import open_head, without_guess
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import Columnar, file_format
from mrcore.formats.text.encodings import decoded_lines
from mrcore.plan.explain import show_chain
from mrcore.plan.nodes import DelimitedScan, Distinct, Items, Limit, SampledTable, Scan, Sort, Table, Tokens
from mrcore.plan.physical.operator_choice import operator_of
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.plan.rewrite.rules import forget_times
from mrcore.plan.rewrite.samples import place_samples
from mrcore.plan.rewrite.tiers import choose_tiers
from mrcore.plan.text_rows import implied_columns
from mrcore.storage.inputs.remote_files import is_remote, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Iterator, Sequence

    from mrcore.engine.operators import Step
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node

# The maximum number of rows, columns and characters per value in a text preview, and in an HTML preview.
ROWS = 5
COLUMNS = 12
CHARACTERS = 30
HTML_ROWS = 10
HTML_COLUMNS = 50
HTML_CHARACTERS = 100
SHOW_CHARACTERS_MAX = 60  # maximum characters per value in :func:`show_elements`
PREVIEW_BYTES = 64 << 10  # how much of a file a preview reads
ITEMS = 1000  # how many elements of from_items() a preview reads
PARQUET_BYTES = 16 << 20  # larger files are not previewed, because a row group may take long to read
_NO_MATH = "tex2jax_ignore mathjax_ignore"  # Jupyter would typeset text between two dollar signs


def show_printed(plan: Node) -> str:
    """Returns ``str(dataset)``: the text preview, with a hint after calls such as ``count()`` and ``top()``.

    On a Spark RDD these calls return a result. Here they return a lazy dataset, so the hint says how to get the result.
    """
    text = show_text(plan)
    if columns_of(plan):
        return text
    if isinstance(plan, Limit | Sort):
        return f"{text}\nno job has run: collect() returns the elements as a list"
    return f"{text}\n{COUNT_IS_NOT_SIZE_MESSAGE}" if is_counts(plan) else text


def show_text(plan: Node) -> str:
    """Returns ``repr(dataset)``: the calls that built the dataset and, for rows, a table of the first ones."""
    calls = f"<Dataset {show_chain(plan)}>"
    columns = columns_of(plan)
    if not columns:
        return calls
    rows = first_rows(plan, ROWS)
    footer = _footer_lines(plan, rows, has_more=len(rows or ()) == ROWS)
    if (width := terminal_width()) is not None:
        return "\n".join([calls, *fit_rows(columns, rows or (), width), *footer])
    lines = _lines(columns[:COLUMNS], rows or (), _cell)
    return "\n".join([calls, *_aligned(lines), *_more_columns(len(columns), COLUMNS), *footer])


def show_elements(plan: Node, elements: Sequence[Any]) -> str:
    """Formats a job's elements for ``show()``: rows as a table with their types, other elements one per line.

    If standard output is a terminal, the lines fit its width.
    """
    columns = columns_of(plan)
    width = terminal_width()
    if columns and width is not None:
        return "\n".join(fit_rows(columns, elements, width))
    if width is not None:
        return "\n".join(fit_table([[str(element)] for element in elements], width))
    if not columns:
        return "\n".join(_aligned([[_cell(element, SHOW_CHARACTERS_MAX)] for element in elements]))
    return "\n".join(_aligned(_lines(columns, elements, lambda value: _cell(value, SHOW_CHARACTERS_MAX))))


def fit_rows(columns: Sequence[Column], rows: Iterable[dict[str, Any]], width: int) -> list[str]:
    """Formats rows as the lines of a table, headed by column names and types, for a terminal of the given width."""
    numeric_indexes = [
        index for index, column in enumerate(columns) if column.type.startswith(("int", "uint", "float", "decimal"))
    ]
    return fit_table(_lines(columns, rows, _text), width, whole=numeric_indexes)


def show_html(plan: Node) -> str:
    """Returns an HTML table of the first elements for a notebook.

    If they are too expensive to compute, it shows only the columns, and the call that would compute them.
    """
    elements = first_rows(plan, HTML_ROWS + 1)
    footer = _footer_lines(plan, elements, has_more=len(elements or ()) > HTML_ROWS)
    if len(elements or ()) <= HTML_ROWS and not _is_estimate(plan):  # the first bytes did not give enough rows
        from mrcore.dataflow.display.small_jobs import take_if_cheap

        try:
            if (job_elements := take_if_cheap(plan, HTML_ROWS + 1)) is not None:
                elements = job_elements
                footer = ["..."] if len(job_elements) > HTML_ROWS else []
                if not job_elements:
                    footer = ["no rows"]
        except MrcoreError as error:
            footer = [f"{type(error).__name__}: {error}"]
    headers, rows = _tabulate_elements(plan, (elements or [])[:HTML_ROWS])
    header_cells = [
        f"<th>{_escaped(name)}<br><small>{_escaped(kind)}</small></th>" for name, kind in headers[:HTML_COLUMNS]
    ]
    body = [
        "".join(
            [f"<td>{'<i>null</i>' if value is None else _escaped(_text(value))}</td>" for value in row[:HTML_COLUMNS]]
        )
        for row in rows
    ]
    lines = "".join([f"<tr>{line}</tr>" for line in ("".join(header_cells), *body)])
    remarks = (*footer, *_more_columns(len(headers), HTML_COLUMNS), show_chain(plan))
    footer_html = "<br>".join([html.escape(shown(text)) for text in remarks])
    return f'<div class="{_NO_MATH}"><table>{lines}</table><small>{footer_html}</small></div>'


def _tabulate_elements(plan: Node, elements: Sequence[Any]) -> tuple[list[tuple[str, str]], list[Sequence[Any]]]:
    """Arranges any elements as a table. Returns the ``(name, type)`` of each column, and the values of each row."""
    if columns := columns_of(plan):
        names = [column.name for column in columns]
        return [(column.name, column.type) for column in columns], [
            [row.get(name) for name in names] for row in elements
        ]
    implied = implied_columns(plan) or ()
    rows: list[Sequence[Any]] = [[element] for element in elements]
    names = [column.name for column in implied] or ["value"]
    if not elements:
        return [(column.name, "" if column.type == "json" else column.type) for column in implied] or [
            ("value", "")
        ], rows
    if len(names) > 1 or (not implied and all(type(element) is tuple and len(element) == 2 for element in elements)):
        names = names[:2] if implied else ["key", "value"]
        rows = list(elements)
    elif not implied and all(type(element) is dict and element for element in elements):
        names = list(dict.fromkeys([name for element in elements for name in element]))
        rows = [[element.get(name) for name in names] for element in elements]
    type_names = [
        {type(value).__name__: None for value in column if value is not None} for column in zip(*rows, strict=True)
    ]
    return [(str(name), " | ".join(kind)) for name, kind in zip(names, type_names, strict=True)], rows


def _footer_lines(plan: Node, preview_rows: Sequence[Any] | None, *, has_more: bool) -> list[str]:
    """Returns the lines to print below a preview. ``preview_rows`` is None if computing them would need a job."""
    if _is_estimate(plan):
        return ["no job has run: size() gives the estimate"]
    if not plan.is_bounded:
        return ["a stream, which has not started: write_csv(PATH, state=DIR) or submit() runs it"]
    if preview_rows is None:
        return [f"no job has run: take({ROWS}) gives the first rows"]
    if not preview_rows:
        return [f"no row in the first {PREVIEW_BYTES >> 10} KiB"]
    return ["..."] if has_more else []


def _is_estimate(plan: Node) -> bool:
    """Whether the plan ends in ``distinct(approx=True)``, which has a size but no elements."""
    return isinstance(plan, Distinct) and plan.approx


def _more_columns(count: int, limit: int) -> list[str]:
    """Returns a footer line that counts the columns beyond ``limit``, or no line if all ``count`` are shown."""
    return [f"and {count - limit:,} more columns"] if count > limit else []


def _lines(
    columns: Sequence[Column], rows: Iterable[dict[str, Any]], format_value: Callable[[Any], str]
) -> list[list[str]]:
    """Returns the cells of a table: a line of column names, a line of types, and a line for each row."""
    lines = [[column.name for column in columns], [column.type for column in columns]]
    return lines + [[format_value(row.get(column.name)) for column in columns] for row in rows]


def _aligned(lines: list[list[str]]) -> list[str]:
    """Joins the cells of each line into left-aligned columns, and escapes unprintable characters."""
    lines = [[text if text.isprintable() else shown(text) for text in line] for line in lines]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]


def _cell(value: Any, max_length: int = CHARACTERS) -> str:
    """Formats a value as a table cell of at most ``max_length`` characters. Null becomes an empty cell."""
    text = "" if value is None else str(value)
    return text if len(text) <= max_length else text[: max_length - 1] + "…"


def _text(value: Any) -> str:
    """Formats a value for display: None as ``null``, bytes as text, and decimals without an exponent."""
    if isinstance(value, bytes):
        return value.decode(errors="backslashreplace")
    if value is None:
        return "null"
    return format(value, "f") if type(value).__name__ == "Decimal" else str(value)


def _escaped(text: str) -> str:
    """Truncates and escapes a text for an HTML table cell."""
    return html.escape(shown(_cell(text, HTML_CHARACTERS)))


def first_rows(plan: Node, count: int) -> list[Any] | None:
    """Returns up to ``count`` elements, computed from the first bytes of the input, or None if that needs a job."""
    try:
        node = choose_tiers(place_samples(state_columns(forget_times(plan))), native=False)
        steps: list[Step | Limit] = []
        while node.inputs:
            if (step := _step_of(node)) is None:
                return None
            steps.insert(0, step)
            (node,) = node.inputs
        if isinstance(node, Items):
            return list(itertools.islice(_apply_steps(node.items[:ITEMS], steps), count))
        if not isinstance(node, Table | Scan) or node.cut or (isinstance(node, Scan) and node.form is not None):
            return None
        if isinstance(node, DelimitedScan):
            return None
        first_inputs = find_inputs(node.paths, raw=node.raw, look=True)[:1]
        if not first_inputs or first_inputs[0].is_stream or first_inputs[0].state is None:
            return None
        with contextlib.closing(_elements(node, first_inputs[0])) as elements:
            return list(itertools.islice(_apply_steps(elements, steps), count))
    # Running the job will report the error.
    except MrcoreError, UnverifiedRowError, ArithmeticError, LookupError, TypeError, ValueError:
        return None


def _step_of(node: Node) -> Step | Limit | None:
    """Returns the step with which a preview applies a plan node: a ``Limit``, or a pair like ``("map", function)``.

    Returns None if the node needs a shuffle, a task context or a user function.
    """
    if isinstance(node, Limit):
        return node
    operator = Tokenize(node.keys) if isinstance(node, Tokens) and not node.document else operator_of(node)
    if operator is None or operator.calls_user:
        return None
    step = python_step(operator)
    return None if step[0] == "map_record" else step


def _apply_steps(elements: Iterable[Any], steps: Iterable[Step | Limit]) -> Iterable[Any]:
    """Lazily applies limit, filter, map and flat-map steps to the elements."""
    for step in steps:
        if isinstance(step, Limit):
            elements = itertools.islice(elements, step.limit)
            continue
        kind, function = step
        if kind == "filter":
            elements = filter(function, elements)
        else:
            results = map(function, elements)
            elements = results if kind == "map" else itertools.chain.from_iterable(results)
    return elements


def _elements(node: Table | Scan, source: Input) -> Generator[Any]:
    """Yields the rows or lines that begin in the first bytes of a file."""
    encoding = "" if isinstance(node, Scan) else node.form.encoding
    if isinstance(node, Table) and isinstance(node.form, Columnar) and file_format(node.form).is_compressed:
        if source.bytes <= PARQUET_BYTES:
            yield from _rows(node, Span(source.path, 0, source.bytes, source.bytes, raw=True))
        return
    source = without_guess(source)
    with open_head(source, PREVIEW_BYTES, encoding) as text:
        file = b"" if is_remote(source.path) and not (source.packing or encoding) else b"/proc/self/fd/%d" % text.fd
        span = Span(source.path, 0, min(PREVIEW_BYTES, text.size), text.size, raw=True, file=file)
        if isinstance(node, Table):
            yield from _rows(node, span)
            return
        decoding = options_of(node.paths).decoding
        for line in read_at(text.fd, PREVIEW_BYTES, 0).split(b"\n")[:-1]:
            utf8 = decoded_lines(line, decoding) if decoding else line
            yield utf8.decode(node.encoding) if node.encoding else utf8


def _rows(table: Table, span: Span) -> Iterator[dict[str, Any]]:
    """Yields the rows in one byte range of a table's file."""
    sample = table.sample if isinstance(table, SampledTable) else None
    reader = reader_of(RowSource((span,), table.form, table.columns, certain=True, whole=True, sample=sample), MEMORY)
    for _ in reader.batches(span):
        yield from reader.rows_at()[0]
