//! The write operator of a leaf ([`stoa_plan::write::DistributedWrite`]).
//!
//! Fragments call [`StagedWrite::route`], and the leaf that owns a partition stages its rows. No table changes before all inputs have
//! ended on all leaves, so a statement never reads its own changes. Every unique key contains the shard key, so each partition can then
//! check its keys alone.

mod apply;
mod held;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use parking_lot::Mutex;
use stoa_columnstore::{RowNames, RowSet, TableDef, conform, partition_of_address};
use stoa_error::Failure;
use stoa_plan::write::internal::ChangedColumns;
use stoa_plan::write::{IdRule, LeafOperator, WriteKind, WriteStep};

use super::bad_row::Piece;
use super::checked_target::id_collision;
use super::host::WriteHost;
use super::operator::{Operator, Reports};
use super::program::{ProgramOptions, Step, WriteProgram};
use super::spool::Spooled;
use super::{IdRange, add_addresses, addresses, id_columns, unnamed};
use crate::{Error, QueryContext, Reservation};
use held::Waiting;

pub use apply::Applied;
pub use held::HeldRows;

/// Unlike [`Error`], a failure keeps storage errors that are the user's.
type Result<T> = std::result::Result<T, Failure>;

/// Consecutive rows that go to one partition when there is no shard key.
const ROUND_ROBIN_ROWS: u64 = 1 << 16;

/// The pending changes of a statement on one leaf. Several threads may route and stage at once.
pub struct StagedWrite {
    operator: LeafOperator,
    changes: Operator,
    /// For each step, the columns that take values of a sequence.
    id_rules: Vec<Vec<(usize, IdRule)>>,
    /// The number of partitions in the database.
    partitions: u32,
    /// Those of this leaf.
    own: Vec<u32>,
    /// Counts the rows that were spread without a shard key.
    spread: AtomicU64,
    waiting: Waiting,
    /// See [`StagedWrite::assign_ids`].
    ids: OnceLock<Vec<(IdRange, u64)>>,
    /// Applied rows for RETURNING, and their memory.
    returned: (Mutex<VecDeque<Spooled>>, Mutex<Reservation>),
}

/// A leaf as the host of its operator.
struct Leaf<'a>(&'a StagedWrite);

impl WriteHost<Failure> for Leaf<'_> {
    fn context(&self) -> &QueryContext {
        self.0.context()
    }

    fn allocated_ids(&self) -> Vec<(usize, IdRange)> {
        id_columns(self.0.def()).zip(self.0.ids.get().into_iter().flatten().map(|(range, _)| *range)).collect()
    }

    fn id_collision(&self, ordinal: usize, id: i64) -> Failure {
        id_collision(self.0.def(), ordinal, id)
    }
}

/// What a batch of input changes.
#[derive(Default)]
pub struct Routed {
    /// Deleted rows, and the old versions of updated ones.
    pub deleted: RowSet,
    /// New rows in the table's types, by partition. Those of an update begin with their old address.
    pub rows: Vec<(u32, RecordBatch)>,
}

fn malformed(what: &str) -> Failure {
    super::malformed(what).into()
}

fn id_rules(step: &WriteStep, nextval: &[u32], def: &TableDef) -> Result<Vec<(usize, IdRule)>> {
    let nextval = nextval.iter().map(|ordinal| (*ordinal as usize, IdRule::Always));
    let ids = Vec::from_iter(id_columns(def).zip(step.ids.iter().copied()).chain(nextval));
    if ids.iter().any(|(ordinal, _)| *ordinal >= def.columns.len()) {
        return Err(malformed("an unknown column"));
    }
    if !ids.is_empty() && !matches!(step.kind, WriteKind::Insert | WriteKind::Upsert(_)) {
        return Err(malformed("auto-increment rules for existing rows"));
    }
    Ok(ids)
}

impl StagedWrite {
    /// An operator for the partitions `own`, out of `partitions`. `seed` picks the first one for rows without a shard key.
    ///
    /// # Errors
    /// If the operator does not fit the table.
    pub fn new(
        def: TableDef,
        operator: LeafOperator,
        (own, partitions): (Vec<u32>, u32),
        seed: u32,
        ctx: QueryContext,
    ) -> Result<StagedWrite> {
        StagedWrite::changing(def, (operator, ChangedColumns::default()), (own, partitions), seed, ctx)
    }

    /// The same with the columns that its updates change.
    ///
    /// # Errors
    /// As [`StagedWrite::new`].
    #[doc(hidden)]
    pub fn changing(
        def: TableDef,
        (operator, changed): (LeafOperator, ChangedColumns),
        (own, partitions): (Vec<u32>, u32),
        seed: u32,
        ctx: QueryContext,
    ) -> Result<StagedWrite> {
        let moves_rows = def.shard_key.iter().any(|at| changed.ordinals.contains(at));
        if changed.is_projected && (moves_rows || !operator.returned.is_empty()) {
            return Err(malformed("an update without the columns that it needs"));
        }
        let mut keys = def.shard_key.iter().chain(def.unique_keys.iter().flat_map(|key| &key.columns));
        if def.reference || def.columns.is_empty() || partitions == 0 || keys.any(|key| *key as usize >= def.columns.len()) {
            return Err(malformed("an unsupported table"));
        }
        let id_rules = operator.steps.iter().map(|step| id_rules(step, &operator.nextval, &def)).collect::<Result<_>>()?;
        // Rows reach the program with their ids.
        let steps = Vec::from_iter(operator.steps.iter().map(|step| WriteStep { ids: vec![], ..step.clone() }));
        let spread = AtomicU64::new(u64::from(seed) * ROUND_ROBIN_ROWS);
        let waiting = Waiting::new(id_columns(&def).count() + operator.nextval.len(), &ctx);
        let returned = (Mutex::default(), Mutex::new(ctx.memory.reserve("RETURNING")));
        let options = ProgramOptions { affects_once: operator.affects_once, changed, ..ProgramOptions::default() };
        let program = Arc::new(WriteProgram::compile(Arc::new(def), &steps, options, &ctx)?);
        let changes =
            Operator::new(program, Reports { unchanged: operator.counts_unchanged, rows: !operator.returned.is_empty() }, ctx);
        Ok(StagedWrite { operator, changes, id_rules, partitions, own, spread, waiting, ids: OnceLock::new(), returned })
    }

    /// The table.
    pub fn def(&self) -> &TableDef {
        &self.changes.program().def
    }

    /// Its plan.
    pub fn operator(&self) -> &LeafOperator {
        &self.operator
    }

    /// Its memory budget and cancellation.
    pub fn context(&self) -> &QueryContext {
        self.changes.context()
    }

    /// The columns that its input has: all of the table, or those that an update changes.
    #[doc(hidden)]
    #[must_use]
    pub fn shape(&self) -> &TableDef {
        &self.changes.program().shape
    }

    fn host(&self) -> Leaf<'_> {
        Leaf(self)
    }

    /// The step with a number, if the rows have its columns.
    fn step(&self, number: u32, rows: &RecordBatch) -> Result<&Step> {
        let width = |step: &Step| step.prefix() + if step.kind == WriteKind::Delete { 0 } else { self.shape().columns.len() };
        self.changes
            .program()
            .steps
            .get(number as usize)
            .filter(|step| width(step) == rows.num_columns())
            .ok_or_else(|| malformed("unexpected columns"))
    }

    /// Completes and checks input rows, and assigns them to partitions. Errors count rows from `first`. A batch that lacks
    /// auto-increment values is kept for [`StagedWrite::assign_ids`] instead.
    ///
    /// # Errors
    /// If a value does not fit its column or violates a constraint.
    pub fn route(&self, step: u32, input: &RecordBatch, first: u64) -> Result<Routed> {
        if self.hold(step, input, first)? { Ok(Routed::default()) } else { self.route_numbered(step, input, first) }
    }

    fn route_numbered(&self, step: u32, input: &RecordBatch, first: u64) -> Result<Routed> {
        let (step, names, mut routed) = (self.step(step, input)?, RowNames { first, ..RowNames::default() }, Routed::default());
        if step.prefix() > 0 {
            add_addresses(&mut routed.deleted, input)?;
            self.changes.check_once(&routed.deleted, input.num_rows() as u64)?;
        }
        if step.kind != WriteKind::Delete {
            let (program, rows) = (self.changes.program(), Piece { columns: input.columns().to_vec(), names });
            let rows = program.conform::<Failure>(&program.complete(step, rows, &self.host())?)?;
            let (address, values) = rows.columns.split_at(step.prefix());
            routed.rows.extend(self.split(address, values)?);
        }
        Ok(routed)
    }

    /// Assigns rows that another leaf has routed to their partitions again.
    ///
    /// # Errors
    /// If they are not rows of the step.
    pub fn route_received(&self, step: u32, rows: &RecordBatch) -> Result<Vec<(u32, RecordBatch)>> {
        let (address, values) = rows.columns().split_at(self.step(step, rows)?.prefix());
        if values.iter().map(|values| values.data_type()).eq(self.shape().columns.iter().map(|column| &column.ty)) {
            return self.split(address, values);
        }
        self.split(address, conform(self.shape(), &unnamed(values.iter().cloned())?, RowNames::default())?.columns())
    }

    /// Without a shard key among the values, an updated row stays in its partition, and a new one on its leaf.
    fn split(&self, address: &[ArrayRef], values: &[ArrayRef]) -> Result<Vec<(u32, RecordBatch)>> {
        let all = unnamed(address.iter().chain(values).cloned())?;
        let by_partition = if !self.shape().shard_key.is_empty() {
            self.def().rows_by_partition(values, self.partitions as usize)
        } else if address.is_empty() {
            let turn = self.spread.fetch_add(all.num_rows() as u64, Ordering::Relaxed) / ROUND_ROBIN_ROWS;
            let own = turn.checked_rem(self.own.len() as u64).map(|at| self.own[at as usize]);
            return Ok(vec![(own.unwrap_or((turn % u64::from(self.partitions)) as u32), all)]);
        } else {
            let mut rows = vec![vec![]; self.partitions as usize];
            for (row, address) in (0u32..).zip(addresses(&all)?) {
                rows.get_mut(partition_of_address(address) as usize).ok_or_else(|| malformed("an invalid address"))?.push(row);
            }
            rows
        };
        let take = |(ordinal, rows): (u32, Vec<u32>)| {
            let rows =
                if rows.len() == all.num_rows() { Ok(all.clone()) } else { take_record_batch(&all, &UInt32Array::from(rows)) };
            Ok((ordinal, rows.map_err(Error::from)?))
        };
        (0u32..).zip(by_partition).filter(|(_, rows)| !rows.is_empty()).map(take).collect()
    }

    /// Stages routed rows for a partition of this leaf.
    ///
    /// # Errors
    /// If temporary space runs out, or the statement has ended.
    pub fn stage(&self, ordinal: u32, step: u32, rows: &RecordBatch) -> Result<()> {
        Ok(self.changes.stage(ordinal, step, rows.columns())?)
    }

    /// Stages the deletion of rows of this leaf.
    ///
    /// # Errors
    /// As [`StagedWrite::union`], or if the statement has ended.
    pub fn stage_deleted(&self, rows: &RowSet) -> Result<()> {
        Ok(self.changes.stage_deleted(rows)?)
    }

    /// Adds deleted rows to others.
    ///
    /// # Errors
    /// If the sets overlap in a MERGE.
    pub fn union(&self, all: &mut RowSet, more: &RowSet) -> Result<()> {
        Ok(self.changes.union(all, more)?)
    }
}
