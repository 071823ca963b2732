"""Histories of Delta tables that deltalake writes."""

from functools import partial
from random import Random

import pyarrow as pa
from deltalake import DeltaTable, QueryBuilder, write_deltalake
from python_iceberg import NESTED, PORTABLE
from values import BALLAST, Batches


def own_rows(table):
    rows = pa.table(QueryBuilder().register("t", table).execute("SELECT * FROM t").read_all())
    # In the protocol and in Spark, an empty partition value is NULL. deltalake returns it as an empty string.
    partitions = table.metadata().partition_columns
    rows = [row | {name: None for name in partitions if row[name] == ""} for row in rows.to_pylist()]
    return pa.Table.from_pylist(rows, pa.schema(table.schema().to_arrow()))


def random_history(partitions, others, history, seed):
    random, columns = Random(f"{history.name} {seed}"), PORTABLE | {"tiny": pa.int8(), "short": pa.int16()} | others
    batches = Batches(random)
    actions = ["append", "append", "append", "append", "delete", "delete", "update", "add", "checkpoint", "checkpoint", "compact"]
    table = DeltaTable.create(history.table, pa.schema(columns), partition_by=partitions)
    history.record("create", own_rows(table), snapshot=0)
    for action in ["append", *random.sample(actions, len(actions)), *([] if BALLAST in columns else ["overwrite", "append"])]:
        some_rows = f"id % 7 = {random.randrange(7)}"
        if action == "add":
            columns |= {"added": pa.string()} | ({"st": pa.struct([*columns["st"], ("c", pa.int64())])} if "st" in columns else {})
        if action in ("append", "add", "overwrite"):
            rows = batches.next(pa.schema(columns), 12 if batches.rows else 40)
            write_deltalake(table, rows, mode=action.replace("add", "append"), schema_mode="merge" if action == "add" else None)
        elif action == "delete":
            table.delete(some_rows)
        elif action == "update":
            table.update({"n": "-5"}, predicate=some_rows)
        elif action == "compact":
            table.optimize.compact()
        else:
            table.create_checkpoint()
        table = DeltaTable(history.table)
        history.record(action, own_rows(table), snapshot=table.version())


HISTORIES = {
    "plain": partial(random_history, [], NESTED | {BALLAST: pa.binary()}),
    "by_string": partial(random_history, ["s", "flag"], NESTED),
    "by_time": partial(random_history, ["day", "ts", "ntz", "i"], {}),
}
