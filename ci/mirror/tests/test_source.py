"""A mirror does no harm to its source, and notices when the log has a gap."""

import json
import shutil
import signal
import subprocess

import pymysql
import pytest
from harness import STOA, environment, eventually
from postgres import postgresql
from sources import PASSWORD, Source

TABLE = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)"


@pytest.mark.parametrize(
    "setup, message",
    [
        ("CREATE TABLE t (id int)", "replica identity"),
        ("CREATE TABLE t (id int PRIMARY KEY DEFERRABLE)", "replica identity"),
        (f"{TABLE}; ALTER TABLE t REPLICA IDENTITY NOTHING", "replica identity"),
        (
            "CREATE TABLE t (id int) PARTITION BY LIST (id); ALTER TABLE t REPLICA IDENTITY FULL; CREATE TABLE p PARTITION OF t DEFAULT",
            "replica identity",
        ),
        ("CREATE UNLOGGED TABLE t (id int PRIMARY KEY)", "unlogged"),
        (f"{TABLE}; ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "row-level security"),
        ('CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE "T" (LIKE t INCLUDING ALL)', "differ only in case"),
    ],
)
def test_create_refuses_before_it_changes_anything(source, single, setup, message):
    source.sql(setup)
    assert message in single.stoa.error(single.statement())
    source.sql("UPDATE t SET id = id")
    assert (source.slots(), source.sql("SELECT 1 FROM pg_publication"), single.sql("SHOW TABLES"), single.sql("SHOW PIPELINES")) == ([], [], [], [])


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_table_that_loses_its_key_leaves_the_publication(source, single, is_stopped):
    source.sql(TABLE)
    single.start()
    if is_stopped:
        single.sql("STOP PIPELINE m")
    source.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")
    eventually(lambda: source.sql("SELECT 1 FROM pg_publication_rel"), [], timeout=20)
    assert is_stopped or "replica identity" in single.failure()
    source.sql("UPDATE t SET id = 2", "ALTER TABLE t ADD PRIMARY KEY (id)")
    single.resume()
    single.check("t")


def test_a_table_that_loses_its_key_during_a_copy_leaves_the_publication(source, single):
    source.sql(TABLE, "CREATE TABLE u (id int PRIMARY KEY)")
    single.start()
    # A copy waits for the transactions that are open in the source.
    with source.connect() as blocker, blocker.transaction():
        blocker.execute("INSERT INTO u VALUES (1)")
        single.sql("ALTER PIPELINE m RESYNC TABLE u")
        eventually(lambda: source.slots("temporary").count((True,)), 1)
        source.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")
        eventually(lambda: source.sql("SELECT tablename FROM pg_publication_tables"), [("u",)], timeout=20)
        source.sql("UPDATE t SET id = 2", "ALTER TABLE t ADD PRIMARY KEY (id)")
    single.check("t", "u")


def test_an_idle_slot_advances_and_drop_removes_it(source, mirror):
    source.sql(TABLE, "CREATE TABLE busy (id int)")
    mirror.start(tables=["t"])
    [(end,)] = source.sql("INSERT INTO busy SELECT generate_series(1, 10000)", "SELECT pg_current_wal_lsn()::text")
    eventually(lambda: source.slots(f"confirmed_flush_lsn >= '{end}'"), [(True,)], timeout=30)
    mirror.sql("STOP PIPELINE m")
    source.sql("INSERT INTO busy SELECT generate_series(1, 10000)")
    eventually(lambda: min(value or 0 for value in mirror.status("lag, lag_bytes")) > 300_000)
    mirror.resume()
    assert "DROP PIPELINE" in mirror.stoa.error("DROP DATABASE stoa")
    mirror.sql("DROP PIPELINE m")
    assert (source.slots(), source.sql("SELECT 1 FROM pg_publication")) == ([], [])
    mirror.sql("INSERT INTO t VALUES (2)")


def test_a_publication_of_the_owner_is_used_as_it_is(source, single):
    source.sql(f"{TABLE}; CREATE TABLE u (id int PRIMARY KEY); GRANT SELECT ON t, u TO mirror; CREATE PUBLICATION p FOR TABLE t", user="postgres")
    assert "not its owner" in single.stoa.error(single.statement())
    assert "not in publication" in single.stoa.error(single.statement(publication="p", tables=["u"]))
    single.start(publication="p")
    source.sql("ALTER PUBLICATION p ADD TABLE u; INSERT INTO u VALUES (3)", user="postgres")
    single.check("t", "u")
    source.sql("ALTER PUBLICATION p SET (publish = 'insert'); DELETE FROM t", user="postgres")
    assert "incompletely" in single.failure()
    source.sql("ALTER PUBLICATION p SET (publish = 'insert, update, delete, truncate')", user="postgres")
    single.resume()
    single.check("t")
    single.sql("DROP PIPELINE m")
    assert source.sql("SELECT pubname FROM pg_publication") == [("p",)]


@pytest.mark.parametrize("damage", ["pg_drop_replication_slot(slot_name)", "pg_replication_slot_advance(slot_name, pg_current_wal_lsn())"])
def test_a_lost_or_overtaken_slot_is_an_error(source, single, damage):
    source.sql(TABLE)
    single.start()
    single.sql("STOP PIPELINE m")
    eventually(lambda: source.slots("active"), [(False,)])
    source.sql("INSERT INTO t VALUES (2)")
    source.slots(damage)
    single.sql("START PIPELINE m")
    assert "replication slot" in single.failure()
    single.sql("ALTER PIPELINE m RESYNC")
    single.resume()
    source.sql("INSERT INTO t VALUES (3)")
    single.check("t")


def test_a_restored_copy_leaves_the_slot_to_its_original(source, mirror, start):
    source.sql(TABLE)
    mirror.start()
    slots, backups = source.slots(), mirror.stoa.files / "backups"
    mirror.sql(f"BACKUP DATABASE TO '{backups}'")
    mirror.sql("STOP PIPELINE m")
    source.sql("INSERT INTO t VALUES (2)")
    twins = []
    for shape in ["serve", "cluster"]:
        stoa = start(shape, [source.allowed], {"STOA_FILES": str(mirror.stoa.files)})
        stoa.sql(f"RESTORE DATABASE stoa AS twin FROM '{backups}'")
        twins.append(source.mirror(stoa, "twin"))
        twins[-1].sql("START PIPELINE m")
        assert "original" in twins[-1].failure()
    twins[0].sql("DROP PIPELINE m")
    twins[1].sql("ALTER PIPELINE m RESYNC")
    twins[1].resume()
    twins[1].check("t")
    twins[1].sql("DROP PIPELINE m")
    assert source.slots() == slots
    mirror.resume()
    mirror.check("t")


def test_snapshot_mode_needs_only_select(programs, start, shape):
    with postgresql(programs, settings=["wal_level=replica"]) as server:
        source = Source(server)
        source.sql(TABLE, "CREATE TABLE loose AS SELECT 1 AS n FROM generate_series(1, 3)")
        mirror = source.mirror(start(shape, [source.allowed]))
        assert "wal_level" in mirror.stoa.error(mirror.statement(tables=["t"]))
        server.sql("ALTER ROLE mirror NOREPLICATION")
        mirror.sql(mirror.statement(mode="snapshot"))
        mirror.sql("START PIPELINE m FOREGROUND")
        mirror.check("t", "loose")
        assert (mirror.tables(), mirror.tables("rows_copied")) == ({"t": "Copied", "loose": "Copied"}, {"t": 1, "loose": 3})
        source.sql("DELETE FROM t")
        mirror.sql("ALTER PIPELINE m RESYNC")
        mirror.resume()
        mirror.check("t", "loose")
        source.sql("CREATE TABLE late AS SELECT 1 AS n")
        mirror.sql("""ALTER PIPELINE m SET CONFIG '{"mode": "snapshot", "tables": ["t", "late"]}'""")
        mirror.check("late")
        assert source.sql("SELECT 1 FROM pg_publication") == []


def test_the_source_can_shut_down_and_drop_then_names_the_slot(own_source, start):
    own_source.sql(TABLE)
    mirror = own_source.mirror(start("serve", [own_source.allowed]))
    mirror.start()
    [(slot,)] = own_source.slots()
    own_source.server.stop(signal.SIGINT)
    assert "cannot connect" in mirror.stoa.error("SYNC PIPELINE m TIMEOUT 1")
    assert mirror.status("state") == ("Running",)
    with mirror.stoa.server.connect("stoa") as connection:
        connection.query("DROP PIPELINE m")
        assert slot in str(connection.show_warnings())


@pytest.mark.parametrize("loses_commits", [False, True])
def test_a_promoted_standby_continues_or_is_refused(own_source, start, programs, loses_commits):
    source, primary = own_source, own_source.server
    source.sql(TABLE)
    syncs_slots = int(primary.sql("SHOW server_version_num")) >= 170000
    settings = ["sync_replication_slots=on", "hot_standby_feedback=on", "primary_slot_name=standby"] * syncs_slots
    primary.sql("SELECT pg_create_physical_replication_slot('standby', true)")
    with postgresql(programs, primary, settings) as standby:
        mirror = source.mirror(start("serve", [source.allowed, f"postgres://127.0.0.1:{standby.port}"]))
        mirror.start()

        def has_slot():
            primary.sql("SELECT pg_log_standby_snapshot()")
            mirror.sync()
            return standby.sql("SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary") == "1\n"

        eventually(lambda: not syncs_slots or has_slot())
        if loses_commits:
            standby.stop()
        source.sql("INSERT INTO t VALUES (2)")
        mirror.sync()
        primary.stop(signal.SIGINT)
        if loses_commits:
            standby.start(*settings)
        standby.sql("SELECT pg_promote()")
        source.server = standby
        source.sql("INSERT INTO t VALUES (3)")
        copied = mirror.tables("copy_time")
        mirror.sql(mirror.statement().replace("CREATE", "CREATE OR REPLACE"))
        if loses_commits or not syncs_slots:
            assert ("lost transactions" if loses_commits else "replication slot") in mirror.failure()
            mirror.sql("ALTER PIPELINE m RESYNC")
            mirror.resume()
        mirror.check("t")
        assert (mirror.tables("copy_time") == copied) == (syncs_slots and not loses_commits)


def test_tls_is_verified(own_source, start):
    source, server = own_source, own_source.server
    source.sql(TABLE)
    mirror = source.mirror(start("serve", [source.allowed, f"postgres://localhost:{server.port}"]))
    files = mirror.stoa.files
    assert "does not support TLS" in mirror.stoa.error(mirror.statement(ssl_mode="require"))
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:localhost"]
    for name, options in [("ca", []), ("other", []), ("server", signed)]:
        request = [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            f"/CN={name}",
            "-keyout",
            f"{name}.key",
            "-out",
            f"{name}.crt",
        ]
        subprocess.run([*request, *options], cwd=files, check=True, capture_output=True)
    for name in ["server.crt", "server.key"]:
        server.write(name, (files / name).read_text())
    server.write("pg_hba.conf", "host all postgres 127.0.0.1/32 trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n")
    server.stop()
    server.start("ssl=on")
    for config, message in [
        ({}, "no encryption"),
        ({"host": "localhost", "ssl_mode": "verify-full"}, "certificate"),
        ({"host": "localhost", "ssl_ca": "other.crt"}, "certificate"),
        ({"ssl_ca": "ca.crt"}, "not valid for name"),
        ({"ssl_ca": str(server.data / "server.crt")}, "--files"),
        ({"ssl_mode": "require", "password": "wrong"}, "password authentication failed"),
    ]:
        assert message in mirror.stoa.error(mirror.statement(**config)), config
    mirror.sql(mirror.statement(ssl_ca="ca.crt", ssl_mode="verify-ca"))
    mirror.sql("DROP PIPELINE m")
    mirror.start(host="localhost", ssl_ca="ca.crt")
    source.sql("INSERT INTO t SELECT generate_series(2, 50000)")
    mirror.check("t", columns="count(*), sum(id)")
    assert PASSWORD not in json.dumps(mirror.sql("SHOW CREATE PIPELINE m"), ensure_ascii=False) + mirror.stoa.logs()


def test_mirrored_tables_are_read_only(source, mirror):
    source.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
    (mirror.stoa.files / "t.csv").write_text("5,5\n")
    for definition, message in [
        ("id INT, n INT", "PRIMARY KEY (id)"),
        ("id INT PRIMARY KEY", "no column 'n'"),
        ("id FLOAT PRIMARY KEY, n INT", "key column"),
    ]:
        mirror.sql(f"CREATE OR REPLACE TABLE t ({definition})")
        assert message in mirror.stoa.error(mirror.statement())
    mirror.sql("CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, n INT)")
    mirror.sql("INSERT INTO t VALUES (9, 9)")
    assert "not empty" in mirror.stoa.error(mirror.statement())
    mirror.sql("DELETE FROM t")
    mirror.start()
    for statement in [
        *["INSERT INTO t VALUES (9, 9)", "REPLACE INTO t SELECT 1, 2", "UPDATE t SET n = 2", "DELETE FROM t", "TRUNCATE t", "COPY t FROM 't.csv'"],
        *["LOAD DATA INFILE 't.csv' INTO TABLE t FIELDS TERMINATED BY ','", "SELECT * FROM t FOR UPDATE", "DROP TABLE t", "RENAME TABLE t TO u"],
        *["ALTER TABLE t ADD x INT", "ALTER TABLE t DROP n", "ALTER TABLE t ALTER n TYPE INT USING n + 1", "CREATE UNIQUE INDEX u ON t (n)"],
        *["CREATE OR REPLACE TABLE t (a INT)", "CREATE PIPELINE f AS LOAD DATA FS 't.csv' INTO TABLE t", "ALTER PIPELINE m SET OFFSETS LATEST"],
        "ALTER TABLE t DROP n, ADD n INT",
        mirror.statement().replace("PIPELINE m", "PIPELINE second"),
    ]:
        assert "pipeline" in mirror.stoa.error(statement), statement
    mirror.sql("ALTER TABLE t SORT KEY (n)")
    source.sql("INSERT INTO t VALUES (2, 2)")
    mirror.check("t")


def test_privileges_and_the_allow_list(source, mirror, start):
    source.sql(TABLE, "CREATE TABLE hidden (id int PRIMARY KEY)")
    assert "--pipeline-sources" in start("serve", [f"{source.allowed}/other"]).error(mirror.statement())
    mirror.start()
    with mirror.stoa.server.connect("stoa") as root:
        for name in ["root", "ann"]:
            root.query(f"CREATE USER {name} IDENTIFIED WITH mysql_native_password BY 'pw'")
        root.query("GRANT SELECT ON stoa.t TO ann")
    with mirror.stoa.server.connect("stoa", user="ann", password="pw") as connection, connection.cursor() as ann:
        ann.execute("SYNC PIPELINE m")
        ann.execute("SELECT table_name FROM information_schema.PIPELINES_TABLES")
        assert ann.fetchall() == (("t",),)
        for statement in ["ALTER PIPELINE m RESYNC", "DROP PIPELINE m", mirror.statement().replace("PIPELINE m", "PIPELINE own")]:
            with pytest.raises(pymysql.Error, match="denied"):
                ann.execute(statement)


def test_a_follower_coordinator_runs_every_statement(source, start):
    source.sql(TABLE)
    stoa = start("cluster", [source.allowed], coordinators=2)
    stoa.coordinators.reverse()
    mirror = source.mirror(stoa)
    mirror.sql(mirror.statement())
    source.sql("CREATE TABLE u (id int PRIMARY KEY); ALTER TABLE t ALTER id TYPE bigint")
    mirror.sql("START PIPELINE m FOREGROUND")
    assert (mirror.sql("SELECT * FROM t"), mirror.tables()) == ([(1,)], {"t": "Streaming", "u": "Streaming"})
    mirror.resume()
    source.sql("ALTER TABLE t ADD n int DEFAULT 7")
    mirror.sql("ALTER PIPELINE m RESYNC TABLE u")
    mirror.check("t", "u")
    (stoa.files / "u.csv").write_text("id\n5\n")
    assert "pipeline" in run_stoa(stoa.files, "load", "--connect", stoa.coordinators[0].address, "--database", "stoa", "u", "u.csv").stderr
    mirror.sql("DROP PIPELINE m")
    assert source.slots() == []


def run_stoa(folder, *arguments):
    return subprocess.run([STOA, *arguments], cwd=folder, env=environment(folder), capture_output=True, text=True, timeout=60)


def test_a_data_directory_catches_up_without_a_server(source, tmp_path):
    def sql(text):
        done = run_stoa(tmp_path, "sql", "--data", "data", "--format", "csv", "-c", text)
        assert done.returncode == 0, done.stderr
        return done.stdout.split()[-1:]

    source.sql(TABLE)
    sql(source.mirror(None).statement())
    for total in ["3", "7"]:
        source.sql("INSERT INTO t SELECT 2 * max(id) FROM t")
        assert sql("START PIPELINE m FOREGROUND; SELECT sum(id) FROM t") == [total]
    (tmp_path / "t.csv").write_text("id\n5\n")
    assert "pipeline" in run_stoa(tmp_path, "load", "--data", "data", "t", "t.csv").stderr


@pytest.mark.parametrize("winner, loser", [("original", "copy"), ("copy", "original")])
def test_of_two_copies_of_a_directory_the_one_behind_the_slot_fails(source, tmp_path, winner, loser):
    def run(data, text):
        return run_stoa(tmp_path, "sql", "--data", data, "--format", "csv", "-c", text)

    load, rows = "START PIPELINE m FOREGROUND", "SELECT count(*) FROM t"
    source.sql(TABLE)
    assert run("original", f"{source.mirror(None).statement()}; {load}").returncode == 0
    shutil.copytree(tmp_path / "original", tmp_path / "copy")
    for count in [2, 3]:
        source.sql(f"INSERT INTO t VALUES ({count})")
        assert run(winner, f"{load}; {rows}").stdout.split()[-1] == str(count)
    source.sql("INSERT INTO t VALUES (4)")
    assert "has advanced" in run(loser, load).stderr
    assert run(loser, rows).stdout.split()[-1] == "1"
    assert run(winner, f"{load}; {rows}").stdout.split()[-1] == "4"
