#!/usr/bin/env python3
"""A mixed workload: ingest, upserts, retention, dashboards and reports at the same time.

usage: mixed.py --work FOLDER [--stoa target/release/stoa] [--systems serve,cluster,duckdb,mariadb] [--rows 2000000] [--seconds 60]

The systems run one after another with durable commits and all cores. Each client waits for its result and then pauses for a random
time, so a slower system also receives less load. Retention keeps the table at its initial size. Prints p50, p99 and throughput for
each kind of statement, and for Stoa the heap, threads and segments in each tenth of the run. Fails if a statement fails or the final
row count or sum is wrong.
Needs Linux and MariaDB's server; pip install PyMySQL duckdb
"""

import argparse
import contextlib
import dataclasses
import importlib
import pathlib
import random
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from files import fresh
from oltp import servers

BATCH = 200
PAGES = 100_000
RECENT = 100_000
COLUMNS = "id BIGINT PRIMARY KEY, visitor BIGINT NOT NULL, kind INT NOT NULL, amount BIGINT NOT NULL, country VARCHAR(8) NOT NULL"


@dataclasses.dataclass
class System:
    """How to connect, the dialect, and the Stoa server to monitor."""

    connect: Callable[[], Any]
    monitored: servers.Server | None = None
    sort_key: str = ", SORT KEY (id)"
    series: str = "generate_series(1, {}) s (seq)"
    on_conflict: str = "ON DUPLICATE KEY UPDATE hits = hits + VALUES(hits)"


@contextlib.contextmanager
def started(name: str, stoa: str, folder: pathlib.Path) -> Iterator[System]:
    if name in ("serve", "cluster"):
        with servers.serve(stoa, folder) if name == "serve" else servers.cluster(stoa, folder) as server:
            yield System(server.connect, server)
    elif name == "duckdb":
        with importlib.import_module("duckdb").connect(str(folder)) as database:
            yield System(database.cursor, sort_key="", on_conflict="ON CONFLICT (page) DO UPDATE SET hits = hits + excluded.hits")
    elif name == "mariadb":
        with servers.mariadb(folder, "1G") as server:
            yield System(server.connect, sort_key="", series="seq_1_to_{}")
    else:
        raise SystemExit(f"unknown system '{name}'")


class Workload:
    """Generates the statements, and tracks what the tables must contain."""

    def __init__(self, system: System, rows: int) -> None:
        self.system, self.rows = system, rows
        self.newest, self.expired, self.hits = rows, 0, 0

    def load(self, cursor: Any) -> None:
        cursor.execute(f"CREATE TABLE events ({COLUMNS}{self.system.sort_key})")
        cursor.execute(f"INSERT INTO events SELECT seq, seq * 48271 % 2147483647 % {self.rows // 5}, seq % 20, seq * 31 % 1000, "
                       f"concat('c', seq * 7 % 50) FROM {self.system.series.format(self.rows)}")
        cursor.execute("CREATE TABLE pages (page BIGINT PRIMARY KEY, hits BIGINT NOT NULL)")
        cursor.execute(f"INSERT INTO pages SELECT seq, 0 FROM {self.system.series.format(PAGES)}")

    def ingest(self, dice: random.Random) -> str:
        ids = range(self.newest + 1, self.newest + 1 + BATCH)
        self.newest += BATCH
        return "INSERT INTO events VALUES " + ",".join(
            f"({i},{dice.randrange(self.rows // 5)},{i % 20},{i * 31 % 1000},'c{i * 7 % 50}')" for i in ids)

    def upsert(self, dice: random.Random) -> str:
        # Skewed, but distinct within a statement, as ON CONFLICT requires.
        pages = {int(PAGES ** dice.random()) for _ in range(BATCH)}
        self.hits += len(pages)
        return f"INSERT INTO pages VALUES {','.join(f'({page},1)' for page in pages)} {self.system.on_conflict}"

    def retention(self, _: random.Random) -> str:
        self.expired = self.newest - self.rows
        return f"DELETE FROM events WHERE id <= {self.expired}"

    def dashboard(self, dice: random.Random) -> str:
        return f"SELECT country, count(*), sum(amount) FROM events WHERE id > {self.newest - RECENT} AND kind <> {dice.randrange(20)} GROUP BY 1"

    def report(self, dice: random.Random) -> str:
        return ("SELECT visitor, count(DISTINCT country), sum(amount) AS spent FROM events "
                f"WHERE kind <> {dice.randrange(20)} GROUP BY visitor ORDER BY spent DESC, visitor LIMIT 10")

    def clients(self) -> list[tuple[Callable[[random.Random], str], float]]:
        """Each client's statement and mean pause in seconds."""
        return [(self.ingest, 0.02), (self.upsert, 0.02), (self.retention, 2.0), *[(self.dashboard, 0.1)] * 4, (self.report, 0.0)]

    def verify(self, cursor: Any) -> None:
        cursor.execute("SELECT (SELECT count(*) FROM events), (SELECT sum(hits) FROM pages)")
        found, expected = tuple(cursor.fetchone()), (self.newest - self.expired, self.hits)
        if found != expected:
            raise SystemExit(f"wrong result: {found} instead of {expected}")


def percentiles(seconds: list[float]) -> str:
    """p50 and p99 in milliseconds."""
    return " / ".join(f"{1000 * sorted(seconds)[int(share * len(seconds))]:.1f}" for share in (0.5, 0.99)) if seconds else "none"


def resources(server: servers.Server, cursor: Any) -> str:
    cursor.execute("SELECT count(*) FROM information_schema.STORED_SEGMENTS")
    return f"heap {server.heap_mib()} MiB, {server.status('Threads')} threads, {cursor.fetchone()[0]} segments"


def measure(name: str, system: System, rows: int, seconds: float) -> None:
    workload, cursor, stop = Workload(system, rows), system.connect(), threading.Event()
    workload.load(cursor)
    latencies: dict[str, list[float]] = {statement.__name__: [] for statement, _ in workload.clients()}

    def client(seed: int, statement: Callable[[random.Random], str], pause: float) -> float:
        own, dice, first, count = system.connect(), random.Random(seed), time.perf_counter(), 0
        while not stop.wait(2 * pause * dice.random()):
            text, began = statement(dice), time.perf_counter()
            own.execute(text)
            own.fetchall()
            latencies[statement.__name__].append(time.perf_counter() - began)
            count += 1
        return count / (time.perf_counter() - first)

    with ThreadPoolExecutor(len(workload.clients())) as pool:
        rates = [(statement.__name__, pool.submit(client, seed, statement, pause)) for seed, (statement, pause) in enumerate(workload.clients())]
        try:
            for tenth in range(1, 11):
                seen = {kind: len(times) for kind, times in latencies.items()}
                time.sleep(seconds / 10)
                if system.monitored:
                    recent = ", ".join(f"{kind} {percentiles(times[seen[kind]:])}" for kind, times in latencies.items())
                    print(f"  {name} at {tenth * seconds / 10:.0f} s: {resources(system.monitored, cursor)}; {recent}", flush=True)
        finally:
            stop.set()
    for kind, times in latencies.items():
        rate = sum(rate.result() for of, rate in rates if of == kind)
        print(f"{name:8} {kind:10} p50 / p99 {percentiles(times):>20} ms {rate:8.2f} per second", flush=True)
    workload.verify(cursor)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--systems", default="serve,cluster,duckdb,mariadb")
    parser.add_argument("--rows", type=int, default=2_000_000)
    parser.add_argument("--seconds", type=float, default=60)
    args = parser.parse_args()
    work = fresh(args.work.resolve() / "mixed")
    work.mkdir(parents=True)
    for name in args.systems.split(","):
        with started(name, args.stoa, work / name) as system:
            measure(name, system, args.rows, args.seconds)


if __name__ == "__main__":
    main()
