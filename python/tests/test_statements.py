"""The cases of ci/statements.txt under rollback() and read_only=True, in this process and through another one."""

from pathlib import Path
from typing import Any

import pytest

import stoa

CASES = Path(__file__).parents[2] / "ci/statements.txt"
SETUP = """CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20); CREATE TABLE spare (a INT);
CREATE MATERIALIZED VIEW m AS SELECT sum(n) AS total FROM t;
CREATE FUNCTION f() RETURNS INT RETURN 1;
CREATE VIEW v AS SELECT 1 AS a; CREATE SEQUENCE s; SELECT setval('s', 1); CREATE SEQUENCE unused; CREATE TABLE fed (id INT, n INT)"""
PIPELINES = """CREATE PIPELINE p AS LOAD DATA FS '{files}/in.parquet' INTO TABLE fed FORMAT PARQUET;
CREATE PIPELINE idle AS LOAD DATA FS '{files}/*.none' INTO TABLE fed"""
COLUMNS = "SELECT table_name, column_name FROM information_schema.COLUMNS WHERE table_schema = 'stoa'"


def snapshot(con: stoa.Connection) -> list[list[Any]]:
    listings = [f"SHOW {kind}" for kind in ("DATABASES", "PIPELINES", "FUNCTIONS", "ROW POLICIES")]
    queries = ("SELECT * FROM t", "SELECT * FROM s", "SELECT * FROM fed", *listings, COLUMNS)
    return [sorted(con.execute(sql).fetchall()) for sql in queries]


@pytest.mark.parametrize("remote", [False, True])
def test_every_kind_of_statement(directory: Path, remote: bool, request: pytest.FixtureRequest) -> None:
    if remote:
        request.getfixturevalue("served")
    lines = [line for line in CASES.read_text().format(files=directory.parent).splitlines() if not line.startswith(("#", "LeaveOut"))]
    # A connection through another process cannot use files.
    lines = [line for line in lines if not (remote and ("'/" in line or line.startswith("Pipeline")))]
    stoa.execute(f"COPY (SELECT 9 AS id, 9 AS n) TO '{directory.parent}/in.parquet'")
    with stoa.connect(directory) as admin:
        admin.execute(SETUP)
        if not remote:
            admin.execute(PIPELINES.format(files=directory.parent))
        before = snapshot(admin)
        for _, effect, _, sql, *undo in ([field.strip() for field in line.split("|")] for line in lines):
            with stoa.connect(directory) as con:
                con.execute("SET autocommit = 0").execute(sql)
                con.rollback()
            assert (snapshot(admin) != before) == (effect == "durable"), sql
            for statement in undo:
                admin.execute(statement)
            with stoa.connect(directory, read_only=True) as reader:
                if effect != "none":
                    for prefix in ("", "SET transaction_read_only = OFF; "):
                        with pytest.raises(stoa.OperationalError, match=r"(?i)read.only"):
                            reader.execute(prefix + sql)
                elif not remote:
                    reader.execute(sql)
            assert snapshot(admin) == before, sql
