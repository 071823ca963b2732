//! Small statements of a transaction, which run from their source to their sink on the thread of the call.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use arrow::compute::{concat, take_record_batch};
use arrow::datatypes::UInt64Type;
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowNames, RowSet, TableDef, address_in_partition, conform, partition_of_address};
use stoa_exec::write::internal::{Reports, SmallExecution, SmallProgram};
use stoa_exec::write::{IdRange, WriteTarget};
use stoa_plan::internal::SmallWrite;
use stoa_rpc::internal::{Output, PlanCall, ResultLocks, Step, WriteReply, WriteRequest};
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{IdSlice, LockRequest, NumberedRows, REFERENCE, Written};
use stoa_rpc::{Failure, FailureKind, Result};

use super::Transaction;
use super::write::Target;
use crate::tables::Tables;

pub(super) fn query(transaction: &Transaction, plan: &PlanCall, locks: Option<ResultLocks>) -> Result<Output> {
    let tables = Tables::seen_by(&transaction.reference, &transaction.partitions, &plan.ordinals)?;
    transaction.runner.query_small(plan, &tables, |batches| {
        let Some(ResultLocks { table, mut limit }) = locks else { return Ok(()) };
        let is_reference = tables.table(&table).map_err(super::refused)?.def.reference;
        let mut partitions: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
        for rows in batches {
            *rows = rows.slice(0, limit.min(rows.num_rows() as u64) as usize);
            limit -= rows.num_rows() as u64;
            let addresses = rows.columns().last().and_then(|column| column.as_primitive_opt::<UInt64Type>());
            for address in addresses.ok_or_else(|| malformed("a locking query without row addresses"))?.iter().flatten() {
                partitions.entry(if is_reference { REFERENCE } else { partition_of_address(address) }).or_default().push(address);
            }
        }
        partitions.into_iter().try_for_each(|(ordinal, addresses)| {
            transaction.serve_lock(LockRequest::Rows { table: table.clone(), ordinal, addresses, skip_locked: false }).map(drop)
        })
    })
}

pub(super) fn write(transaction: &Transaction, request: WriteRequest) -> Result<Output> {
    let WriteRequest { plan, partitions, rows, generated, counts_unchanged, returns_rows, .. } = request;
    let ctx = transaction.runner.small_context();
    let compile = |values: &_| SmallProgram::compile(SmallWrite::decode(&plan.plan, values).ok()?, &ctx).ok();
    let (program, values) = match transaction.runner.small_writes.get(&plan, compile) {
        Ok(found) => found,
        Err(output) => return Ok(*output),
    };
    let (chunk, numbers) = rows.map_or((None, vec![]), |rows| (Some(rows.chunk), rows.numbers));
    let range = |(column, IdSlice { first, increment, count, .. })| (column as usize, IdRange { first, increment, count });
    let execution = SmallExecution {
        program: &program,
        values: &values,
        proposed: chunk.map(|chunk| transaction.batch(chunk, &numbers)).transpose()?.map(|rows| (rows, &numbers[..])),
        generated: generated.into_iter().map(range).collect(),
        reports: Reports { unchanged: counts_unchanged, rows: returns_rows },
        ctx,
    };
    let mut table = LocalTable {
        transaction,
        def: program.def(),
        uses_columns: returns_rows || !program.only_deletes() || program.def().reference,
        ordinals: if program.def().reference { &[REFERENCE] } else { &plan.ordinals },
        partitions: partitions.clamp(1, stoa_columnstore::MAX_PARTITIONS) as usize,
        changed: BTreeSet::new(),
        replay: vec![],
    };
    let tables = Tables::seen_by(&transaction.reference, &transaction.partitions, &plan.ordinals)?;
    let Some((counts, rows)) = execution.run(&tables, &mut table)? else { return Ok(Output::Declined) };
    let rows = rows.iter().map(one_chunk).collect::<Result<_>>()?;
    Ok(Output::Written(WriteReply { counts: Written::new(counts, table.changed, None), rows, replay: table.replay }))
}

fn malformed(what: &str) -> Failure {
    Failure::new(FailureKind::Fatal, format!("a leaf received {what}"))
}

/// A table over some partitions of this leaf, or its copy of a REFERENCE table.
struct LocalTable<'a> {
    transaction: &'a Transaction,
    def: &'a TableDef,
    uses_columns: bool,
    ordinals: &'a [u32],
    /// Their number in the database.
    partitions: usize,
    changed: BTreeSet<u32>,
    replay: Vec<Step>,
}

/// The rows of a batch that belong to a partition, and their positions in it.
struct Share {
    ordinal: u32,
    rows: RecordBatch,
    positions: Vec<u32>,
}

impl<'a> LocalTable<'a> {
    fn open(&self, ordinal: u32) -> Result<Target<'a>> {
        Target::open(self.transaction, self.def, if self.def.reference { REFERENCE } else { ordinal }, self.uses_columns)
    }

    fn split(&self, rows: &RecordBatch) -> Result<Vec<Share>> {
        if self.ordinals.len() == 1 || self.def.shard_key.is_empty() {
            // Without a shard key, new row versions go to a partition that has lost old ones.
            let ordinal =
                *self.changed.first().or(self.ordinals.first()).ok_or_else(|| malformed("a write without partitions"))?;
            return Ok(vec![Share { ordinal, rows: rows.clone(), positions: (0..rows.num_rows() as u32).collect() }]);
        }
        let rows = conform(self.def, rows, RowNames::default())?;
        let share = |(ordinal, positions): (u32, Vec<u32>)| {
            let rows = take_record_batch(&rows, &UInt32Array::from(positions.clone())).map_err(stoa_exec::Error::from)?;
            Ok(Share { ordinal, rows, positions })
        };
        let by_partition = (0..).zip(self.def.rows_by_partition(rows.columns(), self.partitions));
        by_partition.filter(|(_, positions)| !positions.is_empty()).map(share).collect()
    }

    /// The keys of the rows are checked unless they are new versions, of the rows that `replaced` names or of others.
    fn add(&mut self, all: &RecordBatch, numbers: &[u64], replaced: Option<Replaced<'_>>) -> Result<()> {
        let keeps_keys = replaced.is_some();
        for Share { ordinal, rows, positions } in self.split(all)? {
            let (mut target, mut numbers) = (self.open(ordinal)?, positions.iter().map(|at| numbers[*at as usize]));
            if let Some(Replaced { rows: all, changed }) = replaced {
                let own = all.iter().filter(|(_, address)| self.def.reference || partition_of_address(*address) == ordinal);
                let older =
                    |&(row, at): &(usize, u64)| Some((positions.binary_search(&(row as u32)).ok()?, address_in_partition(at, 0)));
                target.reinsert_versions(&rows, Replaced { rows: &Vec::from_iter(own.filter_map(older)), changed })?;
            } else {
                target.insert(&rows, &mut numbers)?;
            }
            self.changed.insert(ordinal);
        }
        if self.def.reference {
            let chunk = one_chunk(&self.def.marked(&conform(self.def, all, RowNames::default())?)?)?;
            let rows = NumberedRows { chunk, numbers: numbers.iter().map(|number| *number as u32).collect() };
            self.replay.push(Step::Insert { table: self.def.name.clone(), partitions: vec![(REFERENCE, rows)], keeps_keys });
        }
        Ok(())
    }
}

impl WriteTarget for LocalTable<'_> {
    type Error = Failure;

    fn def(&self) -> &TableDef {
        self.def
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        let mut all = vec![];
        for Share { ordinal, rows, positions } in self.split(rows)? {
            let (found, ordinal) = (self.open(ordinal)?.duplicates(&rows)?, if ordinal == REFERENCE { 0 } else { ordinal });
            all.extend(found.into_iter().map(|(row, address)| (positions[row] as usize, address_in_partition(address, ordinal))));
        }
        all.sort_unstable();
        Ok(all)
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        let mut parts = vec![];
        for run in addresses.chunk_by(|a, b| partition_of_address(*a) == partition_of_address(*b)) {
            let own = Vec::from_iter(run.iter().map(|address| address_in_partition(*address, 0)));

            parts.push(self.open(partition_of_address(run[0]))?.read(&own)?);
        }
        if parts.len() <= 1 {
            return Ok(parts.pop().unwrap_or_else(|| RecordBatch::new_empty(self.def.schema()).columns().to_vec()));
        }
        let column = |at: usize| concat(&Vec::from_iter(parts.iter().map(|part| &*part[at])));
        Ok((0..self.def.columns.len()).map(column).collect::<std::result::Result<_, _>>().map_err(stoa_exec::Error::from)?)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        // The other copies of a REFERENCE table have the rows at other addresses.
        for addresses in rows.chunks(super::SMALL_WRITE_ROWS).take_while(|_| self.def.reference) {
            let old = RecordBatch::try_new(self.def.schema(), self.read(&addresses)?).map_err(stoa_exec::Error::from)?;
            let chunk = one_chunk(&self.def.marked(&old)?)?;
            self.replay.push(Step::DeleteRows { table: self.def.name.clone(), ordinal: REFERENCE, chunk });
        }
        for (ordinal, rows) in rows.by_partition() {
            self.open(ordinal)?.delete(&rows.in_partition(0))?;
            self.changed.insert(if self.def.reference { REFERENCE } else { ordinal });
        }
        Ok(())
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        self.add(rows, &Vec::from_iter(numbers.take(rows.num_rows())), None)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.reinsert_versions(rows, Replaced { rows: &[], changed: &[] })
    }

    fn reinsert_versions(&mut self, rows: &RecordBatch, replaced: Replaced<'_>) -> Result<()> {
        self.add(rows, &Vec::from_iter(1..=rows.num_rows() as u64), Some(replaced))
    }
}
