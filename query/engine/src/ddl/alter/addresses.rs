//! Plans over the row addresses of one table. They are optimized once, and each round only adds a filter to their scan.

use std::ops::RangeInclusive;

use arrow::array::AsArray;
use arrow::datatypes::UInt64Type;
use stoa_columnstore::{RowSet, TableDef};
use stoa_exec::write::id_columns;
use stoa_exec::write::internal::as_integers;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::{
    BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Plan, Query, ROW_ADDRESS, Scan, ScanColumn, ScanSource, Value,
};

use super::recycled_ids::FreeIds;
use crate::names::view::table_info;
use crate::writes::Writes;
use crate::writes::streamed::{self, Take};
use crate::{Result, Transaction};

/// The most addresses in an IN list.
const LIST_ROWS: usize = 1 << 16;

/// A transaction on the database of a table, with one snapshot for all of its queries.
pub(super) fn snapshot(writes: &Writes, table: &str) -> Result<Box<dyn Transaction>> {
    let transaction = writes.store().begin_on(table)?;
    transaction.look()?;
    Ok(transaction)
}

/// Finds the addresses of all rows of a table. It reads only deletion bitmaps.
pub(super) struct LiveRows(Query);

impl LiveRows {
    pub fn plan(writes: &Writes, table: &TableDef) -> Result<LiveRows> {
        scan(writes, table, &[(ROW_ADDRESS, DataType::Binary)]).map(LiveRows)
    }

    pub fn read(&self, snapshot: &dyn Transaction, table: &TableDef, cancel: &CancelToken) -> Result<RowSet> {
        let mut live = RowSet::default();
        run(snapshot, &edited(&self.0, table, |_| ()), cancel, &mut |batch| {
            for bitmap in batch.column(0).as_binary::<i32>().iter().flatten() {
                live.add(&RowSet::from_bytes(bitmap)?);
            }
            Ok(())
        })?;
        live.compress();
        Ok(live)
    }
}

/// Finds the rows of a staged table by its last column, the address of their source.
pub(super) struct Copies(Query);

impl Copies {
    pub fn plan(writes: &Writes, staged: &TableDef) -> Result<Copies> {
        let addresses = [staged.columns.len() as u32 - 1, ROW_ADDRESS].map(|ordinal| (ordinal, DataType::UInt64));
        let ids = id_columns(staged).map(|ordinal| (ordinal as u32, staged.columns[ordinal].logical_type()));
        scan(writes, staged, &Vec::from_iter(addresses.into_iter().chain(ids))).map(Copies)
    }

    /// Returns their addresses and their generated values.
    pub fn find(
        &self,
        snapshot: &dyn Transaction,
        staged: &TableDef,
        sources: &RowSet,
        cancel: &CancelToken,
    ) -> Result<(RowSet, FreeIds)> {
        let plan = edited(&self.0, staged, |scan| {
            if sources.len() <= LIST_ROWS as u64 {
                let input = Box::new(Expr::Column(ColumnId(0), DataType::UInt64));
                let list = sources.chunks(LIST_ROWS).flatten().map(constant).collect();
                scan.filters.push(Expr::InList { input, list, negated: false });
            }
        });
        let (mut copies, mut free) = (RowSet::default(), FreeIds::new());
        run(snapshot, &plan, cancel, &mut |batch| {
            let [source, own] = [0, 1].map(|at| batch.column(at).as_primitive::<UInt64Type>().values());
            let rows = Vec::from_iter((0..batch.num_rows()).filter(|row| sources.contains(source[*row])));
            copies.extend(rows.iter().map(|row| own[*row]));
            for (ordinal, ids) in id_columns(staged).zip(&batch.columns()[2..]) {
                let ids = as_integers(ids)?;
                free.entry(ordinal).or_default().extend(rows.iter().map(|row| ids.value(*row)));
            }
            Ok(())
        })?;
        free.values_mut().for_each(|ids| ids.sort_unstable_by(|a, b| b.cmp(a)));
        Ok((copies, free))
    }
}

/// A query over the rows of `table`, restricted to some addresses. The address becomes its last column.
pub(super) fn within(plan: &Query, table: &TableDef, ranges: &[RangeInclusive<u64>]) -> Query {
    let address = field(plan.next_column(), DataType::UInt64);
    let mut plan = edited(plan, table, |scan| {
        scan.columns.push(ScanColumn { ordinal: ROW_ADDRESS, field: address.clone() });
        scan.filters.insert(0, in_ranges(address.id, ranges));
    });
    pass_up(&mut plan.root, &address);
    plan.output.push(address);
    plan
}

/// Adds a column of the scan to the projections above it. Returns whether the plan contains the scan.
fn pass_up(plan: &mut Plan, column: &Field) -> bool {
    let is_above = plan.inputs_mut().into_iter().any(|input| stoa_plan::stack::recurse(|| pass_up(input, column)));
    if is_above && let Node::Project { exprs, .. } = &mut plan.node {
        exprs.push((column.clone(), Expr::Column(column.id, column.ty)));
    }
    is_above || matches!(plan.node, Node::Scan(_))
}

fn in_ranges(address: ColumnId, ranges: &[RangeInclusive<u64>]) -> Expr {
    let binary = |left, op, right| Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty: DataType::Bool };
    let compare = |op, bound: &u64| binary(Expr::Column(address, DataType::UInt64), op, constant(*bound));
    match ranges {
        [] => Expr::Literal(Literal { ty: DataType::Bool, value: Value::Bool(false) }),
        [range] => binary(compare(BinaryOp::GtEq, range.start()), BinaryOp::And, compare(BinaryOp::LtEq, range.end())),
        _ => {
            let (low, high) = ranges.split_at(ranges.len() / 2);
            binary(in_ranges(address, low), BinaryOp::Or, in_ranges(address, high))
        }
    }
}

/// A plan with an edited scan of this version of its table. Locking a table makes a new version with the same columns.
fn edited(plan: &Query, table: &TableDef, edit: impl Fn(&mut Scan)) -> Query {
    let mut plan = plan.clone();
    plan.root.walk_mut(&mut |node| {
        if let Node::Scan(scan) = &mut node.node {
            scan.set_source(ScanSource::Stored { revision: table.revision() });
            edit(scan);
        }
    });
    plan
}

fn scan(writes: &Writes, table: &TableDef, columns: &[(u32, DataType)]) -> Result<Query> {
    let column = |(id, &(ordinal, ty)): (u32, &(u32, DataType))| ScanColumn { ordinal, field: field(ColumnId(id), ty) };
    let columns: Vec<ScanColumn> = (0..).zip(columns).map(column).collect();
    let output = columns.iter().map(|column| column.field.clone()).collect();
    writes.queries().physical(Query { subplans: vec![], root: Plan::new(Node::Scan(table_info(table).scan(columns))), output })
}

fn run(snapshot: &dyn Transaction, plan: &Query, cancel: &CancelToken, take: &mut Take<'_>) -> Result<()> {
    streamed::each(|sink| snapshot.stream(plan, cancel, &Progress::default(), sink), take)?
}

fn field(id: ColumnId, ty: DataType) -> Field {
    Field { id, name: format!("$row{}", id.0), ty, nullable: false }
}

fn constant(address: u64) -> Expr {
    Expr::Literal(Literal { ty: DataType::UInt64, value: Value::UInt(address) })
}
