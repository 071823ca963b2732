#!/usr/bin/env python3
"""Suites of other shapes than TPC-H on Stoa and its peers, on one machine, in one run.

usage: shapes.py SUITE --work FOLDER [--stoa target/release/stoa] [--scale 1] [--runs 3] [--threads 2] [--engines stoa,duckdb] [--only TEXT]
                 [--queries FILE] [--layout star|tpch|tpcds|events]

SUITE is star, groups, events, windows, rides, logs, films, payments, nested, or a folder with Parquet files and `queries/*.sql`, such as one that
suites/tpcds.py makes. FILE has other queries for the same tables, each below a line `-- name`: suites/reports.sql has some for those of TPC-H.
Engines are stoa, cluster (Stoa with two leaves), duckdb and chdb: all read the same files into storage of their own. A
query runs once on each engine to warm up, then RUNS times, the engines taking turns; the best counts, until the last row is there. Answers
are compared with those of DuckDB. pip install duckdb pyarrow chdb
"""

import argparse
import atexit
import datetime
import decimal
import importlib
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any, Protocol

import duckdb
import pyarrow
import pyarrow.parquet

from files import fresh as fresh
from suites.layouts import SHARD_KEYS, declaration
from suites.suite import Suite

MAX_COMPARED_ROWS = 200_000
"""Larger results are compared by row and column count only."""


class Engine(Protocol):
    """`query` gives the rows of a query, `run` drops them."""

    def load(self, table: str, file: pathlib.Path) -> None: ...

    def query(self, text: str) -> pyarrow.Table: ...

    def run(self, text: str) -> None: ...


class Stoa:
    """One process, which reads statements from a pipe. Rows that are measured are counted in it, as those of the peers, which run in this
    process, need no pipe either."""

    def __init__(self, args: argparse.Namespace, data: pathlib.Path | None = None) -> None:
        self.stoa = args.stoa
        self.layout = args.layout
        self.options = ["--data", str(data or fresh(args.work / "stoa")), "--threads", str(args.threads)]
        self.process: subprocess.Popen[bytes] | None = None
        self.format = ""

    def load(self, table: str, file: pathlib.Path) -> None:
        def stoa(command: str, *arguments: str | pathlib.Path) -> None:
            subprocess.run([self.stoa, command, *self.options, *arguments], check=True, stdout=subprocess.DEVNULL)

        if not self.layout:
            return stoa("load", table, file, "--create")
        # A cluster does not read the files of its clients, so that the columns come from a table with the first row.
        with tempfile.NamedTemporaryFile(suffix=".parquet") as first:
            pyarrow.parquet.write_table(pyarrow.table(next(pyarrow.parquet.ParquetFile(file).iter_batches(1))), first.name)
            stoa("load", "loaded", first.name, "--create")
        stoa("sql", "-c", f"CREATE {declaration(self.layout, table)} AS SELECT * FROM loaded LIMIT 0; DROP TABLE loaded")
        return stoa("load", table, file)

    def send(self, text: str, output: str) -> subprocess.Popen[bytes]:
        """Gives a statement to a process that writes this format."""
        if self.process is not None and self.format != output:
            self.end()
        if self.process is None:
            command = [self.stoa, "sql", *self.options, "--format", output, "-f", "-"]
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            self.format = output
        assert self.process.stdin
        self.process.stdin.write(text.encode() + b";\n")
        self.process.stdin.flush()
        return self.process

    def end(self) -> str:
        """Ends the process: what it said of errors."""
        process, self.process = self.process, None
        return process.communicate()[1].decode().strip() if process else ""

    def query(self, text: str) -> pyarrow.Table:
        process = self.send(text, "arrow")
        try:
            with pyarrow.ipc.open_stream(process.stdout) as reader:
                return reader.read_all()
        except (pyarrow.ArrowInvalid, OSError):
            raise RuntimeError(self.end()) from None

    def run(self, text: str) -> None:
        process = self.send(text, "none")
        assert process.stdout
        if not process.stdout.readline():
            raise RuntimeError(self.end())


class OnCluster(Stoa):
    """The same on a coordinator and two leaves, which share the machine's processors."""

    def __init__(self, args: argparse.Namespace, data: pathlib.Path | None = None) -> None:
        super().__init__(args, data)
        self.cluster: Any = importlib.import_module("cluster").Cluster(args.stoa, data or fresh(args.work / "cluster"), 1, 2)
        atexit.register(self.cluster.stop)
        self.options = ["--connect", self.cluster.connect()]


class DuckDB:
    """A database file."""

    def __init__(self, args: argparse.Namespace) -> None:
        self.connection = duckdb.connect(str(fresh(args.work / "duck.db")), config={"threads": args.threads})

    def load(self, table: str, file: pathlib.Path) -> None:
        self.connection.execute(f"CREATE TABLE {table} AS SELECT * FROM read_parquet('{file}')")

    def query(self, text: str) -> pyarrow.Table:
        return self.connection.sql(text).to_arrow_table()

    def run(self, text: str) -> None:
        self.query(text)


class ChDB:
    """MergeTree tables."""

    def __init__(self, args: argparse.Namespace) -> None:
        self.session = importlib.import_module("chdb.session").Session(str(fresh(args.work / "chdb")))
        self.session.query(f"SET max_threads = {args.threads}")
        self.session.query("SET schema_inference_make_columns_nullable = 'auto'")
        self.session.query("CREATE DATABASE d ENGINE = Atomic")
        self.session.query("USE d")

    def load(self, table: str, file: pathlib.Path) -> None:
        source = f"SELECT * FROM file('{file}', Parquet)"
        self.session.query(f"CREATE TABLE {table} ENGINE = MergeTree ORDER BY tuple() AS {source}")

    def query(self, text: str) -> pyarrow.Table:
        return pyarrow.ipc.open_stream(self.session.query(text, "ArrowStream").bytes()).read_all()

    def run(self, text: str) -> None:
        self.session.query(text, "Null")


ENGINES: dict[str, Callable[[argparse.Namespace], Engine]] = {"stoa": Stoa, "cluster": OnCluster, "duckdb": DuckDB, "chdb": ChDB}


def files(suite: Suite, scale: float, folder: pathlib.Path) -> dict[str, pathlib.Path]:
    """The Parquet files of a suite, made if they are not there."""
    folder.mkdir(parents=True, exist_ok=True)
    found = {}
    for table in suite.tables:
        found[table] = folder / f"{table}.parquet"
        if not found[table].exists():
            print(f"making {found[table]}", file=sys.stderr)
            duckdb.sql(f"COPY ({suite.source(table, scale)}) TO '{found[table]}' (FORMAT parquet)")
    return found


def open_suite(name: str, scale: float, work: pathlib.Path) -> tuple[dict[str, pathlib.Path], dict[str, str]]:
    """Tables with their files, and queries."""
    folder = pathlib.Path(name)
    if folder.is_dir():
        queries = {path.stem: path.read_text().strip().rstrip(";") for path in sorted(folder.glob("queries/*.sql"))}
        return {path.stem: path for path in sorted(folder.glob("*.parquet"))}, queries
    suite: Suite = importlib.import_module(f"suites.{name}").SUITE
    return files(suite, scale, work / f"{name}-{scale:g}"), suite.queries


def named_queries(file: pathlib.Path) -> dict[str, str]:
    """The queries of a file, by the comment above each."""
    parts = (part.partition("\n") for part in ("\n" + file.read_text()).split("\n-- ")[1:])
    return {name: text.strip().rstrip(";") for name, _, text in parts if text.strip()}


def plain(value: Any) -> Any:
    if isinstance(value, (bool, int, float, decimal.Decimal)):
        return float(value)
    if isinstance(value, datetime.datetime):
        return value.replace(tzinfo=None).isoformat()
    return value if value is None else str(value)


def close(a: Any, b: Any) -> bool:
    if isinstance(a, float) and isinstance(b, float):
        return a == b or math.isclose(a, b, rel_tol=1e-6, abs_tol=1e-6) or (math.isnan(a) and math.isnan(b))
    return bool(a == b)


def same(mine: pyarrow.Table, other: pyarrow.Table) -> bool:
    """Whether two answers have the same rows, in whatever order."""
    def rows(table: pyarrow.Table) -> list[tuple[Any, ...]]:
        columns = [[plain(value) for value in column.to_pylist()] for column in table.columns]
        return sorted(zip(*columns, strict=True), key=lambda row: [f"{v:.4g}" if isinstance(v, float) else str(v) for v in row])

    if (mine.num_rows, mine.num_columns) != (other.num_rows, other.num_columns):
        return False
    if mine.num_rows > MAX_COMPARED_ROWS:
        return True
    return all(close(a, b) for left, right in zip(rows(mine), rows(other), strict=True) for a, b in zip(left, right, strict=True))


def measure(text: str, engines: dict[str, Engine], runs: int) -> tuple[dict[str, float | None], str]:
    """Seconds by engine, and what is to be said of the answers."""
    times: dict[str, float | None] = {}
    answers = {}
    remarks = []
    for name, engine in engines.items():
        try:
            answers[name] = engine.query(text)
            times[name] = math.inf
        except (RuntimeError, duckdb.Error) as error:
            times[name] = None
            remarks.append(f"{name}: {str(error).splitlines()[0][:160] if str(error) else type(error).__name__}")
    for turn in range(runs + 1):
        for name, known in times.items():
            if known is not None:
                began = time.perf_counter()
                engines[name].run(text)
                times[name] = min(known, time.perf_counter() - began) if turn else math.inf
    if "duckdb" in answers:
        remarks += [f"{name} has another answer" for name, answer in answers.items() if not same(answer, answers["duckdb"])]
    return times, "; ".join(remarks)


def summary(results: dict[str, dict[str, float | None]]) -> None:
    """Sums over the queries that Stoa and the peer run."""
    for peer in {name for times in results.values() for name in times} - {"stoa"}:
        both = {query: (times["stoa"], times[peer]) for query, times in results.items() if times.get("stoa") and times.get(peer)}
        if both:
            ratios = {query: mine / other for query, (mine, other) in both.items() if mine and other}
            worst = max(ratios, key=lambda query: ratios[query])
            mean = math.exp(sum(map(math.log, ratios.values())) / len(ratios))
            total = [sum(pair[side] or 0 for pair in both.values()) for side in (0, 1)]
            print(f"\n{len(both)} queries: stoa {total[0]:.3f} s, {peer} {total[1]:.3f} s: {total[0] / total[1]:.2f} of its time, "
                  f"geometric mean {mean:.2f}, worst {ratios[worst]:.2f} ({worst})")


def suite_arguments(usage: str | None) -> argparse.ArgumentParser:
    """The arguments of a script that runs a suite."""
    parser = argparse.ArgumentParser(description=(usage or "").splitlines()[0])
    parser.add_argument("suite")
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--layout", choices=SHARD_KEYS, help="declare Stoa's tables with shard keys and as REFERENCE tables")
    return parser


def main() -> None:
    parser = suite_arguments(__doc__)
    parser.add_argument("--engines", default="stoa,duckdb")
    parser.add_argument("--only", default="", help="queries whose names contain this")
    parser.add_argument("--queries", type=pathlib.Path, help="a file with queries in place of those of the suite")
    args = parser.parse_args()
    if args.suite == "nested":
        os.environ["STOA_NATIVE_TYPES"] = "true"
    tables, queries = open_suite(args.suite, args.scale, args.work)
    queries = named_queries(args.queries) if args.queries else queries
    engines = {name: ENGINES[name](args) for name in args.engines.split(",")}
    for name, engine in engines.items():
        began = time.perf_counter()
        for table, file in tables.items():
            engine.load(table, file)
        print(f"{name} loaded in {time.perf_counter() - began:.2f} s", file=sys.stderr)
    print("| | " + " | ".join(f"{name} ms" for name in engines) + " | |\n" + "|---" * (len(engines) + 2) + "|")
    results = {}
    for query, text in queries.items():
        if args.only in query:
            results[query], remark = measure(text, engines, args.runs)
            cells = ["-" if seconds is None else f"{seconds * 1e3:.1f}" for seconds in results[query].values()]
            print(f"| {query} | " + " | ".join(cells) + f" | {remark} |", flush=True)
    summary(results)


if __name__ == "__main__":
    main()
