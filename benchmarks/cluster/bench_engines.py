#!/usr/bin/env python3
"""What a task of nothing takes on Dask or Ray: as a task of the engine, and as one of mrcore on the same workers.

Starts the engine on this machine, with two slots, in a process of its own. Each round submits many tasks at once and
waits for all of them, first the engine's and then mrcore's. mrcore's tasks count the words of a few bytes.

Run: benchmarks/cluster/bench_engines.py dask
     benchmarks/cluster/bench_engines.py ray --tasks 5000 --repeat 9
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from mrcore.distributed.dask_ray.cluster import ForeignCluster
from mrcore.distributed.dask_ray.engines import pool_of
from mrcore.distributed.dask_ray.executor import ForeignExecutor
from mrcore.executors.base import Step
from mrcore.executors.local.executor import JobFiles
from mrcore.plan.options import EnginePlace, RetryPolicy, TaskResources
from mrcore.testing.executor_work import Work


def nothing(number: int) -> None:
    """The engine's own task."""


def serve_dask() -> None:
    """Runs Dask until standard input ends."""
    from distributed import LocalCluster

    with LocalCluster(n_workers=2, threads_per_worker=1, dashboard_address=None) as cluster:
        print(cluster.scheduler_address, flush=True)
        sys.stdin.read()


def serve_ray() -> None:
    """Runs Ray until standard input ends."""
    import ray

    ray.init(num_cpus=2, object_store_memory=80_000_000, include_dashboard=False)
    print("\n" + ray.get_runtime_context().gcs_address, flush=True)
    sys.stdin.read()


@contextmanager
def tasks_of_dask(address: str) -> Iterator[Callable[[int], object]]:
    """Gives what runs tasks of Dask."""
    from distributed import Client

    with Client(address) as client:
        yield lambda count: client.gather(client.map(nothing, range(count), pure=False))


@contextmanager
def tasks_of_ray(address: str) -> Iterator[Callable[[int], object]]:
    """Gives what runs tasks of Ray."""
    import ray

    ray.init(address, log_to_driver=False)
    task = ray.remote(nothing)
    yield lambda count: ray.get([task.remote(number) for number in range(count)])
    ray.shutdown()


ENGINES = {"dask": (serve_dask, tasks_of_dask), "ray": (serve_ray, tasks_of_ray)}


@contextmanager
def serving(engine: str) -> Iterator[str]:
    """Starts an engine; gives its address."""
    command = [sys.executable, "-P", os.path.abspath(__file__), engine, "--serve"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        yield next(filter(None, map(str.strip, process.stdout)))
        process.stdin.close()  # type: ignore[union-attr]


def seconds(work: Callable[[], object]) -> float:
    """Returns how long something takes."""
    start = time.perf_counter()
    work()
    return time.perf_counter() - start


def report(title: str, tasks: int, took_s: list[float]) -> None:
    """Prints median and range of a task's time."""
    each = [one / tasks * 1e3 for one in took_s]
    print(f"{title:<18}{statistics.median(each):7.2f} ms a task ({min(each):.2f} to {max(each):.2f})", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("engine", choices=ENGINES)
    parser.add_argument("--tasks", type=int, default=2000, help="in each round")
    parser.add_argument("--repeat", type=int, default=5)
    parser.add_argument("--serve", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    serve, tasks_of = ENGINES[options.engine]
    if options.serve:
        serve()
        return 0
    theirs, ours, count = list[float](), list[float](), options.tasks
    with serving(options.engine) as address, tempfile.TemporaryDirectory() as tmp, tasks_of(address) as run:
        work = Work(Path(tmp))
        with ForeignCluster(pool_of(EnginePlace(options.engine, address)), os.fsencode(tmp)) as cluster:
            files = JobFiles(work.folder, os.fsencode(tmp))
            with ForeignExecutor(cluster, files, RetryPolicy(), None, TaskResources()) as executor:
                run(100)
                list(executor.run(Step("map", work.map_specs(100), stays=True)))
                for _ in range(options.repeat):
                    theirs.append(seconds(lambda: run(count)))
                    step = Step("map", work.map_specs(count), stays=True)
                    ours.append(seconds(lambda step=step: list(executor.run(step))))
    report(options.engine, count, theirs)
    report(f"mrcore on {options.engine}", count, ours)
    return 0


if __name__ == "__main__":
    sys.exit(main())
