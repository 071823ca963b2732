//! Connections to other nodes, and their RPC objects for threads that block.

use std::collections::HashMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use capnp::capability::Promise;
use capnp::message::ReaderOptions;
use capnp_rpc::{RpcSystem, rpc_twoparty_capnp::Side, twoparty};
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use stoa_replication::{Identity, Mismatch, NodeInfo};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_util::compat::{TokioAsyncReadCompatExt, TokioAsyncWriteCompatExt};

use crate::identity::{NodeDirectory, refusal};
use crate::io::gone;
use crate::{Failure, FailureKind, Io, MAX_MESSAGE_BYTES, Result, Security, transport};

/// How long a connection that was given up stays open, so that calls on it fail with the reason.
const HUNG_UP: Duration = Duration::from_secs(5);
/// The time that a connection may take to be made.
const CONNECT: Duration = Duration::from_secs(5);
/// TCP keep-alive: the time for the answer to a probe, and the number of probes.
const PROBE: Duration = Duration::from_secs(5);
const PROBES: u32 = 3;
/// Bytes that a connection sends before it waits for acknowledgements.
const WINDOW: usize = 4 << 20;

/// The time limit of calls that read something small.
pub(crate) const SHORT: Duration = Duration::from_secs(10);
/// The time limit of calls that write.
pub(crate) const LONG: Duration = Duration::from_secs(600);

/// Connections to nodes of one kind, made when they are first needed and again after they broke.
pub(crate) struct Connections<T> {
    io: Io,
    security: Security,
    /// The time that a node has for the reply to its first call.
    entry_limit: Duration,
    directory: OnceLock<Arc<dyn NodeDirectory>>,
    open: Mutex<HashMap<String, Arc<T>>>,
}

/// A connection to a node.
pub(crate) trait Connection: Sized {
    /// Connects and logs in; the node has `limit` for its first reply.
    fn connect(io: &Io, address: &str, security: &Security, limit: Duration, local: NodeInfo) -> Result<Self>;

    /// Checks the node that answered against the ID that is registered at its address.
    fn check(&self, local: &NodeInfo, expected: Option<u64>) -> std::result::Result<(), Mismatch>;

    /// The state of the connection.
    fn link(&self) -> &LinkState;
}

/// The state of a connection.
#[derive(Default)]
pub(crate) struct LinkState {
    ended: AtomicBool,
    /// Why this side gave it up, if it did: a predicate about the node.
    why: OnceLock<String>,
    hang_up: tokio::sync::Notify,
    on_end: tokio::sync::Notify,
}

impl LinkState {
    pub fn stands(&self) -> bool {
        !self.ended.load(Ordering::Relaxed)
    }

    /// Takes no more calls; those that wait go on.
    pub fn end(&self) {
        self.ended.store(true, Ordering::Relaxed);
        self.on_end.notify_waiters();
    }

    /// Returns once it takes no more calls.
    pub async fn has_ended(&self) {
        let ended = self.on_end.notified();
        if self.stands() {
            ended.await;
        }
    }

    /// Ends the connection, because the node `why`: calls that wait fail with that reason.
    pub fn hang_up(&self, why: String) {
        // The first reason counts.
        let _ = self.why.set(why);
        self.end();
        self.hang_up.notify_one();
    }

    /// Ends a connection that has no calls. Dropping its objects would leave the socket open.
    pub fn close(&self) {
        self.hang_up("was disconnected".to_owned());
    }

    /// Ends the connection because a reply did not come within `limit`: all calls that wait fail with that reason.
    pub fn unanswered(&self, limit: Duration) {
        self.hang_up(format!("did not respond within {limit:?}"));
    }

    /// The failure of a call, with the reason if this side gave the connection up. `does` is what the node did for the call. Only the
    /// innermost caller adds it: see [`Remote::over`].
    pub fn explain(&self, does: &str, failure: Failure) -> Failure {
        match self.why.get() {
            Some(why) if failure.kind == FailureKind::Retryable => Failure::new(failure.kind, format!("{does} {why}; try again")),
            _ => failure,
        }
    }
}

impl<T: Connection> Connections<T> {
    pub fn new(io: Io, security: Security, entry_limit: Duration) -> Connections<T> {
        Connections { io, security, entry_limit, directory: OnceLock::new(), open: Mutex::default() }
    }

    /// The same, with another limit for the first reply.
    pub fn with_entry_limit(self, entry_limit: Duration) -> Connections<T> {
        Connections { entry_limit, ..self }
    }

    /// Sets the source of identities. Only the first call has an effect.
    pub fn set_directory(&self, directory: Arc<dyn NodeDirectory>) {
        let _ = self.directory.set(directory);
    }

    /// How this side introduces itself.
    pub fn local(&self) -> NodeInfo {
        self.directory.get().map_or(NodeInfo::ANONYMOUS, |directory| directory.local())
    }

    fn check(&self, address: &str, connection: &T) -> Result<()> {
        let expected = self.directory.get().and_then(|directory| directory.node_at(address));
        connection.check(&self.local(), expected).map_err(|mismatch| refusal(&format!("the node at {address}"), mismatch))
    }

    /// Uses a temporary connection to whichever node is at an address. Only its feature level is checked.
    pub fn inspect<R>(&self, address: &str, task: impl FnOnce(Arc<T>) -> R) -> Result<R> {
        let local = NodeInfo { identity: Identity::default(), ..self.local() };
        let connection = Arc::new(T::connect(&self.io, address, &self.security, self.entry_limit, local)?);
        let outcome = connection.check(&local, None).map(|()| task(connection.clone()));
        connection.link().close();
        outcome.map_err(|mismatch| Failure { kind: FailureKind::User, ..refusal(&format!("the node at {address}"), mismatch) })
    }

    /// The open connection to an address. It is checked again, as registrations change.
    pub fn if_open(&self, address: &str) -> Option<Arc<T>> {
        let known = self.open.lock().get(address).filter(|connection| connection.link().stands()).cloned();
        known.filter(|connection| self.check(address, connection).is_ok())
    }

    /// The connection to the node that is registered at an address.
    pub fn get(&self, address: &str) -> Result<Arc<T>> {
        if let Some(connection) = self.if_open(address) {
            return Ok(connection);
        }
        // Outside of the lock: a node that does not answer delays no other connection.
        let connection = Arc::new(T::connect(&self.io, address, &self.security, self.entry_limit, self.local())?);
        self.check(address, &connection).inspect_err(|_| connection.link().close())?;
        let mut open = self.open.lock();
        // Callers that connected at the same time share one connection, or `hang_up` would miss some.
        if let Some(first) = open.get(address).filter(|first| first.link().stands() && self.check(address, first).is_ok()) {
            connection.link().close();
            return Ok(first.clone());
        }
        open.insert(address.to_owned(), connection.clone());
        Ok(connection)
    }

    /// Ends the connection to an address, if there is one: calls that wait for it fail.
    pub fn hang_up(&self, address: &str) {
        if let Some(connection) = self.open.lock().remove(address) {
            connection.link().hang_up("is offline".to_owned());
        }
    }
}

type Job<C> = Box<dyn FnOnce(C) -> LocalBoxFuture<'static, ()> + Send>;

/// An RPC object on an I/O thread. Dropping it releases the object on the other side.
pub(crate) struct Remote<C> {
    io: Io,
    jobs: UnboundedSender<Job<C>>,
    /// The connection that is given up when a call has no reply in time.
    link: Option<Arc<LinkState>>,
}

impl<C: Clone + 'static> Remote<C> {
    /// Takes an object; call it on the I/O thread.
    pub fn new(io: Io, object: C) -> Remote<C> {
        Remote::from_response(io, object, ())
    }

    /// Takes an object and the response that returned it. Releasing both together takes one socket write instead of two.
    pub fn from_response(io: Io, object: C, response: impl Sized + 'static) -> Remote<C> {
        let (jobs, mut queue) = unbounded_channel::<Job<C>>();
        tokio::task::spawn_local(async move {
            let _response = response;
            while let Some(job) = queue.recv().await {
                tokio::task::spawn_local(job(object.clone()));
            }
        });
        Remote { io, jobs, link: None }
    }

    /// The same, of a node that counts as hung when a call has no reply in time: its connection is given up. Calls with a time limit explain
    /// their failures; those that run under a `Liveness` are begun by [`Remote::start`], as that explains them.
    pub fn over(self, link: Arc<LinkState>) -> Remote<C> {
        Remote { link: Some(link), ..self }
    }

    pub fn io(&self) -> &Io {
        &self.io
    }

    /// Starts a call; its result comes through the channel. Dropping the receiver drops the call.
    pub fn start<T, F>(&self, call: impl FnOnce(C) -> F + Send + 'static) -> tokio::sync::oneshot::Receiver<Result<T>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + 'static,
    {
        let (mut sender, receiver) = tokio::sync::oneshot::channel();
        let job: Job<C> = Box::new(move |object| {
            Box::pin(async move {
                tokio::select! {
                    result = call(object) => drop(sender.send(result)),
                    () = sender.closed() => {}
                }
            })
        });
        // If the thread is gone, the sender is dropped with the job, and the receiver fails.
        let _ = self.jobs.send(job);
        receiver
    }

    /// Makes a call without waiting for its outcome.
    pub fn notify<F: Future<Output = ()> + 'static>(&self, call: impl FnOnce(C) -> F + Send + 'static) {
        // Without the thread there is no connection to notify.
        let _ = self.jobs.send(Box::new(move |object| Box::pin(call(object))));
    }

    /// Makes a call and waits for it, `limit` at most.
    pub fn call<T, F>(&self, limit: Duration, call: impl FnOnce(C) -> F + Send + 'static) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + 'static,
    {
        self.begin(limit, call).blocking_recv().unwrap_or_else(|_| Err(gone()))
    }

    /// As [`Remote::start`], with a time limit.
    pub fn begin<T, F>(
        &self,
        limit: Duration,
        call: impl FnOnce(C) -> F + Send + 'static,
    ) -> tokio::sync::oneshot::Receiver<Result<T>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + 'static,
    {
        let link = self.link.clone();
        self.start(move |object| async move {
            let result = tokio::time::timeout(limit, call(object)).await;
            let Some(link) = link else {
                let late = |_| Err(Failure::new(FailureKind::Retryable, format!("no response within {limit:?}")));
                return result.unwrap_or_else(late);
            };
            let result = result.unwrap_or_else(|_| {
                link.unanswered(limit);
                Err(gone())
            });
            result.map_err(|failure| link.explain("it", failure))
        })
    }
}

/// Options of all messages.
pub(crate) fn reader_options() -> ReaderOptions {
    let mut options = ReaderOptions::new();
    options.traversal_limit_in_words(Some(MAX_MESSAGE_BYTES / 8));
    options
}

/// Connects to a node and returns its first object. `link` has the end of the connection; `keep_alive`: also if the other machine vanishes.
/// Call it on the I/O thread.
pub(crate) async fn connect<C: capnp::capability::FromClientHook>(
    address: &str,
    security: &Security,
    link: Arc<LinkState>,
    keep_alive: bool,
) -> Result<C> {
    let late = |_| Err(std::io::Error::new(std::io::ErrorKind::TimedOut, "no answer"));
    let stream = tokio::time::timeout(CONNECT, TcpStream::connect(address)).await.unwrap_or_else(late);
    let stream = stream.map_err(|e| Failure::unreachable(address, e))?;
    let _ = stream.set_nodelay(true);
    if keep_alive {
        probe(&stream);
    }
    let late = |_| Err(Failure::unreachable(address, "the TLS handshake timed out"));
    let stream = tokio::time::timeout(CONNECT, security.tls.to_server(stream, address)).await.unwrap_or_else(late)?;
    let (reader, writer) = transport::split(stream);
    let mut network = twoparty::VatNetwork::new(reader.compat(), writer.compat_write(), Side::Client, reader_options());
    network.set_window_size(WINDOW);
    let mut system = RpcSystem::new(Box::new(network), None);
    let client: capnp::capability::Client = system.bootstrap(Side::Server);
    // The library panics if it reads from a closed connection whose state no object refers to.
    let reference = client.hook.add_ref();
    let disconnect = system.get_disconnector();
    tokio::task::spawn_local(async move {
        tokio::select! {
            _ = &mut system => {}
            () = link.hang_up.notified() => {
                // Calls fail as soon as both have been polled; a node that hangs need not take what was sent.
                let _ = tokio::time::timeout(HUNG_UP, async { tokio::join!(disconnect, &mut system) }).await;
            }
        }
        link.end();
        drop(reference);
    });
    Ok(C::new(client.hook))
}

/// Has the system probe the other machine, so that a connection to one that vanished ends. A process that hangs is not detected: its system
/// answers.
pub(crate) fn probe(stream: &TcpStream) {
    let socket = socket2::SockRef::from(stream);
    let probes = socket2::TcpKeepalive::new().with_time(2 * PROBE).with_interval(PROBE).with_retries(PROBES);
    // Where it cannot be set, calls wait for longer.
    let _ = socket.set_tcp_keepalive(&probes);
    #[cfg(target_os = "linux")]
    let _ = socket.set_tcp_user_timeout(Some((2 + PROBES) * PROBE));
}

/// The kind of node that an address should belong to.
#[derive(Clone, Copy)]
pub(crate) enum NodeKind {
    Coordinator,
    Leaf,
}

/// The reply to the first call of a connection: without one in time the node counts as unreachable.
pub(crate) async fn first_reply<T>(
    (address, kind): (&str, NodeKind),
    security: &Security,
    limit: Duration,
    promise: Promise<T, capnp::Error>,
) -> Result<T> {
    let late = |_| Err(capnp::Error::disconnected("no answer".into()));
    let reply = tokio::time::timeout(limit, promise).await.unwrap_or_else(late);
    reply.map_err(|error| match (error.kind, kind) {
        // Both kinds have this call, with different interface numbers.
        (capnp::ErrorKind::Unimplemented, NodeKind::Coordinator) => {
            Failure::new(FailureKind::User, format!("{address} is a leaf: specify a coordinator"))
        }
        (capnp::ErrorKind::Unimplemented, NodeKind::Leaf) => {
            Failure::new(FailureKind::User, format!("{address} is a coordinator: specify a leaf"))
        }
        _ => Failure::unreachable(address, format!("{}{}", error.extra, security.tls.hint())),
    })
}
