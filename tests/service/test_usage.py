"""The samples that the service makes of the events ``usage``, and records that have none."""

import json

import pytest

from mrcore.service.attempt_queries import USAGE_MAX, samples_of, stage_of
from mrcore.service.attempt_table import AttemptTable
from mrcore.service.job_reading import detail_of
from mrcore.storage.job_history.history_reader import StoredJob
from tests.compatibility.archives import unpack


def table_of(folder):
    table = AttemptTable(StoredJob(folder.name, bytes(folder)))
    while not table.tail.is_at_end:
        table.read_more()
    return table


def samples(folder, *events):
    lines = [{"t": int(t * 1e9), "event": "usage", "cpu_s": cpu, "memory": memory} for t, cpu, memory in events]
    (folder / "events.jsonl").write_text("".join(json.dumps(one) + "\n" for one in lines))
    return [(one.from_s, one.to_s, one.cores, one.memory) for one in samples_of(table_of(folder))]


def test_a_short_last_sample_joins_the_one_before_and_damaged_ones_are_left_out(tmp_path):
    found = samples(tmp_path, (0, 0, 1), (1, 2, 5), (1.5, "x", 1), (1.6, -1, 1), (1.999, 2.99, 9), (2, 3, 4))
    assert found == [(0, 1, 2, 5), (1, 2, 1, 9)]
    assert samples(tmp_path, (1, 0, 1)) == samples(tmp_path, (1, 0, 1), (1, 0, 1)) == []


def test_many_samples_are_joined_and_keep_their_peak(tmp_path):
    found = samples(tmp_path, *[(t, 2 * t, 99 if t == 1234 else 1) for t in range(3000)])
    assert 300 < len(found) <= USAGE_MAX and {one[2] for one in found} == {2}
    assert (found[0][0], found[-1][1], [one[3] for one in found].count(99)) == (0, 2999, 1)


@pytest.mark.parametrize("release", ["0.1.0", "0.9.0"])
def test_a_record_of_an_earlier_release_has_stages_without_operators(release, tmp_path):
    unpack(release, "history", tmp_path)
    folder = min((tmp_path / "state/mrcore/jobs").glob("2*"))
    table = table_of(folder)
    job = detail_of(StoredJob(folder.name, bytes(folder)))
    stages = [stage_of(table, one) for one in table.stages]
    assert [(one.phase, one.operators, one.plan_stage) for one in stages] == [("map", "", None), ("reduce", "", None)]
    assert (samples_of(table), job.plan, job.state, job.damage) == ([], [], "succeeded", [])
