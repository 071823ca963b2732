//! Every write route stores the same value, or fails with the same cause, as INSERT ... SELECT.
//!
//! A case is a value, a column type, a dialect and a time zone.

mod cases;
mod declared;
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
const KNOWN: [(&str, &str, Dialect, &str, &str); 12] = [
    ("CAST('1.5' AS JSON)", "INT", Dialect::Preset, "UTC", "2"),
    ("'69-01-02'", "DATE", Dialect::MySql, "UTC", "2069-01-02"),
    (
        "CAST('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11' AS UUID)",
        "BLOB",
        Dialect::Stoa,
        "UTC",
        "61306565626339392d396330622d346566382d626236642d366262396264333830613131",
    ),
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

/// Cases that INSERT ... SELECT refuses, and on which routes once disagreed.
const REFUSED: [(&str, &str, Dialect); 18] = [
    ("1e300", "FLOAT", Dialect::Preset),
    ("x'ff00'", "TINYINT", Dialect::MySql),
    ("'69-01-02'", "DATE", Dialect::Stoa),
    ("CAST('[1,2]' AS JSON)", "BIT(16)", Dialect::Stoa),
    ("''", "UUID", Dialect::Preset),
    ("'20240131102030'", "INTERVAL", Dialect::Stoa),
    ("''", "INTERVAL", Dialect::Stoa),
    ("x'3132'", "INT", Dialect::MySql),
    ("TIME '23:59:59.654321'", "DECIMAL(5,2)", Dialect::MySql),
    ("'24/1/31'", "DATETIME(3)", Dialect::Stoa),
    ("-129", "SET('a', 'b')", Dialect::MySql),
    ("1e300", "ENUM('a', '12', 'true')", Dialect::Preset),
    ("'0000-00-00'", "BIT(16)", Dialect::Preset),
    ("'(12.50)'", "BIT(16)", Dialect::Preset),
    ("'(12.50)'", "BIGINT UNSIGNED", Dialect::MySql),
    ("'(12.50)'", "INT", Dialect::Stoa),
    ("x'a0eebc999c0b4ef8bb6d6bb9bd380a11'", "BIGINT", Dialect::Preset),
    ("x'a0eebc999c0b4ef8bb6d6bb9bd380a11'", "DOUBLE", Dialect::MySql),
];

fn case(literal: &'static str, target: &'static str, dialect: Dialect, zone: &'static str) -> Case {
    let (source, _) = VALUES.into_iter().find(|(_, literals)| literals.contains(&literal)).unwrap();
    Case { source, literal, target, dialect, zone }
}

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

fn check(session: &Session, files: &Path, cases: Vec<Case>) {
    declared::check(session);
    let mut problems = rules::disagreements(session, files);
    problems.iter().for_each(|problem| eprintln!("{problem}"));
    for (literal, target, dialect, zone, expected) in KNOWN {
        let bench = Bench::new(session, files, case(literal, target, dialect, zone));
        assert_eq!(bench.reference().unwrap(), expected, "{literal} into {target}");
        problems.extend(bench.disagreements());
    }
    let refused = REFUSED.map(|(literal, target, dialect)| case(literal, target, dialect, "UTC"));
    problems.extend(refused.into_iter().chain(cases).flat_map(|case| Bench::new(session, files, case).disagreements()));
    assert!(problems.is_empty(), "{} disagreements", problems.len());
}

fn embedded(cases: Vec<Case>) {
    let folder = tempfile::tempdir().unwrap();
    check(&open(&folder.path().join("data")), &folder.path().join("files"), cases);
}

#[test]
fn routes_agree() {
    embedded(sample(20));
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

/// All cases take about 20 CPU minutes in a debug build, so they run in parts.
fn quarter(number: usize) {
    let all = sample(usize::MAX);
    embedded(all.chunks(all.len().div_ceil(4)).nth(number - 1).unwrap().to_vec());
}

#[test]
#[ignore = "full tier"]
fn routes_agree_for_all_types_1() {
    quarter(1);
}

#[test]
#[ignore = "full tier"]
fn routes_agree_for_all_types_2() {
    quarter(2);
}

#[test]
#[ignore = "full tier"]
fn routes_agree_for_all_types_3() {
    quarter(3);
}

#[test]
#[ignore = "full tier"]
fn routes_agree_for_all_types_4() {
    quarter(4);
}

#[test]
#[ignore = "full tier"]
fn routes_agree_on_leaves() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("files")).unwrap();
    let files = vec![folder.path().join("files").canonicalize().unwrap()];
    // With this setting, leaves read even small files.
    let settings = Settings { always_shuffle: true, ..Settings::default() };
    let leaves = Leaves::with_files(folder.path(), &[files.clone(), files.clone()], &files, 2, &settings, &options());
    check(&leaves.session, &files[0], sample(400));
}
