//! Builds the internal plans that read states and correct them. Their output columns are used by position.

use stoa_plan::construct::{binary, coalesce, grouping, integer, literal};
use stoa_plan::{AggregateCall, BinaryOp, ColumnId, DataType, Expr, Field, Node, Plan, Scan, ScanColumn, Value};

/// A scan of the one table that an internal plan runs over.
pub(super) fn scan(columns: &[ScanColumn], filters: Vec<Expr>) -> Plan {
    let scan = Scan {
        table: String::new(),
        columns: columns.to_vec(),
        filters,
        filter_columns: vec![],
        runtime_filters: vec![],
        reference: false,
        shard_key: vec![],
        revision: 0,
    };
    // Estimates are capped at the size of the table when the plan runs.
    Plan { rows: f64::MAX, ..Plan::new(Node::Scan(scan)) }
}

pub(super) fn aggregate(input: Plan, keys: Vec<Expr>, calls: Vec<AggregateCall>) -> Plan {
    let mut ids = next_column(&input)..;
    let keys = keys.into_iter().zip(&mut ids).map(|(key, id)| (field(id, key.data_type()), key)).collect();
    let calls = calls.into_iter().zip(ids).map(|(call, id)| (field(id, call.ty), call)).collect();
    Plan::new(Node::Aggregate(Box::new(grouping(input, keys, calls))))
}

pub(super) fn project(input: Plan, exprs: Vec<Expr>) -> Plan {
    let exprs = exprs.into_iter().zip(next_column(&input)..).map(|(expr, id)| (field(id, expr.data_type()), expr)).collect();
    Plan::new(Node::Project { input: Box::new(input), exprs })
}

/// Adds filters to the scan of a plan. They are over `columns`, whose ids are unrelated to those of the plan.
pub(super) fn add_filters(plan: &mut Plan, mut filters: Vec<Expr>, columns: &[ScanColumn]) {
    let first = next_column(plan);
    plan.walk_mut(&mut |plan| {
        let Node::Scan(scan) = &mut plan.node else { return };
        for filter in &mut filters {
            filter.walk_mut(&mut |expr| {
                if let Expr::Column(id, _) = expr
                    && let Some(column) = columns.iter().find(|column| column.field.id == *id)
                {
                    *id = scan_column(scan, column, ColumnId(first.saturating_add(id.0)));
                }
            });
        }
        scan.filters.append(&mut filters);
    });
}

/// The id of a table's column in a scan. It is added as `unused` if the scan does not read it.
fn scan_column(scan: &mut Scan, column: &ScanColumn, unused: ColumnId) -> ColumnId {
    if let Some(known) = scan.columns.iter().chain(&scan.filter_columns).find(|known| known.ordinal == column.ordinal) {
        return known.field.id;
    }
    scan.filter_columns.push(ScanColumn { ordinal: column.ordinal, field: Field { id: unused, ..column.field.clone() } });
    unused
}

fn next_column(plan: &Plan) -> u32 {
    let mut next = 0;
    plan.walk(&mut |node| next = node.defines().iter().map(|field| field.id.0.saturating_add(1)).fold(next, u32::max));
    next
}

pub(super) fn field(id: u32, ty: DataType) -> Field {
    Field { id: ColumnId(id), name: String::new(), ty, nullable: true }
}

pub(super) fn column(field: &Field) -> Expr {
    Expr::Column(field.id, field.ty)
}

/// The output columns of a plan.
pub(super) fn columns(plan: &Plan) -> Vec<Expr> {
    plan.fields().iter().map(column).collect()
}

/// Joins conditions by AND or OR.
pub(super) fn connect(op: BinaryOp, conditions: impl IntoIterator<Item = Expr>) -> Expr {
    let joined = conditions.into_iter().reduce(|left, right| binary(left, op, right));
    joined.unwrap_or_else(|| literal(DataType::Bool, Value::Bool(op == BinaryOp::And)))
}

/// A number, with 0 for NULL.
pub(super) fn or_zero(value: Expr) -> Expr {
    let zero = integer(0).cast(value.data_type());
    coalesce(value, zero)
}
