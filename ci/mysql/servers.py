"""Temporary MariaDB and Stoa servers on loopback. Each has the user `root` without a password."""

from __future__ import annotations

import getpass
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

import pymysql

HOST = "127.0.0.1"
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("STOA_", "MYSQL_"))}
# The nodes share a few cores, so a slow reply must not cause a failover.
PATIENT = {"STOA_FAILOVER_SILENT": "120", "STOA_LEAF_SILENCE": "120"}


@dataclass(frozen=True)
class Server:
    port: int

    def connect(self, database: str | None = None, **options: Any) -> Any:
        return pymysql.connect(host=HOST, port=self.port, database=database, **{"user": "root", "autocommit": True, "read_timeout": 300, **options})

    def sql(self, text: str, database: str | None = None) -> list[tuple[Any, ...]]:
        """Runs a statement in a new session. With TLS enabled, PyMySQL would load all CA certificates each time."""
        with self.connect(database, ssl_disabled=True) as connection, connection.cursor() as cursor:
            cursor.execute(text)
            return list(cursor.fetchall())

    def arguments(self) -> list[str]:
        """The connection options of the command-line clients."""
        return [f"--host={HOST}", f"--port={self.port}", "--user=root"]

    def url(self, database: str) -> str:
        return f"mysql+pymysql://root@{HOST}:{self.port}/{database}?charset=utf8mb4"


def spawn(stack: ExitStack, command: list[str], **options: Any) -> subprocess.Popen[str]:
    process = stack.enter_context(subprocess.Popen(command, env=ENVIRONMENT | PATIENT, text=True, **options))
    stack.callback(process.kill)
    return process


@contextmanager
def mariadb() -> Iterator[Server]:
    with tempfile.TemporaryDirectory(prefix="mariadb-") as data, ExitStack() as stack:
        options = ["--no-defaults", f"--datadir={data}", f"--user={getpass.getuser()}", "--innodb-log-file-size=16M"]
        install = ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve"]
        subprocess.run(install, check=True, capture_output=True, timeout=300)
        with socket.create_server((HOST, 0)) as free:
            server = Server(free.getsockname()[1])
        options += [f"--bind-address={HOST}", f"--port={server.port}", f"--socket={data}/socket", "--character-set-server=utf8mb4"]
        options += ["--default-time-zone=+00:00", "--innodb-flush-log-at-trx-commit=0"]
        process = spawn(stack, [shutil.which("mariadbd") or "/usr/sbin/mariadbd", *options], stderr=subprocess.DEVNULL)
        deadline = time.monotonic() + 120
        while not os.path.exists(f"{data}/socket"):
            if process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit("MariaDB did not start")
            time.sleep(0.1)
        server.sql("SELECT 1")
        yield server


def start_node(stack: ExitStack, command: list[str], ports: int) -> list[str]:
    """Starts a Stoa process and returns its first addresses, in the order in which it prints them."""
    data = stack.enter_context(tempfile.TemporaryDirectory(prefix="stoa-"))
    process = spawn(stack, [*command, "--data", data, "--log-level", "error"], stdout=subprocess.PIPE)
    addresses: list[str] = []
    for line in process.stdout or ():
        addresses += [word for word in line.replace("grpc://", "").split() if word.startswith(f"{HOST}:")]
        if len(addresses) >= ports:
            return addresses
    raise SystemExit(f"{command} did not start")


def mysql_options(compatibility: bool) -> list[str]:
    return ["--mysql-listen", f"{HOST}:0", *(["--compatibility", "mysql"] if compatibility else [])]


def at(address: str) -> Server:
    return Server(int(address.split(":")[1]))


@contextmanager
def stoa(binary: str, compatibility: bool = True) -> Iterator[Server]:
    with ExitStack() as stack:
        yield at(start_node(stack, [binary, "serve", "--flight", f"{HOST}:0", "--http", f"{HOST}:0", *mysql_options(compatibility)], 1)[0])


@contextmanager
def cluster(binary: str, compatibility: bool = True) -> Iterator[tuple[Server, Server]]:
    """Two coordinators over two leaves, without a database."""
    with ExitStack() as stack:
        coordinator = [binary, "coordinator", *mysql_options(compatibility)]
        first = at(start_node(stack, [*coordinator, "--bootstrap"], 2)[0])
        for _ in range(2):
            first.sql(f"ADD LEAF '{start_node(stack, [binary, 'leaf'], 1)[0]}'")
        second, address = start_node(stack, coordinator, 2)
        first.sql(f"ADD AGGREGATOR '{address}'")
        yield first, at(second)


def deployments(binary: str) -> Iterator[Server]:
    """A server, and then the follower coordinator of a cluster. Other users can be created on both."""
    with stoa(binary) as server:
        print("server", flush=True)
        yield server
    with cluster(binary) as (_, follower):
        print("cluster", flush=True)
        follower.sql("CREATE USER root")
        yield follower
