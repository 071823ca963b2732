"""CSV, JSON and Parquet against COPY and against the values that Python's libraries wrote."""

import csv
import gzip
import io
import json
import random
import uuid
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pymysql
import pytest
from brokers import MockCluster
from loading import Pipeline, serving

PAIR = "id INT, s TEXT"


@pytest.fixture(scope="module")
def kafka():
    with MockCluster() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def stoa(tmp_path_factory, kafka):
    with serving(tmp_path_factory.mktemp("formats") / "stoa", kafka.allowed) as server:
        yield server


class Load(Pipeline):
    """A pipeline that has loaded some files, or `source`, in sessions with native types and a time zone other than UTC."""

    def __init__(self, stoa, columns, clauses, *files, skip="SKIP ALL ERRORS", source=None):
        super().__init__(stoa, source, columns, clauses, skip)
        for number, content in enumerate(files):
            self.write(str(number), content)
        self.run()

    def sql(self, text):
        with self.stoa.server.connect("stoa", ssl_disabled=True) as connection, connection.cursor() as cursor:
            for statement in ("SET native_types = ON", "SET time_zone = '+02:00'", text):
                cursor.execute(statement)
            return list(cursor.fetchall())

    def errors(self, columns="load_data_line_number, column_name, record"):
        """The rejections, which have a position, unlike notices."""
        return [row[:-1] for row in super().errors(f"{columns}, file_name IS NULL AND source_offset IS NULL") if not row[-1]]

    def copied(self):
        copy = f"{self.name}_copy"
        self.sql(f"CREATE TABLE {copy} ({self.columns})")
        self.sql(f"COPY {copy} FROM '{self.folder}/0'")
        return self.sql(f"SELECT * FROM {copy} ORDER BY 1")


def as_csv(rows, **options):
    out = io.StringIO()
    csv.writer(out, **options).writerows(rows)
    return out.getvalue()


def as_parquet(table, **options):
    out = io.BytesIO()
    pq.write_table(table, out, **options)
    return out.getvalue()


def awkward_rows(count, length):
    rng = random.Random(1)
    return [(n, "x" + "".join(rng.choices(["a", "é", "🎈", ",", '"', "\n", "\r\n", "\\", "{", " "], k=length))) for n in range(count)]


@pytest.mark.parametrize("form", ["CSV", "JSON", "PARQUET"])
def test_values_equal_those_of_copy(stoa, form):
    columns = "id BIGINT, d DECIMAL(38, 9), f DOUBLE, b BOOLEAN, day DATE, t DATETIME(6), z TIMESTAMPTZ, l TIMESTAMPTZ, u UUID, "
    columns += "i INTERVAL, j JSON, a INT[], r STRUCT(x INT, y TEXT), s TEXT"
    time = datetime(2024, 2, 29, 23, 59, 58, 123456)
    row = {"id": 2**63 - 1, "d": Decimal("12345678901234567890123.123456789"), "f": 1e-7, "b": True, "day": date(1969, 12, 31), "t": time}
    row |= {"z": time.replace(tzinfo=UTC), "l": time, "u": str(uuid.UUID(int=2**127 + 10)).upper(), "i": "3 days"}
    row |= {"j": {"k": [1, 2]}, "a": [1, None], "r": {"x": 1, "y": "é"}, "s": 'a"\\\n'}
    rows = [row, dict.fromkeys(row) | {"id": 1}]
    content = {
        "CSV": as_csv([list(row), *([json.dumps(v) if isinstance(v, dict | list) else v for v in r.values()] for r in rows)]),
        "JSON": json.dumps(rows, default=str).replace(f'"{row["d"]}"', str(row["d"])),
        "PARQUET": as_parquet(pa.Table.from_pylist(rows)),
    }
    load = Load(stoa, columns, f"FORMAT {form}", content[form], skip="")
    assert load.rows() == load.copied()
    assert load.rows()[1][:6] == tuple(row.values())[:6]


@pytest.mark.parametrize("form", ["csv", "lines", "array", "pretty"])
def test_files_of_several_blocks(stoa, form):
    rows = awkward_rows(2500, 600 if form == "csv" else 300)
    written = [*rows[:2400], ("bad", "x"), *rows[2400:]]
    objects = [{"id": n, "s": s} for n, s in written]
    texts = {"csv": as_csv(written), "lines": "\n".join(map(json.dumps, objects)), "array": json.dumps(objects)}
    texts["pretty"] = json.dumps(objects, indent=2)
    load = Load(stoa, PAIR, "" if form == "csv" else "FORMAT JSON", texts[form])
    assert load.rows() == rows
    [(line, column, record)] = load.errors()
    assert b"bad" in record
    assert (line, column) == (texts[form].split(record.decode())[0].count("\n") + 1, "id")


@pytest.mark.parametrize("form", ["CSV", "JSON"])
def test_encodings_and_compression(stoa, form):
    rows = awkward_rows(5, 20)
    text = as_csv(rows) if form == "CSV" else "\r\n".join(json.dumps({"id": n, "s": s}, ensure_ascii=False) for n, s in rows)
    good = [text.encode("utf-8-sig"), text.encode("utf-16"), gzip.compress(text.encode()), pa.compress(text.encode(), "zstd", asbytes=True)]
    bad = [good[2][:-20], as_parquet(pa.table({"id": [1]}))]
    load = Load(stoa, PAIR, f"FORMAT {form}", *bad, *good, b"", b"\n", gzip.compress(b""))
    assert load.rows() == sorted(rows * len(good))
    assert load.errors("file_name, load_data_line_number") == [(f"{load.folder}/{n}", None) for n in range(len(bad))]


@pytest.mark.parametrize(
    ("clauses", "content", "values"),
    [
        ("", '1\ta,b\n2\t\\N\n3\t\n\n4\t"e"\\n\n5\tf\rg\n', ["a,b", None, "", '"e"\n', "f\rg"]),
        ("", '1,"c\td"\n2,\n3,e\tf\n4,\\N\n', ["c\td", None, "e\tf", "\\N"]),
        ("", '\ufeff"s","id",\r\n"a\n""b""",1,\r\n\x1a', ['a\n"b"']),
        ("", '1,a\r2,"b\nc"\r', ["a", "b\nc"]),
        ("", "1,a\r\r\n2,b\r\r\n", ["a", "b"]),
        ("FIELDS TERMINATED BY ',' LINES TERMINATED BY '\\r\\n'", "1,a\nb\r\n2,c\r\n", ["a\nb", "c"]),
        ("FIELDS TERMINATED BY ',' LINES TERMINATED BY '\\r\\n'", "1,a\n2,b\n", ["a", "b"]),
        ("", "S,id\na,1\n", ["a"]),
        ("(id, s)", "id\ts\n1\ta\n", ["a"]),
        ("FIELDS TERMINATED BY ','", '1,a\\,b\r\n2,"c"\n3,\n4,NULL', ["a,b", '"c"', "", "NULL"]),
        ("FIELDS TERMINATED BY ';' ENCLOSED BY '\"' IGNORE 2 LINES", 'a"\n\n1;"a\\""""\n2;NULL\n3;"NULL"', ['a""', None, "NULL"]),
        ("FIELDS TERMINATED BY ',' ENCLOSED BY '\"' ESCAPED BY ''", '1,"C:\\"\n2,\\n', ["C:\\", "\\n"]),
        ("FIELDS TERMINATED BY '|' LINES TERMINATED BY '|\\n'", "1|a|\n2||\n", ["a", ""]),
        ("FIELDS TERMINATED BY '||' ENCLOSED BY '\"' LINES TERMINATED BY ';'", '1||a|\nb;2||";||""";3||\\N;\n', ["a|\nb", ';||"', None]),
        ("FIELDS TERMINATED BY ',' LINES STARTING BY '>>'", "x>>1,a\r\nnoise\n>>2,b", ["a", "b"]),
        ("NULL DEFINED BY 'NA'", '1,NA\n2,"NA"\n3,', [None, "NA", ""]),
        ("NULL DEFINED BY 'NA' OPTIONALLY ENCLOSED", '1,"NA"', [None]),
        (r"NULL DEFINED BY '\\null'", "1\t\\null", [None]),
        ("TRAILING NULLCOLS", "1\n2,b", [None, "b"]),
        ("CHARACTER SET latin1", b"1,caf\xe9", ["café"]),
        ("(id, @, @s) SET s = upper(@s)", b"1,\xff,a", ["A"]),
    ],
)
def test_csv_clauses(stoa, clauses, content, values):
    assert Load(stoa, PAIR, clauses, content, skip="").rows() == list(enumerate(values, 1))


def test_a_line_that_could_be_data_is_no_header(stoa):
    assert Load(stoa, "a TEXT, b TEXT", "", "a,b\n#c,d\n").rows() == [("#c", "d"), ("a", "b")]


def test_a_header_of_string_columns_may_omit_columns(stoa):
    assert Load(stoa, "a TEXT, b TEXT, n INT DEFAULT 1", "", "a,b\nc,d\n").rows() == [("c", "d", 1)]


def test_a_file_has_one_delimiter(stoa):
    load = Load(stoa, "a TEXT, b TEXT", "", "c,d\ne\tf,g\n", "Doe, J\nh\ti\nj\tk\n")
    assert (load.rows(), load.errors()) == ([("c", "d"), ("e\tf", "g"), ("h", "i"), ("j", "k")], [(1, None, b"Doe, J")])


def test_each_message_has_its_own_delimiter(stoa, kafka):
    topic = kafka.new_topic()
    kafka.produce(topic, [b"1\ta,b", b'2,"c\td"', b"3,e\rf"])
    assert Load(stoa, PAIR, "", source=f"KAFKA '{kafka.address}/{topic}'").rows() == [(1, "a,b"), (2, "c\td"), (3, "e\rf")]


@pytest.mark.parametrize(("extension", "form"), [("csv", "CSV"), ("tsv", "CSV"), ("json", "JSON"), ("jsonl", "JSON"), ("parquet", "PARQUET")])
def test_the_output_of_copy_loads_unchanged(stoa, extension, form):
    values = {
        "s": ["", "NULL", "\\N", "a\tb", '"a,\r\n\\', None],
        "j": ["null", '"1"', '{"a": [1]}', "1", '"a"', None],
        "b": [b"", b"\0\xff", b"ab", b"\\N", b"\n", None],
    }
    columns, path = "id INT, s TEXT, j JSON, b BLOB", stoa.files / f"copied.{extension}"
    original = Load(stoa, columns, "FORMAT PARQUET", as_parquet(pa.table({"id": range(6), **values})))
    original.sql(f"COPY {original.name} TO '{path}'")
    assert Load(stoa, columns, f"FORMAT {form}", path.read_bytes(), skip="").rows() == list(zip(range(6), *values.values(), strict=True))


@pytest.mark.parametrize("fields", ["(s <- b)", "(@b <- b) SET s = @b", "(b <- b) SET s = b", "(b <- b) SET s = CAST(b AS TEXT)"])
def test_bytes_that_are_not_text_cost_only_their_row(stoa, fields):
    files = [as_parquet(pa.table({"b": pa.array([b"a", b"\xff", b"c"], kind)})) for kind in (pa.binary(), pa.large_binary())]
    load = Load(stoa, "s TEXT, b BLOB", f"FORMAT PARQUET {fields}", *files)
    assert ([row[0] for row in load.rows()], load.errors("load_data_line_number")) == (["a", "a", "c", "c"], [(2,), (2,)])


BAD = {
    "FORMAT CSV": [(b"1", None), (b"1,a,b", None), (b'1,"a"b', None), (b"1,\xff", "s"), (b"3000000000,a", "id"), (b"N/A,a", "id"), (b'1,"a', None)],
    "FORMAT JSON (id <- id, s <- s)": [
        *((text, None) for text in [b'{"id":1,"s":', b'{"id":1,"s":"a', b'{"id":1,"s":[', b"12 ab", b'{"id":1,"s":"\xff"}', b'{"id":1,"s":1}x']),
        *((text, "id") for text in [b'{"id":1e10,"s":1}', b'{"id":2147483647.5,"s":1}', b"[1]"]),
        *((text, "s") for text in [b'{"id":1}', b'{"id":1,"s":"\\ud800"}']),
    ],
}


@pytest.mark.parametrize("clauses", BAD)
def test_each_bad_record_is_rejected_alone(stoa, kafka, clauses):
    good, bad = b"%d,a" if "CSV" in clauses else b'{"id":%d,"s":"a"}', BAD[clauses]
    records = [record for n, (text, _) in enumerate(bad) for record in (text, good % n)]
    rows = [(n, "a") for n in range(len(bad))]
    load = Load(stoa, PAIR, clauses, b"\n".join(records))
    assert (load.rows(), load.errors()) == (rows, [(2 * n + 1, column, text) for n, (text, column) in enumerate(bad)])
    topic = kafka.new_topic()
    kafka.produce(topic, [*records, b"", b"\n".join([good % 98, good % 99])])
    load = Load(stoa, PAIR, clauses, source=f"KAFKA '{kafka.address}/{topic}'")
    assert load.rows() == [*rows, (98, "a"), (99, "a")]
    assert load.errors("source_offset, column_name, record") == [(2 * n, column, text) for n, (text, column) in enumerate(bad)]


def test_the_first_bad_record_stops_the_pipeline(stoa):
    with pytest.raises(pymysql.Error, match="line 2, column 'id': 'x' is not a valid INT"):
        Load(stoa, PAIR, "", "1,a\nx,b\n3\n", skip="")


def test_a_damaged_element_does_not_cost_its_array(stoa):
    objects = [{"id": n, "o": [{"id": 9}]} for n in (1, 2, 3)]
    files = [json.dumps(objects, indent=indent).replace("2", "?") for indent in (None, 0, 2)]
    load = Load(stoa, "id INT", "FORMAT JSON", *files, '[{"id":4},', '{\n"o": {\n{"id":5}')
    assert (load.rows(), len(load.errors())) == ([(1,)] * 3 + [(3,)] * 3 + [(4,), (5,)], 5)


@pytest.mark.parametrize("form", ["JSON", "PARQUET"])
def test_paths_defaults_and_variables(stoa, form):
    rows = [
        {"id": 1, "o": {"a b": {"c": 5}}, "m": {"k": "v"}, "flag": True},
        {"id": 2, "o": None, "m": {"k": None}, "flag": False},
        {"id": 3, "o": None, "m": {}, "flag": False},
        {"id": 4, "o": {"a b": {"c": 300}}, "m": {"k": "v"}, "flag": False},
        {"id": 5, "o": {"a b": {"c": 300}}, "m": {"k": "v"}, "flag": False},
    ]
    schema = pa.Table.from_pylist(rows).schema.set(2, pa.field("m", pa.map_(pa.string(), pa.string())))
    content = json.dumps(rows, indent=1) if form == "JSON" else as_parquet(pa.Table.from_pylist(rows, schema), row_group_size=2)
    fields = "(id <- id, c <- o::`a b`::c DEFAULT -1, k <- m::k, @f <- flag, n <- nothing DEFAULT 'n', doc <- %) SET f = @f WHERE id < 5"
    load = Load(stoa, "id INT, c TINYINT, k TEXT, f TEXT, n TEXT, doc JSON", f"FORMAT {form} {fields}", content)
    assert [row[:5] for row in load.rows()] == [(1, 5, "v", "1", "n"), (2, -1, None, "0", "n")]
    assert json.loads(load.rows()[0][5]) == rows[0]
    assert [(column, json.loads(record)["id"]) for _, column, record in load.errors()] == [("k", 3), ("c", 4)]


@pytest.mark.parametrize("form", ["CSV", "JSON", "PARQUET"])
def test_absent_columns_take_their_defaults(stoa, form):
    content = {"CSV": "ID\n1", "JSON": '{"ID":1,"x":2}', "PARQUET": as_parquet(pa.table({"x": [2], "ID": [1]}))}[form]
    columns = "id INT, s TEXT DEFAULT 'd', n INT, t DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP"
    assert [row[:3] for row in Load(stoa, columns, f"FORMAT {form}", content, skip="").rows()] == [(1, "d", None)]


def test_bad_parquet_rows_and_files(stoa):
    table = pa.table({"id": pa.array(["1", "x", "3", "4"]).dictionary_encode(), "s": [b"a", b"b", b"\xff", None]})
    content = as_parquet(table, row_group_size=2)
    load = Load(stoa, PAIR, "FORMAT PARQUET (id <- id, s <- s)", content, content[:-9], as_parquet(table.select(["id"])), as_parquet(table[:0]))
    assert load.rows() == [(1, "a"), (4, None)]
    errors = load.errors("right(file_name, 1), load_data_line_number, column_name")
    assert sorted(errors) == [("0", 2, "id"), ("0", 3, "s"), ("1", None, None), ("2", None, "s")]


@pytest.mark.parametrize("form", ["CSV", "JSON", "PARQUET"])
def test_lost_fields_and_offsets_are_reported_once(stoa, form):
    row = {"t": "2024-01-02 03:04:05+09:00", "u": "2024-01-02 03:04:05+00:00", "z": "2024-01-02 03:04:05+09:00", "x": 1}
    content = {"CSV": as_csv([row, row.values()]), "JSON": json.dumps(row), "PARQUET": as_parquet(pa.Table.from_pylist([row]))}[form]
    load = Load(stoa, "t DATETIME, u DATETIME, z TIMESTAMPTZ", f"FORMAT {form}", content, skip="").write("later", content).run()
    (offset,), (field,) = load.view("pipelines_errors", "error_message")
    assert "column 't' discards" in offset
    assert "field 'x' is not loaded" in field


def wrapped(count):
    return b'{"before":{"Records":[1]},"Records":[' + b",".join([b'{"id":1,"s":"%s"}' % (b"x" * 1000)] * count) + b'],"after":1}\n'


def peak_mib(stoa):
    """The peak of resident memory, without the pages of the program."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{stoa.nodes[0].process.pid}/status").read_text().splitlines())
    return (int(status["VmHWM"].split()[0]) - int(status["RssFile"].split()[0])) >> 10


@pytest.mark.parametrize("limit", [16, 128])
def test_large_records_are_loaded_or_rejected(start, limit):
    stoa = start(env={"STOA_MEMORY_LIMIT": f"{limit}MiB"})
    [(reason,)] = Load(stoa, PAIR, "FORMAT JSON", wrapped(100_000)).errors("error_message")
    longest = int(reason.split("is larger than ")[1].split()[0]) - 20
    load = Load(stoa, PAIR, "", b'1,a\n2,"b\n' + b"3,%s\n" % (b"c" * 1000) * 300_000)
    assert (load.rows("count(*)"), load.errors()) == ([(300_001,)], [(2, None, b'2,"b')])
    assert peak_mib(stoa) < 128
    rng = random.Random(1)
    rows = [(n, rng.randbytes(longest // 2 if n % 3000 == 0 else 500).hex() + '"') for n in range(15_000)]
    load = Load(stoa, "id INT, s LONGTEXT", "", as_csv([*rows, ("bad", "x" * longest)]))
    assert (load.rows("count(*)"), load.errors("length(record)")) == ([(15_000,)], [(min(longest + 4, 1 << 20),)])


def test_a_root_array_streams(start):
    stoa = start(env={"STOA_MEMORY_LIMIT": "64MiB"})
    load = Load(stoa, PAIR, "FORMAT JSON ROOT Records", wrapped(100_000), gzip.compress(wrapped(2) * 3), '{"records":[]}')
    assert (load.rows("count(*)"), load.errors()) == ([(100_006,)], [(1, None, b'{"records":[]}')])
    assert peak_mib(stoa) < 96
