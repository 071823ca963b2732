//! MERGE: all of its steps read the table as it was, then their changes are made together.

use std::collections::HashSet;

use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_sql::{Merge, MergeStep};

use super::cast_errors::CastQuery;
use super::change::{address_column, check_assigned, check_same, insert_all, within};
use super::returning::{self, Returning};
use super::rules::{self, Rules};
use super::upsert::without_address;
use super::{Outcome, Session};
use crate::{Error, Result, count};

/// A planned [`MergeStep`].
enum Step {
    Update(CastQuery),
    Delete(Box<Query>),
    Insert(CastQuery),
}

pub(super) fn merge(session: &Session, merge: &Merge, cancel: &CancelToken) -> Result<Outcome> {
    let def = session.existing(&merge.table)?;
    check_assigned(&def, &merge.assigned)?;
    let steps = stoa_sql::bind_merge(merge, &session.view())?.into_iter().map(|step| {
        Ok(match step {
            MergeStep::Update(query) => Step::Update(CastQuery::plan(session, query)?),
            MergeStep::Delete(query) => Step::Delete(Box::new(session.physical(query)?)),
            MergeStep::Insert(query) => Step::Insert(CastQuery::plan(session, query)?),
        })
    });
    let steps = steps.collect::<Result<Vec<Step>>>()?;
    let rules = Rules::of(&def);
    let returning = Returning::plan(session, merge.returning, None, || Ok(merge.bind_returning(&session.view())?))?;
    let ([inserted, updated, deleted], returned) = within(session, &def.name, cancel, &|transaction| {
        check_same(transaction, &def)?;
        let run = |plan: &Query| transaction.execute(plan, cancel);
        let (mut addresses, mut rows, mut gone) = (Vec::new(), Vec::new(), Vec::new());
        let (mut inserted, mut updated) = (0, 0);
        let mut named = merge.inserted.iter();
        for step in &steps {
            match step {
                Step::Insert(query) => {
                    let given = query.run(session, &def, &run)?.batches;
                    let named = named.next().map_or(&[][..], Vec::as_slice);
                    let batches = match &rules {
                        Some(rules) => rules.keep_all(session, named, &given, cancel)?,
                        None => given,
                    };
                    inserted += batches.iter().map(|batch| batch.num_rows() as u64).sum::<u64>();
                    rows.extend(batches);
                }
                Step::Update(query) => {
                    let batches = query.run(session, &def, &run)?.batches;
                    let batches = rules::keep_addressed(rules.as_ref(), session, batches, cancel)?;
                    for batch in &batches {
                        addresses.extend(address_column(batch)?);
                        updated += batch.num_rows() as u64;
                    }
                    rows.extend(without_address(&batches)?);
                }
                Step::Delete(query) => {
                    for batch in &run(query)?.batches {
                        gone.extend(address_column(batch)?);
                    }
                }
            }
        }
        addresses.extend(&gone);
        if addresses.iter().copied().collect::<HashSet<u64>>().len() < addresses.len() {
            let way_out = "ensure that at most one source row matches each target row";
            return Err(Error::Invalid(format!("MERGE cannot change a row of table '{}' twice: {way_out}", def.name)));
        }
        let gone = returning.as_ref().map(|_| returning::rows_at(transaction, &def, &gone)).transpose()?;
        let changed = transaction.delete(&def.name, &addresses)?;
        insert_all(transaction, &def.name, &rows)?;
        rows.extend(gone);
        let returned = returning.as_ref().map(|returning| returning.run(session, &def, &rows, cancel)).transpose()?;
        Ok(([inserted, updated, changed - updated], returned))
    })?;
    session.set_changed_rows(inserted + updated + deleted);
    Ok(returning::outcome((format!("{} inserted, {updated} updated, {deleted} deleted", count(inserted, "row")), returned)))
}
