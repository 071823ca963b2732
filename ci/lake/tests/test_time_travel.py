"""The choice of a snapshot by folder, number and time."""

import os

import pytest
from assertions import assert_table
from small_tables import SmallDelta


@pytest.mark.parametrize("name", ["spark_iceberg_evolution_v1", "spark_iceberg_upgrade", "spark_delta_classic", "python_delta_by_string"])
def test_folder(written, name, server):
    history = written(name)
    function = history.scan().partition("(")[0]
    for source in (f"'{history.table}'", f"'{history.table}/'", f"{function}('{history.table}')"):
        assert_table(server, history, source)


def test_folder_without_a_version_hint(written, server):
    history = written("python_iceberg_evolution_v1")
    for source in (f"'{history.table}'", f"iceberg_scan('{history.table}')"):
        assert os.path.basename(history.steps[-1].metadata) in server.error(f"SELECT * FROM {source}")


@pytest.mark.parametrize("name", ["python_iceberg_evolution_v1", "spark_iceberg_evolution_v2"])
def test_as_of(written, name, server):
    history = written(name)
    steps = [step for step in history.steps if step.milliseconds]
    for previous, step in zip(steps, steps[1:], strict=False):
        assert_table(server, history, history.scan(f"as_of = '{step.time()}'"), step)
        assert_table(server, history, history.scan(f"as_of = '{step.time(-1)}'"), previous)
    assert "2001" in server.error("SELECT * FROM " + history.scan("as_of = '2001-02-03 04:05:06'"))


def test_as_of_follows_a_rollback(written, server):
    history = written("spark_iceberg_upgrade")
    assert_table(server, history, history.scan("as_of = '2200-01-01 00:00:00'"))


def test_delta_tables_take_no_time(server, tmp_path):
    table = SmallDelta(tmp_path).append([0])
    assert "as_of" in server.error(f"SELECT * FROM delta_scan('{table.folder}', as_of = '2200-01-01 00:00:00')")


@pytest.mark.parametrize(("name", "option"), [("python_iceberg_evolution_v1", "snapshot"), ("python_delta_plain", "version")])
def test_unknown_snapshot(written, name, option, server):
    assert "987654" in server.error(f"SELECT * FROM {written(name).scan(f'{option} = 987654')}")


@pytest.mark.parametrize("name", ["python_iceberg_evolution_v1", "spark_delta_large"])
def test_two_snapshots_in_one_statement(written, name, client):
    history = written(name)
    steps = [step for step in history.steps if step.snapshot is not None][1:3]
    old, new = (set(history.rows(step)["id"].to_pylist()) for step in steps)
    join = f"{history.scan_at(steps[0])} a FULL JOIN {history.scan_at(steps[1])} b ON a.id = b.id"
    assert client.query(f"SELECT count(a.id), count(b.id), count(*) FROM {join}")[1] == [(str(len(old)), str(len(new)), str(len(old | new)))]
