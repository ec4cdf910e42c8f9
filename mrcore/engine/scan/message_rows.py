"""Reads messages as rows: one row for each message, or a fault.

Messages of every format become lines of JSON or CSV, which the kernels of files parse in batches. A message that would
be no line, or several, is found before that, so that the n-th row of a text is always its n-th message.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import math
import re
from typing import Any, NamedTuple

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.engine.scan.csv_rows import CsvRows
from mrcore.engine.scan.joined_values import JoinedValues, joined
from mrcore.engine.scan.json_rows import JsonRows
from mrcore.engine.scan.message_keys import key_columns
from mrcore.engine.skipped_rows import OFFSET, SkippedRow
from mrcore.errors import AuthenticationError, BadRecordError, MrcoreError, Unavailable, plain_text, shown
from mrcore.formats.csv.csv_header import Header
from mrcore.formats.message_rules import MessageRules
from mrcore.formats.row_form import BOM, Csv
from mrcore.kernels.formats.message_runs import object_tails

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.engine.spec import RowSource
    from mrcore.kernels.values.columns import Columns, TextReader

    Faults = dict[int, str]
    """What is wrong with messages, by their indexes."""

SHOWN_BYTES = 80
TOMBSTONES = Kind("tombstones_skipped", "messages without a value (tombstones) are skipped")
UNSEEN_KEYS = Kind("", "columns that the first messages lack are null", "check their names and case in schema=")
KEYS_SAMPLE = 20
_HTTP_CLIENTS = ("httpx", "httpcore", "requests", "urllib3")
_encode_lines = msgspec.json.Encoder().encode_lines


class MessageFormat(NamedTuple):
    """How messages hold rows.

    Attributes:
        name: ``jsonl``, ``csv``, ``text``, or that of a format which ``decode`` reads.
        decode: returns a dict for the bytes of a message.
        decode_key: reads a key of Avro; None: there is no registry.
    """

    name: str
    decode: Callable[[bytes], Any] | None = None
    rules: MessageRules = MessageRules()
    decode_key: Callable[[bytes], Any] | None = None


class Batch(NamedTuple):
    """The rows of consecutive messages, from an index on."""

    columns: Columns
    first: int


class Fault(NamedTuple):
    """A message that is no row, by its index."""

    at: int
    column: str
    reason: str


def letter_of(partition: str, offset: int, value: bytes, column: str = "", reason: str = "") -> SkippedRow:
    """Returns the dead letter of a message, given the URL of its partition."""
    return SkippedRow(partition.encode(), offset, -1, -1, OFFSET, column, reason, value)


def error_of(letter: SkippedRow) -> BadRecordError:
    """Returns the error for a message that may not be skipped."""
    place = f"{shown(letter.path)}, offset {letter.at}" + (f", column {letter.column}" if letter.column else "")
    excerpt = shown(letter.text[:SHOWN_BYTES]) + ("..." if len(letter.text) > SHOWN_BYTES else "")
    remedy = "check the reader's format and the types of its columns"
    if letter.column:
        remedy = f"change its type with types={{{letter.column!r}: ...}} or schema=, in a stream with upgrade=True"
    return BadRecordError(": ".join(filter(None, [letter.reason, place, excerpt, remedy])))


def report_tombstones(partition: str, values: Sequence[bytes | None], offsets: Sequence[int]) -> None:
    """Counts the tombstones among messages that gave neither a row nor a fault."""
    if not isinstance(values, JoinedValues) and (count := values.count(None)):
        report(TOMBSTONES, count, f"offset {offsets[values.index(None)]} of {partition}")


class MessageRows:
    """Parses the messages of a source. Its partitions may share one.

    Args:
        source: the form of the lines, and the columns to read.
        memory: bytes that a row may make it hold.
    """

    def __init__(self, source: RowSource, message_format: MessageFormat, memory: int) -> None:
        self._format = message_format
        self._rules = message_format.rules
        self._form = source.form
        self._types = {column.name: column.type for column in source.columns}
        if for_columns := getattr(message_format.decode, "for_columns", None):  # Avro
            self._format = message_format._replace(decode=for_columns(self._types, self._rules))
        self._files: CsvRows | JsonRows
        self._reader: TextReader
        if isinstance(source.form, Csv):
            self._files = CsvRows(source, source.form)
            opened = self._files.open_below(Header(source.form.names or (), 0), b"")
            assert opened is not None
            self._reader = opened[0]
        else:
            self._files = JsonRows(source, memory)
            self._reader = self._files.open_text(b"a message")
        self.columns = self._files.columns
        added = self._rules.added
        stated = [column for column in source.columns if len(column.path) == 1 and not column.guessed]
        self._unseen_keys = [one.name for one in stated if one.name not in added and isinstance(self._files, JsonRows)]
        self.size = 0
        """Bytes of the text of the last messages."""

    def read(
        self, partition: str, values: Sequence[bytes | None], metadata: Mapping[str, Sequence[Any]] | None
    ) -> Iterator[Batch | Fault]:
        """Yields the rows and faults of messages in their order, and nothing for a tombstone that is skipped.

        Without ``metadata``, all added columns are null.

        Raises:
            Unavailable: ``decode`` cannot reach its schema registry. Nothing was yielded.
        """
        faults: Faults = {}
        lines, text = self._lines(values, faults)
        if self._unseen_keys:
            self._look_for_keys(partition, lines)
        if self._rules.added:
            lines = self._with_added(lines, metadata, faults)
            text = None
        self.size = 0
        start = 0
        for stop in [*sorted(faults), len(lines)]:
            if stop > start:
                whole = text if text is not None and not faults else b"\n".join([*lines[start:stop], b""])
                yield from self._parse(partition, whole, lines, start, stop)
            if faults.get(stop):
                yield Fault(stop, "", faults[stop])
            start = stop + 1

    def _look_for_keys(self, partition: str, lines: Sequence[bytes]) -> None:
        """Tells of stated columns that the first messages lack, if that looks like a mistake in the schema."""
        keys: dict[str, None] = {}
        for line in lines[:KEYS_SAMPLE]:
            with contextlib.suppress(ValueError, RecursionError):
                keys |= dict.fromkeys(json.loads(line))
        if not keys:
            return
        folded = [key.casefold() for key in keys]
        missing = [name for name in self._unseen_keys if name not in keys]
        is_unrelated = len(missing) == len(self._unseen_keys) > 1
        self._unseen_keys = []
        if doubted := [name for name in missing if is_unrelated or name.casefold() in folded]:
            report(UNSEEN_KEYS, 0, f"{', '.join(doubted)} in {partition}, which has {', '.join(list(keys)[:20])}")

    def _parse(
        self, partition: str, text: bytes, lines: Sequence[bytes], at: int, stop: int
    ) -> Iterator[Batch | Fault]:
        """Yields the rows of a text that has the lines from one index up to another."""
        reader = self._reader
        self.size += len(text)
        line_starts: list[int] = []
        first = at
        reader.begin(text)
        try:
            while True:
                while rows := reader.read(len(text), len(text), True):
                    yield Batch(self.columns, at)
                    at += rows
                self._files.report(reader, text, partition.encode())  # type: ignore[arg-type]
                if not reader.fault:
                    break
                yield Fault(at, *self._files.fault_of(reader))
                at += 1
                line_starts = line_starts or [0, *itertools.accumulate(len(line) + 1 for line in lines[first:stop])]
                reader.begin(text, line_starts[at - first])
        finally:
            reader.end()
        if at != stop:
            raise MrcoreError(f"{stop - first} messages have given {at - first} rows: {partition}: report this fault")

    # ---- lines

    def _lines(self, values: Sequence[Any], faults: Faults) -> tuple[Sequence[bytes], bytes | None]:
        """Returns a line for each message, and their text if it is at hand. A tombstone's fault is empty."""
        if self._format.decode is not None:
            return _decoded_lines(values, self._format.decode, faults), None
        values = joined(values)
        is_csv = isinstance(self._form, Csv)
        quote = self._form.quote.encode()
        if not isinstance(values, JoinedValues):
            faults.update({at: "" for at, value in enumerate(values) if value is None})
            values = [b"{}" if value is None else bytes(value) for value in values]
        elif self._format.name != "text" and (_is_plain_csv(values, quote) if is_csv else values.are_objects):
            return values, values.text
        if self._format.name == "text":
            return [b'"%b"' % value.replace(b'"', b'""') for value in values], None
        if is_csv:
            return [_csv_line(at, value, quote, faults) for at, value in enumerate(values)], None
        return [_json_line(at, value, faults) for at, value in enumerate(values)], None

    def _with_added(
        self, lines: Sequence[bytes], metadata: Mapping[str, Sequence[Any]] | None, faults: Faults
    ) -> Sequence[bytes]:
        """Returns lines with the added columns. Tombstones that are kept lose their faults."""
        rules = self._rules
        added: dict[str, Sequence[Any]] = dict.fromkeys(rules.added, (None,) * len(lines))
        if rules.tombstones:
            lines = list(lines)
            nulls = b"{}"
            if isinstance(self._form, Csv):
                nulls = self._form.delimiter.encode() * (len(self._form.names or ()) - len(added) - 1)
            marks = [False] * len(lines)
            for at in [at for at, reason in faults.items() if not reason]:
                del faults[at]
                lines[at] = nulls
                marks[at] = True
            added[rules.tombstones] = marks
        if metadata is not None:
            added |= {name: metadata[own] for name, own in rules.metadata if name in self._types}
            if any(name in self._types for name in rules.key_columns):
                decode = {"avro": self._format.decode_key, "text": lambda key: key}.get(rules.key_format)
                added |= key_columns(metadata["key"], rules.key_columns, decode, faults)
        if isinstance(self._form, Csv):
            columns = [self._fields(name, column, faults) for name, column in added.items()]
            return list(map(self._form.delimiter.encode().join, zip(lines, *columns, strict=True)))
        wanted = [name for name in added if name in self._types]
        if not wanted:
            return lines
        keys = [msgspec.json.encode(name) for name in wanted]
        template = b"{%b%%b" % b",".join([key.replace(b"%", b"%%") + b":%b" for key in keys])
        spellings = {*keys, *[json.dumps(name).encode() for name in wanted]}  # which escapes all but ASCII
        rests = object_tails(lines, tuple(sorted(spellings)) if rules.revision else ())
        columns = [self._encoded(name, added[name], faults) for name in wanted]
        return list(map(template.__mod__, zip(*columns, rests, strict=True)))

    def _fields(self, name: str, column: Sequence[Any], faults: Faults) -> list[bytes]:
        """Returns the field of CSV for each value."""
        quote = self._form.quote.encode()
        fields = _csv_fields(self._encoded(name, column, faults), quote)
        if self._rules.revision and self._types.get(name) == "binary":
            for at, value in enumerate(column):
                if isinstance(value, bytes):
                    fields[at] = quote + value.replace(quote, 2 * quote) + quote
        return fields

    def _encoded(self, name: str, column: Sequence[Any], faults: Faults) -> list[bytes]:
        """Returns the JSON of each value. Bytes are text, unless the column is binary."""
        if name not in self._types:
            return [b"null"] * len(column)
        if self._types[name] != "binary" and bytes in map(type, column):
            try:
                column = list(map(bytes.decode, column))
            except (TypeError, UnicodeDecodeError):
                column = [_text_of(at, name, value, faults) for at, value in enumerate(column)]
        text = _encode_lines(column)
        if self._rules.revision and self._types[name] in ("int", "float", "bool") and b'"' in text:  # a key or a header
            are_digits = b'""' not in text and not text.translate(None, b'0123456789"\n')
            text = text.replace(b'"', b"") if are_digits else re.sub(rb'(?m)^"([-+.\deE]+|true|false)"$', rb"\1", text)
        return text.split(b"\n")[:-1]


def lines_of_sample(values: Sequence[bytes], message_format: MessageFormat) -> list[bytes]:
    """Returns a line of JSON for each message that is an object, from which columns can be inferred."""
    faults: Faults = {}
    if message_format.decode is not None:
        lines = _decoded_lines(values, message_format.decode, faults)
    else:
        lines = [_json_line(at, value, faults) for at, value in enumerate(values)]
    sound = []
    for at, line in enumerate(lines):
        try:
            json.loads(line)
        except (ValueError, RecursionError):
            faults.setdefault(at, "a message that is not JSON")
        if at not in faults:
            sound.append(line)
    if values and not sound:
        raise BadRecordError(f"{faults[0]}: {shown(values[0][:SHOWN_BYTES])}")
    return sound


def _text_of(at: int, name: str, value: object, faults: Faults) -> object:
    try:
        return value.decode() if isinstance(value, bytes) else value
    except UnicodeDecodeError:
        faults.setdefault(at, f"a {name} that is not UTF-8, which types={{{name!r}: 'binary'}} reads")
        return None


def _json_line(at: int, value: bytes, faults: Faults) -> bytes:
    # A tab is white space between values, and invalid in a string, just as a line feed is.
    line = value.removeprefix(BOM).strip(b" \t\r\n").replace(b"\n", b"\t")
    if not line.startswith(b"{"):
        is_framed = value[:1] == b"\0" and len(value) > 5
        what = "a message that is not a JSON object"
        if is_framed:
            what += ", but may be Avro or Protobuf of a schema registry"
        faults.setdefault(at, what if line else "an empty message")
        return b"{}"
    return line


def _is_plain_csv(values: JoinedValues, quote: bytes) -> bool:
    """Whether messages without line feeds are one row each."""
    text = values.text
    if text[:1].isspace() or any(odd in text for odd in (b"\r", BOM, b"\n\n", b"\n ", b"\n\t")):
        return False
    return not quote or quote not in text or not any(value.count(quote) & 1 for value in values)


def _csv_line(at: int, value: bytes, quote: bytes, faults: Faults) -> bytes:
    line = value.removeprefix(BOM).rstrip(b"\r\n")
    pieces = line.split(quote) if quote else [line]
    if not line.strip(b" \t"):  # which the kernel may pass over as a blank line
        faults.setdefault(at, "an empty message")
    elif len(pieces) % 2 == 0:
        faults.setdefault(at, "a quote that is never closed")
    elif any(b"\n" in unquoted or b"\r" in unquoted for unquoted in pieces[::2]):
        faults.setdefault(at, "a message with several rows")
    return line


def _csv_fields(encoded: Sequence[bytes], quote: bytes) -> list[bytes]:
    """Returns values of JSON as fields of CSV."""

    def quoted(value: bytes) -> bytes:
        text: bytes = msgspec.json.decode(value).encode() if value.startswith(b'"') else value
        return quote + text.replace(quote, 2 * quote) + quote

    return [b"" if value == b"null" else value if value.isdigit() else quoted(value) for value in encoded]


# ---- decode=


def _decoded_lines(values: Sequence[bytes | None], decode: Callable[[bytes], Any], faults: Faults) -> list[bytes]:
    lines = []
    encode = msgspec.json.encode
    for at, value in enumerate(values):
        line = b"{}"
        if value is None:
            faults[at] = ""
            lines.append(line)
            continue
        try:
            row = decode(value)
            if not isinstance(row, dict):
                raise TypeError(f"it returned {type(row).__name__}, and not a dict")
            line = encode(row)
            if b"null" in line and _has_non_finite(row):  # which msgspec has written as null
                line = json.dumps(msgspec.to_builtins(row), separators=(",", ":")).encode()
        except BadRecordError as error:
            faults[at] = str(error)
        except (MrcoreError, MemoryError):
            raise
        except Exception as error:
            if (failure := _failure_of_server(error)) is not None:
                raise failure from error
            faults[at] = plain_text(f"a message on which decode= has failed: {type(error).__name__}: {error}")
        lines.append(line)
    return lines


def _has_non_finite(value: object) -> bool:
    if isinstance(value, float):
        return not math.isfinite(value)
    if isinstance(value, dict):
        return any(map(_has_non_finite, value.values()))
    return isinstance(value, list | tuple) and any(map(_has_non_finite, value))


def _failure_of_server(error: BaseException | None) -> MrcoreError | None:
    """Returns our error if one of ``decode`` is that of a schema registry, and says nothing of the message.

    Its text is left out, because it may have a URL with a password.
    """
    for _ in range(10):  # causes may form a cycle
        if error is None:
            return None
        kind = type(error)
        statuses = [getattr(error, name, None) for name in ("http_status_code", "code")]
        statuses.append(getattr(getattr(error, "response", None), "status_code", None))
        if status := next((one for one in statuses if isinstance(one, int) and 400 <= one < 600), 0):
            if status in (401, 403):
                return AuthenticationError(f"the server of decode= has answered {status}: check the function's login")
            return None if status == 404 else Unavailable(f"the server of decode= has answered {status}: check it")
        is_of_client = kind.__name__ == "URLError" or kind.__module__.partition(".")[0] in _HTTP_CLIENTS
        if is_of_client or isinstance(error, ConnectionError | TimeoutError):
            return Unavailable(f"decode= cannot reach its server: {kind.__name__}: check its address")
        error = error.__cause__ or error.__context__
    return None
