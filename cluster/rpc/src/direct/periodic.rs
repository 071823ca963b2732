//! Both ends of the calls that even an idle cluster makes: heartbeats, latency probes and lease renewals.

use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_replication::internal::LatencyReport;
use stoa_schema::leaf_capnp::leaf::{latency_results, renew_leases_params, renew_leases_results};
use stoa_schema::leaf_capnp::{self as wire, orders};

use super::client::DirectCall;
use super::{Method, decode, encode};
use crate::Result;
use crate::leaf::client::RemoteLeaf;
use crate::leaf::{LeafService, latency};
use crate::replication::messages::{read_heartbeat, read_orders, write_heartbeat, write_orders};
use crate::replication::{LeaseRequest, Orders, Report, client, history};

pub(crate) fn heartbeat(leaf: &RemoteLeaf, orders: &Arc<Orders>) -> Result<Report> {
    if !leaf.has_direct_calls {
        let orders = orders.clone();
        return leaf.open.remote.call(leaf.silence, move |leaf| client::heartbeat(leaf, orders));
    }
    let reply = DirectCall::prompt(leaf, Method::HEARTBEAT, encode::<orders::Owned>(|to| write_orders(orders, to))?)()?;
    decode::<wire::heartbeat::Owned, _>(&reply, |from| Ok(read_heartbeat(from)))?
}

pub(super) fn serve_heartbeat(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let report = leaf.heartbeat(&Arc::new(decode::<orders::Owned, _>(message, read_orders)?));
    encode::<wire::heartbeat::Owned>(|to| write_heartbeat(report, to))
}

/// Returns the round-trip time and the leaf's own measurements.
pub(crate) fn probe_latency(leaf: &RemoteLeaf) -> Result<(Duration, LatencyReport)> {
    if !leaf.has_direct_calls {
        return latency::probe(leaf);
    }
    let sent = Instant::now();
    let reply = DirectCall::prompt(leaf, Method::LATENCY, vec![])()?;
    Ok((sent.elapsed(), decode::<latency_results::Owned, _>(&reply, latency::read)?))
}

pub(super) fn serve_latency(leaf: &dyn LeafService) -> Result<Vec<u8>> {
    encode::<latency_results::Owned>(|to| {
        latency::write(&leaf.latency(), to);
        Ok(())
    })
}

pub(crate) fn renew_leases(leaf: &RemoteLeaf, requests: Vec<LeaseRequest>) -> Result<Vec<bool>> {
    if !leaf.has_direct_calls {
        return leaf.open.remote.call(leaf.silence, move |leaf| history::renew_leases(leaf, requests));
    }
    let message = encode::<renew_leases_params::Owned>(|to| {
        history::write_lease_requests(&requests, to);
        Ok(())
    })?;
    let reply = DirectCall::prompt(leaf, Method::RENEW_LEASES, message)()?;
    decode::<renew_leases_results::Owned, _>(&reply, |from| Ok(from.get_granted()?.iter().collect()))
}

pub(super) fn serve_leases(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let granted = leaf.renew_leases(decode::<renew_leases_params::Owned, _>(message, history::read_lease_requests)?)?;
    encode::<renew_leases_results::Owned>(|mut to| to.set_granted(&granted[..]))
}
