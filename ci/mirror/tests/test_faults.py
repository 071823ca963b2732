"""pgbench through crashes on both sides. Its balances agree in every state of the source, so they must in every snapshot of Stoa."""

import os
import random
import subprocess
import threading
import time
from contextlib import suppress

import pymysql
from harness import eventually

KILLS = int(os.environ.get("STOA_KILL_ROUNDS", "30"))
TABLES = {"accounts": "abalance", "tellers": "tbalance", "branches": "bbalance", "history": "delta"}
BALANCES = "SELECT " + ", ".join(f"(SELECT coalesce(sum({column}), 0) FROM pgbench_{table})" for table, column in TABLES.items())


class Load:
    """Runs pgbench, and reads the balances through all coordinators."""

    def __init__(self, mirror):
        self.mirror, self.snapshots, self.ended = mirror, set(), threading.Event()
        self.threads = [threading.Thread(target=target) for target in (self.write, self.read)]
        for thread in self.threads:
            thread.start()

    def write(self):
        source = self.mirror.source
        while not self.ended.wait(0.05):
            source.server.run("pgbench", *source.server.options, "-n", "-c2", "-R200", "-T2", source.name, check=False, stderr=subprocess.DEVNULL)

    def read(self):
        while not self.ended.wait(0.05):
            with suppress(pymysql.Error):
                self.snapshots.add(random.choice(self.mirror.stoa.coordinators).server.sql(BALANCES, "stoa")[0])

    def await_progress(self):
        seen = len(self.snapshots)
        eventually(lambda: len(self.snapshots) > seen + 1, timeout=180)

    def end(self):
        self.ended.set()
        for thread in self.threads:
            thread.join()


def test_balances_agree_in_every_snapshot(own_source, start, shape):
    source, chance = own_source, random.Random(83)
    source.server.run("pgbench", *source.server.options[:2], "--username=postgres", "-iq", source.name, stderr=subprocess.DEVNULL)
    source.sql(
        *(f"ALTER TABLE pgbench_{table} OWNER TO mirror" for table in TABLES), "ALTER TABLE pgbench_history REPLICA IDENTITY FULL", user="postgres"
    )
    stoa = start(shape, [source.allowed], {"STOA_FAILOVER_SILENT": "3"}, coordinators=3, leaves=2)
    mirror = source.mirror(stoa)
    mirror.sql(mirror.statement())
    load = Load(mirror)
    try:
        mirror.sql("START PIPELINE m")
        # The first copy is interrupted too. The promise starts when it has caught up.
        eventually(lambda: mirror.tables("rows_copied")["pgbench_accounts"] is not None)
        stoa.coordinators[0].restart()
        mirror.sync()
        time.sleep(1)
        load.snapshots.clear()
        for round in range(KILLS):
            if round % 5 == 1:
                mirror.sql(f"ALTER PIPELINE m RESYNC TABLE pgbench_{chance.choice(list(TABLES))}")
            # A table that gains a column while its copy is due gets a new definition with that copy.
            if round % 5 == 1 and round % 2 == 0:
                mirror.sql("ALTER PIPELINE m RESYNC TABLE pgbench_tellers")
            if round % 7 == 2 or round % 10 == 6:
                source.sql(
                    f"ALTER TABLE pgbench_tellers ADD c{round} int DEFAULT {round}",
                    "ALTER TABLE pgbench_branches ALTER bbalance TYPE int USING bbalance + 0",
                )
            if round == KILLS // 2 and shape == "cluster":
                mirror.sql("ALTER DATABASE stoa SPLIT PARTITIONS")
            time.sleep(chance.random() / 2)
            if round % 3 == 0:
                source.server.stop()
                source.server.start()
            elif round % 3 == 1 or shape == "serve":
                leader(stoa).restart()
            else:
                chance.choice(stoa.leaves).restart()
            load.await_progress()
    finally:
        load.end()
    assert [balances for balances in load.snapshots if len(set(balances)) > 1] == []
    mirror.check(*(f"pgbench_{table}" for table in TABLES))
    assert len(source.slots()) == 1


def leader(stoa):
    if not stoa.leaves:
        return stoa.coordinators[0]
    ports = [str(row[1]) for row in stoa.sql("SHOW AGGREGATORS") if str(row[5]) == "1"]
    return next((node for node in stoa.coordinators if node.address.split(":")[1] in ports), stoa.coordinators[0])
