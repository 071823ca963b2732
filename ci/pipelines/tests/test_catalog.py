"""Pipelines as catalog objects: DDL, changes of the target, backups and data movement."""

import time

import pymysql
import pytest
from feeds import Feed
from harness import eventually


@pytest.fixture
def stoa(start, shape):
    """On a cluster, statements go to a follower."""
    stoa = start(shape, coordinators=2)
    stoa.coordinators.reverse()
    return stoa


def test_invalid_statements_change_nothing(stoa):
    feed = Feed(stoa)
    stoa.sql("CREATE VIEW v AS SELECT 1 AS a")
    stoa.sql("CREATE DATABASE other")
    for sql, message in [
        (f"CREATE PIPELINE P {feed.source} INTO TABLE t", "already exists"),
        (f"CREATE PIPELINE q {feed.source} INTO TABLE absent", "absent"),
        (f"CREATE PIPELINE q {feed.source} INTO TABLE v", "view"),
        (f"CREATE OR REPLACE PIPELINE p {feed.source} INTO TABLE t (a, absent)", "absent"),
        (f"CREATE PIPELINE other.q {feed.source} INTO TABLE t", "database of its table"),
        (f"CREATE PIPELINE q AS LOAD DATA FS '{stoa.directory}/*' INTO TABLE t", "--files"),
        ("ALTER PIPELINE p SET RESOURCE POOL absent", "does not exist"),
        ("STOP PIPELINE p", "already stopped"),
        ("DROP PIPELINE t", "pipeline 't' does not exist"),
        ("DROP TABLE t", "referenced by pipeline p"),
        ("DROP TABLE t PURGE", "referenced by pipeline p"),
        ("CREATE OR REPLACE TABLE t (a INT)", "referenced by pipeline p"),
        ("ALTER TABLE t RENAME TO u", "referenced by pipeline p"),
        ("RENAME TABLE t TO u, v TO t", "referenced by pipeline p"),
    ]:
        assert message in stoa.error(sql), sql
    with stoa.server.connect("stoa") as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE t (a INT, b INT)")
        with pytest.raises(pymysql.Error, match="temporary"):
            cursor.execute(f"CREATE PIPELINE q {feed.source} INTO TABLE t")
        feed.add()
        cursor.execute("START PIPELINE p FOREGROUND")
    feed.check()

    for verb in ["SELECT * FROM", "DELETE FROM", "TRUNCATE", "DESCRIBE", "DROP TABLE", "CREATE TABLE u LIKE", "SHOW CREATE TABLE"]:
        stoa.error(f"{verb} `\x01#pipeline:p`")
    assert stoa.sql("SHOW TABLES") == [("t",), ("v",)]
    for table in ["tables", "columns", "statistics"]:
        assert "#pipeline" not in str(stoa.sql(f"SELECT table_name FROM information_schema.{table} WHERE table_schema = 'stoa'")), table
    stoa.sql("CREATE TABLE p (a INT)")
    stoa.sql("DROP PIPELINE p")
    stoa.sql("DROP PIPELINE IF EXISTS p")
    stoa.sql("DROP TABLE t, p")


def test_replacement_and_changes_of_the_target(stoa):
    feed = Feed(stoa)
    stoa.sql("START PIPELINE p")
    assert "already running" in stoa.error("START PIPELINE p FOREGROUND")
    with feed.flowing():
        for sql in [
            f"CREATE OR REPLACE PIPELINE p {feed.source} INTO TABLE t",
            "ALTER PIPELINE p SET BATCH_INTERVAL 10",
            "ALTER TABLE t ADD COLUMN c INT DEFAULT 7 FIRST",
            "ALTER TABLE t MODIFY b BIGINT FIRST",
        ]:
            stoa.sql(sql)
            feed.advance()
    feed.check()
    assert stoa.sql("SELECT DISTINCT c FROM t") == [(7,)]
    shown = stoa.sql("SHOW CREATE PIPELINE p")[0][1]
    stoa.sql("ALTER TABLE t RENAME COLUMN b TO d")
    assert "column 'b'" in feed.failure()
    assert "column 'b'" in stoa.error("START PIPELINE p")
    stoa.sql("ALTER TABLE t RENAME COLUMN d TO b")
    stoa.sql("TRUNCATE t")
    feed.add()
    stoa.sql("START PIPELINE p FOREGROUND")
    assert (feed.state(), feed.count()) == ("Stopped", 10)

    stoa.sql("CREATE TABLE u (a INT, b INT)")
    stoa.sql(f"CREATE OR REPLACE PIPELINE p {feed.source} INTO TABLE u")
    stoa.sql("START PIPELINE p FOREGROUND")
    feed.check("u")
    for sql in ["TRUNCATE t", "DROP PIPELINE p", shown, "START ALL PIPELINES"]:
        stoa.sql(sql)
    feed.check()


def test_no_batch_commits_after_stop_or_drop(stoa):
    feed = Feed(stoa)
    with feed.flowing():
        for sql in ["STOP PIPELINE p", "STOP ALL PIPELINES", "DROP PIPELINE p"]:
            stoa.sql("START PIPELINE p")
            feed.advance()
            stoa.sql(sql)
            count = feed.count()
            time.sleep(0.15)
            assert feed.count() == count


def test_a_pipeline_keeps_its_time_zone_and_follows_its_database(stoa):
    feed = Feed(stoa)
    stoa.sql("CREATE DATABASE other")
    stoa.sql("CREATE TABLE other.t (a INT, b INT, hour INT)")
    with stoa.server.connect("stoa") as connection, connection.cursor() as cursor:
        cursor.execute("SET time_zone = '+05:00'")
        cursor.execute(f"CREATE PIPELINE other.p {feed.source} INTO TABLE other.t (a, b) SET hour = hour(from_unixtime(a))")
    stoa.sql("START PIPELINE other.p")
    feed.add()
    feed.check("other.t")
    assert "referenced" in stoa.error("DROP TABLE other.t")
    stoa.sql("DROP DATABASE other")
    feed.add()
    assert stoa.sql("SELECT database_name FROM information_schema.pipelines") == [("stoa",)]
    stoa.sql("UNDROP DATABASE other AS back")
    feed.check("back.t")
    assert stoa.sql("SELECT DISTINCT hour FROM back.t") == [(5,)]


def test_a_backup_has_the_offsets_of_its_rows(start, shape):
    stoa = start(shape)
    feed, place = Feed(stoa), stoa.files / "backups"
    name = "stoa" if shape == "cluster" else ""
    stoa.sql("START PIPELINE p")
    with feed.flowing():
        feed.advance()
        stoa.sql(f"BACKUP DATABASE {name} TO '{place}'")
        feed.advance()
    stoa.sql(f"RESTORE TABLE t AS copy FROM '{place}'")
    assert len(stoa.sql("SHOW PIPELINES")) == 1
    for sql in ["DROP DATABASE stoa"] if shape == "cluster" else ["DROP PIPELINE p", "DROP TABLE t, copy"]:
        stoa.sql(sql)
    stoa.sql(f"RESTORE DATABASE {name} FROM '{place}'", None)
    assert feed.state() == "Stopped"
    assert 0 < feed.count() < feed.rows
    stoa.sql("START PIPELINE p")
    feed.check()


def test_split_and_rebalance_during_ingest(start):
    stoa = start("cluster")
    feed = Feed(stoa)
    added = [f"ADD LEAF '{stoa.start_node('leaf').address}'" for _ in range(2)]
    removed = [f"REMOVE LEAF '{leaf.address}'" for leaf in stoa.leaves[:2]]
    stoa.sql("START PIPELINE p")
    with feed.flowing():
        for sql in [*added, "ALTER DATABASE stoa SPLIT PARTITIONS", "REBALANCE PARTITIONS ON stoa", *removed]:
            stoa.sql(sql)
            feed.advance()
    feed.check()


def test_recovery_of_the_catalog(start):
    stoa = start("cluster")
    feed = Feed(stoa)
    stoa.sql("START PIPELINE p")
    feed.add()
    feed.check()
    stoa.coordinators[0].kill()
    feed.add()
    stoa.start_node("coordinator", "--bootstrap")

    def recover():
        try:
            stoa.sql("RECOVER FROM LEAVES " + ", ".join(f"'{leaf.address}'" for leaf in stoa.leaves), None)
        except pymysql.Error as error:
            return error
        return None

    eventually(recover, None)
    feed.check()
