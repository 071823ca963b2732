"""A Kafka pipeline into a table without a key. Every snapshot has a gapless range of each partition, with each message once."""

import json
import random
from dataclasses import dataclass, field
from typing import Any

from .client import Client
from .journal import require
from .model import Timeline
from .workload import Activity, Workload, require_running

PARTITIONS, BATCH = 4, 25
# Older messages are deleted from the table, but only after a check has seen them.
KEPT = 5000
SUMMARY = "SELECT part, min(id), max(id) + 1, count(*), count(DISTINCT id), sum(amount) FROM clicks GROUP BY part"


def amount(partition: int, number: int) -> int:
    return (number * 7919 + partition) % 1000


@dataclass
class Partition:
    """Numbers of messages, counted from the start of the partition."""

    sent: Timeline = field(default_factory=Timeline)
    acknowledged: Timeline = field(default_factory=Timeline)
    seen: Timeline = field(default_factory=Timeline)
    deleting: Timeline = field(default_factory=Timeline)
    deleted: Timeline = field(default_factory=Timeline)


class Kafka(Workload):
    name = "kafka"

    def __init__(self, brokers: Any) -> None:
        self.brokers, self.topic = brokers, brokers.new_topic(PARTITIONS)
        self.partitions = [Partition() for _ in range(PARTITIONS)]

    def create(self, client: Client) -> None:
        client.sql("CREATE TABLE clicks (part INT, id BIGINT, amount BIGINT)")
        source, fields = self.brokers.source(self.topic), "part <- part, id <- id, amount <- amount"
        client.sql(f"CREATE PIPELINE clicks AS LOAD DATA {source} BATCH_INTERVAL 500 INTO TABLE clicks FORMAT JSON ({fields})")
        client.sql("START PIPELINE clicks")

    def activities(self) -> list[Activity]:
        return [Activity("kafka produce", 8, self.produce, user=None), Activity("kafka trim", 0.5, self.trim)]

    def produce(self, _: Client, chance: random.Random) -> None:
        part = chance.randrange(PARTITIONS)
        partition = self.partitions[part]
        numbers = range(partition.sent.last, partition.sent.last + BATCH)
        partition.sent.advance(numbers.stop)
        self.brokers.produce(self.topic, [json.dumps({"part": part, "id": n, "amount": amount(part, n)}) for n in numbers], part)
        partition.acknowledged.advance(numbers.stop)

    def trim(self, client: Client, chance: random.Random) -> None:
        part = chance.randrange(PARTITIONS)
        partition = self.partitions[part]
        # A short run deletes too.
        end = max(partition.seen.last - KEPT, min(partition.seen.last // 4, KEPT))
        partition.deleting.advance(end)
        client.sql(f"DELETE FROM clicks WHERE part = {part} AND id >= {partition.deleted.last} AND id < {end}")
        partition.deleted.advance(end)

    def check(self, client: Client) -> None:
        with client.snapshot() as span:
            found = {row[0]: row[1:] for row in client.sql(SUMMARY)}
        require(found.keys() <= set(range(PARTITIONS)), f"clicks has the partitions {list(found)}")
        for part, partition in enumerate(self.partitions):
            first, end, count, distinct, total = found.get(part, (0, 0, 0, 0, 0))
            what = f"partition {part} has {count} rows with {distinct} of the messages from {first} to {end}"
            require(count == distinct == end - first, what)
            require(total == sum(amount(part, number) for number in range(first, end)), f"{what}, and the wrong sum {total}")
            low, high = partition.deleted.at(span.earliest), partition.deleting.at(span.latest)
            require(low <= first <= high, f"{what}, but must start between {low} and {high}")
            low, high = partition.seen.at(span.earliest), partition.sent.at(span.latest)
            require(low <= end <= high, f"{what}, but must end between {low} and {high}")
            partition.seen.advance(end)

    def has_caught_up(self, client: Client, instant: float) -> bool:
        require_running(client, "clicks")
        ends = {part: end for part, end in client.sql("SELECT part, max(id) + 1 FROM clicks GROUP BY part")}
        return all(ends.get(part, 0) >= partition.acknowledged.at(instant) for part, partition in enumerate(self.partitions))
