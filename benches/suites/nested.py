"""Orders with lists, structs and maps, and embeddings."""

from .star import pick
from .suite import Suite

TABLES = {
    "orders": f"""
        SELECT i AS id, CAST({pick(1, 50000)} AS INTEGER) AS customer,
               [CAST(hash(i * 31 + k) % 1000 AS INTEGER) FOR k IN range(CAST({pick(2, 16)} AS BIGINT))] AS scores,
               ['tag' || hash(i * 37 + k) % 40 FOR k IN range(CAST({pick(3, 5)} AS BIGINT))] AS tags,
               CASE WHEN {pick(4, 50)} > 0 THEN {{'city': 'City number ' || {pick(5, 500)}, 'zip': CAST({pick(6, 90000)} AS INTEGER),
                    'geo': {{'lat': {pick(7, 18000)} / 100, 'lon': {pick(8, 36000)} / 100}}}} END AS address,
               [{{'sku': 'sku-' || hash(i * 41 + k) % 5000, 'qty': CAST(1 + hash(i * 43 + k) % 9 AS INTEGER),
                  'price': hash(i * 47 + k) % 9999 / 100}}
                FOR k IN range(CAST(1 + {pick(9, 4)} AS BIGINT))] AS items,
               MAP {{'channel': 'c' || {pick(10, 6)}, 'k' || {pick(11, 20)}: 'v' || {pick(12, 100)}, 'tier': 't' || {pick(13, 3)}}} AS labels
        FROM range({{rows}}) t(i)""",
    "embeddings": """
        SELECT i AS id, [CAST(hash(i * 131 + k) % 1000003 / 1000003 - 0.5 AS FLOAT) FOR k IN range(128)] AS v FROM range({rows} // 20) t(i)""",
}

PROBE = f"CAST({[k * 37 % 101 / 100 for k in range(128)]} AS FLOAT[])"

QUERIES = {
    "subscript": "SELECT sum(scores[1]), max(scores[3]) FROM orders",
    "length": "SELECT len(scores) AS n, count(*) FROM orders GROUP BY n",
    "contains an integer": "SELECT count(*) FROM orders WHERE list_contains(scores, 7)",
    "contains a string": "SELECT count(*) FROM orders WHERE list_contains(tags, 'tag7')",
    "overlap": "SELECT count(*) FROM orders WHERE list_has_any(tags, ['tag1', 'tag2', 'tag3'])",
    "list_sum": "SELECT sum(list_sum(scores)), sum(list_max(scores)) FROM orders",
    "transform": "SELECT sum(list_sum(list_transform(scores, lambda x: x * 2 + customer))) FROM orders",
    "filter": "SELECT sum(len(list_filter(scores, lambda x: x > 500))) FROM orders",
    "lambda over structs": "SELECT sum(list_sum(list_transform(items, lambda x: x.qty * x.price))) FROM orders",
    "sort": "SELECT sum(list_sort(scores)[2]) FROM orders",
    "distinct": "SELECT sum(len(list_distinct(tags))) FROM orders",
    "slice and concatenate": "SELECT sum(list_sum(list_concat(scores[2:4], [customer]))) FROM orders",
    "to string": "SELECT sum(length(array_to_string(tags, ','))) FROM orders",
    "unnest strings": "SELECT tag, count(*) FROM (SELECT unnest(tags) AS tag FROM orders) u GROUP BY tag",
    "unnest structs": "SELECT item.sku, sum(item.qty) FROM (SELECT unnest(items) AS item FROM orders) u GROUP BY 1",
    "array_agg": "SELECT sum(list_max(ids)) FROM (SELECT array_agg(id) AS ids FROM orders GROUP BY customer) g",
    "ordered array_agg": "SELECT sum(ids[2]) FROM (SELECT array_agg(id ORDER BY id DESC) AS ids FROM orders GROUP BY customer) g",
    "group by a list": "SELECT tags, count(*) AS n FROM orders GROUP BY tags ORDER BY n DESC, tags LIMIT 10",
    "order by a list": "SELECT id FROM orders ORDER BY scores DESC, id LIMIT 10",
    "struct field": "SELECT sum(address.zip) FROM orders",
    "group by a field": "SELECT address.city, avg(address.geo.lat) FROM orders GROUP BY 1",
    "filter on a field": "SELECT * FROM orders WHERE address.zip = 4711",
    "map lookup": "SELECT labels['tier'] AS tier, count(*) FROM orders GROUP BY tier",
    "map keys": "SELECT k, count(*) FROM (SELECT unnest(map_keys(labels)) AS k FROM orders) u GROUP BY k",
    "nearest by cosine": f"SELECT id FROM embeddings ORDER BY list_cosine_distance(v, {PROBE}) LIMIT 10",
    "nearest by L2": f"SELECT id FROM embeddings ORDER BY list_distance(v, {PROBE}) LIMIT 10",
}

SUITE = Suite("nested", TABLES, QUERIES, 2_000_000)
