"""The manual's recipes on a real Slurm with two nodes, in a network namespace of its own."""

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import count_lines, make_text

SCRIPT = Path(__file__).parents[3] / "docs/examples/slurm/mrcore.sbatch"
CONFIGURATION = """\
ClusterName=test
SlurmctldHost={host}(127.0.0.1)
AuthInfo=socket={folder}/munge
StateSaveLocation={folder}/slurm
SlurmdSpoolDir={folder}/spool-%n
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd-%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MailProg=/bin/true
SlurmdParameters=config_overrides
NodeName=n[1-2] NodeHostname={host} NodeAddr=127.0.0.1 Port=[17001-17002] CPUs=1
PartitionName=all Nodes=ALL Default=YES
"""
# The script is the first process of its namespace, so all daemons end with it.
RUN = """\
set -eu
ip link set lo up
ip address add 10.77.9.1/24 dev lo  # Slurm resolves no name on a machine with only a loopback address
(umask 077; head -c 64 /dev/urandom > munge.key)
munged --force --foreground --key-file=munge.key --socket="$PWD/munge" --pid-file=munge.pid --seed-file=munge.seed &
until [ -S munge ]; do sleep 0.1; done
slurmctld -D & slurmd -D -N n1 & slurmd -D -N n2 &
"$@"
"""
JOBQUEUE = """\
import time
import mrcore as mr
from dask_jobqueue import SLURMCluster

def slowly(line):
    time.sleep(0.1)
    return "lines", 1

if __name__ == "__main__":
    options = dict(scheduler_options={"host": "127.0.0.1", "dashboard_address": None}, job_directives_skip=["--mem"])
    with SLURMCluster(cores=1, processes=1, memory="1GiB", local_directory="tmp", **options) as cluster:
        cluster.adapt(minimum=0, maximum_jobs=2)
        counts = mr.read_text("lines").map(slowly).reduce_by_key(mr.Sum())
        counts.write_tsv("counts", split="file", executor=mr.Dask(cluster.scheduler_address))
        while cluster.scheduler.workers:
            time.sleep(0.1)
"""

pytestmark = [pytest.mark.soak, pytest.mark.timeout(300)]


def run_with_slurm(folder, *command):
    """Runs a command that must succeed; returns what the jobs of Slurm have printed."""
    if os.geteuid() or not all(map(shutil.which, ("slurmctld", "slurmd", "munged"))):
        pytest.skip("needs root, and the package slurm-wlm")
    host = socket.gethostname().partition(".")[0]
    (folder / "slurm.conf").write_text(CONFIGURATION.format(host=host, folder=folder))
    (folder / "tmp").mkdir()
    environment = os.environ | {"SLURM_CONF": str(folder / "slurm.conf"), "TMPDIR": str(folder / "tmp")}
    environment["PATH"] = f"{Path(sys.executable).parent}:{environment['PATH']}"
    apart = "unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-c", RUN, "run"
    done = subprocess.run([*apart, *command], cwd=folder, env=environment, capture_output=True, text=True, timeout=240)
    log = "".join(path.read_text() for path in folder.glob("slurm-*.out"))
    assert done.returncode == 0, log + done.stderr[-2000:]
    return log


def test_the_script_runs_a_job_and_leaves_nothing(tmp_path):
    text = make_text(1_000_000)
    (tmp_path / "text.txt").write_bytes(text)
    words = "wordcount", "text.txt", "--split", "100K", "-o", "counts/"
    assert "2 workers are ready" in run_with_slurm(tmp_path, "sbatch", "--wait", "--nodes=2", SCRIPT, *words)
    parts = b"".join(path.read_bytes() for path in (tmp_path / "counts").glob("part-*"))
    assert sorted(parts.split(b"\n")) == sorted(count_lines(text).split(b"\n"))
    assert list(tmp_path.glob("mrcore-*")) == list((tmp_path / "tmp").iterdir()) == []


def test_an_adaptive_cluster_of_dask_jobqueue_grows_from_zero_and_shrinks(tmp_path):
    pytest.importorskip("dask_jobqueue")
    (tmp_path / "lines").mkdir()
    for number in range(300):
        (tmp_path / "lines" / str(number)).write_text("a\n")
    (tmp_path / "program.py").write_text(JOBQUEUE)
    assert run_with_slurm(tmp_path, sys.executable, "program.py").count("Registered to") >= 2
    assert [part.read_text() for part in tmp_path.glob("counts/part-*")] == ["lines\t300\n"]
