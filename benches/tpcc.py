#!/usr/bin/env python3
"""A workload derived from TPC-C, with concurrent analytical queries, on Stoa and MariaDB.

usage: tpcc.py --work FOLDER [--stoa target/release/stoa] [--cluster] [--baseline STOA] [--warehouses 4] [--scale 1] [--clients 8]
               [--analysts 1] [--seconds 120] [--snapshot-isolation OFF]

Each server runs alone: a load, transactions with analytical queries, transactions only, and the consistency checks. CPU time per
transaction comes from the phase without queries. Fails if a condition is broken, or on any error other than a conflict.
This is not an implementation of the TPC-C benchmark, and its results are not comparable to audited TPC-C results.
Needs Linux and MariaDB's server; pip install PyMySQL
"""

import argparse
import contextlib
import dataclasses
import functools
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, wait
from typing import Any

import pymysql

from oltp import analytics, consistency, population, servers
from oltp.population import Size
from oltp.servers import Server
from oltp.transactions import Tally, Terminal

UNKNOWN_VARIABLE = 1193


@dataclasses.dataclass(frozen=True)
class Workload:
    """What a client process needs. `settings` are the statements that start its session."""

    server: Server
    size: Size
    settings: list[str]

    @contextlib.contextmanager
    def session(self) -> Iterator[Any]:
        """Disconnects at the end, so that a client that fails releases its locks."""
        cursor = self.server.connect()
        with cursor.connection:
            for statement in self.settings:
                cursor.execute(statement)
            yield cursor

    def terminal(self, number: int, phase: str, deadline: float) -> Tally:
        with self.session() as cursor:
            return Terminal(cursor, self.size, number).run(f"{phase} {number}", deadline)

    def analyst(self, number: int, deadline: float) -> list[tuple[str, float]]:
        with self.session() as cursor:
            return analytics.run(cursor, number, deadline)


@dataclasses.dataclass
class Phase:
    tally: Tally
    seconds: float
    cpu_seconds: float
    heap_mib: int
    query_times: list[tuple[str, float]]

    def figures(self) -> dict[str, float]:
        return {
            "transactions per second": self.tally.completed / self.seconds,
            "aborts per commit": self.tally.aborts / self.tally.completed,
            "peak heap (MiB)": self.heap_mib,
        }

    def query_medians(self) -> dict[str, float]:
        """In milliseconds. The mean needs every query, or servers would be compared on different ones."""
        times = {query: [1000 * seconds for name, seconds in self.query_times if name == query] for query in analytics.QUERIES}
        medians = {query: statistics.median(runs) for query, runs in times.items() if runs}
        return medians | ({"geometric mean": statistics.geometric_mean(medians.values())} if len(medians) == len(times) else {})


@dataclasses.dataclass
class Result:
    mixed: Phase
    alone: Phase
    notes: list[str]
    violations: list[str]


def run_phase(workload: Workload, name: str, clients: int, analysts: int, seconds: float) -> Phase:
    """Each client is a process, since threads would wait for Python's interpreter lock while they hold row locks."""
    server, heap = workload.server, 0
    with ProcessPoolExecutor(clients + analysts) as pool:
        wait([pool.submit(int) for _ in range(clients + analysts)])  # Starts the processes before the clock.
        cpu, began = server.cpu_seconds(), time.monotonic()
        terminals = [pool.submit(workload.terminal, number, name, began + seconds) for number in range(clients)]
        streams = [pool.submit(workload.analyst, number, began + seconds) for number in range(analysts)]
        while wait(terminals, timeout=0.2).not_done:
            heap = max(heap, server.heap_mib())
        cpu, elapsed = server.cpu_seconds() - cpu, time.monotonic() - began
        tally = sum((terminal.result() for terminal in terminals), Tally())
        if not tally.completed:
            raise SystemExit(f"no transaction completed in {seconds:g} s")
        return Phase(tally, elapsed, cpu, max(heap, server.heap_mib()), [run for stream in streams for run in stream.result()])


def accepts(cursor: Any, setting: str) -> bool:
    try:
        cursor.execute(setting)
    except pymysql.MySQLError as error:
        if error.args[0] != UNKNOWN_VARIABLE:
            raise
        return False
    return True


def measure(args: argparse.Namespace, name: str, server: Server) -> Result:
    size, cursor = Size(args.warehouses, args.scale), server.connect()
    settings, notes = ["SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"], []
    if accepts(cursor, setting := f"SET SESSION innodb_snapshot_isolation = {args.snapshot_isolation}"):
        settings.append(setting)
    else:
        notes.append("has no variable innodb_snapshot_isolation, and ran with its own REPEATABLE READ")
    print(f"{name}: loading", flush=True)
    population.load(cursor, size, is_stoa=name != servers.REFERENCE)
    print(f"{name}: running", flush=True)
    workload = Workload(server, size, settings)
    # Queries come first, while the tables of all servers have the same size. That also warms up the phase that measures CPU time.
    mixed = run_phase(workload, "mixed", args.clients, args.analysts, args.seconds)
    alone = run_phase(workload, "alone", args.clients, 0, args.seconds)
    conditions = consistency.conditions(size) | consistency.further_conditions(size, mixed.tally + alone.tally)
    return Result(mixed, alone, notes, consistency.violations(cursor, conditions))


def report(results: dict[str, Result]) -> None:
    cpu = {name: {"per transaction": 1e6 * result.alone.cpu_seconds / result.alone.tally.completed} for name, result in results.items()}
    servers.print_table("Server CPU (microseconds)", cpu, ratios=True)
    servers.print_table("Transactions only", {name: result.alone.figures() for name, result in results.items()})
    servers.print_table("With analytical queries", {name: result.mixed.figures() for name, result in results.items()})
    servers.print_table("Median query time (ms)", {name: result.mixed.query_medians() for name, result in results.items()}, ratios=True)
    print()
    for name, result in results.items():
        for line in result.notes + (result.violations or ["all consistency conditions hold"]):
            print(f"{name}: {line}")
    print("These results are not comparable to audited TPC-C results.")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    servers.add_arguments(parser)
    parser.add_argument("--warehouses", type=int, default=4, help="each has about 500,000 rows at scale 1")
    parser.add_argument("--scale", type=float, default=1, help="fraction of the specified items, customers and orders, from 0.01 to 1")
    parser.add_argument("--clients", type=int, default=8, help="sessions that run transactions")
    parser.add_argument("--analysts", type=int, default=1, help="sessions that run analytical queries")
    parser.add_argument("--seconds", type=float, default=120, help="length of each of the two phases")
    parser.add_argument("--snapshot-isolation", choices=["ON", "OFF"], type=str.upper, default="OFF", help="innodb_snapshot_isolation")
    args = parser.parse_args()
    if not 0.01 <= args.scale <= 1 or min(args.warehouses, args.clients, args.seconds) <= 0 or args.analysts < 0:
        parser.error("--scale must be from 0.01 to 1, --warehouses, --clients and --seconds positive, and --analysts at least 0")
    results = servers.compare(args, "tpcc", functools.partial(measure, args))
    print(f"\nwarehouses {args.warehouses}, scale {args.scale:g}, clients {args.clients}, analysts {args.analysts}, "
          f"{args.seconds:g} s per phase, innodb_snapshot_isolation {args.snapshot_isolation}")
    report(results)
    if any(result.violations for result in results.values()):
        raise SystemExit("the database is inconsistent")


if __name__ == "__main__":
    main()
