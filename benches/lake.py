#!/usr/bin/env python3
"""The cost of Iceberg and Delta Lake tables, as ratios of CPU time in one run.

usage: lake.py --parquet FOLDER --work FOLDER [--parts tpch,deletes,planning] [--runs 5] [--threads 2] [--files 10000]

tpch      TPC-H on both formats, against the same data files as plain Parquet and against chDB's icebergLocal and deltaLakeLocal
deletes   Scans of lineitem with 1% scattered position deletes, against the clean table
planning  A whole query on one partition among FILES files. Files are selected when the scan starts, so "planned in" would omit that

The `tpch_parquet` example of stoa-datasets makes the Parquet files. The tables stay in the work folder for the next run. Each query is warmed
up and then runs RUNS times, the variants taking turns, and the run with the least CPU time counts. Needs Linux. STOA names the binary.
pip install PyMySQL pyarrow 'pyiceberg[sql-sqlite]' deltalake chdb
"""

from __future__ import annotations

import argparse
import importlib
import importlib.util
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

import lake_tables
from cpu_clock import cpu_time

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "ci/pipelines/tests"))
harness = importlib.import_module("harness")

TABLES = ["region", "nation", "supplier", "customer", "part", "partsupp", "orders", "lineitem"]
QUERIES = {path.stem: path.read_text().strip().rstrip(";") for path in sorted((ROOT / "datasets/tpch/queries").glob("q*.sql"))}
# Runs a query, and returns its CPU seconds and its rows.
Variant = Callable[[str], tuple[float, Any]]


def stoa_variant(node: Any, database: str, sources: dict[str, str]) -> Variant:
    """A session in a new database with a view for each source."""
    node.server.sql(f"CREATE DATABASE {database}")
    cursor = node.server.connect(database, ssl_disabled=True).cursor()
    for name, source in sources.items():
        cursor.execute(f"CREATE VIEW {name} AS SELECT * FROM {source}")

    def run(query: str) -> tuple[float, Any]:
        return cpu_time([node.process.pid], lambda: cursor.execute(query)), cursor.fetchall()

    return run


def chdb_variant(session: Any, database: str, sources: dict[str, str]) -> Variant:
    session.query(f"CREATE DATABASE {database}")
    for name, source in sources.items():
        session.query(f"CREATE VIEW {database}.{name} AS SELECT * FROM {source}")

    def run(query: str) -> tuple[float, Any]:
        session.query(f"USE {database}")
        began = time.process_time()
        rows = session.query(query, "JSONCompactEachRow").bytes().splitlines()
        return time.process_time() - began, rows

    return run


def measure(variants: dict[str, Variant], query: str, runs: int) -> dict[str, float]:
    """The least CPU seconds of each variant."""
    counts = {name: len(run(query)[1]) for name, run in variants.items()}
    if len(set(counts.values())) > 1:
        print(f"the numbers of rows differ: {counts}", file=sys.stderr)
    rounds = [{name: run(query)[0] for name, run in variants.items()} for _ in range(runs)]
    return {name: min(seconds[name] for seconds in rounds) for name in variants}


def report(variants: dict[str, Variant], queries: dict[str, str], ratios: list[tuple[str, str]], runs: int) -> None:
    """Prints a Markdown table with the milliseconds of each variant, and the ratios of some pairs."""
    header = ["Query", *(f"{name}, ms" for name in variants), *(f"{one} / {other}" for one, other in ratios)]
    print(f"\n| {' | '.join(header)} |\n{'|---' * len(header)}|")
    totals = dict.fromkeys(variants, 0.0)

    def row(label: str, seconds: dict[str, float]) -> None:
        cells = [f"{value * 1000:.1f}" for value in seconds.values()] + [f"{seconds[one] / seconds[other]:.2f}" for one, other in ratios]
        print(f"| {label} | {' | '.join(cells)} |", flush=True)

    for label, query in queries.items():
        seconds = measure(variants, query, runs)
        totals = {name: totals[name] + seconds[name] for name in totals}
        row(label, seconds)
    row("Total", totals)


def tpch(node: Any, args: argparse.Namespace) -> None:
    folders = {name: lake_tables.cached(args.work / name, partial(lake_tables.both_formats, args.parquet / f"{name}.parquet")) for name in TABLES}

    def sources(pattern: str) -> dict[str, str]:
        return {name: pattern.format(folder) for name, folder in folders.items()}

    patterns = {"Parquet": "'{}/plain/*.parquet'", "Iceberg": "iceberg_scan('{}/iceberg')", "Delta": "delta_scan('{}/delta')"}
    variants = {name: stoa_variant(node, name.lower(), sources(pattern)) for name, pattern in patterns.items()}
    ratios = [("Iceberg", "Parquet"), ("Delta", "Parquet")]
    if importlib.util.find_spec("chdb"):
        session = importlib.import_module("chdb.session").Session()
        session.query(f"SET max_threads = {args.threads}, join_use_nulls = 1")
        for name, pattern in {"Iceberg": "icebergLocal('{}/iceberg')", "Delta": "deltaLakeLocal('{}/delta')"}.items():
            variants[f"chDB {name}"] = chdb_variant(session, name.lower(), sources(pattern))
            ratios.append((name, f"chDB {name}"))
    report(variants, QUERIES, ratios, args.runs)


def deletes(node: Any, args: argparse.Namespace) -> None:
    folder = lake_tables.cached(args.work / "deletes", partial(lake_tables.with_deletes, args.parquet / "lineitem.parquet"))
    names = {"Clean": "clean.metadata.json", "Deletes": "deletes.metadata.json"}
    variants = {name: stoa_variant(node, name.lower(), {"lineitem": f"iceberg_scan('{folder}/{file}')"}) for name, file in names.items()}
    clean, remaining = (run("SELECT count(*) FROM lineitem")[1][0][0] for run in variants.values())
    print(f"\n{clean - remaining} of {clean} rows are deleted")
    queries = {name: QUERIES[name] for name in ("q01", "q06")} | {"sums": "SELECT sum(l_extendedprice), sum(l_quantity) FROM lineitem"}
    report(variants, queries, [("Deletes", "Clean")], args.runs)


def planning(node: Any, args: argparse.Namespace) -> None:
    folder = lake_tables.cached(args.work / f"files{args.files}", partial(lake_tables.many_files, args.files))
    print("\n| Format | First query, CPU ms | Warm query, CPU ms |\n|---|---|---|")
    for name in ("iceberg", "delta"):
        run, query = stoa_variant(node, f"planning_{name}", {}), f"SELECT sum(id) FROM {name}_scan('{folder}/{name}') WHERE part = "
        first, parts = run(f"{query}0")[0], range(1, 4 * args.runs + 1)
        print(f"| {name} | {first * 1000:.1f} | {median(run(f'{query}{part}')[0] for part in parts) * 1000:.1f} |", flush=True)


def main() -> None:
    parts = {part.__name__: part for part in (tpch, deletes, planning)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parquet", type=Path, required=True)
    parser.add_argument("--work", type=lambda text: Path(text).resolve(), required=True)
    parser.add_argument("--parts", default=",".join(parts))
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--files", type=int, default=10_000)
    args = parser.parse_args()
    args.work.mkdir(parents=True, exist_ok=True)
    env = {"STOA_FILES": str(args.work), "STOA_THREADS": str(args.threads)}
    with tempfile.TemporaryDirectory() as scratch, closing(harness.Stoa(Path(scratch), env=env)) as stoa:
        node = stoa.start_node("serve")
        for name in args.parts.split(","):
            parts[name](node, args)


if __name__ == "__main__":
    main()
