"""Bad rows in streams: each is skipped and written down once, or ends the stream behind the good rows before it."""

import gzip
import itertools
import json
import os
import signal
import time

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from killed_streams import ended

import mrcore as mr
from mrcore.storage.epochs.dead_letters import DeadLetters
from mrcore.streaming.runner.loop import StreamLoop

HUGE = 1 << 62


def submit(rows, folder, workers=1, memory=None, **how):
    executor = mr.Local(workers=workers, memory=memory)
    return mr.submit([rows.write_jsonl(folder / "out", run=False)], state=folder / "state", executor=executor, **how)


def rows_in(folder):
    paths = sorted(folder.glob("out/epoch-*/part-*"))
    return [json.loads(line) for path in paths for line in path.read_bytes().splitlines()]


def ids_in(folder):
    return [row["id"] for row in rows_in(folder)]


def letters(folder):
    path = folder / "state" / "skipped.jsonl"
    return [json.loads(line) for line in path.read_bytes().splitlines()] if path.exists() else []


def lines(ids, form='{{"id":{}}}\n'):
    return "".join(map(form.format, ids)).encode()


def wait_for(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def of_json(path):
    return mr.read_jsonl(path, schema="id int", follow=True).select("id")


def of_csv(path):
    return mr.read_csv(path, schema="id int, name string", follow=True)


def checked(row):
    if row["id"] == HUGE:
        raise ValueError("too large")
    return row


def yields_first(row):
    yield row
    checked(row)


def checked_batch(batch):
    return pa.RecordBatch.from_pylist([checked(row) for row in batch.to_pylist()], batch.schema)


def of_text(path):
    return mr.read_text(path, encoding="utf-8", follow=True).map(json.loads)


def last_ids(rows):
    return rows.group_by("id").agg(n=mr.count()).changes(every="1h")


TOO_LARGE = b'{"id":%d}\n' % HUGE
KINDS = {
    "no json": (of_json, b"Segmentation fault\n", "not a JSON object"),
    "wrong type": (of_json, b'{"id":"x"}\n', "not of type int"),
    "expression": (lambda path: of_json(path).where(mr.col("id") * 4 > 0), TOO_LARGE, "overflowed int64"),
    "expression in groups": (lambda path: last_ids(of_json(path).where(mr.col("id") * 4 > 0)), TOO_LARGE, "int64"),
    "function": (lambda path: of_json(path).map(checked), TOO_LARGE, "ValueError: too large"),
    "generator": (lambda path: of_json(path).flat_map(yields_first), TOO_LARGE, "ValueError: too large"),
    "batches": (lambda path: of_json(path).map_batches(checked_batch), TOO_LARGE, "ValueError: too large"),
    "function in groups": (lambda path: last_ids(of_json(path).filter(checked)), TOO_LARGE, "ValueError: too large"),
    "text": (of_text, b"{\n", "JSONDecodeError"),
    "no utf-8": (of_text, b'"\xff"\n', "UnicodeDecodeError"),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", KINDS)
def test_rows_before_a_bad_row_are_emitted_and_skip_bad_resumes(tmp_path, kind):
    read, bad, reason = KINDS[kind]
    log = tmp_path / "a.log"
    good = lines(range(1, 1500))
    log.write_bytes(good + bad + lines(range(1500, 1600)) + bad + bad + lines([1600]))
    with pytest.raises(mr.MrcoreError, match=rf"{reason}.*a\.log.*skip_bad=100"):
        submit(read(log), tmp_path).drain()
    assert (ids_in(tmp_path), letters(tmp_path)) == (list(range(1, 1500)), [])
    with pytest.raises(mr.MrcoreError, match="bad row 3 since the stream began, which is more than skip_bad=2"):
        submit(read(log), tmp_path, skip_bad=2).drain()
    assert (ids_in(tmp_path), len(letters(tmp_path))) == (list(range(1, 1600)), 2)
    assert submit(read(log), tmp_path, skip_bad=3).drain().counters == {"records_skipped": 3}
    assert ids_in(tmp_path) == list(range(1, 1601))
    second = len(good + bad) + 100 * len(lines([1500]))
    assert [one["byte"] for one in letters(tmp_path)] == [len(good), second, second + len(bad)]
    for one in letters(tmp_path):
        assert (one["file"], one["text"]) == (str(log), bad[:-1].decode(errors="backslashreplace"))
        assert reason in one["reason"]


@pytest.mark.parametrize("kind", ["no json", "function"])
def test_a_bad_unterminated_last_line_fails_or_is_skipped(tmp_path, kind):
    read, bad, _ = KINDS[kind]
    (tmp_path / "a.log").write_bytes(lines([1, 2]) + bad[:-1])
    with pytest.raises(mr.MrcoreError, match="byte 18"):
        submit(read(tmp_path / "a.log"), tmp_path).drain()
    assert ids_in(tmp_path) == [1, 2]
    submit(read(tmp_path / "a.log"), tmp_path, skip_bad=1).drain()
    assert (ids_in(tmp_path), len(letters(tmp_path))) == ([1, 2], 1)


def windows_of(path, before=lambda rows: rows):
    rows = before(mr.read_csv(path, schema="ts int, n int", follow=True)).with_time("ts", unit="s", disorder="0s")
    return rows.with_columns(n=mr.col("n") * 4).window(mr.Tumbling("10s")).agg(total=mr.sum("n"))


@pytest.mark.slow
@pytest.mark.parametrize("before", [lambda rows: rows, lambda rows: rows.filter(lambda row: 1 / row["n"])])
def test_windows_and_a_batch_job_up_to_a_cut_leave_out_the_same_rows(tmp_path, before):
    (tmp_path / "a.csv").write_text(f"ts,n\n1,1\n2,x\n3,{HUGE}\n4,0\n5,2\n11,3,3\n12,4\n")
    totals = windows_of(tmp_path / "a.csv", before)
    stream = submit(totals, tmp_path, skip_bad="1%")
    wait_for(lambda: rows_in(tmp_path))
    cut = stream.cut()
    stream.drain()
    assert [row["total"] for row in rows_in(tmp_path)] == [12, 16]
    assert [row["total"] for row in totals.upto(cut).collect()] == [12, 16]
    assert {"2,x", f"3,{HUGE}", "11,3,3"} <= {one["text"] for one in letters(tmp_path)}


@pytest.mark.parametrize(
    "behind",
    [
        lambda rows: rows.filter(lambda row: 1 / (row["total"] - 8)),
        lambda rows: rows.where(mr.col("total") % 12 * HUGE >= 0),
    ],
    ids=["function", "expression"],
)
def test_a_failure_after_windows_skips_the_row_of_the_window(tmp_path, behind):
    (tmp_path / "a.csv").write_text("ts,n\n1,3\n11,2\n21,6\n")
    with pytest.raises(mr.MrcoreError, match="skip_bad=100"):
        submit(behind(windows_of(tmp_path / "a.csv")), tmp_path).drain()
    assert submit(behind(windows_of(tmp_path / "a.csv")), tmp_path, skip_bad=1).drain().counters["records_skipped"] == 1
    assert [row["total"] for row in rows_in(tmp_path)] == [12, 24]
    assert [json.loads(one["text"])["total"] for one in letters(tmp_path)] == [8]


def test_a_late_row_on_which_an_expression_fails_is_a_dead_letter(tmp_path):
    (tmp_path / "a.csv").write_text(f"ts,id\n20,0\n20,{HUGE}\n1,{HUGE}\n2,1\n")
    timed = mr.read_csv(tmp_path / "a.csv", follow=True).with_time("ts", unit="s", disorder="0s")
    submit(timed.window(mr.Tumbling("10s")).late().select(id=mr.col("id") * 4), tmp_path, skip_bad=1).drain()
    assert (ids_in(tmp_path), [json.loads(one["text"])["id"] for one in letters(tmp_path)]) == ([4], [HUGE])


def test_a_sum_that_overflows_is_an_error_with_a_remedy(tmp_path):
    (tmp_path / "a.csv").write_text("ts,n\n" + f"1,{HUGE // 4}\n" * 3)
    with pytest.raises(mr.MrcoreError, match=r"a sum overflowed int64: .*cast\(float\)"):
        submit(windows_of(tmp_path / "a.csv"), tmp_path, skip_bad=1).drain()


def test_a_function_that_merges_values_is_not_blamed_on_a_row(tmp_path):
    (tmp_path / "a.log").write_text("1\n0\n")
    pairs = mr.read_text(tmp_path / "a.log", follow=True).map(lambda line: ("key", int(line)))
    end = pairs.reduce_by_key(lambda a, b: a // b).changes().write_tsv(tmp_path / "out", run=False)
    with pytest.raises(mr.UserCodeError, match="of key 'key'"):
        mr.submit([end], state=tmp_path / "state", skip_bad=5).drain()
    assert letters(tmp_path) == []


def test_only_the_word_that_fails_is_left_out_of_its_line(tmp_path):
    (tmp_path / "a.log").write_text("1 2\n3 x 4 y\n5\n")
    numbers = mr.read_text(tmp_path / "a.log", follow=True).words().map(lambda word: {"id": int(word)})
    submit(numbers, tmp_path, skip_bad=1).drain()
    assert (ids_in(tmp_path), [one["text"] for one in letters(tmp_path)]) == ([1, 2, 3, 4, 5], ["3 x 4 y"])


@pytest.mark.parametrize(
    ("bad", "good_rows"),
    [(range(10), None), (range(0, 150_000, 101), None), (range(11), 0), (range(149_000, 150_000), 149_000)],
    ids=["at the start", "steady", "too many at the start", "all from some time on"],
)
def test_a_rate_is_a_share_of_the_last_rows(tmp_path, bad, good_rows):
    count = max(1000, bad.stop)
    bad = set(bad)
    (tmp_path / "a.log").write_text("".join(["?\n" if row in bad else '{"id":1}\n' for row in range(count)]))
    total = of_json(tmp_path / "a.log").group_by("id").agg(n=mr.count()).changes(every="1h")
    if good_rows is not None:
        if good_rows:  # 1,000 are less than 1% of all rows, but more than 1% of the last 100,000
            with (tmp_path / "a.log").open("a") as log:
                log.write("?\n")
            bad.add(count)
            count += 1
        with pytest.raises(mr.BadRecordError, match=r"more than skip_bad='1%' allows.*skip_bad='10%'"):
            submit(total, tmp_path, skip_bad="1%").drain()
        assert len(letters(tmp_path)) == len(bad) - 1
    submit(total, tmp_path, skip_bad="1%" if good_rows is None else "10%").drain()
    assert (rows_in(tmp_path)[-1]["n"], len(letters(tmp_path))) == (count - len(bad), len(bad))


@pytest.mark.slow
def test_workers_share_one_limit(tmp_path):
    (tmp_path / "in").mkdir()
    for number in range(4):
        (tmp_path / "in" / f"{number}.log").write_bytes(lines([number]) + b"?\n" + lines([10 + number]))
    with pytest.raises(mr.BadRecordError, match="bad row 4 "):
        submit(of_json(tmp_path / "in"), tmp_path, workers=2, skip_bad=3).drain()
    assert len(letters(tmp_path)) == 3
    submit(of_json(tmp_path / "in"), tmp_path, workers=2, skip_bad=4).drain()
    assert sorted(ids_in(tmp_path)) == [0, 1, 2, 3, 10, 11, 12, 13]
    assert len({one["file"] for one in letters(tmp_path)}) == len(letters(tmp_path)) == 4


def test_a_stray_quote_does_not_hold_up_a_log(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.QUOTE_S", 0.0)
    log = tmp_path / "a.csv"
    log.write_text('id,name\n1,"two\nlines"\n2,"oops\n3,c\n4,d\n')
    stream = submit(of_csv(log), tmp_path, skip_bad=1, snapshot="1h")
    wait_for(lambda: ids_in(tmp_path) == [1, 3, 4])
    with log.open("a") as file:  # a replay must not take this for the end of the quote
        file.write('5,e"\n')
    with pytest.raises(mr.BadRecordError):
        stream.wait()
    submit(of_csv(log), tmp_path, skip_bad=2).drain()
    assert (ids_in(tmp_path), [one["text"] for one in letters(tmp_path)]) == ([1, 3, 4], ['2,"oops', '5,e"'])


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("read", "name"), [(of_json, "a.log"), (of_text, "a.log"), (of_json, "a.log.gz")])
def test_a_line_larger_than_the_memory_counts_as_a_bad_row(tmp_path, read, name):
    text = lines([1]) + b"x" * (9 << 20) + b"\n" + lines([2]) + b"y" * (5 << 20)
    (tmp_path / name).write_bytes(gzip.compress(text, 1) if name.endswith("gz") else text)
    with pytest.raises(mr.BudgetError, match=r"byte 9: .*skip_bad=100"):
        submit(read(tmp_path / name), tmp_path, memory="16MiB").drain()
    assert ids_in(tmp_path) == [1]
    with pytest.raises(mr.BudgetError, match="bad row 2"):
        submit(read(tmp_path / name), tmp_path, memory="16MiB", skip_bad=1).drain()
    submit(read(tmp_path / name), tmp_path, memory="16MiB", skip_bad=2).drain()
    assert (ids_in(tmp_path), [one["text"][:2] for one in letters(tmp_path)]) == ([1, 2], ["xx", "yy"])


def test_an_unreadable_parquet_value_counts_as_a_bad_row(tmp_path):
    names = pa.array([b"a", b"\xff", b"c", b"\xfe"]).view(pa.string())
    pq.write_table(pa.table({"id": [1, 2, 3, 4], "name": names}), tmp_path / "a.parquet")
    rows = mr.read_parquet(tmp_path / "a.parquet", follow=True)
    with pytest.raises(mr.InputError, match=r"row 4, column name.*bad row 2"):
        submit(rows, tmp_path, skip_bad=1).drain()
    submit(rows, tmp_path, skip_bad=2).drain()
    assert (ids_in(tmp_path), [one["row"] for one in letters(tmp_path)]) == ([1, 3], [2, 4])


def killed(run, action, count, *, is_behind):
    """Runs a stream in a process that dies before or behind an action, when that comes for the count-th time."""
    pid = os.fork()
    if not pid:
        try:
            owner, name = (DeadLetters, "append") if action == "letters" else (StreamLoop, "_perform")
            real = getattr(owner, name)
            seen = itertools.count(1)

            def dying(self, first, *more):
                is_due = action in ("letters", type(first).__name__) and next(seen) == count
                found = real(self, first, *more) if is_behind or not is_due else None
                if is_due:
                    os.kill(os.getpid(), signal.SIGKILL)
                return found

            setattr(owner, name, dying)
            run()
        finally:
            os._exit(1)
    assert ended(pid) == -signal.SIGKILL


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "is_behind"),
    [("letters", False), ("letters", True), ("WriteJournal", True), ("Publish", True), ("Compact", True)],
)
def test_kills_neither_lose_nor_repeat_a_dead_letter(tmp_path, monkeypatch, action, is_behind):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 256)
    bad = {0: b"?\n", 3: TOO_LARGE}
    log = tmp_path / "a.log"
    written = [bad.get(row % 7) or lines([row]) for row in range(400)]
    log.write_bytes(b"".join(written[:100]))
    rows = of_json(log).map(checked)
    good = [row for row in range(400) if row % 7 not in bad]

    def run(step=2):
        """Appends a few rows for each epoch, so that the action comes often however fast they are read."""
        snapshot = "1us" if action == "Compact" else "1h"
        stream = submit(rows, tmp_path, skip_bad=400 - len(good), epoch="0s", snapshot=snapshot)
        for first in range(log.read_bytes().count(b"\n"), 400, step):
            with log.open("ab") as file:
                file.write(b"".join(written[first : first + step]))
            stream.cut()
        return stream.drain()

    for count in (1, 2):
        killed(run, action, count, is_behind=is_behind)
    assert run(400).counters == {"records_skipped": 400 - len(good)}
    assert ids_in(tmp_path) == good
    assert len({one["byte"] for one in letters(tmp_path)}) == len(letters(tmp_path)) == 400 - len(good)


def test_a_row_that_was_skipped_stays_skipped_if_its_function_recovers(tmp_path):
    (tmp_path / "a.log").write_bytes(lines([1, 2, 3]))
    (flag := tmp_path / "2").touch()
    rows = of_json(tmp_path / "a.log").filter(lambda row: 1 / (not (tmp_path / str(row["id"])).exists()))
    killed(lambda: submit(rows, tmp_path, skip_bad=1).drain(), "Publish", 1, is_behind=True)
    flag.unlink()
    submit(rows, tmp_path).drain()
    assert (ids_in(tmp_path), len(letters(tmp_path))) == ([1, 3], 1)


def test_a_start_removes_only_its_own_unfinished_dead_letters(tmp_path):
    path = tmp_path / "skipped.jsonl"
    kept = b'mine\n{"stream":"b","epoch":9,"x":1}\n{"stream":"a","epoch":2,"x":1}\n'
    for unfinished in (b"", b'{"str', b'{"stream":"a","epoch":3,"x":1}\n' * 70_000 + b'{"stream":"a","epoch":3'):
        path.write_bytes(kept + unfinished)
        DeadLetters(None, bytes(tmp_path), "a", 2, 1)
        assert path.read_bytes() == kept


def test_the_command_names_its_flag_and_the_dead_letter_file(shell):
    tmp_path = shell.folder
    (tmp_path / "rows.py").write_text(
        "import mrcore as mr\ndef rows(paths):\n"
        "    return mr.read_jsonl(paths, schema='id int', follow=True).select('id')\n"
    )
    (tmp_path / "a.log").write_bytes(b"?\n" + lines([1]))
    run = ("stream", "run", "rows.py", "a.log", "-o", "out", "--state", "state", "--format", "jsonl", "--drain")
    failed = shell.run(*run)
    assert (failed.status, b"--skip-bad 1%" in failed.err) == (3, True)
    assert b"bad/rows.jsonl" in shell.run(*run, "--skip-bad", "1%", "--skipped", "bad/rows.jsonl").err
    assert (ids_in(tmp_path), json.loads((tmp_path / "bad" / "rows.jsonl").read_text())["text"]) == ([1], "?")


@pytest.mark.parametrize("value", [-1, 0.01, True, "1", "one%", "101%", "0.00001%"])
def test_an_invalid_skip_limit_is_refused(tmp_path, value):
    (tmp_path / "a.log").write_bytes(lines([1]))
    with pytest.raises(mr.UsageError, match=r"skip (limit|rate)"):
        mr.read_jsonl(tmp_path / "a.log").collect(mr.Local(skip_bad=value))


def test_a_batch_job_takes_a_rate(tmp_path):
    (tmp_path / "a.log").write_bytes(lines(range(1980)) + b"?\n" * 20)
    rows = mr.read_jsonl(tmp_path / "a.log", schema="id int").agg(n=mr.count("id"))
    assert rows.collect(mr.Local(skip_bad="1%")) == [{"n": 1980}]
    with pytest.raises(mr.BadRecordError, match=r"20 of 2,000 rows are malformed, more than '0\.9%'"):
        rows.collect(mr.Local(skip_bad="0.9%"))
