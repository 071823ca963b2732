//! The socket of a connection, below TLS. It is either registered with the event loop of an I/O thread, or used by a thread that blocks on it.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};

/// The longest that one read or write blocks.
const TIMEOUT: Duration = Duration::from_millis(20);
/// The most bytes of one read, which must be zeroed first.
const READ_BYTES: usize = 64 << 10;

/// Clones share the socket and its mode.
#[derive(Clone)]
pub(super) struct Tcp {
    socket: Arc<TcpStream>,
    /// `None` in blocking mode.
    registration: Arc<Mutex<Option<AsyncFd<Arc<TcpStream>>>>>,
}

impl Tcp {
    /// Registers a new connection with this I/O thread.
    pub fn new(socket: TcpStream) -> io::Result<Tcp> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let tcp = Tcp { socket: Arc::new(socket), registration: Arc::default() };
        tcp.register().map(|()| tcp)
    }

    /// Leaves blocking mode.
    pub fn register(&self) -> io::Result<()> {
        self.socket.set_nonblocking(true)?;
        *self.registration.lock() = Some(self.events(Interest::READABLE | Interest::WRITABLE)?);
        Ok(())
    }

    fn events(&self, interest: Interest) -> io::Result<AsyncFd<Arc<TcpStream>>> {
        // SAFETY: the registration shares ownership of the socket, whose descriptor never changes and closes only with its last owner.
        Ok(unsafe { AsyncFd::register_with_interest(self.socket.clone(), interest) }?)
    }

    /// Enters blocking mode. `Pending` then means that [`TIMEOUT`] has passed, and wakes no task.
    pub fn block(&self) -> io::Result<()> {
        *self.registration.lock() = None;
        self.socket.set_nonblocking(false)
    }

    /// Waits on the I/O thread until the client closes a socket that is in blocking mode.
    pub async fn closed(&self) -> io::Result<()> {
        let events = self.events(Interest::READABLE)?;
        loop {
            let mut event = events.readable().await?;
            if event.ready().is_read_closed() {
                return Ok(());
            }
            event.clear_ready();
        }
    }

    /// Ends the connection, also for a thread that blocks on it.
    pub fn close(&self) {
        let _ = self.socket.shutdown(Shutdown::Both);
    }

    /// Reads or writes up to `wanted` bytes.
    fn transfer(
        &self,
        context: &mut Context<'_>,
        (interest, wanted): (Interest, usize),
        mut call: impl FnMut(&TcpStream) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        let registration = self.registration.lock();
        let Some(events) = &*registration else {
            return match call(&self.socket) {
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Poll::Pending,
                done => Poll::Ready(done),
            };
        };
        loop {
            let mut event =
                ready!(if interest.is_readable() { events.poll_read_ready(context) } else { events.poll_write_ready(context) })?;
            if let Ok(done) = event.try_io(|_| call(&self.socket)) {
                // A short transfer has exhausted the socket, so another attempt would be a wasted system call.
                if done.as_ref().is_ok_and(|count| (1..wanted).contains(count)) {
                    event.clear_ready();
                }
                return Poll::Ready(done);
            }
        }
    }
}

impl AsyncRead for Tcp {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let wanted = buffer.remaining().min(READ_BYTES);
        let read =
            self.transfer(context, (Interest::READABLE, wanted), |mut socket| socket.read(buffer.initialize_unfilled_to(wanted)));
        read.map_ok(|count| buffer.advance(count))
    }
}

impl AsyncWrite for Tcp {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.transfer(context, (Interest::WRITABLE, bytes.len()), |mut socket| socket.write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.socket.shutdown(Shutdown::Write))
    }
}
