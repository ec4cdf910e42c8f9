"""Determines the dialect of CSV files once, at planning, from the user's options and the files' first MiB.

:mod:`mrcore.formats.csv.csv_layout` finds the delimiter and the header. Quoting and number formats are chosen by trial:
the kernel parses the sample with each plausible dialect, and the default wins unless another has fewer errors.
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
from mrcore.formats.codecs.compressed import has_compressed_suffix
from mrcore.formats.codecs.decompression import CR_LINES
from mrcore.formats.csv.csv_header import Split, header_in, offset_after_lines, reader_of, sep_line
from mrcore.formats.csv.csv_layout import Layout, find_delimiter, find_layout
from mrcore.formats.csv.csv_records import first_lines
from mrcore.formats.row_form import BOM, Csv, PairLines
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

_FAULTS_MAX = 200  # a trial parse stops after this many errors
_DELIMITER_BY_SUFFIX = {b".csv": ",", b".tsv": "\t", b".tab": "\t"}
_HASH_COMMENTS = {"comment": "#", "keeps_complete_rows": True}
# Matches a TSV header whose quotes prove that the writer uses quoting. A quoted name with both a TAB and an LF is more
# likely two rows.
_QUOTED_NAME = rb'(?:"(?>[^"\t]|"")*+"|"(?>[^"\n]|"")*+"|[^"\t\n]*+)'
_QUOTED_NAMES = rb"%b(?>\t%b)*+" % (_QUOTED_NAME, _QUOTED_NAME)
_QUOTE_FAULTS = ("bare quote", "after quote")


class CsvOptions(NamedTuple):
    """The user's CSV options; see :func:`mrcore.read_csv`. Options that are None are detected."""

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
    """The first bytes of a file's text, and whether they are the whole file."""

    path: bytes
    head: bytes
    is_whole: bool


class Detection(NamedTuple):
    """The detected dialect, with details of the file that it was detected from: the first file that has rows.

    Attributes:
        first_line: the number of lines in the file before the line at which ``layout`` starts counting.
        other_delimiter: a plausible delimiter that was not chosen, or empty.
    """

    form: Csv
    text: Text
    layout: Layout = Layout()
    first_line: int = 0
    other_delimiter: str = ""


def stated_form(options: CsvOptions, paths: Sequence[bytes]) -> Csv:
    """Validates the user's options, and returns the dialect that they and the file names imply, without detection.

    Raises:
        UsageError: an option is invalid.
    """
    skip_lines = 0 if options.skip_lines is None else options.skip_lines
    if type(skip_lines) is not int or skip_lines < 0:
        raise UsageError(f"invalid number of lines to skip: {skip_lines!r}: give an integer")
    are_tsv = {_suffix_of(path) for path in paths} == {b".tsv"}
    defaults = {"delimiter": "\t" if are_tsv else ",", "quote": '"', "escape": "", "comment": "", "decimal": "."}
    characters: dict[str, Any] = {}
    for option in (*defaults, "thousands"):
        byte = defaults.get(option, "") if getattr(options, option) is None else getattr(options, option)
        characters[option] = byte
        is_required = option in ("delimiter", "decimal")
        if (
            not isinstance(byte, str)
            or not is_required <= len(byte) <= 1
            or not byte.isascii()
            or byte in tuple("\r\n\0")
        ):
            raise UsageError(f"{option} must be one ASCII character, got {byte!r}")
    if characters["thousands"] == "." and options.decimal is None:
        characters["decimal"] = ","
    if characters["delimiter"] == characters["quote"]:
        raise UsageError(f"delimiter and quote are both {characters['quote']!r}: choose another, or an empty quote")
    for first, second in (("decimal", "thousands"), ("delimiter", "escape"), ("delimiter", "comment")):
        if characters[first] == characters[second]:
            raise UsageError(f"{first} and {second} are both {characters[first]!r}: choose another")
    names = options.header if isinstance(options.header, tuple) else None
    if names is not None and (len(set(names)) < len(names) or not all(isinstance(name, str) for name in names)):
        raise UsageError(f"column names must be distinct strings: {names!r}")
    return Csv(
        names=names,
        nulls=options.nulls,
        encoding=_normalize_encoding(options.encoding, options.errors),
        fills=bool(options.fill),
        skip_lines=skip_lines,
        lazy_quotes=bool(options.lazy_quotes),
        skip_spaces=bool(options.skip_spaces),
        drop_empty_rows=bool(options.drop_empty_rows),
        **characters,
    )


def _suffix_of(name: bytes) -> bytes:
    """Returns the lower-case suffix of a file name, ignoring a compression suffix."""
    plain = os.path.splitext(name)[0] if has_compressed_suffix(name) else name
    return b"." + plain.lower().rpartition(b".")[2]


def _normalize_encoding(encoding: str, errors: str) -> str:
    """Validates an encoding and returns its canonical name with its error handler, or empty for strict UTF-8.

    UTF-8 with a byte order mark and ASCII count as UTF-8.
    """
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
    """Detects the dialect of CSV files from any program. Decimal and thousands separators are detected elsewhere.

    Args:
        form: the dialect from the user's options.
        names: the columns whose types the user declared.
    """
    form = msgspec.structs.replace(form, is_tolerant=True)
    initial_form = form
    first = next((text for text in texts if b"\n" in text.head.strip()), texts[0])
    start = offset_after_lines(first.head, len(BOM) if first.head.startswith(BOM) else 0, form.skip_lines)
    if start < 0:
        return Detection(form, first)
    header_in(first.head, first.path, form, is_whole=True)  # raises if the file is not CSV
    # The delimiter comes from the options, from a `sep=` line, or from the content.
    declared_delimiter, start = sep_line(first.head, start)
    lines = _lines_of(first, start, form)
    delimiter = declared_delimiter or form.delimiter
    other_delimiter = ""
    if options.delimiter is None and not declared_delimiter:
        has_header = options.header in (None, True) and options.skip_lines is None
        suffixes = {_suffix_of(text.path) for text in texts}
        suffix_delimiter = _DELIMITER_BY_SUFFIX.get(suffixes.pop(), "") if len(suffixes) == 1 else ""
        delimiter, other_delimiter = find_delimiter(lines, Split.of(form), suffix_delimiter, has_header=has_header)
    if options.delimiter is None and delimiter not in (form.quote, form.escape, form.comment):
        form = with_detected(form, delimiter=delimiter)
    # Find the header, or establish that there is none.
    if options.header is False and form.names is None:
        form = msgspec.structs.replace(form, names=_numbered(form, lines))
    layout = find_layout(lines, Split.of(form), form.names, finds_header=options.skip_lines is None)
    may_skip_lines = options.comment is None or not layout.header_line  # above rows, only comments are skipped
    if layout.is_row and options.header is None and may_skip_lines and _lack_header(texts, layout, form, names):
        # Keep the first row in `header`: a running stream may have started with that row as its header.
        first_row = _first_row(lines[layout.header_line :], form, comment="", trailing=layout.trailing)
        form = with_detected(msgspec.structs.replace(form, header=first_row), names=numbered_names(len(first_row)))
        if layout.header_line and len(layout.header) == 1:  # with one column, a comment looks like a complete row
            form = with_detected(form, comment="#")
        layout = find_layout(lines, Split.of(form), form.names, finds_header=False)._replace(
            header=layout.header, is_row=True
        )
    else:
        layout = layout._replace(is_row=False)
    form = _with_layout(form, options, layout, lines)
    # Refine the dialect by parsing each sample.
    for text in texts:
        form = _refine_by_trial(form, options, text)
    if initial_form.quote and not form.quote and form.delimiter == "\t":  # the layout mistook stray quotes for quoting
        return detect(with_detected(initial_form, quote=""), options, texts, names)
    return Detection(form, first, layout, form.skip_lines + bool(declared_delimiter), other_delimiter)


def detect_part_file_dialect(form: Csv, options: CsvOptions, texts: Sequence[Text]) -> Csv:
    """Detects the dialect of mrcore's own part files, which differ from plain CSV at most in their delimiter."""
    if options.delimiter is None and _suffix_of(texts[0].path) not in _DELIMITER_BY_SUFFIX and form.quote != "\t":
        commas = msgspec.structs.replace(form, is_tolerant=True)  # the wrong delimiter may give duplicate names
        tabs = msgspec.structs.replace(commas, delimiter="\t")
        has_tabs = re.match(rb'(?>"[^"]*+"|[^"\t\n])*+\t', texts[0].head) is not None  # in the header, outside quotes
        preferred, other = (tabs, commas) if has_tabs else (commas, tabs)
        if (faults := _count_faults(preferred, texts)) and _count_faults(other, texts) < faults:
            preferred = other
        form = with_detected(form, delimiter=preferred.delimiter)
    if options.header is False and form.names is None:
        form = msgspec.structs.replace(form, names=_numbered(form, _lines_of(texts[0], 0, form)))
    return form


def pair_dialect(form: Csv, texts: Sequence[Text], *, may_grow: bool) -> Csv:
    """Returns the dialect of mrcore's own pairs, counts and indexes.

    There are two columns, unless all sampled keys contain the same number of TABs, as counted lines of TSV do.
    """
    first_line = texts[0].head.partition(b"\n")[0].decode(errors="replace") if texts else "\t"
    form = with_detected(msgspec.structs.replace(form, is_tolerant=True), delimiter="\t", quote="")
    if form.names is None:
        tabs = first_line.count("\t")
        lines = (line for text in texts for line in text.head.split(b"\n")[:-1])
        has_more_fields = tabs > 1 and all(line.count(b"\t") == tabs for line in lines)
        form = with_detected(form, names=numbered_names(tabs + 1 if has_more_fields else 2))
    if not may_grow:
        return PairLines(*msgspec.structs.astuple(form))
    # A stream stores a plain dialect. As in detect(), it may have started with the first row as its header.
    return msgspec.structs.replace(form, header=tuple(first_line.rsplit("\t", len(form.names or ()) - 1)))


def _lines_of(text: Text, start: int, form: Csv) -> list[str]:
    """Returns the lines to sample from offset ``start``, with comment lines replaced by blank lines."""
    lines = first_lines(text.head[start:], is_whole=text.is_whole)
    return ["\n" if line.startswith(form.comment) else line for line in lines] if form.comment else lines


def layout_of(text: Text, form: Csv) -> Layout:
    """Detects the layout of an additional file, which may have its own header and title lines."""
    start = offset_after_lines(text.head, len(BOM) if text.head.startswith(BOM) else 0, form.skip_lines)
    if start < 0:
        return Layout()
    user_form = form if not form.keeps_complete_rows else msgspec.structs.replace(form, comment="")
    lines = _lines_of(text, sep_line(text.head, start)[1], user_form)
    return find_layout(lines, Split.of(form), None, finds_header=True)


def _lack_header(texts: Sequence[Text], layout: Layout, form: Csv, names: Collection[str]) -> bool:
    """Whether the files have no header, given that the first line looks like data.

    They do have one if the user refers to columns by name, or if different files all start with the same line.
    """
    numbered = numbered_names(len(layout.header))
    # A name may also be that of a partition directory.
    if any(name not in numbered and os.fsencode(f"{name}=") not in texts[0].path for name in names):
        return False
    may_be_labels = layout.are_outliers and set(names).isdisjoint(numbered)
    if may_be_labels and all(layout_of(text, form).are_outliers for text in texts):
        return False
    is_copy = len({text.head for text in texts}) == 1  # then equal first lines prove nothing
    return is_copy or any(layout_of(text, form).header != layout.header for text in texts)


def _first_row(lines: Sequence[str], form: Csv, **changes: Any) -> tuple[str, ...]:
    """Parses the first record of ``lines`` as column names, using the dialect with ``changes`` applied."""
    form = msgspec.structs.replace(form, skip_lines=0, **changes)
    header = header_in("".join(lines).encode(), b"", form, is_whole=True)
    return header.names if header else ()


def numbered_names(count: int) -> tuple[str, ...]:
    """Returns the default column names ``c1``, ``c2`` and so on, for files without a header."""
    return tuple([f"c{number + 1}" for number in range(count)])


def with_detected(form: Csv, **found: Any) -> Csv:
    """Returns the dialect with the given fields replaced, and records those that changed as detected."""
    changed = [name for name, value in found.items() if getattr(form, name) != value]
    return msgspec.structs.replace(form, **found, detected=tuple(dict.fromkeys([*form.detected, *changed])))


def _numbered(form: Csv, lines: Sequence[str]) -> tuple[str, ...]:
    """Returns ``c1``, ``c2`` and so on for the fields of the first row, for a file declared to have no header."""
    rows = [line for line in lines if not line.startswith("# ")] or lines
    return numbered_names(len(_first_row(rows, form)))


def _with_layout(form: Csv, options: CsvOptions, layout: Layout, lines: Sequence[str]) -> Csv:
    """Returns the dialect updated with the detected title lines, comments, padding and header."""
    form = with_detected(form, title_lines=layout.header_line, trailing=layout.trailing)
    if options.comment is None and layout.has_comments and not form.comment and form.delimiter != "#":
        form = with_detected(form, **_HASH_COMMENTS)
    if options.skip_spaces is None and layout.has_spaces:
        form = with_detected(form, skip_spaces=True)
    if form.names is not None:
        return form
    form = with_detected(form, leading=layout.leading, row_names=layout.has_row_names)
    header = _first_row(lines[layout.header_line :], form, comment=options.comment or "")
    # Search other files for this header only if it cannot be mistaken for one of their rows.
    is_searched = options.skip_lines is None and (layout.is_distinctive or not layout.resembles_rows)
    names = header if is_searched or layout.header_line or form.comment else ()
    return msgspec.structs.replace(form, header=names, repeats_header=layout.is_distinctive)


class _Trial(NamedTuple):
    """The result of a trial parse: the errors, the offset at which it last resumed, and the number of valid rows."""

    faults: tuple[str, ...]
    end: int
    rows: int

    @property
    def badness(self) -> tuple[int, int]:
        """A sort key in which lower is better: fewer errors, and at the error limit, more progress."""
        return len(self.faults), -self.end if len(self.faults) >= _FAULTS_MAX else 0


def _trial_parse(form: Csv, text: Text) -> _Trial:
    """Parses a sample with a candidate dialect, resuming after each error, and returns the errors and the row count."""
    head = text.head
    faults = list[str]()
    rows = 0
    try:
        header = header_in(head, text.path, form, is_whole=True)
    except BadRecordError:  # a name contains a CR and needs quoting; the real read reports any other error
        return _Trial(("header",) * _FAULTS_MAX, 0, 0)
    if header is None or not header.names:
        return _Trial((), 0, 0)
    reader = reader_of(form, header, Columns(()), (), path=text.path)
    offset = header.end
    while offset < len(head) and len(faults) < _FAULTS_MAX:
        reader.begin(head, offset)
        while count := reader.read(len(head), len(head), text.is_whole):
            rows += count
        if not reader.fault:
            break
        if reader.fault != "few fields" or not form.fills:
            faults.append(reader.fault)
        offset = reader.fault_end or head.find(b"\n", reader.next) + 1 or len(head)
    reader.end()
    return _Trial(tuple(faults), offset, rows)


def _count_faults(form: Csv, texts: Sequence[Text]) -> int:
    return sum(len(_trial_parse(form, text).faults) for text in texts)


def _refine_by_trial(form: Csv, options: CsvOptions, text: Text) -> Csv:
    """Tries variations of a dialect, and returns the one that parses the sample with the fewest errors."""
    best = _trial_parse(form, text)
    candidates: list[dict[str, Any]] = []
    if "many fields" in best.faults or "unnamed" in best.faults:  # later rows have values in the edge columns
        candidates += [dict.fromkeys(names, 0) for names in (("leading",), ("trailing",), ("leading", "trailing"))]
    if best.faults and options.comment is None and not form.comment and b"\n#" in text.head and form.delimiter != "#":
        candidates.append(_HASH_COMMENTS)
    may_be_stray = options.quote is None and options.lazy_quotes is None and bool(form.quote)
    is_tsv = may_be_stray and form.delimiter == "\t"
    if best.faults and options.escape is None and form.quote and b"\\" + form.quote.encode() in text.head:
        candidates.append({"escape": "\\", "lazy_quotes": bool(options.lazy_quotes)})
    if is_tsv and b'"' in text.head:
        is_escaped = any(
            "escape" in candidate and not _trial_parse(_changed(form, candidate), text).faults
            for candidate in candidates
        )
        if not is_escaped and (tsv_form := _quoting_of_tsv(form, text)) is not None:
            return tsv_form
    if may_be_stray and any(fault in _QUOTE_FAULTS or (is_tsv and fault == "open quote") for fault in best.faults):
        candidates += [{"lazy_quotes": True}, {"quote": "", "lazy_quotes": False}]
    for change in candidates:
        changed = _changed(form, change)
        if (trial := _trial_parse(changed, text)).badness < best.badness:
            if not trial.faults:
                return changed
            return _refine_by_trial(changed, options, text)
    is_undecided = is_tsv and not form.escape and "quote" not in form.detected
    return with_detected(form, lazy_quotes=True) if is_undecided else form


def _quoting_of_tsv(form: Csv, text: Text) -> Csv | None:
    """Decides whether quotes in a TSV sample are CSV quoting or literal text.

    Returns the dialect, or None if unclear.
    """
    detected = (*[name for name in form.detected if name not in ("lazy_quotes", "quote")], "quote")
    quoted = msgspec.structs.replace(form, lazy_quotes=False, detected=detected)
    strict = _trial_parse(quoted, text)
    bare = _trial_parse(msgspec.structs.replace(form, quote=""), text)
    header = header_in(text.head, text.path, quoted, is_whole=True)
    if not strict.faults and header is not None and b'"' in header.line and re.fullmatch(_QUOTED_NAMES, header.line):
        return quoted
    if not strict.faults and bare.rows > strict.rows > 0:
        if b"\t" not in text.head:
            note(
                f"{shown(text.path)}: a quoted value spans several lines: to read quotes as ordinary characters, "
                "write --quote ''"
            )
            return quoted
        if _has_multiline_values(text.head[header.end if header else 0 :], strict.rows, bare.rows):
            return quoted
    if not bare.faults and (strict.faults or bare.rows > strict.rows + (not text.is_whole)):
        return _changed(form, {"quote": "", "lazy_quotes": False})
    return quoted if bare.badness > strict.badness and not strict.faults else None


def _has_multiline_values(rows: bytes, count: int, lines: int) -> bool:
    """Whether a TSV sample has multi-line quoted values, even though each line also parses as a complete row.

    Args:
        count: the number of rows if quotes are honoured.
        lines: the number of rows if quotes are literal text.
    """
    if rows.count(b"\n\t") >= lines - count:  # the continuation lines are indented
        return True
    if re.search(rb'[^\t\n"]""|""[^\t\r\n"]', rows):  # doubled quotes prove that the writer uses quoting
        return True
    # Look for a column that has one number per row, and so none in the continuation lines.
    columns = itertools.zip_longest(*[line.split(b"\t") for line in rows.splitlines()], fillvalue=b"")
    return any(sum(bool(re.fullmatch(rb"-?\d[\d.]*", cell)) for cell in column) == count for column in columns)


def _changed(form: Csv, change: dict[str, Any]) -> Csv:
    """Returns the dialect with a detected change applied.

    A change to the number of empty columns at the left or right edge invalidates the saved header names. They are then
    cleared, unless they are needed to find the header below title lines.
    """
    form = with_detected(form, **change)
    gains_unnamed_columns = "leading" in change or "trailing" in change
    if form.header and form.names is None and gains_unnamed_columns:
        return msgspec.structs.replace(form, header=form.header if form.title_lines else ())
    return form


def describe(form: Csv, *, only_detected: bool = False) -> dict[str, str | int | bool]:
    """Returns the settings in which a dialect differs from plain CSV, keyed by their user-facing names."""
    plain = Csv()
    settings = {}
    for field, name in _DISPLAY_NAMES.items():
        if (value := getattr(form, field)) != getattr(plain, field) and (field in form.detected or not only_detected):
            settings[name] = value
    if "names" in form.detected:
        settings["header"] = False
    if form.encoding.endswith(CR_LINES) and "encoding" in settings:
        del settings["encoding"]
        settings["line end"] = "\r"
        if encoding := form.encoding.removesuffix(CR_LINES):
            settings["encoding"] = encoding
    if form.delimiter == "\t" and "lazy_quotes" in form.detected:  # the default for TSV
        settings.pop("lazy_quotes", None)
    return settings


def show_dialect(settings: Mapping[str, object]) -> str:
    """Formats the settings from :func:`describe` as comma-separated ``name=value`` pairs."""
    return ", ".join([f"{name}={value!r}" for name, value in settings.items()])


_DISPLAY_NAMES = {
    "delimiter": "delimiter", "quote": "quote", "escape": "escape", "lazy_quotes": "lazy_quotes", "comment": "comment",
    "skip_spaces": "skip_spaces", "decimal": "decimal", "thousands": "thousands", "encoding": "encoding",
    "skip_lines": "skip_lines", "title_lines": "lines above the header", "leading": "empty columns at the left",
    "trailing": "empty columns at the right", "row_names": "row names",
}  # fmt: skip
