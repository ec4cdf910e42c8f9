"""Several ends of one stream get the same rows, whatever dies."""

import json
import os
import signal
import time

import pytest
from each import some
from killed_streams import GrowingInputs, clicks, ended, files_of, lines_of, make_inputs, start, stop_on_the_way

import mrcore as mr
from mrcore.streaming.view.view import ViewRequest


def test_a_stream_writes_to_sinks_of_different_formats(tmp_path):
    make_inputs(tmp_path, 500)
    rows = clicks(tmp_path, follow=True)
    ends = [rows.write_jsonl(tmp_path / "a", run=False), rows.write_csv(tmp_path / "b", run=False)]
    stop_on_the_way(mr.submit(ends, state=tmp_path / "state", epoch="1ms"))
    result = mr.submit(ends, state=tmp_path / "state", epoch="1ms").drain()
    assert result.outputs == (str(tmp_path / "a"), str(tmp_path / "b"))
    clicks(tmp_path).write_csv(tmp_path / "batch", executor=mr.Inline())
    clicks(tmp_path).write_jsonl(tmp_path / "batch-lines", executor=mr.Inline())
    assert lines_of(tmp_path / "b") == lines_of(tmp_path / "batch") != []
    assert lines_of(tmp_path / "a", head=0) == lines_of(tmp_path / "batch-lines", head=0)
    with pytest.raises(mr.UsageError, match="was drained"):
        mr.submit(ends, state=tmp_path / "state").wait()


def all_ends(folder, dies=0):
    """Files, a view, and a function that notes what it gets, and dies in a call: before it has noted, or behind it."""
    rows = clicks(folder, follow=True)
    calls = 0

    def note(epoch, found):
        nonlocal calls
        calls += 1
        if calls == -dies:
            os.kill(os.getpid(), signal.SIGKILL)
        with open(folder / "calls", "a") as file:
            file.write(json.dumps([epoch, list(found)], default=str) + "\n")
        if calls == dies:
            os.kill(os.getpid(), signal.SIGKILL)

    view = mr.View("clicks", keep="1d")
    return [*files_of(folder), rows.submit(view, run=False), rows.submit(mr.ForEachEpoch(note), run=False)]


def ask_on(folder):
    """Asks the view of a stream until there is a file ``over``, and compares it with the files of epochs up to its own.

    It runs in a process of its own. Returns the id of that.
    """
    pid = os.fork()
    if pid:
        return pid
    last = 0
    status = 1
    try:
        while not (folder / "over").exists():
            time.sleep(0.001)
            try:
                answer = mr.open_view(folder / "state")._source.ask(ViewRequest(limit=10_000))
            except mr.MrcoreError:  # it does not run, or was killed just now
                continue
            assert answer.epoch >= last
            last = answer.epoch
            (folder / "asked").touch()
            parts = [path for path in folder.glob("out/epoch-*/part-*") if int(path.parent.name[6:]) <= last]
            lines = [line for path in parts for line in path.read_text().splitlines()[1:]]
            assert sorted(lines) == sorted([row.decode()[:-1] for _, row in answer.rows])
        status = 0
    except BaseException as error:
        os.write(2, f"{type(error).__name__}: {error}\n".encode())
    finally:
        (folder / "asked").touch()
        os._exit(status)


KILLS = [
    *[
        {"kill": (action, where, count)}
        for action, where in (
            ("Publish", "before"),
            ("Publish", "behind"),
            ("Compact", "before"),
            ("Compact", "behind"),
            ("WriteJournal", "behind"),
        )
        for count in (1, 3)
    ],
    *[{"ends": lambda folder, dies=dies: all_ends(folder, dies)} for dies in (-1, 1, -4, 4)],
]


@pytest.mark.slow
@pytest.mark.parametrize(
    "how", some(KILLS, 0, 3, 4, 7, 9, 10, 13), ids=lambda how: "-".join(map(str, how.get("kill", ["function"])))
)
def test_each_sink_resumes_after_a_kill(tmp_path, how):
    make_inputs(tmp_path, 300)
    asker = ask_on(tmp_path)
    writer = GrowingInputs(tmp_path)
    writer.start()
    assert ended(start(tmp_path, **{"ends": all_ends, **how})) == -signal.SIGKILL
    writer.finish()
    stream = mr.submit(all_ends(tmp_path), state=tmp_path / "state", epoch="1ms")
    while not (tmp_path / "asked").exists():
        time.sleep(0.001)
    stream.drain()
    (tmp_path / "over").touch()
    assert ended(asker) == 0

    clicks(tmp_path).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")
    wanted = clicks(tmp_path).collect(mr.Inline())
    assert stream.view.scan() == sorted(wanted, key=lambda row: (row["window_start"], row["user"]))
    calls = [json.loads(line) for line in (tmp_path / "calls").read_text().splitlines()]
    numbers = [epoch for epoch, _ in calls]
    assert numbers == sorted(numbers)
    assert len(calls) - len({*numbers}) <= 1, "only the call at which it died comes again"
    assert all(rows == dict(calls)[epoch] for epoch, rows in calls)
    assert sorted(map(str, (row for rows in dict(calls).values() for row in rows))) == sorted(
        str(json.loads(json.dumps(row, default=str))) for row in wanted
    )
