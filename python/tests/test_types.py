"""Every SQL type as an object of Python, and back."""

import uuid
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

import pytest

import stoa

VALUES: list[tuple[str, Any]] = [
    ("BOOL", True),
    ("TINYINT", -128),
    ("SMALLINT", 32767),
    ("INT", -(2**31)),
    ("BIGINT", 2**63 - 1),
    ("TINYINT UNSIGNED", 255),
    ("SMALLINT UNSIGNED", 65535),
    ("INT UNSIGNED", 2**32 - 1),
    ("BIGINT UNSIGNED", 2**64 - 1),
    ("FLOAT", 0.5),
    ("DOUBLE", 1e300),
    ("DOUBLE", float("inf")),
    ("DECIMAL(10, 2)", Decimal("-12345678.90")),
    ("DECIMAL(38, 10)", Decimal("1234567890123456789012345678.0123456789")),
    ("DATE", date(1969, 12, 31)),
    ("DATE", date(9999, 12, 31)),
    ("TIMESTAMP", datetime(2024, 2, 29, 23, 59, 59, 999999)),
    ("TIMESTAMP", datetime(1, 1, 1)),
    ("TEXT", "größer 🦀 ' \" ?"),
    ("VARCHAR(20)", ""),
    ("BLOB", b"\x00\xff'"),
]


@pytest.mark.parametrize(("kind", "value"), VALUES)
def test_values_come_back_as_they_were(con: stoa.Connection, kind: str, value: Any) -> None:
    con.execute(f"CREATE TABLE t (a {kind}, b INT)")
    con.execute("INSERT INTO t VALUES (?, 1)", [value])
    con.execute("INSERT INTO t VALUES (?, 2)", [None])
    con.executemany("INSERT INTO t VALUES (?, ?)", [(value, 3), (None, 4)])
    got = [row[0] for row in con.execute("SELECT a FROM t ORDER BY b").fetchall()]
    assert got == [value, None, value, None]
    assert type(got[0]) is type(value)
    assert con.execute("SELECT count(*) FROM t WHERE a = ?", [value]).fetchone() == (2,)


def test_values_that_sql_has_under_other_names(con: stoa.Connection) -> None:
    numpy = pytest.importorskip("numpy")
    one = uuid.UUID(int=1)
    row = [numpy.int32(5), numpy.float32(0.5), numpy.str_("x"), numpy.datetime64("2024-01-01T10:00:00", "ns"), bytearray(b"x"), one]
    got = con.execute("SELECT ?, ?, ?, ?, ?, ?", row).fetchone()
    assert got == (5, 0.5, "x", datetime(2024, 1, 1, 10), b"x", str(one))
    assert con.execute("SELECT ?", [numpy.datetime64("NaT")]).fetchone() == (None,)


def test_intervals(con: stoa.Connection) -> None:
    assert con.execute("SELECT INTERVAL '1' DAY, INTERVAL '90' MINUTE").fetchone() == (timedelta(days=1), timedelta(minutes=90))
    got = con.execute("SELECT TIMESTAMP '2024-01-31 00:00:00' + ?", [timedelta(days=1, seconds=5)]).fetchone()
    assert got == (datetime(2024, 2, 1, 0, 0, 5),)


def test_instants_are_kept_outside_utc(con: stoa.Connection) -> None:
    instant = datetime(2024, 11, 3, 5, 30, tzinfo=UTC)
    con.execute("SET time_zone = 'America/New_York'; CREATE TABLE t (a TIMESTAMPTZ)")
    con.execute("INSERT INTO t VALUES (?)", [instant])
    con.executemany("INSERT INTO t VALUES (?)", [[instant], [instant]])
    assert con.execute("SELECT epoch(a) FROM t").fetchall() == [(instant.timestamp(),)] * 3


def test_instants_become_utc(con: stoa.Connection) -> None:
    noon = datetime(2024, 1, 1, 12, tzinfo=timezone(timedelta(hours=2)))
    con.execute("CREATE TABLE t (a TIMESTAMP)")
    con.execute("INSERT INTO t VALUES (?)", [noon])
    assert con.execute("SELECT a FROM t").fetchone() == (datetime(2024, 1, 1, 10),)


def test_values_that_are_none(con: stoa.Connection) -> None:
    for value in [[1], {"a": 1}, object(), 10**40]:
        with pytest.raises(stoa.Error):
            con.execute("SELECT ?", [value])


def test_columns_of_several_kinds(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a DECIMAL(20, 5), b TEXT, c DOUBLE)")
    con.executemany("INSERT INTO t VALUES (?, ?, ?)", [(1, 1, 1), (Decimal("0.5"), "x", 0.5), (True, date(2024, 1, 1), Decimal("0.25"))])
    rows = con.execute("SELECT * FROM t ORDER BY a, c").fetchall()
    assert rows == [(Decimal("0.5"), "x", 0.5), (1, "2024-01-01", 0.25), (1, "1", 1.0)]
