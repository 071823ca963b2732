//! The recycle bin of a data directory.

use std::fs;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_catalog::internal::ObjectChange;
use stoa_columnstore::internal::{private_file, reserve_of};
use stoa_plan::names::{DroppedName, TableName};

use crate::recycle_bin::expiry::{CONFIRMATION, EXPIRED};
use crate::recycle_bin::{Dropped, Expiry, RecycleBin, objects, purge_automatically, wall_clock};
use crate::{Embedded, Error, Result, databases};

const INTERVAL: Duration = Duration::from_millis(500);
/// Holds the wall clock time at which an earlier process found expired objects.
const CLOCK_FILE: &str = "expiry";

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

    fn free_space(&self) -> Option<u64> {
        reserve_of(self.database())?.available()
    }

    fn database_bytes(&self, key: &str) -> u64 {
        let tables = self.database().tables().into_iter();
        tables.filter(|table| TableName::decode(table.name()).database == Some(key)).map(|table| table.bytes_on_disk()).sum()
    }

    fn rename_database(&self, from: &str, to: &str) -> Result<()> {
        let change = ObjectChange::Database { from: from.to_lowercase(), to: Some(to.to_lowercase()) };
        self.node.auth().check_recovery(from, to)?;
        self.accounts.commit_schema(databases::rename(self.database(), from, to)?, Some(&change))
    }

    fn purge_database(&self, name: &str) -> Result<()> {
        let change = ObjectChange::Database { from: name.to_lowercase(), to: None };
        self.accounts.commit_schema(databases::purge(self.database(), name)?, Some(&change))
    }
}

/// A process that runs one statement has no time to confirm the wall clock, so it leaves its reading to a later process.
/// Retention periods that are shorter than the confirmation need none.
fn expire_at_open(store: &Embedded) {
    let (path, now, objects) = (store.database().root().join(CLOCK_FILE), wall_clock(), objects(store));
    let earlier = fs::read_to_string(&path).ok().and_then(|text| text.parse::<u64>().ok()).filter(|time| *time <= now);
    let confirmed = earlier.filter(|time| Duration::from_micros(now - time) >= CONFIRMATION);
    let overdue = objects.iter().filter(|object| object.name().expires() <= now);
    let (expired, unconfirmed): (Vec<_>, Vec<_>) = overdue.partition(|object| {
        object.name().retention <= CONFIRMATION.as_secs() || confirmed.is_some_and(|time| object.name().expires() <= time)
    });
    purge_automatically(store, &expired, EXPIRED);
    // Without the file, objects only stay longer.
    if unconfirmed.is_empty() {
        let _ = fs::remove_file(path);
    } else if earlier.is_none() || confirmed.is_some() {
        let _ =
            private_file().create(true).truncate(true).open(path).and_then(|mut file| file.write_all(now.to_string().as_bytes()));
    }
}

/// Purges expired objects until it is dropped, which releases the data directory at once.
pub(crate) struct ExpiryThread(Arc<Mutex<Option<Embedded>>>);

impl ExpiryThread {
    pub fn start(store: Embedded) -> Result<ExpiryThread> {
        let mut expiry = Expiry::default();
        expire_at_open(&store);
        expiry.tick(&store, true);
        let shared = Arc::new(Mutex::new(Some(store)));
        let thread = ExpiryThread(shared.clone());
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
