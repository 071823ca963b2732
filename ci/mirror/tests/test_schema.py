"""DDL in the source, which its log does not show."""

import threading
from contextlib import contextmanager, suppress

import pymysql
import pytest
from harness import eventually

SETUP = """CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE TABLE t (id int PRIMARY KEY, z int, m mood); INSERT INTO t SELECT i, i, 'sad' FROM generate_series(1, 20) i;
CREATE TABLE other (id serial PRIMARY KEY);
CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20); INSERT INTO p SELECT generate_series(1, 19)"""
TOUCH = "UPDATE t SET id = id WHERE id % 2 = 0; INSERT INTO other DEFAULT VALUES"
# The table that is copied again, and the transactions.
CHANGES = [
    (None, "ALTER TABLE t ADD a int DEFAULT 7", "ALTER TABLE t ALTER a SET DEFAULT 8", "INSERT INTO t VALUES (21)"),
    (None, "ALTER TABLE t ADD b text, ADD c date DEFAULT '2024-02-03'", "UPDATE t SET b = 'x' WHERE id < 5"),
    (None, "ALTER TABLE t DROP b"),
    (None, "ALTER TYPE mood ADD VALUE 'glad'", "CREATE INDEX ON t (z)", "ALTER TABLE t ALTER id SET STATISTICS 10"),
    (None, "VACUUM FULL other"),
    (None, "CREATE TABLE p3 PARTITION OF p FOR VALUES FROM (20) TO (30)"),
    ("t", "ALTER TABLE t ADD d int DEFAULT 9", "VACUUM FULL t"),
    ("t", "ALTER TABLE t ADD e float8 DEFAULT random()"),
    ("t", "ALTER TABLE t ALTER z TYPE int USING z * 100"),
    ("t", "ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'"),
    ("t", "ALTER TABLE t RENAME a TO f"),
    ("t", "ALTER TABLE t RENAME d TO x; ALTER TABLE t RENAME f TO d; ALTER TABLE t RENAME x TO f"),
    ("t", "ALTER TABLE t DROP e; ALTER TABLE t ADD e text DEFAULT 'new'"),
    ("t", "ALTER TABLE t ALTER id TYPE bigint, ALTER z TYPE text", "INSERT INTO t VALUES (5000000000, 'wide')"),
    ("t", "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, d)", "INSERT INTO t (id, d) VALUES (1, -1)"),
    ("t", "ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL", "INSERT INTO t SELECT * FROM t"),
    ("t", "DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, q text); INSERT INTO t VALUES (2, 'again')"),
    ("p", "CREATE TABLE p4 (id int PRIMARY KEY); INSERT INTO p4 VALUES (31); ALTER TABLE p ATTACH PARTITION p4 FOR VALUES FROM (30) TO (40)"),
    ("p", "TRUNCATE p1"),
    ("p", "DROP TABLE p2"),
]


@pytest.mark.parametrize("is_stopped", [False, True])
def test_every_change_is_followed_or_copied(source, mirror, is_stopped):
    source.sql(SETUP)
    mirror.start()
    for expected, *transactions in CHANGES:
        before = mirror.tables("copy_time")
        if is_stopped:
            mirror.sql("STOP PIPELINE m")
        source.sql(TOUCH, *transactions, TOUCH)
        if is_stopped:
            mirror.resume()
        mirror.check("other", "p")
        names = source.sql("SELECT attname FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0 AND NOT attisdropped")
        mirror.check("t", columns=", ".join(name for (name,) in names))
        assert sorted(row[:1] for row in mirror.sql("DESCRIBE t")) == sorted(names), transactions
        assert set(mirror.tables().values()) == {"Streaming"}
        copied = {table for table, time in mirror.tables("copy_time").items() if time != before[table]}
        # A running mirror may see the steps one by one, and need no copy.
        assert copied == {expected} - {None} or (not is_stopped and not copied), transactions


def test_indexes_policies_views_and_keys_outlive_a_new_definition(source, mirror):
    source.sql("CREATE TABLE t (id int PRIMARY KEY, tenant text, n int)", "INSERT INTO t VALUES (1, 'ann', 5), (2, 'bob', 6)")
    mirror.sql("CREATE TABLE t (n DECIMAL(20, 2), tenant VARCHAR(10), id INT PRIMARY KEY, SORT KEY (tenant, id))")
    mirror.start()
    for statement in [
        "CREATE INDEX by_tenant ON t (tenant)",
        "CREATE MATERIALIZED VIEW totals AS SELECT tenant, sum(n) AS n FROM t GROUP BY tenant",
        "CREATE ROW POLICY own ON t USING tenant = 'ann' TO ALL",
    ]:
        mirror.sql(statement)
    source.sql("ALTER TABLE t ALTER id TYPE bigint", "INSERT INTO t VALUES (5000000000, 'ann', 7)")
    mirror.sync()
    assert mirror.sql("SELECT * FROM totals ORDER BY 1") == [("ann", 12), ("bob", 6)]
    definition = mirror.sql("SHOW CREATE TABLE t")[0][1].lower()
    assert [part for part in ["by_tenant", "sort key", "decimal(20,2)", "`id` bigint"] if part not in definition.replace(", ", ",")] == []
    assert "own" in str(mirror.sql("SHOW ROW POLICIES"))


def test_a_join_never_sees_a_table_that_is_about_to_be_replaced(source, mirror):
    source.sql(*(f"CREATE TABLE {name} (id int PRIMARY KEY, n int); INSERT INTO {name} VALUES (1, 0)" for name in "ab"))
    mirror.start()
    mirror.sql("CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM b")
    seen, ended = set(), threading.Event()

    def read():
        with mirror.stoa.server.connect("stoa") as connection, connection.cursor() as cursor:
            while not ended.is_set():
                for other in ["b", "total"]:
                    with suppress(pymysql.OperationalError):
                        cursor.execute(f"SELECT a.n, o.n FROM a, {other} o")
                        seen.add(cursor.fetchone())

    reader = threading.Thread(target=read)
    reader.start()
    try:
        for round, type in enumerate(["bigint", "int"] * 4, 1):
            source.sql(f"ALTER TABLE b ALTER id TYPE {type}; UPDATE a SET n = {round}; UPDATE b SET n = {round}")
            mirror.sync()
            eventually(lambda round=round: (round, round) in seen)
    finally:
        ended.set()
        reader.join()
    assert [pair for pair in seen if pair[0] != pair[1]] == []


@contextmanager
def uncopied_table(source, mirror):
    """Mirrors a new table `b`, whose copy cannot start while the body runs."""
    source.sql("CREATE TABLE a (id int PRIMARY KEY)")
    mirror.start()
    # A copy waits for the transactions that are open in the source.
    with source.connect() as blocker, blocker.transaction():
        blocker.execute("INSERT INTO a VALUES (1)")
        source.sql("CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (2)")
        eventually(lambda: ("b",) in mirror.sql("SHOW TABLES"))
        yield


def test_a_new_table_cannot_be_read_before_its_copy(source, mirror):
    with uncopied_table(source, mirror):
        assert "until pipeline m has copied it" in mirror.stoa.error("SELECT count(*) FROM a, b")
        mirror.stoa.coordinators[0].restart()
        eventually(lambda: "until pipeline m has copied it" in mirror.stoa.error("SELECT * FROM b"))
        assert mirror.sql("SELECT count(*) FROM a") == [(0,)]
    mirror.check("a", "b")


def test_a_table_that_awaited_its_copy_is_ordinary_after_the_drop(source, mirror):
    with uncopied_table(source, mirror):
        mirror.sql("STOP PIPELINE m")
    mirror.sql("DROP PIPELINE m")
    # Transactions survive a new column, except those of a table that is withheld.
    with mirror.stoa.server.connect("stoa") as writer, writer.cursor() as cursor:
        cursor.execute("BEGIN")
        cursor.execute("INSERT INTO b VALUES (1)")
        mirror.sql("ALTER TABLE b ADD COLUMN n INT")
        cursor.execute("COMMIT")
    assert mirror.sql("SELECT id, n FROM b") == [(1, None)]


def test_tables_come_and_go(source, mirror):
    source.sql("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1)")
    mirror.start()
    source.sql("CREATE TABLE b (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) STORED); INSERT INTO b VALUES (2)")
    source.sql("CREATE TABLE loose (id int); INSERT INTO loose VALUES (1)", "ALTER TABLE a RENAME TO c")
    mirror.check("b", "c", columns="id")
    assert mirror.tables() == {"a": "Missing", "b": "Streaming", "c": "Streaming"}
    assert all(part in mirror.warnings() for part in ["'loose' has no usable replica identity", "'b.twice'", "'a' was dropped"])
    source.sql("UPDATE loose SET id = 3", "ALTER TABLE loose ADD PRIMARY KEY (id)", "ALTER TABLE b REPLICA IDENTITY FULL", "UPDATE b SET id = 4")
    mirror.sql("ALTER PIPELINE m RESYNC TABLE a")
    mirror.check("loose", "b", columns="id")
    mirror.sql("DROP TABLE a")
    mirror.sql("""ALTER PIPELINE m SET CONFIG '{"tables": ["b"]}'""")
    mirror.sync()
    mirror.sql("DELETE FROM c")
    assert mirror.tables() == {"b": "Streaming"}
    assert source.sql("SELECT tablename FROM pg_publication_tables") == [("b",)]


def test_excluded_columns_are_not_stored(source, single):
    source.sql("CREATE SCHEMA s; CREATE TABLE s.t (id int PRIMARY KEY, secret text, n int); INSERT INTO s.t VALUES (1, 'x', 2)")
    assert "t.secrt" in single.stoa.error(single.statement(schema="s", exclude_columns=["t.secrt"]))
    single.start(schema="s", exclude_columns=["t.secret"])
    source.sql("INSERT INTO s.t VALUES (3, 'y', 4)")
    single.sync()
    assert single.sql("SELECT * FROM t ORDER BY id") == [(1, 2), (3, 4)]


def test_a_rename_does_not_expose_what_was_hidden(source, single):
    source.sql("CREATE TABLE t (id int PRIMARY KEY, secret text); INSERT INTO t VALUES (1, 'x'); CREATE TABLE u (id int PRIMARY KEY)")
    single.start(exclude_columns=["t.secret"])
    single.sql("CREATE ROW POLICY own ON u USING id = 1 TO ALL")
    source.sql("ALTER TABLE t RENAME secret TO private")
    assert "'t.private'" in single.failure()
    assert "t.privat'" in single.stoa.error("""ALTER PIPELINE m SET CONFIG '{"exclude_columns": ["t.privat"]}'""")
    single.sql("""ALTER PIPELINE m SET CONFIG '{"exclude_columns": ["t.private"]}'""")
    single.resume()
    assert single.sql("SELECT * FROM t") == [(1,)]
    source.sql("ALTER TABLE u RENAME TO v")
    assert "row policies" in single.failure()


def test_tables_of_others_do_not_stop_a_mirror_of_all_tables(source, single):
    source.sql("CREATE TABLE t (id int PRIMARY KEY, w int); CREATE TABLE gone (id int PRIMARY KEY)")
    source.sql("CREATE PUBLICATION p FOR ALL TABLES", user="postgres")
    single.start(publication="p")
    single.sql("CREATE TABLE notes (id INT PRIMARY KEY)")
    single.sql("ALTER TABLE t SORT KEY (w)")
    source.sql("CREATE TABLE private (id int PRIMARY KEY); DROP TABLE gone", user="postgres")
    source.sql("CREATE TABLE notes (id int PRIMARY KEY)", "ALTER TABLE t SET UNLOGGED; INSERT INTO t VALUES (1, 1); ALTER TABLE t SET LOGGED")
    single.check("t")
    source.sql("CREATE TABLE gone (id int)", "ALTER TABLE t DROP w")
    single.check("t")
    assert single.tables() == {"t": "Streaming", "gone": "Missing"}
    single.sql("INSERT INTO notes VALUES (1)")
    source.sql('ALTER TABLE t ADD "ID" int')
    assert "differ only in case" in single.failure()


def test_a_conversion_without_a_rewrite_may_change_the_text(source, single):
    source.sql("CREATE TABLE t (a cidr PRIMARY KEY, s varchar(3)); INSERT INTO t VALUES ('10.0.0.1')")
    single.start()
    copied = single.tables("copy_time")
    source.sql("ALTER TABLE t ALTER s TYPE text")
    single.sync()
    assert single.tables("copy_time") == copied
    source.sql("ALTER TABLE t ALTER a TYPE inet")
    single.sync()
    assert single.sql("SELECT a FROM t") == [("10.0.0.1",)]
