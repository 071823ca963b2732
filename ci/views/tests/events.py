"""A fact table, a dimension, views and random queries, in SQL that both Stoa and DuckDB accept."""

from dataclasses import dataclass
from datetime import datetime, timedelta

# Rows fall into every fifth hour of five days, during which a month and a week begin.
START = datetime(2026, 1, 30)
COLUMNS = "id BIGINT PRIMARY KEY, ts DATETIME, c INT, shop INT, u INT, v INT, price DECIMAL(12,2), f DOUBLE, s TEXT, j JSON"
NAMES = "(id, ts, c, shop, u, v, price, f, s, j)"
TABLE = f"CREATE TABLE ev ({COLUMNS}, SORT KEY (ts))"
SHOPS = ["CREATE TABLE shops (shop_id INT, region TEXT)", "INSERT INTO shops VALUES (1, 'north'), (2, 'north'), (3, 'south'), (4, NULL)"]
REPORT = "SELECT c, count(*) AS n, sum(v) AS total, max(u) AS top FROM ev GROUP BY c"


def rows(ids, salt=0):
    """The column list and query of an INSERT. The values depend only on the range `ids` and on `salt`."""
    return f"""{NAMES} SELECT i,
        CASE WHEN x % 53 > 0 THEN TIMESTAMP '{START}' + (x % 23 * 300 + x % 6 * 10) * INTERVAL '1 minute' END,
        nullif(x % 37 % 4, 0), nullif(x % 7, 0), x % 997, CASE WHEN x % 11 > 0 THEN x % 211 - 50 END, x % 9973 * 0.01, x % 1009 * 0.25,
        CASE WHEN x % 13 > 0 THEN concat('a rather long name ', x % 499) END,
        CASE WHEN x % 17 > 0 THEN concat('{{"kind": "k', x % 5, '", "n": ', x % 101, '}}') ELSE '{{}}' END
        FROM (SELECT i, (i * i * 31 + (i + 1) * {7919 + salt}) % 1000003 AS x FROM generate_series({ids.start}, {ids[-1]}, {ids.step}) g(i)) r"""


def create_report(session, count=6000):
    """Creates `ev` with all rows in segments, and the view `report`."""
    session.sql(TABLE, f"INSERT INTO ev {rows(range(count))}", "OPTIMIZE TABLE ev FULL", f"CREATE MATERIALIZED VIEW report AS {REPORT}")


def time_range(rng):
    def bound(hours):
        return f"TIMESTAMP '{START + timedelta(hours=5 * rng.choice(hours), minutes=rng.choice([0, 0, 10, 25, 50, 60]))}'"

    low, high = f"ts {rng.choice(['>', '>='])} {bound(range(13))}", f"ts {rng.choice(['<', '<='])} {bound(range(10, 24))}"
    return rng.choice([low, high, f"{low} AND {high}"])


@dataclass
class View:
    name: str
    # Each key, with coarser expressions of it.
    keys: dict
    calls: list
    key_filters: list
    source: str = "ev"
    filters: tuple = ()

    def select(self, keys, calls, filters=()):
        columns = ", ".join(f"{expression} AS x{number}" for number, expression in enumerate([*keys, *calls]))
        where, groups = " AND ".join([*self.filters, *filters]), ", ".join(str(number + 1) for number in range(len(keys)))
        return f"SELECT {columns} FROM {self.source}{where and ' WHERE '}{where}{groups and ' GROUP BY '}{groups}"

    @property
    def definition(self):
        return self.select(self.keys, self.calls)

    def random_query(self, rng):
        """A query of the base tables that the view can answer."""
        keys = [rng.choice([key, *coarser]) for key, coarser in self.keys.items() if rng.random() < 0.6]
        filters = [rng.choice(self.key_filters)] if rng.random() < 0.4 else []
        if any("ts)" in key for key in self.keys) and rng.random() < 0.6:
            filters.append(time_range(rng))
        return self.select(keys, rng.sample(self.calls, rng.randint(1, 3)), filters)


HOUR, DAY, WEEK, MONTH = (f"date_trunc('{unit}', ts)" for unit in ("hour", "day", "week", "month"))
BY_C = ["c = 1", "c IN (2, 3)", "c IS NULL", "c <> 2", "(c > 2 OR c IS NULL)"]
VIEWS = [
    View(
        "hourly",
        {HOUR: [DAY, WEEK, MONTH, "CAST(ts AS DATE)"], "c": ["c % 2", "coalesce(c, 1)"]},
        ["count(*)", "count(v)", "sum(v)", "avg(v)", "sum(price)", "sum(v) FILTER (WHERE u < 30)"],
        BY_C,
    ),
    View("filtered", {"shop": ["shop % 2"]}, ["count(s)", "sum(v * u)", "min(v)"], ["shop >= 3", "shop = 1"], filters=("v > 100", "u % 2 = 0")),
    View(
        "kinds",
        {"(j->>'$.kind')": ["upper(j->>'$.kind')"]},
        ["count(*)", "sum(CAST(j->>'$.n' AS INT))", "max(CAST(j->>'$.n' AS INT))"],
        ["(j->>'$.kind') = 'k1'", "(j->>'$.kind') IS NULL"],
    ),
    View(
        "regions",
        {"region": ["upper(region)"], DAY: [MONTH]},
        ["count(*)", "sum(u)", "avg(price)", "max(price)"],
        ["region = 'north'", "shop < 4"],
        source="ev JOIN shops ON shop = shop_id",
    ),
    View("extremes", {DAY: [WEEK], "c": []}, ["min(u)", "max(v)", "max(s)", "sum(f)", "avg(f)", "var_pop(f)", "bool_or(u = 7)"], BY_C),
    View("sketches", {DAY: [MONTH], "c": []}, ["approx_distinct(u)", "approx_distinct(s)", "approx_percentile(f, 0.9)", "approx_median(v)"], BY_C),
]
