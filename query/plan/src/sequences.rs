//! Functions that need the session: sequences, user variables and named locks. They run in the merging fragment.

use crate::functions::{Function, MySqlFunction, OperatorFunction};
use crate::{Expr, Plan, Query};

impl Function {
    /// Whether it is `nextval`, `setval`, `currval` or `lastval`, or needs the session as they do.
    #[must_use]
    pub fn uses_sequence(self) -> bool {
        use OperatorFunction::{CurrentValue, LastValue, NextValue, SetValue};
        matches!(self, Function::Operator(NextValue | SetValue | CurrentValue | LastValue)) || self.uses_session_state()
    }

    /// Whether its calls share a state. Fragments with a generator each would repeat the numbers of `RAND(seed)`.
    pub(crate) fn runs_in_one_place(self) -> bool {
        self.uses_sequence() || self == Function::MySql(MySqlFunction::RandomSequence)
    }

    /// Whether it uses a user variable, a named lock or the insert id.
    #[must_use]
    pub fn uses_session_state(self) -> bool {
        use OperatorFunction::{IsFreeLock, IsUsedLock, ReadVariable};
        self.changes_session_state() || matches!(self, Function::Operator(ReadVariable | IsFreeLock | IsUsedLock))
    }

    /// Whether it changes one of these, and so runs even if its result is not read.
    #[must_use]
    pub fn changes_session_state(self) -> bool {
        use OperatorFunction::{AssignVariable, GetLock, ReleaseAllLocks, ReleaseLock, SetInsertId};
        matches!(self, Function::Operator(AssignVariable | SetInsertId | GetLock | ReleaseLock | ReleaseAllLocks))
    }
}

impl Expr {
    /// Whether it calls a function that passes the test.
    #[must_use]
    pub fn calls(&self, test: fn(Function) -> bool) -> bool {
        let mut found = false;
        self.walk_with_bodies(&mut |part| found |= matches!(part, Expr::Function { function, .. } if test(*function)));
        found
    }
}

impl Plan {
    /// Whether an expression of this node, not of its inputs, calls a function that passes the test.
    #[must_use]
    pub fn calls(&self, test: fn(Function) -> bool) -> bool {
        self.expressions().into_iter().any(|expr| expr.calls(test))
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
