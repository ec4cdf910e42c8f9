"""How soon a stream gives new rows after it was killed, with many keys in its state."""

from __future__ import annotations

import signal
import subprocess
import time
from pathlib import Path

from bounded import sizes_of
from children import start

PROGRAM = """\
import sys, time
began = time.perf_counter()
import mrcore as mr
from mrcore.streaming.epochs.events import Publish, Read, Restore
from mrcore.streaming.runner.loop import StreamLoop

loaded, perform = time.perf_counter(), StreamLoop._perform
times = {"began": began, "loaded": loaded}


def noted(self, action):
    answer = perform(self, action)
    if isinstance(action, Restore | Read | Publish):
        times.setdefault(type(action).__name__, time.perf_counter())
    if isinstance(action, Publish):
        print(*[f"{name}={at}" for name, at in times.items()], flush=True)
    return answer


StreamLoop._perform = noted
events = mr.read_csv(sys.argv[1], schema={"ts": int, "key": int}, follow=True)
if sys.argv[3] == "windows":
    rows = events.with_time("ts", unit="s", disorder="2d").window(mr.Tumbling("1h")).group_by("key").agg(n=mr.count())
else:
    rows = events.group_by("key").agg(n=mr.count()).changes(every="10ms")
rows.write_csv(sys.argv[2] + "/out", state=sys.argv[2] + "/state", snapshot="500ms")
"""
HOUR_S, OPEN_H = 3600, 48
STEPS = {"loaded": "interpreter and imports", "Restore": "state", "Read": "input read again", "Publish": "first row"}


def recovery(folder: Path, keys: int, runs: int) -> None:
    """Prints how long each step takes from the start of the process on."""
    for kind in ("windows", "changes"):
        place, path = folder / kind, folder / f"{kind}.csv"
        place.mkdir()
        with path.open("w") as file:  # small windows, of which each start closes one, and a large one that stays open
            file.write("ts,key\n")
            file.writelines([f"{hour * HOUR_S},0\n" for hour in range(runs)])
            file.writelines([f"{OPEN_H * HOUR_S},{key}\n" for key in range(keys)])
        stream = start(PROGRAM, folder, path, place, kind, stdout=subprocess.PIPE)
        _wait_for_snapshots(place / "state")
        for run in range(runs):
            stream.send_signal(signal.SIGKILL)
            stream.communicate()
            with path.open("a") as file:
                file.write(f"{(OPEN_H + run + 1) * HOUR_S},{keys + run}\n" * 2)
            began_s = time.perf_counter()
            stream = start(PROGRAM, folder, path, place, kind, stdout=subprocess.PIPE)
            assert stream.stdout is not None
            times = {name: float(at) for name, at in (one.split("=") for one in stream.stdout.readline().split())}
            before, said = began_s, list[str]()
            for name, what in STEPS.items():
                said.append(f"{what} {1e3 * (times[name] - before):.0f}")
                before = times[name]
            print(f"{kind}: {1e3 * (times['Publish'] - began_s):.0f} ms: {', '.join(said)}", flush=True)
            time.sleep(1)
        stream.kill()
        stream.communicate()


def _wait_for_snapshots(state: Path) -> None:
    """Waits until there are runs, and they have not changed for a while."""
    before, since_s = 0, time.perf_counter()
    while not before or time.perf_counter() - since_s < 2:
        size = sum(sizes_of(state / "runs")) if (state / "runs").exists() else 0
        if size != before:
            before, since_s = size, time.perf_counter()
        time.sleep(0.05)
