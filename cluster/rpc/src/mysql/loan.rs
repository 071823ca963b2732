//! Lends a connection to a thread that may block. It runs a command and writes the response itself.
//!
//! Passing a command between threads costs more than a small statement. While few connections are busy, the thread therefore *stays*: it
//! also reads and runs the commands that follow, until the client pauses or [`TERM`] has passed.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_mysql::{Command, ErrorCode, Outgoing, Payload};
use stoa_scheduler::internal::with_permit;

use super::tcp::Tcp;
use super::turns::Turn;
use super::wire::Wire;
use super::{MySqlReply, MySqlSession, Port, at_once};
use crate::io::blocking;
use crate::listen::Call;
use crate::session::Cancelled;

/// After this time the thread starts no further command. A disconnect cancels a command that has run for this long.
const TERM: Duration = Duration::from_millis(100);

/// What the I/O thread gets back.
pub(super) struct Returned {
    pub wire: Wire,
    /// A command that was read and not run.
    pub next: Option<Payload>,
    /// Counts the last response until it is sent.
    pub call: Option<Call>,
}

struct Loan {
    port: Arc<Port>,
    session: Arc<Mutex<Box<dyn MySqlSession>>>,
    wire: Arc<Mutex<Wire>>,
    current: Mutex<Current>,
    deadline: Instant,
}

/// The latest command.
struct Current {
    cancelled: Cancelled,
    /// Of the first packet of its response.
    number: u8,
    call: Option<Call>,
    /// Since when it runs or waits for its turn. `None` afterwards, and for a command that is answered at once.
    since: Option<Instant>,
    /// The connection has ended, so no other command may start.
    is_last: bool,
}

impl Current {
    fn new(port: &Port, payload: &Payload) -> Current {
        Current {
            cancelled: Cancelled::default(),
            number: payload.next,
            call: Some(port.calls.begin()),
            since: None,
            is_last: false,
        }
    }
}

/// Cancels the command and closes the connection, unless the loan has ended in order.
struct Abort<'a>(Option<(&'a Loan, &'a Tcp)>);

impl Drop for Abort<'_> {
    fn drop(&mut self) {
        if let Some((loan, tcp)) = self.0 {
            let mut current = loan.current.lock();
            current.is_last = true;
            current.cancelled.store(true, Ordering::Relaxed);
            tcp.close();
        }
    }
}

/// Runs `first`, and perhaps further commands, beside the I/O thread.
pub(super) async fn lend(
    (port, session): (Arc<Port>, Arc<Mutex<Box<dyn MySqlSession>>>),
    (tcp, wire): (&Tcp, Wire),
    first: Payload,
) -> io::Result<Returned> {
    tcp.block()?;
    let now = Instant::now();
    let current = Current { since: Some(now), ..Current::new(&port, &first) };
    let loan = Arc::new(Loan { port, session, wire: Arc::new(wire.into()), current: current.into(), deadline: now + TERM });
    let mut abort = Abort(Some((&loan, tcp)));
    let mut run = std::pin::pin!(loan.clone().start(first));
    let ran = tokio::select! {
        biased;
        ran = &mut run => ran,
        _ = loan.abandoned(tcp) => {
            drop(abort);
            // The connection keeps its slot until its command has ended.
            let _ = run.await;
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
    };
    let (mut wire, mut current) = (std::mem::take(&mut *loan.wire.lock()), loan.current.lock());
    abort.0 = None;
    let next = ran.unwrap_or_else(|failure| {
        // There are too many commands, or this one has panicked.
        let mut out = Outgoing::new(current.number);
        stoa_mysql::error(&mut out, ErrorCode::TooManyConnections, &failure.message);
        wire.unsent.extend(out.take());
        Ok(None)
    })?;
    tcp.register()?;
    Ok(Returned { wire, next, call: current.call.take() })
}

impl Loan {
    /// Waits until the client has closed the connection and a command has run for [`TERM`].
    ///
    /// A client that has closed only its own direction looks the same, and still reads the responses of shorter commands.
    async fn abandoned(&self, tcp: &Tcp) -> io::Result<()> {
        let mut left = TERM;
        while !left.is_zero() {
            tokio::time::sleep(left).await;
            tcp.closed().await?;
            left = self.current.lock().since.map_or(TERM, |since| TERM.saturating_sub(since.elapsed()));
        }
        Ok(())
    }

    async fn start(self: Arc<Self>, first: Payload) -> crate::Result<io::Result<Option<Payload>>> {
        let in_transaction = self.session.lock().is_in_transaction();
        let turn = Arc::new(self.port.turns.take(in_transaction).await);
        let held = Arc::downgrade(&turn);
        blocking(move || Ok(with_permit(turn, || self.serve(&first, &held)))).await
    }

    /// Returns the command that the I/O thread must take over.
    fn serve(&self, first: &Payload, turn: &Weak<Option<Turn>>) -> io::Result<Option<Payload>> {
        let mut response = self.run(first, &self.begin(first)?)?;
        // A command that waits for long gives the turn up.
        while self.send(response)?
            && turn.strong_count() > 0
            && let Some(next) = self.next()?
        {
            if matches!(Command::read(&next.bytes), Ok(Command::Quit | Command::ChangeUser(_))) {
                return Ok(Some(next));
            }
            let cancelled = self.begin(&next)?;
            response = at_once(&self.session, &next).map_or_else(|| self.run(&next, &cancelled), Ok)?;
        }
        Ok(None)
    }

    /// Returns the end of the response.
    fn run(&self, payload: &Payload, cancelled: &Cancelled) -> io::Result<Vec<u8>> {
        let mut reply = MySqlReply { out: Outgoing::new(payload.next), wire: Some((self.wire.clone(), cancelled.clone())) };
        self.current.lock().since.get_or_insert_with(Instant::now);
        self.session.lock().run(&payload.bytes, &mut reply, cancelled).map_err(io::Error::other)?;
        self.current.lock().since = None;
        Ok(reply.out.take())
    }

    /// Returns whether the connection is ready for another command.
    fn send(&self, response: Vec<u8>) -> io::Result<bool> {
        let mut wire = self.wire.lock();
        if !wire.try_send(response)? {
            return Ok(false);
        }
        self.current.lock().call = None;
        Ok(!wire.is_in_file && !self.session.lock().is_over())
    }

    fn begin(&self, payload: &Payload) -> io::Result<Cancelled> {
        let mut current = self.current.lock();
        if current.is_last {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        *current = Current::new(&self.port, payload);
        Ok(current.cancelled.clone())
    }

    /// The next command, if the thread may stay and it comes soon.
    fn next(&self) -> io::Result<Option<Payload>> {
        let mut wire = self.wire.lock();
        while Instant::now() < self.deadline && self.port.turns.has_spare() {
            match wire.incoming.payload() {
                Ok(None) if wire.receive()? => {}
                // The I/O thread meets an error again, and reports it.
                read => return Ok(read.ok().flatten()),
            }
        }
        Ok(None)
    }
}
