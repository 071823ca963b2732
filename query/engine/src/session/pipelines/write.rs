//! Writes the rows of a batch in its transaction.
//!
//! The fast path, on the leaves or in the session, does not know which record a row came from. If the table refuses a row, the batch is
//! undone and [`super::located`] reads it again.

use std::sync::atomic::Ordering::Relaxed;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::FailureKind;
use stoa_exec::write::internal::{Piece, WriteProgram};
use stoa_exec::write::{UpsertCounts, WriteCounts, spill_threshold};
use stoa_exec::{CancelToken, QueryContext, row_bytes};
use stoa_ingest::SpooledRejects;
use stoa_ingest::internal::{BatchReader, Report, Slice, Task};
use stoa_sql::OnDuplicate;

use super::located;
use super::plan::{BatchPlan, Bound};
use crate::write_plan::Verb;
use crate::writes::Writes;
use crate::writes::host::SessionHost;
use crate::writes::row_check::RowChecker;
use crate::writes::target::{Target, check_same};
use crate::{Error, Result, Transaction};

/// Smaller chunks are merged, since each costs a call to the sequences and to every leaf.
const CHUNK_BYTES: usize = 256 << 10;

/// The result of a batch that is not committed yet.
#[derive(Default)]
pub(crate) struct Written {
    pub report: Report,
    /// The skipped records after those in the report.
    pub spooled: SpooledRejects,
    pub counts: WriteCounts,
    /// Rows that IGNORE discarded.
    pub ignored: u64,
    pub on_leaves: bool,
}

pub(super) fn write_counts(proposed: u64, UpsertCounts { added, changed, unchanged }: UpsertCounts) -> WriteCounts {
    WriteCounts { proposed, inserted: added, updated: changed, removed: 0, unchanged }
}

impl BatchPlan {
    /// Reads slices into the table. The transaction must not use that table otherwise, and must be rolled back after an error.
    pub(crate) fn write(
        &self,
        writes: &Writes,
        transaction: &mut dyn Transaction,
        slices: Vec<Slice>,
        batch_id: u64,
        cancel: &CancelToken,
    ) -> Result<Written> {
        let def = &**self.target();
        check_same(transaction, def)?;
        writes.cx().diagnostics.forget_generated_ids();
        let ((bound, task), ctx) = (self.batch(writes, slices, batch_id)?, writes.store().write_context(cancel));
        if !bound.reads_ids && !self.expects_rejects.load(Relaxed) {
            transaction.savepoint();
            match self.write_fast(writes, transaction, &bound, &task, &ctx) {
                Err(error) if self.needs_locating(&error, &task) => transaction.undo(),
                written => return written.map(|written| self.count_ignored(written)),
            }
        }
        let policies = RowChecker::of(&bound.plan, &SessionHost { writes, def, values: &[], ctx: &ctx });
        let (written, refused) = located::write(writes, Target { transaction, def, policies }, &bound, &task, &ctx)?;
        self.expects_rejects.store(refused > 0, Relaxed);
        Ok(self.count_ignored(written))
    }

    fn count_ignored(&self, written: Written) -> Written {
        let ignores = self.pipeline.definition.on_duplicate == OnDuplicate::Skip;
        let applied = written.counts.inserted + written.report.slices.iter().map(|slice| slice.deletions).sum::<u64>();
        Written { ignored: if ignores { written.counts.proposed.saturating_sub(applied) } else { 0 }, ..written }
    }

    /// Whether the table may have refused a row, or would refuse one before the bad record that the reader found.
    fn needs_locating(&self, error: &Error, task: &Task) -> bool {
        let on_duplicate = self.pipeline.definition.on_duplicate;
        let updates = on_duplicate == OnDuplicate::Update;
        let may_be_refused = match error.ingest() {
            Some(stoa_ingest::Error::Record(_)) => updates || (on_duplicate == OnDuplicate::Refuse && !task.skip.duplicate_key),
            Some(_) => false,
            None => error.kind() == FailureKind::DuplicateKey || (updates && error.kind() == FailureKind::User),
        };
        may_be_refused && !self.target().unique_keys.is_empty()
    }

    fn write_fast(
        &self,
        writes: &Writes,
        transaction: &mut dyn Transaction,
        bound: &Bound,
        task: &Task,
        ctx: &QueryContext,
    ) -> Result<Written> {
        let (def, program) = (&**self.target(), &*bound.plan.program);
        if !self.pipeline.definition.aggregator
            && let Some(written) = self.on_leaves.write(writes, transaction, def, bound, task, &ctx.cancel)?
        {
            let (report, counts) = written?;
            return Ok(Written { report, counts, on_leaves: true, ..Written::default() });
        }
        // An attempt on the leaves may have used up the savepoint.
        transaction.savepoint();
        let mut reader =
            BatchReader::new(task.clone(), def, &writes.names().source_access()?, ctx, writes.store().worker_threads())?;
        let host = SessionHost { writes, def, values: &[], ctx };
        let mut chunks = std::iter::from_fn(|| next_chunk(program, &host, &mut reader).transpose());
        let policies = RowChecker::of(&bound.plan, &host);
        let counts = if bound.plan.verb == Verb::Insert(OnDuplicate::Refuse) {
            let check = |rows: &RecordBatch| policies.map_or(Ok(()), |policies| policies.check_new(rows.columns(), None, None));
            let mut chunks = chunks.map(|rows| rows.and_then(|rows| check(&rows).map(|()| rows)));
            UpsertCounts { added: insert(writes, transaction, def, &mut chunks, ctx)?, ..UpsertCounts::default() }
        } else {
            upsert(program, &host, Target { transaction, def, policies }, &mut chunks)?
        };
        let (report, spooled) = reader.finish()?;
        let counts = write_counts(report.slices.iter().map(|slice| slice.rows).sum(), counts);
        Ok(Written { report, spooled, counts, ..Written::default() })
    }
}

/// The next rows, with their auto-increment values.
fn next_chunk(program: &WriteProgram, host: &SessionHost<'_>, reader: &mut BatchReader) -> Result<Option<RecordBatch>> {
    let (mut parts, mut bytes) = (vec![], 0);
    while bytes < CHUNK_BYTES
        && let Some(rows) = reader.next_rows()?
    {
        bytes += row_bytes(&rows);
        parts.push(rows);
    }
    let Some(first) = parts.first() else { return Ok(None) };
    let rows = concat_batches(first.schema_ref(), &parts).map_err(stoa_exec::Error::from)?;
    with_ids(program, host, rows).map(Some)
}

/// Passes the rows of a reader through the stages that precede the sink.
pub(super) fn with_ids(program: &WriteProgram, host: &SessionHost<'_>, rows: RecordBatch) -> Result<RecordBatch> {
    let piece = Piece { columns: rows.columns().to_vec(), names: RowNames::default() };
    let Some(piece) = program.new_rows(piece, host)? else { return Ok(rows) };
    Ok(RecordBatch::try_new(rows.schema(), piece.columns).map_err(stoa_exec::Error::from)?)
}

pub(crate) type Chunks<'a> = dyn Iterator<Item = Result<RecordBatch>> + 'a;

/// A small batch goes to the log and the rows in memory, and a large one straight to segments.
pub(crate) fn insert(
    writes: &Writes,
    transaction: &mut dyn Transaction,
    def: &TableDef,
    chunks: &mut Chunks<'_>,
    ctx: &QueryContext,
) -> Result<u64> {
    let (mut held, mut rows, mut bytes) = (Vec::<RecordBatch>::new(), 0, 0);
    while rows < writes.store().insert_rows() && bytes < spill_threshold(ctx.memory.limit(), &ctx.settings) / 4 {
        let Some(chunk) = chunks.next().transpose()? else {
            return held.into_iter().map(|chunk| transaction.insert(&def.name, &chunk)).sum();
        };
        rows += chunk.num_rows();
        bytes += row_bytes(&chunk);
        held.push(chunk);
    }
    transaction.bulk_insert(def, &mut held.into_iter().map(Ok).chain(chunks), ctx)
}

pub(crate) fn upsert(
    program: &WriteProgram,
    host: &SessionHost<'_>,
    mut target: Target<'_>,
    chunks: &mut Chunks<'_>,
) -> Result<UpsertCounts> {
    // The operator's input cannot carry the class of a source's error.
    let mut failure = None;
    let mut input = chunks.map(|chunk| {
        chunk.map_err(|error| {
            failure = Some(error);
            stoa_exec::Error::Cancelled
        })
    });
    let counts = program.upsert(0, &mut target, host, &mut input, &mut |_| Ok(()));
    failure.map_or(counts, Err)
}
