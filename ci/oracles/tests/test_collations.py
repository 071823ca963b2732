"""Collations against their namesakes in MariaDB and MySQL, and encodings against PostgreSQL.

MYSQLD names the server of MySQL 8 or later, without which its cases are skipped. COLLATION_STEP=1 tries every code point.
"""

import getpass
import os
import random
import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack

import pytest
import servers

SHARED = ["utf8mb4_bin", "utf8mb4_general_ci", "utf8mb4_unicode_ci", "utf8mb4_unicode_520_ci", "utf8mb3_general_ci", "ascii_general_ci"]
SHARED += ["latin1_swedish_ci", "latin1_general_ci", "latin1_bin"]
CASES = [("mariadb", name) for name in [*SHARED, "utf8mb4_general_nopad_ci", "utf8mb4_uca1400_ai_ci"]]
CASES += [("mysql", name) for name in [*SHARED, "utf8mb4_0900_ai_ci", "utf8mb4_0900_as_ci"]]
# Each has characters that some collation equates, expands, contracts or ignores.
ALPHABETS = [
    "aAá \t\x01\xa0b_",
    "sßSlL·æaeÄ\\[üy€",
    "eéÉ\u0301\u0300\u0323ệ",
    "aＡ%％_＿\\＼,，",
    "иИй\u0306еёіїσςΣά",
    "あアｱがか\u3099ー一\u2f00😀😁",
    "가각\u1100\u1161\u11a8",
    "اأآ\u064eﻻلשׁ\u05b8",
    "เกแ\u0e48कक़\u093c\u0cc6\u0cc2\u0cd5",
]


@pytest.fixture(scope="module")
def mysql():
    program = os.environ.get("MYSQLD") or pytest.skip("MYSQLD is not set")
    with tempfile.TemporaryDirectory(prefix="mysql-") as data, ExitStack() as stack:
        command = [program, "--no-defaults", f"--datadir={data}", f"--user={getpass.getuser()}"]
        subprocess.run([*command, "--initialize-insecure"], check=True, capture_output=True, timeout=300)
        with socket.create_server((servers.HOST, 0)) as free:
            server = servers.Server(free.getsockname()[1])
        command += [f"--bind-address={servers.HOST}", f"--port={server.port}", f"--socket={data}/socket", "--mysqlx=0"]
        process, deadline = servers.spawn(stack, command, stderr=subprocess.DEVNULL), time.monotonic() + 120
        while not os.path.exists(f"{data}/socket"):
            assert process.poll() is None and time.monotonic() < deadline, "MySQL did not start"
            time.sleep(0.1)
        yield server


def strings(charset):
    """Rows of an alphabet's number and a string. Single code points have no alphabet."""
    encoding = {"ascii": "ascii", "latin1": "cp1252"}.get(charset, "utf-8")
    seeded, step = random.Random(1), int(os.environ.get("COLLATION_STEP", "97"))
    rows = [(at, "".join(seeded.choices(letters, k=seeded.randrange(5)))) for at, letters in enumerate(ALPHABETS) for _ in range(60)]
    # MariaDB's sort disagrees with its comparison of U+0000 and the empty string.
    rows += [(None, chr(code)) for code in [*range(1, 0x600), *range(0x600, 0x32000, step), *range(0x32000, 0x110000, step * step)]]
    rows = [(at, text.encode(encoding, "ignore").decode(encoding)) for at, text in rows]
    return [row for row in dict.fromkeys(rows) if charset != "utf8mb3" or max(row[1], default="") <= "\uffff"]


def answers(server, database, collation):
    server.sql(f"CREATE DATABASE {database}")
    with server.connect(database, ssl_disabled=True) as connection, connection.cursor() as cursor:
        cursor.execute(f"CREATE TABLE t (id INT, alphabet INT, s VARCHAR(9) COLLATE {collation})")
        cursor.executemany("INSERT INTO t VALUES (%s, %s, %s)", [(at, *row) for at, row in enumerate(strings(collation.split("_")[0]))])
        cursor.execute("CREATE TABLE w AS SELECT * FROM t WHERE alphabet IS NOT NULL")
        pairs = "SELECT a.s, b.s, {} FROM w a JOIN w b USING (alphabet) WHERE b.id % 4 = 0 ORDER BY a.id, b.id"
        for query in [
            "SELECT s, dense_rank() OVER (ORDER BY s) FROM t WHERE alphabet IS NULL ORDER BY id",
            pairs.format("strcmp(a.s, b.s), a.s = b.s, a.s LIKE b.s ESCAPE '!', a.s LIKE concat('%', b.s, '%') ESCAPE '!'"),
        ]:
            cursor.execute(query)
            yield from cursor.fetchall()


@pytest.mark.parametrize(("system", "collation"), CASES)
def test_order_equality_and_like(request, stoa_mysql, system, collation):
    found, expected = (answers(server, f"{system}_{collation}", collation) for server in (stoa_mysql, request.getfixturevalue(system)))
    assert [pair for pair in zip(found, expected, strict=True) if pair[0] != pair[1]][:5] == []


@pytest.mark.parametrize("encoding", ["UTF8", "latin1", "ISO-8859-1", "WIN1252", "SQL_ASCII", "nonsense"])
def test_encodings(stoa, postgres, encoding):
    calls = [f"encode(convert_to('{text}', '{encoding}'), 'hex')" for text in ["", "a?", "é?", "€", "я", "\x81", "\\x41"]]
    calls += [f"convert_from(decode('{digits}', 'hex'), '{encoding}')" for digits in ["", "61", "e9", "80", "81", "c3a9"]]
    for call in calls:
        found, expected = (session.attempt(f"SELECT {call}") for session in (stoa, postgres))
        assert found == expected or isinstance(found, str) and isinstance(expected, str), call
