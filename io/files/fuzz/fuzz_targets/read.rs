//! Arbitrary bytes as a file: format detection, type inference and reading.

#![no_main]

use std::path::Path;

use arrow::array::RecordBatch;
use stoa_files::{BadRow, Error, Files, Filters, Options, Place, Sink};

/// File names and options. The length of an input selects one entry, so that ordinary files are valid seeds.
const CASES: [(&str, &[(&str, &str)]); 7] = [
    ("a.csv", &[]),
    ("a.tsv", &[]),
    ("a.tbl", &[]),
    ("a.log", &[]),
    ("a.json", &[]),
    ("a.csv", &[("null_padding", "true"), ("skip_bad_rows", "10")]),
    ("a.csv", &[("encoding", "windows-1252"), ("decimal", ",")]),
];
/// A tiny file can validly contain billions of rows.
const MAX_ROWS: u64 = 100_000;

struct Discard;

impl Sink for Discard {
    /// `None`: enough rows were read.
    type Error = Option<Error>;

    fn rows(&mut self, _: &RecordBatch, place: Place) -> Result<(), Self::Error> {
        if place.row < MAX_ROWS { Ok(()) } else { Err(None) }
    }

    fn bad_row(&mut self, _: &Path, _: &BadRow) -> Result<(), Self::Error> {
        Ok(())
    }
}

/// Lets panics of libraries unwind, because the readers turn them into errors. One that escapes is still a crash.
fn allow_caught_panics() {
    let abort = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if panic.location().is_some_and(|at| at.file().contains("/registry/") || at.file().contains("library/")) {
            eprintln!("{panic}");
        } else {
            abort(panic);
        }
    }));
}

fn read(bytes: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
    let (name, settings) = CASES[bytes.len() % CASES.len()];
    let (folder, mut options) = (tempfile::tempdir()?, Options::default());
    settings.iter().try_for_each(|(name, value)| options.set(name, value))?;
    let path = folder.path().join(name);
    std::fs::write(&path, bytes)?;
    if let Ok(files) = Files::open(vec![path], &options) {
        drop(files.statistics());
        let columns: Vec<u32> = (0..files.columns().len() as u32).collect();
        drop(files.read(&columns, &Filters::default(), 1, &mut Discard));
        drop(files.read(&columns, &Filters::default().with_row_filters(vec![], columns.len()), 1, &mut Discard));
    }
    Ok(())
}

libfuzzer_sys::fuzz_target!(init: allow_caught_panics(), |bytes: &[u8]| {
    let result = read(bytes);
    assert!(result.is_ok(), "could not prepare the input: {result:?}");
});
