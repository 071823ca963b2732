//! A channel: a socket that carries one direct call at a time, and is read and written by the threads that make and answer it.
//!
//! ```text
//! greeting: "STCH" | token: 16 bytes | length: u32 | cluster secret      answered by an empty reply
//! frame:    length: u32 | tag: u16 | "ST" | body                         little-endian
//! ```
//!
//! The tag of a request is its method. The leaf answers with any number of [`ROWS`] frames, and then a [`REPLY`] or a [`FAILURE`].

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio_util::either::Either;

use super::Method;
use crate::MAX_MESSAGE_BYTES;
use crate::security::NodeStream;

/// No RPC message begins like this, as it would have a billion segments.
pub(crate) const MAGIC: [u8; 4] = *b"STCH";
/// The result of the method.
pub(crate) const REPLY: u16 = 0;
/// A `Failure` message.
pub(crate) const FAILURE: u16 = 1;
/// A chunk that precedes the result.
pub(crate) const ROWS: u16 = 2;
const HEADER_BYTES: usize = 8;
/// The answer to a greeting.
pub(super) const WELCOME: [u8; HEADER_BYTES] = *b"\0\0\0\0\0\0ST";
/// The channels of one connection.
pub(super) const MAX_CHANNELS: usize = 32;
const READ_AHEAD_BYTES: usize = 16 << 10;
/// Copying a larger body behind its header costs more than a second system call.
const COPIED_BYTES: usize = 64 << 10;
/// The pause after a socket that should have been ready was not.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Names the connection that a channel belongs to.
pub(crate) type Token = [u8; 16];

/// The channels of this process, in both directions.
static OPEN: AtomicUsize = AtomicUsize::new(0);

/// A quarter of the process's file descriptors.
static LIMIT: LazyLock<usize> = LazyLock::new(|| {
    // SAFETY: it takes no pointers.
    usize::try_from(unsafe { libc::sysconf(libc::_SC_OPEN_MAX) }).unwrap_or(usize::MAX) / 4
});

/// Whether the process may have another channel.
pub(super) fn has_descriptors() -> bool {
    OPEN.load(Ordering::Relaxed) < *LIMIT
}

/// Whether it has less than half of the channels that it may have.
pub(super) fn has_spare_descriptors() -> bool {
    OPEN.load(Ordering::Relaxed) < *LIMIT / 2
}

/// The part of a channel that other threads can reach.
#[derive(Debug)]
pub(super) struct Socket {
    pub stream: TcpStream,
    /// When the unanswered call was sent, and its method.
    pub busy_since: Mutex<Option<(Instant, Method)>>,
    is_closed: AtomicBool,
}

impl Socket {
    /// Wakes the thread that waits for it.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        let _ = self.stream.shutdown(Shutdown::Both);
    }

    fn pause(&self) -> io::Result<()> {
        if self.is_closed.load(Ordering::Relaxed) {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        std::thread::sleep(RETRY_DELAY);
        Ok(())
    }

    /// Writes what the system takes, which is everything in blocking mode.
    fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        match (&self.stream).write(bytes) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(0),
            written => written,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Readiness {
    Blocking,
    /// Reading would be a wasted system call.
    Drained,
    Signalled,
    /// The last read filled its buffer.
    Unknown,
}

#[derive(Debug)]
struct Raw {
    socket: Arc<Socket>,
    readiness: Readiness,
}

impl Read for Raw {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.readiness == Readiness::Drained {
            return Err(ErrorKind::WouldBlock.into());
        }
        let read = (&self.socket.stream).read(buffer);
        if self.readiness != Readiness::Unknown && read.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
            self.socket.pause()?;
        }
        if self.readiness != Readiness::Blocking {
            self.readiness =
                if read.as_ref().is_ok_and(|count| *count == buffer.len()) { Readiness::Unknown } else { Readiness::Drained };
        }
        read
    }
}

#[derive(Debug)]
struct Plaintext {
    raw: Raw,
    tls: Option<Box<rustls::Connection>>,
}

impl Read for Plaintext {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.raw.read(buffer) };
        loop {
            match tls.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            if tls.read_tls(&mut self.raw)? == 0 {
                return Ok(0);
            }
            tls.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

/// A tag and a body.
pub(crate) type Frame = (u16, Vec<u8>);

/// See the module.
#[derive(Debug)]
pub(crate) struct Channel {
    input: BufReader<Plaintext>,
    /// What has arrived of the next frame.
    header: Vec<u8>,
    body: Vec<u8>,
}

impl Channel {
    /// Takes a connection off its event loop.
    pub(super) fn new(stream: NodeStream, is_blocking: bool) -> io::Result<Channel> {
        let (stream, tls) = match stream {
            Either::Left(stream) => (stream, None),
            Either::Right(stream) => match *stream {
                tokio_rustls::TlsStream::Client(stream) => with_tls(stream.into_inner()),
                tokio_rustls::TlsStream::Server(stream) => with_tls(stream.into_inner()),
            },
        };
        let stream = stream.into_std()?;
        stream.set_nonblocking(!is_blocking)?;
        let socket = Arc::new(Socket { stream, busy_since: Mutex::default(), is_closed: false.into() });
        let raw = Raw { socket, readiness: if is_blocking { Readiness::Blocking } else { Readiness::Drained } };
        OPEN.fetch_add(1, Ordering::Relaxed);
        Ok(Channel { input: BufReader::with_capacity(READ_AHEAD_BYTES, Plaintext { raw, tls }), header: vec![], body: vec![] })
    }

    pub(super) fn socket(&self) -> &Arc<Socket> {
        &self.input.get_ref().raw.socket
    }

    /// Sends as much of a frame as the system takes, and returns the remaining bytes.
    pub(super) fn begin_send(&mut self, tag: u16, body: &[u8]) -> io::Result<Vec<u8>> {
        let Plaintext { raw, tls } = self.input.get_mut();
        let (copied, mut rest) = body.split_at(if tls.is_none() && body.len() > COPIED_BYTES { 0 } else { body.len() });
        let mut bytes = [&(body.len() as u32).to_le_bytes()[..], &tag.to_le_bytes(), b"ST", copied].concat();
        if let Some(tls) = tls {
            tls.writer().write_all(&bytes)?;
            bytes.clear();
            while tls.wants_write() {
                tls.write_tls(&mut bytes)?;
            }
        }
        bytes.drain(..raw.socket.write(&bytes)?);
        if bytes.is_empty() && !rest.is_empty() {
            rest = &rest[raw.socket.write(rest)?..];
        }
        bytes.extend_from_slice(rest);
        Ok(bytes)
    }

    /// Sends a frame in blocking mode.
    pub(super) fn send(&mut self, tag: u16, body: &[u8]) -> io::Result<()> {
        let bytes = self.begin_send(tag, body)?;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            match self.socket().write(rest)? {
                0 => self.socket().pause()?,
                count => rest = &rest[count..],
            }
        }
        Ok(())
    }

    /// The next frame, if all of it has arrived. Unless the channel blocks, only [`wait`] finds new bytes.
    pub(super) fn receive(&mut self) -> io::Result<Option<Frame>> {
        match self.read_frame() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            frame => frame.map(Some),
        }
    }

    fn read_frame(&mut self) -> io::Result<Frame> {
        fill(&mut self.input, &mut self.header, HEADER_BYTES)?;
        let [a, b, c, d, low, high, b'S', b'T'] = self.header[..] else { return Err(ErrorKind::InvalidData.into()) };
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if length > MAX_MESSAGE_BYTES {
            return Err(ErrorKind::InvalidData.into());
        }
        fill(&mut self.input, &mut self.body, length)?;
        self.header.clear();
        Ok((u16::from_le_bytes([low, high]), std::mem::take(&mut self.body)))
    }

    pub(super) fn is_within_frame(&self) -> bool {
        !self.header.is_empty()
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.socket().close();
        OPEN.fetch_sub(1, Ordering::Relaxed);
    }
}

fn with_tls<S>((stream, tls): (S, impl Into<rustls::Connection>)) -> (S, Option<Box<rustls::Connection>>) {
    let mut tls = Box::new(tls.into());
    tls.set_buffer_limit(None);
    (stream, Some(tls))
}

/// Extends `bytes` to a length. What was read before an error stays.
fn fill(input: &mut impl Read, bytes: &mut Vec<u8>, length: usize) -> io::Result<()> {
    let missing = length - bytes.len();
    bytes.reserve_exact(missing);
    input.take(missing as u64).read_to_end(bytes)?;
    if bytes.len() == length { Ok(()) } else { Err(ErrorKind::UnexpectedEof.into()) }
}

/// Waits until a channel or another descriptor is readable. It may return early.
pub(crate) fn wait(channels: &mut [&mut Channel], other: Option<RawFd>, limit: Duration) {
    let all = channels.iter().map(|channel| channel.socket().stream.as_raw_fd()).chain(other);
    let mut events = Vec::from_iter(all.map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 }));
    let millis = libc::c_int::try_from(limit.as_micros().div_ceil(1000)).unwrap_or(libc::c_int::MAX);
    // SAFETY: the pointer and the length are those of `events`.
    unsafe { libc::poll(events.as_mut_ptr(), events.len() as libc::nfds_t, millis) };
    for (channel, _) in channels.iter_mut().zip(events).filter(|(_, event)| event.revents != 0) {
        channel.input.get_mut().raw.readiness = Readiness::Signalled;
    }
}
