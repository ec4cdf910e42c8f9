"""The bare consumer of ``kafka_source.py``. Its last argument has the settings of librdkafka, as JSON."""

from __future__ import annotations

import io
import json
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from kafka_source_job import AVRO_SCHEMA, Topic, output_file


def main() -> None:
    """Takes the value of each message, and writes how many there were."""
    case, source, folder, settings = sys.argv[1:]
    topic = Topic.read(source)
    consumer = Consumer(json.loads(settings))
    consumer.assign([TopicPartition(topic.name, number, OFFSET_BEGINNING) for number in range(topic.partition_count)])
    if case == "loop-avro":
        from fastavro import parse_schema, schemaless_reader

        schema = parse_schema(AVRO_SCHEMA)
    count = 0
    while count < topic.message_count:
        values = [message.value() for message in consumer.consume(1000, 0.1) if message.error() is None]
        if case == "loop-avro":
            values = [schemaless_reader(io.BytesIO(value[5:]), schema) for value in values]
        count += len(values)
    consumer.close()
    output_file(folder).write_text(json.dumps({"messages": count}) + "\n")


if __name__ == "__main__":
    main()
