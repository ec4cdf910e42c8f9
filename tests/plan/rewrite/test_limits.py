"""limit(): the first elements of anything, wherever it stands, and no more work than they need."""

import json
import os
import random
import signal
import sys

import cloudpickle
import pytest
from each import some

import mrcore as mr
from mrcore.engine.shuffle import least_keys
from mrcore.engine.shuffle.least_keys import LeastKeys

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
HERE = mr.Inline()
WORDS = ["to", "be", "or", "not", "that", "is", "the", "question"]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    draw = random.Random(5)
    (tmp_path / "in").mkdir()
    for name in "ab":
        lines = "".join(f"{name} {number} {draw.choice(WORDS)}\n" for number in range(3000))
        (tmp_path / "in" / name).write_text(lines)
    rows = [{"k": draw.randrange(50), "v": draw.random(), "t": draw.choice([*WORDS, None])} for _ in range(3000)]
    (tmp_path / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    monkeypatch.chdir(tmp_path)
    return tmp_path


DATASETS = {
    "lines": lambda: mr.read_text("in"),
    "words": lambda: mr.read_text("in").words(),
    "functions": lambda: mr.read_text("in", encoding="utf-8").map(str.split).filter(lambda words: words[2] == "be"),
    "counts": lambda: mr.read_text("in").words().count(),
    "top": lambda: mr.read_text("in").words().top(20),
    "groups": lambda: mr.read_text("in").key_by(lambda line: line[-3:]).group_by_key(),
    "parts": lambda: mr.from_items(range(99)).map(lambda n: (n, n)).partition_by(3, lambda key, many: -key),
    "union": lambda: mr.from_items([b"x"] * 9).union(mr.read_text("in").words().distinct()),
    "rows": lambda: mr.read_jsonl("rows.jsonl"),
    "groups of rows": lambda: mr.read_jsonl("rows.jsonl").group_by("t").agg(n=mr.count(), v=mr.sum("v")),
    "sorted": lambda: mr.read_jsonl("rows.jsonl").sort_by("t", "k", descending=[True, False]),
    "limit": lambda: mr.read_jsonl("rows.jsonl").limit(400),
}


def shown(element):
    """The repr of an element; the values of a group are an iterator there, and a list in a result."""
    return repr((element[0], list(element[1])) if type(element) is tuple and type(element[1]) is not int else element)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", some(DATASETS, 0, 3, 8, 10, rest="slow"))
def test_a_limit_gives_the_first_elements_at_any_position_in_a_plan(folder, name):
    dataset = DATASETS[name]()
    wanted = dataset.collect(HERE)
    for count in (0, 1, 7, len(wanted), len(wanted) + 1):
        assert dataset.limit(count).collect(HERE) == wanted[:count]
    few = dataset.limit(7)
    assert few.map(shown).collect(mr.Local(2)) == list(map(shown, wanted[:7]))
    assert few.size(HERE) == min(7, len(wanted))
    assert few.map(shown).count().size(HERE) == len(set(map(shown, wanted[:7])))
    texts = dataset.map(shown)
    assert texts.limit(7).union(texts.limit(2)).collect(HERE) == list(map(shown, wanted[:7] + wanted[:2]))


@pytest.mark.parametrize("split", [None, 2000, "file"])
def test_a_limit_does_not_depend_on_the_splits(folder, split):
    few = mr.read_text("in").map(lambda line: line.upper()).limit(3111)
    with open("in/a", "rb") as one, open("in/b", "rb") as two:
        wanted = b"".join([*one, *two][:3111]).upper()
    few.write_text("out", single=True, split=split, executor=mr.Local(2))
    with open("out", "rb") as file:
        assert file.read() == wanted


def test_a_job_reads_little_more_than_the_first_elements_need(folder):
    few = mr.read_text("in").limit(5)
    seen = few.map(len).write_text("out", single=True, split=1000, executor=HERE)
    assert seen.counters["map_tasks"] == 2  # of about a hundred: one for each stage
    many = mr.read_text("in").map(lambda line: 1 // (int(line.split()[1]) < 2000)).limit(10).map(str)
    assert many.collect(HERE) == ["1"] * 10


def test_limited_and_unlimited_sinks_can_share_a_job(folder):
    rows = mr.read_jsonl("rows.jsonl")
    first = rows.sort_by("v").limit(3)
    all_rows = rows.sort_by("v")
    some, every, sums = mr.run(
        [
            first.collect(run=False),
            all_rows.collect(run=False),
            first.group_by("k").agg(v=mr.sum("v")).collect(run=False),
        ],
        executor=HERE,
    )
    assert some.elements == every.elements[:3]
    assert sum(row["v"] for row in sums.elements) == pytest.approx(sum(row["v"] for row in some.elements))


# ---- behind sort_by --------------------------------------------------------------------------------------


@pytest.mark.sampled(4)
@pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "workers"])
@pytest.mark.parametrize(("by", "descending"), some([("v", True), ("t", False), ("k", True)], 0, 2, rest="slow"))
def test_the_first_sorted_rows_are_found_without_sorting_the_others(folder, by, descending, executor):
    rows = mr.read_jsonl("rows.jsonl")
    wanted = rows.sort_by(by, descending=descending).collect(HERE)
    for count in (1, 40):
        assert rows.sort_by(by, descending=descending).take(count, executor) == wanted[:count]
        few = rows.sort_by(by, descending=descending).limit(count)
        result = few.with_columns(w=mr.col("k") + 1).write_csv("o.csv", single=True, overwrite=True, executor=executor)
        assert [row["w"] for row in result.read()] == [row["k"] + 1 for row in wanted[:count]]
        if by == "v":
            assert result.counters["map_pairs"] < 25 * count + 100
    assert rows.map(dict).sort_by(by, descending=descending).limit(40).collect(executor) == wanted[:40]


def test_the_least_keys_filter_passes_every_key_that_may_be_among_the_first(monkeypatch):
    draw = random.Random(3)
    for count, size in ((1, 1), (5, 3), (30, 2), (3, 400)):
        for limit in (1 << 20, 900):
            monkeypatch.setattr(least_keys, "BYTES_MAX", limit)
            keys = [draw.randbytes(size) for _ in range(2000)]
            least = LeastKeys(count)
            passed = [(key, at) for at, key in enumerate(keys) if least.take(key)]
            assert sorted(passed)[:count] == sorted((key, at) for at, key in enumerate(keys))[:count]
            assert len(passed) < 1000 or size * count > limit // 2
    assert all(LeastKeys(count).take(b"") for count in (1 << 17, 1))


# ---- resume, and what is refused -------------------------------------------------------------------------

JOB = """\
import os, time
import mrcore as mr

def slow(line):
    while os.path.exists("hold"):
        open("reached", "w").close()
        time.sleep(0.01)
    return line

def job(inputs):
    return mr.read_text(inputs).map(bytes.upper).limit(20_005).map(slow).key_by(len).group_by_key()
"""


@pytest.mark.slow
def test_a_resumed_job_with_a_limit_gives_the_same_result(shell):
    from marked_jobs import wait_for

    shell.write("job.py", JOB.encode())
    shell.write("in", b"".join(b"line %d\n" % number for number in range(40_000)))
    shell.write("hold", b"")
    command = ("run", "job.py:job", "in", "-j", "2", "--split", "100000", "-o", "out")
    with shell.start(*command) as process:
        wait_for((shell.folder / "reached").exists)
        os.killpg(process.pid, signal.SIGKILL)
    (shell.folder / "hold").unlink()
    assert shell.run(*command, "--resume").status == 0
    again = shell.run("run", "job.py:job", "in", "-j", "2", "-o", "fresh")
    assert again.status == 0
    parts = [sorted((shell.folder / name).glob("part-*")) for name in ("out", "fresh")]
    assert [part.read_bytes() for part in parts[0]] == [part.read_bytes() for part in parts[1]]


@pytest.mark.parametrize("count", [-1, 1.5, "3", True])
def test_an_invalid_limit_is_refused(count):
    with pytest.raises(mr.UsageError, match=r"limit\(\) must be an integer of at least 0"):
        mr.from_items([1]).limit(count)


@pytest.mark.parametrize("count", [2**63 - 1, 2**63, 10**30])
def test_a_count_beyond_int64_means_all(tmp_path, capsys, count):
    (tmp_path / "in.csv").write_text("key,n\na,1\na,2\n")
    rows = mr.read_csv(tmp_path / "in.csv")
    both = [{"key": "a", "n": 1}, {"key": "a", "n": 2}]
    assert rows.take(count, HERE) == rows.limit(count).collect(HERE) == both
    assert rows.group_by("key").top(count, "n").collect(HERE) == both[::-1]
    assert rows.group_by("key").agg(n=mr.TopK("n", count)).collect(HERE) == [{"key": "a", "n": [2, 1]}]
    assert rows.map_batches(lambda batch: batch, batch_rows=count).collect(HERE) == both
    mr.from_items([7]).show(count, HERE)
    assert capsys.readouterr().out == "7\n"


def test_show_ends_quietly_when_its_reader_has_left(monkeypatch):
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "w") as out:  # closing it would raise, too
        monkeypatch.setattr(sys, "stdout", out)
        assert mr.from_items([7]).show(1, HERE) is None


@pytest.mark.parametrize(("limit", "least"), [(0, 0), (7, 0), (1024, 0), (1500, 0), (5000, 0), (7, 2)])
def test_the_first_rows_of_a_sort_stay_rows(folder, limit, least):
    rows = mr.read_jsonl("rows.jsonl").select("k", "v", "t").where(mr.col("v") >= least)
    first = rows.sort_by("k", descending=True).select("t", "v", one=1).limit(limit)
    sink = first.write_jsonl("out/", run=False)
    assert "Python objects" not in sink.explain() and f"first {limit} ▸ column file" in sink.explain()
    mr.run([sink], executor=HERE)
    wanted = sorted(rows.collect(HERE), key=lambda row: -row["k"])[:limit]
    assert [part.name for part in (folder / "out").glob("part-*")] == ["part-00000"]
    found = list(map(json.loads, (folder / "out/part-00000").read_text().splitlines()))
    assert found == [{"t": row["t"], "v": row["v"], "one": 1} for row in wanted]


@pytest.mark.parametrize("count", [0, 5, 2000])
def test_the_first_rows_of_scans_groups_and_caches_are_taken_natively(folder, count):
    mr.read_jsonl("rows.jsonl").write_csv("rows.csv", executor=HERE)
    table = mr.read_csv("rows.csv")
    for rows in table.where(mr.col("k") > 9), table.group_by("v").agg(n=mr.count()), table.select("k").cache():
        assert "Python objects" not in rows.limit(count).write_csv("first.csv", run=False).explain()
        written = rows.limit(count).write_csv("first.csv", split=5000, overwrite=True, executor=HERE)
        assert list(written.read()) == rows.collect(HERE)[:count]
