"""Parquet files of pyarrow and DuckDB: intact ones give the values that were written, and damaged ones an error on every read path."""

import datetime
import os
import random
import subprocess
from decimal import Decimal
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

BINARY = os.path.abspath(os.environ.get("STOA", "target/debug/stoa"))
FILE = Path("f.parquet")


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(sql):
    """The lines of the result, or the message of the error."""
    done = subprocess.run([BINARY, "sql", "--data", "data", "--format", "csv", "-c", sql], capture_output=True, text=True, timeout=120)
    assert "panicked" not in done.stderr
    return done.stderr if done.returncode else done.stdout.splitlines()[1:]


@pytest.mark.parametrize("version", ["1.0", "2.0"])
@pytest.mark.parametrize(
    "rows, options",
    [
        (1000, {"compression": None, "use_dictionary": False}),
        (1000, {"compression": None, "use_dictionary": True}),
        (1000, {"compression": "snappy", "use_dictionary": False, "write_page_index": True, "data_page_size": 1, "write_batch_size": 100}),
        (1000, {"compression": None, "use_dictionary": False, "column_encoding": {"s": "DELTA_LENGTH_BYTE_ARRAY"}}),
        # One page, which is decompressed in windows.
        (9000, {"compression": "snappy", "use_dictionary": False}),
    ],
)
def test_page_checksums(rows, options, version):
    strings = ["mQXZJKWV" if row == 550 else f"{'az'[row % 2]}{row:090}" for row in range(rows)]
    pq.write_table(pa.table({"i": range(rows), "s": strings}), FILE, write_page_checksum=True, data_page_version=version, **options)
    queries = ["SELECT s FROM 'f.parquet' WHERE i = 550", "SELECT min(s) FROM 'f.parquet' WHERE s > 'b'"]
    assert [run(query) for query in queries] == [["mQXZJKWV"]] * 2
    FILE.write_bytes(FILE.read_bytes().replace(b"QXZJKWV", b"QXZJKWW"))
    for statement in [*queries, "CREATE TABLE t (i INT, s TEXT); COPY t FROM 'f.parquet'"]:
        assert "checksum mismatch" in run(statement)


@pytest.mark.parametrize("has_index", [False, True])
@pytest.mark.parametrize("all_counts", [False, True])
def test_pages_beyond_the_row_count(has_index, all_counts):
    pq.write_table(pa.table({"i": range(300)}), FILE, use_dictionary=False, data_page_size=1, write_batch_size=100, write_page_index=has_index)
    # 300 becomes 200 in the counts of the file, the chunk and the row group, or only in the last.
    FILE.write_bytes(b"\x16\x90\x03".join(FILE.read_bytes().rsplit(b"\x16\xd8\x04", 3 if all_counts else 1)))
    assert pq.read_metadata(FILE).row_group(0).num_rows == 200
    for statement in ["SELECT sum(i) FROM 'f.parquet'", "FROM 'f.parquet' WHERE i > 250", "CREATE TABLE t (i INT); COPY t FROM 'f.parquet'"]:
        assert "f.parquet: the file" in run(statement)
    assert all_counts or "more rows" in run("SELECT count(*) FROM 'f.parquet'")


@pytest.mark.parametrize(
    "value, kind", [(b"ab", pa.binary(2)), (Decimal("1.5"), pa.decimal128(5, 1)), (Decimal("1.5"), pa.decimal128(30, 1)), (True, pa.bool_())]
)
def test_dictionaries_read_as_their_values(value, kind):
    plain = pa.array([value, None, value], kind)
    for name, values in [("plain", plain), ("coded", plain.dictionary_encode())]:
        pq.write_table(pa.table({"l": pa.ListArray.from_arrays([0, 2, 2, 3], values), "x": values}), f"{name}.parquet")
    assert run("FROM 'coded.parquet'") == run("FROM 'plain.parquet'")


@pytest.mark.parametrize("writer", ["duckdb", "1.0", "2.0"])
@pytest.mark.parametrize("kind, least", [(pa.int32(), -(2**31)), (pa.uint32(), 0)])
def test_deltas_of_any_width(writer, kind, least):
    draw = random.Random(1)
    values = [least + row * 1640531527 % 2**32 for row in range(1000)] + [None] * 600
    values += [None if draw.random() < 0.1 else least + draw.getrandbits(row // 300) for row in range(33 * 300)]
    table = pa.table({"i": range(len(values)), "x": pa.array(values, kind), "l": pa.array([[x] for x in values], pa.list_(kind))})
    if writer == "duckdb":
        duckdb.from_arrow(table).query("t", "COPY t TO 'f.parquet' (PARQUET_VERSION v2)")
    else:
        pages = {"data_page_version": writer, "data_page_size": 500, "write_batch_size": 100, "write_page_index": True}
        encodings = dict.fromkeys(["x", "l.list.element"], "DELTA_BINARY_PACKED")
        pq.write_table(table, FILE, use_dictionary=False, column_encoding=encodings, **pages)
    assert "DELTA_BINARY_PACKED" in pq.read_metadata(FILE).row_group(0).column(1).encodings
    expected = [",[null]" if x is None else f"{x},[{x}]" for x in values]
    assert run("SELECT x, l FROM 'f.parquet'") == expected
    assert run("SELECT x, l FROM 'f.parquet' WHERE i IN (555, 11400)") == [expected[555], expected[11400]]


@pytest.mark.parametrize(
    "first, fitting, other",
    [
        (1, -0.0, 1.7),
        (Decimal("1.5"), Decimal("1.50"), Decimal("1.54")),
        (datetime.date(2024, 1, 1), datetime.datetime(2024, 1, 1), datetime.datetime(2024, 1, 1, 5)),
        (1, 0, datetime.date(2024, 1, 1)),
    ],
)
def test_uninspected_files_are_not_rounded(first, fitting, other):
    for name, value in [("a", first), ("b", fitting), ("c", other)]:
        pq.write_table(pa.table({"x": [value, None]}), f"{name}.parquet")
    assert run("SELECT count(x) FROM read_parquet('[ab].parquet', union_by_name = false)") == ["2"]
    for condition in ["true", f"x > '{first}'"]:
        assert "union_by_name = true" in run(f"SELECT max(x) FROM read_parquet('*.parquet', union_by_name = false) WHERE {condition}")


@pytest.mark.parametrize("zone", [None, "UTC"])
def test_nanoseconds_before_1970_are_truncated(zone):
    pq.write_table(pa.table({"x": pa.array([-500], pa.timestamp("ns", zone))}), FILE)
    run("CREATE TABLE t (x TIMESTAMP); COPY t FROM 'f.parquet'")
    for source in ["t", "'f.parquet'"]:
        assert run(f"SELECT x::TIMESTAMP FROM {source} WHERE x < '1970-01-01'") == ["1969-12-31 23:59:59.999999"]


@pytest.mark.parametrize("value", [1, [1]])
@pytest.mark.parametrize("count", [b"\x16\x90\x03", b"\x16\xa0\x06"], ids=["200", "400"])
@pytest.mark.parametrize("wrong", ["file", "chunk", "group", "file chunk", "chunk group"])
def test_contradictory_row_counts(value, count, wrong):
    pq.write_table(pa.table({"x": [value] * 300}), FILE)
    data, *parts = FILE.read_bytes().split(right := b"\x16\xd8\x04")
    for place, part in zip(["file", "chunk", "group"], parts, strict=True):
        data += (count if place in wrong else right) + part
    FILE.write_bytes(data)
    result = run("SELECT count(*) FROM 'f.parquet'")
    assert "rows than it declares" in result if "group" in wrong else result == ["300"]


@pytest.mark.parametrize("setting", ["ON", "OFF"])
def test_wide_decimals_compare_as_numbers(setting):
    draw = random.Random(1)
    numbers = [9, 10, 10**60, 10**60 + 1, *(draw.randrange(-(10**digits), 10**digits) for digits in range(3, 70))]
    texts = [f"{number}.50" for number in numbers]
    pq.write_table(pa.table({"x": pa.array([None, *map(Decimal, texts)], pa.decimal256(76, 2))}), FILE, row_group_size=10)
    texts.sort(key=Decimal)
    for query, expected in [
        ("SELECT DISTINCT x FROM f WHERE x IS NOT NULL ORDER BY x", texts),
        ("SELECT min(x), max(x) FROM (FROM f UNION ALL FROM f)", [f"{texts[0]},{texts[-1]}"]),
        ("FROM f WHERE x BETWEEN '9' AND '11' ORDER BY 1", ["9.50", "10.50"]),
        ("SELECT greatest(x, '10') FROM f WHERE x IN ('9.5', '10.5') ORDER BY 1", ["10", "10.50"]),
        ("SELECT b.x FROM f a JOIN f b ON a.x <= b.x GROUP BY b.x ORDER BY count(*)", texts),
        ("SELECT max(x) OVER (ORDER BY x) FROM f WHERE x IS NOT NULL ORDER BY 1", texts),
    ]:
        assert run(f"SET native_types = {setting}; WITH f AS (FROM 'f.parquet') {query}") == expected, query
