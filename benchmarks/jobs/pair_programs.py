"""The jobs of ``bench_pairs.py``, as a user of each library writes them: pair_programs.py LIBRARY JOB WORKERS.

They read ``orders.txt`` and ``users.txt``, and write lines to ``out/part-*``. Only mrcore and PySpark can spill. Bags
have no sort and join only with a list, so Dask sorts in the caller, and gets the users as a dict.
"""

from __future__ import annotations

import functools
import heapq
import importlib
import itertools
import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

TOP = 100


def amount(line: str) -> int:
    return int(line.split()[2])


def order_pair(line: str) -> tuple[str, int]:
    _, user, cents, _ = line.split()
    return user, int(cents)


def user_pair(line: str) -> tuple[str, str]:
    user, name = line.split()
    return user, name


def joined_line(pair: tuple[str, tuple[int, str]]) -> str:
    return f"{pair[0]} {pair[1][0]} {pair[1][1]}"


def bounds(line: str) -> tuple[int, int, int]:
    cents = amount(line)
    return cents, cents, cents


def merged(a: tuple[int, int, int], b: tuple[int, int, int]) -> tuple[int, int, int]:
    return min(a[0], b[0]), max(a[1], b[1]), a[2] + b[2]


def write(elements: Iterable[object], number: int = 0) -> None:
    os.makedirs("out", exist_ok=True)
    with open(f"out/part-{number:05}", "w") as file:
        file.writelines(f"{element}\n" for element in elements)


def with_mrcore(job: str, workers: int) -> None:
    import mrcore as mr

    executor = mr.Local(workers)
    orders = mr.read_text("orders.txt", encoding="utf-8")
    if job == "sort":
        orders.sort(key=amount).write_text("out", executor=executor)
    elif job == "top":
        write(orders.top(TOP, key=amount).collect(executor))
    elif job == "join":
        users = mr.read_text("users.txt", encoding="utf-8").map(user_pair)
        orders.map(order_pair).join(users).map(joined_line).write_text("out", executor=executor)
    else:
        write([orders.map(bounds).reduce(merged, executor=executor)])


def names_of_users() -> dict[str, str]:
    return dict(map(user_pair, Path("users.txt").read_text().splitlines()))


def on_slice(job: str, count: int, number: int) -> list[Any]:
    """Does a job on the lines that begin in one of ``count`` slices of the orders."""
    size = os.path.getsize("orders.txt")
    with open("orders.txt", "rb") as file:
        start, stop = [
            file.seek(at) + len(file.readline()) if at else 0
            for at in (size * number // count, size * (number + 1) // count)
        ]
        file.seek(start)
        lines = file.read(stop - start).decode().splitlines()
    if job == "sort":
        return sorted(lines, key=amount)
    if job == "top":
        return heapq.nlargest(TOP, lines, key=amount)
    if job == "reduce":
        return [functools.reduce(merged, map(bounds, lines))]
    names = names_of_users()
    write((joined_line((user, (cents, names[user]))) for user, cents in map(order_pair, lines)), number)
    return []


def with_python(job: str, workers: int) -> None:
    if results := on_slice(job, 1, 0):
        write(results)


def with_multiprocessing(job: str, workers: int) -> None:
    import multiprocessing

    with multiprocessing.get_context("fork").Pool(workers) as pool:  # starts faster than the default
        results = list(itertools.chain(*pool.map(functools.partial(on_slice, job, workers), range(workers))))
    if job == "sort":
        write(sorted(results, key=amount))  # which merges the sorted runs, faster than heapq.merge
    elif job == "top":
        write(heapq.nlargest(TOP, results, key=amount))
    elif job == "reduce":
        write([functools.reduce(merged, results)])


def with_dask(job: str, workers: int) -> None:
    dask = importlib.import_module("dask")
    db = importlib.import_module("dask.bag")
    dask.config.set(scheduler="processes", num_workers=workers, chunksize=1)
    orders = db.read_text("orders.txt", blocksize=os.path.getsize("orders.txt") // (2 * workers) + 1)
    if job == "sort":
        write(map(str.rstrip, sorted(orders.map_partitions(sorted, key=amount).compute(), key=amount)))
    elif job == "top":
        write(map(str.rstrip, orders.topk(TOP, key=amount).compute()))
    elif job == "join":
        pairs = orders.map(order_pair).map(
            lambda pair, names: (pair[0], (pair[1], names[pair[0]])), dask.delayed(names_of_users)()
        )
        pairs.map(joined_line).to_textfiles("out/part-*")
    else:
        write([orders.map(bounds).fold(merged).compute()])


def with_pyspark(job: str, workers: int) -> None:
    pyspark = importlib.import_module("pyspark")
    os.environ.update(SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
    settings = pyspark.SparkConf().setMaster(f"local[{workers}]").set("spark.ui.enabled", "false")
    settings.set("spark.driver.memory", "4g").set("spark.python.worker.memory", "2g")
    with pyspark.SparkContext(conf=settings.set("spark.local.dir", os.environ["TMPDIR"])) as context:
        orders = context.textFile("orders.txt", workers)
        if job == "sort":
            orders.sortBy(amount).saveAsTextFile("out")
        elif job == "top":
            write(orders.top(TOP, key=amount))
        elif job == "join":
            users = context.textFile("users.txt").map(user_pair)
            orders.map(order_pair).join(users).map(joined_line).saveAsTextFile("out")
        else:
            write([orders.map(bounds).reduce(merged)])
        gateway = context._gateway
    gateway.shutdown()  # Java is waited for, so that its processor time is in the figures
    gateway.proc.stdin.close()
    gateway.proc.wait()


if __name__ == "__main__":
    globals()[f"with_{sys.argv[1]}"](sys.argv[2], int(sys.argv[3]))
