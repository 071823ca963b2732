//! Rows of a query into a table while the query runs: however many they are, few are in memory. All of them get into the table, or none.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_columnstore::TableDef;
use stoa_exec::{CancelToken, Profile, ResultSink};
use stoa_plan::Query;

use super::{Writes, change};
use crate::transaction::lock_waits;
use crate::{Error, Result, Rows};

/// Runs a plan.
pub(crate) type Run<'a> = dyn Fn(&Query, &mut ResultSink<'_>) -> Result<Profile> + 'a;

/// Takes rows.
pub(crate) type Take<'a> = dyn FnMut(RecordBatch) -> Result<()> + 'a;

/// Runs a plan and hands on its rows as they come. The inner error is that of `take`, which ends the query.
pub(crate) fn each(run: &Run<'_>, plan: &Query, take: &mut Take<'_>) -> Result<Result<()>> {
    let mut taken = Ok(());
    let mut hand_on = |_: &SchemaRef, batches: Vec<RecordBatch>| {
        let mut rows = batches.into_iter().filter(|batch| batch.num_rows() > 0);
        rows.try_for_each(&mut *take).map_err(|error| {
            taken = Err(error);
            stoa_exec::Error::Cancelled
        })
    };
    let ran = run(plan, &mut ResultSink { take: &mut hand_on, whole: false, complete: true, relay: None });
    if taken.is_err() { Ok(taken) } else { ran.map(|_| Ok(())) }
}

impl Writes {
    /// Runs a plan over what is committed, for a table.
    pub(crate) fn run_committed(&self, plan: &Query, cancel: &CancelToken, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.queries().read_committed(plan, cancel, &self.cx().progress(), sink)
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

/// Rows on their way into a table: few are a transaction of their own, more are loaded into segments.
pub(crate) struct Incoming<'a> {
    writes: &'a Writes,
    def: &'a TableDef,
    held: Vec<RecordBatch>,
    load: Option<Box<dyn Rows>>,
    /// See [`Rows::assume_valid_json`].
    pub valid_json: Vec<usize>,
}

impl<'a> Incoming<'a> {
    pub fn new(writes: &'a Writes, def: &'a TableDef) -> Incoming<'a> {
        Incoming { writes, def, held: vec![], load: None, valid_json: vec![] }
    }

    pub fn take(&mut self, rows: RecordBatch, cancel: &CancelToken) -> Result<()> {
        cancel.check()?;
        self.held.push(rows);
        if self.load.is_none() {
            if self.held.iter().map(RecordBatch::num_rows).sum::<usize>() < self.writes.store().insert_rows() {
                return Ok(());
            }
            let mut load = self.writes.store().rows(&self.def.name)?;
            load.table().check_revision(self.def.revision())?;
            load.assume_valid_json(&self.valid_json);
            self.load = Some(load);
        }
        let Some(load) = &mut self.load else { return Ok(()) };
        // Rows that were taken come again only if the query does.
        self.held.drain(..).try_for_each(|rows| load.push(&rows)).map_err(Error::after_delivery)
    }

    /// How many rows the table has got.
    pub fn finish(self, cancel: &CancelToken) -> Result<u64> {
        let Incoming { writes, def, held, load, .. } = self;
        match load {
            Some(load) => load.finish().map_err(Error::after_delivery),
            None => lock_waits::within(writes.transactions(), &def.name, cancel, &|transaction| {
                change::check_same(transaction, def)?;
                change::insert_all(transaction, &def.name, &held)
            }),
        }
    }
}
