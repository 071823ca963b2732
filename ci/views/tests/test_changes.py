"""Snapshots, concurrent DDL and the figures in information_schema."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from threading import Event

from events import REPORT, create_report, rows
from harness import eventually
from session import Session, assert_same


def test_a_snapshot_older_than_the_states(shared, session):
    create_report(session)
    before = session.sql("START TRANSACTION WITH CONSISTENT SNAPSHOT", REPORT)
    with closing(Session(shared)) as writer:
        # Too few for a merge, so the same segments get newer states.
        writer.sql("DELETE FROM ev WHERE u > 850", "OPTIMIZE TABLE ev FLUSH")
        eventually(lambda: set(writer.usage(REPORT)), {"states"})
        assert_same(session.compared(REPORT), before, "after a refresh")
        writer.sql("OPTIMIZE TABLE ev FULL")
        assert_same(session.compared(REPORT), before, "after a merge")
    session.sql("COMMIT")
    assert max(top for *_, top in session.from_states(REPORT)) == 850


def test_corrections_of_a_large_segment(start):
    session = Session(start(env={"STOA_PARTITIONS": "1", "STOA_FSYNC": "0"}))
    session.sql(
        "CREATE TABLE t (id INT, name TEXT, v INT, j JSON, SORT KEY (id))",
        "INSERT INTO t SELECT i, concat('n', i % 7), nullif(i % 13, 0), json_object('a', i % 5) FROM generate_series(0, 299999) g(i)",
        "OPTIMIZE TABLE t FULL",
    )
    scattered = "id % 997 = 0 OR id = 299999"
    deletes = [
        scattered,
        # More than a batch within one morsel.
        f"{scattered} OR id BETWEEN 60000 AND 68000",
        # Bitmap containers of all kinds, one of which is full.
        f"{scattered} OR id BETWEEN 131072 AND 196607 OR id BETWEEN 200000 AND 230000 AND id % 3 = 0",
    ]
    # No filter, one on encoded data, and one on decoded rows.
    for condition in ("true", "v > 3", "(id + v) % 3 > 0"):
        measures = "count(*) AS n, sum(id) AS ids, avg(v) AS mean, sum(CAST(j->>'$.a' AS INT)) AS a"
        query = f"SELECT name, {measures} FROM t WHERE {condition} GROUP BY name"
        session.sql(f"CREATE OR REPLACE MATERIALIZED VIEW m AS {query}")
        for deleted in deletes:
            # Uncommitted deletes cause neither a refresh nor a merge.
            session.sql("BEGIN", f"DELETE FROM t WHERE {deleted}")
            session.compared(query)
            assert session.usage(query) == {"corrected": 1}
            session.sql("ROLLBACK")


def test_replacing_a_view_under_writes(shared, session):
    create_report(session)
    totals, stopped = "SELECT sum(n), sum(total) FROM report", Event()
    expected = session.sql(totals)

    def write():
        """Moves rows between groups, which keeps the totals."""
        with closing(Session(shared)) as writer:
            for number in itertools.count():
                writer.sql(f"UPDATE ev SET c = {number % 4}, shop = {number % 5} WHERE id % 199 = {number % 199}")
                assert writer.sql(totals) == expected
                if stopped.is_set():
                    return

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            for key in ("shop", "c", "c + shop") * 2:
                session.sql(f"CREATE OR REPLACE MATERIALIZED VIEW report AS SELECT {key} AS k, count(*) AS n, sum(v) AS total FROM ev GROUP BY 1")
                assert session.sql("BEGIN", totals) == expected
                session.compared("SELECT * FROM report")
                session.sql("COMMIT")
        finally:
            stopped.set()
        writing.result()
    session.sql("OPTIMIZE TABLE ev FLUSH")
    assert session.from_states(totals) == expected


def test_a_new_column_with_an_old_name(shared, session):
    create_report(session)
    assert "report" in shared.error("ALTER TABLE ev DROP COLUMN v")
    session.sql("DROP MATERIALIZED VIEW report", "ALTER TABLE ev DROP COLUMN v", "ALTER TABLE ev ADD COLUMN v INT DEFAULT 2")
    session.sql(f"CREATE MATERIALIZED VIEW report AS {REPORT}")
    assert session.from_states("SELECT sum(v) FROM ev") == [(12_000,)]


def test_information_schema(session):
    create_report(session)
    segments, status = session.usage(REPORT)["states"], session.status("report")
    expected = {"table_name": "ev", "segments": segments, "covered_segments": segments, "skipped_segments": 0, "skip_reason": None}
    expected |= {"table_rows": 6000, "covered_rows": 6000, "coverage": 1, "state_rows": 4 * segments}
    assert {name: status[name] for name in expected} == expected
    assert status["state_bytes"] > 0

    session.sql(REPORT, REPORT, "SELECT * FROM report", "SELECT min(f) FROM ev", f"EXPLAIN {REPORT}")
    session.without_rewrite(REPORT)
    assert session.status("report")["hits"] == status["hits"] + 3

    session.sql("DELETE FROM ev WHERE id < 60", f"INSERT INTO ev {rows(range(60))}")
    status = session.status("report")
    assert (status["table_rows"], status["covered_rows"], status["coverage"]) == (6000, 5940, 0.99)


def test_too_many_groups(start, shape):
    session = Session(start(shape, env={"STOA_PARTITIONS": "4"}))
    create_report(session, 12_000)
    session.sql("CREATE MATERIALIZED VIEW fine AS SELECT id DIV 2 AS pair, sum(f) AS total FROM ev GROUP BY 1")
    status = session.status("fine")
    assert (status["skipped_segments"], status["coverage"], status["state_rows"]) == (4, 0, 0)
    assert "groups" in status["skip_reason"]
    assert session.compared("SELECT count(total) FROM fine") == [(6000,)]
