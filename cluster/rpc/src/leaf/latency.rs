//! The messages of latency probes. A probe waits for neither the disk nor the queue of calls.

use std::time::{Duration, Instant};

use stoa_replication::internal::LatencyReport;
use stoa_schema::leaf_capnp::leaf::latency_results;

use super::client::RemoteLeaf;
use crate::Result;

/// The call below feature level 2.
pub(crate) fn probe(leaf: &RemoteLeaf) -> Result<(Duration, LatencyReport)> {
    leaf.open.remote.call(leaf.silence, |leaf| async move {
        let sent = Instant::now();
        let report = match leaf.latency_request().send().promise.await {
            Err(error) if error.kind == capnp::ErrorKind::Unimplemented => LatencyReport::default(),
            response => read(response?.get()?)?,
        };
        Ok((sent.elapsed(), report))
    })
}

pub(crate) fn read(reply: latency_results::Reader<'_>) -> capnp::Result<LatencyReport> {
    let mut report =
        LatencyReport { sync: Some(Duration::from_micros(reply.get_sync_micros().into())), ..LatencyReport::default() };
    for link in reply.get_links()? {
        report.links.insert(link.get_address()?.to_string()?, Duration::from_micros(link.get_micros().into()));
    }
    Ok(report)
}

pub(crate) fn write(report: &LatencyReport, mut reply: latency_results::Builder<'_>) {
    let micros = |time: Duration| u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
    reply.set_sync_micros(report.sync.map_or(0, micros));
    let mut links = reply.init_links(report.links.len() as u32);
    for (index, (address, time)) in (0..).zip(&report.links) {
        let mut link = links.reborrow().get(index);
        link.set_address(address);
        link.set_micros(micros(*time));
    }
}
