#!/usr/bin/env python3
"""Kills processes of a job at random, again and again, and compares its bytes with those of an undisturbed run.

    benchmarks/faults/kill_loop.py [JOB...] --seconds 600

Each job is run over and over for its share of the time. A few times in each run, a random worker is killed; sometimes
the coordinator is, or all processes at once, and the same command is run again. Each run must end with the bytes of the
undisturbed one, leave no temporary file, and start no task again that was committed when the coordinator died. After
every kill, a single output file must be either as it was or complete. Prints a line of counts after each run, and exits
with status 1 after a failure, whose files it keeps.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from mrcore import resources
from mrcore.base.ids import parse_attempt, parse_step
from mrcore.executors.local.local_supply import STARTS_MAX
from mrcore.scheduler.ledger import Ledger, decode_ledger
from mrcore.scheduler.records import decode_record
from mrcore.scheduler.stage_ledger import NO_ATTEMPT
from mrcore.storage.journals.disk import RealFile
from mrcore.storage.journals.journal_replay import Replay

JOBS = {  # an output directory has fewer parts than the native jobs have workers, so several tasks write one part
    "python": "run job.py in -o out/ --resume -j 2 --split file -R 4 --speculation off",
    "distinct": "wordcount in -o out/ --resume -j 4 -R 2",
    "distinct-file": "wordcount in -o out --single --overwrite -j 4",
    "sort": "sort in -o out/ --resume -j 4 --reducers 2",
    "sort-file": "sort in -o out -j 4",
    "sort-in-place": "sort out -o out -j 4",
}
MAPS = 40
PAUSE_SHARES = (0.05, 0.6)  # between two kills, of the time of an undisturbed run
PAUSE_S_MAX = 1.5
JOB = """
import os, time
import mrcore as mr

class Job(mr.MapReduce):
    def setup(self, ctx):
        self.pause = float(os.environ["PAUSE_S"])
    def map(self, record, ctx):
        for word in record.split():
            yield word, 1
    def combine(self, key, values, ctx):
        yield key, sum(values)
    def reduce(self, key, values, ctx):
        yield key, sum(values)
    def teardown(self, ctx):
        time.sleep(self.pause)
        return ()
"""

Task = tuple[int, int, int]  # the numbers of its step, its stage and itself


class Loop:
    """One job in a folder, and what was done to it.

    Args:
        folder: empty.
        job: a key of JOBS.
        seed: of the input, and of what is killed and when.
        pause_s: that each Python task sleeps.
        mib: size of a native job's input.
    """

    def __init__(self, folder: Path, job: str, seed: int, pause_s: float, mib: int) -> None:
        self.folder = folder
        self.draw = random.Random(seed)
        self.counts = Counter[str]()
        self.words = JOBS[job].split()
        self.out = folder / "out"
        self._write_input(job, mib)
        (folder / "tmp").mkdir()
        self.names = {*os.listdir(folder), "out", "state"}
        places = {"XDG_STATE_HOME": os.fspath(folder / "state"), "TMPDIR": os.fspath(folder / "tmp")}
        self.env = {**os.environ, "PAUSE_S": str(pause_s), "MRCORE_THREADS": "0", **places}  # it kills workers
        began = time.monotonic()
        self.sound = self.run(kills=False)
        self.seconds = time.monotonic() - began
        if self.words[0] == "sort":
            self._check_sorted()

    def _write_input(self, job: str, mib: int) -> None:
        if job != "python":  # lines of four words that are nearly all distinct
            with open(self.folder / "in", "wb") as file:
                for _ in range(mib):
                    text = bytearray(self.draw.randbytes((1 << 20) // 13 * 6).hex(" ", 6).encode() + b"\n")
                    text[51::52] = b"\n" * len(text[51::52])
                    file.write(text)
            return
        (self.folder / "job.py").write_text(JOB)
        (self.folder / "in").mkdir()
        for number in range(MAPS):
            words = (b"%x" % (self.draw.getrandbits(8) ** 2) for _ in range(20_000))
            (self.folder / "in" / f"{number:03d}").write_bytes(b"\n".join(words))

    def run(self, *, kills: bool) -> str:
        """Runs the job to its end; the digest of its output."""
        before = self._reset_output()
        args = [sys.executable, "-P", "-m", "mrcore", *self.words, "--max-attempts", "100"]
        committed: set[Task] = set()
        while True:
            shutil.rmtree(self.folder / "state", ignore_errors=True)
            how = {"cwd": self.folder, "env": self.env, "start_new_session": True}
            killed_before = self.counts["workers killed"]
            with subprocess.Popen(args, stderr=subprocess.PIPE, **how) as job:
                was_killed = kills and self._disturb(job)
                _, said = job.communicate()
            if twice := committed & self._started():
                raise SystemExit(f"committed tasks ran again (step, stage, task): {sorted(twice)}")
            if job.returncode == 0:
                break
            # By design, a job gives up when several workers in a row die before they register.
            gave_up = b"during start-up" in said and self.counts["workers killed"] - killed_before >= STARTS_MAX
            if not was_killed and not gave_up:
                raise SystemExit(f"a job failed: {said.decode()}")
            if "out/" not in self.words and self._digest() not in (before, self.sound):
                raise SystemExit("a kill left an output that is neither the old one nor complete")
            for lock in self.folder.glob("tmp/*/lock"):  # the next job removes a dead one's files only if they are old
                os.utime(lock, (0, 0))
            self.counts["restarts"] += 1
            if gave_up:  # a job that fails removes its work
                self.counts["start-ups failed"] += 1
                committed.clear()
            committed |= self._committed()
        self.counts["runs"] += 1
        self._check_clean()
        return self._digest()

    def _reset_output(self) -> str:
        """Removes the output of the last run; the digest of what the next one finds there."""
        if self.out.is_dir():
            shutil.rmtree(self.out)
        self.out.unlink(missing_ok=True)
        if "in" not in self.words:
            shutil.copyfile(self.folder / "in", self.out)
        return self._digest()

    def _started(self) -> set[Task]:
        """Tasks that the last command started, by the job history, which may lack a killed command's last events."""
        files = self.folder.glob("state/mrcore/jobs/*/events.jsonl")
        events = [json.loads(line) for file in files for line in file.read_bytes().split(b"\n")[:-1]]
        attempts = [parse_attempt(event["attempt"]) for event in events if event["event"] == "start"]
        return {(number_of(attempt.job), attempt.stage, attempt.task) for attempt in attempts}

    def _committed(self) -> set[Task]:
        """Tasks that the journal of a dead coordinator lists as done."""
        path = os.fsencode(self.out / "_work" / "journal" / "journal")
        try:
            with open(path, "rb") as file:
                known = Replay(RealFile(file.fileno()), path)
        except (FileNotFoundError, NotADirectoryError):
            return set()
        ledger = decode_ledger(known.snapshot) if known.snapshot is not None else Ledger()
        for record in known.records:
            ledger.apply(decode_record(record))
        return {
            (number_of(name), stage, task)
            for name, step in ledger.jobs.items()
            for stage, tasks in enumerate(step.stages)
            for task, attempt in enumerate(tasks.attempts)
            if attempt != NO_ATTEMPT
        }

    def _disturb(self, job: subprocess.Popen[bytes]) -> bool:
        """Kills workers until the job ends, or its coordinator is killed too; whether it was."""
        while True:
            try:
                job.wait(self.draw.uniform(*PAUSE_SHARES) * min(self.seconds, PAUSE_S_MAX / PAUSE_SHARES[1]))
                return False
            except subprocess.TimeoutExpired:
                drawn = self.draw.random()
            if drawn < 0.1:
                self.counts["coordinators killed"] += 1
                job.kill()
                return True
            if drawn < 0.2:
                self.counts["all killed"] += 1
                os.killpg(job.pid, signal.SIGKILL)
                return True
            workers = resources.children(job.pid)
            if workers:
                self.counts["workers killed"] += 1
                try:
                    os.kill(self.draw.choice(workers), signal.SIGKILL)
                except ProcessLookupError:
                    self.counts["workers killed"] -= 1

    def _check_sorted(self) -> None:
        files = sorted(self.out.glob("part-*")) if self.out.is_dir() else [self.out]
        lines = b"".join(file.read_bytes() for file in files).splitlines()
        if lines != sorted((self.folder / "in").read_bytes().splitlines()):
            raise SystemExit("the undisturbed output is not the sorted input")

    def _check_clean(self) -> None:
        beside = {*os.listdir(self.folder)} - self.names
        if left := [*beside, *self.folder.glob("tmp/*"), *self.folder.glob("out/_work")]:
            raise SystemExit(f"files were left behind: {left}")

    def _digest(self) -> str:
        found = hashlib.sha256()
        for path in sorted(self.out.iterdir()) if self.out.is_dir() else [self.out]:
            if path.is_file() and path.name != "_identity":  # which records when the parts were written
                found.update(path.name.encode() + b"\0" + path.read_bytes())
        return found.hexdigest()


def number_of(step: str) -> int:
    """The number of a step, which stays the same when it is begun again under another name."""
    found = parse_step(step)
    assert found is not None, step
    return found[0]


def main() -> None:
    """Entry point."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n", 1)[0])
    parser.add_argument("jobs", nargs="*", metavar="JOB", help=f"{', '.join(JOBS)} (all)")
    parser.add_argument("--seconds", type=float, default=180, help="for all jobs together; each runs at least once")
    parser.add_argument("--seed", type=int, default=time.time_ns() % 1_000_000)
    parser.add_argument("--pause", type=float, default=0.4, help="seconds that a Python task sleeps")
    parser.add_argument("--mib", type=int, default=128, help="input of the native jobs")
    arguments = parser.parse_args()
    jobs = arguments.jobs or list(JOBS)
    if unknown := sorted({*jobs} - {*JOBS}):
        parser.error(f"no job is called {', '.join(unknown)}")
    print(f"seed {arguments.seed}", flush=True)
    for job in jobs:
        folder = Path(tempfile.mkdtemp(prefix="kill-loop-"))
        try:
            loop = Loop(folder, job, arguments.seed, arguments.pause, arguments.mib)
            repeat(job, loop, arguments.seconds / len(jobs))
        except SystemExit as failure:
            raise SystemExit(f"{job}: {failure}: see {folder}") from None
        shutil.rmtree(folder)
    print("no difference")


def repeat(job: str, loop: Loop, seconds: float) -> None:
    """Runs a job with kills until the time is up, and at least once."""
    end = time.monotonic() + seconds
    while True:
        if (digest := loop.run(kills=True)) != loop.sound:
            raise SystemExit(f"another digest: {digest}, was {loop.sound}")
        print(f"{job}:", ", ".join(f"{count} {what}" for what, count in sorted(loop.counts.items())), flush=True)
        if time.monotonic() >= end:
            return


if __name__ == "__main__":
    main()
