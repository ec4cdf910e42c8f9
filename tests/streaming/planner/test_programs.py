"""The same program on files and on a stream: when all was read, both have the same rows."""

import json
import random

import pytest
from each import thinned
from killed_streams import stop_on_the_way

import mrcore as mr
from mrcore.formats.csv.csv_header import encode_row
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.state.window_state import WindowState

T = mr.Tumbling("2s")
MS = {"unit": "ms", "disorder": "500ms"}


def make_files(folder, rows=1500):
    """Rows of two partitions, up to 400 ms out of order, and some that are late."""
    for partition in range(2):
        draw = random.Random(partition)
        lines = []
        for row in range(rows):
            behind = draw.randrange(3000 if draw.random() < 0.02 else 400)
            lines.append([max(0, row * 10 - behind), f"u{draw.randrange(7)}", draw.randrange(100), f'a "{row}", b'])
        with open(folder / f"in{partition}.csv", "wb") as file:
            file.write(b"ts,user,v,page\n" + b"".join(map(encode_row, lines)))
        objects = [dict(zip(("ts", "user", "v", "page"), line, strict=True)) for line in lines]
        (folder / f"in{partition}.jsonl").write_text("".join(json.dumps(one) + "\n" for one in objects))


def csv(folder, **how):
    return mr.read_csv(sorted(folder.glob("in*.csv")), **how)


def jsonl(folder, **how):
    return mr.read_jsonl(sorted(folder.glob("in*.jsonl")), **how)


def doubled(row):
    return {**row, "v": 2 * row["v"]}


PROGRAMS = {
    "counts": lambda rows: rows.with_time("ts", **MS).window(T).group_by("user").agg(n=mr.count()),
    "ids": lambda rows: rows.with_time("ts", **MS).window(T).group_by("v").agg(n=mr.count(), most=mr.max("page")),
    "ids in overlapping windows": lambda rows: (
        rows.with_time("ts", **MS)
        .window(mr.Sliding("4s", every="1s"))
        .group_by("v")
        .agg(s=mr.sum("ts"), least=mr.min("page"))
    ),
    "all rows": lambda rows: rows.with_time("ts", unit="ms", disorder=None).window(T).agg(n=mr.count(), s=mr.sum("v")),
    "overlapping": lambda rows: (
        rows.with_time("ts", **MS)
        .window(mr.Sliding("4s", every="1s"))
        .group_by("user")
        .agg(s=mr.sum("v"), least=mr.min("v"), mean=mr.mean("v"))
    ),
    "steps": lambda rows: (
        rows.where(mr.col("v") > 9)
        .with_time("ts", **MS)
        .with_columns(w=mr.col("v") * 2)
        .window(T)
        .group_by("user")
        .agg(s=mr.sum("w"))
        .where(mr.col("s") > 50)
        .with_columns(half=mr.col("s") / 2)
    ),
    "lists": lambda rows: (
        rows.with_time("ts", **MS)
        .window(T)
        .group_by("user")
        .agg(m=mr.median("v"), d=mr.distinct("v"), c=mr.collect("page"))
    ),
    "ends": lambda rows: (
        rows.with_time("ts", **MS)
        .window(mr.Sliding("4s", every="2s"))
        .group_by("user")
        .agg(f=mr.first("page"), l=mr.last("v"), c=mr.collect("v"))
    ),
    "last": lambda rows: rows.with_time("ts", **MS).window(T).group_by("user").agg(f=mr.first("v"), l=mr.last("page")),
    "sessions": lambda rows: (
        rows.with_time("ts", **MS)
        .window(mr.Sessions("60ms"))
        .group_by("user")
        .agg(n=mr.count(), pages=mr.collect("page"))
    ),
    "sessions of all rows": lambda rows: rows.with_time("ts", **MS).window(mr.Sessions("9ms")).agg(n=mr.count()),
    "days": lambda rows: (
        rows.with_time("ts", unit="s", disorder="1h")
        .window(mr.Tumbling("1d", zone="Europe/Berlin"))
        .group_by("user")
        .agg(n=mr.count())
    ),
    "functions": lambda rows: (
        rows.map(doubled)
        .filter(lambda row: row["v"] % 3)
        .with_time("ts", **MS)
        .window(T)
        .group_by("user")
        .agg(s=mr.sum("v"))
    ),
    "functions behind": lambda rows: (
        rows.with_time("ts", **MS).window(T).group_by("user").agg(v=mr.sum("v")).map(doubled)
    ),
}


def rows_of(folder):
    paths = [*folder.glob("epoch-*/part-*"), *folder.glob("part-*")]
    return sorted(line for path in paths for line in path.read_text().splitlines() if "window_start," not in line)


def run(sink, state, **how):
    """Stops the stream once on its way, so that it goes on from a snapshot."""
    stop_on_the_way(mr.submit([sink], state=state, epoch="1ms", **how))
    return mr.submit([sink], state=state, epoch="1ms", **how).drain()


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("name", "read"), thinned(PROGRAMS, [csv, jsonl]))
def test_a_drained_stream_has_the_rows_of_a_batch_job(tmp_path, monkeypatch, name, read):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    make_files(tmp_path)
    write = "write_csv" if read is csv and "functions" not in name else "write_jsonl"  # which needs no columns
    getattr(PROGRAMS[name](read(tmp_path)), write)(tmp_path / "batch", executor=mr.Inline())
    sink = getattr(PROGRAMS[name](read(tmp_path, follow=True)), write)(tmp_path / "out", run=False)
    assert (not plan_stream([sink.end]).functions) == ("functions" not in name)
    result = run(sink, tmp_path / "state")
    assert result.is_drained
    assert rows_of(tmp_path / "out") == rows_of(tmp_path / "batch") != []


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", ["counts", "overlapping", "lists"])
def test_windows_that_do_not_fit_are_spilled(tmp_path, monkeypatch, name):
    spills = []
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    monkeypatch.setattr(WindowState, "is_full", property(lambda state: not state.is_empty and not spills.append(1)))
    make_files(tmp_path)
    PROGRAMS[name](csv(tmp_path)).write_csv(tmp_path / "batch", executor=mr.Inline())
    run(PROGRAMS[name](csv(tmp_path, follow=True)).write_csv(tmp_path / "out", run=False), tmp_path / "state")
    assert rows_of(tmp_path / "out") == rows_of(tmp_path / "batch") != []
    assert len(spills) > 20
    assert not list(tmp_path.glob("state/**/999*"))


def last_values(folder, keys):
    """The rows of a stream that may change, without those that others replace."""
    found = {}
    for path in sorted(folder.glob("epoch-*/part-*")):
        for line in path.read_text().splitlines():
            row = json.loads(line)
            for start, end in row.pop("replaces", None) or ():
                found.pop((start, end, *[row[key] for key in keys]), None)
            row.pop("pane")
            found[(row["window_start"], row["window_end"], *[row[key] for key in keys])] = row
    return sorted(found.values(), key=str)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("windows", [T, mr.Sliding("4s", every="1s"), mr.Sessions("60ms")], ids=repr)
def test_updated_rows_end_equal_to_those_of_a_batch_job(tmp_path, monkeypatch, windows):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    make_files(tmp_path)

    def program(rows, **how):
        return rows.with_time("ts", **MS).window(windows, grace="1s", **how).group_by("user").agg(n=mr.count())

    program(jsonl(tmp_path)).write_jsonl(tmp_path / "batch", executor=mr.Inline())
    sink = program(jsonl(tmp_path, follow=True), early="1ms").write_jsonl(tmp_path / "out", run=False)
    run(sink, tmp_path / "state")
    kinds = {json.loads(line)["pane"] for line in rows_of(tmp_path / "out")}
    assert kinds == {"early", "on_time", "late"}
    assert last_values(tmp_path / "out", ["user"]) == sorted(map(json.loads, rows_of(tmp_path / "batch")), key=str)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("grace", ["0s", "1s"])
@pytest.mark.parametrize("form", ["parquet", "ipc"])
def test_a_stream_writes_columnar_files_with_the_rows_of_a_batch_job(tmp_path, form, grace):
    pytest.importorskip("pyarrow")
    make_files(tmp_path)
    rows = [
        read.with_time("ts", **MS).window(T, grace=grace).group_by("user").agg(n=mr.count())
        for read in (csv(tmp_path), csv(tmp_path, follow=True))
    ]
    run(getattr(rows[1], f"write_{form}")(tmp_path / "out", run=False), tmp_path / "state")
    found = getattr(mr, f"read_{form}")(tmp_path / "out").collect(mr.Inline())
    last = {(row["window_start"], row["user"]): row["n"] for row in found if row.get("pane") != "late"}
    last |= {(row["window_start"], row["user"]): row["n"] for row in found if row.get("pane") == "late"}
    assert last == {(row["window_start"], row["user"]): row["n"] for row in rows[0].collect(mr.Inline())}


def test_a_stream_joins_a_table_and_refuses_a_stream_without_a_bound(tmp_path):
    (path := tmp_path / "a.csv").write_text("k,v\n1,2\n")
    rows = mr.read_csv(path, follow=True)
    run(rows.join(mr.read_csv(path), on="k").write_jsonl(tmp_path / "out", run=False), tmp_path / "state")
    assert rows_of(tmp_path / "out") == ['{"k":1,"v":2,"v_right":2}']
    with pytest.raises(mr.UsageError, match="before="):
        plan_stream([rows.join(rows, on="k").write_jsonl(tmp_path / "other", run=False).end])


def test_a_union_of_a_stream_and_files_that_it_does_not_follow_is_refused(tmp_path):
    (path := tmp_path / "a.csv").write_text("k\n1\n")
    with pytest.raises(mr.UsageError, match="follow=True"):
        plan_stream(
            [mr.read_csv(path, follow=True).union(mr.read_csv(path)).write_csv(tmp_path / "out", run=False).end]
        )
