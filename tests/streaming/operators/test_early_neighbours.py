"""The early rows of one operator do not change the final rows of another one in the same stream."""

import pytest
from ordered_streams import FINAL, SCHEMA, append_events, events, timed, windows
from stream_pipelines import catch_up

import mrcore as mr

NEIGHBOURS = {
    "changes": lambda rows: rows.group_by("user").len().changes(every="1s"),
    "early windows": lambda rows: windows(rows, early="1s"),
}


@pytest.mark.parametrize("neighbour", NEIGHBOURS)
@pytest.mark.parametrize("name", ["sessions", "sliding"])
def test_open_windows_without_panes_give_no_rows(tmp_path, name, neighbour):
    append_events(tmp_path / "in", events(60), partitions=1)
    path = tmp_path / "in" / "0.jsonl"
    rows = timed(path)
    results = []
    sinks = [
        FINAL[name](rows).submit(mr.ForEachEpoch(lambda _, epoch_rows: results.extend(epoch_rows)), run=False),
        NEIGHBOURS[neighbour](rows).write_jsonl(tmp_path / "out", run=False),
    ]
    stream = mr.submit(sinks, state=tmp_path / "state")
    catch_up(stream, 60)
    stream.cut()
    stream.drain()
    batch = mr.read_jsonl(path, schema=SCHEMA).with_time("ts", unit="ms", disorder="2ms")
    assert results == FINAL[name](batch).collect()
