"""``map_partitions``: what its function sees, when it is closed, and that no result depends on the workers."""

import collections
import contextlib
import gzip
import itertools
import os
import threading

import pytest
from each import each

import mrcore as mr

INLINE = mr.Inline()
LINES = [b"%d w%d" % (number % 7, number) for number in range(9000)]  # more than two buffers of a scan


@pytest.fixture
def text(tmp_path):
    (tmp_path / "in.txt").write_bytes(b"\n".join(LINES) + b"\n")
    return mr.read_text(tmp_path / "in.txt")


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "in.csv").write_text("k,n\n" + "".join(f"{number % 7},{number}\n" for number in range(5000)))
    return mr.read_csv(tmp_path / "in.csv")


@pytest.fixture(autouse=True)
def no_thread_stays():
    yield
    assert "mrcore-scan" not in [thread.name for thread in threading.enumerate()]


CHAINS = {
    "lines": lambda text, rows: text,
    "words": lambda text, rows: text.words(tokenizer="unicode"),
    "functions": lambda text, rows: text.flat_map(bytes.split).filter(bytes.isdigit).flat_map(list).key_by(abs),
    "rows": lambda text, rows: rows,
    "native steps": lambda text, rows: rows.where(mr.col("k") > 2).with_columns(m=mr.col("n") * 2),
    "batches of rows": lambda text, rows: rows.map_batches(lambda batch: batch),
    "batches of text": lambda text, rows: text.map_batches(lambda data, offsets: [(len(offsets), 1)]),
    "items": lambda text, rows: mr.from_items(range(100)),
    "union": lambda text, rows: text.union(text.map(len)),
    "native count": lambda text, rows: text.words().count(),
    "aggregate": lambda text, rows: text.map(lambda line: (line[:1], 1)).reduce_by_key(mr.Sum()),
    "sort": lambda text, rows: rows.sort_by("k", descending=True),
    "join": lambda text, rows: rows.join(rows.head(7), on="k"),
    "checkpoint": lambda text, rows: text.map(len).checkpoint(),
}


@each("name", CHAINS)
def test_functions_that_pass_their_elements_on_change_nothing(text, rows, name):
    if name == "batches of rows":
        pytest.importorskip("pyarrow")
    given = CHAINS[name](text, rows)
    twice = given.map_partitions(lambda elements: elements).map_partitions(list)
    assert twice.collect(INLINE) == given.collect(INLINE)


def test_a_function_gets_each_split_and_may_yield_at_the_end(text):
    def sizes(lines):
        yield sum(len(line) + 1 for line in lines)

    found = text.map_partitions(sizes).map(lambda size: -size).run(split=20_000, executor=INLINE).elements
    assert len(found) > 2 and -sum(found) == sum(len(line) + 1 for line in LINES)


def test_elements_are_made_on_demand_so_a_function_may_stop_early(text):
    def endless(line):
        for number in itertools.count():
            mr.context().counter("made").add()
            yield number

    first = text.flat_map(endless).map_partitions(lambda numbers: itertools.islice(numbers, 3)).run(executor=INLINE)
    assert (first.elements, first.counters["made"]) == ([0, 1, 2], 3)


def test_the_values_of_groups_stay_iterators_in_chosen_partitions(text, tmp_path):
    def sizes(groups):
        for key, values in groups:
            assert not isinstance(values, list)
            yield key, sum(1 for _ in values)

    grouped = text.key_by(lambda line: line[:1]).group_by_key()
    result = grouped.map_partitions(sizes).write_tsv(tmp_path / "out", reducers=3, executor=INLINE)
    assert dict(result.read()) == collections.Counter(line[:1] for line in LINES)


@each("is_shared", [False, True])
def test_a_function_sees_the_partitions_that_were_chosen(text, is_shared):
    pairs = text.key_by(lambda line: int(line[:1])).partition_by(3, lambda key, partitions: key)
    keys = pairs.map_partitions(lambda elements: [sorted({key for key, _ in elements})])
    sinks = [keys.collect(run=False), *([pairs.collect(run=False)] if is_shared else [])]
    assert mr.run(sinks, executor=INLINE)[0].elements == [[0, 3, 6], [1, 4], [2, 5]]


@each("behind_shuffle", [False, True])
@each("ending", ["limit", "earlier error", "later error", "stopped reader"])
def test_finally_runs_however_the_task_ends(text, tmp_path, ending, behind_shuffle):
    log = tmp_path / f"{ending}-{behind_shuffle}"

    def opened(elements):
        try:
            yield from elements
        finally:
            log.write_text("closed")

    given = text.key_by(len).partition_by(1) if behind_shuffle else text
    once = mr.Local(workers=0, max_attempts=1)
    if ending == "limit":
        assert len(given.map_partitions(opened).take(2, once)) == 2
    elif ending == "stopped reader":
        assert len(given.map_partitions(opened).map_partitions(lambda elements: [next(elements)]).collect(once)) == 1
    else:
        fail = (lambda element: 1 / 0, lambda element: element)[:: 1 if ending == "earlier error" else -1]
        with pytest.raises(mr.UserCodeError, match="ZeroDivisionError") as caught:  # which keeps the frames
            given.map(fail[0]).map_partitions(opened).map(fail[1]).collect(once)
        assert caught.value
    assert log.read_text() == "closed"


def test_a_function_cannot_hide_an_error_of_the_steps_before_it(text, tmp_path):
    def careless(elements):
        with contextlib.suppress(Exception):
            yield from elements

    once = mr.Local(workers=0, max_attempts=1)
    with pytest.raises(mr.UserCodeError, match=r"ValueError: .*in\.txt, byte 0"):
        text.map(int).map_partitions(careless).collect(once)
    with pytest.raises(mr.UserCodeError, match="a function raised StopIteration"):
        text.map(lambda line: next(iter(()))).map_partitions(list).collect(once)
    (tmp_path / "bad.txt").write_bytes(b"good\n\xff\n")
    decoded = mr.read_text(tmp_path / "bad.txt", encoding="utf-8")
    with pytest.raises(mr.BadRecordError, match=r"not utf-8: .*bad\.txt, byte 5"):
        decoded.map_partitions(careless).collect(once)
    assert decoded.map_partitions(lambda lines: [next(lines)]).collect(once) == ["good"]


@pytest.mark.usefixtures("tried_again_at_once")
def test_only_records_on_which_an_earlier_function_fails_are_skipped(tmp_path):
    (tmp_path / "in.txt").write_text("1\nx\n3\n")
    lines = mr.read_text(tmp_path / "in.txt")
    skipping = mr.Local(workers=0, skip_bad=2)
    assert lines.map(int).map_partitions(lambda numbers: [sum(numbers)]).collect(skipping) == [4]
    with pytest.raises(mr.UserCodeError, match="ValueError"):  # it fails after the next line has been read
        lines.map_partitions(lambda texts: (int(text) for text, _ in itertools.pairwise(texts))).collect(skipping)


def test_a_function_may_change_the_directory_and_read_in_another_thread(tmp_path, monkeypatch):
    from multiprocessing.pool import ThreadPool

    monkeypatch.chdir(tmp_path)
    for name in "ab":
        (tmp_path / name).write_text(name)

    def elsewhere(elements):
        os.chdir("/")
        with ThreadPool(2) as pool:
            yield from pool.imap(str, elements)

    files = mr.read_text(["a", "b"]).map(lambda line: mr.context().input.file)
    assert files.map_partitions(elsewhere).collect(INLINE) == ["a", "b"]
    assert os.getcwd() == str(tmp_path)


def test_map_partitions_refuses_invalid_functions_and_results(text, tmp_path):
    async def waits(elements):
        pass

    with pytest.raises(mr.UsageError, match="needs a function, got 5"):
        text.map_partitions(5)
    with pytest.raises(mr.UsageError, match="async function waits"):
        text.map_partitions(waits)
    with pytest.raises(mr.UsageError, match="a stream is unbounded: use map"):
        mr.read_text(tmp_path / "in.txt", follow=True).map_partitions(list)
    with pytest.raises(mr.UserCodeError, match=r"map_partitions\(\) returned int, which is not iterable: yield"):
        text.map_partitions(lambda lines: sum(1 for _ in lines)).collect(mr.Local(workers=0, max_attempts=1))


@pytest.mark.slow
def test_partitions_of_a_scan_and_of_a_shuffle_are_the_same_for_any_workers(tmp_path):
    (tmp_path / "in.txt").write_bytes(b"".join(b"%039d\n" % number for number in range(250_000)))
    lines = mr.read_text(tmp_path / "in.txt")

    def size(elements):
        yield sum(1 for _ in elements)

    for chain in (lines, lines.key_by(int).reduce_by_key(mr.First())):
        sizes = chain.map_partitions(size).key_by(bool).group_by_key()
        assert sizes.collect(mr.Local(workers=1)) == sizes.collect(mr.Local(workers=5))


@pytest.mark.soak
def test_partitions_do_not_depend_on_the_workers(tmp_path):
    data = b"".join(b"%d,%d\n" % (number * 7919 % 200_003, number) for number in range(700_000))
    (tmp_path / "in.csv").write_bytes(b"k,n\n" + data)
    (tmp_path / "in.gz").write_bytes(gzip.compress(data, 1))
    text = mr.read_text(tmp_path / "in.csv")
    rows = mr.read_csv(tmp_path / "in.csv")
    chains = {
        "text": text,
        "packed": mr.read_text(tmp_path / "in.gz"),
        "rows": rows.where(mr.col("k") > 5),
        "count": text.words(tokenizer="ascii").count(),
        "groups": rows.group_by("k").agg(n=mr.count()),
        "pairs": text.map(lambda line: (line.partition(b",")[0], 1)).reduce_by_key(mr.Sum()),
        "sort": rows.sort_by("k"),
        "sort by key": text.sort(key=len),
        "join": rows.join(rows, on="n"),
        "shared": text.map(len).checkpoint(),
    }

    def summary(elements):
        first = next(elements, None)
        yield repr(first), sum(1 for _ in elements)

    for name, chain in chains.items():
        summaries = chain.map_partitions(summary)
        firsts = chain.map_partitions(lambda elements: itertools.islice(elements, 1))
        found = []
        for workers in (1, 5):
            executor = mr.Local(workers=workers)
            written = summaries.write_tsv(tmp_path / f"{name}-{workers}", reducers=2, executor=executor)
            found.append((summaries.collect(executor), list(written.read()), firsts.collect(executor)))
        assert found[0] == found[1], name


@pytest.mark.slow
def test_a_partition_may_exceed_memory(tmp_path):
    with open(tmp_path / "in.txt", "wb") as file:
        file.writelines(b"%099d\n" % number for number in range(1_500_000))

    def growth(lines):
        import resource

        before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        count = sum(1 for _ in lines)
        yield count, (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before) << 10

    measured = mr.read_text(tmp_path / "in.txt").map_partitions(growth)
    ((count, grown_bytes),) = measured.run(split="file", executor=mr.Local(workers=1, memory="32MiB")).elements
    assert count == 1_500_000 and grown_bytes < 32 << 20
