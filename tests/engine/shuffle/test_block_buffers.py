"""The buffers into which reduce tasks read blocks: when they are reused, and what is read into them."""

import os
import random

import pytest

from mrcore.engine.shuffle.block_buffers import KEPT_SHARE, BlockBuffers
from mrcore.errors import CorruptionError
from mrcore.storage.intermediate.runfile import RunReader, RunWriter, buffer_size


def test_buffers_have_their_sizes_and_do_not_overlap():
    sizes = [5, 0, 70_000, 1]
    buffers = BlockBuffers(1 << 30).divide(sizes)
    for number, buffer in enumerate(buffers):
        buffer[:] = bytes([number]) * len(buffer)
    assert buffers == [bytes([number]) * size for number, size in enumerate(sizes)]
    assert BlockBuffers(1 << 30).divide([0]) == [b""]


@pytest.mark.parametrize(("size", "is_reused"), [(800, True), (1001, False)])
def test_only_a_small_share_of_the_memory_is_kept(size, is_reused):
    buffers = BlockBuffers(1000 * KEPT_SHARE)
    buffers.divide([size])[0][0] = 1
    assert buffers.divide([10])[0][0] == is_reused


def write_run(path, blocks):
    with RunWriter(os.fsencode(path), 1, sync=False) as run:
        run.segment(0, blocks, lambda: 1)
    return RunReader(os.fsencode(path))


@pytest.mark.parametrize("is_compressible", [False, True])
def test_blocks_are_read_into_a_buffer_unless_they_are_compressed(tmp_path, is_compressible):
    make = bytes if is_compressible else random.Random(1).randbytes
    blocks = [make(size) for size in (3000, 2, 9000, 9000)]
    with write_run(tmp_path / "run", blocks) as reader:
        (segment,) = reader.segments(0)
        buffer = memoryview(bytearray(buffer_size(segment)))
        assert [bytes(block) for block in reader.blocks(segment, buffer=buffer)] == blocks
    assert buffer[:9000] == (b"" if is_compressible else blocks[-1])


def test_stale_buffer_contents_do_not_hide_a_truncated_file(tmp_path):
    with write_run(tmp_path / "run", [random.Random(1).randbytes(3000)] * 2) as reader:
        (segment,) = reader.segments(0)
        os.truncate(tmp_path / "run", 5000)
        with pytest.raises(CorruptionError, match="the file ends inside a block"):
            list(reader.blocks(segment, buffer=memoryview(bytearray(buffer_size(segment)))))
