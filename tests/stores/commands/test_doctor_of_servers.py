"""``mrcore doctor`` with the URL of a broker or a database."""

import contextlib
import socket
import struct

import pytest

from tests.net.ports import reserved_port
from tests.stores.kafka_proxy import OFFSET_FETCH, KafkaProxy
from tests.stores.kafka_server import PASSWORD, WAIT_S
from tests.stores.tcp_proxy import TcpProxy

COORDINATOR_NOT_AVAILABLE = 15
NOT_COORDINATOR = 16


def findings(shell, status, *words):
    done = shell.run("doctor", *words)
    assert (done.status, done.err) == (status, b""), done
    return done.out.decode().splitlines()[3:]


def subjects(lines):
    return [" ".join(line.partition(":")[0].split()) for line in lines]


def test_a_healthy_topic_passes_all_checks(shell, clicks):
    lines = findings(shell, 0, clicks)
    assert subjects(lines) == [
        "ok connection",
        "ok login",
        "ok advertised addresses",
        "ok topic",
        "ok retention",
        "ok transactions",
    ]
    assert lines[3].endswith("2 partitions, 1 replica, up to 6 messages") and lines[4].endswith("kept for 7 d")


@pytest.mark.parametrize("error_code", [COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR])
def test_a_group_coordinator_that_is_not_ready_passes_the_check(shell, kafka, error_code):
    from confluent_kafka import TopicPartition

    def with_error(response):
        # From version 8, an OffsetFetch response ends with the group's error code and two empty lists of tagged fields.
        return response[:-4] + struct.pack(">h", error_code) + response[-2:]

    # The first client that asks for a group's offsets makes the broker create their topic, which can take a while.
    with contextlib.closing(kafka.consumer()) as consumer:
        consumer.committed([TopicPartition(kafka.new_topic(), 0)], WAIT_S)
    with KafkaProxy.of(kafka) as proxy:
        fault = proxy.change_response(OFFSET_FETCH, with_error)
        lines = findings(shell, 0, f"kafka://{kafka.proxied_brokers}")
    assert fault.happened.is_set()
    assert subjects(lines)[-1] == "ok transactions"


def test_topic_settings_that_endanger_replay_get_warnings(shell, kafka):
    config = {"cleanup.policy": "compact,delete", "retention.ms": "600000", "retention.bytes": "5000000"}
    topic = kafka.new_topic(2, config=config)
    kafka.send(topic, ["a"], key="k")
    warnings = "\n".join(line for line in findings(shell, 0, f"{kafka.url}/{topic}") if line.startswith("warn"))
    for words in ("[1] are empty", "down for 10 min", "raise retention.bytes", "raise min.compaction.lag.ms"):
        assert words in warnings


def test_a_missing_topic_fails_the_check(shell, clicks):
    assert f"FAIL  topic: no such topic: {clicks.rpartition('/')[2]}x" in "\n".join(findings(shell, 1, f"{clicks}x"))


def test_an_unreachable_advertised_address_fails_the_check(shell, kafka):
    with TcpProxy(kafka._ports["behind_proxy"], port := reserved_port()):  # the broker advertises another port
        last = findings(shell, 1, f"kafka://127.0.0.1:{port}")[-1]
    assert last.startswith(f"FAIL  advertised addresses: {kafka.proxied_brokers}") and "advertised.listeners" in last, (
        last
    )


def test_a_refused_login_is_reported_without_the_password(shell, kafka):
    settings = kafka.secure_config | {"sasl.password": f"{PASSWORD}x"}
    (shell.folder / "login").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    last = findings(shell, 1, "--kafka-config", "login", f"kafka://{kafka.secure_brokers}")[-1]
    assert last.startswith("FAIL  login: login refused") and PASSWORD not in last


def test_unreachable_and_silent_servers_fail_the_check(shell, kafka, postgres):
    closed = f"127.0.0.1:{reserved_port()}"
    assert subjects(findings(shell, 1, f"kafka://{closed}")) == ["FAIL connection"]
    assert subjects(findings(shell, 1, f"postgresql://{closed}/shop")) == ["FAIL connection"]
    with socket.create_server(("127.0.0.1", 0)) as silent:
        assert subjects(findings(shell, 1, f"kafka://127.0.0.1:{silent.getsockname()[1]}"))[-1] == "FAIL login"


def test_the_doctor_describes_a_table_and_reports_a_missing_password(shell, database, shop):
    database.run("create table totals (name text primary key)")
    assert "ok    table: public.totals: name text; unique (name)" in findings(shell, 0, shop, "--table", "totals")
    del shell.env["PGPASSWORD"]
    assert "PGPASSWORD" in findings(shell, 1, shop)[0]
