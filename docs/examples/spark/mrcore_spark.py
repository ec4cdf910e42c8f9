"""Runs mrcore on a Spark cluster: a coordinator beside Spark's driver, and a worker in each task of one Spark job.

As a script, it takes the number of workers, the memory of each, and one mrcore command::

    spark-submit mrcore_spark.py 8 4GiB dedup s3://bucket/pages/ -o s3://bucket/unique/

A program uses :func:`workers_on`::

    with workers_on(spark, count=8, memory="4GiB") as cluster:
        mr.read_text("s3://bucket/books/").words().count().write_tsv("s3://bucket/counts/", executor=cluster)
"""

import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait

from pyspark import SparkContext, TaskContext
from pyspark.sql import SparkSession

import mrcore as mr

# Spark ends a task by killing its process. PR_SET_PDEATHSIG (1) makes Linux tell that process's child to stop, too.
_END_WITH_PARENT = """
import ctypes, os, signal, sys
ctypes.CDLL(None).prctl(1, signal.SIGTERM)
os.execv(sys.executable, [sys.executable, "-P", "-m", "mrcore", *sys.argv[1:]])
"""
_MRCORE = ("-P", "-c", _END_WITH_PARENT)  # without the interpreter, which has another path on the executors


@contextlib.contextmanager
def workers_on(spark: SparkSession, count: int, memory: str = "1GiB", timeout: float = 600) -> Iterator[mr.Cluster]:
    """Yields an executor for mrcore's jobs, and gives Spark its cores back at the end of the block.

    Args:
        spark: a session whose executors have mrcore.
        count: the number of workers. Each runs ``spark.task.cpus`` tasks at a time.
        memory: the budget of each worker, which lies outside the heap of its executor.
        timeout: the seconds within which Spark must have started all workers.
    """
    context = spark.sparkContext
    host = context.getConf().get("spark.driver.host")
    bind_host = context.getConf().get("spark.driver.bindAddress", host)
    with socket.create_server((bind_host, 0)) as probe:
        port = probe.getsockname()[1]
    address = f"{host}:{port}"
    mrcore = [sys.executable, *_MRCORE]
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="mrcore-spark-"))
        token_file = f"{folder}/token"
        subprocess.check_call([*mrcore, "token", "new", "--token-file", token_file])
        token = subprocess.check_output([*mrcore, "token", "show", "--join", "--token-file", token_file], text=True)
        options = ["--listen", f"{bind_host}:{port}", "--state", f"{folder}/state", "--token-file", token_file]
        coordinator = stack.enter_context(subprocess.Popen([*mrcore, "coordinator", *options]))
        stack.callback(coordinator.terminate)

        spark_job = stack.enter_context(_spark_job(context, count, _worker_task(address, token.strip(), memory)))
        # Once Spark has given up, no worker comes back. A job would wait for one as long as it has a coordinator.
        spark_job.add_done_callback(lambda _: coordinator.terminate())
        cluster = mr.Cluster(address, token_file=token_file)
        _wait_for_workers(cluster, count, timeout, spark_job)
        yield cluster


def _worker_task(address: str, token: str, memory: str) -> Callable[[object], None]:
    """Returns the function of a Spark task. Spark sends a closure by value, so executors do not need this file."""

    def run_worker(_partition: object) -> None:
        task = TaskContext.get()
        # These folders are removed with the application. YARN's have priority, as they have for Spark itself.
        disks = (os.environ.get("LOCAL_DIRS") or os.environ["SPARK_LOCAL_DIRS"]).split(",")
        folder = tempfile.mkdtemp(prefix="mrcore-worker-", dir=disks[task.partitionId() % len(disks)])
        options = ["--coordinator", address, "--dir", folder, "--memory", memory, "-j", str(task.cpus())]
        command = [sys.executable, *_MRCORE, "worker", *options, "--patience", "0"]
        environment = os.environ | {"MRCORE_TOKEN": token}
        status = subprocess.call(command, env=environment, stdin=subprocess.DEVNULL, stdout=sys.stderr)
        # Spark repeats only a task that has failed, so every end counts as a failure.
        raise RuntimeError(f"mrcore's worker has ended with status {status}: see the standard error of this executor")

    return run_worker


@contextlib.contextmanager
def _spark_job(context: SparkContext, count: int, task: Callable[[object], None]) -> Iterator[Future[None]]:
    """Runs tasks during a block. If Spark gives up on them, its error replaces the one that this causes there."""
    group = f"mrcore-{uuid.uuid4().hex}"

    def run() -> None:
        context.setJobGroup(group, "mrcore's workers", interruptOnCancel=True)
        context.parallelize(range(count), count).foreachPartition(task)

    with ThreadPoolExecutor(1) as threads:
        job = threads.submit(run)
        try:
            yield job
        except Exception:
            if job.done():
                job.result()
            raise
        finally:
            while not job.done():  # a cancellation has no effect before the thread has submitted the job
                context.cancelJobGroup(group)
                wait([job], timeout=1)


def _wait_for_workers(cluster: mr.Cluster, count: int, timeout: float, spark_job: Future[None]) -> None:
    deadline = time.monotonic() + timeout
    while not spark_job.done() and time.monotonic() < deadline:
        with contextlib.suppress(mr.WorkerLostError):
            cluster.wait_for_workers(count, timeout=5)
            return
    raise TimeoutError(f"Spark has not started {count} workers in {timeout} s: ask for fewer, or for more executors")


def main() -> int:
    """Runs the command of the arguments, and returns its exit status."""
    if len(sys.argv) < 4 or not sys.argv[1].isdecimal():
        sys.exit("usage: spark-submit mrcore_spark.py WORKERS MEMORY COMMAND...")
    count, memory, *command = sys.argv[1:]
    with SparkSession.builder.getOrCreate() as spark, workers_on(spark, int(count), memory) as cluster:
        options = ["--executor", "cluster", "--coordinator", cluster.coordinator, "--token-file", cluster.token_file]
        return subprocess.call([sys.executable, *_MRCORE, *command, *options])


if __name__ == "__main__":
    sys.exit(main())
