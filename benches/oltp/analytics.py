"""Analytical queries over the TPC-C tables, in the style of the CH-benCHmark.

Each is adapted from the TPC-H query with its number. Those that need suppliers, nations or regions are left out, as are those tables.
"""

import itertools
import time
from typing import Any

from oltp.consistency import ORDERS_WITH_LINES, WAREHOUSE_TOTALS, violations

OF_CUSTOMER = "o_w_id = c_w_id AND o_d_id = c_d_id AND o_c_id = c_id"
QUERIES = {
    "Q1 line summary": """
        SELECT ol_number, sum(ol_quantity), sum(ol_amount), avg(ol_quantity), avg(ol_amount), count(*) FROM order_line
        WHERE ol_delivery_d > '2020-02-01' GROUP BY ol_number ORDER BY ol_number""",
    "Q3 unshipped orders": f"""
        SELECT o_w_id, o_d_id, o_id, o_entry_d, sum(ol_amount) AS revenue FROM {ORDERS_WITH_LINES} JOIN customer ON {OF_CUSTOMER}
        JOIN new_order ON no_w_id = o_w_id AND no_d_id = o_d_id AND no_o_id = o_id WHERE c_state LIKE 'A%'
        GROUP BY o_w_id, o_d_id, o_id, o_entry_d ORDER BY revenue DESC, o_entry_d LIMIT 10""",
    "Q4 late orders": """
        SELECT o_ol_cnt, count(*) FROM orders WHERE o_entry_d >= '2020-07-01' AND EXISTS (
            SELECT 1 FROM order_line WHERE ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id AND ol_delivery_d > o_entry_d)
        GROUP BY o_ol_cnt ORDER BY o_ol_cnt""",
    "Q6 revenue": "SELECT sum(ol_amount) FROM order_line WHERE ol_delivery_d >= '2020-07-01' AND ol_quantity BETWEEN 2 AND 8",
    "Q12 carriers": f"""
        SELECT o_ol_cnt, sum(CASE WHEN o_carrier_id <= 2 THEN 1 ELSE 0 END), sum(CASE WHEN o_carrier_id > 2 THEN 1 ELSE 0 END)
        FROM {ORDERS_WITH_LINES} WHERE o_entry_d <= ol_delivery_d GROUP BY o_ol_cnt ORDER BY o_ol_cnt""",
    "Q13 orders per customer": f"""
        SELECT placed, count(*) AS customers FROM (
            SELECT count(o_id) AS placed FROM customer LEFT JOIN orders ON {OF_CUSTOMER} AND o_carrier_id > 8 GROUP BY c_w_id, c_d_id, c_id
        ) counts GROUP BY placed ORDER BY customers DESC, placed DESC""",
    "Q14 promotion": """
        SELECT 100 * sum(CASE WHEN i_data LIKE '%ORIGINAL%' THEN ol_amount ELSE 0 END) / (1 + sum(ol_amount))
        FROM order_line JOIN item ON i_id = ol_i_id WHERE ol_delivery_d >= '2020-07-01'""",
    "Q17 small orders": """
        SELECT sum(ol_amount) FROM order_line JOIN (
            SELECT i_id, avg(ol_quantity) AS usual FROM item JOIN order_line ON ol_i_id = i_id WHERE i_data LIKE '%b' GROUP BY i_id
        ) items ON i_id = ol_i_id WHERE ol_quantity < usual""",
    "Q18 large orders": f"""
        SELECT c_last, o_w_id, o_d_id, o_id, sum(ol_amount) AS amount FROM {ORDERS_WITH_LINES} JOIN customer ON {OF_CUSTOMER}
        GROUP BY o_w_id, o_d_id, o_id, c_last HAVING sum(ol_amount) > 200 ORDER BY amount DESC LIMIT 100""",
    "Q19 discounted revenue": """
        SELECT sum(ol_amount) FROM order_line JOIN item ON i_id = ol_i_id
        WHERE (i_data LIKE '%a' AND ol_quantity <= 5 AND i_price < 50) OR (i_data LIKE '%b' AND ol_quantity >= 5 AND i_price >= 20)""",
    "Q22 inactive customers": f"""
        SELECT substr(c_state, 1, 1) AS region, count(*), sum(c_balance) FROM customer
        WHERE c_balance > (SELECT avg(c_balance) FROM customer WHERE c_balance < 0)
        AND NOT EXISTS (SELECT 1 FROM orders WHERE {OF_CUSTOMER} AND o_entry_d >= '2020-07-01') GROUP BY 1 ORDER BY 1""",
}


def run(cursor: Any, number: int, deadline: float) -> list[tuple[str, float]]:
    """Runs the queries in turn, and returns the seconds of those that ended while the transactions were running."""
    times = []
    for name in itertools.islice(itertools.cycle(QUERIES), number, None):
        began = time.monotonic()
        cursor.execute(QUERIES[name])
        ended = time.monotonic()
        if ended > deadline:
            break
        times.append((name, ended - began))
        if broken := violations(cursor, {"1": WAREHOUSE_TOTALS}):
            raise RuntimeError(f"a query saw part of a transaction: {broken[0]}")
    return times
