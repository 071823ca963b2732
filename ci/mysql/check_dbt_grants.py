"""The `grants` config of dbt, on the seed, the view, the table and the incremental model of ci/dbt."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pymysql
from servers import HOST, Server

RELATIONS = ["days", "items", "sales", "tea"]
# The grants of each build. dbt leaves the privileges alone unless the config has some.
BUILDS: list[dict[str, list[str]]] = [{"select": ["ann", "bob"]}, {"select": ["bob", "cy"], "insert": ["ann"]}, {"select": []}]


def may_read(server: Server, user: str, relation: str) -> bool:
    with server.connect(user=user, password="secret") as connection, connection.cursor() as cursor:
        try:
            cursor.execute(f"SELECT * FROM stoa.{relation}")
        except pymysql.OperationalError as error:
            assert error.args[0] in (1044, 1142), error
            return False
    return True


def run(server: Server) -> None:
    users = BUILDS[0]["select"] + ["cy"]
    server.sql("CREATE DATABASE IF NOT EXISTS stoa")
    for user in users:
        server.sql(f"CREATE USER {user} IDENTIFIED BY 'secret'")
    login = {"DBT_HOST": HOST, "DBT_PORT": str(server.port), "DBT_ENV_SECRET_PASSWORD": "", "DO_NOT_TRACK": "1"}
    with tempfile.TemporaryDirectory() as folder:
        project = Path(shutil.copytree(Path(__file__).parents[1] / "dbt", f"{folder}/project"))
        settings = (project / "dbt_project.yml").read_text()
        for grants in BUILDS:
            config = json.dumps({"+grants": grants})
            (project / "dbt_project.yml").write_text(f"{settings}seeds: {config}\nmodels: {config}\n")
            command = ["dbt", "--quiet", "--no-use-colors", "build", "--exclude-resource-type", "test"]
            subprocess.run(command, env=os.environ | login, cwd=project, check=True, timeout=300)
            listed = server.sql("SELECT table_name, privilege_type, grantee FROM information_schema.table_privileges WHERE table_schema = 'stoa'")
            expected = {(name, right.upper(), f"'{user}'@'%'") for name in RELATIONS for right in grants for user in grants[right]}
            assert set(listed) == expected, (grants, set(listed) ^ expected)
            for name in RELATIONS:
                assert [user for user in users if may_read(server, user, name)] == grants["select"], (grants, name)
