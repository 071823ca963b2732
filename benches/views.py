"""Measures materialized views: the CPU time of reports and of ingest, and the memory of a build, beside ClickHouse and DuckDB.

Needs Linux, and chdb, duckdb and PyMySQL from PyPI. CPU time is that of the whole process, including background work.
"""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

import duckdb
from chdb.session import Session

from cpu_clock import cpu_seconds

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "ci/pipelines/tests"))

import harness

TABLE = "CREATE TABLE ev (id BIGINT PRIMARY KEY, ts TIMESTAMP, c INT, u INT, v INT, SORT KEY (ts))"
ROWS = """SELECT i AS id, TIMESTAMP '2026-01-01' + INTERVAL (i // 8) SECOND AS ts, (hash(i) % 50)::INT AS c, (hash(i * 3 + 1) % 1000000)::INT AS u,
    (hash(i * 5 + 2) % 1000)::INT AS v FROM range({}) g(i)"""
ROLLUP = "SELECT date_trunc('hour', ts) AS h, c, count(*), sum(v), max(v), approx_distinct(u) FROM ev GROUP BY h, c"
VIEW = f"CREATE MATERIALIZED VIEW hourly AS {ROLLUP}"
PERCENTILES = "SELECT c, approx_percentile(v, 0.99) FROM ev GROUP BY c"
DAY = "date_trunc('day', ts)"
REPORTS = {
    "daily count and sum": f"SELECT {DAY} AS d, c, count(*), sum(v) FROM ev GROUP BY d, c",
    "range that cuts an hour": "SELECT c, count(*), sum(v) FROM ev WHERE ts > TIMESTAMP '2026-01-01 10:17:00' GROUP BY c",
    "daily maximum": f"SELECT {DAY} AS d, c, max(v) FROM ev GROUP BY d, c",
    "daily distinct users": f"SELECT {DAY} AS d, approx_distinct(u) FROM ev GROUP BY d",
    "p99 per customer": PERCENTILES,
}


@dataclass
class Server:
    node: Any
    cursor: Any

    def run(self, sql: str) -> list[Any]:
        self.cursor.execute(sql)
        return sorted(self.cursor.fetchall())

    def cpu(self) -> float:
        return 1000 * cpu_seconds([self.node.process.pid])[0]

    def settle(self) -> None:
        """Waits until background work has ended."""
        before = -1000.0
        while (now := self.cpu()) - before > 30:
            before = now
            time.sleep(1.5)

    def compare(self, sql: str) -> tuple[float, float]:
        """Milliseconds with and without the rewrite."""
        times, results = [], []
        for disabled in ("", "materialized_views"):
            self.run(f"SET disabled_optimizers = '{disabled}'")
            began = self.cpu()
            results.append(self.run(sql))
            times.append(self.cpu() - began)
        assert results[0] == results[1], sql
        return times[0], times[1]


@contextmanager
def serve(work: Path, *arguments: str) -> Iterator[Server]:
    node = harness.Node("serve", work, ["--files", str(work), *arguments], {"STOA_THREADS": "2"})
    try:
        node.start()
        with node.server.connect("stoa") as connection:
            yield Server(node, connection.cursor())
    finally:
        node.kill()


def report(title: str, pairs: list[tuple[float, float]]) -> None:
    view, scan = map(median, zip(*pairs, strict=True))
    print(f"{title}: {view:.1f} ms with the view, {scan:.1f} ms without, ratio {scan / view:.2f}")


def load(server: Server, file: Path, with_view: bool) -> float:
    for sql in ("DROP TABLE IF EXISTS ev CASCADE", TABLE, *[VIEW] * with_view):
        server.run(sql)
    began = server.cpu()
    server.run(f"COPY ev FROM '{file}'")
    server.run("OPTIMIZE TABLE ev FLUSH")
    server.settle()
    return server.cpu() - began


def stoa(file: Path, loads: int, rounds: int) -> None:
    with serve(file.parent) as server:
        report("ingest", [(load(server, file, False), load(server, file, True))[::-1] for _ in range(loads)])
        server.run(f"CREATE MATERIALIZED VIEW percentiles AS {PERCENTILES}")
        print(server.run("SELECT view_name, coverage, state_rows, state_bytes FROM information_schema.materialized_views"))
        for title, sql in REPORTS.items():
            report(title, [server.compare(sql) for _ in range(rounds)])
        for number, (title, sql) in enumerate(REPORTS.items()):
            server.run(f"REPLACE INTO ev SELECT id, ts, c, u, v + 1 FROM ev WHERE u % 100 = {number}")
            report(f"{title}, first query after 1% upserts", [server.compare(sql)])
            server.run("OPTIMIZE TABLE ev FLUSH")
            server.settle()
        server.run("DROP MATERIALIZED VIEW hourly, percentiles")


def build(work: Path, limit: str) -> None:
    with serve(work, "--memory-limit", limit) as server, ThreadPoolExecutor() as pool:
        status, peak, began = Path(f"/proc/{server.node.process.pid}/status"), 0, server.cpu()
        created = pool.submit(server.run, VIEW)
        while not created.done():
            peak = max(peak, int(re.findall(r"RssAnon:\s*(\d+)", status.read_text())[0]) >> 10)
            time.sleep(0.005)
        created.result()
        coverage = server.run("SELECT coverage FROM information_schema.materialized_views")[0][0]
        print(f"build under {limit}: {server.cpu() - began:.0f} ms, peak {peak} MiB, coverage {coverage:.2f}")


def peer(name: str, run: Callable[[str], object], rounds: int) -> None:
    for title, sql in REPORTS.items():
        times = []
        for _ in range(rounds):
            began = time.process_time()
            run(sql)
            times.append(1000 * (time.process_time() - began))
        print(f"{name}, {title}: {median(times):.1f} ms")


def clickhouse(file: Path, rounds: int) -> None:
    """Projections are its form of automatic rewrite. They match only days that are computed from the hour."""

    def translated(sql: str) -> str:
        sql = sql.replace("approx_distinct", "uniqHLL12").replace("approx_percentile(v, 0.99)", "quantileDD(0.01, 0.99)(v)")
        return sql.replace(DAY, "toStartOfDay(toStartOfHour(ts))").replace("date_trunc('hour', ts)", "toStartOfHour(ts)")

    with closing(Session(str(file.parent / "clickhouse"))) as session:
        projections = ", ".join(f"PROJECTION p{n} ({translated(sql).replace(' FROM ev', '')})" for n, sql in enumerate((ROLLUP, PERCENTILES)))
        session.query("SET max_threads = 2")
        session.query(f"CREATE TABLE ev (id Int64, ts DateTime('UTC'), c Int32, u Int32, v Int32, {projections}) ENGINE = MergeTree ORDER BY ts")
        session.query(f"INSERT INTO ev SELECT * FROM file('{file}')")
        session.query("OPTIMIZE TABLE ev FINAL")
        peer("ClickHouse projections", lambda sql: session.query(translated(sql)), rounds)


def duck(file: Path, rounds: int) -> None:
    with duckdb.connect(config={"threads": 2}) as connection:
        connection.execute("CREATE MACRO approx_distinct(x) AS approx_count_distinct(x)")
        connection.execute("CREATE MACRO approx_percentile(x, p) AS approx_quantile(x, p)")
        connection.execute(f"CREATE TABLE ev AS FROM '{file}'")
        peer("DuckDB", lambda sql: connection.execute(sql).fetchall(), rounds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("stoa", type=Path)
    parser.add_argument("--rows", type=int, default=20_000_000)
    parser.add_argument("--rounds", type=int, default=5, help="runs of each report")
    parser.add_argument("--loads", type=int, default=3, help="pairs of loads")
    parser.add_argument("--no-peers", action="store_true")
    args = parser.parse_args()
    harness.STOA = str(args.stoa.resolve())
    with tempfile.TemporaryDirectory() as work:
        file = Path(work) / "events.csv"
        duckdb.sql(f"COPY ({ROWS.format(args.rows)}) TO '{file}'")
        stoa(file, args.loads, args.rounds)
        build(file.parent, "64MiB")
        if not args.no_peers:
            clickhouse(file, args.rounds)
            duck(file, args.rounds)


if __name__ == "__main__":
    main()
