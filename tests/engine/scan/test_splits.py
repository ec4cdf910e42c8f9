"""Splits: every byte of every input in exactly one task, in input order."""

from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.engine.scan import splits
from mrcore.engine.scan.splits import FILE_COST, SLACK, plan_equal_splits, plan_splits
from mrcore.engine.spec import Span
from mrcore.formats.discovery.inputs import SNIFF_FILE_BYTES_MIN, Input

sizes = st.lists(st.none() | st.integers(0, 60), max_size=12)


def inputs_of(sizes):
    return [Input(b"%d" % index, size) for index, size in enumerate(sizes)]


@given(sizes=sizes, split=st.integers(1, 40), per_file=st.booleans(), taper=st.booleans())
def test_every_byte_is_covered_once_and_in_order(sizes, split, per_file, taper):
    inputs = inputs_of(sizes)
    spans = [span for task in plan_splits(inputs, split, per_file=per_file, taper=taper) for span in task]
    covered = [(span.path, at) for span in spans for at in range(span.start, span.stop)]
    assert covered == [(source.path, at) for source in inputs for at in range(source.size or 0)]
    assert [span.path for span in spans if span.size < 0] == [source.path for source in inputs if source.size is None]


@given(sizes=sizes, split=st.integers(1, 40))
def test_no_task_is_empty_or_larger_than_a_split(sizes, split):
    for task in plan_splits(inputs_of(sizes), split):
        assert task
        assert sum(span.stop - span.start for span in task) <= split


@given(sizes=st.lists(st.integers(1, 60), max_size=12), split=st.integers(1, 40))
def test_small_files_are_packed_as_tightly_as_their_order_allows(sizes, split):
    tasks = [sum(span.stop - span.start for span in task) for task in plan_splits(inputs_of(sizes), split)]
    firsts = [task[0].stop - task[0].start for task in plan_splits(inputs_of(sizes), split)]
    assert all(size + following > split for size, following in zip(tasks, firsts[1:], strict=False))


def test_a_large_file_is_cut_at_multiples_of_the_split():
    assert plan_splits(inputs_of([25]), 10) == [
        (Span(b"0", 0, 10, 25),),
        (Span(b"0", 10, 20, 25),),
        (Span(b"0", 20, 25, 25),),
    ]


def test_tapered_splits_are_halved_from_three_quarters_of_the_bytes_on():
    tasks = plan_splits(inputs_of([50, 30]), 10, taper=True)
    assert [[(span.path, span.start, span.stop) for span in task] for task in tasks] == [
        *([(b"0", at, at + 10)] for at in range(0, 50, 10)),
        [(b"1", 0, 10)],
        *([(b"1", at, at + 5)] for at in range(10, 30, 5)),
    ]


def test_splitting_by_file_gives_each_small_file_its_own_task():
    tasks = plan_splits(inputs_of([5, 0, 7, 1, 2, 3, 4, 900]), 1, per_file=True)
    assert [(len(task), task[0].stop) for task in tasks] == [(1, n) for n in (5, 0, 7, 1, 2, 3, 4, 900)]


def test_a_stream_is_a_task_of_its_own():
    tasks = plan_splits(inputs_of([3, None, 3]), 100)
    assert [[span.path for span in task] for task in tasks] == [[b"0"], [b"1"], [b"2"]]
    assert tasks[1] == (Span(b"1", 0, 0, -1, 1),)


def test_names_in_one_task_are_limited(monkeypatch):
    monkeypatch.setattr(splits, "FILES_MAX", 3)
    assert [len(task) for task in plan_splits(inputs_of([1] * 7), 100)] == [3, 3, 1]


@each("inputs", [[], inputs_of([0, 0])])
def test_empty_input_gives_no_tasks(inputs):
    assert plan_splits(inputs, 10) == []


# ---- equal splits -------------------------------------------------------------------------------------

MIB = 1 << 20
mixed = st.lists(st.none() | st.integers(0, 2 * SNIFF_FILE_BYTES_MIN) | st.integers(0, 99 * MIB), max_size=12)


def bytes_of(tasks):
    return [sum(span.stop - span.start for span in task) for task in tasks]


@given(sizes=mixed, count=st.integers(1, 70), tapers=st.booleans(), whole=st.booleans())
def test_equal_splits_cover_every_byte_once_and_cut_only_files_that_were_looked_at(sizes, count, tapers, whole):
    inputs = inputs_of(sizes)
    tasks = plan_equal_splits(inputs, count, MIB, tapered=count // 3 * tapers, whole=whole)
    spans = [span for task in tasks for span in task]
    assert all(tasks) and [span.document for span in spans] == sorted(span.document for span in spans)
    for document, source in enumerate(inputs):
        own = [span for span in spans if span.document == document]
        assert [0, *[span.stop for span in own]] == [*[span.start for span in own], source.size or 0]
        assert all(span.start < span.stop for span in own) or source.size is None
        if whole or source.bytes < SNIFF_FILE_BYTES_MIN:
            assert len(own) == (source.size != 0)
    assert all(len(task) == 1 for task in tasks if any(span.is_stream for span in task))


@given(sizes=st.lists(st.integers(4 * MIB, 999 * MIB), min_size=1, max_size=12), count=st.integers(1, 16))
def test_plain_files_of_any_sizes_make_as_many_equal_tasks_as_are_asked_for(sizes, count):
    found = bytes_of(plan_equal_splits(inputs_of(sizes), count, MIB))
    assert len(found) == count and max(found) - min(found) <= 4 * SLACK + len(sizes) * FILE_COST + 1


def test_the_last_wave_of_equal_splits_has_a_third_of_the_size():
    found = bytes_of(plan_equal_splits(inputs_of([70 * MIB]), 6, MIB, tapered=2))
    assert [round(size / MIB) for size in found] == [15, 15, 15, 15, 5, 5]


def test_tiny_files_count_as_work_and_are_shared_equally():
    tasks = plan_equal_splits(inputs_of([1] * 1000 + [1000 * (FILE_COST + 1)]), 4, MIB)
    assert [round(len(task) / 100) for task in tasks] == [5, 5, 0, 0]
