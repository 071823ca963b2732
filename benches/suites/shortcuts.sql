-- Queries over the tables of TPC-H that need far less work than they spell out, as tools and views write them.

-- sums over two many-sided joins
SELECT n_name, sum(c_acctbal), avg(s_acctbal), count(*) FROM nation JOIN customer ON c_nationkey = n_nationkey
JOIN supplier ON s_nationkey = n_nationkey GROUP BY 1;

-- distinct counts over two many-sided joins
SELECT n_name, count(DISTINCT c_custkey), count(DISTINCT s_suppkey) FROM nation LEFT JOIN customer ON c_nationkey = n_nationkey
LEFT JOIN supplier ON s_nationkey = n_nationkey GROUP BY 1;

-- sums over a chain of left joins
SELECT s_name, count(*), sum(ps_availqty), sum(l_quantity) FROM supplier LEFT JOIN partsupp ON ps_suppkey = s_suppkey
LEFT JOIN lineitem ON l_suppkey = s_suppkey WHERE s_nationkey < 3 GROUP BY 1;

-- distinct pairs of a chain
SELECT DISTINCT n_name, p_mfgr FROM nation JOIN supplier ON s_nationkey = n_nationkey JOIN partsupp ON ps_suppkey = s_suppkey
JOIN part ON p_partkey = ps_partkey JOIN lineitem ON l_partkey = p_partkey;

-- revenue over suppliers of parts
SELECT r_name, n_name, sum(l_extendedprice * (1 - l_discount)) FROM region JOIN nation ON r_regionkey = n_regionkey
JOIN supplier ON s_nationkey = n_nationkey JOIN partsupp ON ps_suppkey = s_suppkey JOIN part ON p_partkey = ps_partkey
JOIN lineitem ON l_partkey = p_partkey GROUP BY 1, 2;

-- running totals by a join
SELECT m, sum(l_quantity) FROM (SELECT DISTINCT date_trunc('month', o_orderdate) m FROM orders) t JOIN lineitem ON l_shipdate < m
GROUP BY 1;

-- a dimension left join facts
SELECT n_name, sum(l_quantity) FROM nation LEFT JOIN supplier ON s_nationkey = n_nationkey
LEFT JOIN lineitem ON l_suppkey = s_suppkey GROUP BY 1;

-- first groups by their keys
SELECT l_partkey, l_suppkey, sum(l_quantity) FROM lineitem GROUP BY 1, 2 ORDER BY 1, 2 LIMIT 10;

-- first distinct texts
SELECT DISTINCT l_comment FROM lineitem ORDER BY 1 LIMIT 10;

-- first rows with subqueries
SELECT c_name, (SELECT count(*) FROM orders WHERE o_custkey = c_custkey), (SELECT max(l_shipdate) FROM orders
JOIN lineitem ON l_orderkey = o_orderkey WHERE o_custkey = c_custkey) FROM customer ORDER BY c_acctbal DESC, 1 LIMIT 10;

-- first rows left join groups
SELECT p_name, q FROM part LEFT JOIN (SELECT l_partkey, count(DISTINCT l_orderkey) q FROM lineitem
GROUP BY 1) t ON l_partkey = p_partkey ORDER BY p_retailprice DESC, 1 LIMIT 10;

-- first ranks
SELECT l_orderkey, rank() OVER (ORDER BY l_extendedprice DESC) r FROM lineitem ORDER BY r, 1 LIMIT 10;

-- count of a sorted query
SELECT count(*) FROM (SELECT * FROM lineitem ORDER BY l_comment) t;

-- columns of a query
SELECT * FROM (SELECT l_orderkey, sum(l_quantity) q FROM lineitem GROUP BY 1) t JOIN orders ON o_orderkey = l_orderkey WHERE 1 = 0;

-- sums of sums
SELECT l_shipmode, sum(q) FROM (SELECT l_shipmode, l_partkey, l_shipdate, sum(l_quantity) q FROM lineitem GROUP BY 1, 2, 3) t
GROUP BY 1;

-- a union with a literal row
SELECT m, sum(v) FROM (SELECT l_shipmode m, l_quantity v FROM lineitem UNION ALL SELECT 'none', 0) t GROUP BY 1;

-- a row of parameters
WITH p AS (SELECT DATE '1995-01-01' a, DATE '1995-01-05' b) SELECT sum(l_quantity), max(l_comment) FROM lineitem, p
WHERE l_shipdate BETWEEN a AND b;

-- a join by a decimal
SELECT l_orderkey, l_comment FROM lineitem JOIN (SELECT max(l_extendedprice) m FROM lineitem) t ON l_extendedprice = m;

-- one key of a full join
SELECT count(*) FROM (SELECT l_partkey k, sum(l_quantity) q FROM lineitem GROUP BY 1) a
FULL JOIN (SELECT ps_partkey k, sum(ps_availqty) v FROM partsupp GROUP BY 1) b USING (k) WHERE k = 77;
