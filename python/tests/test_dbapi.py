"""DB-API 2.0: module, connections, cursors, exceptions."""

from datetime import date
from typing import Any

import pytest

import stoa


def test_module() -> None:
    assert (stoa.apilevel, stoa.paramstyle) == ("2.0", "qmark")
    assert stoa.threadsafety >= 1
    assert issubclass(stoa.ProgrammingError, stoa.DatabaseError)
    assert issubclass(stoa.InterfaceError, stoa.Error)
    assert stoa.Connection.IntegrityError is stoa.IntegrityError
    assert stoa.Date(2024, 2, 29) == date(2024, 2, 29)
    assert stoa.DateFromTicks(0).year in (1969, 1970)


def test_cursor_fetches_in_pieces(con: stoa.Connection) -> None:
    cursor = con.cursor()
    assert cursor.description is None
    assert cursor.rowcount == -1
    cursor.execute("SELECT i, i * 10 AS ten FROM generate_series(1, 10) AS t(i) ORDER BY i")
    description = cursor.description
    assert description is not None
    assert [column[0] for column in description] == ["i", "ten"]
    assert cursor.rowcount == 10
    assert cursor.fetchone() == (1, 10)
    assert cursor.fetchmany() == [(2, 20)]
    assert cursor.fetchmany(3) == [(3, 30), (4, 40), (5, 50)]
    cursor.arraysize = 2
    assert cursor.fetchmany() == [(6, 60), (7, 70)]
    assert list(cursor) == [(8, 80), (9, 90), (10, 100)]
    assert cursor.fetchone() is None
    assert cursor.fetchmany(5) == []
    assert cursor.fetchall() == []


def test_description_has_types(con: stoa.Connection) -> None:
    cursor = con.execute("SELECT 1 AS a, 'x' AS b, CAST(1.5 AS DECIMAL(10, 2)) AS c, DATE '2024-01-01' AS d")
    types = [column[1] for column in cursor.description or []]
    assert types[0] == stoa.NUMBER and types[1] == stoa.STRING and types[2] == stoa.NUMBER and types[3] == stoa.DATETIME
    assert types[0] != stoa.STRING
    assert (cursor.description or [])[2][4:6] == (10, 2)


def test_statements_without_rows(con: stoa.Connection) -> None:
    cursor = con.cursor()
    with pytest.raises(stoa.Error):
        cursor.fetchone()
    cursor.execute("CREATE TABLE t (a INT)")
    assert cursor.description is None
    with pytest.raises(stoa.Error, match="no rows"):
        cursor.fetchall()
    assert cursor.execute("INSERT INTO t VALUES (1), (2), (3)").rowcount == 3
    assert cursor.execute("UPDATE t SET a = 5 WHERE a < 3").rowcount == 2
    assert cursor.execute("DELETE FROM t").rowcount == 3


def test_changed_rows_are_counted(con: stoa.Connection, served: stoa.Connection) -> None:
    given = [
        ("CREATE TABLE t (a INT PRIMARY KEY, b INT)", -1),
        ("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)", 3),
        ("INSERT INTO t VALUES (3, 30), (4, 40) ON CONFLICT (a) DO UPDATE SET b = excluded.b", 2),
        ("UPDATE t SET b = 5 WHERE a > 10", 0),
        ("CREATE TABLE copied AS SELECT * FROM t", 4),
        ("DELETE FROM copied WHERE a < 3 RETURNING a", 2),
        ("INSERT INTO copied VALUES (8, 8); DROP TABLE copied", -1),
    ]
    for connection in (con, served):
        assert [(sql, connection.execute(sql).rowcount) for sql, _ in given] == given
        assert connection.execute("UPDATE t SET b = ?", [7]).rowcount == 4


def test_parameters_of_every_form(con: stoa.Connection) -> None:
    assert con.execute("SELECT ? + ?, '?'", [1, 2]).fetchone() == (3, "?")
    assert con.execute("SELECT $2 || $1 || $2", ("a", "b")).fetchone() == ("bab",)
    assert con.execute("SELECT $x * :y + $x", {"x": 3, "y": 4}).fetchone() == (15,)
    assert con.execute("SELECT '1'::int + ?", [1]).fetchone() == (2,)
    wrong: list[tuple[str, Any]] = [("SELECT ?", []), ("SELECT ?", [1, 2]), ("SELECT $a", {"b": 1}), ("SELECT $a", [1])]
    for sql, values in [*wrong, ("SELECT 1", [1]), ("SELECT ?", "a")]:
        with pytest.raises(stoa.ProgrammingError):
            con.execute(sql, values)


def test_transactions(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a INT)")
    con.commit()
    con.begin()
    con.execute("INSERT INTO t VALUES (1)")
    assert con.cursor().execute("SELECT count(*) FROM t").fetchone() == (1,)
    assert con.duplicate().execute("SELECT count(*) FROM t").fetchone() == (0,)
    con.rollback()
    assert con.execute("SELECT count(*) FROM t").fetchone() == (0,)
    con.begin().execute("INSERT INTO t VALUES (1)")
    con.commit()
    assert con.duplicate().execute("SELECT count(*) FROM t").fetchone() == (1,)


def test_a_result_that_is_not_read_does_not_block_its_transaction(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a BIGINT, b BIGINT, c BIGINT, d BIGINT)")
    con.begin()
    rows = con.cursor().execute("SELECT i, i, i, i FROM generate_series(1, 3000000) AS t(i)")
    assert con.execute("INSERT INTO t VALUES (1, 2, 3, 4)").rowcount == 1
    assert rows.fetchone() is not None
    con.commit()
    assert con.execute("SELECT * FROM t").fetchall() == [(1, 2, 3, 4)]


def test_context_managers(directory: object) -> None:
    with stoa.connect(str(directory)) as con, con.cursor() as cursor:
        cursor.execute("CREATE TABLE t (a INT)")
        con.begin()
        cursor.execute("INSERT INTO t VALUES (1)")
    with pytest.raises(stoa.InterfaceError, match="closed"):
        con.execute("SELECT 1")
    with pytest.raises(stoa.InterfaceError, match="closed"):
        cursor.fetchone()
    with pytest.raises(ZeroDivisionError), stoa.connect(str(directory)) as con:
        con.begin()
        con.execute("INSERT INTO t VALUES (2)")
        raise ZeroDivisionError
    with stoa.connect(str(directory)) as con:
        assert con.execute("SELECT a FROM t").fetchall() == [(1,)]


def test_several_statements_give_the_last_result(con: stoa.Connection) -> None:
    assert con.execute("CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2); SELECT sum(a) FROM t;").fetchall() == [(3,)]
    assert con.execute("SELECT 1; INSERT INTO t VALUES (3)").description is None


def test_errors_have_classes_and_places(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a INT NOT NULL, b INT, PRIMARY KEY (a), CHECK (b > 0))")
    con.execute("INSERT INTO t VALUES (1, 1)")
    for sql, kind in [
        ("SELEC 1", stoa.ProgrammingError),
        ("SELECT * FROM nowhere", stoa.ProgrammingError),
        ("SELECT c FROM t", stoa.ProgrammingError),
        ("SELECT CAST('x' || a AS INT) FROM t", stoa.DataError),
        ("INSERT INTO t VALUES (NULL, 1)", stoa.IntegrityError),
        ("INSERT INTO t VALUES (1, 1)", stoa.IntegrityError),
        ("INSERT INTO t VALUES (2, -1)", stoa.IntegrityError),
    ]:
        with pytest.raises(kind):
            con.execute(sql)
    with pytest.raises(stoa.ProgrammingError) as caught:
        con.execute("SELECT a,\n  wrong\nFROM t WHERE a = $a", {"a": 1})
    assert (caught.value.line, caught.value.column) == (2, 3)
    assert "  wrong\n    ^" in str(caught.value)


def test_iteration_takes_no_rows_ahead(con: stoa.Connection) -> None:
    cursor = con.execute("SELECT i FROM range(3000) AS r (i) ORDER BY i")
    rows = iter(cursor)
    assert [next(rows), cursor.fetchone(), next(rows)] == [(0,), (1,), (2,)]
    assert cursor.fetchall() == [(i,) for i in range(3, 3000)]


def test_rowcount_of_executemany_is_the_total(con: stoa.Connection) -> None:
    cursor = con.execute("CREATE TABLE t AS SELECT i FROM range(10) AS r (i)")
    assert cursor.executemany("UPDATE t SET i = i WHERE i < ?", [(4,), (2,), (0,)]).rowcount == 6
    assert cursor.execute("DELETE FROM t WHERE i = 1").rowcount == 1
