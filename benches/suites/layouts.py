"""How the tables of suites are declared for a cluster: the shard key of each large table. The others are REFERENCE tables."""

SHARD_KEYS = {
    "star": {"sales": "o_key"},
    "tpch": {"lineitem": "l_orderkey", "orders": "o_orderkey", "partsupp": "ps_partkey"},
    "tpcds": {
        "store_sales": "ss_item_sk",
        "store_returns": "sr_item_sk",
        "catalog_sales": "cs_item_sk",
        "catalog_returns": "cr_item_sk",
        "web_sales": "ws_item_sk",
        "web_returns": "wr_item_sk",
        "inventory": "inv_item_sk",
    },
    "events": {"hits": "person"},
}


def declaration(layout: str, table: str) -> str:
    """What follows CREATE, up to the query whose columns the table has."""
    key = SHARD_KEYS[layout].get(table)
    return f"TABLE {table} (SHARD KEY ({key}))" if key else f"REFERENCE TABLE {table}"
