"""One local Spark session with Iceberg and Delta Lake. Running this file downloads their jars."""

import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pyarrow.parquet as pq
from harness import HOST
from maven import JAVA, class_path
from pyspark.sql import SparkSession
from pyspark.sql.pandas.types import to_arrow_schema
from seaweed import BUCKET

ARTIFACTS = [
    "org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0",
    "io.delta:delta-spark_4.1_2.13:4.4.1",
    # Spark 4.1, the newest that Iceberg supports, comes with a Hadoop client that does not run on Java 25.
    "org.apache.hadoop:hadoop-client-api:3.4.3",
    "org.apache.hadoop:hadoop-client-runtime:3.4.3",
]
# Spark writes these URLs into a local folder, which tests upload later.
MOUNT = f"s3a://{BUCKET}/spark"
SETTINGS = {
    "spark.master": "local[1]",
    "spark.driver.host": HOST,
    "spark.driver.bindAddress": HOST,
    "spark.driver.memory": "2g",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.log.level": "ERROR",
    "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions,io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.session.timeZone": "UTC",
    # With this cache, rows that equality deletes have removed come back once their key column is promoted.
    "spark.sql.iceberg.executor-cache.enabled": "false",
    "spark.hadoop.fs.s3a.impl": "org.apache.hadoop.fs.viewfs.ViewFileSystemOverloadScheme",
    # The rest saves time on tiny tables.
    "spark.sql.shuffle.partitions": "1",
    "spark.sql.adaptive.enabled": "false",
    "spark.sql.codegen.wholeStage": "false",
    "spark.sql.artifact.isolation.enabled": "false",
    "spark.sql.codegen.cache.maxEntries": "2000",
    "spark.databricks.delta.snapshotPartitions": "1",
}


def jars():
    """Spark has the other dependencies."""
    needed = ("iceberg-", "delta-", "unitycatalog-", "hadoop-client-")
    return [jar for jar in class_path(*ARTIFACTS).split(os.pathsep) if Path(jar).name.startswith(needed)]


@contextmanager
def session(root):
    """A session in which MOUNT is the folder `root`."""
    with TemporaryDirectory(prefix="spark-") as scratch:
        path = os.pathsep.join([*jars(), scratch])
        subprocess.run(["javac", "-proc:none", "-cp", path, "-d", scratch, Path(__file__).with_name("Changes.java")], check=True, timeout=300)
        os.environ.update(SPARK_LOCAL_IP=HOST, SPARK_LOCAL_HOSTNAME="localhost", PYSPARK_PYTHON=sys.executable, LC_ALL="C.UTF-8")
        options = [option for option in JAVA[1:] if not option.startswith("-Xmx")] + ["-XX:ReservedCodeCacheSize=256m", "-Duser.timezone=UTC"]
        # Without this, Arrow's allocator fails on Java 25, and Spark waits for its result forever.
        options.append("--sun-misc-unsafe-memory-access=allow")
        own = {"spark.driver.extraClassPath": path, "spark.driver.extraJavaOptions": " ".join(options), "spark.local.dir": scratch}
        own |= {"spark.sql.warehouse.dir": f"{scratch}/warehouse", f"spark.hadoop.fs.viewfs.mounttable.{BUCKET}.link./spark": root.as_uri()}
        spark = SparkSession.builder.config(map=SETTINGS | own).getOrCreate()
        try:
            yield spark
        finally:
            spark.stop()


@contextmanager
def staged(rows):
    """An Arrow table as a Spark relation."""
    with TemporaryDirectory(prefix="rows-") as scratch:
        pq.write_table(rows, f"{scratch}/rows.parquet")
        yield f"parquet.`{scratch}/rows.parquet`"


def arrow_schema(frame):
    return to_arrow_schema(frame.schema)


if __name__ == "__main__":
    jars()
