"""``upgrade=True`` changes the program of a stream, and keeps its positions, its open windows and its output."""

import json
import socket
import threading

import pytest
from killed_streams import lines_of
from watched_streams import SCHEMA, Crash, append, counts, crash, cut_behind, start, totals, until

import mrcore as mr
from mrcore.streaming.runner import state_folder

BOTH_ENDS = pytest.mark.parametrize("end", [lambda stream: stream.stop(), crash], ids=["stop", "crash"])


def rows(folder):
    return mr.read_csv(folder / "a.csv", schema=SCHEMA, follow=True)


def timed(dataset, disorder="0s"):
    return dataset.with_time("ts", unit="s", disorder=disorder)


def first_run(dataset, folder, end, **how):
    """Runs a stream until one window has closed, and the next one has a row of each user."""
    append(folder / "a.csv", (1, "ann"), (2, "bob"), (11, "ann"), (12, "bob"))
    stream = start(dataset, folder, snapshot="1h", **how)
    cut_behind(stream, 4)
    end(stream)
    append(folder / "a.csv", (13, "ann"), (14, "bob"))


def without(user, lock=None):
    return lambda row: (lock, row["user"] != user)[1]


@pytest.mark.sampled(4)
@BOTH_ENDS
@pytest.mark.parametrize(
    ("old", "new", "bob"),
    [
        (lambda rows: rows, lambda rows: rows.where(mr.col("user") != "bob"), 2),
        (lambda rows: rows.filter(without("bob")), lambda rows: rows.filter(without("eve")), 1),
        (lambda rows: rows.filter(without("bob")), lambda rows: rows, 1),
        (lambda rows: rows, lambda rows: rows.filter(without("bob")), 2),
    ],
    ids=["where", "body", "without filter", "with filter"],
)
def test_rows_that_were_read_stay_as_the_old_program_had_them(tmp_path, end, old, new, bob):
    first_run(counts(timed(old(rows(tmp_path)))), tmp_path, end)
    start(counts(timed(new(rows(tmp_path)))), tmp_path, upgrade=True).stop()
    start(counts(timed(new(rows(tmp_path)))), tmp_path).drain()
    assert totals(tmp_path) == {"ann": 3, "bob": bob}


@pytest.mark.parametrize(("is_added", "bob"), [(True, 12 + 3 * 14), (False, 3 * 12 + 14)])
def test_a_function_that_hides_the_columns_can_be_added_and_removed(tmp_path, is_added, bob):
    def run(has_function, **how):
        dataset = rows(tmp_path).flat_map(lambda row: [row] * 3) if has_function else rows(tmp_path)
        sums = timed(dataset).window(mr.Tumbling("10s")).group_by("user").agg(total=mr.sum("ts"))
        return mr.submit([sums.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state", **how)

    append(tmp_path / "a.csv", (12, "bob"))
    cut_behind(stream := run(not is_added, snapshot="1h"), 1)
    crash(stream)
    append(tmp_path / "a.csv", (14, "bob"))
    run(is_added, upgrade=True).stop()
    run(is_added).drain()
    assert [json.loads(line)["total"] for line in lines_of(tmp_path / "out", 0)] == [bob]


def test_a_changed_function_resumes_without_the_option_and_gets_a_note(tmp_path, capsys):
    first_run(counts(timed(rows(tmp_path).filter(without("bob")))), tmp_path, crash)
    start(counts(timed(rows(tmp_path).filter(without("eve")))), tmp_path).drain()
    assert totals(tmp_path) == {"ann": 3, "bob": 1}
    assert "functions, or values that they use, have changed" in capsys.readouterr().err


def test_published_epochs_stay_if_the_old_functions_could_not_be_kept(tmp_path, capsys):
    first_run(rows(tmp_path).filter(without("bob", threading.Lock())), tmp_path, crash)
    changed = rows(tmp_path).filter(without("ann"))
    with pytest.raises(mr.CorruptionError, match="upgrade=True"):
        start(changed, tmp_path).wait()
    start(changed, tmp_path, upgrade=True).drain()
    assert sorted(lines_of(tmp_path / "out")) == ["1,ann", "11,ann", "14,bob"]
    assert "the old program could not be replayed" in capsys.readouterr().err


@pytest.mark.slow
def test_a_larger_disorder_reopens_no_window(tmp_path):
    first_run(counts(timed(rows(tmp_path))), tmp_path, crash, executor=mr.Local(workers=2))
    append(tmp_path / "a.csv", (3, "ann"), (45, "ann"), (16, "bob"))
    result = start(counts(timed(rows(tmp_path), "1m")), tmp_path, upgrade=True).drain()
    assert (totals(tmp_path), result.counters["rows_late"]) == ({"ann": 4, "bob": 4}, 1)


@pytest.mark.parametrize("writes", [1, 2, 3])
def test_a_crash_during_the_upgrade_does_no_harm(tmp_path, monkeypatch, writes):
    first_run(counts(timed(rows(tmp_path))), tmp_path, crash)
    changed = counts(timed(rows(tmp_path).where(mr.col("user") != "bob"), "2s"))
    replace_file = state_folder.replace_file
    written = []

    def dying(path, data):
        if len(written) == writes - 1 and writes < 3:
            raise Crash
        written.append(replace_file(path, data))
        if len(written) == 2:
            raise Crash

    with monkeypatch.context() as patch, pytest.raises(Crash):
        patch.setattr(state_folder, "replace_file", dying)
        start(changed, tmp_path, upgrade=True).wait()
    start(changed, tmp_path, upgrade=writes == 1).drain()
    assert totals(tmp_path) == {"ann": 3, "bob": 2}


@pytest.mark.parametrize(
    ("change", "difference"),
    [
        (lambda rows: counts(timed(rows), mr.Tumbling("1m")), r"window\(.*10s.*\) -> window\(.*1m"),
        (lambda rows: timed(rows).window(mr.Tumbling("10s")).group_by("user").agg(n=mr.max("ts")), r"-> agg\(n=max"),
        (lambda rows: counts(timed(rows.with_columns(user=mr.col("ts")))), "user string -> user int"),
    ],
    ids=["window", "aggregate", "type"],
)
def test_an_incompatible_upgrade_is_refused_and_changes_nothing(tmp_path, change, difference):
    first_run(counts(timed(rows(tmp_path))), tmp_path, crash)
    with pytest.raises(mr.UsageError, match=f"{difference}.*incompatible with this: use a new state"):
        start(change(rows(tmp_path)), tmp_path, upgrade=True).wait()
    start(counts(timed(rows(tmp_path))), tmp_path).drain()
    assert totals(tmp_path) == {"ann": 3, "bob": 3}


@pytest.mark.slow
def test_a_stream_that_listens_is_upgraded_with_another_spelling_of_its_spool(tmp_path):
    def run(spool, line, least, **how):
        heard = mr.listen(f"unix:{tmp_path}/in", spool=tmp_path / spool, format="csv", schema=SCHEMA)
        stream = start(heard.where(mr.col("ts") > least).select("ts"), tmp_path, **how)
        stream.begun_state()
        with socket.socket(socket.AF_UNIX) as sender:
            sender.connect(f"{tmp_path}/in")
            sender.sendall(line)
        return stream

    stream = run("spool", b"1,ann\n", 0)
    until(lambda: lines_of(tmp_path / "out"))
    crash(stream)
    (tmp_path / "link").symlink_to(tmp_path / "spool")
    stream = run("link", b"2,ann\n3,ann\n", 2, upgrade=True)
    until(lambda: len(lines_of(tmp_path / "out")) > 1)
    stream.stop()
    assert lines_of(tmp_path / "out") == ["1", "3"]


def test_epochs_with_other_columns_are_not_merged(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.sinks.merged_epochs.FOLDERS_MIN", 2)
    first_run(rows(tmp_path).select("user"), tmp_path, crash)
    stream = start(rows(tmp_path).select("ts", "user"), tmp_path, upgrade=True, compact="1MiB", snapshot="1ms")

    def has_merged():
        append(tmp_path / "a.csv", (15, "a user with a name that makes this epoch as large as the first one"))
        return stream.cut() and any((tmp_path / "out").glob("epoch-*-*"))

    until(has_merged)
    stream.drain()
    assert min((tmp_path / "out").glob("epoch-*/part-*")).read_text() == "user\nann\nbob\nann\nbob\n"


def test_a_view_survives_an_upgrade_and_a_batch_job_recomputes_its_history(tmp_path):
    def view(dataset, **how):
        end = mr.View("users", at=tmp_path / "view")
        return dataset.changes().submit(end, state=tmp_path / "state", sync="none", **how)

    def grouped(dataset):
        return dataset.group_by("user").agg(n=mr.count())

    append(tmp_path / "a.csv", (1, "ann"), (2, "ann"))
    stream = view(grouped(rows(tmp_path)))
    cut_behind(stream, 2)
    crash(stream)
    append(tmp_path / "a.csv", (1, "ann"), (3, "ann"))
    changed = grouped(rows(tmp_path).where(mr.col("ts") > 1))
    stream = view(changed, upgrade=True)
    try:
        cut = cut_behind(stream, 4)
        assert stream.view["ann"]["n"] == 3
        changed.upto(cut).write_view(tmp_path / "view", executor=mr.Inline())
        assert mr.serve(tmp_path / "view")["ann"]["n"] == 2
    finally:
        stream.stop()
