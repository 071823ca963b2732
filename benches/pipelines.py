"""Measures pipelines: load rate, memory, CPU per message, message latency and the effect on dashboard queries.

Needs a binary with Kafka support, Linux, and duckdb, PyMySQL and confluent-kafka from PyPI. The part `kafka` starts Apache's
broker, which needs Java, Maven and pytest. The other parts use librdkafka's mock cluster, which leaves more CPU to Stoa.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from statistics import median, quantiles
from typing import Any

import duckdb
from confluent_kafka import Producer

from cpu_clock import cpu_seconds

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "ci/pipelines/tests"))

import apache_kafka
import harness
from brokers import QUIET, MockCluster

TABLE = "CREATE TABLE t (id BIGINT {}, ts TIMESTAMP, country TEXT, page TEXT, ms INT, price DECIMAL(9,2), SORT KEY (ts))"
ROWS = """SELECT i AS id, TIMESTAMP '2026-01-01' + INTERVAL (i) SECOND AS ts, concat('c', i * 7919 % 53) AS country,
    concat('/product/', i * i % 10007) AS page, CAST(random() * 1000 AS INT) AS ms, CAST(random() * 500 AS DECIMAL(9,2)) AS price
    FROM generate_series({}, {}) g(i)"""
CLAUSES = {
    "csv": "FIELDS TERMINATED BY ',' IGNORE 1 LINES",
    "json": "FORMAT JSON",
    "parquet": "FORMAT PARQUET",
}
# Format, files per million rows (0: a single file) and key.
SHAPES = [
    ("csv", 0, ""),
    ("csv", 50, ""),
    ("csv", 2, "PRIMARY KEY"),
    ("json", 2, ""),
    ("parquet", 2, ""),
]
DASHBOARD = [
    "SELECT country, count(*), avg(ms) FROM {} GROUP BY 1",
    "SELECT page, sum(price) FROM {} WHERE ms > 500 GROUP BY 1 ORDER BY 2 DESC LIMIT 10",
    "SELECT date_trunc('day', ts), count(*) FROM {} WHERE country = 'c7' GROUP BY 1",
]
PARTITIONS = 4


def generate(folder: Path, kind: str, rows: int, files: int) -> list[str]:
    folder.mkdir()
    paths = [f"{folder}/{number:05}.{kind}" for number in range(files)]
    for number, path in enumerate(paths):
        duckdb.sql(
            f"COPY ({ROWS.format(rows * number // files, rows * (number + 1) // files - 1)}) TO '{path}'"
        )
    os.sync()
    return paths


def command(data: Path, verb: str, *arguments: str) -> str:
    return subprocess.run(
        [harness.STOA, verb, "--data", str(data), *arguments],
        check=True,
        capture_output=True,
        text=True,
    ).stdout


def timed_load(work: Path, setup: str, rows: int, arguments: list[str]) -> float:
    data = work / "data"
    command(data, "sql", "-c", setup)
    began = time.perf_counter()
    command(data, *arguments)
    seconds = time.perf_counter() - began
    assert (
        command(
            data, "sql", "--format", "csv", "-c", "SELECT count(*), sum(id) FROM t"
        ).split()[-1]
        == f"{rows},{rows * (rows - 1) // 2}"
    )
    shutil.rmtree(data)
    return seconds


def rate(work: Path, args: argparse.Namespace) -> None:
    """`stoa load` and a foreground pipeline in turns, including process startup."""
    for kind, per_million, key in SHAPES:
        for rows in (args.rows, 10 * args.rows):
            paths = generate(
                work / "in", kind, rows, max(1, rows * per_million // 1_000_000)
            )
            setup = f"{TABLE.format(key)}; CREATE PIPELINE p AS LOAD DATA FS '{work}/in' INTO TABLE t {CLAUSES[kind]}"
            ways = (["load", "t", *paths], ["sql", "-c", "START PIPELINE p FOREGROUND"])
            load, pipeline = map(
                median,
                zip(
                    *(
                        [timed_load(work, setup, rows, way) for way in ways]
                        for _ in range(args.rounds)
                    ),
                    strict=True,
                ),
            )
            print(
                f"{kind} {key}, {len(paths)} files, {rows:,} rows: load {load:.2f} s, pipeline {pipeline:.2f} s, rate {load / pipeline:.2f}"
            )
            shutil.rmtree(work / "in")


@contextmanager
def server(work: Path, shape: str, sources: list[str]) -> Iterator[Any]:
    with (
        tempfile.TemporaryDirectory(dir=work) as folder,
        closing(harness.Stoa(Path(folder), sources)) as stoa,
    ):
        if shape == "cluster":
            stoa.start_cluster(1, 2)
        else:
            stoa.start_node("serve")
        stoa.sql(TABLE.format(""))
        yield stoa


def message(number: int) -> str:
    ts = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
    return json.dumps(
        {
            "id": number,
            "ts": ts,
            "country": f"c{number % 53}",
            "page": f"/product/{number % 10007}",
            "ms": number % 1000,
            "price": 1,
        }
    )


def drain(stoa: Any, title: str, rows: int) -> None:
    """Runs the pipeline, and prints the peak anonymous memory of each node. Mapped segments are page cache, and do not count."""
    peaks, began = [0] * len(stoa.nodes), time.perf_counter()
    stoa.sql("START PIPELINE p")
    while stoa.value("SELECT count(*) FROM t") < rows:
        assert time.perf_counter() - began < 600, stoa.logs()
        for _ in range(20):
            sizes = [
                re.findall(
                    r"RssAnon:\s*(\d+)",
                    Path(f"/proc/{node.process.pid}/status").read_text(),
                )[0]
                for node in stoa.nodes
            ]
            peaks = [
                max(peak, int(size) >> 10)
                for peak, size in zip(peaks, sizes, strict=True)
            ]
            time.sleep(0.01)
    print(f"{title}, {rows:,} rows: {peaks} MiB, {time.perf_counter() - began:.1f} s")


def memory(work: Path, args: argparse.Namespace) -> None:
    for shape in ("serve", "cluster"):
        for rows in (args.rows, 10 * args.rows):
            with server(work, shape, []) as stoa:
                generate(stoa.files / "in", "csv", rows, max(1, rows // 100_000))
                stoa.sql(
                    f"CREATE PIPELINE p AS LOAD DATA FS '{stoa.files}/in' INTO TABLE t {CLAUSES['csv']}"
                )
                drain(stoa, f"{shape}, files", rows)
        for rows in (args.rows // 4, 10 * args.rows // 4):
            with MockCluster() as kafka, server(work, shape, kafka.allowed) as stoa:
                # The mock retains 5 MiB per partition, after compression.
                topic, values = (
                    kafka.new_topic(32),
                    [message(number) for number in range(args.rows // 128)],
                )
                producer = kafka.producer("zstd")
                for part in range(rows // len(values)):
                    for value in values:
                        producer.produce(topic, value, partition=part % 32)
                    producer.flush()
                stoa.sql(
                    f"CREATE PIPELINE p AS LOAD DATA KAFKA '{kafka.address}/{topic}' INTO TABLE t FORMAT JSON"
                )
                drain(stoa, f"{shape}, Kafka", rows - rows % len(values))


def backlog_cost(
    stoa: Any, source: str, clauses: str, rows: int
) -> tuple[float, float]:
    """The CPU seconds and the elapsed seconds of loading a topic."""
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA {source} INTO TABLE t {clauses}")
    used, began = sum(cpu_seconds(stoa.pids())), time.perf_counter()
    stoa.sql("START PIPELINE p FOREGROUND")
    cost = sum(cpu_seconds(stoa.pids())) - used, time.perf_counter() - began
    assert stoa.sql("SELECT count(*), sum(id) FROM t") == [
        (rows, rows * (rows - 1) // 2)
    ]
    return cost


def kafka(work: Path, args: argparse.Namespace) -> None:
    """Loads a backlog from Apache Kafka, with one row per message. The broker's CPU time does not count."""
    with apache_kafka.running(work) as broker:
        for kind, codec, clauses in [
            ("csv", "none", "FIELDS TERMINATED BY ','"),
            ("json", "none", "FORMAT JSON"),
            ("json", "zstd", "FORMAT JSON"),
        ]:
            topic, size = broker.new_topic(PARTITIONS), 0
            # A file must fit into the producer's queue.
            for number, path in enumerate(
                generate(
                    work / topic,
                    kind,
                    args.rows,
                    PARTITIONS * (args.rows // 200_000 + 1),
                )
            ):
                values = (
                    Path(path).read_bytes().splitlines()[1 if kind == "csv" else 0 :]
                )
                broker.produce(topic, values, number % PARTITIONS, codec)
                size += sum(map(len, values))
            shutil.rmtree(work / topic)
            for shape in ("serve", "cluster"):
                costs = []
                for _ in range(args.rounds):
                    with server(work, shape, broker.allowed) as stoa:
                        costs.append(
                            backlog_cost(stoa, broker.source(topic), clauses, args.rows)
                        )
                cpu, elapsed = map(median, zip(*costs, strict=True))
                rates = f"{args.rows / cpu:,.0f} messages per CPU second, {args.rows / elapsed:,.0f} per second"
                print(
                    f"{shape}, {kind} of {size // args.rows} bytes, compression {codec}: {rates}"
                )


def produce(address: str, topic: str, per_second: int) -> None:
    producer, began, sent = (
        Producer(QUIET | {"bootstrap.servers": address}),
        time.monotonic(),
        0,
    )
    while True:
        while sent < (time.monotonic() - began) * per_second:
            producer.produce(topic, message(sent), partition=sent % PARTITIONS)
            sent += 1
        producer.poll(0)
        time.sleep(0.01)


def refresh_times(cursor: Any, table: str, seconds: float) -> list[float]:
    times, end = [], time.perf_counter() + seconds
    while (began := time.perf_counter()) < end:
        for query in DASHBOARD:
            cursor.execute(query.format(table))
        times.append(time.perf_counter() - began)
        time.sleep(random.uniform(0, 0.04))
    return times


def latencies(cursor: Any, producer: Any, topic: str, seconds: float) -> list[float]:
    """From handing a marked message to the producer until a query has returned it."""
    sent: dict[int, float] = {}
    times, number, end = [], 0, time.perf_counter() + seconds
    while sent or time.perf_counter() < end:
        assert time.perf_counter() < end + 60, "messages did not arrive"
        if time.perf_counter() < end:
            number -= 1
            sent[number] = time.perf_counter()
            producer.produce(topic, message(number), partition=number % PARTITIONS)
        time.sleep(0.01)
        cursor.execute(f"SELECT id FROM t WHERE id <= {max(sent, default=number)}")
        times += [
            time.perf_counter() - sent.pop(found)
            for (found,) in cursor.fetchall()
            if found in sent
        ]
    return times


def summary(times: list[float]) -> str:
    cuts = quantiles(times, n=100, method="inclusive")
    return f"p50 {1000 * cuts[49]:.0f} ms, p99 {1000 * cuts[98]:.0f} ms of {len(times)}"


@contextmanager
def streaming(stoa: Any, address: str, topic: str, per_second: int) -> Iterator[None]:
    rows = stoa.value("SELECT count(*) FROM t")
    stream = multiprocessing.get_context("spawn").Process(
        target=produce, args=(address, topic, per_second), daemon=True
    )
    stoa.sql("START PIPELINE p")
    stream.start()
    harness.eventually(
        lambda: stoa.value("SELECT count(*) FROM t") > rows + per_second // 2
    )
    yield
    assert (
        stream.is_alive()
        and stoa.value(
            "SELECT lag FROM information_schema.pipelines WHERE state = 'Running'"
        )
        < per_second
    )
    stream.kill()
    stoa.sql("STOP PIPELINE p")


def steady(work: Path, args: argparse.Namespace) -> None:
    """Idle and busy periods alternate. Idle queries read a copy of the table that is never written, so they pay nothing for the ingest."""
    for shape in ("serve", "cluster"):
        for per_second in (1000, 10_000):
            with (
                MockCluster() as kafka,
                server(work, shape, kafka.allowed) as stoa,
                stoa.server.connect("stoa") as connection,
            ):
                topic, cursor = kafka.new_topic(PARTITIONS), connection.cursor()
                stoa.sql("CREATE TABLE unchanged LIKE t")
                for table in ("t", "unchanged"):
                    stoa.sql(f"INSERT INTO {table} {ROWS.format(0, args.rows - 1)}")
                    refresh_times(cursor, table, 0.3)
                stoa.sql(
                    f"CREATE PIPELINE p AS LOAD DATA KAFKA '{kafka.address}/{topic}' BATCH_INTERVAL 100 INTO TABLE t FORMAT JSON"
                )
                kafka.produce(topic, [message(0)])
                with streaming(stoa, kafka.address, topic, per_second):
                    delays = latencies(cursor, kafka.producer(), topic, args.seconds)
                idle, busy = [], []
                for _ in range(args.rounds):
                    idle += refresh_times(
                        cursor, "unchanged", args.seconds / args.rounds / 2
                    )
                    with streaming(stoa, kafka.address, topic, per_second):
                        busy += refresh_times(cursor, "t", args.seconds / args.rounds)
                print(
                    f"{shape}, {per_second:,} messages per second: latency {summary(delays)}"
                )
                print(
                    f"  dashboard: idle {summary(idle)}; busy {summary(busy)}; ratio {median(busy) / median(idle):.2f}"
                )


def main() -> None:
    parts = {part.__name__: part for part in (rate, memory, kafka, steady)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("stoa", type=Path)
    parser.add_argument("--only", choices=parts)
    parser.add_argument(
        "--rows",
        type=int,
        default=2_000_000,
        help="rate and memory also use ten times as many",
    )
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=15)
    args = parser.parse_args()
    harness.STOA = str(args.stoa.resolve())
    for name in [args.only] if args.only else parts:
        with tempfile.TemporaryDirectory() as work:
            parts[name](Path(work), args)


if __name__ == "__main__":
    main()
