//! Expresses an aggregation of a table in terms of the groups of a shape.

use std::slice;

use hashbrown::HashMap;

use super::flat::call_text;
use super::implication::implies;
use super::ranges::zero;
use super::{Flat, Mismatch, Ranges, Shape, is_state_call};
use crate::optimizer::predicates::binary;
use crate::{Aggregate, AggregateCall, BinaryOp, ColumnId, Expr, Field, explain};

/// How to compute an aggregation from states. Expressions are over [`Shape::state_fields`].
#[derive(Clone, Debug, PartialEq)]
pub struct Match {
    /// Conjuncts that hold for all rows of a group or for none.
    pub filters: Vec<Expr>,
    /// The keys of the aggregation. They read only the keys of the shape.
    pub keys: Vec<Expr>,
    /// The position in [`Shape::calls`] of each call of the aggregation.
    pub calls: Vec<usize>,
    /// The remaining filters, which can cut through a group.
    pub ranges: Option<Ranges>,
}

impl Shape {
    /// Matches an aggregation. The caller ensures that it reads the table of this shape.
    ///
    /// # Errors
    /// The first filter, key or aggregate that the states cannot provide.
    pub fn matches(&self, lower: &Aggregate) -> Result<Match, Mismatch> {
        let mut query = Flat::of(lower)?;
        let fields = self.adopt(&mut query);
        let text = |expr: &Expr| explain::expression(expr, &fields);
        let missing = |clause: &str, expr: &Expr, column: &Expr| {
            let is_key = self.keys.iter().any(|key| column.as_column().is_some_and(|id| key.columns().contains(&id)));
            Mismatch(if is_key {
                format!("{clause} {} cannot be computed from the view's keys", text(expr))
            } else {
                format!("column {} in {clause} is not a key of the view", text(column))
            })
        };
        if let Some(filter) = self.filters.iter().find(|filter| !implies(&query.filters, filter)) {
            return Err(Mismatch(format!("the query does not imply the view's filter {}", text(filter))));
        }
        let keys = query.keys.iter().map(|key| self.derive_equal(key).map_err(|column| missing("GROUP BY", key, &column)));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        let (mut filters, mut tests) = (vec![], vec![]);
        for filter in query.filters.iter().filter(|filter| !implies(&self.filters, filter)) {
            match self.derive(filter) {
                Ok(derived) => filters.push(derived),
                Err(column) => tests.push(self.group_test(filter).ok_or_else(|| missing("WHERE", filter, &column))?),
            }
        }
        // A shape without keys has a group even for no rows, which must not become a group of constant keys.
        if self.keys.is_empty() && !keys.is_empty() {
            filters.push(binary(BinaryOp::NotEq, self.call_column(0), zero()));
        }
        let calls = query.calls.iter().map(|call| {
            let found = self.calls.iter().position(|own| is_same_call(own, call));
            found.ok_or_else(|| Mismatch(format!("the view does not store {}", call_text(call, &fields))))
        });
        let ranges = Ranges::of(tests, &keys, &mut filters);
        Ok(Match { filters, keys, calls: calls.collect::<Result<_, _>>()?, ranges })
    }

    /// Normalizes a query to the column IDs of the shape, with further IDs for other columns. Returns all these columns.
    fn adopt(&self, query: &mut Flat<'_>) -> Vec<Field> {
        let mut fields: Vec<Field> = self.columns.iter().map(|column| column.field.clone()).collect();
        let mut renamed = HashMap::new();
        for column in query.columns() {
            let own = self.columns.iter().position(|own| own.ordinal == column.ordinal && own.field.ty == column.field.ty);
            let field = Field { id: ColumnId(own.unwrap_or(fields.len()) as u32), ..column.field.clone() };
            renamed.insert(column.field.id, Expr::Column(field.id, field.ty));
            match own {
                Some(at) => fields[at] = field,
                None => fields.push(field),
            }
        }
        query.normalize(&renamed);
        fields
    }
}

fn is_same_call(stored: &AggregateCall, wanted: &AggregateCall) -> bool {
    let has_same_rows = || match (&stored.filter, &wanted.filter) {
        (Some(a), Some(b)) => implies(slice::from_ref(a), b) && implies(slice::from_ref(b), a),
        (a, b) => a == b,
    };
    is_state_call(wanted)
        && (stored.function, stored.ty) == (wanted.function, wanted.ty)
        && stored.args == wanted.args
        && has_same_rows()
}
