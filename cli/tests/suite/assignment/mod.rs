//! Every write route stores the same value, or fails with the same cause, as INSERT ... SELECT.
//!
//! A case is a value, a column type, a dialect and a time zone.

mod cases;
mod fast_paths;
mod routes;
mod rules;

use std::path::Path;

use arrow::array::RecordBatch;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use stoa_engine::{Error, Session};
use stoa_exec::{CancelToken, Progress, Settings};

use self::cases::{Case, DIALECTS, Dialect, TARGETS, VALUES, ZONES};
use self::routes::Bench;
use crate::ddl::{open, options};
use crate::leaves::Leaves;

/// Cases on which routes once disagreed, with the value that they store.
const KNOWN: [(&str, &str, Dialect, &str, &str); 9] = [
    ("'2020-01-02 03:04:05+02:00'", "DATETIME", Dialect::Preset, "+09:00", "2020-01-02T10:04:05"),
    ("'2020-01-02 23:04:05-02:00'", "DATE", Dialect::Preset, "UTC", "2020-01-03"),
    ("11.90", "INT", Dialect::MySql, "UTC", "12"),
    ("DATE '2024-06-01'", "INT", Dialect::MySql, "UTC", "20240601"),
    ("TRUE", "VARCHAR(12)", Dialect::MySql, "UTC", "1"),
    ("TIMESTAMP '2024-06-01 12:00:00'", "TIMESTAMPTZ", Dialect::Stoa, "America/New_York", "2024-06-01T12:00:00"),
    ("1.005e0", "DECIMAL(5,2)", Dialect::Stoa, "UTC", "1.01"),
    ("1e300", "FLOAT", Dialect::Stoa, "UTC", "inf"),
    ("'24/1/31'", "DATE", Dialect::MySql, "UTC", "2024-01-31"),
];

/// A sample of all values, types and dialects, each in a random zone.
fn sample(count: usize) -> Vec<Case> {
    let (mut random, mut cases) = (StdRng::seed_from_u64(1), vec![]);
    for (source, literals) in VALUES {
        for (literal, target) in literals.iter().flat_map(|literal| TARGETS.map(|target| (*literal, target))) {
            cases.extend(DIALECTS.map(|dialect| Case {
                source,
                literal,
                target,
                dialect,
                zone: ZONES.choose(&mut random).unwrap(),
            }));
        }
    }
    cases.shuffle(&mut random);
    cases.truncate(count);
    cases
}

fn check(session: &Session, files: &Path, count: usize) {
    let mut problems = rules::disagreements(session, files);
    problems.iter().for_each(|problem| eprintln!("{problem}"));
    for (literal, target, dialect, zone, expected) in KNOWN {
        let (source, _) = VALUES.into_iter().find(|(_, literals)| literals.contains(&literal)).unwrap();
        let bench = Bench::new(session, files, Case { source, literal, target, dialect, zone });
        assert_eq!(bench.reference().unwrap(), expected, "{literal} into {target}");
        problems.extend(bench.disagreements());
    }
    problems.extend(sample(count).into_iter().flat_map(|case| Bench::new(session, files, case).disagreements()));
    assert!(problems.is_empty(), "{} disagreements", problems.len());
}

fn embedded(count: usize) {
    let folder = tempfile::tempdir().unwrap();
    check(&open(&folder.path().join("data")), &folder.path().join("files"), count);
}

fn on_leaves(count: usize) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("files")).unwrap();
    let files = vec![folder.path().join("files").canonicalize().unwrap()];
    // With this setting, leaves read even small files.
    let settings = Settings { always_shuffle: true, ..Settings::default() };
    let leaves = Leaves::with_files(folder.path(), &[files.clone(), files.clone()], &files, 2, &settings, &options());
    check(&leaves.session, &files[0], count);
}

#[test]
fn routes_agree() {
    embedded(60);
}

#[test]
fn files_may_have_struct_fields_that_the_column_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let (session, file) = (open(&folder.path().join("data")), folder.path().join("nested.parquet"));
    let (cancel, file) = (CancelToken::default(), file.display());
    let script = format!(
        "SET native_types = ON; CREATE TABLE t (s STRUCT(a INT), l STRUCT(a INT)[], m MAP(TEXT, STRUCT(a INT)));
         COPY (SELECT {{'z': 2, 'a': 1}} AS s, [{{'a': 3, 'z': 4}}] AS l, MAP {{'k': {{'a': 5, 'z': 6}}}} AS m) TO '{file}'; COPY t FROM '{file}'"
    );
    session.run(&script, &cancel, &Progress::default(), &mut |_| Ok::<(), Error>(())).unwrap();
    let found = session.query("SELECT 1 FROM t WHERE s.a = 1 AND l[1].a = 3 AND m['k'].a = 5", &cancel).unwrap();
    assert_eq!(found.batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 1);
}

#[test]
fn routes_agree_on_leaves() {
    on_leaves(4);
}

#[test]
#[ignore = "full tier"]
fn routes_agree_for_all_types() {
    embedded(usize::MAX);
}

#[test]
#[ignore = "full tier"]
fn routes_agree_on_leaves_for_many_types() {
    on_leaves(400);
}
