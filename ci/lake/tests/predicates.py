"""Random predicates, each as SQL and as a Python function with SQL's three-valued logic."""

import datetime as dt
import operator
import uuid
from collections.abc import Callable
from dataclasses import dataclass

import pyarrow as pa
from pyarrow import types
from values import scalar

OPERATORS = [("=", operator.eq)] * 3 + [("<>", operator.ne), ("<", operator.lt), ("<=", operator.le), (">", operator.gt), (">=", operator.ge)]


@dataclass
class Predicate:
    sql: str
    holds: Callable


@dataclass
class Column:
    """A primitive column or struct field."""

    path: tuple
    kind: pa.DataType

    @property
    def sql(self):
        return ".".join(f"`{name}`" for name in self.path)

    def of(self, row):
        for name in self.path:
            row = None if row is None else row[name]
        return row.bytes if isinstance(row, uuid.UUID) else row


def primitives(fields, parent=()):
    for field in fields:
        if types.is_struct(field.type):
            yield from primitives(field.type, (*parent, field.name))
        elif not types.is_nested(field.type):
            yield Column((*parent, field.name), field.type)


def rank(value):
    """NaN equals itself and is greater than all numbers."""
    return (1, 0) if value != value else (0, value)


def literal(random, value, kind):
    if types.is_floating(kind):
        return f"CAST('{value}' AS {'FLOAT' if kind == pa.float32() else 'DOUBLE'})"
    if types.is_temporal(kind):
        keyword = "DATE" if types.is_date(kind) else "TIME" if types.is_time(kind) else "TIMESTAMPTZ" if kind.tz else "TIMESTAMP"
        return f"{random.choice([keyword, ''])} '{value}'"
    if kind == pa.uuid():
        return f"CAST('{uuid.UUID(bytes=value)}' AS UUID)"
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    return f"{value:f}" if types.is_decimal(kind) else str(value)


def on_column(random, column, rows):
    """Most constants occur in the column, because bounds go wrong at the extreme values of a file."""
    present = [value for row in rows[:: len(rows) // 500 + 1] if (value := column.of(row)) is not None]
    first, second = (random.choice(present) if present and random.random() < 0.85 else scalar(random, column.kind) for _ in range(2))
    one, other = (literal(random, value, column.kind) for value in (first, second))

    def strict(sql, test):
        return Predicate(sql, lambda row: None if (value := column.of(row)) is None else test(value))

    choice = random.randrange(12)
    symbol, compare = random.choice(OPERATORS)
    if choice == 0:
        return Predicate(f"{column.sql} IS NULL", lambda row: column.of(row) is None)
    if choice == 1:
        return Predicate(f"{column.sql} IS NOT NULL", lambda row: column.of(row) is not None)
    if choice == 2:
        return strict(f"{column.sql} IN ({one}, {other})", lambda value: rank(value) in (rank(first), rank(second)))
    if choice == 3:
        return strict(f"{column.sql} BETWEEN {one} AND {other}", lambda value: rank(first) <= rank(value) <= rank(second))
    if choice in (4, 5) and isinstance(first, str) and "%" not in first:
        prefix = first[: random.choice([1, 2, 3, 17, 33])]
        return strict(f"{column.sql} LIKE {literal(random, prefix + '%', column.kind)}", lambda value: value.startswith(prefix))
    if choice == 4 and isinstance(first, dt.datetime):
        return strict(f"CAST({column.sql} AS DATE) {symbol} DATE '{first.date()}'", lambda value: compare(value.date(), first.date()))
    return strict(f"{column.sql} {symbol} {one}", lambda value: compare(rank(value), rank(first)))


def combine(keyword, left, right):
    decisive = keyword == "OR"

    def holds(row):
        results = [left.holds(row), right.holds(row)]
        return decisive if decisive in results else None if None in results else not decisive

    return Predicate(f"({left.sql}) {keyword} ({right.sql})", holds)


def predicate(random, columns, rows):
    choice = random.random()
    if choice < 0.7:
        return on_column(random, random.choice(columns), rows)
    left = predicate(random, columns, rows)
    if choice < 0.8:
        return Predicate(f"NOT ({left.sql})", lambda row: None if (result := left.holds(row)) is None else not result)
    return combine(random.choice(["AND", "OR"]), left, predicate(random, columns, rows))
