//! Sequence functions that the executor evaluates for each row.

use sqlparser::ast::{DataType as SqlType, Expr as Ast};
use stoa_plan::functions::Function;
use stoa_plan::{DataType, Expr};

use super::expression::constant_text;
use super::literals::{cast, string};
use super::{Calls, Expressions};
use crate::SqlError;

impl Expressions<'_, '_> {
    /// Binds `nextval`, `setval`, `currval` or `lastval`.
    pub(super) fn sequence_call(&mut self, function: Function, written: &[&Ast]) -> Result<Expr, SqlError> {
        let in_view = self.namespace.views > 0 || self.namespace.definition.is_some();
        if in_view || !self.settings.has_sequences() {
            let place = if in_view { "a view" } else { "a stored expression" };
            return Err(SqlError::unsupported(format!("{}() in {place}", function.name())));
        }
        let mut args = Vec::with_capacity(written.len());
        for (at, arg) in written.iter().enumerate() {
            args.push(match at {
                0 => self.calls().sequence_name(arg)?,
                1 => self.expr(arg)?,
                _ => cast(self.condition(arg)?, DataType::Int64)?,
            });
        }
        self.functions().call(function, args)
    }
}

impl Calls<'_, '_> {
    fn sequence_name(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let name = match written {
            Ast::Cast { expr, data_type: SqlType::Regclass, .. } => self.expr(expr)?,
            other => self.expr(other)?,
        };
        match constant_text(&name) {
            Some(name) => Ok(string(&crate::sequence_calls::sequence(name))),
            None if name.data_type() == DataType::Null => Ok(name),
            None => Err(SqlError::unsupported("a sequence name that is not a constant string")),
        }
    }
}
