"""Values and row changes, compared with what PostgreSQL itself returns."""

import random

import pytest

LARGE = "(SELECT string_agg(md5(i::text || {}), '') FROM generate_series(1, 400) i)"
# The type in PostgreSQL, a value, and its text in Stoa's MySQL dialect.
VALUES = [
    ("boolean", "true", "1"),
    ("smallint", "-32768", "-32768"),
    ("bigint", "9223372036854775807", "9223372036854775807"),
    ("float8", "0.30000000000000004", "0.30000000000000004"),
    ("real", "1.5", "1.5"),
    ("numeric(12,2)", "-1234567890.12", "-1234567890.12"),
    ("numeric", "1.500000000000", "1.500000000"),
    ("numeric(3,-2)", "12300", "12300"),
    ("text", "a\tb\n\\N \u00e9\r", "a\tb\n\\N \u00e9\r"),
    ("text", "", ""),
    ("varchar(9)", "NULL", "NULL"),
    ("date", "2024-02-03", "2024-02-03"),
    ("time", "23:59:59.999999", "23:59:59.999999"),
    ("timestamp", "0001-02-03 04:05:06.000007", "0001-02-03 04:05:06.000007"),
    ("timestamptz", "2024-02-03 04:05:06+02", "2024-02-03 02:05:06"),
    ("uuid", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
    ("jsonb", '{"a": [1, null]}', '{"a": [1, null]}'),
    ("mood", "sad", "sad"),
    ("cents", "1.25", "1.25"),
    ("inet", "10.0.0.0/8", "10.0.0.0/8"),
    ("int4range", "[1,3)", "[1,3)"),
    ("pair", "(1,x)", "(1,x)"),
]
# The same with an expression of the column.
PARTS = [
    ("bytea", "\\x005cff", "hex({})", "005CFF"),
    ("float8", "-Infinity", "{} < -1e308", "1"),
    ("float8", "NaN", "isnan({})", "1"),
    ("interval", "-1 years -2 mons +3 days -04:05:06.5", "{} = CAST('P-14M3DT-4H-5M-6.5S' AS INTERVAL)", "1"),
    ("int[]", "{1,NULL,3}", "concat_ws('|', {0}[1], {0}[2] IS NULL, {0}[3] + 1)", "1|1|4"),
    ("int[][]", "{{1,2},{3,4}}", "{}[2][1]", "3"),
    ("text[]", '{"a,\\"b","NULL",""}', "concat_ws('|', {0}[1], {0}[2], {0}[3])", 'a,"b|NULL|'),
    ("bool[]", "{t,f}", "{}[2] IS FALSE", "1"),
    ("timestamptz[]", '{"2024-02-03 04:05:06+02"}', "{}[1]", "2024-02-03 02:05:06"),
    ("jsonb[]", '{"{\\"a\\": 1}"}', "json_extract({}[1], '$.a')", "1"),
    ("mood[]", "{}", "len({})", "0"),
]


@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_values_are_exact_whatever_the_settings_of_the_source(source, mirror, key):
    cases = [(ty, value, "{}", text) for ty, value, text in VALUES] + PARTS
    columns = ", ".join(f"c{at} {ty}" for at, (ty, *_) in enumerate(cases))
    row = ", ".join(f"$${value}$$" for _, value, *_ in cases)
    source.sql(
        "CREATE TYPE mood AS ENUM ('sad'); CREATE DOMAIN cents AS numeric(8,2); CREATE TYPE pair AS (a int, b text)",
        f"CREATE TABLE t (id int {key}, {columns}); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, {row}); INSERT INTO t VALUES (2)",
        *(
            f"ALTER DATABASE {source.name} SET {setting}"
            for setting in ["DateStyle = 'SQL, DMY'", "extra_float_digits = -5", "TimeZone = 'Asia/Tokyo'"]
        ),
        *(f"ALTER DATABASE {source.name} SET {setting}" for setting in ["bytea_output = escape", "IntervalStyle = sql_standard"]),
    )
    mirror.start()
    copied = mirror.tables("copy_time")
    source.sql(f"INSERT INTO t VALUES (3, {row}), (4, {row}); INSERT INTO t VALUES (5)")
    mirror.sync()
    source.sql("UPDATE t SET id = id + 10 WHERE id IN (1, 2, 3)")
    mirror.sync()
    texts = ", ".join(f"CAST({expression.format(f'c{at}')} AS TEXT)" for at, (_, _, expression, _) in enumerate(cases))
    found = mirror.sql(f"SELECT {texts} FROM t WHERE id IN (4, 11, 13)")
    assert len(found) == 3
    assert [(case, text) for row in found for case, text in zip(cases, row, strict=True) if text != case[3]] == []
    assert mirror.sql("SELECT * FROM t WHERE id IN (5, 12) ORDER BY id") == [(id, *[None] * len(cases)) for id in (5, 12)]
    assert mirror.tables("copy_time") == copied


def test_a_value_that_does_not_fit_stops_the_mirror(source, single):
    source.sql("CREATE TABLE t (id int PRIMARY KEY, n numeric, d date, s timestamp, h time, a int[])", "INSERT INTO t (id) VALUES (7)")
    single.start()
    misfits = [("n", "NaN"), ("n", "0.0000000001"), ("n", "1e30"), ("d", "infinity"), ("d", "0044-03-15 BC"), ("s", "-infinity")]
    misfits += [("h", "24:00"), ("a", "{{1}}"), ("a", "[0:0]={1}")]
    for column, value in misfits:
        source.sql(f"UPDATE t SET {column} = '{value}'")
        assert f"table 't', row (id)=(7), column '{column}'" in single.failure()
        assert "has stopped" in single.stoa.error("SYNC PIPELINE m")
        source.sql(f"UPDATE t SET {column} = NULL")
        single.sql("ALTER PIPELINE m RESYNC TABLE t")
        single.resume()
    single.sql("""ALTER PIPELINE m SET CONFIG '{"invalid_values": "null"}'""")
    for id, (column, value) in enumerate(misfits, 10):
        source.sql(f"INSERT INTO t (id, {column}) VALUES ({id}, '{value}')")
    single.sync()
    assert single.sql("SELECT count(*), count(n) + count(d) + count(s) + count(h) + count(a) FROM t") == [(len(misfits) + 1, 0)]


@pytest.mark.parametrize("seed", [1, 2])
def test_random_changes_with_large_values_and_keys_of_all_kinds(source, mirror, seed):
    chance, tables = random.Random(seed), ["keyed", "whole", "indexed", "keyless", "deferred", "parted"]
    source.sql(
        "CREATE TABLE keyed (id int PRIMARY KEY, n int, big text)",
        "CREATE TABLE whole (LIKE keyed INCLUDING ALL); ALTER TABLE whole REPLICA IDENTITY FULL",
        "CREATE TABLE indexed (LIKE keyed); CREATE UNIQUE INDEX u ON indexed (id); ALTER TABLE indexed REPLICA IDENTITY USING INDEX u",
        "CREATE TABLE keyless (LIKE keyed); ALTER TABLE keyless REPLICA IDENTITY FULL",
        "CREATE TABLE deferred (LIKE keyed, PRIMARY KEY (id) DEFERRABLE); ALTER TABLE deferred REPLICA IDENTITY FULL",
        "CREATE TABLE parted (LIKE keyed INCLUDING ALL) PARTITION BY HASH (id)",
        "CREATE TABLE p0 PARTITION OF parted FOR VALUES WITH (MODULUS 2, REMAINDER 0)",
        "CREATE TABLE p1 (big text, n int, id int NOT NULL); ALTER TABLE parted ATTACH PARTITION p1 FOR VALUES WITH (MODULUS 2, REMAINDER 1)",
    )
    mirror.start()
    copied, ids = mirror.tables("copy_time"), iter(range(1, 10**6, 101))

    def change(table):
        some, new = f"WHERE id % 3 = {chance.randrange(3)}", next(ids) * 1000
        return chance.choice(
            [f"INSERT INTO {table} SELECT {new} + g, 0, {LARGE.format(new)} FROM generate_series(1, 4) g"] * 2
            + [f"UPDATE {table} SET n = n + 1 {some}", f"UPDATE {table} SET big = {LARGE.format(new)} {some}"]
            + [f"UPDATE {table} SET id = id + 10 {some}"] * 2 * (table in ("keyless", "deferred"))
            + [f"UPDATE {table} SET id = {new} WHERE id = (SELECT min(id) FROM {table})"] * 2
            + [f"INSERT INTO {table} SELECT * FROM {table} LIMIT 2"] * (table == "keyless")
            + [f"DELETE FROM {table} WHERE id % 5 = {chance.randrange(5)}", f"UPDATE {table} SET big = NULL WHERE id % 7 = 0"]
            + [f"TRUNCATE {table}"] * (table != "parted" and chance.random() < 0.2)
        )

    for _ in range(6):
        source.sql(*("; ".join(change(chance.choice(tables)) for _ in range(chance.randint(1, 12))) for _ in range(8)))
        source.sql(f"BEGIN; {change('keyed')}; ROLLBACK", f"BEGIN; SAVEPOINT s; {change('keyless')}; ROLLBACK TO s; {change('whole')}; COMMIT")
        mirror.check(*tables)
    # A copy would hide a wrong change.
    assert mirror.tables("copy_time") == copied


def test_keys_that_differ_only_in_case_stay_apart(source, single):
    source.sql('CREATE TABLE "Odd ""name" ("a b" text PRIMARY KEY, "select" int)', """INSERT INTO "Odd ""name" VALUES ('a', 1), ('A', 2)""")
    single.sql("CREATE DATABASE other COLLATE utf8mb4_general_ci")
    other = source.mirror(single.stoa, "other")
    other.start()
    source.sql("""INSERT INTO "Odd ""name" VALUES ('a ', 3)""")
    other.sync()
    assert other.sql('SELECT * FROM `Odd "name` ORDER BY 2') == [("a", 1), ("A", 2), ("a ", 3)]


def test_a_large_transaction_fits_a_small_memory_limit(source, start, shape):
    source.sql("CREATE TABLE t (id int PRIMARY KEY, n int, s text)")
    mirror = source.mirror(start(shape, [source.allowed], {"STOA_MEMORY_LIMIT": "64MiB"}))
    mirror.start()
    source.sql("INSERT INTO t SELECT i, 0, repeat(md5(i::text), 8) FROM generate_series(1, 400000) i; UPDATE t SET n = 1 WHERE id % 4 = 0")
    mirror.sync(timeout=240)
    mirror.check("t", columns="count(*), sum(n), max(s)")
