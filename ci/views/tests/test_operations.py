"""Views keep their results and regain their states through the operations of an administrator."""

import pymysql
import pytest
from events import REPORT, create_report, rows
from harness import eventually
from session import SMALL, Session

ORDERED = "SELECT * FROM report ORDER BY c"


def test_split_and_rebalance(start):
    stoa = start("cluster", env=SMALL)
    session = Session(stoa)
    create_report(session)
    expected = session.sql("DELETE FROM ev WHERE u > 990", ORDERED)
    added = [f"ADD LEAF '{stoa.start_node('leaf').address}'" for _ in range(2)]
    for statements in (["ALTER DATABASE stoa SPLIT PARTITIONS"], [*added, "REBALANCE PARTITIONS ON stoa"]):
        assert session.sql(*statements, ORDERED) == expected
        session.wait_for_states(ORDERED)
        assert session.sql(ORDERED) == expected


def test_backup_and_restore(start, shape):
    stoa = start(shape, env=SMALL)
    session, location = Session(stoa), stoa.files / "backups"
    create_report(session)
    expected = session.sql("DELETE FROM ev WHERE u > 990", ORDERED)
    session.sql(f"BACKUP DATABASE {'stoa' if stoa.leaves else ''} TO '{location}'", "DELETE FROM ev WHERE c = 1")
    # A copy of the table must not claim the view of the original.
    session.sql(f"RESTORE TABLE ev AS earlier FROM '{location}'")
    assert session.compared(REPORT.replace("FROM ev", "FROM earlier") + " ORDER BY c") == expected
    assert session.status("report")["table_name"] == "ev"
    if stoa.leaves:
        session.sql(f"RESTORE DATABASE stoa AS restored FROM '{location}'", "USE restored")
    else:
        session = Session(start(env=SMALL | {"STOA_FILES": str(stoa.files)}))
        session.sql(f"RESTORE DATABASE FROM '{location}'")
    session.wait_for_states(ORDERED)
    assert session.sql(ORDERED) == expected


def test_ttl(start, shape):
    session = Session(start(shape, env=SMALL | {"STOA_TTL_INTERVAL": "1"}))
    create_report(session)
    session.sql("UPDATE ev SET ts = now() - INTERVAL '1 day' * CASE WHEN u > 900 THEN 40 ELSE 1 END", "OPTIMIZE TABLE ev FULL")
    expected = session.sql(REPORT.replace("GROUP", "WHERE u <= 900 GROUP") + " ORDER BY c")
    session.sql("ALTER TABLE ev MODIFY TTL ts + INTERVAL 30 DAY")
    eventually(lambda: session.sql(ORDERED), expected)
    session.wait_for_states(ORDERED)


def test_flushes_in_the_background_get_states(start, shape):
    session = Session(start(shape, env=SMALL))
    create_report(session, 1)
    session.sql(f"REPLACE INTO ev {rows(range(3600))}")
    eventually(lambda: session.status("report")["covered_rows"], 3600)
    session.from_states(ORDERED)


def test_a_leaf_that_missed_a_view_builds_its_states(start):
    stoa = start("cluster", env=SMALL | {"STOA_RETRY_SECONDS": "0"}, leaves=1)
    session, query = Session(stoa), "SELECT shop, min(v) AS low FROM ev GROUP BY shop"
    create_report(session, 400)
    stoa.leaves[0].kill()
    session.sql(f"CREATE MATERIALIZED VIEW missed AS {query}")
    stoa.leaves[0].start()
    eventually(lambda: len(list(stoa.directory.rglob("*.state"))), 8)
    session.wait_for_states(query)


def test_a_small_memory_limit(start):
    session = Session(start(env={"STOA_MEMORY_LIMIT": "16MiB", "STOA_PARTITIONS": "1"}))
    session.sql(
        "CREATE TABLE t AS SELECT i, i % 10 AS k FROM generate_series(1, 60000) g(i)",
        "OPTIMIZE TABLE t FLUSH",
        "CREATE MATERIALIZED VIEW wide AS SELECT lpad(i DIV 5, 1200, 'x') AS name, max(k) AS top FROM t GROUP BY 1",
        "CREATE MATERIALIZED VIEW narrow AS SELECT k, sum(i) AS total, approx_percentile(i, 0.99) AS p99 FROM t GROUP BY k",
    )
    session.from_states("SELECT * FROM narrow")
    assert session.sql("SELECT count(top) FROM wide") == [(12_001,)]


def test_the_rewrite_neither_needs_nor_grants_privileges(start):
    stoa = start("cluster", env=SMALL, leaves=1)
    create_report(Session(stoa))
    stoa.sql("CREATE USER root")
    Session(stoa).sql("CREATE USER ada", "CREATE USER bob", "GRANT SELECT ON ev TO ada", "GRANT SELECT ON report TO bob")
    ada, bob = Session(stoa, user="ada"), Session(stoa, user="bob")
    ada.from_states(REPORT)
    for user, statement in [(ada, ORDERED), (bob, REPORT), (ada, "DROP MATERIALIZED VIEW report"), (ada, f"CREATE MATERIALIZED VIEW m AS {REPORT}")]:
        with pytest.raises(pymysql.Error, match="privilege|denied"):
            user.sql(statement)
