-- full join of two filtered tables
SELECT count(*), count(o_orderkey), count(l_orderkey)
FROM (SELECT * FROM orders WHERE o_orderstatus = 'F') o FULL JOIN (SELECT * FROM lineitem WHERE l_quantity > 20) l ON o_orderkey = l_orderkey;

-- left join, grouped by a string
SELECT o_orderpriority, count(*), sum(l_extendedprice)
FROM orders LEFT JOIN lineitem ON o_orderkey = l_orderkey AND l_shipmode <> 'AIR' GROUP BY 1;

-- anti join
SELECT count(*), max(o_comment) FROM orders
WHERE o_totalprice > 100000 AND NOT EXISTS (SELECT 1 FROM lineitem WHERE l_orderkey = o_orderkey AND l_discount > 0.02);

-- semi join with a comparison
SELECT count(*), max(o_clerk) FROM orders
WHERE o_orderdate < DATE '1994-06-01'
  AND EXISTS (SELECT 1 FROM lineitem WHERE l_orderkey = o_orderkey AND l_tax > 0.01 AND l_shipdate > o_orderdate + 100);

-- left join by two keys
SELECT count(*), sum(ps_supplycost), count(l_tax) FROM partsupp LEFT JOIN lineitem ON ps_partkey = l_partkey AND ps_suppkey = l_suppkey;

-- left join by keys in no order
SELECT count(*), max(c_name) FROM customer LEFT JOIN orders ON c_custkey = o_custkey WHERE o_totalprice IS NULL OR o_totalprice > c_acctbal * 30;
