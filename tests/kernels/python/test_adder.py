"""Floats of users' pairs through a table into the sort buffer, against the fold of each key's values."""

import itertools
import math
import random
import struct
from typing import Any

import pytest
import reference
from each import each

from mrcore.kernels.python.adder import AccumulatorTable, FloatAdder
from mrcore.kernels.python.chain import Chain, YieldError
from mrcore.kernels.python.codec import TAG_INT, KeyCodec, ValueCodec, decode_key, encode_values
from mrcore.kernels.python.fold import Folder
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.python.pairs import PairWriter
from mrcore.kernels.shuffle.sort_buffer import SortBuffer

SLOTS_FILLED = 4096 * 66 // 100  # keys that the first slots of a table take


def added(kind: str, pairs: list[Any], room: int = 1 << 20) -> tuple[dict[Any, float], int]:
    """The result of each key, and how many values reached the buffer."""
    buffer = SortBuffer(16 << 20, kind="values", tag=TAG_INT)
    keys = KeyCodec()
    codec = ValueCodec(None, None)
    writer = PairWriter(None, keys, codec, buffer, fold=kind)  # its buffer is never full
    adder = FloatAdder(writer, AccumulatorTable(), room)
    chain = Chain([], adder)
    for pair in pairs:
        chain.push(pair)
    adder.finish()
    writer.finish()
    assert writer.pairs == len(pairs)
    found = {}
    while buffer.begin_run():
        for key, values in read_groups(list(map(bytes, buffer.blocks(0, 1 << 16)))):
            found[decode_key(key, keys.type)] = Folder(kind, codec).finish(encode_values(values, None))
    return found, writer.added


@each("kind", ["sum", "mean"])
@each("make", [int, str, lambda at: b"%d" % at, float, lambda at: (at, "x" * (at % 90)), lambda at: b"x" * 50 * at])
@each("count", [0, 1, 255, 256, 257, 3000])
def test_keys_of_any_type_get_the_fold_of_their_values(kind: str, make: Any, count: int) -> None:
    draw = random.Random(count)
    pairs = [(make(draw.randrange(99)), draw.choice([0.1, 3, 1e300, 5e-324, -0.25, True])) for _ in range(count)]
    groups = dict(reference.groups(pairs))
    assert added(kind, pairs)[0] == {key: reference.fold(kind, values) for key, values in groups.items()}


@each("kind", ["sum", "mean"])
@each("count", [63, 64, 65, SLOTS_FILLED, SLOTS_FILLED + 1, 9000])
def test_keys_survive_the_growth_of_slots_and_arena(kind: str, count: int) -> None:
    sums = {b"\0" * (at % 40) + b"%d" % (at // 40): float(at) for at in range(count)}
    results, records = added(kind, [*sums.items()] * 2, room=8 << 20)
    assert results == {key: value * (2 if kind == "sum" else 1) for key, value in sums.items()}
    assert records == count


def test_sums_of_doubles_with_any_bits_are_exact() -> None:
    draw = random.Random(1997)
    groups = {}
    for count in [*range(1, 40), 300]:
        values = [value / 512 for value in struct.unpack(f"<{count}d", draw.randbytes(8 * count))]
        values = [1.0, *filter(math.isfinite, values)]
        groups[count] = values
        groups[-count] = [*values, 1e-300, *[-value for value in values]]  # borrows through every word
    pairs = [(key, value) for key, values in groups.items() for value in values]
    assert added("sum", pairs)[0] == {key: math.fsum(values) for key, values in groups.items()}


@each("exponent", [-1074, -1023, -1022, -1000, -64, -1, 0, 10, 63, 64, 128, 900])
def test_sums_round_half_to_even(exponent: int) -> None:
    ulp = 2.0 ** (exponent - 52)
    terms = itertools.product([2.0**exponent], [0.0, ulp, 2 * ulp], [0.0, ulp / 4, ulp / 2], [0.0, 5e-324, -5e-324])
    groups = [[sign * value for value in values] for values in terms for sign in (1, -1)]
    pairs = [(key, value) for key, values in enumerate(groups) for value in values]
    assert added("sum", pairs)[0] == dict(enumerate(map(math.fsum, groups)))


@each("values", [[math.nan], [-math.inf], [math.inf, 1.0, math.inf], [math.inf, math.nan], [math.inf, -math.inf]])
def test_infinities_and_nans_are_added_as_python_adds_them(values: list[float]) -> None:
    assert repr(added("sum", [("k", value) for value in values])[0]["k"]) == repr(sum(values))


def test_a_table_that_combines_too_little_is_left_out() -> None:
    pairs = [(at, 0.5) for at in range(70_000)]
    assert added("sum", pairs) == (dict(pairs), 70_000)
    assert added("sum", pairs[:1000] * 70) == (dict.fromkeys(range(1000), 35.0), 1000)
    assert added("sum", pairs[:1000] * 5, room=0)[0] == dict.fromkeys(range(1000), 2.5)  # nor is one without room


def test_the_adder_refuses_invalid_pairs_and_aggregates() -> None:
    for pairs in ([(1, 0.5), ("a", 0.5)], [(1, 0.5), (1 << 63, 0.5)], [(1, 0.5), (1, "a")], [0.5], [(1, 0.5, 2)]):
        with pytest.raises(YieldError):
            added("sum", pairs)
    with pytest.raises(ValueError, match="must be sum or mean, got None"):
        buffer = SortBuffer(16 << 20, kind="values", tag=TAG_INT)
        FloatAdder(PairWriter(None, KeyCodec(), ValueCodec(None, None), buffer), AccumulatorTable(), 0)
