"""DataFrames as tables, and results as DataFrames."""

from datetime import datetime
from typing import Any

import pytest

import stoa

numpy = pytest.importorskip("numpy")
pandas = pytest.importorskip("pandas")
polars = pytest.importorskip("polars")
pyarrow = pytest.importorskip("pyarrow")

SALES = {"city": ["Oslo", "Lima", "Oslo", None], "amount": [1.5, 2.0, 3.25, None], "day": [datetime(2024, 1, day) for day in (1, 2, 3, 4)]}


@pytest.mark.parametrize("make", [pandas.DataFrame, polars.DataFrame, polars.LazyFrame, pyarrow.table, dict])
def test_every_kind_of_frame_is_a_table(con: stoa.Connection, make: Any) -> None:
    con.register("sales", make(SALES))
    rows = con.execute("SELECT city, sum(amount), max(day) FROM sales GROUP BY city ORDER BY city NULLS LAST").fetchall()
    assert rows == [("Lima", 2.0, datetime(2024, 1, 2)), ("Oslo", 4.75, datetime(2024, 1, 3)), (None, None, datetime(2024, 1, 4))]
    con.unregister("sales")
    with pytest.raises(stoa.ProgrammingError):
        con.execute("SELECT * FROM sales")


GLOBAL = pandas.DataFrame({"a": [1, 2]})


def test_variables_are_tables_as_python_finds_them(con: stoa.Connection) -> None:
    Local = polars.DataFrame({"a": [2, 3]})
    assert con.execute("SELECT a FROM GLOBAL JOIN Local USING (a)").fetchall() == [(2,)]
    assert con.cursor().execute("SELECT sum(a) FROM local").fetchone() == (5,)

    def inner() -> Any:
        return con.execute("SELECT * FROM local").fetchall()

    with pytest.raises(stoa.ProgrammingError, match="DataFrames in scope: GLOBAL"):
        inner()
    con.execute("CREATE TABLE global (a INT)")
    assert con.execute("SELECT * FROM global").fetchall() == []


def test_frames_in_changes_and_transactions(con: stoa.Connection) -> None:
    new = pandas.DataFrame({"id": [1, 2, 3], "name": ["a", "b", "c"]})
    con.execute("CREATE TABLE t (id INT, name TEXT, PRIMARY KEY (id))")
    con.begin()
    assert con.execute("INSERT INTO t SELECT * FROM new").rowcount == 3
    assert con.execute("SELECT count(*) FROM t JOIN new USING (id)").fetchone() == (3,)
    con.commit()
    new["name"] = new["name"].str.upper()
    con.execute("UPDATE t SET name = new.name FROM new WHERE new.id = t.id AND t.id > 1")
    con.execute("DELETE FROM t WHERE id IN (SELECT id FROM new WHERE name = 'C')")
    assert con.execute("SELECT * FROM t ORDER BY id").fetchall() == [(1, "a"), (2, "B")]
    con.execute("CREATE TABLE copy AS SELECT * FROM new")
    assert con.execute("SELECT count(*) FROM copy").fetchone() == (3,)


@pytest.mark.parametrize(("text", "digits"), [("2437", "38, 20"), ("-0.3", "38, 30"), ("90071992547409.93", "18, 2")])
def test_decimals_become_the_nearest_float(con: stoa.Connection, text: str, digits: str) -> None:
    assert con.execute(f"SELECT CAST('{text}' AS DECIMAL({digits})) AS d").fetchnumpy()["d"].tolist() == [float(text)]


def test_results_as_frames(con: stoa.Connection) -> None:
    sql = """SELECT i, CASE WHEN i < 3 THEN i END AS some, 'x' || i AS text, CAST(i AS DECIMAL(10, 2)) AS price,
             DATE '2024-01-01' + INTERVAL '1' DAY * i AS day, i > 1 AS large FROM generate_series(1, 3) AS t(i) ORDER BY i"""
    frame = con.execute(sql).df()
    assert frame["i"].tolist() == [1, 2, 3]
    assert frame["some"].isna().tolist() == [False, False, True] and frame["some"].sum() == 3
    assert frame["text"].tolist() == ["x1", "x2", "x3"]
    assert frame["price"].dtype == "float64"
    assert str(frame["day"].dtype).startswith("datetime64") and frame["large"].dtype == "bool"
    assert con.execute(sql).pl()["text"].to_list() == ["x1", "x2", "x3"]
    table = con.execute(sql).arrow()
    assert table.num_rows == 3 and pyarrow.types.is_string(table.schema.field("text").type)
    assert con.execute("SELECT 1 AS a, 2 AS a").df().columns.tolist() == ["a", "a"]
    assert con.execute("SELECT 1 AS a WHERE false").df().shape == (0, 1)
    assert len(polars.DataFrame(con.execute(sql))) == 3
    assert con.execute(sql).fetchnumpy()["i"].sum() == 6


def test_batches_come_while_the_query_runs(con: stoa.Connection) -> None:
    reader = con.execute("SELECT i FROM generate_series(1, 3000000) AS t(i)").fetch_record_batch()
    assert sum(batch.num_rows for batch in reader) == 3_000_000
    reader = con.execute("SELECT i FROM generate_series(1, 1000) AS t(i)").fetch_record_batch(100)
    assert max(batch.num_rows for batch in reader) == 100


def test_a_result_prints_itself_and_is_a_table(con: stoa.Connection) -> None:
    result = con.sql("SELECT i, 'a<b' AS text FROM generate_series(1, 30) AS t(i) ORDER BY i")
    assert result is not None
    assert "30 rows, the first 20 shown" in repr(result)
    assert "a&lt;b" in result._repr_html_()
    assert result.fetchone() == (1, "a<b")
    assert len(result.df()) == len(result) == 30
    assert con.execute("SELECT sum(i) FROM result").fetchone() == (465,)
    assert con.sql("CREATE TABLE t (a INT)") is None


def test_rows_that_come_once_are_not_read_twice(con: stoa.Connection) -> None:
    once = pyarrow.table({"a": [1, 2]}).to_reader()
    with pytest.raises(stoa.Error, match="once"):
        con.execute("SELECT * FROM once x JOIN once y ON x.a = y.a").fetchall()
    once = pyarrow.table({"a": [1, 2]}).to_reader()
    assert con.execute("SELECT sum(a) FROM once").fetchone() == (3,)


def test_types_of_frames(con: stoa.Connection) -> None:
    nullable = pandas.array([1, None, 3], dtype="Int64")
    odd = pandas.DataFrame({"kind": pandas.Categorical(["a", "b", "a"]), "nullable": nullable, "mixed": [1, "x", None]})
    assert con.execute("SELECT kind, nullable, mixed FROM odd").fetchall() == [("a", 1, "1"), ("b", None, "x"), ("a", 3, None)]
    nested = polars.DataFrame({"many": [[1, 2], None], "point": [{"x": 1}, {"x": 2}]})
    assert con.execute("SELECT many, point FROM nested").fetchall() == [("[1,2]", '{"x":1}'), (None, '{"x":2}')]
    assert con.execute("SELECT sum(CAST(point->>'x' AS INT)) FROM nested").fetchone() == (3,)
    zoned = pandas.DataFrame({"noon": pandas.to_datetime(["2024-07-01 12:00"]).tz_localize("Europe/Berlin")})
    assert con.execute("SELECT noon FROM zoned").fetchall() == [(datetime(2024, 7, 1, 10),)]


def test_pandas_and_polars_read_queries(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a INT, b TEXT)")
    con.execute("INSERT INTO t VALUES (1, 'x'), (2, 'y')")
    with pytest.warns(UserWarning):
        frame = pandas.read_sql("SELECT * FROM t WHERE a > ? ORDER BY a", con, params=[0])
    assert frame.to_dict("list") == {"a": [1, 2], "b": ["x", "y"]}
    assert polars.read_database("SELECT * FROM t ORDER BY a", con)["b"].to_list() == ["x", "y"]


def test_numpy_arrays_keep_their_values(con: stoa.Connection) -> None:
    con.register("masked", con.execute("SELECT * FROM (VALUES (1, NULL), (NULL, true)) AS v (a, b)").fetchnumpy())
    assert con.execute("SELECT * FROM masked").fetchall() == [(1, None), (None, True)]
    con.register("unaligned", {"a": numpy.frombuffer(b"x" + numpy.arange(3).tobytes(), dtype="int64", offset=1)})
    assert con.execute("SELECT * FROM unaligned").fetchall() == [(0,), (1,), (2,)]
    with pytest.raises(stoa.InterfaceError, match="one-dimensional"):
        con.register("matrix", {"a": numpy.ones((3, 2))})
