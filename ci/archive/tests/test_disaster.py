"""Transfers through faults and DDL, the loss of all nodes, and restores at many times."""

import random
import shutil
import time

from bank import PRECISION, Bank, retry, status
from harness import eventually

RESTORES = 50
IMPATIENT = {"STOA_FAILOVER_SILENT": "4", "STOA_LEAF_SILENCE": "4", "STOA_CHECKPOINT_BYTES": "40000", "STOA_FLUSH_ROWS": "50"}


def await_replicas(stoa):
    def are_in_sync():
        roles = [value for row in retry(stoa, "SHOW PARTITIONS") for value in row]
        return roles.count("Master") == roles.count("Slave") > 0 and all("online" in row for row in retry(stoa, "SHOW LEAVES"))

    eventually(are_in_sync, timeout=120)


def disturb_cluster(stoa, bank):
    for node in (stoa.leaves[0], stoa.coordinators[0]):
        node.kill()
        bank.await_transfers()
        node.start()
        await_replicas(stoa)
    retry(stoa, "ALTER DATABASE stoa SPLIT PARTITIONS")
    bank.await_transfers()
    retry(stoa, "CREATE MILESTONE 'split'")
    # The former master goes on with what it was doing.
    stoa.leaves[1].freeze()
    bank.await_transfers()
    stoa.leaves[1].thaw()
    await_replicas(stoa)


def test_any_time_has_balanced_books_after_all_nodes_are_lost(start, shape, bucket):
    stoa = start(shape, env=bucket.env | IMPATIENT, coordinators=3)
    stoa.sql("CREATE TABLE notes AS SELECT x AS id, x AS v FROM generate_series(1, 20000) g(x)")
    with Bank(stoa, bucket) as bank:
        bank.await_transfers()
        altering = time.time()
        stoa.sql("ALTER TABLE notes MODIFY v TEXT")
        altered = time.time()
        stoa.sql("ALTER TABLE transfers ADD memo TEXT")
        if shape == "cluster":
            disturb_cluster(stoa, bank)
        for node in stoa.nodes:
            node.kill()
        for node in stoa.nodes:
            node.start()
        bank.await_transfers()
        dropping = time.time()
        retry(stoa, "DROP TABLE IF EXISTS notes")
        dropped = time.time()
        bank.await_transfers()
        end = time.time()
        # No statement asks for this upload.
        eventually(lambda: float(status(stoa)["lag"]) + 0.1 < time.time() - end)
        assert status(stoa)["gaps"] == "0"
        stoa.close()
    shutil.rmtree(stoa.directory / f"{'serve' if shape == 'serve' else 'coordinator'}0" / "data")

    new = start(shape, env=bucket.env)
    chance = random.Random(1)
    chosen = [dropping - 2 * PRECISION, dropped + 2 * PRECISION, end, *(chance.uniform(altering, altered) for _ in range(6))]
    for instant in chosen + [chance.uniform(bank.start, end) for _ in range(RESTORES - len(chosen))]:

        def has_its_schema(database, instant=instant):
            types = new.sql(f"SELECT data_type FROM information_schema.columns WHERE table_schema = '{database}' AND column_name = 'v'")
            allowed = [[("bigint",)]] * (instant < altered + PRECISION) + [[]] * (instant > dropping - PRECISION)
            assert types in allowed + [[("text",)]] * (altering - PRECISION < instant < dropped + PRECISION)
            assert {name for (name,) in new.sql("SHOW TABLES", database)} == {"accounts", "transfers", *["notes"] * len(types)}
            if types:
                new.sql(f"INSERT INTO {database}.notes VALUES (0, 0)")
                assert new.sql(f"SELECT count(*), sum(CAST(v AS SIGNED)) FROM {database}.notes") == [(20001, 200010000)]

        bank.check(new, instant, has_more=has_its_schema)
    assert [row[2] for row in new.sql(f"CHECK BACKUPS IN '{bucket.url}'")] == ["whole"]
