#!/usr/bin/env python3
"""Disables each optimizer pass in turn and reports its best speed-up over the benchmark suites.

usage: passes.py --work FOLDER [--stoa target/release/stoa] [--scale 1] [--runs 3] [--threads 2] [--engines stoa,cluster]
                 [--passes NAME,...] [--enough RATIO] [--timeout 60] [SUITE[:FILE...]]...

SUITE is as for shapes.py; the default is every generated suite. Each FILE adds queries, as in `TPCH:benches/suites/reports.sql`.
A pass is timed only on the queries on which it fires. Runs with and without it alternate, and the best time counts. Some passes fire only
on a cluster. pip install duckdb pyarrow
"""

import argparse
import atexit
import csv
import json
import math
import pathlib
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from shapes import OnCluster, Stoa, named_queries, open_suite

SUITES = ["star", "groups", "events", "windows", "rides", "logs", "films", "payments"]


class Timing(NamedTuple):
    speedup: float
    enabled: float
    disabled: float
    query: str


def output(engine: Stoa, sql: str) -> list[str]:
    """Runs a statement in a new session and returns its first column."""
    engine.end()
    done = subprocess.run([engine.stoa, "sql", *engine.options, "--format", "csv", "-c", sql], capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(done.stderr.strip())
    return [row[0] for row in csv.reader(done.stdout.splitlines()[1:])]


def fired(engine: Stoa, sql: str) -> list[str]:
    plan = json.loads("".join(output(engine, f"EXPLAIN (OPTIMIZERS, FORMAT JSON) {sql}")))
    return [report["name"] for report in plan["optimizers"] if report["status"] == "fired"]


def seconds(engine: Stoa, sql: str, disabled: str, timeout: float) -> float:
    """The time of one run, at most `timeout`."""
    if engine.process is None:
        # Both sides include planning.
        engine.run("SET plan_cache = OFF; SELECT 1")
    engine.run(f"SET disabled_optimizers = '{disabled}'; SELECT 1")
    assert engine.process
    timer = threading.Timer(timeout, engine.process.kill)
    began = time.perf_counter()
    timer.start()
    try:
        engine.run(sql)
    except RuntimeError:
        if time.perf_counter() - began < timeout:
            raise
    finally:
        timer.cancel()
    return min(time.perf_counter() - began, timeout)


def compare(engine: Stoa, query: str, sql: str, name: str, args: argparse.Namespace) -> Timing:
    enabled = disabled = math.inf
    seconds(engine, sql, "", args.timeout)
    for _ in range(args.runs):
        enabled = min(enabled, seconds(engine, sql, "", args.timeout))
        disabled = min(disabled, seconds(engine, sql, name, args.timeout))
        if disabled == args.timeout:
            return Timing(disabled / enabled, enabled, disabled, f"{query} (timed out)")
    return Timing(disabled / enabled, enabled, disabled, query)


def measure(engine: Stoa, queries: dict[str, str], timings: dict[str, list[Timing]], args: argparse.Namespace) -> None:
    for name in output(engine, "SHOW OPTIMIZERS WHERE NOT required"):
        if not args.passes or name in args.passes.split(","):
            timings.setdefault(name, [])
    for query, sql in queries.items():
        try:
            names = [name for name in fired(engine, sql) if name in timings]
        except RuntimeError as error:
            print(f"{query}: FAILED: {error}", file=sys.stderr)
            continue
        for name in names:
            if all(timing.speedup < args.enough for timing in timings[name]):
                try:
                    timings[name].append(compare(engine, query, sql, name, args))
                    print(f"{query}: {name} {timings[name][-1].speedup:.2f}", file=sys.stderr)
                except RuntimeError as error:
                    print(f"{query}: {name} FAILED: {error}", file=sys.stderr)


def report(subject: str, timings: dict[str, list[Timing]]) -> None:
    print(f"| {subject} | queries timed | worst speed-up | best speed-up | with, ms | without, ms | best query |\n" + "|---" * 7 + "|")
    for name, found in timings.items():
        if found:
            best = max(found)
            print(f"| {name} | {len(found)} | {min(found).speedup:.2f} | {best.speedup:.2f} "
                  f"| {best.enabled * 1e3:.1f} | {best.disabled * 1e3:.1f} | {best.query} |")
        else:
            print(f"| {name} | 0 | | | | | |")


def arguments(usage: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=(usage or "").splitlines()[0])
    parser.add_argument("suites", nargs="*", default=SUITES)
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--engines", default="stoa,cluster")
    parser.add_argument("--enough", type=float, default=math.inf, help="stop measuring once this speed-up is reached")
    parser.add_argument("--timeout", type=float, default=60, help="seconds per run")
    parser.set_defaults(layout=None)
    return parser


def suites(args: argparse.Namespace) -> Iterator[tuple[str, dict[str, pathlib.Path], dict[str, str]]]:
    """The name, the tables and the queries of each suite."""
    for suite, *files in (suite.split(":") for suite in args.suites):
        tables, queries = open_suite(suite, args.scale, args.work)
        for file in map(pathlib.Path, files):
            queries = queries | {f"{file.stem} {name}": sql for name, sql in named_queries(file).items()}
        yield pathlib.Path(suite).name, tables, queries


def main() -> None:
    parser = arguments(__doc__)
    parser.add_argument("--passes", default="", help="measure only these passes")
    args = parser.parse_args()
    timings: dict[str, list[Timing]] = {}
    for suite, tables, queries in suites(args):
        for kind in args.engines.split(","):
            engine = {"stoa": Stoa, "cluster": OnCluster}[kind](args)
            for table, source in tables.items():
                engine.load(table, source)
            measure(engine, {f"{kind} {suite} {name}": sql for name, sql in queries.items()}, timings, args)
            engine.end()
            if isinstance(engine, OnCluster):
                atexit.unregister(engine.cluster.stop)
                engine.cluster.stop()
    report("pass", timings)


if __name__ == "__main__":
    main()
