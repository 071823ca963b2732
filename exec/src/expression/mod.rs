//! Scalar expressions: compiled once, evaluated per batch.
//!
//! [`Expression::compile`] turns a plan expression into a closed set of physical nodes whose strategies are chosen from the types
//! and the [`Bounds`] of their operands. What it keeps true: a result is right for every input or an [`crate::Error::User`]; narrow
//! decimals appear only where the bounds prove that they fit; a part that may fail is evaluated only for the rows that need it in
//! AND, OR, CASE and COALESCE.
//!
//! Decimal arithmetic uses 64 bits if the bounds of the column, or else those of the batch, rule out overflow.

mod arithmetic;
mod bits;
pub(crate) mod bounds;
mod calendar;
mod case;
mod cast;
mod collated;
mod compare;
mod compile;
mod describe;
mod entries;
mod fallible;
mod function;
mod lambda;
mod list;
mod logic;
mod monotonic;
mod node;
mod pattern;
mod predicate;
pub(crate) mod sequences;
mod stored_nans;
mod string_set;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod text_filter;
mod value;

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, new_empty_array};
use stoa_functions::budget::{self, Budget, Lease, Mark};
use stoa_plan::{Collation, DataType, Expr, Literal, ParameterId};

pub(crate) use collated::{Collated, key_predicate};
pub(crate) use compare::compare;
pub(crate) use entries::same;
pub(crate) use fallible::may_fail;
pub(crate) use predicate::{datum, intersect};
pub use predicate::{native_predicate, scan_predicate};
pub(crate) use stored_nans::in_sql_order;
pub(crate) use template::{Template, Templates};
pub(crate) use text_filter::text_filter;
pub use value::literal;
pub(crate) use value::{Evaluated, Ints, from_i64, from_i128, heap_bytes, int_at, integer, total_order};

use crate::{Batch, Bounds, Layout, Result, Settings};

/// The values of scalar subplans that ran before.
pub type Parameters = hashbrown::HashMap<ParameterId, Literal>;

/// Folded constants of fewer bytes are not charged to the query.
const LARGE_CONSTANTS: usize = 16 << 10;

/// A compiled expression; shared by the workers of a stage.
#[derive(Clone, Debug)]
pub struct Expression {
    root: Arc<node::Compiled>,
    text: String,
    /// The budget under which it was compiled, and under which it runs on any thread.
    budget: Budget,
    /// The memory of large folded constants.
    _constants: Option<Arc<Lease>>,
    constant_bytes: usize,
    /// Set if it is the collation key of a column.
    pub(crate) key_collation: Option<Collation>,
}

impl Expression {
    /// Compiles an expression over the columns of `layout`.
    ///
    /// # Errors
    /// If the plan is malformed or uses what cannot run.
    pub fn compile(expr: &Expr, layout: &Layout, parameters: &Parameters, settings: &Settings) -> Result<Expression> {
        let (budget, mark) = (Budget::current(), Mark::here());
        let root = compile::Compiler { layout, parameters, settings }.root(expr)?;
        let (constant_bytes, text) = (mark.bytes(), describe::describe(expr, layout));
        drop(mark);
        let key_collation = expr.as_collation_key().and_then(|(text, collation)| text.as_column().map(|_| collation));
        Expression { root: Arc::new(root), text, budget: budget.clone(), _constants: None, constant_bytes, key_collation }
            .charged_to(&budget)
    }

    /// Charges its large constants to a budget for as long as it lives.
    pub(crate) fn charged_to(self, budget: &Budget) -> Result<Expression> {
        if self.constant_bytes < LARGE_CONSTANTS {
            return Ok(self);
        }
        Ok(Expression { _constants: budget.lease(self.constant_bytes)?.map(Arc::new), ..self })
    }

    /// The value for every row of the batch, `batch.rows` long, canonical or in an encoded form of [`crate::batch`].
    ///
    /// # Errors
    /// Overflow, division by zero, bad casts and the like.
    pub fn evaluate(&self, batch: &Batch) -> Result<ArrayRef> {
        if batch.rows == 0 {
            return Ok(new_empty_array(&self.root.ty.to_arrow()));
        }
        let _budget = self.budget.enter();
        let values = self.root.evaluate(batch)?.into_array(batch.rows)?;
        if self.column().is_none() {
            // Operators copy a broadcast string once per row.
            budget::reserve(stoa_functions::shared_bytes(&values))?;
        }
        Ok(values)
    }

    /// The value for the rows of a mask, which has no NULLs.
    pub(crate) fn evaluate_where(&self, batch: &Batch, rows: &BooleanArray) -> Result<ArrayRef> {
        self.evaluate(&node::select(batch, &self.root.columns, rows)?)
    }

    /// The rows for which a boolean expression is true (no NULLs in the result).
    ///
    /// # Errors
    /// As [`Expression::evaluate`].
    pub fn filter(&self, batch: &Batch) -> Result<BooleanArray> {
        if batch.rows == 0 {
            return Ok(BooleanArray::from(Vec::<bool>::new()));
        }
        let _budget = self.budget.enter();
        let _mark = Mark::here();
        let value = self.root.boolean(batch)?;
        Ok(BooleanArray::new(logic::truths(&value), None))
    }

    /// Whether a column of its batches may be a single value that stands for all rows.
    pub(crate) fn takes_scalar(&self, column: usize) -> bool {
        self.root.takes_scalar(column)
    }

    /// What is known of its values.
    #[must_use]
    pub fn bounds(&self) -> Bounds {
        self.root.bounds
    }

    /// The logical type.
    #[must_use]
    pub fn data_type(&self) -> DataType {
        self.root.ty
    }

    /// For people.
    #[must_use]
    pub fn description(&self) -> &str {
        &self.text
    }

    /// The value, if it is the same for all rows: one element.
    #[must_use]
    pub fn constant(&self) -> Option<&ArrayRef> {
        self.root.constant()
    }

    /// The position of the column that it is, if it is a bare column.
    #[must_use]
    pub fn column(&self) -> Option<usize> {
        if let node::Node::Column(position) = self.root.node { Some(position) } else { None }
    }

    /// The positions of the columns that it reads, ascending.
    pub(crate) fn columns(&self) -> &[usize] {
        &self.root.columns
    }

    /// A divisor of the difference between any two of its values, and between these and its bounds.
    pub(crate) fn step(&self) -> i64 {
        if let node::Node::DatePart(node) = &self.root.node { node.part.step() } else { 1 }
    }

    /// Whether it may fail for some values.
    pub(crate) fn is_fallible(&self) -> bool {
        self.root.fallible
    }

    /// Whether it costs as much per row as a pattern or a library function.
    pub(crate) fn is_expensive(&self) -> bool {
        self.root.cost >= 30
    }

    /// Whether two evaluations may differ (`random()`).
    #[must_use]
    pub fn is_volatile(&self) -> bool {
        self.root.volatile
    }
}
