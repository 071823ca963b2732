"""Sessions on temporary servers, for tests that compare Stoa with other systems. STOA names the binary.

The fixtures `stoa` (default dialect), `postgres` and `duck` are sessions in UTC, each on an empty database. `stoa_mysql` and `mariadb` are servers
of ci/mysql/servers.py.
"""

import glob
import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import duckdb
import psycopg
import pytest
from adbc_driver_flightsql import dbapi

sys.path.insert(0, str(Path(__file__).parents[2] / "mysql"))
import servers

BINARY = os.path.abspath(os.environ.get("STOA", "target/debug/stoa"))
DATABASES = (f"d{number}" for number in itertools.count())


class Session:
    def __init__(self, cursor, error):
        self.cursor, self.error = cursor, error
        self.rows("SET TIME ZONE 'UTC'")

    def rows(self, statement):
        self.cursor.execute(statement)
        return [tuple(row) for row in self.cursor.fetchall()] if self.cursor.description else []

    def attempt(self, statement):
        """The rows, or the message of the error."""
        try:
            return self.rows(statement)
        except self.error as error:
            return str(error)


@pytest.fixture(scope="session")
def flight_address():
    with ExitStack() as stack:
        ports = ["--flight", f"{servers.HOST}:0", "--http", f"{servers.HOST}:0", *servers.mysql_options(False)]
        yield servers.start_node(stack, [BINARY, "serve", *ports], 2)[1]


@pytest.fixture
def stoa(flight_address):
    options = {"username": "root", "password": "", "adbc.flight.sql.rpc.with_cookie_middleware": "true"}
    with dbapi.connect(f"grpc://{flight_address}", db_kwargs=options, autocommit=True) as connection, connection.cursor() as cursor:
        # An error after the first batch comes from pyarrow.
        session, database = Session(cursor, (dbapi.Error, OSError, ValueError)), next(DATABASES)
        session.rows(f"CREATE DATABASE {database}")
        session.rows(f"USE {database}")
        yield session


@pytest.fixture(scope="session")
def postgres_folder():
    """The folder of the server's socket. It has no TCP port."""
    programs = Path(shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).resolve().parent
    # PostgreSQL refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="postgres-") as data:
        if user:
            shutil.chown(data, user)
        options = {"user": user, "cwd": data, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        subprocess.run([programs / "initdb", "--no-sync", "--no-locale", "-EUTF8", "-Upostgres", data], check=True, timeout=300, **options)
        with subprocess.Popen([programs / "postgres", "-F", "-D", data, "-k", data, "-h", ""], **options) as process:
            try:
                deadline = time.monotonic() + 120
                while subprocess.run([programs / "pg_isready", "--quiet", "--host", data], check=False).returncode:
                    assert process.poll() is None and time.monotonic() < deadline, "PostgreSQL did not start"
                    time.sleep(0.1)
                yield data
            finally:
                process.send_signal(signal.SIGQUIT)


@pytest.fixture
def postgres(postgres_folder):
    with psycopg.connect(host=postgres_folder, user="postgres", autocommit=True) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        yield Session(connection.cursor(), psycopg.Error)


@pytest.fixture
def duck():
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as connection:
        yield Session(connection, duckdb.Error)


@pytest.fixture(scope="session")
def stoa_mysql():
    with servers.stoa(BINARY) as server:
        yield server


@pytest.fixture(scope="session")
def mariadb():
    with servers.mariadb() as server:
        yield server
