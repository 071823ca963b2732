"""The expressions of pipelines in both dialects, and the places where credentials must not appear."""

import json
import subprocess

import pytest
from brokers import MockCluster
from harness import STOA, environment

RECORD = {"n": "10", "f": "19.99", "c": "100", "big": "9007199254740993", "e": "1e3", "d": "2024-01-02 03:04:05", "j": '{"a":{"b":2}}', "x": "abc"}
VALUES = [
    ("INT", "@n * 2", "20"),
    ("INT", "@f * 100", "1999"),
    ("INT", "@f * @c", "1999"),
    ("INT", "(@n + 1) * (@c + 1)", "1111"),
    ("INT", "@e + 1", "1001"),
    ("INT", "@c DIV @n + (@n & 2) + abs(trim(@n))", "22"),
    ("INT", "greatest(@n, 9)", "10"),
    ("INT", "CASE WHEN @n > 9 THEN 1 ELSE @x * 2 END", "1"),
    ("INT", "@j::a::b", "2"),
    ("INT", "if(replace(@x, 'abc', 'true'), 1, 0)", "1"),
    ("INT", "year(@d)", "2024"),
    ("BIGINT", "@big", "9007199254740993"),
    ("BIGINT", "@big + 2", "9007199254740995"),
    ("BIGINT", "-@big", "-9007199254740993"),
    ("DOUBLE", "@n / 4", "2.5"),
    ("DECIMAL(6,2)", "coalesce(@f, 0)", "19.99"),
    ("DECIMAL(6,2)", "nullif(@f, 0)", "19.99"),
    ("DATETIME", "from_unixtime(@c)", "1970-01-01 00:01:40"),
    ("DATETIME", "to_timestamp(@c)", "1970-01-01 00:01:40"),
    ("DATETIME", "to_timestamp(@d)", "2024-01-02 03:04:05"),
    ("DATETIME", "@d + INTERVAL 1 DAY", "2024-01-03 03:04:05"),
    ("TEXT", "right(pipeline_source_file(), 5)", "a.tsv"),
    ("INT", "c0 + preset", "27"),
]


@pytest.fixture(params=["", "/* dialect: mysql */"], ids=["stoa", "mysql"])
def load(request, tmp_path):
    """`load(columns, clauses)` loads RECORD into a new table with `stoa sql`."""
    (tmp_path / "a.tsv").write_text("\t".join(RECORD.values()) + "\n")
    fields = ", ".join(f"@{name}" for name in RECORD)

    def load(columns, clauses):
        script = f"""{request.param}SET @n = 99; DROP PIPELINE IF EXISTS p; CREATE OR REPLACE TABLE t ({columns});
            CREATE PIPELINE p AS LOAD DATA FS 'a.tsv' INTO TABLE t FIELDS TERMINATED BY '\\t' ENCLOSED BY '' ({fields}) {clauses};
            START PIPELINE p FOREGROUND; SELECT * FROM t"""
        command = [STOA, "sql", "--format", "csv", "-c", script]
        return subprocess.run(command, cwd=tmp_path, env=environment(tmp_path), capture_output=True, text=True, timeout=60)

    return load


def test_variables_convert_implicitly(load):
    columns = ", ".join(f"c{at} {ty}" for at, (ty, _, _) in enumerate(VALUES))
    assignments = ", ".join(f"c{at} = {value}" for at, (_, value, _) in enumerate(VALUES))
    result = load(f"preset INT DEFAULT 7, {columns}", f"SET {assignments} WHERE @n > 5 AND c0 = 20 AND @big % 2 = 1 AND @n")
    assert result.returncode == 0, result.stderr
    assert result.stdout.splitlines()[-1].split(",") == ["7", *(expected for _, _, expected in VALUES)]


def test_text_that_is_no_number_is_an_error(load):
    for clause in ["SET a = @x", "SET a = @x * 2", "SET a = year(@x)", "SET a = year(from_unixtime(@x))", "WHERE @x > 5", "WHERE @x"]:
        error = load("a INT", clause).stderr
        assert "a.tsv" in error and "abc" in error, clause


def test_show_create_can_be_run_again(start):
    stoa = start()
    (stoa.files / "a").write_text("head\n1,x,x,5,x\n")
    stoa.sql("CREATE TABLE t (a INT PRIMARY KEY, b TEXT)")
    stoa.sql(rf"""CREATE PIPELINE p AS LOAD DATA FS "{stoa.files}/*" INTO TABLE t (t.a,@,@,@v,@) FIELDS TERMINATED BY ',' ESCAPED BY '\\'
        IGNORE 1 LINES SET b = concat(@v, '\\', "it's") ON DUPLICATE KEY UPDATE b = VALUES(b)""")
    shown = stoa.sql("SHOW CREATE PIPELINE p")[0][1]
    stoa.sql("DROP PIPELINE p")
    stoa.sql(shown)
    assert stoa.sql("SHOW CREATE PIPELINE p")[0][1] == shown
    stoa.sql("START PIPELINE p FOREGROUND")
    assert stoa.value("SELECT b FROM t") == "5\\it's"


def test_credentials_are_not_shown_or_logged(start, shape):
    with MockCluster() as kafka:
        stoa = start(shape, [f"kafka://{kafka.address}", f"http://{kafka.address}"], {"STOA_LOG_LEVEL": "debug"})
        stoa.sql("CREATE TABLE t (a INT)")
        create = f"CREATE OR REPLACE PIPELINE p AS LOAD DATA KAFKA '{kafka.address}/{kafka.new_topic()}' INTO TABLE t FORMAT AVRO"
        secrets = json.dumps({"schema.registry.username": "u", "schema.registry.password": "hush"})
        stoa.sql(f"{create} SCHEMA REGISTRY '{kafka.address}' CONFIG '{secrets}'")
        seen = [stoa.sql("SHOW CREATE PIPELINE p")]
        stoa.sql(f"ALTER PIPELINE p SET CREDENTIALS '{secrets}'")
        mistakes = ["CREDENTIALS 'hush'", "CREDENTIALS hush", """'{"k": "hush"}'""", """CONFIG '{"k": "hush"}'""", "CREDENTIALS '{hush"]
        seen += [stoa.error(f"{create} {clause}") for clause in [*mistakes, f"SCHEMA REGISTRY 'u:hush@{kafka.address}'"]]
        seen += [stoa.sql(f"SELECT * FROM information_schema.{table}") for table in ["pipelines", "pipelines_errors", "statements", "processlist"]]
        assert "PIPELINE p" in stoa.logs()
        assert "hush" not in f"{seen} {stoa.logs()}"
