"""SingleStore's JDBC driver, Flyway and Hibernate, on a server and on a cluster.

The arguments are Stoa's binary and optionally the names of checks. Without any, it only downloads the libraries.
`maven` is in ci/pipelines/tests, which must be on PYTHONPATH.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import servers
from maven import JAVA, class_path

SOURCES = Path(__file__).with_name("java")
DRIVERS = {"mysql": "com.mysql:mysql-connector-j:9.7.0", "singlestore": "com.singlestore:singlestore-jdbc-client:1.2.12"}


class Check(NamedTuple):
    program: str
    driver: str
    artifacts: tuple[str, ...] = ()

    def libraries(self) -> str:
        return str(class_path(DRIVERS[self.driver], *self.artifacts))

    def compile(self, folder: Path) -> None:
        options = [*(f"-J{option}" for option in JAVA[1:]), "-encoding", "UTF-8", "-proc:none", "-sourcepath", str(SOURCES)]
        subprocess.run(["javac", *options, "-cp", self.libraries(), "-d", folder, SOURCES / f"{self.program}.java"], check=True, timeout=300)


# Each runs in a database of its name.
CHECKS = {
    "jdbc": Check("SingleStoreDriver", "singlestore"),
    "flyway": Check("FlywayMigrations", "mysql", ("org.flywaydb:flyway-mysql:13.13.0",)),
    "flyway_singlestore": Check("FlywayMigrations", "singlestore", ("org.flywaydb:flyway-singlestore:11.7.2",)),
    "hibernate": Check("HibernateOrm", "mysql", ("org.hibernate.orm:hibernate-core:7.4.17.Final",)),
}


def passes(server: servers.Server, classes: Path, name: str) -> bool:
    check = CHECKS[name]
    server.sql(f"CREATE DATABASE {name}")
    url = f"jdbc:{check.driver}://{servers.HOST}:{server.port}/{name}?user=root&socketTimeout=120000"
    with tempfile.TemporaryDirectory() as folder:
        command = [*JAVA, "-Duser.timezone=UTC", "-cp", f"{classes / name}{os.pathsep}{check.libraries()}", check.program, url]
        environment = os.environ | {"REDGATE_DISABLE_TELEMETRY": "true"}
        done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=600)
    print(f"{done.stderr[-2000:]}{done.stdout}failed {name}" if done.returncode else f"ok {name}", flush=True)
    return done.returncode == 0


def main(binary: str, *only: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        classes, names = Path(folder), only or tuple(CHECKS)
        for name in names:
            CHECKS[name].compile(classes / name)
        results = [passes(server, classes, name) for server in servers.deployments(binary) for name in names]
    sys.exit(not all(results))


if __name__ == "__main__":
    if sys.argv[1:]:
        main(*sys.argv[1:])
    for each in CHECKS.values():
        each.libraries()
