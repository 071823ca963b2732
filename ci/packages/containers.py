"""What the container files run, without an engine for containers: the same commands in a folder, with ports of this machine."""

from __future__ import annotations

import argparse
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import yaml

FILES = Path(__file__).parent / "container"
GIVEN = {"STOA_SECRET": "a secret of the nodes", "STOA_PASSWORD": "a password"}
LISTENS = "0.0.0.0"


def free_port() -> int:
    """A port of this machine that is free."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return int(listener.getsockname()[1])


def image_environment() -> dict[str, str]:
    """The variables that the Containerfile sets."""
    lines = re.findall(r"^ENV (.+)$", (FILES / "Containerfile").read_text(), re.MULTILINE)
    return dict(pair.split("=") for line in lines for pair in line.split())


class Containers:
    """Services of a compose file, each with a folder in the place of its volumes."""

    def __init__(self, folder: Path, stoa: Path) -> None:
        self.folder = folder
        self.programs = folder / "bin"
        self.programs.mkdir()
        (self.programs / "stoa").symlink_to(stoa.resolve())
        shutil.copy(FILES / "stoa-container", self.programs)
        self.ports: dict[str, int] = {}
        self.environment = image_environment()
        self.running: list[subprocess.Popen[bytes]] = []

    def here(self, service: str, text: str) -> str:
        """A value with folders and addresses of this machine."""
        text = re.sub(r"\$\{(\w+):\?[^}]*\}", lambda found: GIVEN[found[1]], text)
        text = re.sub(r"^/certificates", str(self.folder / "certificates"), text)
        text = re.sub(r"^/data", str(self.folder / service), text)

        def address(found: re.Match[str]) -> str:
            host = service if found[1] == LISTENS else found[1]
            return f"127.0.0.1:{self.ports.setdefault(f'{host}:{found[2]}', free_port())}"

        return re.sub(r"^([\w.]+):(\d+)$", address, text)

    def start(self, service: str, definition: dict[str, Any]) -> subprocess.Popen[bytes]:
        """Starts what a container of the service runs."""
        (self.folder / service).mkdir(exist_ok=True)
        settings = {**self.environment, **definition.get("environment", {}), "DATA_FOLDER": "/data"}
        own = {name: self.here(service, value) for name, value in settings.items()}
        path = f"{self.programs}:{os.environ['PATH']}"
        command = [str(self.programs / "stoa-container"), *(self.here(service, word) for word in definition["command"])]
        process = subprocess.Popen(command, env={"PATH": path, **own}, cwd=self.folder)
        self.running.append(process)
        return process

    def query(self, environment: dict[str, str]) -> str:
        """The answer to a query of the user root."""
        command = [str(self.programs / "stoa"), "sql", "--user", "root", "--format", "csv", "-c", "SELECT 6 * 7 AS answer"]
        own = {"STOA_PASSWORD": GIVEN["STOA_PASSWORD"], **environment}
        return subprocess.run(command, env=own, check=True, capture_output=True, text=True).stdout

    def stop(self) -> None:
        """Ends what runs."""
        for process in self.running:
            process.terminate()
        for process in self.running:
            process.wait(60)


def wait(process: subprocess.Popen[bytes]) -> None:
    """A service that ends has done its work."""
    if process.wait(120) != 0:
        raise SystemExit(f"{process.args!r} failed")


def one_node(folder: Path, stoa: Path) -> None:
    """The container file alone."""
    containers = Containers(folder, stoa)
    command = re.findall(r'^CMD \["(\w+)"\]$', (FILES / "Containerfile").read_text(), re.MULTILINE)
    try:
        containers.start("node", {"command": command, "environment": {"STOA_PASSWORD": GIVEN["STOA_PASSWORD"]}})
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            try:
                socket.create_connection(("127.0.0.1", containers.ports.get("node:3306", 1)), 1).close()
                return
            except OSError:
                time.sleep(0.1)
        raise SystemExit("the node does not listen")
    finally:
        containers.stop()


def check_mounts(services: dict[str, Any]) -> None:
    """Each service mounts the TLS files that it uses, and no node mounts the authority's key."""
    for name, service in services.items():
        mounts = dict(volume.split(":")[:2] for volume in service["volumes"])
        assert ("certificates" in mounts) == (name == "certificates"), name
        files = [path for variable, path in service.get("environment", {}).items() if variable.startswith("STOA_TLS_")]
        assert all(os.path.dirname(path) in mounts.values() for path in files), name


def cluster(folder: Path, stoa: Path) -> None:
    """The compose file: a cluster, which is formed once."""
    services = yaml.safe_load((FILES / "compose.yaml").read_text())["services"]
    check_mounts(services)
    containers = Containers(folder, stoa)
    try:
        wait(containers.start("certificates", services["certificates"]))
        for service in ("coordinator", "leaf1", "leaf2"):
            containers.start(service, services[service])
        for _ in range(2):
            wait(containers.start("form", services["form"]))
        address = f"127.0.0.1:{containers.ports['coordinator:7000']}"
        answer = containers.query({"STOA_CONNECT": address, "STOA_TLS_CA": str(folder / "certificates/ca.pem")})
        if "42" not in answer:
            raise SystemExit(f"the cluster does not answer: {answer}")
    finally:
        containers.stop()


def main() -> int:
    """Runs both."""
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--stoa", type=Path, required=True, help="the program")
    stoa = arguments.parse_args().stoa
    for test in (one_node, cluster):
        with tempfile.TemporaryDirectory(prefix="stoa-containers-") as folder:
            test(Path(folder), stoa)
        print(f"{test.__name__}: ok")
    return 0


if __name__ == "__main__":
    sys.exit(main())
