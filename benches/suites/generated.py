"""Random queries over tables that are large enough for the plans and operators of large data.

Columns have few or many values, NULLs, skew, runs or an order; keys of joins repeat or lack partners. Every query has one right answer.
"""

import random
from dataclasses import dataclass

ROWS = {"f": 400_000, "g": 150_000, "d": 80_000, "s": 700}

# What tables are declared with where they have keys, and the changes that they get then: rows are deleted, and some stay in memory.
KEYS = {"f": "SHARD KEY (f_many), SORT KEY (f_day)", "g": "PRIMARY KEY (g_id)", "d": "SHARD KEY (d_id)", "s": "SORT KEY (s_city)"}
CHANGES = [
    "DELETE FROM f WHERE f_id % 41 = 0 OR f_run = 499 OR f_price > 1790",
    "UPDATE f SET f_small = f_small + 5000, f_kind = 'changed' WHERE f_id % 67 = 1",
    "DELETE FROM g WHERE g_id < 3000",
    "UPDATE d SET d_few = NULL, d_note = d_name WHERE d_small < 9",
    "INSERT INTO d SELECT * FROM d WHERE d_id % 997 = 3",
]


@dataclass(frozen=True)
class Column:
    """`kind` is int, decimal, double, text, date, time or bool; `values` is about how many it has."""

    name: str
    kind: str
    values: int


def source(table: str) -> str:
    """The query that makes a table. All have the same columns, behind the name of the table."""
    rows = ROWS[table]

    def below(bound: int, salt: int) -> str:
        return f"(hash(i, {salt}, '{table}') % {bound})::BIGINT"

    def sparse(value: str, one_in: int, salt: int) -> str:
        return f"CASE WHEN {below(one_in, salt)} > 0 THEN {value} END"

    skewed = f"floor(pow({below(10**6, 1)} / 1e6, 4) * 70000)::BIGINT"
    columns = {
        "id": "i",
        "few": sparse(f"{below(6, 2)}::INTEGER - 1", 9, 3),
        "run": f"(i * 500 // {rows})::INTEGER",
        "small": sparse(f"{below(800, 4)}::INTEGER", 30, 5),
        "skew": sparse(skewed, 50, 6),
        "many": f"{below(160_000, 7)}::INTEGER",
        "wide": f"({below(90_000, 8)} - 45000) * 10000019",
        "price": sparse(f"(({below(200_000, 9)} - 20000) / 100)::DECIMAL(12, 2)", 20, 10),
        "share": sparse(f"({below(4001, 20)} - 2000) / 8::DOUBLE", 25, 21),
        "time": f"TIMESTAMP '2023-01-01' + to_seconds(i * 3000000 // {rows} + {below(600, 22)})",
        "day": sparse(f"DATE '2023-01-01' + {below(1000, 11)}::INTEGER", 40, 12),
        "flag": sparse(f"{below(3, 13)} = 0", 10, 14),
        "kind": sparse(f"['', 'a', 'ab', 'a kind with a long name', 'é'][{below(5, 15)} + 1]", 7, 16),
        "city": f"'city ' || {below(900, 17)}",
        "name": f"'the name of number ' || i * 7 % {rows}",
        "note": f"CASE WHEN {below(8, 18)} = 0 THEN 'note/' || {skewed} || repeat('x', {below(30, 19)}) ELSE '' END",
    }
    return "SELECT " + ", ".join(f"{value} AS {table}_{name}" for name, value in columns.items()) + f" FROM range({rows}) t (i)"


def columns_of(table: str) -> list[Column]:
    rows = ROWS[table]
    kinds = {"int": {"id": rows, "few": 6, "run": 500, "small": 800, "skew": 70_000, "many": 160_000, "wide": 90_000},
             "decimal": {"price": 200_000}, "date": {"day": 1000}, "bool": {"flag": 2}, "double": {"share": 4000}, "time": {"time": rows},
             "text": {"kind": 5, "city": 900, "name": rows, "note": 40_000}}
    return [Column(f"{table}_{name}", kind, min(values, rows)) for kind, all in kinds.items() for name, values in all.items()]


JOINS = {
    "d": ["f_skew = d_id", "f_many = d_id", "f_many = d_many", "f_wide = d_wide", "f_name = d_name", "f_skew = d_id AND f_few = d_few",
          "f_skew = d_id", "f_time = d_time"],
    "s": ["f_small = s_id", "f_run = s_id", "f_city = s_city", "f_day = s_day", "f_small = s_small AND f_kind = s_kind",
          "f_share = s_share"],
    "g": ["f_id = g_id", "f_many = g_id", "f_id = g_many", "f_wide = g_wide AND f_flag = g_flag", "f_name = g_name"],
}


class Queries:
    """The queries of a seed."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.columns: list[Column] = []

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def column(self, *kinds: str, most: int = 10**9) -> str:
        return self.random.choice([c for c in self.columns if (not kinds or c.kind in kinds) and c.values <= most]).name

    def condition(self, most: int = 10**9) -> str:
        """`most`: the values of the columns that it reads."""
        pick, number, text = self.random.choice, self.column("int", most=most), self.column("text", most=most)
        bound = pick([0, 1, 3, 40, 400, 20_000])
        simple = [
            f"{number} {pick(['=', '<', '>', '<>', '>='])} {bound}", f"{number} BETWEEN {bound} AND {bound * 3 + 2}",
            f"{number} IN (1, 2, {bound})", f"{number} % {pick([2, 7, 100])} = 1", f"{text} {pick(['=', '<>'])} ''",
            f"{text} {pick(['LIKE', 'NOT LIKE'])} '{pick(['%1', 'a%', '%7%3%', '%y 2%'])}'", f"{text} {pick(['<', '>='])} 'city 5'",
            f"{self.column(most=most)} IS {pick(['', 'NOT '])}NULL", pick(["", "NOT "]) + self.column("bool"),
        ]
        return f"({pick(simple)} {pick(['OR', 'AND'])} {self.condition(most)})" if self.chance(0.2) else pick(simple)

    def subquery(self) -> str:
        """A condition on another table."""
        table = self.random.choice("gds")
        outer, self.columns = self.columns, columns_of(table)
        inner, self.columns = self.condition(), outer
        on = self.random.choice(JOINS[table])
        left, right = on.split(" AND ")[0].split(" = ")
        return self.random.choice([
            f"{self.random.choice(['', 'NOT '])}EXISTS (SELECT 1 FROM {table} WHERE {on} AND {inner})",
            f"{left} {self.random.choice(['IN', 'NOT IN'])} (SELECT {right} FROM {table} WHERE {inner})",
            f"f_price > (SELECT {self.random.choice(['min', 'max', 'sum'])}({table}_price) FROM {table} WHERE {on} AND {inner})",
        ])

    def table(self, name: str) -> str:
        """The rows of a table, or rows with its columns that a query makes of them."""
        if self.chance(0.75):
            return name
        outer, self.columns = self.columns, columns_of(name)
        first, second, key = self.condition(), self.condition(), self.column("int", "text")
        merged = (c.name if c.name == key else f"{'bool_or' if c.kind == 'bool' else 'max'}({c.name}) AS {c.name}" for c in self.columns)
        choices = [
            f"SELECT * FROM {name} WHERE {first} UNION ALL SELECT * FROM {name} WHERE {second}",
            f"SELECT {', '.join(merged)} FROM {name} GROUP BY {key}",
            f"SELECT * FROM {name} WHERE {first} ORDER BY {key}{self.direction()}, {name}_id LIMIT {ROWS[name] // 7}",
            f"SELECT * FROM {name} QUALIFY rank() OVER (PARTITION BY {key} ORDER BY {name}_id DESC) <= 2",
        ]
        self.columns = outer
        return f"({self.random.choice(choices)}) {name}"

    def joined(self) -> str:
        self.columns, text = columns_of("f"), self.table("f")
        for table in self.random.sample("gds", self.random.choice([0, 0, 1, 1, 1, 2, 2, 3])):
            self.columns += columns_of(table)
            kind = self.random.choice(["", "", "", "", "LEFT ", "LEFT ", "RIGHT ", "FULL "])
            further = self.random.choice([self.condition(), self.condition(), f"f_price < {table}_price", f"f_day <> {table}_day"])
            text += f" {kind}JOIN {self.table(table)} ON {self.random.choice(JOINS[table])}" + (f" AND {further}" if self.chance(0.25) else "")
        return text

    def multiplied(self) -> str:
        """Joins of parts of tables by columns with few values, which give many times their rows."""
        pick = self.random.choice
        self.columns, text, before = columns_of("f"), "(SELECT * FROM f WHERE f_id < 2000) f", "f"
        for table, rows in [("d", 900), ("s", 30)][:pick([1, 2])]:
            self.columns += columns_of(table)
            other, key = pick(before), pick(["few", "kind"])
            on = pick([f"{other}_{key} = {table}_{key}"] * 4 + [f"{other}_few > {table}_few + 2", f"{other}_few = {table}_id % 8"])
            text += f" {pick(['', '', 'LEFT ', 'LEFT ', 'RIGHT ', 'FULL '])}JOIN (SELECT * FROM {table} WHERE {table}_id < {rows}) {table} ON {on}"
            text += f" AND {self.condition(10)}" if self.chance(0.25) else ""
            before += table
        return text

    def where(self) -> str:
        where = [self.subquery() if self.chance(0.2) else self.condition() for _ in range(self.random.choice([0, 0, 1, 1, 2]))]
        return " WHERE " + " AND ".join(where) if where else ""

    def key(self) -> str:
        if self.chance(0.75):
            return self.column(most=self.random.choice([10, 1000, 10**9]))
        return self.random.choice([
            f"{self.column('int')} % {self.random.choice([3, 1000])}", f"{self.column('text', most=1000)} || {self.column('text', most=10)}",
            f"substr({self.column('text')}, 2, 6)", f"year({self.column('date')})", f"coalesce({self.column('int')}, {self.column('int')})",
            f"CASE WHEN {self.condition(10)} THEN {self.column('text')} ELSE 'other' END", f"length({self.column('text')})",
            f"date_trunc('{self.random.choice(['minute', 'day'])}', {self.column('time')})", f"hour({self.column('time')})",
        ])

    def number(self) -> str:
        value = self.column("int", "decimal", "double")
        return self.random.choice([value, value, value, f"{value} + 1", f"{value} * {self.column('int', most=10)}",
                                   f"CASE WHEN {self.condition(1000)} THEN {value} {self.random.choice(['', 'ELSE 0 '])}END"])

    def call(self) -> str:
        pick = self.random.choice
        call = pick([
            "count(*)", "count(*)", f"count({self.column()})", f"sum({self.number()})", f"sum({self.number()})", f"avg({self.number()})",
            f"{pick(['min', 'max'])}({self.column('int', 'decimal', 'text', 'date')})", f"count(DISTINCT {self.column()})",
            pick([f"sum(DISTINCT {self.column('int')})", f"median({self.column('int')})", f"stddev_samp({self.column('decimal')})",
                  f"bool_or({self.condition()})", f"quantile_disc({self.column('int', 'decimal')}, 0.25)"]),
        ])
        return call + (f" FILTER (WHERE {self.condition(1000)})" if self.chance(0.12) else "")

    def aggregation(self) -> tuple[str, list[str]]:
        """A query, and those of its columns that are exact."""
        tables = (self.multiplied() if self.chance(0.35) else self.joined()) + self.where()
        keys = list(dict.fromkeys(self.key() for _ in range(self.random.choice([0, 1, 1, 1, 2, 2, 3, 5]))))
        calls = [self.call() for _ in range(self.random.choice([1, 1, 2, 3, 5]))]
        described = self.random.choice(self.columns).name[0]
        if self.chance(0.15):
            keys, calls = [f"{described}_{name}" for name in ("id", "name", "note")], ["count(*)", "sum(f_price)", "max(f_kind)"]
        if self.chance(0.1):
            by, value = self.column("int", most=10), self.number()
            calls += [f"sum(CASE WHEN {by} = {n} THEN {value} END)" for n in range(3)]
        sets = self.random.choice(["ROLLUP", "CUBE"]) if len(keys) < 4 and all(key.isidentifier() for key in keys) else ""
        by = ", ".join(keys) if sets else ", ".join(str(at + 1) for at in range(len(keys)))
        group = "" if not keys else f" GROUP BY {sets} ({by})" if sets and self.chance(0.2) else f" GROUP BY {by}"
        having = f" HAVING count(*) > {self.random.choice([1, 3])}" if self.chance(0.15) else ""
        return f"SELECT {named(keys + calls)} FROM {tables}{group}{having}", exact_among(keys + calls)

    def window(self) -> tuple[str, list[str]]:
        tables = self.joined() + self.where()
        values = list(dict.fromkeys(self.column() for _ in range(3)))
        by = f"PARTITION BY {self.key()} " if self.chance(0.85) else ""
        order = "ORDER BY " + ", ".join(value + self.direction() for value in values)
        number = self.column("int", "decimal")
        call = self.random.choice([
            f"{self.random.choice(['row_number', 'rank', 'dense_rank'])}() OVER ({by}{order})", f"sum({number}) OVER ({by})",
            f"{self.random.choice(['sum', 'max', 'count'])}({number}) OVER ({by}{order})", f"lag({values[0]}) OVER ({by}{order})",
            f"{self.call()} OVER ({by})", f"count({number}) OVER ({by}) + count(*) OVER ()",
            f"count({values[-1]}) OVER ({by}{order} ROWS BETWEEN 3 PRECEDING AND 1 FOLLOWING)",
        ])
        # Rows that the order does not tell apart are the same in the result.
        qualify = f" QUALIFY c{len(values)} <= {self.random.choice([1, 5])}" if "() OVER" in call and self.chance(0.6) else ""
        return f"SELECT {named([*values, call])} FROM {tables}{qualify}", exact_among([*values, call])

    def rows(self) -> tuple[str, list[str]]:
        tables = self.joined()
        values = [self.key() for _ in range(self.random.choice([1, 2, 4, 9]))]
        text = f"SELECT {self.random.choice(['', 'DISTINCT '])}{named(values)} FROM {tables}{self.where()}"
        if self.chance(0.25):
            text += f" {self.random.choice(['UNION', 'EXCEPT', 'INTERSECT'])} SELECT {named(values)} FROM {tables}{self.where()}"
        return text, [f"c{at}" for at in range(len(values))]

    def direction(self) -> str:
        return self.random.choice(["", " DESC"]) + self.random.choice([" NULLS FIRST", " NULLS LAST"])

    def query(self) -> str:
        text, exact = self.random.choice([self.aggregation, self.aggregation, self.aggregation, self.window, self.rows])()
        self.random.shuffle(exact)
        if exact and self.chance(0.45):
            limit = self.random.choice(["1", "10", "10", "1000", "10 OFFSET 5000"])
            order = ", ".join(name + self.direction() for name in exact)
            return f"SELECT {', '.join(exact)} FROM ({text}) q ORDER BY {order} LIMIT {limit}"
        if exact and self.chance(0.2):
            counted = f"SELECT {exact[0]} AS k, count(*) AS n, count({exact[-1]}) AS m FROM q GROUP BY 1"
            return f"WITH q AS ({text}) SELECT {exact[0]}, n, m FROM q {self.random.choice(['', 'LEFT '])}JOIN ({counted}) c ON k = {exact[0]}"
        if exact and self.chance(0.3):
            return f"SELECT {exact[0]}, count(*), count(DISTINCT {exact[-1]}) FROM ({text}) q GROUP BY 1"
        return text


def named(values: list[str]) -> str:
    return ", ".join(f"{value} AS c{at}" for at, value in enumerate(values))


def exact_among(values: list[str]) -> list[str]:
    return [f"c{at}" for at, value in enumerate(values) if not value.startswith(("avg", "stddev", "median"))]
