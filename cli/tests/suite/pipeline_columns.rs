//! Pipelines keep each field in its column when the table or a header changes.

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::{Database, Options, PipelineDef, SchemaChange, TableDef};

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
    assert!(sql(ERRORS).contains("the file has 'remark'"));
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
    for (columns, clauses, header, reason) in [
        (COLUMNS, "", "id,price,quantity", "the file has 'quantity'"),
        (COLUMNS, "", "id,cost,quantity", "the file has 'cost'"),
        (COLUMNS, "", "t.id,t.price,t.qty", "cannot use the header in line 1"),
        (COLUMNS, "", "Order ID,Unit Price,Order Qty", "cannot use the header in line 1"),
        (COLUMNS, "", "id,price,qty,a,b,c,d", "fewer than half"),
        (COLUMNS, "", "id,price,price", "'price' appears more than once"),
        (COLUMNS, "", "\n#id,price,qty", "line 2: column 'id'"),
        (COLUMNS, "", "x,1,2\nid,price,qty", "it is not the first line"),
        (COLUMNS, "", "Sales report\nid,cost,quantity", "the file has 'cost'"),
        (COLUMNS, "FIELDS TERMINATED BY ','", r#""id","price","qty""#, "is missing from the file"),
        (COLUMNS, "TRAILING NULLCOLS", "id,cost", "the file has 'cost'"),
        (COLUMNS, "(id, qty, price)", "id,price,qty", "'price' where the field list has 'qty'"),
        (COLUMNS, "(id, @qty, @price) SET qty = @qty, price = @price", "id,price,qty", "the field list has '@qty'"),
        ("id TEXT, qty TEXT, price TEXT", "", "id,price,qty", "could also be a record"),
        ("id TEXT, qty TEXT, price TEXT", "", "id,price,quantity", "the file has 'quantity'"),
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
    let commented = format!("{}id,price,qty\n1,100,2\n", "# comment\n".repeat(100));
    let rejected = format!("{ERRORS} WHERE file_name IS NOT NULL");
    for (clauses, text, errors) in [
        ("", "\r\n\r\nid,price,qty\r\n1,100,2\r\n", 0),
        ("", "not,a,number\n1,2,100\n", 1),
        ("", "Sales report\nid,qty,price\n1,2,100\n", 0),
        ("", "\"Sales,2024\nid,price,qty\n1,100,2\n", 0),
        ("", commented.as_str(), 0),
        ("", "id,price,tax,qty\n1,100,7,2\n", 0),
        ("(id, @, qty, price)", "1,\"a\nid,x,price,qty\n\",2,100\n", 0),
        ("", "t.id,t.qty,t.price\n1,2,100\n", 1),
        ("", "5,price,6\n1,2,100\n", 1),
        ("(id, @, @p, qty) SET price = @p", "id,unused,cost,qty\n1,0,100,2\n", 0),
        ("IGNORE 1 LINES (id, price, qty)", "id,cost,quantity\n1,100,2\n", 0),
        ("IGNORE 0 LINES", "id,price,quantity\n1,2,100\n", 1),
    ] {
        let place = Place::new();
        place.file("in/a", text);
        let rows = place.csv(&format!("{} SKIP ALL ERRORS; {START}; SELECT * FROM t", create(COLUMNS, clauses)));
        assert_eq!((rows.as_str(), place.csv(&rejected).lines().count() - 1), ("id,qty,price\n1,2,100\n", errors), "{text}");
    }
}

/// A file of four rows in a random dialect. Their values are added to `expected`.
fn random_csv(rng: &mut StdRng, first_id: usize, expected: &mut String) -> String {
    let (delimiter, end) = ([",", ";", "|", ", ", "; "][rng.random_range(0..5)], ["\n", "\r\n"][rng.random_range(0..2)]);
    let has_header = rng.random_bool(0.7);
    let mut order = Vec::from_iter(0..if has_header { rng.random_range(3..5) } else { 3 });
    let (mut lines, padding) = (vec![], delimiter.trim().repeat(order.len() - 1));
    let is_export = delimiter.len() == 1 && rng.random_bool(0.4);
    if has_header {
        order.shuffle(rng);
        lines.extend(is_export.then(|| format!("Report{padding}")));
    }
    let line = |cells: [&str; 4]| Vec::from_iter(order.iter().map(|at| cells[*at])).join(delimiter);
    lines.extend(has_header.then(|| line(["S", "id", "n", "other"])));
    for id in first_id..first_id + 4 {
        // COPY may need --trim for quotes after spaces.
        let texts = ["a", "é b", "k\\l", "\"c,d;e|f\"", "\"g\"\"h\"", "\"i\nj\""];
        let text = texts[rng.random_range(0..if delimiter.len() == 1 { 6 } else { 3 })];
        let number = rng.random_range(-99..99).to_string();
        lines.push(line([text, &id.to_string(), &number, "x"]));
        *expected += &format!("{text},{id},{number}\n");
    }
    lines.extend(vec![padding; if is_export { 2 } else { 0 }]);
    format!("{}{}{end}", ["", "\u{feff}"][rng.random_range(0..2)], lines.join(end))
}

fn random_json(rng: &mut StdRng, first_id: usize, expected: &mut String) -> String {
    let space = ["", " ", "\n  ", "\r\n\t"][rng.random_range(0..4)];
    let objects = Vec::from_iter((first_id..first_id + 4).map(|id| {
        let number = rng.random_range(-99..99);
        let mut members =
            [format!("\"ID\":{id}"), format!("\"n\":{number}"), r#""s":"}\u00e9""#.into(), r#""o":[{"n":1}]"#.into()];
        members.shuffle(rng);
        *expected += &format!("}}é,{id},{number}\n");
        format!("{{{space}{}}}", members.join(&format!(",{space}")))
    }));
    let (open, between, close) =
        [("", "\n", "\n"), ("", "", ""), ("[", ",", "]"), ("[\n", ",\n", "\n]\n")][rng.random_range(0..4)];
    format!("{open}{}{close}", objects.join(between))
}

#[test]
fn a_pipeline_reads_what_copy_reads() {
    for format in ["csv", "json"] {
        let (place, mut rng, mut expected) = (Place::new(), StdRng::seed_from_u64(3), "s,id,n\n".to_owned());
        for file in 0..200 {
            let random = if format == "csv" { random_csv } else { random_json };
            place.file(&format!("in/{file}.{format}"), &random(&mut rng, 4 * file, &mut expected));
        }
        place.csv(&create("s TEXT, id INT, n INT", &format!("FORMAT {format}")));
        for load in [START, "COPY t FROM 'in/*'"] {
            assert_eq!(place.csv(&format!("TRUNCATE t; {load}; SELECT * FROM t ORDER BY id")), expected, "{format}: {load}");
        }
    }
}

#[test]
fn folders_supply_the_fields_that_records_lack() {
    let avro = r#"FORMAT AVRO SCHEMA '{"type": "record", "name": "r", "fields": [{"name": "id", "type": "int"}]}'"#;
    let listed = "FORMAT PARQUET (id <- id, day <- day, @r <- region) SET region = @r";
    let named = [("json", "FORMAT JSON"), ("parquet", "FORMAT PARQUET"), ("parquet", listed), ("avro", avro)];
    for (extension, clauses) in named.into_iter().chain([("csv", ""), ("csv", "(day, id, region)")]) {
        let place = Place::new();
        for folder in ["id=x/day=2024-01-02/Region=e%2Fu", "day=__HIVE_DEFAULT_PARTITION__/region=07", "day=x/region=y"] {
            place.file(&format!("in/{folder}/a.{extension}"), "\x02");
            if extension != "avro" {
                place.csv(&format!("COPY (SELECT 1 AS id) TO 'in/{folder}/a.{extension}'"));
            }
        }
        place.csv(&format!("{} SKIP ALL ERRORS; {START}", create("id INT, day DATE, region TEXT NOT NULL", clauses)));
        assert_eq!(place.csv("SELECT * FROM t ORDER BY region"), "id,day,region\n1,,07\n1,2024-01-02,e/u\n", "{clauses}");
        assert!(place.csv(ERRORS).contains("folder 'day='"), "{clauses}");
    }
}

#[test]
fn a_long_json_file_gets_defaults_and_folders() {
    let place = Place::new();
    place.file("in/region=eu/a.json", &("{\"id\":1}\n".repeat(120_000) + "{\"id\":2,\"n\":null}\n{\"id\":3,\"n\":4}\n"));
    place.csv(&create("id INT, n INT DEFAULT 7, region TEXT, made DATETIME DEFAULT now()", "FORMAT JSON"));
    for load in [START, "COPY t FROM 'in/*/*'"] {
        let rows =
            place.csv(&format!("TRUNCATE t; {load}; SELECT DISTINCT id, n, region FROM t WHERE made IS NOT NULL ORDER BY id"));
        assert_eq!(rows, "id,n,region\n1,7,eu\n2,,eu\n3,4,eu\n", "{load}");
    }
}

#[test]
fn points_between_thousands_are_not_read_as_decimal_points() {
    let place = Place::new();
    place.file("in/a", "id;qty;price\n1;2;1.200\n2;2;950\n");
    fails(&place.run(&format!("{}; {START}", create(COLUMNS, ""))), "thousands separators");
}

#[test]
fn copy_refuses_a_first_json_object_that_it_cannot_sample() {
    let place = Place::new();
    place.file("a.json", &format!("{{\"s\": \"{}\"}}\n", "x".repeat(1 << 21)));
    let output = place.run("CREATE TABLE t (s TEXT); COPY t FROM 'a.json'");
    assert!(String::from_utf8(output.stderr).unwrap().contains("no complete record was found in the first MiB"));
}

#[test]
fn a_later_header_in_another_order_rejects_its_file() {
    let place = Place::new();
    place.file("in/repeated", "id,price,qty\n1,100,2\nid,price,qty\n2,100,2\n");
    place.file("in/reordered", "id,price,qty\n3,100,2\nid,qty,price\n4,2,100\n");
    place.file("in/narrower", "5,2,100\n6,2,100\nprice,id\n100,7\n");
    let rows = place.csv(&format!("{}; {START}; SELECT * FROM t ORDER BY id", create(COLUMNS, "SKIP ALL ERRORS")));
    assert_eq!(rows, "id,qty,price\n1,2,100\n2,2,100\n");
    assert_eq!(place.csv(ERRORS).matches("line 3 is another header").count(), 2);
}

#[test]
fn a_second_header_with_another_order_is_never_skipped() {
    let place = Place::new();
    place.file("in/repeated", "id,qty,price\n1,2,100\nid,qty,price\n2,2,100\n");
    place.file("in/reordered", "id,qty,price\n3,2,100\nid,price,qty\n4,100,2\n");
    place.csv(&create(COLUMNS, "IGNORE 1 LINES").replace("INTO", "SKIP ALL ERRORS INTO"));
    assert_eq!(place.csv(&format!("{START}; SELECT * FROM t ORDER BY id")), "id,qty,price\n1,2,100\n2,2,100\n");
    assert!(place.csv(ERRORS).contains("line 3 is another header"));
    let copy = |name: &str| format!("COPY t FROM 'in/{name}' (format csv, skip_bad_rows 5)");
    fails(&place.run(&copy("reordered")), "line 3 is another header");
    assert_eq!(place.csv(&format!("{}; SELECT sum(qty) AS n FROM t", copy("repeated"))), "n\n8\n");
}

#[test]
fn a_second_header_is_recognized_by_few_or_numeric_names() {
    let place = Place::new();
    place.file("wide.csv", "id,qty,a,b,c,d\n1,2,0,0,0,0\nqty,id,a,b,c,d\n2,3,0,0,0,0\n");
    place.file("years.csv", "id,2023,2024\n1,5,6\nid,2024,2023\n2,6,5\n");
    place.csv(r#"CREATE TABLE wide (id INT, qty INT); CREATE TABLE years (id INT, "2023" INT, "2024" INT)"#);
    for table in ["wide", "years"] {
        let copy = format!("COPY {table} FROM '{table}.csv' (header true, skip_bad_rows 5)");
        fails(&place.run(&copy), "line 3 is another header");
    }
}

#[test]
fn numeric_names_and_variables_do_not_hide_a_reordered_header() {
    let years = r#"id INT, "2023" INT, "2024" INT"#;
    for (columns, clauses, text, error) in [
        (r#"region TEXT, "2023" INT, "2024" INT"#, "", "region,2024,2023\nnorth,6,5\n", "reorders the columns"),
        (years, "IGNORE 1 LINES", "id,2023,2024\n1,5,6\nid,2024,2023\n2,6,5\n", "line 3 is another header"),
        (COLUMNS, "(id, @a, @b) SET qty = @a, price = @b", "id,qty,price\n1,2,100\nid,price,qty\n2,100,2\n", "another header"),
    ] {
        let place = Place::new();
        place.file("in/a.csv", text);
        let create = create(columns, &format!("SKIP ALL ERRORS {clauses}"));
        assert_eq!(place.csv(&format!("{create}; {START}; SELECT count(*) AS n FROM t")), "n\n0\n", "{text}");
        assert!(place.csv(ERRORS).contains(error), "{text}");
    }
    let place = Place::new();
    place.file("in/a.csv", "id,2024,2023,note\n1,6,5,x\n");
    assert_eq!(place.csv(&format!("{}; {START}; SELECT * FROM t", create(years, ""))), "id,2023,2024\n1,5,6\n");
}

#[test]
fn copy_and_pipelines_compare_a_second_header_with_the_first() {
    let place = Place::new();
    place.file("in/a.csv", "id,C,C++,note\n1,5,6,x\nid,C++,C,note\n2,6,5,y\n");
    let rows = place
        .csv(&format!("{}; {START}; SELECT count(*) AS n FROM t", create(r#"id INT, "C" INT, "C++" INT"#, "SKIP ALL ERRORS")));
    assert_eq!(rows, "n\n0\n");
    assert!(place.csv(ERRORS).contains("line 3 is another header"));
    fails(&place.run("COPY t FROM 'in/a.csv' (header true, skip_bad_rows 5)"), "line 3 is another header");
    place.file("same.csv", "Order ID,Unit Price\n1,50\nOrder ID,Unit Price\n2,50\n");
    let copy = "CREATE TABLE u (unit_price INT, order_id INT); COPY u FROM 'same.csv' (header true, skip_bad_rows 5)";
    assert_eq!(place.csv(&format!("{copy}; SELECT count(*) AS n FROM u")), "n\n2\n");
}

#[test]
fn copy_refuses_a_json_array_that_was_cut_between_objects() {
    let place = Place::new();
    place.csv("CREATE TABLE t (id INT, l JSON)");
    for rows in [1, 200_000] {
        let open = format!("[{}", vec![r#"{"id": 1, "l": [1]}"#; rows].join(",\n"));
        place.file("a.json", &open);
        fails(&place.run("COPY t FROM 'a.json'"), "the array of records is not closed");
        place.file("a.json", &format!("{open}]\n{{\"id\": 2, \"l\": []}}\n"));
        assert_eq!(place.csv("SELECT count(*) AS n FROM 'a.json'"), format!("n\n{}\n", rows + 1));
    }
    assert_eq!(place.csv("SELECT count(*) AS n FROM t"), "n\n0\n");
}

#[test]
fn a_json_array_that_was_cut_is_reported_where_bad_rows_are_skipped() {
    let place = Place::new();
    place.csv(&create("id INT", "FORMAT JSON").replace("INTO", "SKIP ALL ERRORS INTO"));
    for (name, text, is_cut) in [
        ("in/cut.json", "[{\"id\": 1},\n{\"id\": 2},\n", true),
        ("bad.json", "[{\"id\": 3},\n{\"id\": ]\n", false),
        ("log.ndjson", "{\"id\": 4}\n[INFO] restart\n{\"id\": 5}\n", false),
    ] {
        place.file(name, text);
        place.csv(&format!("COPY t FROM '{name}' (skip_bad_rows 1)"));
        let rejected = place.folder.path().join(format!("{name}.rejected"));
        assert_eq!(std::fs::read_to_string(&rejected).unwrap().contains("is not closed"), is_cut, "{name}");
        std::fs::remove_file(rejected).unwrap();
    }
    assert_eq!(place.csv(&format!("{START}; SELECT count(*) AS n FROM t")), "n\n7\n");
    assert!(place.csv(ERRORS).contains("is not closed"));
}

/// Stores the only pipeline as e199dac3 did.
fn remove_query_rules(place: &Place) {
    let database = Database::open(place.folder.path().join("data"), Options::default()).unwrap();
    let old = database.tables().iter().map(|table| TableDef::clone(&table.def)).find(|def| def.pipeline().is_some()).unwrap();
    let pipeline = old.pipeline().unwrap();
    let released = PipelineDef { sql: pipeline.sql.replace(" /* stoa:query_rules */", ""), ..pipeline.clone() };
    database.commit_schema(&[SchemaChange::Alter { table: old.table_version(), def: old.with_pipeline(released) }]).unwrap();
}

#[test]
fn a_released_pipeline_keeps_reading_zoned_timestamps_in_utc() {
    let place = Place::new();
    place.file("in/.keep", "");
    let pipeline = "PIPELINE p AS LOAD DATA FS 'in' INTO TABLE t FORMAT PARQUET";
    let table = "CREATE TABLE t (id INT, wall TIMESTAMP, day DATE, instant TIMESTAMPTZ, naive TIMESTAMPTZ, s TEXT)";
    place.csv(&format!("SET TIME ZONE 'Asia/Tokyo'; {table}; CREATE {pipeline}"));
    let load = |id: u32| {
        let row = format!("SELECT {id} AS id, x AS wall, x AS day, x AS instant, x AS s, TIMESTAMP '2024-06-01 20:00' AS naive");
        place.csv(&format!("COPY ({row} FROM (SELECT TIMESTAMPTZ '2024-06-01 20:00Z' AS x)) TO 'in/{id}.parquet'"));
        let read =
            format!("SELECT hour(wall) AS w, day(day) AS d, hour(instant) AS i, hour(naive) AS n, s FROM t WHERE id = {id}");
        place.csv(&format!("{START}; SET TIME ZONE 'UTC'; {read}"))
    };
    let (in_tokyo, in_utc) = ("w,d,i,n,s\n5,2,20,11,2024-06-02 05:00:00\n", "w,d,i,n,s\n20,1,20,11,2024-06-01T20:00:00Z\n");
    place.csv("ALTER PIPELINE p SET BATCH_INTERVAL 10");
    assert_eq!(load(1), in_tokyo);
    remove_query_rules(&place);
    assert_eq!(load(2), in_utc);
    place.csv("ALTER PIPELINE p SET BATCH_INTERVAL 20");
    assert_eq!(load(3), in_utc);
    place.csv(&format!("SET TIME ZONE 'Asia/Tokyo'; CREATE OR REPLACE {pipeline}"));
    assert_eq!(load(4), in_tokyo);
    assert!(!place.csv("SHOW CREATE PIPELINE p").contains("query_rules"));
}
