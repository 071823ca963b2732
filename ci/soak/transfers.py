"""Transfers between accounts at three isolation levels. Every snapshot has the balances and the ledger of exactly its transactions."""

import random
import time
from array import array
from dataclasses import dataclass
from functools import partial

from .client import Client, Row
from .history import History
from .journal import require_rows
from .model import Span
from .workload import Activity, Workload

ACCOUNTS, OPENING_BALANCE = 100, 1000
# The ledger keeps this many transfers of each teller.
LEDGER = 500
LEVELS = ("REPEATABLE READ", "READ COMMITTED", "SERIALIZABLE")


@dataclass(frozen=True)
class Books:
    """The number of a teller's transfers, the last of them, and their total effect on each account."""

    count: int
    last: Row
    changes: array[int]


class Transfers(Workload):
    name = "transfers"

    def __init__(self) -> None:
        self.tellers = [History(f"teller{teller}", Books(0, (), array("i", [0] * ACCOUNTS))) for teller in range(len(LEVELS))]

    def create(self, client: Client) -> None:
        client.sql("CREATE TABLE accounts (id INT PRIMARY KEY, branch INT, amount BIGINT)")
        client.sql(f"INSERT INTO accounts SELECT x, x % 7, {OPENING_BALANCE} FROM generate_series(0, {ACCOUNTS - 1}) g(x)")
        client.sql("CREATE TABLE ledger (teller INT, id BIGINT, payer INT, payee INT, amount BIGINT, PRIMARY KEY (teller, id))")
        for teller in self.tellers:
            teller.create(client)

    def activities(self) -> list[Activity]:
        tellers = [Activity("transfer", 6, partial(self.transfer, teller), contends=True) for teller in range(len(LEVELS))]
        return [*tellers, Activity("transfers total", 5, lambda client, _: self.check_total(client))]

    def transfer(self, teller: int, client: Client, chance: random.Random) -> None:
        history, span = self.tellers[teller], Span(time.time())
        (payer, payee), amount = sorted(chance.sample(range(ACCOUNTS), 2)), chance.choice((-1, 1)) * chance.randint(1, 50)
        with client.transaction(f"BEGIN ISOLATION LEVEL {LEVELS[teller]}"):
            head = history.head(client, span, "FOR UPDATE")
            books = Books(head.state.count + 1, (teller, head.state.count, payer, payee, amount), head.state.changes[:])
            for account, change in ((payer, -amount), (payee, amount)):
                books.changes[account] += change
                client.change(f"UPDATE accounts SET amount = amount + {change} WHERE id = {account}", 1)
            client.change(f"INSERT INTO ledger (teller, id, payer, payee, amount) VALUES {books.last}", 1)
            client.change(f"DELETE FROM ledger WHERE teller = {teller} AND id = {head.state.count - LEDGER}", int(books.count > LEDGER))
            history.commit(client, head, books)

    def check_total(self, client: Client) -> None:
        """Outside a transaction, a query gets its snapshot in another way."""
        require_rows("the total of accounts", client.sql("SELECT count(*), sum(amount) FROM accounts"), [(ACCOUNTS, ACCOUNTS * OPENING_BALANCE)])

    def check(self, client: Client) -> None:
        with client.snapshot() as span:
            heads = [history.head(client, span) for history in self.tellers]
            accounts, ledger = client.sql("SELECT id, amount FROM accounts"), client.sql("SELECT teller, id, payer, payee, amount FROM ledger")
        require_rows("accounts", accounts, [(n, OPENING_BALANCE + sum(head.state.changes[n] for head in heads)) for n in range(ACCOUNTS)])
        expected = []
        for history, version in zip(self.tellers, heads, strict=True):
            for _ in range(min(version.state.count, LEDGER)):
                expected.append(version.state.last)
                version = history.versions[version.parent]
        require_rows("ledger", ledger, expected)
