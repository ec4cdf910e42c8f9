"""Counts the clicks of each user per minute, from Kafka to Kafka, in several streams that outlive their machines.

    pip install '.[kafka,stores,ray]'  # in a checkout of mrcore
    ray job submit --working-dir . -- python kafka_on_ray.py broker:9092 clicks counts s3://bucket/clicks \
        --partitions 12 --streams 3

Each stream reads some partitions of the topic, has its own state in the bucket, and is a Ray task. When a node is lost,
Ray starts its tasks elsewhere, and each goes on where it was. A consumer with
``isolation.level=read_committed`` sees each count once.

Streams exchange no rows, so all clicks of a user must be in one partition: produce them with the user as their key.
Keep both numbers for as long as you keep the states, because a partition cannot take its state to another stream.
"""

import argparse

import ray

import mrcore as mr


@ray.remote(max_retries=-1)  # Ray repeats a task whose process or node has died, but not one that has raised an error.
def count_clicks(brokers, topic, partitions, output, state):
    """Runs one stream until it is stopped or drained."""
    clicks = mr.read_kafka(brokers, topic, schema={"ts": int, "user": str}, partitions=partitions, follow=True)
    minutes = clicks.with_time("ts", unit="ms", disorder="5s").window(mr.Tumbling("1m"))
    counts = minutes.group_by("user").agg(clicks=mr.count())
    # A node that Ray has given up may still be running. With standby=True, its successor waits instead of failing.
    return counts.write_kafka(brokers, output, key="user", state=state, standby=True).rows


def main():
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("brokers")
    parser.add_argument("topic")
    parser.add_argument("output", help="the topic for the counts")
    parser.add_argument("states", help="a URL, below which each stream has its state")
    parser.add_argument("--partitions", type=int, required=True, help="how many the topic has")
    parser.add_argument("--streams", type=int, default=2)
    given = parser.parse_args()
    if not 1 <= given.streams <= given.partitions:
        parser.error("each stream needs a partition")

    ray.init()
    tasks = []
    for number in range(given.streams):
        partitions = list(range(number, given.partitions, given.streams))
        state = f"{given.states.rstrip('/')}/{number}/"
        tasks.append(count_clicks.remote(given.brokers, given.topic, partitions, given.output, state))
    ray.get(tasks)  # The tasks end with this process.


if __name__ == "__main__":
    main()
