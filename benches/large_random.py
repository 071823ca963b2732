#!/usr/bin/env python3
"""Random queries over large tables: the answers and times of Stoa beside those of DuckDB.

usage: large_random.py --work FOLDER [--stoa target/release/stoa] [--seeds 0:300] [--engines stoa,limited,cluster] [--slowest 10]
                       [--changed]

Stoa runs in a data directory, in one with little memory, and on two leaves. A seed is one query of suites/generated.py. Each wrong answer
and each error is printed with its seed, and makes the exit code 1. The queries that lose most to DuckDB are listed at the end.
With --changed the tables have keys, deleted rows and rows in memory.
pip install duckdb pyarrow
"""

import argparse
import math
import pathlib
import subprocess
import sys
import time
from typing import Any

import duckdb
import pyarrow

import shapes
from suites import generated

# Seconds that are added to both times of a ratio: the ratios of shorter queries are noise.
NOISE = 0.01


class Limited(shapes.Stoa):
    """A data directory, with less memory than many of the queries need."""

    def __init__(self, args: argparse.Namespace) -> None:
        super().__init__(argparse.Namespace(**{**vars(args), "work": args.work / "limited"}))

    def query(self, text: str) -> pyarrow.Table:
        if "--memory-limit" not in self.options:
            self.options += ["--memory-limit", "48MiB"]
        return super().query(text)


ENGINES: dict[str, type[shapes.Stoa]] = {"stoa": shapes.Stoa, "limited": Limited, "cluster": shapes.OnCluster}


def fingerprint(rows: pyarrow.Table, expected: pyarrow.Schema) -> tuple[Any, ...]:
    """Of rows in any order: their number, a hash of their exact values, and a sum of each other column, weighted by these."""
    exact, sums = ["0"], []
    for at, field in enumerate(expected):
        if pyarrow.types.is_floating(field.type):
            sums += [f"count(c{at})", f"coalesce(sum(abs(c{at}::DOUBLE) * (1 + row % 16)), 0)"]
        else:
            is_number = pyarrow.types.is_integer(field.type) or pyarrow.types.is_decimal(field.type)
            exact.append(f"c{at}::{'DECIMAL(38, 4)' if is_number else 'VARCHAR'}")
    relation = duckdb.from_arrow(rows.rename_columns([f"c{at}" for at in range(rows.num_columns)]))
    return tuple(relation.project(f"*, hash({', '.join(exact)}) AS row").aggregate(", ".join(["count(*), sum(row)", *sums])).fetchall()[0])


def failure(rows: pyarrow.Table, expected: pyarrow.Table) -> str | None:
    found, right = fingerprint(rows, expected.schema), fingerprint(expected, expected.schema)
    if found[:2] == right[:2] and all(math.isclose(a, b, rel_tol=1e-7) for a, b in zip(found[2:], right[2:], strict=True)):
        return None
    return f"another answer: {rows.num_rows} rows, DuckDB has {expected.num_rows}"


def timed(engine: shapes.Engine, text: str) -> tuple[pyarrow.Table, float]:
    start = time.perf_counter()
    return engine.query(text), time.perf_counter() - start


def load(peer: shapes.DuckDB, engines: list[shapes.Stoa], work: pathlib.Path, changed: bool) -> None:
    for table, keys in generated.KEYS.items():
        file = work / f"{table}.parquet"
        duckdb.sql(f"COPY ({generated.source(table)}) TO '{file}' (FORMAT parquet)")
        peer.load(table, file)
        for engine in engines:
            engine.load(table, file)
            if changed:
                execute(engine, f"CREATE OR REPLACE TABLE {table} ({keys}) AS SELECT * FROM {table}")
    for change in generated.CHANGES if changed else []:
        peer.connection.execute(change)
        for engine in engines:
            execute(engine, change)


def execute(engine: shapes.Stoa, statement: str) -> None:
    subprocess.run([engine.stoa, "sql", *engine.options, "-c", statement], check=True, stdout=subprocess.DEVNULL)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--seeds", default="0:300")
    parser.add_argument("--engines", default="stoa,limited,cluster")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--slowest", type=int, default=10)
    parser.add_argument("--changed", action="store_true")
    parser.set_defaults(layout=None)
    args = parser.parse_args()
    (args.work / "limited").mkdir(parents=True, exist_ok=True)
    peer, engines = shapes.DuckDB(args), {name: ENGINES[name](args) for name in args.engines.split(",")}
    load(peer, list(engines.values()), args.work, args.changed)
    times: dict[str, list[tuple[float, float, int]]] = {name: [] for name in engines}
    failures = 0
    for seed in range(*map(int, args.seeds.split(":"))):
        text = generated.Queries(seed).query()
        expected, theirs = timed(peer, text)
        for name, engine in engines.items():
            try:
                rows, ours = timed(engine, text)
                times[name].append((ours, theirs, seed))
                # An error may have cut the rows short.
                wrong = (differs := failure(rows, expected)) and (engine.end() or differs)
            except RuntimeError as error:
                wrong = str(error)
            # A partition of a window has to fit memory.
            if wrong and not (name == "limited" and "(in a window)" in wrong):
                failures += 1
                print(f"seed {seed}, {name}: {wrong}\n  {text}", flush=True)
    for name, engine in engines.items():
        engine.end()
        ours, theirs = (sum(each[at] for each in times[name]) for at in (0, 1))
        print(f"{name}: {len(times[name])} queries in {ours:.1f} s, DuckDB {theirs:.1f} s")
        for ours, theirs, seed in sorted(times[name], key=lambda each: (each[1] + NOISE) / (each[0] + NOISE))[:args.slowest]:
            print(f"  seed {seed}: {ours * 1e3:.0f} ms, DuckDB {theirs * 1e3:.0f} ms")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
