//! What coordinators offer to each other, as blocking calls.

mod barrier;
pub(crate) mod client;
pub(crate) mod ddl;
pub(crate) mod hand_over;
pub(crate) mod messages;
pub(crate) mod server;
mod table_locks;

use std::time::Duration;

use stoa_admin::internal::BarrierRequest;
use stoa_admin::{LockStep, TableLock};

use self::ddl::{DdlReply, DdlRequest};
use self::hand_over::{Departure, HandOverStep};
use crate::replication::NodeInfo;
use crate::session::Cancelled;
use crate::{Failure, FailureKind, Result};

/// A coordinator, to another one.
pub trait PeerService: Send + Sync {
    /// Its identity and feature levels; for a remote node, as of the handshake. Must not block.
    fn node_info(&self) -> NodeInfo {
        NodeInfo::ANONYMOUS
    }

    /// Checks the caller of each call, beyond the identities of the handshake. Must not block.
    ///
    /// # Errors
    /// If the caller belongs to another cluster.
    #[doc(hidden)]
    fn check_caller(&self, _caller: &NodeInfo) -> Result<()> {
        Ok(())
    }

    /// Tells the leader that a leaf of its cluster listens at an address.
    ///
    /// # Errors
    /// Why the leaf was not registered there.
    fn announce(&self, _address: &str) -> Result<()> {
        Err(Failure::new(FailureKind::Retryable, "this node is not a coordinator"))
    }

    /// Runs a step by which a stopping leaf gives up its roles.
    #[doc(hidden)]
    fn hand_over(&self, _step: HandOverStep, _departure: Departure) -> Result<()> {
        Err(Failure::new(FailureKind::Retryable, "this node is not a coordinator"))
    }

    /// Hands a message to the other's consensus and returns the reply, which may take `limit` at most.
    ///
    /// # Errors
    /// If there is no answer.
    fn consensus(&self, message: Vec<u8>, limit: Duration) -> Result<Vec<u8>>;

    /// Runs a statement that only the leader may run, for a session on another coordinator; ends soon after `cancelled` is set.
    ///
    /// # Errors
    /// Those of the statement.
    fn decide(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<Decided>;

    /// As [`PeerService::decide`], with the warnings of the statement.
    ///
    /// # Errors
    /// As [`PeerService::decide`].
    fn decide_with_warnings(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<(Decided, Vec<String>)> {
        Ok((self.decide(statement, cancelled)?, vec![]))
    }

    /// Runs a step of a DDL statement, as the leader. A step that waits ends soon after `cancelled` is set.
    ///
    /// # Errors
    /// If it does not answer. The step's own failure is in the reply.
    #[doc(hidden)]
    fn ddl(&self, _request: &DdlRequest, _cancelled: &Cancelled) -> Result<DdlReply> {
        Err(Failure::new(FailureKind::Retryable, "this node is not a coordinator"))
    }

    /// Applies a step to a set of table locks. Returns whether they are granted, or were until their release.
    ///
    /// # Errors
    /// If it does not answer.
    fn table_locks(&self, _id: u64, _step: LockStep, _locks: &[TableLock]) -> Result<bool> {
        Err(Failure::new(FailureKind::Retryable, "this node is not a coordinator"))
    }

    /// Applies the request of a DDL barrier, once its catalog has a version.
    ///
    /// # Errors
    /// If it does not answer.
    #[doc(hidden)]
    fn barrier(&self, _request: &BarrierRequest, _version: u64) -> Result<Option<Duration>> {
        Ok(None)
    }

    /// The status of the pipelines that it runs, as a JSON array. `files`: with the names of pending files.
    ///
    /// # Errors
    /// If it does not answer.
    fn pipelines(&self, _files: bool) -> Result<Vec<u8>> {
        Err(Failure::new(FailureKind::Retryable, "this node is not a coordinator"))
    }

    /// Lists or ends its sessions; request and reply are JSON. `None` if it does not have this call.
    ///
    /// # Errors
    /// If it does not answer.
    #[doc(hidden)]
    fn sessions(&self, _request: Vec<u8>) -> Result<Option<Vec<u8>>> {
        Ok(None)
    }

    /// Whether it can apply batches of catalog commands.
    fn has_atomic_ddl(&self) -> bool {
        true
    }

    /// Assigns a coordinator that belongs to no cluster its number in the caller's.
    ///
    /// # Errors
    /// If it belongs to another cluster.
    fn adopt(&self, node: u64) -> Result<()>;

    /// Its number, the leader that it knows, and so on.
    ///
    /// # Errors
    /// If it does not answer.
    fn status(&self) -> Result<PeerStatus>;

    /// What runs on it, as far as a user may see that.
    ///
    /// # Errors
    /// If it does not answer.
    fn processes(&self, user: &str) -> Result<Vec<ListedProcess>>;

    /// Ends what has this number in its process list; false if nothing has that the user may end.
    ///
    /// # Errors
    /// If it does not answer.
    fn kill(&self, user: &str, number: u64) -> Result<bool>;

    /// The statements that ended last on it, as far as a user may see them: an Arrow IPC stream with the names that `information_schema` has
    /// for the columns.
    ///
    /// # Errors
    /// If it does not answer.
    fn statements(&self, user: &str) -> Result<Vec<u8>>;

    /// Its metrics over the last hour, in the same form; without names all of them.
    ///
    /// # Errors
    /// If it does not answer.
    fn metrics(&self, names: &[String]) -> Result<Vec<u8>>;
}

/// What runs on a coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedProcess {
    /// Its number in the process list.
    pub number: u64,
    /// The user.
    pub user: String,
    /// The database whose tables it names.
    pub database: String,
    /// Its text.
    pub text: String,
    /// For how long it has run.
    pub time: Duration,
    /// Morsels that are done, and those of what has begun; zeros: not known.
    pub progress: (u64, u64),
    /// The resource pool of the statement, unless that is the built-in one.
    pub pool: Option<String>,
    /// Whether the statement waits for admission.
    pub queued: bool,
}

/// A statement for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForLeader {
    /// The user.
    pub user: String,
    /// The database whose tables it names.
    pub database: String,
    /// Its text.
    pub sql: String,
}

/// The outcome of a statement for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decided {
    /// It was run.
    Done {
        /// Its message.
        text: String,
        /// How many rows it changed; `None`: it is none that does.
        changed: Option<u64>,
        /// Its rows, an Arrow IPC stream; empty: it returns none.
        rows: Vec<u8>,
        /// The version of the catalog in which its changes are.
        version: u64,
    },
    /// Nothing was done: another coordinator leads.
    NotLeader,
}

/// The status of a coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerStatus {
    /// Its number; 0: it belongs to no cluster.
    pub node: u64,
    /// The address of the coordinator that leads, as far as this one knows; empty: none.
    pub leader: String,
    /// The version of its catalog.
    pub version: u64,
    /// The time by its clock, in microseconds since 1970; 0: not known.
    pub time: u64,
    /// Leaves that answer and are kept out, by address, and why; only the leader has them.
    pub kept_out: Vec<(String, String)>,
}
