//! Rows into one file, or into several in a folder: another one after so many bytes, and a folder called `key=value` for each value of some
//! columns. The files get their names when all of them are complete.

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::SchemaRef;

use super::deferred::Deferred;
use super::{OutputFile, RowWriter, Texts, output_format};
use crate::many::{NULL_FOLDER, is_plain_in_folder};
use crate::{Error, Format, Options, Result};

/// Folders that are written in one pass. The rows of others are deferred.
const OPEN: usize = 64;
/// Less memory would make the row groups of [`OPEN`] files so small that their metadata outweighs the saving.
const MIN_BUFFER_LIMIT: usize = 16 << 20;

/// Writes rows as they come.
pub struct CopyWriter {
    path: PathBuf,
    options: Options,
    format: Format,
    open: Vec<Open>,
    complete: Vec<OutputFile>,
    /// Files that were begun in each folder.
    begun: HashMap<String, u32>,
    /// Folders that were made, and go again if the files are not completed.
    made: Vec<PathBuf>,
    rows: u64,
    /// The folders of this pass.
    admitted: HashSet<String>,
    deferred: Deferred,
    /// For the row groups of all open files.
    buffer_limit: usize,
}

/// A file that is being written.
struct Open {
    /// The folders in front of its name: `year=2024/month=1`, or nothing.
    folder: String,
    file: OutputFile,
    writer: RowWriter,
}

impl CopyWriter {
    /// Begins to write to a file, or into a folder if the options ask for several files.
    ///
    /// # Errors
    /// If nothing says the format, or the folder has files already.
    pub fn new(path: &Path, options: &Options) -> Result<CopyWriter> {
        let several = !options.partition_by.is_empty() || options.file_size.is_some();
        let format = match output_format(path, options) {
            // A folder has no name that says it.
            Err(_) if several => Format::Parquet,
            format => format?,
        };
        if several && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Error::content(path, "the directory is not empty: remove it, or choose another one"));
        }
        Ok(CopyWriter {
            path: path.to_owned(),
            options: options.clone(),
            format,
            open: vec![],
            complete: vec![],
            begun: HashMap::new(),
            made: vec![],
            rows: 0,
            admitted: HashSet::new(),
            deferred: Deferred::default(),
            buffer_limit: usize::MAX,
        })
    }

    /// Makes it end row groups early, when together they hold more than `bytes` of memory.
    #[doc(hidden)]
    pub fn limit_buffers(&mut self, bytes: usize) {
        self.buffer_limit = bytes.max(MIN_BUFFER_LIMIT);
    }

    /// The memory that its row groups hold.
    #[doc(hidden)]
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.open.iter().map(|open| open.writer.buffered_bytes()).sum()
    }

    /// Writes the largest row groups, until the others are within the limit.
    fn shrink_buffers(&mut self) -> Result<()> {
        while self.buffered_bytes() > self.buffer_limit
            && let Some(Open { file, writer, .. }) = self.open.iter_mut().max_by_key(|open| open.writer.buffered_bytes())
        {
            writer.flush(file).map_err(Error::file(&self.path))?;
        }
        Ok(())
    }

    fn is_folder(&self) -> bool {
        !self.options.partition_by.is_empty() || self.options.file_size.is_some()
    }

    /// Writes rows; without any, the names of the columns at least.
    ///
    /// # Errors
    /// If they cannot be written, or a column is not there.
    pub fn rows(&mut self, schema: &SchemaRef, batches: &[RecordBatch]) -> Result<()> {
        if !self.options.partition_by.is_empty() {
            self.keys_and_values(schema)?;
        } else if self.rows == 0 && self.open.is_empty() {
            self.file("", schema)?;
        }
        for batch in batches.iter().filter(|batch| batch.num_rows() > 0) {
            self.rows += batch.num_rows() as u64;
            if self.options.partition_by.is_empty() {
                self.write("", batch)?;
            } else {
                self.distribute(batch)?;
            }
            self.shrink_buffers()?;
        }
        Ok(())
    }

    /// The positions of the partition columns, and those of the others.
    fn keys_and_values(&self, schema: &SchemaRef) -> Result<(Vec<usize>, Vec<usize>)> {
        let column = |name: &String| {
            let found = schema.fields().iter().position(|field| field.name().eq_ignore_ascii_case(name));
            found.ok_or_else(|| Error::content(&self.path, format!("partition column '{name}' does not exist")))
        };
        let keys: Vec<usize> = self.options.partition_by.iter().map(column).collect::<Result<_>>()?;
        let others: Vec<usize> = (0..schema.fields().len()).filter(|at| !keys.contains(at)).collect();
        if others.is_empty() {
            return Err(Error::content(&self.path, "partition_by cannot include every column"));
        }
        Ok((keys, others))
    }

    /// Writes each row to the folder of its values.
    fn distribute(&mut self, batch: &RecordBatch) -> Result<()> {
        let (keys, others) = self.keys_and_values(batch.schema_ref())?;
        let in_file = Error::file(&self.path);
        let broken = |error: arrow::error::ArrowError| Error::content(&self.path, error.to_string());
        let rows = folders(&batch.project(&keys).map_err(broken)?).map_err(in_file)?;
        let values = batch.project(&others).map_err(broken)?;
        let (now, later): (Vec<_>, Vec<_>) = rows.into_iter().partition(|(folder, _)| {
            self.admitted.contains(folder) || self.admitted.len() < OPEN && self.admitted.insert(folder.clone())
        });
        for (folder, rows) in now {
            let part = take_record_batch(&values, &UInt32Array::from(rows));
            let part = part.map_err(|error| Error::content(&self.path, error.to_string()))?;
            self.write(&folder, &part)?;
        }
        self.deferred.add(&self.path, batch, later).map_err(Error::file(&self.path))
    }

    fn write(&mut self, folder: &str, batch: &RecordBatch) -> Result<()> {
        let at = self.file(folder, &batch.schema())?;
        let Open { file, writer, .. } = &mut self.open[at];
        writer.rows(file, batch).map_err(Error::file(&self.path))?;
        if self.options.file_size.is_some_and(|most| file.written() + writer.pending() >= most) {
            self.complete(at)?;
        }
        Ok(())
    }

    /// The open file of a folder, which is begun if there is none.
    fn file(&mut self, folder: &str, schema: &SchemaRef) -> Result<usize> {
        if let Some(at) = self.open.iter().position(|open| open.folder == folder) {
            return Ok(at);
        }
        let path = if self.is_folder() { self.next_name(folder)? } else { self.path.clone() };
        let mut file =
            OutputFile::compressed(&path, if self.format == Format::Parquet { None } else { self.options.compression })?;
        let writer = RowWriter::begin(&mut file, self.format, &self.options, schema).map_err(Error::file(&path))?.for_file();
        self.open.push(Open { folder: folder.to_owned(), file, writer });
        Ok(self.open.len() - 1)
    }

    /// The name of another file in a folder, which is made.
    fn next_name(&mut self, folder: &str) -> Result<PathBuf> {
        let number = self.begun.entry(folder.to_owned()).or_default();
        let name = format!("data_{number}.{}", extension(self.format, &self.options));
        *number += 1;
        let folder = if folder.is_empty() { self.path.clone() } else { self.path.join(folder) };
        let missing: Vec<&Path> =
            folder.ancestors().take_while(|above| !above.as_os_str().is_empty() && !above.exists()).collect();
        fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
        self.made.extend(missing.into_iter().rev().map(Path::to_owned));
        Ok(folder.join(name))
    }

    /// Writes the rest of a file.
    fn complete(&mut self, at: usize) -> Result<()> {
        let Open { mut file, writer, .. } = self.open.swap_remove(at);
        writer.end(&mut file).and_then(|()| file.complete()).map_err(Error::file(&self.path))?;
        self.complete.push(file);
        Ok(())
    }

    /// Completes the files of this pass, and writes the rows that it has deferred.
    fn end_pass(&mut self) -> Result<()> {
        while !self.open.is_empty() {
            self.complete(self.open.len() - 1)?;
        }
        self.admitted.clear();
        for mut pass in std::mem::take(&mut self.deferred).into_passes().map_err(Error::file(&self.path))? {
            while let Some(batch) = self.options.cancel.check().and_then(|()| pass.read()).map_err(Error::file(&self.path))? {
                self.distribute(&batch)?;
                self.shrink_buffers()?;
            }
            drop(pass);
            self.end_pass()?;
        }
        Ok(())
    }

    /// Gives all files their names; how many rows they have.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn finish(mut self) -> Result<u64> {
        self.end_pass()?;
        if self.is_folder() {
            fs::create_dir_all(&self.path).map_err(Error::file(&self.path))?;
        }
        std::mem::take(&mut self.complete).into_iter().try_for_each(OutputFile::finish)?;
        self.made.clear();
        Ok(self.rows)
    }
}

impl Drop for CopyWriter {
    fn drop(&mut self) {
        self.open.clear();
        self.complete.clear();
        self.deferred = Deferred::default();
        for folder in self.made.iter().rev() {
            // One that has something else in it stays.
            let _ = fs::remove_dir(folder);
        }
    }
}

/// The end of the names of files in a folder.
fn extension(format: Format, options: &Options) -> &'static str {
    use crate::Compression::{Gzip, Zstd};
    match (format, options.compression) {
        (Format::Parquet, _) => "parquet",
        (Format::Arrow, _) => "arrow",
        (Format::Csv, Some(Gzip)) => "csv.gz",
        (Format::Csv, Some(Zstd)) => "csv.zst",
        (Format::Csv, _) => "csv",
        (Format::Tsv, Some(Gzip)) => "tsv.gz",
        (Format::Tsv, Some(Zstd)) => "tsv.zst",
        (Format::Tsv, _) => "tsv",
        (Format::Json, Some(Gzip)) => "json.gz",
        (Format::Json, Some(Zstd)) => "json.zst",
        (Format::Json, _) => "json",
        (Format::JsonLines, Some(Gzip)) => "jsonl.gz",
        (Format::JsonLines, Some(Zstd)) => "jsonl.zst",
        (Format::JsonLines, _) => "jsonl",
    }
}

/// The rows of each folder by the partition columns, in the order in which the folders come first.
fn folders(batch: &RecordBatch) -> std::io::Result<Vec<(String, Vec<u32>)>> {
    let (texts, schema) = (Texts::new(batch)?, batch.schema());
    let names: Vec<String> = schema.fields().iter().map(|field| encoded(field.name())).collect();
    let (mut found, mut rows) = (HashMap::<String, usize>::new(), Vec::<(String, Vec<u32>)>::new());
    let (mut folder, mut value) = (String::new(), String::new());
    for row in 0..batch.num_rows() {
        folder.clear();
        for (key, name) in names.iter().enumerate() {
            value.clear();
            let value = if texts.write(row, key, &mut value)? { encoded(&value) } else { NULL_FOLDER.to_owned() };
            let slash = if folder.is_empty() { "" } else { "/" };
            // A string takes all that is written to it.
            let _ = write!(folder, "{slash}{name}={value}");
        }
        let at = match found.get(&folder) {
            Some(at) => *at,
            None => {
                found.insert(folder.clone(), rows.len());
                rows.push((folder.clone(), vec![]));
                rows.len() - 1
            }
        };
        rows[at].1.push(row as u32);
    }
    Ok(rows)
}

/// A text as a part of a folder's name, with `%3A` for characters that have a meaning there.
fn encoded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if is_plain_in_folder(c) && !(at == 0 && (c == '.' || text == NULL_FOLDER)) {
            out.push(c);
        } else {
            let mut bytes = [0; 4];
            for byte in c.encode_utf8(&mut bytes).bytes() {
                // A string takes all that is written to it.
                let _ = write!(out, "%{byte:02X}");
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array};
    use parquet::file::reader::{FileReader, SerializedFileReader};

    use super::*;

    #[test]
    fn the_row_groups_of_all_files_share_a_memory_limit() {
        let folder = tempfile::tempdir().unwrap();
        let options = Options { partition_by: vec!["k".into()], ..Options::default() };
        let mut writer = CopyWriter::new(folder.path(), &options).unwrap();
        writer.buffer_limit = 100_000;
        for first in (0..50_000).step_by(1000) {
            let column = |modulus| Arc::new(Int64Array::from_iter_values((first..first + 1000).map(|n| n % modulus))) as ArrayRef;
            let batch = RecordBatch::try_from_iter([("k", column(5)), ("v", column(i64::MAX))]).unwrap();
            writer.rows(&batch.schema(), &[batch]).unwrap();
            assert!((1..=100_000).contains(&writer.buffered_bytes()));
        }
        writer.finish().unwrap();
        for k in 0..5 {
            let file = fs::File::open(folder.path().join(format!("k={k}/data_0.parquet"))).unwrap();
            let reader = SerializedFileReader::new(file).unwrap();
            assert!(reader.num_row_groups() > 1);
            assert_eq!(reader.get_row_iter(None).unwrap().map(|row| row.unwrap().len()).sum::<usize>(), 10_000);
        }
    }
}
