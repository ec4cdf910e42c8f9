"""Turns a split into the standard input of a mapper: its records, each followed by an LF."""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable

from mrcore.engine.programs.pipe_lines import LineEnds
from mrcore.kernels.shuffle.hadoop_lines import count_line_feeds
from mrcore.stages.hadoop.job import StreamingJob

LINE_END = re.compile(rb"\r\n?|\n")
_KEYED_BYTES = 8 << 10  # bytes of lines that are prefixed with offsets at a time; each line becomes a Python object


class MapperInput:
    """Converts blocks of input text into LF-terminated records for a mapper, without buffering any line.

    It has the interface of :class:`mrcore.engine.text.keys.KeyFeed`, but must be fed copies of the text.

    Args:
        write: called with the next bytes for the mapper.
        job: defines the record delimiter, and whether each record is prefixed with its offset.
        start: the file offset of the split. At 0, a byte order mark is dropped.

    Attributes:
        records: the number of records written so far.
    """

    unit = "line"
    can_cut = True
    can_map = False  # only native code can recover if a memory-mapped file is truncated
    lookback = 1
    skipped = 0
    key_share = 1

    def __init__(self, write: Callable[[memoryview], None], memory: int, job: StreamingJob, start: int) -> None:
        self.memory = memory
        self.records = 0
        self._write = write
        self._delimiter = job.record_delimiter
        self._offset_separator = job.offset_separator
        self._base = 0  # the offset in the file of the data that is fed
        self._line_offset = start
        self._is_file_start = not start
        self._line_ends = LineEnds()
        self._is_in_record = False  # a record has been started, but its terminator has not been written yet

    @property
    def sink(self) -> MapperInput:
        """This object itself. Callers read ``memory`` and ``key_share`` from ``sink``, and this class has both."""
        return self

    def locate(self, base: int) -> None:
        """Sets the file offset of the data that is fed next."""
        self._base = base

    def align(self, data: bytes, start: int) -> int:
        """Returns the first offset from ``start`` on at which a line begins, or the size of the data."""
        if not 0 < start < len(data):
            return min(start, len(data))
        line_end = LINE_END.search(data, start - 1)
        return len(data) if line_end is None else line_end.end()

    def feed(self, data: bytearray, start: int, stop: int, final: bool) -> int:
        """Sends ``data[start:stop]`` to the mapper, and returns the offset to continue from. May modify ``data``."""
        if self._is_file_start:
            if stop - start < len(codecs.BOM_UTF8) and not final:
                return start
            self._is_file_start = False
            if data.startswith(codecs.BOM_UTF8, start, stop):
                start += len(codecs.BOM_UTF8)
        if self._delimiter:
            return self._feed_records(data, start, stop, final=final)
        if self._offset_separator:
            return self._feed_with_offsets(data, start, stop, final=final)
        end = self._line_ends.unify(data, start, stop)
        if end > start:
            self.records += count_line_feeds(memoryview(data)[start:end])
            self._is_in_record = data[end - 1] != ord("\n")
            self._write(memoryview(data)[start:end])
        return stop

    def finish(self) -> None:
        """Writes the final LF if the last record had no terminator."""
        if self._is_in_record:
            self.records += 1
            self._write(memoryview(b"\n"))

    def _feed_records(self, data: bytearray, start: int, stop: int, *, final: bool) -> int:
        """Sends data to the mapper with each custom delimiter replaced by LF. Returns the offset to continue from."""
        *records, partial_record = data[start:stop].split(self._delimiter)
        # The last bytes may be the start of a delimiter, so leave them for the next call.
        withheld_bytes = 0 if final else min(len(partial_record), len(self._delimiter) - 1)
        del partial_record[len(partial_record) - withheld_bytes :]
        self.records += len(records)
        self._is_in_record = bool(partial_record) or (self._is_in_record and not records)
        self._write(memoryview(b"\n".join([*records, partial_record])))
        return stop - withheld_bytes

    def _feed_with_offsets(self, data: bytearray, start: int, stop: int, *, final: bool) -> int:
        """Sends lines to the mapper, each prefixed with its file offset, and returns the offset to continue from."""
        if not final and data.endswith(b"\r", start, stop):
            stop -= 1  # an LF may follow
        while start < stop:
            line_end = LINE_END.search(data, start + _KEYED_BYTES, stop)
            output = bytearray()
            for line in data[start : line_end.end() if line_end else stop].splitlines(keepends=True):
                if not self._is_in_record:
                    output += b"%d%s" % (self._line_offset, self._offset_separator)
                output += line.rstrip(b"\r\n")
                start += len(line)
                self._is_in_record = not line.endswith((b"\r", b"\n"))
                if not self._is_in_record:
                    output += b"\n"
                    self.records += 1
                    self._line_offset = self._base + start
            self._write(memoryview(output))
        return stop
