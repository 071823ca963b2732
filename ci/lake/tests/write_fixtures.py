"""Writes the tables of the Rust tests, in cli/tests/data/lake. Iceberg's paths are relative to cli, where those tests run.

Each folder has the table in `table`, Spark's rows after each step as CSV, and the steps in `steps.csv`.
"""

import csv
import os
import shutil
from pathlib import Path

from histories import History
from spark import session
from spark_delta import VECTORS
from spark_iceberg import settings
from spark_tables import Delta, Iceberg

COLUMNS = "id BIGINT, n INT, s STRING, day DATE"


def insert(table, first, last, extra=""):
    values = "IF(id % 5 = 4, NULL, id * 10), IF(id % 4 = 3, NULL, IF(id % 2 = 0, 'a b', 'é/x')), DATE '1969-12-27' + CAST(id AS INT)"
    table.run(f"INSERT INTO $t SELECT id, {values}{extra} FROM range({first}, {last + 1})")


def iceberg_v2(spark, history):
    table = Iceberg(spark, history, 0)
    table.create(COLUMNS, "", settings(2))
    insert(table, 0, 3)
    table.execute("ALTER TABLE $t ADD PARTITION FIELD month(day)")
    insert(table, 4, 11)
    table.run("DELETE FROM $t WHERE id % 5 = 1")
    table.change("deleteByKey", "n", 4, 1, True, False)
    table.alter("RENAME COLUMN s TO name", "ALTER COLUMN n TYPE BIGINT", "ADD COLUMN s STRING")
    insert(table, 12, 14, ", 'new'")


def iceberg_v3(spark, history):
    table = Iceberg(spark, history, 0)
    table.create(COLUMNS, "", settings(3))
    insert(table, 0, 9)
    table.run("DELETE FROM $t WHERE id % 5 = 1")
    table.change("addWithDefault", None, "status", "string", "old")
    insert(table, 10, 12, ", IF(id = 11, NULL, 'new')")
    table.run("DELETE FROM $t WHERE id % 7 = 0")


def delta(spark, history):
    table = Delta(spark, history, 0)
    table.create(COLUMNS, "s", VECTORS | {"delta.columnMapping.mode": "name", "delta.checkpointInterval": 3})
    insert(table, 0, 11)
    table.run("DELETE FROM $t WHERE id % 5 = 1")
    table.alter("RENAME COLUMN n TO amount")
    table.alter("ADD COLUMN n INT")
    insert(table, 12, 12, ", 7")


def write_csv(path, header, rows):
    with path.open("w", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows([header, *rows])


def keep(history):
    """Replaces the expected rows by CSV files, and removes the optional checksum files."""
    for number, step in enumerate(history.steps):
        rows = history.rows(step)
        write_csv(history.directory / f"{number}.csv", rows.column_names, (row.values() for row in rows.to_pylist()))
    steps = ([number, step.metadata, step.snapshot, step.milliseconds and step.time(), step.action] for number, step in enumerate(history.steps))
    write_csv(history.directory / "steps.csv", ["step", "metadata", "snapshot", "time", "action"], steps)
    shutil.rmtree(history.directory / "expected")
    for path in history.table.rglob("*.crc"):
        path.unlink()


if __name__ == "__main__":
    os.chdir(Path(__file__).resolve().parents[3] / "cli")
    folder = Path("tests/data/lake")
    with session(folder.resolve()) as spark:
        for write in (iceberg_v2, iceberg_v3, delta):
            history = History((folder.resolve() if write is delta else folder) / write.__name__).begin()
            write(spark, history)
            keep(history)
