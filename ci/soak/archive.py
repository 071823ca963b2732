"""The continuous archive, and restores from it on another cluster."""

import random
import time
from contextlib import suppress
from datetime import datetime
from typing import Any

from bank import PRECISION, shown
from seaweed import BUCKET

from .client import Client, Row
from .cluster import DATABASE, Cluster
from .journal import Interrupted, require, require_rows
from .model import Span
from .workload import Workload

LOCATION = f"s3://{BUCKET}/soak"
EARLIER_RESTORES = 4
# SHOW ARCHIVE rounds the lag to this many seconds.
LAG_PRECISION = 0.1


def instant_of(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def contents(client: Client) -> dict[str, list[Row]]:
    return {table: client.sql(f"SELECT * FROM {table}") for (table,) in client.sql("SHOW TABLES")}


class Archive:
    def __init__(self, store: Any, keep: int) -> None:
        self.store, self.keep, self.gaps = store, keep, 0
        self.variables = store.variables | {"AWS_REGION": "us-east-1", "STOA_FILES": f"s3://{BUCKET}/"}

    def start(self, client: Client) -> None:
        client.sql(f"ALTER DATABASE {DATABASE} SET ARCHIVE TO '{LOCATION}' KEEP {self.keep} SECONDS")

    def has_caught_up(self, client: Client, instant: float) -> bool:
        asked = time.time()
        (status,) = client.records("SHOW ARCHIVE")
        return status["State"] == "current" and asked - float(status["Lag_Seconds"]) > instant + LAG_PRECISION

    def check_gaps(self, client: Client, may_have_new: bool) -> None:
        (status,) = client.records("SHOW ARCHIVE")
        before, self.gaps = self.gaps, int(status["Gaps"])
        if self.gaps > before:
            require(may_have_new, f"the archive has a gap: {status['Details']}")
            client.cluster.journal.say(f"the archive has a gap that the manual allows: {status['Details']}")

    def sizes(self) -> list[int]:
        pages = self.store.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix="soak/")
        return [found["Size"] for page in pages for found in page.get("Contents", [])]

    def choose_times(self, client: Client, chance: random.Random, end: float) -> list[float]:
        """Restorable times before `end`."""
        listed = [row for row in client.records(f"SHOW ARCHIVE IN '{LOCATION}'") if row["Kind"] == "window"]
        windows = [(instant_of(row["From"]), min(instant_of(row["To"]), end)) for row in listed if instant_of(row["From"]) < end]
        require(windows, f"the archive has no window before {shown(end)}: {listed}")
        return [chance.uniform(*window) for window in chance.choices(windows, [last - first for first, last in windows], k=EARLIER_RESTORES)]

    def restore(self, cluster: Cluster, workloads: list[Workload], target: str, span: Span, expected: dict[str, list[Row]] | None = None) -> None:
        journal = cluster.journal
        journal.say(f"restoring {target}")
        with Client(cluster) as admin, Client(cluster, restored=span) as client, journal.recording(f"restore of {target}"):
            admin.database = None
            admin.sql(f"RESTORE DATABASE {DATABASE} FROM '{LOCATION}' AT {target}")
            for workload in workloads:
                with journal.recording(f"{workload.name} at {target}"), suppress(Interrupted):
                    workload.check(client)
            if expected:
                with journal.recording(f"contents at {target}"):
                    found = contents(client)
                    for table in sorted({*expected, *found}):
                        require_rows(table, found.get(table, []), expected.get(table, []))
            client.sql("DROP PIPELINE m")
            admin.sql(f"DROP DATABASE {DATABASE} PURGE")

    def check_restores(self, cluster: Cluster, workloads: list[Workload], chance: random.Random, rest: Span, expected: dict[str, list[Row]]) -> None:
        """The database had the rows `expected` throughout `rest`, at the end of which it was lost."""
        self.restore(cluster, workloads, "LATEST", rest, expected)
        with Client(cluster) as admin:
            admin.database = None
            times, verdicts = self.choose_times(admin, chance, rest.earliest), admin.sql(f"CHECK BACKUPS IN '{LOCATION}'")
        for instant in times:
            self.restore(cluster, workloads, f"TIME '{shown(instant)}'", Span(instant - PRECISION, instant + PRECISION))
        require([row[2] for row in verdicts] == ["whole"], f"CHECK BACKUPS: {verdicts}")
