"""A file format that mrcore does not have. It shows that a format needs one module and one entry in the table.

::

    file  := "TOY" 00 frame frame* "YOT" 00
    frame := size:u32 JSON        the first has the names and types of the columns, each other one a list of rows
"""

import json
import os

from mrcore.formats.arrow.table_writer import TableWriter
from mrcore.formats.parquet.pyarrow_reader import RowGroup, TableFile

MAGIC = b"TOY\0"
TRAILER = b"YOT\0"


def frame(value):
    text = json.dumps(value).encode()
    return len(text).to_bytes(4, "little") + text


class ToyFile(TableFile):
    kind = "Toy"
    errors = (ValueError,)

    def __init__(self, fd, path):
        super().__init__(path)
        self._fd = fd
        self._end = os.fstat(fd).st_size - len(TRAILER)
        if os.pread(fd, len(MAGIC), 0) != MAGIC or os.pread(fd, len(TRAILER), self._end) != TRAILER:
            raise self._damaged("no magic bytes or no trailer")
        columns, self._first = self._frame_at(len(MAGIC))
        self.schema = self._arrow.schema(map(tuple, columns))

    def _frame_at(self, start):
        size = int.from_bytes(os.pread(self._fd, 4, start), "little")
        return self._call_checked(lambda: json.loads(os.pread(self._fd, size, start + 4))), start + 4 + size

    @property
    def row_groups(self):
        groups = []
        start = self._first
        first_row = 0
        while start < self._end:
            groups.append(RowGroup(len(groups), start, first_row))
            rows, start = self._frame_at(start)
            first_row += len(rows)
        return groups

    def batches(self, group, paths, *, coded=False):
        yield self._arrow.RecordBatch.from_pylist(self._frame_at(group.start)[0], self.schema)


class ToyWriter(TableWriter):
    group_rows = 100

    def _open(self, file):
        file.write(MAGIC + frame([(field.name, str(field.type)) for field in self._schema]))
        return _Frames(file)

    def _write_group(self, table):
        self._file.target.write(frame(table.to_pylist()))


class _Frames:
    def __init__(self, target):
        self.target = target

    def close(self):
        self.target.write(TRAILER)
