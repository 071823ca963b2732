"""Payments as applications export them: NULLs everywhere, DOUBLEs, identifiers that are texts or hashes, texts beyond ASCII.

Most queries have one operator that takes all their time.
"""

from .star import pick
from .suite import Suite


def mostly(salt: int, value: str) -> str:
    """A value, or NULL in one row of five."""
    return f"CASE WHEN {pick(salt, 5)} > 0 THEN {value} END"


def hashed(number: str) -> str:
    """An integer that needs all 64 bits."""
    return f"CAST(CAST(hash(CAST({number} AS BIGINT)) AS HUGEINT) - 9223372036854775808 AS BIGINT)"


def word(salt: int) -> str:
    return f"['Zürich', 'оплата', 'счёт', 'café', 'rent', 'gift', 'São Paulo', 'invoice', '東京'][CAST({pick(salt, 9)} + 1 AS INTEGER)]"


ACCOUNT = f"CAST({pick(1, 1000000007)} % ({{rows}} // 7) AS BIGINT)"
TABLES = {
    "payments": f"""
        SELECT i AS id, {ACCOUNT} AS account, {hashed(ACCOUNT)} AS fingerprint, md5(CAST({ACCOUNT} AS VARCHAR)) AS token,
               'SKU-' || {pick(2, 20000)} AS sku, 'country ' || {pick(3, 40)} AS country, {mostly(4, f"'channel ' || {pick(5, 6)}")} AS channel,
               {mostly(6, f"CAST({pick(7, 300)} AS INTEGER)")} AS shop, {mostly(8, f"CAST({pick(9, 20)} AS INTEGER)")} AS items,
               {mostly(10, f"{pick(11, 100000)} / 100.0")} AS amount, sqrt({pick(12, 1000000)} + 1) AS score,
               {mostly(13, f"CAST({pick(14, 5000)} / 100.0 AS DECIMAL(12, 2))")} AS fee, {pick(15, 10)} = 0 AS refunded,
               DATE '2022-01-01' + CAST({pick(16, 1000)} AS INTEGER) AS day, TIMESTAMP '2022-01-01' + to_seconds(i * 20) AS paid,
               {word(17)} || ' ' || {word(18)} || ' ' || {pick(19, 1000000)} AS note
        FROM range({{rows}}) t(i)""",
    "accounts": f"""
        SELECT i AS account, {hashed("i")} AS fingerprint, md5(CAST(i AS VARCHAR)) AS token, 'tier ' || {pick(1, 4)} AS tier,
               'country ' || {pick(2, 40)} AS country, {pick(3, 100000)} / 10.0 AS balance, 'user' || i || '@example.com' AS mail
        FROM range({{rows}} // 8) t(i) ORDER BY token""",
    "products": f"SELECT 'SKU-' || i AS sku, 'kind ' || {pick(1, 30)} AS kind, {pick(2, 9000)} / 100.0 AS price FROM range(20000) t(i)",
}

JOINED = "SELECT count(*), sum(score), sum(balance) FROM payments p"
QUERIES = {
    "sums with NULLs": "SELECT sum(amount), avg(items), sum(fee), count(shop) FROM payments",
    "extremes with NULLs": "SELECT min(amount), max(amount), max(score), min(fee) FROM payments WHERE day > '2022-03-01'",
    "groups with NULLs": "SELECT shop, sum(amount), avg(items), max(fee), min(amount) FROM payments GROUP BY shop",
    "texts with NULLs as keys": "SELECT channel, country, count(*), sum(amount) FROM payments GROUP BY ALL",
    "deviations": "SELECT country, stddev(amount), var_pop(score) FROM payments GROUP BY country",
    "filtered sums": "SELECT country, sum(amount) FILTER (WHERE refunded), count(*) FILTER (WHERE items > 9), "
                     "avg(score) FILTER (WHERE channel = 'channel 1') FROM payments GROUP BY country",
    "least texts": "SELECT shop, min(sku), max(country) FROM payments GROUP BY shop",
    "filter of DOUBLEs": "SELECT count(*) FROM payments WHERE amount BETWEEN 100 AND 300 AND score > 500",
    "filter of booleans": "SELECT count(*), sum(score) FROM payments WHERE refunded",
    "filter by a list": "SELECT count(*) FROM payments WHERE shop IN (3, 17, 29, 31, 80, 101, 150, 222, 260, 299)",
    "filter by all but a list": "SELECT count(*) FROM payments WHERE shop NOT IN (3, 17, 29) AND items % 3 = 1",
    "filter by alternatives": "SELECT count(*) FROM payments WHERE amount > 990 OR items = 3 OR country = 'country 7'",
    "filter of two columns": "SELECT count(*) FROM payments WHERE amount > score AND items < shop",
    "filter by a year": "SELECT count(*), sum(fee) FROM payments WHERE year(paid) = 2023 AND month(day) = 2",
    "filter by a day": "SELECT count(*), sum(fee) FROM payments WHERE CAST(paid AS DATE) = DATE '2022-05-05'",
    "one token": "SELECT count(*) FROM payments WHERE token = 'c4ca4238a0b923820dcc509a6f75849b'",
    "part of a text": "SELECT count(*) FROM payments WHERE note LIKE '%счёт 77%'",
    "arithmetic of DOUBLEs": "SELECT sum(amount * 1.19 + score / 3), avg(amount / score) FROM payments",
    "arithmetic of DECIMALs": "SELECT sum(fee * items), sum(round(fee * 1.19, 2)), sum(abs(fee - 20)) FROM payments",
    "arithmetic of hashes": "SELECT fingerprint % 16 AS bucket, count(*) FROM payments GROUP BY bucket",
    "rounded": "SELECT floor(score / 10) AS bin, count(*), sum(round(amount)) FROM payments GROUP BY bin",
    "cases of DOUBLEs": "SELECT country, sum(CASE WHEN refunded THEN -amount ELSE amount END), "
                        "sum(CASE WHEN items > 0 THEN score / items END) FROM payments GROUP BY country",
    "cases of texts": "SELECT CASE WHEN amount < 10 THEN 'tiny' WHEN amount < 200 THEN 'small' WHEN amount < 700 THEN 'medium' "
                      "ELSE 'large or not known' END AS size, count(*) FROM payments GROUP BY size",
    "in place of NULL": "SELECT sum(coalesce(amount, 0)), sum(coalesce(items, shop, 0) * 2), sum(score / nullif(items, 0)) FROM payments",
    "least and greatest": "SELECT sum(greatest(score, 500)), sum(least(id, account)) FROM payments",
    "casts": "SELECT sum(CAST(floor(score) AS INTEGER)), sum(CAST(fee AS DOUBLE)), sum(CAST(refunded AS INTEGER)) FROM payments",
    "numbers as texts": "SELECT max(length(CAST(account AS VARCHAR) || '-' || country)) FROM payments",
    "lengths and case": "SELECT sum(length(note)), max(upper(note)) FROM payments",
    "beginnings of tokens": "SELECT substr(token, 1, 2) AS head, count(*) FROM payments GROUP BY head",
    "months": "SELECT date_trunc('month', paid) AS m, channel, sum(amount) FROM payments GROUP BY ALL",
    "days between": "SELECT avg(datediff('day', day, CAST(paid AS DATE))), max(paid + INTERVAL 3 DAY) FROM payments",
    "groups by hashes": "SELECT fingerprint, sum(items) AS s FROM payments GROUP BY fingerprint ORDER BY s DESC NULLS LAST, 1 LIMIT 10",
    "groups by tokens": "SELECT token, sum(items) AS s FROM payments GROUP BY token ORDER BY s DESC NULLS LAST, 1 LIMIT 10",
    "several distinct counts": "SELECT country, count(DISTINCT sku), count(DISTINCT shop) FROM payments GROUP BY country",
    "join by numbers": f"{JOINED} JOIN accounts USING (account)",
    "join by hashes": f"{JOINED} JOIN accounts USING (fingerprint)",
    "join by tokens": f"{JOINED} JOIN accounts USING (token)",
    "join by a number and a text": f"{JOINED} JOIN accounts USING (account, country)",
    "outer join by tokens": f"{JOINED} LEFT JOIN accounts USING (token)",
    "join by codes": "SELECT kind, sum(price * items) FROM payments JOIN products USING (sku) GROUP BY kind",
    "join with a few codes": "SELECT country, sum(amount), max(note) FROM payments JOIN products USING (sku) WHERE kind = 'kind 3' GROUP BY country",
    "join with many matches": "SELECT count(*), sum(b.score) FROM payments a JOIN payments b USING (fingerprint) WHERE a.refunded",
    "join by three numbers": "SELECT count(*), sum(a.score - b.amount) FROM payments a JOIN payments b USING (account, day, shop)",
    "without an account": "SELECT count(*) FROM payments p WHERE NOT EXISTS (SELECT 1 FROM accounts a WHERE a.token = p.token)",
    "both halves": "SELECT country, sum(x) FROM (SELECT country, amount AS x FROM payments UNION ALL SELECT country, score FROM payments) t "
                   "GROUP BY country",
    "in both": "SELECT count(*) FROM (SELECT sku, shop FROM payments WHERE refunded INTERSECT SELECT sku, shop FROM payments WHERE items = 1) t",
    "last of each account": "SELECT count(*), sum(amount) FROM (SELECT amount FROM payments "
                            "QUALIFY row_number() OVER (PARTITION BY account ORDER BY paid DESC) = 1) t",
    "cube": "SELECT country, channel, refunded, shop, sum(items), count(*) FROM payments GROUP BY CUBE (country, channel, refunded, shop)",
    "latest of each account": "SELECT sum(x) FROM (SELECT account, arg_max(id, paid) AS x FROM payments GROUP BY account) t",
    "lists of each account": "SELECT sum(length(s)) FROM (SELECT account, string_agg(sku, ',' ORDER BY id) AS s FROM payments GROUP BY account) t",
    "best two of some accounts": "SELECT sum(x.score) FROM accounts a, LATERAL (SELECT score FROM payments p WHERE p.account = a.account "
                                 "ORDER BY score DESC LIMIT 2) x WHERE balance < 100",
    "ranks of all": "SELECT sum(r) FROM (SELECT percent_rank() OVER (ORDER BY amount) AS r FROM payments) t",
    "some tokens": "SELECT count(*) FROM (SELECT DISTINCT token FROM payments LIMIT 10) t",
    "ends of months": "SELECT last_day(day) AS last, dayname(day) AS name, count(*) FROM payments GROUP BY ALL",
    "largest": "SELECT id, note, amount * score AS weight FROM payments ORDER BY weight DESC NULLS LAST, id LIMIT 100",
}

SUITE = Suite("payments", TABLES, QUERIES, rows=4_000_000)
