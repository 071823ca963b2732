//! Drops the commit decisions that no participant or client will ask for.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_rpc::{Result, parallel};

use crate::databases::Databases;
use crate::partition::Partition;

/// The decisions that stopped coordinators kept for their clients.
#[derive(Default)]
pub(crate) struct Decisions(Mutex<Vec<Expiring>>);

struct Expiring {
    database: String,
    ordinal: u32,
    transactions: Vec<u64>,
    due: Instant,
}

impl Decisions {
    pub fn forget_later(&self, database: &str, ordinal: u32, transactions: &[u64], delay: Duration) {
        let (database, transactions) = (database.to_owned(), transactions.to_vec());
        self.0.lock().push(Expiring { database, ordinal, transactions, due: Instant::now() + delay });
    }

    /// Drops the expired decisions of the partitions that still have their master here. Does not wait for the commits.
    pub fn expire(&self, databases: &Databases) {
        let expired: Vec<Expiring> = self.0.lock().extract_if(.., |one| one.due <= Instant::now()).collect();
        let find = |one: Expiring| Some((databases.find(&one.database, one.ordinal)?, one.transactions));
        let copies: Vec<_> = expired.into_iter().filter_map(find).collect();
        if copies.is_empty() {
            return;
        }
        parallel::detach(move || {
            for (copy, transactions) in copies {
                if let Err(failure) = forget(&copy, &transactions) {
                    tracing::debug!(%failure, "could not drop expired commit decisions");
                }
            }
        });
    }
}

pub(crate) fn forget(copy: &Partition, transactions: &[u64]) -> Result<()> {
    // The record would count as a write, and turn the more complete copy into an orphan.
    if copy.may_yield() {
        return Ok(());
    }
    Ok(copy.master()?.forget(transactions)?)
}
