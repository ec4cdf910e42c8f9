"""``mr.context()`` in the functions of datasets: counters, and the place of a record."""

import operator

import pytest
from each import each

import mrcore as mr

INLINE = mr.Inline()


@pytest.fixture
def lines(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.txt").write_text("x y\nx\n")
    (tmp_path / "b.txt").write_text("z\n")
    return mr.read_text(["a.txt", "b.txt"])


@pytest.fixture
def counted():
    def counted(element):
        mr.context().counter("calls").add()
        return element

    return counted


def test_each_kind_of_function_counts(lines):
    def counting(name, function):
        return lambda *arguments: mr.context().counter(name).add() or function(*arguments)

    chain = (
        lines.filter(counting("filter", bool))
        .flat_map(counting("flat_map", bytes.split))
        .map_partitions(counting("map_partitions", iter))
        .map(counting("map", lambda word: (word, 1)))
        .reduce_by_key(counting("reduce", operator.add))
        .map(counting("behind", tuple))
    )
    expected = {"filter": 3, "flat_map": 3, "map_partitions": 1, "map": 4, "reduce": 1, "behind": 3}
    for verified in (chain, chain.verify()):
        with mr.capture_counters() as counters:
            assert verified.collect(INLINE) == [(b"x", 2), (b"y", 1), (b"z", 1)]
        assert {name: counters[name] for name in expected} == expected


def test_captures_add_up_their_jobs_and_nest(lines, counted):
    with mr.capture_counters() as outer:
        lines.map(counted).size(INLINE)
        with mr.capture_counters() as inner:
            handle = lines.map(counted).submit(executor=INLINE)
        assert handle.wait().counters["calls"] == 3
    lines.map(counted).size(INLINE)
    assert (outer["calls"], inner["calls"], inner["records_in"], inner["never"]) == (6, 3, 3, 0)


@pytest.mark.usefixtures("tried_again_at_once")
def test_a_failed_attempt_counts_nothing(lines, counted, tmp_path):
    def fails_once(line):
        if line == b"z" and not (tmp_path / "failed").exists():
            (tmp_path / "failed").touch()
            raise ConnectionError

    result = lines.map(counted).map(fails_once).run(executor=mr.Local(workers=1))
    assert result.counters["calls"] == 3
    assert (tmp_path / "failed").exists()


def test_a_counter_is_apart_from_those_of_native_stages_and_outlasts_corpus_steps(lines, counted):
    tokens = lines.words().count().map(lambda pair: mr.context().counter("tokens").add(100))
    assert tokens.run(executor=INLINE).counters["tokens"] == 300
    assert lines.map(counted).map(lambda line: {"text": line.decode()}).dedup().run().counters["calls"] == 3


@each("is_pulled", [False, True])
def test_the_context_gives_the_input_position_of_lines_rows_and_items(lines, tmp_path, is_pulled):
    def place(element):
        return mr.context().input.file, mr.context().input.offset

    def places(given):
        placed = given.map_partitions(lambda elements: map(place, elements)) if is_pulled else given.map(place)
        return placed.collect(INLINE)

    (tmp_path / "in.csv").write_text("n\n1\n22\n3\n")
    assert places(lines) == [("a.txt", 0), ("a.txt", 4), ("b.txt", 0)]
    assert places(mr.read_csv("in.csv").where(mr.col("n") > 1)) == [("in.csv", 4), ("in.csv", 7)]
    assert places(mr.from_items(range(40))) == [(None, index) for index in range(40)]


def test_the_trial_call_of_a_function_of_batches_counts_nothing(lines, tmp_path):
    pyarrow = pytest.importorskip("pyarrow")

    def named(batch):
        ctx = mr.context()
        ctx.counter("batches").add()
        return {"file": pyarrow.repeat(ctx.input.file.upper(), batch.num_rows)}

    (tmp_path / "in.csv").write_text("n\n1\n")
    with mr.capture_counters() as counters:
        assert mr.read_csv("in.csv").map_batches(named).collect(INLINE) == [{"file": "IN.CSV"}]
    assert counters["batches"] == 1


STORED = {
    "shuffle": lambda lines: lines.key_by(len).group_by_key(),
    "native count": lambda lines: lines.count(),
    "checkpoint": lambda lines: lines.checkpoint(),
    "corpus step": lambda lines: lines.dedup(),
    "shared": lambda lines: (shared := lines.map(len)).filter(lambda size: False).union(shared),
}


@each("name", STORED)
def test_stored_elements_have_no_place_and_a_note_says_so(lines, capsys, name):
    places = STORED[name](lines).map(lambda element: (mr.context().input.file, mr.context().input.offset))
    assert set(places.collect(INLINE)) == {(None, 0)}
    assert capsys.readouterr().err.count("ctx.input has no file") == 1


def test_a_note_says_if_a_function_is_not_called_once_for_each_element(lines, counted, capsys, tmp_path):
    def calls_and_notes(*sinks):
        return mr.run(sinks, executor=INLINE).counters.get("calls", 0), capsys.readouterr().err

    pairs = lines.map(lambda line: (line, 1)).reduce_by_key(mr.Sum()).map(counted)
    calls, notes = calls_and_notes(pairs.collect(run=False), pairs.write_tsv(tmp_path / "twice", run=False))
    assert calls == 6 and "map(counted) runs more than once" in notes
    cached = pairs.cache()
    assert calls_and_notes(cached.collect(run=False), cached.write_tsv(tmp_path / "once", run=False)) == (3, "")
    numbers = mr.from_items(range(100)).map(counted)
    calls, notes = calls_and_notes(numbers.sample(0.5).collect(run=False))
    assert calls < 100 and "map(counted) gets only the elements of sample()" in notes
    calls, notes = calls_and_notes(numbers.take(1, run=False))
    assert calls < 100 and "map(counted) stops once limit()" in notes
    assert calls_and_notes(numbers.cache().sample(0.5).take(1, run=False)) == (100, "")
    assert calls_and_notes(numbers.union(lines).map(counted).size(run=False), numbers.size(run=False)) == (203, "")
    assert calls_and_notes(lines.map(len).take(1, run=False)) == (0, "")


def test_there_is_no_context_outside_a_task(lines, counted):
    lines.map(counted).collect(INLINE)
    with pytest.raises(mr.UsageError, match=r"mr\.context\(\) outside a task"):
        counted(1)


def test_a_context_that_is_kept_for_a_later_task_refuses_to_count():
    def keeping(line):
        kept.append(mr.context())
        kept[0].counter("lines").add()

    kept = []
    task = mr.Context(0, "map", print)
    with task.as_current():
        keeping(b"")
    assert task.counts() == (("lines", 1),)
    with mr.Context(1, "map", print).as_current(), pytest.raises(mr.UsageError, match="a task that has ended"):
        keeping(b"")


def test_a_function_that_asks_for_its_task_gets_fixed_splits(lines):
    from mrcore.plan.nodes import Collect
    from mrcore.plan.physical.lower import graph_of

    def is_fixed(function):
        graph = graph_of(Collect(lines.map(function).plan))
        return graph.stages[0].kind.has_visible_splits(graph, 0)

    assert is_fixed(lambda line: mr.context().task)
    assert not is_fixed(lambda line: mr.context().input.file)
    assert not is_fixed(lambda row: (row.context, row.task))
