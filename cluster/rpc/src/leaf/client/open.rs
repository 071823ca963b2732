//! The RPC connections to a leaf. Streams of rows have a second one, so that no small call queues behind them.

use std::sync::Arc;
use std::time::Duration;

use stoa_replication::{Identity, Mismatch, NodeInfo};
use stoa_schema::leaf_capnp::{gate, leaf};
use tokio::sync::Mutex;

use crate::connection::{Connection, LinkState, NodeKind, Remote, connect, first_reply};
use crate::direct::bulk::BulkWindow;
use crate::direct::pool::Channels;
use crate::identity::{read_node_info, write_node_info};
use crate::io::gone;
use crate::leaf::messages::read_entered;
use crate::messages::{Hello, write_hello};
use crate::statement::handles::Handles;
use crate::{Failure, Io, Result, Security};

pub(crate) struct OpenLeaf {
    pub remote: Remote<leaf::Client>,
    pub link: Arc<LinkState>,
    pub handles: Arc<Handles>,
    pub channels: Arc<Channels>,
    /// Its minor version.
    pub(super) minor: u16,
    pub(super) node: NodeInfo,
    dialer: Dialer,
    /// Opened by the first stream.
    bulk: Mutex<Option<BulkConnection>>,
    pub window: BulkWindow,
}

/// How to connect to a leaf.
#[derive(Clone)]
struct Dialer {
    io: Io,
    to: String,
    security: Security,
    limit: Duration,
    local: NodeInfo,
}

struct BulkConnection(Box<OpenLeaf>);

impl Drop for BulkConnection {
    fn drop(&mut self) {
        self.0.link.close();
    }
}

impl Dialer {
    async fn enter(self, keep_alive: bool) -> Result<OpenLeaf> {
        let Dialer { io, to, security, limit, local } = &self;
        let link = Arc::new(LinkState::default());
        let gate: gate::Client = connect(to, security, link.clone(), keep_alive).await?;
        let mut request = gate.enter_request();
        write_hello(&Hello::new(&security.current_secret()), request.get().init_hello());
        write_node_info(*local, request.get().init_caller());
        let response = first_reply((to, NodeKind::Leaf), security, *limit, request.send().promise).await?;
        let entered =
            response.get().and_then(gate::enter_results::Reader::get_result).map_err(Failure::from).and_then(read_entered);
        let entered = entered.inspect_err(|_| link.close());
        let (leaf, minor) =
            entered.map_err(|failure| Failure { message: format!("leaf {to}: {}", failure.message), ..failure })?;
        let channels = Channels::new(io.clone(), to.clone(), security.clone(), link.clone());
        let remote = Remote::new(io.clone(), leaf).over(link.clone());
        let node = read_node_info(response.get()?.get_result()?.get_node()?)?;
        Ok(OpenLeaf {
            remote,
            channels,
            node,
            link,
            minor,
            handles: Arc::default(),
            dialer: self,
            bulk: Mutex::default(),
            window: BulkWindow::default(),
        })
    }
}

impl OpenLeaf {
    /// Runs a call on the connection for rows, or on this one if the leaf accepts no other. Call it on the I/O thread.
    pub async fn stream<F: Future<Output = Result<()>> + 'static>(
        &self,
        call: impl FnOnce(leaf::Client) -> F + Send + 'static,
    ) -> Result<()> {
        let mut bulk = self.bulk.lock().await;
        if !bulk.as_ref().is_some_and(|bulk| bulk.0.link.stands()) {
            let opened = self.dialer.clone().enter(true).await.ok().map(|open| BulkConnection(Box::new(open)));
            *bulk = opened.filter(|bulk| self.node.identity == Identity::default() || bulk.0.node.identity == self.node.identity);
        }
        let outcome = bulk.as_ref().map_or(&self.remote, |bulk| &bulk.0.remote).start(call);
        drop(bulk);
        outcome.await.unwrap_or_else(|_| Err(gone()))
    }
}

impl Connection for OpenLeaf {
    fn connect(io: &Io, address: &str, security: &Security, limit: Duration, local: NodeInfo) -> Result<OpenLeaf> {
        let dialer = Dialer { io: io.clone(), to: address.to_owned(), security: security.clone(), limit, local };
        io.call(move || dialer.enter(false))
    }

    fn check(&self, local: &NodeInfo, expected: Option<u64>) -> std::result::Result<(), Mismatch> {
        local.check_leaf(expected, &self.node)
    }

    fn link(&self) -> &LinkState {
        &self.link
    }
}
