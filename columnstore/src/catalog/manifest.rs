//! The manifest: a checkpoint of the state at an LSN. The log has the later changes, until the next manifest replaces both.
//!
//! ```text
//! magic "STOAMANI", u32 version, u32 zero, u64 length of the message, the message, u64 checksum of all before
//! ```

use std::sync::Arc;

use arrow::array::ArrayRef;
use capnp::message::{Builder, ReaderOptions};
use roaring::RoaringTreemap;
use stoa_schema::manifest_capnp::{manifest, partition, table};

use super::{Catalog, Files};
use crate::checksum::checksum;
use crate::definition::TableDef;
use crate::definition::codec::{REQUIRES_NATIVE, REQUIRES_VERSION_5, read_definition, write_definition};
use crate::encoding::write_rows;
use crate::error::{corrupt, io_error};
use crate::log::{self, InsertedRows, MAX_LIST_BYTES, SegmentEntry, read_entry, treemap_bytes, write_entry};
use crate::table::memory::MemoryRows;
use crate::table::{Partition, Table};
use crate::values::sizes::{pieces, slices};
use crate::{Error, Result};

const MAGIC: [u8; 8] = *b"STOAMANI";
const VERSION: u32 = 1;
const HEADER: usize = 24;
/// Largest piece of rows in memory, unless one row is larger. ADD COLUMN with a DEFAULT can make a run larger than a Cap'n Proto
/// list may be.
const RUN_BYTES: usize = 1 << 27;

/// Name of the manifest in the data directory.
pub(crate) const MANIFEST: &str = "manifest";
/// Its name while it is being written.
pub(crate) const TEMPORARY: &str = "manifest.new";

impl Catalog {
    /// Replaces the manifest of the data directory, durably when this returns. The rename is atomic: the old manifest is valid
    /// until then, and after an error either may be.
    pub(crate) fn store(&self, first_log: u64, fsync: bool) -> Result<()> {
        let Files { disk, root, .. } = &*self.files;
        let (path, temporary) = (root.join(MANIFEST), root.join(TEMPORARY));
        let bytes = self.encode(first_log)?;
        // A crash may have left one.
        let _ = disk.remove(&temporary);
        let write = || -> std::io::Result<()> {
            let file = disk.create(&temporary)?;
            file.append(&bytes)?;
            if fsync { file.sync() } else { Ok(()) }
        };
        if let Err(source) = write() {
            let _ = disk.remove(&temporary);
            return Err(io_error(&temporary)(source));
        }
        disk.rename(&temporary, &path).map_err(io_error(&path))?;
        if fsync { disk.sync_folder(root).map_err(io_error(root)) } else { Ok(()) }
    }

    /// Reads the manifest: the state, and the number of the first log file after it.
    pub(crate) fn load(files: &Arc<Files>) -> Result<(Catalog, u64)> {
        let path = files.root.join(MANIFEST);
        let bytes = files.disk.read(&path).map_err(|e| match e.kind() {
            std::io::ErrorKind::NotFound => corrupt(&path, "the file is missing"),
            _ => io_error(&path)(e),
        })?;
        Catalog::decode(&bytes, files).map_err(|what| corrupt(&path, &what))
    }

    pub(crate) fn encode(&self, first_log: u64) -> Result<Vec<u8>> {
        self.encode_in(first_log, RUN_BYTES)
    }

    /// As [`Catalog::encode`], with another limit for pieces of rows in memory.
    fn encode_in(&self, first_log: u64, run_bytes: usize) -> Result<Vec<u8>> {
        let mut message = Builder::new_default();
        let mut root = message.init_root::<manifest::Builder<'_>>();
        root.set_sequence(self.sequence);
        root.set_next_table_id(self.next_table_id);
        root.set_next_segment_id(self.next_segment_id);
        root.set_first_log(first_log);
        root.set_term(self.term);
        root.set_checksum(self.checksum);
        let version = *self.files.version.lock();
        let has_new_views = self.views.values().any(|(name, sql)| super::view_needs_version_5(name, sql));
        let mut tables = root.reborrow().init_tables(self.tables.len() as u32);
        for (i, table) in self.tables.values().enumerate() {
            write_table(table, tables.reborrow().get(i as u32), run_bytes)?;
            // A backup has no version file, so its tables tell older releases to refuse it.
            if version >= crate::version::NATIVE_VERSION && may_use_native_encodings(&table.def) {
                let required = tables.reborrow().get(i as u32).get_required();
                tables.reborrow().get(i as u32).set_required(required | REQUIRES_NATIVE);
            }
            if has_new_views || version >= crate::version::VERSION_5 {
                let required = tables.reborrow().get(i as u32).get_required();
                tables.reborrow().get(i as u32).set_required(required | REQUIRES_VERSION_5);
            }
        }
        let pending = self.pending()?;
        let mut bodies = root.reborrow().init_pending(pending.len() as u32);
        pending.iter().enumerate().for_each(|(i, body)| bodies.set(i as u32, body));
        let mut views = root.init_views(self.views.len() as u32);
        for (i, (name, sql)) in self.views.values().enumerate() {
            let mut view = views.reborrow().get(i as u32);
            view.set_name(name);
            view.set_sql(sql);
        }
        let message = capnp::serialize::write_message_to_words(&message);
        let mut out = MAGIC.to_vec();
        out.extend(VERSION.to_le_bytes());
        out.extend([0; 4]);
        out.extend((message.len() as u64).to_le_bytes());
        out.extend(message);
        out.extend(checksum(&out).to_le_bytes());
        Ok(out)
    }

    pub(crate) fn decode(bytes: &[u8], files: &Arc<Files>) -> std::result::Result<(Catalog, u64), String> {
        let number = |at: usize| bytes.get(at..at + 8).and_then(|b| b.try_into().ok()).map_or(0, u64::from_le_bytes);
        let end = bytes.len().checked_sub(8).filter(|end| *end >= HEADER).ok_or("it is truncated")?;
        if bytes[..8] != MAGIC {
            return Err("it is not a manifest".into());
        }
        if checksum(&bytes[..end]) != number(end) || number(16) != (end - HEADER) as u64 {
            return Err("it does not match its checksum".into());
        }
        if bytes[8..12] != VERSION.to_le_bytes() {
            return Err("unsupported version".into());
        }
        let damaged = |e: capnp::Error| format!("it cannot be read ({e})");
        let mut options = ReaderOptions::new();
        options.traversal_limit_in_words(Some(bytes.len().saturating_mul(2)));
        let message = capnp::serialize::read_message(&bytes[HEADER..end], options).map_err(damaged)?;
        let from = message.get_root::<manifest::Reader<'_>>().map_err(damaged)?;
        let mut catalog = Catalog::new(Arc::clone(files));
        catalog.sequence = from.get_sequence();
        (catalog.term, catalog.checksum) = (from.get_term(), from.get_checksum());
        for table in from.get_tables().map_err(damaged)? {
            let table = read_table(table, files).map_err(damaged)??;
            catalog.tables.insert(Arc::new(table));
        }
        for view in from.get_views().map_err(damaged)? {
            let text = |t: capnp::Result<capnp::text::Reader<'_>>| t.and_then(|t| Ok(t.to_string()?)).map_err(damaged);
            let name = text(view.get_name())?;
            Arc::make_mut(&mut catalog.views).insert(name.to_lowercase(), (name, text(view.get_sql())?));
        }
        for body in from.get_pending().map_err(damaged)? {
            for change in log::decode_changes(body.map_err(damaged)?)? {
                catalog.apply(&change).map_err(|e| format!("a prepared transaction cannot be read ({e})"))?;
            }
        }
        (catalog.next_table_id, catalog.next_segment_id) = (from.get_next_table_id(), from.get_next_segment_id());
        (catalog.definitions, catalog.stored) = (0, 0);
        Ok((catalog, from.get_first_log()))
    }
}

/// Whether the segments of a table may use the encodings of format version 4 although its definition does not require them.
fn may_use_native_encodings(def: &TableDef) -> bool {
    def.columns.iter().any(|column| column.is_json() || column.is_uuid())
}

fn write_table(from: &Table, mut to: table::Builder<'_>, run_bytes: usize) -> Result<()> {
    to.set_id(from.id);
    write_definition(&from.def, to.reborrow());
    let mut partitions = to.init_partitions(from.partitions.len() as u32);
    for (i, partition) in from.partitions.iter().enumerate() {
        let mut out = partitions.reborrow().get(i as u32);
        let mut segments = out.reborrow().init_segments(partition.segments.len() as u32);
        for (j, stored) in partition.segments.iter().enumerate() {
            write_entry(&SegmentEntry::of_stored(stored), segments.reborrow().get(j as u32));
        }
        let memory = &partition.memory;
        out.set_first_row(memory.first());
        let deleted = memory.deleted();
        if !deleted.is_empty() {
            out.set_deleted(&treemap_bytes(&deleted));
        }
        let runs: Vec<Vec<ArrayRef>> = memory.runs().iter().flat_map(|run| cut(&run.columns, run_bytes)).collect();
        let mut out = out.init_memory(runs.len() as u32);
        for (j, run) in runs.iter().enumerate() {
            let rows = write_rows(run)?;
            if rows.len() > MAX_LIST_BYTES {
                let what = format!("an in-memory row of {} bytes exceeds the manifest limit of {MAX_LIST_BYTES}", rows.len());
                return Err(Error::Invalid(format!("table '{}': {what}; flush the table", from.def.name)));
            }
            out.reborrow().get(j as u32).set_rows(&rows);
        }
    }
    Ok(())
}

/// Splits rows into pieces of at most `most_bytes`.
fn cut(columns: &[ArrayRef], most_bytes: usize) -> impl Iterator<Item = Vec<ArrayRef>> {
    pieces(columns, usize::MAX, most_bytes).into_iter().map(|rows| slices(columns, &rows))
}

/// The outer error is the message's, the inner one the content's.
fn read_table(from: table::Reader<'_>, files: &Arc<Files>) -> capnp::Result<std::result::Result<Table, String>> {
    let def = match read_definition(from, from.get_partitions()?.len())? {
        Ok(def) => def,
        Err(what) => return Ok(Err(what)),
    };
    let (def, mut partitions) = (Arc::new(def), Vec::new());
    for (number, partition) in from.get_partitions()?.iter().enumerate() {
        match read_partition(partition, &def, files, (from.get_id(), number))? {
            Ok(partition) => partitions.push(Arc::new(partition)),
            Err(what) => return Ok(Err(what)),
        }
    }
    if partitions.is_empty() {
        return Ok(Err(format!("table '{}' has no partition", def.name)));
    }
    Ok(Ok(Table::new(from.get_id(), def, partitions)))
}

fn read_partition(
    from: partition::Reader<'_>,
    def: &Arc<TableDef>,
    files: &Arc<Files>,
    (table, number): (u64, usize),
) -> capnp::Result<std::result::Result<Partition, String>> {
    let mut partition = Partition { memory: MemoryRows::starting_at(from.get_first_row()), ..Partition::default() };
    for entry in from.get_segments()? {
        match read_entry(entry)? {
            Ok(entry) => partition.segments.push(files.stored(def, (table, number), &entry, &[&partition])),
            Err(what) => return Ok(Err(format!("table '{}': {what}", def.name))),
        }
    }
    for run in from.get_memory()? {
        let rows = InsertedRows::stored(run.get_rows()?, run.get_batch()?, run.get_body()?).columns(def);
        if let Err(what) = rows.and_then(|rows| partition.memory.push(rows).map_err(|e| e.to_string())) {
            return Ok(Err(format!("table '{}': {what}", def.name)));
        }
    }
    if let bytes @ [_, ..] = from.get_deleted()? {
        let Ok(deleted) = RoaringTreemap::deserialize_from(bytes) else {
            return Ok(Err(format!("table '{}': deleted rows cannot be read", def.name)));
        };
        let here = partition.memory.first()..partition.memory.next();
        partition.memory.delete(deleted.iter().filter(|number| here.contains(number)));
    }
    Ok(Ok(partition))
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;
    use arrow::datatypes::DataType;

    use super::*;
    use crate::definition::{BitmapIndex, ColumnDef};
    use crate::disk::LocalDisk;
    use crate::log::Change;

    #[test]
    fn tables_require_the_version_of_the_views() {
        let mut catalog = Catalog::new(Arc::new(Files::new(Arc::new(LocalDisk), "nowhere".into())));
        let (name, ty, sql_type) = ("c".into(), DataType::Utf8View, "TEXT".into());
        let columns = vec![ColumnDef { name, ty, nullable: true, bitmap_index: BitmapIndex::Auto, sql_type }];
        let def = Arc::new(TableDef { name: "t".into(), columns, partitions: 1, ..TableDef::default() });
        catalog.apply(&Change::CreateTable { id: 0, def }).unwrap();
        catalog.apply(&Change::CreateView { name: "v".into(), sql: "SELECT 'a' COLLATE utf8mb4_bin_v2".into() }).unwrap();
        let bytes = catalog.encode(1).unwrap();
        let message = capnp::serialize::read_message(&bytes[HEADER..], ReaderOptions::new()).unwrap();
        let tables = message.get_root::<manifest::Reader<'_>>().unwrap().get_tables().unwrap();
        assert_eq!(tables.get(0).get_required(), REQUIRES_VERSION_5);
    }

    #[test]
    fn runs_that_are_too_large_for_a_list_are_written_in_pieces() {
        let files = Arc::new(Files::new(Arc::new(LocalDisk), "nowhere".into()));
        let (name, ty, sql_type) = ("c".into(), DataType::Utf8View, "TEXT".into());
        let columns = vec![ColumnDef { name, ty, nullable: true, bitmap_index: BitmapIndex::Auto, sql_type }];
        let def = Arc::new(TableDef { name: "t".into(), columns, partitions: 1, ..TableDef::default() });
        let texts = StringViewArray::from_iter_values((0..100).map(|i| i.to_string().repeat(20)));
        let rows: Arc<[ArrayRef]> = Arc::new([Arc::new(texts)]);
        let mut catalog = Catalog::new(Arc::clone(&files));
        catalog.apply(&Change::CreateTable { id: 0, def }).expect("made");
        let inserted = InsertedRows::new(Arc::clone(&rows)).expect("encoded");
        catalog.apply(&Change::Insert { table: 0, partition: 0, rows: inserted }).expect("inserted");
        let whole = catalog.encode(1).expect("encoded").len();
        for most in [1, 1000] {
            let manifest = catalog.encode_in(1, most).expect("encoded");
            assert!(manifest.len() > whole);
            let (read, _) = Catalog::decode(&manifest, &files).expect("decoded");
            let memory = &read.named("t").unwrap().partitions[0].memory;
            assert_eq!((&*memory.live(u64::MAX).expect("live").0, memory.next()), (&*rows, 100));
        }
    }
}
