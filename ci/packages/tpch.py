"""Loads TPC-H from Parquet files through the installed Python package, runs the 22 queries and checks the answers as `stoa tpch` does."""

import argparse
import importlib
import math
import sys
from decimal import Decimal
from pathlib import Path

TPCH = Path(__file__).resolve().parents[2] / "datasets/tpch"


def is_same(found: object, expected: str) -> bool:
    if found is None:
        return expected in ("", '""')
    if isinstance(found, float):
        return math.isclose(found, float(expected), rel_tol=1e-9)
    if isinstance(found, Decimal):
        return found == Decimal(expected)
    return str(found) == expected


def first_difference(rows: list[tuple[object, ...]], answer: Path) -> str | None:
    lines = answer.read_text(encoding="utf-8").splitlines()[1:]
    if len(rows) != len(lines):
        return f"{len(rows)} rows instead of {len(lines)}"
    for row, line in zip(rows, lines, strict=True):
        fields = line.split("|")
        if len(row) != len(fields) or not all(map(is_same, row, fields, strict=True)):
            return f"{row} instead of {line}"
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", required=True)
    parser.add_argument("--parquet", type=Path, required=True, help="the folder with a file for each table")
    parser.add_argument("--data", required=True, help="a new data directory")
    args = parser.parse_args()
    wrong = 0
    with importlib.import_module("stoa").connect(args.data) as connection:
        for table in sorted(TPCH.glob("tables/*.sql")):
            connection.execute(table.read_text(encoding="utf-8"))
            connection.execute(f"INSERT INTO {table.stem} SELECT * FROM '{args.parquet / table.stem}.parquet'")
        for name in (f"q{number:02}" for number in range(1, 23)):
            rows = connection.execute((TPCH / f"queries/{name}.sql").read_text(encoding="utf-8")).fetchall()
            difference = first_difference(rows, TPCH / f"answers/sf{args.scale}/{name}.csv")
            print(f"{name}: {difference or 'correct'}")
            wrong += difference is not None
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
