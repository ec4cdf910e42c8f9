"""Batch jobs on a source of messages. The same rows in files, a file for each partition, say what is right."""

import contextlib
import datetime
import json
import os
from pathlib import Path

import msgspec
import pytest
from log_source import Collected, LogSource, offsets_of, wait_for

import mrcore as mr
from mrcore import col
from mrcore.connectors import outages
from mrcore.connectors.files.cut import Cut
from mrcore.formats.discovery.message_ranges import MessageRange

HERE = mr.Inline()
ONE_WORKER = mr.Local(workers=1, speculation="off")
N = {"n": int}


@pytest.fixture
def logs(tmp_path):
    return LogSource(tmp_path / "logs", batch=170)


def rows(*bounds):
    return [{"n": n} for n in range(*bounds)]


def events(partition, count=500):
    return [
        {"ts": 10 * n - 30 * (n % 7), "user": f"u{n % 13}", "n": 1000 * partition + n, "text": f'a "b", w{n % 5}\nc'}
        for n in range(count)
    ]


def parts(folder):
    return {path.name: path.read_bytes() for path in Path(folder).glob("part-*")}


def timed(data):
    return data.with_time("ts", unit="s", disorder="40s")


def numbered_by_user(data):
    class Numbered(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            ctx.state = (ctx.state or 0) + 1
            yield {"n": row["n"], "number": ctx.state}

    return timed(data).group_by("user").process(Numbered(), schema={"n": int, "number": int})


QUERIES = {
    "rows": lambda data: data,
    "groups": lambda data: data.group_by("user").agg(first=col("n").first(), last=col("n").last(), sum=col("n").sum()),
    "sort": lambda data: data.sort("user", "n"),
    "join": lambda data: data.join(data.group_by("user").agg(most=col("n").max()), on="user").sort("n"),
    "function": lambda data: data.map(lambda row: row["n"]),
    "batches": lambda data: data.select("n").map_batches(lambda batch: batch),
    "words": lambda data: data.field("text").words().count(),
    "windows": lambda data: timed(data).window(mr.Tumbling("1m")).group_by("user").count(),
    "process": numbered_by_user,
    "index": lambda data: data.with_row_index().tail(600),
    "limit": lambda data: data.limit(700),
    "corpus": lambda data: data.dedup(),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", QUERIES)
def test_a_query_gives_what_it_gives_for_files(logs, tmp_path, name):
    (tmp_path / "in").mkdir()
    for partition in range(3):
        logs.append(events(partition), str(partition))
        lines = [json.dumps(row) + "\n" for row in events(partition)]
        (tmp_path / "in" / f"{partition}.jsonl").write_text("".join(lines))
    logs.create("3")
    expected = QUERIES[name](mr.read_jsonl(tmp_path / "in")).collect(HERE)
    assert expected and QUERIES[name](mr.read_source(logs)).collect(HERE) == expected


@pytest.mark.parametrize("kind", ["csv", "jsonl", "parquet"])
def test_small_splits_have_each_message_once(logs, tmp_path, kind):
    logs.append([value for row in events(0) for value in (row, ..., None)] + [...] * 400)
    result = getattr(mr.read_source(logs), f"write_{kind}")(tmp_path / "out", split=5000, executor=HERE)
    assert len(result.outputs) > 5 and result.counters["tombstones_skipped"] == 500
    assert getattr(mr, f"read_{kind}")(tmp_path / "out").collect(HERE) == events(0)


def test_formats_of_times_and_types_of_items_are_inferred_from_messages(logs, tmp_path):
    days = [f"{day:02}/01/2026" for day in range(1, 21)]
    logs.append([{"day": day, "items": [{"n": 1}]} for day in days])
    assert mr.read_source(logs).select("items").explode("items").unnest("items").take(1, HERE) == rows(1, 2)
    texts = LogSource(tmp_path / "texts")
    texts.append([day.encode() for day in days])
    csv = mr.read_source(texts, format="csv", schema={"day": str}, metadata=True)
    for data in mr.read_source(logs), csv, mr.read_source(texts, format="text").rename({"value": "day"}):
        assert data.select(col("day").str.to_date()).take(2, HERE)[1] == {"day": datetime.date(2026, 1, 2)}


def test_the_spans_of_a_range_have_each_offset_once():
    whole = MessageRange(0, "0", "", 5, 12, 3)
    for cut in range(whole.size + 1):
        assert [*whole.offsets_in(0, cut), *whole.offsets_in(cut, whole.size)] == list(range(5, 12))


def test_csv_with_quoted_lines_and_text_in_small_splits(logs, tmp_path):
    logs.append([b'%d,"a\nb"' % n for n in range(300)])
    data = mr.read_source(logs, format="csv", schema={"n": int, "text": str}, metadata=True)
    data.where(col("n") == col("offset")).write_jsonl(tmp_path / "out", split=200, executor=HERE)
    assert mr.read_jsonl(tmp_path / "out").select("n", "text").collect(HERE) == [
        {"n": n, "text": "a\nb"} for n in range(300)
    ]
    assert dict(mr.read_source(logs, format="text").field("value").words().count().collect(HERE))['b"'] == 300


def test_output_and_samples_do_not_depend_on_workers_or_splits(logs, tmp_path):
    for partition in range(2):
        logs.append(events(partition, 3000), str(partition))
    data = mr.read_source(logs, decode=lambda value: json.loads(value))
    for name, query in {"sample": data.sample(0.3), "groups": data.group_by("n").count()}.items():
        query.write_csv(tmp_path / f"{name}1", single=True, executor=HERE)
        query.write_csv(tmp_path / f"{name}2", single=True, split=20_000, executor=mr.Local(workers=2))
        assert (tmp_path / f"{name}1").read_bytes() == (tmp_path / f"{name}2").read_bytes()
    assert 1500 < mr.read_csv(tmp_path / "sample1").size(HERE) < 2100


def test_two_datasets_of_one_source_keep_their_own_offsets(logs):
    logs.append(rows(5))
    every = mr.read_source(logs, schema=N).group_by("n").count()
    none = mr.read_source(LogSource(logs.folder, start="latest"), schema=N).group_by("n").count()
    assert every.union(none).size(HERE) == none.union(every).size(HERE) == 5


def test_the_first_rows_need_only_the_first_messages(logs):
    logs.append([*rows(5000), b"malformed"])
    logs.append([b"malformed"], "1")
    data = mr.read_source(logs, schema=N)
    assert data.take(3, HERE) == data.limit(3).collect(HERE) == rows(3)
    with pytest.raises(mr.BadRecordError, match=r"source://logs/0, offset 5000: malformed.*skip_bad="):
        data.size(HERE)


def test_an_empty_source_has_no_rows(logs):
    data = mr.read_source(logs, schema=N)
    assert data.collect(HERE) == []
    logs.create()
    assert data.size(HERE) == 0 and data.group_by("n").count().collect(HERE) == []


def test_explain_names_partitions_and_offsets(logs):
    logs.append(rows(1200))
    assert "input      1 partition, 1,200 offsets" in mr.read_source(logs).explain()


def test_skipped_messages_are_reported_with_partition_and_offset(logs, tmp_path):
    logs.append([{"n": 1}, ..., b"{", {"n": 2}, {"n": "x"}, {"n": 0}], "7")
    data = mr.read_source(logs, schema=N).map(lambda row: 2 // row["n"])
    result = data.write_text(tmp_path / "out", executor=mr.Local(workers=1, skip_bad=3))
    places = [(one["source"], one["partition"], one["offset"]) for one in result.skipped]
    assert places == [("source://logs", 7, offset) for offset in (2, 4, 5)]
    assert list(parts(tmp_path / "out").values()) == [b"2\n1\n"]
    with pytest.raises(mr.UserCodeError, match="source://logs/7, offset 0"):
        mr.read_source(logs, schema=N).map(lambda row: row["other"]).take(1, HERE)


def test_a_message_that_does_not_fit_the_memory_is_named(logs):
    logs.append([{"n": 1}, {"n": 2, "text": "x" * (3 << 20)}])
    data = mr.read_source(logs, schema=N)
    with pytest.raises(mr.BudgetError, match=r"a message of 3,145,7\d\d bytes is too large: source://logs/0, offset 1"):
        data.collect(mr.Inline(memory="20MiB"))
    assert data.collect(mr.Inline(memory="200MiB")) == rows(1, 3)


# ---- changes during a job


def during_the_job(logs, change, *, at=0):
    """Returns the rows of the logs. A function changes these when it gets a row for the first time."""
    mark = logs.folder / "changed"

    def step(row):
        if row["n"] == at and not mark.exists():
            mark.touch()
            change()
        return row

    return mr.read_source(logs, schema=N).map(step)


def test_messages_that_arrive_during_a_job_are_in_none_of_its_scans(logs):
    logs.append(rows(400))
    data = mr.read_source(logs, schema=N)

    def grow(row):
        if row["n"] == 0:
            logs.append(rows(400, 410))
            logs.append(rows(500, 510), "1")
        return row["n"]

    counts = data.map(grow).count().map(lambda pair: pair[0])
    assert counts.union(data.map(lambda row: -row["n"])).size(HERE) == 800


def test_a_task_that_is_repeated_reads_the_same_messages(logs):
    later = rows(400, 410)

    def die():
        logs.append(later)
        os.kill(os.getpid(), 9)

    logs.append(rows(400))
    assert during_the_job(logs, die, at=200).collect(ONE_WORKER) == rows(400)


def recreate(logs):
    logs.create()
    logs.append(rows(1000, 2000))


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (lambda logs: logs.expire(300), "expired: source://logs/0: .* from offset 170, but .* has offsets 300 to 399"),
        (recreate, r"created again.* offsets 0 to 399 of source://logs/0 with ID \w+, but its ID is \w+, .* 0 to 999"),
        (lambda logs: logs.change(lambda lines: lines[:200]), "truncated .* 0 to 399 .* but .* has offsets 0 to 199"),
    ],
)
def test_messages_that_expire_during_a_job_are_an_error(logs, tmp_path, change, error):
    logs.append(rows(400))
    with pytest.raises(mr.InputError, match=error):
        during_the_job(logs, lambda: change(logs)).write_jsonl(tmp_path / "out", executor=HERE)
    assert not parts(tmp_path / "out")


def interrupted(logs, out, monkeypatch):
    """Returns a dataset whose job has met an outage in its last tasks."""
    monkeypatch.setattr(outages, "BATCH_S", 0.3)
    logs.append(rows(1000))
    data = during_the_job(logs, (logs.folder / "down").touch, at=700)
    with pytest.raises(mr.InputUnavailableError, match=r"the logs are down.*resume"):
        data.write_jsonl(out, split=2000, executor=ONE_WORKER)
    (logs.folder / "down").unlink()
    return data


def test_a_resumed_job_keeps_its_offsets_and_its_finished_tasks(logs, tmp_path, monkeypatch):
    data = interrupted(logs, tmp_path / "out", monkeypatch)
    logs.append(rows(1000, 1100))
    logs.append(rows(5), "1")
    logs.expire(100)
    data.write_jsonl(tmp_path / "out", split=2000, resume=True, executor=ONE_WORKER)
    assert mr.read_jsonl(tmp_path / "out").collect(HERE) == rows(1000)


def test_a_job_is_not_resumed_on_another_log(logs, tmp_path, monkeypatch):
    data = interrupted(logs, tmp_path / "out", monkeypatch)
    recreate(logs)
    with pytest.raises(mr.MrcoreError, match=r"source://logs/0: the ID of its log is \w+, .* was \w+"):
        data.write_jsonl(tmp_path / "out", split=2000, resume=True, executor=ONE_WORKER)


def test_a_complete_output_is_not_taken_for_that_of_a_longer_log(logs, tmp_path):
    logs.append(rows(5))
    data = mr.read_source(logs)
    data.write_csv(tmp_path / "out", executor=HERE)
    assert data.write_csv(tmp_path / "out", resume=True, executor=HERE).was_complete
    logs.append(rows(2))
    with pytest.raises(mr.MrcoreError, match="its offsets are 0 up to 7, but the earlier run read 0 up to 5"):
        data.write_csv(tmp_path / "out", resume=True, executor=HERE)


# ---- with streams


@contextlib.contextmanager
def running(stream):
    try:
        yield stream
    finally:
        stream.stop()


def test_the_table_of_a_stream_is_read_again_when_it_is_refreshed(logs, tmp_path):
    names = LogSource(tmp_path / "names")
    names.append([{"n": 0, "name": "old"}])
    logs.append(rows(1))
    got = Collected()
    joined = mr.read_source(logs, schema=N, follow=True).join(mr.read_source(names), on="n", refresh="50ms")
    with running(got.start(joined, tmp_path / "state")) as stream:
        wait_for(stream, lambda: got.rows)
        names.append([{"n": 1, "name": "new"}])
        wait_for(stream, lambda: logs.append(rows(1, 2)) or "new" in got.column("name"))
    assert got.rows[0] == {"n": 0, "name": "old"}


def test_a_job_up_to_a_cut_has_the_rows_of_a_stream_that_began_late_and_was_restarted(tmp_path):
    logs = LogSource(tmp_path / "logs", start="latest")
    logs.append(rows(5))
    data = mr.read_source(logs, schema=N, follow=True)
    got = Collected()
    for before, end in (5, 10), (10, 15):
        with running(got.start(data, tmp_path / "state", skip_bad=1)) as stream:
            wait_for(stream, lambda stream=stream, before=before: offsets_of(stream) == [before])
            logs.append([*rows(before, end - 1), b"bad" if before == 5 else {"n": end - 1}])
            wait_for(stream, lambda stream=stream, end=end: offsets_of(stream) == [end])
            cut = Cut.decode(stream.cut().encode())
    logs.append(rows(15, 20))
    logs.append(rows(3), "1")
    assert data.upto(cut).collect(HERE) == got.rows == rows(5, 9) + rows(10, 15)
    logs.expire(7)
    with pytest.raises(mr.InputError, match=r"expired: .* from offset 5, but .* has offsets 7 to 19"):
        data.upto(cut).collect(HERE)
    (tmp_path / "a.csv").write_text("n\n1\n")
    with pytest.raises(mr.UsageError, match="does not follow"):
        mr.read_csv(tmp_path / "a.csv", follow=True).upto(cut)


def test_a_cut_covers_both_messages_and_files(logs, tmp_path):
    logs.append(rows(5))
    path = tmp_path / "more.jsonl"
    path.write_text('{"n": 100}\n')
    both = mr.read_source(logs, schema=N, follow=True).union(mr.read_jsonl(path, schema=N, follow=True))
    got = Collected()
    with running(got.start(both, tmp_path / "state")) as stream:
        wait_for(stream, lambda: len(got.rows) == 6)
        cut = stream.cut()
    logs.append(rows(5, 9))
    with path.open("a") as file:
        file.write('{"n": 101}\n')
    assert both.upto(cut).collect(HERE) == [*rows(5), {"n": 100}]


def test_a_cut_of_an_earlier_release_decodes():
    assert Cut.decode(msgspec.msgpack.encode([3, [], 0, "", [], None, [], 2])) == Cut(3, (), 0, skipped=2)
