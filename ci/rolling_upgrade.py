"""Upgrades a local cluster node by node under load, as docs/guides/upgrading.md describes.

    python3 ci/rolling_upgrade.py --old PATH --stoa PATH

Fails if an acknowledged write is lost, a transaction is torn, the load stalls, or the feature level rises too early or not at all.
If the old release has pipelines and materialized views, one of each must also stay correct at every step.
"""

import argparse
import csv
import itertools
import os
import secrets
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from waiting import poll

TIMEOUT = 120
ROWS_PER_WRITE = 8
WRITERS = 2
FILES = "incoming"
ENVIRONMENT = {**os.environ, "STOA_SECRET": secrets.token_hex(16), "STOA_THREADS": "1"}


class StatementError(Exception):
    """A statement failed; a write may or may not have been committed."""


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    poll(what, condition, StatementError, TIMEOUT)


class Node:
    """A process that keeps its data directory and address across restarts."""

    def __init__(self, kind: str, data: Path) -> None:
        self.kind = kind
        self.data = data
        self.address = "127.0.0.1:0"
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, binary: Path, *options: str) -> None:
        self.stop()
        output = self.data.with_suffix(".out")
        command = [str(binary), self.kind, "--data", str(self.data), "--listen", self.address, "--files", str(self.data.parent / FILES), *options]
        with output.open("w") as stdout, self.data.with_suffix(".log").open("a") as stderr:
            self.process = process = subprocess.Popen(command, stdout=stdout, stderr=stderr, env=ENVIRONMENT)
        wait_until(f"{self.data.name} to listen", lambda: process.poll() is not None or output.read_text().endswith("\n"))
        if process.poll() is not None:
            raise ChildProcessError(f"{self.data.name} exited with status {process.returncode}")
        self.address = output.read_text().split()[-1]

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait(TIMEOUT)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


class Cluster:
    def __init__(self, directory: Path, client: Path, leaves: int) -> None:
        self.client = client
        self.files = directory / FILES
        self.files.mkdir()
        self.coordinators = [Node("coordinator", directory / f"coordinator{n + 1}") for n in range(3)]
        self.leaves = [Node("leaf", directory / f"leaf{n + 1}") for n in range(leaves)]

    def start(self, binary: Path) -> None:
        first, *others = self.coordinators
        first.start(binary, "--bootstrap")
        for node in others:
            node.start(binary, "--join", first.address)
        for node in self.leaves:
            node.start(binary)
            self.sql(f"ADD LEAF '{node.address}'")
        self.sql(f"CREATE DATABASE stoa PARTITIONS {2 * len(self.leaves)} REDUNDANCY 2")
        self.sql("CREATE TABLE writes (id BIGINT PRIMARY KEY, batch BIGINT NOT NULL)")

    def sql(self, statement: str, through: Node | None = None) -> list[dict[str, str]]:
        addresses = ",".join(node.address for node in ([through] if through else self.coordinators))
        command = [str(self.client), "sql", "--connect", addresses, "--format", "csv", "-c", statement]
        result = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, timeout=TIMEOUT)
        if result.returncode:
            raise StatementError(f"{statement}: {result.stderr.strip()}")
        return list(csv.DictReader(result.stdout.splitlines()))

    def has_pipelines(self) -> bool:
        return bool(self.sql("SELECT 1 FROM information_schema.tables WHERE lower(table_name) = 'pipelines'"))

    def is_healthy(self) -> bool:
        nodes = self.sql("SHOW AGGREGATORS") + self.sql("SHOW LEAVES")
        degraded = any(row["Offline_Partitions"] or row["Partitions_Without_Replica"] for row in self.sql("SHOW DATABASES"))
        return not degraded and all(row["State"] == "online" for row in nodes) and any(row.get("Role") == "leader" for row in nodes)

    def levels(self) -> tuple[int, int]:
        """The cluster's feature level, and the highest that all nodes support. The first coordinator must be upgraded."""
        rows = self.sql("SHOW CLUSTER NODES", self.coordinators[0])
        return int(rows[0]["Feature_Level"]), min(int(row["Supported_Feature_Level"] or -1) for row in rows)


class Feed:
    """A running pipeline into a table with generated ids, an added column and a materialized view."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.files = 0
        cluster.sql(
            "CREATE TABLE fed (id BIGINT AUTO_INCREMENT PRIMARY KEY, step INT);"
            "CREATE PIPELINE feed AS LOAD DATA FS '*.csv' BATCH_INTERVAL 200 INTO TABLE fed;"
            "ALTER TABLE fed ADD COLUMN added INT DEFAULT 1 FIRST;"
            "CREATE MATERIALIZED VIEW steps AS SELECT step, sum(added) AS n FROM fed GROUP BY step;"
            "START PIPELINE feed"
        )

    def loaded(self) -> dict[int, int]:
        return {int(row["step"]): int(row["n"]) for row in self.cluster.sql("SELECT * FROM steps")}

    def verify(self, step: str) -> None:
        staged = self.cluster.files / "staged"
        staged.write_text(f",{self.files}\n" * ROWS_PER_WRITE)
        staged.rename(self.cluster.files / f"{self.files}.csv")
        wait_until("the pipeline to load a file", lambda: self.files in self.loaded())
        self.files += 1
        found = self.loaded()
        assert found == dict.fromkeys(range(self.files), ROWS_PER_WRITE), f"{step}: rows per file {found}"


class Load:
    """Concurrent transactions that each insert one batch of rows into several partitions."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged: list[int] = []
        self.errors: list[str] = []
        self.stopped = threading.Event()
        self.feed = Feed(cluster) if cluster.has_pipelines() else None

    def write(self, writer: int) -> None:
        for batch in itertools.count(writer, WRITERS):
            if self.stopped.is_set():
                return
            rows = ", ".join(f"({batch * ROWS_PER_WRITE + n}, {batch})" for n in range(ROWS_PER_WRITE))
            try:
                self.cluster.sql(f"INSERT INTO writes VALUES {rows}")
                self.acknowledged.append(batch)
            except StatementError as error:
                self.errors.append(str(error))

    def verify(self, step: str) -> None:
        if not self.stopped.is_set():
            goal = len(self.acknowledged) + 20
            wait_until("more writes", lambda: len(self.acknowledged) >= goal)
        expected = set(self.acknowledged)
        found = {int(row["batch"]): int(row["n"]) for row in self.cluster.sql("SELECT batch, count(*) AS n FROM writes GROUP BY batch")}
        lost, torn = expected - found.keys(), [batch for batch, rows in found.items() if rows != ROWS_PER_WRITE]
        assert not lost and not torn, f"{step}: lost batches {sorted(lost)}, torn batches {torn}"
        if self.feed:
            self.feed.verify(step)
        print(f"{step}: {len(expected)} writes acknowledged, {len(self.errors)} failed, none lost", flush=True)


def check_session_functions(cluster: Cluster, through: Node) -> None:
    """An upgraded coordinator stores the call of a session function or refuses it, whichever release leads."""
    view = "/* dialect: mysql */ CREATE OR REPLACE VIEW mine AS SELECT user() AS name"
    try:
        cluster.sql(view, through)
    except StatementError as error:
        assert "requires feature level" in str(error) and cluster.levels()[0] < 2, str(error)
        return
    stored = str(cluster.sql("SHOW CREATE VIEW mine", through))
    assert "user()" in stored, f"a view stores the user who created it: {stored}"


def upgrade(cluster: Cluster, load: Load, new: Path) -> bool:
    """Returns whether the new binary has a higher feature level."""
    for node in cluster.leaves:
        wait_until("a healthy cluster", cluster.is_healthy)
        cluster.sql(f"DETACH LEAF '{node.address}'")
        node.start(new)
        cluster.sql(f"ATTACH LEAF '{node.address}'")
        load.verify(f"{node.data.name} upgraded")
    for node in cluster.coordinators:
        wait_until("a healthy cluster", cluster.is_healthy)
        if node is cluster.coordinators[-1]:
            before, supported = cluster.levels()
            assert before <= supported, f"feature level {before} while a node supports only {supported}"
        node.start(new)
        load.verify(f"{node.data.name} upgraded")
        if node is not cluster.coordinators[-1]:
            check_session_functions(cluster, node)
    wait_until("the feature level to rise", lambda: len(set(cluster.levels())) == 1)
    check_session_functions(cluster, cluster.coordinators[0])
    after = cluster.levels()[0]
    load.verify(f"feature level {before} -> {after}")
    return after > before


def check_downgrade(cluster: Cluster, load: Load, old: Path, new: Path) -> None:
    wait_until("a healthy cluster", cluster.is_healthy)
    leaf = cluster.leaves[0]
    try:
        leaf.start(old)
        wait_until("the old leaf to be refused", lambda: any("feature level" in row["Details"] for row in cluster.sql("SHOW LEAVES")))
    except ChildProcessError:
        assert "feature level" in leaf.data.with_suffix(".log").read_text(), "the old leaf exited for another reason"
    load.verify("old leaf refused")
    leaf.start(new)


def run(cluster: Cluster, old: Path, new: Path) -> None:
    cluster.start(old)
    load = Load(cluster)
    with ThreadPoolExecutor(WRITERS) as pool:
        writers = pool.map(load.write, range(WRITERS))
        try:
            load.verify("old release")
            if upgrade(cluster, load, new):
                check_downgrade(cluster, load, old, new)
            wait_until("a healthy cluster", cluster.is_healthy)
            cluster.sql("REBALANCE ALL DATABASES")
        finally:
            load.stopped.set()
            sys.stderr.writelines(f"{error}\n" for error in load.errors[:10])
        list(writers)
    load.verify("rebalanced")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", type=Path, required=True, help="the binary to upgrade from")
    parser.add_argument("--stoa", type=Path, default=Path("target/debug/stoa"), help="the binary to upgrade to")
    parser.add_argument("--leaves", type=int, default=4, help="the number of leaves")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory), args.old.resolve(), args.leaves)
        try:
            run(cluster, args.old.resolve(), args.stoa.resolve())
        except Exception:
            for log in sorted(Path(directory).glob("*.log")):
                print(f"{log.name}:", *log.read_text().splitlines()[-15:], sep="\n", file=sys.stderr)
            raise
        finally:
            for node in cluster.coordinators + cluster.leaves:
                node.kill()


if __name__ == "__main__":
    main()
