"""Random rows for an Arrow schema. A batch has few distinct values per column, so that its statistics can prune it."""

import datetime as dt
import math
import uuid
from decimal import Context, Decimal

import pyarrow as pa
from pyarrow import types

EPOCH = dt.datetime(1970, 1, 1)
# Stoa's leaves read inputs of 4 MiB or more. This column makes a table that large, and is never compared.
BALLAST, BALLAST_BYTES = "ballast", 7 << 20
STRINGS = ["", "a", "ab", "abc", "b", "Z", "a b", "a+b", "a/b", "x=1", "50%", "%2F", "it's", "a:b#c?", "null", "é", "éa", "日本語", "😀😀😀"]
# Iceberg truncates bounds to 16 characters, Delta on Spark to 32, and Parquet writers to 64 bytes.
STRINGS += ["p" * length + end for length in (15, 31, 70) for end in ("a", "zz", "é😀")]
MOMENTS = [EPOCH, dt.datetime(1969, 12, 1), dt.datetime(1969, 1, 1), dt.datetime(1931, 5, 7, 3), dt.datetime(2024, 3, 1), dt.datetime(2025, 1, 1)]
MICROSECONDS = [0, 0, -1, 1, 999, 661_223, -661_223, 3_600_000_000, -3_600_000_001, 86_400_000_000, -86_400_000_000, 3_456_000_661_223]


def scalar(random, kind):
    if types.is_boolean(kind):
        return random.random() < 0.5
    if types.is_integer(kind):
        limit = 1 << (kind.bit_width - 1)
        # Iceberg's truncate transform overflows near the minimum.
        return random.choice([0, -1, 10, -10, limit - 1, 20 - limit, random.randrange(20 - limit, limit), *random.sample(range(-99, 99), 5)])
    if types.is_floating(kind):
        value = random.choice([0.0, -0.0, 0.1, math.nan, math.inf, -math.inf, 1e30, *(random.uniform(-99, 99) for _ in range(7))])
        return pa.scalar(value, kind).as_py()
    if types.is_decimal(kind):
        limit = 10 ** random.choice([2, kind.precision - 1, kind.precision - 1])
        return Decimal(random.randrange(-limit, limit)).scaleb(-kind.scale, Context(prec=38))
    if types.is_temporal(kind):
        moment = random.choice(MOMENTS) + dt.timedelta(microseconds=random.choice(MICROSECONDS))
        if types.is_timestamp(kind):
            return moment.replace(tzinfo=dt.UTC if kind.tz else None)
        return moment.date() if types.is_date(kind) else moment.time()
    if kind == pa.uuid():
        return uuid.UUID(int=random.getrandbits(128)).bytes
    if types.is_fixed_size_binary(kind):
        return random.randbytes(kind.byte_width)
    if types.is_binary(kind) or types.is_large_binary(kind):
        return random.choice([b"", b"\0", b"ab", b"\xff" * 20, random.randbytes(3), random.randbytes(20)])
    return random.choice(STRINGS)


def generator(random, field):
    """A function that returns values of `field`."""
    kind, nulls = field.type, random.choice([0, 0, 0, 0, 0.3, 0.3, 0.3, 1]) if field.nullable else 0
    if types.is_struct(kind):
        children = {child.name: generator(random, child) for child in kind}
        return lambda: None if random.random() < nulls / 2 else {name: child() for name, child in children.items()}
    if types.is_map(kind):
        item, keys = generator(random, kind.item_field), list(dict.fromkeys(scalar(random, kind.key_type) for _ in range(3)))
        return lambda: None if random.random() < nulls / 2 else [(key, item()) for key in keys[: random.randrange(4)]]
    if types.is_list(kind) or types.is_large_list(kind):
        item = generator(random, kind.value_field)
        return lambda: None if random.random() < nulls / 2 else [item() for _ in range(random.randrange(4))]
    pool = [scalar(random, kind) for _ in range(random.randint(1, 3))]
    return lambda: None if random.random() < nulls else random.choice(pool)


def column(random, field, ids):
    if field.name == "id":
        return pa.array(ids, field.type)
    if field.name == BALLAST:
        return pa.array([random.randbytes(BALLAST_BYTES // len(ids)) if ids[0] == 0 else None for _ in ids], field.type)
    value = generator(random, field)
    return pa.array([value() for _ in ids], field.type)


class Batches:
    """Batches whose column `id` counts from 0. The first has all the ballast."""

    def __init__(self, random):
        self.random, self.rows = random, 0

    def next(self, schema, rows=12):
        ids = range(self.rows, self.rows + rows)
        self.rows += rows
        return pa.table([column(self.random, field, ids) for field in schema], schema=schema)
