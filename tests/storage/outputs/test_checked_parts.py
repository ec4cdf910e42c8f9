"""Files whose blocks have checksums: readers get what was written, or an error."""

import os

import pytest

from mrcore.errors import CorruptionError, InputError
from mrcore.storage.outputs import checked_parts
from mrcore.storage.outputs.checked_parts import SUMS, CheckedFile, CheckedWriter, link_checked, read_sums
from mrcore.storage.outputs.partfile import file_check

BLOCK = 64


@pytest.fixture(autouse=True)
def _small_blocks(monkeypatch):
    monkeypatch.setattr(checked_parts, "BLOCK_BYTES", BLOCK)


def written(folder, data):
    """Writes a file in pieces that know nothing of blocks."""
    writer = CheckedWriter(bytes(folder / "new"))
    for start in range(0, len(data), 100):
        writer.write(data[start : start + 100])
    (folder / "same").write_bytes(data)
    size, check = file_check(bytes(folder / "same"))
    path = bytes(folder / "part")
    writer.finish(path, size, bytes.fromhex(check))
    return path


@pytest.mark.parametrize("size", [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 5 * BLOCK + 7])
def test_every_range_reads_back_as_written(tmp_path, size):
    data = os.urandom(size)
    path = written(tmp_path, data)
    file = CheckedFile(path)
    for start in range(0, size + 2, 13):
        for count in (0, 1, BLOCK, 2 * BLOCK, size):
            view = memoryview(bytearray(count))
            read = file.read_into(view, start)
            assert bytes(view[:read]) == data[start : start + count]
            assert file.count(7, start, start + count) == data[start : start + count].count(7)
    file.close()
    link_checked(path, bytes(tmp_path / "linked"), size, read_sums(path).check)
    assert read_sums(bytes(tmp_path / "linked")) == read_sums(path)


def test_a_flipped_bit_fails_only_reads_of_its_block(tmp_path):
    path = written(tmp_path, bytes(5 * BLOCK))
    with open(path, "r+b") as file:
        file.seek(2 * BLOCK + 5)
        file.write(b"\x10")
    file = CheckedFile(path)
    assert file.read_into(memoryview(bytearray(2 * BLOCK)), 0) == 2 * BLOCK
    with pytest.raises(CorruptionError, match="block 2"):
        file.read_into(memoryview(bytearray(1)), 2 * BLOCK)
    with pytest.raises(CorruptionError):
        file.count(0, 0, 5 * BLOCK)
    file.close()


def test_a_file_without_sound_checksums_is_not_whole(tmp_path):
    path = written(tmp_path, bytes(100))
    with open(path + SUMS, "r+b") as file:
        file.seek(30)
        file.write(b"\xff")
    with pytest.raises(CorruptionError):
        CheckedFile(path)
    os.unlink(path + SUMS)
    with pytest.raises(InputError):
        CheckedFile(path)


def test_a_part_that_arrives_corrupted_is_not_published(tmp_path):
    writer = CheckedWriter(bytes(tmp_path / "new"))
    writer.write(b"abc")
    with pytest.raises(CorruptionError):
        writer.finish(bytes(tmp_path / "part"), 3, bytes(8))
    assert os.listdir(tmp_path) == []
