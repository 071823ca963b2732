"""The five transactions of TPC-C (clauses 2.4 to 2.8), sent as text, one statement at a time and without think times."""

import collections
import dataclasses
import random
import time
from collections.abc import Callable
from typing import Any

import pymysql

from oltp.population import DISTRICTS, Size

# A row changed after the snapshot (MariaDB), a lock wait timeout, and a deadlock or write conflict.
CONFLICTS = (1020, 1205, 1213)


class UnknownItem(Exception):
    """The rollback that the specification requires of 1% of new orders."""


@dataclasses.dataclass
class Tally:
    """`completed` includes the required rollbacks. `effects` counts committed orders, payments and delivered orders."""

    completed: int = 0
    aborts: int = 0
    effects: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)

    def __add__(self, other: Tally) -> Tally:
        return Tally(self.completed + other.completed, self.aborts + other.aborts, self.effects + other.effects)


class Terminal:
    """A client with a home warehouse. Each transaction returns its contribution to `Tally.effects`."""

    def __init__(self, cursor: Any, size: Size, number: int) -> None:
        self.cursor, self.size = cursor, size
        self.w = 1 + number % size.warehouses
        self.own_district = DISTRICTS[number // size.warehouses % len(DISTRICTS)]

    def run(self, seed: str, deadline: float) -> Tally:
        """Runs the mix until the deadline. An aborted transaction is retried at once with the same input."""
        mix = {self.new_order: 45, self.payment: 43, self.order_status: 4, self.delivery: 4, self.stock_level: 4}
        dice, tally = random.Random(seed), Tally()
        while time.monotonic() < deadline:
            transaction, inputs = dice.choices(list(mix), list(mix.values()))[0], dice.getrandbits(64)
            while not self.attempt(transaction, random.Random(inputs), tally) and time.monotonic() < deadline:
                pass
        return tally

    def attempt(self, transaction: Callable[[random.Random], int], dice: random.Random, tally: Tally) -> bool:
        try:
            self.cursor.execute("BEGIN")
            effect = transaction(dice)
            self.cursor.execute("COMMIT")
            tally.effects[transaction.__name__] += effect
        except UnknownItem:
            self.cursor.execute("ROLLBACK")
        except pymysql.MySQLError as error:
            if error.args[0] not in CONFLICTS:
                raise
            self.cursor.execute("ROLLBACK")
            tally.aborts += 1
            return False
        tally.completed += 1
        return True

    def rows(self, query: str) -> list[Any]:
        self.cursor.execute(query)
        return list(self.cursor.fetchall())

    def row(self, query: str) -> Any:
        found = self.rows(query)
        if len(found) != 1:
            raise RuntimeError(f"{len(found)} rows instead of 1: {query}")
        return found[0]

    def change(self, statement: str, rows: int = 1) -> None:
        if (changed := self.cursor.execute(statement)) != rows:
            raise RuntimeError(f"{changed} rows changed instead of {rows}: {statement}")

    def pick_warehouse(self, dice: random.Random, remote_share: float) -> int:
        if self.size.warehouses == 1 or dice.random() >= remote_share:
            return self.w
        return 1 + (self.w + dice.randrange(self.size.warehouses - 1)) % self.size.warehouses

    def find_customer(self, dice: random.Random, w: int, d: int) -> int:
        """60% are the middle customer of those with a last name."""
        if dice.random() >= 0.6:
            return self.size.pick_customer(dice)
        found = self.rows(f"SELECT c_id FROM customer WHERE c_w_id = {w} AND c_d_id = {d} AND c_last = '{self.size.pick_name(dice)}' "
                          "ORDER BY c_first")
        return int(found[(len(found) - 1) // 2][0])

    def new_order(self, dice: random.Random) -> int:
        w, d, c = self.w, dice.choice(DISTRICTS), self.size.pick_customer(dice)
        # Locking stock in one order avoids deadlocks.
        lines = sorted((self.size.pick_item(dice), self.pick_warehouse(dice, 0.01), dice.randint(1, 10)) for _ in range(dice.randint(5, 15)))
        if dice.random() < 0.01:
            lines[-1] = (self.size.items + 1, w, 1)
        self.row(f"SELECT w_tax FROM warehouse WHERE w_id = {w}")
        _, o = self.row(f"SELECT d_tax, d_next_o_id FROM district WHERE d_w_id = {w} AND d_id = {d} FOR UPDATE")
        self.change(f"UPDATE district SET d_next_o_id = {o + 1} WHERE d_w_id = {w} AND d_id = {d}")
        self.row(f"SELECT c_discount, c_last, c_credit FROM customer WHERE c_w_id = {w} AND c_d_id = {d} AND c_id = {c}")
        all_local = all(supplier == w for _, supplier, _ in lines)
        self.change(f"INSERT INTO orders VALUES ({w}, {d}, {o}, {c}, now(), NULL, {len(lines)}, {all_local:d})")
        self.change(f"INSERT INTO new_order VALUES ({w}, {d}, {o})")
        for number, (i, supplier, quantity) in enumerate(lines, 1):
            item = self.rows(f"SELECT i_price, i_name, i_data FROM item WHERE i_id = {i}")
            if not item and i > self.size.items:
                raise UnknownItem
            stock = f"s_w_id = {supplier} AND s_i_id = {i}"
            held, info, _ = self.row(f"SELECT s_quantity, s_dist_{d:02}, s_data FROM stock WHERE {stock} FOR UPDATE")
            left = held - quantity + (0 if held >= quantity + 10 else 91)
            self.change(f"UPDATE stock SET s_quantity = {left}, s_ytd = s_ytd + {quantity}, s_order_cnt = s_order_cnt + 1, "
                        f"s_remote_cnt = s_remote_cnt + {supplier != w:d} WHERE {stock}")
            self.change(f"INSERT INTO order_line VALUES ({w}, {d}, {o}, {number}, {i}, {supplier}, NULL, {quantity}, "
                        f"{quantity * item[0][0]}, '{info}')")
        return 1

    def payment(self, dice: random.Random) -> int:
        w, d, amount = self.w, dice.choice(DISTRICTS), f"{dice.randint(100, 500_000) / 100:.2f}"
        c_w = self.pick_warehouse(dice, 0.15)
        c_d = d if c_w == w else dice.choice(DISTRICTS)
        self.change(f"UPDATE warehouse SET w_ytd = w_ytd + {amount} WHERE w_id = {w}")
        w_name, *_ = self.row(f"SELECT w_name, w_street_1, w_street_2, w_city, w_state, w_zip FROM warehouse WHERE w_id = {w}")
        self.change(f"UPDATE district SET d_ytd = d_ytd + {amount} WHERE d_w_id = {w} AND d_id = {d}")
        d_name, *_ = self.row(f"SELECT d_name, d_street_1, d_street_2, d_city, d_state, d_zip FROM district WHERE d_w_id = {w} AND d_id = {d}")
        c = self.find_customer(dice, c_w, c_d)
        customer = f"c_w_id = {c_w} AND c_d_id = {c_d} AND c_id = {c}"
        credit, *_ = self.row("SELECT c_credit, c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, c_since, "
                              f"c_credit_lim, c_discount, c_balance FROM customer WHERE {customer} FOR UPDATE")
        note = f", c_data = substr(concat('{c} {c_d} {c_w} {d} {w} {amount} ', c_data), 1, 500)" if credit == "BC" else ""
        self.change(f"UPDATE customer SET c_balance = c_balance - {amount}, c_ytd_payment = c_ytd_payment + {amount}, "
                    f"c_payment_cnt = c_payment_cnt + 1{note} WHERE {customer}")
        self.change(f"INSERT INTO history VALUES ({c_w}, {c_d}, {c}, {w}, {d}, now(), {amount}, '{w_name}    {d_name}')")
        return 1

    def order_status(self, dice: random.Random) -> int:
        w, d = self.w, dice.choice(DISTRICTS)
        c = self.find_customer(dice, w, d)
        self.row(f"SELECT c_balance, c_first, c_middle, c_last FROM customer WHERE c_w_id = {w} AND c_d_id = {d} AND c_id = {c}")
        o, *_ = self.row(f"SELECT o_id, o_entry_d, o_carrier_id FROM orders WHERE o_w_id = {w} AND o_d_id = {d} AND o_c_id = {c} "
                         "ORDER BY o_id DESC LIMIT 1")
        self.rows("SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line "
                  f"WHERE ol_w_id = {w} AND ol_d_id = {d} AND ol_o_id = {o}")
        return 0

    def delivery(self, dice: random.Random) -> int:
        w, carrier, delivered = self.w, dice.randint(1, 10), 0
        for d in DISTRICTS:
            queue = f"no_w_id = {w} AND no_d_id = {d}"
            for (o,) in self.rows(f"SELECT no_o_id FROM new_order WHERE {queue} ORDER BY no_o_id LIMIT 1 FOR UPDATE"):
                order, lines = f"o_w_id = {w} AND o_d_id = {d} AND o_id = {o}", f"ol_w_id = {w} AND ol_d_id = {d} AND ol_o_id = {o}"
                self.change(f"DELETE FROM new_order WHERE {queue} AND no_o_id = {o}")
                # Without snapshot isolation the order can be newer than the snapshot. Updating its rows first makes them visible.
                self.change(f"UPDATE orders SET o_carrier_id = {carrier} WHERE {order}")
                c, count = self.row(f"SELECT o_c_id, o_ol_cnt FROM orders WHERE {order}")
                self.change(f"UPDATE order_line SET ol_delivery_d = now() WHERE {lines}", count)
                (amount,) = self.row(f"SELECT sum(ol_amount) FROM order_line WHERE {lines}")
                self.change(f"UPDATE customer SET c_balance = c_balance + {amount}, c_delivery_cnt = c_delivery_cnt + 1 "
                            f"WHERE c_w_id = {w} AND c_d_id = {d} AND c_id = {c}")
                delivered += 1
        return delivered

    def stock_level(self, dice: random.Random) -> int:
        w, d = self.w, self.own_district
        (o,) = self.row(f"SELECT d_next_o_id FROM district WHERE d_w_id = {w} AND d_id = {d}")
        self.row(f"SELECT count(DISTINCT s_i_id) FROM order_line JOIN stock ON s_i_id = ol_i_id WHERE ol_w_id = {w} AND ol_d_id = {d} "
                 f"AND ol_o_id >= {o - 20} AND ol_o_id < {o} AND s_w_id = {w} AND s_quantity < {dice.randint(10, 20)}")
        return 0
