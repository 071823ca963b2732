"""Three Apache Kafka brokers: leader changes, truncated logs and kills.

STOA_KILL_ROUNDS is the number of rounds of kills, and STOA_CHAOS_SEED their seed.
"""

import itertools
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pymysql
import pytest
from apache_kafka import running
from confluent_kafka import KafkaException
from harness import eventually
from loading import Pipeline, lines

ROUNDS, SEED = (
    int(os.environ.get("STOA_KILL_ROUNDS", "50")),
    int(os.environ.get("STOA_CHAOS_SEED", "1")),
)
SETTINGS = {
    "broker.session.timeout.ms": 3000,
    "broker.heartbeat.interval.ms": 300,
    "replica.fetch.backoff.ms": 200,
}
UNCLEAN = {"unclean.leader.election.enable": "true"}
PARTITIONS = 6


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running(tmp_path_factory.mktemp("elections"), 3, SETTINGS) as cluster:
        yield cluster


@pytest.fixture
def kafka(cluster):
    for broker in cluster.brokers.values():
        if broker.process.poll() is not None:
            broker.start()
    return cluster


def wait_for_replicas(kafka, topics, brokers):
    """Waits until exactly these brokers are in sync, and one of them leads."""
    for topic in topics:
        eventually(
            lambda topic=topic: {
                (found.leader in brokers, *sorted(found.isrs))
                for found in kafka.partitions(topic)
            },
            {(True, *brokers)},
        )


def switch(kafka, topics, old, new):
    """Elects a broker that has been down."""
    kafka.producers.clear()
    kafka.brokers[old].kill()
    kafka.brokers[new].start()
    wait_for_replicas(kafka, topics, [new])


def test_clean_elections_are_no_truncation(start, kafka):
    stoa, topics = (
        start("cluster", kafka.allowed),
        [kafka.new_topic(replica_assignment=[[1, 2]]) for _ in range(3)],
    )
    plain, marked, expired = topics
    for topic in topics:
        kafka.produce(topic, ["0"])
    # The markers get a later epoch than the messages.
    committed, aborted = kafka.begin(marked, ["1"]), kafka.begin(marked, ["-1"])
    pipelines = [
        Pipeline(
            stoa, f"{kafka.source(topic)} MAX_OFFSETS_PER_BATCH_PARTITION {n}"
        ).run()
        for topic in topics
        for n in (1, 100)
    ]
    kafka.brokers[1].restart()
    wait_for_replicas(kafka, topics, [1, 2])
    committed.commit_transaction(60)
    aborted.abort_transaction(60)
    kafka.configure(expired, "retention.ms", "1")
    eventually(
        lambda: (kafka.offsets(marked), kafka.offsets(expired)), ((0, 5), (1, 1))
    )
    assert [pipeline.run().cursors() for pipeline in pipelines] == [
        [1],
        [1],
        [5],
        [5],
        [1],
        [1],
    ]
    kafka.brokers[2].restart()
    wait_for_replicas(kafka, topics, [1, 2])
    for pipeline in pipelines:
        pipeline.run()
    for topic in topics:
        kafka.produce(topic, ["2"], timestamp=int(time.time() + 1800) * 1000)
    assert [pipeline.run().ids() for pipeline in pipelines] == [[0, 2]] * 2 + [
        [0, 1, 2]
    ] * 2 + [[0, 2]] * 2

    # A recreated topic starts with a lower epoch than the clients know.
    kafka.delete_topic(plain)
    kafka.create_topic(plain, replica_assignment=[[3]])
    kafka.produce(plain, ["3", "4"])
    assert "its ID changed" in pipelines[0].failure()
    stoa.sql(f"ALTER PIPELINE {pipelines[0].name} SET OFFSETS EARLIEST")
    assert pipelines[0].run().ids() == [0, 2, 3, 4]


def test_unclean_elections(start, kafka):
    """Both replicas have 5 messages. Broker 1 grows to offset 10, and then broker 2 grows to 13, 10 or 7 without it."""
    server, cluster = start("serve", kafka.allowed), start("cluster", kafka.allowed)
    cases = itertools.product([13, 10, 7], [False, True])
    topics = {
        kafka.new_topic(replica_assignment=[[1, 2]], config=UNCLEAN): case
        for case in cases
    }
    for topic in topics:
        kafka.produce(topic, lines(range(5)))
    unaffected = {
        topic: Pipeline(server, kafka.source(topic)).run() for topic in topics
    }
    kafka.transactional_producer()
    kafka.brokers[2].kill()
    wait_for_replicas(kafka, topics, [1])
    for topic, (_, ends_with_marker) in topics.items():
        if ends_with_marker:
            kafka.begin(topic, lines(range(5, 9))).commit_transaction(60)
        else:
            kafka.produce(topic, lines(range(5, 10)))
    eventually(lambda: {kafka.offsets(topic) for topic in topics}, {(0, 10)})
    ahead = [
        (Pipeline(stoa, kafka.source(topic), options="SKIP ALL ERRORS").run(), topic)
        for stoa in (server, cluster)
        for topic in topics
    ]
    with Pipeline(cluster, kafka.source(next(iter(topics)))).run() as background:
        switch(kafka, topics, 1, 2)
        for topic, (end, _) in topics.items():
            kafka.produce(topic, lines(range(105, 100 + end)))
        server.nodes[0].restart()
        for pipeline, topic in ahead:
            loaded, regrown = pipeline.ids(), list(range(105, 100 + topics[topic][0]))
            assert "partition 0 was truncated at offset 5 " in pipeline.failure()
            pipeline.sql(f"""ALTER PIPELINE {pipeline.name} SET OFFSETS '{{"0": 5}}'""")
            assert (pipeline.run().ids(), unaffected[topic].run().ids()) == (
                loaded + regrown,
                [*range(5), *regrown],
            )
        background.wait_for_error("truncated at offset 5 ", "Error")

    # Broker 1 returns with its old log, in which the epoch of the cursors never existed.
    switch(kafka, topics, 2, 1)
    for pipeline in unaffected.values():
        assert "was truncated at or before offset" in pipeline.failure()


def test_a_partition_without_a_leader_does_not_hold_up_the_others(start, kafka):
    topic = kafka.new_topic(2, replica_assignment=[[1], [2]])
    for partition in range(2):
        kafka.produce(topic, lines([partition]), partition)
    pipeline = Pipeline(
        start(sources=kafka.allowed), f"{kafka.source(topic)} BATCH_INTERVAL 50"
    )
    kafka.brokers[2].kill()
    with pipeline:
        eventually(pipeline.ids, [0])
        for broker in kafka.brokers.values():
            broker.kill()
        pipeline.wait_for_error("no broker is reachable", "Running")
        for broker in kafka.brokers.values():
            broker.start()
        eventually(pipeline.ids, [0, 1])


def transact(producer, topic, committed, stop):
    """Commits or aborts transactions of distinct numbers, and appends the committed ones."""
    rng, numbers = random.Random(SEED), itertools.count()
    while not stop.wait(0.1):
        sent = list(itertools.islice(numbers, rng.randrange(1, 100)))
        producer.begin_transaction()
        try:
            for number in sent:
                producer.produce(
                    topic, str(number), partition=rng.randrange(PARTITIONS)
                )
            producer.flush(60)
            if rng.random() < 0.75:
                producer.commit_transaction(120)
                committed += sent
                continue
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
        producer.abort_transaction(120)


def test_kills_of_brokers_and_nodes(start, kafka):
    stoa = start(
        "cluster", kafka.allowed, {"STOA_FAILOVER_REFUSED": "0.3"}, coordinators=3
    )
    stoa.sql("DROP DATABASE stoa")
    stoa.sql("CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 2", None)
    topic = kafka.new_topic(PARTITIONS, config={"min.insync.replicas": "2"})
    rng, committed, stop = random.Random(SEED), [], threading.Event()

    def rows(query):
        with suppress(pymysql.Error):
            return stoa.sql(query)
        return []

    def settle():
        wait_for_replicas(kafka, [topic], [1, 2, 3])
        kafka.elect_preferred_leaders()
        eventually(lambda: sum("Slave" in row for row in rows("SHOW PARTITIONS")), 2)
        before = len(committed)
        eventually(
            lambda: (
                producing.done()
                or rows(f"SELECT count(*) > {before} FROM {pipeline.name}") == [(1,)]
            ),
            timeout=120,
        )
        assert not producing.done(), producing.exception()

    with (
        Pipeline(stoa, f"{kafka.source(topic)} BATCH_INTERVAL 100") as pipeline,
        ThreadPoolExecutor() as pool,
    ):
        producing = pool.submit(
            transact, kafka.transactional_producer(), topic, committed, stop
        )
        try:
            settle()
            for _ in range(ROUNDS):
                victims = rng.sample(
                    [kafka.brokers[rng.randint(1, 3)], rng.choice(stoa.nodes)], 2
                )
                for victim in victims:
                    time.sleep(rng.random() * 0.3)
                    victim.kill()
                time.sleep(rng.random())
                list(pool.map(lambda victim: victim.start(), victims))
                settle()
        finally:
            stop.set()
        producing.result()
        eventually(lambda: len(pipeline.ids()) >= len(committed))
    assert pipeline.run().ids() == committed
    print(f"{ROUNDS} rounds, {len(committed)} committed messages")
