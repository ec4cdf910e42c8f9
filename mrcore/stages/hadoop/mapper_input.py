"""Turns a split into the standard input of a mapper: its records, each followed by an LF."""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable

from mrcore.engine.programs.pipe_lines import LineEnds
from mrcore.kernels.shuffle.hadoop_lines import count_line_feeds
from mrcore.stages.hadoop.job import StreamingJob

LINE_END = re.compile(rb"\r\n?|\n")
_KEYED_BYTES = 8 << 10  # of lines that get their offsets at a time: each is then an object in memory


class MapperInput:
    """Takes text as :class:`mrcore.engine.text.keys.KeyFeed` does, in copies, and passes it on. It holds no line.

    Args:
        write: takes the next bytes for the mapper.
        job: says what ends a record, and whether its offset goes before it.
        start: the offset of the split. At 0, a byte order mark is dropped.

    Attributes:
        records: the number of records passed on.
    """

    unit = "line"
    can_cut = True
    can_map = False  # only native code survives a mapped file that is truncated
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
        self._is_in_record = False  # some of a record was passed on, but not its end

    @property
    def sink(self) -> MapperInput:
        """The input itself, which has the limits of a sink: ``memory`` and ``key_share``."""
        return self

    def locate(self, base: int) -> None:
        """Takes the offset of the next data in the file."""
        self._base = base

    def align(self, data: bytes, start: int) -> int:
        """Returns the first offset from ``start`` on at which a line begins, or the size of the data."""
        if not 0 < start < len(data):
            return min(start, len(data))
        line_end = LINE_END.search(data, start - 1)
        return len(data) if line_end is None else line_end.end()

    def feed(self, data: bytearray, start: int, stop: int, final: bool) -> int:
        """Takes ``data[start:stop]``, which it may change, and returns the offset to continue from."""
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
        """Ends a last record that lacks its end."""
        if self._is_in_record:
            self.records += 1
            self._write(memoryview(b"\n"))

    def _feed_records(self, data: bytearray, start: int, stop: int, *, final: bool) -> int:
        *records, last = data[start:stop].split(self._delimiter)
        held_bytes = 0 if final else min(len(last), len(self._delimiter) - 1)  # they may begin a delimiter
        del last[len(last) - held_bytes :]
        self.records += len(records)
        self._is_in_record = bool(last) or (self._is_in_record and not records)
        self._write(memoryview(b"\n".join([*records, last])))
        return stop - held_bytes

    def _feed_with_offsets(self, data: bytearray, start: int, stop: int, *, final: bool) -> int:
        if not final and data.endswith(b"\r", start, stop):
            stop -= 1  # an LF may follow
        while start < stop:
            line_end = LINE_END.search(data, start + _KEYED_BYTES, stop)
            keyed = bytearray()
            for line in data[start : line_end.end() if line_end else stop].splitlines(keepends=True):
                if not self._is_in_record:
                    keyed += b"%d%s" % (self._line_offset, self._offset_separator)
                keyed += line.rstrip(b"\r\n")
                start += len(line)
                self._is_in_record = not line.endswith((b"\r", b"\n"))
                if not self._is_in_record:
                    keyed += b"\n"
                    self.records += 1
                    self._line_offset = self._base + start
            self._write(memoryview(keyed))
        return stop
