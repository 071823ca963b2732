#!/usr/bin/env python3
"""Finds performance cliffs: equivalent forms of a suite's queries, and outliers and skew in its data, that cost three times the original.

usage: variants.py SUITE --work FOLDER [--stoa target/release/stoa] [--scale 1] [--runs 3] [--threads 2] [--reuse] [--only NAME]
                   [--cliff 3] [--variants NAME,...]

SUITE is as for shapes.py. Costs are CPU time, the best of RUNS. A form that is refused, or has other rows than the original, is not
equivalent: it is listed, but not timed. Skew can enlarge a result, so look at the plan before blaming it. Fails if there is a cliff.
Needs Linux; pip install duckdb pyarrow sqlglot
"""

import argparse
import logging
import pathlib
import sys
from collections.abc import Callable, Iterator
from typing import NamedTuple

import duckdb
import pyarrow
import sqlglot
from sqlglot import exp

import shapes
from paired import SetUp

# Shorter times are mostly noise.
MIN_SECONDS = 0.005
TIMEOUT = "SET statement_timeout = 20000"
COMPARISONS = (exp.EQ, exp.NEQ, exp.LT, exp.LTE, exp.GT, exp.GTE, exp.Between, exp.In)
OUTLIERS = {"DATE": "DATE '9999-12-31'", "INTEGER": "2000000000", "BIGINT": "4000000000000"}


class Form(NamedTuple):
    text: str
    # The first statements of its process.
    preamble: str = TIMEOUT


def compared_literals(query: exp.Expression) -> list[exp.Literal]:
    return [literal for literal in query.find_all(exp.Literal) if isinstance(literal.parent, COMPARISONS)]


def with_numbers(form: str) -> Callable[[exp.Expression], None]:
    def rewrite(query: exp.Expression) -> None:
        for literal in compared_literals(query):
            if literal.is_number:
                literal.replace(sqlglot.parse_one(form.format(literal.name), read="duckdb"))
    return rewrite


def dates_as_timestamps(query: exp.Expression) -> None:
    for cast in query.find_all(exp.Cast):
        if cast.is_type("date") and isinstance(cast.this, exp.Literal):
            cast.set("to", exp.DataType.build("timestamp"))


def reverse_tables(query: exp.Expression) -> None:
    for select in list(query.find_all(exp.Select)):
        joins = select.args.get("joins") or []
        is_product = all(not any(join.args.get(part) for part in ("on", "using", "side", "method")) for join in joins)
        if joins and is_product and not select.is_star:
            places = [next(node for node in select.iter_expressions() if isinstance(node, exp.From)), *joins]
            for place, table in zip(places, [place.this.copy() for place in reversed(places)], strict=True):
                place.set("this", table)


def tables_as_subqueries(query: exp.Expression) -> None:
    for table in list(query.find_all(exp.Table)):
        table.replace(exp.select("*").from_(exp.table_(table.this.copy())).subquery(table.alias_or_name))


def tables_as_ctes(query: exp.Expression) -> None:
    if isinstance(query, exp.Query) and not query.find(exp.CTE):
        for number, table in enumerate(list(query.find_all(exp.Table))):
            source = exp.select("*").from_(exp.table_(table.this.copy()))
            table.replace(exp.table_(f"rows_{number}", alias=table.alias_or_name))
            query.with_(f"rows_{number}", as_=source, copy=False)


REWRITES = {
    "decimal literals": with_numbers("CAST({} AS DECIMAL(30, 6))"),
    "double literals": with_numbers("CAST({} AS DOUBLE)"),
    "timestamp literals": dates_as_timestamps,
    "computed bounds": with_numbers("(SELECT {} + 0)"),
    "reversed joins": reverse_tables,
    "subqueries": tables_as_subqueries,
    "CTEs": tables_as_ctes,
}


def forms(text: str) -> Iterator[tuple[str, Form]]:
    parsed = sqlglot.parse_one(text, read="duckdb")
    for name, rewrite in REWRITES.items():
        rewrite(query := parsed.copy())
        if query != parsed:
            yield name, Form(query.sql("duckdb"))
    # Only the first text of a process can choose a dialect, but a view keeps it.
    view = f"CREATE TEMPORARY VIEW variant AS {parsed.sql('mysql', comments=False)}"
    yield "MySQL dialect", Form("SELECT * FROM variant", f"/* dialect: mysql */ {TIMEOUT}; {view}")
    values = []
    for literal in compared_literals(parsed):
        values.append(literal.sql("duckdb"))
        literal.replace(exp.Placeholder(this=str(len(values))))
    if values:
        yield "parameters", Form(f"EXECUTE variant({', '.join(values)})", f"{TIMEOUT}; PREPARE variant AS {parsed.sql('duckdb')}")


def changed_tables(tables: dict[str, pathlib.Path], folder: pathlib.Path, is_skewed: bool) -> dict[str, pathlib.Path]:
    """Copies with one more row that has extreme values, or with one value in a fifth of the rows of each integer column that is no key."""
    folder.mkdir(exist_ok=True)
    for name, file in tables.items():
        rows, columns = f"'{file}'", []
        for column, kind, *_ in duckdb.sql(f"DESCRIBE FROM {rows}").fetchall():
            value = f'"{column}"'
            if not is_skewed:
                columns.append(OUTLIERS.get(kind, value))
            elif kind in ("INTEGER", "BIGINT") and duckdb.sql(f"SELECT count(DISTINCT {value}) < count({value}) FROM {rows}").fetchall()[0][0]:
                columns.append(f"if(row_number() OVER () % 5 = 0, (SELECT min({value}) FROM {rows}), {value}) AS {value}")
            else:
                columns.append(value)
        query = f"SELECT {', '.join(columns)} FROM {rows}"
        duckdb.sql(f"COPY ({query if is_skewed else f'FROM {rows} UNION ALL ({query} LIMIT 1)'}) TO '{folder / name}.parquet'")
    return {name: folder / f"{name}.parquet" for name in tables}


class Engine(SetUp):
    def start(self, form: Form, output: str) -> None:
        self.end()
        self.send(form.preamble, output)

    def rows(self, form: Form) -> pyarrow.Table:
        self.start(form, "arrow")
        return self.query(form.text)

    def cost(self, form: Form, runs: int, expected: pyarrow.Table | None = None) -> float | str:
        """The CPU time of a form, or why it has none."""
        try:
            if expected is not None and not shapes.same(self.rows(form), expected):
                return "other rows"
            self.start(form, "none")
            self.run(form.text)
            return max(MIN_SECONDS, min(self.cpu_time(form.text) for _ in range(runs)))
        except RuntimeError as error:
            return str(error)


def costs(text: str, engine: Engine, others: dict[str, Engine], args: argparse.Namespace) -> Iterator[tuple[str, float | str]]:
    expected = engine.rows(Form(text))
    variants = [(name, engine, form) for name, form in forms(text)] + [(name, other, Form(text)) for name, other in others.items()]
    for name, own, form in variants:
        if not args.variants or name in args.variants.split(","):
            yield name, own.cost(form, args.runs, expected if own is engine else None)


def set_up(args: argparse.Namespace, tables: dict[str, pathlib.Path]) -> tuple[Engine, dict[str, Engine]]:
    others = {"collation": Engine(args, "collation", args.stoa, ["--compatibility", "mysql"], tables)}
    for name in ("outliers", "skew"):
        changed = tables if args.reuse else changed_tables(tables, args.work / name, name == "skew")
        others[name] = Engine(args, name, args.stoa, [], changed)
    return Engine(args, "original", args.stoa, [], tables), others


def main() -> None:
    parser = shapes.suite_arguments(__doc__)
    parser.add_argument("--reuse", action="store_true", help="query the directories of an earlier run")
    parser.add_argument("--only", default="", help="queries whose names contain this")
    parser.add_argument("--cliff", type=float, default=3, help="the ratio from which a variant is reported")
    parser.add_argument("--variants", default="", help="run only these variants")
    args = parser.parse_args()
    # What sqlglot cannot translate shows as other rows.
    logging.getLogger("sqlglot").setLevel(logging.ERROR)
    tables, queries = shapes.open_suite(args.suite, args.scale, args.work)
    engine, others = set_up(args, tables)
    timed = cliffs = 0
    for query, text in queries.items():
        if args.only not in query:
            continue
        if isinstance(original := engine.cost(Form(text), args.runs), str):
            sys.exit(f"{query}: {original}")
        for name, cost in costs(text, engine, others, args):
            if isinstance(cost, str):
                cliffs += "timeout" in cost or "limit" in cost
                print(f"{query}, {name}: {cost.splitlines()[0][:150]}", flush=True)
                continue
            timed += 1
            if cost >= args.cliff * original:
                cliffs += 1
                print(f"{query}, {name}: {cost / original:.1f} times the original's {original * 1e3:.0f} ms", flush=True)
    for each in (engine, *others.values()):
        each.end()
    print(f"{timed} variants timed, {cliffs} cliffs")
    sys.exit(cliffs > 0)


if __name__ == "__main__":
    main()
