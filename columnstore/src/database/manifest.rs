//! The manifest: a checkpoint of the state at an LSN. The log has the later changes, until the next manifest replaces both.
//!
//! ```text
//! magic "STOAMANI", u32 version, u32 zero, u64 length of the message, the message, u64 checksum of all before
//! ```

use std::sync::Arc;

use arrow::array::ArrayRef;
use capnp::message::{Builder, ReaderOptions};
use roaring::{RoaringBitmap, RoaringTreemap};
use stoa_schema::manifest_capnp::{self, check, column, manifest, partition, table, unique_key};

use crate::alter::{Layout, StoredColumn};
use crate::checksum::checksum;
use crate::computed::{Check, Computed};
use crate::database::catalog::{Catalog, Files};
use crate::definition::{BitmapIndex, ColumnDef, TableDef, UniqueKey};
use crate::encoding::write_rows;
use crate::log::{self, InsertedRows, MAX_LIST_BYTES, SegmentEntry, read_entry, treemap_bytes, write_entry};
use crate::memory::MemoryRows;
use crate::schema_change::TableState;
use crate::segment::{corrupt, io_error};
use crate::sizes::{pieces, slices};
use crate::table::{Partition, Table};
use crate::types::{read_type, write_type};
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
        let Files { disk, root } = &*self.files;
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
        let mut tables = root.reborrow().init_tables(self.tables.len() as u32);
        for (i, table) in self.tables.values().enumerate() {
            write_table(table, tables.reborrow().get(i as u32), run_bytes)?;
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
            catalog.tables.insert(table.name().to_lowercase(), Arc::new(table));
        }
        for view in from.get_views().map_err(damaged)? {
            let text = |t: capnp::Result<capnp::text::Reader<'_>>| t.and_then(|t| Ok(t.to_string()?)).map_err(damaged);
            let name = text(view.get_name())?;
            catalog.views.insert(name.to_lowercase(), (name, text(view.get_sql())?));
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

/// The message of a table's definition, which [`decode_definition`] reads.
#[must_use]
pub fn encode_definition(def: &TableDef) -> Vec<u8> {
    let mut message = Builder::new_default();
    write_definition(def, message.init_root::<table::Builder<'_>>());
    capnp::serialize::write_message_to_words(&message)
}

/// The definition of a message, checked; its number of partitions is 0.
///
/// # Errors
/// [`Error::Invalid`] if the bytes are none, or no such table can be stored.
pub fn decode_definition(bytes: &[u8]) -> Result<TableDef> {
    let invalid = |e: capnp::Error| Error::Invalid(format!("a table's definition cannot be read ({e})"));
    let mut options = ReaderOptions::new();
    options.traversal_limit_in_words(Some(bytes.len().saturating_mul(2)));
    let message = capnp::serialize::read_message(bytes, options).map_err(invalid)?;
    let from = message.get_root::<table::Reader<'_>>().map_err(invalid)?;
    let def = read_definition(from, 0).map_err(invalid)?.map_err(Error::Invalid)?;
    Ok(def)
}

pub(crate) fn write_definition(def: &TableDef, mut to: table::Builder<'_>) {
    to.set_name(&def.name);
    to.set_reference(def.reference);
    to.set_next_column(def.layout.next);
    to.set_version(def.layout.version);
    to.set_identity(def.layout.identity);
    to.set_state(stored_state(def.layout.state));
    let former = &def.layout.former_names;
    if !former.is_empty() {
        let mut names = to.reborrow().init_former_names(former.len() as u32);
        former.iter().enumerate().for_each(|(i, name)| names.set(i as u32, name.as_str()));
    }
    let extended = def.has_rules();
    let mut columns = to.reborrow().init_columns(def.columns.len() as u32);
    for (i, column) in def.columns.iter().enumerate() {
        let mut out = columns.reborrow().get(i as u32);
        out.set_name(&column.name);
        write_type(&column.ty, out.reborrow().init_type());
        out.set_nullable(column.nullable);
        out.set_sql_type(&column.sql_type);
        let index = match column.bitmap_index {
            BitmapIndex::Auto => manifest_capnp::BitmapIndex::Auto,
            BitmapIndex::Declared => manifest_capnp::BitmapIndex::Declared,
            BitmapIndex::None => manifest_capnp::BitmapIndex::None,
        };
        out.set_bitmap_index(if extended { manifest_capnp::BitmapIndex::Extended } else { index });
        out.set_index(if extended { index } else { manifest_capnp::BitmapIndex::Auto });
        if let Some(StoredColumn { number, initial, computed, nested_type }) = def.layout.columns.get(i) {
            out.set_number(*number);
            nested_type.iter().for_each(|declared| out.set_nested_type(declared));
            initial.iter().for_each(|blob| out.set_initial(blob));
            if let Some(computed) = computed {
                let (kind, expression) = computed.stored();
                out.set_computed(kind);
                out.set_expression(expression);
            }
        }
    }
    let mut checks = to.reborrow().init_checks(def.checks.len() as u32);
    for (i, check) in def.checks.iter().enumerate() {
        let mut out = checks.reborrow().get(i as u32);
        out.set_name(&check.name);
        out.set_condition(&check.condition);
    }
    let mut shard_key = to.reborrow().init_shard_key(def.shard_key.len() as u32);
    def.shard_key.iter().enumerate().for_each(|(i, ordinal)| shard_key.set(i as u32, *ordinal));
    let mut sort_key = to.reborrow().init_sort_key(def.sort_key.len() as u32);
    def.sort_key.iter().enumerate().for_each(|(i, ordinal)| sort_key.set(i as u32, *ordinal));
    let mut keys = to.init_unique_keys(def.unique_keys.len() as u32);
    for (i, key) in def.unique_keys.iter().enumerate() {
        let mut out = keys.reborrow().get(i as u32);
        out.set_name(&key.name);
        let mut columns = out.init_columns(key.columns.len() as u32);
        key.columns.iter().enumerate().for_each(|(i, ordinal)| columns.set(i as u32, *ordinal));
    }
}

fn stored_state(state: TableState) -> manifest_capnp::TableState {
    match state {
        TableState::Live => manifest_capnp::TableState::Live,
        TableState::Staged => manifest_capnp::TableState::Staged,
        TableState::Locked => manifest_capnp::TableState::Locked,
        TableState::Renaming => manifest_capnp::TableState::Renaming,
    }
}

fn read_state(state: manifest_capnp::TableState) -> TableState {
    match state {
        manifest_capnp::TableState::Live => TableState::Live,
        manifest_capnp::TableState::Staged => TableState::Staged,
        manifest_capnp::TableState::Locked => TableState::Locked,
        manifest_capnp::TableState::Renaming => TableState::Renaming,
    }
}

fn write_table(from: &Table, mut to: table::Builder<'_>, run_bytes: usize) -> Result<()> {
    to.set_id(from.id);
    write_definition(&from.def, to.reborrow());
    let mut partitions = to.init_partitions(from.partitions.len() as u32);
    for (i, partition) in from.partitions.iter().enumerate() {
        let mut out = partitions.reborrow().get(i as u32);
        let mut segments = out.reborrow().init_segments(partition.segments.len() as u32);
        for (j, stored) in partition.segments.iter().enumerate() {
            let deleted = stored.deleted.as_ref().map(|deleted| RoaringBitmap::clone(deleted)).unwrap_or_default();
            write_entry(&SegmentEntry::of(&stored.segment, deleted), segments.reborrow().get(j as u32));
        }
        let memory = &partition.memory;
        out.set_first_row(memory.first());
        if !memory.deleted().is_empty() {
            out.set_deleted(&treemap_bytes(memory.deleted()));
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

fn read_key(from: unique_key::Reader<'_>) -> capnp::Result<UniqueKey> {
    Ok(UniqueKey { name: from.get_name()?.to_string()?, columns: from.get_columns()?.iter().collect() })
}

fn read_check(from: check::Reader<'_>) -> capnp::Result<Check> {
    Ok(Check { name: from.get_name()?.to_string()?, condition: from.get_condition()?.to_string()? })
}

fn read_index(from: column::Reader<'_>) -> capnp::Result<BitmapIndex> {
    let index = match from.get_bitmap_index()? {
        manifest_capnp::BitmapIndex::Extended => from.get_index()?,
        index => index,
    };
    Ok(match index {
        manifest_capnp::BitmapIndex::Auto | manifest_capnp::BitmapIndex::Extended => BitmapIndex::Auto,
        manifest_capnp::BitmapIndex::Declared => BitmapIndex::Declared,
        manifest_capnp::BitmapIndex::None => BitmapIndex::None,
    })
}

/// The outer error is the message's, the inner one the content's.
pub(crate) fn read_definition(from: table::Reader<'_>, partitions: u32) -> capnp::Result<std::result::Result<TableDef, String>> {
    if from.get_required() != 0 {
        return Ok(Err(format!("table '{}' needs a later version of Stoa", from.get_name()?.to_string()?)));
    }
    let mut columns = Vec::new();
    let former_names =
        from.get_former_names()?.iter().map(|name| Ok(name?.to_string()?)).collect::<capnp::Result<Vec<String>>>()?;
    let (state, identity) = (read_state(from.get_state()?), from.get_identity());
    let mut layout =
        Layout { columns: vec![], next: from.get_next_column(), version: from.get_version(), former_names, state, identity };
    for column in from.get_columns()? {
        let ty = match read_type(column.get_type()?) {
            Ok(ty) => ty,
            Err(what) => return Ok(Err(what)),
        };
        columns.push(ColumnDef {
            name: column.get_name()?.to_string()?,
            ty,
            nullable: column.get_nullable(),
            bitmap_index: read_index(column)?,
            sql_type: column.get_sql_type()?.to_string()?,
        });
        if layout.next > 0 {
            let initial = column.get_initial()?;
            let initial = (!initial.is_empty()).then(|| initial.into());
            let computed = Computed::read(column.get_computed()?, column.get_expression()?.to_string()?);
            let nested_type = Some(column.get_nested_type()?.to_string()?).filter(|declared| !declared.is_empty());
            layout.columns.push(StoredColumn { number: column.get_number(), initial, computed, nested_type });
        }
    }
    let def = TableDef {
        name: from.get_name()?.to_string()?,
        columns,
        shard_key: from.get_shard_key()?.iter().collect(),
        sort_key: from.get_sort_key()?.iter().collect(),
        unique_keys: from.get_unique_keys()?.iter().map(read_key).collect::<capnp::Result<_>>()?,
        checks: from.get_checks()?.iter().map(read_check).collect::<capnp::Result<_>>()?,
        reference: from.get_reference(),
        partitions,
        layout,
    };
    Ok(def.check().map(|()| def).map_err(|e| e.to_string()))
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
            Ok(entry) => partition.segments.push(files.stored(def, table, number, &entry)),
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
    use crate::disk::LocalDisk;
    use crate::log::Change;

    #[test]
    fn runs_that_are_too_large_for_a_list_are_written_in_pieces() {
        let files = Arc::new(Files { disk: Arc::new(LocalDisk), root: "nowhere".into() });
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
            let memory = &read.tables["t"].partitions[0].memory;
            assert_eq!((&*memory.live(u64::MAX).expect("live").0, memory.next()), (&*rows, 100));
        }
    }
}
