"""Decides the dialect, the columns and the types of CSV files before a job reads them, by the beginning of each file.

A column is of the first of the types int, float and string that loses nothing of the sample's values. The kernel that
reads the files classifies them, so it takes every value of the sample later. No task guesses anything: a value behind
the sample that is of another type is a fault.
"""

from __future__ import annotations

import functools
import operator
import os
import re
import shlex

import msgspec

from mrcore.errors import InputError, UsageError, did_you_mean, shown
from mrcore.formats.csv_dialect import CsvOptions, Text, describe, detect, show_dialect, with_detected
from mrcore.formats.csv_header import HEADER_BYTES, Header, fill_row, header_in, hint, read_header, reader_of
from mrcore.formats.decompression import CR_LINES, expect_heads, open_head, open_start
from mrcore.formats.inputs import OUTPUT_MANIFEST, sampled
from mrcore.formats.row_form import BOM, Column, check_type
from mrcore.kernels.columns import Columns
from mrcore.kernels.csv import IS_CODE, IS_FLOAT, IS_INT, IS_LONG, IS_MISSING, IS_NOT_FINITE, IS_PADDED, IS_TEXT
from mrcore.notes import note
from mrcore.storage.files import reading
from mrcore.storage.mapped import STDIN, shown_name
from mrcore.storage.remote_files import is_beside_output, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.formats.inputs import Input
    from mrcore.formats.row_form import Csv

SAMPLE_BYTES = 1 << 20  # of each file
FILES_MAX = 64  # of which values are read; of all others only the header
DIALECT_FILES_MAX = 8  # of which the dialect is detected
COLUMNS_MAX = 100_000

_COLUMNS_AT_ONCE = 500  # because each takes 17 KiB in a batch
_KEPT_BYTES = 4 << 20  # of the texts of floats, among which equal numbers are looked for
_DECIMAL_COMMA = r"[-+]?(?:\d+|\d{1,3}(?:\.\d{3})+),\d+(?:[eE][-+]?\d+)?"
_BOTH_SEPARATORS = r"[-+]?[1-9]\d{0,2}(?:,\d{3})+\.\d+"
_THOUSANDS = r"[-+]?[1-9]\d{0,2}([,.' ])\d{3}(?:\1\d{3})*(?:(?!\1)[.,]\d+)?"
_QUOTED_NUMBER = rb'"[-+]?[\d.]+,[\d,.]+"'
_JSON = rb'(?:\[\s*)?\{\s*"(?:[^"\\\n]|\\.)*"\s*:'
_HTTP_ERROR = rb"(?i)(?:[45]\d\d:? )?(?:(?:entry |page )?not found|forbidden|unauthorized|access denied|bad gateway)\.?"
_SPACED_BYTES = 16 << 10
_TOTAL = rb'(?i)[,;\t]*"?(?:grand total|totals?|sum|summe|gesamt):?"?[,;\t].*\d'
_LIKE_NUMBER = r"[-+\u2212(<>~$€£¥ ]*\d[\d,.' \u00a0\u202f]*[-)%$€£¥ ]*(?: ?[A-Za-z]{1,3})?"


def find_dialect(
    inputs: Sequence[Input], form: Csv, options: CsvOptions, types: Mapping[str, str], *, may_grow: bool = False
) -> Csv:
    """Returns the form of files, with what the user does not state detected. A note says what that is.

    Args:
        form: as stated.
        types: by name, those that the user states.
        may_grow: somebody writes to the files.
    """
    with expect_heads(sorted(inputs, key=lambda source: source.path)[:DIALECT_FILES_MAX], SAMPLE_BYTES):
        return _find_dialect(inputs, form, options, types, may_grow=may_grow)


def _find_dialect(
    inputs: Sequence[Input], form: Csv, options: CsvOptions, types: Mapping[str, str], *, may_grow: bool
) -> Csv:
    if options.detect and not may_grow and inputs and _ends_lines_in_cr(min(inputs, key=lambda one: one.path), form):
        form = with_detected(form, encoding=form.encoding + CR_LINES)
    texts = list[Text]()
    for source in sorted(inputs, key=lambda source: source.path):  # whatever the order in which they are given
        with open_head(source, SAMPLE_BYTES, form.encoding) as text, reading(source.path):
            head = read_at(text.fd, min(SAMPLE_BYTES, text.size), 0)
            if len(head) == SAMPLE_BYTES and (end := read_header(text.fd, source.path, _any_names(form)).end) > 4096:
                head = read_at(text.fd, min(SAMPLE_BYTES + end, text.size), 0)
            if head.strip():
                texts.append(Text(source.path, head, text.is_whole and len(head) == text.size))
        if len(texts) == DIALECT_FILES_MAX or (texts and not options.detect):
            break
    if not texts:
        return msgspec.structs.replace(form, is_tolerant=options.detect)
    if not options.detect:
        if options.header is False and form.names is None:
            header = header_in(texts[0].head, texts[0].path, _any_names(form), is_whole=True)
            count = len(header.names) if header else 0
            return msgspec.structs.replace(form, names=tuple([f"c{number + 1}" for number in range(count)]))
        return form
    if (options.header, options.delimiter, options.quote, options.skip_lines) == (None,) * 4:
        for sample in texts:
            _check_is_csv(sample)
    is_own = all(_is_own_part(text.path) for text in texts)
    form, layout = detect(form, options, texts, is_own=is_own)
    if options.decimal is None and not is_own:
        form = _with_separators(form, options, texts, types)
    place = _name_of(texts[0].path) + " and others" * (len(inputs) > 1)
    if (found := describe(form, only_detected=True)) and not is_own:
        header = header_in(texts[0].head, texts[0].path, form, is_whole=True)
        title = f", the first is {header.title[:60].decode(errors='replace')!r}" if header and header.title else ""
        if title and "lines above the header" in found:  # last, so that its first line can follow
            found["lines above the header"] = found.pop("lines above the header")
        note(f"{place}: detected {show_dialect(found)}{title}: options override this, and --no-detect turns it off")
    if layout.is_data and options.header is None:
        header = header_in(texts[0].head, texts[0].path, form, is_whole=True)
        line = header.line[:80].decode(errors="replace") if header else ""
        remedy = "if it is one, write --no-header (header=False), or name the columns with --header"
        note(f"{place}: the header looks like a row of data: {line!r}: {remedy}")
    if layout.second_header and options.header is None and options.skip_lines is None and not is_own:
        lines, option = layout.second_header, f"--skip-lines {layout.second_header}"
        note(f"{place}: line {lines + 1} looks like a header, and counts as a row: if it is, write {option}")
    if layout.hash_row and options.comment is None and not is_own:
        note(f"{place}: a line may be a comment, and counts as a row: {layout.hash_row[:60]!r}: --comment '#' drops it")
    if options.skip_spaces is None and not (form.skip_spaces or is_own) and (spaced := _spaced_row(texts[0], form)):
        note(f"{place}: spaces after a delimiter are part of the values: {spaced[:60]!r}: --skip-spaces drops them")
    if texts[0].is_whole and (total := re.match(_TOTAL, texts[0].head.rstrip(b",;\t\r\n").rpartition(b"\n")[2])):
        line = total.string[:80].decode(errors="replace")
        note(f"{_name_of(texts[0].path)}: the last row looks like a total, and counts as a row: {line!r}")
    return form


def _spaced_row(text: Text, form: Csv) -> str:
    """Returns a row, without quoted fields, that has a space after a delimiter, if most first rows have one."""
    unquoted = re.sub(rb'"[^"]*"', b"x", text.head[:_SPACED_BYTES]).splitlines()
    rows = unquoted[form.skip_lines + form.title_lines + (form.names is None) :]
    delimiter = re.escape(form.delimiter.encode())
    spaced = [row for row in rows if re.search(rb"%s +(?!%s)\S" % (delimiter, delimiter), row)]
    is_usual = form.delimiter != " " and 2 * len(spaced) > len(rows)
    return spaced[0].decode(errors="replace") if is_usual else ""


def _check_is_csv(text: Text) -> None:
    """Refuses JSON, and the one line that a server sends in place of a file."""
    line = text.head[:200].removeprefix(BOM).strip()
    if line.startswith((b"{", b"[")) and re.match(_JSON, line):
        what, remedy = "JSON", "read it with --format jsonl, in Python mr.read_jsonl()"
    elif len(line) < 40 and text.is_whole and re.fullmatch(_HTTP_ERROR, line):
        what, remedy = "a server's error response", "fetch the file again"
    else:
        return
    found = line.splitlines()[0][:60].decode(errors="replace")
    raise InputError(f"{what}, not CSV: {_name_of(text.path)}: {found!r}: {remedy}; if it is CSV, add --no-detect")


def _name_of(path: bytes) -> str:
    return "standard input" if shown_name(path) == STDIN else shown(path)


def _ends_lines_in_cr(source: Input, form: Csv) -> bool:
    """Whether the first line of a file ends in CR, and no LF follows."""
    buffer = bytearray(HEADER_BYTES)
    with open_start(source, len(buffer)) as read, reading(source.path):
        head = bytes(buffer[: read(memoryview(buffer))])
    quote = re.escape(form.quote.encode() or b"\0")
    return re.match(rb"(?:[^\r\n%b]|%b[^%b]*+%b)*+\r+[^\r\n\0]" % (quote, quote, quote, quote), head) is not None


def _any_names(form: Csv) -> Csv:
    return msgspec.structs.replace(form, is_tolerant=True)


def _is_own_part(path: bytes) -> bool:
    """Whether a file is a part of an output folder, perhaps in folders of columns."""
    folder, name = os.path.split(path)
    while b"=" in os.path.basename(folder):
        folder = os.path.dirname(folder)
    return name.startswith(b"part-") and is_beside_output(os.path.join(folder, OUTPUT_MANIFEST))


def _with_separators(form: Csv, options: CsvOptions, texts: Sequence[Text], types: Mapping[str, str]) -> Csv:
    """Returns the form with commas in its numbers, if that makes numbers of text, and text of no numbers."""
    mark = b'"' if form.delimiter == "," else b","
    heads = [text.head for text in texts if mark in text.head]
    if form.thousands or not heads or (form.delimiter == "," and not any(map(_has_quoted_number, heads))):
        return form

    def sample_of(form: Csv) -> Sample | None:
        found = None
        for text in texts:
            header = header_in(text.head, text.path, form, is_whole=True)
            if header and header.names:
                found = found or Sample(header.names, form, {})
                if set(header.names) == set(found.names):
                    found.read(text.head, header, header.end, is_whole=text.is_whole)
        return found

    plain = sample_of(form)
    values = {name: plain.texts_of(name) for name in plain.names if types.get(name) != "string"} if plain else {}
    commas = {name: [one for one in found if re.fullmatch(_DECIMAL_COMMA, one)] for name, found in values.items()}
    # 1,234 may be either.
    sure = [name for name, found in commas.items() if any(number_option(one) != "--thousands ','" for one in found)]
    if form.delimiter == ",":  # where "1,3" is more often a list
        is_stated = {name for name, kind in types.items() if kind == "float" or kind.startswith("decimal")}
        sure = [name for name in sure if name in is_stated or any("." in one for one in commas[name])]
    ways = [(",", ".")] if any("." in one for name in sure for one in commas[name]) else [(",", ""), (",", ".")]
    if not sure:
        sure = [name for name, found in values.items() if any(map(re.compile(_BOTH_SEPARATORS).fullmatch, found))]
        ways = [(".", ",")]
    for decimal, thousands in ways if plain and sure else ():
        other = with_detected(form, decimal=decimal, thousands=thousands if options.thousands is None else "")
        sample = sample_of(other)
        assert plain is not None and sample is not None
        is_lost = any(plain.has_numbers(name) and not sample.has_numbers(name) for name in values)
        if not is_lost and any(map(sample.has_numbers, sure)):
            return other
    return form


def _has_quoted_number(head: bytes) -> bool:
    return b'"' in head and re.search(_QUOTED_NUMBER, head) is not None


def number_option(value: str) -> str:
    """Returns the options with which a text is a number; empty if there are none."""
    value = value.strip()
    if found := re.fullmatch(_THOUSANDS, value):
        comma = " --decimal ','" * (found[1] != "," and "," in value)
        return f"--thousands {_argument(found[1])}{comma}"
    return "--decimal ','" if re.fullmatch(_DECIMAL_COMMA, value) else ""


def _argument(byte: str) -> str:
    return '"\'"' if byte == "'" else f"'{byte}'"


def find_columns(
    inputs: Sequence[Input], form: Csv, types: Mapping[str, str], *, may_grow: bool = False
) -> tuple[Column, ...]:  # fmt: skip
    """Returns the columns of files, in the order of the first file that has any. Of objects, it sees a sample.

    Args:
        types: by name, the types that the user states.
        may_grow: rows may come later. Then nobody knows the types of columns before the first value has come.

    Raises:
        InputError: a file cannot be read, all files are empty, or one has other columns than the first.
        UsageError: ``types`` has an unknown column or type.
    """
    some = sampled(inputs, from_start=True)
    with expect_heads(some, SAMPLE_BYTES):
        return _find_columns(some, form, types, may_grow=may_grow, is_all=len(some) == len(inputs))


def _find_columns(
    inputs: Sequence[Input], form: Csv, types: Mapping[str, str], *, may_grow: bool, is_all: bool
) -> tuple[Column, ...]:  # fmt: skip
    found: Sample | None = None
    first, cut = b"", ""  # the file that names the columns; the error of a file that ends too early
    is_told = bool(form.title_lines or form.comment)
    # The files to look at do not depend on the order in which they are given.
    looked = {source.path for source in sorted(inputs, key=lambda source: source.path)[:FILES_MAX]}
    for source in inputs:
        with open_head(source, SAMPLE_BYTES, form.encoding) as text, reading(source.path):
            header, cut = read_header(text.fd, source.path, form), cut or text.cut
            if not header.names:
                continue
            if found is None:
                found, first = Sample(_checked_names(header, source.path), form, types), source.path
            elif header.names != found.names and set(header.names) != set(found.names):
                raise _other_columns(source.path, header.names, first, found.names, form)
            if header.title and not is_told:
                is_told = True
                title = header.title[:80].decode(errors="replace")
                note(f"{shown(source.path)}: lines above the header are skipped: {title!r}")
            if source.path in looked:
                head = read_at(text.fd, min(header.end + SAMPLE_BYTES, text.size), 0)
                is_whole = text.is_whole and len(head) == text.size
                found.read(head, header, header.end, is_whole=is_whole, is_cut=bool(text.cut))
                found.is_whole &= is_whole and is_all
            else:
                found.is_whole = False
    if may_grow and (found is None or found.is_to_come):
        raise InputError("no rows yet, so the columns are unknown: give them, as in schema='ts timestamp, user string'")
    if found is None:
        empty = "no columns: the files are empty: name their columns, with --header, or give other files"
        raise InputError(cut or (empty if inputs else "no input: all files were skipped: --all-files reads them"))
    columns = found.columns(may_grow=may_grow)
    if form.delimiter == ";" and "delimiter" in form.detected and (odd := found.may_have_thousands()):
        place = f"column {odd[0]!r} of {_name_of(first)}"
        note(f"{place}: {odd[1]} is read as a fraction: if the point separates thousands, write --thousands '.'")
    if found.kept_as_text:
        name, why = next(iter(found.kept_as_text.items()))
        others = ", ".join(list(found.kept_as_text)[1:6])
        note(
            f"column {name!r} of {_name_of(first)} is read as text, because {why}"
            f"{f' (likewise {others})' * bool(others)}: --type {shlex.quote(f'{name}=float')} reads it as numbers"
        )
    return columns


def _checked_names(header: Header, path: bytes) -> tuple[str, ...]:
    if len(header.names) > COLUMNS_MAX:
        raise InputError(f"too many columns: {shown(path)}: {len(header.names):,}, and {COLUMNS_MAX:,} is the limit")
    if header.renamed:
        names = ", ".join(header.renamed[:6])
        note(f"{shown(path)}: duplicate names are numbered: {names}: --skip-lines 1 --header a,b,c renames them")
    if odd := next((name for name in header.names if "\ufffd" in name and name.encode() not in header.line), None):
        note(f"{shown(path)}: the header is not UTF-8: {odd!r}: give the encoding, such as --encoding cp1252")
    return header.names


def _other_columns(path: bytes, names: tuple[str, ...], first: bytes, known: tuple[str, ...], form: Csv) -> InputError:
    new, gone = sorted(set(names) - set(known), key=names.index), sorted(set(known) - set(names), key=known.index)
    what = f"has a column {new[0]!r}" if new else f"has no column {gone[0]!r}"
    remedy = (
        "read each alone" if hint(names, form) else "read them separately, or give their common columns with --schema"
    )
    why = ", which seems to have another delimiter" * bool(hint(names, form))
    return InputError(f"files have different columns: {shown(path)} {what}{why}, unlike {shown(first)}: {remedy}")


class Sample:
    """The columns of the files that were looked at so far.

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
        places = [place for place, name in enumerate(header.names) if name not in self._stated]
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

    def may_have_thousands(self) -> tuple[str, str] | None:
        """Returns a column of floats whose points may all separate thousands, and one of its values."""
        for name, lines in self._floats.items() if self._form.decimal == "." else ():
            pointed = [one.decode(errors="replace") for one in b"".join(lines).split() if b"." in one]
            if pointed and all(map(re.compile(_THOUSANDS).fullmatch, pointed)):
                return name, pointed[0]
        return None

    def texts_of(self, name: str) -> list[str]:
        """Returns the first few values of a column that are no numbers."""
        return [text.strip() for text, bits in self._values_of(name).items() if bits == IS_TEXT]

    def has_numbers(self, name: str) -> bool:
        """Whether a column has numbers, and no other text than markers of missing ones."""
        bits = functools.reduce(operator.or_, self._values_of(name).values(), 0)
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
            has_few = len(texts) < 4 and any(bits & (IS_INT | IS_FLOAT) for bits in values.values())
            is_like_numbers = has_few or all(map(re.compile(_LIKE_NUMBER).fullmatch, texts))
            return Column(name, "string", True, markers=(tuple(texts[:1]) or missing) if is_like_numbers else ())
        bits = functools.reduce(operator.or_, values.values())
        kind = "float" if bits & (IS_FLOAT | IS_NOT_FINITE) else "int"
        if why := self._loss_of(name, values, bits) if kind == "float" else "":
            self.kept_as_text[name] = why
        if why or bits & (IS_MISSING | IS_CODE):
            separators = (
                ""
                if (self._form.decimal, self._form.thousands) == (".", "")
                else self._form.decimal + self._form.thousands
            )
            return Column(name, "string", True, numbers=kind, markers=missing, separators=separators)
        padded = [text for text, one in values.items() if one & (IS_PADDED | IS_LONG) and one & IS_FLOAT]
        return Column(name, kind, True, markers=tuple(padded[:1]), is_sampled=not self.is_whole or may_grow)

    def _loss_of(self, name: str, values: Mapping[str, int], bits: int) -> str:
        """Returns how parsing would change the values of a column of floats, other than in zeros that mean nothing."""
        for text, one in values.items():
            if one & IS_LONG and one & IS_INT:
                others = re.findall(rb"(?m)^-?\d{16,}$", b"".join(self._floats.get(name, ())))
                for whole in (re.sub(r"\D", "", text), *map(bytes.decode, others)):
                    if float(whole) != int(whole):
                        return f"a float would lose digits of {whole}"
            if one & IS_CODE and not text.lstrip().startswith("+"):
                return f"{text} may be a code"
        if bits & (IS_PADDED | IS_LONG) and (pair := _equal_numbers(self._floats.get(name, ()), self._form)):
            return f"{pair[0]} and {pair[1]} would be the same number"
        return ""


def _equal_numbers(lines: Iterable[bytes], form: Csv) -> tuple[str, str] | None:
    """Returns two texts of one number that is not whole, such as 3.10 and 3.1."""
    text = b"".join(lines)
    if form.decimal != "." or form.thousands:
        text = text.replace(form.thousands.encode(), b"").replace(form.decimal.encode(), b".")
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
