"""The kernels' pickles and literals of lists and dicts, compared with those of Python."""

import contextlib
import pickle
import random
import sys

import pytest

from mrcore.engine.python.literals import literal
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.output import Output
from mrcore.kernels.python.small_pickles import dumps, loads
from tests.kernels.python.random_values import nested, random_value

COUNTS = [1000, pytest.param(300_000, marks=pytest.mark.soak)]
NEAR_LIMITS = [
    *[nested(depth) for depth in range(12, 24)],
    *[[str(number) for number in range(count)] for count in range(248, 258)],
    *[[[str(number), str(-number)] for number in range(count)] for count in range(82, 90)],
    *[[[("x" * size, 1 << 62)]] for size in range(4000, 4100)],
    *[[(None,) * count] for count in (1021, 1022, 1023, 5000)],
]


def values(count):
    draw = random.Random(1)
    yield from NEAR_LIMITS
    for _ in range(count):
        yield random_value(draw)


@pytest.mark.parametrize("count", COUNTS)
def test_pickles_are_those_of_python_and_keep_shared_parts(count):
    accepted = 0
    for value in values(count):
        expected = pickle.dumps(value, 5)
        assert dumps(value) in (expected, None)
        loaded = loads(expected)
        if loaded is not None:
            assert pickle.dumps([loaded, value]) == pickle.dumps([pickle.loads(expected), value])
        if loaded is not None and dumps(value):
            accepted += 1
    assert accepted > 0.7 * count


@pytest.mark.parametrize("count", COUNTS)
def test_a_damaged_pickle_is_declined_or_read_as_python_reads_it(count):
    draw = random.Random(2)
    accepted = 0
    for value in values(count):
        damaged = bytearray(pickle.dumps(value, 5))
        for _ in range(8):
            damaged[draw.randrange(len(damaged))] = draw.choice(b"()]}aesuth\x85\x86\x87\x94\x8a\x8cNKG\0\1\xff")
            loaded = None
            with contextlib.suppress(UnicodeDecodeError, TypeError):  # text, and a key that cannot be hashed
                loaded = loads(bytes(damaged))
            if loaded is not None:
                assert pickle.dumps(loaded) == pickle.dumps(pickle.loads(damaged))
                accepted += 1
    assert accepted > count // 10


def test_no_object_is_left_of_a_pickle_that_is_read_or_declined():
    pickles = [pickle.dumps([["word", (1.5, {"key": last})]], 5) for last in (1000, 2j)]
    before = sys.getallocatedblocks()
    for pickled in pickles * 1000:
        loads(pickled)
    assert sys.getallocatedblocks() - before < 100


@pytest.mark.parametrize("count", COUNTS)
def test_literals_are_those_of_python(count):
    lines = []
    output = Output(lambda text: lines.append(bytes(text)), columns=1, literal=literal)
    for value in values(count):
        Chain([], output).push(value)
        output.finish()
        assert lines.pop() == literal(value, False) + b"\n"
