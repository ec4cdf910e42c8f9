"""Jobs on a cluster in which everything dies and comes back, at random; also with several coordinators."""

import pytest
from havoc import run_jobs
from lab_group import LabGroup
from lab_pbft import LabPbft

pytestmark = pytest.mark.soak
TEN_MINUTES = pytest.param(600, marks=pytest.mark.timeout(1500))


@pytest.mark.parametrize("seconds", [20, TEN_MINUTES])
def test_job_output_is_the_same_whichever_process_dies(cluster, seconds, record_property):
    record_property("soak", run_jobs(cluster, seconds))


@pytest.mark.parametrize("kind", [LabGroup, LabPbft])
@pytest.mark.parametrize("seconds", [20, TEN_MINUTES])
def test_job_output_is_the_same_whichever_coordinator_leads(lab, kind, seconds, record_property):
    cluster = kind(lab)
    record_property("soak", run_jobs(cluster, seconds))
    cluster.stop()
