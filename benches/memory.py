#!/usr/bin/env python3
"""The queries of a suite with a quarter of the memory that they need.

usage: memory.py SUITE --work FOLDER [--stoa target/release/stoa] [--scale 1] [--runs 3] [--threads 2] [--least 64] [--queries FILE]

SUITE and FILE are as in shapes.py. What a query needs is `peak memory` of EXPLAIN ANALYZE; those that need fewer than LEAST MB run
without a limit only. The best run counts, and the answers with and without the limit are compared. pip install duckdb pyarrow
"""

import pathlib
import re
import time

import pyarrow

from shapes import Stoa, named_queries, open_suite, same, suite_arguments


def peak_megabytes(stoa: Stoa, text: str) -> float:
    plan = stoa.query(f"EXPLAIN ANALYZE {text}")
    found = re.search(r"peak memory ([0-9.]+) MB", "\n".join(plan.column(plan.num_columns - 1).to_pylist()))
    assert found, plan
    return float(found[1])


def best(stoa: Stoa, text: str, runs: int) -> tuple[float, pyarrow.Table]:
    """Seconds, and the answer."""
    answer, times = stoa.query(text), []
    for _ in range(runs + 1):
        began = time.perf_counter()
        stoa.run(text)
        times.append(time.perf_counter() - began)
    stoa.end()
    return min(times[1:]), answer


def main() -> None:
    parser = suite_arguments(__doc__)
    parser.add_argument("--least", type=float, default=64)
    parser.add_argument("--queries", type=pathlib.Path)
    args = parser.parse_args()
    tables, queries = open_suite(args.suite, args.scale, args.work)
    queries = named_queries(args.queries) if args.queries else queries
    stoa = Stoa(args)
    for table, file in tables.items():
        stoa.load(table, file)
    options = stoa.options
    print("| | MB | ms | with a quarter | |\n|---|---|---|---|---|")
    for name, text in queries.items():
        stoa.options = options
        peak = peak_megabytes(stoa, text)
        seconds, answer = best(stoa, text, args.runs)
        ratio, remark = "", ""
        if peak >= args.least:
            stoa.options = [*options, "--memory-limit", str(int(peak * 1e6 / 4))]
            try:
                limited, other = best(stoa, text, args.runs)
                ratio, remark = f"{limited / seconds:.1f}", "" if same(other, answer) else "another answer"
            except RuntimeError as error:
                remark = str(error)[:160]
        print(f"| {name} | {peak:.1f} | {seconds * 1e3:.1f} | {ratio} | {remark} |", flush=True)


if __name__ == "__main__":
    main()
