"""Views of streams answer as of whole epochs, in their program and in others, and go on after a crash."""

import datetime
import time

import pytest
from each import thinned
from killed_streams import clicks, make_inputs, stop_on_the_way, visits

import mrcore as mr
from mrcore.streaming.view import view, view_on_disk
from mrcore.streaming.view.view_rows import Change
from mrcore.streaming.view.view_table import ViewTable


def test_a_view_answers_queries_on_a_word_count_of_growing_files(tmp_path):
    """A word count of files that grow, of which programs ask for words; and the same on what is there."""
    logs = tmp_path / "logs"
    logs.mkdir()
    (logs / "a.log").write_text("The cat and the dog\n" * 50)
    words = mr.read_text(logs, follow=True).words(lower=True).count().changes(every="1ms")
    stream = words.submit(mr.View("words"), state=tmp_path / "state")
    while not stream.view.get("the"):
        pass
    elsewhere = mr.open_view(tmp_path / "state", "words")
    assert elsewhere["dog"] == stream.view[b"dog"] == 50
    assert stream.stop().outputs == ()
    with pytest.raises(mr.UsageError, match="not running"):
        elsewhere.get("dog")

    (logs / "b.log").write_text("a bird\n")
    stream = words.submit(mr.View("words"), state=tmp_path / "state")
    assert stream.drain().is_drained
    wanted = mr.read_text(logs).words(lower=True).count().collect(mr.Inline())
    view = stream.view
    assert view.scan() == wanted
    assert (len(view), view["bird"], "fish" in view, view.get("fish", 0)) == (6, 1, False, 0)
    assert view.scan("b", "d") == [(b"bird", 1), (b"cat", 50)]
    assert view.scan(limit=1) == wanted[:1]


def test_a_view_of_windows_has_the_rows_of_a_batch_job(tmp_path):
    make_inputs(tmp_path, 500)
    view = mr.View("clicks", keep="1h")
    stream = clicks(tmp_path, follow=True).submit(view, state=tmp_path / "state")
    stream.drain()
    wanted = clicks(tmp_path).collect(mr.Inline())
    assert stream.view.scan() == sorted(wanted, key=lambda row: (row["window_start"], row["user"]))
    row = wanted[7]
    assert stream.view[row["window_start"], row["user"]] == row
    start = datetime.datetime(1970, 1, 1, 0, 0, 1)
    assert stream.view.scan(start, start + datetime.timedelta(seconds=1)) == [
        one for one in stream.view.scan() if one["window_start"] == start
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("windows", "workers"), thinned([None, mr.Tumbling("1s"), mr.Sessions("1s")], [1, 2]))
def test_a_view_holds_more_rows_than_fit_in_memory(tmp_path, monkeypatch, windows, workers):
    def rows(**how):
        return clicks(tmp_path, **how) if windows is None else visits(tmp_path, windows, **how)

    make_inputs(tmp_path, 2000)
    monkeypatch.setattr(view_on_disk, "STORED_BYTES", 0)
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    monkeypatch.setattr(view, "ViewTable", lambda memory, store: ViewTable(9000, store))
    how = {"state": tmp_path / "state", "epoch": "0s", "snapshot": "10ms", "executor": mr.Local(workers=workers)}
    stop_on_the_way(rows(follow=True).submit(mr.View("clicks", keep="1d"), **how))
    stream = rows(follow=True).submit(mr.View("clicks", keep="1d"), **how)
    stream.drain()
    wanted = sorted(rows().collect(mr.Inline()), key=lambda row: (row["window_start"], row["user"]))
    assert [{name: row[name] for name in wanted[0]} for row in stream.view.scan()] == wanted
    assert sum(len(str(row)) for row in wanted) > 20_000
    assert stream.view[wanted[7]["window_start"], wanted[7]["user"]]["n"] == wanted[7]["n"]


def test_rows_of_old_windows_expire(tmp_path):
    make_inputs(tmp_path, 1000)
    stream = clicks(tmp_path, follow=True).submit(mr.View("clicks", keep="3s"), state=tmp_path / "state")
    first = datetime.datetime(1970, 1, 1)
    while not len(stream.view) or stream.view.scan(limit=1)[0]["window_end"] < first + datetime.timedelta(seconds=5):
        pass
    ends = {row["window_end"] for row in stream.view.scan()}
    assert max(ends) - min(ends) <= datetime.timedelta(seconds=4)
    stream.stop()


def test_a_keyed_view_keeps_the_newest_row_of_each_key(tmp_path):
    make_inputs(tmp_path, 500)
    stream = clicks(tmp_path, follow=True).submit(mr.View("users", key="user"), state=tmp_path / "state")
    stream.drain()
    last = {row["user"]: row for row in clicks(tmp_path).collect(mr.Inline())}  # sorted by window
    assert stream.view.scan() == [last[user] for user in sorted(last)]
    assert stream.view["3"] == last["3"]


def test_sessions_that_grow_replace_others(tmp_path):
    def add(*times):
        with (tmp_path / "in.csv").open("a") as file:
            file.writelines([f"{at},ann\n" for at in times])

    (tmp_path / "in.csv").write_text("ts,user\n")
    add(0, 8, 30)
    rows = mr.read_csv(tmp_path / "in.csv", types={"ts": int, "user": str}, follow=True)
    windows = rows.with_time("ts", unit="s", disorder="1s").window(mr.Sessions("5s"), grace="1m", early="1ms")
    stream = windows.group_by("user").agg(n=mr.count()).submit(mr.View("s", keep="1d"), state=tmp_path / "state")
    while len(stream.view) < 3:
        time.sleep(0.001)
    add(4, 41, 60, 90)  # the first one joins two of them
    stream.drain()
    assert [(row["window_start"].second, row["n"]) for row in stream.view.scan()] == [
        (0, 3),
        (30, 1),
        (41, 1),
        (0, 1),
        (30, 1),
    ]


def test_invalid_views_are_refused(tmp_path, monkeypatch):
    make_inputs(tmp_path, 100)
    rows = clicks(tmp_path, follow=True)
    with pytest.raises(mr.UsageError, match="keep='1d'"):
        rows.submit(mr.View("a"), state=tmp_path / "state")
    with pytest.raises(mr.UsageError, match="has no column 'usr': did you mean 'user'"):
        rows.submit(mr.View("a", key="usr"), state=tmp_path / "state")
    with pytest.raises(mr.UsageError, match="needs an unbounded dataset"):
        clicks(tmp_path).submit(mr.View("a", keep="1d"), state=tmp_path / "state")
    with pytest.raises(mr.UsageError, match="not running"):
        mr.open_view(tmp_path / "state")
    monkeypatch.setattr("mrcore.streaming.view.view_table.ROW_BYTES", 64 << 20)
    with pytest.raises(mr.BudgetError, match="do not fit in memory: it has 1 rows: raise the stream's memory"):
        rows.submit(mr.View("a", key="user"), state=tmp_path / "state").drain()


def test_several_views_have_names(tmp_path):
    make_inputs(tmp_path, 100)
    rows = clicks(tmp_path, follow=True)
    ends = [rows.submit(mr.View(name, key=key), run=False) for name, key in (("a", "user"), ("b", "n"))]
    stream = mr.submit(ends, state=tmp_path / "state")
    with pytest.raises(mr.UsageError, match="several views: choose one of 'a', 'b'"):
        stream.view  # noqa: B018
    assert len(mr.open_view(tmp_path / "state", "b")) >= 0
    with pytest.raises(mr.UsageError, match="no view 'c': choose one of 'a', 'b'"):
        mr.open_view(tmp_path / "state", "c")
    stream.drain()
    assert stream.view_named("a")["3"]["user"] == "3"


def test_an_expired_key_that_returns_with_an_older_window_is_restored(tmp_path):
    table = ViewTable(1 << 20)
    again = ViewTable(1 << 20)
    kept = []
    table.apply([Change(b"ann", b"90-100", 100)])
    kept.append(table.take_changes())
    table.forget(200)
    table.apply([Change(b"ann", b"40-50", 50)])
    for changes in (*kept, table.take_changes()):
        again.restore(changes)
    assert table.get(b"ann") == again.get(b"ann") == b"40-50"
