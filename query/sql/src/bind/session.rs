//! Session variables in expressions.

use sqlparser::ast::{Expr as Ast, FunctionArguments, Value};
use stoa_plan::Expr;

use super::Binder;
use crate::{SqlError, Variable};

impl Binder<'_> {
    /// The value of an expression that refers to session state; `None` if it is another expression.
    pub(super) fn variable(&mut self, written: &Ast) -> Option<Result<Expr, SqlError>> {
        let variable = match written {
            Ast::Identifier(name) if name.quote_style.is_none() => Variable::named(&name.value, None)?,
            Ast::CompoundIdentifier(parts) => match &parts[..] {
                [scope, name] if scope.quote_style.is_none() => Variable::named(&scope.value, Some(&name.value))?,
                _ => return None,
            },
            // The parser takes @"a quoted name" for a placeholder.
            Ast::Value(value) if let Value::Placeholder(name) = &value.value => {
                Variable::User(name.strip_prefix('@')?.to_lowercase())
            }
            Ast::Function(call)
                if call.over.is_none() && matches!(&call.args, FunctionArguments::List(list) if list.args.is_empty()) =>
            {
                let [name] = &call.name.0[..] else { return None };
                Variable::of_function(&name.as_ident()?.value.to_lowercase(), self.dialect)?
            }
            _ => return None,
        };
        self.timeless = false;
        Some(self.catalog.variable(&variable).map(Expr::Literal))
    }
}
