"""Infers the types of CSV columns from the first rows of files.

A column gets the first of the types int, float and string that preserves the meaning of the sampled values. The kernel
that later reads the files also classifies the sample, so it accepts every sampled value. Tasks never infer types: a
value of another type after the sample is an error.
"""

from __future__ import annotations

import functools
import operator
import re

from mrcore.errors import UsageError, did_you_mean
from mrcore.formats.csv.csv_header import Header, delimiter_hint, fill_row, reader_of
from mrcore.formats.row_form import Column, check_type
from mrcore.kernels.formats.csv import IS_CODE, IS_FLOAT, IS_INT, IS_LONG, IS_MISSING, IS_NOT_FINITE, IS_PADDED, IS_TEXT
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.formats.row_form import Csv

NON_NUMERIC_VALUES_MAX = 3
"""A column with numbers and at most this many distinct other strings was probably meant to be numeric."""
LIKE_NUMBER = r"[-+\u2212(<>~$€£¥ ]*\d[\d,.' \u00a0\u202f]*[-)%$€£¥ ]*(?: ?[A-Za-z]{1,3})?"

_COLUMNS_AT_ONCE = 500  # columns per parsing pass; each takes 17 KiB in a batch
_SAFE_DIGITS = 14  # with fewer digits before the point, a float always holds two decimal places
_FLOAT_TEXT_BYTES_MAX = 4 << 20  # the most float text that is retained, to find different spellings of one number

_PADDED_MINORS = ("10", "20", "30")  # higher ones are far more often cents than minor versions


class Sample:
    """Collects example values from CSV files, and infers the column types from them.

    Args:
        names: the columns to sample, which may be a subset of the files' columns.

    Attributes:
        is_whole: whether all rows of all files were sampled.
        kept_as_text: after :meth:`columns`, the numeric columns that parsing would change, each with the reason.
        possible_versions: after :meth:`columns`, the float columns that may hold versions, each with a value such as
            3.10.
    """

    def __init__(self, names: tuple[str, ...], form: Csv, types: Mapping[str, str]) -> None:
        self.names = names
        self._form = form
        self._examples: dict[str, dict[bytes, int]] = {name: {} for name in names}  # see CsvReader.classify()
        for name, kind in types.items():
            if name not in self._examples:
                raise UsageError(
                    "cannot set a type for unknown column: "
                    f"{name!r}{did_you_mean(name, names, delimiter_hint(names, form)[2:])}"
                )
            check_type(kind)
        self._stated = dict(types)
        self._wanted = self._examples.keys() - self._stated.keys()
        self._separators = dict(zip(names, form.separators_of(list(names)), strict=True))
        self._floats: dict[str, list[bytes]] = {}  # the raw values of each float column, one per line
        self._room = _FLOAT_TEXT_BYTES_MAX
        self.is_whole = True
        self.kept_as_text: dict[str, str] = {}
        self.possible_versions: dict[str, str] = {}

    def read(
        self, text: bytes, header: Header | tuple[str, ...], at: int, *, is_whole: bool, is_cut: bool = False
    ) -> None:
        """Samples the rows of ``text`` from the offset ``at``. Skips malformed rows, which the job handles later.

        Args:
            header: the header of the text, or its column names.
            is_cut: the text may be truncated inside a quoted field. The lines after the opening quote are then ignored.
        """
        header = header if isinstance(header, Header) else Header(header, 0)
        places = [place for place, name in enumerate(header.names) if name in self._wanted]
        for first in range(0, len(places), _COLUMNS_AT_ONCE):
            self._read(text, header, places[first : first + _COLUMNS_AT_ONCE], at, is_whole=is_whole, is_cut=is_cut)

    def _read(
        self, text: bytes, header: Header, places: list[int], offset: int, *, is_whole: bool, is_cut: bool
    ) -> None:
        """Classifies the values of the columns at the header indices ``places``.

        If the dialect allows short rows, they are padded with empty fields and classified in a second pass.
        """
        columns = Columns(["binary"] * len(places))
        padded_rows = bytearray()
        reader = reader_of(self._form, header, columns, places)
        while offset < len(text):
            reader.begin(text, offset)
            while reader.read(len(text), len(text), is_whole):
                for index, place in enumerate(places):
                    name = header.names[place]
                    if (
                        reader.classify(index, self._examples[name]) & (IS_FLOAT | IS_TEXT) == IS_FLOAT
                        and self._room > 0
                    ):
                        self._floats.setdefault(name, []).append(lines := columns.text(index))
                        self._room -= len(lines)
            if not reader.fault or (is_cut and reader.fault == "open quote"):
                break
            offset = reader.fault_end or text.find(b"\n", reader.next) + 1 or len(text)
            if reader.fault == "few fields" and self._form.fills:
                missing = header.leading + len(header.names) - reader.fault_fields
                padded_rows += fill_row(text[reader.next : offset], missing, self._form)
        reader.end()
        if padded_rows:
            self._read(bytes(padded_rows), header, places, 0, is_whole=True, is_cut=False)

    @property
    def needs_more_rows(self) -> bool:
        """Whether types remain to be inferred, but no value has been seen yet."""
        return not any(self._examples.values()) and not self._stated.keys() >= {*self.names}

    def _values_of(self, name: str) -> dict[str, int]:
        """Returns a column's example values with their class bits, excluding null strings, even quoted ones."""
        examples = {text.decode(errors="replace"): bits for text, bits in self._examples[name].items()}
        return {text: bits for text, bits in examples.items() if text.strip() not in self._form.nulls}

    def may_have_thousands(self) -> dict[str, str]:
        """Returns the float columns in which every dot could be a thousands separator, each with an example value."""
        examples = {}
        for name, lines in self._floats.items():
            if self._separators[name] != "." or not self.has_numbers(name):
                continue
            text = b"".join(lines)
            grouped = re.findall(rb"(?m)^[-+]?[1-9]\d{0,2}\.\d{3}$", text)
            if grouped and len(grouped) == text.count(b"."):
                examples[name] = grouped[0].decode()
        return examples

    def texts_of(self, name: str) -> list[str]:
        """Returns the first few non-numeric values of a column."""
        return [text.strip() for text, bits in self._values_of(name).items() if bits == IS_TEXT]

    def kinds_of(self, name: str) -> int:
        """Returns the union of the class bits, such as ``IS_FLOAT``, of a column's sampled values."""
        return functools.reduce(operator.or_, self._values_of(name).values(), 0)

    def has_numbers(self, name: str) -> bool:
        """Whether a column has numbers, and no text other than missing-value markers."""
        bits = self.kinds_of(name)
        return bool(bits & (IS_INT | IS_FLOAT)) and not bits & IS_TEXT

    def columns(self, *, may_grow: bool = False) -> tuple[Column, ...]:
        """Returns the columns with their declared or inferred types.

        A column is text if its only numbers are nan and inf, or if a partial sample has no value for it.
        """
        stated = {name: Column(name, kind) for name, kind in self._stated.items()}
        return tuple([stated.get(name) or self._guess(name, may_grow=may_grow) for name in self.names])

    def _guess(self, name: str, *, may_grow: bool) -> Column:
        """Infers the type of one column from its example values.

        A numeric column stays text if parsing would lose information, or if it has missing-value markers such as
        ``NA``.
        """
        if not self._examples[name]:
            if self.is_whole:
                return Column(name, "int", True, is_empty=not may_grow)
            return Column(name, "string", True, True)
        values = self._values_of(name)
        missing = tuple([text for text, bits in values.items() if bits == IS_MISSING])
        if not self.has_numbers(name):
            texts = self.texts_of(name)
            if long_int := next((text for text in texts if re.fullmatch(r"-?[1-9]\d{18,}", text)), ""):
                self.kept_as_text[name] = f"{long_int} does not fit an int"
            has_few_texts = len(texts) <= NON_NUMERIC_VALUES_MAX and self.kinds_of(name) & (IS_INT | IS_FLOAT)
            is_like_numbers = has_few_texts or all(map(re.compile(LIKE_NUMBER).fullmatch, texts))
            return Column(name, "string", True, markers=(tuple(texts[:1]) or missing) if is_like_numbers else ())
        bits = self.kinds_of(name)
        kind = "float" if bits & (IS_FLOAT | IS_NOT_FINITE) else "int"
        if loss := self._loss_of(name, values, bits) if kind == "float" else "":
            self.kept_as_text[name] = loss
        is_lossy = bool(loss or bits & IS_CODE)
        if is_lossy or bits & IS_MISSING:
            return Column(
                name,
                "string",
                guessed=True,
                numbers=kind,
                markers=missing,
                separators="" if self._separators[name] == "." else self._separators[name],
                output_type="string" if is_lossy else kind,
            )
        padded = [text for text, value_bits in values.items() if value_bits & IS_PADDED]
        return Column(name, kind, True, markers=tuple(padded[:1]), is_sampled=not self.is_whole or may_grow)

    def _loss_of(self, name: str, values: Mapping[str, int], bits: int) -> str:
        """Explains what parsing a column as floats would lose, or returns an empty string if nothing that matters.

        If the evidence for versions is too weak to keep the text, records the column in ``possible_versions``.
        """
        for text, kind in values.items():
            if kind & IS_CODE and kind & IS_FLOAT and not text.lstrip().startswith("+"):
                return f"{text} may be a code rather than a number"
        if not bits & (IS_LONG | IS_PADDED):
            return ""
        # The examples come last, because the order of the rows matters for versions.
        lines = b"".join(self._floats.get(name, ())).decode(errors="replace") + "\n".join(values)
        for old, new in replacements(self._separators[name]):
            lines = lines.replace(old, new)
        numbers = list(dict.fromkeys(re.findall(r"(?m)^[ \t]*([-+]?\d+(?:\.\d+)?)[ \t]*$", lines)))
        if bits & IS_LONG and (amount := next(filter(_loses_cents, numbers), "")):
            return f"a float would lose digits of {amount}"
        if pair := _equal_numbers(numbers):
            return f"{pair[0]} and {pair[1]} would be the same number"
        may_be_version = bits & IS_PADDED and self._separators[name].startswith(".")  # versions never use a comma
        if not may_be_version or any(re.search(r"\.0\d|\.\d{3}|-", text) for text in numbers):
            return ""
        if version := _padded_version(name, numbers):
            return f"{version} may be a version"
        if version := _possible_version(numbers):
            self.possible_versions[name] = version
        return ""


def replacements(separators: str) -> list[tuple[str, str]]:
    """Returns the (old, new) replacements, in order, that convert numbers with these separators to plain notation."""
    decimal = separators[:1]
    thousands = separators[1:]
    dropped = " \u00a0\u202f" if thousands == " " else thousands
    return [(character, "") for character in dropped] + ([(decimal, ".")] if decimal.strip(".") else [])


def _loses_cents(text: str) -> bool:
    """Whether the nearest float differs from a number in its whole part or its first two decimal places."""
    if len(text.partition(".")[0]) < _SAFE_DIGITS:
        return False
    from decimal import Decimal

    # A program prints a float either in its shortest form or with its exact digits.
    spellings = (Decimal(repr(float(text))), Decimal(float(text)))
    return all(abs(spelling - Decimal(text)) >= Decimal("0.005") for spelling in spellings)


def _padded_version(name: str, numbers: Sequence[str]) -> str:
    """Returns a value such as 1.10 that is probably a version number, or an empty string if there is none.

    The evidence is a column name such as ``version``, or a sequence such as 1.9, 1.10.
    """
    is_named = re.search(r"(?i)(?<!con)(?<!di)(?<!in)version|release(?!d)", name) is not None
    positions = {text: position for position, text in enumerate(numbers)}
    for text, position in positions.items():
        major, _, minor = text.partition(".")
        if is_named and len(minor) == 2 and minor.endswith("0"):
            return text
        if minor == "10" and f"{major}.9" in positions:
            is_counted_down = positions.get(f"{major}.11", position) < position or f"{major}.8" in positions
            if positions[f"{major}.9"] < position or is_counted_down:
                return text
    return ""


def _possible_version(numbers: Sequence[str]) -> str:
    """Returns a value such as 3.10 that stands beside one such as 3.9 or 3.11, in any order, or an empty string.

    Amounts are written either all with two decimal places or all without trailing zeros, and are rarely a cent apart.
    """
    present = set(numbers)
    one_digit_majors = {text[:-2] for text in numbers if text[-2:-1] == "."}
    for text in numbers:
        major, _, minor = text.partition(".")
        if minor not in _PADDED_MINORS:
            continue
        has_neighbor = any(f"{major}.{int(minor) + step}" in present for step in (-1, 1))
        if has_neighbor or major in one_digit_majors or (minor == "10" and one_digit_majors):
            return text
    return ""


def _equal_numbers(numbers: Iterable[str]) -> tuple[str, str] | None:
    """Returns two different spellings of the same non-integer float, such as 3.10 and 3.1, or None."""
    texts: dict[float, str] = {}
    for text in numbers:
        number = float(text)
        if not number.is_integer() and texts.setdefault(number, text) != text:
            return texts[number], text
    return None
