"""PostgreSQL on loopback, and the events that Debezium captures from it. Running this file downloads Debezium."""

import glob
import os
import shutil
import subprocess
import tempfile
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path

from harness import HOST, Process, eventually, free_port
from maven import JAVA, class_path

VERSION = "3.3.1.Final"
ARTIFACTS = [
    "org.slf4j:slf4j-simple:2.0.17",
    "org.slf4j:slf4j-api:2.0.17",
    f"io.debezium:debezium-embedded:{VERSION}",
    f"io.debezium:debezium-connector-postgres:{VERSION}",
    "io.apicurio:apicurio-registry-utils-converter:2.6.13.Final",
]


class PostgreSql:
    def __init__(self):
        self.programs = Path(shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).resolve().parent
        self.port = free_port()

    def sql(self, text):
        command = [self.programs / "psql", "-XAtq", "-vON_ERROR_STOP=1", f"-h{HOST}", f"-p{self.port}", "-Upostgres"]
        return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout


@contextmanager
def postgresql():
    # The server refuses to run as root.
    server, user = PostgreSql(), "nobody" if os.getuid() == 0 else None
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, user)

        def run(program, *arguments):
            subprocess.run([server.programs / program, "-D", data, *arguments], cwd=data, user=user, check=True, timeout=300)

        run("initdb", "--no-sync", "--no-locale", "-EUTF8", "-Upostgres", "-Atrust")
        run("pg_ctl", "start", "-l", "log", "-o", f"-F -h {HOST} -p {server.port} -k {data} -c wal_level=logical -c timezone=UTC")
        try:
            yield server
        finally:
            run("pg_ctl", "stop", "-m", "immediate")


def capture(directory, server, statements):
    """The messages of each table for a snapshot and these statements. A key or value is None, or the encodings of Capture.java."""
    command = [*JAVA, "-cp", class_path(*ARTIFACTS), Path(__file__).with_name("Capture.java")]
    engine = Process(command, directory, {}, "events were written")
    settings = {
        "name": "test",
        "topic.prefix": "test",
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "offset.storage.file.filename": directory / "offsets",
        "database.hostname": HOST,
        "database.port": server.port,
        "database.user": "postgres",
        "database.dbname": "postgres",
        "plugin.name": "pgoutput",
        "skipped.operations": "none",
    }
    (directory / "debezium.properties").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    try:
        engine.start()
        server.sql(f"{statements}; CREATE TABLE finished (id int); INSERT INTO finished VALUES (1)")
        eventually(lambda: b"test.public.finished" in (directory / "events").read_bytes(), timeout=180)
    finally:
        engine.kill()
    tables = defaultdict(list)
    for line in (directory / "events").read_text().splitlines()[:-1]:
        topic, *parts = line.split()
        tables[topic.rpartition(".")[2]].append([None if part == "-" else list(map(bytes.fromhex, part.split(","))) for part in parts])
    return tables


if __name__ == "__main__":
    class_path(*ARTIFACTS)
