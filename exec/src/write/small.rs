//! Runs a whole write plan on the thread of a leaf's call, with the operator that a session uses.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::{TableDef, decode_definition};
use stoa_error::Failure;
use stoa_plan::internal::SmallWrite;

use super::bad_row::relocated_message;
use super::checked_target::id_collision;
use super::host::WriteHost;
use super::operator::{Operator, Reports};
use super::program::{ProgramOptions, WriteProgram};
use super::{IdRange, WriteCounts, WriteTarget, malformed};
use crate::query::entry::{Answer, ParameterValues, PreparedQuery};
use crate::{QueryContext, Storage};

/// A compiled [`SmallWrite`], which executions share.
pub struct SmallProgram {
    source: Option<PreparedQuery<'static>>,
    program: Arc<WriteProgram>,
}

/// One execution of a [`SmallProgram`].
pub struct SmallExecution<'a> {
    /// The program.
    pub program: &'a SmallProgram,
    /// The values of its parameters.
    pub values: &'a ParameterValues,
    /// The complete rows that an upsert proposes, and their numbers in the statement.
    pub proposed: Option<(RecordBatch, &'a [u32])>,
    /// The ids that were generated for them, by column ordinal.
    pub generated: Vec<(usize, IdRange)>,
    /// What the session wants to know.
    pub reports: Reports,
    /// The memory budget.
    pub ctx: QueryContext,
}

impl SmallProgram {
    /// Compiles a plan.
    ///
    /// # Errors
    /// If it does not fit its table.
    pub fn compile(plan: SmallWrite, ctx: &QueryContext) -> Result<SmallProgram, Failure> {
        let SmallWrite { definition, operator, changed, source, casts, old_columns } = plan;
        let def = decode_definition(&definition)?;
        if operator.steps.len() != 1 || old_columns.iter().any(|ordinal| *ordinal >= def.columns.len()) {
            return Err(malformed("a plan that does not match its table").into());
        }
        let options = ProgramOptions { casts, old_columns, changed, ..ProgramOptions::default() };
        let program = Arc::new(WriteProgram::compile(Arc::new(def), &operator.steps, options, ctx)?);
        Ok(SmallProgram { source: source.map(|query| PreparedQuery::shared(Arc::new(query))), program })
    }

    /// The table, as the plan was compiled for it.
    #[must_use]
    pub fn def(&self) -> &TableDef {
        self.program.def()
    }

    /// Whether it is a DELETE.
    #[must_use]
    pub fn only_deletes(&self) -> bool {
        self.program.kinds().all(|kind| *kind == stoa_plan::write::WriteKind::Delete)
    }
}

impl SmallExecution<'_> {
    /// Returns the counts, and the changed rows if they are to be reported. `None`: the source declined, and nothing has changed.
    ///
    /// # Errors
    /// For a bad row; those of the target. The caller must undo the statement.
    pub fn run(
        &self,
        tables: &dyn Storage,
        target: &mut dyn WriteTarget<Error = Failure>,
    ) -> Result<Option<(WriteCounts, Vec<RecordBatch>)>, Failure> {
        let mut operator = Operator::new(self.program.program.clone(), self.reports, self.ctx.clone());
        if let Some(source) = &self.program.source {
            let found = source.attempt_for_peer(tables, self.values, &self.ctx.settings).and_then(Answer::into_batches);
            let Some((_, batches)) = found else { return Ok(None) };
            batches.iter().try_for_each(|rows| operator.push(rows, self))?;
        } else if let Some((rows, _)) = &self.proposed {
            operator.stage(0, 0, rows.columns())?;
        }
        let mut changed = vec![];
        let applied = operator.apply(target, self, &mut |_, rows| {
            changed.extend(self.reports.rows.then(|| rows.clone()));
            Ok(())
        });
        Ok(Some((applied.map_err(|failure| self.renumbered(failure))?, changed)))
    }

    /// Makes an error name a proposed row by its number in the statement.
    fn renumbered(&self, failure: Failure) -> Failure {
        let message = relocated_message(failure.kind, &failure.message, |place, row| {
            let (_, numbers) = self.proposed.as_ref()?;
            Some(place.row(row.unit, u64::from(*numbers.get(row.number.saturating_sub(1) as usize)?)))
        });
        Failure { message: message.unwrap_or(failure.message), ..failure }
    }
}

impl WriteHost<Failure> for SmallExecution<'_> {
    fn context(&self) -> &QueryContext {
        &self.ctx
    }

    fn values(&self) -> &ParameterValues {
        self.values
    }

    fn allocated_ids(&self) -> Vec<(usize, IdRange)> {
        self.generated.clone()
    }

    fn id_collision(&self, ordinal: usize, id: i64) -> Failure {
        id_collision(self.program.def(), ordinal, id)
    }
}
