#!/usr/bin/env python3
"""A table of distinct strings that is much larger than the memory limit: peak heap, start-up time and bytes read.

usage: large_table.py --work FOLDER [--stoa target/release/stoa] [--gigabytes 20] [--memory-limit 1GiB] [--reuse]

The table grows until its segment files have the given size. Every token is distinct. Each URL occurs in eight nearby rows, so segments
have large dictionaries that share no entries. Each query first runs on a new server, with the files evicted from the page cache. Then one
server runs them all. The heap is the server's anonymous resident memory.
Needs Linux and a folder on a disk; pip install PyMySQL
"""

import argparse
import contextlib
import importlib
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Iterator
from concurrent import futures
from typing import Any

from files import fresh
from wire import free_port

BATCH_ROWS = 1_000_000
TABLE = "CREATE TABLE visits (id BIGINT, amount INT, url TEXT, token TEXT, SORT KEY (id), SHARD KEY (url))"
FILL = """INSERT INTO visits
    SELECT i, i % 1000, concat('https://example.com/', md5(concat(i DIV 8000, '/', i % 1000)), '/index.html'), sha2(concat(i, ''), 512)
    FROM generate_series({}, {}) g (i)"""


def queries(rows: int) -> list[tuple[str, str, int]]:
    """Names, statements, and the first value of each result."""
    middle, few = rows // 2, rows // 1000
    return [
        ("one row", f"SELECT * FROM visits WHERE id = {middle}", middle),
        ("0.1% key range", f"SELECT count(*), sum(amount), max(url) FROM visits WHERE id >= {middle} AND id < {middle + few}", few),
        ("filter on all URLs", "SELECT count(*) FROM visits WHERE url LIKE '%/index%'", rows),
        ("group by URL prefix", "SELECT sum(n) FROM (SELECT left(url, 22), count(*) AS n FROM visits GROUP BY 1) g", rows),
        ("sort 0.1% of the URLs", "SELECT max(n) FROM (SELECT row_number() OVER (ORDER BY url) AS n FROM visits WHERE amount = 7) s", few),
        ("read all tokens", "SELECT count(*), max(right(token, 8)) FROM visits", rows),
    ]


class Server:
    def __init__(self, pid: int, cursor: Any) -> None:
        self.pid, self.cursor, self.peak = pid, cursor, 0

    def counter(self, file: str, name: str) -> int:
        return int(re.findall(rf"{name}:\s*(\d+)", pathlib.Path(f"/proc/{self.pid}/{file}").read_text())[0])

    def heap(self) -> int:
        return self.counter("status", "RssAnon") >> 10

    def run(self, statement: str) -> Any:
        """Returns the first row, and samples the heap meanwhile."""
        with futures.ThreadPoolExecutor(1) as pool:
            running = pool.submit(self.cursor.execute, statement)
            while futures.wait([running], timeout=0.01).not_done:
                self.peak = max(self.peak, self.heap())
            running.result()
        return self.cursor.fetchone()

    def report(self, name: str, began: float, read_before: int) -> None:
        read, heap = (self.counter("io", "read_bytes") - read_before) / 1e6, self.heap()
        print(f"| {name} | {time.perf_counter() - began:.3f} | {read:.1f} | {max(self.peak, heap)} | {heap} |", flush=True)

    @contextlib.contextmanager
    def measured(self, name: str) -> Iterator[None]:
        self.peak, began, read = 0, time.perf_counter(), self.counter("io", "read_bytes")
        yield
        self.report(name, began, read)

    def check(self, statement: str, expected: int) -> None:
        if (found := self.run(statement)[0]) != expected:
            raise SystemExit(f"{found} instead of {expected} from {statement}")


def evict(folder: pathlib.Path) -> None:
    """Drops its files from the page cache."""
    for path in filter(pathlib.Path.is_file, folder.rglob("*")):
        with path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def cold_server(args: argparse.Namespace, data: pathlib.Path, report: bool = False) -> Iterator[Server]:
    evict(data)
    pymysql, port = importlib.import_module("pymysql"), free_port()
    command = [args.stoa, "serve", f"--data={data}", f"--memory-limit={args.memory_limit}", "--scrub-rate=0", "--log-level=warn",
               f"--mysql-listen=127.0.0.1:{port}", "--flight=127.0.0.1:0", "--http=127.0.0.1:0"]
    began = time.perf_counter()
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            if not (process.stdout and process.stdout.readline()):
                raise SystemExit("the server did not start")
            with pymysql.connect(host="127.0.0.1", port=port, user="root", database="stoa", autocommit=True) as connection:
                server = Server(process.pid, connection.cursor())
                if report:
                    server.report("start-up", began, 0)
                yield server
        finally:
            process.terminate()
            process.communicate()


def gigabytes(data: pathlib.Path) -> float:
    size = 0
    for path in data.rglob("*.segment"):
        # Compaction deletes files.
        with contextlib.suppress(FileNotFoundError):
            size += path.stat().st_size
    return size / 1e9


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--gigabytes", type=float, default=20)
    parser.add_argument("--memory-limit", default="1GiB")
    parser.add_argument("--reuse", action="store_true", help="query the table of an earlier run")
    args = parser.parse_args()
    data, rows = args.work.resolve() / "large_table", 0
    print("| Step | Seconds | MB read | Peak heap, MiB | Heap afterwards, MiB |\n|---|---:|---:|---:|---:|")
    if not args.reuse:
        fresh(data).mkdir(parents=True)
        with cold_server(args, data) as server, server.measured("load"):
            server.run(TABLE)
            while gigabytes(data) < args.gigabytes:
                server.run(FILL.format(rows, rows + BATCH_ROWS - 1))
                rows += BATCH_ROWS
            # Pending merges would read during the queries.
            server.run("OPTIMIZE TABLE visits")
    with cold_server(args, data, report=True) as server:
        rows = server.run("SELECT count(*) FROM visits")[0]
    for name, statement, expected in queries(rows):
        with cold_server(args, data) as server, server.measured(name):
            server.check(statement, expected)
    with cold_server(args, data) as server, server.measured("all queries on one server"):
        for _, statement, expected in queries(rows):
            server.check(statement, expected)
    print(f"\n{rows:,} rows, {gigabytes(data):.2f} GB of segment files, memory limit {args.memory_limit}")


if __name__ == "__main__":
    main()
