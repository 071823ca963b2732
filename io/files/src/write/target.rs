//! A file that is written whole or not at all: it gets its name when all is there.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use flate2::write::GzEncoder;
use tempfile::TempPath;

use crate::{Compression, Error, Format, Options, Result, delimited};

/// A file that is being written.
pub struct OutputFile {
    path: PathBuf,
    /// Its name until it is complete.
    temporary: TempPath,
    out: Out,
    /// Bytes that were written, before they are compressed.
    written: u64,
}

enum Out {
    Plain(BufWriter<File>),
    Gzip(GzEncoder<BufWriter<File>>),
    Zstd(zstd::Encoder<'static, BufWriter<File>>),
    /// All is on the disk.
    Complete,
}

/// The format of a file to be written: that of the options, or of its name.
///
/// # Errors
/// If neither says it.
pub fn output_format(path: &Path, options: &Options) -> Result<Format> {
    let by_name = || match delimited::extension(path).as_str() {
        "txt" => Some(Format::Csv),
        extension => Format::named(extension),
    };
    let unknown = || {
        Error::content(path, "cannot infer the format from the file name: specify FORMAT csv, tsv, json, jsonl, parquet or arrow")
    };
    options.format.or_else(by_name).ok_or_else(unknown)
}

impl OutputFile {
    /// Begins a file; `.gz` and `.zst` at the end of its name compress it.
    ///
    /// # Errors
    /// If it cannot be made.
    pub fn create(path: &Path) -> Result<OutputFile> {
        OutputFile::compressed(path, None)
    }

    /// As [`OutputFile::create`], compressed so whatever the name is.
    pub(super) fn compressed(path: &Path, compression: Option<Compression>) -> Result<OutputFile> {
        let name = path.file_name().ok_or_else(|| Error::content(path, "invalid file name"))?;
        if path.is_dir() {
            return Err(Error::content(path, "this is a directory"));
        }
        // A random name keeps concurrent writers of one target apart. The file is removed if an error follows.
        let (prefix, folder) = (format!(".{}.", name.to_string_lossy()), path.parent().unwrap_or(Path::new(".")));
        let created = tempfile::Builder::new().prefix(&prefix).suffix(".part").make_in(folder, |path| File::create_new(path));
        let (file, temporary) = created.map_err(Error::file(path))?.into_parts();
        let file = BufWriter::with_capacity(1 << 18, file);
        let name = name.to_string_lossy().to_ascii_lowercase();
        let by_name = match name.rsplit_once('.') {
            Some((_, "gz")) => Compression::Gzip,
            Some((_, "zst")) => Compression::Zstd,
            _ => Compression::None,
        };
        let out = match compression.unwrap_or(by_name) {
            Compression::None => Out::Plain(file),
            Compression::Gzip => Out::Gzip(GzEncoder::new(file, flate2::Compression::default())),
            Compression::Zstd => Out::Zstd(zstd::Encoder::new(file, 0).map_err(Error::file(path))?),
            Compression::Snappy => return Err(Error::content(path, "Snappy is only supported for Parquet: use gzip or zstd")),
        };
        Ok(OutputFile { path: path.to_owned(), temporary, out, written: 0 })
    }

    /// Gives the file its name, in the place of one that had it.
    ///
    /// # Errors
    /// If it cannot be written. The one that had the name is there then.
    pub fn finish(mut self) -> Result<()> {
        let path = self.path.clone();
        self.named().map_err(Error::file(&path))
    }

    fn named(&mut self) -> io::Result<()> {
        self.complete()?;
        fs::rename(&self.temporary, &self.path)?;
        self.temporary.disable_cleanup(true);
        Ok(())
    }

    /// Bytes that were written, before they are compressed.
    pub(super) fn written(&self) -> u64 {
        self.written
    }

    /// Brings all that was written to the disk, under a name that nobody looks for.
    pub(super) fn complete(&mut self) -> io::Result<()> {
        let file = match &mut self.out {
            Out::Complete => return Ok(()),
            Out::Plain(file) => file,
            Out::Gzip(out) => {
                out.try_finish()?;
                out.get_mut()
            }
            Out::Zstd(out) => {
                out.do_finish()?;
                out.get_mut()
            }
        };
        file.flush()?;
        file.get_ref().sync_all()?;
        self.out = Out::Complete;
        Ok(())
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = match &mut self.out {
            Out::Plain(out) => out.write(bytes),
            Out::Gzip(out) => out.write(bytes),
            Out::Zstd(out) => out.write(bytes),
            Out::Complete => Err(io::Error::other("the file is already closed")),
        }?;
        self.written += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.out {
            Out::Plain(out) => out.flush(),
            Out::Gzip(out) => out.flush(),
            Out::Zstd(out) => out.flush(),
            Out::Complete => Ok(()),
        }
    }
}
