"""Finds the table in the first lines of a CSV file: its delimiter, its header below titles and comments, its edges.

Wherever the lines allow two readings, the plain one wins: the delimiter that the file's name implies, and the first
line as the header. No guess drops a complete row below the header, or a table above it.
"""

from __future__ import annotations

import csv
import itertools
import re
from collections import Counter

from mrcore.base.tuples import NamedTuple
from mrcore.formats.csv.csv_header import DELIMITERS, TITLE_LINES_MAX, Split, split_rows
from mrcore.formats.csv.csv_records import (
    Record,
    are_outliers,
    are_years,
    columns_of,
    first_table,
    has_one_width,
    has_quoted_numbers,
    is_row,
    is_sentence,
    is_value,
    kind_of,
    names_numbers,
    resembles_rows,
    split_records,
)
from mrcore.formats.csv.csv_single_header import single_header

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class Layout(NamedTuple):
    """Where the table is. Lines are counted from 0.

    Attributes:
        header_line: the number of lines above the header, if any of them is not blank; else 0.
        header: its fields.
        has_comments: some lines begin with ``#`` and are no complete rows.
        has_spaces: a space follows each delimiter.
        leading, trailing: numbers of columns at the edges without a name and without values.
        is_row: the header is no header, but the first row.
        are_outliers: its ints ascend, and lie far outside the numbers below them.
        names_numbers: it has names over columns of numbers or times.
        resembles_rows: the header looks like the rows below it.
        is_distinctive: no row can be mistaken for the header.
        has_row_names: the rows begin with a field that the header lacks, as R writes them.
        second_header: a line below the header that looks like one, too; else 0.
        hash_line: the header or the first row that may be a comment; else empty.
    """

    header_line: int = 0
    header: tuple[str, ...] = ()
    has_comments: bool = False
    has_spaces: bool = False
    leading: int = 0
    trailing: int = 0
    is_row: bool = False
    are_outliers: bool = False
    names_numbers: bool = False
    resembles_rows: bool = False
    is_distinctive: bool = False
    has_row_names: bool = False
    second_header: int = 0
    hash_line: str = ""


def find_delimiter(lines: Sequence[str], split: Split, implied: str, *, has_header: bool) -> tuple[str, str]:
    """Returns the delimiter that divides the header and most rows into as many fields, and one that may be meant.

    Args:
        split: has the delimiter that counts if none does.
        implied: the delimiter that the file's name implies; empty: it implies none.
    """
    usual = implied or split.delimiter
    plain = split_records(lines, split._replace(delimiter=usual))
    width = len(plain[0].cells) if has_one_width(plain) else 0
    scores = {}
    unproven = ""
    for delimiter in dict.fromkeys(usual + DELIMITERS):
        if delimiter == split.quote or not any(delimiter in line for line in lines):
            continue
        records = plain if delimiter == usual else split_records(lines, split._replace(delimiter=delimiter))
        index = _find_header(records, split._replace(delimiter=delimiter))[0] if has_header else 0
        titles = [record for record in records[:index] if not record.has_hash]
        table = [record for record in records[index:] if not record.has_hash] or records[index:]
        if not table or len(table[0].cells) < 2:
            continue
        if delimiter != usual and sum(len(record.cells) > 1 for record in table) <= len(table) / 2:
            continue
        has_bare_title = bool(titles) and len(titles[0].cells) < len(table[0].cells)  # padding shows the delimiter
        if delimiter != usual and has_bare_title and not names_numbers(table[0], table[1:]):
            # The title may as well be the header of one column.
            if len(table[0].cells) < 3:
                continue
            if width == 1 and not _is_apart(titles[-1], table[0]):
                unproven = delimiter
                continue
        fit = sum(record.fits(len(table[0].cells)) for record in table) / len(table)
        scores[delimiter] = (round(fit, 1), not _splits_numbers(delimiter, table), -len(titles), len(table[0].cells))
    best = max(scores, key=scores.__getitem__, default=usual)
    if implied and width > 1 and best != implied:
        return implied, best
    return best, "" if scores else unproven


def _splits_numbers(delimiter: str, table: Sequence[Record]) -> bool:
    """Whether all commas of the rows are decimal commas between semicolons or tabs."""
    return delimiter == "," and all(
        re.search(r"[;\t]", row.text) and not re.search(r"(?<!\d),|,(?!\d)", row.text) for row in table[1:] or table
    )


def find_layout(lines: Sequence[str], split: Split, names: Sequence[str] | None, *, finds_header: bool) -> Layout:
    """Returns where the table is.

    Args:
        names: of the columns, if the file has no header.
        finds_header: False: it is the first line.
    """
    records = split_records(lines, split)
    if not records:
        return Layout()
    index, later_index = _find_header(records, split) if finds_header and names is None else (0, 0)
    header = records[index] if names is None else Record(-1, list(names))
    above = records[:index]
    below = records[index + 1 :] if names is None else records
    width = len(header.cells)
    rows = [row for row in below if row.cells != header.cells and (not row.has_hash or row.fits(width))]
    comments = [record for record in above if record.has_hash and (width == 1 or not record.fits(width))]
    comments += [record for record in below if record.has_hash and not record.fits(width)]
    layout = _layout_of_rows(header, rows, split)._replace(has_comments=bool(comments))
    if names is not None:
        return layout
    has_second_header = len(rows) > 2 and width > 1 and names_numbers(rows[0], rows[1:])
    is_like_rows = resembles_rows(header, rows)
    is_proven = names_numbers(header, rows)
    has_outliers = are_outliers(header, rows)
    has_labels = (has_outliers or are_years(header.cells)) and not all(map(is_value, header.cells))
    # mrcore sets a row apart from an equal header by quoting all its fields, unless the header has these quotes.
    may_equal_row = _is_own_header(header, split) and not re.sub(r'"[^"]*"', "", header.text).strip(",\t\n")
    later_line = records[later_index].line if later_index else _wider_header(header, rows)
    if width > 1 and header.text.startswith("# ") and rows and not resembles_rows(rows[0], rows[1:]):
        layout = layout._replace(hash_line=header.text.strip())
    return layout._replace(
        header_line=header.line if index else 0,
        header=tuple(header.cells),
        is_row=not has_second_header and all(record.has_hash for record in above) and is_row(header, rows),
        are_outliers=has_outliers,
        names_numbers=is_proven,
        resembles_rows=is_like_rows and not has_quoted_numbers(header, rows),
        is_distinctive=not may_equal_row and (is_proven or (width > 1 and (not is_like_rows or has_labels))),
        has_row_names=not layout.trailing and _has_row_names(header, rows, split.delimiter),
        second_header=rows[0].line if has_second_header and not later_line else later_line,
    )


def _wider_header(header: Record, rows: Sequence[Record]) -> int:
    """Returns the line at which a wider table begins below a blank line, or 0."""
    for index, (before, row) in enumerate(itertools.pairwise(rows), 1):
        if row.filled > header.filled and _is_apart(before, row) and names_numbers(row, rows[index + 1 :]):
            return row.line
    return 0


def _layout_of_rows(header: Record, rows: Sequence[Record], split: Split) -> Layout:
    """Returns what the rows below a header say. One that the user has stated has no text."""
    is_used = [any(cells) for cells in columns_of([header, *rows])]
    if _has_blank_names(header, split):
        is_used[: len(header.cells)] = [True] * len(header.cells)
    return Layout(
        has_spaces=_has_spaces([record.text for record in (header, *rows) if record.text], split.delimiter),
        leading=is_used.index(True) if any(is_used) else 0,
        trailing=is_used[::-1].index(True) if any(is_used) else 0,
        hash_line=next((row.text.strip() for row in rows if row.text.startswith("# ")), ""),
    )


def _has_blank_names(header: Record, split: Split) -> bool:
    """Whether the blank cells of a line are names, and no padding: it is just what mrcore writes for these names."""
    return header.filled < len(header.cells) and _is_own_header(header, split)


def _is_own_header(header: Record, split: Split) -> bool:
    if '"' not in header.text or split.delimiter not in ",\t":
        return False
    try:
        names, _ = next(split_rows([header.text], split._replace(skip_spaces=False)))
    except csv.Error:  # a quote behind a space spans lines
        return False
    return len(set(names)) == len(names) and single_header(names, split.delimiter.encode()) == header.text.encode()


def _has_row_names(header: Record, rows: Sequence[Record], delimiter: str) -> bool:
    """Whether each row has one more field than the header, and the first ones differ."""
    width = len(header.cells)
    if len(rows) < 2 or any(len(row.cells) != width + 1 for row in rows):
        return False
    if ", " not in header.text and all(", " in row.text and '"' not in row.text for row in rows) and delimiter == ",":
        return False  # text such as Smith, John lacks its quotes
    labels = [row.cells[0] for row in rows]
    if width == 1:  # where a header is more often a title, and a comma a decimal one
        are_counted = labels == [str(number + 1) for number in range(len(rows))]
        return are_counted and (delimiter != "," or rows[0].is_quoted("1"))
    return len(set(labels)) == len(rows) and all(labels)


def _find_header(records: Sequence[Record], split: Split) -> tuple[int, int]:
    """Returns the index of the header, and that of the header of a wider table further down, or 0.

    The header is the first record, unless titles or comments are above a better one.
    """
    rows = [record for record in records if record.filled and not record.has_hash]
    if not rows or _has_blank_names(records[0], split):
        return 0, 0
    width = Counter(len(row.cells) for row in reversed(rows)).most_common(1)[0][0]
    used = sum(map(any, columns_of(rows[len(rows) // 2 :])))  # columns with values in later rows, which are no titles
    end = records.index(rows[0])
    sentences = [record for record in records[:end] if is_sentence(record, records[end:], split.delimiter)]
    start = 0
    table = list(records)
    if sentences or width == 1 or not has_one_width(records):  # otherwise no line is a comment
        start = _behind_comments(records, end, sentences, width, used)
        table = [one for one in records[start:] if not one.has_hash or one is records[start]]
    candidates = table[: TITLE_LINES_MAX + sum(record.has_hash for record in table)]
    for least in (used, max(2, used - 1)):  # a column of row labels may have no name
        for index, record in enumerate(candidates):
            lacks_row_names = record.filled == len(record.cells) == width - 1 == used
            if record.filled < least or not (record.fits(width) or lacks_row_names):
                continue
            if not index:
                return start, 0
            if not _is_below_titles(table, index):
                break
            upper = first_table(table[:index])
            return (records.index(record), 0) if upper is None else (records.index(table[upper]), records.index(record))
    return start, 0


def _behind_comments(records: Sequence[Record], end: int, sentences: Sequence[Record], width: int, used: int) -> int:
    """Returns the index of the first record that is no comment: ``end``, unless the header begins with ``#``, too."""
    last = records[end - 1]
    if not end or not last.has_hash:
        return end if any(one.has_hash for one in records[:end]) else 0
    header, *rows = records[end:]
    if not last.fits(width) or last.filled < used or names_numbers(header, rows):
        return end
    has_only_names = {*map(kind_of, header.cells)} == {"text"} and not resembles_rows(header, rows)
    if last in sentences and (has_only_names or are_outliers(header, rows)):
        return end
    first = end - 1
    if last.cells[0].startswith("# "):
        # Above one column, every comment is as complete as a header.
        return first if width > 1 and resembles_rows(header, records[end:]) else end
    for record in reversed(records[:first]):  # rows may begin with # as well
        if not record.fits(width) or record.filled < min(used, 2) or record.cells[0].startswith(("# ", "##")):
            break
        first -= 1
    return first


def _is_apart(title: Record, header: Record) -> bool:
    """Whether a blank line, or one of delimiters alone, is above a header."""
    return not title.filled or header.line > title.line + title.text.count("\n")


def _is_below_titles(table: Sequence[Record], index: int) -> bool:
    """Whether a record is the header, and those before it are titles."""
    titles = table[:index]
    header = table[index]
    rows = table[index + 1 :]
    if not rows or header.filled < 2:
        return False
    is_apart = _is_apart(titles[-1], header)
    is_proven = names_numbers(header, rows)
    if not is_proven and resembles_rows(header, rows) and not (are_years(header.cells) or are_outliers(header, rows)):
        return False
    is_unique = len(set(header.cells)) >= header.filled
    are_short = all(2 * title.filled <= header.filled for title in titles)
    if len(titles[0].cells) >= len(header.cells):  # it could be the header, with unnamed columns
        are_several = are_short and sum(title.filled > 0 for title in titles) > 1
        if is_proven:
            return is_apart or are_several or _is_title(titles[0], header)
        if is_apart and all(_is_title(title, header) for title in titles):
            return is_unique
        if are_several:  # they are rows only if most rows are as empty
            are_like_rows = 2 * sum(0 < row.filled <= titles[0].filled for row in rows) > len(rows)
        else:
            are_like_rows = any(row.filled and _is_mostly_empty(row, header) for row in rows)
        # Above two columns no line is mostly empty, so it takes several words above full rows.
        is_phrase = titles[0].filled == 1 and " " in titles[0].cells[0] and all(row.filled > 1 for row in rows)
        is_heading = _is_mostly_empty(titles[0], header) or (are_several and is_phrase)
        # Names at the right, over unnamed columns of labels, are more often a header.
        has_last_name = bool(titles[0].cells[len(header.cells) - 1])
        return is_unique and is_heading and are_short and not are_like_rows and not has_last_name
    if is_proven:
        return is_apart or are_short or not any(names_numbers(one, rows) and one.fits(header.filled) for one in titles)
    return (
        are_short and is_unique and (is_apart or (header.filled > 2 and len(titles[0].cells) > 1) or header.filled > 3)
    )


def _is_mostly_empty(record: Record, header: Record) -> bool:
    return 2 * record.filled < header.filled


def _is_title(record: Record, header: Record) -> bool:
    """Whether a record is mostly empty, or has only one cell, above the first name of a header."""
    first = next(index for index, name in enumerate(header.cells) if name)
    return _is_mostly_empty(record, header) or (record.filled == 1 and any(record.cells[: first + 1]))


def _has_spaces(lines: Sequence[str], delimiter: str) -> bool:
    def is_spaced(line: str) -> bool:
        line = re.sub(r'"[^"]*"', "x", line).rstrip(f"{delimiter} \r\n")
        return 0 < line.count(delimiter) == line.count(delimiter + " ")

    return bool(lines) and delimiter != " " and is_spaced(lines[0]) and sum(map(is_spaced, lines)) > 0.8 * len(lines)
