//! Both ends of the calls that read a leaf's clock for a snapshot.

use std::time::Instant;

use stoa_schema::leaf_capnp::leaf::{clock_results, hold_snapshots_params};

use super::client::DirectCall;
use super::{Method, decode, encode};
use crate::Result;
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::leaf::{HoldRequest, LeafService};

type Reading = Box<dyn FnOnce() -> Result<u64>>;

pub(crate) fn exchange(leaf: &RemoteLeaf, timestamp: u64) -> Reading {
    // Link probes send 0. They must not keep channels open in an idle cluster.
    if leaf.has_direct_calls && timestamp > 0 {
        return call(leaf, Method::CLOCK, encode_timestamp(timestamp));
    }
    let reply = leaf.open.remote.begin(leaf.silence, move |leaf| async move {
        let mut request = leaf.clock_request();
        request.get().set_timestamp(timestamp);
        match request.send().promise.await {
            Err(error) if error.kind == capnp::ErrorKind::Unimplemented => Ok(0),
            response => Ok(response?.get()?.get_timestamp()),
        }
    });
    Box::new(|| reply.blocking_recv().unwrap_or_else(|_| Err(gone())))
}

pub(crate) fn hold(leaf: &RemoteLeaf, request: HoldRequest) -> Reading {
    if leaf.has_direct_calls {
        return call(leaf, Method::HOLD_SNAPSHOTS, encode::<hold_snapshots_params::Owned>(|to| request.write(to)));
    }
    let reply = leaf.open.remote.begin(leaf.silence, |leaf| request.send(leaf));
    Box::new(|| reply.blocking_recv().unwrap_or_else(|_| Err(gone())))
}

/// A leaf answers at once, so a late reply means that it hangs.
fn call(leaf: &RemoteLeaf, method: Method, message: Result<Vec<u8>>) -> Reading {
    let call = message.map(|message| DirectCall::start(leaf, method, message));
    let (link, silence, began) = (leaf.open.link.clone(), leaf.silence, Instant::now());
    Box::new(move || {
        let reply = call?.wait_for(silence.saturating_sub(began.elapsed())).unwrap_or_else(|| {
            link.unanswered(silence);
            Err(link.explain("it", gone()))
        });
        decode_timestamp(&reply?)
    })
}

pub(super) fn serve_exchange(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    encode_timestamp(leaf.exchange_clocks(decode_timestamp(message)?)()?)
}

pub(super) fn serve_hold(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    encode_timestamp(leaf.hold_snapshots(decode::<hold_snapshots_params::Owned, _>(message, HoldRequest::read)?)()?)
}

fn encode_timestamp(timestamp: u64) -> Result<Vec<u8>> {
    encode::<clock_results::Owned>(|mut to| {
        to.set_timestamp(timestamp);
        Ok(())
    })
}

fn decode_timestamp(message: &[u8]) -> Result<u64> {
    decode::<clock_results::Owned, _>(message, |from| Ok(from.get_timestamp()))
}
