//! Warnings of statements that move copies or remove leaves: partitions without a copy, and leaves without work.

use stoa_catalog::placement::GROUPS;
use stoa_catalog::{Catalog, Database, partitions_are};
use stoa_columnstore::MAX_PARTITIONS;
use stoa_engine::{Error, Result, count};

use super::ClusterAdmin;

/// Partitions of a database that are off line, and what brings them back.
pub(super) fn offline(catalog: &Catalog, database: &Database) -> Option<String> {
    let offline = catalog.offline(database);
    let what = || format!("{} offline: {}", partitions_are(&offline, database.sql_name()), catalog.way_back(database, &offline));
    (!offline.is_empty()).then(what)
}

/// Leaves that a database does not use.
pub(super) fn unused(catalog: &Catalog, database: &Database) -> Option<String> {
    let unused = catalog.unused(database);
    let first = unused.first()?;
    let other = GROUPS.into_iter().find(|group| *group != first.group).unwrap_or_default();
    let addresses: Vec<&str> = unused.iter().map(|leaf| leaf.address.as_str()).collect();
    let (leaves, get) = if addresses.len() == 1 { ("leaf", "has no pair and gets") } else { ("leaves", "have no pairs and get") };
    let way_out = format!("ADD LEAF ... INTO GROUP {other}, and REBALANCE PARTITIONS ON {}", database.sql_name());
    Some(format!("{leaves} {} {get} no partitions of '{}': {way_out}", addresses.join(", "), database.sql_name()))
}

/// Suggests a split if some leaves cannot get a master. Replicas serve no queries.
pub(super) fn split_hint(catalog: &Catalog, database: &Database) -> Option<String> {
    let (leaves, partitions) =
        (catalog.leaves.keys().filter(|leaf| catalog.is_online(**leaf)).count(), database.partitions.len());
    (leaves > partitions && partitions * 2 <= MAX_PARTITIONS as usize).then(|| {
        let (name, partitions) = (database.sql_name(), count(partitions, "partition"));
        format!("'{name}' has {partitions} for {leaves} leaves: run ALTER DATABASE {name} SPLIT PARTITIONS, and rebalance again")
    })
}

impl ClusterAdmin {
    /// The result of REBALANCE, with a hint for each database that has fewer partitions than there are leaves.
    pub(super) fn with_split_hints(&self, done: String, databases: &[String]) -> String {
        let catalog = self.catalog();
        let hints = databases.iter().filter_map(|name| split_hint(&catalog, catalog.database(name).ok()?));
        hints.fold(done, |done, hint| format!("{done}. Hint: {hint}"))
    }

    /// An answer with what else there is to know of these databases.
    pub(super) fn with_unused(&self, done: String, databases: &[String]) -> String {
        let catalog = self.catalog();
        let found = databases.iter().filter_map(|name| catalog.database(name).ok());
        let all = found.filter_map(|database| unused(&catalog, database));
        all.fold(done, |done, warning| format!("{done}. Warning: {warning}"))
    }

    /// The answer to a statement that makes copies. What could not be done is an error, also where everything else was.
    pub(super) fn unless_offline(&self, done: String, databases: &[String]) -> Result<String> {
        let catalog = self.catalog();
        let found = databases.iter().filter_map(|name| catalog.database(name).ok());
        let lost: Vec<String> = found.filter_map(|database| offline(&catalog, database)).collect();
        if lost.is_empty() { Ok(done) } else { Err(Error::Invalid(format!("{}. Of the others: {done}", lost.join("; ")))) }
    }

    /// The answer to a statement that takes a leaf away, with the partitions that are off line since, or lost for good.
    pub(super) fn with_lost(&self, done: String, before: &Catalog) -> String {
        let now = self.catalog();
        let lost = |database: &Database| {
            let were = before.database(&database.name).ok().and_then(|database| offline(before, database));
            offline(&now, database).filter(|are| Some(are) != were.as_ref())
        };
        let all = now.live_databases().map(|(_, database)| database).filter_map(lost);
        all.fold(done, |done, warning| format!("{done}. Warning: {warning}"))
    }
}
