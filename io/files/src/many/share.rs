//! Shares of files: what another process needs to read its part of them as this one would. `schema/capnp/files.capnp` is their form.
//!
//! All shares of a table together have each of its rows once. For that the files, one behind the other, are cut at equal distances. What is read as
//! a whole, a row group of a Parquet file or all of another file, belongs to the share that has its middle. Delimited text may instead
//! be cut at record boundaries: see [`SharedTable::splitting_text`]. The share of a snapshot only identifies it, and its reader selects
//! the files.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use capnp::serialize;
use stoa_functions::Zone;
use stoa_functions::internal::{CastDialect, CastRules};
use stoa_plan::{Field, Node, Plan, Query, Values, codec};
use stoa_schema::files_capnp as wire;
use stoa_schema::limits::{MAX_LIST, MAX_PLAN_BYTES, plan_reader_options};

use super::Files;
use super::load::Target;
use super::seen::{SeenFile, Version};
use super::statistics::VALUE_BYTES;
use crate::snapshot::Snapshot;
use crate::source::is_named_parquet;
use crate::{Cancel, Error, Options, Result, Table, evidence};

/// A table of files that several processes can read, each its share.
#[derive(Clone)]
pub struct SharedTable {
    /// By which plans scan it.
    pub name: String,
    /// The files.
    pub files: Arc<Files>,
    options: Vec<(String, String)>,
    seen: Arc<[SeenFile]>,
    splits_text: bool,
}

/// The part of a file that a share has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    /// Bytes of the file.
    bytes: u64,
    /// Those of the part.
    range: Range<u64>,
    splits_text: bool,
}

impl Part {
    /// One of so many equal parts of a Parquet file.
    pub(super) fn fraction(part: usize, of: usize) -> Part {
        Part { bytes: of as u64, range: part as u64..part as u64 + 1, splits_text: false }
    }

    /// Its bytes, if delimited text is cut there.
    pub fn text_range(&self) -> Option<Range<u64>> {
        (self.splits_text && self.range != (0..self.bytes)).then(|| self.range.clone())
    }

    /// Whether it has the middle of the file.
    pub fn has_middle(&self) -> bool {
        self.range.contains(&(self.bytes / 2))
    }

    /// Whether it has the middle of a row group, by the sizes of the groups before it, of the group and of all groups.
    pub fn has_group(&self, before: u64, size: u64, all: u64) -> bool {
        let middle = (2 * u128::from(before) + u128::from(size)) * u128::from(self.bytes) / (2 * u128::from(all)).max(1);
        self.range.contains(&u64::try_from(middle).unwrap_or(u64::MAX).min(self.bytes.saturating_sub(1)))
    }
}

/// The parts that a share, one of so many, has of files of these sizes.
fn parts(sizes: impl Iterator<Item = u64> + Clone, share: usize, of: usize) -> Vec<(usize, Part)> {
    // A file without bytes is read too: it may have to be an error.
    let sizes = sizes.map(|bytes| bytes.max(1));
    let total: u128 = sizes.clone().map(u128::from).sum();
    let cut = |share: usize| total * share as u128 / of.max(1) as u128;
    let (from, to) = (cut(share), cut(share + 1));
    let (mut found, mut begin) = (vec![], 0);
    for (file, bytes) in sizes.enumerate() {
        let end = begin + u128::from(bytes);
        if begin < to && from < end {
            let range = (from.max(begin) - begin) as u64..(to.min(end) - begin) as u64;
            found.push((file, Part { bytes, range, splits_text: false }));
        }
        begin = end;
    }
    found
}

impl SharedTable {
    /// Files that were opened with these options after they were seen so. `None`: another process would understand them otherwise, as it does not
    /// know rows of them that this one does.
    #[must_use]
    pub fn new(name: &str, files: &Arc<Files>, options: &[(String, String)], seen: Vec<SeenFile>) -> Option<SharedTable> {
        let is_plain = files.paths.len() == seen.len() && files.paths.iter().all(|path| evidence::of(path).is_empty());
        is_plain.then(|| SharedTable {
            name: name.to_owned(),
            files: files.clone(),
            options: options.to_vec(),
            seen: seen.into(),
            splits_text: false,
        })
    }

    /// The same table, whose delimited files are cut into byte ranges. The rows of its shares are valid only once all shares were
    /// read to their end without an error, and line numbers in errors count from the start of a range.
    #[must_use]
    pub fn splitting_text(self) -> SharedTable {
        SharedTable { splits_text: true, ..self }
    }

    /// Whether [`SharedTable::splitting_text`] may have an effect.
    #[must_use]
    pub fn may_have_text(&self) -> bool {
        !self.files.paths.iter().all(|path| is_named_parquet(path, &self.files.options))
    }

    /// Bytes of all files; an estimate for a snapshot.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match &self.files.snapshot {
            Some(table) => {
                let values = table.snapshot.rows().saturating_mul(self.files.columns.len() as u64);
                table.snapshot.file_bytes().unwrap_or(values.saturating_mul(VALUE_BYTES as u64))
            }
            None => self.seen.iter().map(|file| file.bytes).sum(),
        }
    }

    fn write(&self, share: usize, of: usize, mut to: wire::table::Builder<'_>) -> Result<()> {
        to.set_name(&self.name);
        if let Some(table) = &self.files.snapshot {
            let mut to = to.init_snapshot();
            to.set_share(share as u32);
            to.set_of(of as u32);
            to.set_identity(&table.snapshot.encode());
            return Ok(());
        }
        let mut parts = parts(self.seen.iter().map(|file| file.bytes), share, of);
        parts.retain(|(file, part)| self.seen[*file].is_versioned() || part.has_middle());
        let files: Vec<usize> = parts.iter().map(|(file, _)| *file).collect();
        write_options(&self.options, to.reborrow().init_options(self.options.len() as u32));
        let forms = self.files.forms.forms_beyond(&self.files.options);
        write_options(&forms, to.reborrow().init_forms(forms.len() as u32));
        to.set_columns(&write_columns(&self.files)?);
        to.set_constants(&write_constants(&self.files, &files)?);
        to.set_count(self.seen.len() as u64);
        to.set_first(files.first() == Some(&0));
        to.set_splits_text(self.splits_text);
        if let Some(target) = &self.files.target {
            write_target(target, to.reborrow().init_target());
        }
        let mut list = to.init_files(parts.len() as u32);
        for (at, (file, part)) in (0..).zip(parts) {
            let (seen, mut to) = (&self.seen[file], list.reborrow().get(at));
            to.set_folder(seen.folder);
            to.set_name(&seen.name);
            to.set_bytes(seen.bytes);
            match &seen.version {
                Version::Local { changed } => to.set_changed(*changed),
                Version::Remote { etag } => {
                    to.set_remote(true);
                    to.set_etag(etag.as_deref().unwrap_or_default());
                }
            }
            let range = if seen.is_versioned() { part.range } else { 0..part.bytes };
            to.set_from(range.start);
            to.set_to(range.end);
        }
        Ok(())
    }
}

/// One of so many shares of some tables, for another process.
///
/// # Errors
/// If it is too large.
pub fn write_share(tables: &[&SharedTable], share: usize, of: usize) -> Result<Vec<u8>> {
    let files: usize = tables.iter().map(|table| table.seen.len()).sum();
    let mut message = capnp::message::Builder::new_default();
    let mut root = message.init_root::<wire::share::Builder<'_>>();
    root.set_version(env!("CARGO_PKG_VERSION"));
    let mut list = root.init_tables(tables.len() as u32);
    (0..).zip(tables).try_for_each(|(at, table)| table.write(share, of, list.reborrow().get(at)))?;
    let bytes = serialize::write_message_to_words(&message);
    if files > MAX_LIST || bytes.len() > MAX_PLAN_BYTES { Err(malformed("there are too many files")) } else { Ok(bytes) }
}

/// The tables of a share, by their names in plans. All files are here as they were seen, below these folders.
///
/// # Errors
/// If one is not, or the message is malformed.
pub fn read_share(message: &[u8], folders: &[PathBuf]) -> Result<Vec<(String, Arc<Files>)>> {
    ShareReader { folders, tables: &|_| None, cancel: Cancel::default() }.read(message)
}

/// A process that reads shares.
pub struct ShareReader<'a> {
    /// The directories and URL prefixes that it may read.
    pub folders: &'a [PathBuf],
    /// Finds the table that files are loaded into.
    pub tables: &'a dyn Fn(&str) -> Option<Table>,
    /// Stops reading the files.
    pub cancel: Cancel,
}

impl ShareReader<'_> {
    /// As [`read_share`]. The version of an S3 object is checked when it is opened.
    ///
    /// # Errors
    /// As [`read_share`].
    pub fn read(&self, message: &[u8]) -> Result<Vec<(String, Arc<Files>)>> {
        self.read_with(message, &no_snapshots)
    }

    /// As [`ShareReader::read`], also for shares of snapshots.
    ///
    /// # Errors
    /// As [`read_share`].
    #[doc(hidden)]
    pub fn read_with(&self, message: &[u8], open: OpenSnapshot<'_>) -> Result<Vec<(String, Arc<Files>)>> {
        let mut rest = message;
        let message = serialize::read_message(&mut rest, plan_reader_options(message.len())).map_err(malformed)?;
        let share = message.get_root::<wire::share::Reader<'_>>().map_err(malformed)?;
        if text(share.get_version())? != env!("CARGO_PKG_VERSION") {
            return Err(malformed("it comes from another version, which may parse files differently"));
        }
        let read = |table: wire::table::Reader<'_>| match table.has_snapshot() {
            true => read_snapshot(table, open, &self.cancel),
            false => read_table(table, self),
        };
        share.get_tables().map_err(malformed)?.iter().map(read).collect()
    }

    /// Checks that the files of a share are below these folders, and that the first one of each table is accessible.
    ///
    /// # Errors
    /// The reason why this process cannot read them.
    pub fn probe(message: &[u8], folders: &[PathBuf]) -> Result<()> {
        ShareReader::probe_with(message, folders, &no_snapshots)
    }

    /// As [`ShareReader::probe`], also for shares of snapshots.
    ///
    /// # Errors
    /// As that function.
    #[doc(hidden)]
    pub fn probe_with(message: &[u8], folders: &[PathBuf], open: OpenSnapshot<'_>) -> Result<()> {
        let reader = ShareReader { folders, tables: &|_| Some(Table::default()), cancel: Cancel::default() };
        let tables = reader.read_with(message, open)?;
        let mut first = tables.iter().filter_map(|(_, files)| files.parts.first().zip(files.paths.first()));
        first.try_for_each(|((seen, _), path)| seen.check(path, &reader.cancel))
    }
}

/// Opens a snapshot from the result of [`Snapshot::encode`].
type OpenSnapshot<'a> = &'a dyn Fn(&[u8]) -> Result<Arc<dyn Snapshot>>;

fn no_snapshots(_: &[u8]) -> Result<Arc<dyn Snapshot>> {
    Err(malformed("this reader does not support Iceberg and Delta Lake tables"))
}

fn read_snapshot(table: wire::table::Reader<'_>, open: OpenSnapshot<'_>, cancel: &Cancel) -> Result<(String, Arc<Files>)> {
    let from = table.get_snapshot().map_err(malformed)?;
    if from.get_share() >= from.get_of() {
        return Err(malformed("its number is out of range"));
    }
    let mut files = Files::of_snapshot(open(from.get_identity().map_err(malformed)?)?, cancel)?;
    files.snapshot.iter_mut().for_each(|own| own.share = (from.get_share() as usize, from.get_of() as usize));
    Ok((text(table.get_name())?, Arc::new(files)))
}

fn write_target(Target { table, casts }: &Target, mut to: wire::target::Builder<'_>) {
    let order = table.order.as_deref().unwrap_or_default();
    to.set_table(&table.name);
    to.set_zone(casts.zone.name());
    to.set_dialect(casts.dialect.encode());
    let mut list = to.init_order(order.len() as u32);
    (0..).zip(order).for_each(|(at, name)| list.set(at, name));
}

fn read_target(from: wire::target::Reader<'_>, reader: &ShareReader<'_>) -> Result<Target> {
    let table = (reader.tables)(&text(from.get_table())?).ok_or_else(|| malformed("its target table does not exist"))?;
    let order: Vec<String> = from.get_order().map_err(malformed)?.iter().map(text).collect::<Result<_>>()?;
    let zone = Zone::parse(&text(from.get_zone())?).map_err(malformed)?;
    let dialect = CastDialect::decode(from.get_dialect()).ok_or_else(|| malformed("its dialect is unknown"))?;
    Ok(Target { table: Table { order: (!order.is_empty()).then_some(order), ..table }, casts: CastRules { dialect, zone } })
}

fn read_table(from: wire::table::Reader<'_>, reader: &ShareReader<'_>) -> Result<(String, Arc<Files>)> {
    let target = from.has_target().then(|| read_target(from.get_target().map_err(malformed)?, reader)).transpose()?;
    let parse = if target.is_some() { Options::named } else { Options::of_table };
    let options = |given: &[(String, String)]| parse(given).map(|options| Options { cancel: reader.cancel.clone(), ..options });
    let given = read_options(from.get_options().map_err(malformed)?)?;
    let forms = read_options(from.get_forms().map_err(malformed)?)?;
    let (mut paths, mut parts) = (vec![], vec![]);
    for file in from.get_files().map_err(malformed)? {
        let (folder, name, bytes) = (file.get_folder(), text(file.get_name())?, file.get_bytes());
        let etag = Some(text(file.get_etag())?).filter(|etag| !etag.is_empty());
        let version = if file.get_remote() { Version::Remote { etag } } else { Version::Local { changed: file.get_changed() } };
        let (seen, range) = (SeenFile { folder, name, bytes, version }, file.get_from()..file.get_to());
        paths.push(seen.find(reader.folders)?);
        parts.push((seen, Part { bytes: bytes.max(1), range, splits_text: from.get_splits_text() }));
    }
    let columns = codec::decode(from.get_columns().map_err(malformed)?).map_err(malformed)?.output;
    let constants = read_constants(from.get_constants().map_err(malformed)?, paths.len())?;
    let own = columns.len().checked_sub(constants.len()).ok_or_else(|| malformed("it has too few columns"))?;
    let columns: Vec<_> = columns.into_iter().map(|field| (field.name, field.ty)).collect();
    let is_constant = |((_, ty), values): (&(String, stoa_plan::DataType), &ArrayRef)| *values.data_type() == ty.to_arrow();
    if !columns[own..].iter().zip(&constants).all(is_constant) {
        return Err(malformed("a column has values of another type"));
    }
    let files = Files {
        named: super::are_named(&columns[..own]),
        columns,
        constants,
        forms: options(&[&given[..], &forms].concat()).map_err(malformed)?,
        options: options(&given).map_err(malformed)?,
        count: usize::try_from(from.get_count()).unwrap_or(usize::MAX),
        has_first: from.get_first(),
        paths,
        parts,
        target,
        ..Files::default()
    };
    Ok((text(from.get_name())?, Arc::new(files)))
}

fn write_options(options: &[(String, String)], mut to: capnp::struct_list::Builder<'_, wire::option::Owned>) {
    for (at, (name, value)) in (0..).zip(options) {
        let mut to = to.reborrow().get(at);
        to.set_name(name);
        to.set_value(value);
    }
}

fn read_options(from: capnp::struct_list::Reader<'_, wire::option::Owned>) -> Result<Vec<(String, String)>> {
    from.iter().map(|option| Ok((text(option.get_name())?, text(option.get_value())?))).collect()
}

/// Names and types of the columns, as a plan that has them.
fn write_columns(files: &Files) -> Result<Vec<u8>> {
    let column = |(at, (name, ty)): (u32, &(String, stoa_plan::DataType))| Field {
        id: stoa_plan::ColumnId(at),
        name: name.clone(),
        ty: *ty,
        nullable: true,
    };
    let output: Vec<Field> = (0..).zip(&files.columns).map(column).collect();
    let root = Plan::new(Node::Values(Values { fields: output.clone(), rows: vec![] }));
    codec::encode(&Query { subplans: vec![], root, output }).map_err(malformed)
}

/// The values that some of the files have of the last columns; nothing if there are no such columns.
fn write_constants(table: &Files, files: &[usize]) -> Result<Vec<u8>> {
    if table.constants.is_empty() {
        return Ok(vec![]);
    }
    let rows = arrow::array::UInt64Array::from_iter_values(files.iter().map(|file| *file as u64));
    let names = table.columns[table.own()..].iter().map(|(name, _)| name.clone());
    let values = table.constants.iter().map(|values| arrow::compute::take(values, &rows, None));
    let values = values.collect::<std::result::Result<Vec<ArrayRef>, _>>().map_err(malformed)?;
    let batch = RecordBatch::try_from_iter_with_nullable(names.zip(values).map(|(name, values)| (name, values, true)));
    let batch = batch.map_err(malformed)?;
    let mut writer = StreamWriter::try_new(vec![], &batch.schema()).map_err(malformed)?;
    writer.write(&batch).map_err(malformed)?;
    writer.into_inner().map_err(malformed)
}

fn read_constants(from: &[u8], files: usize) -> Result<Vec<ArrayRef>> {
    if from.is_empty() {
        return Ok(vec![]);
    }
    let mut batches = StreamReader::try_new(from, None).map_err(malformed)?;
    match batches.next().transpose().map_err(malformed)? {
        Some(batch) if batch.num_rows() == files => Ok(batch.columns().to_vec()),
        _ => Err(malformed("it does not have a value for each file")),
    }
}

fn text(from: capnp::Result<capnp::text::Reader<'_>>) -> Result<String> {
    from.map_err(malformed)?.to_string().map_err(malformed)
}

fn malformed(why: impl std::fmt::Display) -> Error {
    Error::content(Path::new("a share of files"), why.to_string())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn all_shares_together_have_everything_once() {
        for (sizes, of) in [(vec![1000], 2), (vec![10, 0, 3, 900, 1, 77], 3), (vec![0], 4), (vec![5; 9], 4), (vec![], 2)] {
            // Files that are read as a whole, and one of row groups of these sizes in place of each.
            let groups = [7u64, 1, 0, 50, 3, 3];
            let mut read = vec![(0, [0; 6]); sizes.len()];
            for share in 0..of {
                for (file, part) in parts(sizes.iter().copied(), share, of) {
                    read[file].0 += usize::from(part.has_middle());
                    let mut before = 0;
                    for (group, size) in groups.iter().enumerate() {
                        read[file].1[group] += usize::from(part.has_group(before, *size, groups.iter().sum()));
                        before += size;
                    }
                }
            }
            assert!(read.iter().all(|read| *read == (1, [1; 6])), "{sizes:?} by {of}: {read:?}");
        }
    }

    #[test]
    fn a_share_has_what_is_needed_to_read_alike() {
        let folder = tempfile::tempdir().unwrap();
        let (root, path) = (folder.path().to_owned(), folder.path().join("k=7/a.csv"));
        fs::create_dir(root.join("k=7")).unwrap();
        fs::write(&path, "id;sum\n1;1,5\n2;2,25\n").unwrap();
        let given = [("filename".to_owned(), "true".to_owned()), ("delimiter".to_owned(), ";".to_owned())];
        let folders = [PathBuf::from("/elsewhere"), root.clone()];
        let seen = SeenFile::look(&path, &folders).unwrap();
        let files = Arc::new(Files::open(vec![path.clone()], &Options::of_table(&given).unwrap()).unwrap());
        let table = SharedTable::new("a", &files, &given, vec![seen]).unwrap();
        let share = write_share(&[&table], 0, 1).unwrap();
        let read = read_share(&share, &folders).unwrap();
        let (name, there) = &read[0];
        assert_eq!((name.as_str(), there.columns(), &there.paths), ("a", files.columns(), &files.paths));
        assert_eq!((&there.options, &there.forms, there.constants.len()), (&files.options, &files.forms, 2));
        assert_eq!(there.forms.decimal, Some(b','));
        let rows = |files: &Arc<Files>| files.stream(&[0, 1, 2, 3], crate::Filters::default(), 1).next().unwrap();
        assert_eq!(rows(there), rows(&files));
        // Other folders, another file, and what is no message.
        assert!(read_share(&share, &folders[..1]).is_err() && read_share(&share, &[root.clone(), root]).is_ok());
        fs::write(&path, "id;sum\n1;1,5\n2;2,26\n3;1\n").unwrap();
        assert!(read_share(&share, &folders).is_err_and(|error| error.to_string().contains("changed after the query started")));
        for end in [0, 8, share.len() / 2] {
            assert!(read_share(&share[..end], &folders).is_err());
        }
    }

    #[test]
    fn files_outside_of_the_folders_are_not_read() {
        let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(other.path().join("a.csv"), "a\n1\n").unwrap();
        let (folders, outside) = ([folder.path().to_owned()], other.path().join("a.csv"));
        assert_eq!(SeenFile::look(&outside, &folders), None);
        let seen = SeenFile::look(&outside, &[other.path().to_owned()]).unwrap();
        let up = format!("../{}/a.csv", other.path().file_name().unwrap().to_str().unwrap());
        for name in [up, outside.to_str().unwrap().to_owned(), "a.csv".into()] {
            assert!(SeenFile { name, ..seen.clone() }.find(&folders).is_err());
        }
        #[cfg(unix)]
        {
            std::os::unix::fs::symlink(&outside, folder.path().join("link.csv")).unwrap();
            assert!(SeenFile { name: "link.csv".into(), ..seen }.find(&folders).is_err());
        }
    }
}
