"""What functions may return or yield besides tuples: None beside a teardown, and lists of two items."""

import collections
import sys

import cloudpickle
import pytest

import mrcore as mr

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
INLINE = mr.Inline()
BOTH = pytest.mark.parametrize("executor", [INLINE, mr.Local(2)], ids=["inline", "workers"])
WORDS = [f"w{number * number % 7}" for number in range(60)]
COUNTS = sorted(collections.Counter(WORDS).items())


@pytest.fixture
def path(tmp_path):
    (tmp_path / "in.txt").write_text("".join(f"{word} {number}\n" for number, word in enumerate(WORDS)))
    return tmp_path / "in.txt"


@pytest.fixture
def lines(path):
    return mr.read_text(path, encoding="utf-8")


# ---- None


class CountsInMap(mr.MapReduce):
    combine = mr.Sum()

    def setup(self, ctx):
        self.counts = collections.Counter()

    def map(self, line, ctx):
        self.counts[line.split()[0]] += 1

    def teardown(self, ctx):
        return self.counts.items()


class CountsInReduce(CountsInMap):
    combine = None

    def map(self, line, ctx):
        yield line.split()[0], 1

    def reduce(self, word, counts, ctx):
        self.counts[word] += sum(counts)


class CombinesAndCountsInReduce(CountsInReduce):
    def combine(self, word, counts, ctx):
        yield word, sum(counts)


class Passes(mr.MapReduce):
    map_only = True

    def map(self, line, ctx):
        return [line]


@pytest.mark.sampled(2)
@BOTH
@pytest.mark.parametrize("job", [CountsInMap, CountsInReduce, CombinesAndCountsInReduce])
def test_none_gives_nothing_in_a_class_with_a_teardown(lines, job, executor):
    for dataset in (
        lines.map_reduce(job),
        lines.map_partitions(iter).map_reduce(job).map_partitions(iter),
        lines.map_reduce(Passes).map_reduce(job),
        lines.key_by(len).group_by_key().flat_map(lambda pair: pair[1]).map_reduce(job),
        lines.map_reduce(job).verify(),
    ):
        assert sorted(dataset.collect(executor)) == COUNTS


def test_none_gives_nothing_before_a_function_of_a_partition(lines):
    counts = lines.map_reduce(CountsInMap, reducers=0).map_partitions(iter)
    assert sorted(counts.collect(INLINE)) == COUNTS


def test_none_from_map_batches_gives_nothing_in_a_class_with_a_teardown(path):
    pytest.importorskip("numpy")

    class Lines(mr.MapReduce):
        combine = mr.Sum()
        lines = 0

        def map_batches(self, data, offsets):
            self.lines += len(offsets)

        def teardown(self, ctx):
            if ctx.phase == "map":
                yield "lines", self.lines

    assert list(mr.run(Lines, path, executor=INLINE).read()) == [("lines", 60)]


@pytest.mark.parametrize("translate", ["0", "1"])
def test_a_map_may_return_pairs_for_some_records_and_none_for_others(lines, monkeypatch, translate):
    class Some(mr.MapReduce):
        combine = mr.Sum()

        def map(self, line, ctx):
            word, _ = line.split()
            if word == "w2":
                return [(word, 1)]
            return None

        def teardown(self, ctx):
            pass

    monkeypatch.setenv("MRCORE_TRANSLATE", translate)
    assert ("[translated]" in lines.map_reduce(Some).explain()) == (translate == "1")
    assert lines.map_reduce(Some).collect(INLINE) == [("w2", WORDS.count("w2"))]


@pytest.mark.parametrize(("job", "method"), [(CountsInMap, "map"), (CountsInReduce, "reduce")])
def test_none_is_refused_in_a_class_without_a_teardown(lines, job, method):
    without = type("Without", (job,), {"teardown": mr.MapReduce.teardown})
    with pytest.raises(mr.UserCodeError, match=rf"{method}\(\) returned None"):
        lines.map_reduce(without).collect(INLINE)


def test_a_teardown_does_not_excuse_the_none_of_another_step(lines):
    forgets = type("Forgets", (Passes,), {"map": lambda self, line, ctx: None})
    for dataset in (
        lines.map_reduce(forgets).map_reduce(CountsInMap),
        lines.map_reduce(CountsInMap, reducers=0).map_reduce(forgets),
        lines.flat_map(lambda line: None).map_reduce(CountsInMap),
    ):
        with pytest.raises(mr.UserCodeError, match=r"map\(\) returned None"):
            dataset.collect(INLINE)


def test_verify_refuses_to_count_a_trial_call_of_a_reduce_that_returns_none(lines):
    class Uneven(CountsInReduce):
        def combine(self, word, counts, ctx):
            yield word, sum(counts)
            yield word, 0

        def reduce(self, word, counts, ctx):
            self.counts[word] += sum(counts)

    class Unordered(Uneven):
        def combine(self, word, counts, ctx):
            return [(word, count) for count in [*counts, 0]]

    assert lines.map_reduce(Uneven).verify().collect(INLINE) == COUNTS
    with pytest.raises(mr.UserCodeError, match=r"reduce\(\) returned None.*without verify"):
        lines.map_reduce(Unordered).verify().collect(INLINE)
    assert lines.map_reduce(Unordered).collect(INLINE) == COUNTS


# ---- lists


class YieldsLists(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line, ctx):
        yield [line.split()[0], 1]

    def combine(self, word, counts, ctx):
        yield [word, sum(counts)]

    def reduce(self, word, counts, ctx):
        yield [word, sum(counts)]


@BOTH
def test_every_method_of_a_class_may_yield_lists_of_two_items(path, executor):
    assert list(mr.run(YieldsLists, path, path.with_name("out.tsv"), executor=executor).read()) == COUNTS


SHUFFLES = {
    "sum": lambda pairs: pairs.reduce_by_key(mr.Sum()),
    "count": lambda pairs: pairs.reduce_by_key(mr.Count()),
    "mean": lambda pairs: pairs.reduce_by_key(mr.Mean()),
    "function": lambda pairs: pairs.reduce_by_key(max).verify(),
    "groups": lambda pairs: pairs.group_by_key(),
    "join": lambda pairs: pairs.join(pairs.reduce_by_key(mr.Min())),
    "class": lambda pairs: pairs.map_reduce(type("Job", (mr.MapReduce,), {"map": lambda self, pair, ctx: [pair]})),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("value", [1, 0.1])
@pytest.mark.parametrize("shuffle", SHUFFLES.values(), ids=SHUFFLES)
def test_a_shuffle_takes_a_list_of_two_items_as_a_pair(shuffle, value):
    pairs = mr.from_items([(word, number * value) for number, word in enumerate(WORDS)])
    assert shuffle(pairs.map(list)).collect(INLINE) == shuffle(pairs).collect(INLINE)


def test_a_list_of_two_items_is_written_as_a_pair(tmp_path):
    mr.from_items([["a", 1], ("b", 2)]).write_tsv(tmp_path / "pairs.tsv", executor=INLINE)
    assert (tmp_path / "pairs.tsv").read_text() == "a\t1\nb\t2\n"
    groups = mr.from_items([("a", 1), ("a", 2)]).group_by_key()
    groups.map(lambda pair: [any(pair[1]), pair[1]]).write_tsv(tmp_path / "groups.tsv", executor=INLINE)
    assert (tmp_path / "groups.tsv").read_text() == "True\t[1, 2]\n"


def test_a_list_stays_a_list_where_no_pair_is_needed(lines):
    class ReturnsList(YieldsLists):
        def reduce(self, word, counts, ctx):
            return [word, sum(counts)]

    assert lines.map_reduce(YieldsLists).collect(INLINE) == [list(pair) for pair in COUNTS]
    assert lines.map_reduce(ReturnsList).collect(INLINE) == [item for pair in COUNTS for item in pair]


@pytest.mark.parametrize(
    ("element", "message"),
    [([["a"], 1], "a key of type list"), (["a"], r"a list of 1: \['a'\]"), (["a", 1, 2], "a list of 3")],
)
def test_a_list_is_refused_as_a_key_and_with_another_length(element, message):
    with pytest.raises(mr.UserCodeError, match=message):
        mr.from_items([element]).group_by_key().collect(INLINE)


@pytest.mark.parametrize("translate", ["0", "1"])
def test_the_two_fields_of_a_line_are_a_pair_with_and_without_translation(lines, path, monkeypatch, translate):
    monkeypatch.setenv("MRCORE_TRANSLATE", translate)
    firsts = lines.map(str.split).reduce_by_key(mr.First())
    assert ("[translated]" in firsts.explain()) == (translate == "1")
    assert firsts.collect(INLINE) == [(word, str(WORDS.index(word))) for word, _ in COUNTS]
    path.write_text("a 1\nb 2 3\n")
    with pytest.raises(mr.UserCodeError, match=r"a list of 3: \['b', '2', '3'\].*byte 4"):
        firsts.collect(INLINE)
