"""Transfers between accounts, and the checks of a restored copy."""

import random
import threading
import time
from contextlib import suppress
from datetime import UTC, datetime

import pymysql
from harness import eventually

ACCOUNTS, BALANCE, CLIENTS = 40, 1000, 3
# The documented precision of a time on a cluster, in seconds.
PRECISION = 0.05


def shown(instant):
    return datetime.fromtimestamp(instant, UTC).strftime("%Y-%m-%d %H:%M:%S.%f+00")


def retry(stoa, sql):
    """Runs a statement until it succeeds, and returns its rows."""
    deadline = time.monotonic() + 120
    while True:
        try:
            return stoa.sql(sql)
        except pymysql.Error:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def status(stoa):
    names = ("database", "location", "archive", "state", "lag", "from", "to", "gaps", "keep", "details")
    return dict(zip(names, retry(stoa, "SHOW ARCHIVE")[0], strict=True))


class Bank:
    """Each transfer changes two balances and adds a row to `transfers`."""

    def __init__(self, stoa, bucket, keep=""):
        self.stoa, self.bucket, self.begun, self.acknowledged, self.is_open = stoa, bucket, {}, {}, True
        stoa.sql("CREATE TABLE accounts (id INT PRIMARY KEY, balance BIGINT)")
        stoa.sql("CREATE TABLE transfers (id BIGINT PRIMARY KEY, payer INT, payee INT, amount INT)")
        stoa.sql(f"INSERT INTO accounts SELECT x, {BALANCE} FROM generate_series(1, {ACCOUNTS}) g(x)")
        stoa.sql(f"ALTER DATABASE SET ARCHIVE TO '{bucket.url}' {keep}")
        self.start = time.time()
        self.clients = [threading.Thread(target=self.transfer, args=(client,), daemon=True) for client in range(CLIENTS)]

    def __enter__(self):
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        self.is_open = False
        for client in self.clients:
            client.join()

    def transfer(self, client):
        chance, number = random.Random(client), client
        while self.is_open:
            with suppress(pymysql.Error, StopIteration), self.stoa.server.connect("stoa", ssl_disabled=True, read_timeout=20) as connection:
                while self.is_open:
                    number += CLIENTS
                    (payer, payee), amount = sorted(chance.sample(range(1, ACCOUNTS + 1), 2)), chance.randint(-50, 50)
                    connection.query("BEGIN")
                    connection.query(f"UPDATE accounts SET balance = balance - {amount} WHERE id = {payer}")
                    connection.query(f"UPDATE accounts SET balance = balance + {amount} WHERE id = {payee}")
                    connection.query(f"INSERT INTO transfers (id, payer, payee, amount) VALUES ({number}, {payer}, {payee}, {amount})")
                    self.begun[number] = time.time()
                    connection.query("COMMIT")
                    self.acknowledged[number] = time.time()
                    time.sleep(0.02)
            time.sleep(0.05)

    def await_transfers(self, count=30):
        goal = len(self.acknowledged) + count
        eventually(lambda: len(self.acknowledged) >= goal, timeout=120)

    def check(self, stoa, instant, target=None, has_more=lambda database: None):
        """Restores a time. The books must balance, with all earlier transfers and no later one."""
        stoa.sql(f"RESTORE DATABASE stoa AS copy FROM '{self.bucket.url}' AT {target or f'TIME {shown(instant)!r}'}")
        transfers = stoa.sql("SELECT id, payer, payee, amount FROM copy.transfers")
        balances = dict.fromkeys(range(1, ACCOUNTS + 1), BALANCE)
        for _, payer, payee, amount in transfers:
            balances[payer] -= amount
            balances[payee] += amount
        assert dict(stoa.sql("SELECT id, balance FROM copy.accounts")) == balances, shown(instant)
        found = {row[0] for row in transfers}
        missing = {number: instant - at for number, at in self.acknowledged.copy().items() if at < instant - PRECISION and number not in found}
        later = {number: self.begun[number] - instant for number in found if self.begun[number] > instant + PRECISION and not target}
        assert (missing, later) == ({}, {}), shown(instant)
        has_more("copy")
        stoa.sql("DROP DATABASE copy PURGE")
