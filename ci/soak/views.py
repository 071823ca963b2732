"""Materialized views over the tables of the other workloads. In one snapshot, each equals its query without the rewrite."""

import itertools

from session import SEGMENTS

from .client import Client
from .journal import require, require_rows
from .workload import Activity, Workload

VIEWS = {
    "ledger_totals": "SELECT teller, count(*) AS n, sum(amount) AS total, max(id) AS newest FROM ledger GROUP BY teller",
    "region_totals": "SELECT name, count(*) AS n, max(amount) AS largest FROM orders JOIN regions ON region = regions.id GROUP BY name",
    "click_totals": "SELECT part, id % 16 AS bucket, count(*) AS n, sum(amount) AS total FROM clicks GROUP BY 1, 2",
    "lease_totals": "SELECT batch % 10 AS bucket, count(*) AS n, sum(amount) AS renewals, min(id) AS oldest FROM leases GROUP BY 1",
    "stock_totals": "SELECT depot, count(*) AS n, sum(amount) AS total FROM stock GROUP BY depot",
}


class Views(Workload):
    name = "views"

    def __init__(self) -> None:
        self.turns = itertools.cycle(VIEWS)
        self.read_from_states: set[str] = set()

    def create(self, client: Client) -> None:
        for view, query in VIEWS.items():
            client.sql(f"CREATE MATERIALIZED VIEW {view} AS {query}")

    def activities(self) -> list[Activity]:
        return [Activity("views profile", 0.5, lambda client, _: self.profile(client))]

    def profile(self, client: Client) -> None:
        view = next(self.turns)
        profile = "\n".join(str(row[0]) for row in client.sql(f"EXPLAIN ANALYZE SELECT * FROM {view}"))
        if any(int(match["states"]) or int(match["corrected"]) for match in SEGMENTS.finditer(profile)):
            self.read_from_states.add(view)

    def check(self, client: Client) -> None:
        for view, query in VIEWS.items():
            client.sql("SET disabled_optimizers = ''")
            with client.snapshot():
                stored, rewritten = client.sql(f"SELECT * FROM {view}"), client.sql(query)
                client.sql("SET disabled_optimizers = 'materialized_views'")
                scanned = client.sql(query)
            require_rows(view, stored, scanned)
            require_rows(f"the query of {view}", rewritten, scanned)
        client.sql("SET disabled_optimizers = ''")

    def check_at_rest(self, client: Client) -> None:
        self.check(client)
        require(self.read_from_states, "no view was ever read from its states, so the comparisons prove nothing")
