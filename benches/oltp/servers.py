"""Stoa and MariaDB on loopback with durable commits, and the CPU time and memory of their processes."""

import argparse
import contextlib
import dataclasses
import importlib
import json
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import wire
from cpu_clock import cpu_seconds
from files import fresh

HOST = "127.0.0.1"
REFERENCE = "mariadb"


@dataclasses.dataclass(frozen=True)
class Server:
    """Has the user `root` and the database `stoa`."""

    port: int
    pids: list[int]
    password: str = ""

    def connect(self) -> Any:
        """A cursor in a new session. With TLS enabled, PyMySQL would load all CA certificates each time."""
        return importlib.import_module("pymysql").connect(
            host=HOST, port=self.port, user="root", password=self.password, database="stoa", autocommit=True, ssl_disabled=True).cursor()

    def cpu_seconds(self) -> float:
        return sum(cpu_seconds(self.pids))

    def status(self, field: str) -> int:
        """The sum of a field of /proc/PID/status over all processes."""
        lines = [line.split() for pid in self.pids for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()]
        return sum(int(line[1]) for line in lines if line[0] == f"{field}:")

    def heap_mib(self) -> int:
        return self.status("RssAnon") >> 10


@contextlib.contextmanager
def serve(stoa: str, folder: pathlib.Path, *options: str) -> Iterator[Server]:
    port = wire.free_port()
    command = [stoa, "serve", f"--data={folder}", f"--mysql-listen={HOST}:{port}", f"--flight={HOST}:0", f"--http={HOST}:0", *options]
    with wire.served(command, port) as server:
        yield Server(port, [server.pid])


@contextlib.contextmanager
def cluster(stoa: str, folder: pathlib.Path) -> Iterator[Server]:
    """One coordinator and two leaves."""
    threads = max(1, len(os.sched_getaffinity(0)) // 2)
    subprocess.check_output([stoa, "cluster", "start", f"--dir={folder}", "--leaves=2", f"--threads={threads}"])
    try:
        record = json.loads((folder / "cluster.json").read_text())
        port = next(int(node["mysql"].rsplit(":", 1)[1]) for node in record["nodes"] if node.get("mysql"))
        yield Server(port, [node["pid"] for node in record["nodes"]], record["secret"])
    finally:
        subprocess.check_output([stoa, "cluster", "stop", f"--dir={folder}"])


@contextlib.contextmanager
def mariadb(folder: pathlib.Path, buffer_pool: str, *options: str) -> Iterator[Server]:
    sizes = [f"--innodb-buffer-pool-size={buffer_pool}", "--innodb-log-file-size=1G", "--tmp-table-size=1G", "--max-heap-table-size=1G"]
    with wire.mariadb(folder, "one-thread-per-connection", *sizes, *options) as server:
        yield Server(server.port, [server.pid])


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """The options of `compare`."""
    parser.add_argument("--work", type=pathlib.Path, required=True, help="directory for the servers' data")
    parser.add_argument("--stoa", default="target/release/stoa", help="the binary to measure")
    parser.add_argument("--serve-option", action="append", default=[], help="passed to its `serve`, as in --serve-option=--threads=4")
    parser.add_argument("--cluster", action="store_true", help="also run it as a coordinator and two leaves")
    parser.add_argument("--baseline", help="also run `serve` of this binary")
    parser.add_argument("--buffer-pool", default="2G", help="MariaDB's cache, which should hold all data")


def compare[Result](args: argparse.Namespace, benchmark: str, measure: Callable[[str, Server], Result]) -> dict[str, Result]:
    """Measures each server alone, on a new data directory."""
    work = fresh(args.work.resolve() / benchmark)
    work.mkdir(parents=True)
    # Stoa's defaults, so that both compare strings in the same way and accept as many clients.
    like_stoa = ["--character-set-server=utf8mb4", "--collation-server=utf8mb4_bin", "--max-connections=1024"]
    chosen = {REFERENCE: mariadb(work / REFERENCE, args.buffer_pool, *like_stoa), "serve": serve(args.stoa, work / "serve", *args.serve_option)}
    if args.baseline:
        chosen["baseline"] = serve(args.baseline, work / "baseline")
    if args.cluster:
        chosen["cluster"] = cluster(args.stoa, work / "cluster")
    results = {}
    for name, started in chosen.items():
        with started as server:
            results[name] = measure(name, server)
    return results


def print_table(title: str, columns: dict[str, dict[str, float]], ratios: bool = False) -> None:
    """Prints a column for each server. `ratios` adds each figure divided by MariaDB's."""
    print(f"\n{title:44}" + "".join(f"{name:>22}" for name in columns))
    for row in dict.fromkeys(row for column in columns.values() for row in column):
        reference, cells = columns[REFERENCE].get(row), []
        for name, column in columns.items():
            if row not in column:
                cells.append("none")
                continue
            figure = f"{column[row]:.0f}" if column[row] >= 100 else f"{column[row]:.3g}"
            cells.append(f"{figure} ({column[row] / reference:.2f}x)" if ratios and reference and name != REFERENCE else figure)
        print(f"  {row:42}" + "".join(f"{cell:>22}" for cell in cells))
