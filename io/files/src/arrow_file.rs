//! Arrow IPC, as a stream or as a file, which is a stream with a frame.

use std::io::Read;
use std::path::{Path, PathBuf};

use arrow::datatypes::Field;
use arrow::ipc::reader::StreamReader;
use stoa_functions::internal::CastRules;
use stoa_plan::DataType;

use crate::arrays::{Arranged, Meaning, Stored};
use crate::arrow_messages::CheckedMessages;
use crate::error::catch_panic;
use crate::{Error, Place, Result, Sink, Table};

/// What a file begins with in front of its stream.
pub(crate) const MAGIC: &[u8] = b"ARROW1\0\0";

/// An open file.
pub(crate) struct File {
    path: PathBuf,
    reader: StreamReader<CheckedMessages>,
    pub stored: Vec<Stored>,
    /// See [`Arranged::casts`].
    pub casts: Option<CastRules>,
}

impl File {
    /// Begins a stream.
    pub fn open(path: &Path, input: Box<dyn Read + Send>) -> Result<File> {
        let input = CheckedMessages::new(input);
        let reader = catch_panic(path, || StreamReader::try_new(input, None).map_err(|e| Error::content(path, e.to_string())))?;
        let is_uuid = |field: &Field| field.extension_type_name() == Some("arrow.uuid");
        let meaning = |field: &Field| if is_uuid(field) { Meaning::Uuid } else { Meaning::Plain };
        let schema = reader.schema();
        let stored = Stored::all(&schema, schema.fields().iter().map(|field| meaning(field)));
        Ok(File { path: path.to_owned(), reader, stored, casts: None })
    }

    /// Names and types of the columns.
    pub fn columns(&self) -> Vec<(String, DataType)> {
        self.stored.iter().map(|stored| (stored.field.name().clone(), stored.sql_type())).collect()
    }

    /// Hands all rows to the sink.
    pub fn read<S: Sink>(self, table: &Table, sink: &mut S) -> std::result::Result<(), S::Error> {
        let File { path, mut reader, stored, casts } = self;
        let names: Vec<String> = stored.iter().map(|stored| stored.field.name().clone()).collect();
        let columns = table.match_columns(&path, &names)?;
        let (all, arranged) =
            ((0..names.len()).collect::<Vec<_>>(), Arranged { table, stored: &stored, columns: &columns, casts });
        let mut first = 1;
        while let Some(batch) = catch_panic(&path, || Ok(reader.next()))? {
            let batch = batch.map_err(|error| Error::content(&path, format!("starting at row {first}: {error}")))?;
            let rows = catch_panic(&path, || {
                arranged.rows(&batch, &all, first).map_err(|(cause, what)| Error::content(&path, what).because(cause))
            })?;
            if rows.num_rows() > 0 {
                sink.rows(&rows, Place { line: None, row: first })?;
            }
            first += rows.num_rows() as u64;
        }
        Ok(())
    }
}
