//! The content of a log record: changes, in memory and as a Cap'n Proto message.

use std::sync::Arc;

use capnp::message::{Builder, HeapAllocator, ReaderOptions};
use roaring::RoaringTreemap;
use stoa_schema::log_capnp::{change, outcome, prepared, record};

use super::inserted_rows::InsertedRows;
use super::segment_entry::{SegmentEntry, read_entry, write_entry};
use crate::definition::TableDef;
use crate::definition::codec::{read_definition, write_definition};
use crate::{Error, MAX_RECORD_BYTES, Result};

/// Lists of Cap'n Proto, and bytes and texts are such, have fewer than 2^29 elements; a writer of more panics.
pub(crate) const MAX_LIST_BYTES: usize = (1 << 29) - 1;

/// A change of the state of a data directory. Tables are named by their ids.
#[derive(Clone)]
pub(crate) enum Change {
    /// Creates an empty table.
    CreateTable { id: u64, def: Arc<TableDef> },
    /// Drops a table.
    DropTable(u64),
    /// Creates or replaces a view.
    CreateView { name: String, sql: String },
    /// Drops a view.
    DropView(String),
    /// Inserts rows, which are kept in memory.
    Insert { table: u64, partition: usize, rows: InsertedRows },
    /// Adds segments of a load.
    Attach { table: u64, partition: usize, segments: Vec<SegmentEntry> },
    /// Deletes rows. All addresses are of one partition.
    Delete { table: u64, partition: usize, rows: RoaringTreemap },
    /// Replaces rows in memory below a number, and some segments, with new segments: a flush or a merge.
    Rewrite { table: u64, partition: usize, through: u64, removed: Vec<u64>, segments: Vec<SegmentEntry> },
    /// Changes the definition of a table.
    AlterTable { id: u64, def: Arc<TableDef> },
    /// Truncates a table.
    TruncateTable(u64),
    /// Prepares a transaction. Its changes are not of this kind or the next ones.
    Prepare { transaction: u64, decider: u32, changes: Vec<Change> },
    /// Commits or aborts a prepared transaction.
    /// `lazy`: copies may acknowledge it before it is on disk.
    Resolve { transaction: u64, commit: bool, lazy: bool },
    /// Records the decision about a distributed transaction.
    Decide { transaction: u64, commit: bool },
    /// Drops decisions that all participants have applied.
    Forget(Vec<u64>),
}

/// Encodes changes as a message of at most `most` bytes, none of whose lists is too long.
///
/// # Errors
/// [`Error::Invalid`] if they have more.
pub(crate) fn encode_changes(changes: &[Change], most: usize) -> Result<Vec<u8>> {
    let refused = |bytes: usize, most: usize, one: &str| {
        let what = format!("the changes take {bytes} bytes in the log, but the limit for {one} is {most}");
        Err(Error::Invalid(format!("{what}: nothing was changed; change or delete fewer rows at once")))
    };
    let (mut bytes, most) = (0, most.min(MAX_RECORD_BYTES));
    for change in changes {
        let more = bytes_of(change);
        if more > MAX_LIST_BYTES && !matches!(change, Change::Attach { .. } | Change::Rewrite { .. }) {
            return refused(more, MAX_LIST_BYTES, "one partition");
        }
        bytes += more;
    }
    if bytes > most {
        return refused(bytes, most, "one commit");
    }
    // Most are a row or two: their message is one segment of about their size.
    let words = u32::try_from(32 + bytes / 8).unwrap_or(u32::MAX);
    let mut message = Builder::new(HeapAllocator::new().first_segment_words(words));
    encode_list(changes, message.init_root::<record::Builder<'_>>().init_changes(changes.len() as u32));
    Ok(capnp::serialize::write_message_to_words(&message))
}

/// About the bytes of a change in a message, and not less than those of any list in it.
fn bytes_of(change: &Change) -> usize {
    const FIXED: usize = 128;
    let of_segments = |segments: &[SegmentEntry]| segments.iter().map(SegmentEntry::bytes).sum::<usize>();
    let of_definition = |def: &TableDef| {
        let initial = |stored: &crate::definition::alter::StoredColumn| stored.initial.as_ref().map_or(0, |blob| blob.len());
        let columns = def.columns.iter().map(|column| FIXED + column.name.len() + column.sql_type.len()).sum::<usize>();
        let fields = def.columns.iter().flat_map(|column| crate::values::types::descendants(&column.ty));
        let columns = columns
            + fields
                .map(|field| 2 * FIXED + field.name().len() + field.metadata().values().map(String::len).sum::<usize>())
                .sum::<usize>();
        let keys = def.unique_keys.iter().map(|key| FIXED + key.name.len()).sum::<usize>();
        let keys = keys + def.bytes_of_rules();
        def.name.len() + columns + keys + def.layout.columns.iter().map(initial).sum::<usize>() + def.partitions as usize * 48
    };
    FIXED
        + match change {
            Change::CreateTable { def, .. } | Change::AlterTable { def, .. } => of_definition(def),
            Change::CreateView { name, sql } => name.len() + sql.len(),
            Change::DropView(name) => name.len(),
            Change::Insert { rows, .. } => rows.bytes(),
            Change::Attach { segments, .. } => of_segments(segments),
            Change::Delete { rows, .. } => rows.serialized_size(),
            Change::Rewrite { removed, segments, .. } => removed.len() * 8 + of_segments(segments),
            Change::Prepare { changes, .. } => changes.iter().map(bytes_of).sum(),
            Change::Forget(transactions) => transactions.len() * 8,
            Change::DropTable(_) | Change::TruncateTable(_) | Change::Resolve { .. } | Change::Decide { .. } => 0,
        }
}

fn encode_list(changes: &[Change], mut to: capnp::struct_list::Builder<'_, change::Owned>) {
    for (i, change) in changes.iter().enumerate() {
        encode_change(change, to.reborrow().get(i as u32));
    }
}

fn encode_change(change: &Change, mut to: change::Builder<'_>) {
    match change {
        Change::CreateTable { id, def } => {
            let mut table = to.init_create_table();
            table.set_id(*id);
            table.reborrow().init_partitions(def.partitions);
            write_definition(def, table);
        }
        Change::DropTable(id) => to.set_drop_table(*id),
        Change::CreateView { name, sql } => {
            let mut view = to.init_create_view();
            view.set_name(name);
            view.set_sql(sql);
        }
        Change::DropView(name) => to.set_drop_view(name),
        Change::Insert { table, partition, rows } => {
            let mut insert = to.init_insert();
            insert.set_table(*table);
            insert.set_partition(*partition as u32);
            rows.write(insert);
        }
        Change::Attach { table, partition, segments } => {
            let mut attach = to.init_attach();
            attach.set_table(*table);
            attach.set_partition(*partition as u32);
            let mut list = attach.init_segments(segments.len() as u32);
            segments.iter().enumerate().for_each(|(i, entry)| write_entry(entry, list.reborrow().get(i as u32)));
        }
        Change::Delete { table, partition, rows } => {
            let mut delete = to.init_delete();
            delete.set_table(*table);
            delete.set_partition(*partition as u32);
            delete.set_rows(&treemap_bytes(rows));
        }
        Change::Rewrite { table, partition, through, removed, segments } => {
            let mut rewrite = to.init_rewrite();
            rewrite.set_table(*table);
            rewrite.set_partition(*partition as u32);
            rewrite.set_through(*through);
            let mut list = rewrite.reborrow().init_removed(removed.len() as u32);
            removed.iter().enumerate().for_each(|(i, id)| list.set(i as u32, *id));
            let mut list = rewrite.init_segments(segments.len() as u32);
            segments.iter().enumerate().for_each(|(i, entry)| write_entry(entry, list.reborrow().get(i as u32)));
        }
        Change::AlterTable { id, def } => {
            let mut table = to.init_alter_table();
            table.set_id(*id);
            table.reborrow().init_partitions(def.partitions);
            write_definition(def, table);
        }
        Change::TruncateTable(id) => to.set_truncate_table(*id),
        Change::Prepare { .. } | Change::Resolve { .. } | Change::Decide { .. } | Change::Forget(_) => encode_pending(change, to),
    }
}

/// The changes that are about transactions over several directories.
fn encode_pending(change: &Change, mut to: change::Builder<'_>) {
    let outcome = |mut to: outcome::Builder<'_>, transaction: u64, commit: bool| {
        to.set_transaction(transaction);
        to.set_commit(commit);
    };
    match change {
        Change::Prepare { transaction, decider, changes } => {
            let mut prepared = to.init_prepare();
            prepared.set_transaction(*transaction);
            prepared.set_decider(*decider);
            encode_list(changes, prepared.init_changes(changes.len() as u32));
        }
        Change::Resolve { transaction, commit, lazy } => {
            let mut to = to.init_resolve();
            to.set_lazy(*lazy);
            outcome(to, *transaction, *commit);
        }
        Change::Decide { transaction, commit } => outcome(to.init_decide(), *transaction, *commit),
        Change::Forget(transactions) => {
            let mut list = to.reborrow().init_forget(transactions.len() as u32);
            transactions.iter().enumerate().for_each(|(i, id)| list.set(i as u32, *id));
        }
        _ => {}
    }
}

pub(crate) fn treemap_bytes(bitmap: &RoaringTreemap) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(bitmap.serialized_size());
    // Writing to memory does not fail.
    let _ = bitmap.serialize_into(&mut bytes);
    bytes
}

/// Decodes the body of a record; `Err` describes the damage.
pub(crate) fn decode_changes(body: &[u8]) -> std::result::Result<Vec<Change>, String> {
    let damaged = |e: capnp::Error| format!("a record cannot be read ({e})");
    let mut options = ReaderOptions::new();
    options.traversal_limit_in_words(Some(body.len().saturating_mul(2)));
    let message = capnp::serialize::read_message(body, options).map_err(damaged)?;
    let record = message.get_root::<record::Reader<'_>>().map_err(damaged)?;
    record.get_changes().map_err(damaged)?.iter().map(|change| decode_change(change).map_err(damaged)?).collect()
}

/// The outer error is the message's, the inner one the content's.
fn decode_change(from: change::Reader<'_>) -> capnp::Result<std::result::Result<Change, String>> {
    let definition = |table: stoa_schema::manifest_capnp::table::Reader<'_>| {
        let partitions = table.get_partitions()?.len();
        Ok::<_, capnp::Error>((table.get_id(), read_definition(table, partitions)?.map(Arc::new)))
    };
    Ok(Ok(match from.which()? {
        change::CreateTable(table) => match definition(table?)? {
            (id, Ok(def)) => Change::CreateTable { id, def },
            (_, Err(what)) => return Ok(Err(what)),
        },
        change::DropTable(id) => Change::DropTable(id),
        change::CreateView(view) => {
            let view = view?;
            Change::CreateView { name: view.get_name()?.to_string()?, sql: view.get_sql()?.to_string()? }
        }
        change::DropView(name) => Change::DropView(name?.to_string()?),
        change::Insert(rows) => {
            let rows = rows?;
            let (table, partition) = (rows.get_table(), rows.get_partition() as usize);
            Change::Insert { table, partition, rows: InsertedRows::read(rows)? }
        }
        change::Attach(attach) => {
            let attach = attach?;
            let segments = match attach.get_segments()?.iter().map(read_entry).collect::<capnp::Result<_>>()? {
                Ok(segments) => segments,
                Err(what) => return Ok(Err(what)),
            };
            Change::Attach { table: attach.get_table(), partition: attach.get_partition() as usize, segments }
        }
        change::Delete(delete) => {
            let delete = delete?;
            let Ok(rows) = RoaringTreemap::deserialize_from(delete.get_rows()?) else {
                return Ok(Err("deleted rows cannot be read".into()));
            };
            Change::Delete { table: delete.get_table(), partition: delete.get_partition() as usize, rows }
        }
        change::Rewrite(rewrite) => {
            let rewrite = rewrite?;
            let segments = match rewrite.get_segments()?.iter().map(read_entry).collect::<capnp::Result<_>>()? {
                Ok(segments) => segments,
                Err(what) => return Ok(Err(what)),
            };
            let removed = rewrite.get_removed()?.iter().collect();
            let (table, partition) = (rewrite.get_table(), rewrite.get_partition() as usize);
            Change::Rewrite { table, partition, through: rewrite.get_through(), removed, segments }
        }
        change::AlterTable(table) => match definition(table?)? {
            (id, Ok(def)) => Change::AlterTable { id, def },
            (_, Err(what)) => return Ok(Err(what)),
        },
        change::TruncateTable(id) => Change::TruncateTable(id),
        change::Prepare(prepared) => return decode_prepare(prepared?),
        change::Resolve(outcome) => {
            let outcome = outcome?;
            Change::Resolve { transaction: outcome.get_transaction(), commit: outcome.get_commit(), lazy: outcome.get_lazy() }
        }
        change::Decide(outcome) => {
            let outcome = outcome?;
            Change::Decide { transaction: outcome.get_transaction(), commit: outcome.get_commit() }
        }
        change::Forget(transactions) => Change::Forget(transactions?.iter().collect()),
    }))
}

fn decode_prepare(from: prepared::Reader<'_>) -> capnp::Result<std::result::Result<Change, String>> {
    let changes: std::result::Result<Vec<Change>, String> =
        from.get_changes()?.iter().map(decode_prepared).collect::<capnp::Result<_>>()?;
    let (transaction, decider) = (from.get_transaction(), from.get_decider());
    Ok(changes.map(|changes| Change::Prepare { transaction, decider, changes }))
}

/// A change within a prepared transaction.
fn decode_prepared(from: change::Reader<'_>) -> capnp::Result<std::result::Result<Change, String>> {
    match from.which()? {
        change::Prepare(_) | change::Resolve(_) | change::Decide(_) | change::Forget(_) => {
            Ok(Err("nested prepared transaction".into()))
        }
        _ => decode_change(from),
    }
}
