"""Groups out of blocks of records: each key's values once, in their order, however records and blocks cut them."""

import itertools
import pickle
import random
from collections.abc import Iterator

import pytest
import reference

from mrcore.kernels.python.chain import Calls, Chain
from mrcore.kernels.python.codec import KeyCodec, ValueCodec, encode_key, encode_values
from mrcore.kernels.python.groups import Values, ValuesReadError
from mrcore.kernels.python.output import Output
from mrcore.kernels.python.reduce import Reducer


def block_of(*records: tuple[int, list[object]]) -> bytes:
    coded = [(encode_key(key)[0], encode_values(values, None)) for key, values in records]
    return reference.encode_bytes_records(coded)


def reduced(function: object, *blocks: bytes) -> None:
    """Runs ``function(key, values, ctx)`` on the groups of the blocks."""
    output = Output(lambda view: None, columns=2)
    codec = ValueCodec(None, None)
    reducer = Reducer(blocks, KeyCodec("i"), codec, Chain([], output), output, reduce=function)
    while reducer.run(1):
        pass


def test_values_of_a_former_group_are_refused_and_those_of_the_last_one_too() -> None:
    kept: list[Values] = []

    def reduce(key: int, values: Values, ctx: object) -> list[object]:
        kept.append(values)
        return []

    reduced(reduce, block_of((1, [10]), (2, [20, 21])), block_of((3, [30])))
    for values in kept:
        with pytest.raises(ValuesReadError, match="after it had ended"):
            list(values)


def test_a_value_that_reads_on_while_it_is_loaded_is_refused() -> None:
    kept: list[Values] = []
    coded = encode_values([(1, {2}, "text"), 4, 5], pickle.dumps)

    def loads(data: bytes) -> object:
        with pytest.raises(ValuesReadError, match="while one of them was being loaded"):
            next(kept[0])
        return pickle.loads(data)

    def reduce(key: int, values: Values, ctx: object) -> list[object]:
        kept.append(values)
        assert list(values) == [(1, {2}, "text"), 4, 5]
        return []

    output = Output(lambda view: None, columns=2)
    block = reference.encode_bytes_records([(encode_key(1)[0], coded)])
    Reducer([block], KeyCodec("i"), ValueCodec(None, loads), Chain([], output), output, reduce=reduce).run(2)
    assert kept


def test_unread_values_are_skipped_across_any_block_boundaries() -> None:
    read: list[tuple[int, list[object]]] = []

    def reduce(key: int, values: Values, ctx: object) -> list[object]:
        read.append((key, [next(values) for _ in range(key)]))
        return []

    first = block_of((0, [1, 2]), (0, [3]))
    second = block_of((0, [4]), (1, [5, 6]), (1, [7]))
    reduced(reduce, first, second, block_of((2, [8]), (2, [9, 10])))
    assert read == [(0, []), (1, [5]), (2, [8, 9])]


def test_an_uninitialized_iterator_is_empty() -> None:
    kinds: list[type] = []
    reduced(lambda key, values, ctx: kinds.append(type(iter(values))) or [], block_of((1, [1])))
    assert list(kinds[0]()) == []


@pytest.mark.parametrize("seed", range(30))
def test_two_functions_read_one_group_in_turns_whatever_cuts_it(seed: int) -> None:
    rng = random.Random(seed)
    groups = {key: [rng.randrange(1000) for _ in range(rng.randint(1, 12))] for key in range(6)}
    blocks = [b""]
    for key, values in groups.items():
        cuts = sorted({0, len(values), *rng.choices(range(len(values)), k=4)})
        for start, stop in itertools.pairwise(cuts):
            blocks[-1] += block_of((key, list(values[start:stop])))
            blocks += [b""] * rng.choice([0, 0, 1, 2])

    def in_one_buffer() -> Iterator[memoryview]:
        buffer = bytearray(1000)
        for block in blocks:
            buffer[:] = block.ljust(1000, b"\xff")
            yield memoryview(buffer)[: len(block)]

    def reduce(key: int, values: Values, ctx: object) -> Iterator[object]:
        for value, wanted in zip(values, groups[key], strict=True):
            assert value == wanted
            yield key, values

    def read_some(pair: tuple[int, Values]) -> bool:
        count = rng.randrange(15)
        assert list(itertools.islice(pair[1], count)) == groups[pair[0]][:count]
        return False

    output = Output(lambda view: None, columns=2)
    calls = Calls(1)
    chain = Chain([("filter", read_some)], output, None, calls)
    options = {"reduce": reduce, "calls": calls, "held_bytes_max": 10_000}
    assert not Reducer(in_one_buffer(), KeyCodec("i"), ValueCodec(None, None), chain, output, **options).run(10)
