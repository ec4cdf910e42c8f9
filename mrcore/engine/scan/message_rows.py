"""Parses messages into rows. Each message produces either one row or a fault.

Messages of every format are converted to JSON or CSV lines, which the native file parsers read in batches. A message
that would produce no row or several rows is rejected beforehand, so the n-th row always belongs to the n-th message.
"""

from __future__ import annotations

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
from mrcore.engine.scan.missing_fields import MissingFields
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
    """The reason why each malformed message is rejected, by message index. An empty reason marks a tombstone."""

SHOWN_BYTES = 80  # the maximum bytes of a bad message quoted in an error or a warning
TOMBSTONES = Kind("tombstones_skipped", "messages without a value (tombstones) are skipped")
_HTTP_CLIENTS = ("httpx", "httpcore", "requests", "urllib3")
_encode_lines = msgspec.json.Encoder().encode_lines


class MessageFormat(NamedTuple):
    """Describes how rows are encoded in messages.

    Attributes:
        name: ``jsonl``, ``csv``, ``text``, or the name of the format that ``decode`` reads.
        decode: converts the bytes of a message to a dict.
        decode_key: decodes an Avro key. None if there is no schema registry.
        requires_fields: whether a message that lacks the field of a column is malformed. A stream does not store it
            with the rules, so that it can change without an upgrade.
    """

    name: str
    decode: Callable[[bytes], Any] | None = None
    rules: MessageRules = MessageRules()
    decode_key: Callable[[bytes], Any] | None = None
    requires_fields: bool = False


class Batch(NamedTuple):
    """The rows of consecutive messages, starting with the message at index ``first``."""

    columns: Columns
    first: int


class Fault(NamedTuple):
    """A malformed message. ``at`` is its index in the fetched batch. An empty ``remedy`` means the usual one."""

    at: int
    column: str
    reason: str
    remedy: str = ""


def dead_letter_of_message(partition: str, offset: int, value: bytes, column: str = "", reason: str = "") -> SkippedRow:
    """Returns the dead letter of a message, given the URL of its partition."""
    return SkippedRow(partition.encode(), offset, -1, -1, OFFSET, column, reason, value)


def error_of(letter: SkippedRow, remedy: str = "") -> BadRecordError:
    """Returns the error for a malformed message, given its dead letter. It is used when skipping is not allowed."""
    location = f"{shown(letter.path)}, offset {letter.at}" + (f", column {letter.column}" if letter.column else "")
    excerpt = shown(letter.text[:SHOWN_BYTES]) + ("..." if len(letter.text) > SHOWN_BYTES else "")
    if not remedy and letter.column:
        remedy = (
            f"change its type with types={{{letter.column!r}: ...}} or schema=, and for a stream also pass upgrade=True"
        )
    remedy = remedy or "check the reader's format and the types of its columns"
    return BadRecordError(": ".join(filter(None, [letter.reason, location, excerpt, remedy])))


def report_tombstones(partition: str, values: Sequence[bytes | None], offsets: Sequence[int]) -> None:
    """Reports the tombstones (messages without a value) among messages that produced neither a row nor an error."""
    if not isinstance(values, JoinedValues) and (count := values.count(None)):
        report(TOMBSTONES, count, f"offset {offsets[values.index(None)]} of {partition}")


class MessageRows:
    """Parses the messages of a source into rows. The source's partitions may share one instance.

    Args:
        source: the line format, and the columns to read.
        memory: the memory budget in bytes, which limits the size of a row.

    Attributes:
        noted: the names of the columns whose missing fields have had a note.
    """

    def __init__(self, source: RowSource, message_format: MessageFormat, memory: int) -> None:
        self._format = message_format
        self._rules = message_format.rules
        self._form = source.form
        self._types = {column.name: column.type for column in source.columns}
        self.noted = set[str]()
        if for_columns := getattr(message_format.decode, "for_columns", None):  # Avro
            decode = for_columns(self._types, self._rules, self.noted, requires_fields=message_format.requires_fields)
            self._format = message_format._replace(decode=decode)
        self._missing: MissingFields | None = None  # a CSV row that lacks a field is always malformed
        self._files: CsvRows | JsonRows
        self._reader: TextReader
        if isinstance(source.form, Csv):
            self._files = CsvRows(source, source.form)
            opened = self._files.open_with_header(Header(source.form.names or (), 0), b"")
            assert opened is not None
            self._reader = opened[0]
        else:
            self._files = JsonRows(source, memory)
            self._reader = self._files.open_text(b"a message")
            self._missing = MissingFields(
                self._reader, source.columns, self._rules.added, self.noted, is_avro=message_format.name == "avro"
            )
        self.columns = self._files.columns
        self.size = 0
        """The bytes of text parsed by the last call of :meth:`read`."""

    def read(
        self,
        partition: str,
        values: Sequence[bytes | None],
        offsets: Sequence[int],
        metadata: Mapping[str, Sequence[Any]] | None,
        *,
        requires_fields: bool,
    ) -> Iterator[Batch | Fault]:
        """Yields batches of rows, and a ``Fault`` for each malformed message, in message order.

        A skipped tombstone yields nothing. If ``metadata`` is None, the key and metadata columns are null.

        Raises:
            Unavailable: ``decode`` cannot reach its schema registry. Nothing was yielded.
        """
        faults: Faults = {}
        lines, text = self._lines(values, faults)
        if self._missing is not None:
            tombstones = [index for index, reason in faults.items() if not reason] if self._rules.tombstones else []
            self._missing.begin(partition, lines, offsets, tombstones, requires_fields=requires_fields)
        if self._rules.added:
            lines = self._add_metadata_columns(lines, metadata, faults)
            text = None
        self.size = 0
        start = 0
        # Parse each run of valid lines, and then yield the fault that ends the run.
        for stop in [*sorted(faults), len(lines)]:
            if stop > start:
                run_text = text if text is not None and not faults else b"\n".join([*lines[start:stop], b""])
                yield from self._parse(partition, run_text, lines, start, stop)
            if faults.get(stop):
                yield Fault(stop, "", faults[stop])
            start = stop + 1

    def _parse(
        self, partition: str, text: bytes, lines: Sequence[bytes], index: int, stop: int
    ) -> Iterator[Batch | Fault]:
        """Parses ``lines[index:stop]``, joined with LF as ``text``. Yields batches, and a ``Fault`` per bad line."""
        reader = self._reader
        missing = self._missing
        self.size += len(text)
        line_starts: list[int] = []
        first = index
        reader.begin(text)
        try:
            while True:
                while rows := (
                    reader.read(len(text), len(text), True) if missing is None else missing.read(len(text), index)
                ):
                    yield Batch(self.columns, index)
                    index += rows
                self._files.report(reader, text, partition.encode())  # type: ignore[arg-type]
                if not reader.fault:
                    break
                if missing is not None and reader.fault == "missing":
                    yield Fault(index, *missing.fault_of(index))
                else:
                    yield Fault(index, *self._files.fault_of(reader))
                index += 1
                # Resume at the line after the malformed one.
                line_starts = line_starts or [0, *itertools.accumulate(len(line) + 1 for line in lines[first:stop])]
                reader.begin(text, line_starts[index - first])
        finally:
            reader.end()
        if index != stop:
            raise MrcoreError(
                f"expected one row per message, but {stop - first} messages produced {index - first} rows: "
                f"{partition}: report this fault"
            )

    # ---- lines

    def _lines(self, values: Sequence[Any], faults: Faults) -> tuple[Sequence[bytes], bytes | None]:
        """Converts each message to one JSON or CSV line, and adds the malformed messages to ``faults``.

        A tombstone gets a fault with an empty reason.

        Returns:
            The lines, and their joined text if it already exists (otherwise None).
        """
        if self._format.decode is not None:
            return _decoded_lines(values, self._format.decode, faults), None
        values = joined(values)
        is_csv = isinstance(self._form, Csv)
        quote = self._form.quote.encode()
        if not isinstance(values, JoinedValues):
            faults.update({index: "" for index, value in enumerate(values) if value is None})
            values = [b"{}" if value is None else bytes(value) for value in values]
        elif self._format.name != "text" and (_is_plain_csv(values, quote) if is_csv else values.are_objects):
            return values, values.text
        if self._format.name == "text":
            return [b'"%b"' % value.replace(b'"', b'""') for value in values], None
        if is_csv:
            return [_csv_line(index, value, quote, faults) for index, value in enumerate(values)], None
        return [_json_line(index, value, faults) for index, value in enumerate(values)], None

    def _add_metadata_columns(
        self, lines: Sequence[bytes], metadata: Mapping[str, Sequence[Any]] | None, faults: Faults
    ) -> Sequence[bytes]:
        """Returns the lines extended with the key, metadata and tombstone flag columns.

        If tombstones are kept, they become rows of nulls and are removed from ``faults``.
        """
        rules = self._rules
        added_columns: dict[str, Sequence[Any]] = dict.fromkeys(rules.added, (None,) * len(lines))
        if rules.tombstones:
            lines = list(lines)
            null_row = b"{}"
            if isinstance(self._form, Csv):
                null_row = self._form.delimiter.encode() * (len(self._form.names or ()) - len(added_columns) - 1)
            is_tombstone = [False] * len(lines)
            for index in [index for index, reason in faults.items() if not reason]:
                del faults[index]
                lines[index] = null_row
                is_tombstone[index] = True
            added_columns[rules.tombstones] = is_tombstone
        if metadata is not None:
            added_columns |= {
                name: metadata[metadata_name] for name, metadata_name in rules.metadata if name in self._types
            }
            if any(name in self._types for name in rules.key_columns):
                decode = {"avro": self._format.decode_key, "text": lambda key: key}.get(rules.key_format)
                added_columns |= key_columns(metadata["key"], rules.key_columns, decode, faults)
        # In CSV, the new fields are appended to each line. In JSON, they are inserted at the start of each object.
        if isinstance(self._form, Csv):
            columns = [self._fields(name, column, faults) for name, column in added_columns.items()]
            return list(map(self._form.delimiter.encode().join, zip(lines, *columns, strict=True)))
        needed_names = [name for name in added_columns if name in self._types]
        if not needed_names:
            return lines
        keys = [msgspec.json.encode(name) for name in needed_names]
        template = b"{%b%%b" % b",".join([key.replace(b"%", b"%%") + b":%b" for key in keys])
        # json.dumps() escapes non-ASCII characters.
        spellings = {*keys, *[json.dumps(name).encode() for name in needed_names]}
        tails = object_tails(lines, tuple(sorted(spellings)) if rules.revision else ())
        columns = [self._encoded(name, added_columns[name], faults) for name in needed_names]
        return list(map(template.__mod__, zip(*columns, tails, strict=True)))

    def _fields(self, name: str, column: Sequence[Any], faults: Faults) -> list[bytes]:
        """Returns the values of a key or metadata column as CSV fields."""
        quote = self._form.quote.encode()
        fields = _csv_fields(self._encoded(name, column, faults), quote)
        if self._rules.revision and self._types.get(name) == "binary":
            for index, value in enumerate(column):
                if isinstance(value, bytes):
                    fields[index] = quote + value.replace(quote, 2 * quote) + quote
        return fields

    def _encoded(self, name: str, column: Sequence[Any], faults: Faults) -> list[bytes]:
        """Returns each value of a column encoded as JSON. Bytes are decoded as UTF-8, unless the column is binary."""
        if name not in self._types:
            return [b"null"] * len(column)
        if self._types[name] != "binary" and bytes in map(type, column):
            try:
                column = list(map(bytes.decode, column))
            except TypeError, UnicodeDecodeError:
                column = [_text_of(index, name, value, faults) for index, value in enumerate(column)]
        text = _encode_lines(column)
        # Keys and headers arrive as text, so unquote their numbers and booleans.
        if self._rules.revision and self._types[name] in ("int", "float", "bool") and b'"' in text:
            are_digits = b'""' not in text and not text.translate(None, b'0123456789"\n')
            text = text.replace(b'"', b"") if are_digits else re.sub(rb'(?m)^"([-+.\deE]+|true|false)"$', rb"\1", text)
        return text.split(b"\n")[:-1]


def lines_of_sample(values: Sequence[bytes], message_format: MessageFormat) -> list[bytes]:
    """Returns a JSON line for each valid sampled message, for schema inference.

    Raises:
        BadRecordError: none of the messages is valid.
    """
    faults: Faults = {}
    if message_format.decode is not None:
        lines = _decoded_lines(values, message_format.decode, faults)
    else:
        lines = [_json_line(index, value, faults) for index, value in enumerate(values)]
    valid_lines = []
    for index, line in enumerate(lines):
        try:
            json.loads(line)
        except ValueError, RecursionError:
            faults.setdefault(index, "a message that is not JSON")
        if index not in faults:
            valid_lines.append(line)
    if values and not valid_lines:
        raise BadRecordError(f"{faults[0]}: {shown(values[0][:SHOWN_BYTES])}")
    return valid_lines


def _text_of(index: int, name: str, value: object, faults: Faults) -> object:
    """Decodes a bytes value as UTF-8. If it is invalid, records a fault for message ``index`` and returns None."""
    try:
        return value.decode() if isinstance(value, bytes) else value
    except UnicodeDecodeError:
        faults.setdefault(index, f"a {name} that is not UTF-8, which types={{{name!r}: 'binary'}} reads")
        return None


def _json_line(index: int, value: bytes, faults: Faults) -> bytes:
    """Returns a JSON message as a single line. If it is not an object, records a fault and returns ``{}``."""
    # Replacing LF with a tab preserves validity: both are whitespace between values, and invalid in a string.
    line = value.removeprefix(BOM).strip(b" \t\r\n").replace(b"\n", b"\t")
    if not line.startswith(b"{"):
        is_framed = value[:1] == b"\0" and len(value) > 5
        reason = "a message that is not a JSON object"
        if is_framed:
            reason += ", but may be Avro or Protobuf of a schema registry"
        faults.setdefault(index, reason if line else "an empty message")
        return b"{}"
    return line


def _is_plain_csv(values: JoinedValues, quote: bytes) -> bool:
    """Returns whether the joined messages certainly parse as one CSV row each, without any cleanup."""
    text = values.text
    if text[:1].isspace() or any(irregularity in text for irregularity in (b"\r", BOM, b"\n\n", b"\n ", b"\n\t")):
        return False
    return not quote or quote not in text or not any(value.count(quote) & 1 for value in values)


def _csv_line(index: int, value: bytes, quote: bytes, faults: Faults) -> bytes:
    """Returns a CSV message without its BOM and line ending. Records a fault unless it is exactly one row."""
    line = value.removeprefix(BOM).rstrip(b"\r\n")
    pieces = line.split(quote) if quote else [line]
    if not line.strip(b" \t"):  # the parser may skip a blank line
        faults.setdefault(index, "an empty message")
    elif len(pieces) % 2 == 0:
        faults.setdefault(index, "a quote that is never closed")
    elif any(b"\n" in unquoted or b"\r" in unquoted for unquoted in pieces[::2]):
        faults.setdefault(index, "a message with several rows")
    return line


def _csv_fields(encoded: Sequence[bytes], quote: bytes) -> list[bytes]:
    """Converts JSON-encoded values to CSV fields. Null becomes empty, and everything but plain digits is quoted."""

    def quoted(value: bytes) -> bytes:
        text: bytes = msgspec.json.decode(value).encode() if value.startswith(b'"') else value
        return quote + text.replace(quote, 2 * quote) + quote

    return [b"" if value == b"null" else value if value.isdigit() else quoted(value) for value in encoded]


# ---- decode=


def _decoded_lines(values: Sequence[bytes | None], decode: Callable[[bytes], Any], faults: Faults) -> list[bytes]:
    """Calls ``decode`` on each message, and returns the resulting dicts as JSON lines.

    A tombstone or a message that fails to decode is recorded in ``faults``, and gets a placeholder line. Failures of
    the schema registry are raised instead.
    """
    lines = []
    encode = msgspec.json.encode
    for index, value in enumerate(values):
        line = b"{}"
        if value is None:
            faults[index] = ""
            lines.append(line)
            continue
        try:
            row = decode(value)
            if not isinstance(row, dict):
                raise TypeError(f"it returned {type(row).__name__}, and not a dict")
            line = encode(row)
            if b"null" in line and _has_non_finite(row):  # msgspec writes NaN and infinity as null
                line = json.dumps(msgspec.to_builtins(row), separators=(",", ":")).encode()
        except BadRecordError as error:
            faults[index] = str(error)
        except MrcoreError, MemoryError:
            raise
        except Exception as error:
            if (failure := _registry_error(error)) is not None:
                raise failure from error
            faults[index] = plain_text(f"a message on which decode= has failed: {type(error).__name__}: {error}")
        lines.append(line)
    return lines


def _has_non_finite(value: object) -> bool:
    if isinstance(value, float):
        return not math.isfinite(value)
    if isinstance(value, dict):
        return any(map(_has_non_finite, value.values()))
    return isinstance(value, list | tuple) and any(map(_has_non_finite, value))


def _registry_error(error: BaseException | None) -> MrcoreError | None:
    """Returns the error to raise if ``decode`` failed because of its schema registry, or None if the message is bad.

    Searches the chain of causes for HTTP and connection errors. Their text is omitted, because it may contain a URL
    with a password.
    """
    for _ in range(10):  # causes may form a cycle
        if error is None:
            return None
        error_type = type(error)
        statuses = [getattr(error, name, None) for name in ("http_status_code", "code")]
        statuses.append(getattr(getattr(error, "response", None), "status_code", None))
        if status := next((code for code in statuses if isinstance(code, int) and 400 <= code < 600), 0):
            if status in (401, 403):
                return AuthenticationError(
                    f"the server that the decode= function calls has answered {status}: check the function's login"
                )
            return (
                None
                if status == 404
                else Unavailable(f"the server that the decode= function calls has answered {status}: check that server")
            )
        is_http_error = error_type.__name__ == "URLError" or error_type.__module__.partition(".")[0] in _HTTP_CLIENTS
        if is_http_error or isinstance(error, ConnectionError | TimeoutError):
            return Unavailable(f"decode= cannot reach its server: {error_type.__name__}: check its address")
        error = error.__cause__ or error.__context__
    return None
