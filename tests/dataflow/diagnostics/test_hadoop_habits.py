"""Jobs that are written as in Hadoop, mrjob or Spark get the right answer, or are told what to change."""

import io
import warnings

import pytest

import mrcore as mr


class Words(mr.MapReduce):
    encoding = "utf-8"

    def map(self, record, ctx):
        for word in record.split():
            yield word, 1


@pytest.fixture
def run(tmp_path):
    (tmp_path / "in.txt").write_text("a b a\n")
    return lambda job, **how: list(mr.run(job, tmp_path / "in.txt", executor=mr.Inline(), **how).read())


@pytest.mark.parametrize(
    ("name", "ours"),
    [
        ("reducer", "reduce"),
        ("combiner", "combine"),
        ("cleanup", "teardown"),
        ("mapper", "map"),
        ("mapper_init", "setup"),
        ("reducer_final", "teardown"),
        ("getPartition", "partition"),
    ],
)
def test_a_method_that_nothing_calls_gets_a_warning_with_our_name(run, name, ours):
    job = type("Job", (Words,), {name: lambda self, *arguments: ()})
    with pytest.warns(UserWarning, match=rf"Job\.{name} is never called: rename it to {ours}\b") as caught:
        run(job)
    assert [warning.filename for warning in caught] == [__file__]


def test_an_aggregate_named_combiner_gets_the_warning_and_a_mapper_alone_an_error(run):
    with pytest.warns(UserWarning, match="combiner is never called"):
        run(type("Job", (Words,), {"combiner": mr.Sum()}))
    with pytest.raises(mr.UsageError, match=r"rename mapper\(\) to map"):
        run(type("Job", (mr.MapReduce,), {"mapper": lambda self, _, line: ()}))


def test_a_method_that_is_called_or_has_our_name_too_gets_no_warning(run):
    class Job(Words):
        def reducer(self, key, values, ctx):
            yield key, sum(values)

        reduce = reducer

        def cleanup(self):
            return [("z", 0)]

        def teardown(self, ctx):
            return self.cleanup() if ctx.phase == "reduce" else None

    with warnings.catch_warnings(action="error"):
        assert run(Job) == [("a", 2), ("b", 1), ("z", 0)]


@pytest.mark.parametrize(
    ("returned", "expected"),
    [
        (lambda key, total: (key, total), [("a", 2), ("b", 1)]),
        (lambda key, total: (key, str(total)), [("a", "2"), ("b", "1")]),
        (lambda key, total: (total, key), [(2, "a"), (1, "b")]),
        (lambda key, total: ((key, total), (key, 0)), [("a", 2), ("a", 0), ("b", 1), ("b", 0)]),
        (lambda key, total: ((key, total),), [("a", 2), ("b", 1)]),
    ],
)
def test_a_pair_that_reduce_returns_is_one_element(run, capsys, returned, expected):
    class Job(Words):
        def reduce(self, key, values, ctx):
            return returned(key, sum(values))

    assert run(Job) == expected
    assert capsys.readouterr().err == ""


def test_map_combine_and_teardown_may_return_a_pair_and_its_key_may_be_a_tuple(run):
    class Job(mr.MapReduce):
        def map(self, record, ctx):
            return ("lines", 0), 1

        def combine(self, key, values, ctx):
            return key, sum(values)

        def reduce(self, key, values, ctx):
            return key, (sum(values), 0)

        def teardown(self, ctx):
            return (("lines", 0), 10) if ctx.phase == "map" else None

    assert run(Job, verify=True) == [(("lines", 0), (11, 0))]


@pytest.mark.parametrize(
    ("returned", "note"),
    [(lambda key: (key.upper(), key), "returned a tuple"), (lambda key: {key: 1}, "returned a dict")],
)
def test_an_ambiguous_reduce_result_is_flattened_with_a_note(run, capsys, returned, note):
    class Job(Words):
        def reduce(self, key, values, ctx):
            return returned(key)

    assert "a" in run(Job)
    assert f"mrcore: note: reduce() {note}" in capsys.readouterr().err


def test_flat_map_notes_a_key_with_its_value_but_not_two_values_of_a_kind(capsys):
    edges = mr.from_items([(1, 2), (1, 3)])
    assert edges.flat_map(lambda edge: edge).collect(mr.Inline()) == [1, 2, 1, 3]
    assert capsys.readouterr().err == ""
    assert edges.group_by_key().flat_map(lambda group: (group[0], sum(group[1]))).collect(mr.Inline()) == [1, 5]
    assert "flat_map() returned a pair" in capsys.readouterr().err


def test_a_tuple_without_the_key_has_one_meaning_whatever_its_values(run, capsys):
    class Job(mr.MapReduce):
        def map(self, record, ctx):
            return [(1, 1), (1, 5), (2, 7), (2, 8)]

        def reduce(self, key, values, ctx):
            numbers = list(values)
            return min(numbers), max(numbers)

    assert run(Job) == [1, 5, 7, 8]
    assert "reduce() returned a tuple" in capsys.readouterr().err


def test_closing_a_file_is_no_call_of_the_jobs_close(run):
    class Job(mr.MapReduce):
        def map(self, record, ctx):
            io.StringIO().close()
            return ()

        def close(self):
            yield "lines", 1

    with pytest.warns(UserWarning, match="close is never called"):
        run(Job)
