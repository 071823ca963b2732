"""Histories of Iceberg tables that Spark and Iceberg's Java library write."""

import uuid
from functools import partial

from spark import MOUNT, arrow_schema, staged
from spark_columns import ADDITIONS, ALL, LARGE, LARGE_ROWS, PRIMITIVES, PROMOTIONS, RENAMES
from spark_tables import UUID, Iceberg

MERGE_ON_READ = {f"write.{action}.mode": "merge-on-read" for action in ("delete", "update", "merge")}
SPECS = [
    ["year(day)", "truncate(10, i)"],
    ["month(day)", "bucket(4, s)"],
    ["day(day)", "truncate(2, s)"],
    ["year(ts)", "bucket(3, l)", "truncate(1000, l)"],
    ["month(ts)", "bucket(5, small)"],
    ["day(ts)", "truncate(50, wide)"],
    ["hour(ts)", "bucket(4, day)"],
    ["month(ntz)", "bucket(4, ts)", "truncate(2, bytes)"],
    ["hour(ntz)", "bucket(4, bytes)", "bucket(7, i)"],
    ["s", "flag", "day", "i"],
    ["ts", "small", "l", "st.a"],
    ["ntz", "wide", "bytes", "f", "d"],
]
DEFAULTS = {
    "boolean": "true",
    "int": "-7",
    "long": "9007199254740993",
    "float": "1.5",
    "double": "0.1",
    "decimal(20,2)": "12345678901234567.89",
    "date": "1969-12-31",
    "timestamp": "2024-02-29T12:00:00.000001",
    "timestamptz": "1969-12-31T23:59:59.999999+00:00",
    "binary": "00ff",
    "string": "é default",
}


def settings(version, **others):
    return {"format-version": version} | (MERGE_ON_READ if version > 1 else {}) | others


def evolution(version, spark, history, seed):
    warehouse = {1: f"file:{history.directory}", 2: None, 3: f"file://{history.directory}"}[version]
    table = Iceberg(spark, history, seed, warehouse)
    compression = {"write.metadata.compression-codec": "gzip"} if version == 1 else {}
    table.create(f"{ALL}, ballast BINARY", "bucket(2, i), f", settings(version, **compression))
    table.insert(40)
    table.delete()
    table.evolve(ADDITIONS + RENAMES + PROMOTIONS)
    table.call("rewrite_manifests")
    table.call("rewrite_data_files", "where => 'id > 70', options => map('rewrite-all', 'true')")
    table.delete()


def partitions(version, spark, history, seed):
    """In format 1, a dropped partition field becomes a void transform."""
    table = Iceberg(spark, history, seed)
    # Without column bounds, only partition values can prune.
    table.create(f"{PRIMITIVES}, ntz TIMESTAMP_NTZ, st STRUCT<a: INT>", "", settings(version, **{"write.metadata.metrics.default": "none"}))
    previous = []
    for number, fields in enumerate(table.random.sample(SPECS, len(SPECS) if version > 1 else 4)):
        for clause in [*(f"DROP PARTITION FIELD {field}" for field in previous), *(f"ADD PARTITION FIELD {field}" for field in fields)]:
            table.execute(f"ALTER TABLE $t {clause}")
        previous = fields
        # Spark reads a NULL struct as a struct of NULLs if one of its fields is an identity partition.
        columns = "* EXCEPT (st), named_struct('a', st.a)" if "st.a" in fields else "*"
        table.insert(columns=columns)
        table.insert(columns=columns)
        if number % 4 == 3:
            table.delete()


def equality(version, spark, history, seed):
    table = Iceberg(spark, history, seed)
    table.create(f"{PRIMITIVES}, ballast BINARY", "", settings(version))
    table.insert(40)
    table.insert()
    table.change("deleteByKey", "id", 9, 1, True, False)
    table.alter("ADD PARTITION FIELD bucket(3, id)")
    for keys in table.random.sample(["s", "i,day", "n,s,flag", "ts,wide", "bytes,small,l"], 5):
        table.insert()
        table.insert()
        table.change("deleteByKey", keys, 23, 1, False, table.random.random() < 0.4)
    table.change("deleteByKey", "id", 4, 1, False, True)
    table.delete()
    table.alter("RENAME COLUMN s TO renamed", "ALTER COLUMN i TYPE BIGINT", "ADD COLUMN added INT")
    table.insert()
    table.change("deleteByKey", "id,added", 13, 1, True, False)
    table.update()


def null_keys(spark, history, seed):
    table = Iceberg(spark, history, seed)
    table.create("id BIGINT, n INT, s STRING", "", settings(2))
    table.run("INSERT INTO $t VALUES (0, 1, 'a'), (1, NULL, 'a'), (2, 1, NULL), (3, NULL, NULL), (5, NULL, 'b'), (7, 2, 'c'), (11, 3, NULL)")
    table.change("deleteByKey", "n", 100, 1, True, False)
    table.change("deleteByKey", "n,s", 3, 1, True, False)
    table.change("deleteByKey", "n", 5, 1, True, False)
    table.run("INSERT INTO $t VALUES (12, 1, 'a'), (13, NULL, NULL)")


def large(version, spark, history, seed):
    table = Iceberg(spark, history, seed)
    sizes = {"write.parquet.row-group-size-bytes": 1 << 20, "write.parquet.page-row-limit": 500, "write.delete.granularity": "partition"}
    table.create(LARGE, "", settings(version, **sizes))
    table.insert(LARGE_ROWS)
    table.run("DELETE FROM $t WHERE hash(id) % 100 = 0")
    table.run("DELETE FROM $t WHERE id BETWEEN 9000 AND 23000 OR id IN (0, 49999)")
    table.change("deleteByKey", "id", 10_000, 9_999, True, False)


def defaults(spark, history, seed):
    table = Iceberg(spark, history, seed)
    table.create("id BIGINT, n INT, st STRUCT<a: INT>, ballast BINARY", "", settings(3))
    table.insert(40)
    for number, (kind, text) in enumerate(DEFAULTS.items()):
        spark._jvm.Changes.addWithDefault(table.java(), None, f"c{number}", kind, text)
    table.change("addWithDefault", "st", "b", "int", "42")
    table.insert()
    table.change("setWriteDefault", f"c{len(DEFAULTS) - 1}", "for new rows")
    table.delete()
    table.update()


def upgrade(spark, history, seed):
    """Formats 1, 2 and 3 in one table, a rollback, and a branch that is newer than the current snapshot."""
    table = Iceberg(spark, history, seed)
    table.create(PRIMITIVES, "flag", settings(1) | MERGE_ON_READ | {"commit.manifest.min-count-to-merge": 2})
    for version in (2, 3):
        table.insert()
        table.insert()
        table.alter(f"SET TBLPROPERTIES ('format-version' = '{version}')")
        table.delete()
        table.update()
    kept = history.steps[-1].snapshot or history.steps[-2].snapshot
    table.run("DELETE FROM $t WHERE id < 30")
    table.call("rollback_to_snapshot", f"snapshot_id => {kept}")
    table.run("ALTER TABLE $t CREATE BRANCH side", "DELETE FROM $t.branch_side WHERE id > 5")


def imported(spark, history, seed):
    """Hive-style files have neither field IDs nor their partition columns, and store timestamps as INT96."""
    table = Iceberg(spark, history, seed)
    table.create("id BIGINT, n INT, ts TIMESTAMP, st STRUCT<a: INT, b: STRING>, ints ARRAY<INT>, part INT", "part", settings(2))
    with staged(table.batches.next(arrow_schema(spark.table(table.name)), 30)) as source:
        spark.sql(f"SELECT * EXCEPT (part), CAST(id % 3 AS INT) AS part FROM {source}").write.partitionBy("part").parquet(f"{history.table}/hive")
    table.call("add_files", f"source_table => '`parquet`.`{history.table}/hive`'")
    table.evolve([["RENAME COLUMN ts TO renamed", "RENAME COLUMN st.a TO c"], ["ADD COLUMN added INT"]])
    table.delete()


def on_s3(version, spark, history, seed):
    table = Iceberg(spark, history, seed, f"{MOUNT}/{history.name}")
    history.location = f"{MOUNT}/{history.name}/table".replace("s3a:", "s3:")
    table.create(f"{PRIMITIVES}, ballast BINARY", "s", settings(version))
    table.insert(40)
    table.insert()
    table.delete()
    table.update()
    table.change("deleteByKey", "id", 5, 1, False, True)


def uuids(spark, history, seed):
    table = Iceberg(spark, history, seed)
    table.create("id BIGINT, n INT", "", settings(2))
    table.change("addColumn", UUID, "uuid")
    for number, field in enumerate([f"bucket(3, {UUID})", UUID]):
        table.alter(f"ADD PARTITION FIELD {field}")
        values = [f"'{uuid.UUID(int=table.random.getrandbits(128))}'" for _ in range(5)] + ["NULL"]
        table.run("INSERT INTO $t VALUES " + ", ".join(f"({number * 6 + row}, 0, {value})" for row, value in enumerate(values)))
    table.run("DELETE FROM $t WHERE id % 5 = 0")


def other_format(name, spark, history, seed):
    table = Iceberg(spark, history, seed)
    table.create("id BIGINT, n INT", "", settings(2, **{"write.format.default": name}))
    table.insert()


def variant(spark, history, seed):
    table = Iceberg(spark, history, seed)
    table.create("id BIGINT, unsupported VARIANT, n INT", "", settings(3))
    table.run("""INSERT INTO $t VALUES (0, parse_json('{"a": 1}'), 5), (1, NULL, 6)""")


HISTORIES = {
    **{f"evolution_v{version}": partial(evolution, version) for version in (2, 3, 1)},
    **{f"partitions_v{version}": partial(partitions, version) for version in (2, 1)},
    **{f"{write.__name__}_v{version}": partial(write, version) for write in (equality, large, on_s3) for version in (2, 3)},
    **{write.__name__: write for write in (null_keys, defaults, upgrade, imported, uuids)},
    **{f"refused_{name}": partial(other_format, name) for name in ("orc", "avro")},
    "refused_variant": variant,
}
