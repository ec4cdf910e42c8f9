"""The end of a job: parts of text for a sink, one whole in order with one type a column, or elements for the caller."""

import os
from pathlib import Path

import pytest
from each import each
from native_verbs import MemorySink

import mrcore as mr
from mrcore.engine.python.column_types import merged_types
from mrcore.plan.nodes import Size, Write
from mrcore.plan.options import Options
from mrcore.plan.physical.lower import graph_of
from mrcore.runtime.driver import run_graph

HERE = mr.Inline()


@each(
    ("found", "agreed"),
    [
        ([], ()),
        ([(None, None)], (None, None)),
        ([(None, None), ("int", None), ("str", "float")], ("int", "float")),
        ([("int", "int"), ("float", "str")], ("number", "int")),
        ([("literal",), ("int",)], ("literal",)),
        ([("str line",), (None,), ("str line",)], ("str line",)),
    ],
)
def test_columns_have_the_types_of_the_first_part_that_has_any(found, agreed):
    assert merged_types(found) == agreed


def test_text_of_two_types_is_refused():
    with pytest.raises(mr.UserCodeError, match="mixed str and bytes elements"):
        merged_types([("str line",), ("bytes line",)])


MIXED = [(0, 1), (1, "x"), (2, 2.5), (3, b"y\t"), (4, None), (5, "z"), (6, {7}), (7, 1.0)]


def turn(pair):
    return pair


@pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "workers"])
@pytest.mark.parametrize("partitions", [None, 1, 5])
def test_a_part_of_other_types_is_written_anew_and_no_function_runs_again(tmp_path, executor, partitions):
    """One item a task, so each part has a type of its own; one file has those of the first."""
    runs = tmp_path / "runs"

    def noted(pair):
        with open(runs, "a") as file:
            file.write("x")
        return pair

    pairs = mr.from_items(MIXED).map(noted)
    if partitions is not None:
        pairs = pairs.partition_by(partitions)
    result = pairs.write_tsv(tmp_path / "one", single=True, executor=executor)
    lines = (tmp_path / "one").read_bytes().split(b"\n")
    assert lines[:6] == [b"0\t1", b"1\t\\:'x'", b"2\t2.5", b"3\t\\:b'y\\\\t'", b"4\t\\:None", b"5\t\\:'z'"]
    assert list(result.read()) == MIXED
    assert [type(value) for _, value in result.read()] == [type(value) for _, value in MIXED]
    assert runs.read_text() == "x" * len(MIXED)


def test_parts_of_a_directory_have_types_of_their_own(tmp_path):
    result = mr.from_items(MIXED).map(turn).write_tsv(tmp_path / "out", executor=HERE)
    assert [Path(path).read_bytes() for path in result.outputs[:2]] == [b"0\t1\n", b"1\tx\n"]
    assert list(result.read()) == MIXED


def test_merged_output_reaches_the_sink_in_several_blocks():
    taken = []

    class Counting(MemorySink):
        def write(self, blocks, records):
            sizes = [len(block) for block in blocks]
            taken.append((len(sizes), records))
            return sum(sizes)

    pairs = mr.from_items(range(100_000)).map(lambda number: (number, "x" * 100)).partition_by(4)
    result = run_graph(graph_of(Write(pairs.plan, single=True)), Options(0), Counting())
    assert taken[0][0] > 3 and taken[0][1] == result.counters["records_out"] == 100_000


@pytest.mark.parametrize("limit", [0, 1, 4, 100])
def test_the_first_elements_are_those_of_the_first_parts(limit):
    pairs = mr.from_items([3, 1, 2] * 3).map(lambda number: (number, number))
    assert pairs.take(limit, HERE) == pairs.collect(HERE)[:limit]
    assert pairs.group_by_key().take(limit, HERE) == [(1, [1] * 3), (2, [2] * 3), (3, [3] * 3)][:limit]


def test_a_number_goes_to_a_sink_as_a_line(tmp_path):
    (tmp_path / "in").write_bytes(b"a b a")
    words = mr.read_text(tmp_path / "in").words()
    for elements, number in ((words, b"3\n"), (words.distinct(), b"2\n"), (words.map(len), b"3\n")):
        sink = MemorySink()
        result = run_graph(graph_of(Size(elements.plan)), Options(0), sink)
        assert (sink.parts, result.number) == ([number], int(number))
        assert os.listdir(tmp_path) == ["in"]
