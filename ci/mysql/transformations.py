"""SQLMesh and dbt's grants, on a server and on a cluster. The arguments are Stoa's binary and optionally the names of checks."""

from __future__ import annotations

import sys

import check_dbt_grants
import check_sqlmesh
import servers

CHECKS = {"sqlmesh": check_sqlmesh.run, "dbt": check_dbt_grants.run}

if __name__ == "__main__":
    for server in servers.deployments(sys.argv[1]):
        for name in sys.argv[2:] or CHECKS:
            CHECKS[name](server)
            print(f"ok {name}", flush=True)
