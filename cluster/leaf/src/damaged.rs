//! A copy that cannot be opened. If it is a master without a replica, its log may still prove that a spare has all of its writes.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use stoa_columnstore::last_logged_write;
use stoa_rpc::replication::{CopyHistory, CopyOrder, CopyReport, Position};

use crate::partition::read_lineage;
use crate::replication::{ReplicaSender, report_behind};

pub(crate) struct DamagedCopy {
    pub folder: PathBuf,
    pub error: String,
    /// Up to its last write, if its log is intact.
    history: Option<CopyHistory>,
    search: Option<JoinHandle<Option<String>>>,
    /// The address of a spare that has all of its writes.
    successor: Option<String>,
}

impl DamagedCopy {
    pub fn new(folder: PathBuf, error: String) -> DamagedCopy {
        let history =
            last_logged_write(&folder).map(|(term, lsn)| read_lineage(&folder).history(Position { lsn, term, checksum: 0 }));
        DamagedCopy { folder, error, history, search: None, successor: None }
    }

    /// Asks the spares for their positions in the background, and takes the result of the previous call.
    pub fn find_successor(&mut self, order: &CopyOrder, spares: &[String], sender: &Arc<ReplicaSender>) {
        if let Some(search) = self.search.take_if(|search| search.is_finished()) {
            self.successor = search.join().ok().flatten();
        }
        let Some(own) = self.history.filter(|_| self.search.is_none() && !spares.is_empty()) else { return };
        let (order, spares, sender) = (order.clone(), spares.to_vec(), sender.clone());
        let is_complete = move |address: &String| {
            let history = sender.peers.leaf(address).and_then(|leaf| leaf.copy_history(&order.database, order.ordinal));
            history.is_ok_and(|other| !(other.abandoned || other.missed_epoch_of(&own) || own.is_ahead_of(&other)))
        };
        self.search = Builder::new().name("stoa-election".to_owned()).spawn(move || spares.into_iter().find(is_complete)).ok();
    }

    /// Adds the cause and the successor to the report of a lost master.
    pub fn explain(&self, lost: CopyReport) -> CopyReport {
        let fed = self.successor.iter().flat_map(|address| report_behind(address).1).collect();
        CopyReport { failure: self.error.clone(), fed, ..lost }
    }
}
