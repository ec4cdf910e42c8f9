"""Folds with users' functions, on random groups with counted ones, in blocks that end anywhere."""

import functools
import operator
import pickle
import random
import types

import pytest

from mrcore.errors import CorruptionError
from mrcore.kernels.python.codec import KeyCodec, State, ValueCodec, encode_values
from mrcore.kernels.python.fold import fold_blocks
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.python.user_folds import BinaryFolder, CombineFolder, StatesFolder
from mrcore.kernels.shuffle.merge import encode_bytes_record

CODEC = ValueCodec(pickle.dumps, pickle.loads)
VALUES = [1, -7, 1 << 62, -(1 << 63), 1 << 70, 0.1, 2.0**53, True, State([2]), State([300])]


def folded(blocks, folder):
    return dict(read_groups(fold_blocks(blocks, 50, folder, types.SimpleNamespace(records=0), counted_ones=True)))


def summed(key, values, ctx):
    yield key, sum(values)


@pytest.mark.parametrize("count", [200, pytest.param(100_000, marks=pytest.mark.soak)])
def test_folds_give_what_python_gives(count):
    draw = random.Random(1)
    groups = {b"%06d" % number: [] for number in range(count)}
    records = []
    for key, values in groups.items():
        for _ in range(draw.randint(1, 3)):
            stored = draw.choices(VALUES, k=draw.randint(1, 3))
            records.append(encode_bytes_record(key, encode_values(stored, None)))
            for value in stored:
                values.extend([1] * value[0] if type(value) is State else [value])
    combiner = CombineFolder(summed, CODEC, KeyCodec("b"), 0, None, ctx=None, value_of=None, is_sum=True)
    for folder, expected in [
        (BinaryFolder(operator.add, CODEC, True), lambda values: [functools.reduce(operator.add, values)]),
        (BinaryFolder(operator.sub, CODEC), lambda values: [functools.reduce(operator.sub, values)]),
        (StatesFolder(lambda values: [next(values)], CODEC), lambda values: values[:1]),
        (combiner, lambda values: [sum(values)]),
    ]:
        blocks = map(bytearray, records)  # each is freed when the next one is taken
        assert repr(folded(blocks, folder)) == repr({key: expected(values) for key, values in groups.items()})


@pytest.mark.parametrize("is_sum", [False, True])
def test_damaged_ints_and_counts_of_ones_are_refused(is_sum):
    counts = [encode_values([State(state)], None) for state in ([], [0], [-1], [1.0], [2, 2])]
    for values in (*counts, b"\x03", b"\x03\x02\x03\x80", b"\x0a\x01\x03", b"\x0a\x01\x03\x80"):
        with pytest.raises(CorruptionError, match="does not parse"):
            folded([encode_bytes_record(b"key", values)], BinaryFolder(operator.add, CODEC, is_sum))
