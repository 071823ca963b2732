//! RESTORE of a database on a cluster.
//!
//! The partitions of a cluster's backup are made on the leaves, invisible to queries; the catalog has the database once all of them are
//! there. The rows of a data directory's backup are loaded instead, which needs a database in the catalog. Until it is complete, it is hidden
//! like a dropped one, and the leader purges it if no statement claims it.

use std::collections::BTreeMap;

use stoa_backup::internal::RestoreProgress;
use stoa_catalog::{Catalog, Command, Database, Definition, FeatureLevel};
use stoa_columnstore::TableDef;
use stoa_engine::internal::{BackupDatabase, Restoring, is_empty_database, newer_backup_hint, restore_database, with_accounts};
use stoa_engine::{DEFAULT_DROP_RETENTION, Definitions, Error, Origin, Result, Store, count};
use stoa_exec::CancelToken;
use stoa_plan::names::{DroppedName, LocalName};
use stoa_rpc::backup::BackupPlace;
use stoa_rpc::leaf::{Change, REFERENCE};
use stoa_rpc::{Cause, Failure, FailureKind};

use super::drops::{LeafTickets, drop_database};
use super::moves::is_online;
use super::{ClusterAdmin, freshness, invalid, usual_placement, view};
use crate::CLUSTER;
use crate::cluster::{Cluster, Shared, at, in_parallel};

/// Whether rows of a backup are being loaded into a database, or were when the leader failed.
pub(crate) fn is_being_restored(database: &Database) -> bool {
    database.dropped().is_some_and(|dropped| matches!(LocalName::decode(dropped.name), LocalName::Temporary { .. }))
}

/// The SQL name of such a database. A leader of an older release lets it expire.
fn hidden_name(name: &str) -> String {
    let name = LocalName::Temporary { name: &name.to_lowercase(), tag: "0" }.encode();
    DroppedName { name: &name, id: stoa_backup::now().max(1) * 1000, retention: DEFAULT_DROP_RETENTION.as_secs() }.encode()
}

/// Makes a database `name` of a backup of `database`.
pub(crate) fn restore(
    shared: &Shared,
    (database, name): (&str, &str),
    (restoring, from): (&Restoring<'_>, Origin<'_>),
    accounts: Option<&dyn Store>,
    cancel: &CancelToken,
) -> Result<String> {
    let (admin, place) = (&*shared.admin, &restoring.place);
    let source = BackupDatabase::find(place, from, database, true)?;
    let (exists, target) = (admin.catalog().resolve(name).is_ok(), Cluster::named(name, CLUSTER, shared));
    if exists && (source.is_of_cluster() || !is_empty_database(&target)) {
        let way_out = format!("DROP DATABASE {name}, or RESTORE DATABASE {database} AS another name");
        return Err(Error::Known(Cause::DatabaseExists, format!("database '{name}' already exists: {way_out}")));
    }
    let hints = if source.is_of_cluster() { newer_backup_hint(place, from, &source.backup)? } else { source.remainder() };
    // A new cluster is at level 0 until it gets its first database.
    admin.raise_feature_level();
    if !source.is_of_cluster() {
        admin.catalog().require(FeatureLevel::V1, "restoring the backup of a data directory").map_err(invalid)?;
    }
    if accounts.is_some() {
        admin.catalog().require(FeatureLevel::V2, "RESTORE ... WITH USERS").map_err(invalid)?;
    }
    with_accounts(accounts, (place, from, &source.backup), || {
        let (partitions, redundancy) = match (source.is_of_cluster(), exists) {
            (true, _) => admin.restore_files(&source, name, (from, &restoring.progress), cancel),
            (false, true) => load(admin, &target, &source, name, cancel),
            (false, false) => load_new_database(shared, &source, name, cancel),
        }?;
        freshness::publish(admin);
        Ok(format!("{}: {}, redundancy {redundancy}{hints}", source.summary(name), count(partitions, "partition")))
    })
}

/// Loads a backup into an empty database, whose SQL name is `name`. Returns its partitions and its redundancy.
fn load(
    admin: &ClusterAdmin,
    store: &Cluster,
    source: &BackupDatabase<'_>,
    name: &str,
    cancel: &CancelToken,
) -> Result<(usize, u8)> {
    check_features(&admin.catalog(), &source.definitions)?;
    restore_database(store, source, cancel)?;
    let catalog = admin.catalog();
    let database = catalog.resolve_any(name).map_err(invalid)?;
    if let Some(collation) = source.definitions.collation.clone() {
        admin.change(&Command::SetCollation { database: database.name.clone(), collation })?;
    }
    Ok((database.partitions.len(), database.redundancy))
}

fn load_new_database(shared: &Shared, source: &BackupDatabase<'_>, name: &str, cancel: &CancelToken) -> Result<(usize, u8)> {
    let admin = &*shared.admin;
    let ((stored, _claims), hidden) = (admin.claim_new_database(name)?, hidden_name(name));
    let run = || {
        admin.add_database(&stored, &hidden, 0, 0, false, super::Initial::default())?;
        let layout = load(admin, &Cluster::internal(&stored, shared), source, &hidden, cancel)?;
        // Excludes a purge, which identifies the database by its storage name.
        let _steady = admin.steady();
        admin.change(&Command::RenameDatabase { from: hidden.clone(), to: name.to_owned() }).map(|()| layout)
    };
    // If the purge fails too, recovery repeats it.
    run().inspect_err(|_| drop(admin.purge_database(&hidden)))
}

/// Purges the databases whose restore a crash or an election has interrupted. Only the leader calls it.
pub(crate) fn purge_abandoned_restores(admin: &ClusterAdmin) {
    for database in admin.catalog().databases.values() {
        if is_being_restored(database)
            && !super::is_claimed(admin, &database.name)
            && let Err(error) = admin.purge_database(database.sql_name())
        {
            tracing::debug!(database = database.name, %error, "could not purge an interrupted restore");
        }
    }
}

/// What a restore that failed has left goes; what stays is gone over when a database of that name is made.
fn give_up_on_leaves(admin: &ClusterAdmin, name: &str) {
    drop_database(admin, &online_addresses(&admin.catalog()), name);
}

fn online_addresses(catalog: &Catalog) -> Vec<String> {
    catalog.leaves.values().filter(|leaf| is_online(leaf)).map(|leaf| leaf.address.clone()).collect()
}

impl ClusterAdmin {
    /// Gives the leaves the files of a cluster's backup. Returns the partitions and the redundancy of the database.
    fn restore_files(
        &self,
        source: &BackupDatabase<'_>,
        name: &str,
        (from, progress): (Origin<'_>, &RestoreProgress),
        cancel: &CancelToken,
    ) -> Result<(usize, u8)> {
        let (stored, _claims) = self.claim_new_database(name)?;
        let planned = Database {
            alias: (stored != name).then(|| name.to_owned()),
            ..planned(&self.catalog(), &stored, &source.definitions)?
        };
        let from = BackupPlace { place: from.place.to_owned(), name: source.backup.clone() };
        let made = self
            .make_from(&planned, (&from, progress), cancel)
            .and_then(|addresses| self.show_restored(&planned, &from, addresses));
        let addresses = match made {
            Ok(addresses) => addresses,
            Err(error) => {
                give_up_on_leaves(self, &stored);
                return Err(error);
            }
        };
        self.order(&addresses)?;
        super::wait_for_replicas(self, &stored.to_lowercase());
        Ok((planned.partitions.len(), planned.redundancy))
    }

    /// Makes the partitions of a database on the leaves that are to have them, and the REFERENCE tables on all; which leaves those are.
    fn make_from(&self, planned: &Database, from: (&BackupPlace, &RestoreProgress), cancel: &CancelToken) -> Result<Vec<String>> {
        let catalog = self.catalog();
        let placement = view(&catalog, planned).placement()?;
        let addresses = online_addresses(&catalog);
        let tickets = LeafTickets::take(self, &addresses)?;
        let ordinals = |address: &str| placement.get(address).map_or(&[][..], Vec::as_slice);
        in_parallel(&addresses, |address| self.make_on((address, &tickets), planned, ordinals(address), from, cancel))?;
        Ok(addresses)
    }

    fn make_on(
        &self,
        (address, tickets): (&str, &LeafTickets<'_>),
        planned: &Database,
        ordinals: &[u32],
        (from, progress): (&BackupPlace, &RestoreProgress),
        cancel: &CancelToken,
    ) -> std::result::Result<(), Failure> {
        let (leaf, name) = (self.leaves.leaf(address)?, planned.name.to_lowercase());
        let create = Change::CreatePartitions { database: name.clone(), ordinals: ordinals.to_vec() };
        tickets.send(address, &[Change::DropDatabase(name.clone()), create])?;
        let reference = planned.tables.values().any(|definition| definition.table().reference).then_some(REFERENCE);
        progress.add_total((ordinals.len() + usize::from(reference.is_some())) as u64);
        for ordinal in ordinals.iter().copied().chain(reference) {
            cancel.check().map_err(|e| Failure::new(FailureKind::Cancelled, e.to_string()))?;
            leaf.restore(&name, ordinal, from).map_err(|e| at(address, e))?;
            progress.add_done(1);
        }
        Ok(())
    }

    /// Puts a database into the catalog whose partitions these leaves have; the leaves that have to know of it.
    fn show_restored(&self, planned: &Database, from: &BackupPlace, mut addresses: Vec<String>) -> Result<Vec<String>> {
        let _changing = self.changing.lock();
        // Leaves that came meanwhile have the REFERENCE tables too.
        for address in online_addresses(&self.catalog()) {
            if !addresses.contains(&address) {
                let tickets = LeafTickets::take(self, std::slice::from_ref(&address))?;
                self.make_on((&address, &tickets), planned, &[], (from, &RestoreProgress::default()), &CancelToken::default())?;
                addresses.push(address);
            }
        }
        self.membership.change(&Command::AddDatabase(Box::new(planned.clone())))?;
        Ok(addresses)
    }
}

/// The database that a backup becomes on the leaves that there are.
fn planned(catalog: &Catalog, name: &str, definitions: &Definitions) -> Result<Database> {
    let redundancy = definitions.redundancy.min(catalog.online_groups().max(1));
    let (partitions, placement, asynchronous) = (definitions.partitions, usual_placement(catalog), definitions.asynchronous);
    let mut planned = Catalog::clone(catalog);
    let create = Command::CreateDatabase { name: name.to_owned(), partitions, redundancy, placement, asynchronous };
    planned.apply(&create).map_err(invalid)?;
    let database = planned.database(name).map_err(invalid)?.clone();
    check_features(catalog, definitions)?;
    let collation = definitions.collation.clone();
    let restored = |def: &TableDef| Definition::new(def.clone().restored());
    let tables = definitions.tables.iter().map(|table| (table.table().name.to_lowercase(), restored(table.table())));
    let views = definitions.views.iter().map(|(name, sql)| (name.to_lowercase(), (name.clone(), sql.clone())));
    Ok(Database { tables: tables.collect(), views: views.collect::<BTreeMap<_, _>>(), collation, ..database })
}

/// Checks that all nodes support what a backup has.
fn check_features(catalog: &Catalog, definitions: &Definitions) -> Result<()> {
    if definitions.tables.iter().any(|table| table.table().ttl().is_some()) {
        catalog.require(FeatureLevel::V1, "TTL").map_err(invalid)?;
    }
    if definitions.tables.iter().any(|table| !table.table().indexes().is_empty() || table.table().has_unique_prefix()) {
        catalog.require(FeatureLevel::V1, "a secondary index").map_err(invalid)?;
    }
    if definitions.tables.iter().any(|table| table.table().uses_native_types()) {
        catalog.require(FeatureLevel::V1, "a table with native types").map_err(invalid)?;
    }
    if definitions.tables.iter().any(|table| table.table().pipeline().is_some()) {
        catalog.require(FeatureLevel::V1, "a pipeline").map_err(invalid)?;
    }
    if definitions.tables.iter().any(|table| !table.table().materialized_views().is_empty()) {
        catalog.require(FeatureLevel::V1, "a materialized view").map_err(invalid)?;
    }
    if definitions.tables.iter().any(|table| stoa_engine::internal::stores_session_function(table.table()))
        || definitions.views.iter().any(|(_, sql)| stoa_sql::internal::calls_session_function(stoa_sql::Source::of(sql)))
    {
        super::require_session_functions(catalog)?;
    }
    if definitions.collation.is_some() {
        catalog.require(FeatureLevel::V1, "a collation").map_err(invalid)?;
    }
    if definitions.needs_version_5() {
        catalog
            .require(
                FeatureLevel::V2,
                "a function, an Iceberg catalog, a global key, a unique key on JSON or a collation of version 2",
            )
            .map_err(invalid)?;
    }
    Ok(())
}
