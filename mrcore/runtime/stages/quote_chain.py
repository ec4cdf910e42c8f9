"""Finds out which spans of CSV files begin inside quotes.

A byte is inside quotes if the number of quotes before it is odd. Each task that groups rows assumes that its first span
does not begin inside quotes, and says whether its last span has an odd number of them. These numbers show whether all
assumptions were true. So a file without such spans is read once, and any other file is read again by tasks that know
how their spans begin.

In a dialect where the number of quotes does not tell, a task says instead whether its last row goes on behind the line
end at which the next task begins. If one does, the rows are counted.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mrcore.engine.scan.csv_rows import count_rows
from mrcore.engine.spec import RowSource, TextSource
from mrcore.errors import BadRecordError
from mrcore.formats.csv_header import read_header
from mrcore.formats.row_form import Csv
from mrcore.storage.files import reading
from mrcore.storage.mapped import open_input
from mrcore.storage.remote_files import count_byte

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.spec import Span, TaskResult
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.physical.stages import LeftRows, Rows, Text


class Beginning(NamedTuple):
    """How the first span of a task begins: inside quotes or not, and where its first row is, if that is known."""

    inside: bool = False
    first_row: int = 0


def were_right(tasks: Sequence[tuple[Span, ...]], results: Sequence[TaskResult]) -> bool:
    """Whether all tasks were right about how their first span begins.

    Nobody knows that when a row was left out, because its quotes may have no partner.

    Raises:
        BadRecordError: they were, but one has found a faulty row.
    """
    if any(result.skipped for result in results) and any(spans[0].start for spans in tasks):
        return False
    state = False
    for spans, result in zip(tasks, results, strict=True):
        inside = state and spans[0].start > 0
        if result.inside != inside:
            return False
        # Only a task of one span passes on how it began; the last of several spans begins with its file.
        state = (inside and len(spans) == 1) ^ result.odd_quotes
    for result in results:
        if result.doubt:
            raise BadRecordError(result.doubt)
    return True


def beginnings(tasks: Sequence[tuple[Span, ...]], form: RowForm, *, skips: bool) -> list[Beginning]:
    """Returns how each task begins. Reads all files that are cut into spans.

    Args:
        skips: faulty rows may be left out. Then the number of quotes says nothing, and all rows are counted.
    """
    if not form.quote:
        return [Beginning()] * len(tasks)
    assert isinstance(form, Csv)
    if skips or (form.is_irregular and any(_count(spans[-1], form) for spans in tasks)):
        return _first_rows(tasks, form)
    return [Beginning()] * len(tasks) if form.is_irregular else _by_quotes(tasks, form)


def row_sources(
    tasks: Sequence[tuple[Span, ...]], read: Text | Rows | LeftRows, columns: tuple[Column, ...], skips: int, *,
    whole: bool = False, where: tuple[Expression, ...] = (),
) -> list[RowSource]:  # fmt: skip
    """Returns what each task reads, with the truth about how it begins.

    Args:
        columns: which to read.
        skips: how many faulty rows a task may leave out.
        whole: rows of JSON are wanted with the keys that no column has, too.
        where: conditions on the rows that are needed.
    """
    assert read.form is not None
    begins = beginnings(tasks, read.form, skips=skips > 0)
    return [
        RowSource(
            spans, read.form, columns, inside, certain=True, skips=skips, whole=whole, first_row=first_row, where=where
        )
        for spans, (inside, first_row) in zip(tasks, begins, strict=True)
    ]


def text_sources(tasks: Sequence[tuple[Span, ...]], read: Text, skips: int) -> list[TextSource]:
    """Returns the text that each task reads: of files, or of a column in their rows."""
    if read.column is None:
        return [TextSource(spans, read.keys) for spans in tasks]
    return [
        TextSource(source.spans, read.keys, msgspec.structs.replace(source, spans=source.spans[:1]))
        for source in row_sources(tasks, read, (read.column,), skips)
    ]


def _by_quotes(tasks: Sequence[tuple[Span, ...]], form: Csv) -> list[Beginning]:
    found, state = list[Beginning](), False
    for spans in tasks:
        found.append(Beginning(state and spans[0].start > 0))
        state = (found[-1].inside and len(spans) == 1) ^ (_count(spans[-1], form) % 2 == 1)
    return found


def _count(span: Span, form: Csv) -> int:
    """Returns the number of quotes below the header in a span, if another span of its file follows."""
    if span.stop >= span.size:
        return 0
    with open_input(span.path, span.state) as fd, reading(span.path):
        return count_byte(fd, form.quote.encode(), max(span.start, read_header(fd, span.path, form).end), span.stop)


def _first_rows(tasks: Sequence[tuple[Span, ...]], form: Csv) -> list[Beginning]:
    found, at, path = list[Beginning](), 0, b""
    for spans in tasks:
        span = spans[0]
        if not span.start:
            found.append(Beginning())
            continue
        if span.path != path:  # else the count goes on where the last one ended
            at, path = 0, span.path
        with open_input(span.path, span.state) as fd, reading(span.path):
            header = read_header(fd, span.path, form)
            _, at = count_rows(fd, form, header, max(at, header.end), span.start)
        found.append(Beginning(first_row=at))
    return found
