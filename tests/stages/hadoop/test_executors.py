"""Streaming jobs give Hadoop's answers on a cluster, on Dask and on Ray, whose workers lack the shipped files."""

import contextlib
import shutil

import pytest

from tests.distributed.dask_ray.test_dask_and_ray import engine  # noqa: F401
from tests.stages.hadoop.jobs import Job, read_parts
from tests.stages.hadoop.oracle import recorded_answers
from tests.stages.hadoop.scenarios import SCENARIOS, mapped_by
from tests.stages.hadoop.streaming import ONE_ATTEMPT, counters_in, wait_until
from tests.stores.test_executors import Cluster

pytestmark = pytest.mark.slow

NAMES = (
    "word count with a combiner", "tf-idf", "k-means", "secondary sort", "reduce-side join", "a shipped folder",
    "an empty partition's output is discarded", "an empty file's mapper runs", "NONE gives a part for each file",
    "compressed input", "gzip output", "counters", "a mapper's environment", "properties are variables",
    "word count by aggregate", "a split owns the lines that begin behind its start", "links in an archive",
    "archives for mappers and reducers", "the syntax of -conf", "the splits of NLineInputFormat",
)  # fmt: skip
HANG = "tail -f $NOTES/idle"


@pytest.fixture
def cluster(streaming, tmp_path):
    """Two workers, each in a folder of its own."""
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(streaming.shell, tmp_path / "cluster", stack)
        cluster.add_worker({})
        cluster.add_worker({})
        yield cluster
    assert streaming.shell.gone(60)


def check_answers(run, folder):
    """``run`` takes a job whose files are in the folder, and returns its status and standard error."""
    answers = recorded_answers()
    for name in NAMES:
        job = SCENARIOS[name]
        job.write_files(folder)
        status, errors = run(job)
        assert status == 0, (name, errors)
        assert job.answer(folder / "out", counters_in(errors)) == answers[name], name
        for top in sorted({"out", *(path.partition("/")[0] for path in job.files)}):
            shutil.rmtree(folder / top) if (folder / top).is_dir() else (folder / top).unlink()


def test_a_cluster_gives_the_expected_answers(streaming, cluster):
    def run(job):
        done = streaming.run(job, *cluster.words)
        return done.status, done.err

    check_answers(run, streaming.shell.folder)


def test_an_error_on_a_cluster_has_the_log(streaming, cluster):
    done = streaming.run(
        mapped_by(f"echo last words >&2; (setsid {HANG} &); exit 7", options=ONE_ATTEMPT), *cluster.words
    )
    assert done.status > 0 and b"exit status 7" in done.err and b"last words" in done.err
    wait_until(lambda: not streaming.programs(streaming.notes / "idle"))


def test_a_job_outlives_a_worker_and_its_programs_do_not(streaming, cluster):
    script = f"if mkdir $NOTES/once; then (setsid {HANG} &); {HANG}; fi; cat"
    with streaming.start(mapped_by(script, {"in": "a\n"}), *cluster.words, "--speculation", "off") as driver:
        wait_until(lambda: len(streaming.programs(streaming.notes / "idle")) == 2)
        for pid in cluster.workers:
            cluster.kill(pid)
        cluster.add_worker({})
        driver.communicate(timeout=120)
    assert driver.returncode == 0 and read_parts(streaming.output) == {"part-00000": b"a\t\n"}
    wait_until(lambda: not streaming.programs(streaming.notes / "idle"))


def test_dask_and_ray_give_the_expected_answers(engine):  # noqa: F811
    def run(job: Job):
        *words, _, output = job.arguments()
        with engine.start(output, "streaming", *words) as driver:
            errors, _ = driver.communicate(timeout=120)
        return driver.returncode, errors.encode()

    (engine.folder / "in").unlink()  # the input of the engine's own tests
    check_answers(run, engine.folder)
    assert engine.workers() == []
