"""From fields to the table: bad records, constraints, upserts and TEST PIPELINE. The oracle is INSERT, or a model."""

import json
import random

import pymysql
import pytest
from brokers import any_cluster
from harness import Stoa
from loading import Pipeline, tab_separated


@pytest.fixture(scope="module")
def kafka():
    with any_cluster() as cluster:
        yield cluster


@pytest.fixture(scope="module", params=["serve", "cluster"])
def stoa(request, tmp_path_factory, kafka):
    stoa = Stoa(tmp_path_factory.mktemp("write"), kafka.allowed)
    try:
        if request.param == "serve":
            stoa.start_node("serve")
        else:
            stoa.start_cluster(1, 2)
        yield stoa
    finally:
        stoa.close()
    assert "panicked" not in stoa.logs()


def values(record):
    return "(" + ", ".join("NULL" if value is None else repr(value) for value in record) + ")"


def create(stoa, columns, options="", clauses="", kind="", source=None):
    return Pipeline(stoa, source, columns, clauses, options, kind)


CONSTRAINED = """id INT, small TINYINT, needed INT NOT NULL, code VARCHAR(3), size ENUM('s', 'm'), doc JSON, price DECIMAL(5, 2) CHECK (price > 0),
    base INT, day DATE, twice TINYINT GENERATED ALWAYS AS (base * 2) STORED, note TEXT DEFAULT 'none'"""
FIELDS = "(id, small, needed, code, size, doc, price, base, @day) SET day = @day"
# The position of a field, a bad value, and the column at fault.
FAULTS = [(1, 300, "small"), (2, None, "needed"), (3, "long", "code"), (4, "xl", "size"), (5, "{", "doc"), (6, -1, "price"), (7, 100, "twice")]
FAULTS += [(8, "never", "day"), (6, 12345, "price")]


def constrained_records(seed):
    records = [[n, n % 100, n, "abc", "sm"[n % 2], f"[{n}]", 1.25, n % 60, "2024-02-29"] for n in range(1, 1001)]
    bad = dict(zip(random.Random(seed).sample(range(1, 1001), len(FAULTS)), FAULTS, strict=False))
    for number, (field, value, _) in bad.items():
        records[number - 1][field] = value
    return records, {number: column for number, (_, _, column) in sorted(bad.items())}


def test_a_bad_record_costs_only_itself(stoa):
    records, bad = constrained_records(1)
    pipeline = create(stoa, CONSTRAINED, "SKIP CONSTRAINT ERRORS", FIELDS).add(records).run()
    assert pipeline.errors() == [(n, column, tab_separated(records[n - 1]).encode()) for n, column in bad.items()]
    loaded, good = pipeline.rows(), ", ".join(values(record) for record in records if record[0] not in bad)
    stoa.sql(f"DELETE FROM {pipeline.name}")
    stoa.sql(f"INSERT INTO {pipeline.name} (id, small, needed, code, size, doc, price, base, day) VALUES {good}")
    assert loaded == pipeline.rows()


@pytest.mark.parametrize("seed", [2, 3])
def test_the_first_bad_record_stops_the_batch(stoa, seed):
    records, bad = constrained_records(seed)
    pipeline = create(stoa, CONSTRAINED, "", FIELDS).add([*records, ["malformed"]]).add([["malformed"]])
    assert f"000', line {min(bad)}, column '{bad[min(bad)]}'" in pipeline.failure()
    assert pipeline.rows() == []


def test_excluded_records_violate_nothing(stoa):
    records, bad = constrained_records(4)
    pipeline = create(stoa, CONSTRAINED, "", f"{FIELDS} WHERE id NOT IN {tuple(bad)}").add(records).add([records[min(bad) - 1]]).run()
    assert pipeline.rows("id") == [(n,) for n in range(1, 1001) if n not in bad]
    assert stoa.value(f"SELECT rows_filtered FROM information_schema.pipelines WHERE pipeline_name = '{pipeline.name}'") == len(bad) + 1


def test_a_bad_message_costs_only_itself(stoa, kafka):
    bad = {7: b'{"id": 7, "s": "\xff"}', 300: b'{"id": 99999999999, "s": ""}', 301: b'{"id": 301, "s": null}', 640: b'{"id": 640, "s'}
    bad[999] = b'{"id": 1, "s": "again"}'
    good = {n: "x" * (2 << 20 if n == 500 else n % 20) for n in range(1000) if n not in bad}
    topic = kafka.new_topic()
    kafka.produce(topic, [bad.get(n) or json.dumps({"id": n, "s": good[n]}).encode() for n in range(1000)])
    source = f"KAFKA '{kafka.address}/{topic}'"
    pipeline = create(stoa, "id INT PRIMARY KEY, s LONGTEXT NOT NULL", "SKIP ALL ERRORS", "FORMAT JSON", source=source).run()
    assert pipeline.rows("id, length(s)") == [(n, len(text)) for n, text in good.items()]
    assert pipeline.errors("source_offset, record") == list(bad.items())


@pytest.mark.parametrize("kind, keys", [("", ""), ("REFERENCE", ", UNIQUE KEY (u)")])
@pytest.mark.parametrize(
    "options, verb, update",
    [
        ("REPLACE", "REPLACE", ""),
        ("IGNORE", "INSERT IGNORE", ""),
        ("SKIP DUPLICATE KEY ERRORS", "INSERT", ""),
        ("", "INSERT", "ON DUPLICATE KEY UPDATE v = (v * 3 + VALUES(v)) % 97"),
        ("SKIP ALL ERRORS", "INSERT", "ON DUPLICATE KEY UPDATE v = v + VALUES(v)"),
    ],
)
def test_repeated_keys_match_one_statement_per_record(stoa, kind, keys, options, verb, update):
    rng = random.Random(5)
    records = [(rng.randrange(15), rng.choice([None, rng.randrange(15)]), value) for value in rng.sample(range(100), 48)]
    pipeline = create(stoa, f"k INT PRIMARY KEY, u INT, v TINYINT CHECK (v < 110){keys}", options, update, kind)
    loaded = pipeline.add(records[:10]).add(records[10:20]).run().add(records[20:30]).add(records[30:]).run().rows()
    stoa.sql(f"DELETE FROM {pipeline.name}")
    refused = []
    for record in records:
        try:
            stoa.sql(f"{verb} INTO {pipeline.name} VALUES {values(record)} {update}")
        except pymysql.Error:
            refused.append((tab_separated(record).encode(),))
    assert loaded == pipeline.rows()
    assert pipeline.errors("record") == sorted(refused)


def test_errors_of_the_table_name_their_record(stoa):
    records = [(1, 100), (2, 1), (1, 100), (None, 1)]
    for update, expected in [("", "line 3, column 'k'"), ("ON DUPLICATE KEY UPDATE v = v + VALUES(v)", "line 3, column 'v': ON")]:
        pipeline = create(stoa, "k INT PRIMARY KEY, v TINYINT", "", update).add(records)
        assert expected in pipeline.failure()
        assert pipeline.rows() == []


def test_a_large_batch_is_undone_for_a_late_duplicate(stoa):
    pipeline = create(stoa, "k INT PRIMARY KEY, v INT", "SKIP DUPLICATE KEY ERRORS").add((n % 70_000, n) for n in range(70_100)).run()
    assert pipeline.rows("count(*), sum(v)") == [(70_000, sum(range(70_000)))]
    assert pipeline.errors("count(*), min(load_data_line_number)") == [(100, 70_001)]


def test_defaults_and_batch_functions(stoa):
    columns = "id BIGINT AUTO_INCREMENT PRIMARY KEY, v INT, file TEXT, batch BIGINT, a DATETIME(6), b DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6)"
    clauses = "(v) SET file = pipeline_source_file(), batch = pipeline_batch_id(), a = now(6)"
    pipeline = create(stoa, columns, "MAX_PARTITIONS_PER_BATCH 1", clauses).add([[10], [20]]).add([[30]]).run()
    first, second = (str(pipeline.folder / name) for name in ["000", "001"])
    assert pipeline.rows("id, v, file, batch, a = b") == [(1, 10, first, 1, 1), (2, 20, first, 1, 1), (3, 30, second, 2, 1)]
    assert pipeline.rows("count(DISTINCT b)") == [(2,)]


def test_absent_fields_get_defaults_and_rules_see_generated_ids(stoa):
    stoa.sql("CREATE SEQUENCE tickets START WITH 5")
    columns = "id BIGINT DEFAULT nextval('tickets'), t DATETIME DEFAULT CURRENT_TIMESTAMP, next BIGINT GENERATED ALWAYS AS (id + 1) STORED"
    pipeline = create(stoa, columns, "", "FORMAT JSON").add([{}, {"t": None}, {"t": "2001-01-01 00:00:00"}], json.dumps).run()
    assert pipeline.rows("id, next, year(t) > 2020") == [(5, 6, 1), (6, 7, None), (7, 8, 0)]


def test_test_pipeline_changes_nothing(stoa):
    pipeline = create(stoa, "id INT AUTO_INCREMENT PRIMARY KEY, v INT", "SKIP ALL ERRORS", "(@v) SET v = @v WHERE v <> 2")
    pipeline.add([[1], [2], ["x"], [3]])
    assert list(stoa.sql(f"TEST PIPELINE {pipeline.name}")) == [(None, 1), (None, 3)]
    assert list(stoa.sql(f"TEST PIPELINE {pipeline.name} LIMIT 1")) == [(None, 1)]
    assert pipeline.rows() == pipeline.errors("record") == []
    assert pipeline.run().rows() == [(1, 1), (2, 3)]
    assert not stoa.sql(f"TEST PIPELINE {pipeline.name}")


@pytest.mark.parametrize("fields", ["(id, v) SET copy = v", "(id, @v) SET v = @v, copy = v"])
def test_where_reads_values_as_they_are_stored(stoa, fields):
    times = [(1, "2024-12-31 23:59:59.6"), (2, None), (3, "2024-12-31 23:59:59.4")]
    pipeline = create(stoa, "id INT, v DATETIME(0) NOT NULL, copy DATETIME(6)", "", f"{fields} WHERE year(copy) = 2025")
    assert pipeline.add(times).run().rows("id, v = copy") == [(1, 1)]
    pipeline = create(stoa, "id INT, v SET('x', 'y'), copy TEXT", "", f"{fields} WHERE v = 'x,y'")
    assert pipeline.add(enumerate(["x", "y,x", "invalid", None, "x,y"])).run().rows("id, copy") == [(1, "x,y"), (4, "x,y")]


def test_rows_may_be_far_larger_than_their_records(start):
    stoa, bad = start(env={"STOA_MEMORY_LIMIT": "32MiB"}), [1, 256, 257, 2049, 2500]
    pipeline = create(stoa, "id INT, s LONGTEXT", "SKIP ALL ERRORS", "(id) SET s = repeat('x', 30000 + id % 2)")
    pipeline.add(["bad" if n in bad else n] for n in range(1, 2501)).run()
    assert pipeline.rows("id") == [(n,) for n in range(1, 2501) if n not in bad]
    assert pipeline.errors("load_data_line_number") == [(n,) for n in bad]
