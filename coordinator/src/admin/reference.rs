//! REFERENCE tables for a leaf that joins, or has missed changes of them.
//!
//! The tables cannot be changed while they are copied. The catalog has that first, together with another version of their definitions. Then
//! all leaves with these tables get that version: from there on they refuse rows of the one before, and the copy reads everything that was
//! committed. The leaf is online when changes go on.
//!
//! The old rows of the leaf stay until the new ones have come: if all leaves that missed nothing are lost for good, the one that missed least
//! has the newest rows.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use stoa_catalog::{Catalog, Command, Database, Definition, Leaf, NodeId};
use stoa_columnstore::{TableDef, decode_definition, encode_definition};
use stoa_engine::{Error, Result, RetryLimit, Session};
use stoa_exec::CancelToken;
use stoa_rpc::ipc::{one_chunk, write_chunks};
use stoa_rpc::leaf::{Change, LeafService, NumberedRows, REFERENCE, TransactionSetup};
use stoa_rpc::replication::Holdings;
use stoa_rpc::{Cause, FailureKind};
use stoa_sql::quote_identifier;

use super::moves::is_online;
use super::{ClusterAdmin, send_changes};
use crate::cluster::{Cluster, Shared};

/// For how long a table is read again when leaves fail: others may be needed that cannot come back meanwhile.
const READ_AGAIN: RetryLimit = RetryLimit(Duration::from_secs(3));

/// Where the REFERENCE tables for a leaf come from.
enum Source {
    Others,
    /// It has all that there is.
    Itself,
}

impl ClusterAdmin {
    /// Gives a leaf that is behind the REFERENCE tables of all databases. They are not changed any more when this returns, until it takes
    /// part.
    pub(super) fn give_reference(&self, shared: &Shared, address: &str) -> Result<()> {
        let (catalog, leaf) = (self.catalog(), self.leaves.leaf(address)?);
        for name in catalog.databases.keys() {
            leaf.change(Change::CreatePartitions { database: name.clone(), ordinals: vec![] })?;
        }
        let source = self.source(&catalog, address)?;
        if matches!(source, Source::Others)
            && let Some(locked) = catalog.databases.values().flat_map(reference_tables).find(|table| table.is_locked())
        {
            return Err(Error::retryable(format!("REFERENCE table '{}' is being altered", locked.name)));
        }
        self.decide(&Command::Receive { address: address.to_owned() })?;
        let given = match source {
            Source::Others => self.give_held(shared, address, &*leaf).map_err(not_for_long),
            Source::Itself => Ok(()),
        };
        if given.is_err() {
            self.decide(&Command::FallBehind { address: address.to_owned() })?;
        }
        given
    }

    /// Every leaf that is online has them all. Without any, those that have missed changes wait for one that has not; if there is none any
    /// more, the one that takes part again first is the one that was online last, and has them.
    fn source(&self, catalog: &Catalog, address: &str) -> Result<Source> {
        if !catalog.databases.values().any(|database| reference_tables(database).next().is_some()) {
            return Ok(Source::Itself);
        }
        if catalog.leaves.values().any(is_online) {
            return Ok(Source::Others);
        }
        let wait = |other: &Leaf| {
            let what = format!("leaf {address} may lack rows of REFERENCE tables that leaf {} has", other.address);
            let way_out = format!("use REMOVE LEAF '{}' FORCE if it is permanently lost", other.address);
            Err(Error::retryable(format!("{what}: bring that leaf online first; {way_out}")))
        };
        if let Some(whole) = catalog.leaves.values().find(|leaf| !leaf.behind) {
            return wait(whole);
        }
        let mut last: Vec<(&NodeId, &Leaf)> = catalog.leaves.iter().collect();
        last.sort_by_key(|(id, leaf)| std::cmp::Reverse((leaf.left, **id)));
        for (_, leaf) in last {
            match self.leaves.leaf(&leaf.address).and_then(|leaf| leaf.holdings()) {
                Ok(held) if !has_tables(catalog, &held) => {}
                Ok(_) if leaf.address == address => {
                    tracing::warn!(
                        leaf = address,
                        "REFERENCE tables are taken from it: no leaf is known to have all of their rows"
                    );
                    return Ok(Source::Itself);
                }
                _ => return wait(leaf),
            }
        }
        Err(Error::Invalid("no leaf has all REFERENCE tables any more: drop them, or restore a backup".into()))
    }

    fn give_held(&self, shared: &Shared, address: &str, leaf: &dyn LeafService) -> Result<()> {
        let shared = &Shared { retry_limit: READ_AGAIN, ..shared.clone() };
        for (name, database) in &self.catalog().databases {
            let cluster = Cluster::internal(name, shared);
            let failed = |table: &TableDef, error: Error| self.after_failed_copy(database, table, &error);
            for table in reference_tables(database) {
                cluster.send_definition(table).or_else(|error| failed(table, error))?;
            }
            if reference_tables(database).next().is_some() {
                self.announce_refill(name, leaf)?;
            }
            for table in reference_tables(database) {
                copy(shared, name, table, (address, leaf)).or_else(|error| failed(table, error))?;
            }
        }
        Ok(())
    }

    /// Succeeds if a leaf can join without a table that could not be copied.
    fn after_failed_copy(&self, database: &Database, table: &TableDef, error: &Error) -> Result<()> {
        let catalog = self.catalog();
        let mut tables = catalog.database(&database.name).into_iter().flat_map(|now| now.tables.values()).map(Definition::table);
        match tables.find(|now| now.name.eq_ignore_ascii_case(&table.name) || now.was_called(&table.name) || now.continues(table))
        {
            None => Ok(()),
            Some(now) if now.version() != table.version() => Err(altered_meanwhile(table)),
            // Dropping a table that no leaf has any more lets leaves join again.
            Some(_) if !is_live(database, table) && error.cause() == Cause::NoTable => Ok(()),
            Some(_) => Err(not_copied(database, table, error)),
        }
    }

    /// Ends the copy of REFERENCE tables that an earlier leader began: changes of them go on.
    pub(crate) fn end_receiving(&self, catalog: &Catalog) -> Result<()> {
        let Some(leaf) = catalog.leaves.values().find(|leaf| leaf.receives) else { return Ok(()) };
        let Some(_giving) = self.giving.try_lock() else { return Ok(()) };
        if self.catalog().leaf(&leaf.address).is_some_and(|(_, leaf)| leaf.receives) {
            self.decide(&Command::FallBehind { address: leaf.address.clone() })?;
        }
        Ok(())
    }
}

pub(super) fn reference_tables(database: &Database) -> impl Iterator<Item = &Arc<TableDef>> {
    database.tables.values().map(Definition::table).filter(|table| table.reference)
}

fn is_live(database: &Database, table: &TableDef) -> bool {
    database.dropped().is_none() && !table.is_dropped()
}

/// Transactions that are about to commit, or in doubt, are not so for long.
pub(super) fn not_for_long(error: Error) -> Error {
    if error.is_conflict() { Error::retryable(error.to_string()) } else { error }
}

fn altered_meanwhile(table: &TableDef) -> Error {
    Error::retryable(format!("table '{}' was altered while it was being copied: try again", table.name))
}

/// Why a leaf does not get a REFERENCE table. If no leaf has it any more, the error stays until an operator acts.
fn not_copied(database: &Database, table: &TableDef, error: &Error) -> Error {
    let what = format!("REFERENCE table '{}' of database '{}' cannot be copied: {error}", table.name, database.name);
    match error {
        error if error.is_retryable() || error.is_altered() => Error::retryable(what),
        Error::Node(failure) if failure.kind == FailureKind::User => Error::Invalid(format!(
            "{what}; if no leaf has it any more, drop it, or drop the database and restore it from a backup"
        )),
        _ => Error::Invalid(what),
    }
}

/// Whether a leaf knows every database, and has every REFERENCE table that there is.
pub(super) fn has_all(catalog: &Catalog, held: &Holdings) -> bool {
    let knows = |name: &String| held.copies.iter().any(|copy| (&copy.database, copy.ordinal) == (name, REFERENCE));
    catalog.databases.keys().all(knows) && has_tables(catalog, held)
}

/// Whether a leaf has every REFERENCE table outside the recycle bin.
fn has_tables(catalog: &Catalog, held: &Holdings) -> bool {
    holds(catalog, held, is_live)
}

/// Whether a leaf has every REFERENCE table in the recycle bin.
pub(super) fn has_dropped(catalog: &Catalog, held: &Holdings) -> bool {
    holds(catalog, held, |database, table| !is_live(database, table))
}

/// Whether a table on a leaf is this one, possibly from before it was published or dropped.
pub(super) fn is_same_table(def: &TableDef, held: &TableDef) -> bool {
    def.continues(held) || (def.is_dropped() && def.was_called(&held.name))
}

fn holds(catalog: &Catalog, held: &Holdings, is_wanted: fn(&Database, &TableDef) -> bool) -> bool {
    catalog.databases.iter().all(|(name, database)| {
        let copies = held.copies.iter().filter(|copy| (&copy.database, copy.ordinal) == (name, REFERENCE));
        let there = copies.flat_map(|copy| &copy.tables).filter_map(|table| decode_definition(table).ok());
        let there: Vec<TableDef> = there.collect();
        let is_held =
            |def: &TableDef, held: &TableDef| is_same_table(def, held) || held.name.to_lowercase() == def.name.to_lowercase();
        reference_tables(database).filter(|def| is_wanted(database, def)).all(|def| there.iter().any(|held| is_held(def, held)))
    })
}

/// Gives a leaf a REFERENCE table with its rows, instead of those that it may have.
///
/// What an earlier try sent may arrive late, that of a coordinator too which led before. Each try is of a later version of the table: the
/// leaf has that first, and refuses what is of another one.
fn copy(shared: &Shared, database: &str, def: &TableDef, (address, leaf): (&str, &dyn LeafService)) -> Result<()> {
    let session = Session::new(Arc::new(Cluster::internal(database, shared)));
    let all = session.query(&format!("SELECT * FROM {}", quote_identifier(&def.name)), &CancelToken::default())?;
    let now = shared.admin.database(database)?.tables.get(&def.name.to_lowercase()).map(|now| now.version());
    if now != Some(def.version()) {
        return Err(altered_meanwhile(def));
    }
    // What is in doubt there would keep the table, and is in the rows that it gets if it was committed.
    for one in leaf.in_doubt()?.iter().filter(|one| (one.database.as_str(), one.ordinal) == (database, REFERENCE)) {
        leaf.resolve(database, REFERENCE, one.transaction, None)?;
    }
    define(shared, database, def, (address, leaf))?;
    let emptied = leaf.begin_transaction(TransactionSetup {
        transaction: shared.numbers.next(shared.admin.node()),
        database: database.to_owned(),
        address: address.to_owned(),
        ordinals: vec![],
        timestamp: 0,
        freshness: Default::default(),
        blind: false,
    })?;
    // No rows, but of this version.
    let chunk = one_chunk(&def.marked(&RecordBatch::new_empty(def.schema()))?)?;
    emptied.insert(&def.name, REFERENCE, NumberedRows { chunk, numbers: vec![] })?;
    emptied.truncate(&def.name, REFERENCE)?;
    emptied.commit(REFERENCE, false, 0)?;
    let mut load = leaf.load(database, &def.name, REFERENCE)?;
    let rows = all.batches.iter().map(|batch| Ok(def.marked(batch)?)).collect::<Result<Vec<_>>>()?;
    write_chunks(&rows, &mut |chunk| load.write(chunk, None))?;
    load.prepare()?;
    load.commit()?;
    Ok(())
}

/// The leaf has a table of this version, or of a later one; what is in it does not matter.
fn define(shared: &Shared, database: &str, def: &TableDef, (address, leaf): (&str, &dyn LeafService)) -> Result<()> {
    let (database, definition) = (database.to_owned(), encode_definition(def));
    match leaf.change(Change::AlterTable { database: database.clone(), definition: definition.clone() }) {
        Err(failure) if failure.kind == FailureKind::User => {
            // It has none of that name, or one that was dropped.
            let drop = Change::DropTable { database: database.clone(), table: def.name.clone() };
            Ok(send_changes(&shared.admin, (address, leaf), &[drop, Change::CreateTable { database, definition }])?)
        }
        done => Ok(done?),
    }
}
