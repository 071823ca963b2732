//! SQL that reads and writes files: COPY, LOAD DATA, files in FROM.

use std::fs;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa::engine::{Engine, Setup};
use stoa_exec::CancelToken;

use crate::binary::{fails, stoa};
use crate::place::Place;

const TYPES: &str =
    "b BOOLEAN, i BIGINT, u BIGINT UNSIGNED, f FLOAT, d DOUBLE, n DECIMAL(20,4), day DATE, at TIMESTAMP, t TEXT, x BLOB";

/// Every type with its ends, NULLs and texts that formats have a meaning for.
const ROWS: &str = "(true, -9223372036854775808, 18446744073709551615, 1.5, 0.1, 1234567890123456.7891, '0001-01-01', \
                    '9999-12-31 23:59:59.999999', 'a,\"b\"', x'00FF'), \
                    (false, 0, 0, -0.25, 1e300, -0.0001, '1970-01-01', '1969-12-31 23:59:59', '', x''), \
                    (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL), \
                    (true, 1, 1, 3, 3, 3, '2024-02-29', '2024-02-29 12:00:00', '\\N', x'0A'), \
                    (true, 2, 1, 3, 3, 3, '2024-02-29', '2024-02-29 12:00:00', 'tab\tand \\ and ''#''; 東京', x'0A'), \
                    (true, 3, 1, 3, 3, 3, '2024-02-29', '2024-02-29 12:00:00', '# no comment\n\nNULL', x'0A')";

#[test]
fn what_copy_writes_copy_reads_back() {
    let place = Place::new();
    place.csv(&format!("CREATE TABLE t ({TYPES}); CREATE TABLE u ({TYPES}); INSERT INTO t VALUES {ROWS}"));
    let rows = place.csv("SELECT * FROM t ORDER BY i");
    for file in ["x.csv", "x.tsv", "x.json", "x.jsonl", "x.parquet", "x.arrow", "x.csv.gz", "x.jsonl.zst"] {
        place.csv(&format!("COPY t TO '{file}'; TRUNCATE TABLE u; COPY u FROM '{file}'"));
        assert_eq!(place.csv("SELECT * FROM u ORDER BY i"), rows, "{file}");
    }
    for options in ["DELIMITER ';', NULL 'NA'", "HEADER false", "DELIMITER '|', QUOTE ''''"] {
        place.csv(&format!("COPY t TO 'x.csv' ({options}); TRUNCATE TABLE u; COPY u FROM 'x.csv' ({options})"));
        assert_eq!(place.csv("SELECT * FROM u ORDER BY i"), rows, "{options}");
    }
    // Types that files keep are those of a table that is made of them.
    for file in ["x.parquet", "x.arrow"] {
        assert_eq!(place.csv(&format!("SELECT * FROM '{file}' ORDER BY i")), rows, "{file}");
    }
}

#[test]
fn a_file_is_written_whole_or_not_at_all() {
    let place = Place::new();
    place.csv("CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (0)");
    place.file("x.csv", "before\n");
    fails(&place.run("COPY (SELECT 1 / a AS b FROM t) TO 'x.csv'"), "zero");
    assert_eq!(fs::read_to_string(place.folder.path().join("x.csv")).unwrap(), "before\n");
    fails(&place.run("COPY t TO 'nowhere/x.csv'"), "nowhere/x.csv");
    fails(&place.run("COPY t TO 'x.doc'"), "FORMAT");
    let left: Vec<String> =
        fs::read_dir(place.folder.path()).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(left.len(), 2, "{left:?}");
    place.csv("COPY t TO 'x.csv'");
    assert_eq!(fs::read_to_string(place.folder.path().join("x.csv")).unwrap(), "a\n1\n0\n");
}

#[test]
fn files_are_tables_of_a_query() {
    let place = Place::new();
    place.file("sales/1.csv", "id;city;amount\n1;Oslo;12,5\n2;Lima;7,25\n");
    place.file("sales/2.csv", "amount;id;city\n1,25;3;Oslo\n");
    place.file(
        "cities.json",
        "[\n  {\"name\": \"Oslo\", \"country\": \"NO\", \"tags\": [1, 2]},\n  {\"name\": \"Lima\", \"country\": \"PE\"}\n]\n",
    );
    let sums = "SELECT city, sum(amount) AS s FROM 'sales/*.csv' GROUP BY city ORDER BY city";
    assert_eq!(place.csv(sums), "city,s\nLima,7.25\nOslo,13.75\n");
    let joined = "SELECT country, count(*) AS n FROM 'sales/*.csv' s JOIN 'cities.json' ON city = name WHERE amount > 1.3 GROUP BY country ORDER BY 1";
    assert_eq!(place.csv(joined), "country,n\nNO,1\nPE,1\n");
    assert_eq!(place.csv("SELECT tags FROM 'cities.json' WHERE tags IS NOT NULL"), "tags\n\"[1,2]\"\n");
    assert_eq!(place.csv("SELECT count(*) AS n FROM 'sales/1.csv'"), "n\n2\n");
    assert_eq!(place.csv("SELECT column_2 FROM read_csv('sales/1.csv', header = false, skip = 1) LIMIT 1"), "column_2\nOslo\n");
    place.csv("CREATE TABLE s AS SELECT * FROM 'sales/1.csv'; INSERT INTO s SELECT id, city, amount FROM 'sales/2.csv'");
    assert_eq!(place.csv("SELECT count(*) AS n, sum(amount) AS s FROM s"), "n,s\n3,21.0\n");
    assert_eq!(place.csv("SELECT count(*) AS n FROM s, 'cities.json' c WHERE s.city = c.name"), "n\n3\n");
    let described = place.csv("DESCRIBE 'sales/1.csv'");
    assert!(described.contains("amount,DOUBLE") && described.contains("--delimiter ';' --decimal ,"), "{described}");
    fails(&place.run("SELECT * FROM 'nothing.csv'"), "nothing.csv");
    fails(&place.run("SELECT * FROM 'nothing/*.csv'"), "nothing/*.csv");
    place.file("bad.csv", &format!("a\n{}x\n", "1\n".repeat(600_000)));
    fails(&place.run("SELECT sum(a) FROM 'bad.csv'"), "column 'a' is TEXT because of 'x'");
    place.file("bad.csv", &format!("a\n{}x\n{}", "1\n".repeat(800_000), "1\n".repeat(100_000)));
    fails(&place.run("SELECT sum(a) FROM 'bad.csv'"), "line 800002");
}

#[test]
fn views_read_files_as_they_are_then() {
    let place = Place::new();
    place.file("a.csv", "id,n\n1,10\n2,20\n");
    place.file("b.csv", "id;name\n1;Ada\n2;Bob\n");
    place.csv(
        "CREATE VIEW a AS SELECT * FROM 'a.csv'; CREATE VIEW named AS SELECT name, n FROM a JOIN read_csv('b.csv') USING (id)",
    );
    assert_eq!(place.csv("SELECT * FROM named ORDER BY n"), "name,n\nAda,10\nBob,20\n");
    assert_eq!(place.csv("DESCRIBE named").lines().count(), 3);
    place.file("a.csv", "more,id,n\nx,2,30\n");
    assert_eq!(place.csv("SELECT * FROM stoa.a JOIN 'a.csv' f USING (id, n)"), "id,n,more\n2,30,x\n");
    assert_eq!(place.csv("CREATE TEMP VIEW t AS FROM named, 'b.csv'; SELECT sum(n) AS n FROM t").lines().last(), Some("60"));
    fs::remove_file(place.folder.path().join("a.csv")).unwrap();
    fails(&place.run("SELECT * FROM named"), "a.csv");
    fails(&place.run("SELECT * FROM t"), "table 't' does not exist");
    place.csv("DROP VIEW named, a");
}

#[test]
fn statements_that_change_rows_read_files() {
    let place = Place::new();
    place.file("new.csv", "n,id\n20,2\n40,4\n");
    place.csv("CREATE TABLE t (id INT PRIMARY KEY, n INT)");
    for (change, rows) in [
        ("UPDATE t SET n = f.n FROM 'new.csv' f WHERE f.id = t.id", "1,1\n2,20\n"),
        ("DELETE FROM t USING 'new.csv' f WHERE f.id = t.id", "1,1\n"),
        ("DELETE FROM t WHERE id NOT IN (SELECT id FROM read_csv('new.csv'))", "2,2\n"),
        ("INSERT OR REPLACE INTO t BY NAME FROM 'new.csv'", "1,1\n2,20\n4,40\n"),
        (
            "MERGE INTO t USING 'new.csv' f ON f.id = t.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (f.id, f.n)",
            "1,1\n4,40\n",
        ),
    ] {
        place.csv(&format!("DELETE FROM t; INSERT INTO t VALUES (1, 1), (2, 2); {change}"));
        assert_eq!(place.csv("SELECT * FROM t ORDER BY id"), format!("id,n\n{rows}"), "{change}");
    }
}

/// What a query gives may be larger than the memory.
#[test]
fn rows_are_written_to_a_table_while_their_query_runs() {
    let folder = tempfile::tempdir().unwrap();
    let setup = Setup { memory_limit: 16 << 20, threads: 2, ..Setup::from_env() };
    let engine = Engine::with_setup(folder.path(), &setup).unwrap();
    let run = |sql: &str| engine.run(sql, &CancelToken::default(), &mut |_| Ok(()));
    run("CREATE TABLE a AS SELECT n, n + 1 AS m, n + 2 AS k FROM generate_series(1, 1500000) AS s(n)").unwrap();
    run("CREATE TABLE b (n BIGINT, m BIGINT, k INT)").unwrap();
    run("INSERT INTO b SELECT * FROM a").unwrap();
    let error =
        run("INSERT INTO b SELECT n, m, CASE WHEN n = 1400000 THEN 3000000000 ELSE k END FROM a").unwrap_err().to_string();
    assert!(error.contains("column 'k', row") && error.contains("'3000000000' is not a valid INT"), "{error}");
    run("CREATE TABLE c AS SELECT n / (1400000 - n) AS d FROM a").unwrap_err();
    let rows = engine.query("SELECT count(*) AS n FROM b JOIN a ON a.n = b.n AND a.k = b.k", &CancelToken::default()).unwrap();
    assert_eq!(rows.batches[0].column(0).as_primitive::<Int64Type>().value(0), 1_500_000);
    run("SELECT * FROM c").unwrap_err();
}

#[test]
fn load_data_is_that_of_mysql() {
    let place = Place::new();
    place.csv("CREATE TABLE t (a INT, b TEXT, c INT DEFAULT 7)");
    place.file("x.txt", "b,a\n\"x, y\",1\n\\N,2\n");
    let load = "LOAD DATA LOCAL INFILE 'x.txt' INTO TABLE t FIELDS TERMINATED BY ',' ENCLOSED BY '\"' IGNORE 1 LINES (b, a)";
    place.csv(load);
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), "a,b,c\n1,\"x, y\",7\n2,,7\n");
    fails(&place.run("LOAD DATA INFILE 'x.txt' INTO TABLE nowhere"), "nowhere");
    fails(&place.run("COPY t (a, z) FROM 'x.txt'"), "column 'z' does not exist");
}

#[test]
fn rows_of_a_file_keep_their_order_and_need_not_fit_memory() {
    let place = Place::new();
    let lines = (0..600_000).map(|row| format!("{row},the kind of this row has the number {}\n", row % 7));
    let text = format!("id,kind\n{}", lines.collect::<String>());
    place.file("in.csv", &text);
    let copies = "COPY (SELECT * FROM 'in.csv') TO 'x.parquet'; COPY (SELECT * FROM 'x.parquet') TO 'out.csv'";
    let arguments = ["sql", "--data", "small", "--threads", "2", "--memory-limit", "24MB", "-c", copies];
    let output = stoa(&arguments).current_dir(place.folder.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(fs::read_to_string(place.folder.path().join("out.csv")).unwrap() == text);
    for file in ["in.csv", "x.parquet"] {
        assert_eq!(place.csv(&format!("SELECT id FROM '{file}' LIMIT 2 OFFSET 300000")), "id\n300000\n300001\n", "{file}");
        let numbered = format!("SELECT id, row_number() OVER () AS n FROM '{file}'");
        assert_eq!(place.csv(&format!("SELECT count(*) AS n FROM ({numbered}) WHERE n <> id + 1")), "n\n0\n", "{file}");
    }
}

#[test]
fn strings_of_parquet_files_with_different_dictionaries_are_grouped_and_joined() {
    let place = Place::new();
    for (file, kind) in [("1", "i % 3"), ("2", "nullif(4 - i % 4, 4)")] {
        place
            .csv(&format!("COPY (SELECT i, 'k' || ({kind}) AS kind FROM generate_series(1, 12000) AS s(i)) TO '{file}.parquet'"));
    }
    let counts = place.csv("SELECT kind, count(*) AS n FROM '*.parquet' GROUP BY kind ORDER BY kind NULLS LAST");
    assert_eq!(counts, "kind,n\nk0,4000\nk1,7000\nk2,7000\nk3,3000\n,3000\n");
    let joined =
        "SELECT count(*) AS n FROM '*.parquet' a JOIN '2.parquet' b ON a.kind = b.kind WHERE b.i <= 4 AND a.kind <> 'k2'";
    assert_eq!(place.csv(joined), "n\n10000\n");
}

#[test]
fn a_file_does_not_hide_a_table_with_its_internal_name() {
    let place = Place::new();
    place.file("a.csv", "id\n2\n");
    let sql = r#"CREATE TABLE "file:a" AS SELECT 7 AS id; SELECT t.id + a.id AS n FROM "file:a" t, 'a.csv'"#;
    assert_eq!(place.csv(sql), "n\n9\n");
}

#[test]
fn files_and_tables_keep_apart_behind_views_and_temporary_names() {
    let view = r#"CREATE TABLE "file:a" AS SELECT 7 AS id; CREATE VIEW v AS SELECT * FROM "file:a""#;
    for sql in [
        format!("{view}; SELECT v.id + a.id AS n FROM v, 'a.csv'"),
        format!("CREATE DATABASE o; USE o; {view}; USE stoa; SELECT v.id + a.id AS n FROM o.v, 'a.csv'"),
        format!(r#"{view}; CREATE DATABASE o; CREATE VIEW o.v AS SELECT t.id + a.id AS n FROM "file:a" t, 'a.csv'; TABLE o.v"#),
        r#"CREATE TEMPORARY TABLE "file:a" AS SELECT 7 AS id; SELECT 7 + id AS n FROM 'a.csv'"#.to_owned(),
    ] {
        let place = Place::new();
        place.file("a.csv", "id\n2\n");
        assert_eq!(place.csv(&sql), "n\n9\n", "{sql}");
    }
}
