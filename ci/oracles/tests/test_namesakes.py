"""Functions and operators give the results of the system that they come from."""

import itertools
import random

import pymysql
import pytest

DOCUMENTS = ["1", '"a"', "[]", "{}", "[1]", "[[1]]", '[1,"a",[2]]', '{"a":1}', '{"a":[1]}', '[{"a":1}]', '{"a":[{"a":1}]}', '{"a":{"a":1}}']


def agree(stoa, postgres, statement):
    assert stoa.rows(statement) == postgres.rows(statement), statement


def test_json_containment(stoa, postgres):
    rows = ", ".join(f"({number}, '{text}'::JSONB)" for number, text in enumerate(DOCUMENTS))
    tests = ["a.j @> b.j", "a.j <@ b.j", "jsonb_contains(a.j, b.j)", *(f"a.j @> '{text}'" for text in DOCUMENTS)]
    agree(stoa, postgres, f"WITH t (n, j) AS (VALUES {rows}) SELECT {', '.join(tests)} FROM t a, t b ORDER BY a.n, b.n")


@pytest.mark.parametrize("function", ["justify_hours", "justify_days", "justify_interval"])
def test_justified_intervals(stoa, postgres, function):
    pick = random.Random(1).randint
    spans = (f"{pick(-3, 3)} months {pick(-70, 70)} days {pick(-60, 60)} hours {pick(-10**9, 10**9)} microseconds" for _ in range(200))
    rows = ", ".join(f"({number}, INTERVAL '{span}')" for number, span in enumerate(spans))
    fields = ", ".join(f"date_part('{field}', s)" for field in ["month", "day", "hour", "minute", "microsecond"])
    agree(stoa, postgres, f"SELECT {fields} FROM (SELECT n, {function}(s) AS s FROM (VALUES {rows}) t (n, s)) u ORDER BY n")


def test_quoted_keywords(stoa, postgres):
    rows = ", ".join(f"('{word}')" for (word,) in postgres.rows("SELECT word FROM pg_get_keywords()"))
    agree(stoa, postgres, f"SELECT quote_ident(w) FROM (VALUES {rows}) t (w) ORDER BY w")


def mysql_statements():
    yield "CREATE TABLE t (id INT PRIMARY KEY, a INT, y YEAR, s VARCHAR(40), d DOUBLE, f FLOAT)"
    yield "INSERT INTO t VALUES (1, 1, 2024, 'a\\nb', 1e308, 0), (2, 2, 1999, 'ßŉǆﬁᾳᾀİΑΣ', 1, 0), (3, 2, 2000, 'axb', 1, 0), (4, NULL, 0, NULL, 1, 0)"
    for op in ["=", "<", ">=", "<>"]:
        for other in ["0.3333", "0.66668", "(SELECT max(a / 3) FROM t)", "ALL (SELECT a / 3 FROM t WHERE id = 2)"]:
            yield f"SELECT id FROM t WHERE a / 3 {op} {other} ORDER BY id"
        yield f"SELECT avg(a) FROM t HAVING avg(a) {op} (SELECT avg(a) FROM t)"
        # The first years would put a plan into the cache.
        for year in [2024, 1999, 2000, 24, 99, 0, "'24'", "'00'", "'0000'"]:
            yield f"SELECT id FROM t WHERE y {op} {year} ORDER BY id"
    yield "SELECT id FROM t WHERE a / 3 IN (SELECT a / 3 FROM t) ORDER BY id"
    yield "SELECT CAST(avg(a) AS DECIMAL(20, 8)), CAST(1 / 3 AS DECIMAL(9, 6)), 1 / 3 * 3 = 1 FROM t"
    yield "SELECT upper(s), lower(s), s REGEXP 'A.b', s REGEXP concat(left(s, 1), '.'), regexp_replace(s, '.', '-') FROM t ORDER BY id"
    yield "SELECT json_extract('[null]', '$[0]') + 1, json_array(json_quote('a')), json_set('1', '$[last]', 2)"
    for documents in itertools.product(["NULL", "'[1]'", """'{"a": 1}'"""], repeat=3):
        yield f"SELECT json_merge_patch({', '.join(documents)})"
    yield "SELECT 1e308 * 10"
    yield "SET group_concat_max_len = 4"
    for column, value in [("d", "d * 10"), ("d", "abs(d) + d"), ("d", "d / 2"), ("f", "d"), ("f", "1e30"), ("f", "1e300")]:
        yield f"UPDATE t SET {column} = {value} WHERE id = 1"
        yield f"REPLACE INTO t (id, {column}) SELECT 5, {value} FROM t WHERE id = 1"
        yield f"INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE {column} = {value}"
    yield "INSERT INTO t (id, f) VALUES (6, 1e300)"
    yield "INSERT INTO t (id, s) SELECT 7, group_concat(id) FROM t"
    yield "SELECT id, d FROM t ORDER BY id"


def mysql_results(server):
    server.sql("CREATE DATABASE namesakes")
    with server.connect("namesakes", ssl_disabled=True) as connection, connection.cursor() as cursor:
        for statement in mysql_statements():
            try:
                cursor.execute(statement)
                yield statement, list(cursor.fetchall())
            except pymysql.Error:
                yield statement, "error"


def test_mysql(stoa_mysql, mariadb):
    pairs = zip(mysql_results(stoa_mysql), mysql_results(mariadb), strict=True)
    assert [(own, other[1]) for own, other in pairs if own != other] == []
