//! File pipelines from end to end. Each call of `stoa sql` is a new process, so definitions and offsets come from disk.

mod identities;

use crate::place::Place;

const MYSQL: &str = "/* dialect: mysql */";
const START: &str = "START PIPELINE p FOREGROUND";

fn error(place: &Place, sql: &str) -> String {
    let output = place.run(sql);
    assert!(!output.status.success(), "{sql}");
    String::from_utf8(output.stderr).unwrap()
}

fn load(place: &Place) -> String {
    place.csv(START);
    place.csv("SELECT * FROM t ORDER BY 1")
}

#[test]
fn each_file_is_loaded_once() {
    let place = Place::new();
    place.file("in/b", "1|10|\n2|0|\n1|5|\n");
    place.csv(
        r#"CREATE TABLE t (id INT PRIMARY KEY, n INT);
        CREATE PIPELINE p AS LOAD DATA FS 'in/*' CONFIG '{"disable_gunzip": false}'
        ENABLE OUT_OF_ORDER OPTIMIZATION ENABLE OFFSETS METADATA GC INTO TABLE t FIELDS TERMINATED BY '|' LINES TERMINATED BY '|\n'
        (id, @n) SET n = @n * 2 WHERE n > 0 ON DUPLICATE KEY UPDATE n = n + VALUES(n)"#,
    );
    assert_eq!(place.csv("TEST PIPELINE p LIMIT 1"), "id,n\n1,20\n");
    assert_eq!(load(&place), "id,n\n1,30\n");
    place.file("in/a", "3|1|\n");
    assert_eq!(load(&place), "id,n\n1,30\n3,2\n");
    place.csv("ALTER PIPELINE p SET OFFSETS EARLIEST");
    assert_eq!(load(&place), "id,n\n1,60\n3,4\n");
    assert!(error(&place, r#"ALTER PIPELINE p SET CONFIG '{"disable_gunzip": true}'"#).contains("must be false"));
}

#[test]
fn without_a_server_a_started_pipeline_loads_in_the_foreground() {
    let place = Place::new();
    place.file("in/a", "1\n");
    place.csv("CREATE TABLE t (id INT); CREATE PIPELINE p AS LOAD DATA FS 'in' INTO TABLE t; START PIPELINE p");
    assert_eq!(load(&place), "id\n1\n");
    assert_eq!(place.csv("SHOW PIPELINES"), "Pipelines_in_stoa,State\np,Running\n");
}

#[test]
fn a_bad_record_stops_the_pipeline_unless_it_is_skipped() {
    let place = Place::new();
    place.file("in/a.json", "{\"id\": 1}\n{\"id\": \"x\"}\n{\"id\": 3}\n");
    place.csv("CREATE TABLE t (id INT); CREATE PIPELINE p AS LOAD DATA FS 'in/*' INTO TABLE t FORMAT JSON");
    let message = error(&place, START);
    assert!(message.contains("a.json', line 2, column 'id'"), "{message}");
    assert_eq!(place.csv("SELECT count(*) AS n FROM t"), "n\n0\n");
    place.csv(
        "CLEAR PIPELINE ERRORS; CREATE OR REPLACE PIPELINE p AS LOAD DATA FS 'in/*' SKIP ALL ERRORS INTO TABLE t FORMAT JSON",
    );
    assert_eq!(load(&place), "id\n1\n3\n");
    assert_eq!(place.csv("SELECT load_data_line_number AS n FROM information_schema.pipelines_errors"), "n\n2\n");
}

#[test]
fn the_last_parquet_row_of_a_key_wins() {
    let place = Place::new();
    place.csv(
        "COPY (SELECT i % 2 AS k, i FROM generate_series(1, 9) g(i) ORDER BY i) TO 'a.parquet'; CREATE TABLE t (id INT PRIMARY KEY, n INT);
        CREATE PIPELINE p AS LOAD DATA FS '*.parquet' REPLACE INTO TABLE t FORMAT PARQUET (id <- k, n <- i)",
    );
    assert_eq!(load(&place), "id,n\n0,8\n1,9\n");
}

#[test]
fn integers_in_variables_stay_exact() {
    for dialect in ["", MYSQL] {
        let place = Place::new();
        place.file("in/a", "2437,9007199254740993\n2443,-9007199254740993\n");
        place.csv(&format!(
            "{dialect}CREATE TABLE t (a INT, b INT, c INT, d INT, e BIGINT, f BIGINT);
            CREATE PIPELINE p AS LOAD DATA FS 'in/*' INTO TABLE t FIELDS TERMINATED BY ',' (@v, @big)
            SET a = floor(@v), b = ceil(@v), c = floor(@v * 2 / 2), d = ceil(pow(@v + 0, 1)), e = abs(@big), f = @big DIV 1"
        ));
        assert_eq!(
            load(&place),
            "a,b,c,d,e,f\n2437,2437,2437,2437,9007199254740993,9007199254740993\n2443,2443,2443,2443,9007199254740993,-9007199254740993\n"
        );
    }
}

#[test]
fn computed_text_is_rounded_as_in_a_mysql_insert() {
    let place = Place::new();
    place.file("in/a", "19.99\n");
    place.csv(&format!(
        "{MYSQL}CREATE TABLE t (a INT, b INT); CREATE PIPELINE p AS LOAD DATA FS 'in/*' INTO TABLE t (@v) SET a = @v, b = nullif(@v, '')"
    ));
    assert_eq!(load(&place), "a,b\n20,20\n");
}

/// Otherwise the memory of merges would grow with the length of a load.
#[test]
fn a_merge_of_batches_fills_one_segment() {
    let place = Place::new();
    place.csv("CREATE TABLE t (k INT, SHARD KEY (k))");
    place.csv(&"INSERT INTO t SELECT 1 FROM generate_series(1, 300000);".repeat(8));
    place.csv("OPTIMIZE TABLE t");
    assert_eq!(place.csv("SELECT count(*) AS n FROM information_schema.stored_segments"), "n\n6\n");
}
