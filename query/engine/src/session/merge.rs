//! MERGE: all of its steps read the table as it was, and feed one write operator.

use arrow::array::RecordBatch;
use stoa_columnstore::{RowNames, TableDef};
use stoa_exec::CancelToken;
use stoa_exec::write::{Writer, addresses, merged_twice_message, without_address};
use stoa_plan::write::WriteKind;
use stoa_sql::{Merge, MergeStep};

use super::cast_errors::CastQuery;
use super::change::{check_assigned, check_same, within};
use super::leaf_write::{Input, LeafWrite};
use super::returning::{self, Returned, Returning};
use super::rules::Rules;
use super::write::{Target, input, update_kind};
use super::{Outcome, Session};
use crate::{Error, Result, count};

pub(super) fn merge(session: &Session, merge: &Merge, cancel: &CancelToken) -> Result<Outcome> {
    let def = &*session.existing(&merge.table)?;
    check_assigned(def, &merge.assigned)?;
    let (steps, rules) =
        (plan(session, merge, &update_kind(def, &merge.assigned, false))?, Rules::of_update(def, &merge.assigned));
    let returning = Returning::plan(session, merge.returning, None, || Ok(merge.bind_returning(&session.view())?))?;
    let done = within(session, &def.name, cancel, &|transaction| {
        check_same(transaction, def)?;
        if let Some(write) = on_leaves(session, merge, def, &steps)
            && let Some((counts, returned)) = write.run(
                session,
                transaction,
                def,
                &Vec::from_iter(steps.iter().map(|step| &step.query)),
                returning.as_ref(),
                cancel,
            )?
        {
            return Ok((
                report(session, counts.inserted, counts.updated, counts.removed.saturating_sub(counts.updated)),
                returned,
            ));
        }
        let ctx = session.store.write_context(cancel);
        let (mut returned, mut writer) = (Returned::new(returning.as_ref(), session, def, &ctx), Writer::new(ctx.clone()));
        let (mut inserted, mut updated, mut deleted) = (0, 0, 0);
        for Step { kind, query, named } in &steps {
            let (is_insert, mut names) = (*kind == WriteKind::Insert, RowNames::default());
            query.stream(session, def, &input(session, &*transaction, cancel), &mut |rows| {
                if *kind == WriteKind::Delete {
                    deleted += rows.num_rows() as u64;
                    returned.push_stored(&*transaction, &addresses(&rows)?.into_iter().collect())?;
                }
                writer.push(kind, def, rows, &mut |rows: RecordBatch| {
                    *(if is_insert { &mut inserted } else { &mut updated }) += rows.num_rows() as u64;
                    let rows = match &rules {
                        Some(rules) if is_insert => rules.keep_next(session, named, &rows, &mut names, cancel)?,
                        Some(rules) => rules.keep_addressed(session, &rows, cancel)?,
                        None => rows,
                    };
                    returned.push(|| if is_insert { rows.clone() } else { without_address(&rows) })?;
                    Ok(rows)
                })
            })?;
        }
        if writer.deleted().len() < updated + deleted {
            return Err(Error::Invalid(merged_twice_message(def)));
        }
        writer.finish(&mut Target { transaction, def })?;
        Ok((report(session, inserted, updated, deleted), returned.finish()?))
    })?;
    Ok(returning::outcome(done))
}

/// Records the number of affected rows, and returns the message.
fn report(session: &Session, inserted: u64, updated: u64, deleted: u64) -> String {
    session.set_changed_rows(inserted + updated + deleted);
    format!("{} inserted, {updated} updated, {deleted} deleted", count(inserted, "row"))
}

fn on_leaves(session: &Session, merge: &Merge, def: &TableDef, steps: &[Step<'_>]) -> Option<LeafWrite> {
    let inputs = steps.iter().map(|Step { kind, query, named }| Input {
        kind,
        query: query.physical(),
        columns: if *kind == WriteKind::Insert { &named[..] } else { &merge.assigned[..] },
        returning: merge.returning,
    });
    let mut write = LeafWrite::plan(session, def, &inputs.collect::<Vec<_>>())?;
    write.plan.operator.affects_once = true;
    Some(write)
}

/// A planned [`MergeStep`].
struct Step<'a> {
    kind: WriteKind,
    query: CastQuery,
    /// The columns that an INSERT names.
    named: &'a [String],
}

fn plan<'a>(session: &Session, merge: &'a Merge, update: &WriteKind) -> Result<Vec<Step<'a>>> {
    let mut inserted = merge.inserted.iter();
    let step = |step| {
        let (kind, query, named) = match step {
            MergeStep::Update(query) => (update.clone(), query, None),
            MergeStep::Delete(query) => (WriteKind::Delete, query, None),
            MergeStep::Insert(query) => (WriteKind::Insert, query, inserted.next()),
        };
        Ok(Step { kind, query: CastQuery::plan(session, query)?, named: named.map_or(&[][..], Vec::as_slice) })
    };
    let mut steps = stoa_sql::bind_merge(merge, &session.view())?.into_iter().map(step).collect::<Result<Vec<_>>>()?;
    // RETURNING lists deleted rows last.
    steps.sort_by_key(|step| step.kind == WriteKind::Delete);
    Ok(steps)
}
