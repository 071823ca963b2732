"""Lists, structs, maps, UUIDs and time zones with `native_types`."""

import datetime
import uuid

import pandas
import polars
import pyarrow
import pytest

import stoa

ID = uuid.UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")
NOON = datetime.datetime(2024, 1, 15, 12, tzinfo=datetime.UTC)
COLUMNS = """a BIGINT[], s STRUCT(b BLOB, t TEXT[]), m MAP(INT, TEXT), v VECTOR(2), u UUID, e ENUM('sad', 'ok'),
    z TIMESTAMPTZ, i INTERVAL"""
ROW = ([1, None], {"b": b"\0\xff", "t": ["it's"]}, {1: None, 2: "b"}, [0.5, 2.0], ID, "ok", NOON, datetime.timedelta(1, 2))
NULLS = (None,) * len(ROW)
NESTED = """z, [u] AS us, [e] AS es, []::INT[] AS empty, {'u': u, 'i': i, 'j': '[1]'::JSON, 'd': 1.5::DECIMAL(9,2)} AS s,
    CASE WHEN u IS NOT NULL THEN MAP {u: [u]} END AS m"""
INSERT = "INSERT INTO t VALUES (?, ?, ?, ?, ?, ?, ?, ?)"


@pytest.fixture(params=["con", "served"])
def native(request: pytest.FixtureRequest) -> stoa.Connection:
    """A connection with a table of all types, in this process or through another."""
    connection: stoa.Connection = request.getfixturevalue(request.param)
    connection.execute(f"SET native_types = ON; SET time_zone = 'Europe/Berlin'; CREATE TABLE t ({COLUMNS})")
    connection.executemany(INSERT, [ROW, NULLS])
    return connection


def types(con: stoa.Connection, query: str) -> list[str]:
    return [column[1] for column in con.execute(query).description or []]


def test_the_setting_is_off_by_default(con: stoa.Connection) -> None:
    assert con.execute("SELECT [1, 2], ?::UUID", [ID]).fetchall() == [("[1,2]", str(ID))]
    with stoa.connect(native_types=True) as other:
        assert other.cursor().execute("SELECT [1, 2], ?", [ID]).fetchall() == [([1, 2], ID)]


def test_objects_round_trip(native: stoa.Connection) -> None:
    native.execute(INSERT, ROW)
    assert native.execute("FROM t ORDER BY e NULLS LAST").fetchall() == [ROW, ROW, NULLS]
    values: list[object] = [[], [None], [[1], []], {"a b": [ID], 'q"': NOON}, [float("inf")], [{"a": 1}, {"b": 2}]]
    for value in values:
        assert native.execute("SELECT ?, ?", [value, 1]).fetchall() == [(value, 1)]
    assert native.execute("SELECT 2 = ANY(?), 2 = ANY(?)", [[1, 2], []]).fetchall() == [(True, False)]


def test_a_recursive_list_is_an_error(native: stoa.Connection) -> None:
    cycle: list[object] = []
    cycle.append(cycle)
    with pytest.raises(stoa.InterfaceError, match="nested"):
        native.execute("SELECT ?", [cycle])


@pytest.mark.parametrize("method", ["arrow", "pl", "df"])
@pytest.mark.parametrize("columns", ["*", NESTED], ids=["plain", "nested"])
def test_frames_round_trip(native: stoa.Connection, method: str, columns: str) -> None:
    query = f"SELECT {columns} FROM t ORDER BY z"
    frame = getattr(native.execute(query), method)()
    assert repr(frame)
    native.register("frame", frame)
    assert types(native, "FROM frame") == types(native, query)
    assert native.execute("FROM frame ORDER BY z").fetchall() == native.execute(query).fetchall()
    native.register("frame", frame[1:])
    assert native.execute("FROM frame").fetchall() == native.execute(query).fetchall()[1:]
    if columns == NESTED:
        native.register("frame", getattr(native.execute(f"{query} LIMIT 0"), method)())
        assert types(native, "FROM frame") == types(native, query)


def test_ordered_categories_are_enums(native: stoa.Connection) -> None:
    ordered = pandas.Categorical(["10", "9", None], ["é:", "9", "10"], ordered=True)
    native.register("frame", pandas.DataFrame({"e": ordered, "t": ordered.as_unordered(), "n": pandas.Categorical([1, 2, 3], ordered=True)}))
    assert types(native, "FROM frame") == ["ENUM('é:', '9', '10')", "TEXT", "BIGINT"]
    native.execute("SET native_types = OFF; CREATE TABLE numbers (n INT)")
    assert types(native, "SELECT e FROM frame") == ["TEXT"]
    assert native.execute("INSERT INTO numbers SELECT e FROM frame; SELECT sum(n) FROM numbers").fetchall() == [(19,)]


def test_bytes_are_inserted_as_uuids(native: stoa.Connection) -> None:
    native.register("frame", polars.DataFrame({"u": [ID.bytes, None]}))
    native.execute("CREATE TABLE ids (u UUID)")
    native.execute("INSERT INTO ids SELECT u FROM frame")
    assert native.execute("FROM ids ORDER BY u").fetchall() == native.execute("SELECT u FROM t ORDER BY u").fetchall()


def test_other_libraries_get_their_own_types(native: stoa.Connection) -> None:
    schema = native.execute("SELECT a, u, z FROM t").arrow().schema
    assert schema.types == [pyarrow.list_(pyarrow.int64()), pyarrow.uuid(), pyarrow.timestamp("us", "Europe/Berlin")]
    assert native.execute("SELECT e FROM t").pl().dtypes == [polars.Enum(["sad", "ok"])]
    assert list(native.execute("SELECT e FROM t").df()["e"].cat.categories) == ["sad", "ok"]


def test_inserts_bypass_json_without_the_setting(con: stoa.Connection) -> None:
    rows = [{"b": b"\0\xff", "f": float("inf")}]
    con.register("frame", pyarrow.table({"a": [rows]}))
    assert types(con, "FROM frame") == ["JSON"]
    con.execute("CREATE TABLE t (a STRUCT(b BLOB, f DOUBLE)[]); INSERT INTO t SELECT * FROM frame; SET native_types = ON")
    assert con.execute("FROM t").fetchall() == [(rows,)]


def test_remote_inserts_keep_nested_blobs(served: stoa.Connection) -> None:
    kind = pyarrow.list_(pyarrow.struct({"b": pyarrow.binary(), "z": pyarrow.timestamp("us", "UTC")}))
    values = pyarrow.array([[{"b": b"\0\xff", "z": 0}, {"b": None, "z": None}]], kind)
    served.register("frame", pyarrow.table({"a": values}))
    served.execute("SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE t (a STRUCT(b BLOB, z TIMESTAMPTZ)[])")
    served.execute("INSERT INTO t SELECT * FROM frame")
    assert served.execute("SELECT a ->> '$[0].b' FROM frame").fetchall() == [("00ff",)]
    served.execute("SET native_types = ON")
    assert served.execute("FROM t").fetchall() == [(values[0].as_py(),)]


@pytest.mark.parametrize("place", ["con", "served"])
@pytest.mark.parametrize(
    "write",
    [
        "CREATE OR REPLACE TABLE t AS SELECT a::STRUCT(b BLOB)[] AS a FROM frame",
        "CREATE OR REPLACE TABLE t AS SELECT CAST(a AS STRUCT(b BYTEA)[]) AS a FROM frame",
        "WITH added AS (INSERT INTO t SELECT a FROM frame RETURNING 1) SELECT count(*) FROM added",
    ],
)
def test_casts_and_ctes_keep_nested_blobs(request, place, write):
    con = request.getfixturevalue(place)
    con.register("frame", pyarrow.table({"a": [[{"b": b"\0\xff"}]]}))
    con.execute("CREATE TABLE t (a STRUCT(b BLOB)[])")
    con.execute(write)
    con.execute("SET native_types = ON")
    assert con.execute("SELECT (a::STRUCT(b BLOB)[])[1].b FROM t").fetchall() == [(b"\0\xff",)]
