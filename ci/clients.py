"""MySQL and HTTP clients, with `stoa serve` and with a cluster: each reads every type, writes, prepares and gets errors.

Packages that are not installed are left out, and named. docs/clients/drivers.md has the versions that were tested.
"""

from __future__ import annotations

import argparse
import datetime
import importlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

COLUMNS = (
    "i INT, b BIGINT, s VARCHAR(40), d DECIMAL(10,2), f DOUBLE, day DATE, at TIMESTAMP, yes BOOL, raw VARBINARY(10)"
)
TEXTS = ["O'Brien\\", "\\' OR 1=1 -- ", '\\" OR ""="', "a%b_c\n\t\0é"]
ROW = (
    1,
    2**40,
    TEXTS[0],
    Decimal("12.50"),
    0.1,
    datetime.date(2024, 2, 29),
    datetime.datetime(2024, 2, 29, 1, 2, 3, 4),
    1,
    b"\x00\xff'\\",
)


def expect(found: Any, expected: Any) -> None:
    """Fails with both values if they differ."""
    if found != expected:
        raise AssertionError(f"expected {expected!r}, found {found!r}")


def code_of(connection: Any, sql: str) -> int:
    """The number of the error that a statement gives."""
    cursor = connection.cursor()
    try:
        cursor.execute(sql)
    except Exception as error:
        return int(error.args[0])
    raise AssertionError(f"no error: {sql}")


def use(connection: Any, mark: str = "%s", **options: Any) -> None:
    """What every driver with Python's database interface does."""
    cursor = connection.cursor(**options)
    cursor.execute("DROP TABLE IF EXISTS t")
    cursor.execute(f"CREATE TABLE t ({COLUMNS})")
    cursor.execute(f"INSERT INTO t VALUES ({', '.join([mark] * len(ROW))})", ROW)
    expect(cursor.rowcount, 1)
    connection.commit()
    cursor.execute("SELECT * FROM t")
    row = [bytes(v) if isinstance(v, bytearray) else v for v in cursor.fetchone()]
    expect(row, list(ROW))
    for text in TEXTS:
        cursor.execute(f"SELECT {mark}, count(*) FROM t WHERE s = {mark}", (text, text))
        expect([tuple(row) for row in cursor.fetchall()], [(text, int(text == ROW[2]))])
    cursor.execute("DELETE FROM t")
    connection.rollback()
    cursor.execute("SELECT count(*) FROM t")
    expect(tuple(cursor.fetchone()), (1,))
    cursor.close()


def errors(connection: Any) -> None:
    """Numbers by which programs know what is wrong."""
    for sql, code in [("SELECT * FROM nothing", 1146), ("SELECT nothing FROM t", 1054), ("SELEC 1", 1064)]:
        expect(code_of(connection, sql), code)


def cancels(connection: Any, other: Any) -> None:
    """A statement is ended through another connection, and the next one is not."""
    cursor = connection.cursor()
    cursor.execute("SELECT CONNECTION_ID()")
    number, ended = cursor.fetchone()[0], threading.Event()

    def kill() -> None:
        killer = other.cursor()
        while not ended.wait(0.05):
            killer.execute(f"KILL QUERY {number}")

    thread = threading.Thread(target=kill)
    thread.start()
    long = "SELECT count(*) FROM generate_series(1, 1000000000) a(x), generate_series(1, 1000) b(y) WHERE x + y = 1"
    try:
        expect(code_of(connection, long), 1317)
    finally:
        ended.set()
        thread.join()
    cursor.execute("SELECT 7")
    expect(tuple(cursor.fetchone()), (7,))


def loads(connection: Any) -> None:
    """A file of the client is loaded, whole or not at all."""
    cursor = connection.cursor()
    cursor.execute("DROP TABLE IF EXISTS loaded")
    cursor.execute("CREATE TABLE loaded (a INT, s TEXT)")
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        file.writelines(f"{a}\tO'Brien\\\\ {a}\n" for a in range(100_000))
        file.flush()
        sql = f"LOAD DATA LOCAL INFILE '{file.name}' INTO TABLE loaded"
        cursor.execute(sql)
        expect(cursor.rowcount, 100_000)
        file.write("one\tx\n")
        file.flush()
        code_of(connection, sql)
    cursor.execute("SELECT count(*), max(s) FROM loaded")
    expect(tuple(cursor.fetchone()), (100_000, "O'Brien\\ 99999"))


def pymysql(login: dict[str, Any]) -> None:
    """PyMySQL."""
    module = importlib.import_module("pymysql")
    connection = module.connect(local_infile=True, **login)
    use(connection)
    errors(connection)
    loads(connection)
    cancels(connection, module.connect(**login))


def mysqlclient(login: dict[str, Any]) -> None:
    """mysqlclient, on MariaDB's library in C."""
    module = importlib.import_module("MySQLdb")
    connection = module.connect(local_infile=1, **login)
    use(connection)
    errors(connection)
    loads(connection)
    cancels(connection, module.connect(**login))


def singlestoredb(login: dict[str, Any]) -> None:
    """singlestoredb, in C and in Python."""
    module = importlib.import_module("singlestoredb")
    for pure in (False, True):
        connection = module.connect(local_infile=True, autocommit=False, pure_python=pure, **login)
        use(connection)
        errors(connection)
        loads(connection)
        cancels(connection, module.connect(**login))
        expect("t" in [row["Name"] for row in map(dict, connection.show.tables())], True)


def data_api(login: dict[str, Any]) -> None:
    """singlestoredb over HTTP, which has no transactions and cannot send bytes."""
    module = importlib.import_module("singlestoredb")
    connection = module.connect("http://{user}:{password}@{host}:{port}/{database}".format(**login))
    expect(connection.is_connected(), True)
    cursor = connection.cursor()
    cursor.execute("DROP TABLE IF EXISTS t")
    cursor.execute(f"CREATE TABLE t ({COLUMNS})")
    rows = [(*ROW[:-1], b"\x00\xff'\\".hex()), (None,) * len(ROW)]
    expect(cursor.executemany(f"INSERT INTO t VALUES ({'%s, ' * (len(ROW) - 1)}unhex(%s))", rows), 2)
    cursor.execute("SELECT * FROM t ORDER BY i DESC")
    expect([tuple(row) for row in cursor.fetchall()], [ROW, rows[1]])
    for text in TEXTS:
        cursor.execute("SELECT %(text)s, count(*) FROM t WHERE s = %(text)s", {"text": text})
        expect([tuple(row) for row in cursor.fetchall()], [(text, int(text == ROW[2]))])
    errors(connection)
    values = {
        "BIGINT UNSIGNED": 2**64 - 1,
        "DECIMAL(38,10)": Decimal("1234567890123456789012345678.0123456789"),
        "FLOAT": 1.0,
        "TIME(6)": datetime.timedelta(hours=30, microseconds=500),
        "YEAR": 2024,
        "MEDIUMINT": -1,
        "CHAR(2)": "ab",
        "ENUM('a', 'b')": "b",
        "JSON": {"a": [1, None]},
    }
    columns = ", ".join(f"c{number} {name}" for number, name in enumerate(values))
    cursor.execute(f"CREATE OR REPLACE TABLE t ({columns})")
    cursor.execute(f"INSERT INTO t VALUES ({', '.join(['%s'] * len(values))})", list(values.values()))
    cursor.execute("SELECT * FROM t")
    expect([repr(value) for value in cursor.fetchone()], [repr(value) for value in values.values()])
    cursor.execute("SELECT 'nan'::DOUBLE AS a, '-inf'::DOUBLE AS a, %s AS a", [10**30])
    expect([repr(value) for value in cursor.fetchone()], ["nan", "-inf", repr(Decimal(10**30))])
    expect([column[0] for column in cursor.description], ["a"] * 3)
    late = "SELECT repeat('x', 50), n + 9223372036851775807 FROM generate_series(2400000, 3100000) AS g(n)"
    expect(code_of(connection, late), 1690)
    cursor.execute("DROP TABLE t")


def connector(login: dict[str, Any]) -> None:
    """mysql-connector-python, with statements as text and prepared."""
    module = importlib.import_module("mysql.connector")
    connection = module.connect(allow_local_infile=True, **login)
    use(connection)
    # The C extension cuts prepared statements' strings at a NUL, with any server.
    with module.connect(use_pure=True, **login) as pure:
        use(pure, prepared=True)
    errors(connection)
    loads(connection)
    cancels(connection, module.connect(**login))
    connection.reset_session()
    connection.close()


def javascript(login: dict[str, Any]) -> None:
    """The drivers of client.js, where Node.js finds them."""
    run_other(["node", str(Path(__file__).with_name("client.js")), str(login["port"]), login["password"]], missing=3)


def java(login: dict[str, Any]) -> None:
    """MariaDB's driver in Java: that of `CLASSPATH`, or as Debian installs it."""
    driver = Path(os.environ.get("CLASSPATH", "/usr/share/java/mariadb-java-client.jar"))
    if not driver.exists():
        raise ModuleNotFoundError("mariadb-java-client")
    options = f"user={login['user']}&password={login['password']}&allowPublicKeyRetrieval=true&useServerPrepStmts=true"
    url = f"jdbc:mariadb://{login['host']}:{login['port']}/{login['database']}?{options}"
    run_other(["java", "-cp", str(driver), str(Path(__file__).with_name("Client.java")), url])


def run_other(command: list[str], missing: int | None = None) -> None:
    """Runs a client in another language; `missing`: the code with which it ends without its drivers."""
    if shutil.which(command[0]) is None:
        raise ModuleNotFoundError(command[0])
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    if done.returncode == missing:
        raise ModuleNotFoundError(done.stderr.splitlines()[0])
    expect((done.returncode, done.stderr), (0, ""))


def sqlalchemy(login: dict[str, Any]) -> None:
    """SQLAlchemy over PyMySQL."""
    module = importlib.import_module("sqlalchemy")
    importlib.import_module("pymysql")
    engine = module.create_engine("mysql+pymysql://", connect_args=login)
    table = module.Table(
        "a", module.MetaData(), module.Column("i", module.Integer), module.Column("s", module.String(40))
    )
    with engine.begin() as connection:
        connection.execute(module.text("DROP TABLE IF EXISTS a"))
        connection.execute(module.text("CREATE TABLE a (i INT, s VARCHAR(40))"))
        connection.execute(table.insert(), [{"i": i, "s": text} for i, text in enumerate(TEXTS)])
        for i, text in enumerate(TEXTS):
            expect(connection.execute(table.select().where(table.c.s == text)).fetchall(), [(i, text)])


def mariadb(login: dict[str, Any]) -> None:
    """The command line of MariaDB or MySQL."""
    program = shutil.which("mariadb") or shutil.which("mysql")
    if program is None:
        raise ModuleNotFoundError("mariadb")
    command = [program, "--no-defaults"] + [f"--{name}={value}" for name, value in login.items()]
    run = subprocess.run([*command, "-e", "SELECT 1 AS one; SELECT 'a' AS b"], capture_output=True, text=True, timeout=60)
    expect((run.stdout, run.stderr), ("one\n1\nb\na\n", ""))


def reflection(login: dict[str, Any]) -> None:
    """SQLAlchemy makes tables, and finds out what there is."""
    sa = importlib.import_module("sqlalchemy")
    engine = sa.create_engine("mysql+pymysql://", connect_args=login)
    made = sa.MetaData()
    person = sa.Table(
        "person",
        made,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String(20), nullable=False, server_default="x"),
        sa.Column("email", sa.String(50), unique=True),
        sa.Column("born", sa.DateTime),
        sa.Column("price", sa.Numeric(9, 2)),
        sa.Column("note", sa.Text),
        sa.Index("by_name", "name"),
    )
    with engine.begin() as connection:
        connection.execute(sa.text("DROP VIEW IF EXISTS people"))
    made.drop_all(engine)
    made.create_all(engine)
    made.create_all(engine)
    with engine.begin() as connection:
        keys = [connection.execute(person.insert(), {"email": mail}).inserted_primary_key[0] for mail in "ab"]
        expect(keys, [1, 2])
        connection.execute(sa.text("CREATE VIEW people AS SELECT id, name FROM person"))
    found = sa.inspect(engine)
    expect("person" in found.get_table_names(), True)
    expect(found.get_view_names(), ["people"])
    expect([column["name"] for column in found.get_columns("person")], [column.name for column in person.columns])
    expect([str(column["type"]) for column in found.get_columns("person")][:3], ["INTEGER", "VARCHAR(20)", "VARCHAR(50)"])
    expect(found.get_pk_constraint("person")["constrained_columns"], ["id"])
    expect([(key["column_names"], key["unique"]) for key in found.get_indexes("person")], [(["name"], False), (["email"], True)])
    expect((found.has_table("person"), found.has_table("nobody")), (True, False))
    reflected = sa.MetaData()
    reflected.reflect(engine, views=True)
    expect({"person", "people"} <= set(reflected.tables), True)


def singlestore_dialect(login: dict[str, Any]) -> None:
    """SQLAlchemy by the dialect of SingleStore."""
    sa = importlib.import_module("sqlalchemy")
    importlib.import_module("sqlalchemy_singlestoredb")
    engine = sa.create_engine("singlestoredb://", connect_args=login)
    made = sa.MetaData()
    columns = [sa.Column("id", sa.Integer, primary_key=True), sa.Column("s", sa.String(40)), sa.Column("d", sa.Numeric(9, 2))]
    table = sa.Table("of_dialect", made, *columns)
    made.drop_all(engine)
    made.create_all(engine)
    with engine.begin() as connection:
        connection.execute(table.insert(), [{"id": i, "s": text, "d": Decimal("1.5")} for i, text in enumerate(TEXTS, 1)])
        for i, text in enumerate(TEXTS, 1):
            expect(connection.execute(table.select().where(table.c.s == text)).fetchall(), [(i, text, Decimal("1.50"))])
    found = sa.inspect(engine)
    expect([column["name"] for column in found.get_columns("of_dialect")], ["id", "s", "d"])
    expect(found.get_pk_constraint("of_dialect")["constrained_columns"], ["id"])


def pandas(login: dict[str, Any]) -> None:
    """DataFrames into tables and back."""
    module = importlib.import_module("pandas")
    engine = importlib.import_module("sqlalchemy").create_engine("mysql+pymysql://", connect_args=login)
    days = module.to_datetime(["2024-02-29 01:02:03", None])
    frame = module.DataFrame({"n": [1, 2], "s": ["a", None], "x": [0.5, None], "at": days, "ok": [True, False]})
    for if_exists, rows in [("replace", 2), ("append", 4)]:
        frame.to_sql("frame", engine, if_exists=if_exists)
        back = module.read_sql_table("frame", engine)
        expect((len(back), list(back.columns)), (rows, ["index", *frame.columns]))
        expect(back["at"][0], days[0])


# As MariaDB and MySQL write tables that were made for them.
DUMP = """
/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET NAMES utf8mb4 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
DROP TABLE IF EXISTS `orders`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8 */;
CREATE TABLE `orders` (
  `id` int(11) unsigned NOT NULL AUTO_INCREMENT,
  `customer` int(11) DEFAULT NULL,
  `code` varchar(20) COLLATE utf8mb4_unicode_ci NOT NULL DEFAULT '',
  `note` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci DEFAULT NULL COMMENT 'It''s free',
  `paid` tinyint(1) NOT NULL DEFAULT 0,
  `made` timestamp NOT NULL DEFAULT current_timestamp() ON UPDATE current_timestamp(),
  PRIMARY KEY (`id`),
  UNIQUE KEY `code` (`code`),
  KEY `customer` (`customer`,`made`) USING BTREE,
  CONSTRAINT `of_customer` FOREIGN KEY (`customer`) REFERENCES `customers` (`id`) ON DELETE CASCADE
) ENGINE=InnoDB AUTO_INCREMENT=8 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
LOCK TABLES `orders` WRITE;
/*!40000 ALTER TABLE `orders` DISABLE KEYS */;
INSERT INTO `orders` VALUES (3,1,'a\\'b',NULL,1,'2024-02-29 10:00:00'),(7,NULL,'c','two\\nlines',0,'2024-03-01 00:00:00');
/*!40000 ALTER TABLE `orders` ENABLE KEYS */;
UNLOCK TABLES;
/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
"""


# What only Stoa has is in comments of its dumps.
OWN = """
DROP TABLE IF EXISTS own, everywhere;
CREATE TABLE own (a INT, b TEXT WITH (BITMAP INDEX), c INT GENERATED BY DEFAULT AS IDENTITY, SHARD KEY (a), SORT KEY (b));
CREATE REFERENCE TABLE everywhere (a INT);
INSERT INTO own (a, b) VALUES (1, 'x\\\\');
"""


def dumps(login: dict[str, Any]) -> None:
    """A dump of MariaDB is loaded, and one of Stoa makes the same tables in another database."""
    programs = [shutil.which(name) for name in ("mariadb", "mariadb-dump")]
    if None in programs:
        raise ModuleNotFoundError("mariadb-dump")
    options = ["--no-defaults"] + [f"--{name}={login[name]}" for name in ("host", "port", "user", "password")]

    def run(program: str | None, arguments: list[str], text: str) -> str:
        command = [str(program), *options, *arguments]
        codec: dict[str, Any] = {"encoding": "utf-8", "errors": "surrogateescape", "timeout": 120}
        done = subprocess.run(command, input=text, capture_output=True, **codec)
        expect((done.returncode, done.stderr), (0, ""))
        return str(done.stdout)

    run(programs[0], ["-e", "DROP DATABASE IF EXISTS copy; CREATE DATABASE copy DEFAULT CHARACTER SET utf8mb4"], "")
    run(programs[0], ["stoa"], DUMP + OWN)
    run(programs[0], ["copy"], run(programs[1], ["--no-tablespaces", "stoa"], ""))
    query = """SELECT id, code, note, paid, made FROM orders ORDER BY id; SHOW CREATE TABLE orders; SHOW CREATE TABLE own;
        SHOW CREATE TABLE everywhere; SELECT * FROM own; INSERT INTO orders (code) VALUES ('d')"""
    of_both = [run(programs[0], ["-N", "-e", query, name], "") for name in ("stoa", "copy")]
    expect(of_both[0], of_both[1])
    expect(of_both[0].startswith("3\ta'b\tNULL\t1\t2024-02-29 10:00:00"), True)
    expect(("SHARD KEY `shard_key` (`a`) SORT KEY" in of_both[0], "REFERENCE" in of_both[0]), (True, True))
    run(programs[0], ["-e", "DROP DATABASE copy"], "")


def dbt(login: dict[str, Any]) -> None:
    """dbt with the adapter of SingleStore: a seed, a view, a table, tests, and a table that grows by what is new."""
    program = shutil.which("dbt")
    if program is None:
        raise ModuleNotFoundError("dbt")
    connection = importlib.import_module("pymysql").connect(**login)
    with connection.cursor() as cursor, tempfile.TemporaryDirectory() as folder:
        for name in ("sales", "items", "days"):
            cursor.execute(f"DROP TABLE IF EXISTS {name}")
        project = shutil.copytree(Path(__file__).with_name("dbt"), Path(folder) / "project")
        place = {"DBT_HOST": login["host"], "DBT_PORT": str(login["port"]), "DBT_ENV_SECRET_PASSWORD": login["password"]}
        command = [program, "--quiet", "--no-use-colors", "build", "--project-dir", str(project), "--profiles-dir", str(project)]

        def build(*expected: tuple[str, list[tuple[Any, ...]]]) -> None:
            done = subprocess.run(command, env={**os.environ, **place}, capture_output=True, text=True, timeout=300, cwd=folder)
            expect((done.returncode, done.stdout, done.stderr), (0, "", ""))
            for query, rows in expected:
                cursor.execute(query)
                expect(list(cursor.fetchall()), rows)

        old, new = datetime.date(2024, 2, 28), datetime.date(2024, 2, 29)
        days = "SELECT day, sold, amount FROM days ORDER BY day"
        build((days, [(old, 2, Decimal("6.5")), (new, 1, Decimal("2.5"))]), ("SELECT count(*) FROM tea", [(2,)]))
        # The table keeps the first day as it is, and has the second one anew.
        cursor.execute("UPDATE days SET sold = 20 WHERE sold = 2")
        connection.commit()
        with (project / "seeds/sales.csv").open("a", encoding="utf-8") as file:
            file.write("4,2024-02-29,cake,4.00\n")
        items = "SELECT item, sold FROM items ORDER BY item"
        build((days, [(old, 20, Decimal("6.5")), (new, 2, Decimal("6.5"))]), (items, [("cake", 2), ("tea", 2)]))
    connection.close()


CLIENTS: list[Callable[[dict[str, Any]], None]] = [
    pymysql,
    mysqlclient,
    singlestoredb,
    data_api,
    connector,
    sqlalchemy,
    reflection,
    singlestore_dialect,
    pandas,
    mariadb,
    dumps,
    dbt,
    javascript,
    java,
]


def main() -> int:
    """Runs all of them; 1 if any fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", required=True, help="the program")
    stoa = parser.parse_args().stoa
    return max(on_directory(stoa), on_cluster(stoa))


def on_directory(stoa: str) -> int:
    """The server of a data directory."""
    with tempfile.TemporaryDirectory() as folder:
        command = [stoa, "serve", "--data", folder, "--mysql-listen", "127.0.0.1:0"]
        server = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        try:
            assert server.stdout is not None
            output = "".join(server.stdout.readline() for _ in range(3))
            return run_all("data directory", output, "")
        finally:
            server.terminate()
            server.wait(timeout=60)


def on_cluster(stoa: str) -> int:
    """A coordinator, whose secret is the password as long as there are no users."""
    with tempfile.TemporaryDirectory() as folder:
        nodes = ["--coordinators", "3", "--leaves", "2", "--threads", "1"]
        start = [stoa, "cluster", "start", *nodes, "--dir", folder]
        started = subprocess.run(start, capture_output=True, text=True, timeout=120)
        try:
            secret = re.search(r"STOA_SECRET=(\w+)", started.stdout)
            password = secret.group(1) if secret else ""
            failed = run_all("cluster", started.stdout, password)
            return max(failed, lost_coordinator(Path(folder), password))
        finally:
            subprocess.run([stoa, "cluster", "stop", "--dir", folder], capture_output=True, timeout=120)


# Rows that each client writes while a coordinator is killed.
WRITTEN = 60
# Drivers with Python's database interface.
DRIVERS = ["pymysql", "MySQLdb", "mysql.connector", "singlestoredb"]


def lost_coordinator(folder: Path, password: str) -> int:
    """A coordinator is killed while clients work: they go on with the others, and all that was written is there once."""
    nodes = json.loads((folder / "cluster.json").read_text(encoding="utf-8"))["nodes"]
    coordinators = [node for node in nodes if node["name"].startswith("coordinator")]
    ports = [int(node["mysql"].rpartition(":")[2]) for node in coordinators]
    login = {"host": "127.0.0.1", "user": "root", "password": password, "database": "stoa"}
    drivers = []
    for name in DRIVERS:
        try:
            drivers.append(importlib.import_module(name))
        except ModuleNotFoundError as error:
            print(f"cluster with a lost coordinator, {name}: left out ({error})")
    connection = drivers[0].connect(port=ports[0], **login)
    connection.cursor().execute("CREATE TABLE kept (id INT PRIMARY KEY, client VARCHAR(20))")
    # All of them are at work when it happens.
    busy, failures = threading.Barrier(len(drivers) + 1, timeout=300), []

    def work(number: int) -> None:
        try:
            write(drivers[number], number * WRITTEN, ports, login, busy)
        except Exception as error:
            failures.append(f"{drivers[number].__name__}: {type(error).__name__}: {error}")
            busy.abort()

    threads = [threading.Thread(target=work, args=(number,)) for number in range(len(drivers))]
    for thread in threads:
        thread.start()
    try:
        busy.wait()
        os.kill(coordinators[0]["pid"], signal.SIGKILL)
    except threading.BrokenBarrierError:
        pass
    for thread in threads:
        thread.join()
    cursor = drivers[0].connect(port=ports[-1], **login).cursor()
    cursor.execute("SELECT count(*), count(DISTINCT client) FROM kept")
    found, expected = tuple(cursor.fetchone()), (WRITTEN * len(drivers), len(drivers))
    if found != expected:
        failures.append(f"expected {expected} rows and clients, found {found}")
    print(f"cluster with a lost coordinator: {'FAILED: ' + '; '.join(failures) if failures else 'ok'}")
    return int(bool(failures))


def write(driver: Any, first: int, ports: list[int], login: dict[str, Any], busy: threading.Barrier) -> None:
    """Writes rows one by one, through another coordinator whenever one fails."""
    connection, tried, written, waited, until = None, 0, 0, False, time.monotonic() + 300
    while written < WRITTEN:
        if written == WRITTEN // 4 and not waited:
            busy.wait()
            waited = True
        try:
            connection = connection or driver.connect(port=ports[tried % len(ports)], **login)
            cursor = connection.cursor()
            cursor.execute("INSERT INTO kept VALUES (%s, %s)", (first + written, driver.__name__))
            connection.commit()
        except Exception as error:
            # A duplicate was written before, and its acknowledgement was lost.
            if not error.args or error.args[0] != 1062:
                if time.monotonic() > until:
                    raise
                time.sleep(0.05)
                connection, tried = None, tried + 1
                continue
        written += 1


def run_all(what: str, output: str, password: str) -> int:
    """Each client, with the reason if it fails. The ports are found in the output of what was started."""
    found, web = re.search(r"mysql .*--port (\d+)", output), re.search(r"http://[\d.]+:(\d+)", output)
    if found is None or web is None:
        print(f"{what}: it did not start: {output}")
        return 1
    login = {"host": "127.0.0.1", "port": int(found.group(1)), "user": "root", "password": password, "database": "stoa"}
    failed = 0
    for client in CLIENTS:
        try:
            client({**login, "port": int(web.group(1))} if client is data_api else login)
            print(f"{what}, {client.__name__}: ok")
        except ModuleNotFoundError as error:
            print(f"{what}, {client.__name__}: left out ({error})")
        except Exception as error:
            failed = 1
            print(f"{what}, {client.__name__}: FAILED: {type(error).__name__}: {error}")
    return failed


if __name__ == "__main__":
    sys.exit(main())
