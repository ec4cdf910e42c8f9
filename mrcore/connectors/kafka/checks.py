"""Checks whether a Kafka cluster and a topic can serve a stream, for ``mrcore doctor``. It writes no message."""

from __future__ import annotations

import contextlib
import re
import socket
import threading
import time
from typing import Any, Literal, NamedTuple

from mrcore.connectors.kafka.source import KafkaSource
from mrcore.errors import AuthenticationError, MrcoreError, Unavailable, reason

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.connectors.kafka.clients import Brokers, Client

CONNECT_S = 3.0
ANSWER_S = 4.0
TRANSACTIONAL_ID = "mrcore-doctor"
"""It has the same prefix as the transactional IDs of streams, so that the same ACL covers it."""
RETENTION_MIN_MS = 86_400_000
COMPACTION_LAG_MIN_MS = 3_600_000
_DEFAULT_PORT = 9092
_SETTINGS_ERRORS = (AuthenticationError, Unavailable)


class BrokerFinding(NamedTuple):
    """The result of one check. Unless ``level`` is ``ok``, ``text`` ends with what to do."""

    level: Literal["ok", "warning", "error"]
    subject: str
    text: str


def check_brokers(brokers: Brokers, topic: str = "") -> Iterator[BrokerFinding]:
    """Yields findings on the cluster, and on a topic if given. Stops once the remaining checks would also fail."""
    addresses = brokers.address.split(",")
    failures = _unreachable(addresses)
    for address, failure in failures.items():
        level: Literal["warning", "error"] = "error" if len(failures) == len(addresses) else "warning"
        yield BrokerFinding(level, "connection", f"{address}: {failure}: check the address, and that the broker runs")
    if len(failures) == len(addresses):
        return
    yield BrokerFinding("ok", "connection", ", ".join([host for host in addresses if host not in failures]))
    try:
        admin = brokers.open("AdminClient", {}, {})
        admin.timeout_s = ANSWER_S
        with admin.errors("listing the brokers"):
            cluster = admin.raw.list_topics(topic or None, timeout=ANSWER_S)
    except MrcoreError as error:
        # The client may have switched to an advertised address before sending the request. Then the error names that
        # broker.
        if failures := _unreachable(re.findall(r"([^\s/]+:\d+)/\d+: ", str(error))):
            yield from _advertised_address_errors(failures)
            return
        remedy = (
            "; such settings go into the file given with --kafka-config" if isinstance(error, _SETTINGS_ERRORS) else ""
        )
        yield BrokerFinding("error", "login", f"{error}{remedy}")
        return
    yield BrokerFinding("ok", "login", f"cluster {cluster.cluster_id} has {_counted(len(cluster.brokers), 'broker')}")
    advertised = [
        f"[{broker.host}]:{broker.port}" if ":" in broker.host else f"{broker.host}:{broker.port}"
        for broker in cluster.brokers.values()
    ]
    if failures := _unreachable(advertised):
        yield from _advertised_address_errors(failures)
        return
    yield BrokerFinding("ok", "advertised addresses", ", ".join(advertised))
    if topic:
        topic_findings = list(_guarded("topic", "error", lambda: _check_topic(brokers, topic, cluster.topics[topic])))
        yield from topic_findings
        if topic_findings[0].level == "ok":
            yield from _guarded("ACLs", "warning", lambda: _check_acls(admin, topic))
            yield from _guarded("retention", "warning", lambda: _check_retention(admin, topic))
    yield from _guarded("transactions", "warning", lambda: _check_transactions(brokers, admin, list(cluster.brokers)))


def _advertised_address_errors(failures: dict[str, str]) -> list[BrokerFinding]:
    """Returns an error finding for each advertised broker address that is unreachable."""
    remedy = (
        "clients connect to the addresses that brokers advertise: correct advertised.listeners, or DNS and firewall"
    )
    return [
        BrokerFinding("error", "advertised addresses", f"{address}: {failure}: {remedy}")
        for address, failure in failures.items()
    ]


def _guarded(
    subject: str, level: Literal["warning", "error"], check: Callable[[], Iterable[BrokerFinding]]
) -> Iterator[BrokerFinding]:
    """Yields the findings of a check. If it raises MrcoreError, yields that error as a finding at ``level``."""
    try:
        yield from check()
    except MrcoreError as error:
        yield BrokerFinding(level, subject, str(error))


def _unreachable(addresses: Sequence[str]) -> dict[str, str]:
    """Returns the reason for each address that does not accept a TCP connection.

    The addresses are tried in parallel threads, because a DNS lookup has no timeout.
    """
    reasons = dict.fromkeys(addresses, f"no answer within {CONNECT_S:g} s")

    def connect(address: str) -> None:
        host, _, port = address.rpartition(":") if address.rpartition(":")[2].isdigit() else (address, "", "")
        try:
            socket.create_connection((host.strip("[]"), int(port or _DEFAULT_PORT)), 2 * CONNECT_S).close()
            reasons[address] = ""
        except (OSError, UnicodeError) as error:
            reasons[address] = reason(error) if isinstance(error, OSError) else "invalid host name"

    threads = [
        threading.Thread(target=connect, args=(address,), name="mrcore-doctor", daemon=True) for address in reasons
    ]
    for thread in threads:
        thread.start()
    until_s = time.monotonic() + CONNECT_S
    for thread in threads:
        thread.join(max(0.0, until_s - time.monotonic()))
    return {address: failure for address, failure in reasons.items() if failure}


def _check_topic(brokers: Brokers, topic: str, metadata: Any) -> Iterator[BrokerFinding]:
    """Yields findings on a topic's size, and on partitions that are leaderless, under-replicated or empty."""
    partitions = list(metadata.partitions.values())
    if leaderless := sorted([partition.id for partition in partitions if partition.leader < 0]):
        yield BrokerFinding("error", "topic", f"partitions {leaderless} of {topic} have no leader: start their brokers")
        return
    source = KafkaSource(brokers, [topic])
    try:
        logs = source.partitions()
    finally:
        source.close()
    replicas = min([len(partition.replicas) for partition in partitions], default=0)
    count = sum([log.end - log.first for log in logs])
    sizes = f"{_counted(len(logs), 'partition')}, {_counted(replicas, 'replica')}, up to {_counted(count, 'message')}"
    yield BrokerFinding("ok", "topic", f"{topic}: {sizes}")
    if lagging := sorted([partition.id for partition in partitions if len(partition.isrs) < len(partition.replicas)]):
        yield BrokerFinding("warning", "partitions", f"{lagging} have replicas that are out of sync: check the brokers")
    if count and (empty := [int(log.name.rpartition("/")[2]) for log in logs if log.end == log.first]):
        remedy = "set exclude_idle= in with_time(), or leave them out with --partitions"
        yield BrokerFinding("warning", "partitions", f"{empty} are empty, and hold back a stream's watermark: {remedy}")


def _check_acls(admin: Client, topic: str) -> Iterator[BrokerFinding]:
    """Yields a warning for each missing topic ACL. It is not an error, since the user may only read or only write."""
    topics = admin.kafka.TopicCollection([topic])
    with admin.errors(f"looking for topic {topic}"):
        futures = admin.raw.describe_topics(topics, include_authorized_operations=True, request_timeout=ANSWER_S)
        allowed = [operation.name for operation in futures[topic].result().authorized_operations or ()]
    for operation, purpose in (("Read", "read it, or to write exactly once"), ("Write", "write to it")):
        if allowed and operation.upper() not in allowed:
            remedy = f"grant this user {operation} on the topic {topic} to {purpose}"
            yield BrokerFinding("warning", "ACLs", f"an ACL is missing: {remedy}")


def _settings_of(admin: Client, kind: str, name: str) -> dict[str, str]:
    """Returns the configuration of a topic or a broker, depending on ``kind``."""
    resource = admin.kafka.admin.ConfigResource(kind, name)
    with admin.errors(f"reading the settings of {kind} {name}"):
        (future,) = admin.raw.describe_configs([resource], request_timeout=ANSWER_S).values()
        if (failure := future.exception()) is not None and "AUTHORIZATION_FAILED" in str(failure):
            raise AuthenticationError(f"not checked: an ACL is missing: grant this user DescribeConfigs on the {kind}")
        return {entry.name: entry.value for entry in future.result().values() if entry.value is not None}


def _check_retention(admin: Client, topic: str) -> Iterator[BrokerFinding]:
    """Yields a topic's retention policy, and warnings if it may delete messages that a stream still needs."""
    settings = _settings_of(admin, "topic", topic)
    policy = settings.get("cleanup.policy", "delete")
    retention_ms = int(settings.get("retention.ms", -1)) if "delete" in policy else -1
    retention_bytes = int(settings.get("retention.bytes", -1)) if "delete" in policy else -1
    lag_ms = int(settings.get("min.compaction.lag.ms", 0))
    yield BrokerFinding(
        "ok",
        "retention",
        f"cleanup.policy={policy}, "
        + ("no time limit" if retention_ms < 0 else f"messages are kept for {_duration(retention_ms)}"),
    )
    if 0 <= retention_ms < RETENTION_MIN_MS:
        risk = f"a stream that is down for {_duration(retention_ms)} loses messages, and cannot resume"
        yield BrokerFinding("warning", "retention", f"{risk}: raise retention.ms above the longest outage")
    if retention_bytes >= 0:
        risk = f"a stream that falls {retention_bytes:,} bytes behind in a partition loses messages"
        yield BrokerFinding("warning", "retention", f"{risk}: raise retention.bytes, or watch the lag")
    if "compact" in policy and lag_ms < COMPACTION_LAG_MIN_MS:
        risk = f"compaction may remove messages after {_duration(lag_ms)}, which a stream reads again after a crash"
        yield BrokerFinding("warning", "retention", f"{risk}: raise min.compaction.lag.ms above the longest outage")


def _check_transactions(brokers: Brokers, admin: Client, broker_ids: Sequence[int]) -> Iterator[BrokerFinding]:
    """Yields whether transactions work. A failure is only a warning, since readers and batch jobs do not need them."""
    producer = brokers.open("Producer", {}, {"transactional.id": TRANSACTIONAL_ID})
    try:
        with producer.errors(f"starting transactions as {TRANSACTIONAL_ID}"):
            producer.raw.init_transactions(ANSWER_S)
        _check_group_access(brokers)
    except MrcoreError as error:
        text = _too_few_brokers(admin, broker_ids) or str(error)
        yield BrokerFinding("warning", "transactions", f"{text}; or write with --delivery at-least-once")
    else:
        yield BrokerFinding("ok", "transactions", "available, so streams can write exactly once")


def _check_group_access(brokers: Brokers) -> None:
    """Raises AuthenticationError if this user may not read the offsets of the groups in which sinks keep cursors."""
    consumer = brokers.open_group(TRANSACTIONAL_ID)
    with (
        contextlib.closing(consumer.raw),
        contextlib.suppress(Unavailable),  # a new cluster needs some time to create the topic of offsets
        consumer.errors(f"reading the offsets of group {TRANSACTIONAL_ID}"),
    ):
        consumer.committed(TRANSACTIONAL_ID, ANSWER_S)  # the topic need not exist, since only the group's ACL matters


def _too_few_brokers(admin: Client, broker_ids: Sequence[int]) -> str:
    """Returns an explanation if the cluster has too few brokers for its transaction log, and otherwise ``""``."""
    name = "transaction.state.log.replication.factor"
    try:
        replication_factor = int(_settings_of(admin, "broker", str(broker_ids[0])).get(name, 0))
    except MrcoreError:
        return ""
    if replication_factor <= len(broker_ids):
        return ""
    problem = f"{name} is {replication_factor}, but the cluster has {_counted(len(broker_ids), 'broker')}"
    return f"{problem}: lower both this setting and transaction.state.log.min.isr"


def _counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'s' if count != 1 else ''}"


def _duration(milliseconds: int) -> str:
    """Formats a duration in the largest unit that fits, such as ``1.5 h``."""
    units = (("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000))
    unit, size = next((entry for entry in units if milliseconds >= entry[1]), ("ms", 1))
    return f"{round(milliseconds / size, 1):,g} {unit}"
