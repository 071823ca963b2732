"""Kafka pipelines on Apache Kafka, or on the cluster that STOA_TEST_KAFKA names."""

import json
import os
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pymysql
import pytest
from brokers import RealCluster
from harness import eventually
from loading import Pipeline, lines, serving


@pytest.fixture(scope="module")
def kafka(request):
    address = os.environ.get("STOA_TEST_KAFKA")
    with (
        RealCluster(address)
        if address
        else nullcontext(request.getfixturevalue("apache_kafka")) as cluster
    ):
        yield cluster


@pytest.fixture(scope="module")
def stoa(kafka, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("kafka"), kafka.allowed) as server:
        yield server


def test_every_codec_with_batches_that_end_inside_a_record_batch(stoa, kafka):
    topic = kafka.new_topic(5)
    for partition, codec in enumerate(["none", "gzip", "snappy", "lz4", "zstd"]):
        kafka.produce(
            topic,
            [f"{number}\t{'x' * 100}" for number in range(partition, 500, 5)],
            partition,
            codec,
        )
    pipeline = Pipeline(
        stoa,
        f"KAFKA '{kafka.address}/{topic}' MAX_OFFSETS_PER_BATCH_PARTITION 33",
        "id INT, s TEXT",
    ).run()
    assert pipeline.rows() == [(number, "x" * 100) for number in range(500)]
    assert (pipeline.run().cursors(), pipeline.status("batches")) == ([100] * 5, 4)


def test_concurrent_pipelines_read_the_same_partition(stoa, kafka):
    topic = kafka.new_topic()
    kafka.produce(topic, lines(range(20_000)))
    pipelines = [
        Pipeline(
            stoa, f"KAFKA '{kafka.address}/{topic}' MAX_OFFSETS_PER_BATCH_PARTITION {n}"
        )
        for n in (3001, 7001, 20_000)
    ]
    with ThreadPoolExecutor() as pool:
        assert (
            list(pool.map(lambda pipeline: pipeline.run().ids(), pipelines))
            == [list(range(20_000))] * 3
        )


def test_tombstones_are_counted_and_do_not_stall(stoa, kafka):
    topic = kafka.new_topic(2)
    with Pipeline(
        stoa, f"KAFKA '{kafka.address}/{topic}' BATCH_INTERVAL 50"
    ) as pipeline:
        kafka.produce(topic, [None, "1", None, "2", None])
        eventually(pipeline.cursors, [5, 0])
        assert (pipeline.ids(), pipeline.status("tombstones")) == ([1, 2], 3)


def test_a_message_larger_than_a_fetch_loads(stoa, kafka):
    topic = kafka.new_topic()
    kafka.produce(topic, ["1\ta", "2\t" + "b" * 3_000_000, "3\tc"])
    pipeline = Pipeline(
        stoa, f"KAFKA '{kafka.address}/{topic}'", "id INT, s LONGTEXT"
    ).run()
    assert pipeline.rows("length(s)", order="id") == [(1,), (3_000_000,), (1,)]


def test_a_bad_message_costs_only_itself(stoa, kafka):
    bad = {
        100: b'{"id": 1, "s": "cut',
        300: b'{"id": 1, "s": "\xff"}',
        500: b'{"id": 99999999999, "s": ""}',
        999: b'{"id": 1, "s": null}',
    }
    topic, columns = kafka.new_topic(), "id INT, s TEXT NOT NULL"
    kafka.produce(
        topic,
        [
            bad.get(number, json.dumps({"id": number, "s": "x"}))
            for number in range(1000)
        ],
    )
    strict = Pipeline(stoa, f"KAFKA '{kafka.address}/{topic}'", columns, "FORMAT JSON")
    assert "partition 0, offset 100" in strict.failure()
    skipping = Pipeline(
        stoa, f"KAFKA '{kafka.address}/{topic}' SKIP ALL ERRORS", columns, "FORMAT JSON"
    ).run()
    assert skipping.ids() == [number for number in range(1000) if number not in bad]
    assert skipping.view("pipelines_errors", "source_offset, record") == list(
        bad.items()
    )


def test_the_last_version_of_a_key_wins(stoa, kafka):
    topic, keys = kafka.new_topic(), random.Random(1).choices(range(50), k=10_000)
    kafka.produce(topic, [f"{key}\t{version}" for version, key in enumerate(keys)])
    pipeline = Pipeline(
        stoa,
        f"KAFKA '{kafka.address}/{topic}' REPLACE",
        "id INT PRIMARY KEY, version INT",
    ).run()
    assert dict(pipeline.rows()) == {key: version for version, key in enumerate(keys)}


def test_the_target_changes_while_the_pipeline_runs(stoa, kafka):
    topic = kafka.new_topic()
    with Pipeline(
        stoa, f"KAFKA '{kafka.address}/{topic}' BATCH_INTERVAL 50", mapping="(id)"
    ) as pipeline:
        kafka.produce(topic, ["1"])
        eventually(pipeline.ids, [1])
        stoa.sql(f"ALTER TABLE {pipeline.name} ADD COLUMN n INT DEFAULT 7")
        kafka.produce(topic, ["2"])
        eventually(pipeline.rows, [(1, 7), (2, 7)])
        assert "DROP PIPELINE" in stoa.error(f"DROP TABLE {pipeline.name}")
        kafka.produce(topic, ["3"])
        eventually(pipeline.ids, [1, 2, 3])


def test_a_missing_topic_is_not_created(stoa, kafka):
    with pytest.raises(pymysql.Error, match="topic does not exist"):
        Pipeline(stoa, f"KAFKA '{kafka.address}/stoa-test-missing'").run()
    assert "stoa-test-missing" not in kafka.producer().list_topics(timeout=30).topics
