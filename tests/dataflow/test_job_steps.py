"""Classes beyond one plain job: secondary sort, map-only jobs, and chains. Sorted lists are the reference."""

import collections
import itertools
import operator
import random

import pytest
from each import each

import mrcore as mr

INLINE = mr.Inline()
ONCE = mr.Local(workers=0, max_attempts=1)


def job_of(**members):
    """Returns a class whose ``map`` passes pairs on."""
    return type("Job", (mr.MapReduce,), {"map": lambda self, pair, ctx: [pair], **members})


def random_pairs(seed, count=300):
    rng = random.Random(seed)
    fields = (["", "a", "a\0", "ab", "é"], [-(2**63), -1, 0, 2**63 - 1], [-1.5, 0.0, 2.25])
    return [(tuple(map(rng.choice, fields)), number) for number in range(count)]


def groups_of(pairs, fields, descending):
    for field in (2, 1, 0):
        pairs = sorted(pairs, key=lambda pair: pair[0][field], reverse=field in descending)
    group_of = operator.itemgetter(*range(fields))
    return [(group, list(items)) for group, items in itertools.groupby(pairs, lambda pair: group_of(pair[0]))]


# ---- secondary sort


@each("order", [(1, ()), (1, (1,)), (2, (2,)), (2, (0, 1)), (3, (0, 2))])
def test_reduce_gets_each_group_in_the_order_of_its_keys(order):
    fields, descending = order
    job = job_of(
        grouping_fields=fields,
        descending_fields=descending,
        reduce=lambda self, group, values, ctx: [(group, list(values.items()))],
    )
    pairs = random_pairs(fields)
    assert mr.from_items(pairs).map_reduce(job, reducers=3).collect(INLINE) == groups_of(pairs, fields, descending)


def test_without_reduce_the_pairs_are_sorted_and_without_groups_each_key_is_reduced():
    pairs = random_pairs(1)
    groups = groups_of(pairs, 3, [1])
    in_order = mr.from_items(pairs).map_reduce(job_of(grouping_fields=1, descending_fields=[1]), reducers=2)
    assert in_order.collect(INLINE) == [pair for _, items in groups for pair in items]
    counts = mr.from_items(pairs).map_reduce(job_of(descending_fields=[1], combine=mr.Count()), reducers=2)
    assert counts.collect(INLINE) == [(key, len(items)) for key, items in groups]


def test_reduce_may_leave_values_unread_but_not_read_them_twice_or_later():
    pairs = random_pairs(2)
    items = mr.from_items(pairs)
    first = job_of(grouping_fields=1, reduce=lambda self, group, values, ctx: [(group, next(values))])
    assert items.map_reduce(first).collect(INLINE) == [(group, of[0][1]) for group, of in groups_of(pairs, 1, ())]

    def later(self, group, values, ctx):
        yield group, list(getattr(self, "kept", ()))
        self.kept = values

    twice = job_of(grouping_fields=1, reduce=lambda self, group, values, ctx: [(max(values), min(values))])
    with pytest.raises(mr.UserCodeError, match="read twice"):
        items.map_reduce(twice).collect(ONCE)
    with pytest.raises(mr.UserCodeError, match="after it had ended"):
        items.map_reduce(job_of(grouping_fields=1, reduce=later)).collect(ONCE)


@each("combine", [mr.Sum(), lambda self, key, values, ctx: [(key, sum(values))]])
def test_a_combiner_applies_to_each_whole_key(combine):
    def reduce(self, group, values, ctx):
        totals = collections.Counter()
        for key, value in values.items():
            totals[key] += value
        yield group, list(totals.items())

    pairs = random_pairs(3)
    totals = [(key, sum(value for _, value in items)) for key, items in groups_of(pairs, 3, ())]
    job = job_of(grouping_fields=1, descending_fields=[2], combine=combine, reduce=reduce)
    assert mr.from_items(pairs).map_reduce(job).verify().collect(INLINE) == groups_of(totals, 1, [2])


def test_a_group_is_in_the_part_of_an_equal_key_or_in_the_one_that_partition_chooses(tmp_path):
    def parts(name, job, pairs):
        result = mr.from_items(pairs).map_reduce(job).write_tsv(tmp_path / name, reducers=3, executor=INLINE)
        return [[key for key, _ in read(path)] for path, read in zip(result.outputs, result.readers, strict=True)]

    grouped = job_of(grouping_fields=1, reduce=lambda self, group, values, ctx: [(group, 0)])
    pairs = [((number % 20, number), 0) for number in range(60)]
    assert parts("groups", grouped, pairs) == parts("keys", job_of(combine=mr.Sum()), [(n, 0) for n in range(20)])
    chosen = type("Chosen", (grouped,), {"partition": lambda self, group, reducers: group})
    assert parts("chosen", chosen, pairs) == [list(range(part, 20, 3)) for part in range(3)]


@pytest.mark.usefixtures("tried_again_at_once")
def test_a_group_on_which_reduce_fails_is_skipped_whole():
    job = job_of(grouping_fields=1, reduce=lambda self, group, values, ctx: [(group, sum(1 // n for n in values))])
    pairs = [((1, 1), 1), ((2, 1), 1), ((2, 2), 0), ((2, 3), 1), ((3, 1), 1)]
    assert mr.from_items(pairs).map_reduce(job).collect(mr.Local(workers=0, skip_bad=1)) == [(1, 1), (3, 1)]


@each("descending", [(), (True,), (False, False, True)])
def test_no_splitter_cuts_a_group(descending):
    from mrcore.engine.operators.pairs import KeyOrder
    from mrcore.engine.python.secondary_sort import group_samples
    from mrcore.kernels.python.codec import KeyCodec

    codec = KeyCodec("", descending)
    values = (["", "a", "a\0", None], [0, 2**63 - 1, None], [0, 2**63 - 1, None])
    keys = {key: b"\0\1" + codec.bytes_of(key) for key in itertools.product(*values)}
    samples = [(1, data, 1) for data in keys.values()]
    for fields in (1, 2):
        splitters = group_samples([*samples, (1, samples[0][1][:-3], 1)], KeyOrder(fields, descending), codec.type)
        groups = {key[:fields] for key in keys}
        assert len({splitter for _, splitter, _ in splitters}) == len(groups)
        for _, splitter, _ in splitters:
            assert len({(key[:fields], data < splitter) for key, data in keys.items()}) == len(groups)


@pytest.mark.slow
def test_key_ranges_divide_a_partition_between_groups(tmp_path):
    rng = random.Random(4)
    pairs = [((f"user{rng.randrange(50)}", rng.randrange(10**9)), 1) for _ in range(600_000)]
    (tmp_path / "in.txt").write_text("".join(f"{user} {time}\n" for (user, time), _ in pairs))

    class Latest(mr.MapReduce):
        encoding = "utf-8"
        grouping_fields = 1
        descending_fields = (1,)

        def map(self, record, ctx):
            user, time = record.split()
            yield (user, int(time)), int(time)

        def reduce(self, user, times, ctx):
            yield user, (next(times), 1 + sum(1 for _ in times))

    times = collections.defaultdict(list)
    for (user, time), _ in pairs:
        times[user].append(time)
    result = mr.run(Latest, tmp_path / "in.txt", tmp_path / "out", executor=mr.Local(workers=3))
    assert result.counters["reduce_tasks"] > len(result.outputs) == 1
    assert list(result.read()) == [(user, (max(of), len(of))) for user, of in sorted(times.items())]


@each(
    "case",
    [
        ({"grouping_fields": [0]}, "write 1 to group"),
        ({"grouping_fields": True}, "not a count"),
        ({"descending_fields": 1}, r"write \[1\]"),
        ({"descending_fields": (False, True)}, "not a list of indexes"),
        ({"map_only": True, "combine": mr.Sum()}, "combine needs a shuffle"),
        ({"map_batches": lambda self, data, offsets: ()}, r"directly after read_text\(\)"),
    ],
)
def test_invalid_job_attributes_are_refused(case):
    with pytest.raises(mr.UsageError, match=case[1]):
        mr.from_items([]).map_reduce(job_of(**case[0]))


def test_a_key_without_the_fields_names_its_record():
    with pytest.raises(mr.UserCodeError, match=r"grouping_fields = 1 needs tuples .* got str: .*item 1 of"):
        mr.from_items([(("a", 1), 1), ("b", 1)]).map_reduce(job_of(grouping_fields=1)).collect(ONCE)


# ---- map-only jobs


def test_a_class_without_reduce_sorts_unless_it_is_asked_not_to(tmp_path, shell):
    (tmp_path / "in.txt").write_text("b\nc\na\n")
    sizes = job_of(map=lambda self, line, ctx: [(line, len(line))])
    unsorted = [(b"b", 1), (b"c", 1), (b"a", 1)]
    assert mr.run(sizes, tmp_path / "in.txt", executor=INLINE).elements == sorted(unsorted)
    assert mr.run(type("Only", (sizes,), {"map_only": True}), tmp_path / "in.txt", executor=INLINE).elements == unsorted
    summed = type("Summed", (sizes,), {"combine": mr.Sum()})
    assert list(mr.run(summed, tmp_path / "in.txt", tmp_path / "out", reducers=0, executor=INLINE).read()) == unsorted
    (tmp_path / "job.py").write_text("import mrcore as mr\nclass J(mr.MapReduce):\n def map(s, r, c): yield r, 1\n")
    assert shell.run("run", tmp_path / "job.py", tmp_path / "in.txt", "-R", "0", "-j", "0").out == b"b\t1\nc\t1\na\t1\n"


# ---- chains


def test_a_class_gets_the_pairs_of_the_one_before_it_with_their_types(tmp_path):
    (tmp_path / "in.txt").write_text("é b é\nc b\n")
    count = job_of(encoding="utf-8", combine=mr.Sum(), map=lambda self, line, ctx: ((w, 1) for w in line.split()))
    invert = job_of(
        encoding="utf-8",
        map=lambda self, pair, ctx: [pair[::-1]],
        reduce=lambda self, number, words, ctx: [(number, sorted(words))],
    )
    lines = mr.read_text(tmp_path / "in.txt")
    for given in (lines, lines.filter(bool)):
        assert given.map_reduce(count).map_reduce(invert).collect(INLINE) == [(1, ["c"]), (2, ["b", "é"])]
    with pytest.raises(mr.UsageError, match="a stream is unbounded"):
        mr.read_text(tmp_path / "in.txt", follow=True).map_reduce(count)


@each("reducers", [0, 1])
def test_each_step_has_its_own_object_hooks_and_phase(reducers):
    class Tracing(mr.MapReduce):
        def setup(self, ctx):
            assert not hasattr(self, "seen")
            self.seen = []

        def map(self, pair, ctx):
            self.seen.append(pair[1])
            return ()

        def reduce(self, key, values, ctx):
            self.seen += values
            return ()

        def teardown(self, ctx):
            yield 0, f"{ctx.phase}({', '.join(self.seen)})"

    job = Tracing()
    expected = "reduce(map(reduce(map(x))))" if reducers else "map(map(x))"
    twice = mr.from_items([(0, "x")]).map_reduce(job, reducers=reducers).map_reduce(job, reducers=reducers)
    assert twice.map(operator.itemgetter(1)).collect(INLINE) == [expected]
    assert twice.map_partitions(lambda pairs: [list(pairs)]).collect(INLINE) == [[(0, expected)]]
    assert twice.reduce_by_key(mr.Collect()).collect(INLINE) == [(0, [expected])]
    behind = mr.from_items([(0, "x")]).map_partitions(list).map_reduce(job, reducers=0)
    assert behind.collect(INLINE) == [(0, "map(x)")]
