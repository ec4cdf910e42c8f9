#!/usr/bin/env python3
"""Times jobs on objects in MinIO, on loopback, beside Polars, plain obstore and local jobs.

``csv``, ``parquet``: a sum by key, beside Polars on the same object.
``words``: a word count, beside the same job on a local file.
``latency``: a line count through a proxy that adds 30 ms to each request, beside a download that drops the bytes.
``writing``: CSV is converted into the store, beside a conversion into a local folder and then an upload.

Run: tests/stores/install DIR, and set MRCORE_TEST_SERVERS=DIR
     benchmarks/stores/bench_stores.py --text corpora/zipf-1g.txt --csv corpora/db-benchmark-10m/groups.csv
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import pyarrow.csv
import pyarrow.parquet

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT))

from benchmarks.timing import MRCORE, Check, Run, SameOutput, absolute, benchmark, in_turns, option_parser, timed  # noqa: E402
from tests.stores.servers import BUCKET, S3, minio  # noqa: E402

CASES = ("csv", "parquet", "words", "latency", "writing")
PROGRAMS = (sys.executable, "-P", Path(__file__).resolve().with_name("programs.py"))
DELAY_S = 0.03
ROW_GROUP_ROWS = 1_000_000

Runs = dict[str, list[Run]]


class Bench:
    """Has a method for each case, which returns the runs of each program."""

    def __init__(self, server: S3, scratch: Path, options: argparse.Namespace) -> None:
        self._server = server
        self._scratch = scratch
        self._options = options

    def csv(self) -> Runs:
        return self._sums(self._options.csv)

    def parquet(self) -> Runs:
        path = self._scratch / "rows.parquet"
        rows = pyarrow.csv.read_csv(self._options.csv)
        pyarrow.parquet.write_table(rows, path, row_group_size=ROW_GROUP_ROWS, compression="zstd")
        return self._sums(path)

    def words(self) -> Runs:
        text = self._options.text
        commands = {
            "mrcore": [*MRCORE, "wordcount", self._upload(text), "-o", "out"],
            "a local file": [*MRCORE, "wordcount", text, "-o", "out"],
        }
        return self._compare(commands, dict.fromkeys(commands, SameOutput()), [text])

    def latency(self) -> Runs:
        text = self._options.text
        url = self._upload(text)
        with text.open("rb") as file:
            line_count = sum(1 for _ in file)
        command = [sys.executable, "-P", ROOT / "tests/stores/proxy.py", self._server.endpoint, f"--delay={DELAY_S}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as proxy:
            delayed = ["env", f"AWS_ENDPOINT_URL={proxy.stdout.readline().strip()}", *PROGRAMS]
            commands = {"mrcore": [*delayed, "mrcore_lines", url], "obstore's download": [*delayed, "download", url]}
            answers = {"mrcore": line_count, "obstore's download": text.stat().st_size}
            return self._compare(commands, {name: partial(_prints, [str(answers[name])]) for name in commands})

    def writing(self) -> Runs:
        url = f"{self._server.url}/out/"
        convert = [*MRCORE, "convert", self._options.csv, "-o"]
        commands = {
            "mrcore": [*convert, url],
            "a local job and obstore's upload": [*PROGRAMS, "run_and_upload", url, *convert, "out/"],
        }
        check = partial(self._check_uploads, SameOutput())
        return self._compare(commands, dict.fromkeys(commands, check), [self._options.csv])

    def _sums(self, path: Path) -> Runs:
        url = self._upload(path)
        sums = pyarrow.csv.read_csv(self._options.csv).group_by("id1").aggregate([("v1", "sum")])
        lines = [f"{row['id1']} {row['v1_sum']}" for row in sums.to_pylist()]
        commands = {"mrcore": [*PROGRAMS, "mrcore_sums", url], "Polars": [*PROGRAMS, "polars_sums", url]}
        return self._compare(commands, dict.fromkeys(commands, partial(_prints, lines)))

    def _compare(self, commands: dict[str, list], checks: dict[str, Check], inputs: Sequence[Path] = ()) -> Runs:
        programs = {
            name: partial(timed, command, self._scratch, checks[name], inputs=inputs)
            for name, command in commands.items()
        }
        return in_turns(programs, self._options.rounds, warms_up=True)

    def _upload(self, path: Path) -> str:
        if not self._server.keys(path.name):
            with path.open("rb") as file:
                self._server.client.put_object(Bucket=BUCKET, Key=path.name, Body=file)
        return f"{self._server.url}/{path.name}"

    def _check_uploads(self, same_output: SameOutput, folder: Path) -> str | None:
        """Compares what a run has written to the store with what the others have, and removes it there."""
        fetched = folder / "fetched"
        (fetched / "out").mkdir(parents=True)
        for key in self._server.keys("out/part-"):
            (fetched / key).write_bytes(self._server.get(key))
        for key in self._server.keys("out/"):
            self._server.delete(key)
        return same_output(fetched)


def _prints(lines: list[str], folder: Path) -> str | None:
    printed = (folder / "stdout").read_text().splitlines()
    return None if sorted(printed) == sorted(lines) else f"it has printed other lines, such as {printed[:3]}"


def main() -> None:
    parser = option_parser(__doc__, CASES, rounds=5)
    parser.add_argument("--text", type=absolute, required=True, metavar="FILE")
    parser.add_argument("--csv", type=absolute, required=True, metavar="FILE", help="with the columns id1 and v1")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report), minio() as server:
        os.environ.update(server.env)
        bench = Bench(server, scratch, options)
        for case in options.cases:
            report.add_peers(case, getattr(bench, case)())


if __name__ == "__main__":
    main()
