"""The kernels of the merge of an epoch's parts, against plain Python."""

import itertools
import random

import pytest
from row_batches import json_batches

from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.merge import encode_bytes_record
from mrcore.kernels.streaming.part_order import column_keys, interleave_rows, key_records, parts_of


def test_keys_sort_as_their_columns():
    rows = list(
        itertools.product([None, -300, 0, 7], ["on_time", "late", "early"], [None, "", "a", "a\0", "b"], [1, 2])
    )
    keys = []
    for batch in json_batches(rows, ("int", "string", "string", "int")):
        keys += column_keys([0, 1, 2, -1], 1, batch)
        assert column_keys([], -1, batch) == [b""] * batch.rows
        for by, descending in (([4], -1), ([0], 1)):
            with pytest.raises(IndexError):
                column_keys(by, descending, batch)
    assert keys == sorted(set(keys))
    assert len(keys) == len(rows)


@pytest.mark.parametrize("count", [0, 1, 50])
def test_records_ascend_and_name_their_part(count):
    draw = random.Random(count)
    keys = [draw.randbytes(draw.choice([0, 1, 127, 128])) for _ in range(count)]
    ascending = list(itertools.accumulate([b"\x10", *keys], max))
    records = b"".join([encode_bytes_record(key, b"\xff") for key in ascending[1:]])
    assert key_records(keys, 255, b"\x10") == (records, ascending[-1])
    assert parts_of(records) == b"\xff" * count


def test_a_cut_record_is_refused():
    record = encode_bytes_record(b"key", b"\1")
    for size in range(1, len(record)):
        with pytest.raises(CorruptionError):
            parts_of(record[:size])


@pytest.mark.parametrize("piece_bytes", [1, 2, 7, 10_000])
@pytest.mark.parametrize("is_csv", [False, True])
def test_rows_are_interleaved_wherever_pieces_end(piece_bytes, is_csv):
    draw = random.Random(piece_bytes)
    rows = draw.choices([b"\n", b"a,b\n", *([b'"\n""\n",x\n', b'""\n'] if is_csv else [b'"\n'])], k=200)
    parts = bytes(draw.choices([0, 3, 255], k=len(rows)))
    pieces = {}
    for number in set(parts):
        text = b"".join([row for row, part in zip(rows, parts, strict=True) if part == number])
        pieces[number] = [text[start : start + piece_bytes] for start in range(0, len(text), piece_bytes)]
    merged = interleave_rows(pieces, [parts[:9], b"", parts[9:]], is_csv=is_csv)
    assert b"".join(merged) == b"".join(rows)
    with pytest.raises(CorruptionError, match="fewer rows"):
        list(interleave_rows(pieces, [parts, b"\3"], is_csv=is_csv))
