"""What the end of a journal file means: every cut and flip, garbage, forged numbers, and files of version 1."""

import os
import re
from pathlib import Path

import pytest
from journal_bytes import EMPTY, FIRST_END, SALT, content, opened, recover
from xxhash import xxh3_64_intdigest

from mrcore.errors import CorruptionError
from mrcore.storage.journals.journal import Recovery
from mrcore.storage.journals.journal_file import encode_batch, encode_head, first_position


@pytest.fixture
def path(tmp_path):
    return os.fsencode(tmp_path)


@pytest.fixture
def unsynced(monkeypatch):
    """For tests that open hundreds of journals."""
    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, lambda fd: None)


def make_journal(path, *, clean):
    """A journal of a snapshot and three batches; its bytes, and where each of its batches ends."""
    journal, _ = opened(path)
    journal.append([b"0"])
    journal.compact(b"snapshot")
    ends = [journal.size]
    for count in (1, 3, 2):
        journal.append([b"%d of %d" % (index, count) for index in range(count)])
        ends.append(journal.size)
    journal.close() if clean else journal.abandon()
    return content(path), ends + ([len(content(path))] if clean else [])


RECORDS = [0, 1, 4, 6, 6]  # behind each of the ends


def test_a_journal_truncated_at_any_byte_recovers_its_complete_batches(path, unsynced):
    data, ends = make_journal(path, clean=True)
    whole = recover(path).records
    for size in range(len(data)):
        batches = sum(end <= size for end in ends)
        if not batches:
            with pytest.raises(CorruptionError, match=r"corrupt journal: .*, byte"):
                recover(path, data[:size])
            continue
        expected = Recovery(2, b"snapshot", whole[: RECORDS[batches - 1]], size - ends[batches - 1])
        assert recover(path, data[:size]) == expected
        assert content(path)[:-EMPTY] == data[: ends[batches - 1]], "the torn tail is cut off"
        assert recover(path) == Recovery(2, b"snapshot", expected.records, 0)


@pytest.mark.parametrize("clean", [True, False])
def test_a_flipped_byte_is_detected_at_any_position(path, unsynced, clean):
    data, ends = make_journal(path, clean=clean)
    whole = recover(path).records
    for at in range(len(data)):
        broken = data[:at] + bytes([data[at] ^ (1 << at % 8)]) + data[at + 1 :]
        if at < ends[-2]:
            with pytest.raises(CorruptionError, match=r"corrupt journal: .*, byte \d+: ") as error:
                recover(path, broken)
            damaged = max((end for end in [0, 32, *ends] if end <= at), default=0)
            assert int(re.search(r"byte (\d+)", str(error.value))[1]) in (damaged, 6)
            assert content(path) == broken, "damage is left for a look at it"
        else:
            expected = whole if clean else whole[:4]
            assert recover(path, broken) == Recovery(2, b"snapshot", expected, len(data) - ends[-2])


@pytest.mark.parametrize("tail", [b"\0", b"\0" * 5000, b"mrcbatch" * 700, b"\xff" * 70, bytes(range(256)) * 9000])
def test_zeros_and_garbage_after_the_last_batch_are_truncated(path, tail):
    data, _ = make_journal(path, clean=False)
    assert recover(path, data + tail) == Recovery(2, b"snapshot", recover(path, data).records, len(tail))
    assert content(path)[:-EMPTY] == data


@pytest.mark.parametrize("shift", range(-205, -100, 7))
def test_a_later_batch_is_found_where_two_reads_meet(path, unsynced, shift):
    with opened(path)[0] as journal:
        journal.append([b"x" * ((2 << 20) + shift)])
        later = journal.size
        journal.append([b"y"])
    data = bytearray(content(path))
    data[FIRST_END] ^= 1
    with pytest.raises(CorruptionError, match=f"byte {FIRST_END}: .*, and a later batch begins at byte {later}:"):
        recover(path, data)


def test_batches_since_the_last_sync_are_dropped_from_the_first_bad_one_on(path):
    journal, _ = opened(path)
    starts = []
    for number in range(6):
        starts.append(journal.size)
        journal.append([b"%d" % number], sync=number == 2)
    journal.abandon()
    data = content(path)
    for number, start in enumerate(starts):
        broken = data[:start] + b"M" + data[start + 1 :]
        if number <= 2:
            with pytest.raises(CorruptionError, match=f"byte {start}: .*begins at byte {starts[3]}:"):
                recover(path, broken)
        else:
            expected = [b"%d" % before for before in range(number)]
            assert recover(path, broken) == Recovery(1, None, expected, len(data) - start)


def forged(*batches, generation=1, first=()):
    """A file whose checksums are right, whatever its numbers say."""
    data, head = encode_head(generation, SALT)
    position = first_position(head, 0)
    for sequence, records in ((0, first), *batches):
        pieces, position = encode_batch(position._replace(sequence=sequence), position.offset, records)
        data += b"".join(pieces)
    return data


def test_wrong_numbers_with_valid_checksums_are_detected(path):
    assert recover(path, forged((0, [b"a"]), (1, []), (1, [b"b"]))).records == [b"a", b"b"]
    with pytest.raises(CorruptionError, match="starts with record 2, expected 1"):
        recover(path, forged((0, [b"a"]), (2, [b"b"])))
    with pytest.raises(CorruptionError, match="only the snapshot"):
        recover(path, forged(first=[b"a", b"b"]))
    sound = forged()
    seed, before = (int.from_bytes(sound[at : at + 8], "little") for at in (24, FIRST_END - 8))
    for body, count, durable, said in (
        (b"\0\0\0\0", 2, 0, f"byte {FIRST_END + EMPTY}: the records of a batch do not match"),
        (b"\5\0\0\0abcd", 1, 0, "do not match"),
        (b"\0\0\0", 0, 0, "do not match"),
        (b"\xff\xff\xff\xffabcd", 1, 0, "do not match"),
        (b"\0\0\0\0", 1, FIRST_END + 1, f"byte {FIRST_END}: a batch is marked durable before it was written"),
    ):
        numbers = FIRST_END, 0, count, len(body), xxh3_64_intdigest(body, before), durable
        data = b"mrcbatch" + b"".join(number.to_bytes(8, "little") for number in numbers)
        data += xxh3_64_intdigest(data, seed).to_bytes(8, "little")
        with pytest.raises(CorruptionError, match=said):
            recover(path, sound + data + body)


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", "byte 0: not a journal"),
        (b"mrcrun\2\0" + b"x" * 90, "byte 0: not a journal"),
        (b"mrcjnl\3\0", "byte 6: unknown version 3: open it with the mrcore that wrote it"),
        (b"mrcjnl\1\0abc", "byte 11: the file ends inside its header"),
        (forged()[:32], "byte 32: no valid batch starts here"),
    ],
)
def test_a_file_of_another_format_is_refused(path, data, said):
    with pytest.raises(CorruptionError, match=said):
        recover(path, data)
    assert content(path) == data


def test_records_that_look_like_journals_are_records(path):
    journal, _ = opened(path)
    for _ in range(4):
        last = journal.size
        journal.append([b"mrcbatch" + content(path)])
    journal.abandon()
    data = content(path)
    assert len(recover(path).records) == 4
    data = data[:last] + b"M" + data[last + 1 :]
    found = recover(path, data)
    assert len(found.records) == 3, "what a torn batch quotes is no later batch"
    assert found.dropped_bytes == len(data) - last


def test_a_version_1_journal_continues_in_the_current_version(path):
    """mrcore 0.4.0 has written the file. A snapshot had a number there."""
    data = Path(__file__).with_name("journal-version-1").read_bytes()
    assert recover(path, data) == Recovery(2, b"snapshot", [b"run", b"", b"more"], 0)
    assert content(path)[6] == 2
    with opened(path)[0] as journal:
        assert journal.append([b"new"], sync=False) == 5
    assert recover(path) == Recovery(2, b"snapshot", [b"run", b"", b"more", b"new"], 0)
    end = data.rindex(b"mrcbatch")
    assert recover(path, data[: end - 1]) == Recovery(2, b"snapshot", [b"run", b""], end - 1 - data.index(b"more") + 60)
    with pytest.raises(CorruptionError, match="byte 100: a batch fails its checksum, and a later batch begins"):
        recover(path, data.replace(b"run", b"ran"))
