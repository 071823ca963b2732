//! The leaf's side of channels. Each has a thread that reads, answers and writes.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use stoa_schema::common_capnp::failure;
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio_util::either::Either;

use super::channel::{Channel, FAILURE, MAX_CHANNELS, REPLY, ROWS, Socket, Token, has_descriptors};
use super::endpoint::Endpoint;
use super::pool::keep_alive;
use super::{Method, encode};
use crate::io::{CALL_STACK_BYTES, CallLimits, gone, guarded};
use crate::security::NodeStream;
use crate::{ChunkSink, Result, Security, check_length};

/// The most that is read of a secret.
const MAX_SECRET_BYTES: u64 = 64 << 10;

/// Accepts the channels of all connections to a port.
pub(crate) struct ChannelPort {
    security: Security,
    /// Channels have a limit of their own, so that they keep no node from connecting.
    room: Arc<Semaphore>,
    owners: Mutex<HashMap<Token, Owner>>,
}

/// A connection that may have channels.
struct Owner {
    endpoint: Arc<Endpoint>,
    limits: CallLimits,
    sockets: Vec<Weak<Socket>>,
}

/// Dropped, it closes the channels of its connection.
pub(crate) struct Registration {
    port: Arc<ChannelPort>,
    pub token: Token,
}

impl ChannelPort {
    pub fn new(security: Security, channels: usize) -> Arc<ChannelPort> {
        let room = Arc::new(Semaphore::new(channels.min(Semaphore::MAX_PERMITS)));
        Arc::new(ChannelPort { security, room, owners: Mutex::default() })
    }

    /// Call it in the task of the connection, whose limits on calls the channels share.
    pub fn register(self: &Arc<Self>, endpoint: Arc<Endpoint>) -> Registration {
        let token = rand::random();
        self.owners.lock().insert(token, Owner { endpoint, limits: CallLimits::current(), sockets: vec![] });
        Registration { port: self.clone(), token }
    }

    /// Reads the greeting after its first four bytes, and starts the thread. `None`: the channel is refused.
    pub async fn accept(&self, mut stream: NodeStream) -> Option<()> {
        let (mut token, mut secret) = (Token::default(), vec![]);
        stream.read_exact(&mut token).await.ok()?;
        let length = u64::from(stream.read_u32_le().await.ok()?);
        (&mut stream).take(length.min(MAX_SECRET_BYTES)).read_to_end(&mut secret).await.ok()?;
        let mut owners = self.owners.lock();
        let owner = owners.get_mut(&token).filter(|_| self.security.is(&secret))?;
        owner.sockets.retain(|socket| socket.strong_count() > 0);
        // Abandoned calls still occupy channels that the caller has replaced.
        let room =
            self.room.clone().try_acquire_owned().ok().filter(|_| owner.sockets.len() < 2 * MAX_CHANNELS && has_descriptors())?;
        // A caller may leave rows unread for any time.
        match &stream {
            Either::Left(plain) => keep_alive(plain, None),
            Either::Right(tls) => keep_alive(tls.get_ref().0, None),
        }
        let channel = Channel::new(stream, true).ok()?;
        owner.sockets.push(Arc::downgrade(channel.socket()));
        let (endpoint, limits) = (owner.endpoint.clone(), owner.limits.clone());
        let run = move || {
            let (_room, open) = (room, metrics::gauge!("stoa_channels"));
            open.increment(1);
            // The caller sees how its channel ends.
            let _ = serve(channel, &endpoint, &limits);
            open.decrement(1);
        };
        std::thread::Builder::new().name("stoa-channel".into()).stack_size(CALL_STACK_BYTES).spawn(run).ok().map(drop)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let owner = self.port.owners.lock().remove(&self.token);
        owner.iter().flat_map(|owner| &owner.sockets).filter_map(Weak::upgrade).for_each(|socket| socket.close());
    }
}

fn serve(mut channel: Channel, endpoint: &Endpoint, limits: &CallLimits) -> io::Result<()> {
    channel.send(REPLY, &[])?;
    loop {
        let Some((tag, message)) = channel.receive()? else { continue };
        let mut answer = || match Method(tag) {
            Method::RUN_FRAGMENT => endpoint.run_fragment(&message, &mut Rows(&mut channel)),
            method => endpoint.answer(method, &message),
        };
        let reply = guarded(|| if Method(tag).is_urgent() { answer() } else { limits.admit(answer)?() });
        match reply.and_then(|reply| check_length("a reply", reply.len()).map(|()| reply)) {
            Ok(reply) => channel.send(REPLY, &reply)?,
            Err(failure) => {
                let message = encode::<failure::Owned>(|to| {
                    failure.write(to);
                    Ok(())
                });
                channel.send(FAILURE, &message.map_err(io::Error::other)?)?;
            }
        }
    }
}

/// Streams chunks to the caller, under the flow control of TCP.
struct Rows<'a>(&'a mut Channel);

impl ChunkSink for Rows<'_> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        check_length("a chunk of rows", chunk.len())?;
        self.0.send(ROWS, &chunk).map_err(|_| gone())
    }
}
