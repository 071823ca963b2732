//! Vectorized, morsel-driven execution of plans in rayon pools.
//!
//! [`stream_query`] runs a distributed [`stoa_plan::Query`]: fragments once a partition, each ending in partial states or
//! rows, then the merge above them. Operators pass [`Batch`]es; a column of a batch is an Arrow array, canonical for its logical type
//! or one of the encodings that [`batch`] names.

pub mod batch;
mod compat;
pub mod context;
pub mod error;
pub mod expression;
mod operators;
mod pipeline;
pub mod query;
pub mod write;

/// Items that Stoa's other crates need, and that carry no promise of compatibility.
#[doc(hidden)]
pub mod internal {
    pub use crate::context::adaptation::{Adaptation, PlanChange, Revise};
    pub use crate::context::fast_paths::{DISABLED_FAST_PATHS, FAST_PATH_LOG, FAST_PATHS, FastPath, parse_fast_paths};
    pub use crate::operators::scan::indexes::explain::explain_access_paths;
    pub use crate::operators::scan::keys::shard_hashes_with;
    pub use crate::operators::scan::sample::TableSample;
    pub use crate::query::entry::{Execution, ParameterValues, PreparedQuery};
}

pub use batch::columns::row_bytes;
pub use batch::{Batch, Bounds, Layout, LayoutColumn};
pub use compat::SmallQuery;
pub use context::disk::TemporarySpace;
pub use context::kept::KeptRows;
pub use context::metrics_history::MetricsHistory;
pub use context::profile::{HowFar, Profile, Progress};
pub use context::resource_pool::{PoolLimits, PoolSlot, ResourcePool};
pub use context::timer::Timer;
pub use context::{CancelToken, MemoryBudget, QueryContext, Reservation, Settings};
pub use error::{Error, Result};
pub use expression::sequences::{SequenceScope, SequenceSource};
pub use expression::{Parameters, literal};
pub use operators::external::{ExternalRows, ExternalTable};
pub use operators::files::{file_table, load_target, loaded_files};
pub use operators::scan::indexes::explain::explain_indexes;
pub use operators::scan::keys::scan_shard_hashes;
pub use operators::scan::statistics::table_statistics;
pub use query::admission::{Admission, AdmissionLimits, AdmissionPermit};
pub use query::delivery::{Tables, stream_query, stream_query_on};
pub use query::entry::{Answer, FoundResult};
pub use query::received::{Inbox, ReceivedRows};
pub use query::relay::Relay;
pub use query::remote::{Destination, Fragment, Fragments, LeafBatches, LeafRows, ReadLeaves, Received};
pub use query::stream::{FragmentSink, stream_fragment, stream_fragment_on};
pub use query::views::{StateBuilder, view_shape};
pub use query::{QueryResult, ResultSink, Storage, TakeResult};
pub use stoa_functions::{Conversion, cast, value_at};
pub use stoa_scheduler as scheduler;
