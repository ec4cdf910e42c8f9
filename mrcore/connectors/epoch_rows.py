"""The rows that a :class:`mrcore.StreamSink` commits, read from staged files in the format that the sink requests."""

from __future__ import annotations

import contextlib
import itertools
import operator
import os
from decimal import Decimal
from typing import Any, NamedTuple, Protocol
from uuid import UUID

import msgspec

from mrcore.engine.spec import RowSource, Span
from mrcore.errors import UsageError
from mrcore.formats.csv.csv_header import head_of
from mrcore.formats.row_form import WIDE_DECIMALS, Column, Csv, JsonLines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Iterator, Sequence
    from contextlib import AbstractContextManager

    from mrcore.connectors.refusals import RefusalLog
    from mrcore.engine.scan.text_rows import RowReader
    from mrcore.kernels.values.columns import Columns

PIECE_BYTES = 256 << 10
PIECE_ROWS = 4096
_TYPED = ("bytes", "number")  # the column types with which a line parses back into the original objects


class LazyMerge(Protocol):
    """A pending merge that supplies the rows of a staged file before the file is written."""

    def pieces(self) -> Iterator[bytes]:
        """Yields the text of the file without its header, in pieces of whole rows."""

    def write(self) -> None:
        """Writes the file, unless an earlier call has done so."""


class StagedFile(NamedTuple):
    """A staged file and its row count. A CSV file starts with a header, unless ``has_header`` is False."""

    path: bytes
    rows: int
    has_header: bool = True
    merge: LazyMerge | None = None

    def written_path(self) -> bytes:
        """Returns the path, and first writes the file if its parts are not merged yet."""
        if self.merge is not None:
            self.merge.write()
        return self.path


class EpochRows:
    r"""The rows of one epoch (micro-batch), as passed to :meth:`mrcore.StreamSink.commit`.

    Each method reads the rows again from files, in pieces of bounded size. The row order is the same in all formats, on
    every replay, and for any number of workers. ``len(rows)`` is the number of rows that the methods yield.

    Attributes:
        columns: the columns, each with a ``name`` and a ``type``; empty if the elements have no known columns.
        checksum: the checksum of the whole epoch, for the :class:`mrcore.SinkCursor`: at most 32 ASCII letters and
            digits.
        start: the number of leading rows of the epoch that are omitted, because the cursor shows that the sink has
            already stored them.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> class Printer(mr.StreamSink):
        ...     name = "printer"
        ...     cursor_kind = "none"
        ...
        ...     def open(self, stream_id):
        ...         return None
        ...
        ...     def commit(self, epoch, previous, rows):
        ...         print([column.name for column in rows.columns], len(rows))
        ...         print(list(rows.dicts()))
        ...         print(b"".join(rows.csv()))
        ...         print(b"".join(rows.json_lines()))
        ...         print([batch.num_rows for batch in rows.batches()])
        ...
        >>> results = mr.run([sales.filter(country="FR").submit(Printer(), run=False)])
        ['country', 'year', 'amount'] 1
        [{'country': 'FR', 'year': 2025, 'amount': 7.25}]
        b'FR,2025,7.25\n'
        b'{"country":"FR","year":2025,"amount":7.25}\n'
        [1]
    """

    def __init__(
        self, files: Sequence[StagedFile], form: str, columns: tuple[Column, ...], checksum: str, start: int = 0
    ) -> None:
        self._files = files
        self._form = form
        self.columns = columns
        self.checksum = checksum
        self.start = start
        self.refusals: RefusalLog | None = None  # set during a commit; not part of the public interface

    def __len__(self) -> int:
        return sum([file.rows for file in self._files]) - self.start

    def __iter__(self) -> Iterator[Any]:
        return self.dicts()

    def __repr__(self) -> str:
        return f"<EpochRows: {len(self):,} rows, checksum {self.checksum}>"

    def dicts(self) -> Iterator[Any]:
        """Yields each element as :meth:`mrcore.Dataset.collect` returns it, so a row is a dict.

        If the dataset has no known columns and the sink has ``format="jsonl"``, the elements are plain JSON values. For
        example, a date arrives as a string.
        """
        for file, skipped in self._remaining():
            yield from itertools.islice(self._elements(file), skipped, None)

    def csv(self) -> Iterator[bytes]:
        """Yields pieces of CSV in UTF-8, without a header. Each has whole rows, which end with a line feed.

        Null is an empty field, and the empty string is ``""``.

        Raises:
            UsageError: the columns are not known.
        """
        self._require_columns("csv")
        return self._text("csv")

    def json_lines(self) -> Iterator[bytes]:
        """Yields pieces of JSON lines, as ``write_jsonl()`` writes them. Each has whole lines."""
        return self._text("jsonl")

    def batches(self) -> Iterator[Any]:
        """Yields ``pyarrow.RecordBatch`` objects.

        Raises:
            UsageError: the columns are not known, or pyarrow is missing.
        """
        self._require_columns("batches")
        if self._form != "arrow":
            from mrcore.formats.arrow.record_batches import batch_of_rows

            return (batch_of_rows(rows, self.columns) for rows in _chunks(self.dicts()))
        return (batch for file, skipped in self._remaining() for batch in _arrow_batches(file.written_path(), skipped))

    def refuse(self, index: int, reason: str | Exception) -> None:
        """Reports a row that the destination does not accept. Call it before the commit that leaves the row out.

        The row counts against ``skip_bad``, and is written to the stream's file of skipped rows once the epoch is
        committed. A repeated ``commit()`` gets the row again, and may store it or refuse it again. ``SinkCursor.rows``
        includes refused rows.

        Args:
            index: the zero-based index of the row among the rows that the methods yield.
            reason: the destination's error.

        Raises:
            MrcoreError: ``skip_bad`` does not allow skipping another row. Roll back, and do not catch the error.

        Example:
            >>> class OnlyGermany(mr.StreamSink):
            ...     name = "Germany"
            ...     cursor_kind = "none"
            ...
            ...     def open(self, stream_id):
            ...         return None
            ...
            ...     def commit(self, epoch, previous, rows):
            ...         with rows.deferred_refusals():
            ...             for index, row in enumerate(rows):
            ...                 if row["country"] != "DE":
            ...                     rows.refuse(index, "unknown country")
            ...
            >>> sales = mr.read_csv("sales.csv", follow=True)
            >>> sales.submit(OnlyGermany(), state="state/", skip_bad=10).drain().counters
            {'records_skipped': 1}
        """
        if self.refusals is None:
            raise UsageError(f"refuse() was called outside of the commit() of a stream or job: index {index}: {reason}")
        self.refusals.refuse(operator.index(index), reason)

    def deferred_refusals(self) -> AbstractContextManager[None]:
        """Returns a context manager that saves all :meth:`refuse` calls inside it with a single disk sync.

        Commit your transaction only after the ``with`` block has ended.
        """
        return contextlib.nullcontext() if self.refusals is None else self.refusals.deferred()

    def letter_texts(self) -> Iterator[bytes]:
        """Yields blocks with one line of dead-letter text per row; not part of the public interface.

        Rows that JSON cannot represent also get a line.
        """
        from mrcore.engine.python.dead_letter_text import text_of

        if self._form in ("csv", "jsonl"):
            yield from self.json_lines()
        else:
            for rows in _chunks(self.dicts()):
                yield b"".join([text_of(row).replace(b"\n", b" ") + b"\n" for row in rows])

    def column_batches(self) -> Iterator[Columns]:
        """Yields native batches for mrcore's own sinks; not part of the public interface.

        The rows must be staged as text, with known columns. The batches include the first ``start`` rows, and each
        batch is valid until the next is requested.
        """
        return (batch for file in self._files if file.rows for _, batch in self._parsed(file))

    def _require_columns(self, method: str) -> None:
        if not self.columns:
            raise UsageError(f"{method}() needs rows with known columns: call dicts(), or state them with named()")

    def _remaining(self) -> Iterator[tuple[StagedFile, int]]:
        """Yields each file that has rows after the first ``start`` rows, with the number of its rows to skip."""
        skipped = self.start
        for file in self._files:
            if skipped < file.rows:
                yield file, skipped
            skipped = max(0, skipped - file.rows)

    def _text(self, form: str) -> Iterator[bytes]:
        """Yields the rows from ``start`` on as blocks of whole ``csv`` or ``jsonl`` rows, converting if needed."""
        is_csv = form == "csv"
        for file, skipped in self._remaining():
            if form != self._form:
                pieces = _whole_rows(self._converted(file, form), is_csv=is_csv)
            elif file.merge is not None:
                pieces = file.merge.pieces()
            else:
                offset = len(head_of(form, self.columns)) if is_csv and file.has_header else 0
                pieces = _whole_rows(_read(file.path, offset), is_csv=is_csv)
            yield from _without_first(pieces, skipped, is_csv=is_csv)

    def _converted(self, file: StagedFile, form: str) -> Iterator[bytes]:
        """Yields a staged file converted to another text format. A block may end in the middle of a row."""
        from mrcore.engine.functions.row_functions import line_of
        from mrcore.kernels.values.columns import LineWriter

        if self._form != "csv" or self._decoders():
            format_line = line_of(form, self.columns)
            for rows in _chunks(self._elements(file)):
                yield b"".join(map(format_line, rows))
            return
        writer = LineWriter(form, [column.name for column in self.columns])
        for _, batch in self._parsed(file):
            yield from map(bytes, writer.write(batch))
        yield from map(bytes, writer.finish())

    def _elements(self, file: StagedFile) -> Iterator[Any]:
        """Yields all rows of a staged file as Python objects."""
        if self._form == "arrow":
            for batch in _arrow_batches(file.written_path(), 0):
                yield from batch.to_pylist()
        elif self._form == "csv" or (self._form == "jsonl" and self.columns):
            decoders = self._decoders()
            for reader, _ in self._parsed(file, decoders):
                rows = reader.rows_at()[0]
                for name, decode in decoders.items():
                    for row in rows:
                        row[name] = None if row[name] is None else decode(row[name])
                yield from rows
        else:
            yield from _elements_of_lines(file.written_path(), self._form)

    def _decoders(self) -> dict[str, Callable[[str], Any]]:
        """Returns a parsing function, by column name, for each column that the native reader cannot parse."""
        by_type: dict[str, Callable[[str], Any]] = dict.fromkeys(WIDE_DECIMALS, Decimal)
        by_type |= {"uint64": int, "uuid": UUID} | ({"json": _json_or_text} if self._form == "csv" else {})
        return {column.name: by_type[column.type] for column in self.columns if column.type in by_type}

    def _parsed(self, file: StagedFile, as_text: Container[str] = ()) -> Iterator[tuple[RowReader, Columns]]:
        """Parses a staged text file, and yields the reader with each batch. Columns in ``as_text`` stay strings."""
        from mrcore.engine.scan.row_reader import MEMORY
        from mrcore.engine.scan.text_rows import RowReader

        names = None if file.has_header else tuple([column.name for column in self.columns])
        form = Csv(names=names) if self._form == "csv" else JsonLines()
        # Rebuild the columns, because they also describe the layout of the input, which the staged files do not share.
        columns = tuple(
            [
                Column(column.name, "string" if column.name in as_text else column.type, path=(column.name,))
                for column in self.columns
            ]
        )
        reader = RowReader(RowSource((), form, columns, certain=True), MEMORY)
        size = os.path.getsize(file.written_path())
        for batch in reader.batches(Span(file.path, 0, size, size, raw=True)):
            yield reader, batch


def count_rows(path: bytes, form: str) -> int:
    """Returns the number of rows in a staged file without a header."""
    if form == "arrow":
        return sum(map(len, _arrow_batches(path, 0)))
    pieces = _read(path, 0)
    if form == "csv":  # drop quoted text, in which a line feed does not end a row
        pieces = (b"".join(piece.split(b'"')[::2]) for piece in _whole_rows(pieces, is_csv=True))
    return sum([piece.count(b"\n") for piece in pieces])


def _json_or_text(text: str) -> Any:
    """Parses a CSV field of type ``json``. Invalid JSON is returned unchanged, since strings lack JSON's quotes."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:
        return text


def _elements_of_lines(path: bytes, form: str) -> Iterator[Any]:
    """Yields the element on each line of a staged file without columns: JSON, pairs, objects or word counts."""
    from mrcore.formats.typed_text import parse_line
    from mrcore.storage.outputs.partfile import lines_of_part

    for line in lines_of_part(path):
        if form == "jsonl":
            yield msgspec.json.decode(line)
        elif form in ("pairs", "elements"):
            pair = parse_line(line, _TYPED)
            yield pair if form == "pairs" else pair[0]
        else:
            word, _, number = line[:-1].rpartition(b"\t")
            yield word, int(number)


def _arrow_batches(path: bytes, skipped: int) -> Iterator[Any]:
    """Yields the record batches of an Arrow IPC file, without its first ``skipped`` rows."""
    from mrcore.formats.arrow.arrow_library import import_pyarrow

    with open(path, "rb") as file:
        reader = import_pyarrow("Arrow").ipc.open_file(file)
        for number in range(reader.num_record_batches):
            batch = reader.get_batch(number)
            if skipped < batch.num_rows:
                yield batch.slice(skipped)
            skipped = max(0, skipped - batch.num_rows)


def _chunks(elements: Iterator[Any]) -> Iterator[list[Any]]:
    while chunk := list(itertools.islice(elements, PIECE_ROWS)):
        yield chunk


def _read(path: bytes, offset: int) -> Iterator[bytes]:
    with open(path, "rb", buffering=0) as file:
        file.seek(offset)
        while piece := file.read(PIECE_BYTES):
            yield piece


def _whole_rows(pieces: Iterable[bytes], *, is_csv: bool) -> Iterator[bytes]:
    """Yields the text in blocks that end at row boundaries. In CSV, a quoted line feed does not end a row."""
    partial_row: list[bytes] = []
    is_quoted = False  # whether the text so far ends inside quotes
    for piece in pieces:
        if is_csv and b'"' in piece:
            is_quoted ^= piece.count(b'"') % 2 == 1
        end = _last_row_end(piece, is_quoted=is_quoted, is_csv=is_csv)
        if end:
            yield b"".join([*partial_row, memoryview(piece)[:end]])
            partial_row = []
        partial_row.append(piece[end:])
    assert not any(partial_row), "a staged file ends within a row"


def _last_row_end(piece: bytes, *, is_quoted: bool, is_csv: bool) -> int:
    """Returns the offset after the last row that ends in a block, or 0 if no row ends there.

    ``is_quoted`` is whether the block ends inside a quoted CSV field.
    """
    end = len(piece)
    while (newline := piece.rfind(b"\n", 0, end)) >= 0:
        is_quoted ^= is_csv and piece.count(b'"', newline, end) % 2 == 1
        if not is_quoted:
            break
        end = newline
    return newline + 1


def _without_first(pieces: Iterator[bytes], rows: int, *, is_csv: bool) -> Iterator[bytes]:
    """Yields blocks of whole rows, skipping the first ``rows`` rows."""
    for piece in pieces:
        begin = 0
        is_quoted = False
        while rows and begin < len(piece):
            end = piece.index(b"\n", begin) + 1
            is_quoted ^= is_csv and piece.count(b'"', begin, end) % 2 == 1
            rows -= not is_quoted
            begin = end
        if begin < len(piece):
            yield piece[begin:]
