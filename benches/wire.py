#!/usr/bin/env python3
"""Rows and point queries over the network: Stoa's MySQL port beside MariaDB's, and beside Stoa's port of Arrow Flight SQL.

usage: wire.py --work FOLDER [--stoa target/release/stoa] [--runs 3]

The servers are started on loopback, and share the machine with the client, wire.c. They take turns, and the best run counts; of MariaDB
the better of a thread for each connection and a pool. Point queries also run with half of the cores for the server and the others for
the client, which takes about as much processor time as Stoa does.
Needs MariaDB's server and the headers of its client library; pip install PyMySQL mysqlclient pyarrow adbc-driver-flightsql
"""

import argparse
import contextlib
import dataclasses
import gc
import getpass
import importlib
import os
import pathlib
import socket
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from files import fresh

ROWS = 1_000_000
TABLE = "CREATE TABLE t (id BIGINT PRIMARY KEY, amount DOUBLE, name VARCHAR(40))"
FILL = "INSERT INTO t SELECT seq, seq % 9973 / 4, concat('customer ', seq) FROM "


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@dataclasses.dataclass
class Server:
    """`cursor` is in its database `stoa`."""

    port: int
    pid: int
    cursor: Any


def pin(pid: int, cores: list[int]) -> None:
    """Keeps the threads of a process, and those that they start, on some cores."""
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread.name), cores)


@contextlib.contextmanager
def served(command: list[str], port: int) -> Iterator[Server]:
    """Runs a server with an empty table."""
    pymysql = importlib.import_module("pymysql")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            for _ in range(600):
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                    break
                if server.poll() is not None:
                    raise SystemExit(f"exit status {server.returncode} from {' '.join(command)}")
                time.sleep(0.1)
            with pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True) as connection:
                cursor = connection.cursor()
                for statement in ["CREATE DATABASE IF NOT EXISTS stoa", "USE stoa", TABLE]:
                    cursor.execute(statement)
                yield Server(port, server.pid, cursor)
        finally:
            server.terminate()


def mariadb(folder: pathlib.Path, threads: str, *options: str) -> contextlib.AbstractContextManager[Server]:
    folder.mkdir()
    port = free_port()
    return served(["mariadbd", "--no-defaults", f"--datadir={folder}", f"--socket={folder}/socket", f"--user={getpass.getuser()}",
                   "--bind-address=127.0.0.1", f"--port={port}", "--skip-grant-tables", "--innodb-buffer-pool-size=1G",
                   "--innodb-adaptive-hash-index", f"--thread-handling={threads}", *options], port)


def by_flight(port: int, rows: int) -> float:
    """Seconds until Python has all rows, as columns."""
    flight = importlib.import_module("adbc_driver_flightsql.dbapi")
    with flight.connect(f"grpc://127.0.0.1:{port}", autocommit=True) as connection, connection.cursor() as cursor:
        began = time.perf_counter()
        cursor.execute("SELECT id, amount, name FROM t")
        assert cursor.fetch_arrow_table().num_rows == rows
        return time.perf_counter() - began


def by_mysqlclient(port: int, rows: int) -> float:
    """Seconds until Python has all rows, as tuples, from the driver over MariaDB's library in C."""
    with importlib.import_module("MySQLdb").connect(host="127.0.0.1", port=port, user="root", database="stoa") as connection:
        cursor = connection.cursor()
        # The collector would visit the tuples again and again.
        gc.disable()
        began = time.perf_counter()
        cursor.execute("SELECT id, amount, name FROM t")
        found = len(cursor.fetchall())
        seconds = time.perf_counter() - began
        gc.enable()
        assert found == rows
        return seconds


def build_client(work: pathlib.Path) -> None:
    """Compiles wire.c to `work / "client"`."""
    flags = subprocess.check_output(["mariadb_config", "--cflags", "--libs"], text=True).split()
    subprocess.run(["cc", "-O2", "-pthread", pathlib.Path(__file__).with_suffix(".c"), "-o", work / "client", *flags], check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--runs", type=int, default=3)
    args = parser.parse_args()
    work = fresh(args.work.resolve() / "wire")
    work.mkdir(parents=True)
    build_client(work)

    def client(port: int, rows: int, clients: int) -> float:
        return float(subprocess.check_output([work / "client", str(port), str(rows), str(clients)]))

    ours, flight = free_port(), free_port()
    stoa = [args.stoa, "serve", f"--data={work}/stoa", f"--mysql-listen=127.0.0.1:{ours}", f"--flight=127.0.0.1:{flight}", "--http=127.0.0.1:0"]
    cores = sorted(os.sched_getaffinity(0))
    apart = (cores[:(len(cores) + 1) // 2], cores[len(cores) // 2:])
    with served(stoa, ours) as own, mariadb(work / "each", "one-thread-per-connection") as each, mariadb(work / "pool", "pool-of-threads") as pool:
        own.cursor.execute(f"{FILL} generate_series(1, {ROWS}) s (seq)")
        for peer in (each, pool):
            peer.cursor.execute(f"{FILL} seq_1_to_{ROWS}")
        for name, clients, best, (of_server, of_client) in [
            ("seconds for a million rows", 0, min, (cores, cores)),
            ("point queries a second, 64 clients on cores of their own", 64, max, apart),
            ("point queries a second, 64 clients on the server's cores", 64, max, (cores, cores)),
        ]:
            pin(os.getpid(), of_client)
            for server in (own, each, pool):
                pin(server.pid, of_server)
            runs = [[client(server.port, ROWS, clients) for server in (own, each, pool)] for _ in range(args.runs)]
            print(f"{name}: Stoa {best(run[0] for run in runs):g}, MariaDB {best(best(run[1:]) for run in runs):g}", flush=True)
        own.cursor.execute(f"{FILL} generate_series({ROWS + 1}, {10 * ROWS}) s (seq)")
        runs = [[client(ours, 10 * ROWS, 0), by_mysqlclient(ours, 10 * ROWS), by_flight(flight, 10 * ROWS)] for _ in range(args.runs)]
        to_c, to_python, by_arrow = map(min, zip(*runs, strict=True))
        print(f"seconds for ten million rows: MySQL port {to_c:.2f} to C, {to_python:.2f} to Python; Flight SQL {by_arrow:.2f} to Python")


if __name__ == "__main__":
    main()
