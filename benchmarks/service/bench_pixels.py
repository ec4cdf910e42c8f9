#!/usr/bin/env python3
"""How soon the dashboard shows an event, and what its open page costs the service.

    python benchmarks/service/bench_pixels.py latency large [--small]

In both, one Chromium has the page of a running job open, and 19 other clients listen to ``/api/v1/stream``.

``latency`` runs a real job whose tasks end at random moments. It measures from the last line of each task's function
until Chromium has painted a frame that counts this task as done. Both read the clock of this machine.

``large`` has the service's share of a core with a job of 1,000,000 tasks, of which 200 more end each second. mrcore's
own writer of records makes that one, because running it would take hours. The first reading of it does not count.
For comparison, Chromium first shows only the list of jobs.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import itertools
import os
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from mrcore.storage.job_history.history import JobRecord
from mrcore.storage.job_history.history_served import ServedRecord
from tests.service.browser.chromium import go, launched, sign_in
from tests.service.running_service import RunningService, wait_for

LISTENERS, WORKERS, TICK_S, TASKS_A_TICK = 19, 64, 0.25, 50
TIMED = b"""\
import os
import random
import time

import mrcore as mr


class Timed(mr.MapReduce):
    def map(self, record, ctx):
        while not os.path.exists("go"):
            time.sleep(0.02)
        time.sleep(random.uniform(0.1, 0.6))
        with open("ends", "a") as file:
            print(time.time(), file=file)
        return ()
"""
# A callback of an animation frame runs before the frame is painted, and a timer that it sets runs after that.
WATCH = """(tasks) => {
    window.painted = [];
    let last = 0;
    new MutationObserver(() => {
        const count = document.querySelector("[data-done=map]");  // which is gone when the job has succeeded
        const done = count ? parseInt(count.textContent.replaceAll(",", "")) : tasks;
        if (done > last) requestAnimationFrame(() => setTimeout(() => painted.push([done, Date.now() / 1000])));
        last = done || last;
    }).observe(document.body, {subtree: true, childList: true, characterData: true});
}"""


@contextlib.contextmanager
def own_folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = f"{folder}/state"
        yield Path(folder)


@contextlib.contextmanager
def watched(folder: Path) -> Iterator[tuple[RunningService, object]]:
    """Yields a service that has its listeners, and a page of it."""
    ready = threading.Semaphore(0)

    def listen(service: RunningService) -> None:
        with service.listen() as events:
            ready.release()
            with contextlib.suppress(Exception):  # the service is killed in the end
                collections.deque(events, 0)

    with launched() as browser, contextlib.closing(RunningService(folder)) as service:
        for _ in range(LISTENERS):
            threading.Thread(target=listen, args=(service,)).start()
            ready.acquire()
        sign_in(page := browser.new_page(), service)
        yield service, page


def processor_s(service: RunningService) -> float:
    fields = Path(f"/proc/{service.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextlib.contextmanager
def share_of_core(service: RunningService, what: str) -> Iterator[None]:
    used, began = processor_s(service), time.monotonic()
    yield
    seconds = time.monotonic() - began
    share = (processor_s(service) - used) / seconds
    print(f"{what}: the service takes {100 * share:.1f} % of a core in {seconds:.0f} s")


def latency(scale: float) -> None:
    tasks = max(2, int(200 * scale))
    with own_folder() as folder, watched(folder) as (service, page):
        (service.data / "in").mkdir()
        for number in range(tasks):
            (service.data / "in" / str(number)).write_text("a\n")
        identity = service.submit(
            verb="run", file="timed.py", bundle=service.ask("POST", "blobs", TIMED).json["blob"], inputs=["in"],
            options={"split": "file", "speculation": "off"}, resources={"workers": 2},
        )  # fmt: skip
        go(page, f"#/jobs/{identity}")
        page.locator("canvas").wait_for()
        page.locator("[data-done=map]").wait_for()
        page.evaluate(WATCH, tasks)
        with share_of_core(service, f"a job of {tasks} tasks"):
            (service.data / "go").touch()
            with service.listen(f"jobs={identity}") as events:
                assert next(one["state"] for _, _, one in events if one.get("ended")) == "succeeded"
        wait_for(lambda: page.evaluate("painted.at(-1)?.[0]") == tasks)
        painted, ends = page.evaluate("painted"), sorted(map(float, (service.data / "ends").read_text().split()))
    times = sorted(next(at for done, at in painted if done > number) - end for number, end in enumerate(ends))
    median, p95 = statistics.median(times), times[min(tasks - 1, int(0.95 * tasks))]
    print(f"event to pixel: median {median:.3f} s, p95 {p95:.3f} s, at most {times[-1]:.3f} s, of {len(times)}")


def _write_tasks(record: JobRecord, tasks: range) -> None:
    for task in tasks:
        worker = f"w{task % WORKERS}"
        if task >= WORKERS:
            attempt = f"p0.0.{task - WORKERS}.0"
            record.say("end", attempt=attempt, worker=worker, outcome="committed", bytes_in=task * 7919 % (1 << 26))
        record.say("start", attempt=f"p0.0.{task}.0", worker=worker, speculative=False)
    record.tick()


def large(scale: float) -> None:
    tasks, ticks = max(3000, int(1_000_000 * scale)), max(2, int(40 * scale / TICK_S))
    with own_folder() as folder, contextlib.ExitStack() as stack:
        record = JobRecord.begin({"name": "large", "verb": "run"})  # the service finds such a record by itself
        assert record is not None
        for name in ("events_bytes_max", "buffer_age_ns", "status_interval_ns"):
            setattr(record, name, getattr(ServedRecord, name))
        record.say("phase", name="map", step="p0", stage=0, tasks=tasks + 2 * ticks * TASKS_A_TICK)
        _write_tasks(record, range(tasks))
        service, page = stack.enter_context(watched(folder))  # only now, or its metrics would count all these tasks
        wait_for(lambda: service.get(f"jobs/{record.id}/workers")["read"] == 1)
        wait_for(lambda: service.get("jobs?state=running")["total"])  # from now on, the service follows it
        firsts, asked = itertools.count(tasks, TASKS_A_TICK), []
        for place, shows, what in (("jobs", "table", "the list"), (f"jobs/{record.id}", "canvas", "its page")):
            go(page, f"#/{place}")
            page.locator(shows).wait_for()
            if shows == "canvas":
                page.on("request", lambda request: "timeline" in request.url and asked.append(request))
            with share_of_core(service, f"a job of {tasks:,} tasks, and {what}"):
                for first in itertools.islice(firsts, ticks):
                    _write_tasks(record, range(first, first + TASKS_A_TICK))
                    page.wait_for_timeout(1000 * TICK_S)
        print(f"  meanwhile the page has asked for the time line {len(asked)} times")
        record.end("cancelled")


FIGURES = {one.__name__: one for one in (latency, large)}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("figures", nargs="+", choices=FIGURES)
    parser.add_argument("--small", action="store_true", help="only to see that it runs")
    arguments = parser.parse_args()
    for figure in arguments.figures:
        FIGURES[figure](0.001 if arguments.small else 1)
