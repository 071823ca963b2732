//! A connection after its login: commands one at a time, in the order in which they come.

use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_mysql::{Command, ErrorCode, Incoming, Outgoing, Payload, Status, Summary};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::loan::{Returned, lend};
use super::login::{Entered, authenticate, log_in};
use super::rounds::Socket;
use super::tcp::Tcp;
use super::threads::Slot;
use super::wire::Wire;
use super::{ClientError, MySqlError, MySqlSession, Port, at_once};
use crate::listen::ENTRY;

/// Bytes of a command: statements with their values.
const COMMAND_BYTES: usize = 64 << 20;
/// How often an idle connection checks whether it was killed.
const KILL_CHECK: Duration = Duration::from_secs(1);

pub(super) async fn serve(port: Arc<Port>, stream: TcpStream, slot: Slot, count: u32) {
    let Ok(from) = stream.peer_addr().map(|from| from.ip().to_canonical()) else { return };
    let Ok(tcp) = Tcp::new(stream) else { return };
    let number = port.service.number(count);
    let Ok(Some(entered)) = tokio::time::timeout(ENTRY, log_in(&port, tcp.clone(), from, number)).await else { return };
    let Entered { stream, login, session, next } = entered;
    let (stream, session) = (Socket::new(stream), Arc::new(Mutex::new(session)));
    let connection = Connection { port, tcp, stream, incoming: Incoming::new(COMMAND_BYTES), session };
    let admitted = slot.admit().await.map_err(|failure| MySqlError::new(ErrorCode::TooManyConnections, failure.message).into());
    // The client sees how its connection ends.
    let _ = connection.run(login, admitted, next, (from, number)).await;
}

struct Connection {
    port: Arc<Port>,
    tcp: Tcp,
    stream: Socket,
    incoming: Incoming,
    session: Arc<Mutex<Box<dyn MySqlSession>>>,
}

/// The connection has ended.
struct Ended;

impl From<std::io::Error> for Ended {
    fn from(_: std::io::Error) -> Ended {
        Ended
    }
}

impl Connection {
    async fn run(
        mut self,
        mut login: stoa_mysql::Login,
        admitted: Result<(), ClientError>,
        next: u8,
        from: (std::net::IpAddr, u32),
    ) -> Result<(), Ended> {
        if admitted.is_err() {
            return self.answer(next, admitted).await;
        }
        self.answer(next, admitted).await?;
        let mut returned = None;
        loop {
            let payload = match returned.take().map_or_else(|| self.incoming.payload(), |payload| Ok(Some(payload))) {
                Ok(Some(payload)) => payload,
                Ok(None) => {
                    self.read_while_idle().await?;
                    continue;
                }
                Err(error) => {
                    // What follows cannot be read.
                    let number = if matches!(error, stoa_mysql::Error::TooLarge { .. }) { self.skip_payload().await? } else { 1 };
                    return self.answer(number, Err(MySqlError::new(error.code(), error.to_string()).into())).await;
                }
            };
            match Command::read(&payload.bytes) {
                Ok(Command::Quit) => break,
                Ok(Command::ChangeUser(change)) => {
                    let mut out = Outgoing::new(payload.next);
                    let changed = match login.change_user(change) {
                        Ok(step) => authenticate(&self.port, &mut self.stream, &mut login, step, &mut out, from).await,
                        Err(error) => Err(MySqlError::new(error.code(), error.to_string()).into()),
                    };
                    let next = out.number();
                    self.stream.write_all(&out.take()).await?;
                    let failed = changed.is_err();
                    self.answer(next, changed.map(|session| *self.session.lock() = session)).await?;
                    if failed {
                        break;
                    }
                }
                _ => match at_once(&self.session, &payload) {
                    Some(response) => {
                        unless_killed(&self.session, self.stream.send_with_round(response, &self.port.calls)).await?;
                    }
                    None => returned = self.lend(payload).await?,
                },
            }
            if self.session.lock().is_over() {
                break;
            }
        }
        self.flush().await
    }

    /// Waits for input. KILL must end the wait, because an idle session can hold locks.
    async fn read_while_idle(&mut self) -> Result<(), Ended> {
        let mut left = self.session.lock().idle_timeout().unwrap_or(Duration::MAX);
        loop {
            if let Ok(read) = tokio::time::timeout(left.min(KILL_CHECK), self.read()).await {
                return read;
            }
            left = left.saturating_sub(KILL_CHECK);
            if left.is_zero() || self.session.lock().is_over() {
                return Err(Ended);
            }
        }
    }

    /// Reads past an oversized command, because clients read the error only after they have sent all of it.
    async fn skip_payload(&mut self) -> Result<u8, Ended> {
        loop {
            if let Some(number) = self.incoming.skip_payload() {
                return Ok(number);
            }
            self.read().await?;
        }
    }

    /// Sends that something is done, or an error.
    async fn answer(&mut self, number: u8, done: Result<(), ClientError>) -> Result<(), Ended> {
        let mut out = Outgoing::new(number);
        match done {
            Ok(()) => stoa_mysql::summary(&mut out, &Summary::default(), Status::AUTOCOMMIT),
            Err(error) => stoa_mysql::internal::write_error(&mut out, error.number, &error.message),
        }
        self.stream.write_all(&out.take()).await?;
        self.flush().await
    }

    async fn read(&mut self) -> Result<(), Ended> {
        if self.stream.read_buf(self.incoming.room()).await? > 0 {
            return Ok(());
        }
        // A client that has closed its own direction still gets the last response.
        self.stream.flush().await?;
        Err(Ended)
    }

    /// Runs a command beside the I/O thread. Returns the next one, if it was read there.
    async fn lend(&mut self, first: Payload) -> Result<Option<Payload>, Ended> {
        self.flush().await?;
        let mut wire = Wire::default();
        self.swap(&mut wire);
        let Returned { mut wire, next, call: _call } =
            lend((self.port.clone(), self.session.clone()), (&self.tcp, wire), first).await?;
        self.swap(&mut wire);
        unless_killed(&self.session, self.stream.write_all(wire.unsent.make_contiguous())).await?;
        self.flush().await?;
        if wire.is_in_file { Err(Ended) } else { Ok(next) }
    }

    async fn flush(&mut self) -> Result<(), Ended> {
        unless_killed(&self.session, self.stream.flush()).await
    }

    fn swap(&mut self, wire: &mut Wire) {
        self.stream.swap(&mut wire.stream);
        std::mem::swap(&mut self.incoming, &mut wire.incoming);
    }
}

/// Waits for a client that does not read. KILL must end the wait, because its session can hold locks.
async fn unless_killed(
    session: &Mutex<Box<dyn MySqlSession>>,
    send: impl Future<Output = std::io::Result<()>>,
) -> Result<(), Ended> {
    let killed = async {
        tokio::time::sleep(KILL_CHECK).await;
        while !session.lock().is_over() {
            tokio::time::sleep(KILL_CHECK).await;
        }
    };
    tokio::select! {
        biased;
        sent = send => Ok(sent?),
        () = killed => Err(Ended),
    }
}
