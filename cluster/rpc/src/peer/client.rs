//! Coordinators elsewhere, as the [`PeerService`] that they are.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use stoa_schema::coordinator_capnp::{gate, peer};
use tokio::sync::mpsc;

use super::messages::{read_decided, read_entered, read_process, read_status, write_for_leader};
use super::{Decided, ForLeader, ListedProcess, PeerService, PeerStatus};
use crate::connection::{Connection, Connections, LinkState, NodeKind, Remote, SHORT, connect, first_reply};
use crate::messages::{Hello, newer_call, read_done, read_listing, write_hello};
use crate::session::Cancelled;
use crate::{Failure, Io, Result, Security, row_stream};

/// Connections to other coordinators.
pub struct PeerPool(Connections<RemotePeer>);

impl PeerPool {
    /// An empty pool.
    #[must_use]
    pub fn new(io: Io, security: Security) -> PeerPool {
        PeerPool(Connections::new(io, security, SHORT))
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
}

impl Connection for RemotePeer {
    fn connect(io: &Io, address: &str, security: &Security, limit: Duration) -> Result<RemotePeer> {
        let (own, to, security) = (io.clone(), address.to_owned(), security.clone());
        io.call(move || async move {
            let link = Arc::new(LinkState::default());
            let gate: gate::Client = connect(&to, &security, link.clone(), false).await?;
            let mut request = gate.peer_request();
            write_hello(&Hello::new(&security.secret), request.get().init_hello());
            let response = first_reply((&to, NodeKind::Coordinator), &security, limit, request.send().promise).await?;
            let entered = response.get()?.get_result()?;
            Ok(RemotePeer { remote: Remote::new(own, read_entered(entered)?), link, minor: entered.get_minor() })
        })
    }

    fn link(&self) -> &LinkState {
        &self.link
    }
}

impl PeerService for RemotePeer {
    fn consensus(&self, message: Vec<u8>, limit: Duration) -> Result<Vec<u8>> {
        self.remote.call(limit, move |peer| async move {
            let mut request = peer.consensus_request();
            request.get().set_message(&message);
            let response = request.send().promise.await?;
            Ok(response.get()?.get_result()?.to_vec())
        })
    }

    fn decide(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<Decided> {
        let statement = statement.clone();
        let outcome = self.remote.start(move |peer| async move {
            let mut request = peer.decide_request();
            write_for_leader(&statement, request.get());
            read_decided(request.send().promise.await?.get()?.get_result()?)
        });
        let (_, nothing) = mpsc::channel::<()>(1);
        row_stream::drain(nothing, outcome, &mut |_| match cancelled.load(Ordering::Relaxed) {
            true => Err(Failure::cancelled()),
            false => Ok(()),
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
