"""How graphs are run: splits, partitions and workers from names and sizes, memory divided before the job starts."""

import json
import os

import pytest
from each import each
from native_verbs import counts, distinct, graph_for, index

import mrcore as mr
from mrcore import resources
from mrcore.base import config
from mrcore.base.config import GIB, KIB, MIB
from mrcore.engine.spec import KeyExtraction
from mrcore.errors import BudgetError, InputError, UsageError
from mrcore.plan.options import Options, TaskResources, check_options
from mrcore.plan.physical.describe import describe
from mrcore.plan.physical.estimate import show_sizing
from mrcore.plan.physical.input_splits import PYTHON_SPLIT_MAX, PYTHON_SPLIT_MIN, python_split
from mrcore.plan.physical.partitions import STREAM_RANGES
from mrcore.plan.physical.sizing import size_graph, size_reduce
from mrcore.stages.operators.plan import python_partitions

DEFAULT = Options()


def size(elements, options=DEFAULT, **how):
    return size_graph(graph_for(elements, **how), options)


@pytest.fixture
def source(tmp_path):
    (tmp_path / "in").mkdir()
    for number in range(5):
        (tmp_path / "in" / f"{number}.txt").write_bytes(b"word " * 1000)
    return str(tmp_path / "in")


@pytest.fixture
def large(tmp_path):
    with open(tmp_path / "large", "wb") as file:
        file.truncate(3 * GIB)
    return str(tmp_path / "large")


@pytest.fixture(autouse=True)
def four_cores_and_much_memory(monkeypatch):
    monkeypatch.setattr(resources, "cores", lambda: 4)
    monkeypatch.setattr(resources, "available_memory", lambda: 32 * GIB)


def of_lines(path):
    """A dataset with Python functions and one shuffle."""
    return mr.read_text(path).map(lambda line: (line, 1)).reduce_by_key(mr.Sum())


# ---- splits, partitions, workers --------------------------------------------------------------------


def test_sizing_follows_from_file_names_and_sizes(source):
    sizing = size(counts((source,)))
    splits = sizing.splits[0, 0]
    assert (len(sizing.inputs), len(splits.tasks), sizing.partitions, sizing.workers) == (5, 1, {0: 1}, 0)
    assert (sizing.input_bytes, splits.split_bytes) == (25_000, 25_000)


def test_large_input_gets_workers_and_small_native_jobs_none(large, source):
    sizing = size(counts((large,)))
    assert (sizing.workers, len(sizing.splits[0, 0].tasks), sizing.partitions) == (4, 12, {0: 16})
    assert size(counts(("/dev/null",))).workers == 0
    assert size(counts(("/dev/null", "/dev/zero"))).workers == 4
    assert size(counts((large,)), Options(workers=0), ordered=True).partitions == {0: 64}
    assert size(of_lines(source).plan).workers == 4


def test_a_stream_gets_workers_for_its_reduce_tasks_once_it_was_long():
    graph = graph_for(counts(("/dev/null",)), ordered=True)
    options = Options(memory=GIB)
    sizing = size_graph(graph, options)
    assert (sizing.workers, sizing.partitions, sizing.samples_splitters) == (0, {0: 16}, {0})
    assert size_reduce(graph, options, sizing, 0, 16, config.SMALL_INPUT) == sizing
    later = size_reduce(graph, options, sizing, 0, 16, config.SMALL_INPUT + 1)
    assert later == sizing._replace(workers=4, share=sizing.share // 4)
    assert size_reduce(graph, options, sizing, 0, 1, 2 * config.SMALL_INPUT).workers == 0
    assert size_reduce(graph, options._replace(workers=0), sizing, 0, 16, 2 * config.SMALL_INPUT) == sizing


@pytest.mark.parametrize(
    ("job", "ordered", "partitions", "by"),
    [
        (counts, True, 64, "range"),
        (counts, False, 16, "hash"),
        (index, True, 64, "range"),
        (distinct, False, 16, "hash"),
        (lambda paths: counts(paths, top=3), True, 16, "hash"),
    ],
)
def test_partitions_are_ranges_only_where_lines_come_out_in_order(large, job, ordered, partitions, by):
    graph = graph_for(job((large,)), ordered=ordered)
    assert (size_graph(graph, DEFAULT).partitions, graph.stages[0].exchange.by) == ({0: partitions}, by)


def test_an_index_numbers_each_file_once_in_path_order(source):
    names = [os.fsencode(f"{source}/{i}.txt") for i in range(5)]
    sizing = size(index((f"{source}/3.txt", source, f"{source}/0.txt")), Options(split=0), ordered=True)
    assert [entry.path for entry in sizing.inputs] == names
    found = [(span.path, span.document) for task in sizing.splits[0, 0].tasks for span in task]
    assert found == list(zip(names, range(5), strict=True))
    assert len(size(counts((source, source)), ordered=True).inputs) == 5


def test_ngrams_across_lines_do_not_cut_files(source):
    for cross_lines in (False, True):
        keys = KeyExtraction(n_max=2, cross_lines=cross_lines)
        sizing = size(counts((source,), keys), Options(split=1000), ordered=True)
        assert len(sizing.splits[0, 0].tasks) == (5 if cross_lines else 25)


@each(
    ("size", "split"),
    [
        (0, PYTHON_SPLIT_MIN),
        (1, PYTHON_SPLIT_MIN),
        (8 * MIB, MIB),
        (8 * MIB + 1, MIB + 1),
        (800 * MIB, 64 * MIB),
        (1 << 40, PYTHON_SPLIT_MAX),
    ],
)
def test_a_split_for_python_functions_is_an_eighth_of_the_input_within_its_bounds(size, split):
    assert python_split(size) == split


@each(
    ("how", "read", "known", "partitions"),
    [
        ({"parts": 7}, 0, True, 7),
        ({}, MIB, True, 1),
        ({}, GIB, True, 4),
        ({"ordered": True}, 1000 * MIB, True, 62),
        ({"ordered": True}, 5 * MIB, True, 4),
        ({"ordered": True}, 0, False, STREAM_RANGES),
        ({"ordered": True}, 1 << 50, True, 64),
        ({"ordered": True, "parts": 9}, 0, True, 1),
    ],
)
def test_a_python_stage_gets_the_expected_number_of_partitions(how, read, known, partitions):
    graph = graph_for(of_lines("in").plan, **how)
    assert python_partitions(graph, 0, read, known=known) == partitions


def test_the_requested_part_count_holds_after_a_native_stage(source):
    counted = mr.read_text(source).words().count().filter(len)
    assert size(counted.plan, parts=3).partitions == {0: 3}
    assert size(counted.map(lambda pair: pair).group_by_key().plan, parts=3).partitions == {0: 1}


def test_items_need_no_input():
    sizing = size(mr.from_items([(1, 2)]).plan, Options(0))
    assert (sizing.inputs, sizing.splits, sizing.workers, sizing.input_bytes) == ([], {}, 0, 0)


# ---- what is refused ----------------------------------------------------------------------------------


@each("make", [lambda keys: counts(("/x",), keys), lambda keys: distinct(("/x",), keys)])
@each(
    ("keys", "said"),
    [
        (
            KeyExtraction("french"),
            "unknown tokenizer: french: choose one of whitespace, ascii, unicode, or regex:PATTERN$",
        ),
        (KeyExtraction(""), "unknown tokenizer: : choose"),
        (KeyExtraction("regex"), "unknown tokenizer: regex"),
        (KeyExtraction("regex:("), r"not a regular expression: '\(': .*see Python's re module"),
        (KeyExtraction("regex:\udcff+"), r"not UTF-8: 'regex:\\udcff\+': write other bytes of a pattern as \\xff"),
        (KeyExtraction("\udcff"), "not UTF-8"),
        (KeyExtraction("regex:(?u)a"), "not a regular expression"),
        (KeyExtraction("regex:a{1,99999999999}"), "not a regular expression"),
        (KeyExtraction("regex:" + "(" * 5000), "not a regular expression"),
        (KeyExtraction(n_min=0, n_max=0), "n-grams out of range: 0 to 0: write 1 to 64"),
        (KeyExtraction(n_min=3, n_max=2), "3 to 2"),
        (KeyExtraction(n_max=65), "1 to 65"),
        (KeyExtraction(n_min=-1), "-1 to 1"),
        (KeyExtraction("lines", n_max=2), "n-grams need words"),
    ],
)
def test_invalid_key_extractions_are_refused(make, keys, said):
    with pytest.raises(UsageError, match=said):
        size(make(keys))


@each(
    ("job", "said"),
    [
        ({"least": 0}, "minimum count out of range: 0"),
        ({"least": 1 << 63}, "minimum count out of range"),
        ({"least": -5}, "minimum count out of range: -5"),
        ({"top": 0}, "top out of range: 0"),
        ({"top": 1 << 64}, "top out of range"),
        ({"top": -1}, "top out of range"),
    ],
)
def test_invalid_selections_are_refused(job, said):
    with pytest.raises(UsageError, match=said):
        size(counts(("/missing",), **job))


@each(
    ("options", "said"),
    [
        ({"workers": -1}, "workers out of range: -1: write 0 to 1024"),
        ({"workers": 1025}, "workers out of range"),
        ({"task": TaskResources(cpu=0)}, "CPUs out of range"),
        ({"task": TaskResources(0)}, "memory out of range"),
    ],
)
def test_invalid_options_are_refused(options, said):
    with pytest.raises(UsageError, match=said):
        check_options(Options(**options))
    with pytest.raises(UsageError, match=said):
        size(counts(("/missing",)), Options(**options))


@pytest.mark.parametrize("parts", [0, 65537, "2"])
def test_invalid_part_counts_are_refused(parts):
    with pytest.raises(UsageError, match="reducers"):
        size(counts(("/missing",)), parts=parts)


def test_splits_that_are_too_many_are_refused(large):
    for elements in (counts((large,)), of_lines(large).plan):
        with pytest.raises(UsageError, match=r"too many map tasks: .*write a larger --split"):
            size(elements, Options(split=1))


def test_missing_input_is_reported_before_memory_is_checked(tmp_path):
    with pytest.raises(InputError):
        size(counts((str(tmp_path / "x"),)), Options(memory=1), ordered=True)


def test_the_memory_of_a_function_can_only_be_limited_in_a_worker(source):
    with pytest.raises(UsageError, match="can be limited only in a worker"):
        size(of_lines(source).plan, Options(0, task=TaskResources(GIB)))


# ---- memory ---------------------------------------------------------------------------------------------


class TestMemory:
    def test_the_default_budget_is_half_of_the_available_memory(self, large):
        sizing = size(counts((large,)), ordered=True)
        assert sizing.memory == 16 * GIB
        assert sizing.share == (16 * GIB - 512) // 4

    @pytest.mark.parametrize("workers", [0, 1, 2, 7])
    def test_memory_is_shared_equally(self, large, workers):
        sizing = size(counts((large,)), Options(workers, memory=70 * MIB), ordered=True)
        assert sizing.share * max(1, workers) <= sizing.memory - 512 < (sizing.share + 1) * max(1, workers)

    @pytest.mark.parametrize(("memory", "workers"), [(GIB, 4), (13 * MIB, 3), (9 * MIB, 2), (5 * MIB, 1)])
    def test_workers_that_the_user_left_open_are_as_many_as_fit(self, large, memory, workers):
        assert size(counts((large,)), Options(memory=memory), ordered=True).workers == workers

    @pytest.mark.parametrize("available", [0, 1, 9 * MIB])
    def test_a_machine_without_memory_is_refused_too(self, large, monkeypatch, available):
        monkeypatch.setattr(resources, "available_memory", lambda: available)
        if available > 8 * MIB:
            assert size(counts((large,)), ordered=True).workers == 1
        else:
            with pytest.raises(BudgetError, match=r"not enough memory for this job: 0B: give it 4097KiB or more"):
                size(counts((large,)), ordered=True)

    @each("ordered", [False, True])
    @each("parts", [None, 1, 64, 300, 4096])
    @each("workers", [0, 1, 2])
    @each(
        "job",
        [
            counts,
            index,
            distinct,
            lambda paths: distinct(paths, approx=True),
            lambda paths: counts(paths, KeyExtraction("unicode")),
            lambda paths: counts(paths, KeyExtraction(n_max=3)),
            lambda paths: counts(paths, top=50_000),
            lambda paths: of_lines(paths[0]).plan,
        ],
    )
    def test_the_minimum_budget_is_exact(self, large, job, workers, parts, ordered):
        graph = graph_for(job((large,)), ordered=ordered, parts=parts)
        options = Options(workers, memory=40 * GIB)
        least = size_graph(graph, options).memory_least
        sizing = size_graph(graph, options._replace(memory=least))
        assert (sizing.memory, sizing.memory_least) == (least, least)
        assert sizing.share >= 4 * MIB
        with pytest.raises(BudgetError, match=f"give it {config.show_size(least)} or more"):
            size_graph(graph, options._replace(memory=least - 1))

    def test_the_minimum_budget_grows_with_what_must_be_held(self, source, large, tmp_path):
        def least(job, **how):
            return size(job, Options(0, memory=GIB), **how).memory_least

        assert least(counts((large,)), parts=4096) > least(counts((large,)), parts=1)
        assert least(counts((large,)), parts=4096, ordered=True) == least(counts((large,)), ordered=True)
        assert least(counts((large,), top=100_000)) > least(counts((large,), top=10))
        assert least(counts((large,), KeyExtraction("unicode"))) > least(counts((large,)))
        for number in range(1000):
            (tmp_path / str(number)).touch()
        assert least(counts((source, str(tmp_path)))) >= least(counts((source,))) + 1000 * 512


@each(
    ("size", "shown"),
    [
        (0, "0B"),
        (1, "1B"),
        (1023, "1023B"),
        (KIB, "1KiB"),
        (KIB + 1, "2KiB"),
        (4 * MIB, "4MiB"),
        (4 * MIB + 1, "4097KiB"),
        (10 * MIB + 1, "11MiB"),
        (GIB, "1GiB"),
        (GIB + 1, "1025MiB"),
        (10 * GIB + 1, "11GiB"),
    ],
)
def test_a_displayed_size_is_rounded_up(size, shown):
    assert config.show_size(size) == shown
    assert size <= config.parse_size(shown) <= max(size * 1.1 + KIB, size + KIB if size > KIB else size)


# ---- as text --------------------------------------------------------------------------------------------


def test_the_sizing_report_describes_each_phase(source):
    graph = graph_for(counts((source, "/dev/null"), KeyExtraction("ascii", True, 1, 3, True), 2), parts=5)
    lines = show_sizing(graph, size_graph(graph, Options(2, 0, memory=GIB))).splitlines()
    assert lines == [
        "input      5 files, 25,000 bytes, 1 stream",
        "map        6 tasks, one per file: 1-3-grams (ascii, lower), across lines, counted",
        "shuffle    5 partitions by key hash: sorted runs on disk",
        "reduce     5 tasks: merge, add, count >= 2",
        "workers    2",
        "threads    none: an option concerns tasks",
        *lines[6:],
    ]
    assert lines[6].startswith("memory     at most 1GiB, 512MiB per task; the minimum is ")
    assert lines[7].startswith("tmp        at most ")
    assert lines[7].endswith(" of intermediate files plus those for streams, no limit")


def test_the_sizing_report_names_cluster_workers(source):
    graph = graph_for(counts((source,)))
    lines = show_sizing(graph, size_graph(graph, Options(1)), is_elsewhere=True).splitlines()
    assert "workers    those of the cluster; the tasks above assume 1" in lines


@pytest.mark.parametrize(
    ("job", "said"),
    [
        (index, ("with the files they are in", "merge, join lists of files", "by key range")),
        (distinct, ("sort, count keys", "by key hash")),
        (lambda p: distinct(p, KeyExtraction("lines", True)), ("lines (lower)",)),
        (lambda p: distinct(p, approx=True), ("sketched (HyperLogLog)",)),
        (lambda p: counts(p, top=7), ("buckets on disk", "sort, add, top 7")),
        (lambda p: counts(p, KeyExtraction(n_min=2, n_max=2)), ("2-grams (whitespace)",)),
    ],
)
def test_the_sizing_report_describes_every_native_verb(source, job, said):
    graph = graph_for(job((source,)), ordered=True)
    text = show_sizing(graph, size_graph(graph, Options(tmp_limit=7 * MIB)))
    for words in (*said, "limit 7MiB", "none: in this process"):
        assert words in text


def test_the_manifest_names_what_decides_the_answer_and_nothing_else():
    def of(elements):
        found = describe(graph_for(elements))
        assert json.loads(json.dumps(found)) == found
        return found

    pairs = KeyExtraction("ascii", True, 2, 3, True)
    about = {"tokenizer": "ascii", "lower": True, "n": [2, 3], "cross_lines": True}
    assert of(counts(("x",), pairs, 2, 9)) == {"verb": "ngrams", **about, "min_count": 2, "top": 9}
    plain = {"tokenizer": "whitespace", "lower": False}
    assert of(counts(("x",))) == {"verb": "wordcount", **plain, "min_count": 1, "top": None}
    assert of(index(("x",), counts=True)) == {"verb": "index", **plain, "counts": True}
    assert of(distinct(("x",))) == {"verb": "distinct", **plain, "approx": False}
    assert of(of_lines("x").plan) == {"verb": "run", "name": "read_text.map.reduce_by_key", "stages": 1}
