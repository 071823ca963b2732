"""Kafka pipelines while brokers fail and logs change."""

import uuid

import pytest
import scripted
from brokers import MockCluster
from harness import eventually
from loading import Pipeline, lines, literal, serving

IMPATIENT = f"CONFIG {literal({'operation.timeout.ms': '1000'})} BATCH_INTERVAL 50"


@pytest.fixture(scope="module")
def kafka():
    with MockCluster(2) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def broker():
    with scripted.ScriptedBroker() as server:
        yield server


@pytest.fixture(scope="module")
def stoa(kafka, broker, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("faults"), kafka.allowed + broker.allowed) as server:
        yield server


@pytest.fixture
def source(broker):
    broker.reset()
    return f"KAFKA '{broker.address}/{uuid.uuid4()}'"


@pytest.mark.parametrize(("offsets", "fetch_bytes"), [(1, 1 << 20), (4, 100), (1000, 100), (1000, 1 << 20)])
def test_transactions_and_compaction(stoa, broker, source, offsets, fetch_bytes):
    log, broker.fetch_bytes = broker.logs[0], fetch_bytes
    log.append([b"1"], producer=1)
    log.append([b"-1", b"-2"], producer=2)
    log.append([..., b"2", None, ...])
    log.finish(1, commit=True)
    log.finish(2, commit=False)
    log.end += 3
    log.append([b"3"], producer=2)
    log.finish(2, commit=True)
    log.append([..., ...])
    log.append([b"-3"], producer=3)
    log.append([b"4"])
    pipeline = Pipeline(stoa, f"{source} MAX_OFFSETS_PER_BATCH_PARTITION {offsets}").run()
    assert (pipeline.ids(), pipeline.cursors()) == ([1, 2, 3], [log.stable])
    log.finish(3, commit=False)
    assert (pipeline.run().ids(), pipeline.cursors(), pipeline.status("`lag`")) == ([1, 2, 3, 4], [log.end], 0)
    assert broker.requested <= {scripted.API_VERSIONS, scripted.METADATA, scripted.LIST_OFFSETS, scripted.FETCH}


@pytest.mark.parametrize("cause", ["compacted", "aborted"])
def test_many_fetches_without_a_message(stoa, broker, source, cause):
    log, broker.fetch_bytes = broker.logs[0], 1
    for number in range(2):
        for _ in range(20):
            log.append([... if cause == "compacted" else b"-1"], producer=1, compress=cause == "aborted")
        log.finish(1, commit=cause == "compacted")
        log.append(lines([number]), compress=True)
    assert Pipeline(stoa, source).run().ids() == [0, 1]


def test_two_batches_cross_a_gap_of_any_size(stoa, broker, source):
    for number in range(2):
        broker.logs[0].end += 10**12
        broker.logs[0].append(lines([number]))
    pipeline = Pipeline(stoa, f"{source} MAX_OFFSETS_PER_BATCH_PARTITION 100")
    stoa.sql(f"START PIPELINE {pipeline.name} FOREGROUND LIMIT 4 BATCHES")
    assert (pipeline.ids(), pipeline.cursors()) == ([0, 1], [broker.logs[0].end])


def test_a_long_backlog_is_read_in_large_slices(stoa, broker, source):
    broker.logs[0].end = 10**6
    broker.logs[0].append([b"1"])
    broker.logs *= 20
    pipeline = Pipeline(stoa, source).run()
    assert (pipeline.ids(), pipeline.status("batches")) == ([1] * 20, 3)


def test_a_slow_fetch_does_not_depend_on_metadata(stoa, broker, source):
    broker.logs[0].append([b"1"])
    pipeline = Pipeline(stoa, f"{source} CONFIG {literal({'operation.timeout.ms': '3000'})}")
    broker.delay = 0.8
    assert pipeline.run().ids() == [1]


def test_a_starting_broker_does_not_stop_the_pipeline(stoa, broker, source):
    broker.logs[0].append([b"1"])
    pipeline = Pipeline(stoa, f"{source} {IMPATIENT}")
    broker.starting = True
    with pipeline:
        pipeline.wait_for_error("still starting", "Running")
        broker.starting = False
        eventually(pipeline.ids, [1])


def test_an_unknown_error_is_retried_and_failed_clients_are_closed(start):
    with scripted.ScriptedBroker() as broker:
        broker.logs[0].append([b"1"])
        broker.fetch_error = 30_000
        source = f"KAFKA '{broker.address}/t' CONFIG {literal({'operation.timeout.ms': '3600000'})}"
        with Pipeline(start(sources=broker.allowed), source) as pipeline:
            eventually(lambda: broker.connections >= 10)
            broker.fetch_error = 0
            eventually(pipeline.ids, [1])
            eventually(lambda: len(broker.connected) <= 2, timeout=20)


def test_a_timeout_skips_nothing(stoa, broker, source):
    broker.logs[0].append(lines(range(5)))
    broker.withholds = True
    with Pipeline(stoa, f"{source} {IMPATIENT} SKIP ALL ERRORS") as pipeline:
        pipeline.wait_for_error("timed out", "Running")
        broker.withholds = False
        eventually(pipeline.ids, list(range(5)))


def test_stop_cancels_a_stalled_read(stoa, broker, source):
    broker.logs[0].append([b"1"])
    broker.withholds = True
    with Pipeline(stoa, f"{source} CONFIG {literal({'operation.timeout.ms': '3600000'})}") as pipeline:
        eventually(lambda: scripted.FETCH in broker.requested)
    broker.withholds = False
    assert pipeline.run().ids() == [1]


def test_a_wrong_checksum_is_not_skipped(stoa, broker, source):
    for number in range(3):
        broker.logs[0].append(lines([number]), corrupt=number == 1)
    pipeline = Pipeline(stoa, f"{source} SKIP ALL ERRORS")
    assert "CRC" in pipeline.failure()
    assert pipeline.ids() == []


@pytest.mark.parametrize(("code", "reason"), [(scripted.OFFSET_OUT_OF_RANGE, "expired"), (scripted.TOPIC_AUTHORIZATION_FAILED, "authorization")])
def test_a_refused_fetch_is_named(stoa, broker, source, code, reason):
    broker.logs[0].append([b"1"])
    broker.fetch_error = code
    assert reason in Pipeline(stoa, source).failure()


def test_a_new_partition_starts_at_its_beginning(stoa, broker, source):
    broker.logs[0].append([b"0"])
    pipeline = Pipeline(stoa, f"{source} BATCH_INTERVAL 50")
    stoa.sql(f"ALTER PIPELINE {pipeline.name} SET OFFSETS LATEST")
    with pipeline:
        added = scripted.Log()
        added.append([b"1", b"2"])
        broker.logs.append(added)
        eventually(pipeline.ids, [1, 2])


def test_leader_changes(stoa, kafka):
    topic = kafka.new_topic()
    with Pipeline(stoa, f"KAFKA '{kafka.address}/{topic}' BATCH_INTERVAL 50") as pipeline:
        for number in range(4):
            kafka.produce(topic, lines([number]))
            kafka.set_leader(topic, 0, 1 + number % 2)
            eventually(pipeline.ids, list(range(number + 1)))


def test_brokers_go_down(stoa, kafka):
    topic = kafka.new_topic(2)
    for partition in range(2):
        kafka.set_leader(topic, partition, partition + 1)
        kafka.produce(topic, lines([partition]), partition)
    pipeline = Pipeline(stoa, f"KAFKA '{kafka.address}/{topic}' {IMPATIENT}")
    kafka.set_down(2)
    with pipeline:
        try:
            eventually(pipeline.ids, [0])
            kafka.set_down(1)
            pipeline.wait_for_error("no broker is reachable", "Running")
        finally:
            kafka.set_up(1)
            kafka.set_up(2)
        eventually(pipeline.ids, [0, 1])


@pytest.mark.parametrize("reason", ["expired", "recreated"])
def test_lost_offsets_stop_the_pipeline(stoa, kafka, reason):
    topic = kafka.new_topic()
    kafka.produce(topic, ["1"])
    pipeline = Pipeline(stoa, f"KAFKA '{kafka.address}/{topic}' SKIP ALL ERRORS").run()
    if reason == "recreated":
        kafka.delete_topic(topic)
        kafka.create_topic(topic)
        kafka.produce(topic, ["3", "4"])
    else:
        kafka.produce(topic, ["2"])
        kafka.produce(topic, ["3", "4"])
        kafka.expire(topic, 0, 2)
    with pipeline:
        pipeline.wait_for_error(reason, "Error")
    stoa.sql(f"ALTER PIPELINE {pipeline.name} SET OFFSETS EARLIEST")
    assert pipeline.run().ids() == [1, 3, 4]
