"""Iceberg metadata that the histories lack."""

import json
import os

import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
from assertions import assert_filter
from pyiceberg.io.pyarrow import parquet_files_to_data_files
from python_iceberg import local_catalog
from small_tables import SmallIceberg, ids, local


def test_unknown_transform_prunes_nothing(server, tmp_path):
    table = SmallIceberg(tmp_path).append(range(30))
    specs = json.loads(table.metadata.read_text())["partition-specs"]
    specs[-1]["fields"][0] |= {"transform": "future[3]", "source-id": 1}
    table.publish(**{"partition-specs": specs})
    assert ids(server, f"{table.scan} WHERE id = 25") == [25]


def test_uncommitted_metadata_is_ignored(server, tmp_path):
    table = SmallIceberg(tmp_path).append([0])
    table.table.append(table.table.scan().to_arrow())
    assert ids(server, table.scan) == [0]


def test_timestamp_bounds_in_milliseconds(server, tmp_path):
    """A table that was converted from Delta inherits its truncated maxima."""
    rows, path = pa.table({"id": [0, 1], "x": pa.array([0, 661_223], pa.timestamp("us"))}), tmp_path / "rows.parquet"
    pq.write_table(rows, path)
    catalog = local_catalog(tmp_path)
    catalog.create_namespace("tests")
    table = catalog.create_table("tests.t", rows.schema)
    with table.transaction() as transaction:
        transaction.set_properties({"schema.name-mapping.default": table.schema().name_mapping.model_dump_json()})
        (file,) = parquet_files_to_data_files(table.io, table.metadata, [str(path)])
        file.upper_bounds[2] = (661_000).to_bytes(8, "little")
        with transaction.update_snapshot().fast_append() as append:
            append.append_data_file(file)
    assert_filter(server, f"iceberg_scan('{table.metadata_location}')", "x > TIMESTAMP '1970-01-01 00:00:00.6611'", [1])


def test_manifest_list_cut_between_blocks(server, tmp_path):
    table = SmallIceberg(tmp_path).append([0]).append([1])
    path = local(table.table.current_snapshot().manifest_list)
    with path.open("rb") as file:
        reader = fastavro.reader(file)
        first = next(reader)
    with path.open("wb") as file:
        fastavro.writer(file, reader.writer_schema, [first])
    assert path.name in server.error(f"SELECT id FROM {table.scan}")


def test_pipe_as_a_data_file(server, tmp_path):
    table = SmallIceberg(tmp_path).append([0])
    (path,) = table.folder.rglob("*.parquet")
    path.unlink()
    os.mkfifo(path)
    assert "not a regular file" in server.error(f"SELECT id FROM {table.scan}")
