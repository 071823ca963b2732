"""The columns of Spark's tables, and changes to them that Iceberg and Delta spell alike."""

PRIMITIVES = (
    "id BIGINT, n INT, flag BOOLEAN, i INT, l BIGINT, f FLOAT, d DOUBLE, small DECIMAL(9, 2), medium DECIMAL(18, 6), wide DECIMAL(30, 2), "
    "day DATE, ts TIMESTAMP, s STRING, bytes BINARY"
)
NESTED = "st STRUCT<a: INT, b: STRING, deep: STRUCT<x: FLOAT, y: DATE>>, items ARRAY<STRUCT<p: INT, q: STRING>>, m MAP<STRING, STRUCT<v: INT>>"
ALL = f"{PRIMITIVES}, ntz TIMESTAMP_NTZ, {NESTED}, ints ARRAY<INT>, one INT, other INT, again STRING"
ADDITIONS = [
    ["ADD COLUMN added STRING", "ADD COLUMN st.c BIGINT", "ADD COLUMN items.element.r DATE", "ADD COLUMN late STRUCT<k: INT>"],
    ["ALTER COLUMN s FIRST", "ALTER COLUMN st.deep FIRST"],
]
# A reader that matches columns by name returns wrong values after each of these.
RENAMES = [
    ["RENAME COLUMN one TO swapped", "RENAME COLUMN other TO one", "RENAME COLUMN swapped TO other"],
    ["DROP COLUMN again", "ADD COLUMN again STRING", "DROP COLUMN st.b", "ADD COLUMN st.b STRING"],
    ["RENAME COLUMN st.deep.y TO z", "RENAME COLUMN items.element.q TO renamed", "RENAME COLUMN medium TO `with space`"],
]
PROMOTIONS = [
    ["ALTER COLUMN i TYPE BIGINT", "ALTER COLUMN f TYPE DOUBLE", "ALTER COLUMN small TYPE DECIMAL(20, 2)"],
    [f"ALTER COLUMN {path} TYPE BIGINT" for path in ("st.a", "ints.element", "m.value.v")] + ["ALTER COLUMN st.deep.x TYPE DOUBLE"],
]
# Many row groups and pages, and enough bytes for the leaves.
LARGE, LARGE_ROWS = "id BIGINT, n INT, s STRING, ts TIMESTAMP, ballast BINARY", 50_000
