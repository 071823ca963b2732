#!/usr/bin/env python3
"""The rate of HTTP uploads against that of `stoa load`, on one machine, in one run.

usage: http_ingest.py --work FOLDER [--rows 3000000] [--stoa target/release/stoa] [--runs 3] [--threads 2]

Both load the same CSV, JSON lines and Parquet files into an empty table of a new data directory. They take turns, and the shortest wall
time of each counts. That of `stoa load` includes the start of its process, which is about the time printed as `start`.
The exit status is 1 if an upload without an idempotency key is below 0.8 of the rate of `stoa load`.
"""

import argparse
import http.client
import json
import pathlib
import shutil
import subprocess
import sys
import time

TABLE = "CREATE TABLE events (id BIGINT, account INT, at TIMESTAMP, kind TEXT, url TEXT, amount DECIMAL(12,2))"
ROWS = """SELECT n AS id, (n * 7919 % 100003)::INT AS account, TIMESTAMP '2025-01-01' + n * INTERVAL 1 SECOND AS at,
    'kind ' || n % 13 AS kind, '/items/' || md5((n % 50021)::TEXT) AS url, (n % 99991 * 0.01)::DECIMAL(12,2) AS amount
    FROM generate_series(1, {rows}) AS g(n)"""
TARGET = 0.8


def run(command: list[str]) -> float:
    """The wall time of a process."""
    started = time.perf_counter()
    subprocess.run(command, check=True, capture_output=True)
    return time.perf_counter() - started


def empty_table(args: argparse.Namespace) -> list[str]:
    """Creates the table in a new data directory, and returns the options that open it."""
    data = args.work / "data"
    shutil.rmtree(data, ignore_errors=True)
    options = ["--data", str(data), "--threads", str(args.threads)]
    run([args.stoa, "sql", *options, "-c", TABLE])
    return options


def upload(args: argparse.Namespace, file: pathlib.Path, headers: dict[str, str]) -> float:
    """The wall time of one request to a new server."""
    ports = [part for option in ("--mysql-listen", "--http", "--flight") for part in (option, "127.0.0.1:0")]
    command = [args.stoa, "serve", *empty_table(args), *ports]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as server:
        try:
            assert server.stdout
            address = next(line for line in server.stdout if line.startswith("console: ")).split("/")[2]
            connection = http.client.HTTPConnection(address, timeout=600)
            started = time.perf_counter()
            path = f"/api/v2/ingest/stoa/events?format={file.suffix[1:]}"
            connection.request("POST", path, headers={"Content-Length": str(file.stat().st_size), **headers})
            with file.open("rb") as body:
                connection.sock.sendfile(body)
            reply = connection.getresponse().read()
            elapsed = time.perf_counter() - started
            assert reply.startswith(b"{") and json.loads(reply)["rowsAffected"] == args.rows, reply
            return elapsed
        finally:
            server.kill()


def main() -> int:
    """Prints a line for each format."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--rows", type=int, default=3_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--threads", type=int, default=2)
    args = parser.parse_args()
    args.work.mkdir(parents=True, exist_ok=True)
    print(f"start: {run([args.stoa, 'sql', *empty_table(args), '-c', 'SELECT 1']):.3f} s")
    print("format   MB      load s  upload s  rate  keyed s  rate")
    failed = False
    for extension in ("csv", "jsonl", "parquet"):
        file = (args.work / f"events.{extension}").resolve()
        run([args.stoa, "sql", *empty_table(args), "-c", f"COPY ({ROWS.format(rows=args.rows)}) TO '{file}'"])
        rounds = [
            (
                run([args.stoa, "load", "events", str(file), *empty_table(args)]),
                upload(args, file, {}),
                upload(args, file, {"Idempotency-Key": "batch"}),
            )
            for _ in range(args.runs)
        ]
        load, plain, keyed = map(min, zip(*rounds, strict=True))
        times = f"{load:6.2f}  {plain:8.2f}  {load / plain:4.2f}  {keyed:7.2f}  {load / keyed:4.2f}"
        print(f"{extension:8} {file.stat().st_size / 1e6:<7.0f} {times}")
        failed |= load / plain < TARGET
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
