//! The least and the greatest values of whole segments, from their statistics.

use arrow::array::ArrayRef;
use stoa_columnstore::Datum;
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, Collation, ColumnId, DataType, Expr, Literal, Phase, ROW_ADDRESS, Value,
};

use super::{ScanSource, SegmentSource};
use crate::batch::columns::concat_arrays;
use crate::expression::literal;
use crate::operators::scan::statistics::value;
use crate::{Batch, Layout, Result};

/// If a call is MIN or MAX, with or without a collation: what it compares, and whether it returns the greatest.
pub(super) fn extreme_key(call: &AggregateCall) -> Option<(&Expr, bool)> {
    let ([value], None) = (&call.args[..], &call.filter) else { return None };
    match (call.function, &call.order_by[..]) {
        (AggregateFunction::Min | AggregateFunction::Max, _) => Some((value, call.function == AggregateFunction::Max)),
        (AggregateFunction::FirstValue, [key]) if !key.nulls_first && key.expr.as_collation_key()?.0 == value => {
            Some((&key.expr, key.descending))
        }
        _ => None,
    }
}

/// The column and the collation of such a call.
fn extreme_of(call: &AggregateCall) -> Option<(ColumnId, Option<Collation>)> {
    let (key, _) = extreme_key(call)?;
    Some((key.without_collation_key().as_column()?, key.as_collation_key().map(|(_, collation)| collation)))
}

/// The type and collation of each input column, if an aggregation asks for nothing but their extremes, in one order each.
pub(crate) fn orders_of_extremes(aggregate: &Aggregate, input: &Layout) -> Option<Vec<Order>> {
    if aggregate.phase == Phase::Final
        || !aggregate.keys.is_empty()
        || !aggregate.grouping_sets.is_empty()
        || aggregate.calls.is_empty()
    {
        return None;
    }
    let asked: Vec<_> = aggregate.calls.iter().map(|(_, call)| extreme_of(call)).collect::<Option<_>>()?;
    let orders = input.columns.iter().map(|column| {
        let mut collations = asked.iter().filter(|(id, _)| *id == column.field.id).map(|(_, collation)| *collation);
        let first = collations.next().flatten();
        collations.all(|other| other == first).then_some((column.field.ty, first))
    });
    orders.collect()
}

type Order = (DataType, Option<Collation>);

impl ScanSource {
    /// Two rows for every segment that is read whole and whose extremes are known: its least values, and its greatest. It is not read then.
    pub(crate) fn take_extremes(&mut self, types: &[Order]) -> Result<Option<Batch>> {
        if !self.predicates.is_empty() || self.residual.is_some() || self.outputs.contains(&(ROW_ADDRESS as usize)) {
            return Ok(None);
        }
        let mut columns: Vec<Vec<ArrayRef>> = vec![vec![]; types.len()];
        let mut taken = vec![false; self.segments.len()];
        for (segment, taken) in self.segments.iter().zip(&mut taken) {
            let Some(extremes) = self.extremes(segment, types)? else { continue };
            *taken = true;
            columns.iter_mut().zip(extremes).for_each(|(column, values)| column.extend(values));
        }
        self.morsels.retain(|morsel| !taken[morsel.segment]);
        let rows = 2 * taken.iter().filter(|taken| **taken).count();
        let columns = columns.iter().zip(types).map(|(values, (ty, _))| concat_arrays(values, *ty)).collect::<Result<_>>()?;
        Ok((rows > 0).then_some(Batch { columns, rows }))
    }

    /// The least and the greatest value of each output column of a segment, if all are known.
    fn extremes(&self, source: &SegmentSource, types: &[Order]) -> Result<Option<Vec<[ArrayRef; 2]>>> {
        if source.scanned.deleted.is_some() || source.subset.is_some() {
            return Ok(None);
        }
        let mut extremes = Vec::with_capacity(types.len());
        for (ordinal, (ty, collation)) in self.outputs.iter().zip(types) {
            let Some((ordinal, child)) = self.paths.locate(&source.scanned.segment, *ordinal)? else { return Ok(None) };
            if let Some(collation) = collation {
                let Some(both) = source.scanned.segment.collated_extremes(ordinal, *collation)?.filter(|_| child.is_empty())
                else {
                    return Ok(None);
                };
                extremes.push(both);
                continue;
            }
            let footer = source.scanned.segment.pin_footer(ordinal, &child)?;
            let zone = footer.zone();
            let known = |datum: &Option<Datum>| match datum {
                // NaNs and two zeros have an order of their own.
                _ if matches!(ty, DataType::Float32 | DataType::Float64) => None,
                _ if zone.is_all_null() => Some(Value::Null),
                Some(datum) if zone.exact => value(datum.clone(), &ty.to_arrow()),
                _ => None,
            };
            let Some((least, greatest)) = known(&zone.min).zip(known(&zone.max)) else { return Ok(None) };
            extremes.push([literal(&Literal { ty: *ty, value: least })?, literal(&Literal { ty: *ty, value: greatest })?]);
        }
        Ok(Some(extremes))
    }
}
