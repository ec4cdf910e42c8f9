"""Keys are found in a run file as in a sorted list, and no damage goes unnoticed."""

import bisect
import errno
import os
import random

import pytest
from keyed_reference import block_of, run_folder, seeds, word

from mrcore.errors import CorruptionError
from mrcore.kernels.streaming.hashed_runs import HashedRun

RECORDS = [(word(number << 56) + b"key", b"value %d" % number) for number in range(12)]


class ReadFailed(Exception):
    pass


def fail(offset, number):
    raise ReadFailed(offset, number)


def indexed(file, filter_bytes=0, fd=None, on_failure=fail):
    run = HashedRun(file.reader.fileno() if fd is None else fd, file.segment.offset, filter_bytes, on_failure)
    for block in file.blocks():
        run.add_block(block)
    return run


@pytest.mark.parametrize("seed", seeds(12, 100))
def test_keys_are_found_as_by_bisection(seed, tmp_path):
    rng = random.Random(seed)
    hashes = [0, 2**64 - 1, *[rng.getrandbits(64) for _ in range([0, 3, 500][seed % 3])]]
    keys = sorted({word(rng.choice(hashes)) + rng.randbytes(rng.choice([0, 1, 2, 200])) for _ in range(400)})
    records = [(key, rng.randbytes(rng.choice([0, 5, 5, 5, 9000]))) for key in keys]
    file = run_folder(tmp_path).write(0, [block_of(records)], [1, 100, 4096, 1 << 30][seed % 4])
    run = indexed(file, rng.choice([0, 1, 33, 4096]))
    wanted = [*keys, *[key + b"\0" for key in keys], *[key[:8] for key in keys], bytes(8), b"\xff" * 300]
    wanted += [rng.randbytes(8) for _ in range(50)]
    rng.shuffle(wanted)
    for key in wanted:
        assert run.first_from(key) == [*records, None][bisect.bisect_left(keys, key)]


def test_a_run_without_blocks_has_no_key():
    assert HashedRun(-1, 0, 0, fail).first_from(bytes(8)) is None


def test_a_short_key_is_refused():
    with pytest.raises(ValueError, match="7 bytes"):
        HashedRun(-1, 0, 0, fail).first_from(bytes(7))


@pytest.mark.parametrize("block", [b"", block_of([(bytes(7), b"")]), block_of(RECORDS)[:-1]])
def test_a_block_that_does_not_parse_is_an_error(block):
    with pytest.raises(CorruptionError):
        HashedRun(-1, 0, 64, fail).add_block(block)


def test_each_damaged_byte_is_noticed_and_leaves_no_trace(tmp_path):
    file = run_folder(tmp_path).write(0, [block_of(RECORDS)], 60)
    with open(file.path, "r+b", 0) as disk:
        for offset in range(file.segment.offset, file.segment.offset + file.segment.size):
            run = indexed(file)
            byte = os.pread(disk.fileno(), 1, offset)
            os.pwrite(disk.fileno(), bytes([byte[0] ^ 0x10]), offset)
            with pytest.raises(ReadFailed) as caught:
                [run.first_from(key) for key, _ in RECORDS]
            assert caught.value.args[0] <= offset and caught.value.args[1] == 0
            os.pwrite(disk.fileno(), byte, offset)
            assert [run.first_from(key) for key, _ in RECORDS[::-1]] == RECORDS[::-1]


def test_a_file_that_was_cut_off_is_damaged(tmp_path):
    file = run_folder(tmp_path).write(0, [block_of(RECORDS)], 1 << 20)
    run = indexed(file)
    os.truncate(file.path, file.segment.offset + 30)
    with pytest.raises(ReadFailed) as caught:
        run.first_from(RECORDS[0][0])
    assert caught.value.args == (file.segment.offset, 0)


def test_a_failed_read_is_reported_with_its_errno(tmp_path):
    file = run_folder(tmp_path).write(0, [block_of(RECORDS)], 1 << 20)
    with pytest.raises(ReadFailed) as caught:
        indexed(file, fd=-1).first_from(RECORDS[0][0])
    assert caught.value.args == (file.segment.offset, errno.EBADF)
    with pytest.raises(AssertionError, match="returned instead of raising"):
        indexed(file, fd=-1, on_failure=lambda offset, number: None).first_from(RECORDS[0][0])
