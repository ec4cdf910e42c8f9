#!/usr/bin/env python3
"""Times streams that need a second core, or that wait for their sinks, and the coordinator's share of their work.

Each stream drains a backlog of JSON lines in four files, with 1,000 users. Times include the start-up.

map, map-window   a function of 100 microseconds a row, into files or before a window; two workers against one
sleeping-sink     process() into a sink that sleeps as long for a row as the stream needs without sleeping
sleeping-map      the function of 100 microseconds into such a sink, with one worker, so that nothing is merged
distant-servers   process() into Kafka and PostgreSQL behind proxies that add 20 ms each way, with epochs of 250 ms
kafka             process() into Kafka
files             process() into files, with one worker

With --baseline, the last five are compared with another installation of mrcore. The rows of each user must have the
right number and sum in each output. The proxies and the servers share the two cores, but their time does not count.

Run: tests/stores/install DIR, and set MRCORE_TEST_SERVERS=DIR
     benchmarks/streams/all_cores.py --baseline RELEASE/bin/python
"""

from __future__ import annotations

import collections
import contextlib
import functools
import json
import os
import statistics
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import msgspec
from paired_runs import HERE, part_files

from benchmarks.timing import Run, absolute, benchmark, in_turns, option_parser, positive, timed
from tests.stores.delaying_proxy import DelayingProxy
from tests.stores.kafka_server import kafka
from tests.stores.postgres_server import PASSWORD, postgres

MAP_CASES = ("map", "map-window")
SERVER_CASES = ("distant-servers", "kafka")
SLEEPING_CASES = ("sleeping-sink", "sleeping-map")
CASES = (*MAP_CASES, *SLEEPING_CASES, *SERVER_CASES, "files")
PARTITION_COUNT = 4
USER_COUNT = 1000
WINDOW_MS = 10_000


class Result(msgspec.Struct):
    user: str
    amount: int


def events(row_count: int) -> Iterator[tuple[int, str, int]]:
    for time_ms in range(row_count):
        yield time_ms, f"u{time_ms * 7919 % USER_COUNT}", time_ms % 97


def expected_results(case: str, row_count: int) -> Iterator[Result]:
    totals = collections.Counter[tuple[int, str]]()
    for time_ms, user, amount in events(row_count):
        if case in ("map", "sleeping-map"):
            yield Result(user, 2 * amount)
        elif case == "map-window":
            totals[time_ms // WINDOW_MS, user] += 2 * amount
        else:
            totals[0, user] += amount
            yield Result(user, totals[0, user])
    if case == "map-window":
        yield from (Result(user, total) for (_, user), total in totals.items())


def summary(results: Iterable[Result]) -> dict[str, tuple[int, int, int]]:
    """Returns the number, the sum and the greatest of each user's amounts."""
    amounts = collections.defaultdict(list)
    for result in results:
        amounts[result.user].append(result.amount)
    return {user: (len(values), sum(values), max(values)) for user, values in amounts.items()}


class Case:
    """The input of a case, and its servers, which the stack ends."""

    def __init__(self, name: str, row_count: int, scratch: Path, stack: contextlib.ExitStack) -> None:
        self._name = name
        self.workers = 1 if name in ("sleeping-map", "files") else 2
        self._scratch = scratch
        self._input = scratch / f"input-{row_count}"
        self._expected = summary(expected_results(name, row_count))
        self._settings: dict[str, Any] = {"input": str(self._input), "row_s": 0}
        self._coordinator_s = 0.0  # of the last run
        if not self._input.exists():
            self._write_input(row_count)
        if name in SERVER_CASES:
            self._broker = stack.enter_context(kafka())
            self._settings["brokers"] = self._broker.brokers
        if name == "distant-servers":
            self._database = stack.enter_context(postgres()).new_database()
            stack.enter_context(self._broker.proxy(DelayingProxy))
            port = stack.enter_context(DelayingProxy(self._database.port)).port
            os.environ["PGPASSWORD"] = PASSWORD
            self._settings["dsn"] = self._database.dsn_at(port).replace(f":{PASSWORD}", "")
            self._settings["brokers"] = self._broker.proxied_brokers
        if name in SLEEPING_CASES:
            # A longer or a shorter sleep lowers what an overlap can gain, so one noisy run must not decide it.
            awake_s = statistics.median([self.run(sys.executable, self.workers)["seconds"] for _ in range(3)])
            self._settings["row_s"] = awake_s / row_count

    def _write_input(self, row_count: int) -> None:
        self._input.mkdir()
        with contextlib.ExitStack() as stack:
            paths = [self._input / f"{number}.jsonl" for number in range(PARTITION_COUNT)]
            files = [stack.enter_context(path.open("w")) for path in paths]
            for time_ms, user, amount in events(row_count):
                files[time_ms % PARTITION_COUNT].write(f'{{"ts":{time_ms},"user":"{user}","amount":{amount}}}\n')

    def run(self, python: str | Path, workers: int) -> Run:
        if self._name in SERVER_CASES:
            self._settings["topic"] = self._broker.new_topic(PARTITION_COUNT)
        settings = json.dumps(self._settings | {"workers": workers})
        command = [python, HERE / "all_cores_programs.py", self._name, settings]
        run = timed(command, self._scratch, self._check, inputs=[self._input])
        share = round(100 * self._coordinator_s / run["cpu_s"])
        return run | {"coordinator_s": self._coordinator_s, "coordinator_percent": share}

    def _check(self, folder: Path) -> str | None:
        self._coordinator_s = float((folder / "stdout").read_text())
        topic = self._settings.get("topic")
        if topic is None:
            lines = (line for path in part_files(folder / "out") for line in path.read_bytes().splitlines())
        else:
            lines = (message.value() for message in self._broker.messages(topic))
        if summary(map(msgspec.json.Decoder(Result).decode, lines)) != self._expected:
            return "the rows differ from those of a plain loop"
        if self._name == "distant-servers":
            stored = dict(self._database.run(f'select "user", amount from "{topic}"'))
            if stored != {user: greatest for user, (_, _, greatest) in self._expected.items()}:
                return "the table lacks the last total of a user"
        return None


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--rows", type=positive, default=2_000_000)
    # Nothing overlaps with reading the first epoch or committing the last, and an epoch has about 500,000 rows.
    parser.add_argument("--sleeping-rows", type=positive, default=8_000_000)
    parser.add_argument("--map-rows", type=positive, default=100_000)
    parser.add_argument("--baseline", type=absolute, metavar="PYTHON")
    options = parser.parse_args()
    row_counts = dict.fromkeys([*MAP_CASES, "sleeping-map"], options.map_rows) | {
        "sleeping-sink": options.sleeping_rows
    }
    with benchmark(options) as (scratch, report):
        for name in options.cases:
            with contextlib.ExitStack() as stack:
                case = Case(name, row_counts.get(name, options.rows), scratch, stack)
                programs = {"mrcore": functools.partial(case.run, sys.executable, case.workers)}
                if name in MAP_CASES:
                    programs["one worker"] = functools.partial(case.run, sys.executable, 1)
                elif options.baseline is not None:
                    programs["the baseline"] = functools.partial(case.run, options.baseline, case.workers)
                report.add_peers(name, in_turns(programs, options.rounds))


if __name__ == "__main__":
    main()
