"""However a job ends badly, and wherever it runs, the command in its error finishes it from its finished tasks."""

import contextlib
import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
import watched_driver

from tests.distributed.dask_ray.test_dask_and_ray import DASK, _running
from tests.distributed.small_cluster import SmallCluster, wait_for

FILES = 6
LAST = "document 5 0"  # the only text of the last file, whose task is the smallest and so starts last
JOBS = f"""
import os, signal, time
import mrcore as mr

def fail(where, text):
    '''Fails on the last text in the way that the file "fault" names.'''
    if text != {LAST!r} or not os.path.exists(FAULT):
        return
    fault = open(FAULT).read()
    if fault == where:
        raise ConnectionError("the service is down")
    if where == "map" and fault == "crash":
        os.abort()
    if where == "map" and fault == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    if where == "map" and fault == "hang":
        time.sleep(600)

def pair(text):
    fail("map", text)
    return text, 1

def total(text, counts):
    fail("reduce", text)
    return sum(counts)

def count(paths):
    return mr.read_jsonl(paths).field("text").map(pair).group_by_key().map(lambda group: (group[0], total(*group)))

class Hungry(mr.MapReduce):
    resources = {{"memory": "40MiB"}}
    combine = mr.Sum()

    def map(self, line, ctx):
        yield len(bytearray(160 << 20 if {LAST!r}.encode() in line else 1)), 1

def sizes(paths):
    pairs = mr.read_jsonl(paths).field("text").map(lambda text: (text, b"x" * (100 << 20 if text == {LAST!r} else 1)))
    return pairs.group_by_key().map(lambda group: (group[0], sum(map(len, group[1]))))

def judge(texts):
    for text in texts:
        fail("score", text)
    return [len(text) for text in texts]

def chain(paths):
    return mr.read_jsonl(paths).rewrite(str.strip).dedup().score(judge, min=1)
"""


class Ending(NamedTuple):
    """A way in which a job ends badly."""

    job: str
    said: str  # in the error
    fault: str = ""  # the content of the file "fault"
    is_permanent: bool = False  # the fault is still there when the job is resumed
    options: tuple[str, ...] = ()
    remedy: tuple[str, ...] = ()  # the options that the user adds to the command in the error
    edit: tuple[str, str] = ("", "")  # what the user replaces in the job's file
    is_local: bool = False  # its options do not apply to the workers of a cluster


ENDINGS = {
    "map": Ending("count", "the service is down", "map"),
    "skipped": Ending("count", "the service is down", "map", is_permanent=True, remedy=("--skip-bad", "1")),
    "reduce": Ending("count", "the service is down", "reduce", options=("-R", "3")),
    "corpus": Ending("chain", "the service is down", "score", options=("--like-input",)),
    "crash": Ending("count", "in/5.jsonl, byte 0", "crash", is_permanent=True, remedy=("--skip-bad", "1")),
    "timeout": Ending(
        "count", "it read nothing", "hang", options=("--task-timeout", "3"), remedy=("--task-timeout", "600")
    ),
    "malformed": Ending("count", "--skip-bad", remedy=("--skip-bad", "1")),
    "malformed-corpus": Ending("chain", "--skip-bad", remedy=("--skip-bad", "1")),
    "resources": Ending("Hungry", "request more in resources", edit=('"40MiB"', '"220MiB"')),
    "memory": Ending("sizes", "too large", options=("--memory", "200MiB"), remedy=("--memory", "2GiB"), is_local=True),
    "killed": Ending("count", "SIGKILL", "kill"),
    "fewer-workers": Ending("count", "SIGKILL", "kill", remedy=("-j", "1"), is_local=True),
}


class Run(NamedTuple):
    status: int
    err: str
    began: set[str]
    committed: set[str]


class Place:
    """Runs commands in a folder, on one kind of executor or with one kind of output."""

    def __init__(self, folder, options, prefix="", environment=None):
        self.folder = folder
        self.options = options
        self.prefix = prefix  # of the output
        # For folder_store. The root of the checkout would hide an installed mrcore.
        self.environment = {**(environment or os.environ), "PYTHONPATH": str(Path(__file__).parents[1] / "stores")}

    def run(self, *words):
        command = [sys.executable, "-P", watched_driver.__file__, "tasks.log", *words]
        done = subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=200, check=False
        )
        events = [line.split() for line in (self.folder / "tasks.log").read_text().splitlines()]
        tasks = [{task for kind, task in events if kind == wanted} for wanted in ("began", "committed")]
        return Run(done.returncode, done.stderr, *tasks)

    def files(self, output):
        folder = self.folder / ("store/bucket" if self.prefix else "") / output
        paths = [path for path in folder.rglob("*") if path.is_file() and path.name != "_identity"]
        return {path.relative_to(folder): path.read_bytes() for path in paths}


@pytest.fixture(scope="module")
def dask(tmp_path_factory):
    with _running("dask", tmp_path_factory.mktemp("dask"), DASK) as engine:
        yield engine


@pytest.fixture
def place(request, tmp_path):
    match request.param:
        case "local":
            yield Place(tmp_path, ("-j", "2"))
        case "store":
            (tmp_path / "store").mkdir()
            # A job locks a folder in TMPDIR that is named after its URL, and all these tests have the same URL.
            (tmp_path / "tmp").mkdir()
            yield Place(tmp_path, ("-j", "2"), "mine://bucket/", {**os.environ, "TMPDIR": str(tmp_path / "tmp")})
        case "cluster":
            with contextlib.closing(SmallCluster(tmp_path)) as cluster:
                wait_for(lambda: cluster.server.slots_for("") == 2)
                where = "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", "token"
                yield Place(tmp_path, where)
        case "dask":
            engine = request.getfixturevalue("dask")
            yield Place(tmp_path, ("--executor", "dask", "--coordinator", engine.address), "", engine.environment)


def write_job(folder, *, is_malformed=False):
    (folder / "in").mkdir()
    for number in range(FILES):
        rows = [{"text": f"document {number} {row}"} for row in range(1 if number == FILES - 1 else 50)]
        (folder / "in" / f"{number}.jsonl").write_text("".join([json.dumps(row) + "\n" for row in rows]))
    if is_malformed:
        with (folder / "in" / f"{FILES - 1}.jsonl").open("a") as file:
            file.write('{"text": \n')
    (folder / "jobs.py").write_text(f"FAULT = {str(folder / 'fault')!r}\n{JOBS}")


CASES = [
    pytest.param(place, name, marks=() if place == "local" or name == "skipped" else pytest.mark.slow)
    for place in ("local", "store", "cluster", "dask")
    for name, ending in ENDINGS.items()
    if place in ("local", "store") or not ending.is_local
    if (place, name) != ("store", "resources")  # the threads for a store's requests get more memory than it takes
]


@pytest.mark.parametrize(("place", "name"), CASES, indirect=["place"])
def test_the_command_in_the_error_finishes_the_job_and_repeats_no_finished_task(place, name):
    ending = ENDINGS[name]
    write_job(place.folder, is_malformed=name.startswith("malformed"))
    (place.folder / "fault").write_text(ending.fault)
    command = "run", f"jobs.py:{ending.job}", "in", "--split", "file", "--max-attempts", "2", "--speculation", "off"
    command += *place.options, *ending.options

    failed = place.run(*command, "--resume", "-o", f"{place.prefix}out/")
    error = failed.err.splitlines()[-1]
    assert failed.status and ending.said in error, failed.err
    assert len(failed.committed) >= FILES - 2
    assert f"the finished tasks are kept ({len(failed.committed)} tasks, " in error

    if not ending.is_permanent:
        (place.folder / "fault").unlink()
    (place.folder / "jobs.py").write_text((place.folder / "jobs.py").read_text().replace(*ending.edit))
    program, *words = shlex.split(re.search("continue with `(.*)`", error)[1])
    resumed = place.run(*words, *ending.remedy)
    assert (program, resumed.status) == ("mrcore", 0), resumed.err
    assert not resumed.began & failed.committed, resumed.err
    assert int(re.search(r"resuming: (\d+) finished tasks are kept", resumed.err)[1]) >= len(failed.committed)
    assert "the files that your functions open are not compared" in resumed.err

    undisturbed = place.run(*command, *ending.remedy, "-o", f"{place.prefix}undisturbed/")
    assert undisturbed.status == 0, undisturbed.err
    assert place.files("out") == place.files("undisturbed")


WEIGHED = """
import os
import mrcore as mr
import weights

def weigh(line):
    if b"document 5" in line and os.path.exists(FAULT):
        raise ConnectionError("the service is down")
    return "total", weights.of_line()

def job(paths):
    return mr.read_text(paths).map(weigh).reduce_by_key(mr.Sum())
"""


@pytest.mark.parametrize(
    "place",
    ["local", "cluster", *[pytest.param(name, marks=pytest.mark.slow) for name in ("store", "dask")]],
    indirect=True,
)
def test_no_task_of_the_old_code_survives_an_edit(place):
    write_job(place.folder)
    (place.folder / "fault").touch()
    (place.folder / "jobs.py").write_text(f"FAULT = {str(place.folder / 'fault')!r}\n{WEIGHED}")
    (place.folder / "weights.py").write_text("def of_line():\n    return 1\n")
    command = "run", "jobs.py:job", "in", "--split", "file", *place.options, "--resume", "-o", f"{place.prefix}out/"
    assert "the finished tasks are kept" in place.run(*command).err

    (place.folder / "fault").unlink()
    (place.folder / "weights.py").write_text("def of_line():\n    return 1000\n")
    resumed = place.run(*command)
    assert resumed.status == 0, resumed.err
    assert (
        "0 finished tasks are kept; stage 0 (read_text, map, reduce_by_key, write_tsv) runs again, because the code"
        in (resumed.err)
    )
    assert place.files("out")[Path("part-00000")] == b"total\t251000\n"


@pytest.mark.parametrize(
    "place",
    ["local", *[pytest.param(name, marks=pytest.mark.slow) for name in ("store", "cluster", "dask")]],
    indirect=True,
)
def test_an_edit_of_the_last_corpus_step_keeps_the_passes_before_it(place):
    write_job(place.folder)
    (place.folder / "fault").write_text("score")
    command = "run", "jobs.py:chain", "in", "--like-input", "--split", "file", *place.options
    failed = place.run(*command, "--resume", "-o", f"{place.prefix}out/")
    earlier_passes = {task for task in failed.committed if not task.startswith("p3.")}  # rewrite, hash and compare
    assert len(earlier_passes) > 2 * FILES

    code = (place.folder / "jobs.py").read_text()
    edited = code.replace('fail("score", text)', "pass").replace("min=1)", "min=13).quality([], min_characters=2)")
    (place.folder / "jobs.py").write_text(edited)
    resumed = place.run(*command, "--resume", "-o", f"{place.prefix}out/")
    assert resumed.status == 0, resumed.err
    assert f"{len(earlier_passes)} finished tasks are kept; " in resumed.err
    assert "runs again after its first 2 steps" in resumed.err
    assert not resumed.began & earlier_passes
    assert resumed.began >= failed.committed - earlier_passes

    assert place.run(*command, "-o", f"{place.prefix}undisturbed/").status == 0
    assert place.files("out") == place.files("undisturbed")


@pytest.mark.slow
@pytest.mark.parametrize("uses_jobs_cancel", [False, True])
@pytest.mark.parametrize("place", ["cluster"], indirect=True)
def test_the_work_of_a_failed_job_can_be_removed_from_a_cluster(place, uses_jobs_cancel):
    write_job(place.folder)
    (place.folder / "fault").write_text("map")
    failed = place.run("run", "jobs.py:count", "in", "--split", "file", *place.options, "--resume", "-o", "out/")
    assert list(place.folder.glob("machine-*/jobs/*/j*"))
    if uses_jobs_cancel:
        assert place.run("jobs", "cancel", "last").status == 0
    else:
        cancel, remove = failed.err.splitlines()[-1].partition("remove them with: ")[2].split("; ")
        assert place.run(*shlex.split(cancel)[1:]).status == 0
        subprocess.run(shlex.split(remove), check=True)
    assert os.listdir(place.folder / "out") == []
    wait_for(lambda: not list(place.folder.glob("machine-*/jobs/*/j*")))
