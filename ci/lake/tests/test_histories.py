"""Every state of every history equals its writer's rows."""

import os
from random import Random

import pytest
from assertions import assert_aggregates, assert_filters, assert_rows, assert_table, visible
from clients import Embedded
from predicates import primitives
from tables import READABLE, SEED

LOCAL = [name for name in READABLE if "on_s3" not in name]
# LAKE_EFFORT multiplies the number of random predicates.
EFFORT = int(os.environ.get("LAKE_EFFORT", "1"))


@pytest.mark.parametrize("name", LOCAL)
def test_every_step(written, name, client, shape):
    history, random = written(name), Random(f"{name} {shape} {SEED}")
    for step in history.steps:
        print(step)
        source, rows = history.scan_at(step), history.rows(step)
        assert_table(client, history, source, step)
        assert_aggregates(client, source, rows, random)
        assert_filters(client, source, rows, random, EFFORT * (2 if shape == "serve" else 1))


@pytest.mark.parametrize("name", LOCAL)
def test_filters(written, name, server):
    history = written(name)
    # Late steps have files of all schemas and partition specs, unless they have deleted them.
    step = max(history.steps[-4:], key=lambda step: len(history.rows(step)))
    rows = history.rows(step)
    count = (20 if "partitions" in name else 3) * len(list(primitives(rows.schema)))
    assert_filters(server, history.scan_at(step), rows, Random(f"{name} {SEED}"), EFFORT * count)


@pytest.mark.parametrize("name", LOCAL)
def test_embedded(written, name, tmp_path):
    history = written(name)
    assert_table(Embedded(tmp_path), history, history.scan())


@pytest.mark.parametrize("name", LOCAL)
def test_column_types(written, name, server):
    """The columns have the types that they would have in a Parquet file."""
    history = written(name)
    plain = f"* FROM '{history.directory}/expected/{history.steps[-1].rows}'"
    found, wanted = (server.query(f"DESCRIBE SELECT {text}")[1] for text in (f"{visible(history)} FROM {history.scan()}", plain))
    assert [row[:2] for row in found] == [row[:2] for row in wanted]


@pytest.mark.parametrize("name", [name for name in LOCAL if any(word in name for word in ("evolution_v2", "equality", "mapping", "defaults"))])
def test_single_columns(written, name, server):
    """Deletes and evolution must not depend on the columns that a query reads."""
    history = written(name)
    step = max(history.steps[-4:], key=lambda step: len(history.rows(step)))
    rows, source = history.rows(step), history.scan_at(step)
    for column in set(rows.column_names) - {"id"}:
        assert_rows(server, f"SELECT `{column}`, id FROM {source}", rows.select([column, "id"]))
    assert len(server.column(f"SELECT id FROM {source} LIMIT 7")) == 7


@pytest.mark.parametrize("name", ["spark_iceberg_large_v2", "spark_iceberg_large_v3", "spark_delta_large"])
def test_deletes_in_skipped_pages(written, name, client):
    history = written(name)
    for step in history.steps[2:]:
        ids = history.rows(step)["id"].to_pylist()
        for low, high in [(0, 3), (499, 1001), (8990, 9010), (22_990, 23_600), (31_234, 31_234), (49_900, 50_000)]:
            found = client.column(f"SELECT id FROM {history.scan_at(step)} WHERE id BETWEEN {low} AND {high} ORDER BY id")
            assert list(map(int, found)) == [value for value in ids if low <= value <= high], step


@pytest.mark.parametrize("name", ["python_iceberg_evolution_v2", "spark_iceberg_large_v2", "spark_iceberg_equality_v3", "spark_delta_mapping_name"])
def test_leaves_read_the_files(written, name, cluster):
    history = written(name)
    plan = "\n".join(cluster.column(f"EXPLAIN SELECT sum(id) FROM {history.scan_at(history.steps[3])}"))
    assert "read by the leaves" in plan, plan
