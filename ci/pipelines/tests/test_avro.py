"""Avro files and messages, written by fastavro."""

import bz2
import datetime
import io
import json
import lzma
import random
import uuid
import zlib
from decimal import Decimal

import fastavro
import pyarrow
import pymysql
import pytest
from brokers import any_cluster
from harness import eventually
from loading import Pipeline, literal, serving
from registry import Registry
from scripted import varbytes, varint


def record(name="event", **fields):
    return {"type": "record", "name": name, "fields": [{"name": field, "type": schema} for field, schema in fields.items()]}


def encode(schema, value):
    output = io.BytesIO()
    fastavro.schemaless_writer(output, schema, value)
    return output.getvalue()


def container(schema, values, codec="null"):
    output = io.BytesIO()
    fastavro.writer(output, schema, values, codec, sync_interval=500)
    return output.getvalue()


def one_block(codec, count, block):
    metadata = [b"avro.schema", json.dumps(EVENT).encode(), b"avro.codec", codec.encode()]
    return b"Obj\1" + varint(2) + b"".join(map(varbytes, metadata)) + varint(0) + bytes(16) + varint(count) + varbytes(block) + bytes(16)


def events(*bounds):
    return [{"id": number, "s": f"é{number}"} for number in range(*bounds)]


def sequence(*bounds):
    return b"".join(varint(event["id"]) + varbytes(event["s"].encode()) for event in events(*bounds))


EVENT = record(id="long", s="string")
POINT = record("geo.point", x="int")
MOMENT, UUID = datetime.datetime(2024, 2, 29, 1, 2, 3, 4000), uuid.UUID(int=2**127 + 5)
# The Avro type, a value, the rest of the path, the column's type and the loaded value.
TYPES = [
    ("boolean", True, "", "BOOLEAN", 1),
    ("long", -(2**63), "", "BIGINT", -(2**63)),
    ("float", 1.5, "", "DOUBLE", 1.5),
    ("double", 0.1, "", "DOUBLE", 0.1),
    ("null", None, "", "INT", None),
    ("bytes", b"\xff\0", "", "BLOB", b"\xff\0"),
    ({"type": "fixed", "name": "pair", "size": 2}, b"ab", "", "BLOB", b"ab"),
    ({"type": "enum", "name": "color", "symbols": ["red", "blue"]}, "blue", "", "TEXT", "blue"),
    ({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}, Decimal("-12.34"), "", "DECIMAL(9,2)", Decimal("-12.34")),
    ({"type": "fixed", "name": "d", "size": 30, "logicalType": "decimal", "precision": 60}, Decimal(-5), "", "DECIMAL(9,2)", -5),
    ({"type": "int", "logicalType": "date"}, MOMENT.date(), "", "DATE", MOMENT.date()),
    ({"type": "int", "logicalType": "time-millis"}, datetime.time(1), "", "TIME", datetime.timedelta(hours=1)),
    ({"type": "long", "logicalType": "timestamp-millis"}, MOMENT.replace(tzinfo=datetime.UTC), "", "DATETIME(6)", MOMENT),
    ({"type": "long", "logicalType": "local-timestamp-micros"}, MOMENT, "", "DATETIME(6)", MOMENT),
    ({"type": "string", "logicalType": "uuid"}, UUID, "", "TEXT", str(UUID)),
    ({"type": "fixed", "name": "u", "size": 16, "logicalType": "uuid"}, UUID.bytes, "", "TEXT", str(UUID)),
    ({"type": "array", "items": ["int", "null"]}, [1, None], "", "JSON", "[1,null]"),
    ({"type": "map", "values": "int"}, {"k": 3}, "::k", "INT", 3),
    (record("empty"), {}, "", "JSON", "{}"),
    (POINT, {"x": 4}, "", "JSON", '{"x":4}'),
    (["null", "geo.point"], {"x": 5}, "::x", "INT", 5),
    (["null", "geo.point"], {"x": 6}, "::`geo.point`::x", "INT", 6),
    (["null", "geo.point"], None, "::x", "INT", None),
    (["string", "null"], "a", "::string", "TEXT", "a"),
    (["string", "null", "int"], 7, "", "TEXT", "7"),
    (["string", "null", "int"], None, "", "TEXT", None),
    (["string", "int"], 8, "::int", "INT", 8),
    (["string", "int"], 8, "::string", "TEXT", None),
]
WIDE = record(id="int", **{f"f{number}": row[0] for number, row in enumerate(TYPES)})
WIDE_VALUE = {"id": 1} | {f"f{number}": row[1] for number, row in enumerate(TYPES)}
WIDE_COLUMNS = ", ".join(["id INT"] + [f"f{number} {row[3]}" for number, row in enumerate(TYPES)])
WIDE_FIELDS = ", ".join(["id <- id"] + [f"f{number} <- f{number}{row[2]}" for number, row in enumerate(TYPES)])


@pytest.fixture(scope="module")
def kafka():
    with any_cluster() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def registry():
    with Registry() as server:
        yield server


@pytest.fixture(scope="module")
def stoa(kafka, registry, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("avro"), [*kafka.allowed, registry.url]) as server:
        yield server


@pytest.fixture
def messages(stoa, kafka, registry):
    registry.requests, registry.outage, registry.login = [], None, None

    def create(values, options="", columns="id BIGINT, s TEXT", clauses=f"SCHEMA REGISTRY '{registry.url}'"):
        topic = kafka.new_topic()
        kafka.produce(topic, values)
        return Pipeline(stoa, f"KAFKA '{kafka.address}/{topic}' {options}", columns, f"FORMAT AVRO {clauses}")

    return create


@pytest.fixture
def files(stoa):
    def create(contents, options="", columns="id BIGINT, s TEXT", clauses=""):
        folder = stoa.files / uuid.uuid4().hex
        folder.mkdir()
        for number, content in enumerate(contents):
            (folder / f"{number:03}.avro").write_bytes(content)
        return Pipeline(stoa, f"FS '{folder}/*' {options}", columns, f"FORMAT AVRO {clauses}")

    return create


def test_types_and_paths(files):
    pipeline = files([container(WIDE, [WIDE_VALUE])], "", WIDE_COLUMNS, f"({WIDE_FIELDS})").run()
    assert pipeline.rows() == [(1, *(row[4] for row in TYPES))]


def test_container_codecs(files):
    snappy = pyarrow.compress(sequence(400, 500), "snappy", asbytes=True) + zlib.crc32(sequence(400, 500)).to_bytes(4, "big")
    zstandard = pyarrow.compress(sequence(500, 20_000), "zstd", asbytes=True)
    contents = [container(EVENT, []), container(EVENT, events(100))]
    contents += [container(EVENT, events(first, first + 100), codec) for first, codec in [(100, "deflate"), (200, "bzip2"), (300, "xz")]]
    pipeline = files([*contents, one_block("snappy", 100, snappy), one_block("zstandard", 19_500, zstandard)]).run()
    assert pipeline.rows() == [(event["id"], event["s"]) for event in events(20_000)]


def test_damaged_containers(files):
    whole = container(EVENT, events(200))
    damaged = [
        (whole[:-20], "truncated"),
        (whole[:-16] + bytes(16), "sync marker"),
        (b"id,s\n", "not an object container"),
        (one_block("null", 1, sequence(2)), "record count"),
        (one_block("null", 2**62, sequence(2)), "record count"),
        (one_block("snappy", 1, b"x"), "decompress"),
        (one_block("snappy", 1, b"\xff\xff\xff\xff\x0f" + bytes(4)), "larger than"),
        (one_block("lz4", 1, b""), "'lz4' is not supported"),
        (one_block("xz", 1, lzma.compress(sequence(1))[:-9]), "decompress"),
        (one_block("bzip2", 1, bz2.compress(sequence(1))[:-5]), "decompress"),
        (one_block("null", 3, sequence(1) + varint(1) + varbytes(b"\xff") + sequence(2, 3)), "UTF-8"),
    ]
    pipeline = files([content for content, _ in damaged], "SKIP PARSER ERRORS").run()
    assert pipeline.ids() == [0, 2]
    for (_, reason), (_, message) in zip(damaged, pipeline.errors("file_name, error_message"), strict=True):
        assert reason in message


def test_inline_schemas(files, messages):
    assert files([sequence(40_000)], clauses=f"SCHEMA {literal(EVENT)}").run().ids() == list(range(40_000))
    assert messages([varint(5), varint(6)], clauses=f"(id <- %) SCHEMA {literal('long')}").run().ids() == [5, 6]
    doubling = record("t0", a="int")
    for level in range(1, 25):
        doubling = record(f"t{level}", a=doubling, b=f"t{level - 1}")
    for schema, reason in [(record(a="b"), "not defined"), (doubling, "more than")]:
        with pytest.raises(pymysql.Error, match=reason):
            files([], clauses=f"SCHEMA {literal(schema)}")


def test_a_damaged_container_in_a_message_loads_none_of_its_records(messages):
    values = [container(EVENT, events(2)), container(EVENT, events(200))[:-20], container(EVENT, events(2, 4))]
    pipeline = messages(values, "SKIP PARSER ERRORS", clauses="").run()
    assert (pipeline.ids(), pipeline.errors("source_offset, record")) == ([0, 1, 2, 3], [(1, values[1])])


def test_two_schema_versions_keep_their_order(messages, registry):
    versions = [(registry.register(schema), schema) for schema in (record(id="int", n="int"), record(s="string", n="long", id="long"))]
    generator, values, expected = random.Random(2), [], {}
    for number in range(300):
        key, version = generator.randrange(20), generator.randrange(2)
        frame, schema = versions[version]
        values.append(frame + encode(schema, {"id": key, "n": number, "s": "new"}))
        expected[key] = (key, number, ["old", "new"][version])
    clauses = f"SCHEMA REGISTRY '{registry.url}' (id <- id, n <- n, s <- s DEFAULT 'old')"
    pipeline = messages(values, "MAX_OFFSETS_PER_BATCH_PARTITION 150 REPLACE", "id INT PRIMARY KEY, n INT, s TEXT", clauses).run()
    assert (pipeline.rows(), len(registry.requests)) == (sorted(expected.values()), 2)


def test_a_bad_message_costs_only_itself(messages, registry):
    frame, nulls = (registry.register(EVENT), registry.register(record(a={"type": "array", "items": "null"})))
    good = frame + sequence(1)
    bad = [good[:length] for length in range(len(good))] + [good + b"\0", good + good, b"\1" + good[1:], good[:-1] + b"\xff"]
    bad += [frame + varint(1) + varint(length) for length in (-1, 2**31, 2**62)] + [frame + b"\xff" * 11]
    bad += [nulls + varint(2**62) + varint(0), nulls + varint(-(2**63)) + bytes(2)]
    bad += [(999_999).to_bytes(5, "big") + sequence(1), registry.register({}, schemaType="PROTOBUF")]
    bad = {7 + 40 * index: value for index, value in enumerate(bad)}
    values = [bad.get(number, frame + sequence(number, number + 1)) for number in range(1000)]
    assert "partition 0, offset 7: the Avro data is truncated" in messages(values).failure()
    pipeline = messages(values, "SKIP PARSER ERRORS").run()
    assert pipeline.ids() == [number for number in range(1000) if number not in bad]
    assert pipeline.errors("source_offset, record") == list(bad.items())


def test_every_mutated_message_is_loaded_or_rejected(messages):
    generator, original, values = random.Random(3), encode(WIDE, WIDE_VALUE), []
    for _ in range(500):
        at = generator.randrange(len(original))
        values.append(original[:at] + generator.randbytes(1) + original[at + 1 :])
    pipeline = messages(values, "SKIP ALL ERRORS", WIDE_COLUMNS, f"({WIDE_FIELDS}) SCHEMA {literal(WIDE)}").run()
    assert 0 < len(pipeline.ids()) == 500 - len(pipeline.errors("source_offset")) < 500


def test_an_outage_of_the_registry_skips_nothing(messages, registry):
    registry.outage = "disconnect"
    with messages([registry.register(EVENT) + sequence(1)], "BATCH_INTERVAL 50 SKIP ALL ERRORS") as pipeline:
        pipeline.wait_for_error("schema registry", "Running")
        for status in (503, 404):
            registry.outage = status
            pipeline.wait_for_error(f"HTTP status {status}", "Running")
        registry.outage = None
        eventually(pipeline.ids, [0])


def test_access_to_the_registry(messages, registry):
    values, registry.login = ([registry.register(EVENT) + sequence(1)], "reader:open-sesame")
    credentials = {"schema.registry.username": "reader", "schema.registry.password": "open-sesame"}
    assert messages(values, f"CREDENTIALS {literal(credentials)}").run().ids() == [0]
    assert "authentication failed" in messages(values, "SKIP ALL ERRORS").failure()
    registry.outage = 302
    assert "redirects are not followed" in messages(values).failure()
    assert "/moved" not in registry.requests
    with Registry() as unlisted, pytest.raises(pymysql.Error, match="--pipeline-sources"):
        messages(values, clauses=f"SCHEMA REGISTRY '{unlisted.url}'")


def test_schema_references(messages, registry):
    registry.documents["/subjects/geo%2Fpoint/versions/3?deleted=true"] = {"schema": json.dumps(POINT)}
    frame = registry.register(record(p="geo.point"), references=[{"name": "geo.point", "subject": "geo/point", "version": 3}])
    assert messages([frame + varint(9)], clauses=f"SCHEMA REGISTRY '{registry.url}' (id <- p::x)").run().ids() == [9]


def test_guid_framing(messages, registry):
    registry.documents[f"/schemas/guids/{UUID}"] = {"schema": json.dumps(EVENT)}
    pipeline = messages([b"\1" + guid + sequence(1) for guid in (UUID.bytes, bytes(16))], "SKIP PARSER ERRORS").run()
    assert (pipeline.ids(), pipeline.errors("source_offset")) == ([0], [(1,)])


def test_only_mapped_fields_must_be_loadable(files, messages):
    wide = {"type": "bytes", "logicalType": "decimal", "precision": 77, "scale": 38}
    schema = record(tree=record("node", children={"type": "array", "items": "node"}, n="int"), wide=wide, id="int")
    content = container(schema, [{"tree": {"children": [{"children": [], "n": 3}] * 2, "n": 2}, "wide": Decimal("-0.05"), "id": 1}])
    assert files([content], "", "id INT").run().ids() == [1]
    assert files([content], "", "id INT, wide DECIMAL(9, 2)", "(id <- tree::n, wide)").run().rows() == [(2, Decimal("-0.05"))]
    assert "recursive" in files([content], "", "tree JSON").failure()
    assert "deeply nested" in messages([varint(1)], clauses=f"SCHEMA {literal(record(next='event', id='int'))}").failure()


def test_connect_types(files):
    before_epoch, second = (datetime.datetime(1969, 12, 31, 23, 59, 59), datetime.timedelta(seconds=1))
    cases = [("io.debezium.time.Date", -1, "DATE", before_epoch.date()), ("io.debezium.time.Date", -1, "INT", -1)]
    cases += [("org.apache.kafka.connect.data.Timestamp", -1500, "DATETIME(6)", before_epoch - second / 2)]
    for unit, count in ("", 10**3), ("Micro", 10**6), ("Nano", 10**9):
        cases += [(f"io.debezium.time.{unit}Time", count, "TIME", second), (f"io.debezium.time.{unit}Timestamp", -count, "DATETIME", before_epoch)]
    schema = record(**{f"c{at}": ["null", {"type": "long", "connect.name": case[0]}] for at, case in enumerate(cases)})
    content = container(schema, [{f"c{at}": case[1] for at, case in enumerate(cases)}])
    assert files([content], "", ", ".join(f"c{at} {case[2]}" for at, case in enumerate(cases))).run().rows() == [tuple(case[3] for case in cases)]


def test_blocks_are_bounded_by_the_memory_limit(start):
    pipeline = Pipeline(start(env={"STOA_MEMORY_LIMIT": "64MiB"}), None, "id BIGINT", "FORMAT AVRO SKIP PARSER ERRORS")
    for codec in "null", "deflate":
        pipeline.write(codec, container(EVENT, [{"id": -1, "s": "x" * (20 << 20)}], codec))
    pipeline.write("small", container(EVENT, [{"id": number, "s": "x" * (1 << 20)} for number in range(80)], "deflate")).run()
    assert pipeline.ids() == list(range(80))
    assert sum("larger than" in message for (message,) in pipeline.errors("error_message")) == 2
