"""Every record arrives exactly once while nodes are killed or frozen, and after a full disk.

STOA_KILL_ROUNDS is the number of rounds and STOA_CHAOS_SEED their seed. 40 rounds cover every fault at every step of a batch.
"""

import itertools
import os
import random
import subprocess
import time
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import pytest
from brokers import any_cluster
from harness import Node, Stoa, eventually
from relay import Breakpoint, Relay
from workload import LARGE_FILE, Workload

ROUNDS, SEED = int(os.environ.get("STOA_KILL_ROUNDS", "4")), int(os.environ.get("STOA_CHAOS_SEED", "1"))
IMPATIENT = {"STOA_FAILOVER_SILENT": "2", "STOA_LEAF_SILENCE": "3"}
METHODS = ["Transaction.commit", "Transaction.prepare", "Leaf.resolveAll", "Write.apply", "Write.ingest"]
FAULTS = [("leader", "freeze"), ("leaf", "kill"), ("leader", "kill"), ("leaf", "freeze")]


@pytest.fixture
def kafka():
    with any_cluster() as cluster:
        yield cluster


@pytest.fixture
def stoa(tmp_path, kafka):
    """Without nodes."""
    with closing(Stoa(tmp_path, kafka.allowed, {"STOA_FAILOVER_REFUSED": "0.3"})) as stoa:
        yield stoa
    assert "panicked" not in stoa.logs()


class Cluster(Workload):
    """The workload on three coordinators, and on the leaves with these addresses."""

    def __init__(self, stoa, kafka, leaves):
        first = stoa.start_node("coordinator", "--bootstrap").server
        for _ in range(2):
            first.sql(f"ADD AGGREGATOR '{stoa.start_node('coordinator').address}'")
        for leaf in leaves:
            first.sql(f"ADD LEAF '{leaf.address}'")
        first.sql("CREATE DATABASE stoa PARTITIONS 4 REDUNDANCY 2")
        super().__init__(stoa, kafka)
        self.heal()

    def leaders(self):
        addresses = [f"{row['Host']}:{row['Port']}" for row in self.query("SHOW AGGREGATORS") if row["Role"].lower() == "leader"]
        return [node for node in self.stoa.coordinators if node.address in addresses]

    def leader(self):
        found = []
        eventually(lambda: found.extend(self.leaders()) or bool(found))
        return found[0]

    def heal(self):
        """Waits for all replicas, and gives a returned leaf masters again, so that it reads batches."""

        def roles():
            return sorted(row["Role"] for row in self.query("SHOW PARTITIONS"))

        eventually(lambda: {row["State"] for row in self.query("SHOW LEAVES")}, {"online"})
        eventually(roles, ["Master"] * 4 + ["Slave"] * 4)
        self.query("REBALANCE PARTITIONS ON stoa")
        eventually(roles, ["Master"] * 4 + ["Slave"] * 4)

    @contextmanager
    def without(self, node, how):
        self.down = node
        getattr(node, how)()
        yield
        (node.start if how == "kill" else node.thaw)()
        self.down = None

    def readers(self):
        return {row["reader"] for row in self.query("SELECT last_batch_reader AS reader FROM information_schema.pipelines")}


@pytest.fixture
def relays(stoa):
    stoa.env |= IMPATIENT
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Relay(stoa.start_node("leaf")))) for _ in range(2)]


def run_until(relays, when, method):
    point = Breakpoint(when, method)
    for relay in relays:
        relay.breakpoint = point
    assert point.reached.wait(60), method
    return point


def test_random_kills(stoa, kafka):
    rng, cluster = random.Random(SEED), Cluster(stoa, kafka, [stoa.start_node("leaf") for _ in range(3)])
    with cluster.flowing():
        for number in range(ROUNDS):
            eventually(cluster.readers, {"leaves"})
            node, began = cluster.leader() if number % 2 else rng.choice(stoa.leaves), time.monotonic()
            cluster.add_file(LARGE_FILE)
            time.sleep(rng.random() * 0.5)
            with cluster.without(node, "kill"):
                # Otherwise the node returns during its failover.
                if rng.random() < 0.6:
                    cluster.progress()
            cluster.heal()
            cluster.progress()
            print(f"seed {SEED}, round {number}: killed {node.directory.name}, {time.monotonic() - began:.1f} s")
    cluster.finish()
    print(f"{sum(cluster.offsets.values())} messages, and {sum(cluster.files.values())} records in {len(cluster.files)} files")


def test_faults_at_each_step(stoa, kafka, relays):
    cluster, steps = Cluster(stoa, kafka, relays), list(itertools.product(METHODS, ["before", "after"]))
    with cluster.flowing():
        for number in range(min(ROUNDS, len(steps) * len(FAULTS))):
            lap, step = divmod(number, len(steps))
            (method, when), (role, how) = steps[step], FAULTS[(step + lap + SEED - 1) % len(FAULTS)]
            leader, began = cluster.leader(), time.monotonic()
            print(f"{how} {role} {when} {method}", end="")
            point = run_until(relays, when, method)
            with cluster.without(leader if role == "leader" else point.relay.leaf, how):
                cluster.progress()
                # The message arrives after another attempt has loaded the same records.
                point.released.set()
            cluster.heal()
            cluster.progress()
            print(f": {time.monotonic() - began:.1f} s")
    cluster.finish()


def test_stop_fences_a_stale_leader(stoa, kafka, relays):
    cluster = Cluster(stoa, kafka, relays)
    leader = cluster.leader()
    with cluster.flowing():
        point = run_until(relays, "before", "Transaction.commit")
    with cluster.without(leader, "freeze"):
        eventually(lambda: cluster.leader() is not leader)
        cluster.query("STOP ALL PIPELINES")
        stopped = cluster.stored("messages"), cluster.stored("records")
        cluster.add_messages(5)
        point.released.set()
    time.sleep(1)
    assert (cluster.stored("messages"), cluster.stored("records")) == stopped
    cluster.query("START ALL PIPELINES")
    cluster.finish()


def test_kills_of_a_server(stoa, kafka):
    rng, node = random.Random(SEED), stoa.start_node("serve")
    workload = Workload(stoa, kafka)
    with workload.flowing():
        for _ in range(ROUNDS):
            workload.add_file(LARGE_FILE)
            time.sleep(rng.random() * 0.5)
            node.restart()
            workload.progress()
    workload.finish()


def start_on_small_disk(stoa, role):
    """Returns the node, and a path on its disk. That is a tmpfs in the node's own mount namespace."""
    node = Node(role, stoa.directory / "small", [], stoa.env)
    data = node.directory / "data"
    data.mkdir()
    mount = ["unshare", "--mount", "--propagation", "private", "sh", "-c", 'mount -t tmpfs -o size=64m tmpfs "$0" && exec "$@"', str(data)]
    if subprocess.run(["env", *mount, "true"], capture_output=True, check=False).returncode:
        pytest.skip("mounting a file system needs root and unshare(1)")
    node.command = mount + node.command
    stoa.nodes.append(node)
    (stoa.leaves if role == "leaf" else stoa.coordinators).append(node)
    node.start()
    return node, Path(f"/proc/{node.process.pid}/root{data}/ballast")


def test_full_disk(stoa, kafka, shape):
    node, ballast = start_on_small_disk(stoa, "serve" if shape == "serve" else "leaf")
    if shape == "cluster":
        first = stoa.start_node("coordinator", "--bootstrap").server
        for leaf in (node, stoa.start_node("leaf")):
            first.sql(f"ADD LEAF '{leaf.address}'")
        first.sql("CREATE DATABASE stoa PARTITIONS 4 REDUNDANCY 1")
    workload = Workload(stoa, kafka)

    def fill():
        """A node frees some space when it notices, so this is repeated until a batch fails."""
        with suppress(OSError), ballast.open("ab") as file:
            file.write(bytes(64 << 20))
        return "No space left" in str(workload.query("SELECT last_error FROM information_schema.pipelines"))

    with workload.flowing():
        workload.progress()
        fill()
        workload.add_file(LARGE_FILE)
        eventually(fill)
        workload.check()
        ballast.unlink()
        workload.progress()
    workload.finish()
