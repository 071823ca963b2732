"""A string literal beside each type in each construct, against PostgreSQL."""

import random

import pytest

UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a1"
# Two values of each type. They sort differently as strings, or are not in the form in which they are printed.
TYPES = {
    "SMALLINT": ["9", "10"],
    "BIGINT": ["+9", " 010 "],
    "DECIMAL(6,2)": ["9.5", "1e1"],
    "REAL": ["9.1", "1e1"],
    "DOUBLE PRECISION": ["9.50", "1e1"],
    "BOOLEAN": ["no", "TRUE"],
    "DATE": ["2024-9-1", "2024-10-1"],
    "TIME": ["9:00", "10:00"],
    "TIMESTAMP": ["2024-09-01 9:00", "2024-09-01T10:00"],
    "TIMESTAMPTZ": ["2024-11-03 14:30+09", "2024-11-03 06:10Z"],
    "INTERVAL": ["9 hours", "600 minutes"],
    "UUID": [UUID + "a", UUID.upper() + "B"],
    "BYTEA": ["a", "b"],
    "JSONB": ['{"b":1,  "a":9}', '{"a":10,"b":1}'],
    "INT[]": ["{9,NULL}", "{10}"],
    "TEXT[]": ["{}", '{a,"b c"}'],
    "DATE[]": ["{2024-9-1}", "{2024-10-1}"],
    "TIMESTAMPTZ[]": ['{"2024-11-03 14:30+09"}', '{"2024-11-03 06:10Z"}'],
}
# Without native_types, a list of one of these and a string is a mixed JSON array.
JSON_SCALARS = {"SMALLINT", "BIGINT", "DECIMAL(6,2)", "REAL", "DOUBLE PRECISION", "BOOLEAN"}
# `?` is the literal.
VALUES = [
    *["CASE WHEN id = 1 THEN v ELSE ? END", "CASE id WHEN 1 THEN (?) WHEN 2 THEN NULL ELSE v END", "coalesce(v, ?)", "coalesce(NULL, ?, v)"],
    *["greatest(v, ?)", "least(?, v)", "nullif(v, ?)", "nullif(?, v)", "lag(v, 1, ?) OVER (ORDER BY id)", "lead(v, 2, ?) OVER (ORDER BY id)"],
]
OF_SCALARS = [
    *["unnest(ARRAY[v, ?])", "(ARRAY[?, v])[1]", "unnest(array_append(ARRAY[v], ?))", "unnest(array_remove(ARRAY[v], ?))"],
    *["v + ?", "? - v", "v - ?", "v & ?", "v * '2'"],
]
OF_LISTS = ["v || ?", "? || v", "array_cat(v, ?)", "array_cat(?, v)", "coalesce(v, ?) || v"]
CONDITIONS = [
    *["v = ?", "? < v", "v IN (?, NULL)", "? IN (v, v)", "v NOT IN (?, ?)", "v BETWEEN ? AND v", "v IS DISTINCT FROM ?", "v && ?", "v @> ?"],
    *["? IN (SELECT v FROM t WHERE id = 1)", "CASE v WHEN ? THEN TRUE END", "? = ANY(array_remove(ARRAY[v], NULL))", "(v, id) = (?, '1')"],
]
QUERIES = [
    *(f"SELECT v FROM t {op} SELECT ?" for op in ("UNION", "UNION ALL", "INTERSECT", "EXCEPT", "EXCEPT ALL")),
    "SELECT ? UNION SELECT v FROM t UNION (SELECT ? FROM t LIMIT 1)",
    "VALUES (?), ((SELECT v FROM t WHERE id = 1)), (NULL)",
    *(f"SELECT v FROM t WHERE {condition}" for condition in CONDITIONS),
]


def ranked(query):
    """The order of the values shows their type, and does not depend on how either system prints them."""
    return f"SELECT rank() OVER (ORDER BY x), x IS NULL FROM ({query}) AS q(x) ORDER BY 1"


def identified(query):
    return f"SELECT x IS NULL, id FROM ({query}) AS q(x) LEFT JOIN t ON x = v ORDER BY 1, 2"


@pytest.mark.parametrize("name", TYPES)
def test_literals_take_the_type_beside_them(stoa, postgres, name):
    strings, chooser, differences = TYPES[name], random.Random(name), []
    for session in (stoa, postgres):
        session.rows("SET TIME ZONE 'America/New_York'")
        session.rows(f"CREATE TABLE t (id INT, v {name})")
        session.rows(f"INSERT INTO t VALUES (1, '{strings[0]}'), (2, '{strings[1]}'), (3, NULL)")
    for template in QUERIES + [f"SELECT {value} FROM t" for value in VALUES + (OF_LISTS if "[]" in name else OF_SCALARS)]:
        # In Stoa, a TIME cannot be multiplied, and a string that is subtracted from one is an interval.
        if name == "TIME" and (" - " in template or " * " in template):
            continue
        for setting, string in zip(chooser.sample(["OFF", "ON"], 2), strings, strict=False):
            if setting == "OFF" and name in JSON_SCALARS and ("[v, ?]" in template or "[?, v]" in template):
                continue
            stoa.rows(f"SET native_types = {setting}")
            for observed in (ranked, identified):
                query = observed(template.replace("?", f"'{string}'"))
                expected = postgres.attempt(query)
                if not isinstance(expected, str) and (found := stoa.attempt(query)) != expected:
                    differences.append(f"{name}: {template} with '{string}': {found}, expected {expected} ({setting})")
    assert not differences, "\n".join(differences)


def test_parameters_are_resolved_for_each_execution(stoa):
    stoa.rows("CREATE TABLE t AS SELECT * FROM (VALUES (1, 9), (2, NULL)) AS v(id, n)")
    for value, expected in [("10", 10), ("8", 9), ("none", "none"), ("11", 11)]:
        stoa.cursor.execute("SELECT max(CASE WHEN n > 0 THEN n ELSE ? END) FROM t WHERE id > ?", (value, "0"))
        assert stoa.cursor.fetchall() == [(expected,)]
