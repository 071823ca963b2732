//! Outcomes on their way to the consumer of a session.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_exec::{Relay, ResultSink};

use super::Outcome;
use crate::{Error, Result};

/// Takes what a statement gave.
pub(super) struct Out<'a> {
    each: &'a mut dyn FnMut(Outcome) -> Result<()>,
    /// Takes rows that follow the first ones of a result, in place of `each`.
    relay: Option<Relay<'a>>,
}

impl<'a> Out<'a> {
    /// A consumer that sees all rows.
    pub fn new(each: &'a mut dyn FnMut(Outcome) -> Result<()>) -> Out<'a> {
        Out { each, relay: None }
    }

    pub fn send(&mut self, outcome: Outcome) -> Result<()> {
        (self.each)(outcome)
    }

    /// Runs a query whose rows are handed on as they come.
    pub fn stream<T>(&mut self, run: impl FnOnce(&mut ResultSink<'_>) -> Result<T>) -> Result<()> {
        let (mut begun, relay) = (false, self.relay);
        let mut take = |schema: &SchemaRef, batches: Vec<RecordBatch>| {
            let first = !std::mem::replace(&mut begun, true);
            if !first && batches.is_empty() {
                return Ok(());
            }
            let outcome = if first { Outcome::Rows { schema: schema.clone(), batches } } else { Outcome::More(batches) };
            // The consumer keeps its error.
            self.send(outcome).map_err(|_| stoa_exec::Error::Cancelled)
        };
        run(&mut ResultSink { take: &mut take, whole: false, complete: false, relay }).map(drop)
    }
}

/// Runs what hands outcomes to `each`: an error of `each` ends it, and is the one that is returned.
pub(super) fn propagate_consumer_error<E: From<Error>>(
    each: &mut dyn FnMut(Outcome) -> std::result::Result<(), E>,
    relay: Option<Relay<'_>>,
    run: impl FnOnce(&mut Out<'_>) -> Result<()>,
) -> std::result::Result<(), E> {
    let mut refused = None;
    let mut each = |outcome| {
        each(outcome).map_err(|error| {
            refused = Some(error);
            stoa_exec::Error::Cancelled.into()
        })
    };
    let ran = run(&mut Out { each: &mut each, relay });
    match refused {
        Some(error) => Err(error),
        None => Ok(ran?),
    }
}
