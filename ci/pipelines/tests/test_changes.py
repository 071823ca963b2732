"""Message attributes, keys and deletions. A dictionary is the model of the table."""

import json
import random
import time

import pymysql
import pytest
from brokers import QUIET
from confluent_kafka import Producer
from harness import eventually
from loading import Pipeline, literal, serving
from registry import Registry
from scripted import varint
from test_privileges import add_user, denied

ACTIONS = {"REPLACE": lambda _, new: new, "IGNORE": lambda old, _: old, "ON DUPLICATE KEY UPDATE n = n + VALUES(n)": int.__add__}
COLUMNS = "id VARCHAR(20) COLLATE utf8mb4_general_ci PRIMARY KEY, n BIGINT NOT NULL CHECK (n > 0), u BIGINT NOT NULL, j JSON NOT NULL"
DELETING = "FORMAT JSON (id, n, u, j, @op <- op DEFAULT NULL) DELETE WHEN @op = 'd'"
LAYOUTS = [("", ""), ("REFERENCE", ""), ("", ", SHARD KEY (u)"), ("", ", UNIQUE KEY (u), SHARD KEY (id)"), ("", ", a BIGINT AUTO_INCREMENT, KEY (a)")]


def random_changes(generator, model, action, count, keys=60):
    """Yields the number of a key, its text in either case, and a record or None for a deletion."""
    for _ in range(count):
        number, n = generator.randrange(keys), generator.randrange(1, 1000)
        key, spelled = f"k{number}", f"{generator.choice('kK')}{number}"
        if generator.random() < 0.35:
            model.pop(key, None)
            yield number, spelled, None
        else:
            model[key] = ACTIONS[action](model[key], n) if key in model else n
            yield number, spelled, {"n": n, "u": number, "j": [n]}


def add_file(pipeline, changes):
    return pipeline.add([{"id": key} | (record or {"op": "d"}) for _, key, record in changes], json.dumps)


def send(kafka, topic, messages):
    # With several requests in flight, a retry reorders messages.
    producer = Producer(QUIET | {"bootstrap.servers": kafka.address, "max.in.flight": 1, "enable.idempotence": True})
    producer.list_topics(topic, timeout=30)
    for message in messages:
        producer.produce(topic, **message)
    assert producer.flush(60) == 0


@pytest.fixture(scope="module")
def registry():
    with Registry() as server:
        yield server


@pytest.fixture(scope="module")
def topic(apache_kafka, registry, tmp_path_factory):
    def create(messages, columns, clauses):
        name = apache_kafka.new_topic()
        send(apache_kafka, name, [{"key": key, "value": value} for key, value in messages])
        return Pipeline(stoa, f"KAFKA '{apache_kafka.address}/{name}'", columns, clauses)

    with serving(tmp_path_factory.mktemp("stoa"), [*apache_kafka.allowed, registry.url]) as stoa:
        yield create


def test_files_follow_the_model(start, shape):
    stoa, generator = start(shape), random.Random(1)
    for kind, layout in LAYOUTS:
        for action in ACTIONS:
            pipeline, model = (Pipeline(stoa, None, COLUMNS + layout, f"{DELETING} {action}", kind=kind), {})
            for count in 200, 1, 1, 30:
                for _ in range(3):
                    add_file(pipeline, random_changes(generator, model, action, count))
                assert pipeline.run().rows("lower(id), n") == sorted(model.items()), (kind, layout, action)
            if shape == "cluster" and not kind + layout:
                assert pipeline.status("last_batch_reader") == "leaves"
            assert add_file(pipeline, [(0, key, None) for key in model]).run().rows() == []


def test_a_batch_larger_than_memory(start, shape):
    stoa, model = start(shape, env={"STOA_MEMORY_LIMIT": "64MiB"}), {}
    pipeline = Pipeline(stoa, None, COLUMNS, f"{DELETING} SET j = json_array(repeat('x', 900)) REPLACE")
    add_file(pipeline, random_changes(random.Random(2), model, "REPLACE", 120_000, 30_000))
    assert sorted(pipeline.run().rows("lower(id), n")) == sorted(model.items())


def test_a_topic_follows_the_model_through_kills(start, shape, apache_kafka):
    stoa, name = (start(shape, apache_kafka.allowed, coordinators=3), apache_kafka.new_topic(4))
    generator, model, action = random.Random(3), {}, list(ACTIONS)[2]
    source = f"KAFKA '{apache_kafka.address}/{name}' BATCH_INTERVAL 10 MAX_OFFSETS_PER_BATCH_PARTITION 25"
    clauses = f"FORMAT JSON (n, u, j) SET id = pipeline_message_key() ON TOMBSTONE DELETE DELETE WHEN n = 0 {action}"
    # On a cluster, a follower takes the statements.
    stoa.coordinators.reverse()
    pipeline = Pipeline(stoa, source, COLUMNS, clauses)
    stoa.sql(f"CREATE MATERIALIZED VIEW totals AS SELECT u % 2 AS odd, sum(n) AS n FROM {pipeline.name} GROUP BY 1")
    with pipeline:
        for _ in range(8):
            changes = random_changes(generator, model, action, 600, 400)
            values = [(number, key, record or generator.choice([None, {"n": 0}])) for number, key, record in changes]
            send(apache_kafka, name, [{"partition": at % 4, "key": key, "value": value and json.dumps(value)} for at, key, value in values])
            stoa.sql(f"UPDATE {pipeline.name} SET j = '0' WHERE u < 5")
            generator.choice(stoa.nodes).restart()
            eventually(lambda: pipeline.rows("lower(id), n"), sorted(model.items()), timeout=120)
    assert stoa.value("SELECT sum(n) FROM totals") == sum(model.values())


def test_attributes(start, shape, apache_kafka):
    stoa, name = start(shape, apache_kafka.allowed), apache_kafka.new_topic(2)
    # The broker would expire an old message.
    sent = int(time.time()) * 1000 - 12_345
    headers = [("h", b"1"), ("h", b"2"), ("raw", b"\xff"), ("none", None)]
    messages = [
        {"key": b"\xff\0", "value": "\n".join(map(str, range(21))), "headers": headers},
        {"key": b"tombstone"},
        {"value": "99", "headers": [("h", b"skip")]},
        {"value": "21"},
        {"key": b"", "value": "22"},
    ]
    send(apache_kafka, name, [message | {"partition": 1, "timestamp": sent} for message in messages])
    columns = "id INT, k BLOB, h INT, p INT, o BIGINT, t TIMESTAMPTZ, every JSON"
    clauses = """(id) SET k = pipeline_message_key(), h = pipeline_message_header('h'), every = pipeline_message_headers(),
        p = pipeline_message_partition(), o = pipeline_message_offset(), t = pipeline_message_timestamp()
        WHERE pipeline_message_header('h') IS DISTINCT FROM 'skip'"""
    pipeline = Pipeline(stoa, f"KAFKA '{apache_kafka.address}/{name}'", columns, clauses).run()
    assert pipeline.rows("k, h, p, o", "id") == [(b"\xff\0", 2, 1, 0)] * 21 + [(None, None, 1, 3), (b"", None, 1, 4)]
    millis, every = pipeline.rows("epoch_ms(t), every", "id")[0]
    assert (millis, json.loads(every)) == (sent, {"h": "2", "raw": {"base64": "/w=="}, "none": None})


def test_keys_in_each_format(topic, registry):
    frame, login = (registry.register("long"), literal({"schema.registry.username": "a", "schema.registry.password": "b"}))
    for clause, encode in [
        ("(id <- a::b)", lambda key: json.dumps({"a": {"b": key}})),
        ("(id)", lambda key: frame + json.dumps({"id": key}).encode()),
        ("FORMAT CSV FIELDS TERMINATED BY ':' (@, @id) SET id = @id", "user:{}".format),
        (f"FORMAT AVRO SCHEMA {literal('long')} (id <- %)", varint),
        (f"FORMAT AVRO SCHEMA REGISTRY '{registry.url}' (id <- %) CREDENTIALS {login}", lambda key: frame + varint(key)),
    ]:
        value = b'{"n": 7}'
        messages = [(encode(1), value), (b"\xff", value), (None, None), (encode(2), b"\1" + bytes(16) + value), (encode(2**40), None)]
        messages += [(encode(3), b"{"), (b"\xff", None), (encode(1), None)]
        clauses = f"REPLACE SKIP ALL ERRORS FORMAT JSON KAFKA KEY {clause} ON TOMBSTONE DELETE"
        pipeline = topic(messages, "id INT PRIMARY KEY, n INT NOT NULL", clauses).run()
        assert (pipeline.rows(), pipeline.errors("source_offset")) == ([(2, 7)], [(1,), (2,), (4,), (5,), (6,)]), clause
        shown = pipeline.sql(f"SHOW CREATE PIPELINE {pipeline.name}")[0][1]
        assert "KAFKA KEY FORMAT" in shown


def test_a_tombstone_has_only_its_key(topic):
    for clauses, reason in [("", "primary key depends on field 'id'"), ("KAFKA KEY (id) WHERE n > 0", "WHERE depends on field 'n'")]:
        with pytest.raises(pymysql.Error, match=reason):
            topic([], "id INT PRIMARY KEY, n INT", f"REPLACE ON TOMBSTONE DELETE {clauses}")
    pipeline = topic([("1", None), ("2", None)], "id INT PRIMARY KEY, n INT", "IGNORE KAFKA KEY (id) ON TOMBSTONE DELETE WHERE id > 1")
    pipeline.sql(f"INSERT INTO {pipeline.name} VALUES (1, 1), (2, 2)")
    assert (pipeline.run().ids(), pipeline.view("pipelines", "tombstones, rows_filtered, rows_ignored")) == ([1], [(2, 1, 0)])


def test_a_tombstone_has_no_envelope(topic):
    clauses, columns = "FORMAT JSON ENVELOPE DEBEZIUM (id, @op <- __op {}) WHERE @op <> 'r'", "id INT PRIMARY KEY"
    with pytest.raises(pymysql.Error, match="'@op', which a tombstone lacks"):
        topic([], columns, clauses.format(""))
    events = [(None, json.dumps({"op": op, "after": {"id": key}})) for key, op in enumerate("rcc")]
    assert topic([*events, ('{"id": 1}', None)], columns, clauses.format("DEFAULT 'd'")).run().ids() == [2]


def test_a_key_keeps_its_column_when_one_is_added(topic):
    pipeline = topic([("1", "9\t5")], "id INT PRIMARY KEY, n INT", "REPLACE KAFKA KEY (ID) ON TOMBSTONE DELETE")
    pipeline.sql(f"ALTER TABLE {pipeline.name} ADD COLUMN added INT")
    assert pipeline.run().rows() == [(1, 5, None)]
    assert "(@, `n`)" in pipeline.sql(f"SHOW CREATE PIPELINE {pipeline.name}")[0][1]


def test_deleting_needs_the_privilege(start):
    stoa = start("cluster")
    pipeline = add_file(Pipeline(stoa, None, COLUMNS), [(0, "k", None)])
    stoa.sql = add_user(stoa, "root")
    ada = add_user(stoa, "ada", "FILE ON *.*", "CREATE, INSERT ON stoa.*")
    create = f"CREATE PIPELINE own AS LOAD DATA FS '{pipeline.folder}/*' IGNORE INTO TABLE {pipeline.name} {DELETING}"
    denied(ada, create, "DELETE")
    stoa.sql("GRANT DELETE ON stoa.* TO ada")
    ada(create)
    ada("START PIPELINE own FOREGROUND")
    stoa.sql("REVOKE DELETE ON stoa.* FROM ada")
    denied(ada, "START PIPELINE own FOREGROUND", "DELETE")
