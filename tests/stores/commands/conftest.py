"""A topic of clicks, and a database whose password is in the environment of commands."""

import pytest

from tests.stores.postgres_server import PASSWORD

CLICKS = [{"user": "ab"[n % 2], "n": n, "note": "to be"} for n in range(6)]


@pytest.fixture
def clicks(kafka):
    """The URL of a topic with two partitions."""
    topic = kafka.new_topic(2)
    kafka.send(topic, CLICKS[:4], 0, key="k")
    kafka.send(topic, CLICKS[4:], 1)
    return f"{kafka.url}/{topic}"


@pytest.fixture
def target(kafka):
    """The URL of an empty topic."""
    return f"{kafka.url}/{kafka.new_topic()}"


@pytest.fixture
def shop(database, shell):
    """The URL of the database."""
    shell.env["PGPASSWORD"] = PASSWORD
    return database.dsn.replace(f":{PASSWORD}", "")
