"""Apache Kafka in KRaft mode on loopback, and a pytest plugin with a shared broker. Running this file downloads Kafka."""

import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
from brokers import QUIET, RealCluster
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ElectionType,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from harness import HOST, Process, free_port
from maven import JAVA, class_path

VERSION = "4.1.2"
ARTIFACTS = [
    "org.slf4j:slf4j-simple:2.0.17",
    "org.slf4j:slf4j-api:2.0.17",
    f"org.apache.kafka:kafka_2.13:{VERSION}",
]
CLUSTER_ID = "c3RvYS10ZXN0LWthZmthMA"
LOGGING = [
    f"-Dorg.slf4j.simpleLogger.{option}"
    for option in ("defaultLogLevel=warn", "log.kafka.server.KafkaRaftServer=info")
]
SETTINGS = {
    "controller.listener.names": "CONTROLLER",
    "inter.broker.listener.name": "PLAINTEXT",
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "num.network.threads": 1,
    "num.io.threads": 2,
    "background.threads": 2,
    "log.cleaner.dedupe.buffer.size": 4 << 20,
    "log.cleaner.backoff.ms": 500,
    "log.retention.check.interval.ms": 500,
    "log.initial.task.delay.ms": 0,
    "log.index.size.max.bytes": 1 << 20,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.min.isr": 1,
}


class KafkaNode(Process):
    """A broker, a controller or both. `listeners` maps names to a security protocol and a port."""

    def __init__(self, directory, number, listeners, settings, options):
        java = [*JAVA, *LOGGING, *options, "-cp", class_path(*ARTIFACTS)]
        super().__init__(
            [*java, "kafka.Kafka", "server.properties"],
            directory,
            {},
            "Kafka Server started",
        )
        self.addresses = {
            name: f"{HOST}:{port}" for name, (_, port) in listeners.items()
        }
        protocols = {"CONTROLLER": "PLAINTEXT", "PLAINTEXT": "PLAINTEXT"} | {
            name: protocol for name, (protocol, _) in listeners.items()
        }
        own = {
            "node.id": number,
            "process.roles": ",".join(
                {
                    "controller" if name == "CONTROLLER" else "broker"
                    for name in listeners
                }
            ),
            "log.dirs": directory / "data",
            "listeners": ",".join(
                f"{name}://{address}" for name, address in self.addresses.items()
            ),
            "listener.security.protocol.map": ",".join(
                map(":".join, protocols.items())
            ),
        }
        (directory / "server.properties").write_text(
            "".join(
                f"{key}={value}\n" for key, value in (SETTINGS | own | settings).items()
            )
        )
        if "CONTROLLER" in listeners:
            command = [
                *java,
                "kafka.tools.StorageTool",
                "format",
                "-t",
                CLUSTER_ID,
                "-c",
                "server.properties",
            ]
            subprocess.run(
                command,
                cwd=directory,
                check=True,
                timeout=120,
                stdout=subprocess.DEVNULL,
            )
        else:
            (directory / "data").mkdir()
            (directory / "data/meta.properties").write_text(
                f"version=1\ncluster.id={CLUSTER_ID}\nnode.id={number}\n"
            )


class ApacheKafka(RealCluster):
    """`brokers` maps the numbers from 1 to their processes."""

    def __init__(self, brokers):
        self.brokers = brokers
        super().__init__(
            ",".join(broker.addresses["PLAINTEXT"] for broker in brokers.values())
        )

    def transactional_producer(self, codec="none"):
        producer = Producer(
            QUIET
            | {
                "bootstrap.servers": self.address,
                "transactional.id": uuid.uuid4().hex,
                "compression.type": codec,
            }
        )
        producer.init_transactions(60)
        return producer

    def begin(self, topic, values, codec="none", **attributes):
        """Writes values in a transaction that stays open, and returns its producer."""
        producer = self.transactional_producer(codec)
        producer.list_topics(topic, timeout=30)
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value, **attributes)
        assert producer.flush(60) == 0
        return producer

    def consumer(self):
        settings = {
            "bootstrap.servers": self.address,
            "group.id": "tests",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
        return closing(Consumer(QUIET | settings))

    def consume(self, topic):
        """The committed values of partition 0."""
        with self.consumer() as consumer:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            values = []
            while not (message := consumer.poll(30)).error():
                values.append(message.value())
            assert message.error().code() == KafkaError._PARTITION_EOF
            return values

    def offsets(self, topic):
        """The first and the last stable offset of partition 0, or None during an election."""
        with self.consumer() as consumer:
            try:
                return consumer.get_watermark_offsets(TopicPartition(topic, 0), 5)
            except KafkaException:
                return None

    def configure(self, topic, key, value):
        change = ConfigResource(
            "TOPIC",
            topic,
            incremental_configs=[
                ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
            ],
        )
        self.admin.incremental_alter_configs([change])[change].result(30)

    def elect_preferred_leaders(self):
        self.admin.elect_leaders(ElectionType.PREFERRED).result(60)

    def close(self):
        self.producers.clear()
        self.admin = None


@contextmanager
def running(directory, brokers=1, settings=None, listeners=None, options=()):
    """Starts a cluster. `listeners` maps the names of further listeners to their protocols, and `options` are for Java.

    Several brokers have a separate controller, so that any of them can be killed.
    """
    protocols, controller, port = (
        {"PLAINTEXT": "PLAINTEXT"} | (listeners or {}),
        1 if brokers == 1 else 0,
        free_port(),
    )
    layout = {
        number + 1: {
            name: (protocol, free_port()) for name, protocol in protocols.items()
        }
        for number in range(brokers)
    }
    layout.setdefault(controller, {})["CONTROLLER"] = ("PLAINTEXT", port)
    shared = {
        f"{kind}.replication.factor": brokers
        for kind in ("default", "offsets.topic", "transaction.state.log")
    }
    shared |= {"controller.quorum.voters": f"{controller}@{HOST}:{port}"} | (
        settings or {}
    )
    nodes = {
        number: KafkaNode(directory / f"kafka{number}", number, own, shared, options)
        for number, own in layout.items()
    }
    try:
        with ThreadPoolExecutor(len(nodes)) as pool:
            list(pool.map(KafkaNode.start, nodes.values()))
        with ApacheKafka(
            {number: node for number, node in nodes.items() if number > 0}
        ) as cluster:
            yield cluster
    finally:
        for node in nodes.values():
            node.kill()


@pytest.fixture(scope="session")
def apache_kafka(tmp_path_factory):
    """One broker, which tests must leave running."""
    with running(tmp_path_factory.mktemp("apache-kafka")) as cluster:
        yield cluster


if __name__ == "__main__":
    class_path(*ARTIFACTS)
