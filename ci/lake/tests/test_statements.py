"""Lake tables in joins, views and prepared statements, and while they change."""

import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest
from assertions import assert_rows, visible
from small_tables import SmallDelta, SmallIceberg, ids

KINDS = pytest.mark.parametrize("kind", [SmallIceberg, SmallDelta])


@pytest.mark.parametrize("name", ["spark_iceberg_equality_v2", "spark_iceberg_evolution_v3", "spark_delta_mapping_name"])
def test_copy_and_join(written, name, client):
    history = written(name)
    rows = history.rows()
    client.query(f"CREATE TABLE {name} AS SELECT {visible(history)} FROM {history.scan()}")
    assert_rows(client, f"SELECT * FROM {name}", rows)
    client.query(f"DELETE FROM {name} WHERE id < 20 OR id > 70")
    expected = [value for value in rows["id"].to_pylist() if 20 <= value <= 70]
    assert ids(client, f"{history.scan()} l JOIN (SELECT DISTINCT id FROM {name}) r USING (id)") == expected
    assert ids(client, f"{history.scan()} l WHERE id IN (SELECT id FROM {name})") == expected


@KINDS
def test_join_on_a_partition_column(client, tmp_path, kind):
    table, name = kind(tmp_path).append(range(50)), f"parts_{kind.function}"
    client.query(f"CREATE TABLE {name} (part INT)")
    client.query(f"INSERT INTO {name} VALUES (1), (3), (9), (NULL)")
    assert ids(client, f"{table.scan} l JOIN {name} USING (part)") == [*range(10, 20), *range(30, 40)]


@KINDS
def test_statements_see_new_commits(client, tmp_path, kind):
    table, view = kind(tmp_path).append([0]), f"view_{kind.function}"
    client.query(f"CREATE VIEW {view} AS SELECT * FROM {table.scan}")
    client.query(f"PREPARE total AS SELECT sum(id) FROM {table.scan} WHERE id >= ?")
    for last in range(1, 5):
        table.append([last])
        assert ids(client, table.scan) == ids(client, view) == list(range(last + 1))
        assert client.column(f"SELECT count(*) FROM {view}") == [str(last + 1)]
        assert client.column("EXECUTE total(1)") == [str(sum(range(last + 1)))]
        assert client.column(f"EXECUTE total({last})") == [str(last)]


@KINDS
def test_table_recreated_at_the_same_path(client, tmp_path, kind):
    for first in (10, 20, 30):
        table = kind(tmp_path / "again").append([first]).append([first + 1])
        if kind is SmallDelta:
            table.checkpoint()
        assert ids(client, table.scan) == [first, first + 1]
        shutil.rmtree(tmp_path / "again")


def test_a_statement_reads_one_snapshot(client, tmp_path):
    table = SmallDelta(tmp_path).append([0])
    client.query(f"CREATE VIEW changing AS SELECT * FROM {table.scan}")
    query = f"SELECT (SELECT sum(id) FROM {table.scan}), (SELECT sum(id) FROM changing), sum(id) FROM {table.scan} a JOIN {table.scan} b USING (id)"
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(lambda: [table.append([number]) for number in range(1, 40)])
        while not writing.done():
            assert len(set(client.query(query)[1][0])) == 1
        writing.result()


@pytest.mark.parametrize("name", ["spark_iceberg_evolution_v2", "spark_delta_mapping_name"])
def test_nested_columns_are_json_without_native_types(written, server, name):
    history = written(name)
    server.query("SET native_types = OFF")
    assert [row[1].upper() for row in server.query(f"DESCRIBE SELECT st, items, m FROM {history.scan()}")[1]] == ["JSON"] * 3
    plain = f"'{history.directory}/expected/{history.steps[-1].rows}'"
    found, wanted = (server.query(f"SELECT id, st, items, m FROM {source} ORDER BY id") for source in (history.scan(), plain))
    assert found == wanted
