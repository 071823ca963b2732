//! Functions that evaluate an expression for each element of a list.
//!
//! The body is closed: its column IDs are local and name only the variables of its own call. It is not a child of the call, so passes
//! that move, rename or substitute columns see just the operands. Calls that differ only in parameter names are equal.

use crate::{ColumnId, DataType, Expr};

/// The functions that take a lambda.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LambdaFunction {
    /// The list of the body's values.
    Transform,
    /// The elements for which the body is true.
    Filter,
    /// A left fold: the body computes the next value of the accumulator.
    Reduce,
}

impl LambdaFunction {
    /// Its name in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            LambdaFunction::Transform => "list_transform",
            LambdaFunction::Filter => "list_filter",
            LambdaFunction::Reduce => "list_reduce",
        }
    }
}

/// A call of a [`LambdaFunction`]. It is NULL if the list is NULL.
#[derive(Clone, Debug, PartialEq)]
pub struct LambdaCall {
    /// The function.
    pub function: LambdaFunction,
    /// A list or vector.
    pub list: Expr,
    /// The first value of the accumulator. Without it, a reduction starts with the first element.
    pub initial: Option<Expr>,
    /// Values of the enclosing row. They can fail only in rows for which the body is evaluated.
    pub captures: Vec<Expr>,
    /// An expression over [`LambdaCall::variables`], without parameters of the query.
    pub body: Expr,
    /// Result type.
    pub ty: DataType,
}

impl LambdaCall {
    /// The current element.
    pub const ELEMENT: ColumnId = ColumnId(0);
    /// Its 1-based index, a BIGINT.
    pub const INDEX: ColumnId = ColumnId(1);
    /// The accumulator of a reduction.
    pub const ACCUMULATOR: ColumnId = ColumnId(2);
    const FIRST_CAPTURE: u32 = 3;
    /// The error of a reduction that has no value to start with.
    pub const EMPTY_REDUCE: &str = "list_reduce of an empty list requires an initial value";

    /// The variable of a capture.
    #[must_use]
    pub fn capture(position: usize) -> ColumnId {
        ColumnId(LambdaCall::FIRST_CAPTURE + position as u32)
    }

    /// The inverse of [`LambdaCall::capture`].
    #[must_use]
    pub fn capture_position(id: ColumnId) -> Option<usize> {
        id.0.checked_sub(LambdaCall::FIRST_CAPTURE).map(|position| position as usize)
    }

    /// The variables of the body and their stored types, in order of their IDs. Only a reduction has a typed accumulator.
    pub fn variables(&self) -> impl Iterator<Item = (ColumnId, DataType)> {
        let element = self.list.data_type().element().unwrap_or(DataType::Null);
        let accumulator = if self.function == LambdaFunction::Reduce { self.ty } else { DataType::Null };
        let types = [element, DataType::Int64, accumulator].into_iter().chain(self.captures.iter().map(Expr::data_type));
        (0..).map(ColumnId).zip(types.map(DataType::stored))
    }
}

impl Expr {
    /// As [`Expr::walk`], but also visits lambda bodies. Their column IDs mean nothing outside of them.
    pub fn walk_with_bodies(&self, visit: &mut dyn FnMut(&Expr)) {
        self.walk(&mut |part| {
            visit(part);
            if let Expr::Lambda(call) = part {
                call.body.walk_with_bodies(visit);
            }
        });
    }
}
