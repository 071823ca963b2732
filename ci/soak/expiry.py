"""Autocommit writes to a table with a TTL. Rows stay until they expire, then go, and each write takes effect at most once."""

import bisect
import random
import time
from dataclasses import dataclass, field

from bank import shown

from .client import Client
from .journal import require
from .model import Span, Write
from .workload import Activity, Workload

BATCH = 20
# In seconds. A renewal adds EXTENSION to the life of a batch.
SHORTEST_LIFE, LONGEST_LIFE, EXTENSION = 10, 60, 30


@dataclass
class Batch:
    created: float
    expires: float
    insert: Write = field(default_factory=Write)
    renewal: Write = field(default_factory=Write)
    # Whether the renewal reported that it found the rows.
    is_renewed: bool = False

    def check(self, number: int, found: tuple[int, int, int] | None, span: Span) -> None:
        what = f"batch {number} of leases"
        if found:
            require(found in ((BATCH, 0, 0), (BATCH, 1, 1)), f"{what} has (rows, least renewals, most renewals) = {found}")
            self.insert.check(what, True, span)
            # A renewal that overtakes an insert of unknown outcome finds no rows.
            if found[1] or self.insert.acknowledged < self.renewal.began:
                self.renewal.check(f"the renewal of {what}", bool(found[1]), span)
        elif span.latest < self.expires + EXTENSION * (self.is_renewed and self.renewal.acknowledged < span.earliest):
            self.insert.check(f"the unexpired {what}", False, span)


class Expiry(Workload):
    name = "ttl"

    def __init__(self) -> None:
        self.batches: list[Batch] = []

    def create(self, client: Client) -> None:
        client.sql("CREATE TABLE leases (id BIGINT PRIMARY KEY, batch INT, amount BIGINT, expires TIMESTAMPTZ) TTL expires")

    def activities(self) -> list[Activity]:
        return [Activity("ttl insert", 4, self.insert), Activity("ttl renewal", 1, self.renew)]

    def insert(self, client: Client, chance: random.Random) -> None:
        number, batch = len(self.batches), Batch(time.time(), time.time() + chance.uniform(SHORTEST_LIFE, LONGEST_LIFE))
        self.batches.append(batch)
        values = ", ".join(f"({number * BATCH + row}, {number}, 0, '{shown(batch.expires)}')" for row in range(BATCH))
        with batch.insert.committing(f"batch {number} of leases"):
            client.change(f"INSERT INTO leases (id, batch, amount, expires) VALUES {values}", BATCH)

    def since(self, instant: float) -> range:
        return range(bisect.bisect(self.batches, instant, key=lambda batch: batch.created), len(self.batches))

    def renew(self, client: Client, chance: random.Random) -> None:
        """Renews the batch that expires next or has just expired, to race with the deletion. `amount` counts the renewals."""
        candidates = [number for number in self.since(time.time() - LONGEST_LIFE) if self.batches[number].renewal.began > time.time()]
        if not candidates:
            return
        target = time.time() + chance.uniform(-3, 10)
        number = min(candidates, key=lambda number: abs(self.batches[number].expires - target))
        batch, changes = self.batches[number], f"amount = amount + 1, expires = expires + INTERVAL {EXTENSION} SECOND"
        with batch.renewal.committing(f"the renewal of batch {number} of leases"):
            changed = client.execute(f"UPDATE leases SET {changes} WHERE batch = {number}").rowcount
        require(changed in (0, BATCH), f"the renewal of batch {number} of leases changed {changed} rows")
        batch.is_renewed = changed == BATCH

    def check(self, client: Client) -> None:
        with client.snapshot() as span:
            found = {row[0]: row[1:] for row in client.sql("SELECT batch, count(*), min(amount), max(amount) FROM leases GROUP BY batch")}
        for number in {*found, *self.since(span.earliest - LONGEST_LIFE - EXTENSION)}:
            self.batches[number].check(number, found.get(number), span)

    def has_caught_up(self, client: Client, instant: float) -> bool:
        return not client.value(f"SELECT count(*) FROM leases WHERE expires < '{shown(instant)}'")
