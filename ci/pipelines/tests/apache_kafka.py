"""Apache Kafka in KRaft mode on loopback, and a pytest plugin with a shared broker. Running this file downloads Kafka."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from brokers import RealCluster
from harness import HOST, Process, free_port
from maven import JAVA, class_path

VERSION = "4.1.2"
ARTIFACTS = ["org.slf4j:slf4j-simple:2.0.17", "org.slf4j:slf4j-api:2.0.17", f"org.apache.kafka:kafka_2.13:{VERSION}"]
CLUSTER_ID = "c3RvYS10ZXN0LWthZmthMA"
LOGGING = [f"-Dorg.slf4j.simpleLogger.{option}" for option in ("defaultLogLevel=warn", "log.kafka.server.KafkaRaftServer=info")]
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
        super().__init__([*java, "kafka.Kafka", "server.properties"], directory, {}, "Kafka Server started")
        self.addresses = {name: f"{HOST}:{port}" for name, (_, port) in listeners.items()}
        protocols = {"CONTROLLER": "PLAINTEXT", "PLAINTEXT": "PLAINTEXT"} | {name: protocol for name, (protocol, _) in listeners.items()}
        own = {
            "node.id": number,
            "process.roles": ",".join({"controller" if name == "CONTROLLER" else "broker" for name in listeners}),
            "log.dirs": directory / "data",
            "listeners": ",".join(f"{name}://{address}" for name, address in self.addresses.items()),
            "listener.security.protocol.map": ",".join(map(":".join, protocols.items())),
        }
        (directory / "server.properties").write_text("".join(f"{key}={value}\n" for key, value in (SETTINGS | own | settings).items()))
        if "CONTROLLER" in listeners:
            command = [*java, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", "server.properties"]
            subprocess.run(command, cwd=directory, check=True, timeout=120, stdout=subprocess.DEVNULL)
        else:
            (directory / "data").mkdir()
            (directory / "data/meta.properties").write_text(f"version=1\ncluster.id={CLUSTER_ID}\nnode.id={number}\n")


class ApacheKafka(RealCluster):
    """`brokers` maps the numbers from 1 to their processes."""

    def __init__(self, brokers):
        self.brokers = brokers
        super().__init__(",".join(broker.addresses["PLAINTEXT"] for broker in brokers.values()))

    def close(self):
        self.producers.clear()
        self.admin = None


@contextmanager
def running(directory, brokers=1, settings=None, listeners=None, options=()):
    """Starts a cluster. `listeners` maps the names of further listeners to their protocols, and `options` are for Java.

    Several brokers have a separate controller, so that any of them can be killed.
    """
    protocols, controller, port = {"PLAINTEXT": "PLAINTEXT"} | (listeners or {}), 1 if brokers == 1 else 0, free_port()
    layout = {number + 1: {name: (protocol, free_port()) for name, protocol in protocols.items()} for number in range(brokers)}
    layout.setdefault(controller, {})["CONTROLLER"] = ("PLAINTEXT", port)
    shared = {f"{kind}.replication.factor": brokers for kind in ("default", "offsets.topic", "transaction.state.log")}
    shared |= {"controller.quorum.voters": f"{controller}@{HOST}:{port}"} | (settings or {})
    nodes = {number: KafkaNode(directory / f"kafka{number}", number, own, shared, options) for number, own in layout.items()}
    try:
        with ThreadPoolExecutor(len(nodes)) as pool:
            list(pool.map(KafkaNode.start, nodes.values()))
        with ApacheKafka({number: node for number, node in nodes.items() if number > 0}) as cluster:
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
