//! The first phase of two-phase commit, for all partitions of a leaf as one batch.

use stoa_rpc::internal::ConcurrentPrepares;
use stoa_rpc::{Result, parallel};

use super::{SMALL_WRITE_ROWS, State, Transaction};
use crate::batch::{self, Member, PARALLEL_PARTITIONS};

impl Transaction {
    /// Returns the lower bounds of the commit timestamp, in any order.
    pub(super) fn prepare_parts(&self, ordinals: &[u32], decider: u32, elsewhere: &[u32]) -> Result<Vec<u64>> {
        let take = |ordinal: &u32| Ok((*ordinal, self.part(*ordinal)?.take()?));
        let parts: Vec<(u32, State)> = ordinals.iter().map(take).collect::<Result<_>>()?;
        let (number, rows) = (self.setup.transaction, parts.iter().map(|(_, part)| part.rows).sum::<usize>());
        if rows > SMALL_WRITE_ROWS || parts.iter().any(|(_, part)| part.transaction.may_prepare_slowly()) {
            self.runner.prepares.add(number);
            let prepare = |(_, part): (u32, State)| part.commit(&self.workers, |part| part.prepare(number, decider));
            return parallel::map(parts, PARALLEL_PARTITIONS, prepare).into_iter().collect();
        }
        let mut members = Vec::with_capacity(parts.len());
        let logged: Result<()> = parts.into_iter().try_for_each(|(ordinal, part)| {
            let master = self.copies.find(ordinal).and_then(|copy| copy.serving().ok()?).map(|(master, _)| master);
            members.push(Member { commit: part.commit(&self.workers, |part| part.begin_prepare(number, decider))?, master });
            Ok(())
        });
        let sent: Vec<_> = members.iter_mut().collect();
        let shipment = batch::send(&sent, ConcurrentPrepares { transaction: number, ordinals: elsewhere });
        // After sending, so that the other leaves get these records before the acknowledgements that start their own syncs.
        self.runner.prepares.add(number);
        batch::flush(sent, shipment, elsewhere.iter().any(|ordinal| self.local_ordinals.binary_search(ordinal).is_ok()));
        logged.and(batch::finish(members, Member::awaits_replica, Member::finish))
    }
}
