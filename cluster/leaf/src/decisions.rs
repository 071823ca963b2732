//! Drops the commit decisions that no participant or client will ask for.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_rpc::Result;

use crate::databases::Databases;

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

    /// Drops decisions of a partition, and the expired ones of any partition that still has its master here.
    pub fn forget(&self, databases: &Databases, database: &str, ordinal: u32, transactions: &[u64]) -> Result<()> {
        let expired: Vec<Expiring> = self.0.lock().extract_if(.., |one| one.due <= Instant::now()).collect();
        for one in expired {
            let _ = forget(databases, &one.database, one.ordinal, &one.transactions);
        }
        forget(databases, database, ordinal, transactions)
    }
}

fn forget(databases: &Databases, database: &str, ordinal: u32, transactions: &[u64]) -> Result<()> {
    // The record would count as a write, and turn the more complete copy into an orphan.
    if databases.find(database, ordinal).is_some_and(|copy| copy.may_yield()) {
        return Ok(());
    }
    Ok(databases.partition(database, ordinal)?.forget(transactions)?)
}
