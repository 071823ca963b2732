#!/usr/bin/env python3
"""The error of Stoa's row estimates for joins.

usage: estimates.py STOA FOLDER QUERIES

Each CSV file of FOLDER becomes a table. QUERIES has one `SELECT count(*) FROM ...` per line, as the sub-plan queries of STATS-CEB do.
Queries of other tables are skipped. The error factor is the estimate divided by the count, or the inverse if that is larger.
"""

import argparse
import pathlib
import re
import statistics
import subprocess
import tempfile


def run(stoa: str, data: str, statements: list[str]) -> str:
    command = [stoa, "sql", "--data", data, "--format", "csv", "-f", "-"]
    return subprocess.run(command, input=";\n".join(statements), text=True, capture_output=True, check=True).stdout


def sources(path: pathlib.Path, tables: set[str]) -> list[str]:
    """The part of each query from FROM on, if it reads only these tables."""
    found = re.findall(r"(?im)^select count\(\*\) from ([^;]+);", path.read_text())
    return [text for text in found if {name.lower() for name in re.findall(r"(?i)(\w+) as \w+", text)} <= tables]


def estimates(stoa: str, data: str, setting: str, queries: list[str]) -> list[float]:
    text = run(stoa, data, [setting] + [f"EXPLAIN SELECT 1 FROM {query}" for query in queries])
    return [float(rows) for rows in re.findall(r'(?m)^plan\n.*~(\d+) rows', text)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("stoa")
    parser.add_argument("folder", type=pathlib.Path)
    parser.add_argument("queries", type=pathlib.Path)
    args = parser.parse_args()
    files = {path.stem.lower(): str(path.resolve()).replace("'", "''") for path in args.folder.glob("*.csv")}
    queries = sources(args.queries, set(files))
    with tempfile.TemporaryDirectory() as data:
        run(args.stoa, data, [f"CREATE TABLE {name} AS FROM '{path}'; OPTIMIZE TABLE {name} FULL" for name, path in files.items()])
        text = run(args.stoa, data, [f"SELECT count(*) AS n FROM {query}" for query in queries])
        counts = [max(int(line), 1) for line in text.split() if line.isdigit()]
        print(f"| {len(queries)} joins | Median | 90th percentile | Maximum |\n|---|---:|---:|---:|")
        for name, disabled in [("With samples", ""), ("Without", "sampling")]:
            guesses = [max(rows, 1) for rows in estimates(args.stoa, data, f"SET disabled_optimizers = '{disabled}'", queries)]
            errors = [max(guess / count, count / guess) for guess, count in zip(guesses, counts, strict=True)]
            print(f"| {name} | {statistics.median(errors):.1f} | {statistics.quantiles(errors, n=10)[-1]:.1f} | {max(errors):.0f} |")


if __name__ == "__main__":
    main()
