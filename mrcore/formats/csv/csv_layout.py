"""Locates the table in a CSV sample: its delimiter, its header below titles and comments, and empty edge columns.

If the sample is ambiguous, the default wins: the delimiter that the file name implies, and the first line as the
header. No heuristic drops a complete row below the header, or a table above it.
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
    is_number_or_time,
    is_row,
    is_sentence,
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
    """The position and shape of the table in a CSV file. Line numbers start at 0.

    Attributes:
        header_line: the number of lines above the header, or 0 if all of them are blank.
        header: the fields of the header.
        has_comments: some lines begin with ``#`` and are not complete rows.
        has_spaces: a space follows each delimiter.
        leading, trailing: the number of unnamed, empty columns at the left and right edge.
        is_row: the supposed header is really the first data row.
        are_outliers: the integers in the header ascend, and lie far outside the range of the numbers below them.
        names_numbers: the header has text above columns of numbers or times.
        resembles_rows: the header looks like the rows below it.
        is_distinctive: no row can be mistaken for the header.
        has_row_names: the rows begin with a field that the header lacks, as R writes them.
        second_header: the number of a later line that also looks like a header, or 0.
        hash_line: the text of the header or of the first row that could be a comment, or empty.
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
    """Detects the delimiter that splits the header and most rows into the same number of fields.

    Args:
        split: holds the delimiter to fall back to.
        implied: the delimiter that the file name implies, or empty.

    Returns:
        The chosen delimiter, and a plausible alternative or an empty string.
    """
    default = implied or split.delimiter
    default_records = split_records(lines, split._replace(delimiter=default))
    width = len(default_records[0].cells) if has_one_width(default_records) else 0
    scores = {}
    alternative = ""
    for delimiter in dict.fromkeys(default + DELIMITERS):
        if delimiter == split.quote or not any(delimiter in line for line in lines):
            continue
        records = default_records if delimiter == default else split_records(lines, split._replace(delimiter=delimiter))
        index = _find_header(records, split._replace(delimiter=delimiter))[0] if has_header else 0
        titles = [record for record in records[:index] if not record.has_hash]
        table = [record for record in records[index:] if not record.has_hash] or records[index:]
        if not table or len(table[0].cells) < 2:
            continue
        if delimiter != default and sum(len(record.cells) > 1 for record in table) <= len(table) / 2:
            continue
        # A title that is padded with delimiters to the table's width would confirm the delimiter; a bare title does
        # not.
        has_bare_title = bool(titles) and len(titles[0].cells) < len(table[0].cells)
        if delimiter != default and has_bare_title and not names_numbers(table[0], table[1:]):
            # The title could equally be the header of a single-column file.
            if len(table[0].cells) < 3:
                continue
            if width == 1 and not _is_apart(titles[-1], table[0]):
                alternative = delimiter
                continue
        fit = sum(record.fits(len(table[0].cells)) for record in table) / len(table)
        # Rank by the share of rows that fit, then by not splitting numbers, fewer titles, and more columns.
        scores[delimiter] = (round(fit, 1), not _splits_numbers(delimiter, table), -len(titles), len(table[0].cells))
    best = max(scores, key=scores.__getitem__, default=default)
    if implied and width > 1 and best != implied:
        return implied, best
    return best, "" if scores else alternative


def _splits_numbers(delimiter: str, table: Sequence[Record]) -> bool:
    """Whether the delimiter is a comma, but all commas look like decimal commas in semicolon- or tab-separated rows."""
    return delimiter == "," and all(
        re.search(r"[;\t]", row.text) and not re.search(r"(?<!\d),|,(?!\d)", row.text) for row in table[1:] or table
    )


def find_layout(lines: Sequence[str], split: Split, names: Sequence[str] | None, *, finds_header: bool) -> Layout:
    """Locates the header in the first lines of a CSV file, and describes the table below it.

    Args:
        names: the column names, if the file has no header.
        finds_header: search for the header below titles and comments. If False, the first line is the header.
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
    has_labels = (has_outliers or are_years(header.cells)) and not all(map(is_number_or_time, header.cells))
    # mrcore quotes every field of a row that equals the header. That does not distinguish the two if the header is
    # fully quoted as well.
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
    """Detects empty edge columns, spaces after delimiters, and rows that may be comments.

    ``header.text`` is empty if the user supplied the column names.
    """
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
    """Whether a line's blank fields are column names rather than padding, judging by mrcore's own quoting style."""
    return header.filled < len(header.cells) and _is_own_header(header, split)


def _is_own_header(header: Record, split: Split) -> bool:
    """Whether a line contains quotes and is exactly the header that mrcore would write for its fields."""
    if '"' not in header.text or split.delimiter not in ",\t":
        return False
    try:
        names, _ = next(split_rows([header.text], split._replace(skip_spaces=False)))
    except csv.Error:  # a quoted field after a space spans lines
        return False
    return len(set(names)) == len(names) and single_header(names, split.delimiter.encode()) == header.text.encode()


def _has_row_names(header: Record, rows: Sequence[Record], delimiter: str) -> bool:
    """Whether the rows start with R-style row names: a unique first field for which the header has no name."""
    width = len(header.cells)
    if len(rows) < 2 or any(len(row.cells) != width + 1 for row in rows):
        return False
    if ", " not in header.text and all(", " in row.text and '"' not in row.text for row in rows) and delimiter == ",":
        return False  # the extra field comes from unquoted text such as Smith, John
    labels = [row.cells[0] for row in rows]
    if width == 1:  # be stricter: a one-field header is more often a title, and a comma a decimal comma
        are_row_numbers = labels == [str(number + 1) for number in range(len(rows))]
        return are_row_numbers and (delimiter != "," or rows[0].is_quoted("1"))
    return len(set(labels)) == len(rows) and all(labels)


def _find_header(records: Sequence[Record], split: Split) -> tuple[int, int]:
    """Returns the index of the header record, and the index of a wider table's header further down, or 0.

    The header is the first record, unless that is a title or a comment above a better candidate.
    """
    rows = [record for record in records if record.filled and not record.has_hash]
    if not rows or _has_blank_names(records[0], split):
        return 0, 0
    width = Counter(len(row.cells) for row in reversed(rows)).most_common(1)[0][0]
    # Count the columns with values in the second half of the rows, where there are no titles.
    used_columns = sum(map(any, columns_of(rows[len(rows) // 2 :])))
    end = records.index(rows[0])
    sentences = [record for record in records[:end] if is_sentence(record, records[end:], split.delimiter)]
    start = 0
    table = list(records)
    if sentences or width == 1 or not has_one_width(records):  # otherwise no line is a comment
        start = _skip_leading_comments(records, end, sentences, width, used_columns)
        table = [record for record in records[start:] if not record.has_hash or record is records[start]]
    candidates = table[: TITLE_LINES_MAX + sum(record.has_hash for record in table)]
    for filled_min in (used_columns, max(2, used_columns - 1)):  # a column of row labels may have no name
        for index, record in enumerate(candidates):
            lacks_row_names = record.filled == len(record.cells) == width - 1 == used_columns
            if record.filled < filled_min or not (record.fits(width) or lacks_row_names):
                continue
            if not index:
                return start, 0
            if not _is_below_titles(table, index):
                break
            upper_table = first_table(table[:index])
            return (
                (records.index(record), 0)
                if upper_table is None
                else (records.index(table[upper_table]), records.index(record))
            )
    return start, 0


def _skip_leading_comments(
    records: Sequence[Record], end: int, sentences: Sequence[Record], width: int, used_columns: int
) -> int:
    """Returns the index of the first record after the leading comments. The header itself may begin with ``#``.

    Args:
        end: the index of the first non-empty record that does not begin with ``#``.
        sentences: the records before ``end`` that read like prose.
        width: the most common number of fields in a row.
        used_columns: the number of columns that have values.
    """
    last = records[end - 1]
    if not end or not last.has_hash:
        return end if any(record.has_hash for record in records[:end]) else 0
    header, *rows = records[end:]
    if not last.fits(width) or last.filled < used_columns or names_numbers(header, rows):
        return end
    has_only_names = {*map(kind_of, header.cells)} == {"text"} and not resembles_rows(header, rows)
    if last in sentences and (has_only_names or are_outliers(header, rows)):
        return end
    first = end - 1
    if last.cells[0].startswith("# "):
        # With a single column, every comment has as many fields as a header.
        return first if width > 1 and resembles_rows(header, records[end:]) else end
    for record in reversed(records[:first]):  # rows may begin with # as well
        if not record.fits(width) or record.filled < min(used_columns, 2) or record.cells[0].startswith(("# ", "##")):
            break
        first -= 1
    return first


def _is_apart(title: Record, header: Record) -> bool:
    """Whether a blank line, or a line of only delimiters, separates a header from the text above it."""
    return not title.filled or header.line > title.line + title.text.count("\n")


def _is_below_titles(table: Sequence[Record], index: int) -> bool:
    """Whether ``table[index]`` is the header, and all records before it are titles."""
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
    if len(titles[0].cells) >= len(header.cells):  # the first title could be a header with unnamed columns
        has_several_titles = are_short and sum(title.filled > 0 for title in titles) > 1
        if is_proven:
            return is_apart or has_several_titles or _is_title(titles[0], header)
        if is_apart and all(_is_title(title, header) for title in titles):
            return is_unique
        if has_several_titles:  # the titles are data only if most rows are equally sparse
            are_like_rows = 2 * sum(0 < row.filled <= titles[0].filled for row in rows) > len(rows)
        else:
            are_like_rows = any(row.filled and _is_mostly_empty(row, header) for row in rows)
        # With two columns no line is mostly empty, so require a multi-word title above full rows.
        is_phrase = titles[0].filled == 1 and " " in titles[0].cells[0] and all(row.filled > 1 for row in rows)
        is_heading = _is_mostly_empty(titles[0], header) or (has_several_titles and is_phrase)
        # A line with names on the right, and none above the row labels, is more often a header.
        has_last_name = bool(titles[0].cells[len(header.cells) - 1])
        return is_unique and is_heading and are_short and not are_like_rows and not has_last_name
    if is_proven:
        return (
            is_apart
            or are_short
            or not any(names_numbers(title, rows) and title.fits(header.filled) for title in titles)
        )
    return (
        are_short and is_unique and (is_apart or (header.filled > 2 and len(titles[0].cells) > 1) or header.filled > 3)
    )


def _is_mostly_empty(record: Record, header: Record) -> bool:
    """Whether a record has fewer than half as many non-empty fields as the header."""
    return 2 * record.filled < header.filled


def _is_title(record: Record, header: Record) -> bool:
    """Whether a record looks like a title: mostly empty, or a single value at or left of the header's first name."""
    first = next(index for index, name in enumerate(header.cells) if name)
    return _is_mostly_empty(record, header) or (record.filled == 1 and any(record.cells[: first + 1]))


def _has_spaces(lines: Sequence[str], delimiter: str) -> bool:
    """Whether a space follows every delimiter in the first line and in more than 80 % of all lines."""

    def is_spaced(line: str) -> bool:
        line = re.sub(r'"[^"]*"', "x", line).rstrip(f"{delimiter} \r\n")
        return 0 < line.count(delimiter) == line.count(delimiter + " ")

    return bool(lines) and delimiter != " " and is_spaced(lines[0]) and sum(map(is_spaced, lines)) > 0.8 * len(lines)
