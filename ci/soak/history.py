"""The transactions of one writer, as a tree of versions.

Each transaction reads the writer's row in the table `heads` and stores its own number there. That row therefore tells exactly which
transactions a snapshot contains, including those whose outcome the writer never learned.
"""

from dataclasses import dataclass, field

from .client import Client
from .journal import require
from .model import Span, Timeline, Write

HEADS = "CREATE TABLE IF NOT EXISTS heads (writer VARCHAR(20) PRIMARY KEY, version BIGINT NOT NULL)"


@dataclass
class Version[State]:
    number: int
    parent: int
    state: State
    write: Write = field(default_factory=Write)


class History[State]:
    def __init__(self, writer: str, initial: State) -> None:
        self.writer, self.versions, self.acknowledged = writer, [Version(0, 0, initial, Write(began=0))], Timeline()

    def create(self, client: Client) -> None:
        client.sql(HEADS)
        client.sql(f"INSERT INTO heads VALUES ('{self.writer}', 0)")

    def head(self, client: Client, span: Span, locking: str = "") -> Version[State]:
        """The version that the open transaction sees. It must descend from the last one that was acknowledged before."""
        rows = client.sql(f"SELECT version FROM heads WHERE writer = '{self.writer}' {locking}")
        require(len(rows) == 1, f"{self.writer} has the heads {rows}")
        head, needed = self.versions[rows[0][0]], self.acknowledged.at(span.earliest)
        head.write.check(f"transaction {head.number} of {self.writer}", True, span)
        ancestor = head
        while ancestor.number > needed:
            ancestor = self.versions[ancestor.parent]
        require(ancestor.number == needed, f"the acknowledged transaction {needed} of {self.writer} is missing from version {head.number}")
        return head

    @property
    def next_number(self) -> int:
        return len(self.versions)

    def commit(self, client: Client, parent: Version[State], state: State) -> None:
        version = Version(self.next_number, parent.number, state)
        self.versions.append(version)
        client.change(f"UPDATE heads SET version = {version.number} WHERE writer = '{self.writer}'", 1)
        with version.write.committing(f"transaction {version.number} of {self.writer}"):
            client.sql("COMMIT")
        self.acknowledged.advance(version.number)
