//! One call per statement and leaf.
//!
//! A [`Request`] has the [`context::Context`] that the transaction must be in, and the steps to run there. Both are applied through
//! [`LeafTransaction`]. From feature level 2 that happens on the leaf. Below it, the same code runs on the coordinator and makes a call
//! for each part.

pub(crate) mod context;
pub(crate) mod handles;
pub(crate) mod lookup;
mod messages;
pub(crate) mod open;
pub(crate) mod operator;
pub(crate) mod participant;
pub(crate) mod rows;
pub(crate) mod step;
#[cfg(test)]
mod tests;

use self::context::Context;
use self::step::{Output, Step};
use crate::leaf::LeafTransaction;
use crate::{Failure, Result};

/// Further rows than about so many bytes take another call, in either direction.
const CALL_BYTES: usize = 16 << 20;

/// The work of a statement on one leaf.
pub struct Request<'a> {
    /// Precedes the steps.
    pub context: Context,
    /// They run in order, until one fails, declines or has an unexpected result.
    pub steps: &'a [Step],
    /// The leaf drops the transaction after the last step.
    pub ends: bool,
}

/// How far a [`Request`] got.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reply {
    /// The context was applied.
    pub is_current: bool,
    /// Those of the steps that succeeded.
    pub outputs: Vec<Output>,
    /// That of the context or of the next step.
    pub failure: Option<Failure>,
    /// The leaf did not reply, so further steps may have run.
    pub is_lost: bool,
    /// The leaf's logical clock after the steps; 0 below feature level 2.
    pub clock: u64,
    /// The remaining steps are to be sent again.
    is_paused: bool,
}

impl From<Failure> for Reply {
    /// The reply to a request of which nothing has run.
    fn from(failure: Failure) -> Reply {
        Reply { failure: Some(failure), ..Reply::default() }
    }
}

impl Reply {
    /// The outputs.
    ///
    /// # Errors
    /// The failure, if there is one.
    pub fn into_result(self) -> Result<Vec<Output>> {
        self.failure.map_or(Ok(self.outputs), Err)
    }
}

/// Runs steps. Pauses at a plan that the leaf does not have, and before it reads more than `room` bytes.
fn run(transaction: &dyn LeafTransaction, steps: impl IntoIterator<Item = Step>, mut room: usize) -> Reply {
    let (mut reply, mut vote) = (Reply { is_current: true, ..Reply::default() }, 0);
    for step in steps {
        if room == 0 && matches!(step, Step::Read { .. }) {
            return Reply { is_paused: true, ..reply };
        }
        let expected = step.expected().cloned();
        let output = match step.run(transaction, vote) {
            Ok(output) => output,
            Err(failure) => return Reply { failure: Some(failure), ..reply },
        };
        let mut stops = false;
        match &output {
            Output::UnknownPlan => return Reply { is_paused: true, ..reply },
            Output::Declined => stops = true,
            Output::Written(written) => stops = expected.is_some_and(|expected| expected != written.counts),
            Output::Timestamp(timestamp) => vote = *timestamp,
            Output::Rows(chunk) => room = room.saturating_sub(chunk.len()),
            Output::Nothing | Output::Locked(_) | Output::Duplicates(_) => {}
        }
        reply.outputs.push(output);
        if stops {
            break;
        }
    }
    reply
}
