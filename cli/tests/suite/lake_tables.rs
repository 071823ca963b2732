//! Iceberg and Delta Lake tables that Spark has written, with its own rows after each step. `ci/lake/tests` has the random histories.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{fails, files};
use crate::place::Place;

/// The Iceberg tables have paths that start with this one.
const LAKE: &str = "tests/data/lake";

/// A place with a copy of the tables.
fn place() -> Place {
    let (place, source) = (Place::new(), Path::new(env!("CARGO_MANIFEST_DIR")).join(LAKE));
    let parent = place.folder.path().join("tests/data");
    fs::create_dir_all(&parent).unwrap();
    assert!(Command::new("cp").arg("-R").arg(source).arg(parent).status().unwrap().success());
    place
}

fn folder(place: &Place, table: &str) -> PathBuf {
    place.folder.path().join(LAKE).join(table)
}

/// Each step of a table: its number, and the table functions that read it.
pub fn steps(table: &str) -> Vec<(String, Vec<String>)> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(LAKE).join(table).join("steps.csv")).unwrap();
    let step = |line: &str| {
        let (cells, root): (Vec<&str>, _) = (line.split(',').collect(), format!("{LAKE}/{table}/table"));
        let sources = match cells[1..4] {
            ["", version, _] => vec![format!("delta_scan('{root}', version = {version})")],
            [metadata, "", _] => vec![format!("iceberg_scan('{root}/{metadata}')")],
            [metadata, snapshot, time] => vec![
                format!("iceberg_scan('{root}/{metadata}')"),
                format!("iceberg_scan('{root}', snapshot = {snapshot})"),
                format!("iceberg_scan('{root}', as_of = '{time}+00')"),
            ],
            _ => unreachable!(),
        };
        (cells[0].to_owned(), sources)
    };
    text.lines().skip(1).map(step).collect()
}

#[test]
fn every_step_has_the_rows_of_its_writer() {
    let place = place();
    for table in ["iceberg_v2", "iceberg_v3", "delta"] {
        let mut last = String::new();
        for (step, sources) in steps(table) {
            last = fs::read_to_string(folder(&place, table).join(format!("{step}.csv"))).unwrap();
            for source in sources {
                assert_eq!(place.csv(&format!("SELECT * FROM {source} ORDER BY id")), last, "{source}");
            }
        }
        assert_eq!(place.csv(&format!("SELECT * FROM '{LAKE}/{table}/table' ORDER BY id")), last, "{table}");
        let count = format!("n\n{}\n", last.lines().count() - 1);
        assert_eq!(place.csv(&format!("SELECT count(*) AS n FROM '{LAKE}/{table}/table'")), count, "{table}");
    }
}

#[test]
fn filters_keep_the_rows_that_they_keep_in_a_table() {
    let place = place();
    for (table, text) in [("iceberg_v2", "name"), ("iceberg_v3", "s"), ("delta", "s")] {
        let conditions =
            ["day < '1970-01-01'", "day = '1970-01-01'", "n IS NULL", "n = 7 OR id > 10", "X = 'a b'", "X IS NULL", "X > 'b'"];
        let queries = |source: &str| {
            conditions
                .map(|condition| format!("SELECT id FROM {source} WHERE {} ORDER BY id;", condition.replace('X', text)))
                .concat()
        };
        let source = format!("'{LAKE}/{table}/table'");
        place.csv(&format!("CREATE OR REPLACE TABLE t AS SELECT * FROM {source}"));
        assert_eq!(place.csv(&queries(&source)), place.csv(&queries("t")), "{table}");
    }
}

#[test]
fn a_time_without_an_offset_is_in_the_zone_of_the_session() {
    let place = place();
    let query = |time: &str| format!("SELECT count(*) AS n FROM iceberg_scan('{LAKE}/iceberg_v2/table', as_of = '{time}')");
    let in_utc = steps("iceberg_v2")[1].1[2].split('\'').nth(3).unwrap().to_owned();
    let local = in_utc.strip_suffix("+00").unwrap();
    assert!(place.csv(&format!("SET TIME ZONE 'UTC'; {}", query(local))).ends_with("n\n4\n"));
    fails(&place.run(&format!("SET TIME ZONE 'Asia/Tokyo'; {}", query(local))), "no snapshot as of");
    fails(&place.run(&query("2001-01-01").replace("= '", "= DATE '")), "no snapshot as of 2001-01-01");
    fails(&place.run(&query("noon")), "'noon' is not a valid time");
}

#[test]
fn a_missing_file_is_an_error_unless_it_is_pruned() {
    let place = place();
    let [file] = &files(&folder(&place, "iceberg_v2").join("table/data/day_month=1969-12"), "parquet")[..] else { panic!() };
    fs::remove_file(file).unwrap();
    let query = |condition: &str| format!("SELECT count(*) AS n FROM '{LAKE}/iceberg_v2/table' WHERE {condition}");
    fails(&place.run(&query("day < '1970-01-01'")), file.file_name().unwrap().to_str().unwrap());
    assert_eq!(place.csv(&query("day = '1970-01-01'")), "n\n1\n");
}

#[test]
fn incomplete_and_unknown_metadata_is_named() {
    let place = place();
    let (log, metadata) = (folder(&place, "delta").join("table/_delta_log"), folder(&place, "iceberg_v3").join("table/metadata"));
    let (delta, iceberg) = (format!("SELECT * FROM '{LAKE}/delta/table'"), format!("SELECT * FROM '{LAKE}/iceberg_v3/table'"));
    fs::write(log.join(format!("{:020}.json", 6)), r#"{"protocol":{"minReaderVersion":3,"readerFeatures":["rowMagic"]}}"#)
        .unwrap();
    fails(&place.run(&delta), "reader feature 'rowMagic'");
    fs::remove_file(log.join(format!("{:020}.json", 4))).unwrap();
    fails(&place.run(&delta), "commit 4");
    fails(&place.run(&format!("SELECT * FROM delta_scan('{LAKE}/delta/table', snapshot = 1)")), "it takes version");
    fails(&place.run(&format!("SELECT * FROM delta_scan('{LAKE}/delta/table', version = -1)")), "invalid version '-1'");

    for manifest in files(&metadata, "avro").into_iter().filter(|file| file.to_string_lossy().ends_with("-m0.avro")) {
        let bytes = fs::read(&manifest).unwrap();
        fs::write(manifest, &bytes[..bytes.len() - 20]).unwrap();
    }
    fails(&place.run(&iceberg), "-m0.avro: the Avro data is truncated");
    fs::write(metadata.join("v7.metadata.json"), r#"{"format-version": 4}"#).unwrap();
    fails(&place.run(&iceberg), "format version 4");
    fs::remove_file(metadata.join("version-hint.text")).unwrap();
    fails(&place.run(&iceberg), "v7.metadata.json', which may not be committed");
}
