"""A mirror of PostgreSQL. Every snapshot has all tables as they were after one transaction of the source."""

import itertools
import random
from typing import Any

from .client import Client
from .journal import require, require_rows, wait_until
from .model import Timeline
from .workload import Activity, Workload, require_running

ITEMS, DEPOTS, KEPT = 2000, 10, 1000
TABLES = ("stock", "depots", "movements", "progress")
TOTALS = f"SELECT movements, {', '.join(f'(SELECT coalesce(sum(amount), 0) FROM {table})' for table in TABLES[:3])} FROM progress"
SCHEMA = (
    "CREATE TABLE stock (id int PRIMARY KEY, depot int, amount int)",
    "CREATE TABLE depots (id int PRIMARY KEY, amount int)",
    "CREATE TABLE movements (id int PRIMARY KEY, amount int)",
    "CREATE TABLE progress (id int PRIMARY KEY, movements int)",
    f"INSERT INTO stock SELECT x, x % {DEPOTS}, 0 FROM generate_series(0, {ITEMS - 1}) x",
    f"INSERT INTO depots SELECT x, 0 FROM generate_series(0, {DEPOTS - 1}) x",
    "INSERT INTO progress VALUES (0, 0)",
)
# The mirror follows some of these in place, and copies the table again for the others.
SCHEMA_CHANGES = (
    ("ALTER TABLE stock ADD note int DEFAULT 7", "ALTER TABLE depots ALTER amount TYPE bigint"),
    ("ALTER TABLE stock DROP note", "ALTER TABLE movements ADD noise float DEFAULT random()"),
    ("ALTER TABLE movements DROP noise", "ALTER TABLE stock ALTER amount TYPE bigint"),
    ("ALTER TABLE depots ALTER amount TYPE int", "ALTER TABLE stock ALTER amount TYPE int"),
)


class Mirror(Workload):
    name = "mirror"

    def __init__(self, source: Any) -> None:
        self.source, self.connection = source, source.connect()
        # The total of each depot after each number of movements.
        self.states = [(0,) * DEPOTS]
        self.sent, self.committed, self.seen = Timeline(), Timeline(), Timeline()
        self.schema_changes = itertools.cycle(SCHEMA_CHANGES)

    def create(self, client: Client) -> None:
        self.source.sql(*SCHEMA)
        client.sql(self.source.mirror(None).statement())
        client.sql("START PIPELINE m")
        wait_until("the first copy of the mirror", lambda: self.is_streaming(client))

    def activities(self) -> list[Activity]:
        return [Activity("mirror source", 15, self.move, user=None), Activity("mirror totals", 5, lambda client, _: self.check_totals(client))]

    def move(self, _: Client, chance: random.Random) -> None:
        number, item, amount = len(self.states), chance.randrange(ITEMS), chance.randint(1, 99)
        self.states.append(tuple(total + amount * (depot == item % DEPOTS) for depot, total in enumerate(self.states[-1])))
        self.sent.advance(number)
        with self.connection.transaction():
            self.connection.execute(
                f"UPDATE stock SET amount = amount + {amount} WHERE id = {item};"
                f"UPDATE depots SET amount = amount + {amount} WHERE id = {item % DEPOTS};"
                f"INSERT INTO movements (id, amount) VALUES ({number}, {amount});"
                f"DELETE FROM movements WHERE id = {number - KEPT};"
                f"UPDATE progress SET movements = {number}"
            )
        self.committed.advance(number)

    def change_schema(self) -> None:
        self.source.sql(*next(self.schema_changes))

    def check_totals(self, client: Client) -> None:
        """Cheap enough to run often, and so to notice a brief inconsistency."""
        ((number, *found),) = client.sql(TOTALS)
        total, kept = sum(self.states[number]), sum(self.states[number]) - sum(self.states[max(number - KEPT, 0)])
        require(found == [total, total, kept], f"at transaction {number}, the totals are {found} instead of {[total, total, kept]}")

    def check(self, client: Client) -> None:
        with client.snapshot() as span:
            number = client.value("SELECT movements FROM progress")
            stock = client.sql("SELECT depot, count(*), sum(amount) FROM stock GROUP BY depot")
            depots = client.sql("SELECT id, amount FROM depots")
            movements = client.sql("SELECT count(*), coalesce(max(id), 0), coalesce(sum(amount), 0) FROM movements")
        low, high, first = self.seen.at(span.earliest), self.sent.at(span.latest), max(number - KEPT, 0)
        require(low <= number <= high, f"the mirror is at transaction {number}, but must be between {low} and {high}")
        self.seen.advance(number)
        totals = list(enumerate(self.states[number]))
        require_rows(f"stock at transaction {number}", stock, [(depot, ITEMS // DEPOTS, total) for depot, total in totals])
        require_rows(f"depots at transaction {number}", depots, [*totals])
        require_rows(f"movements at transaction {number}", movements, [(number - first, number, sum(self.states[number]) - sum(self.states[first]))])

    def is_streaming(self, client: Client) -> bool:
        require_running(client, "m")
        return client.sql("SELECT phase FROM information_schema.PIPELINES_TABLES") == [("Streaming",)] * len(TABLES)

    def has_caught_up(self, client: Client, instant: float) -> bool:
        return self.is_streaming(client) and client.value("SELECT movements FROM progress") >= self.committed.at(instant)

    def check_at_rest(self, client: Client) -> None:
        self.check(client)
        for table in TABLES:
            require_rows(table, client.sql(f"SELECT * FROM {table}"), self.source.sql(f"SELECT * FROM {table}"))
        require(len(self.source.slots()) == 1, f"the source has the replication slots {self.source.slots()}")
