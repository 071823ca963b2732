//! RESTORE of a database on a cluster.
//!
//! Its partitions are made on the leaves, invisible to queries; the catalog has the database once all of them are there.

use std::collections::BTreeMap;

use stoa_backup::Place;
use stoa_catalog::{Catalog, Command, Database, Definition, FeatureLevel, LeafState};
use stoa_columnstore::{TableDef, TableKind};
use stoa_engine::{Definitions, Error, Origin, Result, count};
use stoa_exec::CancelToken;
use stoa_rpc::backup::BackupPlace;
use stoa_rpc::leaf::{Change, REFERENCE};
use stoa_rpc::{Cause, Failure, FailureKind};

use super::{ClusterAdmin, invalid, usual_placement, view};
use crate::cluster::{at, in_parallel};

impl ClusterAdmin {
    /// Makes a database `name` of a backup of `database`.
    pub(crate) fn restore(&self, database: &str, name: &str, from: Origin<'_>, cancel: &CancelToken) -> Result<String> {
        let cancelled = || cancel.check().is_err();
        let place = Place::open(from.place, false, &cancelled)?;
        let (backup, definitions) = Definitions::find(&place, from, database)?;
        if self.catalog().resolve(name).is_ok() {
            let way_out = format!("DROP DATABASE {name}, or RESTORE DATABASE {database} AS another name");
            return Err(Error::Known(Cause::DatabaseExists, format!("database '{name}' already exists: {way_out}")));
        }
        // A new cluster is at level 0 until it gets its first database.
        self.raise_feature_level();
        let (stored, _claims) = self.claim_new_database(name)?;
        let planned =
            Database { alias: (stored != name).then(|| name.to_owned()), ..planned(&self.catalog(), &stored, &definitions)? };
        let from = BackupPlace { place: from.place.to_owned(), name: backup.clone() };
        let made = self.make_from(&planned, &from, cancel).and_then(|addresses| self.show_restored(&planned, &from, addresses));
        let addresses = match made {
            Ok(addresses) => addresses,
            Err(error) => {
                self.give_up_on_leaves(&stored);
                return Err(error);
            }
        };
        self.order(&addresses)?;
        super::wait_for_replicas(self, &stored.to_lowercase());
        let kinds = planned.tables.values().map(|definition| definition.table().kind());
        let tables =
            kinds.filter(|kind| !matches!(kind, TableKind::Pipeline | TableKind::GlobalKey | TableKind::IngestKeys)).count();
        let (partitions, redundancy) = (planned.partitions.len(), planned.redundancy);
        let (tables, partitions) = (count(tables, "table"), count(partitions, "partition"));
        Ok(format!("backup {backup}: {tables} restored to database {name}: {partitions}, redundancy {redundancy}"))
    }

    /// Makes the partitions of a database on the leaves that are to have them, and the REFERENCE tables on all; which leaves those are.
    fn make_from(&self, planned: &Database, from: &BackupPlace, cancel: &CancelToken) -> Result<Vec<String>> {
        let catalog = self.catalog();
        let placement = view(&catalog, planned).placement()?;
        let online = catalog.leaves.values().filter(|leaf| leaf.state == LeafState::Online);
        let parts: Vec<(String, Vec<u32>)> =
            online.map(|leaf| (leaf.address.clone(), placement.get(&leaf.address).cloned().unwrap_or_default())).collect();
        in_parallel(&parts, |(address, ordinals)| self.make_on(address, planned, ordinals, from, cancel))?;
        Ok(parts.into_iter().map(|(address, _)| address).collect())
    }

    fn make_on(
        &self,
        address: &str,
        planned: &Database,
        ordinals: &[u32],
        from: &BackupPlace,
        cancel: &CancelToken,
    ) -> std::result::Result<(), Failure> {
        let (leaf, name) = (self.leaves.leaf(address)?, planned.name.to_lowercase());
        leaf.change(Change::DropDatabase(name.clone()))?;
        leaf.change(Change::CreatePartitions { database: name.clone(), ordinals: ordinals.to_vec() })?;
        let reference = planned.tables.values().any(|definition| definition.table().reference).then_some(REFERENCE);
        for ordinal in ordinals.iter().copied().chain(reference) {
            cancel.check().map_err(|e| Failure::new(FailureKind::Cancelled, e.to_string()))?;
            leaf.restore(&name, ordinal, from).map_err(|e| at(address, e))?;
        }
        Ok(())
    }

    /// Puts a database into the catalog whose partitions these leaves have; the leaves that have to know of it.
    fn show_restored(&self, planned: &Database, from: &BackupPlace, mut addresses: Vec<String>) -> Result<Vec<String>> {
        let _changing = self.changing.lock();
        // Leaves that came meanwhile have the REFERENCE tables too.
        let catalog = self.catalog();
        for leaf in catalog.leaves.values().filter(|leaf| leaf.state == LeafState::Online) {
            if !addresses.contains(&leaf.address) {
                self.make_on(&leaf.address, planned, &[], from, &CancelToken::default())?;
                addresses.push(leaf.address.clone());
            }
        }
        self.membership.change(&Command::AddDatabase(Box::new(planned.clone())))?;
        Ok(addresses)
    }

    /// What a restore that failed has left goes; what stays is gone over when a database of that name is made.
    fn give_up_on_leaves(&self, name: &str) {
        if self.catalog().database(name).is_ok() {
            return;
        }
        for leaf in self.catalog().leaves.values().filter(|leaf| leaf.state == LeafState::Online) {
            let _ = self.leaves.leaf(&leaf.address).and_then(|l| l.change(Change::DropDatabase(name.to_lowercase())));
        }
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
    let collation = definitions.collation.clone();
    if collation.is_some() {
        catalog.require(FeatureLevel::V1, "a collation").map_err(invalid)?;
    }
    if definitions.needs_version_5() {
        catalog
            .require(FeatureLevel::V2, "a function, a global key, a unique key on JSON or a collation of version 2")
            .map_err(invalid)?;
    }
    let restored = |def: &TableDef| Definition::new(def.clone().restored());
    let tables = definitions.tables.iter().map(|table| (table.table().name.to_lowercase(), restored(table.table())));
    let views = definitions.views.iter().map(|(name, sql)| (name.to_lowercase(), (name.clone(), sql.clone())));
    Ok(Database { tables: tables.collect(), views: views.collect::<BTreeMap<_, _>>(), collation, ..database })
}
