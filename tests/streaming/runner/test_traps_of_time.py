"""Event time in streams that fall silent, go on for long, or have times that cannot be right."""

import math
import os
import signal
import threading
import time

import pytest
from killed_streams import ended, lines_of

import mrcore as mr
from mrcore.streaming.runner.control import ask_to_end
from mrcore.streaming.runner.loop import StreamLoop

SCHEMA = {"ts": int, "user": str}


def write(folder, *rows, name="a.csv"):
    (folder / "in").mkdir(exist_ok=True)
    path = folder / "in" / name
    is_new = not path.exists()
    with open(path, "a") as file:
        file.write(("ts,user\n" if is_new else "") + "".join([f"{at},{user}\n" for at, user in rows]))


def counts(folder, idle=None, disorder="0s", **how):
    rows = mr.read_csv(folder / "in", schema=SCHEMA, **how)
    timed = rows.with_time("ts", unit="s", idle=idle, disorder=disorder)
    return timed.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())


def stream(folder, idle=None, **how):
    sink = counts(folder, idle, follow=True).write_csv(folder / "out", run=False)
    return mr.submit([sink], state=folder / "state", epoch="0s", **how)


def rows_of(folder):
    """Start, user and number of each row."""
    return [(line[11:19], *line.split(",")[2:]) for line in lines_of(folder / "out")]


def wait_for(folder, rows):
    while len(rows_of(folder)) < rows:
        time.sleep(0.01)


@pytest.mark.slow
def test_the_last_window_of_a_silent_stream_ends_and_what_comes_later_is_late_also_after_a_crash(tmp_path):
    write(tmp_path, (9, "ann"), (9, "bob"))
    write(tmp_path, (9, "ann"), name="b.csv")
    pid = os.fork()
    if not pid:
        stream(tmp_path, "50ms", snapshot="1h").wait()
    wait_for(tmp_path, 2)
    os.kill(pid, signal.SIGKILL)
    assert ended(pid) == -signal.SIGKILL
    write(tmp_path, (4, "cat"), (1009, "dan"))
    again = stream(tmp_path, "50ms")
    wait_for(tmp_path, 3)
    assert again.drain().counters == {"rows_late": 1}, "nothing is open, and it ends all the same"
    assert rows_of(tmp_path) == [("00:00:00", "ann", "2"), ("00:00:00", "bob", "1"), ("00:16:40", "dan", "1")]


@pytest.mark.slow
@pytest.mark.parametrize("times", [(9,), (9, 9, 90_009)], ids=["a single row", "a row behind a quiet night"])
def test_the_last_row_of_a_silent_stream_comes_out(tmp_path, times):
    write(tmp_path, *[(at, "ann") for at in times])
    pid = os.fork()
    if not pid:
        stream(tmp_path, "50ms", snapshot="1h").wait()
    wait_for(tmp_path, len({*times}))
    os.kill(pid, signal.SIGKILL)
    assert ended(pid) == -signal.SIGKILL
    write(tmp_path, (times[-1], "bob"))
    assert stream(tmp_path, "50ms").drain().counters == {"rows_late": 1}, "its window is closed, also after a crash"
    assert [row[1] for row in rows_of(tmp_path)] == ["ann"] * len({*times})


def test_a_silent_stream_that_is_drained_gives_the_rows_of_open_windows(tmp_path):
    """The clock would close this window tomorrow."""
    write(tmp_path, (int(time.time()) + 86_400, "ann"))
    running = stream(tmp_path, "20ms", snapshot="1ms")
    running.cut()
    while not any(one.state == "idle" for one in running.stream.partitions):
        running.cut()
    assert rows_of(tmp_path) == []
    running.drain()
    assert [row[1:] for row in rows_of(tmp_path)] == [("ann", "1")]


@pytest.mark.slow
def test_a_window_that_would_have_closed_while_the_stream_was_down_closes_once(tmp_path):
    write(tmp_path, (9, "ann"))
    pid = os.fork()
    if not pid:
        stream(tmp_path, "300ms", snapshot="1ms").wait()
    while not list((tmp_path / "state" / "runs").glob("*.run")):
        time.sleep(0.001)
    assert rows_of(tmp_path) == []
    os.kill(pid, signal.SIGKILL)
    assert ended(pid) == -signal.SIGKILL
    time.sleep(1.1)  # the window ends a second behind its last row
    for _ in range(2):
        again = stream(tmp_path, "20ms")
        wait_for(tmp_path, 1)
        again.stop()
    assert stream(tmp_path, "20ms").drain().is_drained
    assert rows_of(tmp_path) == [("00:00:00", "ann", "1")]


def test_a_merged_session_is_emitted_while_the_stream_runs(tmp_path):
    def sessions(**how):
        timed = mr.read_csv(tmp_path / "in", schema=SCHEMA, **how).with_time("ts", unit="s", disorder="10s")
        return timed.window(mr.Sessions("5s")).group_by("user").agg(n=mr.count())

    write(tmp_path, (0, "ann"), (8, "ann"))
    sink = sessions(follow=True).write_csv(tmp_path / "out", run=False)
    running = mr.submit([sink], state=tmp_path / "state", epoch="0s", snapshot="1ms")
    while not any(file.offset for file in running.cut().files):
        pass
    write(tmp_path, (4, "ann"), (99, "bob"))
    wait_for(tmp_path, 1)
    assert rows_of(tmp_path) == [("00:00:00", "ann", "3")]
    running.drain()


@pytest.mark.slow
def test_a_stream_that_was_stopped_does_not_take_silent_files_for_idle(tmp_path):
    """Rows have come to both, and those of one are far ahead. None of the other one are late."""
    write(tmp_path, (1, "ann"), name="a.csv")
    write(tmp_path, (2, "ann"), name="b.csv")
    wait = StreamLoop._wait
    wanted = tmp_path / "stop"

    def wait_or_stop(loop):  # between two rounds: in the midst of one, it may have looked at only one file
        if wanted.exists():
            wanted.unlink()
            signal.pthread_kill(threading.get_ident(), signal.SIGSTOP)
        wait(loop)

    pid = os.fork()
    if not pid:
        try:
            StreamLoop._wait = wait_or_stop
            stream(tmp_path, "50ms").wait()
        finally:
            os._exit(0)
    while not (tmp_path / "state" / "socket").exists():
        time.sleep(0.001)
    time.sleep(0.5)  # both are idle
    wanted.touch()
    os.waitpid(pid, os.WUNTRACED)
    write(tmp_path, (1001, "ann"), name="a.csv")
    write(tmp_path, (3, "ann"), (1002, "ann"), name="b.csv")
    os.kill(pid, signal.SIGCONT)
    while ask_to_end(os.fsencode(tmp_path / "state"), drains=True) is None:
        time.sleep(0.01)
    ended(pid)
    assert sum(int(row[2]) for row in rows_of(tmp_path)) == 5


def test_times_before_1970_and_one_from_the_future_do_no_harm(tmp_path):
    """One wrong clock does not make all others late, and the last window that there is can be counted."""
    # of the years 1 to 9999
    first = -62_135_596_800
    last = 253_402_300_799
    never = (-(2**63), 2**63 - 1, 1 - 2**63)
    write(tmp_path, *[(at, "a") for at in (first, -11, -1, 0, *never, 5, 4_070_908_800, 6, 14, last)])
    assert stream(tmp_path).drain().counters == {"rows_untimed": len(never), "rows_future": 2}
    counts(tmp_path).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")
    assert [line.split(",")[0] for line in lines_of(tmp_path / "out")] == [
        "0001-01-01T00:00:00",
        "1969-12-31T23:59:40",
        "1969-12-31T23:59:50",
        "1970-01-01T00:00:00",
        "1970-01-01T00:00:10",
        "2099-01-01T00:00:00",
        "9999-12-31T23:59:50",
    ]


@pytest.mark.slow
def test_the_state_of_a_long_stream_stays_small(tmp_path):
    """Each window has other keys and comes in another file."""
    write(tmp_path, (0, "first"))
    running = stream(tmp_path, snapshot="1ms")
    sizes = []
    for window in range(1, 51):
        rows = [(10 * window, f"{window}-{user}") for user in range(200)]
        write(tmp_path, *rows, (10 * window + 10, "next"), name=f"{window:03}.csv")
        if window % 10 == 0:
            wait_for(tmp_path, 200 * window)
            time.sleep(0.05)
            files = [path.stat().st_size for path in (tmp_path / "state").rglob("*") if path.is_file()]
            sizes.append((len(files), sum(files)))
    running.drain()
    assert max(sizes[1:]) <= (sizes[0][0] + 3, 1.5 * sizes[0][1] + 20_000), sizes


def test_sums_of_sliding_windows_are_those_of_their_rows_alone(tmp_path):
    """A sum from which old rows are taken away again would have lost the small ones."""
    values = {0: 1e17, 4: 0.1, 9: 0.2, 11: -3e200, 13: 0.3, 24: 0.4, 29: 0.7}
    (tmp_path / "a.csv").write_text("ts,x\n" + "".join([f"{at},{value!r}\n" for at, value in values.items()]))

    def sums(**how):
        rows = mr.read_csv(tmp_path / "a.csv", schema={"ts": int, "x": float}, **how).with_time("ts", unit="s")
        return rows.window(mr.Sliding("10s", every="5s")).agg(x=mr.sum("x"))

    mr.submit([sums(follow=True).write_csv(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    found = [float(line.split(",")[2]) for line in lines_of(tmp_path / "out")]
    inside = [[value for at, value in values.items() if start <= at < start + 10] for start in range(-5, 30, 5)]
    assert found == [math.fsum(one) for one in inside if one]
    assert found == [row["x"] for row in sums().collect(mr.Inline())]
