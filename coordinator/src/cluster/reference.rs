//! Changes of REFERENCE tables while leaves are away.
//!
//! Every leaf takes part in each change. One that is away has missed nothing until there is a change: then it falls behind, and receives the
//! tables again when it is back. The leader decides that, once another leaf reports that a change waits.

use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_engine::internal::recopied_error;
use stoa_engine::{Error, Result};
use stoa_rpc::leaf::{REFERENCE, TransactionSetup};

use super::{Database, Shared};

/// How long a change waits for the coordinator that leads.
const LIMIT: Duration = Duration::from_secs(5);
/// How often a leaf is notified that a change waits.
const NOTIFY: Duration = Duration::from_millis(200);

impl Shared {
    /// A database whose REFERENCE tables can be changed: every copy that counts is on a leaf that is online.
    pub(super) fn ready_for_reference(&self, name: &str) -> Result<Arc<Database>> {
        let began = Instant::now();
        loop {
            let version = self.admin.catalog().version;
            let database = self.admin.database(name)?;
            database.check_held()?;
            let Some(away) = database.away_with_reference() else { return Ok(database) };
            if began.elapsed() > LIMIT {
                let what = format!(
                    "REFERENCE tables of '{name}' cannot be changed: leaf {away} is offline and cannot be excluded until"
                );
                return Err(Error::retryable(format!("{what} the leader has reached another leaf: try again")));
            }
            if let Err(error) = self.announce(database.home()?, name) {
                tracing::debug!(%error, "a leaf was not notified of a change of REFERENCE tables");
            }
            self.admin.wait_for_change(version, NOTIFY);
        }
    }

    /// Names the cause of a conflict at commit, if a table that was written has been copied to a leaf since the view `seen`.
    pub(super) fn or_recopied<'a>(&self, error: Error, seen: &Database, written: impl Iterator<Item = &'a String>) -> Error {
        let Some(now) = error.is_conflict().then(|| self.admin.database(&seen.name)).and_then(Result::ok) else { return error };
        let mut keys = written.map(|table| table.to_lowercase());
        keys.find_map(|key| recopied_error(seen.tables.get(&key)?, now.tables.get(&key)?)).unwrap_or(error)
    }

    /// Notifies a leaf that REFERENCE tables are about to change, by a deletion of no rows: the leaf reports it to the leader.
    fn announce(&self, address: &str, database: &str) -> stoa_rpc::Result<()> {
        let (transaction, address) = (self.numbers.next(self.admin.node()), address.to_owned());
        let leaf = self.leaves.leaf(&address)?;
        let database = database.to_lowercase();
        let setup = TransactionSetup {
            transaction,
            database,
            address,
            ordinals: vec![],
            timestamp: 0,
            freshness: Default::default(),
            blind: true,
        };
        // There is no such table, and it was announced.
        let _ = leaf.begin_transaction(setup)?.delete("", REFERENCE, &[]);
        Ok(())
    }
}
