//! `DISTINCT ON (keys)`: the first of the rows with equal keys.

use stoa_plan::construct::{binary, integer};
use stoa_plan::{
    AggregateCall, AggregateFunction, BinaryOp, DataType, Expr, Field, Frame, Plan, SortKey, WindowCall, WindowFunction, barrier,
};

use super::order::Rows;
use super::select::Bound;
use super::set_operations::grouped;
use super::windows::Call;
use super::{Plans, Relation, column, filter, project};

impl Plans<'_, '_> {
    /// See the module.
    pub(super) fn first_of_each(&mut self, plan: Plan, bound: &Bound, rows: Rows) -> Relation {
        let ranking = Vec::from_iter(bound.order_by.iter().filter(|by| !bound.distinct_on.contains(&by.expr)).cloned());
        let mut items: Vec<(Field, Expr)> = vec![];
        for item in &bound.items {
            let field = self.columns.field(&item.name, item.value.data_type(), true);
            self.columns.note_value(&field, &item.value, self.settings.dialect);
            items.push((field, item.value.clone()));
        }
        let columns = items.iter().map(|(field, _)| field.clone()).collect();
        if ranking.is_empty() {
            return Relation { plan: self.any_of_each(plan, bound, items, rows), columns };
        }
        // The keys are unique in the result, so nothing after them affects its order.
        let has_all_keys =
            |end: &usize| bound.distinct_on.iter().all(|key| bound.order_by[..*end].iter().any(|by| by.expr == *key));
        let order = &bound.order_by[..(0..bound.order_by.len()).find(has_all_keys).unwrap_or(bound.order_by.len())];
        let (field, function) = (self.columns.field("row", DataType::Int64, false), WindowFunction::RowNumber);
        let is_first = binary(column(&field), BinaryOp::Eq, integer(1));
        let call =
            WindowCall { function, args: vec![], distinct: false, filter: None, ignore_nulls: false, frame: Frame::default() };
        let numbered =
            self.with_windows(plan, vec![Call { field, partition_by: bound.distinct_on.clone(), order_by: ranking, call }]);
        let first = self.sorted(barrier::above(filter(numbered, is_first)), order.to_vec(), rows);
        Relation { plan: project(first, items), columns }
    }

    /// The same if ORDER BY has only keys, so that no row ranks before another.
    fn any_of_each(&mut self, plan: Plan, bound: &Bound, items: Vec<(Field, Expr)>, rows: Rows) -> Plan {
        let keys: Vec<(Field, Expr)> = bound.distinct_on.iter().map(|key| (self.field_of("key", key), key.clone())).collect();
        let first = |(field, value): (Field, Expr)| {
            let (function, ty) = (AggregateFunction::FirstValue, field.ty);
            (field, AggregateCall { function, args: vec![value], distinct: false, filter: None, order_by: vec![], ty })
        };
        let of_key = |by: &SortKey| {
            keys.iter().find(|(_, key)| *key == by.expr).map(|(field, _)| SortKey { expr: column(field), ..by.clone() })
        };
        let order = bound.order_by.iter().filter_map(of_key).collect();
        self.sorted(grouped(plan, keys, items.into_iter().map(first).collect()), order, rows)
    }
}
