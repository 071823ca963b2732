"""Validates the Kubernetes manifests, and runs their commands and probes as processes on loopback, without Kubernetes."""

from __future__ import annotations

import argparse
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import kubernetes_validate
import yaml
from containers import image_environment

sys.path.append(str(Path(__file__).resolve().parents[1]))

from waiting import poll

PACKAGES = Path(__file__).resolve().parent
KUBERNETES_VERSION = "1.32"
FIRST = "stoa-coordinator-0"
CREDENTIALS = {"secret": "a secret of the nodes", "password": "a password"}
Manifest = dict[str, Any]


def load() -> list[Manifest]:
    folder = PACKAGES / "kubernetes"
    files = yaml.safe_load((folder / "kustomization.yaml").read_text())["resources"]
    assert {*files, "kustomization.yaml"} == {file.name for file in folder.iterdir()}
    documents = [document for file in files for document in yaml.safe_load_all((folder / file).read_text())]
    return [manifest for document in documents for manifest in document.get("items", [document])]


def specs(manifests: list[Manifest], kind: str) -> dict[str, Manifest]:
    return {manifest["metadata"]["name"]: manifest.get("spec") or manifest["data"] for manifest in manifests if manifest["kind"] == kind}


def validate(manifests: list[Manifest]) -> None:
    """Checks the API schemas, and the references between objects that schemas cannot express."""
    for manifest in manifests:
        kubernetes_validate.validate(manifest, KUBERNETES_VERSION, strict=True)
    services, budgets = specs(manifests, "Service"), specs(manifests, "PodDisruptionBudget")
    for name, spec in specs(manifests, "StatefulSet").items():
        labels, pod = spec["template"]["metadata"]["labels"].items(), spec["template"]["spec"]
        container = pod["containers"][0]
        assert spec["selector"]["matchLabels"].items() <= labels, name
        assert services[spec["serviceName"]]["selector"].items() <= labels, name
        assert sum(budget["selector"]["matchLabels"].items() <= labels for budget in budgets.values()) == 1, name
        exposed = {port["port"] for service in services.values() if service["selector"].items() <= labels for port in service["ports"]}
        assert exposed == {port["containerPort"] for port in container["ports"]}, name
        volumes = [*pod["volumes"], *(claim["metadata"] for claim in spec["volumeClaimTemplates"])]
        assert {volume["name"] for volume in volumes} == {mount["name"] for mount in container["volumeMounts"]}, name


def wait_for(description: str, condition: Callable[[], bool]) -> None:
    poll(description, condition, ConnectionError, 120)


class Pods:
    """Runs each pod's container with its own loopback address and directory."""

    def __init__(self, manifests: list[Manifest], folder: Path, stoa: Path) -> None:
        self.folder = folder
        (folder / "stoa").symlink_to(stoa.resolve())
        sets = specs(manifests, "StatefulSet").items()
        self.nodes = {f"{name}-{ordinal}": spec for name, spec in sets for ordinal in range(spec["replicas"])}
        self.containers = {pod: spec["template"]["spec"]["containers"][0] for pod, spec in (self.nodes | specs(manifests, "Job")).items()}
        self.hosts = {pod: f"127.77.{os.getpid() % 256}.{number}" for number, pod in enumerate(self.containers, 1)}
        self.config_maps = specs(manifests, "ConfigMap")
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        subprocess.run([stoa, "certificates", "--dir", folder, ",".join(["certificates", *self.hosts.values()])], check=True)

    def localize(self, pod: str, text: str) -> str:
        text = re.sub(r"^(0\.0\.0\.0|127\.0\.0\.1)", self.hosts[pod], text.replace("$(POD_NAME)", pod))
        text = re.sub(r"([\w-]+)\.stoa-nodes", lambda found: self.hosts[found[1]], text)
        return re.sub(r"^/(data|certificates)", lambda found: str(self.folder / (pod if found[1] == "data" else found[1])), text)

    def environment(self, pod: str) -> dict[str, str]:
        values = image_environment()
        for source in self.containers[pod].get("envFrom", []):
            values |= self.config_maps[source["configMapRef"]["name"]]
        for variable in self.containers[pod]["env"]:
            match variable.get("valueFrom"):
                case {"secretKeyRef": {"name": "stoa", "key": key}}:
                    values[variable["name"]] = CREDENTIALS[key]
                case {"fieldRef": {"fieldPath": "metadata.name"}}:
                    values[variable["name"]] = pod
                case {"configMapKeyRef": {"name": name, "key": key, "optional": True}}:
                    if name in self.config_maps:
                        values[variable["name"]] = self.config_maps[name][key]
                case _:
                    values[variable["name"]] = variable["value"]
        path = f"{self.folder}:{PACKAGES / 'container'}:{os.environ['PATH']}"
        return {name: self.localize(pod, value) for name, value in values.items()} | {"PATH": path, "STOA_LOG_LEVEL": "error"}

    def start(self, pod: str) -> subprocess.Popen[bytes]:
        arguments = [self.localize(pod, word) for word in self.containers[pod]["args"]]
        self.running[pod] = subprocess.Popen(["stoa-container", *arguments], env=self.environment(pod), cwd=self.folder, stdout=subprocess.DEVNULL)
        return self.running[pod]

    def stop(self, pod: str) -> None:
        self.running[pod].terminate()
        assert self.running[pod].wait(self.nodes[pod]["template"]["spec"]["terminationGracePeriodSeconds"]) == 0, pod

    def passes(self, pod: str, name: str) -> bool:
        probe = self.containers[pod][name]
        if "exec" in probe:
            return subprocess.run(probe["exec"]["command"], env=self.environment(pod), capture_output=True).returncode == 0
        ports = {port["name"]: port["containerPort"] for port in self.containers[pod]["ports"]}
        with socket.socket() as connection:
            return connection.connect_ex((self.hosts[pod], ports[probe["tcpSocket"]["port"]])) == 0

    def wait_for_probe(self, name: str) -> None:
        wait_for(name, lambda: all(self.passes(pod, name) for pod in self.nodes))

    def sql(self, text: str) -> str:
        login = ["--connect", f"{self.hosts['stoa-coordinator-1']}:7000", "--tls-ca", str(self.folder / "ca.pem"), "--user", "root"]
        command = [str(self.folder / "stoa"), "sql", *login, "--format", "csv", "-c", text]
        return subprocess.run(command, env={"STOA_PASSWORD": CREDENTIALS["password"]}, check=True, stdout=subprocess.PIPE, text=True).stdout


def install_and_replace(pods: Pods) -> None:
    """Follows docs/guides/kubernetes.md."""
    pods.config_maps["stoa-bootstrap"] = {"pod": FIRST}
    for pod in pods.nodes:
        pods.start(pod)
    pods.wait_for_probe("startupProbe")
    wait_for("the Job", lambda: pods.start("stoa-form").wait(120) == 0)
    del pods.config_maps["stoa-bootstrap"]
    assert pods.start("stoa-form").wait(120) == 0
    pods.wait_for_probe("readinessProbe")
    pods.sql("CREATE TABLE t AS SELECT * FROM range(100) r(n)")

    lost = ["stoa-leaf1-0", "stoa-leaf2-0", FIRST]
    for pod in lost:
        pods.stop(pod)
        assert not pods.passes(pod, "livenessProbe")
        assert pods.sql("SELECT sum(n) AS s FROM t").split() == ["s", "4950"]
    wait_for("a new leader", lambda: any("leader" in row and pods.hosts[FIRST] not in row for row in pods.sql("SHOW AGGREGATORS").splitlines()))
    shutil.rmtree(pods.folder / FIRST)
    for pod in lost:
        pods.start(pod)
    pods.wait_for_probe("livenessProbe")
    assert not pods.passes(FIRST, "readinessProbe"), "a coordinator with an empty volume created a second cluster"
    pods.sql(f"ADD AGGREGATOR '{pods.hosts[FIRST]}:7000'")
    pods.wait_for_probe("readinessProbe")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", type=Path, required=True, help="the program")
    stoa, manifests = parser.parse_args().stoa, load()
    validate(manifests)
    with tempfile.TemporaryDirectory(prefix="stoa-kubernetes-") as folder:
        pods = Pods(manifests, Path(folder), stoa)
        try:
            install_and_replace(pods)
        finally:
            for process in pods.running.values():
                process.kill()
                process.wait()
    print(f"{len(manifests)} objects: ok")


if __name__ == "__main__":
    main()
