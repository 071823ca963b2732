//! The port of a leaf, and the state of its connections.

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use capnp::capability::Rc;
use capnp_rpc::new_client;
use parking_lot::Mutex;
use stoa_schema::leaf_capnp::gate;
use tokio::task::JoinHandle;

use super::LeafService;
use super::messages::write_entered;
use super::server::LeafServer;
use crate::admission::{Handshake, Role};
use crate::direct::endpoint::Endpoint;
use crate::direct::server::{ChannelPort, Registration};
use crate::identity::{check_caller, read_node_info, write_node_info};
use crate::listen::{Limits, Listener, listen};
use crate::messages::read_hello;
use crate::query::open::{OpenQueries, PortQueries};
use crate::{Io, Result, Security};

/// Serves a leaf on a port.
///
/// # Errors
/// If the address cannot be listened on, or would be open to others without a secret and TLS.
pub fn serve_leaf(
    io: &Io,
    address: &str,
    security: &Security,
    limits: Limits,
    service: Arc<dyn LeafService>,
) -> Result<Listener> {
    let endpoints = Endpoints::default();
    let (channels, queries) = (ChannelPort::new(security.clone(), limits.connections), Arc::<PortQueries>::default());
    listen(io, address, security, limits, Some(channels.clone()), move |handshake| {
        let (channels, queries) = (channels.clone(), queries.clone());
        let gate: gate::Client =
            new_client(GateServer { service: service.clone(), handshake, endpoints: endpoints.clone(), channels, queries });
        gate.client
    })
}

struct GateServer {
    service: Arc<dyn LeafService>,
    handshake: Handshake,
    endpoints: Endpoints,
    channels: Arc<ChannelPort>,
    queries: Arc<PortQueries>,
}

impl gate::Server for GateServer {
    async fn enter(self: Rc<Self>, params: gate::EnterParams, mut results: gate::EnterResults) -> capnp::Result<()> {
        let hello = read_hello(params.get()?.get_hello()?)?;
        let (local, caller) = (self.service.node_info(), read_node_info(params.get()?.get_caller()?)?);
        let checked = self.handshake.check(&hello).and_then(|()| check_caller(&local, &caller));
        let entered = checked.and_then(|()| self.handshake.admit(Role::Node));
        let leaf = entered.map(|()| new_client(LeafServer { service: self.service.clone(), caller: Caller::new(&self) }));
        let mut result = results.get().init_result();
        if leaf.is_ok() {
            write_node_info(local, result.reborrow().init_node());
        }
        write_entered(leaf, result);
        Ok(())
    }
}

/// Those of all connections to a port.
type Endpoints = Arc<Mutex<Vec<Weak<Endpoint>>>>;

/// An admitted connection. Its transactions, queries and channels end with it.
pub(super) struct Caller {
    pub endpoint: Arc<Endpoint>,
    pub channels: Registration,
    all: Endpoints,
    watch: JoinHandle<()>,
}

impl Caller {
    fn new(gate: &GateServer) -> Caller {
        let (service, all, queries) = (gate.service.clone(), &gate.endpoints, OpenQueries::new(gate.queries.clone()));
        let endpoint = Arc::new(Endpoint { service, queries, transactions: Arc::default() });
        let mut listed = all.lock();
        listed.retain(|other| other.strong_count() > 0);
        listed.push(Arc::downgrade(&endpoint));
        let channels = gate.channels.register(endpoint.clone());
        Caller { channels, watch: tokio::task::spawn_local(endpoint.transactions.clone().watch()), endpoint, all: all.clone() }
    }

    /// The transactions that any connection renews.
    pub fn renewed_anywhere(&self) -> HashSet<u64> {
        self.all.lock().iter().filter_map(Weak::upgrade).flat_map(|endpoint| endpoint.transactions.renewed()).collect()
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.watch.abort();
        self.endpoint.queries.close();
        self.endpoint.transactions.close();
    }
}
