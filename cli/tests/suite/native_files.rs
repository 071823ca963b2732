//! Native types in files, with `native_types` on and off.

use parquet::file::reader::{FileReader, SerializedFileReader};

use crate::binary::fails;
use crate::place::Place;

const TABLE: &str = "CREATE TABLE t (a DOUBLE[], s STRUCT(b BLOB, j JSON, u UUID, z TIMESTAMPTZ, i INTERVAL), m MAP(INT, TEXT), \
    v VECTOR(2), u UUID, e ENUM('sad', 'ok'), z TIMESTAMPTZ, i INTERVAL); \
    INSERT INTO t VALUES ([1.5, 'NaN'::DOUBLE], {'b': X'00ff', 'j': '{\"k\":1}'::JSON, 'u': uuid(), 'z': now(), 'i': INTERVAL '-14 months'}, \
    MAP {1: NULL, 2: 'b'}, [1, 2], uuid(), 'ok', '2024-10-27 00:30:00+00', '-1 month 2000 hours 2.000005 seconds'); INSERT INTO t (a) VALUES (NULL)";

fn native(place: &Place, sql: &str) -> String {
    place.csv(&format!("SET native_types = ON; {sql}"))
}

#[test]
fn round_trips_keep_types_and_values() {
    let place = Place::new();
    native(&place, TABLE);
    let read = |from: &str| native(&place, &format!("DESCRIBE SELECT * FROM {from}; SELECT * FROM {from} ORDER BY e"));
    for file in ["'t.parquet'", "'t.arrow'"] {
        native(&place, &format!("COPY t TO {file}"));
        assert_eq!(read(file), read("t"));
        for load in [
            format!("COPY c FROM {file}"),
            format!("INSERT INTO c SELECT * FROM {file}"),
            format!("INSERT INTO c WITH f AS (FROM {file}) SELECT * FROM f UNION SELECT * FROM f ORDER BY e LIMIT 5"),
        ] {
            place.csv(&format!("SET time_zone = 'Europe/Berlin'; DROP TABLE IF EXISTS c; CREATE TABLE c LIKE t; {load}"));
            assert_eq!(read("c"), read("t"), "{load}");
        }
    }
    for file in ["t.csv", "t.jsonl"] {
        native(&place, &format!("COPY t TO '{file}'; TRUNCATE c; COPY c FROM '{file}'"));
        assert_eq!(native(&place, "SELECT count(*) AS n FROM (FROM t EXCEPT FROM c)"), "n\n0\n", "{file}");
    }
}

#[test]
fn nested_columns_are_json_without_the_setting() {
    let place = Place::new();
    native(
        &place,
        &format!("{TABLE}; COPY (FROM t WHERE e = 'ok') TO 't.parquet'; CREATE VIEW v AS SELECT a[1] AS x FROM 't.parquet'"),
    );
    let rows = place.csv("SELECT a[0] AS first, a->>1 AS second, json_length(m) AS entries, x FROM 't.parquet', v");
    assert_eq!(rows, "first,second,entries,x\n1.5,NaN,2,1.5\n");
}

#[test]
fn local_times_are_read_in_the_session_zone() {
    let rows = Place::new().csv(
        "SET time_zone = 'Europe/Berlin'; CREATE TABLE z (z TIMESTAMPTZ); INSERT INTO z VALUES ('2024-01-15 13:00:00'); \
        COPY z TO 'z.parquet'; COPY z FROM 'z.parquet'; INSERT INTO z SELECT * FROM 'z.parquet'; SELECT DISTINCT z FROM z",
    );
    assert_eq!(rows, "z\n2024-01-15 13:00:00\n");
}

#[test]
fn unused_struct_fields_are_not_read() {
    let place = Place::new();
    native(&place, "COPY (SELECT {'unused': 'x' || i, 'p': {'a': i, 'b': i % 2}} AS s FROM range(10) r(i)) TO 's.parquet'");
    let path = place.folder.path().join("s.parquet");
    let reader = SerializedFileReader::new(std::fs::File::open(&path).unwrap()).unwrap();
    let (start, length) = reader.metadata().row_group(0).column(0).byte_range();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[start as usize..][..length as usize].fill(0xff);
    std::fs::write(&path, bytes).unwrap();
    assert_eq!(native(&place, "SELECT sum(s.p.a) AS n FROM 's.parquet' WHERE s.p.b = 1"), "n\n25\n");
    fails(&place.run("SET native_types = ON; SELECT s FROM 's.parquet'"), "s.parquet");
}

#[test]
fn struct_fields_of_several_files_are_matched_by_name() {
    let place = Place::new();
    native(&place, "COPY (SELECT {'a': 1, 'b': 'x'} AS s) TO '1.parquet'; COPY (SELECT {'c': 3, 'a': 2.5} AS s) TO '2.parquet'");
    assert_eq!(native(&place, "SELECT s.a AS a, s.c AS c FROM '*.parquet' ORDER BY 1"), "a,c\n1.0,\n2.5,3\n");
}

#[test]
fn json_types_widen_for_later_rows() {
    let place = Place::new();
    let rows = "{\"s\": {\"n\": [1], \"mixed\": [1, \"a\"]}}\n".repeat(40_000);
    place.file("a.jsonl", &format!("{rows}{{\"s\": {{\"n\": [0.5], \"late\": true}}}}\n{rows}{rows}"));
    let rows = native(&place, "CREATE TABLE t AS FROM 'a.jsonl'; SELECT sum(s.n[1]) AS n, count(s.late) AS late FROM t");
    assert_eq!(rows, "n,late\n120000.5,1\n");
}

#[test]
fn every_format_keeps_instants_outside_utc() {
    let place = Place::new();
    place.csv(
        "CREATE TABLE t (z TIMESTAMPTZ, a TIMESTAMPTZ[]); CREATE TABLE c LIKE t; \
        INSERT INTO t VALUES ('2024-07-01 22:30:00', ['2024-01-01 10:00:00']), ('1850-01-01 00:30:00', [])",
    );
    let expected = place.csv("FROM t ORDER BY z");
    for setting in ["OFF", "ON"] {
        for file in ["t.csv", "t.jsonl", "t.parquet", "t.arrow"] {
            let copy = format!("TRUNCATE c; COPY t TO '{file}'; COPY c FROM '{file}'");
            place.csv(&format!("SET native_types = {setting}; SET time_zone = 'Europe/Berlin'; {copy}"));
            assert_eq!(place.csv("FROM c ORDER BY z"), expected, "{setting} {file}");
        }
    }
}

#[test]
fn files_keep_values_for_readers_in_other_zones() {
    let place = Place::new();
    place.csv(
        "CREATE TABLE t (z TIMESTAMPTZ, a TIMESTAMPTZ[], f DOUBLE[]); CREATE TABLE c LIKE t; \
        INSERT INTO t VALUES ('2024-11-03 05:30:00', ['2024-11-03 05:30:00', NULL], '{NaN,-inf,NULL}')",
    );
    let expected = native(&place, "FROM t");
    for zone in ["UTC", "America/New_York"] {
        for file in ["t.csv", "t.tsv", "t.json", "t.jsonl", "t.parquet", "t.arrow"] {
            let read = format!("SET time_zone = 'Asia/Tokyo'; TRUNCATE c; COPY c FROM '{file}'; INSERT INTO c FROM '{file}'");
            place.csv(&format!("SET time_zone = '{zone}'; COPY t TO '{file}'; {read}"));
            assert_eq!(native(&place, "SELECT DISTINCT * FROM c"), expected, "{zone} {file}");
            let later = format!("SET time_zone = 'America/New_York'; SELECT hour(z + INTERVAL 2 HOUR) AS h FROM '{file}'");
            assert_eq!(place.csv(&later), "h\n2\n", "{zone} {file}");
        }
    }
    assert_eq!(place.csv("SELECT hour(z AT TIME ZONE 'Asia/Tokyo') AS h FROM 't.parquet'"), "h\n14\n");
}

#[test]
fn insert_bypasses_the_inferred_types_of_json_files() {
    let place = Place::new();
    place.file("t.jsonl", r#"[{"m": {"a": 1}, "j": {"x": 1}, "d": [0.12345678901234567891]}, {"m": {"b": 2}, "j": {"y": 2}}]"#);
    let sql =
        "CREATE TABLE t (m MAP(TEXT, INT), j JSON, d DECIMAL(21,20)[]); INSERT INTO t SELECT * FROM 't.jsonl' WHERE m.a = 1";
    native(&place, sql);
    let found = native(&place, "SELECT cardinality(m) AS m, json_length(j) AS j, d[1] AS d FROM t");
    assert_eq!(found, "m,j,d\n1,1,0.12345678901234567891\n");
}

#[test]
fn insert_keeps_the_text_of_json_files_through_queries() {
    let place = Place::new();
    place.file("t.jsonl", r#"[{"k": 1, "m": {"a": 0.12345678901234567891}}, {"k": 2, "m": {"b": 2}}]"#);
    for query in [
        "SELECT DISTINCT ON (k) m FROM 't.jsonl'",
        "SELECT DISTINCT m FROM 't.jsonl'",
        "SELECT m FROM 't.jsonl' UNION SELECT m FROM 't.jsonl'",
        "SELECT m FROM 't.jsonl' GROUP BY ROLLUP (m)",
        "SELECT any_value(m) FROM 't.jsonl' GROUP BY k",
        "SELECT first_value(m) OVER (PARTITION BY k) FROM 't.jsonl'",
        "SELECT CASE WHEN k > 0 THEN coalesce(m, m) END FROM 't.jsonl'",
        "SELECT s.x[1] FROM (SELECT {'x': [m]} AS s FROM 't.jsonl')",
        "SELECT unnest(l) FROM (SELECT list(m) AS l FROM 't.jsonl')",
        "SELECT m::MAP(TEXT, DECIMAL(21,20)) FROM 't.jsonl'",
    ] {
        native(&place, &format!("CREATE OR REPLACE TABLE t (m MAP(TEXT, DECIMAL(21,20))); INSERT INTO t {query}"));
        let found = native(&place, "SELECT sum(cardinality(m)) AS n, max(m['a']) AS a FROM t");
        assert_eq!(found, "n,a\n2,0.12345678901234567891\n", "{query}");
    }
}

#[test]
fn all_writes_store_the_time_that_a_text_file_spells() {
    let place = Place::new();
    place.file("z.csv", "i,z\n1,2024-01-01T20:00:00Z\n");
    place.csv("CREATE TABLE t (i INT, z TIMESTAMP)");
    for write in [
        "COPY t FROM 'z.csv'",
        "INSERT INTO t FROM 'z.csv'",
        "INSERT INTO t SELECT i, max(z) FROM 'z.csv' GROUP BY i",
        "INSERT INTO t WITH f AS (FROM 'z.csv') SELECT * FROM f UNION SELECT * FROM f",
        "INSERT INTO t VALUES (1, NULL); UPDATE t SET z = f.z FROM 'z.csv' f WHERE f.i = t.i",
        "MERGE INTO t USING (FROM 'z.csv') f ON f.i = t.i WHEN NOT MATCHED THEN INSERT VALUES (f.i, f.z)",
    ] {
        place.csv(&format!("SET time_zone = 'Asia/Tokyo'; TRUNCATE t; {write}"));
        assert_eq!(place.csv("SELECT hour(z) AS h FROM t"), "h\n20\n", "{write}");
    }
}

#[test]
fn nested_values_of_uninspected_files_are_not_rounded() {
    let place = Place::new();
    let query = "SELECT count(DISTINCT v) AS n FROM read_parquet('*.parquet', union_by_name = false)";
    for shape in ["[#]", "{'a': [#]}", "MAP {'k': #}"] {
        let write =
            |file: &str, number: &str| native(&place, &format!("COPY (SELECT {} AS v) TO '{file}'", shape.replace('#', number)));
        write("a.parquet", "1");
        write("b.parquet", "2e0");
        assert_eq!(native(&place, query), "n\n2\n");
        write("b.parquet", "1.7e0");
        fails(&place.run(&format!("SET native_types = ON; {query}")), "do not fit");
    }
}

#[test]
fn loads_tell_the_year_2000_from_the_zero_year() {
    let place = Place::new();
    place.file("y.csv", "i,y\n1,\"0\"\n2,00\n3,0000\n4,0\n");
    place.file("y.jsonl", r#"{"i":1,"y":"0"} {"i":2,"y":"00"} {"i":3,"y":"0000"} {"i":4,"y":0}"#);
    place.csv("COPY (FROM (VALUES (1, '0'), (2, '00'), (3, '0000'), (4, '0000')) v(i, y)) TO 'y.parquet'");
    place.csv("/* dialect: mysql mysql_column_types */ CREATE TABLE t (i INT, y YEAR)");
    for file in ["y.csv", "y.jsonl", "y.parquet", "exported.csv"] {
        place.csv(&format!("TRUNCATE t; COPY t FROM '{file}'; COPY t TO 'exported.csv'"));
        assert_eq!(place.csv("SELECT y FROM t ORDER BY i"), "y\n2000\n2000\n0\n0\n", "{file}");
    }
}

#[test]
fn fields_of_uninspected_files_are_not_dropped() {
    for shape in ["#", "[#]", "MAP {'k': #}"] {
        let place = Place::new();
        let copy = |file: usize| {
            let value = shape.replace('#', if file == 2 { "{'a': 1, 'b': 2}" } else { "{'a': 1}" });
            format!("COPY (SELECT {value} AS v) TO '{file:03}.parquet'")
        };
        native(&place, &(0..101).map(copy).collect::<Vec<_>>().join("; "));
        let query = |options: &str| format!("SELECT count(DISTINCT v) AS n FROM read_parquet('*.parquet'{options})");
        fails(&place.run(&format!("SET native_types = ON; {}", query(""))), "no field 'b'");
        assert_eq!(native(&place, &query(", union_by_name = true")), "n\n2\n");
        assert_eq!(native(&place, &query(", union_by_name = false")), "n\n1\n");
    }
}
