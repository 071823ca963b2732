"""A loopback cluster that reports the CPU time and I/O counts of each node."""

from __future__ import annotations

import os
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pymysql

from cpu_clock import cpu_seconds

COUNTERS = struct.Struct("4q")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("STOA_")}
# The nodes share a few cores, so a slow reply must not cause a failover.
NODE_SETTINGS = {"STOA_FAILOVER_SILENT": "120", "STOA_LEAF_SILENCE": "120", "STOA_MEMORY_LIMIT": "2GiB", "RAYON_NUM_THREADS": "1"}


class Usage(NamedTuple):
    cpu_ms: float
    syncs: float
    threads: float
    socket_writes: float
    bytes: float


def total(usages: list[Usage]) -> Usage:
    return Usage(*map(sum, zip(*usages, strict=True)))


class Node:
    def __init__(self, command: list[str], data: Path, stack: ExitStack) -> None:
        self.counters = data.with_suffix(".counters")
        self.counters.write_bytes(bytes(COUNTERS.size))
        environment = {**ENVIRONMENT, **NODE_SETTINGS, "LD_PRELOAD": str(data.parent / "counters.so"), "COUNTERS_FILE": str(self.counters)}
        command = [*command, "--data", str(data), "--log-level", "error"]
        self.process = stack.enter_context(subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True))
        stack.callback(self.process.kill)
        self.addresses: list[str] = []
        for line in self.process.stdout or ():
            self.addresses += [word for word in line.split() if word.startswith("127.0.0.1:")]
            if line.startswith(f"{command[1]} listening on"):
                return
        raise SystemExit(f"{command} did not start")


class Cluster:
    """One coordinator, which is the first node, and the database `stoa` with two copies."""

    def __init__(self, stoa: str, nodes: list[Node], partitions: int) -> None:
        self.stoa, self.nodes = stoa, nodes
        mysql, self.address = nodes[0].addresses
        leaves = "".join(f"ADD LEAF '{leaf.addresses[0]}';" for leaf in nodes[1:])
        self.run("sql", "-c", f"{leaves} CREATE DATABASE stoa PARTITIONS {partitions} REDUNDANCY 2")
        self.cursor = pymysql.connect(host="127.0.0.1", port=int(mysql.split(":")[1]), user="root", database="stoa", autocommit=True).cursor()
        self.idle = [Usage(0, 0, 0, 0, 0)] * len(nodes)

    def run(self, *arguments: str) -> bytes:
        return subprocess.run([self.stoa, *arguments, "--connect", self.address], env=ENVIRONMENT, check=True, stdout=subprocess.PIPE).stdout

    def sql(self, text: str) -> list[tuple[Any, ...]]:
        self.cursor.execute(text)
        return list(self.cursor.fetchall())

    def usage(self) -> list[Usage]:
        """What each node has used since its start."""
        times = cpu_seconds([node.process.pid for node in self.nodes])
        return [Usage(seconds * 1e3, *COUNTERS.unpack(node.counters.read_bytes())) for node, seconds in zip(self.nodes, times, strict=True)]

    def calibrate(self) -> None:
        """Records what each node uses per second without clients."""
        self.idle = [Usage(0, 0, 0, 0, 0)] * len(self.nodes)
        self.idle = min((self.measure(lambda: time.sleep(1), runs=2) for _ in range(3)), key=total)

    def measure(self, work: Callable[[], object], runs: int = 1) -> list[Usage]:
        """The mean usage of each node for one run, less its idle usage."""
        before, began = self.usage(), time.monotonic()
        for _ in range(runs):
            work()
        after, seconds = self.usage(), time.monotonic() - began
        return [
            Usage(*(max(0, end - start - idle * seconds) / runs for start, end, idle in zip(*node, strict=True)))
            for node in zip(before, after, self.idle, strict=True)
        ]


@contextmanager
def start(stoa: str, leaves: int, partitions: int) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="stoa-projection-") as name, ExitStack() as stack:
        root = Path(name)
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", Path(__file__).with_name("counters.c"), "-o", root / "counters.so", "-ldl"], check=True)
        commands = [[stoa, "coordinator", "--bootstrap", "--mysql-listen", "127.0.0.1:0"]] + [[stoa, "leaf", "--threads", "1"]] * leaves
        yield Cluster(stoa, [Node(command, root / str(number), stack) for number, command in enumerate(commands)], partitions)
