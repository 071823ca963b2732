//! Queries on a leaf: what one needs to know before its fragments come, and what fragments are and do.

pub(crate) mod client;
pub(crate) mod direct;
pub(crate) mod messages;
pub(crate) mod open;
mod routing;
pub(crate) mod server;

use std::sync::Arc;
use std::time::Duration;

pub use self::routing::{Relay, Routing};
use crate::{ChunkSink, Result, Running};

/// Fragments of a chain at most.
pub const MAX_CHAIN: usize = 64;

/// A query on a leaf. Calls may come from several threads at once.
pub trait LeafQuery: Send + Sync + 'static {
    /// Runs a fragment; its rows go to `sink` or to other leaves. Returns when they are there.
    ///
    /// # Errors
    /// Those of the fragment, of the other leaves, of the sink.
    fn run(&self, fragment: FragmentRequest, sink: &mut dyn ChunkSink) -> Result<RunProfile>;

    /// Starts a fragment: several are waited for by [`crate::Gather`].
    fn start(self: Arc<Self>, fragment: FragmentRequest) -> Running {
        Running::on_thread(move |sink| self.run(fragment, sink))
    }

    /// Stops what runs, soon.
    fn cancel(&self);
}

/// What a leaf must know of a query before its fragments come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuerySetup {
    /// Its number, unique in the cluster.
    pub query: u64,
    /// The database whose tables it reads.
    pub database: String,
    /// The address by which others know this leaf.
    pub address: String,
    /// The partitions that this leaf reads.
    pub ordinals: Vec<u32>,
    /// The timestamp of the snapshot that it reads on all leaves; 0: the newest.
    pub timestamp: u64,
    /// How the leaf treats commits after the timestamp.
    pub freshness: Freshness,
    /// The limits of its statement.
    pub limits: QueryLimits,
    /// All tables that it reads, so that it need not wait for transactions on others; empty: unknown.
    pub tables: Vec<String>,
}

/// The limits of the statement that a query belongs to. Leaves before protocol 1.9 ignore them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryLimits {
    /// Its resource pool; empty: the built-in one.
    pub pool: String,
    /// The pool's share of the leaf's memory.
    pub memory_percentage: Option<u32>,
    /// The query's share of the pool's memory.
    pub query_memory_percentage: Option<u32>,
    /// The pool's CPU weight.
    pub cpu_percentage: Option<u32>,
    /// The time that the statement has left.
    pub timeout: Option<Duration>,
}

/// How a leaf treats commits that are later than the timestamp of a read. Leaves before protocol 1.9 always ignore them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Freshness {
    /// Ignores them. Coordinators before protocol 1.9 read this way.
    #[default]
    Unchecked,
    /// Ignores them: the timestamp is later than a reading of the leaf's clock taken after the read began.
    Pinned,
    /// Refuses the read, because they may have been acknowledged before it began.
    Checked,
    /// Reads them too. Only for a read of a single leaf.
    Latest,
}

/// A fragment to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FragmentRequest {
    /// A message of `plan.capnp`; empty: only the chain runs.
    pub plan: Vec<u8>,
    /// Where the rows go.
    pub destination: RowDestination,
    /// Run-time filters that the plan names.
    pub filters: Vec<Filter>,
    /// The leaf's share of the files that the plan scans, a message of `files.capnp`; empty: it scans none.
    pub files: Vec<u8>,
    /// Strings for the caller may be codes of dictionaries, and rows may wait until they fill a chunk.
    pub codes: bool,
    /// Chunks for the caller may be packed.
    pub packed: bool,
    /// The caller needs rows of all leaves before it continues, so the leaf need not confirm the timestamp early.
    pub blocking: bool,
    /// Fragments whose rows go to leaves, which run first, in their order. They have no chains of their own.
    pub chain: Vec<FragmentRequest>,
    /// It begins when these rows have arrived.
    pub awaited: Vec<Awaited>,
    /// The leaf through which few rows go. Only in a chain.
    pub relay: Option<Relay>,
    /// How a shuffle chooses the leaf of a row.
    pub routing: Routing,
}

/// Rows of a fragment of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Awaited {
    /// The number under which they are received.
    pub number: u32,
    /// How many leaves deliver them, the receiver included.
    pub senders: u32,
    /// The fragment reads them with the rows of this number.
    pub part_of: Option<u32>,
}

/// All rows that a fragment on one leaf has for another leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SmallOutput {
    /// The number under which they are received.
    pub number: u32,
    /// Empty: there are none.
    pub chunk: Vec<u8>,
}

/// The keys of a run-time filter; see `leaf.capnp`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// As the plan names it.
    pub id: u32,
    /// Smallest key.
    pub min: i64,
    /// Largest key.
    pub max: i64,
    /// How many keys.
    pub keys: u64,
    /// Which.
    pub members: FilterMembers,
}

/// The members of a [`Filter`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilterMembers {
    /// All of its range.
    All,
    /// A bit a value of its range.
    Bits(Vec<u64>),
    /// A blocked Bloom filter: a power of two of words.
    Bloom(Vec<u64>),
}

/// Where the rows of a fragment go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RowDestination {
    /// Back to the caller.
    #[default]
    Caller,
    /// Into a write operator that is open on the leaves.
    Write {
        /// The number of the operator.
        write: u64,
        /// The step that the rows belong to.
        step: u32,
    },
    /// To all of these leaves, which receive them under this number.
    Leaves {
        /// The number.
        number: u32,
        /// Addresses, HOST:PORT.
        addresses: Vec<String>,
    },
    /// Each to one of these leaves, which receive them under this number.
    Shuffle {
        /// The number.
        number: u32,
        /// The columns by whose hash a row belongs to a partition, as positions.
        keys: Vec<u32>,
        /// Addresses, HOST:PORT.
        addresses: Vec<String>,
        /// For each partition the leaf that its rows go to, as a position in `addresses`.
        owners: Vec<u32>,
    },
}

/// What a fragment did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunProfile {
    /// Per plan node.
    pub nodes: Vec<NodeProfile>,
    /// Wall-clock time.
    pub wall: Duration,
    /// Most bytes that the query held.
    pub peak_memory: u64,
    /// Bytes of rows that it sent, to wherever they went.
    pub sent_bytes: u64,
    /// What the fragments of its chain did.
    pub chain: Vec<RunProfile>,
}

/// What a plan node did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeProfile {
    /// Its number in the plan.
    pub node: u32,
    /// Rows that it returned.
    pub rows: u64,
    /// Batches that it returned.
    pub batches: u64,
    /// Time in it, summed over threads.
    pub cpu: Duration,
    /// Most bytes that it held.
    pub memory: u64,
    /// Segments, segments skipped, blocks, blocks skipped, blocks decided by an index, rows, rows selected, values decoded,
    /// stored bytes read.
    pub scan: Option<[u64; 9]>,
    /// Strategies and the like.
    pub notes: Vec<String>,
}
