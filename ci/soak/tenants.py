"""Tenants who share a table under a row policy. No statement names its tenant in a condition, so only the policy separates them."""

import random
import time
from functools import partial

from .client import Client, Row
from .history import History
from .journal import require_rows
from .model import Span
from .workload import Activity, Workload

TENANTS = ("ash", "birch", "cedar")
ORDERS, REGIONS, BATCH = 2000, 8, 12
TOTALS = "SELECT tenant, region, count(*) AS n, sum(amount) AS total FROM orders GROUP BY tenant, region"
JOINED = "SELECT tenant, regions.id, count(*), sum(amount) FROM orders JOIN regions ON name = concat('r', region) GROUP BY 1, 2"
# All have the same result.
REPORTS = (TOTALS, JOINED, "SELECT * FROM order_report", "SELECT * FROM order_totals")


def rows(tenant: str, amounts: bytes | bytearray, ids: range) -> list[Row]:
    """A tenant's state is the amount of each order, or 0 if it does not exist."""
    return [(tenant, order, order % REGIONS, amounts[order]) for order in ids if amounts[order]]


def totals(tenant: str, amounts: bytes) -> list[Row]:
    regions = [amounts[region::REGIONS].replace(b"\0", b"") for region in range(REGIONS)]
    return [(tenant, region, len(orders), sum(orders)) for region, orders in enumerate(regions) if orders]


def grant(client: Client) -> None:
    """An archive does not restore accounts."""
    for tenant in TENANTS:
        client.sql(f"CREATE USER IF NOT EXISTS {tenant} IDENTIFIED BY '{client.cluster.password}'")
        client.sql(f"GRANT SELECT, INSERT, UPDATE, DELETE ON stoa.* TO {tenant}")


class Tenants(Workload):
    name = "tenants"

    def __init__(self, chance: random.Random) -> None:
        self.histories = {tenant: History(tenant, chance.randbytes(ORDERS)) for tenant in TENANTS}

    def create(self, client: Client) -> None:
        client.sql("CREATE TABLE orders (tenant VARCHAR(20), id INT, region INT, amount BIGINT, PRIMARY KEY (tenant, id))")
        client.sql("CREATE REFERENCE TABLE regions (id INT PRIMARY KEY, name TEXT)")
        client.sql(f"INSERT INTO regions SELECT x, concat('r', x) FROM generate_series(0, {REGIONS - 1}) g(x)")
        for tenant, history in self.histories.items():
            history.create(client)
            client.sql(f"INSERT INTO orders VALUES {', '.join(map(str, rows(tenant, history.versions[0].state, range(ORDERS))))}")
        client.sql("CREATE ROW POLICY own_rows ON orders USING tenant = current_user() TO ALL")
        client.sql(f"CREATE VIEW order_report AS {TOTALS}")
        client.sql(f"CREATE MATERIALIZED VIEW order_totals AS {TOTALS}")
        grant(client)

    def activities(self) -> list[Activity]:
        writers = [Activity("tenant write", 2, partial(self.write, tenant), tenant) for tenant in TENANTS]
        return writers + [Activity("dashboard", 1, partial(self.show_dashboard, tenant), tenant) for tenant in TENANTS]

    def write(self, tenant: str, client: Client, chance: random.Random) -> None:
        history, span, first = self.histories[tenant], Span(time.time()), chance.randrange(ORDERS - BATCH + 1)
        ids, condition = range(first, first + BATCH), f"id BETWEEN {first} AND {first + BATCH - 1}"
        with client.transaction("BEGIN"):
            head = history.head(client, span)
            amounts, present = bytearray(head.state), len(rows(tenant, head.state, ids))
            match chance.choice(("upsert", "upsert", "update", "delete")):
                case "upsert":
                    amounts[first : ids.stop] = [chance.randint(1, 255) for _ in ids]
                    values = ", ".join(map(str, rows(tenant, amounts, ids)))
                    client.sql(f"INSERT INTO orders (tenant, id, region, amount) VALUES {values} ON DUPLICATE KEY UPDATE amount = VALUES(amount)")
                case "update":
                    amounts[first : ids.stop] = [amounts[order] and amounts[order] % 255 + 1 for order in ids]
                    client.change(f"UPDATE orders SET amount = amount % 255 + 1 WHERE {condition}", present)
                case _:
                    amounts[first : ids.stop] = bytes(BATCH)
                    client.change(f"DELETE FROM orders WHERE {condition}", present)
            history.commit(client, head, bytes(amounts))

    def show_dashboard(self, tenant: str, client: Client, chance: random.Random) -> None:
        first = chance.randrange(ORDERS - BATCH + 1)
        with client.snapshot() as span:
            amounts = self.histories[tenant].head(client, span).state
            for report in REPORTS:
                require_rows(f"{report} as {tenant}", client.sql(report), totals(tenant, amounts))
            page = client.sql(f"SELECT tenant, id, region, amount FROM orders WHERE id >= {first} AND id < {first + BATCH}")
            require_rows(f"orders as {tenant}", page, rows(tenant, amounts, range(first, first + BATCH)))
        # Outside a transaction, queries take other paths.
        visible = client.sql(f"SELECT DISTINCT tenant FROM {chance.choice(('orders', 'order_report', 'order_totals'))}")
        require_rows(f"tenants that {tenant} sees", visible, [(tenant,)])

    def check(self, client: Client) -> None:
        with client.snapshot() as span:
            states = {tenant: history.head(client, span).state for tenant, history in self.histories.items()}
            found = client.sql("SELECT tenant, id, region, amount FROM orders")
        require_rows("orders", found, [row for tenant, amounts in states.items() for row in rows(tenant, amounts, range(ORDERS))])
        if client.restored:
            grant(client)
            for tenant in TENANTS:
                with Client(client.cluster, tenant, restored=client.restored) as restricted:
                    self.show_dashboard(tenant, restricted, random.Random(tenant))
