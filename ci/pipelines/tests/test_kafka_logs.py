"""Transactions, compaction, retention and changes to topics, on Apache Kafka."""

import random
import time

import pytest
from confluent_kafka.admin import NewPartitions
from harness import eventually
from loading import Pipeline, lines, serving


@pytest.fixture(scope="module")
def kafka(apache_kafka):
    return apache_kafka


@pytest.fixture(scope="module")
def stoa(kafka, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("logs"), kafka.allowed) as server:
        yield server


@pytest.mark.parametrize("offsets", [1, 4, 1000])
def test_interleaved_transactions(stoa, kafka, offsets):
    topic = kafka.new_topic()
    committed, aborted = kafka.begin(topic, ["1"]), kafka.begin(topic, ["-1", "-2"])
    kafka.produce(topic, ["2", None])
    committed.commit_transaction(30)
    aborted.abort_transaction(30)
    eventually(lambda: kafka.offsets(topic), (0, 7))
    first, second = kafka.begin(topic, ["-3"]), kafka.begin(topic, ["3"])
    kafka.produce(topic, ["4"])
    pipeline = Pipeline(
        stoa, f"{kafka.source(topic)} MAX_OFFSETS_PER_BATCH_PARTITION {offsets}"
    )
    assert (pipeline.run().ids(), pipeline.cursors()) == ([1, 2], [7])
    first.abort_transaction(30)
    eventually(lambda: kafka.offsets(topic), (0, 8))
    assert (pipeline.run().ids(), pipeline.cursors()) == ([1, 2], [8])
    second.commit_transaction(30)
    eventually(lambda: kafka.offsets(topic), (0, 12))
    assert (pipeline.run().ids(), pipeline.cursors(), pipeline.status("`lag`")) == (
        [1, 2, 3, 4],
        [12],
        0,
    )


def test_an_aborted_transaction_of_many_fetches(stoa, kafka):
    topic = kafka.new_topic()
    kafka.begin(topic, ["x" * 100_000] * 1000).abort_transaction(30)
    kafka.produce(topic, ["1"])
    eventually(lambda: kafka.offsets(topic), (0, 1002))
    assert Pipeline(stoa, kafka.source(topic)).run().ids() == [1]


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_compaction(stoa, kafka, codec):
    topic = kafka.new_topic(
        config={
            "cleanup.policy": "compact",
            "min.cleanable.dirty.ratio": "0",
            "segment.ms": "60000",
        }
    )
    keys, old = (
        random.Random(1).choices(range(20), k=500),
        int(time.time() - 600) * 1000,
    )
    # The cleaner keeps the last record batch of each producer, without its records.
    kafka.begin(topic, ["-1"] * 50, codec, key="0", timestamp=old).commit_transaction(
        30
    )
    kafka.begin(
        topic, ["-2"] * 50, codec, key="aborted", timestamp=old
    ).abort_transaction(30)
    eventually(lambda: kafka.offsets(topic), (0, 102))
    producer = kafka.producer(codec)
    for number, key in enumerate(keys):
        producer.produce(topic, str(number), str(key))
    assert producer.flush(30) == 0
    # A later timestamp closes the segment.
    kafka.produce(topic, ["500"], key="last", timestamp=old + 1_200_000)
    expected = [*sorted({key: number for number, key in enumerate(keys)}.values()), 500]
    eventually(lambda: kafka.consume(topic), lines(expected))
    for offsets in (7, 1000):
        pipeline = Pipeline(
            stoa, f"{kafka.source(topic)} MAX_OFFSETS_PER_BATCH_PARTITION {offsets}"
        ).run()
        assert (pipeline.ids(), pipeline.cursors()) == (expected, [603])


def test_retention(stoa, kafka):
    topic = kafka.new_topic()
    kafka.produce(topic, ["1"])
    strict, lenient, current = (
        Pipeline(stoa, kafka.source(topic), options=option).run()
        for option in ("SKIP ALL ERRORS", "STOP_ON_ERROR OFF", "")
    )
    kafka.produce(topic, ["2"])
    current.run()
    kafka.configure(topic, "retention.ms", "1")
    eventually(lambda: kafka.offsets(topic), (2, 2))
    kafka.produce(topic, ["3"], timestamp=int(time.time() + 1800) * 1000)
    assert (
        current.run().ids(),
        lenient.run().ids(),
        lenient.errors("source_offset"),
    ) == ([1, 2, 3], [1, 3], [(1,)])
    with strict:
        strict.wait_for_error("offsets 1 to 1 of partition 0 expired", "Error")
    stoa.sql(f"ALTER PIPELINE {strict.name} SET OFFSETS EARLIEST")
    assert strict.run().ids() == [1, 3]


def test_a_new_partition_starts_at_its_beginning(start, shape, kafka):
    topic = kafka.new_topic()
    kafka.produce(topic, ["0"])
    pipeline = Pipeline(
        start(shape, kafka.allowed), f"{kafka.source(topic)} BATCH_INTERVAL 50"
    )
    pipeline.sql(f"ALTER PIPELINE {pipeline.name} SET OFFSETS LATEST")
    with pipeline:
        kafka.produce(topic, ["1"])
        eventually(pipeline.ids, [1])
        kafka.admin.create_partitions([NewPartitions(topic, 2)])[topic].result(30)
        eventually(lambda: len(kafka.partitions(topic)), 2)
        kafka.produce(topic, ["2", "3"], 1)
        eventually(pipeline.ids, [1, 2, 3])


def test_a_deleted_topic_stops_the_pipeline(stoa, kafka):
    topic = kafka.new_topic()
    kafka.produce(topic, ["1"])
    with Pipeline(stoa, f"{kafka.source(topic)} BATCH_INTERVAL 50").run() as pipeline:
        kafka.delete_topic(topic)
        pipeline.wait_for_error("does not exist", "Error")
