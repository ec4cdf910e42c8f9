"""Code shared by all Kafka clients: broker addresses, settings, and the translation of errors."""

from __future__ import annotations

import collections
import contextlib
import os
import re
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.errors import AuthenticationError, MrcoreError, Unavailable, UsageError, reason, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

CONFIG_VARIABLE = "MRCORE_KAFKA_CONFIG"
"""The environment variable that names a settings file for all clients. ``config=`` takes precedence over the file."""
REGISTRY_PREFIXES = ("schema.registry.", "basic.auth.", "bearer.auth.")
"""The prefixes of the settings in that file that belong to a schema registry."""
REQUEST_S = 2.0
"""How long the first attempt of a request may take. Attempts are short, so that a stop is noticed."""
REQUEST_MAX_S = 10.0

_ADDRESS = r"([\w.-]+|\[[\da-fA-F:.]+\])(:\d{1,5})?"
_TOPIC = r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}"
_SECRET = r"password|secret|passphrase|\.pem$|jaas|oauthbearer\.(config|extensions)|user\.info"
_DEFAULTS = {
    "client.id": "mrcore",
    "log_level": 0,  # mrcore reports failures itself
    "reconnect.backoff.max.ms": 1000,
    "socket.keepalive.enable": True,
    "socket.nagle.disable": True,
    "allow.auto.create.topics": False,
}
_TRANSIENT = (
    "_TRANSPORT", "_TIMED_OUT", "_TIMED_OUT_QUEUE", "_MSG_TIMED_OUT", "_ALL_BROKERS_DOWN", "_RESOLVE", "_WAIT_COORD",
    "_DESTROY_BROKER", "_NOENT", "LEADER_NOT_AVAILABLE", "NOT_LEADER_FOR_PARTITION", "NOT_LEADER_OR_FOLLOWER",
    "REQUEST_TIMED_OUT", "BROKER_NOT_AVAILABLE", "REPLICA_NOT_AVAILABLE", "NETWORK_EXCEPTION", "NOT_COORDINATOR",
    "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE", "NOT_ENOUGH_REPLICAS", "OFFSET_NOT_AVAILABLE",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "KAFKA_STORAGE_ERROR", "FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH",
    "UNSTABLE_OFFSET_COMMIT", "CONCURRENT_TRANSACTIONS",
)  # fmt: skip
_GRANTS = {
    "topic": "Read on the topic, and Write to write to it",
    "group": "Read on the group; the names of the sinks' groups begin with mrcore-",
    "transactional id": "Write on the transactional IDs that begin with mrcore-",
    "cluster": "Write on the topic, and with older brokers IdempotentWrite on the cluster",
}


def confluent() -> Any:
    """Returns the module ``confluent_kafka``, with ``admin``.

    Raises:
        UsageError: it is not installed.
    """
    try:
        import confluent_kafka
        import confluent_kafka.admin
    except ImportError:
        raise UsageError(f"Kafka needs the package confluent-kafka: {install_advice('kafka')}") from None
    return confluent_kafka


def checked_topic(topic: object) -> str:
    """Returns the name of a topic, or raises UsageError."""
    if not isinstance(topic, str) or not re.fullmatch(_TOPIC, topic):
        raise UsageError(f"invalid topic name: {topic!r}: write up to 249 letters, digits, '.', '_' and '-'")
    return topic


def is_secret_setting(name: str) -> bool:
    """Whether the value of a client's setting must never be shown or stored."""
    return re.search(_SECRET, name) is not None


def read_settings(path: str | os.PathLike[str]) -> dict[str, str]:
    """Returns the settings in a file of ``name=value`` lines, the format that librdkafka's tools use.

    Raises:
        UsageError: the file is unreadable, or has a line in another form.
    """
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            lines = [line.strip() for line in file]
    except OSError as error:
        raise UsageError(f"cannot read Kafka's settings: {shown(os.fspath(path))}: {reason(error)}") from None
    settings = {}
    for number, line in enumerate(lines, 1):
        if not line or line.startswith("#"):
            continue
        name, equals, value = line.partition("=")
        if not equals:  # the line is not shown, because it may be a password
            raise UsageError(f"invalid Kafka setting: {shown(os.fspath(path))}, line {number}: write name=value")
        settings[name.strip()] = value.strip()
    return settings


class Brokers:
    """The address of a Kafka cluster, and the user's client settings. It is picklable; ``repr`` omits the settings.

    Args:
        address: ``host:port``, or several addresses as a list or separated by commas.
        config: librdkafka settings.

    Raises:
        UsageError: an argument is invalid.
    """

    def __init__(self, address: str | Sequence[str], config: Mapping[str, Any] | None = None) -> None:
        addresses = [address] if isinstance(address, str) or not hasattr(address, "__iter__") else list(address)
        hosts = [host.strip() for entry in addresses for host in str(entry).removeprefix("kafka://").split(",")]
        if any("@" in host for host in hosts):
            raise UsageError("the address of a broker takes no user or password: pass them as settings of the client")
        for host in hosts or [""]:
            if not all(isinstance(entry, str) for entry in addresses) or not re.fullmatch(_ADDRESS, host, re.ASCII):
                raise UsageError(f"invalid broker address: {host!r}: write HOST:PORT, such as 'localhost:9092'")
        if config is not None and not (hasattr(config, "items") and all(isinstance(name, str) for name in config)):
            raise UsageError("config= needs a dict of librdkafka's settings, such as {'security.protocol': 'SSL'}")
        self.address = ",".join(hosts)
        self.config = dict(config or {})

    def __repr__(self) -> str:
        return f"Brokers({self.address!r})"

    def check(self, fixed: Mapping[str, Any]) -> None:
        """Raises UsageError if the user's settings conflict with those on which correctness depends."""
        for name, value in fixed.items():
            if str(self.config.get(name, value)).lower() != str(value).lower():
                raise UsageError(f"config= cannot change Kafka's setting {name}, which mrcore depends on: remove it")

    def open(self, kind: str, defaults: Mapping[str, Any], fixed: Mapping[str, Any]) -> Client:
        """Returns a new client, which connects in the background.

        Args:
            kind: ``Consumer``, ``Producer`` or ``AdminClient``.
            defaults: settings that the user may override.
            fixed: settings on which correctness depends.

        Raises:
            UsageError: a setting is invalid, or conflicts with a fixed one.
        """
        self.check(fixed)
        # A file is shared with other programs, so its values for fixed settings are ignored.
        file_settings = read_settings(path) if (path := os.environ.get(CONFIG_VARIABLE)) else {}
        user_settings = {
            name: value for name, value in file_settings.items() if not name.startswith(REGISTRY_PREFIXES)
        } | self.config
        log_settings = {"log_level": 7} if "debug" in user_settings else {}
        settings = {
            **_DEFAULTS,
            **log_settings,
            **defaults,
            **user_settings,
            **fixed,
            "bootstrap.servers": self.address,
        }
        return Client(kind, settings)

    def open_group(self, group: str) -> Client:
        """Returns a new consumer that reads the committed offsets of a group; see :meth:`Client.committed`.

        An admin client could read them too, but librdkafka 2.16 crashes the process if the group's coordinator answers
        such a client that it is not ready or has moved.
        """
        # With read_committed, the broker answers only when the offsets of finished transactions are visible.
        fixed = {"group.id": group, "isolation.level": "read_committed", "enable.auto.commit": False}
        # The same config= may serve a consumer of messages too, whose values for these settings do not apply here.
        config = {name: value for name, value in self.config.items() if name not in fixed}
        return Brokers(self.address, config).open("Consumer", {}, fixed)


class Client:
    """Wraps a confluent-kafka client, and uses its last connection failure to explain errors.

    Attributes:
        raw: the confluent-kafka client.
        timeout_s: the timeout of the next request. It grows while requests time out, since a distant cluster may need
            longer.
    """

    def __init__(self, kind: str, settings: dict[str, Any]) -> None:
        self.kafka = confluent()
        self.address: str = settings["bootstrap.servers"]
        self.timeout_s = REQUEST_S
        self._is_consumer = kind == "Consumer"
        self._secrets = [str(value) for name, value in settings.items() if is_secret_setting(name) and value]
        # The callback must not refer to this object: a cycle would keep the client's threads alive until the next
        # garbage collection.
        self._failures: list[Any] = []
        self._error_counts = collections.Counter[str]()
        failures = self._failures
        error_counts = self._error_counts

        def note_failure(error: Any) -> None:
            error_counts[error.name()] += 1
            if error.name() != "_ALL_BROKERS_DOWN":  # it follows, and would hide, the failure that has the cause
                failures[:] = [error]

        client_class = getattr(self.kafka.admin if kind == "AdminClient" else self.kafka, kind)
        try:
            self.raw = client_class(settings | {"error_cb": note_failure})
        except (self.kafka.KafkaException, TypeError, ValueError) as error:
            text = error.args[0].str() if isinstance(error, self.kafka.KafkaException) else str(error)
            raise UsageError(
                f"invalid Kafka settings: {self._redact(text)}: see librdkafka's list of configuration properties"
            ) from None

    @property
    def outage_count(self) -> int:
        """How often the client has reported that it cannot reach any broker. One outage may count several times."""
        return self._error_counts["_ALL_BROKERS_DOWN"]

    @contextlib.contextmanager
    def errors(self, what: str) -> Iterator[None]:
        """Translates Kafka exceptions raised in the block into mrcore errors; see :meth:`error_of`."""
        try:
            yield
        except self.kafka.KafkaException as exception:
            raise self.error_of(exception.args[0], what) from None
        self._failures.clear()

    def committed(self, topic: str, timeout_s: float) -> Any:
        """Returns the ``TopicPartition`` that a consumer's group has committed for partition 0 of a topic.

        Raises:
            KafkaException: the group's offsets cannot be read. An error of the topic is part of the result instead.
        """
        try:
            (commit,) = self.raw.committed([self.kafka.TopicPartition(topic, 0)], timeout_s)
        except self.kafka.KafkaException:
            # Without an ACL for the group, the request times out, and only a consumer event has the cause.
            for event in self.raw.consume(100, 0):
                if event.error().name() == "GROUP_AUTHORIZATION_FAILED":
                    raise self.kafka.KafkaException(event.error()) from None
            raise
        return commit

    def error_of(self, error: Any, what: str) -> MrcoreError:
        """Returns the mrcore error for a ``KafkaError``, which is :class:`mrcore.Unavailable` if a retry may succeed.

        Args:
            what: the operation that failed, such as ``reading topic clicks``.
        """
        place = f"Kafka at {self.address}, {what}"
        text = self._redact(error.str())
        if refusal := self._missing_acl(error, place):
            return refusal
        if error.name() not in (*_TRANSIENT, "_AUTHENTICATION", "_SSL") and not error.retriable():
            return MrcoreError(f"{text}: {place}")
        if not self._is_consumer:  # polling a consumer would consume a message; its reader serves the callbacks
            self.raw.poll(0)
        cause = self._failures[-1] if self._failures else error
        if refusal := self._missing_acl(cause, place):
            return refusal
        text = self._redact(cause.str())
        if cause.name() == "_AUTHENTICATION" and "disconnected" not in text.lower():
            return AuthenticationError(f"login refused: {place}: {text}: check the settings sasl.*")
        if cause.name() == "_SSL" and "certificate" in text:
            return AuthenticationError(f"TLS has failed: {place}: {text}: check the settings ssl.*")
        if cause is error and error.name() in ("_TIMED_OUT", "_TIMED_OUT_QUEUE", "_TRANSPORT"):
            self.timeout_s = min(2 * self.timeout_s, REQUEST_MAX_S)
        return Unavailable(f"no answer: {place}: {text}: check the address, the broker, and security.protocol")

    def _missing_acl(self, error: Any, place: str) -> AuthenticationError | None:
        """Returns an AuthenticationError if a ``KafkaError`` indicates a missing ACL, and otherwise None.

        The text is checked too, because librdkafka retries some of these requests and names the cause only there.
        """
        for resource, grant in _GRANTS.items():
            if f"{resource} authorization failed" in f"{error.name()} {error.str()}".lower().replace("_", " "):
                return AuthenticationError(f"not authorized: {place}: an ACL is missing: grant this user {grant}")
        return None

    def _redact(self, text: str) -> str:
        """Returns an error text with secrets masked and librdkafka's connection timing removed."""
        for secret in self._secrets:
            text = text.replace(secret, "***")
        return re.sub(r" \(after \d+ms in state (\(s\)|[^)])*\)", "", text)
