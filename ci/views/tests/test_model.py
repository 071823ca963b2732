"""After any sequence of changes and faults, views agree with the same queries without the rewrite, and with DuckDB.

A round runs every kind of step in random order. VIEW_SEEDS lists the seeds, and VIEW_ROUNDS is the number of rounds for each.
"""

import os
import random
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from threading import Event

import duckdb
import pytest
from events import COLUMNS, SHOPS, TABLE, VIEWS, rows, time_range
from harness import eventually
from session import SMALL, Session, assert_same

SEEDS = [int(seed) for seed in os.environ.get("VIEW_SEEDS", "1").split()]
ROUNDS = int(os.environ.get("VIEW_ROUNDS", "1"))
ROWS = 6000


class Model:
    def __init__(self, stoa, seed):
        self.stoa, self.rng, self.session, self.duck = stoa, random.Random(seed), Session(stoa), duckdb.connect(config={"threads": 1})
        self.first_id = self.next_id = 0
        self.has_extra = False
        # DuckDB's statements since BEGIN. It has no savepoints, so ROLLBACK TO replays them.
        self.journal = None
        self.usage = defaultdict(Counter)
        self.both(TABLE, f"CREATE TABLE ev ({COLUMNS})")
        for statement in SHOPS:
            self.both(statement)
        self.insert(ROWS)
        self.flush()
        for view in VIEWS:
            self.both(f"CREATE MATERIALIZED VIEW {view.name} AS {view.definition}", self.duck_view(view))

    @staticmethod
    def duck_view(view):
        return "SELECT 1" if "approx" in view.definition else f"CREATE VIEW {view.name} AS {view.definition}"

    def run(self, statement):
        # pytest shows the history if the test fails.
        print(" ".join(statement.split()) + ";")
        self.session.sql(statement)

    def both(self, statement, for_duck=None):
        self.run(statement)
        self.duck.execute(for_duck or statement)
        if self.journal is not None:
            self.journal.append(for_duck or statement)

    def check(self, views=None):
        if self.journal is None:
            self.session.sql("BEGIN")
        for view in views or self.rng.sample(VIEWS, 2):
            query = f"SELECT * FROM {view.name}" if self.rng.random() < 0.3 else view.random_query(self.rng)
            self.usage[view.name] += self.session.usage(query)
            found = self.session.compared(query)
            if "approx" not in view.definition:
                # MySQL's averages have four more digits than their arguments.
                assert_same(found, self.duck.execute(query).fetchall(), f"DuckDB: {query}", tolerance=1e-4)
        if self.journal is None:
            self.session.sql("COMMIT")

    def wait_for_states(self):
        for view in VIEWS:
            eventually(lambda view=view: bool(self.session.usage(view.definition).keys() & {"states", "corrected"}) or view.name)

    def check_states(self):
        """Each view uses states without an OPTIMIZE, and corrects them for deletes that no background work can have seen."""
        self.wait_for_states()
        self.begin()
        self.both(f"DELETE FROM ev WHERE id % 101 = {self.rng.randrange(101)}")
        assert self.session.usage(VIEWS[0].definition)["corrected"]
        self.check(VIEWS)
        self.end("ROLLBACK")

    def begin(self):
        self.both("BEGIN")
        self.journal = []

    def end(self, statement):
        self.journal = None
        self.both(statement)

    def some_rows(self):
        rng = self.rng
        scattered, one = f"id % 59 = {rng.randrange(59)}", f"id = {rng.randrange(self.first_id, self.next_id)}"
        groups = f"hour(ts) = {rng.randrange(24)} AND c = {rng.randint(1, 3)}"
        return rng.choice([scattered, one, groups, "u < 9 OR v > 158", "ts IS NULL AND c IS NULL", f"{time_range(rng)} AND shop = 2"])

    def versions(self):
        return rows(range(self.first_id + self.rng.randrange(50), self.next_id, self.rng.choice([19, 97, 1500])), self.rng.randrange(10**5))

    def insert(self, count=None):
        ids = range(self.next_id, self.next_id + (count or self.rng.choice([1, 40, 500, 2000])))
        self.next_id = ids.stop
        self.both(f"INSERT INTO ev {rows(ids, self.rng.randrange(10**5))}")

    def replace(self):
        versions = self.versions()
        self.both(f"REPLACE INTO ev {versions}", f"INSERT OR REPLACE INTO ev {versions}")

    def upsert(self):
        insert = f"INSERT INTO ev {self.versions()}"
        self.both(f"{insert} ON DUPLICATE KEY UPDATE v = v + VALUES(v)", f"{insert} ON CONFLICT DO UPDATE SET v = v + excluded.v")

    def update(self):
        changes = ["v = NULL", "v = v + 7, f = -f", "c = 3 - c", "ts = ts + INTERVAL 5 HOUR", "shop = 1, s = 'z'", """j = '{"kind": "new"}'"""]
        self.both(f"UPDATE ev SET {self.rng.choice(changes)} WHERE {self.some_rows()}")

    def delete(self):
        self.both(f"DELETE FROM ev WHERE {self.some_rows()}")

    def change_dimension(self):
        shop, region = self.rng.randint(2, 6), self.rng.choice(["'north'", "'west'", "NULL"])
        # A shop may occur twice, which doubles its facts.
        self.both(f"INSERT INTO shops VALUES ({self.rng.randint(1, 6)}, {region})")
        self.both(self.rng.choice([f"UPDATE shops SET region = {region}", "DELETE FROM shops"]) + f" WHERE shop_id = {shop}")
        self.check([view for view in VIEWS if "shops" in view.source])

    def writes(self):
        return [self.insert, self.replace, self.upsert, self.update, self.delete, self.change_dimension]

    def transaction(self, end="COMMIT"):
        self.begin()
        self.rng.choice(self.writes())()
        self.run("SAVEPOINT s")
        kept = list(self.journal)
        for write in self.rng.sample(self.writes(), 2):
            write()
        self.check()
        self.run("ROLLBACK TO SAVEPOINT s")
        self.journal = kept
        for statement in ["ROLLBACK", "BEGIN", *kept]:
            self.duck.execute(statement)
        self.check()
        self.end(end)

    def rollback(self):
        self.transaction("ROLLBACK")

    def truncate(self):
        self.both("TRUNCATE TABLE ev")
        self.check()
        self.first_id = self.next_id
        self.insert(ROWS)
        self.flush()

    def flush(self):
        self.run("OPTIMIZE TABLE ev FLUSH")

    def merge(self):
        self.run(f"OPTIMIZE TABLE ev {self.rng.choice(['', 'FULL'])}")

    def alter(self):
        """Moves the columns that the views read: adding rebuilds the table, and dropping changes only its definition."""
        self.run("ALTER TABLE ev " + ("DROP COLUMN extra" if self.has_extra else f"ADD extra INT {self.rng.choice(['FIRST', 'AFTER c'])}"))
        self.has_extra = not self.has_extra
        self.flush()

    def alter_in_place(self):
        column = ["ADD late INT DEFAULT 1", "RENAME COLUMN late TO later", "DROP COLUMN later"]
        for action in self.rng.choice([column, ["ADD INDEX by_u (u)", "DROP INDEX by_u"]]):
            self.run(f"ALTER TABLE ev {action}")
            self.check([self.rng.choice(VIEWS)])

    def redefine(self):
        view = self.rng.choice(VIEWS)
        if self.rng.random() < 0.5:
            self.run(f"DROP MATERIALIZED VIEW {view.name}")
        self.run(f"CREATE OR REPLACE MATERIALIZED VIEW {view.name} AS {view.definition}")

    def restart(self):
        print("-- restart")
        self.session.close()
        for node in self.stoa.nodes:
            node.kill()
        for node in reversed(self.stoa.nodes):
            node.start()
        self.session = Session(self.stoa)
        if self.stoa.leaves:
            self.wait_for_replicas()
        self.check_states()

    def ports(self, role):
        return [copy["port"] for copy in self.session.records("SHOW PARTITIONS ON stoa") if copy["role"] == role]

    def wait_for_replicas(self):
        eventually(lambda: sorted(copy["role"] for copy in self.session.records("SHOW CLUSTER STATUS")), ["Master"] * 4 + ["Slave"] * 4)
        eventually(lambda: len(self.ports("Slave")), 4)

    @contextmanager
    def readers(self):
        """Other sessions query views without a pause. No query may fail or change its result."""
        stopped, running = Event(), set()

        def read(query, expected):
            with closing(Session(self.stoa)) as session:
                while not stopped.is_set():
                    assert_same(session.sql(query), expected, query)
                    running.add(query)

        expected = {view.definition: self.session.without_rewrite(view.definition) for view in self.rng.sample(VIEWS, 3)}
        with ThreadPoolExecutor(len(expected)) as pool:
            results = pool.map(read, expected, expected.values())
            try:
                eventually(lambda: len(running), len(expected))
                yield
            finally:
                stopped.set()
                list(results)

    def leaf_failover(self):
        port = self.ports("Master")[self.rng.randrange(4)]
        leaf = next(leaf for leaf in self.stoa.leaves if leaf.address.endswith(f":{port}"))
        print(f"-- failover of {leaf.directory.name}")
        self.wait_for_states()
        with self.readers():
            leaf.kill()
            eventually(lambda: sum(master != port for master in self.ports("Master")), 4)
        self.replace()
        self.check_states()
        leaf.start()
        self.wait_for_replicas()
        self.run("REBALANCE PARTITIONS ON stoa")

    def leader(self):
        def leaders():
            addresses = [f"{row['host']}:{row['port']}" for row in self.session.records("SHOW AGGREGATORS") if row["role"] == "leader"]
            return [node for node in self.stoa.coordinators if node.address in addresses and node.process.poll() is None]

        found = []
        eventually(lambda: found.extend(leaders()) or bool(found))
        return found[0]

    def connect(self, coordinator):
        """This and later sessions use the coordinator."""
        self.stoa.coordinators.sort(key=lambda node: node is not coordinator)
        self.session.close()
        self.session = Session(self.stoa)

    def coordinator_failover(self):
        """The leader dies with an open transaction. It returns as a follower that has missed the redefinition of a view."""
        leader = self.leader()
        self.connect(leader)
        self.run("BEGIN")
        self.run(f"REPLACE INTO ev {self.versions()}")
        print(f"-- failover of {leader.directory.name}")
        leader.kill()
        self.connect(self.stoa.coordinators[1])
        self.check()
        self.leader()
        self.redefine()
        self.replace()
        self.check_states()
        leader.start()
        self.connect(leader)
        self.wait_for_states()

    def round(self):
        steps = 2 * [*self.writes(), self.alter, self.flush] + [self.transaction, self.rollback, self.truncate, self.merge]
        steps += [self.alter_in_place, self.redefine, self.restart]
        steps += [self.leaf_failover, self.coordinator_failover] if self.stoa.leaves else [self.restart]
        self.rng.shuffle(steps)
        for step in steps:
            step()
            self.check()


@pytest.mark.parametrize("seed", SEEDS)
def test_random_changes(start, shape, seed):
    model = Model(start(shape, env=SMALL, coordinators=3), f"{shape} {seed}")
    for view in VIEWS:
        model.session.from_states(view.definition)
        assert "from states" not in str(model.session.without_rewrite(f"EXPLAIN ANALYZE {view.definition}"))
    for _ in range(ROUNDS):
        model.round()
    print(dict(model.usage))
    assert all(usage["states"] + usage["corrected"] for usage in model.usage.values())
    assert sum(model.usage.values(), Counter()).keys() >= {"states", "corrected"}
