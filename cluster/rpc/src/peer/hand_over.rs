//! The message of [`super::PeerService::hand_over`].

use std::time::Duration;

use stoa_schema::coordinator_capnp::HandOverStep as WireStep;
use stoa_schema::coordinator_capnp::peer::hand_over_params;

/// A leaf that is about to stop.
#[derive(Clone, Copy, Debug)]
pub struct Departure {
    /// Its node ID.
    pub leaf: u64,
    /// That of the process that stops.
    pub incarnation: u64,
    /// The time after which it stops in any case.
    pub limit: Duration,
}

/// A step by which it gives up its roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverStep {
    /// From the leaf to the leader, which sends the other steps to all coordinators.
    Request,
    /// Waits for the open transactions.
    Settle,
    /// Holds new transactions back, and waits for the short ones.
    Pause,
    /// Ends the pause.
    Resume,
}

pub(super) fn write(step: HandOverStep, departure: Departure, mut to: hand_over_params::Builder<'_>) {
    to.set_step(match step {
        HandOverStep::Request => WireStep::Request,
        HandOverStep::Settle => WireStep::Settle,
        HandOverStep::Pause => WireStep::Pause,
        HandOverStep::Resume => WireStep::Resume,
    });
    to.set_leaf(departure.leaf);
    to.set_incarnation(departure.incarnation);
    to.set_millis(u32::try_from(departure.limit.as_millis()).unwrap_or(u32::MAX));
}

pub(super) fn read(from: hand_over_params::Reader<'_>) -> capnp::Result<(HandOverStep, Departure)> {
    let step = match from.get_step()? {
        WireStep::Request => HandOverStep::Request,
        WireStep::Settle => HandOverStep::Settle,
        WireStep::Pause => HandOverStep::Pause,
        WireStep::Resume => HandOverStep::Resume,
    };
    let limit = Duration::from_millis(from.get_millis().into());
    Ok((step, Departure { leaf: from.get_leaf(), incarnation: from.get_incarnation(), limit }))
}
