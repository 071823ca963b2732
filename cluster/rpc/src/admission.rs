//! Admission control of connections: a connection is unauthenticated until its handshake, and a port admits a limited number.
//!
//! Invariants:
//! - Unauthenticated connections have a few slots of their own. When all are taken, the oldest connection of the address with the most of
//!   them is closed: connecting without a login keeps no client out.
//! - Little is read of an unauthenticated connection, and one without the cluster's secret has one try.
//! - A connection has a limited number of calls under way.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use stoa_error::count;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;

use crate::io::Allowance;
use crate::listen::Calls;
use crate::messages::Hello;
use crate::security::Bytes;
use crate::{Failure, FailureKind, MAJOR, MINOR, Result, Security};

/// Bytes that are read of a connection before it is admitted; more of them wait until it is.
const FIRST_BYTES: usize = 64 << 10;
/// Calls that a connection may have under way before it is admitted.
const UNAUTHENTICATED_CALLS: usize = 2;
/// Calls that a client may have under way.
const CLIENT_CALLS: usize = 128;
/// Calls that a node may have under way: they are of many statements.
const NODE_CALLS: usize = 1024;

/// The role in which a connection is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A client of a coordinator.
    Client,
    /// Another coordinator: it is admitted however many clients there are.
    Peer,
    /// A node, to a leaf.
    Node,
}

/// The handshake of a connection.
pub(crate) struct Handshake {
    security: Security,
    slot: Rc<ConnectionSlot>,
    calls: Calls,
}

impl Handshake {
    pub fn new(security: Security, slot: Rc<ConnectionSlot>, calls: Calls) -> Handshake {
        Handshake { security, slot, calls }
    }

    /// Checks that a node has this major version and the secret.
    pub fn check(&self, hello: &Hello) -> Result<()> {
        if self.check_client(hello)? { Ok(()) } else { Err(another_secret()) }
    }

    /// Checks the version of a client, and returns whether it has the secret. Without one it has to log in as a user.
    pub fn check_client(&self, hello: &Hello) -> Result<bool> {
        if hello.major != MAJOR {
            let what =
                format!("protocol mismatch: this node uses version {MAJOR}.{MINOR}, the caller {}.{}", hello.major, hello.minor);
            return Err(Failure::new(FailureKind::Denied, what));
        }
        if self.security.is(&hello.secret) {
            self.slot.authenticated();
            return Ok(true);
        }
        if !hello.secret.is_empty() {
            tracing::warn!("connection refused: incorrect cluster secret");
            return Err(another_secret());
        }
        self.slot.use_try().map(|()| false)
    }

    /// The address that the connection comes from.
    pub fn caller_ip(&self) -> IpAddr {
        self.slot.from.to_canonical()
    }

    /// The calls of all connections to the port.
    pub fn calls(&self) -> &Calls {
        &self.calls
    }

    /// Admits the connection, if there is a slot.
    pub fn admit(&self, role: Role) -> Result<()> {
        self.slot.admit(role)
    }
}

fn another_secret() -> Failure {
    Failure::new(FailureKind::Denied, "incorrect cluster secret")
}

/// The number of clients that a port admits. Clones share it.
#[derive(Clone, Debug)]
pub struct ClientLimit(Arc<AtomicUsize>);

impl ClientLimit {
    /// Clients beyond a lower limit stay connected.
    pub fn set(&self, clients: usize) {
        self.0.store(clients, Ordering::Relaxed);
    }
}

/// The connections of a port.
pub(crate) struct ConnectionLimits {
    pub most: ClientLimit,
    admitted: Cell<usize>,
    most_unauthenticated: usize,
    unauthenticated: RefCell<VecDeque<Unauthenticated>>,
}

/// A connection before its handshake.
struct Unauthenticated {
    from: IpAddr,
    evicted: Rc<Notify>,
}

impl ConnectionLimits {
    pub fn new(most: usize, most_unauthenticated: usize) -> Rc<ConnectionLimits> {
        // The metric is there before it counts.
        metrics::counter!("stoa_connections_refused_total").increment(0);
        let most = ClientLimit(Arc::new(most.into()));
        Rc::new(ConnectionLimits { most, admitted: Cell::default(), most_unauthenticated, unauthenticated: RefCell::default() })
    }

    /// A slot for a new connection, if necessary that of another unauthenticated one.
    pub fn take(self: &Rc<Self>, from: IpAddr) -> Rc<ConnectionSlot> {
        let mut waiting = self.unauthenticated.borrow_mut();
        if waiting.len() >= self.most_unauthenticated {
            let of = |at: usize| waiting.iter().filter(|other| other.from == waiting[at].from).count();
            let oldest = (0..waiting.len()).rev().max_by_key(|at| of(*at));
            if let Some(other) = oldest.and_then(|at| waiting.remove(at)) {
                metrics::counter!("stoa_connections_refused_total").increment(1);
                tracing::warn!(from = %other.from, "connection closed: too many unauthenticated connections");
                other.evicted.notify_one();
            }
        }
        let evicted = Rc::new(Notify::new());
        waiting.push_back(Unauthenticated { from, evicted: evicted.clone() });
        Rc::new(ConnectionSlot {
            from,
            limits: self.clone(),
            evicted,
            state: Cell::new(State::Unauthenticated),
            tried: Cell::default(),
            is_counted: Cell::default(),
            reader: RefCell::default(),
            allowance: Allowance::new(UNAUTHENTICATED_CALLS),
        })
    }

    fn remove(&self, evicted: &Rc<Notify>) {
        self.unauthenticated.borrow_mut().retain(|other| !Rc::ptr_eq(&other.evicted, evicted));
    }
}

/// The slot of a connection to a port.
pub(crate) struct ConnectionSlot {
    from: IpAddr,
    limits: Rc<ConnectionLimits>,
    evicted: Rc<Notify>,
    state: Cell<State>,
    tried: Cell<bool>,
    /// It counts toward the limit. Peers do not, or a low limit would keep out every client.
    is_counted: Cell<bool>,
    /// Wakes the reader, which pauses until the connection is admitted.
    reader: RefCell<Option<Waker>>,
    allowance: Arc<Allowance>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Unauthenticated,
    /// It has the secret.
    Authenticated,
    Admitted,
}

impl ConnectionSlot {
    pub fn is_admitted(&self) -> bool {
        self.state.get() == State::Admitted
    }

    /// Returns when the slot is taken for another connection.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
    }

    /// The calls that the connection may have under way.
    pub fn allowance(&self) -> &Arc<Allowance> {
        &self.allowance
    }

    fn authenticated(&self) {
        if self.state.get() == State::Unauthenticated {
            self.limits.remove(&self.evicted);
            self.state.set(State::Authenticated);
        }
    }

    /// Uses the one try that a connection without the secret has: guessing passwords costs a connection each.
    pub fn use_try(&self) -> Result<()> {
        if self.tried.replace(true) && !self.is_admitted() {
            return Err(Failure::new(FailureKind::Denied, "this connection has already attempted authentication: reconnect"));
        }
        Ok(())
    }

    pub fn admit(&self, role: Role) -> Result<()> {
        if self.is_admitted() {
            return Ok(());
        }
        let (most, admitted) = (self.limits.most.0.load(Ordering::Relaxed), &self.limits.admitted);
        if role != Role::Peer && admitted.get() >= most {
            metrics::counter!("stoa_connections_refused_total").increment(1);
            tracing::warn!(limit = most, "connection refused: too many connections");
            let what = format!("too many connections: this node allows {} (--connections)", count(most, "connection"));
            return Err(Failure::new(FailureKind::Retryable, what));
        }
        self.authenticated();
        self.is_counted.set(role != Role::Peer);
        admitted.set(admitted.get() + usize::from(self.is_counted.get()));
        self.state.set(State::Admitted);
        self.allowance.raise(if role == Role::Client { CLIENT_CALLS } else { NODE_CALLS });
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        Ok(())
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        match self.state.get() {
            State::Unauthenticated => self.limits.remove(&self.evicted),
            State::Authenticated => {}
            State::Admitted => self.limits.admitted.set(self.limits.admitted.get() - usize::from(self.is_counted.get())),
        }
    }
}

/// The bytes of a connection, of which few are read before it is admitted.
pub(crate) struct LimitedReader {
    stream: Pin<Box<dyn Bytes>>,
    slot: Rc<ConnectionSlot>,
    read: usize,
}

impl LimitedReader {
    pub fn new(stream: Pin<Box<dyn Bytes>>, slot: Rc<ConnectionSlot>) -> LimitedReader {
        LimitedReader { stream, slot, read: 0 }
    }
}

impl AsyncRead for LimitedReader {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.read >= FIRST_BYTES && !self.slot.is_admitted() {
            *self.slot.reader.borrow_mut() = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let before = buf.filled().len();
        let polled = self.stream.as_mut().poll_read(cx, buf);
        self.read = self.read.saturating_add(buf.filled().len() - before);
        polled
    }
}

impl AsyncWrite for LimitedReader {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream.as_mut().poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn elsewhere(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    fn handshake() -> Handshake {
        Handshake::new(Security::new("ours"), ConnectionLimits::new(1, 1).take(HERE), Calls::default())
    }

    fn verdict(major: u16, minor: u16, secret: &[u8]) -> Result<()> {
        handshake().check(&Hello { major, minor, secret: secret.to_vec() })
    }

    #[test]
    fn neighbours_of_one_minor_version_talk_and_other_major_versions_do_not() {
        for minor in [MINOR.saturating_sub(1), MINOR, MINOR + 1] {
            verdict(MAJOR, minor, b"ours").unwrap();
        }
        let refused = verdict(MAJOR + 1, 3, b"ours").unwrap_err();
        assert_eq!(refused.kind, FailureKind::Denied);
        let both = [format!("{MAJOR}.{MINOR}"), format!("{}.3", MAJOR + 1)];
        assert!(both.iter().all(|version| refused.message.contains(version)), "{refused}");
    }

    #[test]
    fn other_secrets_are_refused() {
        for secret in [&b""[..], b"our", b"ours?", b"0urs"] {
            assert_eq!(verdict(MAJOR, MINOR, secret).unwrap_err().kind, FailureKind::Denied);
        }
    }

    #[test]
    fn clones_follow_a_rotation() {
        let security = Security::new("old");
        let clone = security.clone();
        security.set_secrets(b"new", b"old");
        assert!(clone.is(b"old") && clone.is(b"new") && clone.current_secret() == b"new");
        security.set_secrets(b"new", b"");
        assert!(clone.is(b"new") && !clone.is(b"old") && !clone.is(b""));
    }

    #[test]
    fn without_the_secret_there_is_one_try() {
        let (hello, handshake) = (Hello::new(b""), handshake());
        assert_eq!(handshake.check_client(&hello), Ok(false));
        let again = handshake.check_client(&hello).unwrap_err();
        assert!(again.kind == FailureKind::Denied && again.message.contains("has already attempted authentication"), "{again}");
    }

    /// Whether the slot was taken for another connection.
    fn gone(slot: &ConnectionSlot) -> bool {
        let mut wait = std::pin::pin!(slot.evicted());
        wait.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn unauthenticated_connections_evict_each_other_and_those_of_one_address_first() {
        let limits = ConnectionLimits::new(8, 4);
        let early = limits.take(elsewhere(1));
        let flood: Vec<_> = (0..10).map(|_| limits.take(elsewhere(2))).collect();
        assert!(!gone(&early));
        assert_eq!(
            flood.iter().map(|slot| gone(slot)).collect::<Vec<_>>(),
            [true, true, true, true, true, true, true, false, false, false]
        );
        early.admit(Role::Client).unwrap();
        let admitted = limits.take(elsewhere(3));
        admitted.admit(Role::Client).unwrap();
        let others: Vec<_> = (4..20).map(|number| limits.take(elsewhere(number))).collect();
        assert!(!gone(&early) && !gone(&admitted));
        assert_eq!(others.iter().filter(|slot| !gone(slot)).count(), 4);
        drop(others);
        assert!(limits.unauthenticated.borrow().is_empty());
    }

    #[test]
    fn a_port_admits_a_limited_number_and_every_peer() {
        let limits = ConnectionLimits::new(2, 4);
        let mut slots: Vec<_> = (0..4).map(|_| limits.take(HERE)).collect();
        slots[0].admit(Role::Client).unwrap();
        slots[0].admit(Role::Client).unwrap();
        slots[1].admit(Role::Client).unwrap();
        let refused = slots[2].admit(Role::Client).unwrap_err();
        assert!(
            refused.kind == FailureKind::Retryable && refused.message.contains("this node allows 2 connections"),
            "{refused}"
        );
        slots[3].admit(Role::Peer).unwrap();
        slots.remove(0);
        slots.swap(0, 1);
        slots[0].admit(Role::Client).unwrap();
    }
}
