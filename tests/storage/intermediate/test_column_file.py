"""Column files: ranges, partitions, and what damage does."""

import errno
import os

import pytest

from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.errors import CorruptionError
from mrcore.kernels.values.columns import Columns
from mrcore.storage.filesystem.mapping import NoMappingError
from mrcore.storage.intermediate import column_file
from mrcore.storage.intermediate.column_file import ColumnFile, ColumnWriter, read_batches
from mrcore.storage.outputs.partfile import file_check


def write(folder, count, partition_by=()):
    path = os.fsencode(folder / "rows")
    with ColumnWriter(path, [("n", "int"), ("text", "string")], partition_by, sync=False, disk=None) as file:
        for columns in CsvPieces(("int", "string")).read_all([b"".join(b"%d,t%d\n" % (n, n) for n in range(count))]):
            file.add(columns)
        file.finish()
    assert (file.size, file.check) == file_check(path) and file.rows == count
    return path


def read(path, *where):
    columns = Columns(("string", "int"))
    return [row for _ in read_batches(path, ("text", "n"), columns, *where) for row in columns.dicts(("text", "n"))]


def rows(numbers):
    return [{"text": f"t{n}", "n": n} for n in numbers]


@pytest.fixture(params=["mapped", "read"])
def access(request, monkeypatch):
    def refuse(fd):
        raise NoMappingError(errno.ENODEV, "no mmap")

    if request.param == "read":
        monkeypatch.setattr(column_file, "map_read_only", refuse)


@pytest.mark.parametrize("count", [0, 1, 5000])
def test_any_offset_divides_a_file(tmp_path, count, access):
    path = write(tmp_path, count)
    size = os.path.getsize(path)
    for cut in 0, 8, 9, size // 2, size:
        assert read(path, 0, cut) + read(path, cut, size) == rows(range(count))
    assert [row for row, _ in read_batches(path, (), Columns(()))] == list(range(0, count, 1024))


def read_partitions(path):
    columns = Columns(("int",))
    with ColumnFile(path, ("n",), columns) as file:
        return [[n for _ in file.read_partition(at) for n in columns.values(0)] for at in range(column_file.PARTITIONS)]


def test_neighbouring_ints_share_a_partition(tmp_path):
    first, second, third, *others = read_partitions(write(tmp_path, 10_000, ["n"]))
    assert (first, second, third) == ([*range(4096)], [*range(4096, 8192)], [*range(8192, 10_000)])
    assert not any(others)


@pytest.mark.parametrize("by", [["text"], ["n", "text"]])
def test_strings_are_spread_over_all_partitions(tmp_path, by):
    partitions = read_partitions(write(tmp_path, 10_000, by))
    assert all(partitions) and sorted(n for one in partitions for n in one) == [*range(10_000)]


def test_every_changed_or_missing_byte_is_an_error(tmp_path, access):
    path = write(tmp_path, 5)
    data = (tmp_path / "rows").read_bytes()
    for at in range(len(data)):
        for damaged in data[:at], data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :]:
            (tmp_path / "rows").write_bytes(damaged)
            with pytest.raises(CorruptionError, match=r"corrupt column file: .*rows, byte"):
                read(path)


def test_a_file_that_is_truncated_while_it_is_read_is_an_error(tmp_path, access):
    path = write(tmp_path, 5000)
    columns = Columns(("string",))
    batches = read_batches(path, ("text",), columns)
    next(batches)
    os.truncate(path, 0)
    assert columns.values(0)[-1] == "t1023"
    with pytest.raises(CorruptionError):
        next(batches)


def test_a_column_of_another_type_is_an_error(tmp_path):
    with pytest.raises(CorruptionError, match="no column 'n' of type float"):
        next(read_batches(write(tmp_path, 1), ("n",), Columns(("float",))))
