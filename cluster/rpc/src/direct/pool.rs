//! The channels of a connection to a leaf, on the caller's side.
//!
//! A channel that breaks during a call ends the connection, so the leaf releases whatever that call would have ended. One task on the I/O
//! thread checks the leaf while calls are slow, and closes channels that are idle or whose connection has ended.

use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_schema::common_capnp::failure;
use stoa_schema::leaf_capnp::leaf;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::channel::{Channel, FAILURE, Frame, MAGIC, MAX_CHANNELS, REPLY, ROWS, Socket, WELCOME, has_descriptors, wait};
use super::{Method, decode};
use crate::connection::{LinkState, SHORT, probe};
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::liveness::Liveness;
use crate::tick::until_tick;
use crate::{Failure, Io, Result, Security};

/// An unused channel is closed after this time. It holds a thread on the leaf.
const IDLE_LIMIT: Duration = Duration::from_secs(30);
/// The pause after a channel could not be opened.
const BACK_OFF: Duration = Duration::from_secs(2);
/// The longest interval between two inspections.
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// See the module.
pub(crate) struct Channels {
    io: Io,
    address: String,
    security: Security,
    link: Arc<LinkState>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// With the time of their last use, in that order. Those of abandoned calls still await a reply.
    unused: Vec<(Box<Channel>, Instant)>,
    all: Vec<Weak<Socket>>,
    opening: usize,
    failed_at: Option<Instant>,
    is_watched: bool,
}

/// The right to open a channel.
pub(super) struct Opening(Arc<Channels>);

/// A channel in use. Dropped, it returns to its pool.
pub(crate) struct Lease {
    pool: Arc<Channels>,
    channel: Option<Box<Channel>>,
    method: Method,
    /// More rows may follow than the socket can buffer.
    is_streaming: bool,
}

impl Channels {
    pub fn new(io: Io, address: String, security: Security, link: Arc<LinkState>) -> Arc<Channels> {
        Arc::new(Channels { io, address, security, link, state: Mutex::default() })
    }

    /// Sends a request on an idle channel, if there is one.
    pub fn send(self: &Arc<Self>, method: Method, message: &[u8]) -> Option<Lease> {
        let mut busy = vec![];
        let mut found = None;
        while found.is_none() && self.link.stands() {
            let Some((mut channel, since)) = self.state.lock().unused.pop() else { break };
            match self.is_idle(&mut channel) {
                Some(true) => found = self.send_on(channel, method, message).ok(),
                Some(false) => busy.push((channel, since)),
                None => {}
            }
        }
        if !busy.is_empty() {
            self.state.lock().unused.extend(busy.into_iter().rev());
        }
        found
    }

    /// Never blocks. After an error the leaf has not received the request.
    pub(super) fn send_on(self: &Arc<Self>, mut channel: Box<Channel>, method: Method, message: &[u8]) -> io::Result<Lease> {
        let rest = channel.begin_send(method.0, message)?;
        let socket = channel.socket();
        if !rest.is_empty() {
            let (stream, socket) = (socket.stream.try_clone()?, socket.clone());
            self.io.spawn(move || async move {
                let write = async { TcpStream::from_std(stream)?.write_all(&rest).await };
                write.await.unwrap_or_else(|_| socket.close());
            });
        }
        *socket.busy_since.lock() = Some((Instant::now(), method));
        Ok(Lease { pool: self.clone(), channel: Some(channel), method, is_streaming: false })
    }

    /// Discards the reply to an abandoned call. `None`: the channel is to be closed, or the other side has closed it.
    fn is_idle(&self, channel: &mut Channel) -> Option<bool> {
        wait(&mut [&mut *channel], None, Duration::ZERO);
        loop {
            let is_busy = channel.socket().busy_since.lock().is_some();
            match channel.receive() {
                Ok(None) => return (is_busy || !channel.is_within_frame()).then_some(!is_busy),
                Ok(Some((REPLY | FAILURE, _))) if is_busy => *channel.socket().busy_since.lock() = None,
                Ok(Some((ROWS, chunk))) if is_busy && chunk.is_empty() => {}
                Err(_) if is_busy => {
                    self.link.close();
                    return None;
                }
                _ => return None,
            }
        }
    }

    /// Unless the pool is full, or so many channels are already being opened.
    pub(super) fn reserve(self: &Arc<Self>, at_once: usize) -> Option<Opening> {
        let mut state = self.state.lock();
        state.all.retain(|socket| socket.strong_count() > 0);
        let has_room = state.opening < at_once && state.all.len() + state.opening < MAX_CHANNELS && has_descriptors();
        (has_room && self.link.stands() && state.failed_at.is_none_or(|at| at.elapsed() >= BACK_OFF)).then(|| {
            state.opening += 1;
            Opening(self.clone())
        })
    }

    /// Opens a channel for later calls.
    pub fn grow(leaf: &RemoteLeaf) {
        let Some(opening) = leaf.open.channels.reserve(1) else { return };
        let (liveness, silence) = (leaf.liveness(), leaf.silence);
        leaf.open.remote.notify(move |leaf| async move {
            if let Some(channel) = opening.open(&leaf, liveness(leaf.clone()), silence).await {
                opening.0.give_back(channel);
            }
        });
    }

    fn give_back(&self, channel: Box<Channel>) {
        if self.link.stands() {
            self.state.lock().unused.push((channel, Instant::now()));
        }
    }

    async fn connect(&self, leaf: &leaf::Client, silence: Duration) -> Option<Channel> {
        let token = leaf.channel_token_request().send().promise.await.ok()?.get().ok()?.get_token().ok()?.to_vec();
        let stream = TcpStream::connect(&self.address).await.ok()?;
        keep_alive(&stream, Some(IDLE_LIMIT + 2 * silence));
        let (mut stream, secret) =
            (self.security.tls.to_server(stream, &self.address).await.ok()?, self.security.current_secret());
        stream.write_all(&[&MAGIC[..], &token, &(secret.len() as u32).to_le_bytes(), &secret].concat()).await.ok()?;
        stream.flush().await.ok()?;
        let mut reply = [0; WELCOME.len()];
        stream.read_exact(&mut reply).await.ok()?;
        Channel::new(stream, false).ok().filter(|_| reply == WELCOME)
    }

    async fn watch(self: Arc<Self>, liveness: Liveness, interval: Duration) {
        let inspect = async {
            while let Some(longest) = self.inspect() {
                if longest >= interval {
                    liveness.check().await;
                }
                tokio::time::sleep(until_tick(interval)).await;
            }
        };
        tokio::select! {
            () = inspect => {}
            () = self.link.has_ended() => {
                let mut state = self.state.lock();
                state.all.iter().filter_map(Weak::upgrade).for_each(|socket| socket.close());
                state.unused.clear();
                state.is_watched = false;
            }
        }
    }

    /// Closes idle channels. Returns the age of the oldest call that needs status calls, or `None` once there are no channels.
    fn inspect(&self) -> Option<Duration> {
        let mut state = self.state.lock();
        state.unused.retain_mut(|(channel, since)| {
            let is_busy = channel.socket().busy_since.lock().is_some();
            if is_busy { self.is_idle(channel).is_some() } else { since.elapsed() < IDLE_LIMIT }
        });
        let age = |socket: Arc<Socket>| match *socket.busy_since.lock() {
            Some((since, method)) if !method.is_periodic() => since.elapsed(),
            _ => Duration::ZERO,
        };
        let longest = state.all.iter().filter_map(Weak::upgrade).map(age).max();
        state.is_watched = longest.is_some();
        longest
    }
}

/// Detects the loss of one channel alone, as by a firewall. `limit` is for bytes that the other side does not take.
pub(super) fn keep_alive(stream: &TcpStream, limit: Option<Duration>) {
    let _ = (stream.set_nodelay(true), limit);
    probe(stream);
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(stream).set_tcp_user_timeout(limit);
}

impl Opening {
    /// Call it on the I/O thread.
    pub async fn open(&self, leaf: &leaf::Client, liveness: Liveness, silence: Duration) -> Option<Box<Channel>> {
        let channel = tokio::time::timeout(SHORT, self.0.connect(leaf, silence)).await.ok().flatten();
        let mut state = self.0.state.lock();
        state.failed_at = channel.is_none().then(Instant::now);
        let channel = channel?;
        state.all.push(Arc::downgrade(channel.socket()));
        if !std::mem::replace(&mut state.is_watched, true) {
            tokio::task::spawn_local(self.0.clone().watch(liveness, MAX_INTERVAL.min(silence / 4)));
        }
        Some(Box::new(channel))
    }
}

impl Drop for Opening {
    fn drop(&mut self) {
        self.0.state.lock().opening -= 1;
    }
}

impl Lease {
    /// For [`wait`]. `None` after the last frame.
    pub fn channel(&mut self) -> Option<&mut Channel> {
        self.channel.as_deref_mut()
    }

    /// The next [`ROWS`] or [`REPLY`] frame, if it has arrived.
    pub fn receive(&mut self) -> Result<Option<Frame>> {
        let mut channel = self.channel.take().ok_or_else(gone)?;
        match channel.receive() {
            Ok(Some((tag @ (REPLY | FAILURE), body))) => {
                *channel.socket().busy_since.lock() = None;
                self.pool.give_back(channel);
                if tag == REPLY { Ok(Some((tag, body))) } else { Err(decode::<failure::Owned, _>(&body, Failure::read)?) }
            }
            Ok(frame) if frame.as_ref().is_none_or(|(tag, _)| *tag == ROWS && self.method == Method::RUN_FRAGMENT) => {
                self.is_streaming |= frame.as_ref().is_some_and(|(_, chunk)| !chunk.is_empty());
                self.channel = Some(channel);
                Ok(frame)
            }
            _ => {
                self.pool.link.close();
                Err(self.pool.link.explain(&format!("{} and", self.method.activity()), gone()))
            }
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(channel) = self.channel.take().filter(|channel| !self.is_streaming && !channel.is_within_frame()) {
            self.pool.give_back(channel);
        }
    }
}
