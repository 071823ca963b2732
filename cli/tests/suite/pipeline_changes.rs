//! Pipelines that delete rows. The oracle is the same changes as one statement each.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::place::Place;

const CREATE: &str = "CREATE PIPELINE p AS LOAD DATA FS 'in/*' INTO TABLE t";

fn load(place: &Place) -> String {
    place.csv("START PIPELINE p FOREGROUND");
    place.csv("SELECT * FROM t ORDER BY 1")
}

#[test]
fn deletions_keep_their_order_among_upserts() {
    let mut random = StdRng::seed_from_u64(1);
    for (clause, verb) in
        [("REPLACE", "REPLACE"), ("IGNORE", "INSERT IGNORE"), ("ON DUPLICATE KEY UPDATE n = n + VALUES(n)", "INSERT")]
    {
        let (place, update) = (Place::new(), if verb == "INSERT" { clause } else { "" });
        place.file("in/empty", "");
        place.csv(&format!(
            "CREATE TABLE t (id INT PRIMARY KEY, u INT NOT NULL UNIQUE, n INT NOT NULL CHECK (n > 0)); CREATE TABLE model LIKE t;
            {CREATE} FORMAT JSON (id, u, n, @gone <- gone DEFAULT FALSE) DELETE WHEN @gone {clause}"
        ));
        for (batch, count) in [80, 2, 40].into_iter().enumerate() {
            let change = |n| match (random.random_range(0..12), random.random_range(0..30)) {
                (id, 20..) => {
                    (format!(r#"{{"id": {id}, "gone": true, "n": "bad"}}"#), format!("DELETE FROM model WHERE id = {id};"))
                }
                (id, u) => (
                    format!(r#"{{"id": {id}, "u": {u}, "n": {n}}}"#),
                    format!("{verb} INTO model VALUES ({id}, {u}, {n}) {update};"),
                ),
            };
            let (records, statements): (String, String) = (1..=count).map(change).unzip();
            place.file(&format!("in/{batch}"), &format!("{records}\n"));
            place.csv(&format!("BEGIN; {statements} COMMIT"));
            assert_eq!(load(&place), place.csv("SELECT * FROM model ORDER BY 1"), "{clause}");
        }
    }
}

#[test]
fn only_a_deleting_record_may_lack_fields() {
    let place = Place::new();
    let records =
        [r#""id": 1, "n": 1, "s": "a""#, r#""id": 2, "n": 1"#, r#""id": null, "n": 0"#, r#""n": 0"#, r#""id": 3, "n": 0"#];
    place.file("in/a", &records.map(|members| format!("{{{members}}}\n")).concat());
    place.csv(&format!(
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT, s TEXT); INSERT INTO t VALUES (3, 3, 'c');
        {CREATE} REPLACE SKIP ALL ERRORS FORMAT JSON (id, n, s) DELETE WHEN n = 0"
    ));
    assert_eq!(place.csv("TEST PIPELINE p"), "id,n,s\n1,1,a\n");
    assert_eq!(load(&place), "id,n,s\n1,1,a\n");
    let errors = "SELECT load_data_line_number AS n, column_name AS c FROM information_schema.pipelines_errors ORDER BY 1";
    assert_eq!(place.csv(errors), "n,c\n2,s\n3,id\n4,id\n");
}

#[test]
fn debezium_events_are_converted_by_their_schema() {
    let place = Place::new();
    let schema = r#"{"type": "struct", "fields": [{"field": "after", "type": "struct", "fields": [
        {"field": "d", "type": "int32", "name": "io.debezium.time.Date"},
        {"field": "n", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}]}]}"#;
    let events = [
        r#"{"op": "r", "after": {"id": 1}} {"op": "c", "after": {"id": 2}} {"op": "d", "before": {"id": 2, "d": 0}}"#,
        "null",
        &format!(
            r#"{{"schema": {schema}, "payload": {{"op": "u", "before": {{"id": 1}}, "after": {{"id": 3, "d": -1, "n": "+w=="}}}}}}"#
        ),
        r#"{"op": "c", "after": {"id": 4, "d": 20240101}} {"op": "c", "after": {"id": 5, "n": "1234"}} {"op": "t"} {"id": 6}"#,
        r#""{""#,
        "7",
    ];
    place.file("in/a", &(events.join("\n") + "\n"));
    place.csv(&format!(
        "CREATE TABLE t (id INT PRIMARY KEY, d DATE, n DECIMAL(9, 2)); {CREATE} SKIP ALL ERRORS FORMAT JSON ENVELOPE DEBEZIUM"
    ));
    assert_eq!(load(&place), "id,d,n\n3,1969-12-31,-0.05\n");
    assert_eq!(place.csv("SELECT rows_rejected AS n FROM information_schema.pipelines"), "n\n6\n");
}

#[test]
fn deletions_that_cannot_work_are_refused() {
    for (key, clauses, reason) in [
        ("UNIQUE", "REPLACE DELETE WHEN n = 0", "no primary key"),
        ("PRIMARY KEY", "DELETE WHEN n = 0", "requires REPLACE"),
        ("AUTO_INCREMENT PRIMARY KEY", "REPLACE (n) DELETE WHEN n = 0", "must load the primary key"),
        ("PRIMARY KEY", "FORMAT JSON ENVELOPE DEBEZIUM WHERE n > 0", "use DELETE WHEN"),
        ("PRIMARY KEY", "REPLACE ON TOMBSTONE DELETE", "KAFKA source"),
        ("PRIMARY KEY", "SET n = pipeline_message_offset()", "KAFKA source"),
    ] {
        let place = Place::new();
        place.file("in/a", "");
        let output = place.run(&format!("CREATE TABLE t (id INT {key}, n INT); {CREATE} {clauses}"));
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
}

#[test]
fn folders_supply_the_columns_that_events_lack() {
    let place = Place::new();
    place.file("in/region=eu/a", r#"{"op": "c", "after": {"id": 1}}"#);
    place.csv("CREATE TABLE t (id INT PRIMARY KEY, region TEXT); CREATE PIPELINE p AS LOAD DATA FS 'in' INTO TABLE t FORMAT JSON ENVELOPE DEBEZIUM");
    assert_eq!(load(&place), "id,region\n1,eu\n");
}

#[test]
fn events_may_have_escapes_and_deep_values() {
    let (place, deep) = (Place::new(), "[".repeat(70) + &"]".repeat(70));
    let row = format!(r#""id": 1, "s": "\u00e9\u0001", "j": "{{\"a\": \"\\u00e9\"}}", "unused": {deep}"#);
    place.file("in/a", &format!("{{\"op\": \"c\", \"after\": {{{row}}}}}\n"));
    place.csv(&format!("CREATE TABLE t (id INT PRIMARY KEY, s TEXT, j JSON); {CREATE} FORMAT JSON ENVELOPE DEBEZIUM"));
    load(&place);
    assert_eq!(place.csv("SELECT hex(s) AS s, j ->> '$.a' AS a FROM t"), "s,a\nC3A901,é\n");
}

#[test]
fn avro_and_json_events_give_the_same_rows() {
    let schema = r#"AVRO SCHEMA '{"type": "record", "name": "e", "fields": [{"name": "op", "type": "string"},
        {"name": "after", "type": {"type": "record", "name": "r", "fields": [{"name": "id", "type": "int"},
        {"name": "f", "type": "float"}, {"name": "s", "type": "string"}, {"name": "d", "type": "string"}]}}]}'"#;
    let avro = [&b"\x02c\x02"[..], &0.1_f32.to_le_bytes(), b"\x02\x01\x162024-01-02Z"].concat();
    let json = br#"{"op": "c", "after": {"id": 1, "f": 0.1, "s": "\u0001", "d": "2024-01-02Z"}}"#;
    for (format, event) in [(schema, &avro[..]), ("JSON", &json[..])] {
        let place = Place::new();
        place.file("in/a", "");
        std::fs::write(place.folder.path().join("in/a"), event).unwrap();
        place.csv(&format!(
            "CREATE TABLE t (id INT PRIMARY KEY, f DOUBLE, s TEXT, d DATE); {CREATE} FORMAT {format} ENVELOPE DEBEZIUM"
        ));
        assert_eq!(load(&place), "id,f,s,d\n1,0.1,\u{1},2024-01-02\n");
    }
}

#[test]
fn zero_is_a_key_of_an_auto_increment_column() {
    let place = Place::new();
    place.file("in/a", "0,1\n1,2\n0,3\n");
    place.csv(&format!(
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT); {CREATE} REPLACE FIELDS TERMINATED BY ',' DELETE WHEN n = 0"
    ));
    assert_eq!(load(&place), "id,n\n0,3\n1,2\n");
    place.file("in/b", "0,0\n");
    assert_eq!(load(&place), "id,n\n1,2\n");
}

#[test]
fn values_that_would_be_misread_are_errors() {
    let bits = r#"AVRO SCHEMA '{"type": "record", "name": "r", "fields": [{"name": "id", "type": "int"},
        {"name": "b", "type": {"type": "bytes", "connect.name": "io.debezium.data.Bits"}}]}'"#;
    let repeated = r#"{"op": "c", "after": {"id": 1, "b": 1, "b": 2}}"#;
    for (format, record, error) in [(bits, "\x02\x04\x01\x02", "Bits"), ("JSON ENVELOPE DEBEZIUM", repeated, "more than once")] {
        let place = Place::new();
        place.file("in/a", record);
        place.csv("CREATE TABLE t (id INT PRIMARY KEY, b BIT(16))");
        let refusal = place.run(&format!("{CREATE} FORMAT {format}; START PIPELINE p FOREGROUND")).stderr;
        let refusal = String::from_utf8(refusal).unwrap();
        assert!(refusal.contains(error), "{refusal}");
    }
}
