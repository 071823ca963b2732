//! Deletes a database whose purge this leaf missed.
//!
//! The name may belong to a newer database that the caller does not know, because its call is late or its catalog was rolled back. A copy
//! is therefore deleted only if its origin precedes the purge. One of unknown origin stays as an orphan.

use stoa_rpc::Result;
use stoa_rpc::internal::PurgedDatabase;

use super::{DELETING, Databases};
use crate::deletion::delete;

impl Databases {
    /// Fails while the leaf's orders still include one of the copies.
    pub fn drop_purged(&self, PurgedDatabase { name, version, is_name_reused }: PurgedDatabase<'_>) -> Result<()> {
        let Ok(parts) = self.parts(name) else { return Ok(()) };
        let (scratch, mut has_deleted) = (self.root.with_file_name(DELETING), false);
        for ordinal in parts.partitions.keys() {
            // Heartbeats get the lock between two copies.
            let mut open = self.open.write();
            let Some(copies) = open.get_mut(name).map(|parts| &mut parts.partitions) else { return Ok(()) };
            if let Some(copy) = copies.get(ordinal).filter(|copy| (1..version).contains(&copy.history().origin)) {
                copy.delete_unused(&scratch)?;
                copies.remove(ordinal);
                has_deleted = true;
                tracing::info!(database = name, ordinal, "deleted a copy of a purged database");
            }
        }
        let mut open = self.open.write();
        let Some(rest) = open.get(name).filter(|rest| !is_name_reused && rest.partitions.is_empty()) else { return Ok(()) };
        let tables = rest.reference.tables();
        // A database that is being created has no tables yet.
        let is_older = (has_deleted || !tables.is_empty()) && tables.iter().all(|table| table.def.version() < version);
        if is_older && !self.damaged.lock().keys().any(|(database, _)| database == name) {
            open.remove(name);
            delete(&self.root.join(name), &scratch)?;
        }
        Ok(())
    }
}
