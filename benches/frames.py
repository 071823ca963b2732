#!/usr/bin/env python3
"""Rows between Python and the engine in its process: the package `stoa` beside DuckDB's, taking turns. The best run counts.

usage: frames.py [--runs 3]

pip install ./python duckdb pandas pyarrow
"""

import argparse
import importlib
import tempfile
import time
from collections.abc import Callable
from typing import Any

TABLE = "CREATE TABLE t AS SELECT i AS id, CAST(i % 9973 AS DOUBLE) AS amount, 'customer ' || i % 50000 AS name FROM range(10000000) s (i)"
ROWS = [(number, number / 4, f"customer {number}") for number in range(100_000)]


def insert(connection: Any) -> int:
    connection.execute("CREATE OR REPLACE TABLE few (id BIGINT, amount DOUBLE, name TEXT)")
    connection.execute("BEGIN")
    connection.executemany("INSERT INTO few VALUES (?, ?, ?)", ROWS)
    connection.execute("COMMIT")
    return int(connection.execute("SELECT count(*) FROM few").fetchone()[0])


CASES: list[tuple[str, int, Callable[[Any], int]]] = [
    ("fetchall", 1_000_000, lambda connection: len(connection.execute("SELECT * FROM t WHERE id < 1000000").fetchall())),
    ("df", 10_000_000, lambda connection: len(connection.execute("SELECT * FROM t").df())),
    ("executemany", len(ROWS), insert),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--runs", type=int, default=3)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        connections = {name: importlib.import_module(name).connect(f"{folder}/of_{name}") for name in ["stoa", "duckdb"]}
        for connection in connections.values():
            connection.execute(TABLE)
        for case, rows, run in CASES:
            best = dict.fromkeys(connections, float("inf"))
            for name in list(connections) * args.runs:
                began = time.perf_counter()
                assert run(connections[name]) == rows
                best[name] = min(best[name], time.perf_counter() - began)
            print(f"{case} of {rows:,} rows: " + ", ".join(f"{name} {seconds:.2f} s" for name, seconds in best.items()), flush=True)
        for connection in connections.values():
            connection.close()


if __name__ == "__main__":
    main()
