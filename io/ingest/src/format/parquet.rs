//! Parquet files. Only the columns in which a path starts are read.

use std::path::Path;

use arrow::array::RecordBatch;
use stoa_files::decode::{ParquetFile, TypedColumn};
use stoa_files::{BadRow, Place, Sink};

use super::input::unreadable;
use super::mapping::{Mapper, report_unmapped, root};
use super::{FileInput, NO_MATCHING_FIELD, row_json};
use crate::{Error, Origin, RejectKind, Rejected, Result};

pub(super) fn read(input: FileInput, name: &str, threads: usize, mapper: Mapper<'_>) -> Result<()> {
    let mut file = ParquetFile::open(input, Path::new(name)).map_err(|error| Failure::from(error).0)?;
    let (mut columns, fields) = (file.columns(), mapper.fields);
    let roots: Vec<_> = fields.targets.iter().map(|target| root(&columns, target)).collect();
    // An error that every row would have is reported once.
    if fields.implicit && roots.iter().all(Option::is_none) {
        return Err(unreadable(name, &NO_MATCHING_FIELD));
    }
    let mut required = fields.targets.iter().zip(&roots).filter(|(target, _)| target.is_required() && !target.path.is_empty());
    if let Some((target, _)) = required.find(|(_, root)| root.is_none()) {
        let (origin, column) = (Origin::File { name: name.to_owned(), line: None }, Some(target.column.name.clone()));
        let rejected = Rejected { origin, kind: RejectKind::Parser, column, reason: target.missing(), bytes: vec![] };
        return Err(Error::Record(Box::new(rejected)));
    }
    report_unmapped(&columns, fields);
    if fields.targets.iter().all(|target| !target.path.is_empty()) {
        columns =
            columns.into_iter().enumerate().filter(|(at, _)| roots.contains(&Some(*at))).map(|(_, column)| column).collect();
    }
    let _buffers = fields.memory.reserve(file.limit_buffers(fields.memory.budget.limit() / 4, threads))?;
    file.read(&columns, threads, &mut Rows { name, columns: &columns, mapper }).map_err(|failure| failure.0)
}

struct Failure(Error);

impl From<stoa_files::Error> for Failure {
    fn from(error: stoa_files::Error) -> Failure {
        Failure(match error {
            stoa_files::Error::File { path, source } => unreadable(&path, &source),
            stoa_files::Error::Content { path, what, .. } => unreadable(&path, &what),
        })
    }
}

struct Rows<'a, 'm> {
    name: &'a str,
    columns: &'a [TypedColumn],
    mapper: Mapper<'m>,
}

impl Sink for Rows<'_, '_> {
    type Error = Failure;

    fn rows(&mut self, rows: &RecordBatch, place: Place) -> std::result::Result<(), Failure> {
        let name = self.name;
        let locate =
            |row: usize| Ok((Origin::File { name: name.to_owned(), line: Some(place.row + row as u64) }, row_json(rows, row)));
        self.mapper.map(self.columns, rows, &locate).map_err(Failure)
    }

    fn bad_row(&mut self, _: &Path, bad: &BadRow) -> std::result::Result<(), Failure> {
        Err(Failure(unreadable(self.name, &bad.what)))
    }
}
