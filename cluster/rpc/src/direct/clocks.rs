//! Both ends of the calls that read a leaf's clock for a snapshot.

use stoa_schema::leaf_capnp::leaf::{clock_results, hold_snapshots_params};

use super::channel::has_spare_descriptors;
use super::client::DirectCall;
use super::{Method, decode, encode};
use crate::Result;
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::leaf::{HoldRequest, LeafService};

type Reading = Box<dyn FnOnce() -> Result<u64>>;

pub(crate) fn exchange(leaf: &RemoteLeaf, timestamp: u64) -> Reading {
    // Link probes send 0. In a large cluster they must not take the channels that statements need.
    if leaf.has_direct_calls && (timestamp > 0 || has_spare_descriptors()) {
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

fn call(leaf: &RemoteLeaf, method: Method, message: Result<Vec<u8>>) -> Reading {
    let reply = message.map(|message| DirectCall::prompt(leaf, method, message));
    Box::new(move || decode_timestamp(&reply?()?))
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
