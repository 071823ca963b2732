#!/usr/bin/env python3
"""JSON paths on Stoa beside ClickHouse's JSON type and plain columns; loads, whole documents and disk use beside validated text.

usage: json_paths.py --work FOLDER [--stoa target/release/stoa] [--rows 2000000] [--shapes regular,variants,irregular]

Documents have about 400 bytes. The best of RUNS counts, the engines take turns, and all answers are compared with those from plain columns.
Also measures grouping by a case-insensitive column beside a binary one. pip install duckdb pyarrow chdb
"""

import argparse
import pathlib
import sys
import time

import duckdb

from shapes import ChDB, Engine, Stoa, fresh, same
from suites.star import pick

# Column, path, type in Stoa, type in ClickHouse, and value.
PATHS = [
    ("kind", "kind", "TEXT", "String", f"['view', 'click', 'view', 'search', 'purchase', 'view'][1 + CAST({pick(1, 6)} AS INT)]"),
    ("ts", "ts", "BIGINT", "Int64", "1700000000000 + i * 37"),
    ("uid", "user.id", "BIGINT", "Int64", pick(2, 200000)),
    ("country", "user.geo.country", "TEXT", "String", f"'country ' || {pick(3, 60)}"),
    ("url", "page.url", "TEXT", "String", f"'https://example.com/catalog/' || {pick(4, 40)} || '/item-' || {pick(5, 500)}"),
    ("latency", "metrics.latency", "BIGINT", "Int64", pick(6, 3000)),
    ("amount", "metrics.amount", "DOUBLE", "Float64", f"{pick(7, 100000)} / 100"),
]
DEVICE = f"""json_object('os', 'system ' || {pick(8, 5)}, 'browser', 'browser ' || {pick(9, 30)}, 'mobile', {pick(10, 2)} = 0,
    'width', {pick(11, 2000)})"""
SHAPES = {
    "regular": DEVICE,
    "variants": f"""CASE kind WHEN 'view' THEN {DEVICE} WHEN 'search' THEN json_object('terms', ['term' || {pick(8, 900)}, 'term' || {pick(9, 900)}])
        WHEN 'click' THEN json_object('x', {pick(8, 2000)}, 'y', {pick(9, 1000)}, 'label', 'the "' || {pick(10, 50)} || '" button', 'parent', NULL)
        ELSE json_object('items', [json_object('sku', {pick(8, 9000)}, 'qty', 1), json_object('sku', {pick(9, 9000)}, 'qty', 2)]) END""",
    "irregular": f"""json_object('rare_key_' || {pick(8, 100000)}, {pick(9, 100)}, 'sparse_key_' || {pick(10, 50)}, 'value ' || {pick(11, 100)},
        'mixed', CASE {pick(12, 3)} WHEN 0 THEN to_json(latency) WHEN 1 THEN to_json(country) ELSE to_json([uid]) END)""",
}
QUERIES = {
    "count by kind": "SELECT {kind} AS k, count(*) FROM {table} GROUP BY k",
    "string filter": "SELECT count(*) FROM {table} WHERE {country} = 'country 7'",
    "number filter": "SELECT count(*), sum({latency}) FROM {table} WHERE {latency} > 2500",
    "one user": "SELECT count(*), max({ts}) FROM {table} WHERE {uid} = 4711",
    "time range": "SELECT {kind} AS k, count(*) FROM {table} WHERE {ts} BETWEEN 1700001000000 AND 1700003000000 GROUP BY k",
    "revenue": "SELECT {country} AS c, sum({amount}) FROM {table} WHERE {kind} = 'purchase' GROUP BY c",
    "two keys": "SELECT {country} AS c, {kind} AS k, avg({latency}) FROM {table} GROUP BY c, k",
    "distinct users": "SELECT {kind} AS k, count(DISTINCT {uid}) FROM {table} GROUP BY k",
    "top pages": "SELECT {url} AS u, count(*) AS n FROM {table} GROUP BY u ORDER BY n DESC, u LIMIT 10",
    "LIKE": "SELECT count(*) FROM {table} WHERE {url} LIKE '%/7/item-1%'",
}
WHOLE = {"all documents": "SELECT doc FROM events", "1% of documents": "SELECT doc FROM events WHERE id % 100 = 0"}
IN_STOA = {name: f"CAST(doc ->> '$.{path}' AS {ty})" for name, path, ty, _, _ in PATHS}
IN_CHDB = {name: f"doc.{path}.:{ty}" for name, path, _, ty, _ in PATHS}
PLAIN = {name: name for name in IN_STOA}


def generate(args: argparse.Namespace, shape: str) -> pathlib.Path:
    file: pathlib.Path = args.work / f"json-{shape}-{args.rows}.parquet"
    columns = ", ".join(f"CAST({value} AS {ty}) AS {name}" for name, _, ty, _, value in PATHS)
    document = f"""json_object('event_id', md5(CAST(i AS TEXT)), 'kind', kind, 'ts', ts,
        'user', json_object('id', uid, 'plan', 'plan ' || uid % 4, 'geo', json_object('country', country, 'city', 'city ' || uid % 3000)),
        'page', json_object('url', url, 'referrer', 'https://example.org/' || {pick(13, 20)}),
        'metrics', json_object('latency', latency, 'amount', amount), 'details', {SHAPES[shape]})"""
    if not file.exists():
        duckdb.sql(f"COPY (SELECT *, CAST({document} AS TEXT) AS text FROM (SELECT i, {columns} FROM range({args.rows}) t(i))) TO '{file}'")
    return file


def execute(stoa: Stoa, statements: str) -> float:
    """Runs statements in a process of their own, and returns the seconds."""
    began = time.perf_counter()
    process = stoa.send(statements, "csv")
    message = stoa.end()
    if process.returncode:
        raise RuntimeError(message)
    return time.perf_counter() - began


def load(args: argparse.Namespace, ty: str, name: str, file: pathlib.Path) -> tuple[Stoa, float, int]:
    """A database with the documents, its load time and its size."""
    data = fresh(args.work / name)
    stoa = Stoa(args, data)
    seconds = execute(stoa, f"CREATE TABLE events (id BIGINT, doc {ty}); INSERT INTO events SELECT i, CAST(text AS JSON) FROM '{file}'")
    return stoa, seconds, sum(path.stat().st_size for path in data.rglob("*") if path.is_file())


def best(runs: int, *cases: tuple[Engine, str]) -> list[float]:
    """The least milliseconds of each case."""
    def once(engine: Engine, text: str) -> float:
        began = time.perf_counter()
        engine.run(text)
        return (time.perf_counter() - began) * 1e3

    turns = [[once(*case) for case in cases] for _ in range(runs + 1)]
    return [min(times) for times in zip(*turns[1:], strict=True)]


def compare_paths(args: argparse.Namespace, stoa: Stoa, chdb: ChDB, file: pathlib.Path) -> None:
    execute(stoa, f"CREATE TABLE plain AS SELECT i, {', '.join(PLAIN)} FROM '{file}'")
    # Declaring no types matches Stoa. The limit keeps rare keys from taking a column each.
    # The default format for the remaining keys merges five times slower on the irregular shape. No query reads those keys.
    chdb.run("""CREATE OR REPLACE TABLE events (id Int64, doc JSON(max_dynamic_paths = 128)) ENGINE = MergeTree ORDER BY id
        SETTINGS object_shared_data_serialization_version = 'map_with_buckets'""")
    print("loading chdb, which takes minutes for 2 million irregular documents", file=sys.stderr)
    chdb.run(f"INSERT INTO events SELECT i, assumeNotNull(text) FROM file('{file}', Parquet)")
    chdb.run("OPTIMIZE TABLE events FINAL")
    print("| | stoa ms | chdb ms | plain ms | |\n|---|---|---|---|---|")
    results = []
    for name, text in QUERIES.items():
        cases: list[tuple[Engine, str]] = [
            (stoa, text.format(table="events", **IN_STOA)),
            (chdb, text.format(table="events", **IN_CHDB)),
            (stoa, text.format(table="plain", **PLAIN)),
        ]
        answers = [engine.query(query) for engine, query in cases]
        results.append(best(args.runs, *cases))
        remark = "" if all(same(answer, answers[2]) for answer in answers) else "the answers differ"
        print(f"| {name} | " + " | ".join(f"{ms:.1f}" for ms in results[-1]) + f" | {remark} |", flush=True)
    paths, peer, plain = (sum(column) for column in zip(*results, strict=True))
    print(f"\npaths / chdb {paths / peer:.2f}, paths / plain {paths / plain:.2f}")


def compare_collations(args: argparse.Namespace, stoa: Stoa) -> None:
    for column in ("country", "url"):
        table = f"CREATE TABLE by_{column} (exact TEXT, folded TEXT COLLATE utf8mb4_general_ci)"
        execute(stoa, f"{table}; INSERT INTO by_{column} SELECT {column}, {column} FROM plain")
        folded, exact = best(args.runs, *((stoa, f"SELECT {key}, count(*) FROM by_{column} GROUP BY 1") for key in ("folded", "exact")))
        print(f"grouping by {column}, case-insensitive / binary {folded / exact:.2f} ({folded:.1f} ms)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--work", type=pathlib.Path, required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--rows", type=int, default=2_000_000)
    parser.add_argument("--shapes", default=",".join(SHAPES))
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--threads", type=int, default=2)
    args = parser.parse_args(namespace=argparse.Namespace(layout=None))
    args.work.mkdir(parents=True, exist_ok=True)
    chdb = ChDB(args)
    for shape in args.shapes.split(","):
        print(f"\n## {shape}\n")
        file = generate(args, shape)
        stoa, seconds, size = load(args, "JSON", f"json-{shape}", file)
        text, text_seconds, text_size = load(args, "TEXT", "json-text", file)
        print(f"load / text {seconds / text_seconds:.2f} ({seconds:.1f} s), disk / text {size / text_size:.2f}")
        for name, query in WHOLE.items():
            shredded, whole = best(args.runs, (stoa, query), (text, query))
            print(f"{name} / text {shredded / whole:.2f} ({shredded:.1f} ms)")
        text.end()
        compare_paths(args, stoa, chdb, file)
        compare_collations(args, stoa)
        stoa.end()


if __name__ == "__main__":
    main()
