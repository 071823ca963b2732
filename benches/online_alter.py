#!/usr/bin/env python3
"""The longest pause of writers during an ALTER TABLE that rebuilds their table, as a fraction of its duration.

usage: online_alter.py --work FOLDER [--stoa target/release/stoa] [--rows 5000000] [--runs 3]

Runs on `stoa serve`, and on a coordinator with two leaves. One client commits single updates, and another one keeps each transaction open
for 20 ms. A pause is the time that a transaction spends in its statements. The table shows the run with the median ratio, and the longest
pause in the second before it. Fails if a write fails or is lost, or if a median ratio exceeds 0.05.
Needs Linux; pip install PyMySQL
"""

import argparse
import pathlib
import random
import threading
import time
from concurrent import futures
from typing import Any, NamedTuple

from files import fresh
from oltp import servers
from oltp.servers import Server

TARGET = 0.05
TABLE = "CREATE TABLE accounts (id BIGINT PRIMARY KEY, owner INT, balance BIGINT, note VARCHAR(40))"
FILL = "INSERT INTO accounts SELECT i, i * 7919 % 100000, 0, md5(concat(i, '')) FROM range({}) r (i)"
# Each change, and the one that undoes it.
CHANGES = [
    ("SORT KEY (owner)", "SORT KEY ()"),
    ("MODIFY owner VARCHAR(12)", "MODIFY owner INT"),
    ("ADD UNIQUE KEY by_note (id, note)", "DROP INDEX by_note"),
]
OPEN_SECONDS = [0, 0.02]


class Run(NamedTuple):
    ratio: float
    seconds: float
    pause: float
    pause_before: float
    commits: int


def write(cursor: Any, ids: range, open_seconds: float, stop: threading.Event) -> list[tuple[float, float]]:
    """Returns the end and the pause of each transaction."""
    commits = []
    while not stop.wait(0.005):
        update, pause = f"UPDATE accounts SET balance = balance + 1 WHERE id = {random.choice(ids)}", 0.0
        for statement in ["BEGIN", update, "COMMIT"] if open_seconds else [update]:
            if statement == "COMMIT":
                time.sleep(open_seconds)
            began = time.perf_counter()
            cursor.execute(statement)
            pause += time.perf_counter() - began
        commits.append((time.perf_counter(), pause))
    return commits


def run(server: Server, rows: int, change: str) -> Run:
    cursor, stop, count = server.connect(), threading.Event(), len(OPEN_SECONDS)
    with futures.ThreadPoolExecutor(count) as pool:
        # The writers share no row, so they never conflict.
        writers = [pool.submit(write, server.connect(), range(at, rows, count), seconds, stop) for at, seconds in enumerate(OPEN_SECONDS)]
        try:
            time.sleep(1)
            began = time.perf_counter()
            cursor.execute(f"ALTER TABLE accounts {change}")
            seconds = time.perf_counter() - began
            # Leaves delete the old files after about a second.
            time.sleep(2)
        finally:
            stop.set()
    commits = [commit for writer in writers for commit in writer.result()]
    pause = max(pause for end, pause in commits if end >= began)
    return Run(pause / seconds, seconds, pause, max((pause for end, pause in commits if end < began), default=0), len(commits))


def measure(name: str, server: Server, args: argparse.Namespace) -> float:
    """Prints a line for each change, and returns the highest ratio."""
    cursor, commits, ratios = server.connect(), 0, []
    for statement in [TABLE, FILL.format(args.rows), "OPTIMIZE TABLE accounts"]:
        cursor.execute(statement)
    for change, undo in CHANGES:
        runs = []
        for _ in range(args.runs):
            runs.append(run(server, args.rows, change))
            cursor.execute(f"ALTER TABLE accounts {undo}")
        commits += sum(done.commits for done in runs)
        median = sorted(runs)[len(runs) // 2]
        ratios.append(median.ratio)
        figures = f"{median.seconds:.2f} | {median.pause_before * 1e3:.0f} | {median.pause * 1e3:.0f} | {median.ratio:.3f}"
        print(f"| {name} | {change} | {figures} |", flush=True)
    cursor.execute("SELECT count(*), sum(balance) FROM accounts")
    if (found := cursor.fetchone()) != (args.rows, commits):
        raise SystemExit(f"{found} instead of {args.rows} rows with {commits} updates")
    return max(ratios)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--rows", type=int, default=5_000_000)
    parser.add_argument("--runs", type=int, default=3)
    args = parser.parse_args()
    work, ratios = fresh(args.work.resolve() / "online_alter"), []
    work.mkdir(parents=True)
    print("| Server | Change | Seconds | Longest pause before, ms | Longest pause, ms | Ratio |\n|---|---|---:|---:|---:|---:|")
    for name, started in {"serve": servers.serve(args.stoa, work / "serve"), "cluster": servers.cluster(args.stoa, work / "cluster")}.items():
        with started as server:
            ratios.append(measure(name, server, args))
    if max(ratios) > TARGET:
        raise SystemExit(f"a ratio exceeds {TARGET}")


if __name__ == "__main__":
    main()
