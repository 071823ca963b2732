"""Kafka pipelines on a scripted broker, with faults and logs that Apache Kafka does not produce on demand."""

import uuid

import pytest
import scripted
from harness import eventually
from loading import Pipeline, lines, literal, serving

IMPATIENT = f"CONFIG {literal({'operation.timeout.ms': '1000'})} BATCH_INTERVAL 50"


@pytest.fixture(scope="module")
def broker():
    with scripted.ScriptedBroker() as server:
        yield server


@pytest.fixture(scope="module")
def stoa(broker, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("faults"), broker.allowed) as server:
        yield server


@pytest.fixture
def source(broker):
    broker.reset()
    return f"KAFKA '{broker.address}/{uuid.uuid4()}'"


def test_cut_and_empty_record_batches(stoa, broker, source):
    log, broker.fetch_bytes = broker.logs[0], 100
    for number in range(2):
        log.append([..., *lines([number]), ...], compress=True)
        for _ in range(20):
            log.append([...])
    pipeline = Pipeline(stoa, source).run()
    assert (pipeline.ids(), pipeline.cursors()) == ([0, 1], [log.end])
    assert broker.requested <= {
        scripted.API_VERSIONS,
        scripted.METADATA,
        scripted.LIST_OFFSETS,
        scripted.FETCH,
    }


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
    pipeline = Pipeline(
        stoa, f"{source} CONFIG {literal({'operation.timeout.ms': '3000'})}"
    )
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
    with Pipeline(
        stoa, f"{source} CONFIG {literal({'operation.timeout.ms': '3600000'})}"
    ) as pipeline:
        eventually(lambda: scripted.FETCH in broker.requested)
    broker.withholds = False
    assert pipeline.run().ids() == [1]


def test_a_wrong_checksum_is_not_skipped(stoa, broker, source):
    for number in range(3):
        broker.logs[0].append(lines([number]), corrupt=number == 1)
    pipeline = Pipeline(stoa, f"{source} SKIP ALL ERRORS")
    assert "CRC" in pipeline.failure()
    assert pipeline.ids() == []


def test_an_offset_that_expires_after_the_poll_is_named(stoa, broker, source):
    broker.logs[0].append([b"1"])
    broker.fetch_error = scripted.OFFSET_OUT_OF_RANGE
    assert "expired" in Pipeline(stoa, source).failure()
