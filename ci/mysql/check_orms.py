"""Runs the applications in orms/ against a server and a cluster. NODE_PATH names the installed ORMs."""

from __future__ import annotations

import argparse
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import servers

# drizzle-kit reads only the spellings of MySQL 8.
WITHOUT_PRESET = ["typeorm", "sequelize"]
ALL = ["drizzle", *WITHOUT_PRESET]
# docs/clients/drivers.md gives the reasons.
SETTINGS = {"drizzle": ("show_mysql8_metadata", "ON"), "sequelize": ("innodb_snapshot_isolation", "OFF")}


def deployments(binary: str) -> Iterator[tuple[str, servers.Server, list[str]]]:
    for preset, scenarios in ((True, ALL), (False, WITHOUT_PRESET)):
        settings = "with the preset" if preset else "with default settings"
        with servers.stoa(binary, preset) as server:
            yield f"a server {settings}", server, scenarios
        with servers.cluster(binary, preset) as (_, follower):
            yield f"a cluster {settings}", follower, scenarios


def passes(scenario: str, server: servers.Server) -> bool:
    server.sql(f"CREATE DATABASE {scenario}")
    for owner, (variable, value) in SETTINGS.items():
        server.sql(f"SET GLOBAL {variable} = {value if owner == scenario else 'DEFAULT'}")
    script = Path(__file__).resolve().with_name("orms") / f"{scenario}.js"
    with tempfile.TemporaryDirectory() as work:
        return subprocess.run(["node", str(script), str(server.port), scenario], cwd=work, timeout=900).returncode == 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", required=True)
    failures = 0
    for name, server, scenarios in deployments(parser.parse_args().stoa):
        for scenario in scenarios:
            passed = passes(scenario, server)
            failures += not passed
            print("ok" if passed else "FAILED", scenario, "on", name, flush=True)
    if failures:
        raise SystemExit(f"{failures} scenarios failed")


if __name__ == "__main__":
    main()
