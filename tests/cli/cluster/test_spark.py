"""The example for Spark, on two executors in local-cluster mode, in a network namespace that has only loopback."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import count_lines, make_text

EXAMPLE = Path(__file__).parents[3] / "docs/examples/spark/mrcore_spark.py"
PROGRAM = """\
import contextlib, os, signal, time
from pathlib import Path

import pytest
from mrcore_spark import workers_on
from pyspark.sql import SparkSession

import mrcore as mr

killed = Path("killed").absolute()

def kill_first_executor(line):
    with contextlib.suppress(FileExistsError):
        killed.touch(exist_ok=False)
        pid = os.getpid()
        while b"CoarseGrainedExecutorBackend" not in Path(f"/proc/{pid}/cmdline").read_bytes():
            pid = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
        os.kill(pid, signal.SIGKILL)
        time.sleep(3600)  # the job ends only if this worker ends with its executor
    return line

def has_workers():
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if b"mrcore\\0worker" in path.read_bytes():
                return True
    return False

with SparkSession.builder.getOrCreate() as spark:
    with workers_on(spark, 2) as cluster:
        words = mr.read_text("text.txt").map(kill_first_executor).words()
        words.count().write_tsv("counts/", split="100K", executor=cluster._replace(speculation="off"))
        cluster.wait_for_workers(2)
    while has_workers():
        time.sleep(0.1)
    assert spark.sparkContext.parallelize(range(5), 2).sum() == 10
    with pytest.raises(Exception, match="worker has ended with status 2"), workers_on(spark, 1, memory="plenty"):
        pass
"""

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]


def submit(folder, *arguments):
    """Runs an application that must succeed. It is the first process of its namespace, so all others end with it."""
    spark_home = Path(pytest.importorskip("pyspark").__file__).parent
    if os.geteuid():
        pytest.skip("needs root")
    (folder / "tmp").mkdir()
    environment = os.environ | {
        "SPARK_HOME": str(spark_home),
        "SPARK_LOCAL_IP": "127.0.0.1",
        "SPARK_LOCAL_DIRS": str(folder / "tmp"),
        "TMPDIR": str(folder / "tmp"),
        "PYSPARK_PYTHON": sys.executable,
    }
    namespace = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    with_loopback = ["bash", "-ec", 'ip link set lo up; "$@"; exit', "run"]
    options = ["--master", "local-cluster[2,1,1024]", "--conf", "spark.ui.enabled=false"]
    command = [*namespace, *with_loopback, spark_home / "bin/spark-submit", *options, *arguments]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=840)
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-2000:]


@pytest.mark.parametrize("way", ["a command", "a program that loses an executor"])
def test_words_are_counted_and_nothing_is_left(tmp_path, way):
    text = make_text(1_000_000)
    (tmp_path / "text.txt").write_bytes(text)
    if way == "a command":
        submit(tmp_path, EXAMPLE, "2", "1GiB", "wordcount", "text.txt", "--split", "100K", "-o", "counts/")
    else:
        (tmp_path / EXAMPLE.name).write_text(EXAMPLE.read_text())
        (tmp_path / "program.py").write_text(PROGRAM)
        submit(tmp_path, "program.py")
        assert (tmp_path / "killed").exists()
    parts = b"".join(path.read_bytes() for path in (tmp_path / "counts").glob("part-*"))
    assert sorted(parts.split(b"\n")) == sorted(count_lines(text).split(b"\n"))
    assert list((tmp_path / "tmp").rglob("mrcore-*")) == []
