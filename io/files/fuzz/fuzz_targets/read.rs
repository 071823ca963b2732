//! Arbitrary bytes as a file: format detection, type inference and reading. The first bytes can select Avro or a Snappy block instead.

#![no_main]

mod avro;
mod scan;

use std::path::Path;
use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_files::{BadRow, Error, Files, Filters, Options, Place, Sink};
use stoa_kernels::isa::Isa;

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

    fn rows(&mut self, rows: &RecordBatch, place: Place) -> Result<(), Self::Error> {
        validate(rows);
        if place.row < MAX_ROWS { Ok(()) } else { Err(None) }
    }

    fn bad_row(&mut self, _: &Path, _: &BadRow) -> Result<(), Self::Error> {
        Ok(())
    }
}

/// Kernels rely on valid offsets, dictionary codes and UTF-8.
fn validate(rows: &RecordBatch) {
    rows.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
}

/// Compares Stoa's decompressor, at every SIMD level, with the `snap` crate.
fn snappy(block: &[u8]) {
    let Ok(size @ ..=0x10_0000) = snap::raw::decompress_len(block) else { return };
    let expected = snap::raw::Decoder::new().decompress_vec(block).ok();
    for isa in Isa::available() {
        assert!(stoa_kernels::snappy::decompress_with(isa, block, size) == expected, "{} differs", isa.name());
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
    let (name, settings) = if bytes.starts_with(b"PAR1") { ("a.parquet", &[][..]) } else { CASES[bytes.len() % CASES.len()] };
    let (folder, mut options) = (tempfile::tempdir()?, Options::default());
    settings.iter().try_for_each(|(name, value)| options.set(name, value))?;
    let path = folder.path().join(name);
    std::fs::write(&path, bytes)?;
    if let Ok(files) = Files::open(vec![path], &options) {
        drop(files.statistics());
        let columns: Vec<u32> = (0..files.columns().len() as u32).collect();
        drop(files.read(&columns, &Filters::default(), 1, &mut Discard));
        if files.has_schema() {
            scan::with_filters(&Arc::new(files), bytes.len());
        }
    }
    Ok(())
}

libfuzzer_sys::fuzz_target!(init: allow_caught_panics(), |bytes: &[u8]| {
    match bytes.split_first_chunk() {
        Some((b"SNAP", block)) => snappy(block),
        Some((b"Obj\x01", _)) => avro::read(None, bytes),
        // A schema on one line, and values without a container.
        Some((b"AVRO", rest)) => {
            let mut parts = rest.splitn(2, |byte| *byte == b'\n');
            avro::read(parts.next(), parts.next().unwrap_or_default());
        }
        _ => read(bytes).expect("could not prepare the input"),
    }
});
