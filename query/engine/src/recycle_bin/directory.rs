//! The recycle bin of a data directory.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_plan::names::{DroppedName, TableName};

use super::{Dropped, Expiry, RecycleBin, expiry, wall_clock};
use crate::{Embedded, Error, Result, databases};

const INTERVAL: Duration = Duration::from_millis(500);

impl RecycleBin for Embedded {
    fn retention(&self) -> Duration {
        self.drop_retention
    }

    fn entries(&self) -> Vec<Dropped> {
        let is_dropped = |key: &str| DroppedName::decode(key).is_some();
        let mut tables = self.database().tables();
        tables.retain(|table| table.def.is_dropped() && !TableName::decode(table.name()).database.is_some_and(is_dropped));
        let tables = tables.iter().map(|table| Dropped::Table(self.names.seen_def(&table.def)));
        tables
            .chain(databases::stored(self.database()).into_iter().filter(|key| is_dropped(key)).map(Dropped::Database))
            .collect()
    }

    fn database_bytes(&self, key: &str) -> u64 {
        let tables = self.database().tables().into_iter();
        tables.filter(|table| TableName::decode(table.name()).database == Some(key)).map(|table| table.bytes_on_disk()).sum()
    }

    fn rename_database(&self, from: &str, to: &str) -> Result<()> {
        databases::rename(self.database(), from, to)
    }

    fn purge_database(&self, name: &str) -> Result<()> {
        databases::purge(self.database(), name)
    }
}

/// Purges expired objects until it is dropped, which releases the data directory at once.
pub(crate) struct ExpiryThread(Arc<Mutex<Option<Embedded>>>);

impl ExpiryThread {
    pub fn start(store: Embedded) -> Result<ExpiryThread> {
        // A process that runs one statement has no time to confirm the wall clock.
        store
            .entries()
            .iter()
            .filter(|entry| entry.name().expires() <= wall_clock())
            .for_each(|entry| expiry::purge(&store, entry));
        let shared = Arc::new(Mutex::new(Some(store)));
        let (thread, mut expiry) = (ExpiryThread(shared.clone()), Expiry::default());
        let run = move || loop {
            std::thread::sleep(INTERVAL);
            match &*shared.lock() {
                Some(store) => expiry.tick(store, true),
                None => return,
            }
        };
        let spawned = std::thread::Builder::new().name("stoa-expiry".to_owned()).spawn(run);
        spawned.map(|_| thread).map_err(|error| Error::Invalid(format!("cannot start a thread: {error}")))
    }
}

impl Drop for ExpiryThread {
    fn drop(&mut self) {
        self.0.lock().take();
    }
}
