//! MERGE: one query yields the rows of all steps, and feeds one write operator.

use arrow::array::{Int64Array, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::compute::kernels::cmp::eq;
use stoa_columnstore::{RowNames, TableDef};
use stoa_exec::write::{Writer, addresses, id_columns, merged_twice_message, without_address};
use stoa_exec::{CancelToken, QueryResult};
use stoa_plan::Query;
use stoa_plan::write::internal::step_columns;
use stoa_plan::write::{WriteKind, ordered_by_address};
use stoa_sql::Merge;
use stoa_sql::internal::{BoundMerge, StepKind, bind_merge_steps};

use super::cast_errors::CastQuery;
use super::change::{check_assigned, check_same};
use super::leaf_write::{Input, LeafWrite};
use super::returning::{self, Returned, Returning};
use super::rules::Rules;
use super::write::{Target, input, update_kind};
use super::{Writes, assigned_ids};
use crate::transaction::lock_waits::within;
use crate::{Error, Outcome, Result, Transaction, count};

pub(crate) fn merge(writes: &Writes, merge: &Merge, cancel: &CancelToken) -> Result<Outcome> {
    let def = &*writes.names().existing(&merge.table)?;
    check_assigned(def, &merge.assigned)?;
    let plan = bind_merge_steps(merge, None, &writes.queries().view())?
        .map(|bound| Planned::new(writes, merge, def, bound))
        .transpose()?;
    let returning = Returning::plan(writes, merge.returning, None, || Ok(merge.bind_returning(&writes.queries().view())?))?;
    let returning = returning.as_ref();
    let done = within(writes.transactions(), &def.name, cancel, &|transaction| {
        check_same(transaction, def)?;
        let Some(plan) = &plan else {
            let ctx = writes.store().write_context(cancel);
            return Ok((report(writes, 0, 0, 0), Returned::new(returning, writes, def, &ctx).finish()?));
        };
        if let Some(write) = plan.on_leaves(merge.returning)
            && let Some((counts, returned)) = write.run(writes, transaction, def, &[&plan.query], returning, cancel)?
        {
            let deleted = counts.removed.saturating_sub(counts.updated);
            return Ok((report(writes, counts.inserted, counts.updated, deleted), returned));
        }
        plan.run_here(transaction, returning, cancel)
    })?;
    Ok(returning::outcome(done))
}

/// Records the number of affected rows, and returns the message.
fn report(writes: &Writes, inserted: u64, updated: u64, deleted: u64) -> String {
    writes.cx().diagnostics.set_changed_rows(inserted + updated + deleted);
    format!("{} inserted, {updated} updated, {deleted} deleted", count(inserted, "row"))
}

/// A clause that changes rows.
struct Step<'a> {
    kind: WriteKind,
    /// The columns that an INSERT names or an UPDATE may assign.
    columns: &'a [String],
}

struct Planned<'a> {
    writes: &'a Writes,
    def: &'a TableDef,
    rules: Option<Rules>,
    steps: Vec<Step<'a>>,
    assigns_new_ids: bool,
    /// Its rows are tagged if there are several steps.
    query: CastQuery,
    /// The same rows sorted by step, if several steps use a sequence. One must not generate an id that an earlier one is yet to write.
    by_step: Option<CastQuery>,
}

impl<'a> Planned<'a> {
    fn new(writes: &'a Writes, merge: &'a Merge, def: &'a TableDef, bound: BoundMerge) -> Result<Planned<'a>> {
        let mut inserted = merge.inserted.iter();
        let steps = bound.steps.iter().map(|kind| match kind {
            StepKind::Update => Step { kind: update_kind(def, &merge.assigned, false), columns: &merge.assigned },
            StepKind::Delete => Step { kind: WriteKind::Delete, columns: &[] },
            StepKind::Insert => Step { kind: WriteKind::Insert, columns: inserted.next().map_or(&[][..], Vec::as_slice) },
        });
        let assigns_new_ids = bound.steps.iter().enumerate().any(|(at, kind)| {
            let step = (bound.steps.len() > 1).then_some(at);
            *kind == StepKind::Update && assigned_ids::may_be_new(def, &merge.assigned, &bound.query, step)
        });
        let inserts = bound.steps.iter().filter(|kind| **kind == StepKind::Insert).count();
        let shares_ids = id_columns(def).next().is_some() && inserts + usize::from(assigns_new_ids) > 1;
        // The tag is the first column, as an address is.
        let by_step = shares_ids.then(|| CastQuery::plan(writes, ordered_by_address(bound.query.clone()))).transpose()?;
        Ok(Planned {
            writes,
            def,
            rules: if assigns_new_ids { Rules::of_update(def, &merge.assigned) } else { Rules::of(def) },
            steps: steps.collect(),
            assigns_new_ids,
            query: CastQuery::plan(writes, bound.query)?,
            by_step,
        })
    }

    fn on_leaves(&self, returning: bool) -> Option<LeafWrite> {
        let whole = self.writes.store().cluster().filter(|_| !self.assigns_new_ids).map(|_| self.query.physical())?;
        // The rules of a step are planned for its own columns.
        let own_columns = |step: &Step<'_>| match self.steps.len() {
            1 => whole.clone(),
            _ => Query { output: whole.output[step_columns(&step.kind, whole.output.len())].to_vec(), ..whole.clone() },
        };
        let queries: Vec<Query> = self.steps.iter().map(own_columns).collect();
        let inputs =
            self.steps.iter().zip(&queries).map(|(Step { kind, columns }, query)| Input { kind, query, columns, returning });
        let mut write = LeafWrite::plan(self.writes, self.def, &inputs.collect::<Vec<_>>())?;
        write.plan.inputs = vec![Query { output: whole.output.clone(), ..write.plan.inputs.pop()? }];
        write.plan.operator.affects_once = true;
        Some(write)
    }

    /// The part of a batch that belongs to a step.
    fn rows_of(&self, step: usize, rows: &RecordBatch) -> stoa_exec::Result<RecordBatch> {
        if self.steps.len() == 1 {
            return Ok(rows.clone());
        }
        let columns = rows.project(&Vec::from_iter(step_columns(&self.steps[step].kind, rows.num_columns())))?;
        Ok(filter_record_batch(&columns, &eq(rows.column(0), &Int64Array::new_scalar(step as i64))?)?)
    }

    fn run_here(
        &self,
        transaction: &mut dyn Transaction,
        returning: Option<&Returning>,
        cancel: &CancelToken,
    ) -> Result<(String, Option<QueryResult>)> {
        let Planned { writes, def, .. } = *self;
        let ctx = writes.store().write_context(cancel);
        let no_rows = || Returned::new(returning, writes, def, &ctx);
        let mut states = Vec::from_iter(self.steps.iter().map(|step| (step, RowNames::default(), no_rows())));
        let (mut writer, mut inserted, mut updated, mut deleted) = (Writer::new(ctx.clone()), 0, 0, 0);
        let query = self.by_step.as_ref().unwrap_or(&self.query);
        query.stream(writes, def, &input(writes, &*transaction, cancel), &mut |all| {
            for (at, (step, names, returned)) in states.iter_mut().enumerate() {
                let (rows, is_insert) = (self.rows_of(at, &all)?, step.kind == WriteKind::Insert);
                if rows.num_rows() == 0 {
                    continue;
                }
                if step.kind == WriteKind::Delete {
                    deleted += rows.num_rows() as u64;
                    returned.push_stored(&*transaction, &addresses(&rows)?.into_iter().collect())?;
                }
                writer.push::<Error>(&step.kind, def, rows, &mut |rows: RecordBatch| {
                    *(if is_insert { &mut inserted } else { &mut updated }) += rows.num_rows() as u64;
                    let rows = match &self.rules {
                        Some(rules) if is_insert => rules.keep_next(writes, step.columns, &rows, names, cancel)?,
                        Some(rules) => rules.keep_addressed(writes, &rows, cancel)?,
                        None => rows,
                    };
                    returned.push(|| if is_insert { rows.clone() } else { without_address(&rows) })?;
                    Ok(rows)
                })?;
            }
            Ok(())
        })?;
        if writer.deleted().len() < updated + deleted {
            return Err(Error::Invalid(merged_twice_message(def)));
        }
        // RETURNING lists rows by clause, and deleted rows last.
        states.sort_by_key(|(step, ..)| step.kind == WriteKind::Delete);
        let mut returned = no_rows();
        states.into_iter().try_for_each(|(.., rows)| returned.extend(rows))?;
        writer.finish(&mut Target { transaction, def })?;
        Ok((report(writes, inserted, updated, deleted), returned.finish()?))
    }
}
