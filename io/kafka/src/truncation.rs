//! Checks that a partition still has the log that a cursor has passed.
//!
//! One leader writes all records of an epoch, so two logs with a record of the same offset and epoch are equal up to it.

use stoa_ingest::internal::LogPosition;
use stoa_ingest::source::kafka::Cancelled;
use stoa_ingest::{Error, Result};

use crate::POLL_INTERVAL;
use crate::native::{Consumer, Failure, Fetch};
use crate::state::{self, Stall};

pub(crate) fn verify(consumer: &Consumer, position: LogPosition, cancelled: Cancelled<'_>) -> Result<()> {
    let LogPosition { partition, next, epoch } = position;
    if next <= 0 {
        return Ok(());
    }
    state::discover(consumer, cancelled)?;
    first_epoch(consumer, &Fetch::start_validated(consumer, position)?, position, cancelled)?;
    // The library compares only offsets. That misses a leader that never saw the epoch, but has a longer log of an earlier one.
    match first_epoch(consumer, &Fetch::start(consumer, partition, next - 1)?, position, cancelled)? {
        Some(found) if found < epoch => Err(truncated(consumer, position, None)),
        _ => Ok(()),
    }
}

/// Waits for the first message or the end of the partition, and returns the leader epoch there.
fn first_epoch(consumer: &Consumer, fetch: &Fetch<'_>, position: LogPosition, cancelled: Cancelled<'_>) -> Result<Option<i32>> {
    let (mut stall, mut passed) = (Stall::default(), None);
    while !cancelled() {
        if let Some(message) = fetch.poll(POLL_INTERVAL) {
            return match message.value() {
                Ok(_) => Ok(message.epoch()),
                Err(failure) if failure.is_truncation() => Err(truncated(consumer, position, Some(&failure))),
                Err(failure) if failure.is_end() => Ok(fetch.position().and_then(|(_, epoch)| epoch)),
                // The planner compares cursors with the offsets that exist.
                Err(failure) if failure.is_position() || failure.is_out_of_range() => Ok(None),
                Err(failure) => Err(failure.into_error(consumer.settings())),
            };
        }
        if passed != fetch.position() {
            (stall, passed) = (Stall::default(), fetch.position());
        }
        stall.check(consumer, position.partition, position.next)?;
    }
    Err(Error::Cancelled)
}

fn truncated(consumer: &Consumer, position: LogPosition, failure: Option<&Failure>) -> Error {
    let LogPosition { partition, next, epoch } = position;
    let place = match failure.and_then(Failure::epoch_end) {
        Some((end, found)) if found == epoch => format!("at offset {end}"),
        Some((end, _)) => format!("at or before offset {end}"),
        None => format!("at or before offset {}", next - 1),
    };
    Error::Invalid(consumer.settings().message(&format!(
        "partition {partition} was truncated {place} after the offsets below {next} were loaded: \
         to continue, run ALTER PIPELINE ... SET OFFSETS"
    )))
}
