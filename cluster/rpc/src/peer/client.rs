//! Coordinators elsewhere, as the [`PeerService`] that they are.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use stoa_admin::internal::BarrierRequest;
use stoa_admin::{LockStep, TableLock};
use stoa_replication::{Mismatch, NodeInfo};
use stoa_schema::coordinator_capnp::{gate, peer};
use tokio::sync::mpsc;

use super::ddl::{self, DdlReply, DdlRequest};
use super::hand_over::{self, Departure, HandOverStep};
use super::messages::{read_decided, read_entered, read_process, read_status, write_for_leader};
use super::{Decided, ForLeader, ListedProcess, PeerService, PeerStatus};
use crate::connection::{Connection, Connections, LinkState, NodeKind, Remote, SHORT, connect, first_reply};
use crate::identity::{NodeDirectory, read_node_info, write_node_info};
use crate::messages::{Hello, newer_call, read_done, read_listing, read_texts, write_hello};
use crate::session::Cancelled;
use crate::{Cause, Failure, FailureKind, Io, Result, Security, row_stream};

/// The message for a statement that was sent to a leader and got no reply.
pub const OUTCOME_UNKNOWN: &str = "the leader changed during the statement: its outcome is unknown, check it before retrying";

/// Connections to other coordinators.
pub struct PeerPool(Connections<RemotePeer>);

impl PeerPool {
    /// An empty pool.
    #[must_use]
    pub fn new(io: Io, security: Security) -> PeerPool {
        PeerPool(Connections::new(io, security, SHORT))
    }

    /// Checks every connection against the identities in `directory` from now on.
    pub fn set_directory(&self, directory: Arc<dyn NodeDirectory>) {
        self.0.set_directory(directory);
    }

    /// Runs `task` on a temporary connection to whichever coordinator is at an address.
    ///
    /// # Errors
    /// If it cannot be reached, has another secret, or does not support the cluster's feature level.
    pub fn inspect<R>(&self, address: &str, task: impl FnOnce(&dyn PeerService) -> R) -> Result<R> {
        self.0.inspect(address, |peer| task(&*peer))
    }

    /// The coordinator at an address.
    ///
    /// # Errors
    /// If it cannot be reached, speaks another version, or has another secret.
    pub fn peer(&self, address: &str) -> Result<Arc<dyn PeerService>> {
        Ok(self.0.get(address)?)
    }
}

struct RemotePeer {
    remote: Remote<peer::Client>,
    link: Arc<LinkState>,
    /// Its minor version.
    minor: u16,
    node: NodeInfo,
}

impl Connection for RemotePeer {
    fn connect(io: &Io, address: &str, security: &Security, limit: Duration, local: NodeInfo) -> Result<RemotePeer> {
        let (own, to, security) = (io.clone(), address.to_owned(), security.clone());
        io.call(move || async move {
            let link = Arc::new(LinkState::default());
            let gate: gate::Client = connect(&to, &security, link.clone(), false).await?;
            let mut request = gate.peer_request();
            write_hello(&Hello::new(&security.current_secret()), request.get().init_hello());
            write_node_info(local, request.get().init_caller());
            let response = first_reply((&to, NodeKind::Coordinator), &security, limit, request.send().promise).await?;
            let entered = response.get()?.get_result()?;
            let remote = Remote::new(own, read_entered(entered).inspect_err(|_| link.close())?);
            Ok(RemotePeer { remote, node: read_node_info(entered.get_node()?)?, link, minor: entered.get_minor() })
        })
    }

    fn check(&self, local: &NodeInfo, expected: Option<u64>) -> std::result::Result<(), Mismatch> {
        local.check_coordinator(expected, &self.node)
    }

    fn link(&self) -> &LinkState {
        &self.link
    }
}

impl Drop for RemotePeer {
    fn drop(&mut self) {
        if !self.link.stands() {
            self.link.close();
        }
    }
}

fn check(cancelled: &Cancelled) -> Result<()> {
    if cancelled.load(Ordering::Relaxed) { Err(Failure::cancelled()) } else { Ok(()) }
}

impl PeerService for RemotePeer {
    fn node_info(&self) -> NodeInfo {
        self.node
    }

    fn hand_over(&self, step: HandOverStep, departure: Departure) -> Result<()> {
        self.remote.call(departure.limit + SHORT, move |peer| async move {
            let mut request = peer.hand_over_request();
            hand_over::write(step, departure, request.get());
            read_done(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn announce(&self, address: &str) -> Result<()> {
        let address = address.to_owned();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.announce_request();
            request.get().set_address(&address);
            read_done(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn consensus(&self, message: Vec<u8>, limit: Duration) -> Result<Vec<u8>> {
        let began = Instant::now();
        let reply = self.remote.call(limit, move |peer| async move {
            let mut request = peer.consensus_request();
            request.get().set_message(&message);
            let response = request.send().promise.await?;
            Ok(response.get()?.get_result()?.to_vec())
        });
        if reply.is_err() && began.elapsed() >= limit {
            // Its host name may have another address now. Running calls keep this connection.
            self.link.end();
        }
        reply
    }

    fn decide(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<Decided> {
        Ok(self.decide_with_warnings(statement, cancelled)?.0)
    }

    fn decide_with_warnings(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<(Decided, Vec<String>)> {
        let statement = statement.clone();
        let outcome = self.remote.start(move |peer| async move {
            let mut request = peer.decide_request();
            write_for_leader(&statement, request.get());
            let response = request.send().promise.await?;
            Ok((read_decided(response.get()?.get_result()?), read_texts(response.get()?.get_warnings()?)?))
        });
        // The statement's own failure is in the reply. Without a reply, the leader may have run it.
        let unanswered = |failure: Failure| match failure.kind {
            FailureKind::Retryable => Failure::new(FailureKind::Retryable, OUTCOME_UNKNOWN).because(Cause::UnknownOutcome),
            _ => failure,
        };
        let reply = row_stream::drain(mpsc::channel::<()>(1).1, outcome, &mut |_| check(cancelled));
        reply.map_err(unanswered).and_then(|(decided, warnings)| Ok((decided?, warnings)))
    }

    fn ddl(&self, request: &DdlRequest, cancelled: &Cancelled) -> Result<DdlReply> {
        let step = request.clone();
        let outcome = self.remote.start(move |peer| async move {
            let mut request = peer.ddl_request();
            ddl::write_request(&step, request.get().init_request())?;
            let response = request.send().promise.await.map_err(newer_call)?;
            Ok(ddl::read_reply(response.get()?.get_result()?)?)
        });
        row_stream::drain(mpsc::channel::<()>(1).1, outcome, &mut |_| check(cancelled))
    }

    fn table_locks(&self, id: u64, step: LockStep, locks: &[TableLock]) -> Result<bool> {
        let locks = locks.to_vec();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.table_locks_request();
            super::table_locks::write(id, step, &locks, request.get());
            Ok(request.send().promise.await.map_err(newer_call)?.get()?.get_granted())
        })
    }

    fn barrier(&self, barrier: &BarrierRequest, version: u64) -> Result<Option<Duration>> {
        let barrier = barrier.clone();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.barrier_request();
            super::barrier::write(&barrier, version, request.get());
            Ok(super::barrier::decode_age(request.send().promise.await.map_err(newer_call)?.get()?.get_oldest()))
        })
    }

    fn pipelines(&self, files: bool) -> Result<Vec<u8>> {
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.pipelines_request();
            request.get().set_files(files);
            Ok(request.send().promise.await.map_err(newer_call)?.get()?.get_statuses()?.to_vec())
        })
    }

    fn sessions(&self, message: Vec<u8>) -> Result<Option<Vec<u8>>> {
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.sessions_request();
            request.get().set_request(&message);
            match request.send().promise.await {
                Err(error) if error.kind == capnp::ErrorKind::Unimplemented => Ok(None),
                response => Ok(Some(response?.get()?.get_reply()?.to_vec())),
            }
        })
    }

    fn has_atomic_ddl(&self) -> bool {
        self.minor >= crate::ATOMIC_DDL
    }

    fn adopt(&self, node: u64) -> Result<()> {
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.adopt_request();
            request.get().set_node(node);
            let response = request.send().promise.await?;
            read_done(response.get()?.get_result()?)
        })
    }

    fn status(&self) -> Result<PeerStatus> {
        self.remote.call(SHORT, |peer| async move {
            let response = peer.status_request().send().promise.await?;
            Ok(read_status(response.get()?.get_status()?)?)
        })
    }

    fn processes(&self, user: &str) -> Result<Vec<ListedProcess>> {
        let user = user.to_owned();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.processes_request();
            request.get().set_user(&user);
            let response = request.send().promise.await?;
            Ok(response.get()?.get_processes()?.iter().map(read_process).collect::<capnp::Result<_>>()?)
        })
    }

    fn kill(&self, user: &str, number: u64) -> Result<bool> {
        let user = user.to_owned();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.kill_request();
            request.get().set_user(&user);
            request.get().set_number(number);
            Ok(request.send().promise.await?.get()?.get_found())
        })
    }

    fn statements(&self, user: &str) -> Result<Vec<u8>> {
        let user = user.to_owned();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.statements_request();
            request.get().set_user(&user);
            read_listing(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn metrics(&self, names: &[String]) -> Result<Vec<u8>> {
        let names = names.to_vec();
        self.remote.call(SHORT, move |peer| async move {
            let mut request = peer.metrics_request();
            request.get().set_names(&names[..])?;
            read_listing(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }
}
