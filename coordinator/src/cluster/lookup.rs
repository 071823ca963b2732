//! Small queries whose rows are all on one leaf: the whole plan runs there, in one call and without workers on either node.

use std::sync::Arc;

use stoa_exec::FoundResult;
use stoa_plan::Query;
use stoa_plan::codec::encode;
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::leaf::{Freshness, QuerySetup};

use super::transaction::Participants;
use super::{Cluster, Database, Shared, routing};

/// The leaf that has all rows of a query, and the partitions that it reads.
fn only_reader(narrowed: &Database, query: &Query) -> Option<(String, Vec<u32>)> {
    let mut readers = narrowed.readers().ok()?;
    readers.pop_first().filter(|_| readers.is_empty() && !query.reads_elsewhere() && !query.scans().is_empty())
}

impl Shared {
    /// As [`Cluster::look_up`], inside a transaction.
    pub(super) fn look_up(&self, database: Arc<Database>, within: &Participants, query: &Query) -> Option<FoundResult> {
        let database = routing::narrowed(database, query);
        let (address, ordinals) = only_reader(&database, query).filter(|_| within.is_on(&database.name))?;
        if routing::reads_reference(query) {
            self.admin.confirm_reference(None).ok()?;
        }
        within.will_read([&address]).ok()?;
        read_chunk(within.leaf(&address).ok()?.look_up(ordinals, encode(query).ok()?)?).ok()
    }
}

impl Cluster {
    /// The rows of a query; `None` if it has to run in fragments, which also find out why a leaf failed.
    pub(super) fn look_up(&self, query: &Query) -> Option<FoundResult> {
        let database = routing::narrowed(self.readable().ok()?, query);
        let (address, ordinals) = only_reader(&database, query)?;
        if routing::reads_reference(query) {
            self.shared.admin.confirm_reference(Some(&database)).ok()?;
        }
        let (leaf, shared) = (self.shared.leaves.leaf(&address).ok()?, &self.shared);
        let (number, timestamp) = (shared.numbers.next(shared.admin.node()), shared.clock.tick());
        let setup = QuerySetup {
            query: number,
            database: database.name.clone(),
            address,
            ordinals,
            timestamp,
            freshness: Freshness::Latest,
            limits: Default::default(),
            tables: routing::tables_read(query),
        };
        read_chunk(leaf.look_up(setup, encode(query).ok()?)?).ok()
    }
}
