"""The events that Debezium captures from PostgreSQL. Running this file downloads Debezium."""

from collections import defaultdict
from pathlib import Path

from harness import HOST, Process, eventually
from maven import JAVA, class_path

VERSION = "3.3.1.Final"
ARTIFACTS = [
    "org.slf4j:slf4j-simple:2.0.17",
    "org.slf4j:slf4j-api:2.0.17",
    f"io.debezium:debezium-embedded:{VERSION}",
    f"io.debezium:debezium-connector-postgres:{VERSION}",
    "io.apicurio:apicurio-registry-utils-converter:2.6.13.Final",
]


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
