//! Validates or rewrites the existing rows for a draft, and adds its changes to the schema transaction.

use stoa_columnstore::internal::lasting_identity;
use stoa_columnstore::{Computed, TableState};
use stoa_sql::CreateSequence;

use super::draft::{Draft, Source};
use super::rebuild::{self, Rebuild};
use super::scan::Scan;
use super::validation::Validation;
use super::{counter, rounds};
use crate::ddl::schema::SchemaTransaction;
use crate::names::{kinds, same_name};
use crate::{Result, existing};

/// Why writes must wait while all rows are read, if they must.
fn blocking_reason(scan: &Scan<'_>, draft: &Draft<'_>) -> Option<&'static str> {
    if !scan.writes.store().scans_bitmaps() {
        return Some("not all nodes are upgraded");
    }
    rebuild::with_source_column(draft).is_none().then_some("the table has too many columns")
}

/// Prepares a change of a table that is open to writers. It is locked afterwards if the change depends on its rows.
pub(super) fn prepare(transaction: &mut SchemaTransaction<'_>, scan: &Scan<'_>, mut draft: Draft<'_>) -> Result<()> {
    if !draft.reads_rows() {
        return finish(transaction, scan, draft, None);
    }
    // Errors show values of rows.
    scan.writes.store().deployment().check_read(&scan.table.name)?;
    transaction.check_dependents(scan.table, &draft.def)?;
    let reason = blocking_reason(scan, &draft);
    if scan.table.is_temporary() || reason.is_some() {
        if let Some(reason) = reason.filter(|_| !scan.table.is_temporary()) {
            scan.writes.cx().diagnostics.warn(format!("writes to the table wait for this statement because {reason}"));
        }
        let table = &transaction.lock(scan.table, TableState::Locked)?;
        transaction.lift_barrier();
        return prepare_locked(transaction, &Scan { table, ..*scan }, draft);
    }
    // The other sequences start after the largest value, which is known only under the lock.
    change_sequences(transaction, scan, &mut draft, |column| column.computed)?;
    for column in draft.columns.iter().filter(|column| column.restarted.is_some()) {
        draft.rebuilds |= repeats_values(scan, column, first_value(scan, &draft, column)?)?;
    }
    let def = draft.rebuilds.then(|| rebuild::with_source_column(&draft)).flatten();
    let staged = def.map(|def| transaction.stage_table(&def, Some(scan.table))).transpose()?;
    let table = &match &staged {
        Some(staged) => rounds::run_online(transaction, scan, &Rebuild::plan(scan, &draft, staged)?)?,
        None => rounds::run_online(transaction, scan, &Validation::plan(scan, &draft)?)?,
    };
    finish(transaction, &Scan { table, ..*scan }, draft, staged.as_deref())
}

/// The same for a locked table.
pub(super) fn prepare_locked(transaction: &mut SchemaTransaction<'_>, scan: &Scan<'_>, draft: Draft<'_>) -> Result<()> {
    if !draft.rebuilds {
        rounds::run_locked(scan, &Validation::plan(scan, &draft)?)?;
    }
    finish(transaction, scan, draft, None)
}

/// `rebuilt` is the staged table of an online rebuild.
fn finish(transaction: &mut SchemaTransaction<'_>, scan: &Scan<'_>, mut draft: Draft<'_>, rebuilt: Option<&str>) -> Result<()> {
    change_sequences(transaction, scan, &mut draft, |_| true)?;
    if let Some(staged) = rebuilt {
        let staged = existing(scan.writes.store(), staged).map_err(|_| scan.restart())?;
        transaction.publish_as(rebuild::published(&draft, &staged)?, scan.table);
    } else if draft.rebuilds {
        let staged = transaction.stage_table(&draft.def, Some(scan.table))?;
        rounds::run_locked(scan, &Rebuild::plan(scan, &draft, &staged)?)?;
    } else {
        transaction.alter(scan.table, draft.def.keeping_revision_of(scan.table).identified(lasting_identity(scan.table)));
    }
    Ok(())
}

/// Drops sequences, and creates those of the columns that are due. The draft keeps only the work that remains.
fn change_sequences(
    transaction: &mut SchemaTransaction<'_>,
    scan: &Scan<'_>,
    draft: &mut Draft<'_>,
    is_due: fn(&Source) -> bool,
) -> Result<()> {
    for sequence in &std::mem::take(&mut draft.dropped_sequences) {
        if !kinds::sequences_of(&draft.def).any(|used| same_name(used, sequence)) {
            transaction.drop_owned_sequence(scan.table, sequence)?;
        }
    }
    for (ordinal, column) in draft.columns.iter().enumerate().filter(|(_, column)| is_due(column)) {
        let (Some(options), Some(&Computed::Numbered { zero, .. })) = (&column.sequence, draft.def.computed(ordinal)) else {
            continue;
        };
        let mut options = CreateSequence { start: first_value(scan, draft, column)?, ..options.clone() };
        draft.rebuilds |= repeats_values(scan, column, options.start)?;
        if let Some(old) = column.restarted.as_ref().filter(|old| transaction.check_free(old).is_ok()) {
            options.name.clone_from(old);
        }
        let sequence = transaction.stage_sequence(&draft.def, ordinal, &options)?;
        draft.def = draft.def.clone().with_computed(ordinal, Some(Computed::Numbered { sequence, zero }));
    }
    draft.columns.iter_mut().filter(|column| is_due(column)).for_each(|column| column.sequence = None);
    Ok(())
}

/// The start of a column's new sequence.
fn first_value(scan: &Scan<'_>, draft: &Draft<'_>, column: &Source) -> Result<Option<i64>> {
    let Some(options) = &column.sequence else { return Ok(None) };
    let largest = if column.computed { None } else { scan.largest(&draft.query, &column.value)? };
    Ok(largest.map(|largest| largest.saturating_add(options.increment)).max(options.start.or(Some(1))))
}

/// Whether open transactions may hold values that will be generated again. They cannot commit to a rebuilt table.
fn repeats_values(scan: &Scan<'_>, column: &Source, start: Option<i64>) -> Result<bool> {
    let Some(old) = &column.restarted else { return Ok(false) };
    Ok(start <= counter::last_reserved(scan.writes, old, scan.cancel)?)
}
