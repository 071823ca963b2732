#!/usr/bin/env python3
"""The queries of a suite over ten times the data: how their time and their memory grow.

usage: growth.py SUITE --work FOLDER [--stoa target/release/stoa] [--scale 1] [--runs 3] [--threads 2] [--larger FOLDER]

SUITE is one of shapes.py, at SCALE and at ten times that. If it is a folder of files, LARGER is the one with ten times the rows. The sizes
take turns, and the best run counts. Memory is `peak memory` of EXPLAIN ANALYZE. pip install duckdb pyarrow
"""

import argparse
import time

from memory import peak_megabytes
from shapes import Stoa, open_suite, suite_arguments


def loaded(args: argparse.Namespace, suite: str, scale: float, name: str) -> tuple[Stoa, dict[str, str]]:
    """Stoa with the tables of a suite in a folder of this name, and the queries."""
    tables, queries = open_suite(suite, scale, args.work)
    (args.work / name).mkdir(parents=True, exist_ok=True)
    stoa = Stoa(argparse.Namespace(**{**vars(args), "work": args.work / name}))
    for table, file in tables.items():
        stoa.load(table, file)
    return stoa, queries


def milliseconds(stoa: Stoa, text: str) -> float:
    began = time.perf_counter()
    stoa.run(text)
    return (time.perf_counter() - began) * 1e3


def row(name: str, figures: list[float]) -> str:
    """A line of the table: milliseconds and megabytes of both sizes."""
    pairs = (figures[:2], figures[2:])
    return f"| {name} | " + " | ".join(f"{small:.1f} | {large:.1f} | {large / max(small, 0.1):.1f}" for small, large in pairs) + " |"


def main() -> None:
    parser = suite_arguments(__doc__)
    parser.add_argument("--larger")
    args = parser.parse_args()
    sizes = [loaded(args, args.suite, args.scale, "small"), loaded(args, args.larger or args.suite, 10 * args.scale, "large")]
    print("| | ms | ten times | | MB | ten times | |\n" + "|---" * 7 + "|")
    rows = []
    for name in sizes[0][1]:
        peaks = [peak_megabytes(stoa, queries[name]) for stoa, queries in sizes]
        runs = [[milliseconds(stoa, queries[name]) for stoa, queries in sizes] for _ in range(args.runs + 1)]
        rows.append([min(times) for times in zip(*runs[1:], strict=True)] + peaks)
        print(row(name, rows[-1]), flush=True)
    print(row("all", [sum(column) for column in zip(*rows, strict=True)]))
    for stoa, _ in sizes:
        stoa.end()


if __name__ == "__main__":
    main()
