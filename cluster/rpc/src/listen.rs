//! Ports: how many connections one takes, and the object that each is offered.

use std::future::Future;
use std::net::{SocketAddr, ToSocketAddrs};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use capnp_rpc::{RpcSystem, rpc_twoparty_capnp::Side, twoparty};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::compat::{TokioAsyncReadCompatExt, TokioAsyncWriteCompatExt};

use crate::admission::{ClientLimit, ConnectionLimits, ConnectionSlot, Handshake, LimitedReader};
use crate::connection::reader_options;
use crate::direct::channel::MAGIC;
use crate::direct::server::ChannelPort;
use crate::io::ALLOWANCE;
use crate::{Failure, FailureKind, Io, Result, Security, Tls, transport};

/// The time that a connection has for its handshake.
pub(crate) const ENTRY: Duration = Duration::from_secs(10);
/// Unauthenticated connections at once.
pub(crate) const UNAUTHENTICATED: usize = 64;

/// How many calls wait for their answers to be taken.
#[derive(Clone, Debug, Default)]
pub(crate) struct Calls(Arc<AtomicUsize>);

/// A call whose answer is on its way until this is dropped.
pub(crate) struct Call(Calls);

impl Calls {
    pub fn begin(&self) -> Call {
        self.0.fetch_add(1, Ordering::Relaxed);
        Call(self.clone())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The limits of a port.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Admitted connections at once; further ones are refused.
    pub connections: usize,
    /// Listen beyond loopback without a secret and without TLS.
    pub insecure: bool,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { connections: 1024, insecure: false }
    }
}

/// A port that is served. Dropped, it takes no more connections and ends those that it has.
#[derive(Debug)]
pub struct Listener {
    address: SocketAddr,
    /// True once no more connections are taken.
    closed: watch::Sender<bool>,
    calls: Calls,
    limit: ClientLimit,
}

impl Listener {
    /// Changes [`Limits::connections`] while the port is served.
    #[doc(hidden)]
    #[must_use]
    pub fn client_limit(&self) -> ClientLimit {
        self.limit.clone()
    }

    /// Counts these calls.
    pub(crate) fn with_calls(self, calls: Calls) -> Listener {
        Listener { calls, ..self }
    }

    /// How many answers of statements are on their way.
    #[must_use]
    pub fn calls(&self) -> usize {
        self.calls.0.load(Ordering::Relaxed)
    }

    /// The address, with the port that the system chose if 0 was asked for.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes no more connections; those that there are go on.
    pub fn close(&self) {
        self.closed.send_replace(true);
    }
}

/// Serves a port; `offer` makes what a new connection gets.
pub(crate) fn listen(
    io: &Io,
    address: &str,
    security: &Security,
    limits: Limits,
    channels: Option<Arc<ChannelPort>>,
    offer: impl Fn(Handshake) -> capnp::capability::Client + Send + 'static,
) -> Result<Listener> {
    let lacks = security.lacks().map(|lacks| (lacks, "--insecure"));
    let (security, calls) = (security.clone(), Calls::default());
    let of_connections = calls.clone();
    let serve = move |stream, slot: Rc<ConnectionSlot>| {
        let client = offer(Handshake::new(security.clone(), slot.clone(), of_connections.clone()));
        serve(stream, security.tls.clone(), client, slot, channels.clone())
    };
    Ok(accept_on(io, address, (limits, UNAUTHENTICATED), lacks, serve)?.with_calls(calls))
}

/// What a port for clients lacks that other machines could reach, and the option that allows it; `guarded`: there is a login.
pub(crate) fn lacks_for_clients(guarded: bool, security: &Security) -> Option<(&'static str, &'static str)> {
    let lacks = match (guarded, security.tls.accepts()) {
        (true, true) => return None,
        (false, true) => "a login",
        (true, false) => "TLS",
        (false, false) => "authentication and TLS",
    };
    Some((lacks, "--insecure"))
}

/// Accepts connections on a port and serves each; `limits` has the unauthenticated ones at once too. `lacks`: what the port would need if
/// other machines could reach it, and the option that allows it to lack that.
pub(crate) fn accept_on<F: Future<Output = ()> + 'static>(
    io: &Io,
    address: &str,
    (limits, unauthenticated): (Limits, usize),
    lacks: Option<(&str, &str)>,
    serve: impl Fn(TcpStream, Rc<ConnectionSlot>) -> F + Send + 'static,
) -> Result<Listener> {
    let fail = |e: &dyn std::fmt::Display| Failure::new(FailureKind::Fatal, format!("cannot listen on {address}: {e}"));
    let addresses: Vec<SocketAddr> = address.to_socket_addrs().map_err(|e| fail(&e))?.collect();
    let beyond = addresses.iter().any(|a| !a.ip().is_loopback());
    if beyond
        && !limits.insecure
        && let Some((lacks, option)) = lacks
    {
        let why = format!("{address} is reachable from other machines without {lacks}; use {option} to allow this");
        return Err(Failure::new(FailureKind::Denied, why));
    }
    let (closed, watching) = watch::channel(false);
    let listener = io.call(move || async move {
        let listener = TcpListener::bind(&addresses[..]).await.map_err(|e| Failure::new(FailureKind::Fatal, e.to_string()))?;
        let address = listener.local_addr().map_err(|e| Failure::new(FailureKind::Fatal, e.to_string()))?;
        let limits = ConnectionLimits::new(limits.connections, unauthenticated);
        let limit = limits.most.clone();
        tokio::task::spawn_local(accept(listener, limits, serve, watching));
        Ok((address, limit))
    });
    let (address, limit) = listener.map_err(|e| fail(&e))?;
    Ok(Listener { address, closed, calls: Calls::default(), limit })
}

async fn accept<F: Future<Output = ()> + 'static>(
    listener: TcpListener,
    limits: Rc<ConnectionLimits>,
    serve: impl Fn(TcpStream, Rc<ConnectionSlot>) -> F,
    mut closed: watch::Receiver<bool>,
) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = closed.changed() => break,
        };
        while connections.try_join_next().is_some() {}
        let Ok((stream, from)) = accepted else {
            // Out of file descriptors, for example: wait for some to come back instead of spinning.
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        metrics::counter!("stoa_connections_total").increment(1);
        let slot = limits.take(from.ip());
        let watchdog = crate::keepalive::watch(&stream);
        let served = serve(stream, slot.clone());
        connections.spawn_local(async move {
            tokio::select! {
                () = served => {}
                () = watchdog => {}
                () = slot.evicted() => {}
            }
        });
    }
    drop(listener);
    // Until the listener's owner drops it.
    while closed.changed().await.is_ok() {}
}

async fn serve(
    stream: TcpStream,
    tls: Tls,
    client: capnp::capability::Client,
    slot: Rc<ConnectionSlot>,
    channels: Option<Arc<ChannelPort>>,
) {
    let _ = stream.set_nodelay(true);
    let mut first = [0; MAGIC.len()];
    let unless_channel = async {
        let mut stream = tls.to_node(stream).await?;
        stream.read_exact(&mut first).await.ok()?;
        if first == MAGIC { channels?.accept(stream).await.and(None) } else { Some(stream) }
    };
    let Ok(Some(stream)) = tokio::time::timeout(ENTRY, unless_channel).await else { return };
    let (reader, writer) = transport::split(LimitedReader::new(Box::pin(stream), slot.clone()));
    let reader = std::io::Cursor::new(first).chain(reader);
    let network = twoparty::VatNetwork::new(reader.compat(), writer.compat_write(), Side::Server, reader_options());
    let mut system = std::pin::pin!(RpcSystem::new(Box::new(network), Some(client)));
    // The client sees how its connection ends; its objects are released with it.
    let life = async {
        if tokio::time::timeout(ENTRY, &mut system).await.is_err() && slot.is_admitted() {
            let _ = system.await;
        }
    };
    ALLOWANCE.scope(slot.allowance().clone(), life).await;
}
