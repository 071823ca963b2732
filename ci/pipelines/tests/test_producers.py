"""Files under ordinary producers: slow writers, appends, rotations, moves and replacements."""

import os
import shutil
import time

import pytest
from harness import eventually
from producer import Producer, value
from test_runner import FOREGROUND, errors, files, ids, put, status


def create(stoa, config="{}", pattern="", columns="id BIGINT", tail=""):
    stoa.sql(f"CREATE TABLE t ({columns})")
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA FS '{stoa.files}/{pattern}' CONFIG '{config}' BATCH_INTERVAL 50 INTO TABLE t {tail}")


def messages(stoa):
    return [message for (message,) in stoa.sql("SELECT error_message FROM information_schema.pipelines_errors ORDER BY error_id")]


@pytest.mark.parametrize("seed", [int(seed) for seed in os.environ.get("PRODUCER_SEEDS", "1 2").split()])
def test_a_random_producer_under_kills(start, shape, seed):
    stoa, kind, down = start(shape), ["CSV", "JSON"][seed % 2], None
    create(stoa, '{"replaced_files": "load"}', columns="id BIGINT, v BIGINT", tail=f"FORMAT {kind}")
    stoa.sql("START PIPELINE p")
    producer = Producer(stoa.files, seed, kind, lambda key: not down and stoa.value(f"SELECT count(*) FROM t WHERE id = {key}"))
    for step in range(300):
        producer.step()
        if step % 50 == 35:
            down = stoa.nodes[step // 50 % len(stoa.nodes)]
            down.kill()
        elif step % 50 == 49:
            down.start()
            down = None
    producer.close()
    eventually(lambda: stoa.value("SELECT count(DISTINCT id) FROM t") == producer.count or status(stoa, "state, last_error, lag"))
    eventually(lambda: status(stoa, "state, lag"), ("Running", 0))
    assert stoa.sql("SELECT id FROM t GROUP BY id HAVING count(*) > 1 ORDER BY id LIMIT 5") == [], producer.history
    assert stoa.sql("SELECT id, v FROM t ORDER BY id") == [(key, value(key)) for key in range(producer.count)]
    assert messages(stoa) == []


def test_an_open_record_is_lag_through_a_restart(start, shape):
    stoa = start(shape)
    create(stoa)
    with (stoa.files / "a.csv").open("wb", buffering=0) as file:
        file.write(b"1\n12")
        stoa.sql("START PIPELINE p")
        eventually(lambda: status(stoa, "rows_loaded, lag, lag_bytes"), (1, 1, 2))
        stoa.nodes[0].restart()
        time.sleep(3)
        eventually(lambda: status(stoa, "rows_loaded, batches, lag_bytes"), (1, 1, 2))
        assert files(stoa) == {"a.csv": "Unloaded"}
        file.write(b"345")
    eventually(lambda: ids(stoa), [1, 12345])


def test_records_read_between_a_copy_and_its_truncation_are_not_repeated(start):
    stoa = start()
    create(stoa)
    stoa.sql("START PIPELINE p")
    with (stoa.files / "app.log").open("ab", buffering=0) as log:
        log.write(b"1\n2\n")
        eventually(lambda: ids(stoa), [1, 2])
        with (stoa.files / "app.log.1").open("wb", buffering=0) as copy:
            copy.write(b"1\n2\n")
            log.write(b"3\n")
            eventually(lambda: ids(stoa), [1, 2, 3])
            log.truncate(0)
        log.write(b"4\n")
    eventually(lambda: files(stoa), {"app.log": "Loaded", "app.log.1": "Loaded"})
    eventually(lambda: ids(stoa), [1, 2, 3, 4])


def test_bytes_that_vanish_unloaded_are_reported(start):
    stoa = start()
    create(stoa)
    stoa.sql("START PIPELINE p")
    with (stoa.files / "a").open("wb", buffering=0) as begun, (stoa.files / "b").open("wb", buffering=0) as new:
        begun.write(b"1\n23")
        new.write(b"456")
        eventually(lambda: status(stoa, "rows_loaded, lag_bytes"), (1, 5))
        os.unlink(begun.name)
        os.unlink(new.name)
    eventually(lambda: sorted(message.split(" with ")[1] for message in messages(stoa)), ["2 bytes not loaded", "3 bytes not loaded"])


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("setpriv"), reason="needs root, to make files of another user")
def test_files_of_another_user(start):
    stoa = start()
    node = stoa.nodes[0]
    node.command = ["setpriv", "--bounding-set=-lease,-dac_override,-dac_read_search", *node.command]
    node.restart()
    create(stoa)
    for name, text, mode in [("closed", "1\n", 0o600), ("unterminated", "2\n3", 0o644), ("whole", "4\n", 0o644)]:
        (stoa.files / name).write_text(text)
        os.chown(stoa.files / name, 12345, 12345)
        os.chmod(stoa.files / name, mode)
    assert "Permission denied" in stoa.error(FOREGROUND)
    assert (ids(stoa), errors(stoa)) == ([2, 4], [("Source", "NO")])
    stoa.sql("START PIPELINE p")
    eventually(lambda: status(stoa, "state, lag, last_error LIKE '%closed%'"), ("Running", 2, 1))
    os.chmod(stoa.files / "closed", 0o644)
    eventually(lambda: ids(stoa), [1, 2, 4])
    eventually(lambda: ids(stoa), [1, 2, 3, 4], timeout=120)


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("setpriv"), reason="needs root, to make folders of another user")
@pytest.mark.parametrize("mode", [0o700, 0o744])
def test_an_unreadable_subfolder_waits_while_the_others_load(start, mode):
    stoa = start()
    node, folder = stoa.nodes[0], stoa.files / "closed"
    node.command = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", *node.command]
    node.restart()
    stoa.sql("CREATE TABLE t (id INT)")
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA FS '{stoa.files}' INTO TABLE t")
    folder.mkdir()
    (folder / "loaded").write_text("1\n")
    stoa.sql(FOREGROUND)
    (folder / "later").write_text("2\n")
    os.chown(folder, 12345, 12345)
    os.chmod(folder, mode)
    (stoa.files / "loaded").write_text("1\n")
    assert "Permission denied" in stoa.error(FOREGROUND)
    assert (ids(stoa), errors(stoa)) == ([1, 1], [("Source", "NO")])
    assert "Permission denied" in stoa.error("ALTER PIPELINE p SET OFFSETS LATEST")
    os.chmod(folder, 0o755)
    stoa.sql(FOREGROUND)
    assert ids(stoa) == [1, 1, 2]


def test_an_ordered_listing_looks_back_a_little(start):
    stoa = start()
    create(stoa, '{"listing": "ordered"}')
    for number in range(2, 600, 2):
        put(stoa, f"{number:03}", [number])
    stoa.sql(FOREGROUND)
    stoa.sql(FOREGROUND)
    for number in (1, 591, 601):
        put(stoa, f"{number:03}", [number])
    stoa.sql(FOREGROUND)
    assert [key for key in ids(stoa) if key % 2] == [591, 601]
    stoa.sql("ALTER PIPELINE p SET CONFIG '{}'")
    stoa.sql(FOREGROUND)
    assert ids(stoa) == sorted([*range(2, 600, 2), 1, 591, 601])


def test_a_file_name_stays_on_one_log_line(start):
    stoa = start()
    create(stoa)
    put(stoa, "a\nsecond", ["x"])
    stoa.sql("START PIPELINE p")
    eventually(lambda: "a\\nsecond" in stoa.logs())
