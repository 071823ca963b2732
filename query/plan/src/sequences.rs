//! Calls of sequence functions in plans. They need the session, so they run in the merging fragment.

use crate::functions::{Function, OperatorFunction};
use crate::{Expr, Plan, Query};

impl Function {
    /// Whether it is `nextval`, `setval`, `currval` or `lastval`.
    #[must_use]
    pub fn uses_sequence(self) -> bool {
        use OperatorFunction::{CurrentValue, LastValue, NextValue, SetValue};
        matches!(self, Function::Operator(NextValue | SetValue | CurrentValue | LastValue))
    }
}

impl Plan {
    /// Whether an expression of this node, not of its inputs, calls a function that passes the test.
    #[must_use]
    pub fn calls(&self, test: fn(Function) -> bool) -> bool {
        let mut found = false;
        for expr in self.expressions() {
            expr.walk_with_bodies(&mut |part| found |= matches!(part, Expr::Function { function, .. } if test(*function)));
        }
        found
    }

    /// Whether this node or any node below it calls a sequence function.
    #[must_use]
    pub fn uses_sequences(&self) -> bool {
        self.calls(Function::uses_sequence) || self.inputs().into_iter().any(Plan::uses_sequences)
    }
}

impl Query {
    /// Whether it calls a sequence function.
    #[must_use]
    pub fn uses_sequences(&self) -> bool {
        self.plans().into_iter().any(Plan::uses_sequences)
    }
}
