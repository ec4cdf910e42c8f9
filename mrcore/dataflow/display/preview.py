"""Shows datasets in a program or notebook: their columns, and the first rows if these are at hand.

No job runs for a ``repr``. Rows are shown if native code or functions of ours make them of the first bytes of a file.
Behind a shuffle, or a function of the user's, there are the columns alone. A notebook also gets the rows of jobs that
:mod:`mrcore.dataflow.display.small_jobs` finds cheap.
"""

from __future__ import annotations

import contextlib
import html
import itertools
from typing import Any

from mrcore.dataflow.diagnostics.counts_as_numbers import COUNTS_ARE_NO_TOTAL, is_counts
from mrcore.dataflow.display.terminal_table import fit_table, terminal_width
from mrcore.engine.functions import python_step
from mrcore.engine.operators.text import Tokenize
from mrcore.engine.scan.row_reader import MEMORY, Doubt, reader_of
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import MrcoreError, shown
from mrcore.formats.codecs.decompression import open_head, without_guess
from mrcore.formats.discovery.inputs import find_inputs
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

# most that are shown, and of a value
ROWS = 5
COLUMNS = 12
CHARACTERS = 30
HTML_ROWS = 10
HTML_COLUMNS = 50
HTML_CHARACTERS = 100
WIDE = 60  # characters of a value in what :func:`show_elements` returns
BYTES = 64 << 10  # of a file that is looked at
ITEMS = 1000  # of from_items() that are looked at
PARQUET_BYTES = 16 << 20  # of a larger file, a row group may take long to read
_NO_MATH = "tex2jax_ignore mathjax_ignore"  # Jupyter would typeset text between two dollar signs


def show_printed(plan: Node) -> str:
    """Returns :func:`show_text`, with advice where the same call on an RDD would have printed a result."""
    text = show_text(plan)
    if columns_of(plan):
        return text
    if isinstance(plan, Limit | Sort):
        return f"{text}\nno job has run: collect() returns the elements as a list"
    return f"{text}\n{COUNTS_ARE_NO_TOTAL}" if is_counts(plan) else text


def show_text(plan: Node) -> str:
    """Returns the calls that made a dataset and, if it has rows, a table of these."""
    calls = f"<Dataset {show_chain(plan)}>"
    columns = columns_of(plan)
    if not columns:
        return calls
    rows = first_rows(plan, ROWS)
    more = _remarks(plan, rows, has_more=len(rows or ()) == ROWS)
    if (width := terminal_width()) is not None:
        return "\n".join([calls, *fit_rows(columns, rows or (), width), *more])
    lines = _lines(columns[:COLUMNS], rows or (), _cell)
    return "\n".join([calls, *_aligned(lines), *_more_columns(len(columns), COLUMNS), *more])


def show_elements(plan: Node, elements: Sequence[Any]) -> str:
    """Returns elements that a job has made: rows as a table with their types, others a line each.

    If standard output is a terminal, the lines fit its width.
    """
    columns = columns_of(plan)
    width = terminal_width()
    if columns and width is not None:
        return "\n".join(fit_rows(columns, elements, width))
    if width is not None:
        return "\n".join(fit_table([[str(element)] for element in elements], width))
    if not columns:
        return "\n".join(_aligned([[_cell(element, WIDE)] for element in elements]))
    return "\n".join(_aligned(_lines(columns, elements, lambda value: _cell(value, WIDE))))


def fit_rows(columns: Sequence[Column], rows: Iterable[dict[str, Any]], width: int) -> list[str]:
    """Returns the lines of a table of rows, below their names and types, for a terminal of this width."""
    numbers = [at for at, column in enumerate(columns) if column.type.startswith(("int", "uint", "float", "decimal"))]
    return fit_table(_lines(columns, rows, _text), width, whole=numbers)


def show_html(plan: Node) -> str:
    """Returns a table of the first elements for a notebook; if they are not cheap, the columns and what to call."""
    elements = first_rows(plan, HTML_ROWS + 1)
    more = _remarks(plan, elements, has_more=len(elements or ()) > HTML_ROWS)
    if len(elements or ()) <= HTML_ROWS and not _is_estimate(plan):  # the first bytes do not settle it
        from mrcore.dataflow.display.small_jobs import take_if_cheap

        try:
            if (taken := take_if_cheap(plan, HTML_ROWS + 1)) is not None:
                elements = taken
                more = (["..."] if len(taken) > HTML_ROWS else []) if taken else ["no rows"]
        except MrcoreError as error:
            more = [f"{type(error).__name__}: {error}"]
    heads, rows = _parts(plan, (elements or [])[:HTML_ROWS])
    head = [f"<th>{_escaped(name)}<br><small>{_escaped(kind)}</small></th>" for name, kind in heads[:HTML_COLUMNS]]
    body = [
        "".join([f"<td>{'<i>null</i>' if one is None else _escaped(_text(one))}</td>" for one in row[:HTML_COLUMNS]])
        for row in rows
    ]
    lines = "".join([f"<tr>{line}</tr>" for line in ("".join(head), *body)])
    remarks = (*more, *_more_columns(len(heads), HTML_COLUMNS), show_chain(plan))
    about = "<br>".join([html.escape(shown(text)) for text in remarks])
    return f'<div class="{_NO_MATH}"><table>{lines}</table><small>{about}</small></div>'


def _parts(plan: Node, elements: Sequence[Any]) -> tuple[list[tuple[str, str]], list[Sequence[Any]]]:
    """Returns names and types of columns, and the values of each element in them."""
    if columns := columns_of(plan):
        names = [column.name for column in columns]
        return [(one.name, one.type) for one in columns], [[row.get(name) for name in names] for row in elements]
    implied = implied_columns(plan) or ()
    rows: list[Sequence[Any]] = [[element] for element in elements]
    names = [column.name for column in implied] or ["value"]
    if not elements:
        return [(one.name, "" if one.type == "json" else one.type) for one in implied] or [("value", "")], rows
    if len(names) > 1 or (not implied and all(type(one) is tuple and len(one) == 2 for one in elements)):
        names = names[:2] if implied else ["key", "value"]
        rows = list(elements)
    elif not implied and all(type(one) is dict and one for one in elements):
        names = list(dict.fromkeys([name for one in elements for name in one]))
        rows = [[one.get(name) for name in names] for one in elements]
    kinds = [{type(one).__name__: None for one in column if one is not None} for column in zip(*rows, strict=True)]
    return [(str(name), " | ".join(kind)) for name, kind in zip(names, kinds, strict=True)], rows


def _remarks(plan: Node, first: Sequence[Any] | None, *, has_more: bool) -> list[str]:
    """Returns what stands below the elements of the first bytes."""
    if _is_estimate(plan):
        return ["no job has run: size() gives the estimate"]
    if not plan.is_bounded:
        return ["a stream, which has not started: write_csv(PATH, state=DIR) or submit() runs it"]
    if first is None:
        return [f"no job has run: take({ROWS}) gives the first rows"]
    return (["..."] if has_more else []) if first else [f"no row in the first {BYTES >> 10} KiB"]


def _is_estimate(plan: Node) -> bool:
    return isinstance(plan, Distinct) and plan.approx


def _more_columns(count: int, most: int) -> list[str]:
    return [f"and {count - most:,} more columns"] if count > most else []


def _lines(columns: Sequence[Column], rows: Iterable[dict[str, Any]], text: Callable[[Any], str]) -> list[list[str]]:
    lines = [[column.name for column in columns], [column.type for column in columns]]
    return lines + [[text(row.get(column.name)) for column in columns] for row in rows]


def _aligned(lines: list[list[str]]) -> list[str]:
    lines = [[text if text.isprintable() else shown(text) for text in line] for line in lines]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]


def _cell(value: Any, most: int = CHARACTERS) -> str:
    text = "" if value is None else str(value)
    return text if len(text) <= most else text[: most - 1] + "…"


def _text(value: Any) -> str:
    """Returns a value for people: null by name, bytes as text, and decimals without an exponent."""
    if isinstance(value, bytes):
        return value.decode(errors="backslashreplace")
    return "null" if value is None else format(value, "f") if type(value).__name__ == "Decimal" else str(value)


def _escaped(text: str) -> str:
    return html.escape(shown(_cell(text, HTML_CHARACTERS)))


def first_rows(plan: Node, count: int) -> list[Any] | None:
    """Returns the first elements, as far as the first bytes of a file have them; None if only a job can tell."""
    try:
        made = choose_tiers(place_samples(state_columns(forget_times(plan))), native=False)
        steps: list[Step | Limit] = []
        while made.inputs:
            if (step := _step_of(made)) is None:
                return None
            steps.insert(0, step)
            (made,) = made.inputs
        if isinstance(made, Items):
            return list(itertools.islice(_taken(made.items[:ITEMS], steps), count))
        if not isinstance(made, Table | Scan) or made.cut or (isinstance(made, Scan) and made.form is not None):
            return None
        if isinstance(made, DelimitedScan):
            return None
        first = find_inputs(made.paths, raw=made.raw, look=True)[:1]
        if not first or first[0].is_stream or first[0].state is None:
            return None
        with contextlib.closing(_elements(made, first[0])) as elements:
            return list(itertools.islice(_taken(elements, steps), count))
    except (MrcoreError, Doubt, ArithmeticError, LookupError, TypeError, ValueError):  # a job says what is wrong
        return None


def _step_of(node: Node) -> Step | Limit | None:
    """Returns what a node does to each element; None if it needs a shuffle, a task or a function of the user's."""
    if isinstance(node, Limit):
        return node
    operator = Tokenize(node.keys) if isinstance(node, Tokens) and not node.document else operator_of(node)
    if operator is None or operator.calls_user:
        return None
    step = python_step(operator)
    return None if step[0] == "map_record" else step


def _taken(elements: Iterable[Any], steps: Iterable[Step | Limit]) -> Iterable[Any]:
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


def _elements(node: Table | Scan, source: Input) -> Generator[Any, None, None]:
    """Yields the rows or lines that begin in the first bytes of a file."""
    encoding = "" if isinstance(node, Scan) else node.form.encoding
    if isinstance(node, Table) and isinstance(node.form, Columnar) and file_format(node.form).is_compressed:
        if source.bytes <= PARQUET_BYTES:
            yield from _rows(node, Span(source.path, 0, source.bytes, source.bytes, raw=True))
        return
    source = without_guess(source)
    with open_head(source, BYTES, encoding) as text:
        file = b"" if is_remote(source.path) and not (source.packing or encoding) else b"/proc/self/fd/%d" % text.fd
        span = Span(source.path, 0, min(BYTES, text.size), text.size, raw=True, file=file)
        if isinstance(node, Table):
            yield from _rows(node, span)
            return
        for line in read_at(text.fd, BYTES, 0).split(b"\n")[:-1]:
            decoding = getattr(node.paths, "decoding", "")
            utf8 = decoded_lines(line, decoding) if decoding else line
            yield utf8.decode(node.encoding) if node.encoding else utf8


def _rows(table: Table, span: Span) -> Iterator[dict[str, Any]]:
    sample = table.sample if isinstance(table, SampledTable) else None
    reader = reader_of(RowSource((span,), table.form, table.columns, certain=True, whole=True, sample=sample), MEMORY)
    for _ in reader.batches(span):
        yield from reader.rows_at()[0]
