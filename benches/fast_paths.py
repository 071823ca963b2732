#!/usr/bin/env python3
"""Disables each fast path of the executor in turn and reports its best speed-up over the benchmark suites.

usage: fast_paths.py --work FOLDER [--stoa target/release/stoa] [--scale 1] [--runs 7] [--threads 2] [--engines stoa,cluster,mysql,parquet]
                     [--paths NAME,...] [--enough RATIO] [--timeout 60] [--reuse] [SUITE[:FILE...]]...

SUITE and FILE are as for passes.py. An entry of a FILE that begins with CREATE prepares its queries, and any other must end with a query.
The engine `mysql` has case-insensitive strings, and `parquet` reads the files in place.
A path is timed only on the queries that take it. Runs with and without it alternate, and the median ratio of their CPU times counts.
Paths that cover for each other can be measured together, as in `--paths key_runs+packed_key_runs`.
Needs Linux; pip install duckdb pyarrow
"""

import argparse
import atexit
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
from collections.abc import Iterator

from cpu_clock import cpu_time
from passes import Timing, arguments, report, suites
from shapes import OnCluster, Stoa, fresh

DISABLED, LOG = "STOA_DISABLED_FAST_PATHS", "STOA_FAST_PATH_LOG"
# A smaller speed-up is not worth further runs.
PROMISING = 1.05
# A shorter query is repeated.
MIN_SECONDS = 0.01


class Side:
    """A copy of the tables, and the processes that serve it. Switches are read at start-up."""

    def __init__(self, args: argparse.Namespace, kind: str, data: pathlib.Path) -> None:
        os.environ.pop("STOA_SECRET", None)
        self.engine = OnCluster(args, data) if kind == "cluster" else Stoa(args, data)
        self.engine.options += ["--compatibility", "mysql"] * (kind == "mysql")
        self.secret = {name: value for name, value in os.environ.items() if name == "STOA_SECRET"}
        self.preamble = f"SET statement_timeout = {int(args.timeout * 1e3)}; SELECT 1"
        self.variables: dict[str, str] = {}
        self.nodes: list[int] = []

    def load(self, kind: str, tables: dict[str, pathlib.Path], statements: list[str]) -> None:
        for table, file in tables.items():
            if kind == "cluster":
                self.engine.load(table, file)
            else:
                create = f"CREATE {'VIEW' if kind == 'parquet' else 'TABLE'} {table} AS SELECT * FROM read_parquet('{file.resolve()}')"
                self.engine.run(f"{create}; SELECT 1")
        for statement in statements + [f"OPTIMIZE TABLE {table}" for table in tables if kind != "parquet"]:
            self.engine.end()
            subprocess.run([self.engine.stoa, "sql", *self.engine.options, "-c", statement], check=True, capture_output=True)
        self.engine.end()

    def restart(self, variables: dict[str, str]) -> None:
        self.engine.end()
        self.variables = variables
        os.environ.update(variables | self.secret)
        if isinstance(self.engine, OnCluster):
            cluster = self.engine.cluster
            cluster.stop()
            cluster.start()
            self.nodes = [cluster.pid(node) for node in cluster.addresses]
        self.engine.run(self.preamble)
        for name in variables:
            del os.environ[name]

    def seconds(self, sql: str, times: int = 1) -> float:
        """The CPU time of all processes per run."""
        def run() -> None:
            for _ in range(times):
                self.engine.run(sql)

        assert self.engine.process
        try:
            return cpu_time([self.engine.process.pid, *self.nodes], run) / times
        except RuntimeError:
            self.restart(self.variables)
            raise

    def stop(self) -> None:
        self.engine.end()
        if isinstance(self.engine, OnCluster):
            atexit.unregister(self.engine.cluster.stop)
            self.engine.cluster.stop()


def path_names(stoa: str) -> list[str]:
    """The error for an unknown name lists them."""
    done = subprocess.run([stoa, "sql", "-c", "SELECT 1"], env=os.environ | {DISABLED: "?"}, capture_output=True, text=True)
    return done.stderr.strip().rpartition(": ")[2].split(", ")


def taken_paths(side: Side, queries: dict[str, str], log: pathlib.Path) -> Iterator[tuple[str, set[str]]]:
    side.restart({LOG: str(log)})
    for query, sql in queries.items():
        log.write_text("")
        try:
            side.seconds(sql)
            yield query, set(log.read_text().split())
        except RuntimeError as error:
            print(f"{query}: FAILED: {error}", file=sys.stderr)
    log.unlink(missing_ok=True)


def compare(sides: list[Side], query: str, sql: str, usual: float, args: argparse.Namespace) -> Timing:
    """`usual` is the best time so far with all paths."""
    times = int(MIN_SECONDS / usual) + 1
    try:
        # These runs also warm up.
        for _ in range(2):
            if (disabled := sides[1].seconds(sql, times)) < PROMISING * usual:
                return Timing(disabled / usual, usual, disabled, query)
        runs: list[tuple[float, float, float]] = []
        while len(runs) < args.runs and (len(runs) < 2 or PROMISING < statistics.median_low(runs)[0] < 2 * args.enough):
            enabled, disabled = (side.seconds(sql, times) for side in sides)
            runs.append((disabled / enabled, enabled, disabled))
    except RuntimeError as error:
        if "timeout" not in str(error):
            raise
        return Timing(args.timeout / usual, usual, args.timeout, f"{query} (timed out)")
    return Timing(*statistics.median_low(runs), query)


def measure(sides: list[Side], queries: dict[str, str], timings: dict[str, list[Timing]], args: argparse.Namespace) -> None:
    taken = dict(taken_paths(sides[0], queries, args.work / f"fast-paths-{os.getpid()}.log"))
    sides[0].restart({})
    usual: dict[str, float] = {}
    for name, found in timings.items():
        paths = name.split("+")
        for query in (query for query in taken if taken[query].issuperset(paths)):
            if any(timing.speedup >= args.enough for timing in found):
                break
            if sides[1].variables != (variables := {DISABLED: ",".join(paths)}):
                sides[1].restart(variables)
            if query not in usual:
                usual[query] = min(sides[0].seconds(queries[query]) for _ in range(3))
            found.append(compare(sides, query, queries[query], usual[query], args))
            print(f"{query}: {name} {found[-1].speedup:.2f} ({found[-1].enabled * 1e3:.1f} ms)", file=sys.stderr)


def set_up(args: argparse.Namespace, kind: str, suite: str, tables: dict[str, pathlib.Path], statements: list[str]) -> list[Side]:
    folders = [args.work / f"fast-paths-{kind}-{suite}-{side}" for side in ("with", "without")]
    is_loaded = args.reuse and folders[1].exists()
    sides: list[Side] = []
    for folder in folders:
        sides.append(Side(args, kind, folder if is_loaded else fresh(folder)))
        # The same files on both sides make for less noise, but the nodes of a cluster have identities.
        if not is_loaded and (kind == "cluster" or len(sides) == 1):
            sides[-1].load(kind, tables, statements)
        elif not is_loaded:
            shutil.copytree(folders[0], folder)
    return sides


def main() -> None:
    parser = arguments(__doc__)
    parser.add_argument("--paths", default="", help="measure only these paths")
    parser.add_argument("--reuse", action="store_true", help="query the directories of an earlier run")
    parser.set_defaults(runs=7, engines="stoa")
    args = parser.parse_args()
    timings: dict[str, list[Timing]] = {name: [] for name in (args.paths.split(",") if args.paths else path_names(args.stoa))}
    for suite, tables, entries in suites(args):
        statements = [sql for sql in entries.values() if sql.startswith("CREATE")]
        for kind in args.engines.split(","):
            sides = set_up(args, kind, suite, tables, statements)
            measure(sides, {f"{kind} {suite} {name}": sql for name, sql in entries.items() if sql not in statements}, timings, args)
            for side in sides:
                side.stop()
    report("fast path", timings)


if __name__ == "__main__":
    main()
