#!/usr/bin/env python3
"""Times jobs on objects in MinIO, on loopback, beside local jobs, plain obstore and Polars, and counts their requests.

It needs the extra ``stores``, the servers of ``tests/stores/install``, whose folder ``MRCORE_TEST_SERVERS`` names, and
the corpora ``zipf-1g``, ``db-benchmark-10m`` and ``db-benchmark-10m-parquet``. Processor time is the client's alone.
"""

import argparse
import contextlib
import itertools
import json
import os
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import xxhash

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "peers"), str(HERE.parents[1])]

from measure import Laboratory, Run, Subject, laboratory  # noqa: E402

from tests.stores.servers import S3, minio  # noqa: E402

TEXT, CSV, PARQUET = "zipf-1g.txt", "db-benchmark-10m/groups.csv", "db-benchmark-10m-parquet/groups.parquet"
PROXY = HERE.parents[1] / "tests/stores/proxy.py"
SMALL_OBJECTS, DELAY_S, IN_FLIGHT = 10_000, 0.03, 4  # ranges of each worker


class Bench:
    """The measurements; each public method is one, and prints its lines."""

    def __init__(self, lab: Laboratory, server: S3, arguments: argparse.Namespace) -> None:
        self._lab, self._server, self._arguments, self._uploaded = lab, server, arguments, set[str]()

    def cpu(self) -> None:
        for name, job in (TEXT, self._words), (CSV, self._sums):
            url = self._url(name)
            there, here, plain = self._rounds(job(url), job(self._path(name)), self._download(url))
            ratios = [a.cpu_s / (b.cpu_s + c.cpu_s) for a, b, c in zip(there, here, plain, strict=True)]
            times = ", ".join(_median(runs, "cpu_s") for runs in (there, here, plain))
            print(f"processor time of {name} (store, local, download): {times}: {_spread(ratios)} of their sum")

    def polars(self) -> None:
        for name in CSV, PARQUET:
            peer = self._script("polars", self._url(name), "id1", "v1", python=self._arguments.peer_python)
            self._compare(f"group-by of {name} (mrcore, Polars)", self._sums(self._url(name)), peer)

    def latency(self) -> None:
        urls = [self._url(TEXT), *[self._url(f"copy-{number}.txt", self._path(TEXT)) for number in range(3)]]
        with self._proxy(DELAY_S):
            for workers, some in itertools.product((1, 2), (urls[:1], urls)):
                what = f"lines of {len(some)} GiB, {workers} workers, {1000 * DELAY_S:.0f} ms (mrcore, download)"
                self._compare(what, self._script("lines", str(workers), *some), self._download(*some, workers=workers))

    def traffic(self) -> None:
        wide, wanted = _write_wide(self._lab.work / "wide.parquet")
        jobs = {
            TEXT: (self._words, self._path(TEXT), os.path.getsize(self._path(TEXT))),
            CSV: (self._sums, self._path(CSV), os.path.getsize(self._path(CSV))),
            "wide.parquet": (lambda path: self._script("mrcore", path, "c3", "c11"), wide, wanted),
        }
        for name, (job, path, size) in jobs.items():
            totals = self._counted(job(self._url(name, path)), job(path))
            print(f"{name}: fetched {totals['bytes_down'] / size:.3f} of {size:,} bytes, {totals['requests']} requests")

    def small(self) -> None:
        folder = self._lab.work / "small"
        folder.mkdir()
        for number in range(SMALL_OBJECTS):
            rows = "".join(f"k{(number + row) % 97},{row}\n" for row in range(200))
            (folder / f"{number:05d}.csv").write_text(f"id1,v1\n{rows}")
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda path: self._server.put(f"small/{path.name}", path.read_bytes()), folder.iterdir()))
        for name, job in ("word count", self._words), ("CSV group-by", self._sums):
            totals = self._counted(job(f"{self._server.url}/small/"), job(str(folder)))
            print(f"{name} of {SMALL_OBJECTS:,} objects: {totals['requests'] / SMALL_OBJECTS:.3f} requests each")

    def writing(self) -> None:
        def convert(target: Callable[[Path], object]) -> Subject:
            words = [*self._command, "convert", self._path(CSV), "--overwrite", "-o"]
            return Subject("convert", lambda output: [*words, str(target(output))], None, None)

        upload = self._script("upload", self._path(CSV), f"{self._server.url}/plain", has_answer=False)
        there, here, plain = self._rounds(convert(lambda _: f"{self._server.url}/out/"), convert(Path), upload)
        ratios = [(b.seconds + c.seconds) / a.seconds for a, b, c in zip(there, here, plain, strict=True)]
        times = ", ".join(_median(runs, "seconds") for runs in (there, here, plain))
        print(f"writing {CSV} (store, local, upload): {times}: their sum takes {_spread(ratios)} of it")

    def _compare(self, what: str, ours: Subject, other: Subject) -> None:
        first, second = self._rounds(ours, other)
        ratios = [b.seconds / a.seconds for a, b in zip(first, second, strict=True)]
        print(f"{what}: {_median(first, 'seconds')}, {_median(second, 'seconds')}: ratio {_spread(ratios)}")

    def _rounds(self, *subjects: Subject) -> list[list[Run]]:
        """Runs each subject once a round, in alternating order, after a round that does not count."""
        runs: list[list[Run]] = [[] for _ in subjects]
        for number in range(self._arguments.pairs + 1):
            for at in range(len(subjects))[:: 1 if number % 2 else -1]:
                runs[at].append(self._lab.run(subjects[at]))
        _check([run for some in runs for run in some])
        return [some[1:] for some in runs]

    def _counted(self, job: Subject, local: Subject) -> dict[str, int]:
        with self._proxy(0) as totals:
            _check([self._lab.time(job), self._lab.time(local)])
            return totals()

    @contextlib.contextmanager
    def _proxy(self, delay_s: float) -> Iterator[Callable[[], dict[str, int]]]:
        command = [sys.executable, "-P", str(PROXY), self._server.endpoint, "--delay", str(delay_s)]
        with subprocess.Popen(command, stdin=-1, stdout=-1, text=True) as proxy:

            def totals() -> dict[str, int]:
                print(file=proxy.stdin, flush=True)
                return json.loads(proxy.stdout.readline())

            os.environ["AWS_ENDPOINT_URL"] = proxy.stdout.readline().strip()
            try:
                yield totals
            finally:
                os.environ.update(self._server.env)

    @property
    def _command(self) -> list[str]:
        return [self._arguments.python, "-P", "-m", "mrcore"]

    def _words(self, path: str) -> Subject:
        return Subject("wordcount", lambda _: [*self._command, "wordcount", path], None, _lines, to_stdout=True)

    def _sums(self, path: str) -> Subject:
        return self._script("mrcore", path, "id1", "v1")

    def _download(self, *urls: str, workers: int = 2) -> Subject:
        return self._script("download", str(workers * IN_FLIGHT), *urls, has_answer=False)

    def _script(self, *words: str, python: str = "", has_answer: bool = True) -> Subject:
        command = [python or self._arguments.python, "-P", str(HERE / "peer.py"), *words]
        return Subject(words[0], lambda _: command, None, _lines if has_answer else None, to_stdout=True)

    def _path(self, name: str) -> str:
        return str(self._arguments.corpora.resolve() / name)

    def _url(self, name: str, path: str = "") -> str:
        url = f"{self._server.url}/{name}"
        if name not in self._uploaded:
            self._uploaded.add(name)
            self._lab.time(self._script("upload", path or self._path(name), url, has_answer=False))
        return url


def _lines(program: Path, output: Path, source: Path) -> str:
    return xxhash.xxh3_64_hexdigest(b"\n".join(sorted(output.read_bytes().split(b"\n"))))


def _check(runs: Sequence[Run]) -> None:
    if len({run.answer for run in runs} - {None}) > 1:
        sys.exit("the answers differ")


def _median(runs: Sequence[Run], what: str) -> str:
    return f"{statistics.median(getattr(run, what) for run in runs):.2f} s"


def _spread(ratios: Sequence[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}-{max(ratios):.2f})"


def _write_wide(path: Path) -> tuple[str, int]:
    """Writes 20 columns of 4 million rows; returns the path, and the bytes of the columns c3 and c11."""
    import numpy as np
    import pyarrow as pa
    import pyarrow.parquet as pq

    random = np.random.default_rng(1)
    columns = {f"c{number}": random.integers(0, 1000 if number == 3 else 1 << 20, 4_000_000) for number in range(20)}
    pq.write_table(pa.table(columns), path, row_group_size=250_000)
    about = pq.read_metadata(path)
    groups = map(about.row_group, range(about.num_row_groups))
    return str(path), sum(group.column(number).total_compressed_size for group in groups for number in (3, 11))


def main() -> None:
    names = [name for name in vars(Bench) if not name.startswith("_")]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"of {', '.join(names)} (default: all)")
    parser.add_argument("--corpora", type=Path, default=Path("corpora"))
    parser.add_argument("--work", type=Path, help="directory for temporary files")
    parser.add_argument("--pairs", type=int, default=5)
    parser.add_argument("--touch", type=float, default=1, metavar="GIB", help="see benchmarks/README.md")
    parser.add_argument("--python", default=sys.executable, help="the interpreter with mrcore")
    parser.add_argument("--peer-python", default=sys.executable, help="the interpreter with Polars")
    arguments = parser.parse_args()
    if unknown := {*arguments.names} - {*names}:
        parser.error(f"unknown measurement: {min(unknown)}")
    with minio() as server, laboratory(arguments.work, int(arguments.touch * 1024), 600) as lab:
        os.environ.update(server.env)
        bench = Bench(lab, server, arguments)
        for name in arguments.names or names:
            getattr(bench, name)()
            sys.stdout.flush()


if __name__ == "__main__":
    main()
