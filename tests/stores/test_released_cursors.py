"""A stream that a release has left continues from its offsets in Kafka, and from its cursors in both servers."""

import json
import pickle

import pytest

import mrcore as mr
from mrcore.connectors.kafka.registry import Registry
from mrcore.formats.discovery.paths import messages_of
from mrcore.plan.nodes import first_source
from tests.compatibility import server_case
from tests.compatibility.archives import releases_with, same_everywhere, unpack
from tests.compatibility.stream_cases import events
from tests.stores.kafka_avro.messages import header
from tests.stores.schema_registry import SchemaRegistry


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


@pytest.mark.parametrize("form", ["jsonl", "avro"])
@pytest.mark.parametrize("release", releases_with("kafka_datasets"))
def test_a_dataset_that_a_release_has_pickled_reads_its_topic(release, form, kafka, tmp_path):
    dataset = pickle.loads((unpack(release, "kafka_datasets", tmp_path) / f"{form}.pickle").read_bytes())
    messages = messages_of(first_source(dataset.plan).paths)
    messages.source.brokers.address = kafka.brokers
    messages.source.topics = (kafka.new_topic(),)
    value = {"n": 7}
    with SchemaRegistry() as registry:
        if form == "avro":
            messages.format.decode.registry = Registry(registry.url)
            schema = {"type": "record", "name": "Row", "fields": [{"name": "n", "type": "long"}]}
            value = header(registry.register("rows", schema)) + bytes([2 * 7])
        kafka.send(messages.source.topics[0], [value], key="a")
        assert dataset.select("n", "key").collect(mr.Inline()) == [{"n": 7, "key": "a"}]
