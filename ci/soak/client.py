"""A session over TLS that moves between the coordinators, and decides which errors are allowed."""

import itertools
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, Self

import pymysql

from .cluster import DATABASE, Cluster, Member
from .journal import DEADLINE, Interrupted, Violation, wait_until
from .model import Span

Row = tuple[Any, ...]

GENERIC, LOCK_TIMEOUT, ROLLED_BACK = 1105, 1205, 1213
DEADLOCK_PREFIX = "Deadlock found when trying to get lock; try restarting transaction: "
CONNECTION_ERRORS = (2003, 2006, 2013)
# The MySQL port reports retryable and fatal errors with the same number.
UNKNOWN_OUTCOME = re.compile("outcome is unknown")
RETRYABLE = re.compile(
    "try again|run the statement again|use another coordinator|this coordinator is (fenced|starting)|is offline|a majority of the"
)
# A mirror refuses reads of a table while it swaps in a new definition, and so does a restore of that moment.
WITHHELD = re.compile("cannot be read until pipeline")
CONFLICT = re.compile("another transaction|deadlock detected|is still committing")
# Seconds after which a session moves to the next coordinator.
SESSION_LIFE = 20
NUMBERS = itertools.count()
DIAGNOSTICS = (
    *(f"SHOW {what}" for what in ("AGGREGATORS", "LEAVES", "PARTITIONS", "REBALANCE STATUS", "ARCHIVE")),
    "SELECT pipeline_name, state, retries, last_error FROM information_schema.PIPELINES",
    "SELECT * FROM information_schema.PROCESSLIST WHERE time > 10 AND info IS NOT NULL",
)


class Client:
    """`contends` allows write conflicts at any time. `restored` is the time of a restored database."""

    def __init__(self, cluster: Cluster, user: str = "root", contends: bool = False, restored: Span | None = None) -> None:
        self.cluster, self.user, self.contends, self.restored = cluster, user, contends, restored
        self.database: str | None = DATABASE
        self.connection: Any = None
        self.turn, self.connected = next(NUMBERS), 0.0
        # An error is tolerated if there was a fault after this time.
        self.last_success = time.time()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self.connection:
            with suppress(pymysql.Error):
                self.connection.close()
        self.connection = None

    def next_coordinator(self) -> Member:
        self.turn += 1
        return self.cluster.coordinators[self.turn % len(self.cluster.coordinators)]

    def connect(self) -> None:
        """Opens a session unless there is a recent one. Call it only between transactions."""
        if self.connection is None or time.time() > self.connected + SESSION_LIFE:
            self.close()
            self.connected = self.last_success = time.time()
            with self.classified("login"):
                self.connection = self.cluster.connect(self.next_coordinator(), self.user, self.database, read_timeout=DEADLINE)

    def is_transient(self, code: int, message: str) -> bool:
        return code in (*CONNECTION_ERRORS, LOCK_TIMEOUT, ROLLED_BACK) or (code == GENERIC and bool(RETRYABLE.search(message)))

    @contextmanager
    def classified(self, statement: str) -> Iterator[None]:
        began, journal = time.time(), self.cluster.journal
        try:
            yield
            self.last_success = began
        except pymysql.Error as error:
            code, message = error.args[0], str(error.args[-1]).removeprefix(DEADLOCK_PREFIX)
            text = f"error {code}: {message}"
            is_conflict = self.contends and code == ROLLED_BACK and bool(CONFLICT.search(message))
            is_unknown = code in CONNECTION_ERRORS or bool(UNKNOWN_OUTCOME.search(message))
            if not is_conflict:
                self.close()
            if time.time() - began >= DEADLINE:
                raise Violation(f"no reply within {DEADLINE} s to {statement[:200]}") from None
            if not is_unknown and not self.is_transient(code, message):
                raise Violation(f"{text}, in {statement[:200]}") from None
            was_withheld = self.restored and WITHHELD.search(message) and journal.was_disturbed(self.restored.latest)
            if not is_conflict and not was_withheld and journal.is_calm(self.last_success):
                raise Violation(f"without a fault, {text}, in {statement[:200]}") from None
            journal.tolerate(text)
            raise Interrupted(text, is_unknown) from None

    def execute(self, statement: str) -> Any:
        if self.connection is None:
            self.connect()
        cursor = self.connection.cursor()
        with self.classified(statement):
            cursor.execute(statement)
        return cursor

    def sql(self, statement: str) -> list[Row]:
        return list(self.execute(statement).fetchall())

    def value(self, query: str) -> Any:
        return self.sql(query)[0][0]

    def records(self, query: str) -> list[dict[str, Any]]:
        cursor = self.execute(query)
        return [{column[0]: value for column, value in zip(cursor.description, row, strict=True)} for row in cursor]

    def change(self, statement: str, rows: int) -> None:
        changed = self.execute(statement).rowcount
        if changed != rows:
            raise Violation(f"changed {changed} rows instead of {rows}: {statement[:200]}")

    @contextmanager
    def transaction(self, begin: str) -> Iterator[None]:
        """Rolls back unless the body commits."""
        self.sql(begin)
        try:
            yield
        except Exception:
            if self.connection:
                with suppress(Interrupted):
                    self.sql("ROLLBACK")
            raise

    @contextmanager
    def snapshot(self) -> Iterator[Span]:
        span = self.restored or Span(time.time())
        with self.transaction("START TRANSACTION READ ONLY"):
            yield span
            self.sql("COMMIT")


class Observer(Client):
    """Reads the state of the cluster through the coordinators that are running."""

    def next_coordinator(self) -> Member:
        candidates = (Client.next_coordinator(self) for _ in self.cluster.coordinators)
        return next((member for member in candidates if not member.is_frozen and not member.is_killed), self.cluster.coordinators[0])

    def leader(self) -> Member | None:
        leaders = [f"{row['Host']}:{row['Port']}" for row in self.records("SHOW AGGREGATORS") if row["Role"] == "leader"]
        return next((member for member in self.cluster.coordinators if member.link.address in leaders), None)

    def is_healthy(self) -> bool:
        nodes = self.records("SHOW AGGREGATORS") + self.records("SHOW LEAVES")
        roles = [row["Role"] for row in self.records(f"SHOW PARTITIONS ON {DATABASE}")]
        is_redundant = len(roles) == 2 * roles.count("Master") == 2 * roles.count("Slave")
        return is_redundant and all(row["State"] == "online" for row in nodes) and self.leader() is not None

    def report_state(self) -> None:
        for query in DIAGNOSTICS:
            with suppress(Interrupted, Violation):
                self.cluster.journal.say("\n  ".join([query, *map(str, self.records(query))]))

    def await_health(self) -> None:
        def is_healthy_everywhere() -> bool:
            for _ in self.cluster.coordinators:
                self.close()
                if not self.is_healthy():
                    return False
            return True

        wait_until("all nodes to be online and all copies in sync", is_healthy_everywhere)
