"""Events that come again count once, in files and in streams, by a rule that each file decides alone."""

import os
import random
import signal

import pytest
from killed_streams import die_at, lines_of, stop_on_the_way
from senders import send

import mrcore as mr
from mrcore.testing import StreamDriver, stream_source

SCHEMA = {"id": int, "ts": int}


def make_files(folder):
    """Two files with events of which each may come again, soon or much later, and with ids that are used again."""
    expected = 0
    for partition in range(2):
        draw = random.Random(partition)
        sent = []
        lines = []
        for number in range(3000):
            sent.append(f"{partition}{number % 2500:05},{number}")
            lines.append(sent[-1])
            while draw.random() < 0.3:
                lines.append(draw.choice(sent[-draw.choice([5, 400, 3000]) :]))
        lines.insert(1000, f",{1000}")
        (folder / f"in{partition}.csv").write_text("id,ts\n" + "".join([f"{line}\n" for line in lines]))
        expected += len(sent) + 1
    return expected


def counts(rows, size="1h"):
    return rows.with_time("ts", unit="s", disorder="2s").distinct("id", within="10m").window(mr.Tumbling(size))


KINDS = {
    "sessions": lambda rows: rows.window(mr.Sessions("5s")).group_by("odd").agg(n=mr.count()),
    "a median": lambda rows: rows.window(mr.Tumbling("20m")).agg(middle=mr.median("id")),
    "single rows": lambda rows: rows.with_columns(twice=mr.col("id") * 2).where(mr.col("odd") == 1),
    "groups": lambda rows: rows.group_by("odd").agg(n=mr.count(), last=mr.max("ts")).changes(),
    "a median of groups": lambda rows: rows.group_by("odd").agg(n=mr.count(), middle=mr.median("id")).changes(),
}
"""What may follow."""


@pytest.mark.slow
@pytest.mark.parametrize("place", ["nowhere", "before", "behind"])
@pytest.mark.parametrize("kind", KINDS)
def test_later_steps_get_each_event_once(tmp_path, monkeypatch, kind, place):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    make_files(tmp_path)

    def rows(**how):
        found = mr.read_csv(sorted(tmp_path.glob("in*.csv")), schema=SCHEMA, **how)
        if place == "before":
            found = found.map(lambda row: row).named(**SCHEMA)
        timed = found.with_columns(odd=mr.col("ts") % 2).with_time("ts", unit="s", disorder="2s")
        once = timed.distinct("id", "odd", within="10m")
        return KINDS[kind](once.map(lambda row: row).named(**SCHEMA, odd=int) if place == "behind" else once)

    if (kind, place) == ("a median of groups", "before"):
        with pytest.raises(mr.UsageError, match="cannot follow Python functions"):
            mr.submit([rows(follow=True).write_csv(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
        return
    rows().write_csv(tmp_path / "batch", executor=mr.Inline())
    sink = rows(follow=True).write_csv(tmp_path / "out", run=False)
    how = {"epoch": "0s", "snapshot": "10ms"}
    stop_on_the_way(mr.submit([sink], state=tmp_path / "state", **how))
    result = mr.submit([sink], state=tmp_path / "state", **how).drain()
    found, wanted = [lines_of(tmp_path / name) for name in ("out", "batch")]
    assert len(wanted) > 1 and result.counters["rows_repeated"] > 100
    if kind.endswith("groups"):  # each epoch has those that have changed
        paths = sorted((tmp_path / "out").glob("epoch-*/part-*"))
        found = sorted({line.split(",")[0]: line for path in paths for line in path.read_text().split()[1:]}.values())
    assert found == wanted


def program(folder, **how):
    return counts(mr.read_csv(sorted(folder.glob("in*.csv")), schema=SCHEMA, **how), "20m").agg(n=mr.count())


def total(folder):
    return sum(int(line.split(",")[2]) for line in lines_of(folder))


@pytest.mark.parametrize("action", [None, "Publish", "Seal"])
def test_each_event_counts_once_whichever_process_dies(tmp_path, monkeypatch, action):
    """The windows are longer than the horizon, so what comes again much later would count twice."""
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    expected = make_files(tmp_path)
    program(tmp_path).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert total(tmp_path / "batch") == expected

    def stream():
        sink = program(tmp_path, follow=True).write_csv(tmp_path / "out", run=False)
        return mr.submit([sink], state=tmp_path / "state", epoch="0s", snapshot="1us")  # or it may end without one

    if action is None:
        stop_on_the_way(stream())
    elif not (pid := os.fork()):
        try:
            die_at(action, "behind", 1)
            stream().drain()
        finally:
            os._exit(1)
    else:
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
    result = stream().drain()
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")
    assert result.counters["rows_repeated"] > 100 < result.counters["rows_late"]


def test_a_stream_whose_ids_exceed_the_memory_resumes_with_more(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.operators.graph.IDS_SHARE", 1024)
    (tmp_path / "in.csv").write_text("id,ts\n" + "".join([f"{number},{number}\n" for number in range(5000)]))

    def stream(memory):
        timed = mr.read_csv(tmp_path / "in.csv", schema=SCHEMA, follow=True).with_time("ts", unit="s", disorder="2s")
        sink = timed.distinct("id", within="1d").write_csv(tmp_path / "out", run=False)
        return mr.submit([sink], state=tmp_path / "state", executor=mr.Inline(memory=memory))

    with pytest.raises(mr.BudgetError, match=r"3,072 ids kept for de-duplication: raise the executor's"):
        stream("16MiB").drain()
    assert stream("64MiB").drain().rows == 5000


@pytest.mark.slow
def test_late_rows_beside_the_counts_come_once_too(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    make_files(tmp_path)

    def ends(name, **how):
        rows = counts(mr.read_csv(sorted(tmp_path.glob("in*.csv")), schema=SCHEMA, **how), "1s")
        files = (rows.agg(n=mr.count()), "counts"), (rows.late(), "late")
        return [made.write_csv(tmp_path / name / kind, run=False) for made, kind in files]

    mr.run(ends("batch"), executor=mr.Inline())
    how = {"state": tmp_path / "state", "epoch": "0s", "snapshot": "10ms"}
    stop_on_the_way(mr.submit(ends("out", follow=True), **how))
    mr.submit(ends("out", follow=True), **how).drain()
    for kind in ("counts", "late"):
        assert lines_of(tmp_path / "out" / kind) == lines_of(tmp_path / "batch" / kind) != []


def test_events_resent_by_a_disconnected_sender_count_once(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # because the path of a socket must be short
    rows = mr.listen("unix:s", spool="spool", schema=SCHEMA)
    stream = mr.submit([counts(rows).agg(n=mr.count()).write_jsonl("out", run=False)], state="state")
    lines = b"".join([b'{"id": %d, "ts": %d}\n' % (number, number) for number in range(500)])
    send("unix:s", lines[:9000])
    send("unix:s", lines)
    stream.drain()
    assert lines_of(tmp_path / "out", head=0)[0].endswith('"n":500}')


def test_ids_expire_when_time_passes_the_horizon():
    driver = StreamDriver(counts(stream_source(columns=SCHEMA)).agg(n=mr.count()))
    for at, found in [(0, 1), (0, 1), (599, 2), (599, 1), (1202, 3), (601, 2), (700, 2), (1199, 1), (599, 4), (601, 5)]:
        driver.push({"id": found, "ts": at})  # the watermark is 596, and then 1199 seconds
    driver.finish()
    assert driver.rows()[0]["n"] == 6
    assert driver.late() == [{"id": 4, "ts": 599}]


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        (lambda rows: rows.distinct("id"), "needs columns and within"),
        (lambda rows: rows.distinct(within="1h"), "needs columns and within"),
        (lambda rows: rows.distinct("id", within="1h"), r"directly after with_time\(\)"),
        (lambda rows: rows.with_time("ts", unit="s", disorder=None).distinct("id", within="1h"), "needs a watermark"),
        (lambda rows: rows.with_time("ts", unit="s").distinct("no", within="1h"), "no column 'no'"),
    ],
)
def test_invalid_deduplication_is_refused_at_once(tmp_path, wrong, said):
    (tmp_path / "a.csv").write_text("id,ts\n1,1\n")
    with pytest.raises(mr.UsageError, match=said):
        wrong(mr.read_csv(tmp_path / "a.csv", follow=True))
