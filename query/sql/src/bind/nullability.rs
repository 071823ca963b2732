//! Which columns and expressions may be NULL.

use stoa_plan::functions::Function;
use stoa_plan::{BinaryOp, Expr, Field, UnaryOp, Value};

use super::Columns;

impl Columns {
    /// Whether a value may be NULL.
    pub(super) fn is_nullable(&self, expr: &Expr) -> bool {
        let any = |parts: Vec<&Expr>| parts.into_iter().any(|part| self.is_nullable(part));
        match expr {
            Expr::Column(id, _) => self.types.get(id.0 as usize).is_none_or(|(_, nullable)| *nullable),
            Expr::Literal(literal) => literal.value == Value::Null,
            Expr::Binary { op: BinaryOp::IsDistinctFrom | BinaryOp::IsNotDistinctFrom, .. } => false,
            Expr::Unary { op: UnaryOp::Not | UnaryOp::Negate, input } => self.is_nullable(input),
            Expr::Unary { .. } => false,
            Expr::Parameter(id, _) => self.parameters.get(id.0 as usize).is_some_and(|(_, nullable)| *nullable),
            Expr::Cast { safe: true, .. } => true,
            Expr::Case { branches, otherwise, .. } => {
                otherwise.as_ref().is_none_or(|value| self.is_nullable(value)) || any(branches.iter().map(|(_, v)| v).collect())
            }
            Expr::Function { function: Function::COALESCE, args, .. } => args.iter().all(|arg| self.is_nullable(arg)),
            // JSON null becomes NULL.
            Expr::Cast { input, ty, .. } if ty.is_nested() && !input.data_type().is_nested() => true,
            Expr::Function { .. } | Expr::Lambda(_) => true,
            _ => any(expr.children()),
        }
    }

    /// Columns of a side of an outer join, which is padded with NULLs.
    pub(super) fn pad(&mut self, fields: &[Field]) {
        for field in fields {
            self.types[field.id.0 as usize].1 = true;
        }
    }
}
