-- Statements over the tables of TPC-H for the fast paths that the other suites seldom take. For fast_paths.py, which runs CREATE first.

-- accounts
CREATE TABLE accounts (id BIGINT PRIMARY KEY, name TEXT, nation INT, balance DECIMAL(15, 2), profile JSON);
INSERT INTO accounts SELECT c_custkey, c_name, c_nationkey, c_acctbal, json_object('segment', c_mktsegment, 'phone', c_phone) FROM customer;
CREATE INDEX by_balance ON accounts (balance);
CREATE INDEX by_name ON accounts (name);
OPTIMIZE TABLE accounts;

-- one account
SELECT * FROM accounts WHERE id = 77777;

-- accounts by name
SELECT id, balance FROM accounts WHERE name IN ('Customer#000077777', 'Customer#000001234');

-- richest accounts
SELECT * FROM accounts ORDER BY balance DESC LIMIT 10;

-- first of a few accounts
SELECT id, name FROM accounts WHERE id BETWEEN 1000 AND 1050 ORDER BY balance DESC LIMIT 10;

-- one change
UPDATE accounts SET balance = balance + 1 WHERE id = 4242; SELECT 1;

-- attribute of documents
SELECT count(*) FROM accounts WHERE profile ->> 'segment' = 'BUILDING';

-- orders of a year
SELECT count(*), sum(o_totalprice) FROM orders WHERE year(o_orderdate) = 1995;

-- shipped on weekends
SELECT count(*) FROM lineitem WHERE dayofweek(l_shipdate) IN (0, 6);

-- first and last day
SELECT min(l_shipdate), max(l_shipdate) FROM lineitem;

-- list of modes
SELECT DISTINCT l_shipmode FROM lineitem;

-- clerks
SELECT count(DISTINCT o_clerk) FROM orders;

-- rare remarks
SELECT CASE WHEN o_orderpriority = '1-URGENT' AND o_orderstatus = 'P' THEN o_comment END AS remark, count(*) FROM orders GROUP BY 1;

-- dialling codes
SELECT substr(c_phone, 1, 2), count(*) FROM customer GROUP BY 1;

-- listed phones
SELECT count(*) FROM customer WHERE substr(c_phone, 4, 3) IN ('212', '310', '415', '617', '718');

-- net or gross
SELECT max(CASE WHEN l_returnflag = 'R' THEN l_extendedprice * (1 - l_discount) ELSE l_extendedprice * (1 + l_tax) END),
  median(l_quantity) FROM lineitem;

-- numbered lines
SELECT row_number() OVER (), l_orderkey, l_quantity FROM lineitem;

-- either party
SELECT count(*) FROM supplier JOIN customer ON c_phone = s_phone OR c_address = s_address WHERE s_nationkey < 5;

-- most expensive lines for export
SELECT l_orderkey, l_extendedprice FROM lineitem ORDER BY l_extendedprice DESC LIMIT 100000;

-- first by mode
SELECT l_orderkey, l_comment FROM lineitem ORDER BY l_shipmode, l_shipdate DESC LIMIT 100;

-- known hashed orders
SELECT count(*) FROM (SELECT hash(l_orderkey) h FROM lineitem) l
JOIN (SELECT hash(o_orderkey) h FROM orders WHERE o_orderdate >= DATE '1998-01-01') o USING (h);

-- pairs of orders
SELECT max(q) FROM (SELECT l_orderkey // 2, sum(l_quantity) q FROM lineitem GROUP BY 1) t;

-- keys with their names
SELECT l_partkey % 60000, 'Part#' || l_partkey % 60000, sum(l_quantity) FROM lineitem GROUP BY 1, 2;

-- visitors
SELECT count(DISTINCT hash(i)) FROM range(20000000) t (i);

-- lines with their parts
SELECT max(p_size + l_linenumber), max(p_retailprice - l_tax) FROM lineitem JOIN part ON p_partkey = l_partkey;

-- keys of sold parts
SELECT max(p_partkey + l_linenumber) FROM lineitem JOIN part ON p_partkey = l_partkey WHERE p_size > 5;

-- lines with their supplies
SELECT max(ps_supplycost * l_quantity), max(ps_availqty - l_linenumber) FROM lineitem
JOIN partsupp ON ps_partkey = l_partkey AND ps_suppkey = l_suppkey;

-- first lines
SELECT max(l_tax + o_totalprice) FROM lineitem JOIN orders ON l_orderkey = o_orderkey AND l_linenumber = o_shippriority + 1;

-- no later order
SELECT count(*) FROM lineitem WHERE NOT EXISTS (SELECT 1 FROM orders WHERE o_custkey = l_partkey AND o_orderdate > l_shipdate);

-- spread by mode
SELECT l_shipmode, l_shipinstruct, stddev(l_quantity) FROM lineitem GROUP BY ALL;

-- top three by mode
SELECT * FROM lineitem QUALIFY row_number() OVER (PARTITION BY l_shipmode ORDER BY l_extendedprice DESC) <= 3;

-- customer by name
SELECT count(*) FROM customer WHERE c_name = 'Customer#000077777';
