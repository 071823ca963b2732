//! Bounds the work of the parser.
//!
//! The parser backtracks: after an error in `CAST(CAST(...` it reads each level again as a function call, which takes exponential time. It
//! also recurses over `INTERVAL INTERVAL ...` without counting. The grammar's hooks have no state of their own, so this is per thread.

use std::cell::Cell;
use std::ops::ControlFlow;

use sqlparser::ast::Expr;
use sqlparser::parser::{Parser, ParserError};

use crate::walk;

/// Operands that may be read or copied for any statement, and for each of its tokens.
const BASE: usize = 20_000;
const PER_TOKEN: usize = 16;
const MAX_INTERVALS: usize = 50;
/// Nodes of a left operand whose cloning counts as much as reading one operand.
const CLONES: usize = 64;

thread_local! {
    static FUEL: Cell<usize> = const { Cell::new(0) };
    /// How many INTERVALs are being read, and the position of the innermost.
    static INTERVALS: Cell<(usize, Option<usize>)> = const { Cell::new((0, None)) };
}

/// Begins to parse so many tokens.
pub(crate) fn refill(tokens: usize) {
    FUEL.set(BASE + PER_TOKEN * tokens);
    INTERVALS.set((0, None));
}

/// Accounts for one operand.
pub(super) fn burn() -> Result<(), ParserError> {
    FUEL.set(FUEL.get().checked_sub(1).ok_or(ParserError::RecursionLimitExceeded)?);
    Ok(())
}

/// A further copy of an expression for the tree.
pub(super) fn copy(expr: &Expr) -> Result<Expr, ParserError> {
    match walk::expressions(expr, |_| burn().map_or_else(ControlFlow::Break, ControlFlow::Continue)) {
        ControlFlow::Continue(()) => Ok(expr.clone()),
        ControlFlow::Break(error) => Err(error),
    }
}

/// Accounts for the clone that a hook makes of its left operand, which it only borrows. A chain of these takes quadratic time.
pub(super) fn cloned(left: &Expr) -> Result<(), ParserError> {
    let mut nodes = 0;
    let flow = walk::expressions(left, |_| {
        nodes = (nodes + 1) % CLONES;
        if nodes == 0 { burn().map_or_else(ControlFlow::Break, ControlFlow::Continue) } else { ControlFlow::Continue(()) }
    });
    flow.break_value().map_or(Ok(()), Err)
}

/// Lets the parser read the INTERVAL that is next. `None` when it calls the hook again for the same one.
pub(super) fn interval(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let (depth, position) = INTERVALS.get();
    if position == Some(parser.index()) {
        return None;
    }
    if depth >= MAX_INTERVALS {
        FUEL.set(0);
    }
    INTERVALS.set((depth + 1, Some(parser.index())));
    let interval = parser.parse_prefix();
    INTERVALS.set((depth, position));
    Some(interval)
}
