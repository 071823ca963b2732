"""Equality deletes that Spark does not write. pyiceberg appends the keys, and the new manifest is then marked as one of deletes."""

import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from small_tables import SmallIceberg, ids, local


def rewrite(path, change):
    with path.open("rb") as file:
        reader = fastavro.reader(file)
        records = list(reader)
    for record in records:
        change(record)
    with path.open("wb") as file:
        fastavro.writer(file, reader.writer_schema, records, metadata={k: v for k, v in reader.metadata.items() if not k.startswith("avro.")})
    return records


def delete_keys(table, rows, field_ids):
    """Returns the paths of the delete files."""
    table.append(rows)
    snapshot = table.current_snapshot()
    (manifest,) = [own.manifest_path for own in snapshot.manifests(table.io) if own.added_snapshot_id == snapshot.snapshot_id]
    entries = rewrite(local(manifest), lambda entry: entry["data_file"].update(content=2, equality_ids=field_ids))
    marked = {"content": 1, "manifest_length": local(manifest).stat().st_size}
    rewrite(local(snapshot.manifest_list), lambda entry: entry.update(marked if entry["manifest_path"] == manifest else {}))
    return [local(entry["data_file"]["file_path"]) for entry in entries]


@pytest.fixture
def keyed(tmp_path):
    """Row 0 precedes the column `key`, and row 1 has that of a delete."""
    table = SmallIceberg(tmp_path).append([0])
    with table.table.update_schema() as schema:
        schema.union_by_name(pa.schema({"key": pa.string()}))
    table.table.append(pa.table({"id": [1, 2], "part": pa.array([0, 0], pa.int32()), "key": ["a", "b"]}))
    (table.keys,) = delete_keys(table.table, pa.table({"part": pa.array([0], pa.int32()), "key": ["a"]}), [3])
    table.publish()
    return table


def test_dropped_key_column(client, keyed):
    assert ids(client, keyed.scan) == [0, 2]
    for change in (lambda schema: schema.delete_column("key"), lambda schema: schema.union_by_name(pa.schema({"key": pa.int32()}))):
        with keyed.table.update_schema() as schema:
            change(schema)
        keyed.publish()
        assert ids(client, keyed.scan) == [0, 2]
        assert client.column(f"SELECT count(*) FROM {keyed.scan}") == ["2"]
    assert ids(client, f"{keyed.scan} WHERE `key` IS NULL") == [0, 2]


def test_delete_file_without_its_key_column(server, keyed):
    pq.write_table(pq.ParquetFile(keyed.keys).read().drop_columns("key"), keyed.keys)
    assert keyed.keys.name in server.error(f"SELECT id FROM {keyed.scan}")
