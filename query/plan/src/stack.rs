//! Stack space for recursion over syntax trees and plans.
//!
//! Statements run on threads that Stoa does not always own. Code that recurses asks for the space that it needs, and continues on a new
//! stack segment if the thread has less. Limits on depth bound these requests.

use crate::{Plan, Query};

/// The most operators between the root of a bound plan and a leaf.
pub const MAX_PLAN_DEPTH: usize = 4096;
/// The stack of threads that serve statements, which is that of a main thread. Only touched pages take memory.
pub const THREAD_BYTES: usize = 8 << 20;

/// What a pass needs for the expressions of one operator, and for each level of operators.
const EXPRESSION_BYTES: usize = 1 << 20;
const OPERATOR_BYTES: usize = if cfg!(debug_assertions) { 16 << 10 } else { 8 << 10 };

/// Runs `work` with at least so many bytes of stack.
pub fn with_bytes<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    // The surplus lets nested calls with the same request stay on the segment.
    stacker::maybe_grow(bytes, bytes + bytes.clamp(2 << 20, 32 << 20), work)
}

/// Runs a pass over a plan of a depth.
pub fn with_depth<T>(depth: usize, work: impl FnOnce() -> T) -> T {
    with_bytes(EXPRESSION_BYTES + depth * OPERATOR_BYTES, work)
}

/// Runs one level of a recursion with small frames.
pub fn recurse<T>(work: impl FnOnce() -> T) -> T {
    with_bytes(256 << 10, work)
}

impl Plan {
    /// The operators on the longest path from this one to a leaf.
    #[must_use]
    pub fn depth(&self) -> usize {
        1 + recurse(|| self.inputs().into_iter().map(Plan::depth).max().unwrap_or(0))
    }
}

impl Query {
    /// The depth of its deepest plan.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.subplans.iter().map(|subplan| subplan.plan.depth()).fold(self.root.depth(), usize::max)
    }
}
