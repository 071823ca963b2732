//! Small queries whose rows are all on one leaf: the whole plan runs there, in one call and without workers on either node.

use stoa_exec::FoundResult;
use stoa_plan::Query;
use stoa_plan::codec::encode;
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::leaf::{Freshness, QuerySetup};

use super::{Cluster, routing};

impl Cluster {
    /// The rows of a query; `None` if it has to run in fragments, which also find out why a leaf failed.
    pub(super) fn look_up(&self, query: &Query) -> Option<FoundResult> {
        if query.reads_elsewhere() || query.scans().is_empty() {
            return None;
        }
        let database = routing::narrowed(self.readable().ok()?, query);
        if routing::reads_reference(query) {
            self.shared.admin.confirm_reference(Some(&database)).ok()?;
        }
        let mut readers = database.readers().ok()?;
        let (address, ordinals) = readers.pop_first().filter(|_| readers.is_empty())?;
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
        };
        read_chunk(leaf.look_up(setup, encode(query).ok()?)?).ok()
    }
}
