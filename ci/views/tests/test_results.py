"""Values and ranges that incremental views tend to get wrong, answered from states."""

from decimal import Decimal

import pymysql
import pytest
from events import DAY, HOUR, MONTH, TABLE, WEEK, rows


def create(session, definition, values):
    """A table with `values`, and enough rows of group 0 for its segments to keep states."""
    session.sql(
        "CREATE TABLE t (k INT, v BIGINT, f DOUBLE, part INT DEFAULT 0, SHARD KEY (part))",
        "INSERT INTO t (k, v, f) SELECT 0, 1, 1 FROM generate_series(1, 500)",
        f"INSERT INTO t (k, v, f) VALUES {values}",
        "OPTIMIZE TABLE t FULL",
        f"CREATE MATERIALIZED VIEW m AS {definition}",
    )


def test_deleted_values_leave_no_trace(session):
    values = "(1, 5, 1e20), (1, NULL, 1), (2, 9, 0), (2, 3, 0), (3, 1, 0), (NULL, 7, 2), (NULL, 8, 3)"
    create(session, "SELECT k, count(*) AS n, sum(v) AS total, max(v) AS top, sum(f) AS mass FROM t GROUP BY k", values)
    session.sql("BEGIN", "DELETE FROM t WHERE v IN (5, 9, 8) OR k = 3")
    expected = [(None, 1, 7, 7, 2), (0, 500, 500, 1, 500), (1, 1, None, None, 1), (2, 1, 3, 3, 0)]
    assert session.usage("SELECT * FROM m") == {"corrected": 1}
    for statement in ("SELECT 1", "COMMIT", "OPTIMIZE TABLE t"):
        session.sql(statement)
        assert session.from_states("SELECT * FROM m ORDER BY k") == expected
        assert session.from_states("SELECT k, count(*), sum(v) FROM t GROUP BY k ORDER BY k") == [row[:3] for row in expected]
        assert session.compared("SELECT count(*), sum(v) FROM t WHERE k = 3") == [(0, None)]
    session.sql("DELETE FROM t")
    assert session.compared("SELECT * FROM m") == []
    assert session.compared("SELECT count(*), sum(v), max(v) FROM t") == [(0, None, None)]


def test_unequal_groups_and_large_sums(session):
    largest = 2**63 - 1
    create(session, "SELECT k, avg(v) AS mean FROM t GROUP BY k", f"(1, 502, 0), (1, NULL, 0), (3, {largest}, 0), (3, {largest}, 1)")
    assert session.from_states("SELECT avg(v) FROM t WHERE k < 2") == [(2,)]
    assert session.from_states("SELECT count(*), avg(v) FROM t WHERE k % 4 = 2") == [(0, None)]
    session.sql("DELETE FROM t WHERE k = 3 AND f = 1")
    assert session.compared("SELECT sum(v) FROM t WHERE k = 3") == [(Decimal(largest),)]


def test_a_failing_expression_fails_only_queries_of_its_row(session):
    query = "SELECT k, sum(v * v) AS squares FROM t {} GROUP BY k"
    create(session, query.format(""), "(1, 2, 0)")
    session.sql(f"INSERT INTO t (k, v) VALUES (2, {2**62})", "OPTIMIZE TABLE t FLUSH", "OPTIMIZE TABLE t FULL")
    assert session.compared(query.format("WHERE k = 1")) == [(1, 4)]
    assert session.status("m")["skipped_segments"] == 1
    with pytest.raises(pymysql.Error, match="range|overflow"):
        session.sql("SELECT * FROM m")
    session.sql("DELETE FROM t WHERE k = 2", "OPTIMIZE TABLE t")
    assert session.from_states("SELECT * FROM m ORDER BY k") == [(0, 500), (1, 4)]


def test_volatile_definitions_are_refused(session):
    session.sql(TABLE)
    for condition in ("ts > now() - INTERVAL 1 DAY", "f < random()", "ts < current_date", "s = database()"):
        with pytest.raises(pymysql.Error, match="(?i)view"):
            session.sql(f"CREATE MATERIALIZED VIEW m AS SELECT c, count(*) AS n FROM ev WHERE {condition} GROUP BY c")
    assert session.sql("SHOW TABLES") == [("ev",)]


def create_buckets(session, bucket):
    session.sql(TABLE, f"INSERT INTO ev {rows(range(3000))}", "OPTIMIZE TABLE ev FULL")
    session.sql(f"CREATE MATERIALIZED VIEW m AS SELECT {bucket} AS b, sum(v) AS total, max(u) AS top FROM ev GROUP BY 1")


def test_range_edges(session):
    create_buckets(session, HOUR)
    query = f"SELECT {DAY}, count(*), sum(v) FROM ev WHERE {{}} GROUP BY 1"
    # This hour has rows every ten minutes, from 02:00 to 02:50.
    for time in ("02:00:00", "02:00:00.000001", "02:20:00", "02:50:00", "03:00:00"):
        for operator in ("<", "<=", ">", ">="):
            session.from_states(query.format(f"ts {operator} '2026-02-01 {time}'"))
        session.compared(query.format(f"ts = '2026-02-01 {time}'"))
        session.sql(f"DELETE FROM ev WHERE ts = '2026-02-01 {time}' AND c = 1")
    session.from_states(query.format("ts BETWEEN '2026-01-30 05:20:00' AND '2026-02-01 02:20:00'"))
    session.from_states(query.format("ts > now() - INTERVAL 100 YEAR"))
    for condition in ("ts BETWEEN '2026-02-01 02:10:00' AND '2026-02-01 02:30:00'", "ts <> '2026-02-01 02:00:00'", "ts IS NULL", "ts > NULL"):
        session.compared(query.format(condition))
    session.sql("PREPARE p FROM 'SELECT count(*), max(u) FROM ev WHERE ts > ?'")
    for bound in ("'2026-02-01 02:20:00'", "'2026-01-30 05:00:00'", "NULL"):
        expected = session.without_rewrite(f"SELECT count(*), max(u) FROM ev WHERE ts > {bound}")
        assert session.sql(f"SET @bound = {bound}", "EXECUTE p USING @bound") == expected


def test_weeks_do_not_make_months(session):
    create_buckets(session, WEEK)
    session.from_states(f"SELECT {WEEK}, sum(v) FROM ev GROUP BY 1")
    months = f"SELECT {MONTH}, sum(v) FROM ev GROUP BY 1"
    session.compared(months)
    assert "materialized view m not used" in session.profile(months)


def test_time_zones(session):
    session.sql(
        "CREATE TABLE t (ts TIMESTAMPTZ)",
        # Berlin's clocks go back on the second day.
        "INSERT INTO t SELECT TIMESTAMPTZ '2026-10-24 00:00:00+00' + i * INTERVAL '1 minute' FROM generate_series(0, 3500) g(i)",
        "OPTIMIZE TABLE t FULL",
    )
    zones = ("+00:00", "+05:45", "Europe/Berlin")
    for home in zones:
        session.sql(f"SET time_zone = '{home}'", f"CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT {HOUR} AS h, count(*) AS n FROM t GROUP BY 1")
        session.from_states("SELECT * FROM m")
        for zone in zones:
            session.sql(f"SET time_zone = '{zone}'")
            session.compared("SELECT * FROM m")
            session.compared(f"SELECT {DAY}, count(*) FROM t WHERE ts > '2026-10-24 02:30:00' GROUP BY 1")
