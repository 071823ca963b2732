//! The tables of a database as one query sees them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::{Snapshot, Table, TableDef};
use stoa_plan::Query;
use stoa_plan::codec::TableSummary;
use stoa_rpc::{Failure, FailureKind, Result};

use crate::transaction::Part;
use crate::whole::WholeTables;

/// Where a query finds the tables of a data directory.
enum Source {
    /// The snapshot of its timestamp.
    Committed(Snapshot),
    /// What its transaction sees.
    Changed(Arc<Part>),
}

impl Source {
    fn table(&self, name: &str) -> stoa_columnstore::Result<Option<Arc<Table>>> {
        match self {
            Source::Committed(snapshot) => Ok(snapshot.table(name)),
            Source::Changed(part) => part.table(name),
        }
    }

    fn names(&self) -> Vec<String> {
        match self {
            Source::Committed(snapshot) => snapshot.tables().iter().map(|t| t.name().to_owned()).collect(),
            Source::Changed(_) => vec![],
        }
    }
}

/// See the module. Every table is opened once, and stays as it was then.
pub(crate) struct Tables {
    reference: Source,
    partitions: Vec<Source>,
    ordinals: Vec<u32>,
    seen: Mutex<HashMap<String, Arc<Table>>>,
    /// The database, and its tables of other queries; a transaction has its own.
    whole: Option<(String, Arc<WholeTables>)>,
}

impl Tables {
    /// The tables in snapshots of some partitions. `whole`: the name of the database, and its tables of other queries.
    pub fn committed(
        reference: Snapshot,
        partitions: Vec<Snapshot>,
        ordinals: &[u32],
        whole: (String, Arc<WholeTables>),
    ) -> Tables {
        let partitions = partitions.into_iter().map(Source::Committed).collect();
        let (reference, ordinals) = (Source::Committed(reference), ordinals.to_vec());
        Tables { reference, partitions, ordinals, seen: Mutex::default(), whole: Some(whole) }
    }

    /// The tables as a transaction sees them, over some of its partitions.
    pub fn seen_by(reference: &Arc<Part>, partitions: &BTreeMap<u32, Arc<Part>>, ordinals: &[u32]) -> Result<Tables> {
        let missing = || Failure::new(FailureKind::Fatal, "a query reads a partition that is not in its transaction");
        let partition = |ordinal| partitions.get(ordinal).cloned().map(Source::Changed).ok_or_else(missing);
        let partitions = ordinals.iter().map(partition).collect::<Result<_>>()?;
        let reference = Source::Changed(reference.clone());
        Ok(Tables { reference, partitions, ordinals: ordinals.to_vec(), seen: Mutex::default(), whole: None })
    }

    /// A table over all partitions, or the whole REFERENCE table.
    pub fn table(&self, name: &str) -> stoa_columnstore::Result<Arc<Table>> {
        let key = name.to_lowercase();
        let mut seen = self.seen.lock();
        if let Some(table) = seen.get(&key) {
            return Ok(table.clone());
        }
        let table = match self.reference.table(name)? {
            Some(table) => table,
            None => self.over_partitions(&key, name)?,
        };
        seen.insert(key, table.clone());
        Ok(table)
    }

    /// Waits for the prepared transactions on the tables of a plan, so that no worker does.
    pub fn settle(&self, plan: &Query) -> Result<()> {
        for source in self.partitions.iter().chain([&self.reference]) {
            if let Source::Changed(part) = source {
                plan.scans().into_iter().try_for_each(|scan| part.table(&scan.table).map(drop))?;
            }
        }
        Ok(())
    }

    fn over_partitions(&self, key: &str, name: &str) -> stoa_columnstore::Result<Arc<Table>> {
        let missing = || stoa_columnstore::Error::NoSuchTable(name.to_owned());
        let parts: Vec<Arc<Table>> = self
            .partitions
            .iter()
            .map(|source| source.table(name)?.ok_or_else(missing))
            .collect::<stoa_columnstore::Result<_>>()?;
        let make = || assemble(&parts, &self.ordinals, name);
        match &self.whole {
            Some((database, tables)) => tables.get((database.clone(), key.to_owned(), self.ordinals.clone()), &parts, make),
            None => Ok(Arc::new(make()?)),
        }
    }

    /// Every table over the partitions; `reference`: the REFERENCE tables too.
    pub fn all(&self, reference: bool) -> stoa_columnstore::Result<Vec<Arc<Table>>> {
        let some = self.partitions.first().into_iter().chain(reference.then_some(&self.reference));
        some.flat_map(Source::names).map(|name| self.table(&name)).collect()
    }

    /// What the optimizer asks for, of the named tables that are here; without names, of all.
    pub fn summaries(&self, names: &[String]) -> Vec<TableSummary> {
        let some = self.partitions.first().into_iter().chain([&self.reference]);
        let names: Vec<String> = if names.is_empty() { some.flat_map(Source::names).collect() } else { names.to_vec() };
        let summary = |name: String| {
            let table = self.table(&name).ok()?;
            let sketches = table.coarse_sketches().iter().map(|sketch| sketch.0.clone()).collect();
            let statistics = stoa_exec::table_statistics(&table);
            Some(TableSummary { name, bytes: table.bytes_on_disk(), statistics, sketches })
        };
        names.into_iter().filter_map(summary).collect()
    }
}

impl stoa_exec::Storage for Tables {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<Table>> {
        Ok(Tables::table(self, name)?)
    }
}

/// The partitions of a table as one.
fn assemble(tables: &[Arc<Table>], ordinals: &[u32], name: &str) -> stoa_columnstore::Result<Table> {
    let first = tables.first().ok_or_else(|| stoa_columnstore::Error::NoSuchTable(name.to_owned()))?;
    // Some partitions may have been altered before others.
    tables.iter().try_for_each(|table| table.def.check_revision(first.def.revision()))?;
    let partitions: Vec<_> = tables.iter().flat_map(|t| t.partitions.iter().cloned()).collect();
    let def = TableDef { partitions: partitions.len() as u32, ..TableDef::clone(&first.def) };
    Ok(Table::of_partitions(Arc::new(def), partitions, ordinals.to_vec()).recording_for(tables))
}
