//! Outcomes on their way to the consumer of a session.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_exec::{Relay, ResultSink};

use super::Outcome;
use crate::{Error, Result};

/// Takes what a statement gave.
pub(super) type Out<'a> = dyn FnMut(Outcome) -> Result<()> + 'a;

/// Runs what hands outcomes to `each`: an error of `each` ends it, and is the one that is returned.
pub(super) fn propagate_consumer_error<E: From<Error>>(
    each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    run: impl FnOnce(&mut Out<'_>) -> Result<()>,
) -> std::result::Result<(), E> {
    let mut refused = None;
    let ran = run(&mut |outcome| {
        each(outcome).map_err(|error| {
            refused = Some(error);
            stoa_exec::Error::Cancelled.into()
        })
    });
    match refused {
        Some(error) => Err(error),
        None => Ok(ran?),
    }
}

/// Runs a query whose rows are handed on as they come.
pub(super) fn stream<T>(
    out: &mut Out<'_>,
    relay: Option<Relay<'_>>,
    run: impl FnOnce(&mut ResultSink<'_>) -> Result<T>,
) -> Result<()> {
    let mut begun = false;
    let mut take = |schema: &SchemaRef, batches: Vec<RecordBatch>| {
        let first = !std::mem::replace(&mut begun, true);
        if !first && batches.is_empty() {
            return Ok(());
        }
        let outcome = if first { Outcome::Rows { schema: schema.clone(), batches } } else { Outcome::More(batches) };
        // The consumer keeps its error.
        out(outcome).map_err(|_| stoa_exec::Error::Cancelled)
    };
    run(&mut ResultSink { take: &mut take, whole: false, complete: false, relay }).map(drop)
}
