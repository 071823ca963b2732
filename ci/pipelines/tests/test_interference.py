"""Statements that run in the middle of a batch, while it waits for its file."""

import time

import pytest
from seaweed import BUCKET, location


@pytest.fixture
def load(start, s3, proxy, prefix):
    """Loads one file, and calls `interfere(stoa, attempt)` during each attempt. Returns the number of attempts and the rows."""

    def load(shape, interfere):
        stoa, attempts = start(shape, [f"s3://{BUCKET}", proxy.endpoint]), []
        s3.put(f"{prefix}/a", b"1\t100\n")
        stoa.sql("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
        stoa.sql("INSERT INTO t VALUES (1, 0)")
        stoa.sql(f"CREATE PIPELINE p AS LOAD DATA {location(f'{prefix}/', proxy.endpoint)} INTO TABLE t ON DUPLICATE KEY UPDATE n = n + VALUES(n)")

        def respond(request):
            if "Range" in request.headers:
                attempts.append(request)
                interfere(stoa, len(attempts))
            return request.forward()

        proxy.respond = respond
        stoa.sql("START PIPELINE p FOREGROUND")
        return len(attempts), stoa.sql("SELECT id, n FROM t")

    return load


def test_a_slow_batch_outlasts_conflicts(load):
    def update(stoa, attempt):
        if attempt <= 2:
            stoa.sql("UPDATE t SET n = n + 1")
        if attempt == 2:
            # Longer than a foreground run retries an unreachable source.
            time.sleep(5)

    assert load("serve", update) == (3, [(1, 102)])


def test_idle_cleanups_do_not_restart_a_batch(load, shape):
    def clean(stoa, attempt):
        if attempt == 1:
            stoa.sql("CLEAR PIPELINE ERRORS")
            stoa.sql("ALTER PIPELINE p DROP ORPHAN FILES")

    assert load(shape, clean) == (1, [(1, 100)])
