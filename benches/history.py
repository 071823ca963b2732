#!/usr/bin/env python3
"""The cost of the statement history for point queries on the MySQL port: a server with it beside one with --history-size 0.

usage: history.py --work FOLDER [--stoa target/release/stoa] [--runs 9]

The servers take turns with the client of wire.py, on half of the cores each. The result is the median of the rounds' ratios.
Needs the headers of MariaDB's client library; pip install PyMySQL
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess

from files import fresh
from wire import FILL, ROWS, build_client, free_port, pin, served


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--runs", type=int, default=9)
    args = parser.parse_args()
    work = fresh(args.work.resolve() / "history")
    work.mkdir(parents=True)
    build_client(work)
    cores = sorted(os.sched_getaffinity(0))
    with contextlib.ExitStack() as stack:
        servers = []
        for name, options in [("on", []), ("off", ["--history-size=0"])]:
            port = free_port()
            ports = [f"--mysql-listen=127.0.0.1:{port}", "--flight=127.0.0.1:0", "--http=127.0.0.1:0"]
            server = stack.enter_context(served([args.stoa, "serve", f"--data={work}/{name}", *ports, *options], port))
            server.cursor.execute(f"{FILL} generate_series(1, {ROWS}) s (seq)")
            pin(server.pid, cores[:(len(cores) + 1) // 2])
            servers.append(server)
        pin(os.getpid(), cores[len(cores) // 2:])
        for clients in (1, 64):
            rates: list[list[float]] = [[], []]
            for run in range(args.runs):
                for at in (run % 2, 1 - run % 2):
                    rates[at].append(float(subprocess.check_output([work / "client", str(servers[at].port), str(ROWS), str(clients)])))
            cost = statistics.median(off / on - 1 for on, off in zip(*rates, strict=True))
            with_history, without = map(statistics.median, rates)
            print(f"{clients} clients: {with_history:.0f} queries per second with history, {without:.0f} without, cost {cost:+.1%}", flush=True)
        for name, server in zip(("on", "off"), servers, strict=True):
            server.cursor.execute("SELECT coalesce(sum(calls), 0) FROM information_schema.statement_digests")
            print(f"statements counted with history {name}: {server.cursor.fetchone()[0]}")


if __name__ == "__main__":
    main()
