"""Runs all workloads together on a cluster under faults, checks their invariants and the use of resources, and restores the archive."""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import apache_kafka
import harness
from postgres import postgresql
from seaweed import SeaweedFS
from sources import Source

from .archive import Archive, contents
from .client import Client, Observer, Row
from .cluster import DATABASE, Cluster
from .expiry import Expiry
from .faults import Faults
from .journal import DEADLINE, Journal, Violation, require, wait_until
from .kafka import Kafka
from .mirror import Mirror
from .model import Span
from .operations import PARTITIONS, Operations
from .schedule import Schedule, await_background
from .tenants import Tenants
from .transfers import Transfers
from .trends import Trends
from .views import Views
from .workload import Activity


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="ci/soak/run", description=__doc__)
    parser.add_argument("--stoa", type=Path, metavar="PATH", help="a binary with Kafka; by default, a release binary is built")
    parser.add_argument("--minutes", type=float, default=60, help="the duration of the load, 60 by default; every kind of fault occurs regardless")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects the schedule and the statements; random by default")
    parser.add_argument("--rate", type=float, default=1, help="multiplies the load")
    parser.add_argument("--patience", type=float, default=1, help="multiplies the cluster's timeouts and the faults' durations, for a slow machine")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="a new directory for logs and samples; by default, only a failed run keeps them")
    return parser.parse_args()


class Soak:
    """Starts the other systems, which last until `stack` is closed."""

    def __init__(self, options: argparse.Namespace, directory: Path, journal: Journal, stack: ExitStack) -> None:
        self.options, self.directory, self.journal = options, directory, journal
        store = SeaweedFS(directory / "seaweedfs")
        stack.callback(store.kill)
        store.start()
        brokers, source = stack.enter_context(apache_kafka.running(directory)), Source(stack.enter_context(postgresql()))
        self.sources, self.mirror = [*brokers.allowed, source.allowed], Mirror(source)
        # In a long run, the archive expires its first objects well within the first third.
        self.archive = Archive(store, keep=max(int(options.minutes * 10), 240))
        self.workloads = [Transfers(), Tenants(self.chance("orders")), Kafka(brokers), self.mirror, Expiry(), Views()]

    def chance(self, purpose: str) -> random.Random:
        return random.Random(f"{self.options.seed} {purpose}")

    @contextmanager
    def cluster(self, name: str, coordinators: int) -> Iterator[Cluster]:
        cluster = Cluster(self.directory / name, self.journal, self.sources, self.archive.variables, self.options.patience)
        try:
            with closing(cluster):
                cluster.start(coordinators)
                try:
                    yield cluster
                except Violation:
                    with Observer(cluster) as observer:
                        observer.report_state()
                    raise
        finally:
            cluster.check_logs()

    def create(self, cluster: Cluster) -> None:
        with Client(cluster) as client, Observer(cluster) as observer:
            client.database = None
            client.sql(f"CREATE DATABASE {DATABASE} PARTITIONS {PARTITIONS} REDUNDANCY 2")
            observer.await_health()
            for workload in self.workloads:
                workload.create(observer)
            self.archive.start(observer)

    @contextmanager
    def load(self, cluster: Cluster, trends: Trends) -> Iterator[list[Activity]]:
        activities = [activity for workload in self.workloads for activity in (*workload.activities(), workload.checker())]
        stopped = threading.Event()
        threads = [threading.Thread(target=trends.watch, args=[stopped], daemon=True)]
        for number, activity in enumerate(activities):
            arguments = cluster, self.chance(f"activity {number}"), self.options.rate, stopped
            threads.append(threading.Thread(target=activity.repeat, args=arguments, daemon=True))
        for thread in threads:
            thread.start()
        try:
            yield activities
        finally:
            stopped.set()
        for thread in threads:
            thread.join(2 * DEADLINE)
            require(not thread.is_alive(), "a workload does not stop")

    def disturb(self, cluster: Cluster) -> None:
        trends, start = Trends(cluster, self.archive), time.time()
        faults, operations = Faults(cluster, self.chance("faults")), Operations(cluster, self.mirror, self.chance("operations"))
        with self.load(cluster, trends) as activities:
            try:
                Schedule(faults, operations, self.workloads, activities, self.archive).run(self.chance("schedule"), 60 * self.options.minutes)
            finally:
                trends.add_latencies(activities)
                trends.write(self.directory / "samples.csv")
                trends.judge(self.journal, start, time.time())
        steps = sum((Counter({activity.name: activity.successes}) for activity in activities), Counter[str]())
        self.journal.say("successful steps: " + ", ".join(f"{count} {name}" for name, count in steps.items()))

    def check_at_rest(self, cluster: Cluster) -> tuple[float, dict[str, list[Row]]]:
        """Returns a time after which nothing changes, and all rows."""
        await_background(cluster, self.workloads, self.archive)
        with Client(cluster) as client:
            client.sql("ALTER TABLE leases PAUSE TTL")
            rest, rows = time.time(), contents(client)
            for workload in self.workloads:
                with self.journal.recording(f"{workload.name} at rest"):
                    workload.check_at_rest(client)
            with self.journal.recording("CHECK TABLE"):
                tables = [name for name, kind in client.sql("SHOW FULL TABLES") if kind == "BASE TABLE"]
                verdicts = client.sql(f"CHECK TABLE {', '.join(tables)}")
                require([row[3] for row in verdicts] == ["OK"] * len(tables), str(verdicts))
            wait_until("the archive to have the last commit", lambda: self.archive.has_caught_up(client, rest))
        return rest, rows

    def run(self) -> None:
        with self.cluster("cluster", coordinators=3) as cluster:
            with self.journal.disturbance():
                self.create(cluster)
            self.disturb(cluster)
            rest, rows = self.check_at_rest(cluster)
            for member in cluster.members:
                member.destroy()
        self.journal.say("all nodes are destroyed")
        span = Span(rest, time.time())
        with self.cluster("restored", coordinators=1) as cluster:
            self.archive.check_restores(cluster, self.workloads, self.chance("restores"), span, rows)


def main() -> int:
    options, journal = parse_options(), Journal()
    harness.STOA = str(options.stoa.resolve(strict=True))
    directory = Path(options.keep or tempfile.mkdtemp(prefix="stoa-soak-")).resolve()
    directory.mkdir(parents=True, exist_ok=not options.keep)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    journal.say(f"seed {options.seed}, logs in {directory}")
    with ExitStack() as stack, journal.recording("the run ended early"):
        Soak(options, directory, journal, stack).run()
    for title, counts in (("tolerated errors", journal.tolerated), ("violations", journal.violations)):
        journal.say(f"{counts.total()} {title}" + "".join(f"\n{count:7}  {message}" for message, count in counts.most_common()))
    if journal.violations:
        journal.say(f"FAILED with seed {options.seed}; logs are in {directory}")
        return 1
    if not options.keep:
        shutil.rmtree(directory)
    journal.say(f"passed with seed {options.seed}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
