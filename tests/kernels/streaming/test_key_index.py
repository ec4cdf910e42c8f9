"""Key files give what a dict gives, or an error: never a wrong answer, and never a signal."""

import os
import random

import pytest

from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.merge import decode, encode_record
from mrcore.kernels.streaming.key_index import decode_bytes, encode_bytes, find_bytes, find_sum, first_of_keys
from mrcore.storage.outputs import partfile
from mrcore.storage.outputs.key_file import KeyFile, records_of_part, write_key_file


def made(path, records, *, is_sum=False):
    write_key_file(bytes(path), records, is_sum=is_sum, sync=False)
    return KeyFile(bytes(path), is_sum=is_sum, remedy="mend it")


def pairs_of(count, common=b""):
    draw = random.Random(count)
    keys = sorted({common + bytes(draw.choices(b"\0ab\xff", k=draw.randrange(9))) for _ in range(count)})
    return [(key, draw.randbytes(draw.choice([0, 3, 3, 3, 20, 20, 600]))) for key in keys]


@pytest.mark.parametrize("common", [b"", b"a\0b", b"a" * 22, b"b" * 40])
@pytest.mark.parametrize("count", [0, 1, 40, 2000])
def test_keys_and_ranges_are_those_of_a_dict(tmp_path, count, common):
    pairs = pairs_of(count, common)
    file = made(tmp_path / "a", [encode_bytes(pairs)])
    known = dict(pairs)
    asked = [b"", b"\xff" * 10, common[:-1], *known, *[key for key, _ in pairs_of(count + 50, common) + pairs_of(9)]]
    assert [find_bytes((file.index,), key, True) for key in asked] == [known.get(key) for key in asked]
    draw = random.Random(0)
    for start, stop in [(b"", None), *[draw.choices(asked, k=2) for _ in range(60)]]:
        wanted = [pair for pair in pairs if start <= pair[0] and (stop is None or pair[0] < stop)]
        assert decode_bytes(b"".join(file.scan(start, stop))) == wanted
    assert file.records == len(pairs)


def test_the_bytes_do_not_depend_on_the_pieces(tmp_path):
    pairs = pairs_of(300)
    made(tmp_path / "a", [encode_bytes(pairs)])
    made(tmp_path / "b", [encode_bytes([pair]) for pair in pairs])
    assert (tmp_path / "a").read_bytes() == (tmp_path / "b").read_bytes()


def test_sums_of_several_files_may_leave_int64(tmp_path):
    file = made(tmp_path / "a", [encode_record(b"a", 2**63 - 1), encode_record(b"b", -1)], is_sum=True)
    assert [find_sum((file.index, file.index), key) for key in (b"a", b"b", b"c")] == [2**64 - 2, -2, None]


def test_the_first_record_of_a_key_is_known_across_pieces():
    first, last = first_of_keys(encode_bytes([(b"", b"1"), (b"", b"2"), (b"a", b"3")]), None)
    second, _ = first_of_keys(encode_bytes([(b"a", b"4"), (b"b", b"5")]), last)
    assert decode_bytes(first + second) == [(b"", b"1"), (b"a", b"3"), (b"b", b"5")]


def test_no_damaged_byte_gives_a_wrong_answer(tmp_path):
    known = {b"key%04d" % (2 * number): number for number in range(200)}
    made(tmp_path / "a", [encode_record(*pair) for pair in known.items()], is_sum=True)
    whole = (tmp_path / "a").read_bytes()
    noticed = 0
    with (tmp_path / "a").open("r+b", buffering=0) as raw:
        for at, byte in enumerate(whole):
            os.pwrite(raw.fileno(), bytes([byte ^ 1 << at % 8]), at)
            try:
                file = KeyFile(bytes(tmp_path / "a"), is_sum=True, remedy="mend it")
                for key in [b"key%04d" % number for number in range(at % 13, 410, 13)]:
                    try:
                        assert find_sum((file.index,), key) == known.get(key)
                    except CorruptionError:
                        continue
                decode(b"".join(file.scan()))
            except CorruptionError as error:
                noticed += str(error).endswith(": mend it")
            os.pwrite(raw.fileno(), bytes([byte]), at)
    assert noticed >= len(whole) - 4 * 8  # the words of the four blocks only lead the way


@pytest.mark.parametrize("size", [0, 20, 8192])
def test_a_file_that_is_truncated_is_an_error_also_while_it_is_mapped(tmp_path, size):
    file = made(tmp_path / "a", [encode_bytes(pairs_of(3000))])
    os.truncate(tmp_path / "a", size)
    for read in (lambda: find_bytes((file.index,), b"b", True), lambda: list(file.scan())):
        with pytest.raises(CorruptionError, match="corrupt key file"):
            read()
    with pytest.raises(CorruptionError, match="corrupt key file"):
        KeyFile(bytes(tmp_path / "a"), is_sum=False, remedy="")


def test_records_of_a_part_are_whole(tmp_path, monkeypatch):
    monkeypatch.setattr(partfile, "CHECK_BYTES", 100)
    pairs = pairs_of(50)
    (tmp_path / "part").write_bytes(encode_bytes(pairs))
    pieces = records_of_part(bytes(tmp_path / "part"), is_sum=False)
    assert [pair for piece in pieces for pair in decode_bytes(piece)] == pairs
    (tmp_path / "part").write_bytes(encode_bytes([(b"key", b"value")])[:-1])
    with pytest.raises(CorruptionError, match="ends inside a record"):
        list(records_of_part(bytes(tmp_path / "part"), is_sum=False))
