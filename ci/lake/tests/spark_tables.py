"""Iceberg and Delta tables that record Spark's own rows after each statement."""

import json
import uuid
from pathlib import Path
from random import Random

import pyarrow as pa
from spark import arrow_schema, staged
from values import BALLAST, Batches

# Spark reads the UUIDs of this column as strings, and cannot return the other one as Arrow.
UUID, UNSUPPORTED = "u", "unsupported"


def properties(values):
    return "TBLPROPERTIES (" + ", ".join(f"'{name}' = '{value}'" for name, value in values.items()) + ")" if values else ""


class Table:
    """In statements, `$t` is the table."""

    def __init__(self, spark, history, name, seed):
        self.spark, self.history, self.name, self.random = spark, history, name, Random(f"{history.name} {seed}")
        self.batches = Batches(self.random)

    def execute(self, statement):
        return self.spark.sql(statement.replace("$t", self.name)).collect()

    def run(self, *statements):
        """Runs the statements as one step."""
        for statement in statements:
            self.execute(statement)
        self.record("; ".join(statements))

    def create(self, columns, partitions, settings):
        layout = f"PARTITIONED BY ({partitions})" if partitions else ""
        self.run(f"CREATE TABLE $t ({columns}) USING {type(self).__name__.lower()} {layout} {properties(settings)}")

    def rows(self):
        frame = self.spark.table(self.name)
        selected = [f"CAST(NULL AS BINARY) AS {name}" if name == BALLAST else f"`{name}`" for name in frame.columns if name != UNSUPPORTED]
        rows = frame.selectExpr(*selected).toArrow()
        if UUID in rows.column_names:
            values = pa.array([text and uuid.UUID(text).bytes for text in rows[UUID].to_pylist()], pa.uuid())
            rows = rows.set_column(rows.column_names.index(UUID), UUID, values)
        return rows

    def insert(self, rows=12, columns="*"):
        with staged(self.batches.next(arrow_schema(self.spark.table(self.name)), rows)) as source:
            self.execute(f"INSERT INTO $t SELECT {columns} FROM {source}")
        self.record("INSERT")

    def some_rows(self):
        modulus = self.random.randint(7, 11)
        return f"id % {modulus} = {self.random.randrange(modulus)}"

    def delete(self):
        self.run(f"DELETE FROM $t WHERE {self.some_rows()}")

    def update(self):
        self.run(f"UPDATE $t SET n = {self.random.randrange(-500, 500)} WHERE {self.some_rows()}")

    def merge(self):
        source = f"(SELECT id FROM range({self.batches.rows}) WHERE {self.some_rows()}) s ON t.id = s.id"
        self.run(f"MERGE INTO $t t USING {source} WHEN MATCHED AND t.id % 2 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET n = NULL")

    def alter(self, *clauses):
        self.run(*(f"ALTER TABLE $t {clause}" for clause in clauses))

    def evolve(self, changes):
        """Applies each list of ALTER clauses, in random order, with a write after each."""
        for clauses in self.random.sample(changes, len(changes)):
            self.alter(*clauses)
            self.insert()
            if self.random.random() < 0.6:
                self.random.choice([self.delete, self.delete, self.update, self.merge])()


class Iceberg(Table):
    """A table of a Hadoop catalog, which keeps version-hint.text. `warehouse` is how its metadata spells the history's folder."""

    def __init__(self, spark, history, seed, warehouse=None):
        super().__init__(spark, history, f"{history.name}.table", seed)
        catalog = f"spark.sql.catalog.{history.name}"
        spark.conf.set(catalog, "org.apache.iceberg.spark.SparkCatalog")
        for name, value in {"type": "hadoop", "warehouse": warehouse or str(history.directory), "cache-enabled": "false"}.items():
            spark.conf.set(f"{catalog}.{name}", value)

    def java(self):
        return self.spark._jvm.org.apache.iceberg.spark.Spark3Util.loadIcebergTable(self.spark._jsparkSession, self.name)

    def change(self, method, *arguments):
        """Calls a method of Changes.java."""
        getattr(self.spark._jvm.Changes, method)(self.java(), *arguments)
        self.record(f"{method}{arguments}")

    def call(self, procedure, arguments=""):
        self.run(f"CALL {self.history.name}.system.{procedure}(table => '$t'{arguments and ', '}{arguments})")

    def record(self, action):
        table = self.java()
        snapshot, metadata = table.currentSnapshot(), Path(table.operations().current().metadataFileLocation()).name
        identity = (snapshot.snapshotId(), snapshot.timestampMillis()) if snapshot else ()
        self.history.record(action, self.rows(), f"metadata/{metadata}", *identity)


class Delta(Table):
    def __init__(self, spark, history, seed):
        super().__init__(spark, history, f"delta.`{history.table}`", seed)
        self.log = history.table / "_delta_log"

    def record(self, action):
        commit = max(self.log.glob("[0-9]" * 20 + ".json"))
        information = json.loads(commit.read_text().partition("\n")[0]).get("commitInfo", {})
        self.history.record(action, self.rows(), None, int(commit.stem), information.get("inCommitTimestamp"))
