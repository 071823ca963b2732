#!/usr/bin/env python3
"""Compares random expressions over lists, structs and maps with DuckDB, as values and as keys of groups, sorts, joins and windows.

usage: nested_differential.py [--stoa target/release/stoa] [--count 500] [--seed 1] [--engine stoa|cluster]

Exits with 1 if any result differs. pip install duckdb pyarrow
"""

import argparse
import os
import pathlib
import random
import sys
import tempfile

import duckdb

from shapes import ENGINES, DuckDB

# Map keys ascend, because DuckDB compares entries in insertion order and Stoa in key order.
ROWS = """
    SELECT i AS id, nullif(i % 5, 4) AS n, nullif('w' || i % 4, 'w3') AS w,
           CASE WHEN i % 11 > 0 THEN [nullif(CAST(hash(i * 7 + k) % 6 AS BIGINT), 5) FOR k IN range(i % 5)] END AS a,
           CASE WHEN i % 13 > 0 THEN [['w0', 'w1', '', 'a string of more than twelve bytes', 'é"', NULL][1 + (i + k * k) % 6]
                                      FOR k IN range(i % 4)] END AS tags,
           CASE WHEN i % 7 > 0 THEN {'x': n, 'name': w, 'xs': a} END AS s,
           CASE WHEN i % 9 > 0 THEN MAP {'k' || i % 3: i % 2, 'w0': n} END AS m, [a, [n]][1:i % 3] AS grid
    FROM range(200) t(i)"""
LEAVES = {
    "int": ["n", "1", "2", "(id % 3)"], "text": ["w", "'w0'"], "ints": ["a"], "texts": ["tags"], "struct": ["s"], "map": ["m"], "grid": ["grid"],
}
FORMS = {
    "int": [
        "({ints})[{int}]", "({ints})[-1]", "len({ints})", "len({texts})", "({struct}).x", "({map})[{text}]", "list_max({ints})", "({int} + {int})",
        "CAST(list_sum({ints}) AS BIGINT)", "list_position({ints}, 2)", "CAST(cardinality({map}) AS BIGINT)",
    ],
    "text": ["({texts})[{int}]", "({struct}).name", "list_min({texts})"],
    "ints": [
        "[{int}, {int}]", "({ints})[2:3]", "list_append({ints}, {int})", "list_sort({ints})", "list_reverse({ints})", "({struct}).xs",
        "list_transform({ints}, lambda e: e + {int})", "list_filter({ints}, lambda e: e > {int})", "flatten({grid})", "({grid})[{int}]",
        "map_values({map})", "list_sort(list_distinct({ints}))", "list_transform({texts}, lambda e: length(e))", "list_concat({ints}, [{int}])",
    ],
    "texts": ["[{text}, {text}]", "list_sort({texts})", "map_keys({map})", "list_transform({texts}, lambda e: e || {text})", "({texts})[:2]"],
    "struct": ["{{'x': {int}, 'name': {text}, 'xs': {ints}}}", "([{struct}, {struct}])[{int}]"],
    "map": ["MAP {{'w0': {int}, 'w1': {int}}}"],
    "grid": ["[{ints}, {ints}]", "list_transform({ints}, lambda e: [e, {int}])", "list_sort({grid})"],
    "bool": ["list_contains({ints}, {int})", "{ints} = {ints}", "{texts} < {texts}", "{struct} IS DISTINCT FROM {struct}", "{ints} IS NULL"],
}
QUERIES = [
    "SELECT v FROM q ORDER BY id",
    "SELECT v FROM q WHERE id % 7 = 3 ORDER BY id",
    "SELECT v, count(*) FROM q GROUP BY v ORDER BY min(id)",
    "SELECT id FROM q ORDER BY v NULLS LAST, id",
    "SELECT count(*) FROM q l JOIN q r ON l.v = r.v",
    "SELECT count(*) OVER (PARTITION BY v), lag(v) OVER (ORDER BY id) FROM q ORDER BY id",
    "SELECT array_agg(v ORDER BY id), count(DISTINCT v) FROM q GROUP BY id % 9 ORDER BY id % 9",
    "SELECT * FROM (SELECT id, unnest([v, v]) FROM q) u ORDER BY id",
]


class Expressions:
    """Fills each placeholder of a form with a new random expression."""

    def __init__(self, rng: random.Random, depth: int) -> None:
        self.rng, self.depth = rng, depth

    def __getitem__(self, kind: str) -> str:
        if kind not in LEAVES:
            forms = FORMS[kind]
        elif self.depth <= 0:
            forms = LEAVES[kind]
        else:
            forms = [*FORMS[kind], f"coalesce({{{kind}}}, {{{kind}}})", f"CASE WHEN {{bool}} THEN {{{kind}}} ELSE {{{kind}}} END"]
        return self.rng.choice(forms).format_map(Expressions(self.rng, self.depth - self.rng.randint(1, 2)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--count", type=int, default=500)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--engine", choices=["stoa", "cluster"], default="stoa")
    os.environ["STOA_NATIVE_TYPES"] = "true"
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        args = parser.parse_args(namespace=argparse.Namespace(work=pathlib.Path(folder), threads=2, layout=None))
        rng, different, engines = random.Random(args.seed), 0, [ENGINES[args.engine](args), DuckDB(args)]
        duckdb.sql(f"COPY ({ROWS}) TO '{folder}/t.parquet'")
        for engine in engines:
            engine.load("t", args.work / "t.parquet")
        for _ in range(args.count):
            value = Expressions(rng, rng.randint(1, 4))[rng.choice(list(FORMS))]
            query = f"WITH q AS (SELECT id, {value} AS v FROM t) {rng.choice(QUERIES)}"
            try:
                mine, expected = ([value for column in engine.query(query).columns for value in column.to_pylist()] for engine in engines)
                problem = next((f"{a} instead of {b}" for a, b in zip(mine, expected, strict=True) if a != b), None)
            except (RuntimeError, ValueError, duckdb.Error) as error:
                problem = repr(error)
            if problem:
                different += 1
                print(query, problem[:300], sep="\n  ")
    print(f"{args.count - different} of {args.count} queries agree")
    sys.exit(different > 0)


if __name__ == "__main__":
    main()
