"""Streams that are killed and go on, beside a writer of their input and an observer of their output.

The stream runs in a forked process, so that a kill is a real one and costs little.
"""

import itertools
import os
import random
import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import mrcore as mr
from mrcore import resources
from mrcore.executors import process_tree
from mrcore.storage.epochs.epoch_records import Epoch
from mrcore.streaming.epochs import events
from mrcore.streaming.runner.handle import StreamHandle
from mrcore.streaming.runner.loop import StreamLoop
from mrcore.streaming.runner.run import StreamResult
from mrcore.streaming.runner.state_folder import StateFolder
from mrcore.streaming.worker import followed_rows

ACTIONS = ("Assign", "Cut", "Close", "WriteJournal", "Publish", "Mark", "Seal", "Compact", "End")
"""What the ledger wants of the runtime; see mrcore/streaming/epochs/events.py."""
SAME = "all rows were those of a batch job, and no file that a reader had seen changed"


def ended(pid: int) -> int:
    """Waits for the end of a process. Returns its exit code; negative: the signal that has killed it."""
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def rows_of(path: Path, partition: int, rows: int) -> None:
    """Writes rows of two columns: milliseconds, out of order and some of them late, and a user."""
    draw = random.Random(partition)
    with open(path, "a") as file:
        for row in range(rows):
            behind = draw.randrange(3000 if draw.random() < 0.02 else 400)
            file.write(f"{max(0, row * 10 - behind)},{draw.randrange(9)}\n")
            if row % 97 == 0:
                file.flush()
                time.sleep(0.0003)


class GrowingInputs(threading.Thread):
    """Goes on with the files of :func:`make_inputs` until it is told to end."""

    def __init__(self, folder: Path) -> None:
        super().__init__(daemon=True)
        self._paths = sorted(folder.glob("in*.csv"))
        self._is_over = False

    def run(self) -> None:
        """Appends some rows to each file, again and again."""
        draw = random.Random(0)
        for row in itertools.count():
            for path in self._paths:
                with open(path, "a") as file:
                    file.write(f"{max(0, row * 50 - draw.randrange(700))},{draw.randrange(9)}\n")
            time.sleep(0.001)
            if self._is_over:
                return

    def finish(self) -> None:
        """Ends it."""
        self._is_over = True
        self.join()


def stop_on_the_way(stream: StreamHandle) -> StreamResult:
    """Stops a stream when it has read some rows, so that the next run goes on from a snapshot with them."""
    while not any(file.start for file in stream.cut().files):
        pass
    result = stream.stop()
    assert not result.is_drained
    return result


def clicks(folder: Path, **how: Any) -> mr.Dataset[dict[str, Any]]:
    """The program: it has late rows, windows that overlap, and a step behind the groups."""
    rows = mr.read_csv(sorted(folder.glob("in*.csv*")), types={"ts": int, "user": str}, **how)
    windows = rows.with_time("ts", unit="ms", disorder="500ms").window(mr.Sliding("2s", every="1s"))
    return windows.group_by("user").agg(n=mr.count()).with_columns(twice=mr.col("n") * 2)


def visits(folder: Path, windows: Any, **how: Any) -> mr.Dataset[dict[str, Any]]:
    """Another one, whose rows change."""
    rows = mr.read_csv(sorted(folder.glob("in*.csv*")), types={"ts": int, "user": str}, **how)
    early = {"early": "20ms"} if how else {}
    grouped = rows.with_time("ts", unit="ms", disorder="500ms").window(windows, grace="1s", **early)
    return grouped.group_by("user").agg(n=mr.count(), times=mr.collect("ts"))


class Observer(threading.Thread):
    """Remembers all files that it has seen, as a reader outside of the stream would."""

    def __init__(self, out: Path) -> None:
        super().__init__(daemon=True)
        self.out = out
        self.is_over = False
        self.seen: dict[str, dict[str, bytes]] = {}
        # the newest epoch of the last look, and of the one before
        self._last = ""
        self._before = ""
        self.wrong: list[str] = []

    def run(self) -> None:
        """Looks again and again."""
        while not self.is_over:
            self.look()
            time.sleep(0.0005)

    def finish(self) -> None:
        """Looks once more, and ends. A second call does nothing."""
        if not self.is_over:
            self.is_over = True
            self.join()
            self.look()

    def look(self) -> None:
        """Notes epochs that have changed, vanished, or come in halves or in another order."""
        there = {path.name: path for path in self.out.glob("epoch-*")}
        # A folder may be listed without an entry that is made meanwhile, though a newer one is in the list.
        new = there.keys() - self.seen.keys()
        self.wrong += [f"{name} came behind {self._before}" for name in new if name < self._before]
        self._before = self._last
        self._last = max([self._last, *there])
        self.wrong += [f"{name} has vanished" for name in self.seen if name not in there]
        for name, path in there.items():
            try:
                found = {part.name: part.read_bytes() for part in path.iterdir()}
            except FileNotFoundError:
                self.wrong.append(f"{name} has vanished")
                continue
            if self.seen.setdefault(name, found) != found:
                self.wrong.append(f"{name} has changed")
            if not all(text.endswith(b"\n") for text in found.values()):
                self.wrong.append(f"{name} is not whole")


def files_of(folder: Path) -> list[mr.Sink]:
    """The only end of the program, unless a test has others."""
    return [clicks(folder, follow=True).write_csv(folder / "out", run=False)]


def start(
    folder: Path,
    kill: tuple[str, str, int] | Callable[[], None] | None = None,
    *,
    drains: bool = False,
    workers: int = 1,
    ends: Callable[[Path], list[mr.Sink]] = files_of,
    snapshot: str = "10ms",
    **more: Any,
) -> int:
    """Runs the stream in a process of its own.

    Args:
        kill: name of an action, whether to die before or behind it, and how often it must have come; or what lets the
            process die elsewhere.
        drains: end it when all was read.
        workers: how many there are; several are processes of their own.
        ends: returns the ends of the stream, given the folder.
        snapshot: how often there is one.
        more: options of the stream.
    """
    pid = os.fork()
    if pid:
        return pid
    try:
        followed_rows.WINDOW = 1024  # type: ignore[attr-defined]  # so that there are many epochs
        if callable(kill):
            kill()
        elif kill is not None:
            die_at(*kill)
        how = {"snapshot": snapshot, "epoch": "0s", "sync": "none", "executor": mr.Local(workers=workers), **more}
        handle = mr.submit(ends(folder), state=folder / "state", **how)
        if drains:
            handle.drain()
        handle.wait()
        os._exit(0)
    except BaseException as error:
        os.write(2, f"{type(error).__name__}: {error}\n".encode())
        os._exit(1)


def die_at(name: str, where: str, count: int) -> None:
    """Lets the stream of this process die at an action; see :func:`start`."""
    perform = StreamLoop._perform
    seen = 0

    def killed(loop: StreamLoop, action: Any) -> Any:
        nonlocal seen
        seen += type(action).__name__ == name
        is_it = isinstance(action, getattr(events, name)) and seen == count
        if is_it and where == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        answer = perform(loop, action)
        if is_it:
            os.kill(os.getpid(), signal.SIGKILL)
        return answer

    StreamLoop._perform = killed  # type: ignore[method-assign, assignment]


def die_in(owner: type, method: str, where: str, count: int) -> None:
    """Lets this process die before or behind a call of a method.

    Args:
        count: how often it must have been called.
    """
    call = getattr(owner, method)
    seen = 0

    def killed(*given: Any) -> Any:
        nonlocal seen
        seen += 1
        is_it = seen == count
        if is_it and where == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        answer = call(*given)
        if is_it:
            os.kill(os.getpid(), signal.SIGKILL)
        return answer

    setattr(owner, method, killed)


def die_at_the_end(where: str = "before") -> None:
    """Lets the stream of this process die when all was read, before or behind the journal's record of the last epoch.

    A snapshot that is due every second is written before that.
    """
    append = StateFolder.append

    def killed(state: StateFolder, record: Epoch) -> None:
        if record.is_last and where == "before":
            for written in state._pending_jobs:
                written.result()
            os.kill(os.getpid(), signal.SIGKILL)
        append(state, record)
        if record.is_last:
            os.kill(os.getpid(), signal.SIGKILL)
        if any(cut.state == "finished" for cut in record.partitions):
            time.sleep(1)

    StateFolder.append = killed  # type: ignore[method-assign, assignment]


def lines_of(folder: Path, head: int = 1) -> list[str]:
    """All rows of an output, sorted, without the first lines of its files."""
    paths = [*folder.glob("epoch-*/part-*"), *folder.glob("part-*")]
    return sorted(line for path in paths for line in path.read_text().splitlines()[head:])


def make_inputs(folder: Path, rows: int = 0) -> None:
    """Makes the files of two partitions."""
    for partition in range(2):
        path = folder / f"in{partition}.csv"
        path.write_text("ts,user\n")
        rows_of(path, partition, rows)


def sessions_in_files(folder: Path) -> list[mr.Sink]:
    """The end of the other program."""
    return [visits(folder, mr.Sessions("300ms"), follow=True).write_jsonl(folder / "out", run=False)]


def changes_in_files(folder: Path) -> list[mr.Sink]:
    """The same with windows of a fixed size."""
    return [visits(folder, mr.Sliding("2s", every="1s"), follow=True).write_jsonl(folder / "out", run=False)]


class Killer:
    """Runs a stream again and again, each time with another number of workers, and kills what belongs to it.

    Args:
        folder, ends: of the stream; see :func:`start`.
    """

    def __init__(self, folder: Path, draw: random.Random, ends: Callable[[Path], list[mr.Sink]]) -> None:
        self.folder = folder
        self.draw = draw
        self.ends = ends
        self.kills = 0

    def run(self, workers: int, deaths: int) -> None:
        """Runs the stream, and kills workers one after the other, and then the stream itself."""
        pid = start(self.folder, workers=workers, ends=self.ends)
        for _ in range(deaths):
            self._await_epoch(pid)
            while not (found := process_tree.live_descendants(pid)) or not self._kill(self.draw.choice(found)):
                time.sleep(0.001)
        self._await_epoch(pid)
        found = process_tree.live_descendants(pid)
        self._kill(pid)
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
        end = time.monotonic() + 10
        while left := [one for one in found if resources.process_state(one) not in ("", "Z", "X")]:
            assert time.monotonic() < end, f"workers outlive their stream: {left}"
            time.sleep(0.001)

    def _kill(self, pid: int) -> bool:
        """Returns whether the process was still there."""
        time.sleep(self.draw.uniform(0, 0.05))
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:  # the stream has ended this worker, because another one had died
            return False
        self.kills += 1
        return True

    def _await_epoch(self, pid: int) -> None:
        """Waits until something has come out, because nobody restarts workers that die again and again."""
        before = self._epochs()
        end = time.monotonic() + 60
        while self._epochs() == before:
            assert time.monotonic() < end, "nothing comes out"
            assert os.waitpid(pid, os.WNOHANG) == (0, 0), "the stream has ended"
            time.sleep(0.002)

    def _epochs(self) -> int:
        return len(list((self.folder / "out").glob("epoch-*")))
