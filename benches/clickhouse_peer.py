"""ClickHouse, embedded by chDB. pip install chdb"""

import argparse
import pathlib
import time

import pyarrow

import shapes

STANDARD_SQL = ("join_use_nulls = 1", "group_by_use_nulls = 1", "aggregate_functions_null_for_empty = 1", "joined_subquery_requires_alias = 0",
                "union_default_mode = 'DISTINCT'", "intersect_default_mode = 'DISTINCT'", "except_default_mode = 'DISTINCT'")
TIMEOUT_SECONDS = 60


class ClickHouse(shapes.ChDB):
    """Fully merged tables, with the settings that give queries their standard meaning."""

    def __init__(self, folder: pathlib.Path, threads: int) -> None:
        super().__init__(argparse.Namespace(work=folder, threads=threads))
        self.session.query(f"SET {', '.join(STANDARD_SQL)}")

    def load(self, table: str, file: pathlib.Path) -> None:
        super().load(table, file)
        self.session.query(f"OPTIMIZE TABLE {table} FINAL")

    def best_time(self, text: str, runs: int, expected: pyarrow.Table) -> float:
        """The seconds of a query after a warm-up, or 0 if it fails or returns other rows. Timed runs discard the rows."""
        self.session.query(f"SET max_execution_time = {TIMEOUT_SECONDS}")
        times = []
        try:
            if not shapes.same(self.query(text), expected):
                return 0
            for _ in range(runs):
                began = time.perf_counter()
                self.run(text)
                times.append(time.perf_counter() - began)
        except (RuntimeError, pyarrow.ArrowInvalid):
            return 0
        return min(times)

    def close(self) -> None:
        self.session.close()
