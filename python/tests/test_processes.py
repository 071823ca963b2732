"""Threads, processes and how they end."""

import os
import signal
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import stoa


def run(code: str, *arguments: object, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Runs a program of Python."""
    command = [sys.executable, "-c", textwrap.dedent(code), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=check)


def test_threads_share_a_connection(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a INT)")

    def work(number: int) -> int:
        con.execute("INSERT INTO t VALUES (?)", [number])
        con.execute("SELECT ? + i FROM generate_series(1, 100) AS t(i) ORDER BY i", [number * 1000])
        rows = con.fetchall()
        assert [row[0] for row in rows] == [number * 1000 + i for i in range(1, 101)]
        return len(rows)

    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(work, range(64))) == 6400
    assert con.execute("SELECT count(*), sum(a) FROM t").fetchone() == (64, sum(range(64)))


LONG = "SELECT count(*) FROM generate_series(1, 1000000) AS a(i), generate_series(1, 1000000) AS b(j) WHERE i * j % 7 = 3"


def test_other_threads_go_on_while_a_statement_runs(con: stoa.Connection) -> None:
    failed: list[BaseException] = []

    def work() -> None:
        try:
            con.execute(LONG)
        except stoa.OperationalError as error:
            failed.append(error)

    thread = threading.Thread(target=work)
    thread.start()
    began, steps = time.monotonic(), 0
    while time.monotonic() - began < 0.3:
        steps += 1
    assert steps > 1000
    con.interrupt()
    thread.join(20)
    assert len(failed) == 1


def test_ctrl_c_ends_a_statement(con: stoa.Connection) -> None:
    # A shell has programs in the background ignore it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Timer(0.5, os.kill, (os.getpid(), signal.SIGINT)).start()
    with pytest.raises(KeyboardInterrupt):
        con.execute(LONG)
    assert con.execute("SELECT 1").fetchone() == (1,)


def test_two_processes_use_one_directory(directory: Path) -> None:
    con = stoa.connect(directory)
    con.execute("CREATE TABLE t (a INT, b TEXT)")
    other = """
        import stoa, sys
        frame = {"a": [5, 6]}
        con = stoa.connect(sys.argv[1])
        con.execute("INSERT INTO t VALUES (?, ?)", [1, "x"])
        con.executemany("INSERT INTO t VALUES (?, ?)", [(2, "y"), (3, None)])
        con.register("frame", frame)
        con.execute("INSERT INTO t SELECT a, 'frame' FROM frame")
        print(con.execute("SELECT count(*) FROM t").fetchone()[0])
    """
    assert run(other, directory).stdout.split() == ["5"]
    assert con.execute("SELECT sum(a) FROM t").fetchone() == (17,)
    con.close()
    assert run(other, directory).stdout.split() == ["10"]


def test_the_next_process_goes_on_when_the_first_ends(directory: Path) -> None:
    code = """
        import stoa, sys
        con = stoa.connect(sys.argv[1])
        con.execute("CREATE TABLE t (a INT)")
        print("ready", flush=True)
        sys.stdin.readline()
    """
    first = subprocess.Popen([sys.executable, "-c", textwrap.dedent(code), str(directory)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert first.stdout is not None and first.stdin is not None
    assert first.stdout.readline() == "ready\n"
    con = stoa.connect(directory)
    con.execute("INSERT INTO t VALUES (1)")
    first.stdin.write("\n")
    first.stdin.close()
    assert first.wait(20) == 0
    con.execute("INSERT INTO t VALUES (2)")
    assert con.execute("SELECT count(*) FROM t").fetchone() == (2,)
    con.close()


def test_a_fork_uses_the_directory_of_its_parent(directory: Path) -> None:
    code = """
        import os, stoa, sys
        con = stoa.connect(sys.argv[1])
        con.execute("CREATE TABLE t (a INT)")
        con.execute("INSERT INTO t VALUES (1)")
        child = os.fork()
        con.execute("INSERT INTO t VALUES (?)", [2 if child else 3])
        if not child:
            os._exit(0)
        assert os.waitpid(child, 0)[1] == 0
        print(con.execute("SELECT a FROM t ORDER BY a").fetchall())
    """
    assert run(code, directory).stdout.strip() == "[(1,), (2,), (3,)]"


@pytest.mark.parametrize("end", ["sys.exit(0)", "os._exit(0)", "os.kill(os.getpid(), 9)", "raise SystemExit"])
def test_an_interpreter_that_ends_in_mid_query_loses_nothing(directory: Path, end: str) -> None:
    code = f"""
        import os, stoa, sys, threading, time
        con = stoa.connect(sys.argv[1])
        con.execute("CREATE TABLE t (a INT)")
        con.executemany("INSERT INTO t VALUES (?)", [(i,) for i in range(1000)])
        def work():
            try:
                con.execute({LONG!r})
            except stoa.Error:
                pass
        threading.Thread(target=work, daemon=True).start()
        time.sleep(0.3)
        {end}
    """
    ended = run(code, directory, check=False)
    assert ended.returncode in (0, -9), ended.stderr
    assert ended.stderr == ""
    with stoa.connect(directory) as con:
        assert con.execute("SELECT count(*) FROM t").fetchone() == (1000,)


def test_threads_have_their_own_counts(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (a INT)")

    def work(rows: int) -> list[int]:
        insert = "INSERT INTO t VALUES " + ", ".join(["(1)"] * rows)
        return [con.cursor().execute(insert).rowcount for _ in range(50)]

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(work, range(1, 9))) == [[rows] * 50 for rows in range(1, 9)]


def test_read_only(directory: Path) -> None:
    with pytest.raises(stoa.OperationalError, match="data directory .* does not exist"):
        stoa.connect(directory, read_only=True)
    with stoa.connect(directory) as con:
        con.execute("CREATE TABLE t (a INT)")
        with stoa.connect(directory, read_only=True) as reader:
            assert reader.execute("SELECT count(*) FROM t").fetchone() == (0,)
            with pytest.raises(stoa.OperationalError, match="read-only"):
                reader.execute("INSERT INTO t VALUES (1)")


def test_only_writable_connections_expire_rows(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with stoa.connect(directory) as con:
        con.execute("CREATE TABLE t TTL d + INTERVAL 1 DAY AS SELECT DATE '2001-01-01' AS d")
    monkeypatch.setenv("STOA_TTL_INTERVAL", "1")
    with stoa.connect(directory, read_only=True) as reader:
        time.sleep(1.5)
        assert reader.execute("SELECT count(*) FROM t").fetchone() == (1,)
        with stoa.connect(directory) as con:
            assert con.execute("SELECT count(*) FROM t").fetchone() == (0,)


def test_many_rows_are_inserted_at_once(con: stoa.Connection) -> None:
    con.execute("CREATE TABLE t (id BIGINT, name TEXT, amount DOUBLE, PRIMARY KEY (id))")
    rows = [(i, f"name {i}", i / 2) for i in range(100_000)]
    began = time.monotonic()
    assert con.executemany("INSERT INTO t VALUES (?, ?, ?)", rows).rowcount == 100_000
    assert time.monotonic() - began < 5, "it takes a fraction of a second on an idle machine"
    assert con.execute("SELECT count(*), max(name) FROM t").fetchone() == (100_000, "name 99999")
    with pytest.raises(stoa.IntegrityError):
        con.executemany("INSERT INTO t VALUES (?, ?, ?)", [(100_000, "new", 1), (5, "there", 1)])
    assert con.execute("SELECT count(*) FROM t").fetchone() == (100_000,)
    con.executemany("UPDATE t SET name = ? WHERE id = ?", [("a", 1), ("b", 2)])
    con.executemany("INSERT INTO t VALUES ($id, upper($name), 0)", [{"id": -1, "name": "x"}])
    con.executemany("INSERT INTO t VALUES (?, ?, ?)", [])
    assert con.execute("SELECT name FROM t WHERE id < 3 ORDER BY id").fetchall() == [("X",), ("name 0",), ("a",), ("b",)]


def test_a_program_archives_its_last_commits_before_it_ends(tmp_path):
    with stoa.connect(tmp_path / "data") as con:
        con.execute(f"CREATE TABLE t (a INT); ALTER DATABASE SET ARCHIVE TO '{tmp_path}/archive'")
    for count in range(1, 6):
        run("import stoa, sys; stoa.connect(sys.argv[1]).execute('INSERT INTO t VALUES (1)')", tmp_path / "data")
        with stoa.connect(tmp_path / str(count)) as restored:
            restored.execute(f"RESTORE DATABASE FROM '{tmp_path}/archive' AT LATEST")
            assert restored.execute("SELECT count(*) FROM t").fetchone() == (count,)
