"""Parses the first lines of a CSV file, and tests whether they look like a header, a row, or a separate table.

The standard library's lenient parser splits these few lines. :mod:`mrcore.formats.csv.csv_layout` combines the tests
into a decision, and :mod:`mrcore.formats.csv.csv_single_header` applies them to the headers that it writes.
"""

from __future__ import annotations

import csv
import io
import itertools
import re

from mrcore.base.tuples import NamedTuple
from mrcore.formats.csv.csv_header import Split, split_rows
from mrcore.kernels.formats.csv import is_missing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

# Limits on the sample, not counting leading comments. At least three lines are sampled, however long.
_LINES = 200
_BYTES = 64 << 10
_ROWS = 30  # the number of rows used to classify a column
# The share of values that makes a column one of numbers or times. The rest allows for footnotes and totals.
_NUMERIC_SHARE_MIN = 0.7
_PREAMBLE_LINES_MAX = 20  # a longer block of key-value lines counts as a table
_RANKING_SHARE_MIN = 1 / 500  # rows that are smaller than the first by more have names above them, such as 201901
_INT = r"-?\d{1,19}"
_PLAIN_NUMBER = r"[-+]?(?:\d+(?:\.\d*|,\d\d?)?|\.\d+)(?:[eE][-+]?\d+)?"  # excludes the ambiguous 1,234
_ESCAPED = r'\\"[^,;|\t\r\n]'  # a backslash and a quote that do not end a field
_LIKE_VALUE = re.compile(r"[-+]?[.,]?\d[\d.,:/ T+-]*(?:[eE][-+]?\d+|Z)?")  # also ranges, versions and phone numbers
_NUMBER = r"[-+]?(?:\d+(?:[.,]\d+|[ '\u00a0\u202f]\d{3})*\.?|[.,]\d+)(?:[eE][-+]?\d+)?"
_MONTH = r"(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*\.?"
_DATE = (
    r"\d{4}([-/])\d\d?(?:\1\d\d?)?|\d{4}\.\d\d?\.\d\d?|\d\d?([-/.])\d\d?\2(?:\d\d)?\d\d"
    rf"|(?:[a-z]{{3}},? )?(?:\d\d?[-/ ]{_MONTH}[-/ ]|{_MONTH} +\d\d?,? )(?:\d\d)?\d\d"
)
_CLOCK = r"\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[ap]m)?(?: ?(?:z|utc|gmt|[-+]\d\d(?::?\d\d)?))?"
_TIME = rf"(?i)(?:{_DATE})(?:[t :]{_CLOCK})?|{_CLOCK}"


class Record(NamedTuple):
    """A non-blank line, or several lines if a quoted field spans them.

    Attributes:
        line: the number of its first line, from 0.
        cells: its fields, stripped of surrounding whitespace.
        text: its raw text.
    """

    line: int
    cells: list[str]
    text: str = ""

    @property
    def filled(self) -> int:
        """The number of fields that are not empty."""
        return len(self.cells) - self.cells.count("")

    @property
    def has_hash(self) -> bool:
        """Whether the record begins with ``#``, like a comment."""
        return self.text.startswith("#")

    def fits(self, width: int) -> bool:
        """Whether the record has at least ``width`` fields, and all further fields are empty."""
        return len(self.cells) >= width and not any(self.cells[width:])

    def is_quoted(self, cell: str) -> bool:
        """Whether this field value appears in quotes in the record's raw text."""
        return '"' + cell.replace('"', '""') + '"' in self.text


def first_lines(text: bytes, *, is_whole: bool) -> list[str]:
    """Decodes the first complete lines of a file for layout detection. Leading comments do not count to the limits."""
    lines = list[str]()
    size = 0
    count = 0
    for line in io.BytesIO(text):
        if count >= _LINES or (size > _BYTES and count >= 3) or not (is_whole or line.endswith(b"\n")):
            break
        lines.append(line.decode("utf-8", "replace"))
        if count or not (line.startswith(b"#") or line.isspace()):
            size = size + len(line)
            count = count + 1
    return lines


def split_records(lines: Sequence[str], split: Split) -> list[Record]:
    """Parses lines into records. Backslashes escape quotes only if the field counts would otherwise be uneven."""
    records = _records(lines, split)
    if has_one_width(records) or not any("\\" in line and re.search(_ESCAPED, line) for line in lines):
        return records
    return _records([re.sub(r'\\["\\]', "_", line) for line in lines], split)


def _records(lines: Sequence[str], split: Split) -> list[Record]:
    """Parses lines into records, omitting blank lines and a last record that is truncated inside quotes."""
    records: list[Record] = []
    start = 0
    try:
        for fields, end in split_rows(lines, split._replace(skip_spaces=split.delimiter != " ")):
            text = "".join(lines[start:end])
            is_truncated = end == len(lines) and end > start + 1 and fields[-1].endswith("\n") and text.count('"') % 2
            if (len(fields) > 1 or text.strip()) and not (is_truncated and records):
                records.append(Record(start, [field.strip() for field in fields], text))
            start = end
    except csv.Error:  # use the records parsed so far
        pass
    return records


def has_one_width(records: Sequence[Record]) -> bool:
    """Whether all records have the same number of fields."""
    return len({len(record.cells) for record in records}) == 1


def kind_of(cell: str) -> str:
    """Classifies a field as ``number``, ``time``, ``text`` or ``missing``."""
    if cell.isdecimal():
        return "number"
    if _is_missing_or_nan(cell):
        return "missing"
    if not any(map(str.isdecimal, cell)):  # for most files, this avoids compiling the patterns
        return "text"
    if re.fullmatch(_TIME, cell):
        return "time"
    return "number" if re.fullmatch(_NUMBER, cell) else "text"


def is_number_or_time(cell: str) -> bool:
    """Whether a field holds a number or a time."""
    return kind_of(cell) in ("number", "time")


def _is_missing_or_nan(cell: str) -> bool:
    return is_missing(cell.encode()) or cell.lower() == "nan"


def columns_of(records: Sequence[Record]) -> Iterator[tuple[str, ...]]:
    """Transposes records into columns, padding short records with empty fields."""
    return itertools.zip_longest(*[record.cells for record in records], fillvalue="")


def _columns_below(record: Record, rows: Sequence[Record], count: int = _ROWS) -> Iterator[list[str]]:
    """Yields the non-missing values of each column in the first ``count`` rows, ignoring repeats of ``record``."""
    for values in columns_of([row for row in rows[:count] if row.cells != record.cells] or rows[:1]):
        yield [value for value in values if value and not _is_missing_or_nan(value)]


def _fields_above_numbers(record: Record, rows: Sequence[Record]) -> list[str]:
    """Returns the non-missing fields of a record that lie above columns of numbers or times."""
    return [
        cell
        for cell, values in zip(record.cells, _columns_below(record, rows), strict=False)
        if not _is_missing_or_nan(cell)
        and sum(bool(_LIKE_VALUE.fullmatch(value)) for value in values) > _NUMERIC_SHARE_MIN * len(values)
    ]


def names_numbers(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record has mostly text above the columns of numbers and times, which proves that it is a header."""
    cells = _fields_above_numbers(record, rows)
    return 2 * sum(not _LIKE_VALUE.fullmatch(cell) for cell in cells) > len(cells)


def resembles_rows(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record looks like the rows below it.

    It does if its fields above columns of numbers and times all look like such values. If there are no such columns, at
    least two of its fields must recur in their columns. This is too weak to prove it a data row; see :func:`is_row`.
    """
    if cells := _fields_above_numbers(record, rows or [record]):
        return all(map(_LIKE_VALUE.fullmatch, cells))
    return sum(bool(cell) and cell in values for cell, values in zip(record.cells, columns_of(rows), strict=False)) > 1


def is_row(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record is a data row: it has a number or a time above every column of numbers or times.

    There must be at least one such column. A marker such as ``NA`` counts as a value, and so does an empty field if the
    other evidence is strong. Years, consecutive integers, and values that are quoted unlike those below them count as
    column names.
    """
    if not any(map(str.isdecimal, record.text)) or are_labels(record.cells) or has_quoted_numbers(record, rows):
        return False
    if not record.cells[0] and rows and all(row.cells[0] for row in rows):  # row labels, as pandas writes them
        return False
    matches: list[tuple[str, list[str]]] = []
    has_empty_cells = False
    for index, values in enumerate(_columns_below(record, rows or [record])):
        kinds = [*map(kind_of, values)]
        kind = max(("number", "time"), key=kinds.count)
        if kinds.count(kind) <= _NUMERIC_SHARE_MIN * len(kinds):
            continue
        if index >= len(record.cells) or kind_of(cell := record.cells[index]) not in (kind, "missing"):
            return False
        has_empty_cells |= not cell
        if kind_of(cell) == kind:
            matches.append((cell, values))
    if len(matches) != 1:
        return bool(matches)
    cell, values = matches[0]
    if has_empty_cells and cell != record.cells[0]:  # as in a header with unnamed columns
        return False
    return not _is_year(cell) or (bool(rows) and all(map(_is_year, values)))


def has_quoted_numbers(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record quotes a number or a time that its writer would normally not quote, marking it as a name."""
    for index, cell in enumerate(record.cells if '"' in record.text else ()):
        if not is_number_or_time(cell) or "," in cell or not record.is_quoted(cell):  # a comma may need the quotes
            continue
        below = [(row, row.cells[index]) for row in rows[:_ROWS] if index < len(row.cells)]
        are_quoted = [row.is_quoted(value) for row, value in below if is_number_or_time(value) and "," not in value]
        has_bare_cells = any(other and not record.is_quoted(other) for other in record.cells)
        if not any(are_quoted) and (are_quoted or has_bare_cells or not rows):
            return True
    return False


def _is_year(cell: str) -> bool:
    return len(cell) == 4 and cell.isdecimal() and "1800" <= cell < "2100"


def are_years(cells: Sequence[str]) -> bool:
    """Whether the numbers and times among the fields are two or more distinct years."""
    values = [*filter(is_number_or_time, cells)]
    return len(set(values)) == len(values) > 1 and all(map(_is_year, values))


def are_labels(cells: Sequence[str]) -> bool:
    """Whether the numbers and times among the fields look like column labels: several years or consecutive integers."""
    values = [*filter(is_number_or_time, cells)]
    if len(values) < 2 or not all(value.isdecimal() and len(value) < 10 for value in values):
        return False
    return are_years(values) or all(int(after) == int(before) + 1 for before, after in itertools.pairwise(values))


def are_outliers(record: Record, rows: Sequence[Record]) -> bool:
    """Whether the numbers and times of a record are several ascending ints, each far outside the numbers below it.

    The first row of a ranking does not count, although it may exceed the others by far.
    """
    labels = [*filter(is_number_or_time, record.cells)]
    ints = [float(label) for label in labels if label.removeprefix("-").isdecimal()]
    if len(ints) < max(2, len(labels)) or ints != sorted(set(ints)):
        return False
    columns = zip(record.cells, _columns_below(record, rows, len(rows)), strict=False)
    numeric = {cell: values for cell, values in columns if values and is_number_or_time(cell)}
    are_far = len(numeric) > 1 and all(_is_far(float(cell), values) for cell, values in numeric.items())
    return are_far and not _leads_ranking([*numeric], [*numeric.values()])


def _leads_ranking(cells: Sequence[str], columns: Sequence[Sequence[str]]) -> bool:
    """Whether ascending ints are the largest row of the columns below them, rather than their names.

    A table with a header may be sorted too, so the ints must also be proportioned like the rows, and unlike names.
    """
    below = [[int(value) for value in values if re.fullmatch(_INT, value)] for values in columns]
    have_ints = all(2 * len(numbers) > len(values) for numbers, values in zip(below, columns, strict=True))
    if not have_ints or not all(re.fullmatch(_INT, cell) for cell in cells):
        return False
    firsts = [*map(int, cells)]
    is_sorted = any(
        len(numbers) > 1 and [first, *numbers] == sorted([first, *numbers], reverse=True)
        for first, numbers in zip(firsts, below, strict=True)
    )
    means = [sum(numbers) / len(numbers) for numbers in below]
    shares = [mean / (first or 1) for first, mean in zip(firsts, means, strict=True)]
    is_proportioned = means == sorted(set(means)) or max(shares) < 2 * min(shares)
    is_proportioned &= max(shares) > _RANKING_SHARE_MIN
    are_all_rounded = all(number % 10 == 0 for numbers in (firsts, *below) for number in numbers)
    return is_sorted and is_proportioned and not _are_statuses(firsts) and (are_all_rounded or not _are_sizes(firsts))


def _are_statuses(numbers: Sequence[int]) -> bool:
    """Whether all numbers are HTTP status codes."""
    from http import HTTPStatus

    return {*numbers} <= {*HTTPStatus}


def _are_sizes(numbers: Sequence[int]) -> bool:
    """Whether all numbers are multiples of ten or powers of two, like the parameters of a measurement."""
    return all(number % 10 == 0 or number.bit_count() == 1 for number in numbers)


def _is_far(label: float, values: Sequence[str]) -> bool:
    """Whether ``label`` lies far outside the range of the numeric ``values``.

    It must differ from the nearest value by a factor of at least 3, and by more than the width of the range on a linear
    or a logarithmic scale.
    """
    numbers = sorted(float(value.replace(",", ".")) for value in values if re.fullmatch(_PLAIN_NUMBER, value))
    if len(numbers) < max(1, sum(map(is_number_or_time, values))):
        return False
    nearest = min(max(label, numbers[0]), numbers[-1])
    gap = abs(label - nearest)
    factor = max(3, 10 / len(numbers))  # one or two rows say little about the range
    is_beyond_width = gap > numbers[-1] - numbers[0] or 0 < label * numbers[-1] < numbers[0] * numbers[0]
    return is_beyond_width and gap > (factor - 1) * max(1, min(abs(label), abs(nearest)))


def is_sentence(record: Record, below: Sequence[Record], delimiter: str) -> bool:
    """Whether a line that starts with ``#`` and contains delimiters is a prose comment rather than a header.

    Two signs of prose are required, because a header may show any one of them.
    """
    word_counts = [len(cell.lstrip("#").split()) for cell in record.cells]
    if not record.has_hash or record.text.startswith("# of ") or len(word_counts) < 2 or not word_counts[0]:
        return False
    header, *rows = below
    is_above_header = names_numbers(header._replace(cells=[cell or "NA" for cell in header.cells]), rows)
    if not is_above_header and not all(header.cells):  # an empty cell is a missing value rather than a name
        return False
    if any(field[:1].strip() for field in record.text.split(delimiter)[1:]):  # prose has a space after a comma
        return is_above_header and word_counts[0] > 2
    # A sentence has a capital only at its beginning, unlike "# Country code, Name of the country" above "DE,Germany".
    has_alike_initials = len({cell.lstrip("# ")[:1].isupper() for cell in record.cells}) == 1
    if not is_above_header and has_alike_initials and _is_cased_like(header, rows):
        return False
    return sum([is_above_header, max(word_counts) > 2, word_counts[0] > 3, f"{delimiter} " not in header.text]) > 1


def _is_cased_like(record: Record, rows: Sequence[Record]) -> bool:
    """Whether a record has capitals, and each of its fields has the same letter case as the field below it."""

    def case_of(cell: str) -> tuple[bool, bool]:
        return cell.isupper(), cell.islower()

    return bool(rows) and not record.text.islower() and [*map(case_of, record.cells)] == [*map(case_of, rows[0].cells)]


def first_table(records: Sequence[Record]) -> int | None:
    """Returns the index at which a table begins among the records above a header; None if all are titles and notes."""
    start = 0
    for end in range(1, len(records) + 1):
        if end == len(records) or not _continues(records[start], records[end - 1], records[end]):
            if _is_table(records[start], records[start + 1 : end]):
                return start
            start = end
    return None


def _continues(first: Record, last: Record, record: Record) -> bool:
    """Whether a record is one more row of a block: it follows directly, and has values only in the block's columns."""
    width = max([index + 1 for index, cell in enumerate(first.cells) if cell], default=0)
    return record.line == last.line + last.text.count("\n") and record.filled > 0 and record.fits(width)


def _is_table(first: Record, rows: Sequence[Record]) -> bool:
    """Whether a block is a table, and not lines of text or a list such as ``Account,123`` and ``Owner,Ann``."""
    if not rows or not first.filled or first.cells[0].endswith((":", "=")):
        return False
    kinds = [{*map(kind_of, values)} for values in _columns_below(first, rows) if values]
    has_values = any(column_kinds <= {"number", "time"} for column_kinds in kinds)
    if first.filled == 1:
        return has_values and len(rows) > 1
    if len(rows) >= _PREAMBLE_LINES_MAX:
        return True
    if any(len(column_kinds) > 1 for column_kinds in kinds):  # mixed types are typical of a key-value list
        return has_values and len(rows) > 1
    return first.filled > 2 or len(rows) > 1 or kinds[-1] == {"number"}
