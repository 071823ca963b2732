-- ORDER BY ... LIMIT over the tables of TPC-H, as lists and pages of applications ask for it.

-- wide join
SELECT * FROM lineitem JOIN orders ON l_orderkey = o_orderkey ORDER BY l_extendedprice DESC, l_orderkey, l_linenumber LIMIT 100;

-- wide join, by its smaller table
SELECT * FROM lineitem JOIN orders ON l_orderkey = o_orderkey ORDER BY o_totalprice DESC, l_orderkey, l_linenumber LIMIT 100;

-- orders of the richest customers
SELECT * FROM orders JOIN customer ON c_custkey = o_custkey ORDER BY c_acctbal DESC, o_orderkey LIMIT 50;

-- a page over four tables
SELECT l_orderkey, l_comment, o_clerk, o_comment, c_name, c_phone, p_name, p_type FROM lineitem, orders, customer, part WHERE l_orderkey =
o_orderkey AND o_custkey = c_custkey AND p_partkey = l_partkey ORDER BY l_shipdate DESC, l_orderkey, l_linenumber LIMIT 20 OFFSET 40;

-- a key of both tables
SELECT l_orderkey, l_comment, o_comment, l_extendedprice / o_totalprice AS share FROM lineitem JOIN orders ON l_orderkey = o_orderkey ORDER
BY l_extendedprice - o_totalprice, l_orderkey, l_linenumber LIMIT 10;

-- wide join behind patterns
SELECT * FROM lineitem JOIN orders ON l_orderkey = o_orderkey WHERE o_comment LIKE '%special%' AND l_comment LIKE '%furious%' ORDER BY
o_totalprice DESC, l_orderkey, l_linenumber LIMIT 100;

-- join by two keys
SELECT l_orderkey, l_quantity, ps_comment FROM lineitem JOIN partsupp ON l_partkey = ps_partkey AND l_suppkey = ps_suppkey ORDER BY
l_extendedprice DESC, l_orderkey, l_linenumber LIMIT 100;

-- by the optional side
SELECT * FROM orders JOIN customer ON c_custkey = o_custkey LEFT JOIN lineitem ON l_orderkey = o_orderkey AND l_quantity > 45 ORDER BY
l_extendedprice DESC NULLS LAST, o_orderkey, l_linenumber LIMIT 10;

-- details of the largest sums
SELECT o.*, s FROM orders o JOIN (SELECT l_orderkey, sum(l_extendedprice) s FROM lineitem GROUP BY 1) g ON l_orderkey = o_orderkey ORDER BY
s DESC, o_orderkey LIMIT 10;

-- a computed key
SELECT * FROM lineitem ORDER BY l_extendedprice * (1 - l_discount) DESC, l_orderkey, l_linenumber LIMIT 10;

-- the nearest values
SELECT * FROM orders WHERE o_orderstatus <> 'P' ORDER BY abs(o_totalprice - 12345), o_orderkey LIMIT 5;

-- a computed string
SELECT * FROM orders ORDER BY lower(o_comment), o_orderkey LIMIT 10;

-- rows in the reverse order
SELECT * FROM lineitem ORDER BY -l_orderkey, l_linenumber LIMIT 10;

-- a status, then a date
SELECT * FROM orders ORDER BY o_orderstatus, o_orderdate DESC, o_orderkey LIMIT 50;

-- a flag, then a price
SELECT * FROM lineitem ORDER BY l_returnflag, l_extendedprice DESC, l_orderkey, l_linenumber LIMIT 20;

-- a first key that decides nothing
SELECT l_orderkey FROM lineitem ORDER BY l_tax < 1, l_orderkey DESC LIMIT 10;

-- 66,000 wide rows
SELECT * FROM lineitem ORDER BY l_extendedprice DESC, l_orderkey, l_linenumber LIMIT 66000;

-- a late page
SELECT * FROM lineitem ORDER BY l_shipdate, l_orderkey, l_linenumber LIMIT 50 OFFSET 200000;

-- a late page in the order of storage
SELECT * FROM lineitem ORDER BY l_orderkey DESC, l_linenumber LIMIT 50 OFFSET 200000;

-- 100,000 rows by a string
SELECT l_orderkey, l_comment FROM lineitem ORDER BY l_comment, l_orderkey LIMIT 100000;
