"""Projects the speed-up of a cluster with one machine per node from CPU times on one machine, and counts the cost of small statements.

This is a projection, not a measurement of a real cluster: the time of a statement is taken as the CPU time of the coordinator plus that
of the busiest leaf. It leaves out the network, disk waits and the client. Needs Linux, a C compiler and PyMySQL.
"""

import argparse
import itertools
import random
import tempfile
import time
from functools import partial
from statistics import geometric_mean
from typing import Any, NamedTuple

from scale_out.nodes import Cluster, Usage, start, total
from scale_out.statements import SETUP, SHAPES, TPCH, WRITES


class Cost(NamedTuple):
    projected_ms: float
    coordinator_ms: float
    coordinator_mb: float
    all_leaves_ms: float


def cost(usages: list[Usage]) -> Cost:
    coordinator, *leaves = usages
    return Cost(coordinator.cpu_ms + max(leaves).cpu_ms, coordinator.cpu_ms, coordinator.bytes / 1e6, total(leaves).cpu_ms)


def rounded(rows: list[tuple[Any, ...]]) -> list[str]:
    """Floating-point sums and the order of ties depend on the number of leaves."""
    return sorted(" ".join(f"{value:.9g}" if isinstance(value, float) else str(value) for value in row) for row in rows)


def run_statements(cluster: Cluster, scale: str, parts: list[str]) -> tuple[dict[str, Cost], dict[str, list[str]]]:
    """The cost and the result of each statement. Queries count with the median of three runs, and writes run once."""
    cluster.run("tpch", "--scale", scale, "--queries", "6", "--runs", "1")
    for text in SETUP if {"shapes", "writes"} & set(parts) else []:
        cluster.sql(text)
    cluster.calibrate()
    costs, results = {}, {}
    for name, text in ((TPCH if "tpch" in parts else {}) | (SHAPES if "shapes" in parts else {})).items():
        results[name] = rounded(cluster.sql(text))
        costs[name] = sorted(cost(cluster.measure(partial(cluster.sql, text))) for _ in range(3))[1]
    if "writes" in parts:
        with tempfile.NamedTemporaryFile(suffix=".csv") as file:
            file.write(cluster.run("sql", "--format", "csv", "-c", "SELECT * FROM orders ORDER BY o_orderkey"))
            file.flush()
            costs["stoa load"] = cost(cluster.measure(partial(cluster.run, "load", "loaded", file.name)))
        costs |= {name: cost(cluster.measure(partial(cluster.sql, text))) for name, text in WRITES.items()}
        results |= {table: rounded(cluster.sql(f"SELECT count(*), sum(o_shippriority) FROM {table}")) for table in ("copied", "made", "loaded")}
    return costs, results


def project(args: argparse.Namespace) -> None:
    runs = []
    for leaves in args.leaves:
        with start(args.stoa, leaves, 2 * leaves) as cluster:
            runs.append(run_statements(cluster, args.scale, args.parts))
    (few, expected), (many, results) = runs
    if "tpch" in args.parts:
        for costs in (few, many):
            costs["TPC-H, total"] = Cost(*map(sum, zip(*(costs[name] for name in TPCH), strict=True)))
    speedups = {name: few[name].projected_ms / many[name].projected_ms for name in many}
    print("| Projection | {} leaves, ms | {} leaves, ms | Speed-up | Coordinator, ms | Coordinator, MB | Growth of leaf CPU |".format(*args.leaves))
    print("|---|" + "---:|" * 6)
    for name, large in many.items():
        figures = [few[name].projected_ms, large.projected_ms, speedups[name], large.coordinator_ms, large.coordinator_mb]
        print(f"| {name} |", *(f"{figure:.2f} |" for figure in [*figures, large.all_leaves_ms / few[name].all_leaves_ms]))
    for part, names in (("shapes", SHAPES), ("writes", WRITES)):
        if part in args.parts:
            print(f"{part}: projected speed-up {geometric_mean(speedups[name] for name in names):.1f} (geometric mean)")
    if differing := [name for name in expected if results[name] != expected[name]]:
        raise SystemExit(f"the results differ: {', '.join(differing)}")


def report(name: str, usages: list[Usage]) -> None:
    print(f"| {name} |", *(f"{figure:,.1f} |" for figure in total(usages)), flush=True)


def count_small_statements(cluster: Cluster) -> None:
    leaves, keys = len(cluster.nodes) - 1, random.Random(1)

    def insert() -> None:
        cluster.sql("INSERT INTO t VALUES " + ", ".join(f"({keys.getrandbits(62)}, {keys.randrange(3000)})" for _ in range(100)))

    cluster.sql("CREATE TABLE t (id BIGINT PRIMARY KEY, v INT)")
    cluster.measure(insert, 10)
    cluster.calibrate()
    report(f"Idle coordinator, per second, {leaves} leaves", cluster.idle[:1])
    report(f"100-row INSERT, {leaves} leaves", cluster.measure(insert, 20))
    join = partial(cluster.sql, "SELECT count(*), max(a.id - b.id) FROM t a JOIN t b ON a.v = b.v")
    join()
    report(f"Join of 3,000 rows, {leaves} leaves", cluster.measure(join, 10))


def count_among_tables(cluster: Cluster) -> None:
    numbers, columns = itertools.count(), ", ".join(f"c{column} INT" for column in range(10))

    def create() -> int:
        cluster.sql(f"CREATE TABLE t{(number := next(numbers))} ({columns})")
        return number

    for tables in (10, 2000):
        while create() + 1 < tables:
            pass
        cluster.calibrate()
        # Lets cached statistics expire.
        time.sleep(11)
        report(f"First SELECT among {tables} tables", cluster.measure(partial(cluster.sql, "SELECT count(*) FROM t0")))
        report(f"INSERT among {tables} tables", cluster.measure(partial(cluster.sql, "INSERT INTO t1 (c0) VALUES (1)"), 20))
        report(f"CREATE TABLE among {tables} tables", cluster.measure(create, 10))


def main() -> None:
    parts = ["tpch", "shapes", "writes", "counts"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--scale", default="1")
    parser.add_argument("--leaves", type=int, nargs=2, default=[2, 16])
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    args = parser.parse_args()
    if args.parts != ["counts"]:
        project(args)
    if "counts" in args.parts:
        print("\n| Sum over nodes | CPU, ms | Syncs | New threads | Socket writes | Bytes sent and received |\n|---|" + "---:|" * 5)
        for leaves in (4, 16, 64):
            with start(args.stoa, leaves, 64) as cluster:
                count_small_statements(cluster)
        with start(args.stoa, 2, 4) as cluster:
            count_among_tables(cluster)


if __name__ == "__main__":
    main()
