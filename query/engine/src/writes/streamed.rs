//! Runs the source query of a write, and hands on its rows as they come: however many they are, few are in memory.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::{CancelToken, Profile, Progress, ResultSink};
use stoa_plan::Query;

use super::Writes;
use crate::statements::adaptive;
use crate::write_plan::{Source, WritePlan};
use crate::{Error, Result, Transaction};

/// Runs a plan.
pub(crate) type Run<'a> = dyn Fn(&Query, &mut ResultSink<'_>) -> Result<Profile> + 'a;

/// Takes rows.
pub(crate) type Take<'a> = dyn FnMut(RecordBatch) -> Result<()> + 'a;

/// Runs a plan and hands on its rows as they come. The inner error is that of `take`, which ends the query.
pub(crate) fn each(run: impl FnOnce(&mut ResultSink<'_>) -> Result<Profile>, take: &mut Take<'_>) -> Result<Result<()>> {
    let mut taken = Ok(());
    let mut hand_on = |_: &SchemaRef, batches: Vec<RecordBatch>| {
        let mut rows = batches.into_iter().filter(|batch| batch.num_rows() > 0);
        rows.try_for_each(&mut *take).map_err(|error| {
            taken = Err(error);
            stoa_exec::Error::Cancelled
        })
    };
    let ran = run(&mut ResultSink { take: &mut hand_on, whole: false, complete: true, relay: None });
    if taken.is_err() { Ok(taken) } else { ran.map(|_| Ok(())) }
}

/// Runs the input of a write operator. Its rows never reach the client, so it can be retried after it has delivered some.
pub(crate) fn input(
    writes: &Writes,
    transaction: &dyn Transaction,
    (query, values): (&PreparedQuery<'_>, &ParameterValues),
    (cancel, progress): (&CancelToken, &Progress),
    sink: &mut ResultSink<'_>,
) -> Result<Profile> {
    let progress = writes.names().authorizer().visible_progress([query.plan()], progress);
    match transaction.stream_prepared(query, values, cancel, &progress, sink) {
        Err(Error::Delivered(error)) => Err(*error),
        done => done,
    }
}

impl Writes {
    /// Runs a plan over what is committed, for a table.
    pub(crate) fn run_committed(&self, plan: &Query, cancel: &CancelToken, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.queries().read_committed(plan, cancel, &self.cx().progress(), sink)
    }

    /// Calls `run` with the progress under which the source of a plan runs, and may be planned again.
    pub(crate) fn adapting<T>(&self, plan: &WritePlan, values: &ParameterValues, run: impl FnOnce(&Progress) -> T) -> T {
        let (Some(adaptable), Source::Query(source)) = (&plan.adaptable, &plan.source) else { return run(&self.cx().progress()) };
        let source = Arc::new(source.with_values(values).into_owned());
        adaptive::run(self.queries(), Some(adaptable), (&source, values), &self.cx().progress(), run)
    }

    /// Runs what writes the rows of a query while it runs, again if nodes fail under it: no row of the first run is anywhere then.
    pub(crate) fn rewriting<T>(&self, cancel: &CancelToken, mut run: impl FnMut() -> Result<T>) -> Result<T> {
        let mut tries = self.store().retry_limit().tries();
        loop {
            match run() {
                Err(Error::Delivered(error)) => tries.after(*error, cancel)?,
                done => return done,
            }
        }
    }
}
