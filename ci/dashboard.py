"""Has a real Prometheus watch a cluster, and checks that every panel of docs/grafana.json has data.

Needs Prometheus: its path is an argument.
"""

from __future__ import annotations

import argparse
import json
import re
import socket
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from pathlib import Path

DASHBOARD = Path(__file__).parent.parent / "docs" / "grafana.json"
CONFIGURATION = """global: {{scrape_interval: 1s, evaluation_interval: 1s}}
scrape_configs:
  - job_name: stoa
    static_configs: [{{targets: {targets}}}]
"""
WORK = """CREATE TABLE IF NOT EXISTS t (a BIGINT); INSERT INTO t VALUES (1), (2), (3); SELECT sum(a) FROM t GROUP BY a"""
PATIENCE = 120


def free_port() -> int:
    """A port of this machine that nothing listens on."""
    with socket.socket() as found:
        found.bind(("127.0.0.1", 0))
        return int(found.getsockname()[1])


def has_data(port: int, expression: str) -> bool:
    """Whether a panel would show something, over the interval that Grafana takes for scrapes a second apart."""
    query = urllib.parse.urlencode({"query": expression.replace("$__rate_interval", "15s")})
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?{query}", timeout=10) as answer:
        found = json.load(answer)["data"]["result"]
    return any(one["value"][1] != "NaN" for one in found)


def main() -> None:
    """Starts both, works a little, and waits for data."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", required=True, type=Path)
    parser.add_argument("--prometheus", required=True, type=Path)
    arguments = parser.parse_args()
    stoa, port = str(arguments.stoa.resolve()), free_port()
    panels = json.loads(DASHBOARD.read_text())["panels"]
    missing = {f"{panel['title']}: {target['expr']}": target["expr"] for panel in panels for target in panel["targets"]}
    assert len(missing) >= len(panels) > 0
    with tempfile.TemporaryDirectory() as folder:
        cluster = ["--dir", f"{folder}/c"]
        environment = {"STOA_METRICS": "127.0.0.1:0", "PATH": "/usr/bin:/bin"}
        subprocess.run([stoa, "cluster", "start", *cluster], check=True, stdout=subprocess.DEVNULL, env=environment)
        try:
            record = json.loads(Path(f"{folder}/c/cluster.json").read_text())
            logs = "\n".join(log.read_text() for log in Path(f"{folder}/c").glob("*.log"))
            targets = re.findall(r"serving metrics and health checks address=(\S+)", logs)
            assert len(targets) == len(record["nodes"]), logs
            Path(f"{folder}/prometheus.yml").write_text(CONFIGURATION.format(targets=json.dumps(targets)))
            command = [str(arguments.prometheus.resolve()), f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data"]
            with Path(f"{folder}/prometheus.log").open("w") as log:
                watches = subprocess.Popen([*command, f"--web.listen-address=127.0.0.1:{port}"], stdout=log, stderr=log)
            try:
                address, began = record["nodes"][0]["address"], time.monotonic()
                while missing and time.monotonic() - began < PATIENCE:
                    work = [stoa, "sql", "--connect", address, "-c", WORK]
                    subprocess.run(work, check=True, stdout=subprocess.DEVNULL, env={**environment, "STOA_SECRET": record["secret"]})
                    try:
                        missing = {panel: expression for panel, expression in missing.items() if not has_data(port, expression)}
                    except OSError:
                        # It is only starting.
                        continue
            finally:
                watches.terminate()
                watches.wait(30)
        finally:
            subprocess.run([stoa, "cluster", "stop", *cluster], check=True, stdout=subprocess.DEVNULL)
    assert not missing, f"panels without data: {', '.join(missing)}"
    print("every panel has data")


if __name__ == "__main__":
    main()
