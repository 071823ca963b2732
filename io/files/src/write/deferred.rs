//! Rows of a partitioned export that wait for their file, because too many others are open.
//!
//! They are in temporary files by a hash of their folder, in their original order. Each file is exported in a pass of its own.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, BufWriter, Seek};
use std::path::Path;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;

use super::with_own_strings;

/// Temporary files per pass.
const FILES: usize = 32;
/// Rows are read back in batches of about this size, so that each folder gets many at once.
const BATCH_BYTES: usize = 8 << 20;

/// The rows that one pass defers.
#[derive(Default)]
pub(super) struct Deferred {
    hasher: RandomState,
    files: [Option<Box<StreamWriter<BufWriter<File>>>>; FILES],
}

impl Deferred {
    /// Adds the rows of some folders. The files are made in `directory`, and have no name.
    pub fn add(&mut self, directory: &Path, batch: &RecordBatch, folders: Vec<(String, Vec<u32>)>) -> io::Result<()> {
        let mut by_file: [Vec<u32>; FILES] = Default::default();
        for (folder, rows) in folders {
            by_file[self.hasher.hash_one(folder) as usize % FILES].extend(rows);
        }
        for (file, rows) in self.files.iter_mut().zip(by_file).filter(|(_, rows)| !rows.is_empty()) {
            let writer = match file {
                Some(writer) => writer,
                None => {
                    let writer = StreamWriter::try_new_buffered(tempfile::tempfile_in(directory)?, &batch.schema());
                    file.insert(Box::new(writer.map_err(io::Error::other)?))
                }
            };
            let rows = take_record_batch(batch, &UInt32Array::from(rows)).map_err(io::Error::other)?;
            writer.write(&with_own_strings(&rows)?).map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// The input of each further pass.
    pub fn into_passes(self) -> io::Result<Vec<Pass>> {
        let pass = |writer: Box<StreamWriter<BufWriter<File>>>| {
            let mut file = writer.into_inner().map_err(io::Error::other)?.into_inner()?;
            file.rewind()?;
            StreamReader::try_new_buffered(file, None).map(Pass).map_err(io::Error::other)
        };
        self.files.into_iter().flatten().map(pass).collect()
    }
}

/// All rows of some folders.
pub(super) struct Pass(StreamReader<BufReader<File>>);

impl Pass {
    /// The next rows; `None` at the end.
    pub fn read(&mut self) -> io::Result<Option<RecordBatch>> {
        let (mut batches, mut bytes) = (vec![], 0);
        while bytes < BATCH_BYTES
            && let Some(batch) = self.0.next().transpose().map_err(io::Error::other)?
        {
            // The columns share one buffer.
            bytes += batch.columns().iter().map(|column| column.get_array_memory_size()).max().unwrap_or(0);
            batches.push(batch);
        }
        (!batches.is_empty()).then(|| concat_batches(&self.0.schema(), &batches).map_err(io::Error::other)).transpose()
    }
}
