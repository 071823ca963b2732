//! The caller's side of direct calls.

use std::pin::Pin;
use std::time::{Duration, Instant};

use stoa_schema::leaf_capnp::leaf;
use tokio::sync::oneshot;

use super::Method;
use super::channel::{MAX_CHANNELS, wait};
use super::pool::{Channels, Lease};
use crate::connection::LONG;
use crate::fragments::within;
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::messages::read_listing;
use crate::{Failure, FailureKind, Result};

/// A larger request waits for a new channel, because it would delay the other calls of the RPC connection.
const BULK_BYTES: usize = 256 << 10;

/// A call that has been sent. It fails if the leaf stops answering status calls, or its connection is given up.
#[must_use]
pub(crate) struct DirectCall(Stage);

enum Stage {
    OnChannel(Lease),
    OnIoThread(oneshot::Receiver<Result<Stage>>),
    Answered(Vec<u8>),
}

impl DirectCall {
    /// Sends a request. One thread can call many leaves before it waits for the first.
    pub fn start(leaf: &RemoteLeaf, method: Method, message: Vec<u8>) -> DirectCall {
        if let Some(lease) = leaf.open.channels.send(method, &message) {
            return DirectCall(Stage::OnChannel(lease));
        }
        let (channels, liveness, silence) = (leaf.open.channels.clone(), leaf.liveness(), leaf.silence);
        let opening = if message.len() > BULK_BYTES { channels.reserve(MAX_CHANNELS) } else { None };
        Channels::grow(leaf);
        DirectCall(Stage::OnIoThread(leaf.open.remote.start(move |leaf| async move {
            let liveness = liveness(leaf.clone());
            let call = async {
                if let Some(opening) = opening
                    && let Some(channel) = opening.open(&leaf, liveness.clone(), silence).await
                    && let Ok(lease) = channels.send_on(channel, method, &message)
                {
                    return Ok(Stage::OnChannel(lease));
                }
                over_rpc(&leaf, method, message).await.map(Stage::Answered)
            };
            if method.is_periodic() { call.await } else { liveness.while_answering(method.activity(), call).await }
        })))
    }

    /// Sends a request that a leaf answers at once, and returns the wait for it. A late reply means that the leaf hangs, and ends the
    /// connection.
    pub fn prompt(leaf: &RemoteLeaf, method: Method, message: Vec<u8>) -> impl FnOnce() -> Result<Vec<u8>> + use<> {
        let mut call = DirectCall::start(leaf, method, message);
        let (link, silence, began) = (leaf.open.link.clone(), leaf.silence, Instant::now());
        move || {
            call.wait_for(silence.saturating_sub(began.elapsed())).unwrap_or_else(|| {
                link.unanswered(silence);
                Err(link.explain("it", gone()))
            })
        }
    }

    /// Sends a request whose reply does not matter. It arrives unless the connection ends.
    pub fn notify(leaf: &RemoteLeaf, method: Method, message: Vec<u8>) {
        if leaf.open.channels.send(method, &message).is_none() {
            leaf.open.remote.notify(move |leaf| async move { drop(over_rpc(&leaf, method, message).await) });
        }
    }

    /// The reply, if it arrives in time. After `None` the caller may wait again.
    pub fn wait_for(&mut self, limit: Duration) -> Option<Result<Vec<u8>>> {
        let began = Instant::now();
        loop {
            let left = limit.saturating_sub(began.elapsed());
            match &mut self.0 {
                Stage::OnChannel(lease) => {
                    if let Some(channel) = lease.channel() {
                        wait(&mut [channel], None, left);
                    }
                    let frame = lease.receive().transpose();
                    if frame.is_some() || began.elapsed() >= limit {
                        return frame.map(|frame| frame.map(|(_, reply)| reply));
                    }
                }
                Stage::OnIoThread(next) => {
                    match within(left, |cx| Pin::new(&mut *next).poll(cx))?.unwrap_or_else(|_| Err(gone())) {
                        Ok(stage) => self.0 = stage,
                        Err(failure) => return Some(Err(failure)),
                    }
                }
                Stage::Answered(reply) => return Some(Ok(std::mem::take(reply))),
            }
        }
    }

    /// The reply, or a failure after `limit`.
    pub fn wait(mut self, limit: Option<Duration>) -> Result<Vec<u8>> {
        let limit = limit.unwrap_or(LONG);
        self.wait_for(limit).unwrap_or_else(|| Err(Failure::new(FailureKind::Retryable, format!("no response within {limit:?}"))))
    }
}

async fn over_rpc(leaf: &leaf::Client, method: Method, message: Vec<u8>) -> Result<Vec<u8>> {
    let mut request = leaf.direct_request();
    request.get().set_method(method.0);
    request.get().set_message(&message);
    drop(message);
    read_listing(request.send().promise.await?.get()?.get_result()?)
}
