"""Outputs that come to the driver's folder while its executor looks for those of an earlier run."""

import os
from types import SimpleNamespace

from mrcore.base.ids import AttemptId
from mrcore.distributed.driver.arriving_outputs import ArrivingOutputs


def test_an_output_counts_as_arrived_after_the_executor_renamed_it(tmp_path):
    output = AttemptId(f"j{'0' * 24}-p0", 0, 2, 1)
    arrived = []
    arriving = ArrivingOutputs(os.fsencode(tmp_path), None, SimpleNamespace(arrived=arrived.append), None, sync=False)
    arriving._fetchers[output.job] = SimpleNamespace(forget=lambda fetched: None)
    (tmp_path / output.task_name).write_bytes(b"taken by the other thread")
    arriving._handle_fetch_event(
        SimpleNamespace(input=SimpleNamespace(name=str(output)), path=os.fsencode(tmp_path / str(output)))
    )
    assert arrived == [output]
