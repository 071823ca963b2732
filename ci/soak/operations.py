"""What an administrator does to a running cluster. A fault can interrupt any statement, so each can be repeated."""

import random
import re
from collections.abc import Callable

from .client import GENERIC, Client, Observer
from .cluster import DATABASE, Cluster, Member, victims
from .journal import Interrupted, wait_until
from .mirror import Mirror

# Before the first split.
PARTITIONS = 3
TABLES = ("accounts", "ledger", "orders", "clicks", "leases")
# Each table alternates between the two statements of a pair.
INSTANT = [("ALTER TABLE {} ADD COLUMN IF NOT EXISTS note INT DEFAULT 7 FIRST", "ALTER TABLE {} DROP COLUMN IF EXISTS note")]
REBUILDING = [
    ("ALTER TABLE {} SORT KEY (amount)", "ALTER TABLE {} SORT KEY (id)"),
    # ALTER COLUMN TYPE refuses this while the column is the sort key.
    ("ALTER TABLE {} MODIFY amount DECIMAL(18, 0)", "ALTER TABLE {} MODIFY amount BIGINT"),
    ("ALTER TABLE {} SHARD KEY (id)", "ALTER TABLE {} SHARD KEY ()"),
]
INDEXING = [("CREATE INDEX IF NOT EXISTS by_amount ON {} (amount)", "DROP INDEX IF EXISTS by_amount ON {}")]
# The manual requires online leaves for these operations.
REFUSALS = re.compile("requires an online leaf in availability group|cannot split .*(not online|not a synchronized|no master|is receiving)")
# REMOVE LEAF moves partitions only from an online leaf.
UNDRAINED = re.compile(r"leaf (\S+) has .*: move them first")
SPLIT = "split partitions"
MOVING = ("rebalance", "replace a leaf", SPLIT)


def leaf_state(client: Client, address: str) -> str | None:
    return next((row["State"] for row in client.records("SHOW LEAVES") if f"{row['Host']}:{row['Port']}" == address), None)


class Administrator(Client):
    def is_transient(self, code: int, message: str) -> bool:
        if undrained := UNDRAINED.search(message):
            with Observer(self.cluster) as observer:
                return leaf_state(observer, undrained[1]) != "online"
        return super().is_transient(code, message) or (code == GENERIC and bool(REFUSALS.search(message)))


class Operations:
    def __init__(self, cluster: Cluster, mirror: Mirror, chance: random.Random) -> None:
        self.cluster, self.chance = cluster, chance
        self.partitions = PARTITIONS
        self.applied: set[str] = set()
        self.replaced: tuple[Member, Member] | None = None
        self.kinds: dict[str, Callable[[], None]] = {
            "rebalance": self.rebalance,
            "replace a leaf": self.replace_leaf,
            SPLIT: self.split,
            "alter tables instantly": lambda: self.alter(INSTANT),
            "rebuild tables": lambda: self.alter(REBUILDING),
            "change indexes": lambda: self.alter(INDEXING),
            "alter the mirror's source": mirror.change_schema,
        }

    def run(self, statement: str, is_done: Callable[[Client], bool] = lambda _: False) -> None:
        def attempt() -> bool:
            with Administrator(self.cluster) as client:
                if not is_done(client):
                    client.sql(statement)
            return True

        self.cluster.journal.say(f"  {statement}")
        wait_until(statement, attempt)

    def rebalance(self) -> None:
        self.run(f"REBALANCE PARTITIONS ON {DATABASE}")

    def replace_leaf(self) -> None:
        def is_removed(client: Client) -> bool:
            state = leaf_state(client, old.link.address)
            if state not in (None, "online"):
                raise Interrupted(f"{old.name} is {state}", may_have_committed=False)
            return state is None

        old = self.chance.choice(victims(self.cluster.leaves))
        new = self.cluster.start_member(old.name, old.group)
        self.run(f"ADD LEAF '{new.link.address}' INTO GROUP {new.group}", lambda client: leaf_state(client, new.link.address) is not None)
        self.rebalance()
        self.run(f"REMOVE LEAF '{old.link.address}'", is_removed)
        self.replaced = old, new

    def retire_replaced_leaf(self) -> None:
        """Call it after the concurrent fault, which may restart that leaf."""
        if self.replaced:
            (old, new), self.replaced = self.replaced, None
            self.cluster.leaves[self.cluster.leaves.index(old)] = new
            old.destroy()

    def split(self) -> None:
        def count(client: Client) -> int:
            return len({row["Ordinal"] for row in client.records(f"SHOW PARTITIONS ON {DATABASE}")})

        self.run(f"ALTER DATABASE {DATABASE} SPLIT PARTITIONS", lambda client: count(client) > self.partitions)
        self.partitions *= 2

    def alter(self, pairs: list[tuple[str, str]]) -> None:
        for table in self.chance.sample(TABLES, 3):
            change, reverse = (statement.format(table) for statement in self.chance.choice(pairs))
            self.run(reverse if change in self.applied else change)
            self.applied ^= {change}
