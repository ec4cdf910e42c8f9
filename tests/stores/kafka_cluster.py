"""Three brokers of Apache Kafka on loopback. Each is also a controller, and has a replica of every partition."""

import contextlib

from tests.net.ports import reserved_port
from tests.stores.kafka_server import WAIT_S, Kafka
from tests.stores.launcher import Launcher

BROKER_COUNT = 3
CLUSTER_ID = "B" * 21 + "Q"
PROPERTIES = """
process.roles=broker,controller
node.id={node}
controller.quorum.voters={voters}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{address},CONTROLLER://{controller}
advertised.listeners=PLAINTEXT://{address}
log.dirs=data
auto.create.topics.enable=false
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
leader.imbalance.check.interval.seconds=5
log.cleaner.dedupe.buffer.size=8000000
log.index.size.max.bytes=262144
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=4000
"""


class KafkaCluster(Kafka):
    """Has the clients, topics and messages of its base class, but neither TLS nor a proxy."""

    def __init__(self, launchers):
        super().__init__(launchers[0])
        self._launchers = launchers
        self.brokers = ",".join(launcher.address for launcher in launchers)

    def prepare(self):
        controllers = [f"127.0.0.1:{reserved_port()}" for _ in self._launchers]
        voters = ",".join(f"{node}@{controller}" for node, controller in enumerate(controllers))
        for node, (launcher, controller) in enumerate(zip(self._launchers, controllers, strict=True)):
            settings = PROPERTIES.format(node=node, voters=voters, address=launcher.address, controller=controller)
            (launcher.home / "server.properties").write_text(settings)
            launcher.run(self._java("kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", "server.properties"))

    def start(self):
        """Starts the brokers that do not run, and waits until all replicas are in sync."""
        for launcher in self._launchers:
            if not launcher.is_running:
                launcher.start(self._java("kafka.Kafka", "server.properties"))
        admin = self.admin()
        self._launcher.wait_until(lambda: _check_in_sync(admin.list_topics(timeout=WAIT_S)))

    @contextlib.contextmanager
    def without_broker(self, node, signal_number):
        """Ends a broker, and starts it again behind the block."""
        self._launchers[node].stop(signal_number)
        yield
        self.start()


def _check_in_sync(metadata):
    assert len(metadata.brokers) == BROKER_COUNT
    for topic in metadata.topics.values():
        assert all(len(partition.isrs) == BROKER_COUNT for partition in topic.partitions.values())


@contextlib.contextmanager
def kafka_cluster():
    with contextlib.ExitStack() as stack:
        cluster = KafkaCluster([Launcher(stack) for _ in range(BROKER_COUNT)])
        cluster.prepare()
        cluster.start()
        yield cluster
