"""Tables in SeaweedFS, behind a proxy that records requests."""

from random import Random
from urllib.parse import unquote

import pytest
from assertions import assert_aggregates, assert_filters, assert_table
from catalogs import storage_properties, variables
from clients import Session
from deltalake import write_deltalake
from pyiceberg.catalog.sql import SqlCatalog
from seaweed import BUCKET
from small_tables import batch, create_iceberg, ids
from values import BALLAST_BYTES

NAMES = ["spark_iceberg_on_s3_v2", "spark_iceberg_on_s3_v3", "spark_delta_mapping_id", "spark_delta_v2_checkpoints_json", "python_delta_by_string"]


@pytest.fixture(scope="module")
def uploaded(written, s3):
    done = {}

    def uploaded(name):
        if name not in done:
            history, prefix = written(name), f"{BUCKET}/spark/{name}/table"
            for path in history.table.rglob("[!.]*"):
                if path.is_file():
                    s3.put(f"{prefix}/{path.relative_to(history.table)}", path.read_bytes())
            history.location = f"s3://{prefix}"
            done[name] = history
        return done[name]

    return uploaded


@pytest.fixture
def reader(start, shape, s3, proxy):
    return Session(start(shape, env=variables(s3, proxy.endpoint) | {"STOA_FILES": f"s3://{BUCKET}/spark,s3://{BUCKET}/small"}))


def requested(proxy):
    return [unquote(request.path) for request in proxy.requests]


@pytest.mark.parametrize("name", NAMES)
def test_every_step(uploaded, name, reader):
    """Iceberg's metadata has s3a:// URLs."""
    history, random = uploaded(name), Random(name)
    for step in history.steps:
        assert_table(reader, history, history.scan_at(step), step)
    assert_table(reader, history, f"'{history.location}'")
    assert_aggregates(reader, history.scan(), history.rows(), random)
    assert_filters(reader, history.scan(), history.rows(), random, 5)


@pytest.mark.parametrize(("name", "suffix"), [(NAMES[0], "-deletes.parquet"), (NAMES[1], ".puffin"), (NAMES[2], ".bin")])
def test_missing_delete_file(uploaded, name, suffix, reader, proxy):
    history, forward = uploaded(name), proxy.respond
    proxy.respond = lambda request: (404, {"Content-Length": "0"}, b"") if request.path.endswith(suffix) else forward(request)
    assert suffix in reader.error(f"SELECT sum(id) FROM {history.scan()}")


def small_iceberg(s3, tmp_path):
    warehouse = f"s3://{BUCKET}/small/{tmp_path.name}"
    table = create_iceberg(SqlCatalog("tests", uri=f"sqlite:///{tmp_path}/catalog.db", warehouse=warehouse, **storage_properties(s3)), "t")
    for first in (0, 20, 40):
        table.append(batch(range(first, first + 20)))
    return f"iceberg_scan('{table.metadata_location}')"


def small_delta(s3, tmp_path):
    url = f"s3://{BUCKET}/small/{tmp_path.name}"
    write_deltalake(url, batch(range(60)), partition_by=["part"], storage_options=variables(s3, s3.endpoint))
    return f"delta_scan('{url}')"


@pytest.mark.parametrize("write", [small_iceberg, small_delta])
@pytest.mark.parametrize("condition", ["part = 3", "id BETWEEN 30 AND 39"])
def test_no_request_for_a_pruned_file(write, condition, reader, s3, proxy, tmp_path):
    assert ids(reader, f"{write(s3, tmp_path)} WHERE {condition}") == list(range(30, 40))
    paths = requested(proxy)
    files = {path for path in paths if path.endswith(".parquet")}
    assert len(files) == 1 and "/part=3/" in files.pop(), paths
    assert not [path for path in paths if "prefix=" in path and "_delta_log" not in path and ".metadata.json" not in path], paths
    if write is small_iceberg and condition == "part = 3":
        assert len({path for path in paths if path.endswith("-m0.avro")}) == 1, paths


def test_unread_columns_are_not_fetched(uploaded, start, s3, proxy):
    """The Delta table has gained columns since its ballast was written."""
    client, sizes = Session(start(env=variables(s3, proxy.endpoint) | {"STOA_FILES": f"s3://{BUCKET}/spark"})), []

    def respond(request, forward=proxy.respond):
        response = forward(request)
        sizes.append(len(response[2]))
        return response

    proxy.respond = respond
    for name in (NAMES[0], NAMES[2]):
        sizes.clear()
        client.query(f"SELECT sum(id), max(n) FROM {uploaded(name).scan()}")
        assert sum(sizes) < BALLAST_BYTES / 2


def test_manifests_are_cached(reader, s3, proxy, tmp_path):
    source = small_iceberg(s3, tmp_path)
    assert ids(reader, source) == list(range(60))
    proxy.requests.clear()
    assert ids(reader, source) == list(range(60))
    assert not [request.path for request in proxy.requests if request.command == "GET" and request.path.endswith("-m0.avro")]


def test_prefix_outside_the_allowed_ones(uploaded, start, s3, proxy):
    history = uploaded(NAMES[0])
    client = Session(start(env=variables(s3, proxy.endpoint) | {"STOA_FILES": f"{history.location}/metadata"}))
    assert "/table/data/" in client.error(f"SELECT sum(id) FROM {history.scan()}")
    assert not [path for path in requested(proxy) if "/table/data/" in path]
