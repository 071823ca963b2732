//! A replication stream. Its thread fills a bounded queue, and keeps the connection alive while that is full.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use postgres_protocol::message::frontend::CopyData;
use stoa_ingest::internal::mirror::{ChangeStream, Event};
use stoa_ingest::{Error, Result};

use crate::connection::{Connection, lost};
use crate::pgoutput::{self, Reader};

const QUEUE_BYTES: usize = 4 << 20;
/// The server sends each message on its own. After a read of fewer bytes than this, a pause saves many system calls.
const SMALL_READ: (usize, Duration) = (8 << 10, Duration::from_millis(2));
const STATUS_INTERVAL: Duration = Duration::from_secs(2);
/// A server that is shutting down asks for replies without a pause.
const REPLY_INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Shared {
    /// Messages, each after its length.
    queue: Vec<u8>,
    failure: Option<Error>,
    acknowledged: u64,
    is_closed: bool,
}

type Channel = (Mutex<Shared>, Condvar);

pub(crate) struct Stream {
    channel: Arc<Channel>,
    thread: Option<JoinHandle<()>>,
    /// The messages that were taken from the queue, and the start of the next.
    taken: (Vec<u8>, usize),
}

impl Stream {
    /// Takes a connection on which replication has started at a position.
    pub fn start(mut connection: Connection, position: u64) -> Result<Stream> {
        let channel = Arc::new((Mutex::new(Shared { acknowledged: position, ..Shared::default() }), Condvar::new()));
        let own = channel.clone();
        let thread = std::thread::Builder::new().name("stoa-postgres".into()).spawn(move || {
            let failure = receive(&mut connection, &own).err();
            own.0.lock().failure = failure;
            own.1.notify_all();
        });
        let thread = thread.map_err(|error| Error::Unavailable(format!("cannot start a thread: {error}")))?;
        Ok(Stream { channel, thread: Some(thread), taken: (vec![], 0) })
    }
}

fn receive(connection: &mut Connection, (shared, changed): &Channel) -> Result<()> {
    let (mut heard, mut sent, mut is_asked) = (Instant::now(), (0, Instant::now()), false);
    loop {
        let mut state = shared.lock();
        while let Some((kind, message)) = connection.received()? {
            if kind != b'd' {
                return Err(lost(&"the server has ended replication"));
            }
            is_asked |= pgoutput::asks_for_reply(message);
            state.queue.extend_from_slice(&(message.len() as u32).to_be_bytes());
            state.queue.extend_from_slice(message);
        }
        changed.notify_all();
        if state.queue.len() >= QUEUE_BYTES && !state.is_closed {
            changed.wait_for(&mut state, REPLY_INTERVAL);
        }
        let (acknowledged, is_closed, is_full) = (state.acknowledged, state.is_closed, state.queue.len() >= QUEUE_BYTES);
        drop(state);
        if acknowledged != sent.0 || sent.1.elapsed() > if is_asked { REPLY_INTERVAL } else { STATUS_INTERVAL } {
            send_status(connection, acknowledged, heard.elapsed() > STATUS_INTERVAL)?;
            (sent, is_asked) = ((acknowledged, Instant::now()), false);
        }
        match () {
            () if is_closed => return Ok(()),
            () if is_full => heard = Instant::now(),
            () => match connection.receive()? {
                0 if heard.elapsed() > TIMEOUT => return Err(lost(&"the server does not answer")),
                0 => {}
                bytes => {
                    heard = Instant::now();
                    if bytes < SMALL_READ.0 {
                        std::thread::sleep(SMALL_READ.1);
                    }
                }
            },
        }
    }
}

/// Reports a position as written, flushed and applied. The time, which only statistics use, is left out.
fn send_status(connection: &mut Connection, position: u64, asks_for_reply: bool) -> Result<()> {
    let position = position.to_be_bytes();
    let status = [b"r", &position[..], &position, &position, &[0; 8], &[u8::from(asks_for_reply)]].concat();
    connection.send(|to| CopyData::new(&status[..]).map(|message| message.write(to)))
}

impl ChangeStream for Stream {
    fn wait(&mut self, timeout: Duration) -> Result<bool> {
        let (messages, next) = &mut self.taken;
        if *next < messages.len() {
            return Ok(true);
        }
        let mut state = self.channel.0.lock();
        self.channel.1.wait_while_for(&mut state, |state| state.queue.is_empty() && state.failure.is_none(), timeout);
        if state.queue.is_empty() {
            return state.failure.clone().map_or(Ok(false), Err);
        }
        messages.clear();
        messages.shrink_to(2 * QUEUE_BYTES);
        std::mem::swap(messages, &mut state.queue);
        *next = 0;
        self.channel.1.notify_all();
        Ok(true)
    }

    fn next(&mut self) -> Result<Event<'_>> {
        let (messages, next) = &mut self.taken;
        let mut reader = Reader(&messages[*next..]);
        let message = reader.value()?;
        *next = messages.len() - reader.0.len();
        pgoutput::decode(message)
    }

    fn acknowledge(&self, position: u64) {
        let mut state = self.channel.0.lock();
        state.acknowledged = state.acknowledged.max(position);
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.channel.0.lock().is_closed = true;
        self.channel.1.notify_all();
        drop(self.thread.take().map(JoinHandle::join));
    }
}
