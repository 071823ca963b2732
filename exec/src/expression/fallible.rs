//! Which filters of a scan must keep their place after the filters that guard them.

use stoa_plan::Expr;
use stoa_plan::optimizer::is_volatile;

use super::{Expression, Parameters};
use crate::{Batch, Layout, Settings};

/// Whether a filter may raise an error, given the values of its parameters.
pub(crate) fn may_fail(filter: &Expr, parameters: &Parameters, settings: &Settings) -> bool {
    let row = Batch { columns: vec![], rows: 1 };
    let evaluate = |constant: &Expr| Expression::compile(constant, &Layout::default(), parameters, settings)?.evaluate(&row);
    // Evaluating a volatile part could have side effects.
    stoa_plan::barrier::may_fail(filter, &|constant| is_volatile(constant) || evaluate(constant).is_err())
}
