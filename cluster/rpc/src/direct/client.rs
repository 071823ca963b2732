//! The caller's side of direct calls.

use std::pin::Pin;
use std::time::Duration;

use tokio::sync::oneshot;

use super::Method;
use crate::connection::LONG;
use crate::fragments::within;
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::messages::read_listing;
use crate::{Failure, FailureKind, Result};

/// A call that has been sent. It fails if the leaf stops answering status calls, or its connection is given up.
#[must_use]
pub(crate) struct DirectCall(oneshot::Receiver<Result<Vec<u8>>>);

impl DirectCall {
    /// Sends a request. One thread can call many leaves before it waits for the first.
    pub fn start(leaf: &RemoteLeaf, method: Method, message: Vec<u8>) -> DirectCall {
        let liveness = leaf.liveness();
        DirectCall(leaf.open.remote.start(move |leaf| async move {
            let mut request = leaf.direct_request();
            request.get().set_method(method.0);
            request.get().set_message(&message);
            drop(message);
            let reply = async { read_listing(request.send().promise.await?.get()?.get_result()?) };
            liveness(leaf).while_answering("it is running a statement", reply).await
        }))
    }

    /// The reply, if it arrives in time. After `None` the caller may wait again.
    pub fn wait_for(&mut self, limit: Duration) -> Option<Result<Vec<u8>>> {
        within(limit, |cx| Pin::new(&mut self.0).poll(cx)).map(|reply| reply.unwrap_or_else(|_| Err(gone())))
    }

    /// The reply, or a failure after `limit`.
    pub fn wait(mut self, limit: Option<Duration>) -> Result<Vec<u8>> {
        let limit = limit.unwrap_or(LONG);
        self.wait_for(limit).unwrap_or_else(|| Err(Failure::new(FailureKind::Retryable, format!("no response within {limit:?}"))))
    }
}
