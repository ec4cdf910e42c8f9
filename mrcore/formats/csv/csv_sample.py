"""Infers the types of CSV columns from the first rows of files.

A column is of the first of the types int, float and string that loses nothing of the sample's values. The kernel that
reads the files classifies them, so it takes every value of the sample later. No task guesses anything: a value behind
the sample that is of another type is a fault.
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
    from collections.abc import Iterable, Mapping

    from mrcore.formats.row_form import Csv

ODD_CELLS_MAX = 3
"""A column with numbers and no more different texts than these was probably meant to have only numbers."""
LIKE_NUMBER = r"[-+\u2212(<>~$€£¥ ]*\d[\d,.' \u00a0\u202f]*[-)%$€£¥ ]*(?: ?[A-Za-z]{1,3})?"

_COLUMNS_AT_ONCE = 500  # because each takes 17 KiB in a batch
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
        self.names, self._form = names, form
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
    ) -> None:  # fmt: skip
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
        columns, short = Columns(["binary"] * len(places)), bytearray()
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
        if why or bits & (IS_MISSING | IS_CODE):
            separators = "" if self._separators[name] == "." else self._separators[name]
            return Column(name, "string", True, numbers=kind, markers=missing, separators=separators)
        padded = [text for text, one in values.items() if one & IS_PADDED]
        return Column(name, kind, True, markers=tuple(padded[:1]), is_sampled=not self.is_whole or may_grow)

    def _loss_of(self, name: str, values: Mapping[str, int], bits: int) -> str:
        """Returns how parsing would change the values of a column of floats, other than in zeros that mean nothing."""
        for text, one in values.items():
            if one & IS_LONG and one & IS_INT:
                others = re.findall(rb"(?m)^-?\d{16,}$", b"".join(self._floats.get(name, ())))
                for whole in (re.sub(r"\D", "", text), *map(bytes.decode, others)):
                    if float(whole) != int(whole):
                        return f"a float would lose digits of {whole}"
            if one & IS_LONG and one & IS_FLOAT:
                return f"a float would lose digits of {text.strip()}"
            if one & IS_CODE and not text.lstrip().startswith("+"):
                return f"{text} may be a code"
        if bits & IS_PADDED and (pair := _equal_numbers(self._floats.get(name, ()), self._separators[name])):
            return f"{pair[0]} and {pair[1]} would be the same number"
        if bits & IS_PADDED and (version := _padded_version(name, self._floats.get(name, ()))):
            return f"{version} may be a version"
        return ""


def replacements(separators: str) -> list[tuple[str, str]]:
    """Returns what to replace in numbers with these separators, one after the other, to make them plain."""
    decimal, thousands = separators[:1], separators[1:]
    dropped = " \u00a0\u202f" if thousands == " " else thousands
    return [(character, "") for character in dropped] + ([(decimal, ".")] if decimal.strip(".") else [])


def _padded_version(name: str, lines: Iterable[bytes]) -> str:
    """Returns a value such as 1.10, if all may be versions, and the name or a value such as 1.9 suggests so."""
    text = b"".join(lines)
    if re.search(rb"\.0\d|\.\d{3}|[-,eE]", text):
        return ""
    versions = dict.fromkeys(re.findall(rb"(?m)^(\d+)\.(\d\d?)$", text))
    short_majors = {major for major, minor in versions if len(minor) == 1 and minor != b"0"}
    is_named = re.search(r"(?i)version|release", name) is not None
    for major, minor in versions:
        if len(minor) == 2 and minor.endswith(b"0") and (is_named or major in short_majors):
            return f"{major.decode()}.{minor.decode()}"
    return ""


def _equal_numbers(lines: Iterable[bytes], separators: str) -> tuple[str, str] | None:
    """Returns two texts of one number that is not whole, such as 3.10 and 3.1."""
    text = b"".join(lines)
    for old, new in replacements(separators):
        text = text.replace(old.encode(), new.encode())
    seen: dict[float, bytes] = {}
    for one in dict.fromkeys(text.split()):
        try:
            number = float(one)
        except ValueError:  # a marker
            continue
        other = seen.setdefault(number, one)
        if (
            other is not one
            and not number.is_integer()
            and all(re.fullmatch(rb"-?\d+\.\d+", it) for it in (one, other))
        ):
            return other.decode(), one.decode()
    return None
