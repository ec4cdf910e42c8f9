"""Decides how CSV files hold their rows, once, at planning: by what the user states, else by their first MiB.

:mod:`mrcore.formats.csv.csv_layout` finds delimiter and header. Quoting and number formats are decided by trial: the
kernel reads the sample in each way that may apply, and the plain way stays unless another has fewer faults.
"""

from __future__ import annotations

import codecs
import itertools
import os
import re
from typing import Any

import msgspec

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BadRecordError, UsageError, shown
from mrcore.formats.codecs.compressed import has_packed_name
from mrcore.formats.codecs.decompression import CR_LINES
from mrcore.formats.csv.csv_header import Split, behind_lines, header_in, reader_of, sep_line
from mrcore.formats.csv.csv_layout import Layout, find_delimiter, find_layout
from mrcore.formats.csv.csv_records import first_lines
from mrcore.formats.row_form import BOM, Csv
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

_FAULTS_MAX = 200  # after which a trial ends
_IMPLIED = {b".csv": ",", b".tsv": "\t", b".tab": "\t"}
_HASH_COMMENTS = {"comment": "#", "keeps_complete_rows": True}
# A header of TSV whose quotes prove that its writer quotes. A name with both TAB and LF is rather two rows.
_QUOTED_NAME = rb'(?:"(?>[^"\t]|"")*+"|"(?>[^"\n]|"")*+"|[^"\t\n]*+)'
_QUOTED_NAMES = rb"%b(?>\t%b)*+" % (_QUOTED_NAME, _QUOTED_NAME)
_QUOTE_FAULTS = ("bare quote", "after quote")


class CsvOptions(NamedTuple):
    """What the user states; see :func:`mrcore.read_csv`. What is None is detected."""

    header: bool | tuple[str, ...] | None = None
    delimiter: str | None = None
    quote: str | None = None
    escape: str | None = None
    comment: str | None = None
    decimal: str | None = None
    thousands: str | None = None
    lazy_quotes: bool | None = None
    skip_spaces: bool | None = None
    skip_lines: int | None = None
    nulls: tuple[str, ...] = ()
    encoding: str = "utf-8"
    fill: bool = False
    drop_empty_rows: bool = False
    detect: bool = True
    errors: str = "strict"


class Text(NamedTuple):
    """The first bytes of a file's text, and whether these are all."""

    path: bytes
    head: bytes
    is_whole: bool


class Detection(NamedTuple):
    """The form of files, and what else was seen in the one that decides: the first that has rows.

    Attributes:
        first_line: the number of lines in its text before those that the layout counts.
        other_delimiter: one that may be meant, and was not chosen; else empty.
    """

    form: Csv
    text: Text
    layout: Layout = Layout()
    first_line: int = 0
    other_delimiter: str = ""


def stated_form(options: CsvOptions, paths: Sequence[bytes]) -> Csv:
    """Returns the form that options and the names of files give.

    Raises:
        UsageError: an option is invalid.
    """
    skip_lines = 0 if options.skip_lines is None else options.skip_lines
    if type(skip_lines) is not int or skip_lines < 0:
        raise UsageError(f"invalid number of lines to skip: {skip_lines!r}: give an integer")
    are_tsv = {_suffix_of(path) for path in paths} == {b".tsv"}
    usual = {"delimiter": "\t" if are_tsv else ",", "quote": '"', "escape": "", "comment": "", "decimal": "."}
    chosen: dict[str, Any] = {}
    for what in (*usual, "thousands"):
        byte = usual.get(what, "") if getattr(options, what) is None else getattr(options, what)
        chosen[what] = byte
        least = what in ("delimiter", "decimal")
        if not isinstance(byte, str) or not least <= len(byte) <= 1 or not byte.isascii() or byte in tuple("\r\n\0"):
            raise UsageError(f"{what} must be one ASCII character, got {byte!r}")
    if chosen["thousands"] == "." and options.decimal is None:
        chosen["decimal"] = ","
    if chosen["delimiter"] == chosen["quote"]:
        raise UsageError(f"delimiter and quote are both {chosen['quote']!r}: choose another, or an empty quote")
    for one, other in (("decimal", "thousands"), ("delimiter", "escape"), ("delimiter", "comment")):
        if chosen[one] == chosen[other]:
            raise UsageError(f"{one} and {other} are both {chosen[one]!r}: choose another")
    names = options.header if isinstance(options.header, tuple) else None
    if names is not None and (len(set(names)) < len(names) or not all(isinstance(name, str) for name in names)):
        raise UsageError(f"column names must be distinct strings: {names!r}")
    return Csv(
        names=names,
        nulls=options.nulls,
        encoding=_checked(options.encoding, options.errors),
        fills=bool(options.fill),
        skip_lines=skip_lines,
        lazy_quotes=bool(options.lazy_quotes),
        skip_spaces=bool(options.skip_spaces),
        drop_empty_rows=bool(options.drop_empty_rows),
        **chosen,
    )


def _suffix_of(name: bytes) -> bytes:
    plain = os.path.splitext(name)[0] if has_packed_name(name) else name
    return b"." + plain.lower().rpartition(b".")[2]


def _checked(encoding: str, errors: str) -> str:
    """Returns the name of an encoding with its handler of errors; empty for strict UTF-8, with or without a mark."""
    try:
        b"a".decode(encoding, "ignore")
        name = codecs.lookup(encoding).name
    except (LookupError, TypeError, ValueError) as error:
        raise UsageError(f"not a text encoding: {encoding!r}: use one such as 'cp1252'") from error
    if errors != "strict":
        from mrcore.formats.text.encodings import decoding_of

        return decoding_of(name, errors)
    return "" if name in ("utf-8", "utf-8-sig", "ascii") else name


def detect(form: Csv, options: CsvOptions, texts: Sequence[Text], names: Collection[str]) -> Detection:
    """Returns the form of files that another program may have written, without the separators of their numbers.

    Args:
        form: as stated.
        names: of the columns whose types the user states.
    """
    form = msgspec.structs.replace(form, is_tolerant=True)
    stated = form
    first = next((text for text in texts if b"\n" in text.head.strip()), texts[0])
    start = behind_lines(first.head, len(BOM) if first.head.startswith(BOM) else 0, form.skip_lines)
    if start < 0:
        return Detection(form, first)
    header_in(first.head, first.path, form, is_whole=True)  # which refuses what is no CSV
    named, start = sep_line(first.head, start)
    lines = _lines_of(first, start, form)
    delimiter = named or form.delimiter
    other_delimiter = ""
    if options.delimiter is None and not named:
        has_header = options.header in (None, True) and options.skip_lines is None
        suffixes = {_suffix_of(text.path) for text in texts}
        implied = _IMPLIED.get(suffixes.pop(), "") if len(suffixes) == 1 else ""
        delimiter, other_delimiter = find_delimiter(lines, Split.of(form), implied, has_header=has_header)
    if options.delimiter is None and delimiter not in (form.quote, form.escape, form.comment):
        form = with_detected(form, delimiter=delimiter)
    if options.header is False and form.names is None:
        form = msgspec.structs.replace(form, names=_numbered(form, lines))
    layout = find_layout(lines, Split.of(form), form.names, finds_header=options.skip_lines is None)
    may_skip_lines = options.comment is None or not layout.header_line  # above rows, only comments are skipped
    if layout.is_row and options.header is None and may_skip_lines and _lack_header(texts, layout, form, names):
        # The form keeps the first row as its header, for streams that began with that.
        first_row = _first_row(lines[layout.header_line :], form, comment="", trailing=layout.trailing)
        form = with_detected(msgspec.structs.replace(form, header=first_row), names=numbered_names(len(first_row)))
        if layout.header_line and len(layout.header) == 1:  # above one column, each comment is a complete row
            form = with_detected(form, comment="#")
        layout = find_layout(lines, Split.of(form), form.names, finds_header=False)._replace(
            header=layout.header, is_row=True
        )
    else:
        layout = layout._replace(is_row=False)
    form = _with_layout(form, options, layout, lines)
    for text in texts:
        form = _by_trial(form, options, text)
    if stated.quote and not form.quote and form.delimiter == "\t":  # the layout has taken stray quotes for real ones
        return detect(with_detected(stated, quote=""), options, texts, names)
    return Detection(form, first, layout, form.skip_lines + bool(named), other_delimiter)


def detect_own(form: Csv, options: CsvOptions, texts: Sequence[Text]) -> Csv:
    """Returns the form of the parts of mrcore's output, which differ from plain CSV at most in their delimiter."""
    if options.delimiter is None and _suffix_of(texts[0].path) not in _IMPLIED and form.quote != "\t":
        commas = msgspec.structs.replace(form, is_tolerant=True)  # the wrong delimiter may give equal names
        tabs = msgspec.structs.replace(commas, delimiter="\t")
        has_tabs = re.match(rb'(?>"[^"]*+"|[^"\t\n])*+\t', texts[0].head) is not None  # in the header, outside quotes
        preferred, other = (tabs, commas) if has_tabs else (commas, tabs)
        if (faults := _count_faults(preferred, texts)) and _count_faults(other, texts) < faults:
            preferred = other
        form = with_detected(form, delimiter=preferred.delimiter)
    if options.header is False and form.names is None:
        form = msgspec.structs.replace(form, names=_numbered(form, _lines_of(texts[0], 0, form)))
    return form


def _lines_of(text: Text, start: int, form: Csv) -> list[str]:
    """Returns the lines to look at from an offset on. Those that the user declares comments are blank."""
    lines = first_lines(text.head[start:], is_whole=text.is_whole)
    return ["\n" if line.startswith(form.comment) else line for line in lines] if form.comment else lines


def layout_of(text: Text, form: Csv) -> Layout:
    """Returns what the first lines of a further file say, if it may have a header and titles of its own."""
    start = behind_lines(text.head, len(BOM) if text.head.startswith(BOM) else 0, form.skip_lines)
    if start < 0:
        return Layout()
    stated = form if not form.keeps_complete_rows else msgspec.structs.replace(form, comment="")
    lines = _lines_of(text, sep_line(text.head, start)[1], stated)
    return find_layout(lines, Split.of(form), None, finds_header=True)


def _lack_header(texts: Sequence[Text], layout: Layout, form: Csv, names: Collection[str]) -> bool:
    """Whether a first line that is like a row is one: the user expects no other names, and not all files have it."""
    numbered = numbered_names(len(layout.header))
    if any(name not in numbered and os.fsencode(f"{name}=") not in texts[0].path for name in names):  # or a folder's
        return False
    may_be_labels = layout.are_outliers and set(names).isdisjoint(numbered)
    if may_be_labels and all(layout_of(text, form).are_outliers for text in texts):
        return False
    is_copy = len({text.head for text in texts}) == 1  # then equal first lines prove nothing
    return is_copy or any(layout_of(text, form).header != layout.header for text in texts)


def _first_row(lines: Sequence[str], form: Csv, **changes: Any) -> tuple[str, ...]:
    """Returns the names that lines would give their columns, in a form with some changes."""
    form = msgspec.structs.replace(form, skip_lines=0, **changes)
    header = header_in("".join(lines).encode(), b"", form, is_whole=True)
    return header.names if header else ()


def numbered_names(count: int) -> tuple[str, ...]:
    """Returns the names of columns without a header."""
    return tuple([f"c{number + 1}" for number in range(count)])


def with_detected(form: Csv, **found: Any) -> Csv:
    """Returns a form with other fields, which it lists as detected."""
    changed = [name for name, value in found.items() if getattr(form, name) != value]
    return msgspec.structs.replace(form, **found, detected=tuple(dict.fromkeys([*form.detected, *changed])))


def _numbered(form: Csv, lines: Sequence[str]) -> tuple[str, ...]:
    """Returns the names of the columns of lines that the user declares to have no header."""
    rows = [line for line in lines if not line.startswith("# ")] or lines
    return numbered_names(len(_first_row(rows, form)))


def _with_layout(form: Csv, options: CsvOptions, layout: Layout, lines: Sequence[str]) -> Csv:
    form = with_detected(form, title_lines=layout.header_line, trailing=layout.trailing)
    if options.comment is None and layout.has_comments and not form.comment and form.delimiter != "#":
        form = with_detected(form, **_HASH_COMMENTS)
    if options.skip_spaces is None and layout.has_spaces:
        form = with_detected(form, skip_spaces=True)
    if form.names is not None:
        return form
    form = with_detected(form, leading=layout.leading, row_names=layout.has_row_names)
    header = _first_row(lines[layout.header_line :], form, comment=options.comment or "")
    # Further files are searched for a header only if it cannot be one of their rows.
    is_searched = options.skip_lines is None and (layout.is_distinctive or not layout.resembles_rows)
    names = header if is_searched or layout.header_line or form.comment else ()
    return msgspec.structs.replace(form, header=names, repeats_header=layout.is_distinctive)


class _Trial(NamedTuple):
    """What the kernel made of a text: its faults, how far it came, and the number of sound rows."""

    faults: tuple[str, ...]
    end: int
    rows: int

    @property
    def badness(self) -> tuple[int, int]:
        return len(self.faults), -self.end if len(self.faults) >= _FAULTS_MAX else 0


def _try(form: Csv, text: Text) -> _Trial:
    head = text.head
    faults = list[str]()
    rows = 0
    try:
        header = header_in(head, text.path, form, is_whole=True)
    except BadRecordError:  # a name has a CR, which needs its quotes; reading the file reports all else
        return _Trial(("header",) * _FAULTS_MAX, 0, 0)
    if header is None or not header.names:
        return _Trial((), 0, 0)
    reader = reader_of(form, header, Columns(()), ())
    at = header.end
    while at < len(head) and len(faults) < _FAULTS_MAX:
        reader.begin(head, at)
        while found := reader.read(len(head), len(head), text.is_whole):
            rows += found
        if not reader.fault:
            break
        if reader.fault != "few fields" or not form.fills:
            faults.append(reader.fault)
        at = reader.fault_end or head.find(b"\n", reader.next) + 1 or len(head)
    reader.end()
    return _Trial(tuple(faults), at, rows)


def _count_faults(form: Csv, texts: Sequence[Text]) -> int:
    return sum(len(_try(form, text).faults) for text in texts)


def _by_trial(form: Csv, options: CsvOptions, text: Text) -> Csv:
    """Returns the form that reads a text with the fewest faults."""
    best = _try(form, text)
    others: list[dict[str, Any]] = []
    if "many fields" in best.faults or "unnamed" in best.faults:  # the edges have values further down
        others += [dict.fromkeys(names, 0) for names in (("leading",), ("trailing",), ("leading", "trailing"))]
    if best.faults and options.comment is None and not form.comment and b"\n#" in text.head and form.delimiter != "#":
        others.append(_HASH_COMMENTS)
    may_be_stray = options.quote is None and options.lazy_quotes is None and bool(form.quote)
    is_tsv = may_be_stray and form.delimiter == "\t"
    if best.faults and options.escape is None and form.quote and b"\\" + form.quote.encode() in text.head:
        others.append({"escape": "\\", "lazy_quotes": bool(options.lazy_quotes)})
    if is_tsv and b'"' in text.head:
        is_escaped = any("escape" in one and not _try(_changed(form, one), text).faults for one in others)
        if not is_escaped and (found := _quoting_of_tsv(form, text)) is not None:
            return found
    if may_be_stray and any(fault in _QUOTE_FAULTS or (is_tsv and fault == "open quote") for fault in best.faults):
        others += [{"lazy_quotes": True}, {"quote": "", "lazy_quotes": False}]
    for change in others:
        changed = _changed(form, change)
        if (trial := _try(changed, text)).badness < best.badness:
            if not trial.faults:
                return changed
            return _by_trial(changed, options, text)
    is_undecided = is_tsv and not form.escape and "quote" not in form.detected
    return with_detected(form, lazy_quotes=True) if is_undecided else form


def _quoting_of_tsv(form: Csv, text: Text) -> Csv | None:
    """Returns the form in which quotes are text, or count as in CSV, if a text with quotes shows which they do."""
    detected = (*[name for name in form.detected if name not in ("lazy_quotes", "quote")], "quote")
    quoted = msgspec.structs.replace(form, lazy_quotes=False, detected=detected)
    strict = _try(quoted, text)
    bare = _try(msgspec.structs.replace(form, quote=""), text)
    header = header_in(text.head, text.path, quoted, is_whole=True)
    if not strict.faults and header is not None and b'"' in header.line and re.fullmatch(_QUOTED_NAMES, header.line):
        return quoted
    if not strict.faults and bare.rows > strict.rows > 0:
        if b"\t" not in text.head:
            note(f"{shown(text.path)}: a quoted value spans several lines: if quotes are text, write --quote ''")
            return quoted
        if _are_lines_of_values(text.head[header.end if header else 0 :], strict.rows, bare.rows):
            return quoted
    if not bare.faults and (strict.faults or bare.rows > strict.rows + (not text.is_whole)):
        return _changed(form, {"quote": "", "lazy_quotes": False})
    return quoted if bare.badness > strict.badness and not strict.faults else None


def _are_lines_of_values(rows: bytes, count: int, lines: int) -> bool:
    """Whether the further lines of so many rows of TSV belong to quoted values, although they have all fields."""
    if rows.count(b"\n\t") >= lines - count:  # they are indented
        return True
    if re.search(rb'[^\t\n"]""|""[^\t\r\n"]', rows):  # only a writer that quotes doubles quotes
        return True
    # A column of numbers has none in these lines.
    columns = itertools.zip_longest(*[line.split(b"\t") for line in rows.splitlines()], fillvalue=b"")
    return any(sum(bool(re.fullmatch(rb"-?\d[\d.]*", cell)) for cell in column) == count for column in columns)


def _changed(form: Csv, change: dict[str, Any]) -> Csv:
    form = with_detected(form, **change)
    gains_unnamed_columns = "leading" in change or "trailing" in change
    if form.header and form.names is None and gains_unnamed_columns:
        return msgspec.structs.replace(form, header=form.header if form.title_lines else ())
    return form


def describe(form: Csv, *, only_detected: bool = False) -> dict[str, str | int | bool]:
    """Returns how a form differs from plain CSV, by the names of the options."""
    plain = Csv()
    found = {}
    for field, name in _SHOWN.items():
        if (value := getattr(form, field)) != getattr(plain, field) and (field in form.detected or not only_detected):
            found[name] = value
    if "names" in form.detected:
        found["header"] = False
    if form.encoding.endswith(CR_LINES) and "encoding" in found:
        del found["encoding"]
        found["line end"] = "\r"
        if encoding := form.encoding.removesuffix(CR_LINES):
            found["encoding"] = encoding
    if form.delimiter == "\t" and "lazy_quotes" in form.detected:  # which is the default for TSV
        found.pop("lazy_quotes", None)
    return found


def show_dialect(described: Mapping[str, object]) -> str:
    """Returns the same as text."""
    return ", ".join([f"{name}={value!r}" for name, value in described.items()])


_SHOWN = {
    "delimiter": "delimiter", "quote": "quote", "escape": "escape", "lazy_quotes": "lazy_quotes", "comment": "comment",
    "skip_spaces": "skip_spaces", "decimal": "decimal", "thousands": "thousands", "encoding": "encoding",
    "skip_lines": "skip_lines", "title_lines": "lines above the header", "leading": "empty columns at the left",
    "trailing": "empty columns at the right", "row_names": "row names",
}  # fmt: skip
