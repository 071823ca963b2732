"""Queries and writes on the TPC-H tables."""

from pathlib import Path

TPCH = {file.stem: file.read_text() for file in sorted((Path(__file__).resolve().parents[2] / "datasets/tpch/queries").glob("*.sql"))}
SETUP = [
    "CREATE TABLE events (id BIGINT, even BIGINT, hot BIGINT, absent BIGINT, v INT, SHARD KEY (id))",
    "INSERT INTO events SELECT o_custkey, o_orderkey, CASE WHEN o_orderkey % 2 = 0 THEN 1 ELSE o_orderkey END, CASE WHEN o_orderkey % 2 = 1 THEN "
    "o_orderkey END, o_custkey % 100 FROM orders",
    "CREATE TABLE copied LIKE orders",
    "CREATE TABLE loaded LIKE orders",
]
SHAPES = {
    "group by, many groups": "SELECT max(s) FROM (SELECT l_partkey, l_suppkey, sum(l_quantity) s FROM lineitem GROUP BY 1, 2) t",
    "count distinct": "SELECT count(DISTINCT l_partkey), count(DISTINCT l_extendedprice) FROM lineitem",
    "rollup": "SELECT count(*), max(s) FROM (SELECT l_suppkey, l_shipmode, l_linenumber, sum(l_quantity) s FROM lineitem GROUP BY ROLLUP "
    "(l_suppkey, l_shipmode, l_linenumber)) t",
    "median": "SELECT median(l_extendedprice) FROM lineitem",
    "window by key": "SELECT max(s) FROM (SELECT sum(o_totalprice) OVER (PARTITION BY o_custkey ORDER BY o_orderkey) s FROM orders) t",
    "window, no key": "SELECT sum(r) FROM (SELECT rank() OVER (ORDER BY o_totalprice) r FROM orders) t",
    "left join": "SELECT count(*), sum(l_quantity * ps_availqty) FROM partsupp LEFT JOIN lineitem ON ps_partkey = l_partkey AND ps_suppkey = "
    "l_suppkey",
    "full join": "SELECT count(*), sum(c_acctbal + o_totalprice) FROM customer FULL JOIN orders ON c_custkey = o_custkey",
    "reference left join": "SELECT n_name, max(l_quantity + n_regionkey) FROM nation LEFT JOIN lineitem ON n_nationkey = l_linenumber GROUP BY 1 "
    "ORDER BY 1",
    "join, even key": "SELECT count(*), sum(v + o_totalprice) FROM events LEFT JOIN orders ON even = o_orderkey",
    "join, half one key": "SELECT count(*), sum(v + o_totalprice) FROM events LEFT JOIN orders ON hot = o_orderkey",
    "join, half NULL": "SELECT count(*), sum(v + o_totalprice) FROM events LEFT JOIN orders ON absent = o_orderkey",
}
WRITES = {
    "INSERT SELECT, same key": "INSERT INTO copied SELECT * FROM orders",
    "CREATE TABLE AS": "CREATE TABLE made AS SELECT * FROM orders",
    "UPDATE with join": "UPDATE copied SET o_shippriority = c_nationkey FROM customer WHERE c_custkey = o_custkey AND c_mktsegment = 'BUILDING'",
    "DELETE": "DELETE FROM copied WHERE o_orderdate < DATE '1995-01-01'",
}
