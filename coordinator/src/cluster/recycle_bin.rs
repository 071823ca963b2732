//! The recycle bin of a cluster. Dropped objects stay in the catalog with their grants, so their copies fail over and move like others.

use std::sync::Arc;
use std::time::Duration;

use stoa_catalog::{Command, FeatureLevel};
use stoa_columnstore::{SchemaChange, TableDef};
use stoa_engine::{ClusterStore, Dropped, Error, RecycleBin, Result, Store};
use stoa_rpc::internal::DdlStep;
use stoa_rpc::leaf::REFERENCE;

use super::Cluster;
use crate::admin::restore::is_being_restored;
use crate::admin::{TableClass, invalid};

impl RecycleBin for Cluster {
    fn retention(&self) -> Duration {
        if let Some(lease) = &self.lease {
            return lease.grant.retention;
        }
        let admin = &self.shared.admin;
        if admin.catalog().feature_level >= FeatureLevel::V1 { admin.drop_retention } else { Duration::ZERO }
    }

    fn entries(&self) -> Vec<Dropped> {
        let mut entries = vec![];
        for database in self.shared.admin.catalog().databases.values().filter(|database| !is_being_restored(database)) {
            if database.dropped().is_some() {
                entries.push(Dropped::Database(database.sql_name().to_owned()));
            } else {
                let dropped = self.shared.admin.tables_of(&database.name, TableClass::Dropped);
                entries.extend(dropped.iter().map(|def| Dropped::Table(self.seen(def, database.sql_name()))));
            }
        }
        entries
    }

    fn free_space(&self) -> Option<u64> {
        if let Some(lease) = &self.lease {
            return lease.grant.free_space;
        }
        let (catalog, reports) = (self.shared.admin.catalog(), self.shared.admin.supervision().reports());
        let online = reports.iter().filter(|(id, _)| catalog.is_online(**id)).map(|(_, report)| report);
        online.filter(|report| report.copies.iter().any(|copy| copy.ordinal != REFERENCE)).filter_map(|report| report.free).min()
    }

    fn database_bytes(&self, key: &str) -> u64 {
        self.shared.admin.catalog().resolve_any(key).map_or(0, |database| {
            let cluster = Cluster::internal(&database.name, &self.shared);
            cluster.prefetch_statistics();
            let Ok(view) = cluster.view() else { return 0 };
            view.tables.keys().filter_map(|table| self.shared.summary(&view, table.clone())).map(|summary| summary.bytes).sum()
        })
    }

    fn rename_database(&self, from: &str, to: &str) -> Result<()> {
        if let Some(lease) = &self.lease {
            return lease.run(&self.database, DdlStep::RenameDatabase { from: from.to_owned(), to: to.to_owned() }, true);
        }
        let (admin, catalog) = (&self.shared.admin, self.shared.admin.catalog());
        let database = catalog.resolve_any(from).map_err(invalid)?;
        if database.dropped().is_some() {
            check_name(to)?;
            self.auth().check_recovery(from, to)?;
        }
        let _claim = admin.claim_database(to)?;
        // Excludes a purge, which identifies the database by its storage name.
        let steady = admin.steady();
        admin.change(&Command::RenameDatabase { from: from.to_owned(), to: to.to_owned() })?;
        drop(steady);
        let cluster = Cluster::internal(&database.name, &self.shared);
        let update = |def: &Arc<TableDef>| match def.is_temporary() && database.dropped().is_none() {
            true => cluster.commit_changes(&[SchemaChange::Drop(def.table_version())]),
            false => cluster.send_definition(def),
        };
        if let Err(error) = cluster.tables().iter().try_for_each(update) {
            tracing::debug!(database = database.name, %error, "a leaf will receive the definitions when the tables are used");
        }
        if database.dropped().is_none() {
            admin.archivers.close(admin, &database.name);
        }
        Ok(())
    }

    fn purge_database(&self, name: &str) -> Result<()> {
        match &self.lease {
            Some(lease) => lease.run(&self.database, DdlStep::PurgeDatabase(name.to_owned()), true),
            None => self.shared.admin.purge_database(name),
        }
    }
}

/// The rule that leaves apply to the name of a new database.
fn check_name(name: &str) -> Result<()> {
    if name.len() <= 64
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !name.eq_ignore_ascii_case("information_schema")
    {
        return Ok(());
    }
    Err(Error::Invalid(format!("invalid database name '{name}': use letters, digits and underscores, at most 64")))
}
