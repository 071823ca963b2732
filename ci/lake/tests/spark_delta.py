"""Histories of Delta tables that Spark writes."""

import json
from functools import partial

from spark_columns import ADDITIONS, ALL, LARGE, LARGE_ROWS, NESTED, PRIMITIVES, PROMOTIONS, RENAMES
from spark_tables import Delta

VECTORS = {"delta.enableDeletionVectors": "true"}
PART_SIZE = "spark.databricks.delta.checkpoint.partSize"


def mapping(mode, spark, history, seed):
    table = Delta(spark, history, seed)
    settings = {"delta.columnMapping.mode": mode, "delta.enableTypeWidening": "true", "delta.checkpointInterval": 7}
    table.create(f"{ALL}, ballast BINARY", "flag" if mode == "id" else "one", VECTORS | settings)
    table.insert(40)
    table.delete()
    table.evolve([sum(ADDITIONS, []), *RENAMES, sum(PROMOTIONS, [])] if mode == "name" else [sum(RENAMES, [])])
    table.delete()


def classic(spark, history, seed):
    """Reader version 1, until column mapping is enabled on existing files."""
    table = Delta(spark, history, seed)
    settings = {"delta.checkpointInterval": 3, "delta.enableChangeDataFeed": "true", "delta.dataSkippingNumIndexedCols": 14}
    table.create(f"{PRIMITIVES}, tiny TINYINT, short SMALLINT, {NESTED}", "", settings)
    for write in (table.insert, table.insert, table.update, table.merge, table.insert):
        write()
    table.run("OPTIMIZE $t")
    table.run("RESTORE TABLE $t TO VERSION AS OF 2")
    table.alter("SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name')", "RENAME COLUMN s TO renamed")
    table.insert()


def partitions(spark, history, seed):
    """Partition values of every type, and checkpoints in several parts whose statistics are structs instead of JSON."""
    table = Delta(spark, history, seed)
    settings = {"delta.checkpointInterval": 2, "delta.checkpoint.writeStatsAsJson": "false", "delta.checkpoint.writeStatsAsStruct": "true"}
    spark.conf.set(PART_SIZE, "12")
    table.create(f"{PRIMITIVES}, ntz TIMESTAMP_NTZ", "s, flag, i, day, ts, ntz, small, d", settings)
    for _ in range(4):
        table.insert(8)
    table.delete()
    spark.conf.unset(PART_SIZE)


def v2_checkpoints(file_format, spark, history, seed):
    table = Delta(spark, history, seed)
    settings = {"delta.checkpointPolicy": "v2", "delta.checkpointInterval": 3, "delta.enableInCommitTimestamps": "true"}
    spark.conf.set("spark.databricks.delta.checkpointV2.topLevelFileFormat", file_format)
    spark.conf.set(PART_SIZE, "3")
    table.create(PRIMITIVES, "flag", VECTORS | settings | {"delta.feature.vacuumProtocolCheck": "supported"})
    for write in (table.insert, table.insert, table.delete, table.delete, table.insert, table.update, table.insert):
        write()
    spark.conf.unset(PART_SIZE)


def widening(spark, history, seed):
    """The changes of type that Iceberg lacks."""
    table = Delta(spark, history, seed)
    changes = [("TINYINT", "SMALLINT"), ("SMALLINT", "BIGINT"), ("INT", "DOUBLE"), ("DATE", "TIMESTAMP_NTZ"), ("INT", "DECIMAL(12, 2)")]
    changes += [("BIGINT", "DECIMAL(22, 1)"), ("DECIMAL(9, 2)", "DECIMAL(14, 5)"), ("FLOAT", "DOUBLE")]
    columns = ", ".join(f"c{number} {old}" for number, (old, _) in enumerate(changes))
    table.create(f"id BIGINT, n INT, ntz TIMESTAMP_NTZ, {columns}", "", {"delta.enableTypeWidening": "true"})
    table.insert()
    table.insert()
    table.alter(*(f"ALTER COLUMN c{number} TYPE {new}" for number, (_, new) in enumerate(changes)))
    table.insert()


def large(spark, history, seed):
    table = Delta(spark, history, seed)
    hadoop, sizes = spark._jsc.hadoopConfiguration(), {"parquet.block.size": 1 << 20, "parquet.page.row.count.limit": 500}
    for name, size in sizes.items():
        hadoop.setInt(name, size)
    table.create(LARGE, "", VECTORS)
    table.insert(LARGE_ROWS)
    for name in sizes:
        hadoop.unset(name)
    table.run("DELETE FROM $t WHERE hash(id) % 100 = 0")
    table.run("DELETE FROM $t WHERE id BETWEEN 9000 AND 23000 OR id IN (0, 49999)")
    table.run("DELETE FROM $t WHERE id % 2 = 0")
    table.run("RESTORE TABLE $t TO VERSION AS OF 2")


def clone(spark, history, seed):
    """A shallow clone refers to data files and deletion vectors by absolute URLs."""
    table, original = Delta(spark, history, seed), f"delta.`{history.directory}/original`"
    rows = "SELECT id, CAST(id AS INT) AS n, IF(id < 20, 'a b', '50%') AS s FROM range(40)"
    table.execute(f"CREATE TABLE {original} USING delta PARTITIONED BY (s) TBLPROPERTIES ('delta.enableDeletionVectors' = 'true') AS {rows}")
    table.execute(f"DELETE FROM {original} WHERE id % 7 = 0")
    table.run(f"CREATE TABLE $t SHALLOW CLONE {original}")
    table.run("DELETE FROM $t WHERE id = 3")


def inline(spark, history, seed):
    """Spark's statements put deletion vectors in files. So this commit is written here, with a vector that Spark encodes."""
    table, delta = Delta(spark, history, seed), spark._jvm.org.apache.spark.sql.delta
    table.create("id BIGINT, n INT, s STRING, ballast BINARY", "", VECTORS | {"delta.checkpointInterval": 3})
    table.insert(40)
    bitmap, positions = delta.deletionvectors.RoaringBitmapArray(), [0, 3, 4, 5, 39]
    for position in positions:
        bitmap.add(position)
    data = bitmap.serializeAsByteArray(delta.deletionvectors.RoaringBitmapArrayFormat.Portable())
    encoded = delta.actions.DeletionVectorDescriptor.inlineInLog(data, len(positions)).pathOrInlineDv()
    vector = {"storageType": "i", "pathOrInlineDv": encoded, "sizeInBytes": len(data), "cardinality": len(positions)}
    (add,) = (action["add"] for action in map(json.loads, (table.log / f"{1:020}.json").read_text().splitlines()) if "add" in action)
    statistics = json.dumps(json.loads(add["stats"]) | {"tightBounds": False})
    actions = [{"add": add | {"deletionVector": vector, "stats": statistics}}, {"remove": {"path": add["path"], "dataChange": True}}]
    (table.log / f"{2:020}.json").write_text("".join(json.dumps(action) + "\n" for action in actions))
    delta.DeltaLog.clearCache()
    table.record("inline deletion vector")
    table.insert()
    table.delete()


def variant(spark, history, seed):
    table = Delta(spark, history, seed)
    table.create("id BIGINT, unsupported VARIANT, n INT", "", {})
    table.run("""INSERT INTO $t VALUES (0, parse_json('{"a": 1}'), 5), (1, NULL, 6)""")


HISTORIES = {
    **{f"mapping_{mode}": partial(mapping, mode) for mode in ("name", "id")},
    **{f"v2_checkpoints_{name}": partial(v2_checkpoints, name) for name in ("json", "parquet")},
    **{write.__name__: write for write in (classic, partitions, widening, large, clone, inline)},
    "refused_variant": variant,
}
