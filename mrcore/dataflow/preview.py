"""Shows datasets of rows in a program or notebook: their columns, and the first rows if these are at hand.

No job runs for it. Rows are shown if native code or functions of ours make them of the first bytes of a file. Behind a
shuffle, or a function of the user's, there are the columns alone.
"""

from __future__ import annotations

import contextlib
import html
import itertools
from typing import Any

from mrcore.engine.scan.row_reader import MEMORY, Doubt, reader_of
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import MrcoreError, shown
from mrcore.formats.decompression import open_head, without_guess
from mrcore.formats.inputs import find_inputs
from mrcore.formats.row_form import Columnar, file_format
from mrcore.plan.explain import show_chain
from mrcore.plan.functions import is_ours
from mrcore.plan.nodes import Apply, Limit, SampledTable, Scan, Table
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.plan.rewrite.rules import forget_times
from mrcore.plan.rewrite.samples import place_samples
from mrcore.plan.rewrite.tiers import choose_tiers
from mrcore.storage.remote_files import is_remote, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterable, Iterator, Sequence

    from mrcore.formats.inputs import Input
    from mrcore.plan.nodes import Node

ROWS, COLUMNS, CHARACTERS = 5, 12, 30  # most that are shown, and of a value
WIDE = 60  # characters of a value in what :func:`show_elements` returns
BYTES = 64 << 10  # of a file that is looked at
PARQUET_BYTES = 16 << 20  # of a larger file, a row group may take long to read


def show_text(plan: Node) -> str:
    """Returns the calls that made a dataset and, if it has rows, a table of these."""
    calls = f"<Dataset {show_chain(plan)}>"
    found = _table(plan)
    if found is None:
        return calls
    lines, more = found
    return "\n".join([calls, *_aligned(lines), *more])


def _aligned(lines: list[list[str]]) -> list[str]:
    lines = [[text if text.isprintable() else shown(text) for text in line] for line in lines]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]


def show_elements(plan: Node, elements: Sequence[Any]) -> str:
    """Returns elements that a job has made: rows as a table with their types, others a line each."""
    columns = columns_of(plan)
    if not columns:
        return "\n".join(_aligned([[_cell(element, WIDE)] for element in elements]))
    lines = [[column.name for column in columns], [column.type for column in columns]]
    lines += [[_cell(row.get(column.name), WIDE) for column in columns] for row in elements]
    return "\n".join(_aligned(lines))


def show_html(plan: Node) -> str | None:
    """Returns the same for a notebook; None if there are no rows."""
    found = _table(plan)
    if found is None:
        return None
    (names, types, *rows), more = found
    head = [f"<th>{html.escape(name)}<br><small>{kind}</small></th>" for name, kind in zip(names, types, strict=True)]
    body = ["".join([f"<td>{html.escape(value)}</td>" for value in row]) for row in rows]
    lines = "".join([f"<tr>{line}</tr>" for line in ("".join(head), *body)])
    about = "<br>".join([html.escape(text) for text in (show_chain(plan), *more)])
    return f"<table>{lines}</table><small>{about}</small>"


def _table(plan: Node) -> tuple[list[list[str]], list[str]] | None:
    """Returns names, types and rows as texts, and remarks; None if there are no rows with known columns."""
    columns = columns_of(plan)
    if not columns:
        return None
    rows, more = first_rows(plan, ROWS), []
    shown = columns[:COLUMNS]
    if len(columns) > COLUMNS:
        more.append(f"and {len(columns) - COLUMNS:,} more columns")
    if rows is None:
        more.append(f"no job has run: take({ROWS}) gives the first rows")
    elif not rows:
        more.append(f"no row in the first {BYTES >> 10} KiB")
    elif len(rows) == ROWS:
        more.append("...")
    lines = [[column.name for column in shown], [column.type for column in shown]]
    lines += [[_cell(row.get(column.name)) for column in shown] for row in rows or ()]
    return lines, more


def _cell(value: Any, most: int = CHARACTERS) -> str:
    text = "" if value is None else str(value)
    return text if len(text) <= most else text[: most - 1] + "…"


def first_rows(plan: Node, count: int) -> list[dict[str, Any]] | None:
    """Returns the first rows, as far as the first bytes of a file have them; None if only a job can tell."""
    made = choose_tiers(place_samples(state_columns(forget_times(plan))), native=False)
    steps = list[Apply | Limit]()
    while isinstance(made, Apply | Limit):
        if isinstance(made, Apply) and (not is_ours(made.code) or made.kind == "map_record"):
            return None
        steps.insert(0, made)
        made = made.input
    if not isinstance(made, Table | Scan) or made.cut or (isinstance(made, Scan) and made.form is not None):
        return None
    try:
        first = find_inputs(made.paths, raw=made.raw, look=True)[:1]
        if not first or first[0].is_stream or first[0].state is None:
            return None
        with contextlib.closing(_elements(made, first[0])) as elements:
            return list(itertools.islice(_taken(elements, steps), count))
    except (MrcoreError, Doubt, ArithmeticError, LookupError, TypeError, ValueError):  # a job says what is wrong
        return None


def _taken(elements: Iterable[Any], steps: Iterable[Apply | Limit]) -> Iterable[Any]:
    for step in steps:
        if isinstance(step, Limit):
            elements = itertools.islice(elements, step.limit)
        elif step.kind == "filter":
            elements = filter(step.code, elements)
        else:
            made = map(step.code, elements)
            elements = made if step.kind == "map" else itertools.chain.from_iterable(made)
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
            yield line.decode(node.encoding) if node.encoding else line


def _rows(table: Table, span: Span) -> Iterator[dict[str, Any]]:
    sample = table.sample if isinstance(table, SampledTable) else None
    reader = reader_of(RowSource((span,), table.form, table.columns, certain=True, whole=True, sample=sample), MEMORY)
    for _ in reader.batches(span):
        yield from reader.rows_at()[0]
