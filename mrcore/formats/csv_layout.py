"""Finds the table in the first lines of a CSV file: its delimiter, its header below titles and comments, its edges.

The standard library's lenient parser splits these few lines. Wherever they allow two readings, the plain one wins: the
delimiter that the file's name suggests, and the first line as the header.
"""

from __future__ import annotations

import csv
import io
import itertools
import re
from collections import Counter

from mrcore.formats.csv_header import TITLE_LINES_MAX, Split, split_rows
from mrcore.kernels.csv import is_missing
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

DELIMITERS = ",\t;|"
_LINES, _BYTES = 200, 64 << 10  # that are looked at behind the leading comments; of long lines, at least three
_NUMBER = re.compile(r"[-+]?[.,]?\d[\d.,:/ T+-]*(?:[eE][-+]?\d+|Z)?")  # or a date, or a time
_ESCAPED = re.compile(r'\\"[^,;|\t\r\n]')  # a quote behind a backslash that ends no field
_YEAR = re.compile(r"(?:19|20)\d\d")


class Record(NamedTuple):
    """The fields of a line that is not blank, without blanks around them, and the number of its first line from 0."""

    line: int
    cells: list[str]

    @property
    def filled(self) -> int:
        """The number of fields that are not empty."""
        return len(self.cells) - self.cells.count("")

    @property
    def has_hash(self) -> bool:
        """Whether it begins as comments do."""
        return self.cells[0].startswith("#")


class Layout(NamedTuple):
    """Where the table is.

    Attributes:
        header_line: the number of lines above the header, if any of them is not blank; else 0.
        has_comments: lines that begin with ``#`` are no rows.
        has_spaces: a space follows each delimiter.
        leading, trailing: numbers of columns at the edges without a name and without values.
        is_data: the header looks like the rows below it.
        is_distinctive: no row can be mistaken for the header.
        has_row_names: the rows begin with a field that the header lacks, as R writes them.
        second_header: the number, from 0, of a line below the header that looks like one, too; else 0.
        hash_row: the first row that may be a comment; else empty.
    """

    header_line: int = 0
    has_comments: bool = False
    has_spaces: bool = False
    leading: int = 0
    trailing: int = 0
    is_data: bool = False
    is_distinctive: bool = False
    has_row_names: bool = False
    second_header: int = 0
    hash_row: str = ""


def first_lines(text: bytes, *, is_whole: bool) -> list[str]:
    """Returns the lines to look at."""
    found, size, count = list[str](), 0, 0
    for line in io.BytesIO(text):
        if count >= _LINES or (size > _BYTES and count >= 3) or not (is_whole or line.endswith(b"\n")):
            break
        found.append(line.decode("utf-8", "replace"))
        if count or not (line.startswith(b"#") or line.isspace()):
            size, count = size + len(line), count + 1
    return found


def find_delimiter(lines: Sequence[str], usual: str, split: Split, *, has_header: bool) -> str:
    """Returns the delimiter that divides the header and most rows into as many fields."""
    scores = {}
    for delimiter in dict.fromkeys(usual + DELIMITERS):
        if delimiter != split.quote and any(delimiter in line for line in lines):
            records = _records(lines, split._replace(delimiter=delimiter))
            table = records[(index := _header_index(records) if has_header else 0) :]
            is_titled = any(not one.has_hash for one in records[:index])
            if is_titled and delimiter != usual and len(table[0].cells) < 3 and not _is_header(table[0], table[1:]):
                continue  # the title may as well be the header of one column
            table = [one for one in table if not one.has_hash] or table
            if not table or (width := len(table[0].cells)) < 2:
                continue
            fit = sum(_fits(one, width) for one in table) / len(table)
            if delimiter == usual or sum(len(one.cells) > 1 for one in table) > len(table) / 2:
                scores[delimiter] = (round(fit, 1), not _splits_numbers(lines, delimiter, table), width)
    return max(scores, key=scores.__getitem__, default=usual)


def _fits(record: Record, width: int) -> bool:
    return len(record.cells) >= width and not any(record.cells[width:])


def _splits_numbers(lines: Sequence[str], delimiter: str, table: Sequence[Record]) -> bool:
    """Whether all commas of the rows are decimal commas between semicolons or tabs."""
    rows = [lines[one.line] for one in table[1:] or table]
    return delimiter == "," and all(
        re.search(r"[;\t]", row) and not re.search(r"(?<!\d),|,(?!\d)", row) for row in rows
    )


def find_layout(lines: Sequence[str], split: Split, names: Sequence[str] | None, *, finds_header: bool) -> Layout:
    """Returns where the table is.

    Args:
        names: of the columns, if the file has no header.
        finds_header: False: it is the first line.
    """
    records = _records(lines, split)
    if not records:
        return Layout()
    index = _header_index(records) if names is None and finds_header else 0
    header = records[index] if names is None else Record(-1, list(names))
    width, below = len(header.cells), records[index + (names is None) :]
    used = _used(below)
    hashes = [one for one in below if one.has_hash]
    is_above = any(one.has_hash for one in records[:index])
    has_comments = (is_above or bool(hashes)) and all(
        _is_comment(one, width, used, is_above=is_above) for one in hashes
    )
    rows = [one for one in below if one.cells != header.cells and not (has_comments and one.has_hash)]
    is_used = [any(cells) for cells in itertools.zip_longest(header.cells, *[one.cells for one in rows])]
    edges = (is_used.index(True), is_used[::-1].index(True)) if any(is_used) else (0, 0)
    shown = [lines[one.line] for one in (*([header] if names is None else ()), *rows)]
    is_data = names is None and _is_data(header, rows)
    return Layout(
        header.line if index else 0, has_comments, _has_spaces(shown, split.delimiter), *edges, is_data,
        names is None and not is_data and (width > 1 or _is_header(header, rows)),
        names is None and width > 1 and not edges[1] and _has_row_names(shown[1:], rows, width, split),
        rows[0].line if names is None and len(rows) > 2 and width > 1 and _is_header(rows[0], rows[1:]) else 0,
        next((lines[one.line].strip() for one in rows if width > 1 and lines[one.line].startswith("# ")), ""),
    )  # fmt: skip


def _has_row_names(lines: Sequence[str], rows: Sequence[Record], width: int, split: Split) -> bool:
    """Whether each row has one more field than the header, and the first ones are quoted and differ."""
    are_wider = len(rows) > 1 and all(len(one.cells) == width + 1 for one in rows)
    are_quoted = bool(split.quote) and all(line.startswith(split.quote) for line in lines)
    return are_wider and are_quoted and len({one.cells[0] for one in rows}) == len(rows)


def _records(lines: Sequence[str], split: Split) -> list[Record]:
    found, line = [], 0
    if any(_ESCAPED.search(one) for one in lines):
        lines = [re.sub(r'\\["\\]', "_", one) for one in lines]
    try:
        for cells, end in split_rows(lines, split._replace(skip_spaces=split.delimiter != " ")):
            cells = [cell.strip() for cell in cells]
            if len(cells) > 1 or any(cells):
                found.append(Record(line, cells))
            line = end
    except csv.Error:  # the lines before it must do
        pass
    return found


def _used(records: Sequence[Record]) -> int:
    """Returns how many columns have values in the later rows, among which there are no titles."""
    rows = [one.cells for one in records if one.filled and not one.has_hash]
    return sum(any(cells) for cells in itertools.zip_longest(*rows[len(rows) // 2 :]))


def _is_comment(record: Record, width: int, used: int, *, is_above: bool) -> bool:
    """Whether a line below the header that begins with ``#`` is no row."""
    if not _fits(record, width):
        return True
    return record.cells[0].startswith("# ") and (is_above or record.filled == 1 < used)


def _header_index(records: Sequence[Record]) -> int:
    """Returns the index of the header: the first record, unless titles or comments are above a better one."""
    widths = Counter([len(one.cells) for one in records if not one.has_hash and one.filled][::-1])
    if not widths:
        return 0
    width, used = widths.most_common(1)[0][0], _used(records)
    start = _behind_comments(records, width, used)
    table = [one for one in records[start:] if not one.has_hash or one is records[start]]
    for least in (used, max(2, used - 1)):  # a column of row labels may have no name
        for index, one in enumerate(table[:TITLE_LINES_MAX]):
            if one.filled >= least and (_fits(one, width) or one.filled == len(one.cells) == width - 1 == used):
                if not index or _is_below_titles(table, index):
                    return records.index(one)
                break
    return start


def _behind_comments(records: Sequence[Record], width: int, used: int) -> int:
    """Returns the index of the first record that is no comment. A header may begin with ``#``, too."""
    end = next(index for index, one in enumerate(records) if not one.has_hash and one.filled)
    last = records[end - 1]
    if not end or not last.has_hash:
        return end if any(one.has_hash for one in records[:end]) else 0
    if not _fits(last, width) or last.filled < used or _is_header(records[end], records[end + 1 :]):
        return end
    first = end - 1  # rows may begin with # as well
    while first and not last.cells[0].startswith("# ") and _is_like_row(records[first - 1], width, used):
        first -= 1
    return first if not last.cells[0].startswith("# ") or _is_data(records[end], records[end:]) else end


def _is_like_row(record: Record, width: int, used: int) -> bool:
    return _fits(record, width) and record.filled >= min(used, 2) and not record.cells[0].startswith(("# ", "##"))


def _is_below_titles(table: Sequence[Record], index: int) -> bool:
    """Whether a record is the header, and those before it are titles."""
    titles, header, rows = table[:index], table[index], table[index + 1 :]
    if not rows or header.filled < 2:
        return False
    is_apart = not titles[-1].filled or header.line > titles[-1].line + 1
    are_short = all(2 * one.filled <= header.filled for one in titles)
    if _is_header(header, rows):
        return is_apart or are_short or not any(_is_header(one, rows) and _fits(one, header.filled) for one in titles)
    if _is_data(header, rows):
        return False
    is_unique = len(set(header.cells)) >= header.filled
    return (
        are_short and is_unique and (is_apart or (header.filled > 2 and len(titles[0].cells) > 1) or header.filled > 3)
    )


def _is_gap(cell: str) -> bool:
    return is_missing(cell.encode()) or cell.lower() == "nan"


def _over_numbers(record: Record, rows: Sequence[Record]) -> Iterator[str]:
    """Yields the values of a record in the columns that have numbers or dates below it."""
    below = [one.cells for one in rows[:30] if not one.has_hash and (one.cells != record.cells or one is record)]
    for cell, values in zip(record.cells, itertools.zip_longest(*below), strict=False):
        given = [value for value in values if value and not _is_gap(value)]
        if given and sum(bool(_NUMBER.fullmatch(value)) for value in given) > 0.7 * len(given):
            yield cell


def _is_header(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record has names over columns of numbers."""
    cells = [cell for cell in _over_numbers(record, rows) if not _is_gap(cell)]
    return 2 * sum(not _NUMBER.fullmatch(cell) for cell in cells) > len(cells)


def _is_data(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record is like the rows below it. Years in order are names."""
    cells = [cell for cell in _over_numbers(record, rows or [record]) if not _is_gap(cell)]
    if not cells:
        columns = itertools.zip_longest(*[one.cells for one in rows])
        return sum(bool(cell) and cell in values for cell, values in zip(record.cells, columns, strict=False)) > 1
    are_years = len(cells) > 1 and all(map(_YEAR.fullmatch, cells)) and cells == sorted(set(cells))
    return not are_years and all(map(_NUMBER.fullmatch, cells))


def _has_spaces(lines: Sequence[str], delimiter: str) -> bool:
    def is_spaced(line: str) -> bool:
        line = re.sub(r'"[^"]*"', "x", line).rstrip(f"{delimiter} \r\n")
        return 0 < line.count(delimiter) == line.count(delimiter + " ")

    return bool(lines) and delimiter != " " and is_spaced(lines[0]) and sum(map(is_spaced, lines)) > 0.8 * len(lines)
