"""Batches and their transactions: files that misbehave, racing runners and writers, retries, restarts."""

import os
import random
import resource
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import STOA, eventually

FOREGROUND = "START PIPELINE p FOREGROUND"
COUNTS = "SELECT count(*), count(DISTINCT id) FROM t"


def create(stoa, options="", columns="id BIGINT", tail=""):
    stoa.sql(f"CREATE TABLE t ({columns})")
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA FS '{stoa.files}/*.csv' BATCH_INTERVAL 20 {options} INTO TABLE t {tail}")


def put(stoa, name, lines):
    """Adds a complete file that need not settle."""
    draft = stoa.files / "draft"
    draft.write_text("".join(f"{line}\n" for line in lines))
    os.utime(draft, (time.time() - 60,) * 2)
    draft.rename(stoa.files / f"{name}.csv")


def ids(stoa):
    return [row[0] for row in stoa.sql("SELECT id FROM t ORDER BY id")]


def status(stoa, columns):
    return stoa.sql(f"SELECT {columns} FROM information_schema.pipelines WHERE pipeline_name = 'p'")[0]


def files(stoa):
    return {os.path.basename(name): state for name, state in stoa.sql("SELECT file_name, file_state FROM information_schema.pipelines_files")}


def errors(stoa):
    return stoa.sql("SELECT error_kind, stopped FROM information_schema.pipelines_errors ORDER BY error_id")


def test_late_changed_and_vanished_files(start, shape):
    stoa = start(shape)
    put(stoa, "m", [1])
    put(stoa, "gone", [9])
    create(stoa)
    assert files(stoa) == {"m.csv": "Unloaded", "gone.csv": "Unloaded"}
    (stoa.files / "gone.csv").unlink()
    stoa.sql("START PIPELINE p")
    eventually(lambda: ids(stoa), [1])
    put(stoa, "m", [3, 4])
    put(stoa, "a", [2])
    eventually(lambda: files(stoa), {"a.csv": "Loaded", "m.csv": "Changed"})
    assert (ids(stoa), errors(stoa)) == ([1, 2], [("Source", "NO")])
    assert "has no file" in stoa.error("ALTER PIPELINE p DROP FILE 'other.csv'")
    stoa.sql(f"ALTER PIPELINE p DROP FILE '{stoa.files}/m.csv'")
    eventually(lambda: ids(stoa), [1, 2, 3, 4])
    (stoa.files / "a.csv").unlink()
    stoa.sql("ALTER PIPELINE p DROP ORPHAN FILES")
    stoa.sql("CLEAR PIPELINE ERRORS")
    assert (files(stoa), errors(stoa)) == ({"m.csv": "Loaded"}, [])
    eventually(lambda: status(stoa, "state, lag, batches, rows_loaded"), ("Running", 0, 3, 4))


def test_a_growing_file_is_loaded_whole(start):
    stoa = start()
    create(stoa)
    stoa.sql("START PIPELINE p")
    put(stoa, "first", [0])
    eventually(lambda: ids(stoa), [0])
    with (stoa.files / "open.csv").open("wb", buffering=0) as slow:
        slow.write(b"78")
        for character in "123\n456\n":
            with (stoa.files / "appended.csv").open("a") as file:
                file.write(character)
            time.sleep(0.05)
        if sys.platform == "linux":
            eventually(lambda: ids(stoa), [0, 123, 456])
        slow.write(b"9\n")
    eventually(lambda: ids(stoa), [0, 123, 456, 789])
    assert errors(stoa) == []


def test_foreground_and_offsets_in_a_directory(tmp_path):
    def run(text):
        command = [STOA, "sql", "--data", tmp_path / "data", "--format", "csv", "-c", f"{text}; SELECT sum(id) FROM t"]
        return int(subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout.split()[-1])

    for number in (100, 10, 1):
        (tmp_path / f"{number}.csv").write_text(f"{number}\n")
    define = f"CREATE TABLE t (id INT); CREATE PIPELINE p AS LOAD DATA FS '{tmp_path}/*.csv' MAX_PARTITIONS_PER_BATCH 1 INTO TABLE t"
    assert run(f"{define}; {FOREGROUND} LIMIT 2 BATCHES") == 11
    assert run(f"ALTER PIPELINE p SET OFFSETS LATEST; {FOREGROUND}") == 11
    assert run(f"ALTER PIPELINE p DROP FILE '100.csv'; {FOREGROUND}; {FOREGROUND}") == 111
    assert run(f"ALTER PIPELINE p SET OFFSETS EARLIEST; {FOREGROUND}") == 222


def test_a_bad_record_stops_the_pipeline(start, shape):
    stoa = start(shape)
    create(stoa)
    put(stoa, "a", [1, "x", 3])
    stoa.sql("START PIPELINE p")
    eventually(lambda: status(stoa, "state, lag"), ("Error", 1))
    assert "a.csv', line 2, column 'id'" in status(stoa, "last_error")[0]
    assert (ids(stoa), errors(stoa)) == ([], [("Constraint", "YES")])
    stoa.sql("ALTER PIPELINE p SET STOP_ON_ERROR OFF")
    stoa.sql("START PIPELINE p")
    eventually(lambda: ids(stoa), [1, 3])
    assert errors(stoa) == [("Constraint", "YES"), ("Constraint", "NO")]


@pytest.mark.parametrize("key", ["", "PRIMARY KEY"])
def test_racing_runners_load_each_file_once(start, shape, key):
    stoa = start(shape)
    create(stoa, "MAX_PARTITIONS_PER_BATCH 1", f"id BIGINT {key}")
    for number in range(10):
        put(stoa, number, range(number * 10, number * 10 + 10))
    with ThreadPoolExecutor() as pool:
        list(pool.map(stoa.sql, [FOREGROUND] * 3))
    assert (ids(stoa), errors(stoa), status(stoa, "batches")) == (list(range(100)), [], (10,))


def test_concurrent_writers_neither_starve_nor_lose_updates(start, shape):
    stoa, done = start(shape), threading.Event()
    create(stoa, "MAX_PARTITIONS_PER_BATCH 1", "id BIGINT PRIMARY KEY, n BIGINT", "ON DUPLICATE KEY UPDATE n = n + VALUES(n)")
    stoa.sql("INSERT INTO t VALUES (0, 0)")
    for number in range(4):
        put(stoa, number, (f"{key}\t1" for key in range(500)))

    def update():
        updates = 0
        with stoa.server.connect("stoa") as connection:
            while not done.is_set():
                updates += connection.query("UPDATE t SET n = n + 1 WHERE id = 0")
        return updates

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(update) for _ in range(2)]
        try:
            stoa.sql(FOREGROUND)
        finally:
            done.set()
    assert stoa.value("SELECT sum(n) FROM t") == 2000 + sum(writer.result() for writer in writers)


def test_table_locks_hold_back_only_their_pipeline(start):
    stoa = start()
    create(stoa)
    stoa.sql("CREATE TABLE u (id BIGINT)")
    stoa.sql(f"CREATE PIPELINE q AS LOAD DATA FS '{stoa.files}/*.csv' INTO TABLE u")
    put(stoa, "a", [1])
    with stoa.server.connect("stoa") as locker, stoa.server.connect("stoa") as client, ThreadPoolExecutor() as pool:
        locker.query("SET mysql_table_locks = ON")
        locker.query("LOCK TABLES t READ")
        waiting = pool.submit(client.query, FOREGROUND)
        eventually(lambda: FOREGROUND in str(stoa.sql("SHOW PROCESSLIST")))
        stoa.sql(f"KILL QUERY {client.thread_id()}")
        assert waiting.exception(60).args[0] == 1317
        stoa.sql("START ALL PIPELINES")
        eventually(lambda: stoa.value("SELECT count(*) FROM u"), 1)
        assert ids(stoa) == []
    eventually(lambda: ids(stoa), [1])


def test_batches_wait_for_their_pool(start):
    stoa = start()
    stoa.sql("CREATE RESOURCE POOL ingest WITH MAX_CONCURRENCY = 1")
    create(stoa, "RESOURCE POOL ingest")
    stoa.sql("START PIPELINE p")
    with stoa.server.connect("stoa") as client, ThreadPoolExecutor() as pool:
        client.query("SET resource_pool = ingest")
        pool.submit(client.query, "SELECT SLEEP(60)")
        eventually(lambda: "SLEEP(60)" in str(stoa.sql("SHOW PROCESSLIST")))
        put(stoa, "a", [1])
        eventually(lambda: status(stoa, "lag"), (1,))
        time.sleep(0.2)
        assert ids(stoa) == []
        stoa.sql(f"KILL QUERY {client.thread_id()}")
    eventually(lambda: ids(stoa), [1])


def test_every_coordinator_shows_retries(start):
    stoa = start("cluster", coordinators=2, leaves=1)
    stoa.files /= "missing"
    create(stoa)
    stoa.sql("START PIPELINE p")
    retrying = "SELECT state FROM information_schema.pipelines WHERE retries > 0 AND last_error LIKE '%does not exist%'"
    eventually(lambda: [node.server.sql(retrying) for node in stoa.coordinators], [[("Running",)]] * 2)
    stoa.files.mkdir()
    put(stoa, "a", [1])
    eventually(lambda: status(stoa, "rows_loaded, retries, last_error"), (1, 0, None))


@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="needs prlimit")
def test_failed_disk_writes_are_retried(start):
    stoa = start()
    node = stoa.nodes[0]
    node.command = ["sh", "-c", 'trap "" XFSZ; exec "$@"', "sh", *node.command]
    node.restart()
    create(stoa)
    stoa.sql("START PIPELINE p")
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (16_384, limits[1]))
    put(stoa, "a", random.Random(1).sample(range(2**60), 10_000))
    eventually(lambda: status(stoa, "state, retries > 5, lag"), ("Running", 1, 1))
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, limits)
    eventually(lambda: status(stoa, "lag"), (0,))
    node.restart()
    assert stoa.sql(COUNTS) == [(10_000, 10_000)]


def test_a_backlog_larger_than_memory(start):
    stoa = start(env={"STOA_MEMORY_LIMIT": "16MB"})
    create(stoa, columns="id BIGINT, padding TEXT")
    for number in range(30):
        put(stoa, number, (f"{key}\t{key:01000}" for key in range(number * 1000, number * 1000 + 1000)))
    stoa.sql(FOREGROUND)
    assert stoa.sql(COUNTS) == [(30_000, 30_000)]
    assert status(stoa, "batches")[0] >= 10


def test_errors_larger_than_memory_can_be_queried(start, shape):
    stoa = start(shape, env={"STOA_MEMORY_LIMIT": "64MB"})
    create(stoa, "SKIP ALL ERRORS")
    for number in range(10):
        put(stoa, number, ["x" * 4000] * 1000)
    stoa.sql(FOREGROUND)
    stoa.sql("CREATE VIEW rejected AS SELECT * FROM information_schema.pipelines_errors")
    assert stoa.sql("SELECT count(DISTINCT error_id), min(length(load_data_line)) FROM rejected") == [(10_000, 4000)]
    stoa.sql("CLEAR PIPELINE ERRORS")
    put(stoa, "last", ["y"])
    stoa.sql(FOREGROUND)
    stoa.sql("INSERT INTO t SELECT error_id FROM rejected JOIN information_schema.pipelines_files USING (file_name)")
    assert ids(stoa) == [10_001]


def test_known_files_survive_a_restart(start, shape):
    stoa, known = start(shape), int(os.environ.get("KNOWN_FILES", "3000"))
    create(stoa)
    for number in range(known):
        (stoa.files / f"b{number}.csv").write_text("0\n")
    stoa.sql("ALTER PIPELINE p SET OFFSETS LATEST")
    stoa.sql("START PIPELINE p")
    stoa.nodes[0].restart()
    put(stoa, "a", [1])
    eventually(lambda: ids(stoa), [1])
    assert len(files(stoa)) == known + 1


def test_restarts_of_the_server_lose_and_repeat_nothing(start):
    stoa, generator, rows = start(), random.Random(58), 0
    create(stoa, "MAX_PARTITIONS_PER_BATCH 1")
    stoa.sql("START PIPELINE p")
    node = stoa.nodes[0]
    for attempt in range(8):
        loaded = stoa.value(COUNTS)
        for _ in range(30):
            put(stoa, rows, range(rows, rows + 100))
            rows += 100
        eventually(lambda loaded=loaded: stoa.value(COUNTS) > loaded)
        time.sleep(generator.random() / 100)
        if attempt % 4 == 0:
            node.process.terminate()
            assert node.process.wait(60) == 0
        node.restart()
    eventually(lambda: status(stoa, "state, rows_loaded"), ("Running", rows))
    assert stoa.sql(COUNTS) == [(rows, rows)]
