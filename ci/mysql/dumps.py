"""Dumps a bank under concurrent transfers with each dump tool, restores it into Stoa and MariaDB, and checks that it balances.

Usage: dumps.py BINARY [--full]. Set MYSQLDUMP to MySQL's own mysqldump to test it too.
"""

from __future__ import annotations

import os
import random
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager

import pymysql
from servers import ENVIRONMENT, Server, cluster, mariadb, stoa

ACCOUNTS = 20
DENIED, LOCK_TIMEOUT, CONFLICT = 1142, 1205, 1213
LOCKING = "SET mysql_table_locks = ON"
SCHEMA = f"""
SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
CREATE TABLE checking (id INT AUTO_INCREMENT PRIMARY KEY, balance INT NOT NULL);
CREATE TABLE savings (id INT PRIMARY KEY, balance INT NOT NULL);
CREATE TABLE ledger (id INT AUTO_INCREMENT PRIMARY KEY, amount INT NOT NULL, day DATE NOT NULL);
INSERT INTO checking VALUES {", ".join(f"({account}, 0)" for account in range(ACCOUNTS))};
INSERT INTO savings SELECT * FROM checking;
INSERT INTO ledger VALUES (1, 0, '2024-01-01');
CREATE SQL SECURITY INVOKER VIEW latest AS SELECT MAX(day) AS day FROM ledger;
-- Dumps create this view while `latest` is still a placeholder.
CREATE VIEW booked AS SELECT amount FROM ledger JOIN latest ON ledger.day = latest.day;
"""
PROGRAMS = """
DELIMITER //
CREATE PROCEDURE wipe() BEGIN SELECT 1; DELETE FROM checking; END//
CREATE FUNCTION twice(n INT) RETURNS INT DETERMINISTIC BEGIN RETURN n * 2; END//
CREATE TRIGGER audit AFTER DELETE ON ledger FOR EACH ROW IF OLD.amount > 0 THEN SET @n = 1; DELETE FROM checking; END IF//
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DISABLE DO BEGIN SET @n = 1; DELETE FROM checking; END//
CREATE VIEW doubled AS SELECT twice(amount) AS amount FROM ledger//
CREATE VIEW credits AS SELECT id FROM ledger WHERE amount > 0 WITH CHECK OPTION//
"""


def call(command: list[str], script: str = "") -> str:
    done = subprocess.run(command, input=script, capture_output=True, text=True, env=ENVIRONMENT, timeout=600, check=False)
    # mydumper exits with 0 after some errors.
    assert done.returncode == 0 and "CRITICAL" not in done.stderr and "rror" not in done.stderr, f"{command}: {done.stderr}"
    return done.stdout


def recreate(server: Server, database: str, script: str = "") -> None:
    start = f"DROP DATABASE IF EXISTS {database}; CREATE DATABASE {database};\nUSE {database};\n"
    call(["mariadb", "--no-defaults", *server.arguments()], start + script)


def transfer(server: Server, seed: int, started: threading.Event, stop: threading.Event) -> None:
    numbers = random.Random(seed)
    with server.connect("bank") as connection, connection.cursor() as cursor:
        # The pause bounds the size of the ledger when a dump is slow.
        while not stop.wait(0.02):
            amount = numbers.randrange(1, 100)
            try:
                connection.begin()
                cursor.execute(f"UPDATE checking SET balance = balance - {amount} WHERE id = {numbers.randrange(ACCOUNTS)}")
                cursor.execute(f"INSERT INTO ledger (amount, day) VALUES ({amount}, '2024-01-01')")
                cursor.execute(f"UPDATE savings SET balance = balance + {amount} WHERE id = {numbers.randrange(ACCOUNTS)}")
                connection.commit()
                started.set()
            except pymysql.MySQLError as error:
                if error.args[0] not in (CONFLICT, LOCK_TIMEOUT):
                    raise
                connection.rollback()


@contextmanager
def transfers(server: Server) -> Iterator[None]:
    started, stop = threading.Event(), threading.Event()
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(transfer, server, seed, started, stop) for seed in range(2)]
        try:
            assert started.wait(300), "no transfer committed"
            yield
        finally:
            stop.set()
            for writer in writers:
                writer.result()


def check_balance(server: Server, database: str, label: str) -> None:
    others = "(SELECT SUM(balance) FROM savings), (SELECT SUM(amount) FROM booked)"
    [(first, count, *sums)] = server.sql(f"SELECT MIN(id), COUNT(*), -SUM(balance), {others} FROM checking", database)
    assert (first, count) == (0, ACCOUNTS) and len(set(sums)) == 1, f"{label}: {count} accounts from {first}, sums {sums}"


def dump_commands(full: bool, compatibility: bool) -> list[list[str]]:
    modes = [["--single-transaction", "--routines", "--events"]]
    modes += [["--lock-tables"]] if compatibility else []
    modes += [["--lock-all-tables"], ["--single-transaction", "--databases"]] if full else []
    return [[tool, "--no-defaults", *mode] for tool in ("mariadb-dump", os.environ.get("MYSQLDUMP")) if tool for mode in modes]


def check_tools(source: Server, writer: Server, reference: Server, commands: list[list[str]]) -> None:
    recreate(source, "bank", SCHEMA)
    for command in commands:
        with transfers(writer):
            script = call([*command, *source.arguments(), "bank"])
        database = "bank" if "--databases" in command else "restored"
        for target in (reference, source):
            recreate(target, database, script)
            check_balance(target, database, " ".join(command))
    if not shutil.which("mydumper"):
        print("dumps: mydumper is not installed, skipped")
        return
    with tempfile.TemporaryDirectory() as directory:
        with transfers(writer):
            call(["mydumper", *source.arguments(), "--database=bank", "--threads=4", f"--outputdir={directory}"])
        for target in (reference, source):
            recreate(target, "restored")
            call(["myloader", *target.arguments(), "--database=restored", f"--directory={directory}"])
            check_balance(target, "restored", "mydumper")


def check_programs(server: Server, reference: Server) -> None:
    recreate(reference, "bank", SCHEMA + PROGRAMS)
    recreate(server, "restored", call(["mariadb-dump", "--no-defaults", *reference.arguments(), "--routines", "--events", "bank"]))
    check_balance(server, "restored", "stored programs")
    recreate(reference, "restored", call(["mariadb-dump", "--no-defaults", *server.arguments(), "--routines", "restored"]))
    for target in (server, reference):
        assert target.sql("SELECT MAX(amount), twice(4) FROM doubled", "restored")[0][1] == 8, "the function was not restored"


@contextmanager
def fails(code: int) -> Iterator[None]:
    try:
        yield
    except pymysql.MySQLError as error:
        if error.args[0] != code:
            raise
    else:
        raise AssertionError(f"expected error {code}")


def check_disconnect(holder: Server, writer: Server) -> None:
    for lock in ("LOCK TABLES ledger READ", "FLUSH TABLES WITH READ LOCK"):
        with holder.connect("bank", init_command=LOCKING) as connection:
            connection.query(lock)
            with fails(LOCK_TIMEOUT):
                writer.sql("SET STATEMENT lock_timeout = 20 FOR DELETE FROM ledger WHERE id < 0", "bank")
        writer.sql("DELETE FROM ledger WHERE id < 0", "bank")
    with holder.connect("bank", init_command=LOCKING) as connection:
        connection.query("LOCK TABLES ledger WRITE")
        holder.sql(f"KILL {connection.thread_id()}")
        writer.sql("SELECT COUNT(*) FROM ledger", "bank")


def check_full_pool(server: Server) -> None:
    """The holder of a lock can run while a statement that waits for it occupies the only slot."""
    server.sql("CREATE RESOURCE POOL single WITH MAX_CONCURRENCY = 1")
    setup = f"{LOCKING}, resource_pool = single"
    with server.connect("bank", init_command=setup) as waiter, ThreadPoolExecutor() as pool, server.connect("bank", init_command=setup) as holder:
        holder.query("LOCK TABLES ledger READ")
        write = pool.submit(waiter.query, "DELETE FROM ledger WHERE id < 0")
        assert not wait([write], timeout=0.3).done
        holder.query("SELECT SUM(amount) FROM ledger")
        holder.query("UNLOCK TABLES")
        write.result()


def check_privileges(server: Server) -> None:
    """A reader gets a snapshot instead of locks, and no more through an invoker's view than without it."""
    with server.connect("bank") as root:
        for statement in ("CREATE USER root", "CREATE USER ada", "GRANT SELECT ON savings TO ada", "GRANT SELECT ON latest TO ada"):
            root.query(statement)
    with server.connect("bank", user="ada", init_command=LOCKING) as reader:
        for statement in ("FLUSH TABLES WITH READ LOCK", "LOCK TABLES savings WRITE", "LOCK TABLES ledger READ", "SELECT * FROM latest"):
            with fails(DENIED):
                reader.query(statement)
        reader.query("LOCK TABLES savings READ")
        server.sql("DELETE FROM savings", "bank")
        assert reader.query("SELECT * FROM savings") == ACCOUNTS
        reader.query("UNLOCK TABLES")
        assert reader.query("SELECT * FROM savings") == 0


def run(binary: str, full: bool) -> None:
    if not os.environ.get("MYSQLDUMP"):
        print("dumps: MYSQLDUMP is not set, so MySQL's mysqldump is skipped")
    with mariadb() as reference:
        for compatibility in (True, False) if full else (True,):
            commands = dump_commands(full, compatibility)
            with stoa(binary, compatibility) as server:
                check_tools(server, server, reference, commands)
                check_disconnect(server, server)
                check_full_pool(server)
                if compatibility:
                    check_programs(server, reference)
            with cluster(binary, compatibility) as (leader, follower):
                check_tools(follower, leader, reference, commands)
                check_disconnect(follower, leader)
                check_privileges(leader)
    print("dumps: all dumps are consistent")


if __name__ == "__main__":
    run(sys.argv[1], "--full" in sys.argv[2:])
