"""Delta logs with missing, stale or unusual parts."""

import datetime as dt
import json

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from assertions import assert_filter, assert_rows, assert_table
from deltalake import DeltaTable, write_deltalake
from python_delta import own_rows
from small_tables import SmallDelta, ids

CHECKPOINTED = ["python_delta_by_time", "spark_delta_classic", "spark_delta_partitions", "spark_delta_mapping_name", "spark_delta_inline"]
CHECKPOINTED += ["spark_delta_v2_checkpoints_json", "spark_delta_v2_checkpoints_parquet"]


def version(path):
    return int(path.name[:20])


def checkpoints(history):
    return sorted(history.table.glob("_delta_log/0*.checkpoint.*"))


def remove_log_before(history, first):
    for path in history.table.glob("_delta_log/0*"):
        if version(path) < first:
            path.unlink()


@pytest.mark.parametrize("name", CHECKPOINTED)
def test_checkpoint_replaces_earlier_commits(written, name, server, tmp_path):
    history = written(name).copy(tmp_path / "copy")
    for first in sorted(set(map(version, checkpoints(history)))):
        remove_log_before(history, first)
        for step in history.steps:
            if step.snapshot >= first:
                assert_table(server, history, history.scan_at(step), step)
    server.error(f"SELECT * FROM {history.scan('version = 0')}")


@pytest.mark.parametrize("hint", [None, "", "{", '{"version": 3, "size": 5}', '{"version": 4, "size": 5}', '{"version": 999, "size": 5}'])
def test_last_checkpoint_is_only_a_hint(written, hint, server, tmp_path):
    history = written("spark_delta_classic").copy(tmp_path / "copy")
    remove_log_before(history, 6)
    path = history.table / "_delta_log/_last_checkpoint"
    path.unlink() if hint is None else path.write_text(hint)
    assert_table(server, history, history.scan())


def test_incomplete_checkpoint_is_ignored(written, server, tmp_path):
    history = written("spark_delta_partitions").copy(tmp_path / "copy")
    last = checkpoints(history)[-1]
    assert int(last.name.split(".")[3]) > 1
    last.unlink()
    assert_table(server, history, history.scan())


def test_missing_sidecar(written, server, tmp_path):
    history = written("spark_delta_v2_checkpoints_json").copy(tmp_path / "copy")
    newest = checkpoints(history)[-1]
    remove_log_before(history, version(newest))
    name = next(action["sidecar"]["path"] for action in map(json.loads, newest.read_text().splitlines()) if "sidecar" in action)
    (history.table / "_delta_log/_sidecars" / name).unlink()
    assert name in server.error(f"SELECT * FROM {history.scan()}")


@pytest.mark.parametrize("has_checkpoint", [False, True])
def test_gap(server, tmp_path, has_checkpoint):
    table = SmallDelta(tmp_path)
    for number in range(15):
        table.append([number])
        if has_checkpoint and number == 5:
            table.checkpoint()
    table.commit_file(13).unlink()
    assert "13" in server.error(f"SELECT * FROM {table.scan}").replace(str(tmp_path), "")
    assert ids(server, f"delta_scan('{table.folder}', version = 12)") == list(range(13))


def test_truncated_commit(server, tmp_path):
    path = (table := SmallDelta(tmp_path).append([0]).append([1])).commit_file(1)
    path.write_bytes(path.read_bytes()[:-30])
    assert path.name in server.error(f"SELECT * FROM {table.scan}")


def test_unknown_actions_and_writer_features_are_ignored(server, tmp_path):
    table = SmallDelta(tmp_path).append([0])
    table.commit({"protocol": {"minReaderVersion": 1, "minWriterVersion": 7, "writerFeatures": ["futureFeature"]}}, {"futureAction": {"a": 1}})
    (table.log / f".{2:020}.json.tmp").write_text("uncommitted")
    assert ids(server, table.scan) == [0]


@pytest.mark.parametrize("statistics", [None, "{}", '{"numRecords": 3}', '{"minValues": {"id": null}, "maxValues": {}}'])
def test_missing_statistics(server, tmp_path, statistics):
    table = SmallDelta(tmp_path).append(range(3))
    table.commit({"add": table.actions(0, "add")[0] | {"stats": statistics}})
    assert server.query(f"SELECT count(*), min(id), max(id) FROM {table.scan}")[1] == [("3", "0", "2")]
    assert_filter(server, table.scan, "id = 1", [1])


@pytest.mark.parametrize(
    ("values", "kind", "condition"),
    [
        (["2024-01-01 00:00:00", "2024-01-01 00:00:00.661223"], pa.timestamp("us"), "x > TIMESTAMP '2024-01-01 00:00:00.6611'"),
        (["1969-01-01 00:00:00", "1969-01-01 00:00:00.661223"], pa.timestamp("us"), "x = TIMESTAMP '1969-01-01 00:00:00.661223'"),
        (["1", "1234567890123456789012345678.91"], pa.decimal128(30, 2), "x = 1234567890123456789012345678.91"),
        (["1", "-1234567890123456789012345678.91"], pa.decimal128(30, 2), "x = -1234567890123456789012345678.91"),
        (["1", "9007199254740993"], pa.int64(), "x > 9007199254740992"),
        (["1", "nan"], pa.float64(), "x > 2"),
        (["0", "0.1"], pa.float32(), "x > 0.1e0"),
        (["a", "z" * 200], pa.string(), f"x = '{'z' * 200}'"),
    ],
    ids=["timestamp", "before 1970", "decimal maximum", "decimal minimum", "bigint", "nan", "float", "string"],
)
def test_inexact_bounds(server, tmp_path, values, kind, condition):
    write_deltalake(tmp_path, pa.table({"id": [0, 1], "x": pa.array(values).cast(kind)}))
    assert_filter(server, f"delta_scan('{tmp_path}')", condition, [1])


def test_special_partition_values(server, tmp_path):
    """An empty string means NULL."""
    write_deltalake(tmp_path, pa.table({"id": range(6), "s": ["", None, "null", "50%", "a/b=c d+e", "日本語"]}), partition_by=["s"])
    expected = own_rows(DeltaTable(tmp_path))
    assert_rows(server, f"SELECT * FROM delta_scan('{tmp_path}')", expected)
    assert_filter(server, f"delta_scan('{tmp_path}')", "s IS NULL", [0, 1])


def test_paths_are_compared_without_their_scheme(server, tmp_path):
    table = SmallDelta(tmp_path).append([0]).append([1])
    (add,) = table.actions(1, "add")
    path = f"{table.folder}/{add['path']}"
    table.commit({"remove": {"path": add["path"]}}, {"add": add | {"path": path}})
    assert ids(server, table.scan) == [0, 1]
    table.commit({"remove": {"path": f"file:{path}"}})
    assert ids(server, table.scan) == [0]


def test_nested_timestamps_of_96_bits(server, tmp_path):
    """Spark writes them by default."""
    times = pa.array([dt.datetime(9999, 12, 31, 23, 59, 59), dt.datetime(1600, 1, 1, 0, 0, 0, 1), None], pa.timestamp("us", "UTC"))
    rows = pa.table({"id": [0, 1, 2], "st": pa.StructArray.from_arrays([times], ["t"]), "items": pa.ListArray.from_arrays([0, 2, 2, 3], times)})
    write_deltalake(tmp_path / "table", rows)
    (path,) = (tmp_path / "table").glob("*.parquet")
    pq.write_table(rows, path, use_deprecated_int96_timestamps=True, store_schema=False)
    for source in (f"delta_scan('{tmp_path}/table')", f"'{path}'"):
        assert_rows(server, f"SELECT * FROM {source}", rows)


def test_checkpoint_without_its_add_column(server, tmp_path):
    table = SmallDelta(tmp_path).append([0])
    DeltaTable(table.folder).delete()
    assert ids(server, table.checkpoint().scan) == []
    path = max(table.append([1]).checkpoint().log.glob("*.checkpoint.parquet"))
    pq.write_table(pq.ParquetFile(path).read().drop_columns("add"), path)
    assert "lacks column 'add'" in server.error(f"SELECT id FROM {table.scan}")
