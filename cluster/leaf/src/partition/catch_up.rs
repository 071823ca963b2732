//! A replica that is being promoted fetches the records that the other in-sync copies have beyond its own log.
//!
//! Those records were never acknowledged, so a failure here loses nothing. It only costs the other copy a full replacement.

use std::sync::Arc;

use stoa_columnstore::Database;
use stoa_rpc::Result;
use stoa_rpc::replication::{FedCopy, TailPart};

use super::Partition;
use crate::replication::{Receiving, ReplicaSender, sent, uptime};

impl Partition {
    /// Fetches the end of the log at an address. Returns whether that is settled.
    pub(super) fn catch_up(self: &Arc<Self>, address: &str, term: u64, sender: &Arc<ReplicaSender>) -> bool {
        if !self.state.lock().election(term).is_some_and(|election| election.fetches(address)) {
            return true;
        }
        // From here on the other copy refuses the old master, so its log stops growing.
        let opened = sender.peers.leaf(address).and_then(|leaf| leaf.feed(&self.home.database, self.ordinal, term));
        if let Ok((source, end)) = &opened
            && end.lsn > self.database().position().lsn
            && let Err(failure) = self.fetch_tail(&**source, term)
        {
            tracing::warn!(%failure, "could not fetch the end of the log of {} from leaf {address}", self.name());
        }
        let mut state = self.state.lock();
        let Some(election) = state.election(term) else { return true };
        election.fetched(address, opened.is_ok(), uptime());
        self.try_to_lead(&mut state, sender);
        opened.is_ok()
    }

    fn fetch_tail(self: &Arc<Self>, source: &dyn FedCopy, term: u64) -> Result<()> {
        let _alone = self.catching_up.lock();
        let own = {
            let mut state = self.state.lock();
            if state.election(term).is_none() {
                return Ok(());
            }
            self.incoming.reset(term, self.database(), None);
            Receiving::new(self.clone(), state.feeder)
        };
        while let Some(part) = source.read_tail(sent(self.database().position()))? {
            match part {
                TailPart::File { name, data, last } => own.file(&name, data, last)?,
                TailPart::Records(records) => {
                    let lsn = own.write(records)?.lsn;
                    tracing::info!(
                        database = self.home.database,
                        ordinal = self.ordinal,
                        lsn,
                        "fetched records from another copy"
                    );
                }
            }
        }
        Ok(())
    }

    /// The data directory, for the candidate that reads the end of its log.
    pub fn log_for(&self, feeder: u64) -> Result<Arc<Database>> {
        self.check_feeder(&self.state.lock(), feeder).map(|()| self.database())
    }
}
