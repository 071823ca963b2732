"""dlt's SQLAlchemy destination: each write disposition, with nested rows and a new column."""

from __future__ import annotations

import os
import tempfile
from datetime import datetime
from decimal import Decimal

from servers import Server

SEEN = datetime(2024, 2, 29, 12, 0, 0, 500)
FIRST = [{"id": 1, "name": "a", "price": Decimal("1.25"), "seen": SEEN, "tags": [{"tag": "x"}]}, {"id": 2, "name": "b", "tags": [{"tag": "y"}]}]
SECOND = [{"id": 2, "name": "c", "added": True, "tags": [{"tag": "z"}]}]
# The disposition of each table, and its names and tags after both loads.
TABLES = {
    "appended": ("append", "abc", "xyz"),
    "replaced": ("replace", "c", "z"),
    "merged": ("merge", "ac", "xz"),
    "history": ({"disposition": "merge", "strategy": "scd2"}, "abc", "xyz"),
}


def run(server: Server) -> None:
    server.sql("CREATE DATABASE dlt")
    with tempfile.TemporaryDirectory() as directory:
        # dlt reads these when it is imported.
        os.environ.update(RUNTIME__DLTHUB_TELEMETRY="false", DLT_DATA_DIR=directory)
        import dlt

        pipeline = dlt.pipeline("shop", destination=dlt.destinations.sqlalchemy(server.url("dlt")), dataset_name="loaded")
        for rows in (FIRST, SECOND):
            pipeline.run([dlt.resource(rows, name=name, write_disposition=how, primary_key="id") for name, (how, _, _) in TABLES.items()])
    for table, (_, names, tags) in TABLES.items():
        assert server.sql(f"SELECT name FROM loaded.{table} ORDER BY 1") == list(zip(names)), table
        assert server.sql(f"SELECT tag FROM loaded.{table}__tags ORDER BY 1") == list(zip(tags)), table
    assert server.sql("SELECT price, seen, added FROM loaded.merged ORDER BY id") == [(Decimal("1.25"), SEEN, None), (None, None, 1)]
    assert server.sql("SELECT name FROM loaded.history WHERE _dlt_valid_to IS NULL") == [("c",)]
