"""Crashes between uploads, lost replies, outages, idle databases and collection."""

import itertools
import threading
import time
import urllib.request
from contextlib import suppress

import pymysql
from bank import Bank, retry, shown, status
from harness import HOST, Stoa, eventually, free_port

SMALL = {"STOA_CHECKPOINT_BYTES": "20000", "STOA_FLUSH_ROWS": "20"}


def flush(stoa):
    retry(stoa, f"CREATE MILESTONE '{time.time()}'")


def test_a_crash_before_or_after_any_upload_leaves_no_gap(start, shape, bucket):
    stoa = start(shape, env=bucket.env | SMALL)
    with Bank(stoa, bucket) as bank:
        for kind, takes_effect in itertools.product(("/uploads/", "/segments/", "/log/", "/head/"), (False, True)):
            writers, has_crashed = stoa.coordinators if kind == "/head/" else stoa.leaves or stoa.nodes, threading.Event()
            # Of concurrent uploads only one may kill, or a late one would kill the restarted nodes.
            first = threading.Lock()

            def crash(request, kind=kind, takes_effect=takes_effect, writers=writers, has_crashed=has_crashed, first=first):
                if request.command == "PUT" and kind in request.path and first.acquire(blocking=False):
                    if takes_effect:
                        request.forward()
                    for node in writers:
                        node.kill()
                    has_crashed.set()
                    raise ConnectionError

            bucket.intercept = crash
            assert has_crashed.wait(60), kind
            for node in writers:
                node.start()
            bank.await_transfers()
    end = time.time()
    flush(stoa)
    assert status(stoa)["gaps"] == "0"
    for step in range(9):
        bank.check(stoa, end - (end - bank.start) * step / 9)


def test_a_head_whose_reply_was_lost_counts(start, shape, bucket):
    stoa, seen, refused = start(shape, env=bucket.env), set(), []

    def lose_first_reply(request):
        if request.command == "PUT" and "/head/" in request.path:
            response, is_first = request.forward(), request.path not in seen
            seen.add(request.path)
            refused.extend([request.path] * (response[0] == 412))
            return (500, {}, b"") if is_first else response

    bucket.intercept = lose_first_reply
    with Bank(stoa, bucket) as bank:
        for _ in range(3):
            bank.await_transfers()
            stoa.sql(f"CREATE MILESTONE '{time.time()}'")
    assert len(refused) >= 4 and (status(stoa)["state"], status(stoa)["gaps"]) == ("current", "0")
    bank.check(stoa, time.time(), "LATEST")


def test_a_former_leader_cannot_write_a_head(start, bucket):
    stoa = start("cluster", env=bucket.env, coordinators=3)
    first, is_held, may_go, outcomes = stoa.coordinators[0], threading.Event(), threading.Event(), []

    def hold(request):
        if request.command == "PUT" and "/head/" in request.path and not is_held.is_set():
            first.freeze()
            is_held.set()
            may_go.wait(120)
            outcomes.append(request.forward())
            return outcomes[0]

    with Bank(stoa, bucket) as bank:
        stoa.coordinators.reverse()
        bucket.intercept = hold
        assert is_held.wait(60)
        flush(stoa)
        may_go.set()
        first.thaw()
        bank.await_transfers()
        eventually(lambda: [response[0] for response in outcomes], [412])
    end = time.time()
    flush(stoa)
    assert status(stoa)["gaps"] == "0"
    for step in range(5):
        bank.check(stoa, end - (end - bank.start) * step / 5)


def test_a_master_that_moves_during_its_upload_leaves_no_gap(start, bucket):
    stoa, has_moved = start("cluster", env=bucket.env, leaves=4), threading.Event()

    def delay(request):
        # A leaf looks for this object between the cut of its logs and reading them.
        if request.command == "HEAD" and request.path.endswith("/begun"):
            has_moved.wait(1)

    def keep_uploading():
        while not has_moved.is_set():
            flush(stoa)

    with Bank(stoa, bucket) as bank:
        bucket.intercept, uploads = delay, threading.Thread(target=keep_uploading, daemon=True)
        uploads.start()
        for leaf in stoa.leaves[:2]:
            stoa.sql(f"REMOVE LEAF '{leaf.address}'")
        has_moved.set()
        uploads.join()
    end = time.time()
    flush(stoa)
    # A deleted copy gives a gap, or this error if it has records after its captured state.
    assert status(stoa)["gaps"] == "0" and "spool was discarded" not in stoa.logs()
    for step in range(3):
        bank.check(stoa, end - (end - bank.start) * step / 3)


def test_commits_go_on_while_the_store_is_down_and_the_spool_stays_bounded(start, shape, bucket):
    stoa, is_back = start(shape, env=bucket.env | SMALL), threading.Event()
    stoa.sql("SET GLOBAL archive_spool_limit = 2000000")
    stoa.sql("CREATE TABLE big AS SELECT md5(CAST(x AS CHAR)) AS s FROM generate_series(1, 20000) g(x)")

    def spooled(node):
        with suppress(FileNotFoundError):
            return sum(path.stat().st_size for path in node.directory.glob("**/spool/*"))
        return 0

    with Bank(stoa, bucket) as bank:
        bank.await_transfers()
        before = time.time()
        flush(stoa)
        bucket.intercept = lambda request: is_back.wait(120) and None
        for _ in range(10):
            stoa.sql("UPDATE big SET s = md5(s)")
            stoa.sql("OPTIMIZE TABLE big FULL")
            bank.await_transfers(5)
            assert max(map(spooled, stoa.nodes)) < 2100000
        during = time.time()
        assert float(status(stoa)["lag"]) > during - before - 1
        bank.await_transfers()
        is_back.set()
    flush(stoa)
    assert status(stoa)["gaps"] != "0" and "has a gap from" in status(stoa)["details"]
    assert "window" in stoa.error(f"RESTORE DATABASE stoa AS copy FROM '{bucket.url}' AT TIME '{shown((before + during) / 2)}'")
    bank.check(stoa, before)
    bank.check(stoa, time.time(), "LATEST")


def test_an_idle_database_uploads_no_data(start, shape, bucket):
    stoa = start(shape, env=bucket.env)
    with Bank(stoa, bucket) as bank:
        bank.await_transfers()

    def is_quiet():
        begin = len(bucket.proxy.requests)
        time.sleep(16)
        return all(request.command != "PUT" or "/head/" in request.path for request in bucket.proxy.requests[begin:])

    # Deciders forget their decisions some seconds after the last commit.
    eventually(is_quiet, timeout=120)
    idle = time.time()
    eventually(lambda: status(stoa)["to"] > shown(idle), timeout=90)
    stoa.close()
    bank.check(start(shape, env=bucket.env), idle)


def test_failures_appear_in_health_and_metrics(tmp_path, bucket):
    stoa, port = Stoa(tmp_path / "stoa", env=bucket.env | SMALL), free_port()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def page(name):
        return opener.open(f"http://{HOST}:{port}/{name}", timeout=30).read().decode()

    try:
        stoa.start_node("serve", "--metrics", f"{HOST}:{port}")
        with Bank(stoa, bucket, "KEEP 1 SECOND"):
            assert "note: the archive is restorable from" in page("health")
            assert all(f'stoa_archive_{name}{{database=""}} ' in page("metrics") for name in ("lag_seconds", "gaps", "end_timestamp_seconds"))
            bucket.intercept = lambda request: (403, {}, b"") if request.command == "DELETE" or "?delete" in request.path else None
            eventually(lambda: "expired objects were not removed" in page("health"), timeout=120)
            assert 'stoa_archive_failing{database=""} 1' in page("metrics") and status(stoa)["state"] == "failing"
            bucket.intercept = lambda request: None
            eventually(lambda: "warning: the archive" not in page("health"), timeout=120)
        stoa.sql("ALTER DATABASE SET ARCHIVE OFF")
        assert "archive" not in page("health") and "stoa_archive_lag_seconds{" not in page("metrics")
    finally:
        stoa.close()


def test_collection_beside_uploads_and_restores_leaves_exactly_the_referenced_objects(start, shape, bucket):
    stoa, restores = start(shape, env=bucket.env | SMALL), 0
    with Bank(stoa, bucket, "KEEP 6 SECONDS") as bank:
        bank.await_transfers()
        marked = time.time()
        stoa.sql("CREATE MILESTONE 'kept'")
        first = bucket.objects()
        while restores < 8 or status(stoa)["from"] < shown(marked + 15):
            stoa.sql("OPTIMIZE TABLE transfers FULL")
            stoa.sql(f"DROP BACKUPS IN '{bucket.url}' KEEP 1")
            bank.check(stoa, max(marked, time.time() - 1))
            restores += 1
    stopped = shown(time.time() + 2)
    eventually(lambda: stoa.sql(f"ALTER DATABASE SET ARCHIVE TO '{bucket.url}' KEEP 1 SECOND") or status(stoa)["from"] > stopped)
    stoa.sql("ALTER DATABASE SET ARCHIVE OFF")
    stoa.sql(f"DROP BACKUPS IN '{bucket.url}' KEEP 1")
    bank.check(stoa, marked, "MILESTONE 'kept'")
    bank.check(stoa, time.time(), "LATEST")

    def is_whole():
        with suppress(pymysql.Error):
            return [row[2] for row in stoa.sql(f"CHECK BACKUPS IN '{bucket.url}'")] == ["whole"]

    bucket.is_faulty, left = False, bucket.objects()
    assert is_whole() and first - left
    # Without any one of its objects the archive is damaged, or loses its milestone or its end.
    ends = {max(name for name in left if "/head/" in name), *(name for name in left if "-milestone-" in name)}
    for name in sorted(name for name in left - ends if not name.endswith(("/begun", "-archive/manifest"))):
        body = bucket.get(name)
        bucket.delete(name)
        assert not is_whole(), name
        bucket.put(name, body)
