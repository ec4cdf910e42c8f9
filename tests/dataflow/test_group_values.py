"""Each function that gets the values of a group reads all of them, and inside one function they are an iterator."""

import dataclasses
import itertools
import random
import sys
from itertools import dropwhile, groupby, islice, takewhile

import cloudpickle
import pytest

import mrcore as mr

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
INLINE = mr.Inline()
GROUPS = {"ann": [10, 20, 30], "bob": [7], "cid": [1, 2, 3, 4, 5, 6, 7]}
PAIRS = mr.from_items([(key, value) for key, values in GROUPS.items() for value in values])
WHOLE = list(GROUPS.items())


def first_by_break(values):
    for value in values:
        return value
    return None


LOOKS = {
    "any": lambda values: any(value > 0 for value in values),
    "all": lambda values: all(value < 0 for value in values),
    "next": lambda values: next(iter(values)),
    "break": first_by_break,
    "in": lambda values: 20 in values,
    "islice": lambda values: list(islice(values, 2)),
    "zip": lambda values: list(zip(range(2), values, strict=False)),
    "sum": sum,
    "nothing": id,
}


@dataclasses.dataclass(frozen=True, slots=True)
class Group:
    key: str
    values: object


def job_of(**members):
    return type("Job", (mr.MapReduce,), {"map": lambda self, pair, ctx: [pair], **members})


def reduced(function, **members):
    job = job_of(reduce=lambda self, key, values, ctx: [(key, function(values))], **members)
    return PAIRS.map_reduce(job).collect(INLINE)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("look", LOOKS.values(), ids=LOOKS)
def test_a_group_reaches_the_next_function_whole(look):
    def passing(pair):
        look(pair[1])
        return pair

    def reduce(self, key, values, ctx):
        yield passing((key, values))

    def pair_of(row):
        return row["group"].key, row["group"].values

    groups = PAIRS.group_by_key()
    records = groups.map(lambda pair: {"group": Group(*passing(pair))})
    for dataset in (
        groups.filter(passing),
        groups.map(passing).filter(passing).map_values(list),
        groups.key_by(passing).values().map_values(lambda values: (value for value in values)).map_values(list),
        groups.filter(passing).map_partitions(lambda pairs: map(passing, pairs)).map_partitions(iter).map(passing),
        records.filter(lambda row: passing(pair_of(row))).map(pair_of),
        PAIRS.map_reduce(job_of(reduce=reduce)).filter(passing),
    ):
        assert dataset.collect(INLINE) == WHOLE
    flattened = groups.flat_map_values(lambda values: passing((0, values))[1])
    assert flattened.collect(INLINE) == PAIRS.collect(INLINE)
    assert groups.flat_map(lambda pair: passing(pair)[1]).collect(INLINE) == PAIRS.values().collect(INLINE)


@pytest.mark.parametrize("is_pulled", [False, True])
def test_a_group_that_is_yielded_several_times_is_whole_each_time(is_pulled):
    shares = PAIRS.group_by_key().flat_map(lambda pair: ((value, pair[1]) for value in pair[1])).map_values(sum)
    if is_pulled:
        shares = shares.map_partitions(iter)
    assert shares.collect(INLINE) == [(value, sum(values)) for values in GROUPS.values() for value in values]


def test_a_filter_may_take_values_with_next():
    assert PAIRS.group_by_key().filter(lambda pair: next(pair[1])).collect(INLINE) == WHOLE


def test_a_group_that_is_passed_on_after_next_is_refused_and_the_remedy_works():
    groups = PAIRS.group_by_key()
    with pytest.raises(mr.UserCodeError, match=r"passed on after next\(values\)"):
        groups.map_values(lambda values: (next(values), values)[1]).map_values(list).collect(INLINE)
    rests = groups.map_values(lambda values: (next(values), iter(values))[1]).map_values(list)
    assert rests.collect(INLINE) == [(key, values[1:]) for key, values in WHOLE]
    assert groups.map_values(lambda values: (next(values), iter(values))[1]).collect(INLINE) == rests.collect(INLINE)


@pytest.mark.parametrize("head", [lambda values: [next(values)], lambda values: list(islice(values, 1))])
def test_an_iterator_around_a_group_continues_in_the_next_function(head):
    chains = PAIRS.group_by_key().map_values(lambda values: itertools.chain(head(values), values))
    assert chains.map_values(list).collect(INLINE) == WHOLE


def after_next(values):
    return [next(values), *values]


def after_next_of_an_iterator(values):
    iterator = iter(values)
    return [next(iterator), *iterator]


def in_chunks(values):
    read = []
    while len(chunk := list(islice(values, 2))) == 2:
        read += chunk
    return read + chunk


def in_chunks_after_their_first(values):
    return [value for first in values for value in [first, *islice(values, 1)]]


@pytest.mark.parametrize("read", [after_next, after_next_of_an_iterator, in_chunks, in_chunks_after_their_first])
def test_a_function_continues_reading_a_group_where_it_stopped(read):
    assert reduced(read) == WHOLE


def test_next_and_a_loop_read_the_single_value_of_an_aggregate():
    assert reduced(after_next, combine=mr.Sum()) == [(key, [sum(values)]) for key, values in WHOLE]


def test_a_second_loop_in_one_function_gets_a_note(capsys):
    reduced(after_next)
    assert capsys.readouterr().err == ""
    reduced(lambda values: any(values) and sum(values))
    assert "continues where the first one stopped: " + __file__ in capsys.readouterr().err


def take(count, values):
    return [value for _, value in zip(range(count), values, strict=False)]


def until_a_multiple(values):
    for value in values:
        if value % 3 == 0:
            return
        yield value


def with_inner_for(values):
    for first in values:
        run = [first]
        for value in values:
            if value % 4 == 0:
                break
            run.append(value)
        yield run


def three_loops_deep(values):
    for first in values:
        for second in values:
            yield first, second, take(2, values)
            if second % 2:
                break


def with_yield_from(values):
    for first in values:
        yield -first
        yield from until_a_multiple(values)


SHARING = {
    "takewhile": lambda values: [[first, *takewhile(lambda value: value % 3, values)] for first in values],
    "dropwhile": lambda values: [(first, next(dropwhile(lambda value: value % 3, values), 0)) for first in values],
    "sum": lambda values: [first - sum(values) for first in values],
    "max": lambda values: [(first, max(values, default=None)) for first in values],
    "any": lambda values: [(first, any(value % 5 == 0 for value in values)) for first in values],
    "in": lambda values: [(first, 3 in values) for first in values],
    "islice": lambda values: [[first, *islice(values, 2)] for first in values],
    "zip": lambda values: list(zip(values, values, strict=False)),
    "zip in a loop": lambda values: [(first, next(zip(values, values, strict=False), None)) for first in values],
    "groupby": lambda values: [(first, [odd for odd, _ in take(2, groupby(values, bool))]) for first in values],
    "chain": lambda values: [take(3, itertools.chain([first], values)) for first in values],
    "helper": lambda values: [[first, *take(3, values)] for first in values],
    "generator": lambda values: [(first, sum(until_a_multiple(values))) for first in values],
    "comprehension": lambda values: [(first, value) for first in values for value in values],
    "for": lambda values: list(with_inner_for(values)),
    "three loops": lambda values: list(three_loops_deep(values)),
    "yield from": lambda values: list(with_yield_from(values)),
}


def sharing(values):
    return SHARING["takewhile"](values)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("read", SHARING.values(), ids=SHARING)
def test_a_loop_inside_a_loop_advances_the_same_iterator(read):
    def reduce(self, key, values, ctx):
        yield key, read(values)

    def single(self, key, values, ctx):
        yield key, next(values)

    expected = [(key, read(iter(values))) for key, values in WHOLE]
    groups = PAIRS.group_by_key()
    for dataset in (
        groups.map_values(read),
        groups.filter(lambda pair: read(pair[1]) is not None).map_values(read),
        groups.map_values(read).map_partitions(iter),
        PAIRS.map_reduce(job_of(reduce=reduce)),
        PAIRS.map(lambda pair: (pair, pair[1])).map_reduce(job_of(reduce=reduce, grouping_fields=1)),
        # One map task gets all pairs, so its combiner sees each group whole.
        mr.from_items([PAIRS.collect(INLINE)]).flat_map(list).map_reduce(job_of(combine=reduce, reduce=single)),
    ):
        assert dataset.collect(INLINE) == expected
    assert reduced(read, combine=mr.Sum()) == [(key, read(iter([sum(values)]))) for key, values in WHOLE]


@pytest.mark.parametrize("workers", [0, 2])
def test_a_shared_iterator_continues_across_blocks_and_spills(workers):
    def numbers(seed):
        return random.Random(seed).choices(range(1 << 60), k=60_000)

    def checksum(values):
        return hash(tuple(map(tuple, sharing(values))))

    pairs = mr.from_items(range(16)).flat_map(lambda seed: (("all", number) for number in numbers(seed)))
    executor = mr.Local(workers, memory="18MiB") if workers else mr.Inline(memory="9MiB")
    expected = checksum(itertools.chain.from_iterable(map(numbers, range(16))))
    assert pairs.group_by_key().map_values(checksum).collect(executor) == [("all", expected)]


def test_a_loop_inside_a_loop_gets_the_note_of_a_second_loop(capsys):
    def add(self, key, values, ctx):
        return [(key, first + sum(values)) for first in values]

    def total(self, key, values, ctx):
        yield key, sum(list(values))

    in_one_task = mr.from_items([PAIRS.collect(INLINE)]).flat_map(list)
    combined = in_one_task.map_reduce(job_of(combine=add, reduce=total))
    for dataset in (PAIRS.map_reduce(job_of(reduce=add)), combined, combined.verify()):
        assert dataset.collect(INLINE) == [(key, sum(values)) for key, values in WHOLE]
        assert capsys.readouterr().err.count("continues where the first one stopped: " + __file__) == 1
    reduced(lambda values: sharing(iter(values)))
    assert capsys.readouterr().err == ""


def test_a_loop_after_a_complete_loop_is_refused_and_both_remedies_work():
    def twice(values):
        return sum(values), len(list(values))

    with pytest.raises(mr.UserCodeError, match=r"read twice.*list\(values\).*values = iter\(values\)"):
        reduced(twice)
    assert reduced(lambda values: twice(list(values))) == [(key, twice(values)) for key, values in WHOLE]
    assert reduced(lambda values: twice(iter(values))) == [(key, (sum(values), 0)) for key, values in WHOLE]


def test_a_group_of_a_secondary_sort_is_refused_to_a_second_function():
    job = job_of(reduce=lambda self, key, values, ctx: [(key, values)], grouping_fields=1)
    groups = PAIRS.map(lambda pair: (pair, pair[1])).map_reduce(job)
    assert groups.map_values(list).collect(INLINE) == WHOLE
    with pytest.raises(mr.UserCodeError, match="read by two functions"):
        groups.filter(lambda pair: any(pair[1])).map_values(list).collect(INLINE)


def test_a_group_beyond_the_memory_is_whole_after_a_look_and_refused_after_a_pass():
    def pairs(number):
        return [("all", random.Random(number).randbytes(10_000))] * 15

    def count(values):
        return sum(1 for _ in values)

    groups = mr.from_items(range(100)).flat_map(pairs).group_by_key()
    looked = groups.filter(lambda pair: count(islice(pair[1], 100))).map_values(count)
    assert looked.collect(mr.Inline(memory="9MiB")) == [("all", 1500)]
    passed = groups.filter(lambda pair: count(pair[1])).map_values(count)
    with pytest.raises(mr.UserCodeError, match=r"read by two functions.*raise --memory"):
        passed.collect(mr.Inline(memory="9MiB"))
    assert passed.collect(mr.Inline(memory="64MiB")) == [("all", 1500)]
