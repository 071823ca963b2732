"""Events that Debezium produces during the test. The source table is the oracle."""

import functools
import json
import random
import zlib
from decimal import Decimal

import pytest
from debezium import capture
from loading import Pipeline, serving
from postgres import postgresql
from registry import Registry
from test_changes import send

MOMENT = "timestamp '1850-01-01' + random() * interval '100000 days'"
# The types in PostgreSQL and in Stoa, and a random value.
COLUMNS = {
    "n": ("int NOT NULL", "INT NOT NULL CHECK (n > 0)", "1 + random() * 99"),
    "s": ("text", "TEXT", "E'é\"\\\\\\n' || random()"),
    "b": ("bytea", "BLOB", "decode(md5(random()::text), 'hex')"),
    "flag": ("boolean", "BOOLEAN", "random() < 0.5"),
    "f": ("float8", "DOUBLE", "(ARRAY[random() * 1e200, 'Infinity', -random()])[1 + random() * 2]"),
    "r": ("real", "FLOAT", "random()"),
    "price": ("numeric(30, 4)", "DECIMAL(30, 4)", "(random() - 0.5) * 10 ^ (random() * 28 - 3)"),
    "amount": ("numeric", "DECIMAL(38, 9)", "round((random() - 0.5)::numeric * 100, (random() * 9)::int)"),
    "d": ("date", "DATE", MOMENT),
    "t3": ("time(3)", "TIME(3)", MOMENT),
    "t6": ("time", "TIME(6)", MOMENT),
    "ts3": ("timestamp(3)", "DATETIME(3)", MOMENT),
    "ts6": ("timestamp", "DATETIME(6)", MOMENT),
    "tz": ("timestamptz", "TIMESTAMPTZ", MOMENT),
    "span": ("interval", "INTERVAL", "(random() - 0.5) * interval '900 hours'"),
    "u": ("uuid", "UUID", "md5(random()::text)::uuid"),
    "j": ("jsonb", "JSON", "jsonb_build_array((random() * 9)::int)"),
}
TABLE = "id INT PRIMARY KEY, " + ", ".join(f"{name} {column[1]}" for name, column in COLUMNS.items())
TOASTED = {
    "s": ("text", "TEXT", "string_agg(md5(i::text), '')"),
    "b": ("bytea", "BLOB", "string_agg(sha256(i::text::bytea), '')"),
    "j": ("jsonb", "JSON", "jsonb_agg(md5(i::text))"),
    "texts": ("text[]", "JSON", "array_agg(md5(i::text))"),
    "numbers": ("int[]", "JSON", "array_agg(hashint4(i))"),
    "uuids": ("uuid[]", "JSON", "array_agg(md5(i::text)::uuid)"),
}
ENCODINGS = ["wrapped", "bare", "avro"]


def random_changes(seed, count):
    generator, statements = random.Random(seed), [f"SELECT setseed(0.{seed})"]
    for _ in range(count):
        key, other = generator.sample(range(40), 2)
        values = ", ".join("NULL" if name != "n" and generator.random() < 0.1 else column[2] for name, column in COLUMNS.items())
        choices = [
            f"INSERT INTO typed VALUES ({key}, {values}) ON CONFLICT DO NOTHING",
            f"UPDATE typed SET ({', '.join(COLUMNS)}) = ({values}) WHERE id = {key}",
            f"UPDATE typed SET id = {other} WHERE id = {key} AND {other} NOT IN (SELECT id FROM typed)",
            f"DELETE FROM typed WHERE id = {key}",
        ]
        statements += generator.choices(choices, [3, 2, 2, 1])
    return ";".join(statements)


@pytest.fixture(scope="module")
def source():
    with postgresql() as server:
        yield server


@pytest.fixture(scope="module")
def events(source, tmp_path_factory):
    for table, columns in (("typed", COLUMNS), ("toast", TOASTED), ("full_toast", TOASTED)):
        source.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, {', '.join(f'{name} {own[0]}' for name, own in columns.items())}, code int)")
    source.sql(f"""{random_changes(1, 30)}; ALTER TABLE full_toast REPLICA IDENTITY FULL;
        CREATE TABLE emptied (id int PRIMARY KEY); CREATE TABLE extremes (id int PRIMARY KEY, d date, ts timestamp, days date[])""")
    statements = f"""{random_changes(2, 200)}; ALTER TABLE typed ADD extra int; {random_changes(3, 50)};
        INSERT INTO toast SELECT 1, {", ".join(column[2] for column in TOASTED.values())}, 1 FROM generate_series(1, 1000) i;
        INSERT INTO full_toast TABLE toast; UPDATE toast SET code = 2; UPDATE full_toast SET code = 2;
        INSERT INTO emptied VALUES (1); TRUNCATE emptied;
        INSERT INTO extremes VALUES (1, '0001-01-01', '9999-12-31 23:59:59.999999', '{{1969-12-31, NULL}}'), (2, 'infinity', NULL, NULL),
            (3, '-infinity', NULL, NULL), (4, NULL, 'infinity', NULL), (5, NULL, '-infinity', NULL)"""
    return capture(tmp_path_factory.mktemp("debezium"), source, statements)


@pytest.fixture(scope="module")
def registry():
    with Registry() as server:
        yield server


@pytest.fixture(scope="module")
def stoa(apache_kafka, registry, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("stoa"), [*apache_kafka.allowed, registry.url]) as server:
        yield server


@pytest.fixture
def follow(stoa, apache_kafka, registry):
    frame = functools.cache(lambda schema: registry.register(json.loads(schema)))

    def create(messages, encoding, columns, clauses="", server=stoa):
        topic, encoded = apache_kafka.new_topic(3), []
        for message in messages:
            key, value = (part and (frame(part[2]) + part[3] if encoding == "avro" else part[encoding == "bare"]) for part in message)
            encoded.append({"key": key, "value": value, "partition": zlib.crc32(key or b"") % 3})
        send(apache_kafka, topic, encoded)
        form = f"AVRO SCHEMA REGISTRY '{registry.url}'" if encoding == "avro" else "JSON"
        source = f"KAFKA '{apache_kafka.address}/{topic}' MAX_OFFSETS_PER_BATCH_PARTITION 40"
        return Pipeline(server, source, columns, f"FORMAT {form} ENVELOPE DEBEZIUM {clauses}")

    return create


def source_rows(source, stoa, columns="*"):
    """The source table, through PostgreSQL's own text forms."""
    return Pipeline(stoa, None, TABLE, "FORMAT JSON").write("dump", source.sql("SELECT to_json(t) FROM typed t")).run().rows(columns)


@pytest.mark.parametrize("encoding", ["wrapped", "avro"])
def test_the_table_equals_its_source(start, shape, apache_kafka, registry, source, events, follow, encoding):
    assert {json.loads(value[1])["op"] if value else None for _, value in events["typed"]} == {*"crud", None}
    stoa = start(shape, [*apache_kafka.allowed, registry.url])
    expected = source_rows(source, stoa)
    pipelines = [follow(events["typed"], encoding, TABLE, fields, stoa) for fields in ("", f"(id, {', '.join(COLUMNS)})")]
    with stoa.server.connect("stoa") as connection, connection.cursor() as cursor:
        cursor.execute("SET time_zone = 'Asia/Kathmandu'")
        cursor.execute(stoa.sql(f"SHOW CREATE PIPELINE {pipelines[1].name}")[0][1].replace("CREATE", "CREATE OR REPLACE", 1))
    assert [pipeline.run().rows() for pipeline in pipelines] == [expected] * 2
    assert pipelines[0].rows("sum(price)") == [(Decimal(source.sql("SELECT sum(price) FROM typed")),)]


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_tombstones_delete_after_compaction(stoa, source, events, follow, encoding):
    compacted = [(key, value) for key, value in events["typed"] if not value or json.loads(value[1])["op"] != "d"]
    pipeline = follow(compacted, encoding, "id INT PRIMARY KEY, n INT, o BIGINT NOT NULL", "SET o = pipeline_message_offset() DELETE WHEN n > 50")
    assert pipeline.run().rows("id, n") == [row for row in source_rows(source, stoa, "id, n") if row[1] <= 50]


def test_events_in_files(stoa, source, events):
    fields = f"(id, {', '.join(COLUMNS)}, @table <- __source::`table`) WHERE @table = 'typed'"
    lines = [value[0] if value else b"null" for _, value in events["typed"] + events["toast"]]
    pipeline = Pipeline(stoa, None, TABLE, f"FORMAT JSON ENVELOPE DEBEZIUM {fields}").write("a", b"\n".join(lines))
    assert pipeline.run().rows() == source_rows(source, stoa)


def test_without_a_schema_nothing_is_guessed(stoa, source, events, follow):
    for name in "price", "d", "t3", "ts3", "ts6", "span":
        assert "enable schemas" in follow(events["typed"], "bare", TABLE, f"(id, n, {name})").failure()
    plain = "id, n, s, b, flag, f, amount, tz, u, j"
    pipeline = follow(events["typed"], "bare", TABLE, f"({plain}, @d) SET d = DATE '1970-01-01' + INTERVAL @d DAY").run()
    assert pipeline.rows(f"{plain}, d") == source_rows(source, stoa, f"{plain}, d")


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_incomplete_events_are_errors(source, events, follow, encoding):
    for name, (_, column, _) in TOASTED.items():
        assert "REPLICA IDENTITY FULL" in follow(events["toast"], encoding, f"id INT PRIMARY KEY, {name} {column}").failure()
    assert follow(events["toast"], encoding, "id INT PRIMARY KEY, code INT").run().rows() == [(1, 2)]
    # The update changes the key of the target.
    assert follow(events["full_toast"], encoding, "code INT PRIMARY KEY, s TEXT").run().rows() == [(2, source.sql("SELECT s FROM toast").strip())]
    assert "truncate" in follow(events["emptied"], encoding, "id INT PRIMARY KEY").failure()


@pytest.mark.parametrize("encoding", ["wrapped", "avro"])
def test_infinite_times_are_errors(events, follow, encoding):
    pipeline = follow(events["extremes"], encoding, "id INT PRIMARY KEY, d DATE, ts DATETIME(6), days JSON", "SKIP ALL ERRORS").run()
    assert pipeline.rows("concat_ws(' ', id, d, ts, days)") == [('1 0001-01-01 9999-12-31 23:59:59.999999 ["1969-12-31",null]',)]
    assert pipeline.status("rows_rejected") == 4


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_mutated_events_are_loaded_or_rejected(events, follow, encoding):
    generator = random.Random(4)

    def mutated(data):
        at = generator.randrange(len(data))
        return data[:at] + bytes([generator.choice(data)]) + data[at + 1 :]

    messages = [[part and [mutated(part[0]), mutated(part[1]), part[2], mutated(part[3])] for part in message] for message in events["typed"] * 5]
    ((loaded, rejected),) = follow(messages, encoding, TABLE, "SKIP ALL ERRORS").run().view("pipelines", "rows_loaded, rows_rejected")
    assert min(loaded, rejected) > 0
    assert loaded + rejected >= len(messages)
