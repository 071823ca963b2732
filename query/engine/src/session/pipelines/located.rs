//! Writes each chunk of a batch while the decoder still has its records, so that a row that the table refuses is traced to its record.
//!
//! Duplicate keys cost one run of the upsert operator per chunk, however many there are. Rows for which ON DUPLICATE KEY UPDATE fails are
//! found by bisection.

use std::collections::BTreeSet;
use std::ops::Range;

use arrow::array::{ArrayRef, RecordBatch, make_comparator};
use arrow::compute::SortOptions;
use stoa_columnstore::{TableDef, UniqueKey};
use stoa_error::internal::{ErrorDetail, Problem};
use stoa_error::{Cause, FailureKind};
use stoa_exec::QueryContext;
use stoa_exec::write::internal::{WriteHost, WriteProgram};
use stoa_exec::write::{WriteCounts, value_text};
use stoa_ingest::format::Locate;
use stoa_ingest::internal::{Report, SliceReader, Task};
use stoa_ingest::{RejectKind, Rejected, Rejects, RowSink, SkipErrors};
use stoa_sql::OnDuplicate;

use super::plan::Bound;
use super::write::{Written, with_ids, write_counts};
use crate::write_plan::Verb;
use crate::writes::Writes;
use crate::writes::compile::compile_batches;
use crate::writes::host::SessionHost;
use crate::writes::target::Target;
use crate::{Error, Result};

/// Writes a batch. Also returns the number of skipped records that the table refused.
pub(crate) fn write(
    writes: &Writes,
    target: Target<'_>,
    bound: &Bound,
    task: &Task,
    ctx: &QueryContext,
) -> Result<(Written, u64)> {
    let reader = SliceReader::new(task, target.def, &writes.names().source_access()?, ctx)?;
    let (rejects, counts) = (Rejects::new(&ctx.memory), WriteCounts::default());
    let is_checked = bound.plan.verb == Verb::Insert(OnDuplicate::Refuse) && !target.def.unique_keys.is_empty();
    let ignore = is_checked
        .then(|| compile_batches(writes.queries(), bound.plan.def().clone(), OnDuplicate::Skip, None, false))
        .transpose()?;
    let (ignore, host) = (ignore.as_ref().map(|plan| &*plan.program), SessionHost { writes, def: target.def, values: &[], ctx });
    let mut writer = Writer { host, target, bound, ignore, skip: task.skip, rejects, counts, refused: 0, failure: None };
    let mut slices = vec![];
    for slice in &task.slices {
        let (before, progress) = (writer.refused, reader.read(slice, writes.store().worker_threads(), &mut writer));
        writer.failure.take().map_or(Ok(()), Err)?;
        let mut progress = progress?;
        progress.rows -= writer.refused - before;
        slices.push(progress);
    }
    let (rejected, spooled) = writer.rejects.finish()?;
    let counts = WriteCounts { proposed: slices.iter().map(|slice| slice.rows).sum(), ..writer.counts };
    Ok((
        Written { report: Report { slices, rejected, notices: reader.notices() }, spooled, counts, ..Written::default() },
        writer.refused,
    ))
}

struct Writer<'a, 't> {
    host: SessionHost<'a>,
    target: Target<'t>,
    bound: &'a Bound,
    /// Finds the duplicate keys of a plain insert.
    ignore: Option<&'a WriteProgram>,
    skip: SkipErrors,
    rejects: Rejects,
    counts: WriteCounts,
    refused: u64,
    /// The engine's error for which the reader was stopped.
    failure: Option<Error>,
}

impl RowSink for Writer<'_, '_> {
    fn rows(&mut self, rows: RecordBatch, locate: Locate<'_>) -> stoa_ingest::Result<()> {
        self.write(rows, locate).map_err(|error| match error.ingest().cloned() {
            Some(error) => error,
            None => self.stop(error).into(),
        })
    }

    fn skip(&mut self, rejected: Rejected) -> stoa_ingest::Result<()> {
        self.rejects.push(rejected)
    }

    fn fill_ids(&mut self, ordinal: usize, values: ArrayRef) -> stoa_exec::Result<ArrayRef> {
        if !self.bound.reads_ids {
            return Ok(values);
        }
        self.host.fill_ids(ordinal, &values).map_err(|error| self.stop(error))
    }
}

impl Writer<'_, '_> {
    fn stop(&mut self, error: Error) -> stoa_exec::Error {
        self.failure = Some(error);
        stoa_exec::Error::Cancelled
    }

    fn write(&mut self, rows: RecordBatch, locate: Locate<'_>) -> Result<()> {
        let (def, bound) = (self.target.def, self.bound);
        let program = &*bound.plan.program;
        let rows = if bound.reads_ids { rows } else { with_ids(program, &self.host, rows)? };
        match (bound.plan.verb, self.ignore) {
            (_, Some(ignore)) => self.insert_new(ignore, &rows, locate),
            (Verb::Insert(OnDuplicate::Refuse), _) => {
                self.target.check_new(&rows)?;
                self.target.transaction.insert(&def.name, &rows).map(|inserted| self.counts.inserted += inserted)
            }
            (Verb::Insert(OnDuplicate::Update), _) => self.update(program, &rows, locate),
            _ => self.upsert(program, rows, &mut |_| Ok(())),
        }
    }

    fn upsert(
        &mut self,
        program: &WriteProgram,
        rows: RecordBatch,
        written: &mut dyn FnMut(RecordBatch) -> Result<()>,
    ) -> Result<()> {
        self.counts += write_counts(0, program.upsert(0, &mut self.target, &self.host, &mut std::iter::once(Ok(rows)), written)?);
        Ok(())
    }

    /// Inserts the rows whose keys are new, and refuses the others.
    fn insert_new(&mut self, ignore: &WriteProgram, rows: &RecordBatch, locate: Locate<'_>) -> Result<()> {
        let (def, mut unmatched, mut duplicates) = (self.target.def, 0..rows.num_rows(), vec![]);
        self.upsert(ignore, rows.clone(), &mut |written| {
            Ok(find_skipped(def, rows, &written, &mut unmatched, &mut duplicates)?)
        })?;
        let column = match &def.unique_keys[..] {
            [key] if key.columns.len() == 1 => Some(def.columns[key.columns[0] as usize].name.clone()),
            _ => None,
        };
        for row in duplicates.into_iter().chain(unmatched) {
            let ((origin, bytes), reason) = (locate(row)?, duplicate_message(def, rows, row));
            self.refuse(Rejected { origin, kind: RejectKind::DuplicateKey, column: column.clone(), reason, bytes })?;
        }
        Ok(())
    }

    /// Upserts runs of rows in order. Their length halves after a failure and doubles after a success.
    fn update(&mut self, program: &WriteProgram, rows: &RecordBatch, locate: Locate<'_>) -> Result<()> {
        let (mut next, mut length) = (0, rows.num_rows());
        while next < rows.num_rows() {
            length = length.min(rows.num_rows() - next);
            self.target.transaction.savepoint();
            let Err(error) = self.upsert(program, rows.slice(next, length), &mut |_| Ok(())) else {
                (next, length) = (next + length, length * 2);
                continue;
            };
            self.host.ctx.cancel.check()?;
            let Some(kind) = reject_kind(&error) else { return Err(error) };
            self.target.transaction.undo();
            if length > 1 {
                length /= 2;
                continue;
            }
            let ((origin, bytes), (column, reason)) = (locate(next)?, without_place(&error.to_string()));
            self.refuse(Rejected { origin, kind, column, reason: format!("ON DUPLICATE KEY UPDATE: {reason}"), bytes })?;
            next += 1;
        }
        Ok(())
    }

    fn refuse(&mut self, rejected: Rejected) -> stoa_ingest::Result<()> {
        if !self.skip.covers(rejected.kind) {
            return Err(stoa_ingest::Error::Record(Box::new(rejected)));
        }
        self.refused += 1;
        self.rejects.push(rejected)
    }
}

/// Advances `unmatched` past the input rows that were written, and notes those in between. The first row with the keys of a written row
/// is that row: had it been skipped, every later one with these keys would have been skipped too.
fn find_skipped(
    def: &TableDef,
    input: &RecordBatch,
    written: &RecordBatch,
    unmatched: &mut Range<usize>,
    skipped: &mut Vec<usize>,
) -> stoa_exec::Result<()> {
    let ordinals: BTreeSet<usize> =
        def.unique_keys.iter().flat_map(|key| &key.columns).map(|ordinal| *ordinal as usize).collect();
    let comparators =
        ordinals.into_iter().map(|at| make_comparator(input.column(at), written.column(at), SortOptions::default()));
    let comparators = comparators.collect::<std::result::Result<Vec<_>, _>>()?;
    for at in 0..written.num_rows() {
        let start = unmatched.start;
        let row = unmatched.find(|row| comparators.iter().all(|compare| compare(*row, at).is_eq()));
        skipped.extend(start..row.ok_or_else(|| stoa_exec::Error::Internal("an inserted row is not in the input".into()))?);
    }
    Ok(())
}

fn duplicate_message(def: &TableDef, rows: &RecordBatch, row: usize) -> String {
    let key = |key: &UniqueKey| {
        let columns = key.columns.iter().map(|ordinal| rows.column(*ordinal as usize));
        let values = columns.map(|values| values.is_valid(row).then(|| value_text(values, row).unwrap_or_default()));
        Some(format!("{} ({})", key.name, values.collect::<Option<Vec<_>>>()?.join(", ")))
    };
    format!("duplicate key {} already exists", Vec::from_iter(def.unique_keys.iter().filter_map(key)).join(" or "))
}

/// `None` if no row is at fault.
fn reject_kind(error: &Error) -> Option<RejectKind> {
    match (error.kind(), error.cause()) {
        (FailureKind::DuplicateKey, _) => Some(RejectKind::DuplicateKey),
        (_, Cause::NoTable | Cause::NotSupported | Cause::ReadOnly | Cause::LockTimeout) => None,
        (FailureKind::User, _) if !error.is_timeout() => Some(RejectKind::Constraint),
        _ => None,
    }
}

/// The column and the reason in the error of a write of one row.
fn without_place(message: &str) -> (Option<String>, String) {
    let Some(ErrorDetail { place, problem: Problem::Other(reason) }) =
        ErrorDetail::parse(message).filter(|detail| detail.place.row.is_some())
    else {
        return (None, message.to_owned());
    };
    (place.column.map(str::to_owned), reason.to_owned())
}
