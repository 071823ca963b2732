"""The tables of TPC-C (clause 1.3), their initial rows (4.3) and the distributions of keys (2.1.6).

Unlike in the specification, the initial orders are spread over the year 2020, so that date filters of analytical queries select a part.
"""

import dataclasses
import datetime
import itertools
import math
import random
import string
from collections.abc import Iterator
from typing import Any

DISTRICTS = range(1, 11)
SYLLABLES = ["BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"]
# NURand's constant C. For last names, the difference between load and run must be from 65 to 119.
C_LOAD, C_RUN = 157, 223
START = datetime.datetime(2020, 1, 1)
ROWS_PER_INSERT = 2000


def address(prefix: str) -> str:
    return f"{prefix}_street_1 VARCHAR(20), {prefix}_street_2 VARCHAR(20), {prefix}_city VARCHAR(20), {prefix}_state CHAR(2), {prefix}_zip CHAR(9)"


@dataclasses.dataclass(frozen=True)
class Table:
    columns: str
    key: str
    # The warehouse column. The table without one is a reference table.
    shard_key: str
    index: str = ""


TABLES = {
    "item": Table("i_id INT, i_im_id INT, i_name VARCHAR(24), i_price DECIMAL(5,2), i_data VARCHAR(50)", "i_id", ""),
    "warehouse": Table(f"w_id INT, w_name VARCHAR(10), {address('w')}, w_tax DECIMAL(4,4), w_ytd DECIMAL(12,2)", "w_id", "w_id"),
    "district": Table(
        f"d_w_id INT, d_id INT, d_name VARCHAR(10), {address('d')}, d_tax DECIMAL(4,4), d_ytd DECIMAL(12,2), d_next_o_id INT",
        "d_w_id, d_id", "d_w_id"),
    "stock": Table(
        f"s_w_id INT, s_i_id INT, s_quantity INT, {', '.join(f's_dist_{d:02} CHAR(24)' for d in DISTRICTS)}, "
        "s_ytd INT, s_order_cnt INT, s_remote_cnt INT, s_data VARCHAR(50)",
        "s_w_id, s_i_id", "s_w_id"),
    "customer": Table(
        f"c_w_id INT, c_d_id INT, c_id INT, c_first VARCHAR(16), c_middle CHAR(2), c_last VARCHAR(16), {address('c')}, c_phone CHAR(16), "
        "c_since DATETIME, c_credit CHAR(2), c_credit_lim DECIMAL(12,2), c_discount DECIMAL(4,4), c_balance DECIMAL(12,2), "
        "c_ytd_payment DECIMAL(12,2), c_payment_cnt INT, c_delivery_cnt INT, c_data VARCHAR(500)",
        "c_w_id, c_d_id, c_id", "c_w_id", index="c_w_id, c_d_id, c_last, c_first"),
    "history": Table(
        "h_c_w_id INT, h_c_d_id INT, h_c_id INT, h_w_id INT, h_d_id INT, h_date DATETIME, h_amount DECIMAL(6,2), h_data VARCHAR(24)", "", "h_w_id"),
    "orders": Table(
        "o_w_id INT, o_d_id INT, o_id INT, o_c_id INT, o_entry_d DATETIME, o_carrier_id INT, o_ol_cnt INT, o_all_local INT",
        "o_w_id, o_d_id, o_id", "o_w_id", index="o_w_id, o_d_id, o_c_id, o_id"),
    "new_order": Table("no_w_id INT, no_d_id INT, no_o_id INT", "no_w_id, no_d_id, no_o_id", "no_w_id"),
    "order_line": Table(
        "ol_w_id INT, ol_d_id INT, ol_o_id INT, ol_number INT, ol_i_id INT, ol_supply_w_id INT, ol_delivery_d DATETIME, ol_quantity INT, "
        "ol_amount DECIMAL(6,2), ol_dist_info CHAR(24)",
        "ol_w_id, ol_d_id, ol_o_id, ol_number", "ol_w_id"),
}


def create_table(name: str, table: Table, is_stoa: bool) -> str:
    """Stoa sorts by the primary key, as InnoDB does."""
    clauses = {"PRIMARY KEY": table.key, "KEY": table.index} | ({"SORT KEY": table.key, "SHARD KEY": table.shard_key} if is_stoa else {})
    keys = "".join(f", {kind} ({columns})" for kind, columns in clauses.items() if columns)
    return f"CREATE {'REFERENCE ' if is_stoa and not table.shard_key else ''}TABLE {name} ({table.columns}{keys})"


def nurand(dice: random.Random, a: int, count: int, scale: float, c: int = C_RUN) -> int:
    """NURand(A, 0, count - 1). A shrinks with the range, and stays a mask of low bits, which keeps the skew."""
    mask = (1 << max(1, round(math.log2((a + 1) * scale)))) - 1
    return ((dice.randint(0, mask) | dice.randrange(count)) + c) % count


def last_name(number: int) -> str:
    return "".join(SYLLABLES[int(digit)] for digit in f"{number:03}")


@dataclasses.dataclass(frozen=True)
class Size:
    """`scale` is the fraction of the specified items, and of the customers and orders of each district."""

    warehouses: int
    scale: float

    @property
    def items(self) -> int:
        return round(100_000 * self.scale)

    @property
    def names(self) -> int:
        return round(1000 * self.scale)

    @property
    def customers(self) -> int:
        """Also the initial number of orders of a district."""
        return 3 * self.names

    @property
    def delivered(self) -> int:
        return self.customers * 7 // 10

    def pick_item(self, dice: random.Random) -> int:
        return 1 + nurand(dice, 8191, self.items, self.scale)

    def pick_customer(self, dice: random.Random) -> int:
        return 1 + nurand(dice, 1023, self.customers, self.scale)

    def pick_name(self, dice: random.Random, c: int = C_RUN) -> str:
        return last_name(nurand(dice, 255, self.names, self.scale, c))


class Population:
    """Generates the same rows for every server, each as its table and its SQL values."""

    def __init__(self, size: Size) -> None:
        self.size, self.dice = size, random.Random(0)
        # Slicing one long string is much faster than drawing each character.
        self.characters = "".join(self.dice.choices(string.ascii_letters + string.digits, k=1 << 20))

    def text(self, shortest: int, longest: int) -> str:
        start = self.dice.randrange(len(self.characters) - longest)
        return f"'{self.characters[start:start + self.dice.randint(shortest, longest)]}'"

    def data(self) -> str:
        text = self.text(26, 50)
        if self.dice.random() >= 0.1:
            return text
        at = self.dice.randint(1, len(text) - 9)
        return f"{text[:at]}ORIGINAL{text[at + 8:]}"

    def address(self) -> str:
        state = "".join(self.dice.choices(string.ascii_uppercase, k=2))
        return f"{self.text(10, 20)},{self.text(10, 20)},{self.text(10, 20)},'{state}','{self.dice.randrange(10_000):04}11111'"

    def rate(self, highest: int) -> str:
        return f"0.{self.dice.randint(0, highest):04}"

    def rows(self) -> Iterator[tuple[str, str]]:
        dice, size = self.dice, self.size
        for i in range(1, size.items + 1):
            yield "item", f"{i},{dice.randint(1, 10_000)},{self.text(14, 24)},{dice.randint(100, 10_000) / 100},{self.data()}"
        for w in range(1, size.warehouses + 1):
            yield "warehouse", f"{w},{self.text(6, 10)},{self.address()},{self.rate(2000)},{10 * size.customers * len(DISTRICTS)}"
            for i in range(1, size.items + 1):
                yield "stock", f"{w},{i},{dice.randint(10, 100)},{','.join(self.text(24, 24) for _ in DISTRICTS)},0,0,0,{self.data()}"
            for d in DISTRICTS:
                yield "district", f"{w},{d},{self.text(6, 10)},{self.address()},{self.rate(2000)},{10 * size.customers},{size.customers + 1}"
                yield from self.customers(w, d)
                yield from self.orders(w, d)

    def customers(self, w: int, d: int) -> Iterator[tuple[str, str]]:
        dice, size = self.dice, self.size
        for c in range(1, size.customers + 1):
            name = last_name(c - 1) if c <= size.names else size.pick_name(dice, C_LOAD)
            credit = "BC" if dice.random() < 0.1 else "GC"
            yield "customer", (f"{w},{d},{c},{self.text(8, 16)},'OE','{name}',{self.address()},'{dice.randrange(10 ** 16):016}','{START}',"
                               f"'{credit}',50000,{self.rate(5000)},-10,10,1,0,{self.text(300, 500)}")
            yield "history", f"{w},{d},{c},{w},{d},'{START}',10,{self.text(12, 24)}"

    def orders(self, w: int, d: int) -> Iterator[tuple[str, str]]:
        dice, size = self.dice, self.size
        for o, c in enumerate(dice.sample(range(1, size.customers + 1), size.customers), 1):
            entered, lines, is_open = f"'{START + datetime.timedelta(hours=o * 365 * 24 // size.customers)}'", dice.randint(5, 15), o > size.delivered
            yield "orders", f"{w},{d},{o},{c},{entered},{'NULL' if is_open else dice.randint(1, 10)},{lines},1"
            if is_open:
                yield "new_order", f"{w},{d},{o}"
            for number in range(1, lines + 1):
                delivered, amount = ("NULL", dice.randint(1, 999_999) / 100) if is_open else (entered, 0)
                yield "order_line", f"{w},{d},{o},{number},{dice.randint(1, size.items)},{w},{delivered},5,{amount},{self.text(24, 24)}"


def load(cursor: Any, size: Size, is_stoa: bool) -> None:
    for name, table in TABLES.items():
        cursor.execute(create_table(name, table, is_stoa))
    rows = Population(size).rows()
    while batch := sorted(itertools.islice(rows, ROWS_PER_INSERT), key=lambda row: row[0]):
        for name, group in itertools.groupby(batch, key=lambda row: row[0]):
            cursor.execute(f"INSERT INTO {name} VALUES {','.join(f'({values})' for _, values in group)}")
    if not is_stoa:
        cursor.execute(f"ANALYZE TABLE {', '.join(TABLES)}")
