"""Infers the dialect, columns and types of CSV files from the start of each file, before a job reads them.

This module reads the samples and reports the results to the user. The inference itself is in
:mod:`mrcore.formats.csv.csv_dialect`, :mod:`mrcore.formats.csv.csv_separators` and
:mod:`mrcore.formats.csv.csv_sample`.
"""

from __future__ import annotations

import os
import re

import msgspec

from mrcore.base.notes import note
from mrcore.base.shell import quote_option
from mrcore.errors import InputError, shown, suppress_unless_outage
from mrcore.formats.codecs.decompression import CR_LINES, expect_heads, open_head, open_start
from mrcore.formats.csv.csv_dialect import (
    CsvOptions,
    Detection,
    Text,
    describe,
    detect,
    detect_part_file_dialect,
    layout_of,
    numbered_names,
    pair_dialect,
    show_dialect,
    with_detected,
)
from mrcore.formats.csv.csv_header import HEADER_BYTES, Header, delimiter_hint, delimiter_option, header_in, read_header
from mrcore.formats.csv.csv_sample import Sample
from mrcore.formats.csv.csv_separators import (
    Separators,
    find_addresses,
    find_separators,
    number_option,
    show_names,
    show_separators,
)
from mrcore.formats.discovery.epoch_folders import epochs_of
from mrcore.formats.discovery.inputs import OUTPUT_MANIFEST, sampled
from mrcore.formats.row_form import BOM, Column, PairLines
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input, show_input
from mrcore.storage.inputs.remote_files import read_at, sidecar_file_exists

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Csv

SAMPLE_BYTES = 1 << 20  # sampled from each file
FILES_MAX = 64  # files whose values are sampled; only the header is read from the others
DIALECT_FILES_MAX = 8  # files used to detect the dialect
COLUMNS_MAX = 100_000

_JSON = rb'(?:\[\s*)?\{\s*"(?:[^"\\\n]|\\.)*"\s*:'
_HTTP_ERROR = rb"(?i)(?:[45]\d\d:? )?(?:(?:entry |page )?not found|forbidden|unauthorized|access denied|bad gateway)\.?"
# Matches the manifest of an output of counts, pairs or lines, which has neither a header nor quotes.
_NON_TABULAR_MANIFEST = rb'"verb": "(?:wordcount|ngrams|index|sort)"|"content": "pairs"|"types": \['
_MANIFEST_HEAD_BYTES = 16 << 10  # enough for the job description and the first part
# The bytes sampled to detect spaces after delimiters.
_SPACED_BYTES = 16 << 10
_TOTAL = rb'(?i)[,;\t]*"?(?:grand total|totals?|sum|summe|gesamt):?"?[,;\t].*\d'


def find_dialect(
    inputs: Sequence[Input], form: Csv, options: CsvOptions, types: Mapping[str, str], *, may_grow: bool = False
) -> Csv:
    """Returns the dialect of CSV files, detecting each setting that the user left open. Prints notes on the result.

    Args:
        form: the dialect from the user's options.
        types: the types that the user declared, by column name.
        may_grow: another process may still be writing the files.
    """
    with expect_heads(sorted(inputs, key=lambda source: source.path)[:DIALECT_FILES_MAX], SAMPLE_BYTES):
        return _find_dialect(inputs, form, options, types, may_grow=may_grow)


def _find_dialect(
    inputs: Sequence[Input], form: Csv, options: CsvOptions, types: Mapping[str, str], *, may_grow: bool
) -> Csv:
    """Samples the first non-empty files by name, detects their dialect and number separators, and prints notes."""
    if options.header is not True and (texts_of_pairs := _texts_of_pairs(inputs, form, types)) is not None:
        if _allows_pair_dialect(options):
            form = pair_dialect(form, texts_of_pairs, may_grow=may_grow)
            return _with_separators(inputs, form, options, texts_of_pairs, types)
        if options.header is None and not may_grow:
            options = options._replace(header=False)
    if (
        options.detect
        and not may_grow
        and inputs
        and _ends_lines_in_cr(min(inputs, key=lambda source: source.path), form)
    ):
        form = with_detected(form, encoding=form.encoding + CR_LINES)
    texts = list[Text]()
    for source in sorted(inputs, key=lambda source: source.path):  # independent of the argument order
        with open_head(source, SAMPLE_BYTES, form.encoding) as text, reading(source.path):
            head = read_at(text.fd, min(SAMPLE_BYTES, text.size), 0)
            if (
                len(head) == SAMPLE_BYTES
                and (end := read_header(text.fd, source.path, _tolerant_form(form)).end) > 4096
            ):
                head = read_at(text.fd, min(SAMPLE_BYTES + end, text.size), 0)
            if head.strip():
                texts.append(Text(source.path, head, text.is_whole and len(head) == text.size))
        if len(texts) == DIALECT_FILES_MAX or (texts and not options.detect):
            break
    if not texts:
        return msgspec.structs.replace(form, is_tolerant=options.detect)
    if not options.detect:
        if options.header is False and form.names is None:
            header = header_in(texts[0].head, texts[0].path, _tolerant_form(form), is_whole=True)
            return msgspec.structs.replace(form, names=numbered_names(len(header.names) if header else 0))
        return form
    if _are_own_parts([text.path for text in texts]):
        form = detect_part_file_dialect(form, options, texts)
        if options.header is None and form.names is None and _is_streaming_output(texts[0].path):
            # Such a job writes pairs as often as a table with a header.
            detection = detect(form, options._replace(delimiter=form.delimiter), texts, types)
            if detection.layout.is_row:
                note(f"{show_input(detection.text.path)}: {_no_header_note(detection)}")
                return detect_part_file_dialect(form, options._replace(header=False), texts)
        return form
    if (options.header, options.delimiter, options.quote, options.skip_lines) == (None,) * 4:
        for sample in texts:
            _check_is_csv(sample)
    detection = detect(form, options, texts, types)
    form = detection.form
    separators = _separators_of(form, options, texts, types)
    place = show_input(detection.text.path) + (" and others" if len(inputs) > 1 else "")
    for remark in (*_detection_notes(detection, options, separators), *_ambiguity_notes(detection, options)):
        note(f"{place}: {remark}")
    return with_detected(form, separators=tuple((separators.of_numbers | separators.of_others).items()))


def _separators_of(form: Csv, options: CsvOptions, texts: Sequence[Text], types: Mapping[str, str]) -> Separators:
    """Detects the separators of the numbers in each column, as far as the user has left them open."""
    if options.decimal is None and not form.thousands:
        return find_separators(form, texts, types, has_thousands=options.thousands is None)
    return find_addresses(form, texts, types)


def _with_separators(
    inputs: Sequence[Input], form: Csv, options: CsvOptions, texts: Sequence[Text], types: Mapping[str, str]
) -> Csv:
    """Returns the dialect with the detected separators of numbers, and prints a note if there are any."""
    separators = _separators_of(form, options, texts, types)
    if separators.of_numbers:
        detected = show_separators(separators.of_numbers)
        note(f"{show_input(inputs[0].path)}: detected {detected}: --type COLUMN=string reads a column as text")
    return with_detected(form, separators=tuple((separators.of_numbers | separators.of_others).items()))


def _texts_of_pairs(inputs: Sequence[Input], form: Csv, declared_names: Collection[str]) -> list[Text] | None:
    """Samples the first non-empty files if the inputs are mrcore's own pairs, which have no header. Else returns None.

    A job may emit a header as its first pair. It counts as one if it names the columns that the user declared.
    """
    sources = sorted(sampled(inputs, from_start=True), key=lambda source: source.path)
    if not sources or not all(os.path.basename(source.path).startswith(b"part-") for source in sources):
        return None
    from mrcore.formats.discovery.pair_parts import are_pair_parts

    if not are_pair_parts(sources, _has_only_counts):
        return None
    texts = list[Text]()
    for source in sources:
        with open_head(source, SAMPLE_BYTES, form.encoding) as text, reading(source.path):
            if head := read_at(text.fd, min(SAMPLE_BYTES, text.size), 0):
                texts.append(Text(source.path, head, text.is_whole and len(head) == text.size))
        if len(texts) == DIALECT_FILES_MAX:
            break
    fields = texts[0].head.partition(b"\n")[0].decode(errors="replace").split("\t") if texts else []
    # A declared name may also be that of a partition directory.
    own_names = {name for name in declared_names if os.fsencode(f"{name}=") not in sources[0].path}
    own_names -= {*numbered_names(len(fields))}
    has_header = form.names is None and bool(own_names) and own_names <= {*fields}
    return None if has_header else texts


def _has_only_counts(source: Input, records: int) -> bool:
    """Whether a part begins with a key and a count, and has only one line for each record, and therefore no header."""
    from mrcore.formats.json.json_documents import read_up_to

    with open_start(source, HEADER_BYTES) as read, reading(source.path):
        text = read_up_to(read, HEADER_BYTES)
        if not re.match(rb"[^\n]*\t\d+\n", text):
            return False
        lines = 0
        while text and lines <= records:
            lines += text.count(b"\n")
            text = read_up_to(read, HEADER_BYTES)
    return lines == records


def _allows_pair_dialect(options: CsvOptions) -> bool:
    """Whether the user's options split the lines of pairs as they were written: at TABs, and without quotes."""
    has_quotes = bool(options.quote or options.escape or options.lazy_quotes)
    return options.detect and options.delimiter in (None, "\t") and not has_quotes


def with_later_decimal_commas(inputs: Sequence[Input], form: Csv, columns: Sequence[Column]) -> Csv:
    """Returns the dialect with a decimal comma for columns that are text only because of a value such as ``12,5``.

    Separators are detected from the first rows, which may hold only integers. ``columns`` were inferred from all rows.
    """
    current_separators = dict(form.separators)
    names = [
        column.name
        for column in columns
        if column.type == "string" and column.markers and number_option(column.markers[0]) == "--decimal ','"
    ]
    new_separators = {name: "," for name in names if name not in current_separators}
    if not new_separators or form.delimiter == "," or _are_own_parts([source.path for source in inputs]):
        return form
    note(f"{show_input(inputs[0].path)}: detected {show_separators(new_separators)}: --no-detect turns that off")
    return with_detected(form, separators=tuple((current_separators | new_separators).items()))


def _detection_notes(detection: Detection, options: CsvOptions, separators: Separators) -> Iterator[str]:
    """Yields a note for each way in which files are not read as plain CSV."""
    form = detection.form
    text = detection.text
    settings = describe(form, only_detected=True)
    settings.pop("header", None)
    settings.pop("row names", None)
    title_lines = settings.pop("lines above the header", 0)
    detected = [show_dialect(settings), show_separators(separators.of_numbers)]
    if title_lines:  # last, so that the first title can follow it
        header = header_in(text.head, text.path, form, is_whole=True)
        title = f", the first is {header.title[:60].decode(errors='replace')!r}" if header and header.title else ""
        detected.append(f"lines above the header={title_lines}{title}")
    if any(detected):
        overrides = "--skip-lines 0 and other options" if title_lines else "options"
        yield f"detected {', '.join(filter(None, detected))}: {overrides} override this, and --no-detect turns it off"
    if form.row_names:
        yield (
            "the rows have one more field than the header, so their first field is read as a column of row names, "
            "which is called ''. If the header lacks a different name instead, name all columns, as in --skip-lines "
            "1 --header a,b,c. If the extra field comes from an unquoted delimiter in a value, --no-detect rejects "
            "such rows"
        )
    if detection.layout.is_row:
        yield _no_header_note(detection)


def _no_header_note(detection: Detection) -> str:
    return (
        f"no header: the first line is read as a row, because it is like the others: {_shown_header(detection)}. "
        "The columns are c1, c2 and so on, unless --header a,b names them. If it is a header, write --has-header"
    )


def _ambiguity_notes(detection: Detection, options: CsvOptions) -> Iterator[str]:
    """Yields a note for each ambiguous feature of the file that is read literally, but may mean something else."""
    form = detection.form
    text = detection.text
    layout = detection.layout
    if other := detection.other_delimiter:
        yield (
            f"read with the delimiter {form.delimiter!r}, under which all lines have the same number of fields: "
            f"if {other!r} separates the columns, write {delimiter_option(other)}"
        )
    if layout.resembles_rows and options.header is None:
        yield (
            f"the first line is read as the header, although it looks like a row of data: {_shown_header(detection)}: "
            "if it is data, write --no-header (header=False), or name the columns with --header a,b"
        )
    if layout.second_header and options.header in (None, True) and options.skip_lines is None:
        lines = detection.first_line + layout.second_header
        yield (
            f"line {lines + 1} looks like a header, but is read as a row: if it is the header, write --skip-lines "
            f"{lines}"
        )
    if layout.hash_line and options.comment is None:
        yield (
            "a line that may be a comment is kept, because it has as many fields as a row: "
            f"{layout.hash_line[:60]!r}: --comment '#' drops it"
        )
    if options.skip_spaces is None and not form.skip_spaces and (spaced := _spaced_row(text, form)):
        yield f"spaces after a delimiter are part of the values: {spaced[:60]!r}: --skip-spaces drops them"
    if text.is_whole and (total := re.match(_TOTAL, text.head.rstrip(b",;\t\r\n").rpartition(b"\n")[2])):
        yield f"the last row looks like a total, and counts as a row: {total.string[:80].decode(errors='replace')!r}"


def _shown_header(detection: Detection) -> str:
    return repr(detection.form.delimiter.join(detection.layout.header)[:80])


def _spaced_row(text: Text, form: Csv) -> str:
    """Returns an example row if most sampled rows have a space after a delimiter, otherwise an empty string.

    Quoted fields are masked in the example.
    """
    unquoted = re.sub(rb'"[^"]*"', b"x", text.head[:_SPACED_BYTES]).splitlines()
    rows = unquoted[form.skip_lines + form.title_lines + (form.names is None) :]
    delimiter = re.escape(form.delimiter.encode())
    spaced = [row for row in rows if re.search(rb"%s +(?!%s)\S" % (delimiter, delimiter), row)]
    is_usual = form.delimiter != " " and 2 * len(spaced) > len(rows)
    return spaced[0].decode(errors="replace") if is_usual else ""


def _check_is_csv(text: Text) -> None:
    """Raises ``InputError`` if a supposed CSV file holds JSON, or a one-line HTTP error from a failed download."""
    line = text.head[:200].removeprefix(BOM).strip()
    if line.startswith((b"{", b"[")) and re.match(_JSON, line):
        content = "JSON"
        remedy = "read it with --format jsonl, in Python mr.read_jsonl()"
    elif len(line) < 40 and text.is_whole and re.fullmatch(_HTTP_ERROR, line):
        content = "a server's error response"
        remedy = "fetch the file again"
    else:
        return
    first_line = line.splitlines()[0][:60].decode(errors="replace")
    raise InputError(
        f"the input is {content}, not CSV: {show_input(text.path)}: {first_line!r}: {remedy}; if it is CSV, add "
        "--no-detect"
    )


def _ends_lines_in_cr(source: Input, form: Csv) -> bool:
    """Whether the first line of a file ends in CR, and no LF follows."""
    buffer = bytearray(HEADER_BYTES)
    with open_start(source, len(buffer)) as read, reading(source.path):
        head = bytes(buffer[: read(memoryview(buffer))])
    quote = re.escape(form.quote.encode() or b"\0")
    return re.match(rb"(?>[^\r\n%b]|%b[^%b]*+%b)*+\r+[^\r\n\0]" % (quote, quote, quote, quote), head) is not None


def _tolerant_form(form: Csv) -> Csv:
    """Returns the dialect in tolerant mode, in which duplicate column names are not an error."""
    return msgspec.structs.replace(form, is_tolerant=True)


def _are_own_parts(paths: Sequence[bytes]) -> bool:
    """Whether all paths are part files of rows that an mrcore job or stream wrote, possibly partitioned."""
    outputs: dict[bytes, None] = {}
    for path in paths:
        folder, name = os.path.split(path)
        while b"=" in os.path.basename(folder):
            folder = os.path.dirname(folder)
        is_epoch = epochs_of(os.path.basename(folder)) is not None
        if not name.startswith(b"part-") or (is_epoch and b".csv" not in name):  # epochs with TABs may hold pairs
            return False
        if not is_epoch:
            outputs[folder] = None
    return all(_is_output_of_rows(os.path.join(folder, OUTPUT_MANIFEST)) for folder in outputs)


def _is_output_of_rows(manifest: bytes) -> bool:
    """Whether a manifest exists and describes rows, not pairs or lines. An unreadable manifest counts as rows."""
    return sidecar_file_exists(manifest) and re.search(_NON_TABULAR_MANIFEST, _start_of(manifest)) is None


def _is_streaming_output(part: bytes) -> bool:
    """Whether a Hadoop Streaming job wrote a part file."""
    manifest = os.path.join(os.path.dirname(part), OUTPUT_MANIFEST)
    is_candidate = re.fullmatch(rb"part-\d+(?:\.(?!csv|tsv)\w+)?", os.path.basename(part)) is not None
    return is_candidate and sidecar_file_exists(manifest) and b'"verb": "streaming"' in _start_of(manifest)


def _start_of(manifest: bytes) -> bytes:
    """Returns the start of a manifest, or empty bytes if the user lacks permission to read it."""
    with suppress_unless_outage(InputError), open_input(manifest) as fd, reading(manifest):
        return read_at(fd, _MANIFEST_HEAD_BYTES, 0)
    return b""


def find_columns(
    inputs: Sequence[Input],
    form: Csv,
    types: Mapping[str, str],
    *,
    may_grow: bool = False,
    infers_all: bool = False,
    unites: bool = False,
) -> tuple[Column, ...]:
    """Infers the columns of CSV files, in the order of the first file that has any.

    In an object store, only a sample of the objects is read.

    Args:
        types: the types that the user declared, by column name.
        may_grow: more rows may arrive. Undeclared types are then unknown until the first value has been written.
        infers_all: read all rows of all files. No input may be a pipe.
        unites: files may have different columns, which are returned in the order of their first appearance.

    Raises:
        InputError: a file cannot be read, all files are empty, or a file's columns differ from the first file's.
        UsageError: ``types`` has an unknown column or type.
    """
    selected = inputs if infers_all or unites else sampled(inputs, from_start=True)
    # Sort, so that the sample does not depend on the argument order.
    sampled_paths = set(sorted(source.path for source in selected)[: None if infers_all else FILES_MAX])
    first_files = _first_files(selected, form) if unites else {}
    with expect_heads(selected, SAMPLE_BYTES):
        return _find_columns(
            selected,
            form,
            types,
            sampled_paths | {*first_files.values()},
            tuple(first_files),
            may_grow=may_grow,
            is_all=len(selected) == len(inputs),
            infers_all=infers_all,
        )


def _first_files(inputs: Sequence[Input], form: Csv) -> dict[str, bytes]:
    """Maps each column name in any of the files to the alphabetically first file that has it."""
    first_files: dict[str, bytes] = {}
    with expect_heads(inputs, HEADER_BYTES):
        for source in inputs:
            with open_head(source, SAMPLE_BYTES, form.encoding) as text, reading(source.path):
                for name in read_header(text.fd, source.path, form).names:
                    first_files[name] = min(first_files.get(name, source.path), source.path)
            if len(first_files) > COLUMNS_MAX:
                raise InputError(
                    f"too many columns: the files have over {COLUMNS_MAX:,}: list the columns you need with --schema"
                )
    return first_files


def _find_columns(
    inputs: Sequence[Input],
    form: Csv,
    types: Mapping[str, str],
    sampled_paths: set[bytes],
    union: tuple[str, ...],
    *,
    may_grow: bool,
    is_all: bool,
    infers_all: bool,
) -> tuple[Column, ...]:
    """Checks the header of every input, infers the column types from a sample, and prints notes on doubtful columns.

    Args:
        sampled_paths: the files whose values are sampled.
        union: the column names of all files if the files may differ, otherwise empty.
        is_all: ``inputs`` are all of the reader's inputs, not a subset.
    """
    sample: Sample | None = None
    # The file that defines the columns.
    first_path = b""
    truncation_error = ""
    has_reported_titles = bool(form.title_lines or form.comment)
    for source in inputs:
        with open_head(source, SAMPLE_BYTES, form.encoding) as text, reading(source.path):
            header = read_header(text.fd, source.path, form)
            truncation_error = truncation_error or text.cut
            if not header.names:
                continue
            if sample is None:
                names = _checked_names(header, source.path)
                sample = Sample(union or names, form, types)
                first_path = source.path
            elif set(header.names) != set(sample.names) and (not union or delimiter_hint(header.names, form)):
                raise _column_mismatch_error(source.path, header.names, first_path, sample.names, form)
            if header.title and not has_reported_titles:
                has_reported_titles = True
                title = header.title[:80].decode(errors="replace")
                note(f"{shown(source.path)}: lines above the header are skipped: {title!r}")
            if source.path in sampled_paths:
                head = read_at(text.fd, min(header.end + SAMPLE_BYTES, text.size), 0)
                is_whole = text.is_whole and len(head) == text.size
                if len(inputs) > 1 and not isinstance(form, PairLines):
                    _check_first_lines(Text(source.path, head, is_whole), header, form)
                if infers_all and not is_whole:
                    is_whole = _read_all(sample, source, form, header)
                else:
                    sample.read(head, header, header.end, is_whole=is_whole, is_cut=bool(text.cut))
                sample.is_whole &= is_whole and is_all
            else:
                sample.is_whole = False
    if may_grow and (sample is None or sample.needs_more_rows):
        raise InputError("no rows yet, so the columns are unknown: give them, as in schema='ts timestamp, user string'")
    if sample is None:
        empty = "no columns: the files are empty: name their columns, with --header, or give other files"
        no_files = (
            "no input: there are no data files: if a stream writes them, wait for its first rows; "
            "if all files were skipped, --all-files reads them"
        )
        raise InputError(truncation_error or (empty if inputs else no_files))
    columns = sample.columns(may_grow=may_grow)
    has_commas = any(pair.startswith(",") for _, pair in form.separators)
    if (has_commas or (form.delimiter == ";" and "delimiter" in form.detected)) and (
        ambiguous := sample.may_have_thousands()
    ):
        place = f"{show_names(list(ambiguous))} of {show_input(first_path)}"
        example = next(iter(ambiguous.values()))
        note(f"{place}: {example} is read as a fraction: if the point separates thousands, write --thousands '.'")
    if sample.kept_as_text:
        name, reason = next(iter(sample.kept_as_text.items()))
        others = ", ".join(list(sample.kept_as_text)[1:6])
        note(
            f"column {name!r} of {show_input(first_path)} is read as text, because {reason}"
            f"{f' (likewise {others})' if others else ''}: "
            f"{quote_option('--type', f'{name}=float')} reads it as numbers"
        )
    if sample.possible_versions:
        name, version = next(iter(sample.possible_versions.items()))
        others = ", ".join(list(sample.possible_versions)[1:6])
        note(
            f"column {name!r} of {show_input(first_path)} is read as numbers, so {version} is {version[:-1]}"
            f"{f' (likewise {others})' if others else ''}: if it holds versions, "
            f"{quote_option('--type', f'{name}=string')} keeps the text"
        )
    return columns


def _read_all(sample: Sample, source: Input, form: Csv, header: Header) -> bool:
    """Adds all rows of a file to a sample. Returns False if reading stopped early; the job then reports the error."""
    from mrcore.formats.csv.csv_pieces import row_pieces

    with suppress_unless_outage(InputError):
        for piece in row_pieces(source, form, header):
            if piece is None:
                return False
            sample.read(piece, header, 0, is_whole=True)
        return True
    return False


def _check_first_lines(text: Text, header: Header, form: Csv) -> None:
    """Checks that the dialect detected from another file also suits the first lines of this file.

    Raises:
        InputError: this file's header would be read as a row, or a table above its header would be skipped.
    """
    if "names" in form.detected and (layout := layout_of(text, form)).names_numbers:
        raise InputError(
            f"one file has a header, unlike the other files: {shown(text.path)}: "
            f"{form.delimiter.join(layout.header)[:80]!r}: read this file alone, or remove its header"
        )
    if header.title and (layout := layout_of(text, form)).second_header and layout.header != header.names:
        raise InputError(
            f"the file has another table above the header: {shown(text.path)}: "
            f"{form.delimiter.join(layout.header)[:80]!r}: read this file alone, with --skip-lines "
            f"{layout.second_header}"
        )


def _checked_names(header: Header, path: bytes) -> tuple[str, ...]:
    """Returns a header's names, with notes on duplicates and invalid UTF-8. Raises ``InputError`` for too many."""
    if len(header.names) > COLUMNS_MAX:
        raise InputError(
            f"too many columns: {shown(path)}: the file has {len(header.names):,}, and the limit is {COLUMNS_MAX:,}"
        )
    if header.renamed:
        names = ", ".join(header.renamed[:6])
        note(f"{shown(path)}: duplicate names are numbered: {names}: --skip-lines 1 --header a,b,c renames them")
    if undecodable := next(
        (name for name in header.names if "\ufffd" in name and name.encode() not in header.line), None
    ):
        note(f"{shown(path)}: the header is not UTF-8: {undecodable!r}: give the encoding, such as --encoding cp1252")
    return header.names


def _column_mismatch_error(
    path: bytes, names: tuple[str, ...], first: bytes, expected: tuple[str, ...], form: Csv
) -> InputError:
    """Returns the error for a file whose columns differ from those of the first file."""
    extra = sorted(set(names) - set(expected), key=names.index)
    missing = sorted(set(expected) - set(names), key=expected.index)
    difference = f"has a column {extra[0]!r}" if extra else f"has no column {missing[0]!r}"
    remedy = "read all columns with --union-by-name, read them separately, or give their common columns with --schema"
    if delimiter_hint(names, form):
        remedy = "read each file alone"
    cause = ", which seems to have another delimiter" if delimiter_hint(names, form) else ""
    return InputError(
        f"files have different columns: {shown(path)} {difference}{cause}, unlike {shown(first)}: {remedy}"
    )
