//! Requests that keep snapshots readable on the leaves that a transaction has not reached.

use stoa_schema::leaf_capnp::leaf::{self, hold_snapshots_params};

use crate::Result;

/// An announcement or report of a coordinator's snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldRequest {
    /// Identifies the coordinator's process.
    pub holder: u64,
    /// A reading of its clock.
    pub timestamp: u64,
    /// `None` announces a snapshot at or after `timestamp`. A list releases all other snapshots that were announced before it.
    pub open: Option<Vec<u64>>,
}

impl HoldRequest {
    pub(crate) async fn send(self, leaf: leaf::Client) -> Result<u64> {
        let mut request = leaf.hold_snapshots_request();
        self.write(request.get())?;
        Ok(request.send().promise.await?.get()?.get_timestamp())
    }

    pub(crate) fn write(&self, mut params: hold_snapshots_params::Builder<'_>) -> capnp::Result<()> {
        params.set_holder(self.holder);
        params.set_timestamp(self.timestamp);
        params.set_announces(self.open.is_none());
        params.set_open(self.open.as_deref().unwrap_or_default())
    }

    pub(crate) fn read(params: hold_snapshots_params::Reader<'_>) -> capnp::Result<HoldRequest> {
        let open = if params.get_announces() { None } else { Some(params.get_open()?.iter().collect()) };
        Ok(HoldRequest { holder: params.get_holder(), timestamp: params.get_timestamp(), open })
    }
}
