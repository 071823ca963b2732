"""Compares statements under a row policy with the same statements under a WHERE clause, on a cluster with two leaves.

Needs PyMySQL. Both users are no administrators, and read tables with the same rows. The figures are medians of alternating rounds.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "ci/pipelines/tests"))

import harness

TENANTS = 100
TABLE = "CREATE TABLE {} (tenant VARCHAR(16), id BIGINT, kind INT, amount INT, PRIMARY KEY (tenant, id), SHARD KEY (tenant), SORT KEY (tenant, id))"
ROWS = "INSERT INTO {} SELECT concat('t', i % {}), i DIV {}, i % 13, i % 1000 FROM generate_series(0, {}) g(i)"
CONDITIONS = {
    "constant": "tenant = 't5'",
    "current_user": "tenant = current_user",
    "subquery": "tenant IN (SELECT tenant FROM acl WHERE login = current_user)",
}
# Each with its executions per round.
STATEMENTS = {
    "point query": ("SELECT amount FROM {table} WHERE {condition} id = {n}", 500),
    "range": ("SELECT sum(amount) FROM {table} WHERE {condition} id BETWEEN {n} AND 5000", 100),
    "aggregate": ("SELECT kind, count(*), sum(amount) FROM {table} WHERE {condition} amount > 10 GROUP BY kind ORDER BY kind", 50),
    "fallible filter": ("SELECT count(*) FROM {table} WHERE {condition} 1000 DIV (amount + 1) > 3", 50),
    "point update": ("UPDATE {table} SET amount = amount + 1 WHERE {condition} id = {n}", 50),
}


def timed(cursor: Any, statement: tuple[str, int], table: str, condition: str) -> tuple[float, list[Any]]:
    """Microseconds per execution, and the results."""
    sql, count = statement
    texts = [sql.format(table=table, condition=condition, n=n) for n in range(count)]
    began = time.perf_counter()
    results = [(cursor.execute(text), cursor.fetchall()) for text in texts]
    return (time.perf_counter() - began) / count * 1e6, results


def measure(server: Any, rows: int, rounds: int) -> None:
    server.sql("CREATE TABLE acl AS SELECT 't5' AS login, 't5' AS tenant", "stoa")
    for table in ("plain", "guarded"):
        for sql in (TABLE.format(table), ROWS.format(table, TENANTS, TENANTS, rows - 1), f"OPTIMIZE TABLE {table} FULL"):
            server.sql(sql, "stoa")
    for sql in ("CREATE USER root", "CREATE USER t5", "GRANT SELECT, UPDATE ON stoa.* TO t5"):
        server.sql(sql, "stoa")
    with server.connect("stoa", user="t5", ssl_disabled=True) as connection, connection.cursor() as cursor:
        for name, condition in CONDITIONS.items():
            server.sql(f"CREATE OR REPLACE ROW POLICY p ON guarded USING {condition} TO t5", "stoa")
            # On the MySQL port, the function of a query may add a host to the name.
            where = condition.replace("current_user", "'t5'") + " AND"
            for title, statement in STATEMENTS.items():
                times = []
                for _ in range(rounds + 1):
                    (policy, seen), (clause, expected) = timed(cursor, statement, "guarded", ""), timed(cursor, statement, "plain", where)
                    assert seen == expected, (name, title)
                    times.append((policy, clause))
                policy, clause = map(median, zip(*times[1:], strict=True))
                print(f"{name}, {title}: {policy:.0f} µs with the policy, {clause:.0f} µs with WHERE, ratio {policy / clause:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("stoa", type=Path, help="the binary")
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--rounds", type=int, default=7)
    arguments = parser.parse_args()
    harness.STOA = str(arguments.stoa.resolve())
    with tempfile.TemporaryDirectory() as folder:
        stoa = harness.Stoa(Path(folder))
        try:
            stoa.start_cluster(1, 2)
            measure(stoa.server, arguments.rows, arguments.rounds)
        finally:
            stoa.close()


if __name__ == "__main__":
    main()
