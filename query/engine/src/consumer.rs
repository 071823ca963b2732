//! Outcomes on their way to the consumer of a session.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_exec::{Relay, ResultSink};

use crate::{Error, Outcome, Result};

/// Takes what a statement gave.
pub(crate) struct Out<'a> {
    each: &'a mut dyn FnMut(Outcome) -> Result<()>,
    /// Takes rows that follow the first ones of a result, in place of `each`.
    relay: Option<Relay<'a>>,
    /// How many rows of the current result set `each` got; `None` if there is no result set.
    pub rows: Option<u64>,
    /// The rows of all result sets that `each` got.
    sent: u64,
    may_have_relayed: bool,
    /// The text has several statements, which the history has one by one.
    pub has_parts: bool,
}

impl<'a> Out<'a> {
    /// A consumer that sees all rows.
    pub fn new(each: &'a mut dyn FnMut(Outcome) -> Result<()>) -> Out<'a> {
        Out { each, relay: None, rows: None, sent: 0, may_have_relayed: false, has_parts: false }
    }

    /// The rows that the client got. Relayed rows bypass the consumer, so `produced` has those of the last query.
    pub fn returned(&self, produced: u64) -> u64 {
        let relayed = self.rows.filter(|_| self.may_have_relayed).map_or(0, |rows| produced.saturating_sub(rows));
        self.sent + relayed
    }

    pub fn send(&mut self, outcome: Outcome) -> Result<()> {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = &outcome {
            let rows: u64 = batches.iter().map(|batch| batch.num_rows() as u64).sum();
            *self.rows.get_or_insert(0) += rows;
            self.sent += rows;
        }
        (self.each)(outcome)
    }

    /// Runs a query, and stops it once `left` rows are sent.
    pub fn limited(&mut self, mut left: u64, run: impl FnOnce(&mut Out<'_>) -> Result<()>) -> Result<()> {
        let mut enough = false;
        let ran = run(&mut Out::new(&mut |mut outcome| {
            if let Outcome::Rows { batches, .. } | Outcome::More(batches) = &mut outcome {
                for batch in batches {
                    *batch = batch.slice(0, left.min(batch.num_rows() as u64) as usize);
                    left -= batch.num_rows() as u64;
                }
            }
            self.send(outcome)?;
            enough = left == 0;
            if enough { Err(stoa_exec::Error::Cancelled.into()) } else { Ok(()) }
        }));
        if enough { Ok(()) } else { ran }
    }

    /// Runs a query whose rows are handed on as they come.
    pub fn stream<T>(&mut self, run: impl FnOnce(&mut ResultSink<'_>) -> Result<T>) -> Result<()> {
        let (mut begun, relay) = (false, self.relay);
        self.may_have_relayed = relay.is_some();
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

/// The outcomes of a statement, which must not reach the client before it has committed.
pub(crate) fn collect(run: impl FnOnce(&mut Out<'_>) -> Result<()>) -> Result<Vec<Outcome>> {
    let mut outcomes = vec![];
    run(&mut Out::new(&mut |outcome| {
        outcomes.push(outcome);
        Ok(())
    }))?;
    Ok(outcomes)
}

/// Runs what hands outcomes to `each`: an error of `each` ends it, and is the one that is returned.
pub(crate) fn propagate_consumer_error<E: From<Error>>(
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
    let ran = run(&mut Out { relay, ..Out::new(&mut each) });
    match refused {
        // A consumer that waits for its client sees a timeout as a cancellation.
        Some(error) if !ran.as_ref().is_err_and(Error::is_timeout) => Err(error),
        _ => Ok(ran?),
    }
}
