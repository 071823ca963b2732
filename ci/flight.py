"""The ADBC driver for Arrow Flight SQL, with `stoa serve` and with a cluster: all that it can ask of a server."""

from __future__ import annotations

import argparse
import datetime
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from typing import Any

import adbc_driver_flightsql
import adbc_driver_flightsql.dbapi as flight
import adbc_driver_manager
import pyarrow

COLUMNS = "i INT, b BIGINT, s VARCHAR(40), d DECIMAL(10,2), f DOUBLE, day DATE, at TIMESTAMP, yes BOOL, raw BLOB"
ROW = (
    1,
    2**40,
    "O'Brien\\",
    Decimal("12.50"),
    0.1,
    datetime.date(2024, 2, 29),
    datetime.datetime(2024, 2, 29, 1, 2, 3, 4),
    True,
    b"\x00\xff'\\",
)
LINE = re.compile(r"(?:clients of Arrow Flight SQL connect to |^ +)(grpc\S+)", re.MULTILINE)


def expect(found: Any, expected: Any) -> None:
    """Fails with both values if they differ."""
    if found != expected:
        raise AssertionError(f"expected {expected!r}, found {found!r}")


def refused(what: str, call: Any, *arguments: Any, **options: Any) -> None:
    """Fails unless a call fails with an error that has these words."""
    try:
        call(*arguments, **options)
    except adbc_driver_manager.Error as error:
        if what not in str(error):
            raise AssertionError(f"expected {what!r} in {error}") from error
        return
    raise AssertionError(f"no error: {arguments}")


def connect(address: str, password: str, autocommit: bool = True, user: str = "root") -> Any:
    """A connection of a user."""
    options = adbc_driver_flightsql.DatabaseOptions
    login = {"username": user, "password": password} if password else {}
    ca = os.environ.get("STOA_TLS_CA")
    if ca and address.startswith("grpc+tls"):
        with open(ca, encoding="ascii") as file:
            login[options.TLS_ROOT_CERTS.value] = file.read()
    return flight.connect(address, db_kwargs=login, autocommit=autocommit)


def queries(connection: Any) -> None:
    """Statements, with values, and their errors."""
    with connection.cursor() as cursor:
        cursor.execute("DROP TABLE IF EXISTS t")
        cursor.execute(f"CREATE TABLE t ({COLUMNS}, PRIMARY KEY (i))")
        cursor.execute(f"INSERT INTO t VALUES ({', '.join('?' * len(ROW))})", ROW)
        expect(cursor.rowcount, 1)
        cursor.execute("SELECT * FROM t WHERE s = ? AND i = ?", (ROW[2], 1))
        expect(cursor.fetchall(), [ROW])
        cursor.execute("SELECT count(*) FROM t WHERE s = ?", ("\\' OR 1=1 -- ",))
        expect(cursor.fetchone(), (0,))
        cursor.executemany("INSERT INTO t (i, s) VALUES (?, upper(?))", [(n, f"row {n}") for n in range(2, 1002)])
        expect(cursor.rowcount, 1000)
        refused("PRIMARY", cursor.executemany, "INSERT INTO t (i) VALUES (?)", [(5000,), (7,)])
        cursor.executemany("UPDATE t SET s = ? WHERE i = ?", [("x", 2), ("y", 3)])
        cursor.execute("SELECT count(*), min(s), max(s) FROM t")
        expect(cursor.fetchone(), (1001, "O'Brien\\", "y"))
        cursor.execute("DELETE FROM t WHERE i > 1 RETURNING i")
        expect(len(cursor.fetchall()), 1000)
        refused("table 'nothing' does not exist", cursor.execute, "SELECT * FROM nothing")
        refused("line 1", cursor.execute, "SELEC 1")
        refused("division by zero", lambda: cursor.execute("SELECT 1 / (i - 1) FROM t").fetchall())
        # Other calls go on while the rows of one are read.
        rows = connection.cursor()
        rows.execute("SELECT a.* FROM range(2000000) AS a")
        first = rows.fetchone()
        cursor.execute("SELECT 1 + 1")
        expect((first, cursor.fetchone()), ((0,), (2,)))
        rows.close()


def transactions(address: str, password: str) -> None:
    """A driver that does not commit by itself; and one whose program is gone."""
    with connect(address, password, autocommit=False) as own, connect(address, password) as other:

        def count() -> Any:
            cursor = other.cursor()
            cursor.execute("SELECT count(*) FROM tx")
            return cursor.fetchone()[0]

        cursor = own.cursor()
        cursor.execute("DROP TABLE IF EXISTS tx")
        cursor.execute("CREATE TABLE tx (a INT)")
        cursor.execute("INSERT INTO tx VALUES (1), (2)")
        expect(count(), 0)
        own.commit()
        expect(count(), 2)
        cursor.execute("DELETE FROM tx")
        own.rollback()
        expect(count(), 2)
        # Rows of a query are read while the transaction goes on.
        cursor.execute("INSERT INTO tx VALUES (3)")
        cursor.execute("SELECT a FROM tx ORDER BY a")
        expect(cursor.fetchone(), (1,))
        own.cursor().execute("INSERT INTO tx VALUES (4)")
        expect(cursor.fetchall(), [(2,), (3,)])
        own.commit()
        expect(count(), 4)


def ingests(connection: Any) -> None:
    """Tables of Arrow, whole or not at all."""
    rows = pyarrow.table({
        "a": pyarrow.array(range(200_000), pyarrow.int64()),
        "b": pyarrow.array([f"text {n % 1000}" for n in range(200_000)]).dictionary_encode(),
        "c": pyarrow.array([datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)] * 200_000),
    })
    with connection.cursor() as cursor:
        cursor.execute("DROP TABLE IF EXISTS made")
        refused("table 'made' does not exist", cursor.adbc_ingest, "made", rows, mode="append")
        expect(cursor.adbc_ingest("made", rows, mode="create"), 200_000)
        refused("already exists", cursor.adbc_ingest, "made", rows, mode="create")
        expect(cursor.adbc_ingest("made", rows.select(["c", "a"]).slice(0, 10), mode="append"), 10)
        cursor.execute("SELECT count(*), count(b), sum(a), min(c) = '2024-01-01' FROM made")
        expect(cursor.fetchone(), (200_010, 200_000, 199_999 * 100_000 + 45, True))
        refused("RecordBatch", cursor.adbc_ingest, "bare", rows.schema.empty_table(), mode="create")
        expect(cursor.adbc_ingest("bare", pyarrow.RecordBatch.from_pylist([], rows.schema), mode="create"), 0)
        cursor.execute("SELECT count(*), max(a) FROM bare")
        expect(cursor.fetchone(), (0, None))
        cursor.execute("DROP TABLE bare")
        expect(cursor.rowcount, 0)
        # The last batch does not fit: nothing of the first ones stays.
        wrong = pyarrow.table({"a": [1, 2]}), pyarrow.table({"a": [3, None]})
        cursor.execute("DROP TABLE IF EXISTS strict")
        cursor.execute("CREATE TABLE strict (a INT NOT NULL)")
        refused("row 4", cursor.adbc_ingest, "strict", pyarrow.concat_tables(wrong), mode="append")
        refused("has no column 'z'", cursor.adbc_ingest, "strict", pyarrow.table({"z": [1]}), mode="append")
        cursor.execute("SELECT count(*) FROM strict")
        expect(cursor.fetchone(), (0,))
        expect(cursor.adbc_ingest("made", pyarrow.table({"z": [1, 2]}), mode="replace"), 2)
        cursor.execute("SELECT sum(z) FROM made")
        expect(cursor.fetchone(), (3,))
        cursor.execute("SHOW TABLES")
        expect([name for (name, *_) in cursor.fetchall() if "made" in name], ["made"])


def rows_of(connection: Any, sql: str, parameters: Any = None) -> Any:
    """The rows of a statement."""
    with connection.cursor() as cursor:
        return cursor.execute(sql, parameters).fetchall()


def ingest_rules(address: str, password: str) -> None:
    """Ingestion keeps temporary and stored tables apart, and follows the rules of INSERT."""
    seven, everything = pyarrow.table({"id": [7]}), "SELECT * FROM ruled ORDER BY id"
    with connect(address, password) as own, connect(address, password) as other, own.cursor() as cursor:
        cursor.execute("CREATE OR REPLACE TABLE ruled (id INT PRIMARY KEY, n INT DEFAULT 5, m INT DEFAULT (abs(-6)))")
        refused("table 'ruled' does not exist", cursor.adbc_ingest, "ruled", seven, mode="append", temporary=True)
        for mode in ("replace", "replace", "create_append"):
            cursor.adbc_ingest("ruled", seven, mode=mode, temporary=True)
        expect((rows_of(own, everything), rows_of(other, everything)), ([(7,), (7,)], []))
        cursor.adbc_ingest("ruled", seven, mode="append")
        cursor.adbc_ingest("ruled", pyarrow.table({"id": [8], "n": [None], "m": [None]}), mode="append")
        expect(rows_of(other, everything), [(7, 5, 6), (8, None, None)])
        refused("more than once", cursor.adbc_ingest, "ruled", pyarrow.table([[1], [2]], ["id", "ID"]), mode="append")
        cursor.adbc_ingest("ruled", seven, mode="replace")
        expect((rows_of(own, everything), rows_of(other, everything)), ([(7,), (7,)], [(7,)]))
        with connect(address, password, autocommit=False) as manual, manual.cursor() as pending:
            for end, count in ((manual.rollback, 1), (manual.commit, 2)):
                pending.adbc_ingest("ruled", seven, mode="append")
                pending.adbc_ingest("scratch", seven, mode="replace", temporary=True)
                expect((rows_of(manual, "SELECT * FROM scratch"), len(rows_of(other, everything))), ([(7,)], 1))
                end()
                expect(len(rows_of(other, everything)), count)
        cursor.execute("SET SESSION TRANSACTION READ ONLY")
        for table, mode in (("ruled", "append"), ("ruled", "replace"), ("new", "create")):
            refused("READ ONLY", cursor.adbc_ingest, table, seven, mode=mode)
        refused("catalog 'other'", cursor.adbc_ingest, "ruled", seven, mode="append", catalog_name="other")


def ingest_privileges(address: str, password: str) -> None:
    """Ingestion needs the privileges of the equivalent statement."""
    seven = pyarrow.table({"id": [7]})
    with connect(address, password) as root:
        rows_of(root, "CREATE USER maker IDENTIFIED BY 'word'; GRANT CREATE ON stoa.* TO maker")
        with connect(address, "word", user="maker") as maker, maker.cursor() as cursor:
            expect(cursor.adbc_ingest("granted", seven, mode="create"), 1)
            refused("may not use INSERT", cursor.adbc_ingest, "granted", seven, mode="append")
            refused("may not use DROP", cursor.adbc_ingest, "granted", seven, mode="replace")
            for mode in ("create", "append", "replace"):
                cursor.adbc_ingest("granted", seven, mode=mode, temporary=True)
        expect(rows_of(root, "SELECT * FROM granted"), [(7,)])
        rows_of(root, "DROP TABLE granted; DROP USER maker")


def tenants(address: str, password: str) -> None:
    """Row policies and column privileges hold for queries, prepared statements, ingestion and metadata."""
    with connect(address, password) as root:
        rows_of(
            root,
            "CREATE TABLE shared (id INT PRIMARY KEY, owner TEXT); INSERT INTO shared VALUES (1, 'ada'), (2, 'bob');"
            "CREATE TABLE staff (id INT, salary INT DEFAULT 7, name TEXT, PRIMARY KEY (id, salary)); INSERT INTO staff VALUES (1, 5, 'a');"
            "CREATE USER ada IDENTIFIED BY 'word'; GRANT ALL ON shared TO ada; GRANT CREATE ON stoa.* TO ada;"
            "GRANT SELECT (id, name), INSERT (id, name) ON staff TO ada; CREATE ROW POLICY p ON shared USING owner = current_user() TO ALL",
        )
        for autocommit in (True, False):
            with connect(address, "word", autocommit, "ada") as ada, ada.cursor() as cursor:
                expect(rows_of(ada, "SELECT id FROM shared WHERE id = ?", pyarrow.table({"id": [1, 2]})), [(1,)])
                refused("row policies", cursor.executemany, "INSERT INTO shared VALUES (?, ?)", [(3, "ada"), (4, "bob")])
                if not autocommit:
                    ada.rollback()
                rows = pyarrow.table({"id": [3, 4], "owner": ["ada", "bob"]})
                refused("row policies", cursor.adbc_ingest, "shared", rows, mode="append")
                expect(cursor.adbc_ingest("shared", rows.slice(0, 1), mode="append"), 1)
                expect(rows_of(ada, "DELETE FROM shared WHERE id > 1 RETURNING id"), [(3,)])
        with connect(address, "word", user="ada") as ada, ada.cursor() as cursor:
            refused("CLUSTER", cursor.adbc_ingest, "shared", rows.slice(0, 1), mode="replace")
            expect(rows_of(ada, "SELECT name FROM staff WHERE id = ?", (1,)), [("a",)])
            refused("SELECT on column 'salary'", rows_of, ada, "SELECT id FROM staff WHERE salary = ?", (5,))
            refused("SELECT on all columns", cursor.adbc_execute_schema, "SELECT * FROM staff")
            refused("may not use INSERT", cursor.adbc_ingest, "staff", pyarrow.table({"id": [2], "salary": [9]}), mode="append")
            expect(ada.adbc_get_table_schema("staff").names, ["id", "name"])
            expect("salary" in str(ada.adbc_get_objects(table_name_filter="staff").read_all().to_pylist()), False)
        expect(rows_of(root, "SELECT * FROM shared ORDER BY id"), [(1, "ada"), (2, "bob")])
        rows_of(root, "DROP TABLE shared, staff; DROP USER ada")


def results(connection: Any) -> None:
    """Plans, several rows of parameters, and tickets that are fetched twice."""
    expect(bool(rows_of(connection, "EXPLAIN SELECT 1")), True)
    expect(len(rows_of(connection, "SELECT {'a':1}")), 1)
    rows_of(connection, "PREPARE p AS SELECT 10 - $1, $1 * 2")
    expect(rows_of(connection, "EXECUTE p (3)"), [(7, 6)])
    for values in ([None, 1, 2**40], [Decimal("1.50"), None, Decimal("1234.25")]):
        expect(rows_of(connection, "SELECT ?", pyarrow.table({"a": values})), [(value,) for value in values])
    rows_of(connection, "CREATE OR REPLACE TABLE once (a INT PRIMARY KEY)")
    insert = "INSERT INTO once VALUES (?) RETURNING a"
    expect(rows_of(connection, insert, pyarrow.table({"a": [1, 2]})), [(1,), (2,)])
    refused("PRIMARY", rows_of, connection, insert, pyarrow.table({"a": [3, 2]}))
    with connection.cursor() as cursor:
        (ticket,), _ = cursor.adbc_execute_partitions("INSERT INTO once VALUES (3) RETURNING a")
        for _ in range(2):
            cursor.adbc_read_partition(ticket)
            expect(cursor.fetchall(), [(3,)])
    expect(connection.adbc_get_table_schema("once").field("a").metadata[b"ARROW:FLIGHT:SQL:DB_SCHEMA_NAME"], b"stoa")


def lists(connection: Any) -> None:
    """Catalogs, databases, tables, their columns and keys."""
    expect((connection.adbc_current_catalog, connection.adbc_current_db_schema), ("def", "stoa"))
    expect(connection.adbc_get_info()["vendor_name"], "Stoa")
    expect(connection.adbc_get_table_types(), ["SYSTEM TABLE", "TABLE", "VIEW"])
    objects = connection.adbc_get_objects(db_schema_filter="sto%", table_name_filter="t").read_all().to_pylist()
    expect([(one["catalog_name"], len(one["catalog_db_schemas"])) for one in objects], [("def", 1)])
    (table,) = objects[0]["catalog_db_schemas"][0]["db_schema_tables"]
    expect((table["table_name"], table["table_type"]), ("t", "TABLE"))
    types = {column["column_name"]: column["xdbc_type_name"] for column in table["table_columns"]}
    expect((types["i"], types["d"], types["s"]), ("INT", "DECIMAL(10,2)", "TEXT"))
    schema = connection.adbc_get_table_schema("t")
    expect((schema.field("i").type, schema.field("day").type), (pyarrow.int32(), pyarrow.date32()))


def databases(connection: Any) -> None:
    """USE lasts for the connection."""
    with connection.cursor() as cursor:
        cursor.execute("CREATE DATABASE IF NOT EXISTS shop")
        cursor.execute("USE shop")
        expect(connection.adbc_current_db_schema, "shop")
        expect(cursor.adbc_ingest("items", pyarrow.table({"a": [1]}), mode="replace"), 1)
        connection.adbc_current_db_schema = "stoa"
        cursor.execute("SELECT a FROM shop.items")
        expect(cursor.fetchone(), (1,))
        expect(cursor.adbc_ingest("items", pyarrow.table({"a": [2]}), mode="append", db_schema_name="shop"), 1)
        cursor.execute("DROP DATABASE shop")


def cancels(connection: Any) -> None:
    """A statement that runs ends when it is cancelled."""
    with connection.cursor() as cursor:
        timer = threading.Timer(0.5, cursor.adbc_cancel)
        timer.start()
        began = time.monotonic()
        query = "SELECT count(*) FROM range(3000000) AS a (x), range(3000000) AS b (y) WHERE (x * y) % 7 = 3"
        refused("ancel", lambda: cursor.execute(query).fetchall())
        timer.join()
        if time.monotonic() - began > 20:
            raise AssertionError("the statement went on")


# Ingests rows without an end, and has changed some that are not committed.
GONE = """
import sys, pyarrow
sys.path.insert(0, {folder!r})
import flight
open_ = flight.connect({address!r}, {password!r}, autocommit=False)
open_.cursor().execute("DELETE FROM kept")
def endless():
    while True:
        print("more", flush=True)
        yield pyarrow.record_batch({{"a": list(range(100000))}})
rows = pyarrow.RecordBatchReader.from_batches(pyarrow.schema([("a", pyarrow.int64())]), endless())
flight.connect({address!r}, {password!r}).cursor().adbc_ingest({table!r}, rows, mode={mode!r})
"""


def gone(address: str, password: str) -> None:
    """A program that is killed leaves nothing half done."""
    with connect(address, password) as connection, connection.cursor() as cursor:
        cursor.execute("DROP TABLE IF EXISTS kept")
        cursor.execute("CREATE TABLE kept AS SELECT 1 AS a")
        for table, mode in [("kept", "append"), ("half", "create")]:
            own = os.path.dirname(os.path.abspath(__file__))
            script = GONE.format(folder=own, address=address, password=password, table=table, mode=mode)
            killed = subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True)
            assert killed.stdout is not None
            expect([killed.stdout.readline() for _ in range(20)], ["more\n"] * 20)
            killed.kill()
            killed.wait()
        cursor.execute("UPDATE kept SET a = a + 1")
        cursor.execute("SELECT a FROM kept")
        expect(cursor.fetchall(), [(2,)])
        cursor.execute("SHOW TABLES")
        expect([name for (name, *_) in cursor.fetchall() if "half" in name], [])


def stalled(address: str, password: str) -> None:
    """A timeout frees the pool slot of a client that does not read."""
    with connect(address, password) as slow, connect(address, password) as other, slow.cursor() as cursor:
        rows_of(other, "CREATE RESOURCE POOL single WITH MAX_CONCURRENCY = 1")
        rows_of(other, "SET resource_pool = single, statement_timeout = '30s'")
        rows_of(slow, "SET resource_pool = single, statement_timeout = '2s'")
        cursor.execute("SELECT * FROM generate_series(1, 1000000000)")
        expect(rows_of(other, "SELECT count(*) FROM generate_series(1, 3)"), [(3,)])
        refused("statement timeout", cursor.fetch_arrow_table)
        rows_of(other, "DROP RESOURCE POOL single")


def everything(address: str, password: str) -> None:
    """All of it, on one server."""
    with connect(address, password) as connection:
        for test in (queries, ingests, results, lists, databases, cancels):
            test(connection)
            print(f"  {test.__name__}")
    for both in (transactions, ingest_rules, gone):
        both(address, password)
        print(f"  {both.__name__}")
    refused("ccess denied", connect, address, "another") if password else None


def ingest_maps(address: str) -> None:
    """A table created from a result keeps the logical types of map keys and values, whose metadata the driver drops."""
    query = "SELECT MAP {uuid(): 'ok'::ENUM('sad', 'ok')} AS m, [{'a': MAP {'k': MAP {1: '[1]'::JSON}}, 'b': MAP {'k': MAP {1: 'x'}}}] AS l"
    with connect(address, "") as connection, connection.cursor() as cursor:
        rows = cursor.execute(query).fetch_arrow_table()
        cursor.adbc_ingest("maps", rows)
        found, expected = ([row[1] for row in cursor.execute(f"DESCRIBE {sql}").fetchall()] for sql in ("SELECT * FROM maps", query))
        expect(found, expected)
        expect(cursor.execute("FROM maps").fetch_arrow_table().to_pylist(), rows.to_pylist())


@contextmanager
def served(stoa: str, data: str, *options: str) -> Iterator[str]:
    """`stoa serve` on free ports."""
    ports = [f"--{port}=127.0.0.1:0" for port in ("mysql-listen", "http", "flight")]
    server = subprocess.Popen([stoa, "serve", "--data", data, *ports, *options], stdout=subprocess.PIPE, text=True)
    assert server.stdout is not None
    try:
        address = next(found[1] for line in server.stdout if (found := LINE.search(line)))
        yield address
    finally:
        server.terminate()
        server.wait(60)
    expect(server.returncode, 0)


@contextmanager
def clustered(stoa: str, folder: str) -> Iterator[tuple[str, str]]:
    """A cluster on this machine: its address and secret."""
    command = [stoa, "cluster", "start", "--tls", "--coordinators", "2", "--dir", folder]
    started = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    try:
        address, secret, ca = LINE.search(started), re.search(r"STOA_SECRET=(\w+)", started), re.search(r"STOA_TLS_CA=(.+)", started)
        assert address and secret and ca, started
        os.environ["STOA_TLS_CA"] = ca[1]
        yield address[1], secret[1]
    finally:
        subprocess.run([stoa, "cluster", "stop", "--dir", folder], check=True, stdout=subprocess.DEVNULL)


def main() -> int:
    """Runs everything on a data directory, with a password, and on a cluster."""
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--stoa", default="stoa", help="the program")
    stoa = arguments.parse_args().stoa
    folder = tempfile.mkdtemp(prefix="stoa-flight-")
    try:
        print("a data directory")
        with served(stoa, f"{folder}/open") as address:
            everything(address, "")
        with served(stoa, f"{folder}/native", "--native-types") as address:
            ingest_maps(address)
        with served(stoa, f"{folder}/guarded", "--password=secret") as address:
            with connect(address, "secret") as connection:
                expect(connection.cursor().execute("SELECT 1").fetchall(), [(1,)])
            refused("ccess denied", connect, address, "another")
            tenants(address, "secret")
            stalled(address, "secret")
        print("a cluster")
        with clustered(stoa, f"{folder}/cluster") as (address, secret):
            everything(address, secret)
            # The second coordinator forwards DDL to the leader.
            with open(f"{folder}/cluster/cluster.json", encoding="utf-8") as record:
                follower = json.load(record)["nodes"][1]
            ingest_rules(follower["flight"], secret)
            create_root = f"CREATE USER root IDENTIFIED BY '{secret}'"
            subprocess.run([stoa, "sql", "--connect", follower["address"], "--secret", secret, "-c", create_root], check=True)
            for coordinator in (follower["flight"], address):
                ingest_privileges(coordinator, secret)
                tenants(coordinator, secret)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
