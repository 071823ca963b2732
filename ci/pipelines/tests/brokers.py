"""Kafka clusters for tests: librdkafka's mock on loopback, or the real one that STOA_TEST_KAFKA names."""

import ctypes
import os
import uuid
from contextlib import AbstractContextManager
from ctypes import c_char_p, c_size_t, c_void_p

from confluent_kafka import Producer, cimpl
from confluent_kafka.admin import AdminClient, NewTopic
from harness import eventually

QUIET = {"enable.metrics.push": False, "log_level": 0, "reconnect.backoff.max.ms": 500}
# A real broker may refuse the first request for a new topic, and the retry must not be overtaken.
ORDERED = {"enable.idempotence": True, "max.in.flight": 1}


class Cluster(AbstractContextManager):
    """`address` is the bootstrap list, and `allowed` has the entries for --pipeline-sources."""

    def __init__(self, address, advertised):
        self.address, self.producers = address, {}
        self.allowed = sorted(
            {f"kafka://{broker}" for broker in [*address.split(","), *advertised]}
        )

    def new_topic(self, partitions=1, **options):
        name = f"stoa-test-{uuid.uuid4().hex}"
        self.create_topic(name, partitions, **options)
        return name

    def source(self, topic):
        """The source clause of CREATE PIPELINE."""
        return f"KAFKA '{self.address}/{topic}'"

    def producer(self, codec="none"):
        if codec not in self.producers:
            settings = {
                "bootstrap.servers": self.address,
                "compression.type": codec,
                "message.max.bytes": 32 << 20,
            }
            self.producers[codec] = Producer(
                QUIET | settings | (ORDERED if isinstance(self, RealCluster) else {})
            )
        return self.producers[codec]

    def produce(self, topic, values, partition=0, codec="none", **attributes):
        """Appends values and waits for the acknowledgements. None is a tombstone."""
        producer, errors = self.producer(codec), []
        producer.list_topics(topic, timeout=30)
        for value in values:
            producer.produce(
                topic,
                value,
                partition=partition,
                on_delivery=lambda error, _: errors.append(error),
                **attributes,
            )
        assert producer.flush(60) == 0
        assert not any(errors), errors

    def close(self):
        self.producers.clear()

    def __exit__(self, *_):
        self.close()


class MockCluster(Cluster):
    """Brokers are numbered from 1. A partition keeps its last 5 MiB."""

    def __init__(self, brokers=1):
        # The extension module links the librdkafka of its wheel.
        self.library = ctypes.CDLL(cimpl.__file__)
        config, error = (
            self.create("conf_new"),
            (ctypes.create_string_buffer(256), c_size_t(256)),
        )
        for key, value in QUIET.items():
            assert (
                self.library.rd_kafka_conf_set(
                    config, key.encode(), str(value).encode(), *error
                )
                == 0
            )
        self.handle = self.create("new", 0, config, *error)
        self.cluster = self.create("mock_cluster_new", self.handle, brokers)
        super().__init__(
            ctypes.cast(
                self.create("mock_cluster_bootstraps", self.cluster), c_char_p
            ).value.decode(),
            [],
        )

    def create(self, name, *arguments):
        function = self.library[f"rd_kafka_{name}"]
        function.restype = c_void_p
        pointer = function(*arguments)
        assert pointer, name
        return c_void_p(pointer)

    def call(self, name, *arguments):
        assert self.library[f"rd_kafka_mock_{name}"](self.cluster, *arguments) == 0, (
            name
        )

    def create_topic(self, name, partitions=1):
        self.call("topic_create", name.encode(), partitions, 1)

    def close(self):
        super().close()
        self.library.rd_kafka_mock_cluster_destroy(self.cluster)
        self.library.rd_kafka_destroy(self.handle)


class RealCluster(Cluster):
    """A plaintext listener. The topics that the tests create are deleted afterwards."""

    def __init__(self, address):
        self.admin, self.topics = (
            AdminClient(
                QUIET
                | {"bootstrap.servers": address, "allow.auto.create.topics": False}
            ),
            [],
        )
        super().__init__(
            address,
            [
                f"{broker.host}:{broker.port}"
                for broker in self.admin.list_topics(timeout=30).brokers.values()
            ],
        )

    def partitions(self, topic):
        return list(
            self.admin.list_topics(topic, timeout=30).topics[topic].partitions.values()
        )

    def create_topic(self, name, partitions=1, config=None, **options):
        topic = NewTopic(
            name,
            partitions,
            config={"max.message.bytes": str(8 << 20)} | (config or {}),
            **options,
        )
        self.admin.create_topics([topic])[name].result(60)
        self.topics.append(name)
        # The controller answers before the brokers know the topic.
        eventually(
            lambda: sum(found.leader >= 0 for found in self.partitions(name)),
            partitions,
        )

    def delete_topic(self, name):
        self.producers.clear()
        self.admin.delete_topics([name])[name].result(60)
        self.topics.remove(name)
        eventually(lambda: self.partitions(name), [])

    def close(self):
        super().close()
        for name in list(self.topics):
            self.delete_topic(name)


def any_cluster():
    """The cluster for tests that need no control over the brokers."""
    address = os.environ.get("STOA_TEST_KAFKA")
    return RealCluster(address) if address else MockCluster(3)
