//! Keeps a session that row policies restrict from writing rows that it could not see, and from overwriting hidden ones.
//!
//! It tests complete rows, as the table stores them, just before the sink. A plan with such a test therefore runs in the session.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt64Array};
use arrow::datatypes::UInt64Type;
use stoa_columnstore::{RowNames, conform};
use stoa_error::Cause;
use stoa_error::internal::{Place, Problem};
use stoa_exec::QueryResult;
use stoa_plan::{Expr, Literal, Node, Plan, Query, Scan, Value, Values};

use super::host::SessionHost;
use super::target::table_batch;
use crate::write_plan::{RowCheck, RowTest, WritePlan};
use crate::{Error, Result, Transaction};

/// The most rows that are read at once, or become constants of one query.
const CHUNK_ROWS: usize = 4096;

/// The [`RowCheck`] of one execution. Subqueries read in the transaction that is passed, or else what is committed.
#[derive(Clone, Copy)]
pub(crate) struct RowChecker<'a> {
    check: &'a RowCheck,
    host: SessionHost<'a>,
}

impl<'a> RowChecker<'a> {
    /// `None` if the plan has nothing to test.
    pub fn of(plan: &'a WritePlan, host: &SessionHost<'a>) -> Option<RowChecker<'a>> {
        Some(RowChecker { check: plan.row_check.as_ref()?, host: *host })
    }

    pub fn has_subqueries(&self) -> bool {
        matches!(self.check.test, RowTest::Query(_))
    }

    /// Fails unless all new rows are visible. `names` has the position of the first in their source, if they have one.
    pub fn check_new(&self, rows: &[ArrayRef], names: Option<RowNames>, transaction: Option<&dyn Transaction>) -> Result<()> {
        let def = self.host.def;
        let rows = conform(def, &table_batch(def, rows.to_vec())?, names.unwrap_or_default())?;
        let Some(row) = self.first_hidden(rows.columns(), transaction)? else { return Ok(()) };
        let place = Place::table(&def.name);
        let place = names.map_or(place, |RowNames { unit, first }| place.row(unit, first.saturating_add(row as u64)));
        Err(Error::Known(Cause::FailedCheck, place.message(Problem::Other("the new row violates the row policies of the table"))))
    }

    /// Fails if an upsert would replace or update a hidden row among those that have its keys.
    pub fn check_conflicts(&self, conflicts: &[(usize, u64)], transaction: &dyn Transaction) -> Result<()> {
        let table = &self.host.def.name;
        for chunk in conflicts.chunks(CHUNK_ROWS).filter(|_| self.check.changes_conflicts) {
            let mut addresses = Vec::from_iter(chunk.iter().map(|(_, address)| *address));
            addresses.sort_unstable();
            addresses.dedup();
            if self.first_hidden(&transaction.read(table, &addresses)?, Some(transaction))?.is_some() {
                let problem = Problem::Other("a duplicate key belongs to a row that the row policies of the table hide");
                return Err(stoa_columnstore::Error::DuplicateKey(Place::table(table).message(problem)).into());
            }
        }
        Ok(())
    }

    fn first_hidden(&self, rows: &[ArrayRef], transaction: Option<&dyn Transaction>) -> Result<Option<usize>> {
        let count = rows.first().map_or(0, Array::len);
        let query = match &self.check.test {
            RowTest::Query(query) => query,
            RowTest::Program(program) => {
                let numbers: ArrayRef = Arc::new(UInt64Array::from_iter_values(0..count as u64));
                return Ok(first_missing(0..count, &program.run(&[rows, &[numbers]].concat(), &self.host)?));
            }
        };
        for chunk in self.run_starts(rows, count)?.chunks(CHUNK_ROWS) {
            let result = self.run(query, rows, chunk, transaction)?;
            let passed = Vec::from_iter(result.batches.iter().flat_map(|batch| batch.columns().first().cloned()));
            if let Some(row) = first_missing(chunk.iter().copied(), &passed) {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// The rows that differ from the one before them in a column that the policies read.
    fn run_starts(&self, rows: &[ArrayRef], count: usize) -> Result<Vec<usize>> {
        let (mut starts, mut last) = (vec![], Vec::<Value>::new());
        for row in 0..count {
            let values = self.check.read.iter().map(|at| value(&rows[*at as usize], row)).collect::<Result<Vec<_>>>()?;
            if row == 0 || !values.iter().zip(&last).all(|(own, last)| own.is_identical(last)) {
                starts.push(row);
                last = values;
            }
        }
        Ok(starts)
    }

    /// Runs a test with subqueries, in which some of the rows are constants.
    fn run(
        &self,
        query: &Query,
        rows: &[ArrayRef],
        chosen: &[usize],
        transaction: Option<&dyn Transaction>,
    ) -> Result<QueryResult> {
        let SessionHost { writes, values, ctx, .. } = self.host;
        let mut query = query.with_values(values);
        let mut open = query.plans_mut();
        while let Some(plan) = open.pop() {
            if let Node::Scan(scan) = &plan.node
                && scan.table == stoa_sql::CHANGED
            {
                *plan = constants(scan, rows, chosen)?;
            }
            open.extend(plan.inputs_mut());
        }
        let query = writes.queries().physical(query)?;
        transaction.map_or_else(|| writes.store().execute(&query, &ctx.cancel), |open| open.execute(&query, &ctx.cancel))
    }
}

fn value(column: &ArrayRef, row: usize) -> Result<Value> {
    Ok(stoa_exec::value_at(column, row).map_err(stoa_exec::Error::from)?)
}

/// What a scan would return for the chosen rows. A column that the table lacks is the number of the row.
fn constants(scan: &Scan, rows: &[ArrayRef], chosen: &[usize]) -> Result<Plan> {
    let row = |row: &usize| {
        let cells = scan.columns.iter().map(|column| {
            let value = rows.get(column.ordinal as usize).map_or(Ok(Value::UInt(*row as u64)), |values| value(values, *row))?;
            Ok(Expr::Literal(Literal { ty: column.field.ty, value }))
        });
        cells.collect::<Result<Vec<_>>>()
    };
    let fields = scan.columns.iter().map(|column| column.field.clone()).collect();
    Ok(Plan::new(Node::Values(Values { fields, rows: chosen.iter().map(row).collect::<Result<_>>()? })))
}

/// The first of some ascending row numbers that is in none of the arrays.
fn first_missing(mut wanted: impl Iterator<Item = usize>, arrays: &[ArrayRef]) -> Option<usize> {
    let arrays = arrays.iter().filter_map(|numbers| numbers.as_primitive_opt::<UInt64Type>());
    let mut passed = Vec::from_iter(arrays.flat_map(|numbers| numbers.values().iter().copied()));
    passed.sort_unstable();
    passed.dedup();
    let mut passed = passed.into_iter();
    wanted.find(|row| passed.next() != Some(*row as u64))
}
