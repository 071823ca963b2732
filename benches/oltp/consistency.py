"""The consistency conditions of TPC-C (clause 3.3.2), each as a query for the keys that break it."""

from typing import Any

from oltp.population import DISTRICTS, Size
from oltp.transactions import Tally

ORDERS_WITH_LINES = "orders JOIN order_line ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id"
DELIVERED = f"SELECT o_w_id, o_d_id, o_c_id, -ol_amount FROM {ORDERS_WITH_LINES} WHERE ol_delivery_d IS NOT NULL"
NEXT_ORDER = "SELECT d_w_id AS w, d_id AS d, d_next_o_id - 1 AS v FROM district"


def balanced(keys: str, *parts: str) -> str:
    """The keys for which the values `v` of all parts do not add up to zero. Unlike a join, this also finds a key that one part lacks."""
    return f"SELECT {keys}, sum(v) FROM ({' UNION ALL '.join(parts)}) parts GROUP BY {keys} HAVING sum(v) <> 0"


WAREHOUSE_TOTALS = balanced("w", "SELECT w_id AS w, w_ytd AS v FROM warehouse", "SELECT d_w_id, -d_ytd FROM district")


def conditions(size: Size) -> dict[str, str]:
    return {
        "1, warehouse and district totals": WAREHOUSE_TOTALS,
        "2, last order": balanced("w, d", NEXT_ORDER, "SELECT o_w_id, o_d_id, -max(o_id) FROM orders GROUP BY o_w_id, o_d_id"),
        "2, last new order": "SELECT d_w_id, d_id FROM district JOIN new_order ON no_w_id = d_w_id AND no_d_id = d_id "
                             "GROUP BY d_w_id, d_id HAVING max(no_o_id) <> max(d_next_o_id) - 1",
        "3, contiguous new orders": "SELECT no_w_id, no_d_id FROM new_order GROUP BY no_w_id, no_d_id "
                                    "HAVING max(no_o_id) - min(no_o_id) + 1 <> count(*)",
        "4, lines of a district": balanced(
            "w, d", "SELECT o_w_id AS w, o_d_id AS d, o_ol_cnt AS v FROM orders", "SELECT ol_w_id, ol_d_id, -1 FROM order_line"),
        "5, orders without a carrier": balanced(
            "w, d, o", "SELECT no_w_id AS w, no_d_id AS d, no_o_id AS o, 1 AS v FROM new_order",
            "SELECT o_w_id, o_d_id, o_id, -1 FROM orders WHERE o_carrier_id IS NULL"),
        "6, lines of an order": balanced(
            "w, d, o", "SELECT o_w_id AS w, o_d_id AS d, o_id AS o, o_ol_cnt AS v FROM orders",
            "SELECT ol_w_id, ol_d_id, ol_o_id, -1 FROM order_line"),
        "7, delivery dates": f"SELECT o_w_id, o_d_id, o_id FROM {ORDERS_WITH_LINES} WHERE (ol_delivery_d IS NULL) <> (o_carrier_id IS NULL)",
        "8, history of a warehouse": balanced("w", "SELECT w_id AS w, w_ytd AS v FROM warehouse", "SELECT h_w_id, -h_amount FROM history"),
        "9, history of a district": balanced(
            "w, d", "SELECT d_w_id AS w, d_id AS d, d_ytd AS v FROM district", "SELECT h_w_id, h_d_id, -h_amount FROM history"),
        "10, balance and history": balanced(
            "w, d, c", "SELECT c_w_id AS w, c_d_id AS d, c_id AS c, c_balance AS v FROM customer", DELIVERED,
            "SELECT h_c_w_id, h_c_d_id, h_c_id, h_amount FROM history"),
        # The specification's constant holds only until the first delivery, so later ones are added to it.
        "11, delivered orders": balanced(
            "w, d", f"SELECT d_w_id AS w, d_id AS d, {size.delivered} AS v FROM district", "SELECT c_w_id, c_d_id, c_delivery_cnt FROM customer",
            "SELECT no_w_id, no_d_id, 1 FROM new_order", "SELECT o_w_id, o_d_id, -1 FROM orders"),
        "12, balance and payments": balanced(
            "w, d, c", "SELECT c_w_id AS w, c_d_id AS d, c_id AS c, c_balance + c_ytd_payment AS v FROM customer", DELIVERED),
    }


def further_conditions(size: Size, tally: Tally) -> dict[str, str]:
    """The twelve conditions miss a lost update of stock, and a transaction that is lost whole."""
    initial = size.warehouses * len(DISTRICTS) * size.customers

    def total(aggregate: str, table: str, expected: int) -> str:
        return f"SELECT {aggregate}, {expected} FROM {table} HAVING {aggregate} <> {expected}"

    return {
        "stock sold": balanced(
            "w, i", "SELECT s_w_id AS w, s_i_id AS i, s_ytd AS v FROM stock",
            f"SELECT ol_supply_w_id, ol_i_id, -ol_quantity FROM order_line WHERE ol_o_id > {size.customers}"),
        "committed orders": total("count(*)", "orders", initial + tally.effects["new_order"]),
        "committed payments": total("count(*)", "history", initial + tally.effects["payment"]),
        "committed deliveries": total("sum(c_delivery_cnt)", "customer", tally.effects["delivery"]),
    }


def violations(cursor: Any, queries: dict[str, str]) -> list[str]:
    found = []
    for name, query in queries.items():
        cursor.execute(f"{query} LIMIT 3")
        if rows := cursor.fetchall():
            found.append(f"condition '{name}' is broken, for example by {rows}")
    return found
