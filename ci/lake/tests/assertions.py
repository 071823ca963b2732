"""Comparisons of Stoa's results with a writer's rows."""

import datetime as dt
import json
import struct
import uuid
from collections import Counter
from decimal import Decimal

import pyarrow as pa
from predicates import predicate, primitives, rank
from pyarrow import types
from values import BALLAST


def parse_json(text):
    return json.loads(text, parse_float=str, parse_int=str)


def canonical(value, kind):
    """One form for Arrow's Python values, the text of the MySQL protocol, and JSON."""
    if value is None:
        return None
    if not types.is_nested(kind):
        return canonical_primitive(value, kind)
    value = parse_json(value) if isinstance(value, str) else value
    if types.is_struct(kind):
        return tuple((name, canonical(child, kind.field(name).type)) for name, child in value.items())
    if types.is_map(kind):
        return frozenset((canonical(key, kind.key_type), canonical(item, kind.item_type)) for key, item in dict(value).items())
    return tuple(canonical(item, kind.value_type) for item in value)


def canonical_primitive(value, kind):
    if types.is_boolean(kind):
        return {"1": True, "0": False, "true": True, "false": False}.get(value, value)
    if types.is_integer(kind) or types.is_decimal(kind):
        return Decimal(value)
    if types.is_floating(kind):
        number = struct.unpack("f", struct.pack("f", float(value)))[0] if kind == pa.float32() else float(value)
        # Adding zero removes the sign of -0.0, which grouping and partitioning need not keep.
        return repr(number + 0.0)
    if types.is_time(kind):
        return dt.time.fromisoformat(str(value))
    if types.is_temporal(kind):
        return dt.datetime.fromisoformat(str(value)).replace(tzinfo=None)
    if kind == pa.uuid():
        return uuid.UUID(str(value))
    if "binary" in str(kind) and isinstance(value, str):
        return bytes.fromhex(value.removeprefix("\\x"))
    return value


def assert_rows(client, query, expected):
    """The query must return the columns and rows of an Arrow table, in any order."""
    names, found = client.query(query)
    assert names == expected.column_names, query
    kinds = expected.schema.types
    wanted = zip(*(column.to_pylist() for column in expected.columns), strict=True)
    found, wanted = (Counter(tuple(map(canonical, row, kinds, strict=True)) for row in rows) for rows in (found, wanted))
    if found != wanted:
        extra, missing = (sorted(rows, key=lambda row: row[names.index("id")] or 0) for rows in (found - wanted, wanted - found))
        pairs = zip(names, extra[0], missing[0], strict=True) if extra and missing else ()
        detail = {name: (ours, theirs) for name, ours, theirs in pairs if ours != theirs} or (extra or missing)[0]
        raise AssertionError(f"{query}\n{len(extra)} unexpected and {len(missing)} missing rows. The first, found before expected: {detail}")


def visible(history):
    return f"* EXCLUDE ({BALLAST})" if history.has_ballast else "*"


def assert_table(client, history, source, step=None):
    # Leaves do not read files whose rows are only returned to the client.
    assert_rows(client, f"SELECT {visible(history)} FROM {source} ORDER BY id", history.rows(step))


def assert_aggregates(client, source, expected, random):
    """Metadata has counts and bounds, but they may be inexact or include deleted rows."""
    assert client.query(f"SELECT count(*) FROM {source}")[1] == [(str(len(expected)),)], f"count(*) of {source}"
    column = random.choice(list(primitives(expected.schema)))
    values = [value for row in expected.select(column.path[:1]).to_pylist() if (value := column.of(row)) is not None]
    wanted = {"id": pa.array([len(values)])}
    wanted |= {name: pa.array([pick(values, key=rank, default=None)], column.kind) for name, pick in (("low", min), ("high", max))}
    assert_rows(client, f"SELECT count({column.sql}) AS id, min({column.sql}) AS low, max({column.sql}) AS high FROM {source}", pa.table(wanted))


def assert_filter(client, source, condition, ids):
    # Filter pushdown cannot be disabled, but no statistics decide the second form.
    for form in (condition, f"IF({condition}, id, -1) = id"):
        query = f"SELECT count(*), sum(id), sum(id * id) FROM {source} WHERE {form}"
        if [int(value or 0) for value in client.query(query)[1][0]] != [len(ids), sum(ids), sum(value * value for value in ids)]:
            found, wanted = Counter(int(row[0]) for row in client.query(f"SELECT id FROM {source} WHERE {form}")[1]), Counter(ids)
            raise AssertionError(f"{query}\nunexpected ids {sorted(found - wanted)[:20]}, missing ids {sorted(wanted - found)[:20]}")


def assert_filters(client, source, expected, random, count):
    columns, rows = list(primitives(expected.schema)), expected.to_pylist()
    for _ in range(count):
        chosen = predicate(random, columns, rows)
        assert_filter(client, source, chosen.sql, [row["id"] for row in rows if chosen.holds(row)])
