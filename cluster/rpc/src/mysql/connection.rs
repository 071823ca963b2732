//! A connection after its login: commands one at a time, in the order in which they come.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_mysql::{Command, ErrorCode, FilePiece, Incoming, Outgoing, Status, Summary};
use stoa_scheduler::internal::with_permit;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::login::{Entered, authenticate, log_in};
use super::rounds::Socket;
use super::threads::Slot;
use super::{MySqlError, MySqlReply, MySqlSession, Piece, Port};
use crate::io::blocking;
use crate::listen::ENTRY;
use crate::session::Cancelled;

/// Bytes of a command: statements with their values.
const COMMAND_BYTES: usize = 64 << 20;
/// Bytes that are read ahead while a command runs.
const AHEAD: usize = 64 << 10;
/// Pieces of a response that wait for the client.
const WAITING: usize = 4;
/// A client that sends a file and pauses for longer loses its connection if the command was cancelled meanwhile.
const PAUSE: Duration = Duration::from_secs(1);
/// How often an idle connection checks whether it was killed.
const KILL_CHECK: Duration = Duration::from_secs(1);

pub(super) async fn serve(port: Arc<Port>, stream: TcpStream, slot: Slot, count: u32) {
    let _ = stream.set_nodelay(true);
    let Ok(from) = stream.peer_addr().map(|from| from.ip().to_canonical()) else { return };
    let number = port.service.number(count);
    let Ok(Some(entered)) = tokio::time::timeout(ENTRY, log_in(&port, stream, from, number)).await else { return };
    let Entered { stream, login, session, next } = entered;
    let (stream, session) = (Socket::new(stream), Arc::new(Mutex::new(session)));
    let connection = Connection { port, stream, incoming: Incoming::new(COMMAND_BYTES), session };
    let admitted = slot.admit().await.map_err(|failure| MySqlError::new(ErrorCode::TooManyConnections, failure.message));
    // The client sees how its connection ends.
    let _ = connection.run(login, admitted, next, (from, number)).await;
}

struct Connection {
    port: Arc<Port>,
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
        admitted: Result<(), MySqlError>,
        next: u8,
        from: (std::net::IpAddr, u32),
    ) -> Result<(), Ended> {
        if admitted.is_err() {
            return self.answer(next, admitted).await;
        }
        self.answer(next, admitted).await?;
        loop {
            let payload = match self.incoming.payload() {
                Ok(Some(payload)) => payload,
                Ok(None) => {
                    self.read_while_idle().await?;
                    continue;
                }
                Err(error) => {
                    // What follows cannot be read.
                    let number = if matches!(error, stoa_mysql::Error::TooLarge { .. }) { self.skip_payload().await? } else { 1 };
                    return self.answer(number, Err(MySqlError::new(error.code(), error.to_string()))).await;
                }
            };
            match Command::read(&payload.bytes) {
                Ok(Command::Quit) => break,
                Ok(Command::ChangeUser(change)) => {
                    let mut out = Outgoing::new(payload.next);
                    let changed = match login.change_user(change) {
                        Ok(step) => authenticate(&self.port, &mut self.stream, &mut login, step, &mut out, from).await,
                        Err(error) => Err(MySqlError::new(error.code(), error.to_string())),
                    };
                    let next = out.number();
                    self.stream.write_all(&out.take()).await?;
                    let failed = changed.is_err();
                    self.answer(next, changed.map(|session| *self.session.lock() = session)).await?;
                    if failed {
                        break;
                    }
                }
                _ => match self.at_once(&payload.bytes, payload.next) {
                    Some(response) => self.stream.send_with_round(response, &self.port.calls).await?,
                    None => self.command(payload.bytes, payload.next).await?,
                },
            }
            if self.session.lock().is_over() {
                break;
            }
        }
        Ok(self.stream.flush().await?)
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
    async fn answer(&mut self, number: u8, done: Result<(), MySqlError>) -> Result<(), Ended> {
        let mut out = Outgoing::new(number);
        match done {
            Ok(()) => stoa_mysql::summary(&mut out, &Summary::default(), Status::AUTOCOMMIT),
            Err(error) => stoa_mysql::error(&mut out, error.code, &error.message),
        }
        self.stream.write_all(&out.take()).await?;
        Ok(self.stream.flush().await?)
    }

    async fn read(&mut self) -> Result<(), Ended> {
        if self.stream.read_buf(self.incoming.room()).await? > 0 {
            return Ok(());
        }
        // A client that has closed its own direction still gets the last response.
        self.stream.flush().await?;
        Err(Ended)
    }

    /// The response to a command that need not wait for anything.
    fn at_once(&self, payload: &[u8], number: u8) -> Option<Vec<u8>> {
        let mut reply = MySqlReply { out: Outgoing::new(number), chunks: None };
        let run = || self.session.try_lock().is_some_and(|mut session| session.run_at_once(payload, &mut reply));
        // A defect shows again beside this thread, which reports it.
        let answered = catch_unwind(AssertUnwindSafe(run)).unwrap_or(false);
        answered.then(|| reply.out.take())
    }

    /// Runs a command beside the I/O thread when its turn comes, and sends its response as it comes.
    async fn command(&mut self, payload: Vec<u8>, number: u8) -> Result<(), Ended> {
        let (chunks, responses) = channel(WAITING);
        let (session, cancelled, call) = (self.session.clone(), Cancelled::default(), self.port.calls.begin());
        let on_gone = CancelOnDrop(cancelled.clone());
        let (turns, in_transaction) = (self.port.turns.clone(), session.lock().is_in_transaction());
        let respond = move || {
            let _call = call;
            let mut reply = MySqlReply { out: Outgoing::new(number), chunks: Some((chunks, cancelled.clone())) };
            session.lock().run(&payload, &mut reply, &cancelled)?;
            reply.flush()
        };
        let run = async move {
            let turn = turns.take(in_transaction).await;
            blocking(move || with_permit(turn, respond)).await
        };
        let sent = self.send(responses, &on_gone.0);
        // Both end with the response, or with the client.
        let (ran, sent) = tokio::join!(run, async {
            let sent = sent.await;
            if sent.is_err() {
                on_gone.0.store(true, Ordering::Relaxed);
            }
            sent
        });
        sent?;
        match ran {
            Ok(()) => Ok(()),
            // The command did not begin: there are too many.
            Err(failure) => self.answer(number, Err(MySqlError::new(ErrorCode::TooManyConnections, failure.message))).await,
        }
    }

    /// Sends pieces of a response. Commands that come meanwhile wait; few of them are read.
    async fn send(&mut self, mut responses: Receiver<Piece>, cancelled: &Cancelled) -> Result<(), Ended> {
        let (mut bytes, mut in_sync) = (vec![0; 4 << 10], true);
        loop {
            let room = self.incoming.waiting() < AHEAD;
            tokio::select! {
                chunk = responses.recv() => match chunk {
                    Some(Piece::Bytes(chunk)) => self.stream.write_all(&chunk).await?,
                    Some(Piece::File(to, first, interrupted)) => {
                        self.stream.flush().await?;
                        in_sync &= self.file(&to, first, cancelled, &interrupted).await?;
                    }
                    None => {
                        self.stream.flush().await?;
                        // The rest of an abandoned file must not be read as commands.
                        return if in_sync { Ok(()) } else { Err(Ended) };
                    }
                },
                count = self.stream.read(&mut bytes), if room => match count? {
                    0 => return Err(Ended),
                    count => self.incoming.push(&bytes[..count]),
                },
            }
        }
    }

    /// Takes a file of the client, whose command may have enough of it before its end. Returns false if it was abandoned.
    async fn file(
        &mut self,
        to: &Sender<FilePiece>,
        first: u8,
        cancelled: &Cancelled,
        interrupted: &Cancelled,
    ) -> Result<bool, Ended> {
        let mut was_cancelled = false;
        self.incoming.expect(first);
        loop {
            match self.incoming.file() {
                Ok(Some(piece)) => {
                    let over = matches!(piece, FilePiece::End { .. });
                    let _ = to.send(piece).await;
                    if over {
                        return Ok(true);
                    }
                }
                Ok(None) => match tokio::time::timeout(PAUSE, self.read()).await {
                    Ok(read) => read?,
                    Err(_) if interrupted.load(Ordering::Relaxed) => {
                        let _ = to.send(FilePiece::End { next: self.incoming.expected() }).await;
                        return Ok(false);
                    }
                    Err(_) if was_cancelled => return Err(Ended),
                    // The command gets another pause to notice, so that it can report its error.
                    Err(_) => was_cancelled = cancelled.load(Ordering::Relaxed),
                },
                Err(_) => return Err(Ended),
            }
        }
    }
}

/// Ends what runs when its connection does.
struct CancelOnDrop(Cancelled);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
