#!/usr/bin/env python3
"""Compares random time zone expressions with PostgreSQL, around daylight saving changes.

usage: time_zones.py --postgres CONNINFO [--stoa target/release/stoa] [--count 200] [--seed 1]

Exits with 1 if any result differs. pip install psycopg pyarrow
"""

import argparse
import random
import subprocess
import sys
import tempfile
from typing import Any

import psycopg
import pyarrow

ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe", "America/Sao_Paulo"]
CHANGES = ["2024-03-31 01:00", "2024-10-27 01:00", "2024-03-10 07:00", "2024-11-03 06:00", "2024-04-06 15:00", "2018-11-04 03:00"]
SPANS = ["24 hours", "1 day", "90 minutes", "1 month", "1 day 2 hours", "-1 month 1 day", "-25 hours", "7 months -3 hours"]
UNITS = ["minute", "hour", "day", "week", "month", "year"]
FORMS = {
    "instant": [
        "({instant} + {span})", "({instant} - {span})", "({span} + {instant})", "date_trunc({unit}, {instant})",
        "date_trunc({unit}, {instant}, {zone})", "({local} AT TIME ZONE {zone})", "CAST({local} AS TIMESTAMPTZ)",
        "date_bin(INTERVAL '50 minutes', {instant}, TIMESTAMPTZ '2001-01-01')", "greatest({instant}, {local})", "coalesce({instant}, {local})",
        "CASE WHEN {instant} < {local} THEN {instant} ELSE {local} END", "to_timestamp(extract(epoch FROM {instant}))",
        "make_timestamptz(2024, 10, 27, id % 24, 30, 0)", "make_timestamptz(2024, 3, 10, id % 24, 30, 0, {zone})",
    ],
    "local": [
        "({instant} AT TIME ZONE {zone})", "CAST({instant} AS TIMESTAMP)", "({local} + {span})", "timezone({zone}, {instant})",
        "CAST(CAST({instant} AS DATE) AS TIMESTAMP)",
    ],
    "span": ["span", "({instant} - t)", *(f"INTERVAL '{span}'" for span in SPANS)],
    "result": [
        "{instant} AT TIME ZONE 'UTC'", "{local}", "to_char({instant}, 'YYYY-MM-DD HH24:MI OF')", "{instant} <= {local}",
        "CAST(extract(hour FROM {instant}) AS INT)", "CAST(extract(epoch FROM {instant} - {instant}) AS BIGINT)",
    ],
    "unit": [f"'{unit}'" for unit in UNITS],
    "zone": [f"'{zone}'" for zone in ZONES],
}
COLUMNS = {"instant": "t", "local": "wall", "span": "span"}


class Expressions:
    """Fills each placeholder of a form with a new random expression."""

    def __init__(self, rng: random.Random, depth: int) -> None:
        self.rng, self.depth = rng, depth

    def __getitem__(self, kind: str) -> str:
        if self.depth <= 0 and kind in COLUMNS:
            return COLUMNS[kind]
        return self.rng.choice(FORMS[kind]).format_map(Expressions(self.rng, self.depth - 1))


def table(rng: random.Random) -> str:
    times = [(change, minutes) for change in CHANGES for minutes in (-1470, -1410, -90, -30, 0, 30, 90, 1410, 1470)]
    rows = (
        f"({i}, TIMESTAMPTZ '{change}+00' + INTERVAL '{minutes} minutes', TIMESTAMP '{change}' + INTERVAL '{minutes + 60} minutes', "
        f"'{rng.choice(SPANS)}')" for i, (change, minutes) in enumerate(times)
    )
    return f"TABLE e (id INT, t TIMESTAMPTZ, wall TIMESTAMP, span INTERVAL); INSERT INTO e VALUES {', '.join(rows)}"


def stoa_values(command: list[str], zone: str, query: str) -> list[Any]:
    done = subprocess.run([*command, f"SET TIME ZONE '{zone}'; {query}"], capture_output=True, check=False)
    return [done.stderr.decode()] if done.returncode else list(pyarrow.ipc.open_stream(done.stdout).read_all().column(0).to_pylist())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--postgres", required=True)
    parser.add_argument("--stoa", default="target/release/stoa")
    parser.add_argument("--count", type=int, default=200)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    rng, different = random.Random(args.seed), 0
    with tempfile.TemporaryDirectory() as data, psycopg.connect(args.postgres, autocommit=True) as postgres:
        command, definition = [args.stoa, "sql", "--data", data, "--format", "arrow", "-c"], table(rng)
        subprocess.run([*command, f"CREATE {definition}"], check=True, capture_output=True)
        postgres.execute(f"CREATE TEMPORARY {definition}")
        for _ in range(args.count):
            zone, query = rng.choice(ZONES), f"SELECT {Expressions(rng, rng.randint(2, 4))['result']} FROM e ORDER BY id"
            postgres.execute(f"SET TIME ZONE '{zone}'")
            mine, expected = stoa_values(command, zone, query), [row[0] for row in postgres.execute(query)]
            if mine != expected:
                different += 1
                pairs = enumerate(zip(mine, expected, strict=False))
                print(zone, query, next((f"row {i}: {a} instead of {b}" for i, (a, b) in pairs if a != b), "wrong row count"), sep="\n  ")
    print(f"{args.count - different} of {args.count} expressions agree")
    sys.exit(different > 0)


if __name__ == "__main__":
    main()
