"""A broker of Apache Kafka on loopback. Its helpers use confluent-kafka, and nothing of mrcore."""

from __future__ import annotations

import contextlib
import json
import socket
import subprocess
import time
import uuid
from collections.abc import Iterable, Iterator

from tests.net.ports import reserved_port
from tests.stores.launcher import Launcher, installed, program
from tests.stores.tcp_proxy import TcpProxy

USER = "tester"
PASSWORD = "a-made-up-kafka-password"
WAIT_S = 60

PROPERTIES = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:{controller}
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAIN
listeners=PLAIN://127.0.0.1:{plain},PROXIED://127.0.0.1:{behind_proxy},SECURE://127.0.0.1:{secure},\
CONTROLLER://127.0.0.1:{controller}
advertised.listeners=PLAIN://127.0.0.1:{plain},PROXIED://127.0.0.1:{proxy},SECURE://127.0.0.1:{secure}
listener.security.protocol.map=PLAIN:PLAINTEXT,PROXIED:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
listener.name.secure.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
user_{user}="{password}" user_limited="{password}";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:{user}
ssl.keystore.type=PEM
ssl.keystore.location=keystore.pem
log.dirs=data
auto.create.topics.enable=false
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
transaction.abort.timed.out.transaction.cleanup.interval.ms=500
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=8000000
log.cleaner.backoff.ms=500
log.index.size.max.bytes=262144
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=4000
"""


class Kafka:
    """A running broker.

    Attributes:
        brokers: its address, without TLS or a password.
        secure_brokers, secure_config: another one, and the settings of a client for its TLS and SASL. The user
            ``limited`` has the same password, and may do only what ACLs allow.
        proxied_brokers: a third one, which works during :meth:`proxy`.
    """

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        self._ports = {name: reserved_port() for name in ("controller", "behind_proxy", "proxy", "secure")}
        self.brokers = launcher.address
        self.secure_brokers = f"127.0.0.1:{self._ports['secure']}"
        self.proxied_brokers = f"127.0.0.1:{self._ports['proxy']}"
        self.secure_config = {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(launcher.home / "certificate.pem"),
            "sasl.mechanism": "PLAIN",
            "sasl.username": USER,
            "sasl.password": PASSWORD,
        }
        self.url = f"kafka://{self.brokers}"
        self.env = {}

    # ---- the process

    def _java(self, *arguments: str) -> list[str]:
        return [
            program("java"),
            "-Xmx512m",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-XX:-UsePerfData",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
            f"-Djava.io.tmpdir={self._launcher.home}",
            "--class-path",
            f"{installed('kafka')}/*",
            *arguments,
        ]

    def prepare(self) -> None:
        """Writes its settings and its certificate, and formats its storage."""
        home = self._launcher.home
        settings = PROPERTIES.format(plain=self._launcher.port, user=USER, password=PASSWORD, **self._ports)
        (home / "server.properties").write_text(settings)
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-days",
                "2",
                "-subj",
                "/CN=broker",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
                "-keyout",
                "key.pem",
                "-out",
                "certificate.pem",
            ],
            cwd=home,
            check=True,
            capture_output=True,
        )
        (home / "keystore.pem").write_text((home / "key.pem").read_text() + (home / "certificate.pem").read_text())
        cluster_id = "A" * 21 + "Q"
        self._launcher.run(self._java("kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", "server.properties"))

    def start(self) -> None:
        """Starts the broker, unless it runs, and waits until it answers."""
        if self._launcher.is_running:
            return
        self._launcher.start(self._java("kafka.Kafka", "server.properties"))
        self._launcher.wait_until(lambda: socket.create_connection(("127.0.0.1", self._launcher.port)).close())
        self._launcher.wait_until(lambda: self.admin().list_topics(timeout=2).brokers[1])

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Kills the broker, and starts it again behind the block."""
        self._launcher.stop()
        try:
            yield
        finally:
            self.start()

    def proxy(self, kind: type[TcpProxy] = TcpProxy) -> TcpProxy:
        """Returns the proxy at ``proxied_brokers``, which is a context manager."""
        return kind(self._ports["behind_proxy"], self._ports["proxy"])

    # ---- clients

    def _config(self, more: dict) -> dict:
        return {"bootstrap.servers": self.brokers, "log_level": 0} | more

    def admin(self):
        from confluent_kafka.admin import AdminClient

        return AdminClient(self._config({}))

    def producer(self, config: dict | None = None):
        from confluent_kafka import Producer

        return Producer(self._config({"enable.idempotence": True} | (config or {})))

    def consumer(self, config: dict | None = None):
        from confluent_kafka import Consumer

        defaults = {
            "group.id": "tests",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            "fetch.wait.max.ms": 10,
        }
        return Consumer(self._config(defaults | (config or {})))

    # ---- topics

    def new_topic(self, partitions: int = 1, name: str = "", config: dict | None = None) -> str:
        """Creates a topic, by default with a new name, and returns the name when all its partitions have a leader."""
        from confluent_kafka.admin import NewTopic

        name = name or f"topic-{uuid.uuid4().hex[:12]}"
        admin = self.admin()
        admin.create_topics([NewTopic(name, partitions, config=config or {})])[name].result(WAIT_S)
        self._wait_for_partitions(name, partitions)
        return name

    def add_partitions(self, topic: str, total: int) -> None:
        from confluent_kafka.admin import NewPartitions

        admin = self.admin()
        admin.create_partitions([NewPartitions(topic, total)])[topic].result(WAIT_S)
        self._wait_for_partitions(topic, total)

    def _wait_for_partitions(self, topic: str, count: int) -> None:
        self._launcher.wait_until(lambda: self.end_offsets(topic)[count - 1])

    def delete_topic(self, topic: str) -> None:
        admin = self.admin()
        admin.delete_topics([topic])[topic].result(WAIT_S)
        while topic in admin.list_topics(timeout=WAIT_S).topics:
            time.sleep(0.02)

    def expire(self, topic: str, partition: int, before: int) -> None:
        """Deletes the messages before an offset, as the topic's retention does."""
        from confluent_kafka import TopicPartition

        admin = self.admin()
        for answer in admin.delete_records([TopicPartition(topic, partition, before)]).values():
            answer.result(WAIT_S)

    def end_offsets(self, topic: str) -> list[int]:
        """Returns the high watermark of each partition."""
        from confluent_kafka import TopicPartition
        from confluent_kafka.admin import OffsetSpec

        admin = self.admin()
        numbers = sorted(admin.list_topics(topic, timeout=WAIT_S).topics[topic].partitions)
        answers = admin.list_offsets({TopicPartition(topic, number): OffsetSpec.latest() for number in numbers})
        return [answers[TopicPartition(topic, number)].result(WAIT_S).offset for number in numbers]

    # ---- messages

    def send(self, topic: str, values: Iterable, partition: int = 0, key=None) -> None:
        """Appends messages to a partition. A dict is sent as JSON; bytes, text and None as they are."""
        producer = self.producer()
        failures = []
        for value in values:
            payload = json.dumps(value) if isinstance(value, dict) else value
            producer.produce(topic, payload, key, partition, on_delivery=lambda error, _: failures.append(error))
            if len(producer) >= 50_000:
                producer.flush(WAIT_S)
        assert producer.flush(WAIT_S) == 0 and not any(failures), failures

    def messages(self, topic: str, isolation: str = "read_committed") -> list:
        """Returns the messages that a consumer gets now, partition by partition."""
        from confluent_kafka import OFFSET_BEGINNING, KafkaError, TopicPartition

        found = []
        with contextlib.closing(self.consumer({"isolation.level": isolation})) as consumer:
            unfinished = set(consumer.list_topics(topic, timeout=WAIT_S).topics[topic].partitions)
            consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in unfinished])
            end = time.monotonic() + 5 * WAIT_S
            while unfinished:
                assert time.monotonic() < end, f"partitions {unfinished} of {topic} do not end"
                for message in consumer.consume(10_000, 0.02):
                    if message.error() is None:
                        found.append(message)
                    elif message.error().code() == KafkaError._PARTITION_EOF:
                        unfinished.discard(message.partition())
        return sorted(found, key=lambda message: (message.partition(), message.offset()))

    def rows(self, topic: str) -> list:
        """Returns the committed messages, which are JSON."""
        return [json.loads(message.value()) for message in self.messages(topic)]


@contextlib.contextmanager
def kafka() -> Iterator[Kafka]:
    """Apache Kafka: one broker, which is also the controller."""
    with contextlib.ExitStack() as stack:
        server = Kafka(Launcher(stack))
        server.prepare()
        server.start()
        yield server
