//! Closes the body of a lambda: its parameters get local IDs, and everything else that it reads becomes an operand of the call.
//!
//! The largest subexpressions without parameters are captured, so that `x -> x / list_sum(l)` sums each list once.

use stoa_plan::functions::{Function, Volatility};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{BinaryOp, ColumnId, Expr, LambdaCall, stack};

/// Rewrites a body and returns its captures. `parameters` are in the order of [`LambdaCall::variables`].
pub(super) fn close(body: &mut Expr, parameters: &[ColumnId]) -> Vec<Expr> {
    let mut closure = Closure { parameters, captures: vec![] };
    closure.visit(body, false);
    closure.captures
}

struct Closure<'a> {
    parameters: &'a [ColumnId],
    captures: Vec<Expr>,
}

impl Closure<'_> {
    fn visit(&mut self, expr: &mut Expr, is_conditional: bool) {
        if let Expr::Column(id, _) = expr
            && let Some(position) = self.parameters.iter().position(|parameter| parameter == id)
        {
            *id = ColumnId(position as u32);
            return;
        }
        if self.is_invariant(expr) && (!is_conditional || cannot_fail(expr)) {
            let position = self.captures.iter().position(|known| known == expr).unwrap_or_else(|| {
                self.captures.push(expr.clone());
                self.captures.len() - 1
            });
            *expr = Expr::Column(LambdaCall::capture(position), expr.data_type());
            return;
        }
        let short_circuits = matches!(
            expr,
            Expr::Case { .. }
                | Expr::InList { .. }
                | Expr::Lambda(_)
                | Expr::Function { function: Function::COALESCE, .. }
                | Expr::Binary { op: BinaryOp::And | BinaryOp::Or, .. }
        );
        for (at, child) in expr.children_mut().into_iter().enumerate() {
            stack::recurse(|| self.visit(child, is_conditional || short_circuits && at > 0));
        }
    }

    /// Whether an expression reads from outside the lambda and has one value for all elements.
    fn is_invariant(&self, expr: &Expr) -> bool {
        let (mut reads_outside, mut reads_parameter) = (false, false);
        expr.walk(&mut |part| match part {
            Expr::Column(id, _) if self.parameters.contains(id) => reads_parameter = true,
            Expr::Column(..) | Expr::Parameter(..) => reads_outside = true,
            _ => {}
        });
        reads_outside && !reads_parameter && !is_volatile(expr)
    }
}

fn cannot_fail(expr: &Expr) -> bool {
    match expr {
        Expr::Column(..) | Expr::Parameter(..) | Expr::Literal(_) => true,
        Expr::Cast { input, safe: true, .. } => cannot_fail(input),
        Expr::Function { function, args, .. } => {
            let signature = function.signature();
            !signature.fallible && signature.volatility == Volatility::Immutable && args.iter().all(cannot_fail)
        }
        _ => false,
    }
}
