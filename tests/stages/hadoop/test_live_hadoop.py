"""Real Hadoop still gives the recorded answers, and agrees with mrcore on random jobs.

They need ``tests/stages/hadoop/install "$MRCORE_TEST_SERVERS"``, and run with ``-m stores``. ``MRCORE_TEST_FIRST_SEED``
moves the random jobs on to others.
"""

import os

import pytest

from tests.stages.hadoop.jobs import FAILED
from tests.stages.hadoop.oracle import recorded_answers, started_hadoop
from tests.stages.hadoop.random_jobs import random_job
from tests.stages.hadoop.scenarios import SCENARIOS

pytestmark = [pytest.mark.stores, pytest.mark.xdist_group("hadoop")]

FIRST_SEED = int(os.environ.get("MRCORE_TEST_FIRST_SEED", "0"))


@pytest.fixture(scope="module")
def hadoop(tmp_path_factory):
    with started_hadoop(tmp_path_factory.mktemp("hadoop")) as hadoop:
        yield hadoop


@pytest.mark.parametrize("name", SCENARIOS)
def test_hadoop_gives_the_recorded_answer(hadoop, name):
    assert hadoop.answer(SCENARIOS[name]) == recorded_answers()[name]


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 200))
def test_a_random_job_has_hadoops_answer(hadoop, in_process, seed):
    job = random_job(seed)
    expected = hadoop.answer(job)
    assert expected != FAILED, job.command
    assert in_process.answer(job) == expected, job.command
