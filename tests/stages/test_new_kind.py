"""A new kind of stage takes one folder and one entry of ``KINDS``. Each test runs a copy of mrcore that has them."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from committed_tasks import committed_tasks

import mrcore
from tests.distributed.small_cluster import wait_for

HERE = Path(__file__).parent
FILES = 4
EXPECTED = [f"{number} elif\nxyz\n" for number in range(FILES)]
PROGRAM = """
import os

from mrcore.plan.options import ClusterPlace, Options
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import Text
from mrcore.plan.physical.stages import Source, Stage, StageGraph
from mrcore.runtime.driver import run_graph
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.stages.toy.plan import ReverseLines

stage = Stage((Source(Text(("in",))),), reducer=ReverseLines(os.path.abspath(b"log")), emit=Lines("text"))
graph = StageGraph((stage,), (0,))
"""


@pytest.fixture(scope="module")
def with_toy_kind(tmp_path_factory):
    """The folder that holds the copy."""
    package = tmp_path_factory.mktemp("toy") / "mrcore"
    shutil.copytree(Path(mrcore.__file__).parent, package)
    shutil.copytree(HERE / "toy_kind", package / "stages" / "toy")
    table = package / "stages" / "__init__.py"
    before, start, rest = table.read_text().partition("KINDS: dict[str, Kind] = {\n")
    assert start
    table.write_text(f'{before}{start}    "toy": Kind("ToyTasks", modules=("stages.toy.tasks",)),\n{rest}')
    return package.parent


@pytest.fixture
def start(with_toy_kind, tmp_path):
    """Starts code behind ``PROGRAM``, in a folder with the input files."""
    (tmp_path / "log").mkdir()
    (tmp_path / "in").mkdir()
    for number in range(FILES):
        (tmp_path / "in" / f"{number}.txt").write_text(f"file {number}\nzyx\n")
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(with_toy_kind), str(HERE.parent / "distributed")])}

    def start_code(code):
        command = [sys.executable, "-P", "-c", PROGRAM + code]
        return subprocess.Popen(command, cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True)

    return start_code


def output_of(process):
    output, _ = process.communicate()
    assert process.returncode == 0
    return output


def parts_in(folder):
    return [path.read_text() for path in sorted(folder.glob("part-*"))]


@pytest.mark.parametrize("workers", [0, 2])
def test_a_new_kind_runs(start, tmp_path, workers):
    code = f"print(run_graph(graph, Options(workers={workers}), DirectorySink(b'out')).counters['records_in'])"
    assert output_of(start(code)) == f"{2 * FILES}\n"
    assert parts_in(tmp_path / "out") == EXPECTED


def test_a_new_kind_explains_itself(start):
    code = (
        "from mrcore.plan.physical import estimate, explain, sizing\n"
        "print(explain.show_stages(graph))\n"
        "print(estimate.show_sizing(graph, sizing.size_graph(graph, Options())))"
    )
    text = output_of(start(code))
    assert "  reduce   reverse each line ▸ text lines\n" in text
    assert "map        4 tasks, one per file, 11 bytes each: lines, reversed\n" in text


def test_a_new_kind_resumes_without_repeating_a_finished_task(start, tmp_path):
    code = "run_graph(graph, Options(workers=1), DirectorySink(b'out', resume=True))"
    (tmp_path / "log" / "stall").touch()
    with start(code) as interrupted:
        try:
            wait_for(lambda: len(committed_tasks(tmp_path / "out")) == 2 or interrupted.poll() is not None)
        finally:
            interrupted.kill()
    assert len((tmp_path / "log" / "started").read_text().split()) == 2
    (tmp_path / "log" / "stall").unlink()
    output_of(start(code))
    assert sorted((tmp_path / "log" / "started").read_text().split()) == [str(task) for task in range(FILES)]
    assert parts_in(tmp_path / "out") == EXPECTED


def test_a_new_kind_runs_on_a_cluster(start, tmp_path):
    code = (
        "from small_cluster import SmallCluster\n"
        "os.mkdir('cluster')\n"
        "cluster = SmallCluster(os.path.abspath('cluster'))\n"
        "try:\n"
        "    place = ClusterPlace(cluster.server.addresses[0], os.path.abspath(b'cluster/token'))\n"
        "    run_graph(graph, Options(cluster=place), DirectorySink(b'out'))\n"
        "finally:\n"
        "    cluster.close()"
    )
    output_of(start(code))
    assert parts_in(tmp_path / "out") == EXPECTED
