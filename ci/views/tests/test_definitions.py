"""A definition depends on neither the session nor the name of its database."""

import pymysql
import pytest
from session import SMALL, Session

QUALIFIED = [
    "AS SELECT k, sum(v) AS total FROM shop.t GROUP BY k",
    "AS SELECT shop.t.k, sum(`shop`.`t`.`v`) AS total FROM `shop`.`t` WHERE shop.t.v > 0 GROUP BY shop.t.k ORDER BY shop.t.k",
    "(k, total) AS WITH t AS (SELECT shop.t.* FROM shop.t) SELECT k, sum(v) FROM t GROUP BY k",
    "AS SELECT shop.k, sum(shop.v) AS total FROM shop.t AS shop JOIN shop.d ON shop.k = shop.d.id GROUP BY 1",
]


@pytest.mark.parametrize("current", ["shop", "stoa"])
def test_views_follow_their_database_to_another_name(start, current):
    stoa = start("cluster", env=SMALL, leaves=1)
    session, location = Session(stoa), stoa.files / "backups"
    session.sql("CREATE DATABASE shop", f"USE {current}", "CREATE TABLE shop.t (k INT, v INT)", "CREATE TABLE shop.d (id INT)")
    session.sql("INSERT INTO shop.t VALUES (1, 2), (1, 3)", "INSERT INTO shop.d VALUES (1)")
    session.sql(*(f"CREATE MATERIALIZED VIEW shop.m{at} {definition}" for at, definition in enumerate(QUALIFIED)))

    def check(database, total):
        for at in range(len(QUALIFIED)):
            assert session.compared(f"SELECT k, total FROM {database}.m{at}") == [(1, total)]
        session.sql(f"USE {database}", "ALTER TABLE t ADD COLUMN unused INT")
        session.wait_for_states("SELECT * FROM m1")
        with pytest.raises(pymysql.Error, match="depends on it"):
            session.sql("DROP TABLE d")

    session.sql(f"BACKUP DATABASE shop TO '{location}'", "INSERT INTO shop.t VALUES (1, 10)")
    session.sql(f"RESTORE DATABASE shop AS restored FROM '{location}'")
    check("restored", 5)
    session.sql("DROP DATABASE shop", "UNDROP DATABASE shop AS undropped")
    check("undropped", 15)


def test_a_cte_does_not_replace_a_qualified_table(session):
    session.sql("CREATE TABLE t (k INT)", "CREATE TABLE u (k INT)")
    with pytest.raises(pymysql.Error, match="rename the CTE"):
        session.sql("CREATE MATERIALIZED VIEW m AS WITH t AS (SELECT k FROM u) SELECT count(*) AS n FROM stoa.t")


@pytest.mark.parametrize("value", ["@x", "@`x`", "@'x y'", "@unset", "(@x := 2)", "@@autocommit", "@@session.autocommit", "connection_id()"])
def test_variables_are_refused(session, value):
    session.sql("CREATE TABLE t (k INT)", "SET @x = 1, @'x y' = 1")
    for query in (f"SELECT count(*) AS n FROM t WHERE k > {value}", f"SELECT {value} AS x, count(*) AS n FROM t"):
        create = f"CREATE MATERIALIZED VIEW m AS {query}"
        for statements in ([create], [f'PREPARE p FROM "{create}"', "EXECUTE p"]):
            with pytest.raises(pymysql.Error, match="variable"):
                session.sql(*statements)
    assert session.sql("SHOW TABLES") == [("t",)]
