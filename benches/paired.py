#!/usr/bin/env python3
"""CPU time of a suite on two set-ups of Stoa: two binaries, or with and without `--compatibility mysql`.

usage: paired.py SUITE --work FOLDER [--stoa target/release/stoa] [--baseline STOA] [--mysql] [--scale 1] [--runs 3] [--threads 2] [--reuse]
                 [--first-run plan|process] [--min-tables N]

SUITE is as for shapes.py. Each set-up loads the files into a directory of its own. With --mysql, the measured one has that preset, so its
text columns are case-insensitive. A query runs twice on each to warm up, then RUNS times in turns; the best time counts.
With --first-run, each run starts without cached plans and samples, or in a new process, which must also open the columns.
Needs Linux; pip install duckdb pyarrow
"""

import argparse
import contextlib
import pathlib
import re
import statistics
import subprocess
import sys

import shapes
from cpu_clock import cpu_time

WARM_UP_RUNS = 2


class SetUp(shapes.Stoa):
    def __init__(self, args: argparse.Namespace, name: str, binary: str, options: list[str], tables: dict[str, pathlib.Path],
                 first_run: str | None = None) -> None:
        data = args.work / f"paired-{name}"
        super().__init__(args, data if args.reuse else shapes.fresh(data))
        self.stoa, self.first_run = binary, first_run
        self.options += options
        for table, file in () if args.reuse else tables.items():
            load = f"CREATE TABLE {table} AS SELECT * FROM read_parquet('{file}'); OPTIMIZE TABLE {table}"
            subprocess.run([binary, "sql", *self.options, "--command", load], check=True, capture_output=True)
        if self.first_run == "plan":
            # Releases without this setting discard all plans when the catalog changes.
            with contextlib.suppress(RuntimeError):
                self.run("SET plan_cache = OFF; SELECT 1")
        self.run("SELECT 1")

    def cpu_time(self, text: str) -> float:
        if self.first_run == "process":
            self.end()
            self.run("SELECT 1")
        elif self.first_run == "plan":
            # Samples belong to one version of the catalog.
            self.run("CREATE OR REPLACE VIEW first_run AS SELECT 1; SELECT 1")
        assert self.process
        return cpu_time([self.process.pid], lambda: self.run(text))


def main() -> None:
    parser = shapes.suite_arguments(__doc__)
    parser.add_argument("--baseline", help="the binary to compare with; by default the measured one")
    parser.add_argument("--mysql", action="store_true")
    parser.add_argument("--reuse", action="store_true", help="query the directories of an earlier run")
    parser.add_argument("--only", default="", help="queries whose names contain this")
    parser.add_argument("--min-tables", type=int, default=0, help="queries that name at least so many tables")
    parser.add_argument("--first-run", choices=["plan", "process"])
    args = parser.parse_args()
    tables, queries = shapes.open_suite(args.suite, args.scale, args.work)
    pair = [SetUp(args, "measured", args.stoa, ["--compatibility", "mysql"] * args.mysql, tables, args.first_run),
            SetUp(args, "baseline", args.baseline or args.stoa, [], tables, args.first_run)]
    print("| Query | Measured, ms | Baseline, ms | Ratio |\n|---|---:|---:|---:|")
    results = []
    for name, text in queries.items():
        if args.only in name and len(tables.keys() & re.findall(r"\w+", text)) >= args.min_tables:
            runs = [[set_up.cpu_time(text) for set_up in pair] for _ in range(WARM_UP_RUNS + args.runs)]
            measured, baseline = map(min, zip(*runs[WARM_UP_RUNS:], strict=True))
            results.append((measured, baseline))
            print(f"| {name} | {measured * 1e3:.1f} | {baseline * 1e3:.1f} | {measured / baseline:.2f} |", flush=True)
    measured, baseline = map(sum, zip(*results, strict=True))
    mean = statistics.geometric_mean(own / other for own, other in results)
    print(f"| Total | {measured * 1e3:.1f} | {baseline * 1e3:.1f} | {measured / baseline:.3f} |\n\nGeometric mean of the ratios: {mean:.3f}")
    for set_up in pair:
        print(set_up.end(), end="", file=sys.stderr)


if __name__ == "__main__":
    main()
