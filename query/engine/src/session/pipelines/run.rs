//! START PIPELINE ... FOREGROUND, and the services of a session that the runner needs: scans of its tables, and deletions.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::UInt64Type;
use stoa_columnstore::{RowSet, TableDef};
use stoa_exec::CancelToken;
use stoa_exec::internal::PreparedQuery;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Plan, Query, ROW_ADDRESS, ScanColumn, Value};

use crate::names::view::table_info;
use crate::pipelines::Pipeline;
use crate::writes::{Writes, streamed};
use crate::{Outcome, Result, Transaction, count};

/// Loads what the source holds now.
pub(crate) fn foreground(writes: &Writes, pipeline: &Pipeline, batches: Option<u64>, cancel: &CancelToken) -> Result<Outcome> {
    let loaded = crate::pipelines::foreground::run(writes, pipeline, batches, cancel)?;
    writes.cx().diagnostics.set_changed_rows(loaded.rows);
    let unit = if loaded.batches == 1 { "batch" } else { "batches" };
    let mut message = format!("{} loaded in {} {unit}", count(loaded.rows, "row"), loaded.batches);
    if loaded.rejected > 0 {
        let skipped = format!("{} skipped: see information_schema.pipelines_errors", count(loaded.rejected, "record"));
        message = format!("{message}, {skipped}");
        writes.cx().diagnostics.warn(skipped);
    }
    for warning in loaded.warnings {
        writes.cx().diagnostics.warn(warning);
    }
    Ok(Outcome::Done(message))
}

/// The row addresses in the last column of a scan.
pub(crate) fn addresses(rows: &RecordBatch) -> Result<&[u64]> {
    let column = rows.columns().last().and_then(AsArray::as_primitive_opt::<UInt64Type>);
    Ok(column.ok_or_else(|| stoa_exec::Error::Internal("a scan has no row addresses".into()))?.values())
}

impl Writes {
    /// Deletes the rows that [`Writes::scan_state`] finds, and returns their number.
    pub(crate) fn delete_rows(
        &self,
        def: &TableDef,
        key: &[(u32, i64)],
        transaction: &mut dyn Transaction,
        cancel: &CancelToken,
    ) -> Result<u64> {
        let mut rows = RowSet::default();
        self.scan_state(def, key, &[ROW_ADDRESS], Some(&*transaction), cancel, &mut |batch| {
            rows.extend(addresses(&batch)?.iter().copied());
            Ok(())
        })?;
        if rows.is_empty() { Ok(0) } else { transaction.delete_set(&def.name, &rows) }
    }

    /// Streams columns of the rows that have these values in BIGINT columns, from a transaction or else from committed data.
    pub(crate) fn scan_state(
        &self,
        def: &TableDef,
        key: &[(u32, i64)],
        ordinals: &[u32],
        transaction: Option<&dyn Transaction>,
        cancel: &CancelToken,
        take: &mut dyn FnMut(RecordBatch) -> Result<()>,
    ) -> Result<()> {
        let query = self.queries().physical(key_scan(def, key, ordinals))?;
        match transaction {
            Some(transaction) => streamed::each(
                |sink| {
                    streamed::input(
                        self,
                        transaction,
                        (&PreparedQuery::borrowed(&query), &[]),
                        (cancel, &self.cx().progress()),
                        sink,
                    )
                },
                take,
            )?,
            None => streamed::each(|sink| self.run_committed(&query, cancel, sink), take)?,
        }
    }
}

fn key_scan(def: &TableDef, key: &[(u32, i64)], ordinals: &[u32]) -> Query {
    let info = table_info(def);
    let field = |ordinal: u32| match info.columns.get(ordinal as usize) {
        Some(column) => {
            Field { id: ColumnId(ordinal), name: column.name.clone(), ty: column.ty.stored(), nullable: column.nullable }
        }
        None => Field { id: ColumnId(def.columns.len() as u32), name: "$row".to_owned(), ty: DataType::UInt64, nullable: false },
    };
    let read = key.iter().map(|(ordinal, _)| ordinal).chain(ordinals);
    let columns = read.map(|&ordinal| ScanColumn { ordinal, field: field(ordinal) }).collect();
    let mut plan = Plan::new(Node::Scan(info.scan(columns)));
    for &(ordinal, value) in key {
        let left = Box::new(Expr::Column(ColumnId(ordinal), DataType::Int64));
        let right = Box::new(Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(value) }));
        let predicate = Expr::Binary { op: BinaryOp::Eq, left, right, ty: DataType::Bool };
        plan = Plan::new(Node::Filter { input: Box::new(plan), predicate });
    }
    let output: Vec<Field> = ordinals.iter().copied().map(field).collect();
    let exprs = output.iter().map(|field| (field.clone(), Expr::Column(field.id, field.ty))).collect();
    Query { subplans: vec![], root: Plan::new(Node::Project { input: Box::new(plan), exprs }), output }
}
