"""Runs the cases of statements.txt on every port of a data directory and a cluster: under ROLLBACK, read-only, and without privileges."""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import adbc_driver_flightsql.dbapi as flight
import pymysql

SETUP = """CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20); CREATE TABLE spare (a INT);
CREATE MATERIALIZED VIEW m AS SELECT sum(n) AS total FROM t;
CREATE FUNCTION f() RETURNS INT RETURN 1;
CREATE VIEW v AS SELECT 1 AS a; CREATE SEQUENCE s; SELECT setval('s', 1); CREATE SEQUENCE unused;
COPY (SELECT 9 AS id, 9 AS n) TO '{files}/in.parquet';
CREATE TABLE fed (id INT, n INT); CREATE PIPELINE p AS LOAD DATA FS '{files}/in.parquet' INTO TABLE fed FORMAT PARQUET;
CREATE PIPELINE idle AS LOAD DATA FS '{files}/*.none' INTO TABLE fed"""
SNAPSHOT = """SELECT * FROM t; SELECT * FROM s; SHOW DATABASES; SHOW PIPELINES; SHOW FUNCTIONS; SELECT * FROM fed; SHOW ROW POLICIES;
SELECT table_name, column_name FROM information_schema.COLUMNS WHERE table_schema = 'stoa'"""
PRIVILEGES = {"SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "CLUSTER", "FILE"}
AUTOCOMMIT_OFF = "SET autocommit = 0"


@dataclass
class Case:
    """A line of statements.txt."""

    kind: str
    effect: str
    privileges: str
    sql: str
    undo: str = ""


@dataclass
class Server:
    """The addresses of a server. All its users have the same password."""

    command: list[str]
    mysql: str
    console: str
    flight: str
    password: str = ""

    def connect(self, user: str) -> Any:
        """A MySQL connection."""
        host, port = self.mysql.split(":")
        return pymysql.connect(host=host, port=int(port), user=user, password=self.password, autocommit=True, ssl_disabled=True)


def execute(connection: Any, sql: str) -> list[list[Any]]:
    """Runs statements one by one on a DB-API connection, and returns their sorted rows."""
    results = []
    with connection.cursor() as cursor:
        for statement in filter(str.strip, sql.split(";")):
            cursor.execute(statement)
            results.append(sorted(cursor.fetchall(), key=str))
    return results


# A port runs statements in a new session of a user, and returns the first error or "".
Port = Callable[[Server, str, str], str]


def by_capnp(server: Server, user: str, sql: str) -> str:
    """`stoa sql`, which reaches both kinds of server by Cap'n Proto."""
    login = {"STOA_USER": user, "STOA_PASSWORD": server.password} if server.password else {}
    done = subprocess.run([*server.command, "-c", sql], env=login, capture_output=True, text=True, timeout=120)
    return f"exit code {done.returncode}: {done.stderr}" if done.returncode else ""


def by_mysql(server: Server, user: str, sql: str) -> str:
    """PyMySQL."""
    with server.connect(user) as connection:
        try:
            execute(connection, sql)
        except pymysql.MySQLError as error:
            return str(error)
    return ""


def by_flight(server: Server, user: str, sql: str) -> str:
    """ADBC, with the protocol's own transactions in place of SET autocommit."""
    manual = sql.startswith(AUTOCOMMIT_OFF)
    login = {"username": user, "password": server.password} if server.password else {}
    with flight.connect(server.flight, db_kwargs=login, autocommit=not manual) as connection:
        try:
            execute(connection, sql.removeprefix(AUTOCOMMIT_OFF).removesuffix("ROLLBACK") if manual else sql)
            if manual:
                connection.rollback()
        except flight.Error as error:
            return str(error)
    return ""


def by_console(server: Server, user: str, sql: str) -> str:
    """The requests of the console's page."""
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

    def post(path: str, **body: str) -> Any:
        request = urllib.request.Request(f"{server.console}api/{path}", json.dumps(body).encode(), {"x-stoa": "console"})
        with browser.open(request, timeout=120) as response:
            return json.load(response)

    post("login", user=user, password=server.password)
    error = post("run", sql=sql)["error"]
    return str(error["message"]) if error else ""


PORTS: list[Port] = [by_capnp, by_mysql, by_flight, by_console]


def check(server: Server, admin: Any, before: Any, case: Case, mode: str) -> Iterator[str]:
    """Runs a case on every port, and yields what is wrong. `before` is the snapshot to which each case returns."""
    user, sql, expected = {
        "rollback": ("root", f"{AUTOCOMMIT_OFF}; {case.sql}; ROLLBACK", ""),
        "read-only": ("root", f"SET SESSION TRANSACTION READ ONLY; {case.sql}", "" if case.effect == "none" else "READ ONLY"),
        "privileges": (user_without(case.privileges), case.sql, "permission denied" if case.privileges else ""),
    }[mode]
    for port in PORTS:
        # A process that shares a data directory with its server is root, and cannot use the server's files.
        if port is by_capnp and "--connect" not in server.command and (user != "root" or "'/" in case.sql):
            continue
        error, where = port(server, user, sql), f"{port.__name__}, {mode}: {case.sql}"
        if expected not in error or (error and not expected):
            yield f"{where}: expected {expected or 'success'}, found {error or 'success'}"
        if not error and case.effect == "durable" and execute(admin, SNAPSHOT) == before:
            yield f"{where}: the database is unchanged"
        if not error:
            execute(admin, case.undo)
    after = execute(admin, SNAPSHOT)
    assert after == before, f"{mode}: {case.sql}: the database has changed from {before} to {after}"


def user_without(privileges: str) -> str:
    """The user who has all other privileges; without any named, the user who has none."""
    return "without_" + (privileges.lower().replace(", ", "_") or "any")


def matrix(server: Server, files: Path, is_cluster: bool) -> Iterator[str]:
    """Runs all cases on a server. Only clusters have offline partitions."""
    lines = Path(__file__).with_suffix(".txt").read_text().format(files=files).splitlines()
    cases = [Case(*(field.strip() for field in line.split("|"))) for line in lines if not line.startswith("#")]
    with server.connect("root") as admin:
        execute(admin, SETUP.format(files=files))
        before = execute(admin, SNAPSHOT)
        for mode in ("rollback", "read-only"):
            for case in cases:
                if is_cluster or case.kind != "LeaveOut":
                    yield from check(server, admin, before, case, mode)
        # Users come last, because checking their passwords is slow.
        execute(admin, f"CREATE USER root IDENTIFIED BY '{server.password}'")
        for privileges in sorted({case.privileges for case in cases}):
            user, others = user_without(privileges), ", ".join(PRIVILEGES - set(privileges.split(", ")))
            execute(admin, f"CREATE USER {user} IDENTIFIED WITH mysql_native_password BY '{server.password}'")
            if privileges:
                execute(admin, f"GRANT {others} ON *.* TO {user}")
        for case in cases:
            if is_cluster or case.kind != "LeaveOut":
                yield from check(server, admin, before, case, "privileges")


@contextmanager
def directory(stoa: str, folder: Path) -> Iterator[Server]:
    """`stoa serve` on free ports."""
    data, ports = f"--data={folder}/data", [f"--{port}=127.0.0.1:0" for port in ("mysql-listen", "http", "flight")]
    # A Flight SQL client without a password sends no user name either, and is root.
    password = "secret"
    with subprocess.Popen([stoa, "serve", data, f"--files={folder}", f"--password={password}", *ports], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            banner = "".join(process.stdout.readline() for _ in range(4))
            mysql, console, flight_address = re.findall(r"\S*127\.0\.0\.1:\S+", banner)
            yield Server([stoa, "sql", data], mysql, console, flight_address, password)
        finally:
            process.terminate()
            process.wait(60)


@contextmanager
def cluster(stoa: str, folder: Path) -> Iterator[Server]:
    """A cluster on this machine."""
    place = f"--dir={folder}/cluster"
    subprocess.run([stoa, "cluster", "start", place, "--leaves=2", f"--files={folder}"], check=True, stdout=subprocess.DEVNULL)
    try:
        record = json.loads((folder / "cluster/cluster.json").read_text())
        node, secret = record["nodes"][0], record["secret"]
        command = [stoa, "sql", "--connect", node["address"], "--secret", secret]
        yield Server(command, node["mysql"], node["console"], node["flight"], secret)
    finally:
        subprocess.run([stoa, "cluster", "stop", place], check=True, stdout=subprocess.DEVNULL)


def main() -> int:
    """Runs the matrix on both kinds of server."""
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--stoa", type=Path, required=True, help="the program")
    stoa, failures = str(arguments.parse_args().stoa.resolve()), 0
    for start in (directory, cluster):
        with tempfile.TemporaryDirectory(prefix="stoa-statements-") as folder, start(stoa, Path(folder)) as server:
            for failure in matrix(server, Path(folder), start is cluster):
                print(f"{start.__name__}, {failure}", flush=True)
                failures += 1
    print(f"{failures} failures")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
