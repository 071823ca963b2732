"""Measures a continuous archive on SeaweedFS with 30 ms of latency: CPU per commit, lag, replay, and memory after an outage.

Needs Linux, PyMySQL, boto3 and pytest. STOA names the binary, and WEED that of SeaweedFS.
"""

from __future__ import annotations

import argparse
import importlib
import random
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from statistics import median, quantiles
from typing import Any

from cpu_clock import cpu_seconds

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "ci/pipelines/tests"))
harness, seaweed, s3_proxy = map(importlib.import_module, ("harness", "seaweed", "s3_proxy"))

ROWS, CLIENTS, LATENCY = 200_000, 4, 0.03


@contextmanager
def deployment(shape: str, env: dict[str, str]) -> Iterator[Any]:
    with tempfile.TemporaryDirectory() as folder, closing(harness.Stoa(Path(folder), env=env)) as stoa:
        stoa.start_node("serve") if shape == "serve" else stoa.start_cluster(1, 2)
        yield stoa


def megabytes(stoa: Any) -> float:
    lines = [line for node in stoa.nodes for line in Path(f"/proc/{node.process.pid}/status").read_text().splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith("RssAnon")) / 1024


def write(stoa: Any, seconds: float) -> int:
    """Runs autocommit updates of skewed keys and inserts, in turns. Returns their number."""
    end, commits = time.monotonic() + seconds, 0
    with stoa.server.connect("stoa", ssl_disabled=True) as connection:
        while time.monotonic() < end:
            key = int(ROWS * random.random() ** 3) + 1
            connection.query(f"UPDATE accounts SET balance = balance + 1 WHERE id = {key}")
            connection.query(f"INSERT INTO events VALUES ({key}, now(), '{random.getrandbits(128):x}')")
            commits += 2
    return commits


def cost(stoa: Any, seconds: float, is_archived: bool) -> tuple[float, int]:
    """CPU seconds per commit, including the upload of the last ones."""
    before = sum(cpu_seconds(stoa.pids()))
    with ThreadPoolExecutor(CLIENTS) as pool:
        commits = sum(pool.map(lambda _: write(stoa, seconds), range(CLIENTS)))
    if is_archived:
        stoa.sql(f"CREATE MILESTONE '{time.time()}'")
    return (sum(cpu_seconds(stoa.pids())) - before) / commits, commits


def lags(stoa: Any, seconds: float) -> list[float]:
    found = []
    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(write, stoa, seconds) for _ in range(CLIENTS)]
        while not all(client.done() for client in clients):
            found.append(float(stoa.sql("SHOW ARCHIVE")[0][4]))
            time.sleep(0.1)
    return found


def measure_load(shape: str, env: dict[str, str], url: str, runs: int, seconds: float) -> None:
    with deployment(shape, env) as on, deployment(shape, env) as off:
        for stoa in (on, off):
            stoa.sql("CREATE TABLE accounts (id INT PRIMARY KEY, balance BIGINT)")
            stoa.sql(f"INSERT INTO accounts SELECT x, 0 FROM generate_series(1, {ROWS}) g(x)")
            stoa.sql("CREATE TABLE events (id INT, at DATETIME, note TEXT, SHARD KEY (id))")
        on.sql(f"ALTER DATABASE SET ARCHIVE TO '{url}'")
        rounds = [{stoa: cost(stoa, seconds, stoa is on) for stoa in ((on, off) if run % 2 else (off, on))} for run in range(runs)]
        ratios = sorted(one[on][0] / one[off][0] for one in rounds)
        print(f"{shape}: CPU per commit on / off {median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f}),", end=" ")
        print(f"{median(one[on][1] for one in rounds) / seconds:.0f} commits per second", flush=True)
        print(f"{shape}: lag at p99 {quantiles(lags(on, 3 * seconds), n=100)[98]:.1f} s", flush=True)
        on.sql("CREATE MILESTONE 'end'")
        expected = on.sql("SELECT count(*), (SELECT sum(balance) FROM accounts) FROM events")
    with deployment(shape, env) as new:
        began = time.monotonic()
        new.sql(f"RESTORE DATABASE {'' if shape == 'serve' else 'stoa AS copy'} FROM '{url}' AT LATEST")
        took = time.monotonic() - began
        assert new.sql("SELECT count(*), (SELECT sum(balance) FROM accounts) FROM events", "stoa" if shape == "serve" else "copy") == expected
        print(f"{shape}: restore in {took:.1f} s, {(runs + 3) * seconds / took:.1f} times faster than the workload", flush=True)


def measure_backlog(env: dict[str, str], url: str, is_up: threading.Event, batches: int) -> None:
    """The growth of memory while a server uploads what it wrote during an outage."""
    with deployment("serve", env) as stoa:
        stoa.sql("CREATE TABLE t (s TEXT)")
        stoa.sql(f"ALTER DATABASE SET ARCHIVE TO '{url}'")
        is_up.clear()
        for batch in range(batches):
            stoa.sql(f"INSERT INTO t SELECT repeat(md5(CAST(x + {batch}0000 AS CHAR)), 3) FROM generate_series(1, 10000) g(x)")
        stoa.sql("OPTIMIZE TABLE t FLUSH")
        time.sleep(5)
        samples = [megabytes(stoa)]
        is_up.set()
        with ThreadPoolExecutor(1) as pool:
            uploaded = pool.submit(stoa.sql, "CREATE MILESTONE 'm'")
            while not uploaded.done():
                samples.append(megabytes(stoa))
                time.sleep(0.01)
            uploaded.result()
        print(f"backlog of {batches} MB of rows: memory grows by {max(samples) - samples[0]:.0f} MiB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--only", nargs="+", default=["serve", "cluster", "backlog"], choices=["serve", "cluster", "backlog"])
    args, is_up = parser.parse_args(), threading.Event()
    with ExitStack() as stack:
        store = seaweed.SeaweedFS(Path(stack.enter_context(tempfile.TemporaryDirectory())))
        stack.callback(store.kill)
        store.start()
        proxy = stack.enter_context(s3_proxy.Proxy(store))

        def respond(request: Any) -> Any:
            is_up.wait()
            time.sleep(LATENCY)
            return request.forward()

        proxy.respond, bucket = respond, f"s3://{seaweed.BUCKET}/"
        env = store.variables | {"AWS_ENDPOINT_URL": proxy.endpoint, "AWS_REGION": "us-east-1", "STOA_FILES": bucket}
        is_up.set()
        for shape in (shape for shape in args.only if shape != "backlog"):
            measure_load(shape, env, bucket + shape, args.runs, args.seconds)
        for batches in (50, 500) if "backlog" in args.only else ():
            measure_backlog(env, f"{bucket}backlog{batches}", is_up, batches)


if __name__ == "__main__":
    main()
