"""Stoa processes on loopback that tests can kill and restart."""

import os
import random
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pymysql

sys.path.append(str(Path(__file__).resolve().parents[2]))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "mysql"))

from servers import ENVIRONMENT, HOST, PATIENT, Server
from waiting import poll

STOA = os.path.abspath(os.environ.get("STOA", Path(__file__).resolve().parents[3] / "target/debug/stoa"))
# Below the ephemeral range, so that no outgoing connection takes the port of a process that is being restarted.
PORTS = iter(random.sample(range(12_000, 31_000), 19_000))


def free_port():
    for port in PORTS:
        with suppress(OSError), socket.create_server((HOST, port)):
            return port
    raise AssertionError("no free port")


def environment(home):
    """Variables that keep a process away from the user's AWS account, proxies and metadata services."""
    kept = {name: value for name, value in ENVIRONMENT.items() if not name.startswith("AWS_") and not name.lower().endswith("_proxy")}
    return kept | {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true", "DO_NOT_TRACK": "1"}


class Unexpected(Exception):
    """A probe returned another value."""


def eventually(probe, expected=True, timeout=60):
    """Waits until `probe()` returns `expected`."""

    def is_expected():
        if (found := probe()) != expected:
            raise Unexpected(f"found {found!r}")
        return True

    poll(repr(expected), is_expected, Unexpected, timeout)


class Process:
    """A server with a log file. `start` waits until it prints `ready`."""

    def __init__(self, command, directory, env, ready):
        directory.mkdir(parents=True, exist_ok=True)
        self.command, self.directory, self.env, self.ready = command, directory, environment(directory) | env, ready
        self.log = directory / "log"
        self.process = None

    def start(self):
        with self.log.open("ab") as log:
            begin = log.tell()
            self.process = subprocess.Popen(self.command, cwd=self.directory, env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        eventually(lambda: self.process.poll() is not None or self.ready.encode() in self.log.read_bytes()[begin:], timeout=120)
        assert self.process.poll() is None, self.log.read_text()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def restart(self):
        self.kill()
        self.start()

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)


class Node(Process):
    """`stoa serve`, `stoa coordinator` or `stoa leaf`."""

    def __init__(self, role, directory, arguments, env):
        self.address, self.server = f"{HOST}:{free_port()}", Server(free_port())
        command = [STOA, role, "--data", str(directory / "data"), *arguments]
        command += ["--http", f"{HOST}:0", "--flight", f"{HOST}:0"] if role == "serve" else ["--listen", self.address]
        command += [] if role == "leaf" else ["--mysql-listen", f"{HOST}:{self.server.port}"]
        super().__init__(command, directory, env, "connect with" if role == "serve" else f" on {self.address}")


class Stoa:
    """A server or a cluster with the database `stoa`. Pipelines may read the folder `files`."""

    def __init__(self, directory, sources=(), env=None):
        self.directory, self.files, self.nodes = directory, directory / "files", []
        self.files.mkdir(parents=True)
        self.env = PATIENT | {"STOA_THREADS": "2", "STOA_FILES": str(self.files), "STOA_PIPELINE_SOURCES": ",".join(sources)} | (env or {})
        self.coordinators, self.leaves = [], []

    def start_node(self, role, *arguments, env=None):
        node = Node(role, self.directory / f"{role}{len(self.nodes)}", arguments, self.env | (env or {}))
        self.nodes.append(node)
        (self.leaves if role == "leaf" else self.coordinators).append(node)
        node.start()
        return node

    def start_cluster(self, coordinators, leaves):
        first = self.start_node("coordinator", "--bootstrap").server
        for _ in range(coordinators - 1):
            first.sql(f"ADD AGGREGATOR '{self.start_node('coordinator').address}'")
        for _ in range(leaves):
            first.sql(f"ADD LEAF '{self.start_node('leaf').address}'")
        first.sql("CREATE DATABASE stoa PARTITIONS 4")

    @property
    def server(self):
        """The first live node that accepts clients."""
        return next(node.server for node in self.coordinators if node.process.poll() is None)

    def sql(self, text, database="stoa"):
        return self.server.sql(text, database)

    def value(self, text):
        return self.sql(text)[0][0]

    def error(self, text):
        """The message of a statement that must fail."""
        try:
            self.sql(text)
        except pymysql.Error as error:
            return error.args[1]
        raise AssertionError(f"succeeded: {text}")

    def pids(self):
        return [node.process.pid for node in self.nodes]

    def logs(self):
        return "".join(node.log.read_text(errors="replace") for node in self.nodes)

    def close(self):
        for node in self.nodes:
            node.kill()
