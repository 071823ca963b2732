"""Histories of Iceberg tables that pyiceberg writes."""

from functools import partial
from random import Random

import pyarrow as pa
import pyarrow.parquet as pq
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.io.pyarrow import schema_to_pyarrow
from pyiceberg.types import DecimalType, DoubleType, LongType, StringType
from values import BALLAST, Batches

# The types that Delta has too.
PORTABLE = {"id": pa.int64(), "n": pa.int32(), "flag": pa.bool_(), "i": pa.int32(), "l": pa.int64(), "f": pa.float32(), "d": pa.float64()}
PORTABLE |= {"small": pa.decimal128(9, 2), "wide": pa.decimal128(30, 2), "day": pa.date32(), "s": pa.string(), "bytes": pa.binary()}
PORTABLE |= {"ts": pa.timestamp("us", "UTC"), "ntz": pa.timestamp("us")}
NESTED = {
    "st": pa.struct({"a": pa.int32(), "b": pa.string()}),
    "items": pa.list_(pa.struct({"p": pa.int32(), "q": pa.date32()})),
    "m": pa.map_(pa.int32(), pa.list_(pa.string())),
}
PRIMITIVES = PORTABLE | {"clock": pa.time64("us"), "u": pa.uuid(), "fixed": pa.binary(5)}
CHANGES = [
    lambda schema: schema.add_column("added", StringType()).add_column(("st", "c"), LongType()),
    lambda schema: schema.rename_column("day", "renamed").rename_column("st.b", "z"),
    lambda schema: schema.delete_column("l"),
    lambda schema: schema.move_first("s"),
    lambda schema: schema.update_column("i", LongType()).update_column("f", DoubleType()).update_column("small", DecimalType(18, 2)),
]
SPECS = [
    {"day": "month", "s": "truncate[1]"},
    {"ts": "hour", "u": "bucket[4]"},
    {"ntz": "day", "wide": "bucket[3]"},
    {"ts": "year", "fixed": "bucket[2]"},
    {"s": "identity", "i": "truncate[10]"},
    {"clock": "identity", "fixed": "identity", "day": "identity", "small": "identity"},
]


def local_catalog(directory):
    return SqlCatalog("tests", uri=f"sqlite:///{directory}/catalog.db", warehouse=directory.as_uri())


class Table:
    """A table that records pyiceberg's own rows after each change."""

    def __init__(self, history, seed, columns, version=2, location=None, **properties):
        self.history, self.random = history, Random(f"{history.name} {seed}")
        self.batches = Batches(self.random)
        catalog = local_catalog(history.directory)
        catalog.create_namespace("tests")
        properties["format-version"] = str(version)
        self.table = catalog.create_table("tests.t", pa.schema(columns), location or history.table.as_uri(), properties=properties)
        self.record("create")

    def record(self, action):
        snapshot = self.table.current_snapshot()
        identity = (snapshot.snapshot_id, snapshot.timestamp_ms) if snapshot else ()
        self.history.record(action, self.table.scan().to_arrow(), "metadata/" + self.table.metadata_location.rpartition("/")[2], *identity)

    def batch(self, rows=12):
        return self.batches.next(schema_to_pyarrow(self.table.schema(), include_field_ids=False), rows)

    def append(self, rows=12):
        self.table.append(self.batch(rows))
        self.record("append")

    def delete(self):
        first = self.random.randrange(self.batches.rows)
        self.table.delete(f"id >= {first} and id < {first + 3}")
        self.record("delete")

    def alter(self, change):
        with self.table.update_schema() as schema:
            change(schema)
        self.record("update_schema")


def evolution(version, history, seed):
    ballast = {BALLAST: pa.binary()} if version == 2 else {}
    table = Table(history, seed, PRIMITIVES | NESTED | ballast, version, **{"write.parquet.row-group-limit": "5"})
    table.append(40)
    for change in [*table.random.sample(CHANGES, len(CHANGES)), lambda schema: schema.add_column("l", LongType())]:
        table.alter(change)
        table.append()
        if table.random.random() < 0.5:
            table.delete()
    table.table.delete()
    table.record("delete all")
    table.append()


def partitions(history, seed):
    table = Table(history, seed, PRIMITIVES)
    for number, fields in enumerate(table.random.sample(SPECS, len(SPECS))):
        with table.table.update_spec() as spec:
            for field in table.table.spec().fields:
                spec.remove_field(field.name)
            for name, transform in fields.items():
                spec.add_field(name, transform, f"{name}_{number}")
        table.append()
        table.append()


def imported(history, seed):
    """Files without field IDs, which need the table's name mapping."""
    # pyiceberg reads a NULL list of structs as an empty one.
    table = Table(history, seed, PORTABLE | {name: NESTED[name] for name in ("st", "m")})
    for number, change in enumerate(CHANGES[:3]):
        path, rows = history.table / f"imported{number}.parquet", table.batch()
        pq.write_table(rows.select(rows.column_names[::-1]), path)
        table.table.add_files([str(path)])
        table.record("add_files")
        table.alter(change)
    table.append()


HISTORIES = {"evolution_v1": partial(evolution, 1), "evolution_v2": partial(evolution, 2), "partitions": partitions, "imported": imported}
