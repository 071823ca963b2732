#!/usr/bin/env python3
"""Bytes read by cold queries, and the CPU time of updating one column, against DuckDB.

usage: storage_costs.py --parquet FOLDER --work FOLDER [--stoa target/release/stoa]

The first folder has `lineitem.parquet` and `orders.parquet` of TPC-H. Each query runs on a database that was just opened, with its files
evicted from the page cache. Reads during start-up do not count. An update includes its flush or checkpoint; the median of five counts.
Needs Linux and a folder on a disk; pip install duckdb PyMySQL
"""

import argparse
import os
import pathlib
import statistics
import subprocess
from collections.abc import Callable

import duckdb

from cpu_clock import cpu_time
from files import fresh
from large_table import Server, cold_server, evict

QUERIES = {
    "One order": "SELECT * FROM lineitem WHERE l_orderkey = 3000001 ORDER BY l_linenumber",
    "0.1% key range, two columns": "SELECT sum(l_quantity), sum(l_extendedprice) FROM lineitem WHERE l_orderkey BETWEEN 3000000 AND 3006000",
}
UPDATE = "UPDATE orders SET o_shippriority = o_shippriority + 1"


def bytes_read(process: Server, run: Callable[[], object]) -> tuple[int, object]:
    before, row = process.counter("io", "read_bytes"), run()
    return process.counter("io", "read_bytes") - before, row


def compare_reads(args: argparse.Namespace, work: pathlib.Path, name: str, query: str) -> None:
    with cold_server(args, work / "stoa") as server:
        own, row = bytes_read(server, lambda: server.run(query))
    evict(work)
    with duckdb.connect(work / "duck.db") as duck:
        peer, expected = bytes_read(Server(os.getpid(), None), lambda: duck.execute(query).fetchone())
    if row != expected:
        raise SystemExit(f"{row} instead of {expected} from {query}")
    print(f"| {name}, MB read | {own / 1e6:.2f} | {peer / 1e6:.2f} | {own / peer:.2f} |")


def compare_updates(args: argparse.Namespace, work: pathlib.Path) -> None:
    with cold_server(args, work / "stoa") as server, duckdb.connect(work / "duck.db", config={"threads": 1}) as duck:
        runs = [(cpu_time([server.pid], lambda: [server.run(UPDATE), server.run("OPTIMIZE TABLE orders FLUSH")]),
                 cpu_time([os.getpid()], lambda: duck.execute(f"{UPDATE}; CHECKPOINT"))) for _ in range(5)]
        total = "SELECT sum(o_shippriority), max(o_comment) FROM orders"
        if server.run(total) != duck.execute(total).fetchone():
            raise SystemExit("the updated tables differ")
    own, peer = map(statistics.median, zip(*runs, strict=True))
    print(f"| Update of one column in all orders, CPU ms | {own * 1e3:.0f} | {peer * 1e3:.0f} | {own / peer:.2f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--parquet", type=pathlib.Path, required=True)
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--memory-limit", default="2GiB")
    args = parser.parse_args()
    work = fresh(args.work.resolve() / "storage_costs")
    work.mkdir(parents=True)
    for table in ("lineitem", "orders"):
        file = args.parquet / f"{table}.parquet"
        subprocess.run([args.stoa, "load", "--data", work / "stoa", table, file, "--create"], check=True, capture_output=True)
        with duckdb.connect(work / "duck.db") as duck:
            duck.read_parquet(str(file)).create(table)
    print("| | Stoa | DuckDB | Ratio |\n|---|---:|---:|---:|")
    for name, query in QUERIES.items():
        compare_reads(args, work, name, query)
    compare_updates(args, work)


if __name__ == "__main__":
    main()
