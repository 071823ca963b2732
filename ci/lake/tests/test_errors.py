"""Unsupported features, damaged tables and forbidden paths are errors that name their cause."""

import json

import pyarrow.parquet as pq
import pytest
from assertions import assert_rows
from clients import Session
from small_tables import SmallDelta, SmallIceberg, batch, ids, local


@pytest.mark.parametrize(
    ("protocol", "named"),
    [
        ({"minReaderVersion": 3, "readerFeatures": ["futureFeature"], "writerFeatures": ["futureFeature"]}, "futureFeature"),
        ({"minReaderVersion": 47, "writerFeatures": []}, "47"),
    ],
)
def test_unknown_delta_protocol(server, tmp_path, protocol, named):
    table = SmallDelta(tmp_path).append([0])
    table.commit({"protocol": protocol | {"minWriterVersion": 7}})
    assert named in server.error(f"SELECT count(*) FROM {table.scan}").replace(str(tmp_path), "")


def test_unknown_iceberg_format_version(server, tmp_path):
    table = SmallIceberg(tmp_path).append([0])
    table.publish(**{"format-version": 47})
    assert "47" in server.error(f"SELECT count(*) FROM {table.scan}").replace(str(tmp_path), "")


@pytest.mark.parametrize("name", ["orc", "avro"])
def test_other_file_formats(written, server, name):
    history = written(f"spark_iceberg_refused_{name}")
    assert name in server.error(f"SELECT * FROM {history.scan()}").replace(history.name, "").lower()


@pytest.mark.parametrize("name", ["spark_iceberg_refused_variant", "spark_delta_refused_variant"])
def test_variant_fails_only_queries_that_read_it(written, server, name):
    history = written(name)
    assert_rows(server, f"SELECT id, n FROM {history.scan()}", history.rows())
    for query in ("SELECT unsupported FROM {}", "SELECT * FROM {}", "SELECT id FROM {} WHERE unsupported IS NULL"):
        assert "variant" in server.error(query.format(history.scan())).replace(name, "").lower()


def test_geometry_fails_only_queries_that_read_it(server, tmp_path):
    table = SmallIceberg(tmp_path).append([0])
    (schema,) = json.loads(table.metadata.read_text())["schemas"]
    schema["fields"].append({"id": 3, "name": "place", "required": False, "type": "geometry"})
    table.publish(**{"schemas": [schema], "last-column-id": 3, "format-version": 3, "next-row-id": 0})
    assert ids(server, table.scan) == [0]
    assert "geometry" in server.error(f"SELECT place FROM {table.scan}").replace(str(tmp_path), "").lower()


@pytest.mark.parametrize("kind", [SmallIceberg, SmallDelta])
def test_vacuumed_data_file(client, tmp_path, kind):
    table = kind(tmp_path).append(range(30))
    (path,) = table.folder.glob("**/part=1/*.parquet")
    path.unlink()
    assert path.name in client.error(f"SELECT sum(id) FROM {table.scan}")
    assert ids(client, f"{table.scan} WHERE part = 2") == list(range(20, 30))


@pytest.mark.parametrize("damage", ["missing", "truncated", "changed"])
def test_damaged_deletion_vector(written, client, tmp_path, damage):
    history = written("spark_delta_large").copy(tmp_path / "copy")
    for path in history.table.glob("**/deletion_vector_*.bin"):
        data = path.read_bytes()
        path.unlink()
        if damage != "missing":
            path.write_bytes(data[:-9] if damage == "truncated" else data[:-6] + bytes([data[-6] ^ 1]) + data[-5:])
    assert "deletion_vector_" in client.error(f"SELECT sum(id) FROM {history.scan()}").replace(str(tmp_path), "")


@pytest.mark.parametrize("part", ["manifest", "manifest list", "metadata"])
@pytest.mark.parametrize("damage", ["missing", "empty", "in the header", "in a block", "after the header"])
def test_damaged_iceberg_metadata(server, tmp_path, part, damage):
    table = SmallIceberg(tmp_path).append(range(30))
    snapshot = table.table.current_snapshot()
    manifest = snapshot.manifests(table.table.io)[0].manifest_path
    path = local({"manifest": manifest, "manifest list": snapshot.manifest_list, "metadata": table.table.metadata_location}[part])
    data = path.read_bytes()
    # An Avro file ends with the marker that also ends its header. A file that is cut there is valid and has no records.
    lengths = {"empty": 0, "in the header": 100, "in a block": len(data) - 20, "after the header": data.index(data[-16:]) + 15 + (part != "metadata")}
    path.unlink() if damage == "missing" else path.write_bytes(data[: lengths[damage]])
    assert path.name in server.error(f"SELECT sum(id) FROM iceberg_scan('{table.metadata}')")


@pytest.mark.parametrize("function", ["iceberg_scan", "delta_scan"])
def test_folder_without_a_table(server, tmp_path, function):
    assert tmp_path.name in server.error(f"SELECT * FROM {function}('{tmp_path}')")


def assert_forbidden(client, source, named):
    message = client.error(f"SELECT sum(id) FROM {source}")
    assert named in message, message


def test_paths_outside_the_allowed_folders(start, shape, tmp_path):
    client = Session(start(shape))
    inside, outside = client.stoa.files, tmp_path / "forbidden"
    for table in (SmallIceberg(outside / "iceberg").append([0]), SmallDelta(outside / "delta").append([0])):
        assert_forbidden(client, table.scan, "forbidden")
    (inside / "copy.metadata.json").write_bytes((outside / "iceberg/table/metadata/v1.metadata.json").read_bytes())
    assert_forbidden(client, f"iceberg_scan('{inside}/copy.metadata.json')", "forbidden")

    data = outside / "rows.parquet"
    pq.write_table(batch([1]), data)
    table = SmallIceberg(inside / "iceberg").append([0])
    assert ids(client, table.scan) == [0]
    table.table.add_files([str(data)])
    table.publish()
    assert_forbidden(client, table.scan, data.name)

    escapes = [parent * 4 + "forbidden/rows.parquet" for parent in ("../", "%2E%2E/")]
    for number, path in enumerate([data.as_uri(), *escapes, "link/rows.parquet"]):
        table = SmallDelta(inside / f"delta{number}").append([0])
        (table.folder / "link").symlink_to(outside)
        table.commit({"add": table.actions(0, "add")[0] | {"path": path, "size": data.stat().st_size, "stats": None}})
        assert_forbidden(client, table.scan, data.name)


def test_deletion_vector_outside_the_allowed_folders(written, start):
    original = written("spark_delta_large")
    client = Session(start())
    history = original.copy(client.stoa.files / "copy")
    table = SmallDelta(history.directory)
    add = table.actions(2, "add")[0]
    path = min(original.table.glob("**/deletion_vector_*.bin"), key=lambda path: abs(path.stat().st_size - add["deletionVector"]["sizeInBytes"]))
    table.commit({"remove": add}, {"add": add | {"deletionVector": add["deletionVector"] | {"storageType": "p", "pathOrInlineDv": path.as_uri()}}})
    assert_forbidden(client, table.scan, path.name)
