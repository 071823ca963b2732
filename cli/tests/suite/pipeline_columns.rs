//! Pipelines keep each field in its column when the table or a header changes.

use crate::binary::fails;
use crate::nodes::Cluster;
use crate::place::{Place, write};

const COLUMNS: &str = "id INT, qty INT, price INT";
const START: &str = "START PIPELINE p FOREGROUND";
const ERRORS: &str = "SELECT load_data_line_number AS line, error_message AS reason FROM information_schema.pipelines_errors";
const CHANGES: [&str; 7] = [
    "ADD COLUMN note TEXT",
    "ADD COLUMN a INT NOT NULL DEFAULT 7 FIRST",
    "ADD COLUMN b INT AFTER id, ALTER b SET DEFAULT (4 + 4)",
    "MODIFY price BIGINT FIRST",
    "RENAME COLUMN note TO remark",
    "DROP COLUMN remark",
    "RENAME COLUMN qty TO \"QTY\"",
];

fn create(columns: &str, clauses: &str) -> String {
    format!("CREATE TABLE t ({columns}); CREATE PIPELINE p AS LOAD DATA FS 'in' INTO TABLE t {clauses}")
}

fn check_csv_changes(sql: impl Fn(&str) -> String, file: impl Fn(&str, &str)) {
    sql(&create(COLUMNS, "SKIP ALL ERRORS"));
    for (step, change) in CHANGES.into_iter().enumerate() {
        sql(&format!("TRUNCATE t; ALTER TABLE t {change}"));
        file(&format!("in/{step}-reordered"), "id,price,qty\n1,100,2\n");
        file(&format!("in/{step}-headerless"), "2,2,100\n");
        file(&format!("in/{step}-partial"), "price\tid\n100\t3\n");
        let rows = sql(&format!("{START}; SELECT id, qty AS n, price FROM t ORDER BY id"));
        assert_eq!(rows, "id,n,price\n1,2,100\n2,2,100\n3,,100\n", "{change}");
    }
    assert_eq!(sql(ERRORS), "line,reason\n");
    file("in/added", "b,id,a\n20,4,10\n");
    file("in/unknown", "id,price,remark\n5,100,2\n");
    assert_eq!(sql(&format!("{START}; SELECT id, a, b FROM t ORDER BY id")), "id,a,b\n1,7,8\n2,7,8\n3,7,8\n4,10,20\n");
    assert!(sql(ERRORS).contains("'remark' is not a column"));
}

/// Each call is a new process, so this also covers restarts.
#[test]
fn csv_fields_keep_their_columns() {
    let place = Place::new();
    check_csv_changes(|sql| place.csv(sql), |name, text| place.file(name, text));
}

#[test]
fn csv_fields_keep_their_columns_on_leaves() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(1, 2, &[("STOA_FILES", folder.path().to_str().unwrap())]);
    check_csv_changes(|sql| cluster.ok(sql), |name, text| write(folder.path(), name, text));
    for log in crate::binary::files(cluster.path(), "log") {
        assert!(!String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).contains("leaves cannot read"));
    }
}

#[test]
fn named_fields_keep_their_columns() {
    let avro = r#"FORMAT AVRO SCHEMA '{"type": "record", "name": "r", "fields":
        [{"name": "id", "type": "int"}, {"name": "price", "type": "int"}, {"name": "qty", "type": "int"}]}'"#;
    for (extension, clauses) in
        [("json", "FORMAT JSON"), ("parquet", "FORMAT PARQUET"), ("avro", avro), ("csv", "(id, price, qty)")]
    {
        let place = Place::new();
        // The Avro encoding of the row. COPY replaces it for the other formats.
        place.file(&format!("in/a.{extension}"), "\x02\x64\x04");
        if extension != "avro" {
            place.csv(&format!("COPY (SELECT 1 AS id, 50 AS price, 2 AS qty) TO 'in/a.{extension}'"));
        }
        place.csv(&create(COLUMNS, clauses));
        for change in CHANGES {
            place.csv(&format!("ALTER TABLE t {change}; ALTER PIPELINE p SET OFFSETS EARLIEST; {START}"));
        }
        let rows = place.csv("SELECT id, qty AS n, price, count(*) AS loads FROM t GROUP BY 1, 2, 3");
        assert_eq!(rows, "id,n,price,loads\n1,2,50,7\n", "{clauses}");
    }
}

#[test]
fn losing_a_loaded_column_stops_the_pipeline() {
    for change in ["DROP COLUMN qty, ADD COLUMN other INT", "RENAME COLUMN qty TO quantity"] {
        for clauses in ["", "(id, qty, price)", "FORMAT JSON", "FORMAT PARQUET", "FORMAT AVRO"] {
            let place = Place::new();
            place.file("in/a", "1,2,100\n");
            place.csv(&format!("{} SKIP ALL ERRORS; ALTER TABLE t {change}", create(COLUMNS, clauses)));
            fails(&place.run(START), "column 'qty'");
        }
    }
}

#[test]
fn a_header_that_does_not_fit_rejects_its_file() {
    let commented = format!("{}id,price,qty", "# comment\n".repeat(100));
    for (columns, clauses, header, reason) in [
        (COLUMNS, "", "id,price,quantity", "'quantity' is not a column"),
        (COLUMNS, "", "id,cost,quantity", "'cost' is not a column"),
        (COLUMNS, "", "id,price,qty,2024", "'2024' is not a column"),
        (COLUMNS, "", "id,price,price", "'price' appears more than once"),
        (COLUMNS, "", "\n#id,price,qty", "line 2: '#id' is not a column"),
        (COLUMNS, "", "Sales report\nid,price,qty", "it is not the first line"),
        (COLUMNS, "", "\"Sales,2024\nid,price,qty", "it is not the first line"),
        (COLUMNS, "", commented.as_str(), "line 101"),
        (COLUMNS, "", "Sales report\nid,cost,quantity", "'cost' is not a column"),
        (COLUMNS, "FIELDS TERMINATED BY ','", r#""id","price","qty""#, "is not a column"),
        (COLUMNS, "TRAILING NULLCOLS", "id,cost", "'cost' is not a column"),
        (COLUMNS, "(id, qty, price)", "id,price,qty", "'price' where the field list has 'qty'"),
        (COLUMNS, "(id, @qty, @price) SET qty = @qty, price = @price", "id,price,qty", "the field list has '@qty'"),
        ("id TEXT, qty TEXT, price TEXT", "", "id,price,qty", "could also be a record"),
        ("id TEXT, qty TEXT, price TEXT", "", "id,price,quantity", "'quantity' is not a column"),
    ] {
        let place = Place::new();
        place.file("in/a", &format!("{header}\n1,100,2\n"));
        place.file("in/b", "2,2,100\n");
        place.csv(&create(columns, clauses));
        fails(&place.run(START), reason);
        let skip = format!("CLEAR PIPELINE ERRORS; ALTER PIPELINE p SET STOP_ON_ERROR OFF; {START}; SELECT * FROM t");
        assert_eq!(place.csv(&skip), "id,qty,price\n2,2,100\n", "{header}");
        let errors = place.csv(ERRORS);
        assert!(errors.lines().count() == 2 && errors.contains("\n,") && errors.contains(reason), "{errors}");
    }
}

#[test]
fn other_first_lines_do_not_reject_a_file() {
    for (clauses, text, errors) in [
        ("", "\r\n\r\nid,price,qty\r\n1,100,2\r\n", 0),
        ("", "not,a,number\n1,2,100\n", 1),
        ("", "Sales report\nid,qty,price\n1,2,100\n", 2),
        ("(id, @, qty, price)", "1,\"a\nid,x,price,qty\n\",2,100\n", 0),
        ("", "5,price,6\n1,2,100\n", 1),
        ("(id, @, @p, qty) SET price = @p", "id,unused,cost,qty\n1,0,100,2\n", 0),
        ("IGNORE 1 LINES (id, price, qty)", "id,cost,quantity\n1,100,2\n", 0),
        ("IGNORE 0 LINES", "id,price,quantity\n1,2,100\n", 1),
    ] {
        let place = Place::new();
        place.file("in/a", text);
        let rows = place.csv(&format!("{} SKIP ALL ERRORS; {START}; SELECT * FROM t", create(COLUMNS, clauses)));
        assert_eq!((rows.as_str(), place.csv(ERRORS).lines().count() - 1), ("id,qty,price\n1,2,100\n", errors), "{text}");
    }
}
