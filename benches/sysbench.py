#!/usr/bin/env python3
"""The OLTP workloads of unmodified sysbench on Stoa and MariaDB.

usage: sysbench.py --work FOLDER [--stoa target/release/stoa] [--cluster] [--baseline STOA] [--rows 1000000] [--clients 8] [--seconds 60]
                   [--workloads point_select,read_only,update_index,read_write,insert]

Each server runs alone. The workloads share one table, and each follows a warm-up of a fifth of its length. Prints the server's CPU time
per transaction, throughput, and the conflicts that sysbench retried. Fails on any other error.
Needs Linux, sysbench and MariaDB's server; pip install PyMySQL
"""

import argparse
import functools
import math
import re
import shutil
import subprocess
from typing import NamedTuple

from oltp import servers
from oltp.servers import Server

# `insert` is last, because it grows the table of a faster server more.
WORKLOADS = "point_select,read_only,update_index,read_write,insert"


class Result(NamedTuple):
    cpu_microseconds: float
    per_second: float
    aborts_per_commit: float


def sysbench(server: Server, rows: int, workload: str, *arguments: str) -> str:
    options = ["--db-driver=mysql", f"--mysql-host={servers.HOST}", f"--mysql-port={server.port}", "--mysql-user=root",
               f"--mysql-password={server.password}", "--mysql-db=stoa", f"--table-size={rows}"]
    done = subprocess.run(["sysbench", f"oltp_{workload}", *options, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode:
        raise SystemExit(f"sysbench oltp_{workload} failed:\n{done.stdout}")
    return done.stdout


def figure(report: str, label: str) -> float:
    found = re.search(rf"^\s*{label}:\s+([\d.]+)", report, re.MULTILINE)
    if not found:
        raise SystemExit(f"sysbench did not report '{label}':\n{report}")
    return float(found[1])


def measure(args: argparse.Namespace, name: str, server: Server) -> dict[str, Result]:
    print(f"{name}: loading", flush=True)
    sysbench(server, args.rows, "read_write", "prepare")
    results = {}
    for workload in args.workloads.split(","):
        print(f"{name}: {workload}", flush=True)
        run = functools.partial(sysbench, server, args.rows, workload, f"--threads={args.clients}")
        run(f"--time={math.ceil(args.seconds / 5)}", "run")
        before = server.cpu_seconds()
        report = run(f"--time={args.seconds}", "run")
        cpu, commits = server.cpu_seconds() - before, figure(report, "transactions")
        results[workload] = Result(1e6 * cpu / commits, commits / figure(report, "total time"), figure(report, "ignored errors") / commits)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    servers.add_arguments(parser)
    parser.add_argument("--workloads", default=WORKLOADS, help="sysbench's scripts, without the prefix oltp_")
    parser.add_argument("--rows", type=int, default=1_000_000, help="size of the table")
    parser.add_argument("--clients", type=int, default=8, help="sysbench's threads")
    parser.add_argument("--seconds", type=int, default=60, help="length of each workload")
    args = parser.parse_args()
    # To sysbench, a time of 0 means no limit.
    if min(args.rows, args.clients, args.seconds) <= 0:
        parser.error("--rows, --clients and --seconds must be positive")
    if not shutil.which("sysbench"):
        parser.error("sysbench is not installed")
    results = servers.compare(args, "sysbench", functools.partial(measure, args))
    print(f"\nrows {args.rows}, clients {args.clients}, {args.seconds} s per workload")
    titles = ["Server CPU per transaction (microseconds)", "Transactions per second", "Aborts per commit"]
    for field, title in enumerate(titles):
        columns = {name: {workload: result[field] for workload, result in column.items()} for name, column in results.items()}
        servers.print_table(title, columns, ratios=field == 0)


if __name__ == "__main__":
    main()
