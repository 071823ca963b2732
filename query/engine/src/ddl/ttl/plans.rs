//! Logical plans over the expired rows of a table.

use std::ops::RangeInclusive;

use stoa_columnstore::TableDef;
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Phase, Plan, Query,
    ROW_ADDRESS, ScanColumn, Value,
};
use stoa_sql::{Zone, cast_value};

use super::parse_zone;
use crate::Result;
use crate::names::view::table_info;

/// The earliest time that expires. MySQL's zero date stands for a missing one, and is stored as the day before.
const YEAR_0: i64 = -719_528 * 86_400_000_000;

const TIME: ColumnId = ColumnId(0);

const ADDRESS: ColumnId = ColumnId(1);

const COUNT: ColumnId = ColumnId(2);

/// Disjoint queries for the addresses of the rows that have expired at `now`.
pub(crate) fn expired(def: &TableDef, now: u64) -> Result<Vec<Query>> {
    let Some(ttl) = def.ttl() else { return Ok(vec![]) };
    let zone = if ttl.zone.is_empty() { Zone::UTC } else { parse_zone(&ttl.zone)? };
    let of_instants = def.columns[ttl.column as usize].is_instant();
    let ranges = ttl.expired(now as i64, of_instants, &|instant| zone.clock(instant) - instant);
    ranges.iter().map(|range| addresses(def, ttl.column, range)).collect()
}

/// The rows whose column is in a range of microseconds. The bare column is compared, so that zone maps apply.
fn addresses(def: &TableDef, ordinal: u32, range: &RangeInclusive<i64>) -> Result<Query> {
    let column = &def.columns[ordinal as usize];
    let ty = column.logical_type().stored();
    let time = Field { id: TIME, name: column.name.clone(), ty, nullable: column.nullable };
    let address = Field { id: ADDRESS, name: "$row".to_owned(), ty: DataType::UInt64, nullable: false };
    let columns = vec![ScanColumn { ordinal, field: time }, ScanColumn { ordinal: ROW_ADDRESS, field: address.clone() }];
    let mut plan = Plan::new(Node::Scan(table_info(def).scan(columns)));
    for (op, micros) in [(BinaryOp::GtEq, YEAR_0.max(*range.start())), (BinaryOp::LtEq, *range.end())] {
        let value = cast_value(Value::Int(micros), DataType::Timestamp, ty, false).map_err(stoa_exec::Error::from)?;
        let (left, right) = (Box::new(Expr::Column(TIME, ty)), Box::new(Expr::Literal(Literal { ty, value })));
        let predicate = Expr::Binary { op, left, right, ty: DataType::Bool };
        plan = Plan::new(Node::Filter { input: Box::new(plan), predicate });
    }
    let exprs = vec![(address.clone(), Expr::Column(ADDRESS, address.ty))];
    Ok(Query { subplans: vec![], root: Plan::new(Node::Project { input: Box::new(plan), exprs }), output: vec![address] })
}

/// Counts the rows of a query of [`expired`].
pub(crate) fn counted(rows: Query) -> Query {
    let (function, ty) = (AggregateFunction::Count, DataType::Int64);
    let count = Field { id: COUNT, name: "count".to_owned(), ty, nullable: false };
    let call = AggregateCall { function, args: vec![], distinct: false, filter: None, order_by: vec![], ty };
    let (input, calls) = (rows.root, vec![(count.clone(), call)]);
    let aggregate = Aggregate { input, keys: vec![], grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single };
    Query { subplans: vec![], root: Plan::new(Node::Aggregate(Box::new(aggregate))), output: vec![count] }
}
