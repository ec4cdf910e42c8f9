"""Splits of CSV that begin inside quotes: the rows are right, the work is linear, and workers do it."""

import contextlib
import csv
import glob
import io
import os
import random
from collections import Counter

import pytest

import mrcore as mr
from mrcore.engine.scan import row_boundaries
from mrcore.errors import BadRecordError, BudgetError
from mrcore.executors.job_events import AttemptEnded, StageBegan
from mrcore.formats.discovery import growing
from mrcore.plan.nodes import Collect, Write
from mrcore.plan.options import Options, RetryPolicy
from mrcore.plan.physical.lower import graph_of
from mrcore.runtime.driver import run_graph
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.runtime.stages import csv_splits

PIECES = ["1,a\n", "2,b\n", '"', "\n", ",", "word ", "#", "\\"]
DIALECTS = {
    "plain": ({}, {}),
    "escapes": ({"escapechar": "\\", "doublequote": False, "quoting": csv.QUOTE_ALL}, {"escape": "\\"}),
    "lazy": ({}, {"lazy_quotes": True, "comment": "#"}),
}


@pytest.fixture
def in_steps(monkeypatch):
    """Small files behave like large ones: tasks scan them, and many guesses are wrong."""
    monkeypatch.setattr(csv_splits, "DRIVER_BYTES", 0)
    monkeypatch.setattr(row_boundaries, "LOOK_BEHIND", 10)


def write(path, rows, **dialect):
    text = io.StringIO()
    csv.writer(text, lineterminator="\n", **dialect).writerows(rows)
    path.write_text("k,text\n" + text.getvalue())
    return path


def read(paths, **options):
    return mr.read_csv(paths, detect=False, types={"k": int, "text": str}, **options)


def run(dataset, split, skip_bad=0):
    """Returns the elements, and the name and number of tasks of each phase."""
    events = []
    options = Options(0, split, retries=RetryPolicy().skipping(skip_bad))
    found = run_graph(graph_of(Collect(dataset.plan)), options, None, JobControl(events.append))
    return found.elements, [(one.name, one.tasks) for one in events if isinstance(one, StageBegan)]


@pytest.mark.sampled(2)
@pytest.mark.usefixtures("in_steps")
@pytest.mark.parametrize("dialect", DIALECTS)
@pytest.mark.parametrize("split", [61, 700])
def test_every_kind_of_job_reads_each_row_once(tmp_path, dialect, split):
    rng = random.Random(split)
    (written, options) = DIALECTS[dialect]
    rows = [(rng.randrange(5), "x" + "".join(rng.choices(PIECES, k=rng.choice([1, 5, 90])))) for _ in range(30)]
    table = read([write(tmp_path / f"{at}.csv", rows[at : at + 10], **written) for at in (0, 10, 20)], **options)
    seen = []
    assert run(table.map(lambda row: seen.append(row) or tuple(row.values())), split)[0] == rows
    assert [tuple(row.values()) for row in run(table.sort_by("k"), split)[0]] == sorted(rows, key=lambda row: row[0])
    counted = run(table.group_by("k").agg(n=mr.count()), split)[0]
    assert {row["k"]: row["n"] for row in counted} == Counter(key for key, _ in rows)
    words = Counter(word for _, text in rows for word in text.split())
    assert dict(run(table.field("text").words().count(), split)[0]) == words
    assert len(run(table.join(table.sort_by("k"), on="k"), split)[0]) == sum(row["n"] ** 2 for row in counted)


def test_groups_read_a_file_once_although_most_splits_begin_inside_quotes(tmp_path):
    path = write(tmp_path / "in.csv", [(number % 3, "1,a\n" * 500) for number in range(120)])
    found, phases = run(read(path).group_by("k").agg(n=mr.count()), 9001)
    assert found == [{"k": key, "n": 40} for key in range(3)]
    assert [name for name, _ in phases] == ["map", "reduce"]


@pytest.mark.usefixtures("in_steps")
def test_text_that_is_valid_both_ways_takes_three_scans_at_most(tmp_path):
    path = tmp_path / "in.csv"
    path.write_text("text\n" + '"\n"\n' * 1000)
    found, phases = run(mr.read_csv(path, detect=False).group_by("text").agg(n=mr.count()), 61)
    assert found == [{"text": "\n", "n": 1000}]
    assert [name for name, _ in phases] == ["map", "reduce", "scan", "scan", "scan", "map", "reduce"]
    assert phases[4] == ("scan", 1)


@pytest.mark.usefixtures("in_steps")
def test_a_job_with_a_limit_scans_only_what_it_reads(tmp_path):
    path = write(tmp_path / "in.csv", [(number, "a\nb") for number in range(1000)])
    found, phases = run(read(path).map(lambda row: row["k"]).limit(25), 100)
    assert found == list(range(25))
    assert sum(tasks for name, tasks in phases if name == "scan") <= 8


@pytest.mark.usefixtures("in_steps")
@pytest.mark.parametrize("split", [50, 333])
def test_a_stray_quote_is_one_faulty_row(tmp_path, split):
    rows = [f'{number},"a\n1,b"\n' for number in range(100)]
    rows[40] = '40,5" disk\n'
    rows[80] = "x,y\n"
    (tmp_path / "in.csv").write_text("k,text\n" + "".join(rows))
    table = read(tmp_path / "in.csv")
    for job in table.group_by("text").agg(n=mr.count(), top=mr.max("k")), table.sort_by("k"):
        with pytest.raises(BadRecordError, match=r"a quote inside a field that is not quoted: \S+, row 41,"):
            run(job, split)
    found, _ = run(table.group_by("k").agg(n=mr.count()), split, skip_bad=2)
    assert [row["k"] for row in found] == [number for number in range(100) if number not in (40, 80)]


@pytest.mark.usefixtures("in_steps")
def test_an_overflow_in_what_only_looks_like_a_row_is_no_error(tmp_path):
    path = write(tmp_path / "in.csv", [(1, f"{2**62},a\n" * 30)] * 10)
    job = read(path).with_columns(k=mr.col("k") * 4).group_by("k").agg(n=mr.count())
    assert run(job, 200)[0] == [{"k": 4, "n": 10}]


def test_a_quote_that_is_never_closed_stays_within_the_budget(tmp_path):
    (tmp_path / "in.csv").write_text("k,text\n" + "1,a\n" * 300_000 + '2,"b\n' + "1,a\n" * 5_000_000)
    with pytest.raises(BudgetError, match=r"a row of .* is too large: \S+, byte 1200007: .*raise --memory"):
        read(tmp_path / "in.csv").write_jsonl(tmp_path / "out", executor=mr.Inline(memory="64M"))


def bytes_read():
    """Returns what the threads of this process have read, without its child processes."""
    total = 0
    for path in glob.glob("/proc/self/task/*/io"):
        with contextlib.suppress(ProcessLookupError, FileNotFoundError), open(path) as file:  # the thread has ended
            total += int(file.readline().split()[1])
    return total


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"lazy_quotes": True}])
def test_the_driver_reads_only_samples(tmp_path, monkeypatch, options):
    monkeypatch.setattr(growing, "CHECKED_BYTES", 1 << 20)  # the largest sample, which would need a larger file
    path = write(tmp_path / "in.csv", [(number % 7, "1,a\n" * 1000) for number in range(12_000)])
    jobs = {
        "convert": lambda rows: rows.select("k"),
        "sort": lambda rows: rows.select("k").sort_by("k"),
        "join": lambda rows: rows.select("k").join(rows.group_by("k").agg(n=mr.count()), on="k"),
        "function": lambda rows: rows.map(lambda row: {"k": row["k"]}),
        "words": lambda rows: rows.field("text").words().count(),
    }
    for name, job in jobs.items():
        before = bytes_read()
        result = job(read(path, **options)).write_jsonl(tmp_path / name, split="512K", executor=mr.Local(2))
        assert result.counters["records_out"] == (1 if name == "words" else 12_000)
        assert bytes_read() - before < path.stat().st_size // 5, name


@pytest.mark.slow
def test_a_resumed_job_does_not_scan_again(tmp_path):
    rows = [(99 - number, "1,a\n" * (30_000 if number % 2 else 1)) for number in range(100)]
    job = read(write(tmp_path / "in.csv", rows)).select("k").sort_by("k")
    graph = graph_of(Write(job.plan, format="csv", partitions=1))
    names = {}
    ended = []

    def resume(stop_after=""):
        def watch(event):
            if isinstance(event, StageBegan):
                names[event.step, event.stage] = event.name
            elif isinstance(event, AttemptEnded) and event.outcome == "committed":
                ended.append(names[event.attempt.job, event.attempt.stage])
                if ended[-1] == stop_after:
                    control.stop(KeyboardInterrupt())

        control = JobControl(watch)
        run_graph(graph, Options(1, 300_000), DirectorySink(os.fsencode(tmp_path / "out"), resume=True), control)

    with pytest.raises(KeyboardInterrupt):
        resume("map")
    assert ended.count("scan") > 20  # two rounds
    ended.clear()
    resume()
    assert "scan" not in ended
    assert (tmp_path / "out" / "part-00000").read_text().split() == [str(number) for number in range(100)]


def test_planning_reads_one_page_of_each_file_beyond_those_that_give_the_types(tmp_path):
    def cost(count):
        paths = [write(tmp_path / f"{number:03}.csv", [(1, "a" * 999)] * 70) for number in range(count)]
        before = bytes_read()
        mr.read_csv(paths)
        return bytes_read() - before

    fewer = cost(100)
    assert cost(200) - fewer < 100 * 10_000
