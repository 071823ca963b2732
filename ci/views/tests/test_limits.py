"""Views at the ends of the ranges of types, and at the memory limit."""

from decimal import Decimal

import pymysql
import pytest
from harness import eventually
from session import Session


@pytest.mark.parametrize("scale", [0, 10, 30])
def test_partial_sums_of_wide_decimals(session, scale):
    def number(unscaled):
        return Decimal(f"{unscaled}e-{scale}")

    large = 6 * 10**37 + 7
    # Groups 1 and 2 overflow. Group 3 has the largest sum, and only its last digits keep it in range.
    rows = [(1, large), (2, -large), (1, large), (2, 5 - large), (3, 5 * 10**37), (3, 5 * 10**37), (3, -1)]
    values = ", ".join(f"({k}, '{number(v):f}')" for k, v in rows)
    session.sql(
        f"CREATE TABLE t (k INT, v DECIMAL(38, {scale}), part INT DEFAULT 0, SHARD KEY (part))",
        f"INSERT INTO t (k, v) VALUES {values}, (4, NULL)",
        "INSERT INTO t (k, v) SELECT 0, 0 FROM generate_series(1, 500)",
        "OPTIMIZE TABLE t FULL",
        "CREATE TABLE d AS SELECT i AS id, i IN (1, 2) AS cancels FROM generate_series(0, 4) g(i)",
        "CREATE MATERIALIZED VIEW m AS SELECT k, sum(v) AS total FROM t GROUP BY k",
    )
    for query, expected in [
        ("sum(v) FROM t JOIN d ON k = id WHERE cancels", number(5)),
        ("sum(CASE WHEN k < 3 THEN v ELSE 0 END) FROM t", number(5)),
        ("sum(coalesce(v, 0)) FROM t WHERE k <> 3", number(5)),
        ("sum(v) FROM t WHERE k = 3", number(10**38 - 1)),
        ("sum(v) FROM t WHERE k = 4", None),
        ("count(v) FROM t WHERE k > 2", 3),
    ]:
        assert session.from_states(f"SELECT {query}") == [(expected,)]
    session.from_states("SELECT avg(v) FROM t WHERE k IN (1, 2)")
    with pytest.raises(pymysql.Error, match="range|overflow"):
        session.sql("SELECT * FROM m")
    session.sql("DELETE FROM t WHERE k = 3 AND v > 0")
    assert session.from_states("SELECT sum(v) FROM t") == [(number(4),)]


@pytest.mark.parametrize("zone", ["+05:30", "-03:30"])
def test_zero_dates_under_a_fixed_offset(session, zone):
    session.sql(
        "CREATE TABLE t (ts TIMESTAMPTZ)",
        "INSERT INTO t VALUES ('0000-00-00 00:00:00'), ('2026-01-01 00:10:00'), ('2026-01-01 18:40:00'), (NULL)",
        "INSERT INTO t SELECT TIMESTAMP '2026-01-02 00:00:00' FROM generate_series(1, 100)",
        "INSERT INTO t VALUES ('0000-00-00 00:10:00')",
    )
    for minutes, check in [(60, session.compared), (30, session.from_states)]:
        bucket = f"date_bin(INTERVAL '{minutes} minutes', ts, TIMESTAMP '2026-01-01 00:30:00')"
        session.sql("SET time_zone = '+00:00'", f"CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT {bucket} AS b, count(*) AS n FROM t GROUP BY 1")
        session.sql(f"SET time_zone = '{zone}'")
        for key in ("hour(ts)", "year(ts)", "date(ts)", "date_trunc('hour', ts)", "dayofweek(ts)"):
            check(f"SELECT CAST({key} AS CHAR), count(*) FROM t GROUP BY 1")
        session.compared("SELECT count(*) FROM t WHERE year(ts) = 0 AND hour(ts) = 0")
        session.compared("SELECT count(*) FROM t WHERE hour(ts) IN (5, 20)")


def test_a_state_that_does_not_fit_in_memory_has_a_reason(start):
    session = Session(start(env={"STOA_MEMORY_LIMIT": "16MiB", "STOA_PARTITIONS": "1"}))
    session.sql(
        "CREATE TABLE t AS SELECT i FROM generate_series(1, 60000) g(i)",
        "CREATE MATERIALIZED VIEW m AS SELECT lpad(i DIV 5, 1200, 'x') AS name, count(*) AS n FROM t GROUP BY 1",
    )
    status = session.status("m")
    assert (status["covered_segments"], status["skipped_segments"]) == (0, 0)
    assert "memory" in str(status["skip_reason"])
    session.sql("DELETE FROM t WHERE i > 100", "REFRESH MATERIALIZED VIEW m")
    eventually(lambda: [session.status("m")[column] for column in ("coverage", "skip_reason")], [1, None])
