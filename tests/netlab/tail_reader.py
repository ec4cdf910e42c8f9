"""Fetches small outputs in experiment N16, some from each holder at a time, and says how long they took.

    python tail_reader.py on|off WAVES HOST:PORT...

Each holder's files are at the next one, too, which is on another machine. After the first wave it says that it is
ready, and goes on when it has read a line. Then it prints one line of JSON.
"""

from __future__ import annotations

import json
import os
import queue
import sys
import time

from mrcore.net.port_tls import dialler_context
from mrcore.transfer import fetcher as fetcher_module
from mrcore.transfer.fetch_events import Action, Event, HolderBusy, Input, Place
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.transfer.fetching import FetchPolicy
from mrcore.wire.fetch_messages import WHOLE

JOB = "tail"
KEY = bytes(32)
FILE_BYTES = 1000
WAVE_S = 0.05


class Counting(FetchPolicy):
    """Counts requests that met a queue."""

    busy = 0

    def handle(self, event: Event, now_ns: int) -> list[Action]:
        """See the parent."""
        Counting.busy += isinstance(event, HolderBusy)
        return super().handle(event, now_ns)


def main(hedge: str, waves: str, *holders: str) -> None:
    """See the module."""
    news: queue.SimpleQueue[tuple[float, object]] = queue.SimpleQueue()
    folder = f"fetched-{hedge}".encode()
    os.mkdir(folder)
    asked: dict[str, float] = {}

    def want(fetcher: Fetcher, wave: int) -> None:
        inputs = []
        for at in range(len(holders)):
            places = [Place(one, (one,)) for one in (holders[at], holders[(at + 1) % len(holders)])]
            inputs.append(Input(f"tail.0.{wave * len(holders) + at}.0", WHOLE, tuple(places), FILE_BYTES))
        asked.update(dict.fromkeys([one.name for one in inputs], time.monotonic()))
        fetcher.add(inputs)

    def take(count: int) -> list[float]:
        took = []
        for _ in range(count):
            at, one = news.get(timeout=60)
            assert isinstance(one, Fetched), one
            took.append(at - asked[one.input.name])
        return took

    vars(fetcher_module)["FetchPolicy"] = Counting
    with Fetcher(
        folder, JOB, KEY, lambda one: news.put((time.monotonic(), one)), tls=dialler_context(), hedge=hedge == "on"
    ) as fetcher:
        want(fetcher, 0)
        take(len(holders))
        print("ready", flush=True)
        sys.stdin.readline()
        for wave in range(1, int(waves)):
            want(fetcher, wave)
            time.sleep(WAVE_S)
        times = sorted(take((int(waves) - 1) * len(holders)))
        shares = {
            name: round(1000 * times[int(len(times) * part)], 1)
            for name, part in (("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999))
        }
        counted = {"files": len(times), "hedges": fetcher.hedges.sent, "won": fetcher.hedges.won, "busy": Counting.busy}
        print(json.dumps(shares | counted), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
