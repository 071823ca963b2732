"""Kafka pipelines on a server and on a cluster: crashes, backups, recreated topics and very large messages."""

from harness import eventually
from loading import Pipeline, lines


def test_offsets_survive_a_crash_and_a_restore(start, shape, apache_kafka):
    kafka = apache_kafka
    stoa, topic = start(shape, kafka.allowed), kafka.new_topic(4)
    database, place = "stoa" if shape == "cluster" else "", stoa.files / "backups"

    def produce(first):
        for partition in range(4):
            kafka.produce(
                topic, lines(range(first + partition, first + 200, 4)), partition
            )

    produce(0)
    pipeline = Pipeline(
        stoa,
        f"KAFKA '{kafka.address}/{topic}' BATCH_INTERVAL 50 MAX_OFFSETS_PER_BATCH_PARTITION 20",
    ).run()
    with pipeline:
        stoa.sql(f"BACKUP DATABASE {database} TO '{place}'")
        produce(200)
        stoa.nodes[-1].restart()
        eventually(pipeline.ids, list(range(400)))
    for sql in (
        ["DROP DATABASE stoa"]
        if database
        else [f"DROP PIPELINE {pipeline.name}", f"DROP TABLE {pipeline.name}"]
    ):
        stoa.sql(sql)
    stoa.sql(f"RESTORE DATABASE {database} FROM '{place}'", None)
    assert (pipeline.status("state"), pipeline.cursors()) == ("Stopped", [50] * 4)
    assert pipeline.run().ids() == list(range(400))

    # The leaves still have clients that know the old topic.
    kafka.delete_topic(topic)
    kafka.create_topic(topic, 4)
    produce(400)
    assert "its ID changed" in pipeline.failure()
    stoa.sql(f"ALTER PIPELINE {pipeline.name} SET OFFSETS EARLIEST")
    assert pipeline.run().ids() == list(range(600))


def test_a_message_larger_than_a_batch_loads(start, shape, apache_kafka):
    # A batch has at most 16 MiB for each leaf.
    size = 17 << 20
    kafka = apache_kafka
    stoa, topic = start(shape, kafka.allowed, leaves=1), kafka.new_topic()
    kafka.produce(topic, ["1\ta", "2\t" + "b" * size, "3\tc"], codec="zstd")
    pipeline = Pipeline(
        stoa, f"KAFKA '{kafka.address}/{topic}'", "id INT, s LONGTEXT"
    ).run()
    assert (pipeline.rows("length(s)", order="id"), pipeline.status("batches")) == (
        [(1,), (size,), (1,)],
        2,
    )
