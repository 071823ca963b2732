//! Plans that clients submit in place of a text.

use stoa_exec::{CancelToken, Progress};
use stoa_plan::{Node, Phase, Plan, Query, Scan, ScanSource};

use super::{Outcome, Session, Workload, databases, propagate_consumer_error};
use crate::store::existing;
use crate::{Error, Result};

impl Session {
    /// Runs a plan that is neither optimized nor distributed, as clients submit it, and hands its rows to `each`.
    ///
    /// # Errors
    /// Those of the query or of `each`.
    pub fn run_plan<E: From<Error>>(
        &self,
        query: &Query,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        propagate_consumer_error(&mut self.exporting(each), None, |out| {
            let session = self.here();
            let mut run = |cancel: &CancelToken| {
                let mut query = query.clone();
                session.check_submitted(&mut query)?;
                session.rows(&session.physical(query)?, cancel, progress, &mut *out)
            };
            let run = |cancel: &CancelToken| session.with_replan(cancel, || session.with_fresh_catalog(|| run(cancel)));
            let run = || session.limit(Workload::Select, cancel, run).map_err(databases::visible_error);
            self.recorded("(a plan)", cancel, progress, run)
        })
    }

    /// Checks a submitted plan: it has no exchanges, which the coordinator adds, and reads tables that exist and that the user may read.
    fn check_submitted(&self, query: &mut Query) -> Result<()> {
        let mut plans: Vec<&mut Plan> = query.plans_mut();
        while let Some(plan) = plans.pop() {
            let not_whole = match &mut plan.node {
                Node::Scan(scan) => {
                    self.check_scan(scan)?;
                    None
                }
                Node::Exchange { .. } => Some("exchanges"),
                Node::Aggregate(aggregate) if aggregate.phase != Phase::Single => Some("partial aggregates"),
                _ => None,
            };
            if let Some(what) = not_whole {
                let way_out = "omit them, the coordinator adds its own";
                return Err(Error::Invalid(format!("a submitted plan cannot contain {what}: {way_out}")));
            }
            plans.extend(plan.inputs_mut());
        }
        Ok(())
    }

    /// Takes the placement of a table from its definition. A scan without a revision reads the latest one.
    fn check_scan(&self, scan: &mut Scan) -> Result<()> {
        if let Some(cluster) = self.store.cluster() {
            cluster.check_read(&scan.table)?;
        }
        let def = existing(&*self.store, &scan.table)?;
        scan.reference = def.reference;
        scan.shard_key = def.encoded_shard_key();
        if scan.source() == ScanSource::Latest {
            scan.set_source(ScanSource::Stored { revision: def.revision() });
        }
        Ok(())
    }
}
