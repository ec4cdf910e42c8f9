"""Infers the types of CSV columns from the first rows of files.

A column is of the first of the types int, float and string that keeps the meaning of the sample's values. The kernel
that reads the files classifies them, so it takes every value of the sample later. No task guesses anything: a value
after the sample that is of another type is a fault.
"""

from __future__ import annotations

import functools
import operator
import re

from mrcore.errors import UsageError, did_you_mean
from mrcore.formats.csv.csv_header import Header, fill_row, hint, reader_of
from mrcore.formats.row_form import Column, check_type
from mrcore.kernels.formats.csv import IS_CODE, IS_FLOAT, IS_INT, IS_LONG, IS_MISSING, IS_NOT_FINITE, IS_PADDED, IS_TEXT
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.formats.row_form import Csv

ODD_CELLS_MAX = 3
"""A column with numbers and no more different texts than these was probably meant to have only numbers."""
LIKE_NUMBER = r"[-+\u2212(<>~$€£¥ ]*\d[\d,.' \u00a0\u202f]*[-)%$€£¥ ]*(?: ?[A-Za-z]{1,3})?"

_COLUMNS_AT_ONCE = 500  # because each takes 17 KiB in a batch
_SAFE_DIGITS = 14  # with fewer digits before the point, a float always holds two decimal places
_KEPT_BYTES = 4 << 20  # of the texts of floats, among which equal numbers are looked for


class Sample:
    """The columns of the files that were looked at so far.

    Args:
        names: of the columns to look at, which may be only some of the files' columns.

    Attributes:
        is_whole: whether all rows of all files were looked at.
        kept_as_text: after :meth:`columns`, those of numbers that parsing would change, each with the reason.
    """

    def __init__(self, names: tuple[str, ...], form: Csv, types: Mapping[str, str]) -> None:
        self.names = names
        self._form = form
        self._examples: dict[str, dict[bytes, int]] = {name: {} for name in names}  # see CsvReader.classify()
        for name, kind in types.items():
            if name not in self._examples:
                raise UsageError(f"type for unknown column: {name!r}{did_you_mean(name, names, hint(names, form)[2:])}")
            check_type(kind)
        self._stated = dict(types)
        self._wanted = self._examples.keys() - self._stated.keys()
        self._separators = dict(zip(names, form.separators_of(list(names)), strict=True))
        self._floats: dict[str, list[bytes]] = {}  # lines with the texts of columns that have floats
        self._room = _KEPT_BYTES
        self.is_whole = True
        self.kept_as_text: dict[str, str] = {}

    def read(
        self, text: bytes, header: Header | tuple[str, ...], at: int, *, is_whole: bool, is_cut: bool = False
    ) -> None:
        """Reads the rows of a text from an offset on. Faulty ones are left to the job.

        Args:
            header: of the text, or its names.
            is_cut: the text may end inside quotes; the lines behind such a quote are no rows.
        """
        header = header if isinstance(header, Header) else Header(header, 0)
        places = [place for place, name in enumerate(header.names) if name in self._wanted]
        for first in range(0, len(places), _COLUMNS_AT_ONCE):
            self._read(text, header, places[first : first + _COLUMNS_AT_ONCE], at, is_whole=is_whole, is_cut=is_cut)

    def _read(self, text: bytes, header: Header, places: list[int], at: int, *, is_whole: bool, is_cut: bool) -> None:
        columns = Columns(["binary"] * len(places))
        short = bytearray()
        reader = reader_of(self._form, header, columns, places)
        while at < len(text):
            reader.begin(text, at)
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
            at = reader.fault_end or text.find(b"\n", reader.next) + 1 or len(text)
            if reader.fault == "few fields" and self._form.fills:
                missing = header.leading + len(header.names) - reader.fault_fields
                short += fill_row(text[reader.next : at], missing, self._form)
        reader.end()
        if short:
            self._read(bytes(short), header, places, 0, is_whole=True, is_cut=False)

    @property
    def is_to_come(self) -> bool:
        """Whether there was no value yet, and the user does not state all types."""
        return not any(self._examples.values()) and not self._stated.keys() >= {*self.names}

    def _values_of(self, name: str) -> dict[str, int]:
        """Returns the examples of a column, but for texts that stand for null, which may be quoted."""
        found = {text.decode(errors="replace"): bits for text, bits in self._examples[name].items()}
        return {text: bits for text, bits in found.items() if text.strip() not in self._form.nulls}

    def may_have_thousands(self) -> dict[str, str]:
        """Returns the columns of floats whose points may all separate thousands, each with one of its values."""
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
        """Returns the first few values of a column that are no numbers."""
        return [text.strip() for text, bits in self._values_of(name).items() if bits == IS_TEXT]

    def kinds_of(self, name: str) -> int:
        """Returns the bits, such as ``IS_FLOAT``, of all values of a column."""
        return functools.reduce(operator.or_, self._values_of(name).values(), 0)

    def has_numbers(self, name: str) -> bool:
        """Whether a column has numbers, and no other text than markers of missing ones."""
        bits = self.kinds_of(name)
        return bool(bits & (IS_INT | IS_FLOAT)) and not bits & IS_TEXT

    def columns(self, *, may_grow: bool = False) -> tuple[Column, ...]:
        """Returns the columns. One with no other numbers than nan and inf, or without values so far, is of strings."""
        stated = {name: Column(name, kind) for name, kind in self._stated.items()}
        return tuple([stated.get(name) or self._guess(name, may_grow=may_grow) for name in self.names])

    def _guess(self, name: str, *, may_grow: bool) -> Column:
        if not self._examples[name]:
            if self.is_whole:
                return Column(name, "int", True, is_empty=not may_grow)
            return Column(name, "string", True, True)
        values = self._values_of(name)
        missing = tuple([text for text, bits in values.items() if bits == IS_MISSING])
        if not self.has_numbers(name):
            texts = self.texts_of(name)
            if long := next((text for text in texts if re.fullmatch(r"-?[1-9]\d{18,}", text)), ""):
                self.kept_as_text[name] = f"{long} does not fit an int"
            has_few = len(texts) <= ODD_CELLS_MAX and self.kinds_of(name) & (IS_INT | IS_FLOAT)
            is_like_numbers = has_few or all(map(re.compile(LIKE_NUMBER).fullmatch, texts))
            return Column(name, "string", True, markers=(tuple(texts[:1]) or missing) if is_like_numbers else ())
        bits = self.kinds_of(name)
        kind = "float" if bits & (IS_FLOAT | IS_NOT_FINITE) else "int"
        if why := self._loss_of(name, values, bits) if kind == "float" else "":
            self.kept_as_text[name] = why
        is_lossy = bool(why or bits & IS_CODE)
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
        padded = [text for text, one in values.items() if one & IS_PADDED]
        return Column(name, kind, True, markers=tuple(padded[:1]), is_sampled=not self.is_whole or may_grow)

    def _loss_of(self, name: str, values: Mapping[str, int], bits: int) -> str:
        """Returns what parsing would lose in a column of floats; an empty text if it loses nothing that matters."""
        for text, kind in values.items():
            if kind & IS_CODE and kind & IS_FLOAT and not text.lstrip().startswith("+"):
                return f"{text} may be a code"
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
        may_be_version = bits & IS_PADDED and self._separators[name].startswith(".")  # none has a decimal comma
        if may_be_version and (version := _padded_version(name, numbers)):
            return f"{version} may be a version"
        return ""


def replacements(separators: str) -> list[tuple[str, str]]:
    """Returns what to replace in numbers with these separators, one after the other, to make them plain."""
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
    """Returns a value such as 1.10 if the name of its column, or its place after 1.9, shows that it is a version."""
    if any(re.search(r"\.0\d|\.\d{3}|-", text) for text in numbers):
        return ""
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


def _equal_numbers(numbers: Iterable[str]) -> tuple[str, str] | None:
    """Returns two texts of one float that is not whole, such as 3.10 and 3.1."""
    texts: dict[float, str] = {}
    for text in numbers:
        number = float(text)
        if not number.is_integer() and texts.setdefault(number, text) != text:
            return texts[number], text
    return None
