"""Measures a mirror of PostgreSQL: the first copy, a backlog, the lag under pgbench, and one large transaction.

Needs Linux, PostgreSQL, PyMySQL and psycopg. STOA names the binary.
"""

from __future__ import annotations

import argparse
import importlib
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from statistics import median, quantiles
from typing import Any

from cpu_clock import cpu_seconds

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / f"ci/{name}/tests") for name in ("pipelines", "mirror")]
harness, postgres, sources = map(importlib.import_module, ("harness", "postgres", "sources"))

TABLE = "CREATE TABLE t (id bigint PRIMARY KEY, tenant int, amount numeric(12,2), created timestamp, status text, note text)"
ROWS = "INSERT INTO t SELECT i, 1000 * random() ^ 3, i % 9973 / 100.0, timestamp '2024-01-01' + i * interval '1 s', 's' || i % 5, md5(i::text)"


@contextmanager
def deployment(shape: str, env: dict[str, str] | None = None) -> Iterator[tuple[Any, Any]]:
    with postgres.postgresql(settings=["shared_buffers=512MB", "max_wal_size=8GB"]) as server, tempfile.TemporaryDirectory() as folder:
        source = sources.Source(server)
        with closing(harness.Stoa(Path(folder), [source.allowed], env)) as stoa:
            stoa.start_node("serve") if shape == "serve" else stoa.start_cluster(1, 2)
            yield source, source.mirror(stoa)


def timed(stoa: Any, work: Callable[[], Any]) -> tuple[float, float]:
    """Elapsed seconds, and CPU seconds of all Stoa processes."""
    began, cpu = time.monotonic(), sum(cpu_seconds(stoa.pids()))
    work()
    return time.monotonic() - began, sum(cpu_seconds(stoa.pids())) - cpu


def copy(shape: str, rows: int) -> str:
    with deployment(shape) as (source, mirror):
        source.sql(TABLE, f"{ROWS} FROM generate_series(1, {rows}) i", "VACUUM t")
        with source.connect() as connection, connection.cursor().copy("COPY t TO STDOUT CSV") as lines:
            (mirror.stoa.files / "t.csv").write_bytes(b"".join(lines))
        ratios = []
        for _ in range(3):
            mirror.sql(TABLE)
            csv = timed(mirror.stoa, lambda: mirror.sql("COPY t FROM 't.csv' (HEADER false)"))
            mirror.sql("DROP TABLE t")
            own = timed(mirror.stoa, mirror.start)
            export = timed(
                mirror.stoa,
                lambda: source.server.run("psql", *source.server.options, "-qc", "COPY t TO STDOUT", source.name, stdout=subprocess.DEVNULL),
            )
            ratios.append((own[0] / csv[0], own[1] / csv[1], export[0] / csv[0]))
            mirror.sql("DROP PIPELINE m")
            mirror.sql("DROP TABLE t")
    return "first copy / CSV load: {:.2f} of the time, {:.2f} of the CPU; PostgreSQL's export alone: {:.2f}".format(
        *map(median, zip(*ratios, strict=True))
    )


def backlog(shape: str, rows: int) -> str:
    """Transactions that each update 1,000 scattered rows."""
    with deployment(shape) as (source, mirror):
        peer = sources.Source(source.server)
        source.sql(
            TABLE,
            f"{ROWS} FROM generate_series(1, {rows}) i",
            "CREATE PUBLICATION p FOR TABLE t",
            "SELECT pg_create_logical_replication_slot('s', 'pgoutput')",
        )
        address = f"host={harness.HOST} port={source.server.port} user=postgres dbname={source.name}"
        peer.sql(TABLE, f"CREATE SUBSCRIPTION s CONNECTION '{address}' PUBLICATION p WITH (create_slot = false)", user="postgres")
        harness.eventually(lambda: peer.sql("SELECT srsubstate FROM pg_subscription_rel", user="postgres"), [("r",)], timeout=600)
        peer.sql("ALTER SUBSCRIPTION s DISABLE", user="postgres")
        mirror.start()
        mirror.sql("STOP PIPELINE m")
        step = rows // 1000
        source.sql(
            *(f"UPDATE t SET tenant = -1 WHERE id = ANY (ARRAY(SELECT generate_series({first}, {rows}, {step})))" for first in range(1, step + 1))
        )
        [(end,)] = source.sql("SELECT pg_logical_emit_message(true, '', '')::text")
        own = timed(mirror.stoa, mirror.resume)[1]
        mirror.check("t", columns="count(*), sum(tenant)")
        peer.sql("ALTER SUBSCRIPTION s ENABLE", user="postgres")
        harness.eventually(lambda: peer.sql(f"SELECT latest_end_lsn >= '{end}' FROM pg_stat_subscription", user="postgres"), [(True,)], timeout=600)
        [(worker,)] = peer.sql("SELECT pid FROM pg_stat_subscription", user="postgres")
        [theirs] = cpu_seconds([worker])
    return f"backlog: {own / rows * 1e6:.1f} us of CPU per row, {own / theirs:.2f} of a subscription's worker"


def lag(shape: str, seconds: int = 20) -> str:
    """From a commit in the source until a query in Stoa sees it."""
    with deployment(shape) as (source, mirror):
        server = source.server
        lags: list[float] = []
        server.run("pgbench", *server.options, "-iq", "-s4", source.name, stderr=subprocess.DEVNULL)
        source.sql(*(f"ALTER TABLE pgbench_{name} OWNER TO mirror" for name in ("accounts", "tellers", "branches", "history")), user="postgres")
        source.sql("ALTER TABLE pgbench_history REPLICA IDENTITY FULL", "CREATE TABLE probe (id int PRIMARY KEY)")
        mirror.start()
        report: list[str] = []
        options = [*server.options, "-n", "-Mprepared", "-c4", "-R1000", f"-T{seconds}", source.name]
        load = threading.Thread(target=lambda: report.append(server.run("pgbench", *options).stdout))
        load.start()
        with source.connect() as writer, mirror.stoa.server.connect("stoa") as connection, connection.cursor() as reader:
            written: list[float] = []
            while load.is_alive() or len(lags) < len(written):
                if load.is_alive():
                    writer.execute(f"INSERT INTO probe VALUES ({len(written)})")
                    written.append(time.monotonic())
                reader.execute("SELECT count(*) FROM probe")
                lags += [time.monotonic() - began for began in written[len(lags) : reader.fetchone()[0]]]
                time.sleep(0.01)
    rate = float(report[0].split("tps = ")[1].split()[0])
    return f"lag at {rate:.0f} transactions per second: median {median(lags) * 1e3:.0f} ms, p99 {quantiles(lags, n=100)[98] * 1e3:.0f} ms"


def large(shape: str, rows: int) -> str:
    with deployment(shape, {"STOA_MEMORY_LIMIT": "256MiB"}) as (source, mirror):
        source.sql("CREATE TABLE t (id bigint PRIMARY KEY, n int, status text)")
        mirror.start()
        source.sql(f"INSERT INTO t SELECT i, i % 1000, 's' || i % 5 FROM generate_series(1, {rows}) i")
        elapsed, _ = timed(mirror.stoa, lambda: mirror.sync(timeout=280))
        statuses = [Path(f"/proc/{node.process.pid}/status").read_text() for node in mirror.stoa.nodes]
        peak = max(int(status.split("VmHWM:")[1].split()[0]) for status in statuses)
        mirror.check("t", columns="count(*), sum(n)")
    return f"one transaction of {rows:,} rows under 256 MiB: {elapsed:.0f} s, at most {peak / 1024:.0f} MiB resident in a process"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shape", choices=["serve", "cluster"], default="serve")
    parser.add_argument("--rows", type=int, default=300_000, help="of the backlog; the copy has ten times as many")
    parser.add_argument("--only", choices=["copy", "backlog", "lag", "large"], action="append")
    args = parser.parse_args()
    runs: dict[str, Callable[[], str]] = {
        "copy": lambda: copy(args.shape, 10 * args.rows),
        "backlog": lambda: backlog(args.shape, args.rows),
        "lag": lambda: lag(args.shape),
        "large": lambda: large(args.shape, 10_000_000),
    }
    for name in args.only or runs:
        print(runs[name](), flush=True)


if __name__ == "__main__":
    main()
