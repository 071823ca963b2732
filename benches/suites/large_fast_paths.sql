-- Tables beyond the processor's caches, for the fast paths that need them. For fast_paths.py, which runs CREATE first.

-- tables
CREATE TABLE o AS SELECT i k, (hash(i) % 1500000)::BIGINT c, (hash(i + 1) % 50000000 / 100)::DECIMAL(15, 2) p,
  DATE '1992-01-01' + (hash(i + 2) % 2400)::INT d FROM range(8000000) t (i);
CREATE TABLE l AS SELECT i // 3 k, (hash(i) % 8000000)::BIGINT r, (hash(i) % 2000000)::BIGINT pk, (hash(i + 5) % 50)::BIGINT q
  FROM range(24000000) t (i);
CREATE TABLE c AS SELECT i c, (hash(i) % 25)::BIGINT n, (hash(i + 1) % 1000000 / 100)::DECIMAL(15, 2) b FROM range(2000000) t (i);

-- quantities by nation
SELECT n, sum(q) FROM l JOIN c ON pk = c.c GROUP BY 1;

-- lines of most orders
SELECT max(d), sum(q) FROM l JOIN o ON l.k = o.k WHERE q < 40 AND d < DATE '1997-01-01';

-- lines of all orders
SELECT max(d), max(p - q) FROM l JOIN o ON l.k = o.k;

-- pairs of orders
SELECT max(s) FROM (SELECT k // 2, sum(q) s FROM l GROUP BY 1) t;

-- orders per customer
SELECT max(n) FROM (SELECT c, count(*) n, sum(p) FROM o GROUP BY 1) t;

-- top three by quantity
SELECT k, q FROM l QUALIFY row_number() OVER (PARTITION BY q ORDER BY r DESC) <= 3;
