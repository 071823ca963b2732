"""A cluster with TLS and a secret, in which each node is behind a delayed link."""

import secrets
import shutil
import ssl
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import harness
from harness import HOST, Stoa, free_port

from .journal import Journal
from .link import Link

DATABASE = "stoa"
# In each direction, in seconds.
LINK_DELAY = 0.002
GROUPS = (1, 2, 1)
# The defaults, in seconds.
TIMEOUTS = {"STOA_FAILOVER_SILENT": 3, "STOA_LEAF_SILENCE": 10, "STOA_SLOW_LEAF_LATENCY": 0.1, "STOA_RAFT_HEARTBEAT": 0.15}
# With the defaults, these stores would grow for longer than a run lasts.
RETENTION = {"STOA_HISTORY_SIZE": "4MiB", "STOA_CHECKPOINT_BYTES": str(2 << 20), "STOA_DROP_RETENTION": "60", "STOA_TTL_INTERVAL": "5"}
# These nodes are never killed, so their memory shows a leak.
SURVIVORS = ("coordinator0", "leaf0")
# Partly used huge pages are most of a small node's resident memory, and vary by more than a leak would add.
WITHOUT_HUGE_PAGES = {"MIMALLOC_ALLOW_THP": "0"}


@dataclass(eq=False)
class Member:
    """A node and its link. A leaf that replaces another takes over its name."""

    name: str
    node: Any
    link: Link
    group: int = 0
    is_killed: bool = False
    is_frozen: bool = False

    @property
    def data(self) -> Path:
        return Path(self.node.directory, "data")

    def kill(self) -> None:
        """Also closes the link, so that connections are refused."""
        self.is_killed = True
        self.node.kill()
        self.link.close()

    def start(self) -> None:
        self.node.start()
        self.link.open(self.node.address)
        self.is_killed = False

    def destroy(self) -> None:
        self.kill()
        shutil.rmtree(self.data)


def victims(members: list[Member]) -> list[Member]:
    """The members that may be killed or replaced."""
    return [member for member in members if member.name not in SURVIVORS]


class Cluster:
    """All users have the secret as their password."""

    def __init__(self, directory: Path, journal: Journal, sources: list[str], variables: dict[str, str], patience: float) -> None:
        self.journal, self.password = journal, secrets.token_hex(16)
        self.timeouts = {name: seconds * patience for name, seconds in TIMEOUTS.items()}
        certificates = directory / "certificates"
        tls = {"STOA_TLS_CA": "ca.pem", "STOA_TLS_CERT": f"{HOST}/cert.pem", "STOA_TLS_KEY": f"{HOST}/key.pem"}
        settings = {name: str(value) for name, value in self.timeouts.items()} | {name: str(certificates / file) for name, file in tls.items()}
        self.stoa = Stoa(directory, sources, RETENTION | settings | variables | {"STOA_SECRET": self.password})
        subprocess.run([harness.STOA, "certificates", "--dir", certificates, HOST], check=True, capture_output=True)
        self.tls = ssl.create_default_context(cafile=certificates / "ca.pem")
        self.coordinators: list[Member] = []
        self.leaves: list[Member] = []
        self.started: list[Member] = []

    @property
    def members(self) -> list[Member]:
        return self.coordinators + self.leaves

    def start_member(self, name: str, group: int = 0, *arguments: str) -> Member:
        """Starts a leaf for an availability group, or else a coordinator."""
        link = Link(f"{HOST}:{free_port()}", LINK_DELAY)
        command = ["leaf"] if group else ["coordinator", "--advertise", link.address, *arguments]
        node = self.stoa.start_node(*command, env=WITHOUT_HUGE_PAGES if name in SURVIVORS else {})
        link.open(node.address)
        self.started.append(Member(name, node, link, group))
        return self.started[-1]

    def start(self, coordinators: int) -> None:
        self.coordinators.append(self.start_member("coordinator0", 0, "--bootstrap"))
        with self.connect(self.coordinators[0], "root", None) as connection:
            for number in range(1, coordinators):
                self.coordinators.append(self.start_member(f"coordinator{number}"))
                connection.query(f"ADD AGGREGATOR '{self.coordinators[-1].link.address}'")
            for number, group in enumerate(GROUPS):
                self.leaves.append(self.start_member(f"leaf{number}", group))
                connection.query(f"ADD LEAF '{self.leaves[-1].link.address}' INTO GROUP {group}")
            connection.query(f"CREATE USER root IDENTIFIED BY '{self.password}'")

    def connect(self, coordinator: Member, user: str, database: str | None, **options: object) -> Any:
        return coordinator.node.server.connect(database, user=user, password=self.password, ssl=self.tls, **options)

    def check_processes(self) -> None:
        for member in self.started:
            process = member.node.process
            # The flag is read last, because it is set before a kill.
            if process.poll() is not None and not member.is_killed and process is member.node.process:
                member.is_killed = True
                self.journal.violate(f"{member.name} exited with status {process.returncode}: see {member.node.log}")

    def check_logs(self) -> None:
        for node in self.stoa.nodes:
            for line in node.log.read_text(errors="replace").splitlines():
                if "panicked" in line:
                    self.journal.violate(f"{node.directory.name} logged: {line}")

    def close(self) -> None:
        self.check_processes()
        for member in self.started:
            member.kill()
        self.stoa.close()
