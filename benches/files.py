#!/usr/bin/env python3
"""Loads, exports and scans of files on Stoa and DuckDB, on one machine, in one run.

usage: files.py TABLE.parquet... --work FOLDER [--rows N] [--only REGEX] [--stoa target/release/stoa] [--runs 3] [--threads 2]

DuckDB converts each table to CSV, JSON lines and Parquet. A load creates a table from one of these files in a new persistent database, and
includes the checkpoint. An export writes the table that was loaded from Parquet. Parquet is compressed with zstd, at each engine's default
level. The scans run only on lineitem.parquet, which the `tpch_parquet` example of stoa-datasets makes.

Each statement runs RUNS times in a process of its own, the engines taking turns, and the run with the least CPU time counts. Stoa's times
include the start of its process. DuckDB's exclude the start of Python and the import of the module.
pip install duckdb
"""

import argparse
import dataclasses
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator

FORMATS = {"csv": "FORMAT csv", "jsonl": "FORMAT jsonl", "parquet": "FORMAT parquet, COMPRESSION zstd"}
SCANS = {
    "sums": "SELECT count(*) AS n, sum(l_extendedprice) AS price, sum(l_quantity) AS quantity FROM '{file}'",
    "groups": "SELECT l_shipmode, count(*) AS n, avg(l_discount) AS discount FROM '{file}' GROUP BY l_shipmode ORDER BY l_shipmode",
    "few rows": "SELECT count(*) AS n, sum(l_tax) AS tax FROM '{file}' WHERE l_orderkey BETWEEN 1000000 AND 1010000",
}
# Prints the wall and CPU seconds of a statement. Closing the database writes its checkpoint.
DUCKDB = """
import sys, time, duckdb
wall, cpu = time.perf_counter(), time.process_time()
with duckdb.connect(sys.argv[1], config={"threads": sys.argv[2]}) as connection:
    connection.execute("SET enable_progress_bar = false").execute(sys.argv[3]).fetchall()
print(time.perf_counter() - wall, time.process_time() - cpu)
"""


@dataclasses.dataclass(order=True)
class Cost:
    """The cost of one run."""

    cpu: float
    wall: float
    memory_mib: int
    written_mb: float = 0


@dataclasses.dataclass
class Case:
    """One statement in the form of each engine."""

    name: str
    stoa: list[str]
    duckdb: str
    # The file that an export writes.
    output: pathlib.Path | None = None
    # Whether it creates the table, in an empty database.
    loads: bool = False


def run(command: list[str]) -> tuple[Cost, str]:
    """The cost and the output of a process."""
    started = time.perf_counter()
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout
        output = process.stdout.read()
        _, process.returncode, usage = os.wait4(process.pid, 0)
    if process.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{output}")
    return Cost(usage.ru_utime + usage.ru_stime, time.perf_counter() - started, usage.ru_maxrss // 1024), output


def fresh(path: pathlib.Path) -> pathlib.Path:
    shutil.rmtree(path, ignore_errors=True)
    path.unlink(missing_ok=True)
    return path


def megabytes(path: pathlib.Path) -> float:
    return sum(file.stat().st_size for file in [path, *path.rglob("*")] if file.is_file()) / 1e6


@dataclasses.dataclass
class Engines:
    """Both engines, each with a database in the work folder."""

    program: str
    work: pathlib.Path
    threads: int

    def duckdb(self, sql: str, database: str = ":memory:") -> Cost:
        cost, output = run([sys.executable, "-c", DUCKDB, database, str(self.threads), sql])
        cost.wall, cost.cpu = map(float, output.split())
        return cost

    def measure(self, case: Case, is_stoa: bool) -> Cost:
        database = self.work / ("stoa" if is_stoa else "duck.db")
        written = database if case.loads else case.output
        if written:
            fresh(written)
        if is_stoa:
            cost, _ = run([self.program, *case.stoa, "--data", str(database), "--threads", str(self.threads)])
        else:
            cost = self.duckdb(case.duckdb, str(database))
        cost.written_mb = megabytes(written) if written else 0
        return cost


def copy(source: str, file: pathlib.Path, is_stoa: bool = False) -> str:
    options = FORMATS[file.suffix[1:]]
    return f"COPY {source} TO '{file}' ({options if is_stoa else options.replace('jsonl', 'json')})"


def load(file: pathlib.Path) -> Case:
    return Case(f"load {file.suffix[1:]}", ["load", "t", str(file), "--create"], f"CREATE TABLE t AS FROM '{file}'", loads=True)


def cases(files: dict[str, pathlib.Path]) -> Iterator[Case]:
    yield from map(load, files.values())
    for extension, file in files.items():
        output = file.with_stem("export")
        yield Case(f"export {extension}", ["sql", "-c", copy("t", output, True)], copy("t", output), output)
    for extension in ("csv", "parquet") if files["csv"].stem.startswith("lineitem") else ():
        for name, query in SCANS.items():
            sql = query.format(file=files[extension])
            yield Case(f"scan {extension}, {name}", ["sql", "-c", sql], sql)


def convert(engines: Engines, table: pathlib.Path, rows: int | None) -> dict[str, pathlib.Path]:
    """The first rows of a table in each format. Files of an earlier run are reused."""
    files = {extension: engines.work / f"{table.stem}-{rows or 'all'}.{extension}" for extension in FORMATS}
    for file in files.values():
        if not file.exists():
            engines.duckdb(copy(f"(FROM '{table}' LIMIT {rows or 'ALL'})", file))
    return files


def report(engines: Engines, case: Case, runs: int) -> None:
    pairs = [(engines.measure(case, True), engines.measure(case, False)) for _ in range(runs)]
    ours, theirs = (min(costs) for costs in zip(*pairs, strict=True))
    figures = f"{ours.cpu / theirs.cpu:6.2f}{ours.cpu:9.2f}{theirs.cpu:7.2f}{ours.wall:9.2f}{theirs.wall:7.2f}"
    sizes = f"{ours.memory_mib:8}{theirs.memory_mib:6}{ours.written_mb:9.1f}{theirs.written_mb:7.1f}"
    print(f"{case.name:24}{figures}{sizes}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", type=pathlib.Path, nargs="+", help="Parquet files")
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--rows", type=int, help="use only the first rows of each table")
    parser.add_argument("--only", default="", help="run only the cases whose names match this regular expression")
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--threads", type=int, default=2)
    args = parser.parse_args()
    args.work.mkdir(parents=True, exist_ok=True)
    engines = Engines(args.stoa, args.work, args.threads)
    for table in args.tables:
        print(f"{table.stem + ': Stoa, DuckDB':24}{'ratio':>6}{'CPU s':>16}{'wall s':>16}{'memory MiB':>14}{'written MB':>16}")
        files = convert(engines, table, args.rows)
        has_table = False
        for case in cases(files):
            if not re.search(args.only, case.name):
                continue
            if case.output and not has_table:
                for is_stoa in (True, False):
                    engines.measure(load(files["parquet"]), is_stoa)
            report(engines, case, args.runs)
            has_table = case.name == "load parquet" or case.output is not None


if __name__ == "__main__":
    main()
