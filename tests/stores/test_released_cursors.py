"""A stream that a release has left continues from its offsets in Kafka, and from its cursors in both servers."""

import json

import pytest

from tests.compatibility import server_case
from tests.compatibility.archives import releases_with, same_everywhere, unpack
from tests.compatibility.stream_cases import events


@pytest.mark.parametrize("release", releases_with("stream_on_servers"))
def test_a_killed_stream_writes_each_row_once_and_moves_the_cursors_of_its_release(release, kafka, postgres, tmp_path):
    folder = unpack(release, "stream_on_servers", tmp_path)
    before = json.loads((folder / "servers.json").read_text())
    pipeline = server_case.Pipeline(kafka, postgres, release)
    pipeline.restore(before)
    pipeline.send(2)
    with same_everywhere(folder), server_case.same_topic_ids():
        assert pipeline.start().drain().is_drained

    after = pipeline.dump()
    clicks = [{"id": event[1], "user": event[2], "n": event[3]} for part in range(3) for event in events(part)]
    assert after["messages"][pipeline.sink_topic] == clicks
    assert sorted(after["tables"]["clicks"]["rows"], key=str) == sorted(clicks, key=str)

    ((group, (epoch_before, _)),) = before["group_offsets"].items()
    assert list(after["group_offsets"]) == [group]
    assert after["group_offsets"][group][0] > epoch_before
    (cursor_before,) = before["tables"]["mrcore_cursors"]["rows"]
    (cursor_after,) = after["tables"]["mrcore_cursors"]["rows"]
    assert cursor_after["stream"] == cursor_before["stream"]
    assert cursor_after["epoch"] > cursor_before["epoch"]
