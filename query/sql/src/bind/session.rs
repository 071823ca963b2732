//! Session variables in expressions.

use sqlparser::ast::{Expr as Ast, Function as Call, FunctionArguments, Spanned, Value};
use stoa_plan::functions::{Function, OperatorFunction, Takes};
use stoa_plan::{DataType, Expr};

use super::literals::cast;
use super::{Conversions, Expressions, Namespace, Settings};
use crate::parameters::Input;
use crate::{SqlError, Variable};

impl Expressions<'_, '_> {
    /// The value of an expression that refers to session state; `None` if it is another expression.
    pub(super) fn variable(&mut self, written: &Ast) -> Option<Result<Expr, SqlError>> {
        if let Some(value) = self.variable_assignment(written) {
            return Some(value);
        }
        let variable = match written {
            Ast::Function(call) if let Some(function) = self.conversions().session_function(call) => {
                return Some(self.session_call(function, call));
            }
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
                let name = name.as_ident()?.value.to_lowercase();
                let is_stored = self.namespace.views > 0 || self.namespace.definition.is_some();
                if name == "last_insert_id" && !is_stored && self.settings.has_insert_ids() {
                    return Some(self.settings.input(Input::LastInsertId).map(Expr::Literal));
                }
                Variable::of_function(&name, self.settings.dialect)?
            }
            _ => return None,
        };
        if let (Some(record), Variable::User(name)) = (&self.columns.record, &variable) {
            return Some(record.variable(name));
        }
        if let Variable::User(name) = &variable
            && let Some(value) = self.assigned_variable(name)
        {
            return Some(value);
        }
        Some(self.settings.variable(&variable).map(Expr::Literal))
    }

    fn session_call(&mut self, function: Function, call: &Call) -> Result<Expr, SqlError> {
        let (name, parameters) = (call.name.to_string(), function.signature().parameters);
        self.namespace.require_session(&name, self.settings)?;
        super::calls::refuse_clauses(&name, call)?;
        let given = self.calls().arguments(&name, call)?;
        if given.len() != parameters.len() {
            return Err(SqlError::of_type(format!("wrong number of arguments for {name}()")));
        }
        let args = given.into_iter().zip(parameters).map(|(value, parameter)| match parameter.takes {
            Takes::Text => self.conversions().text(value),
            Takes::Double => cast(self.conversions().number(value)?, DataType::Float64),
            _ => self.conversions().stored(self.conversions().number(value)?, DataType::Int64, false),
        });
        let args = args.collect::<Result<_, SqlError>>()?;
        Ok(self.scopes.identified(Expr::Function { function, args, ty: DataType::Int64 }, call.name.span().start, self.columns))
    }
}

impl Conversions<'_> {
    fn session_function(&self, call: &Call) -> Option<Function> {
        let ([name], FunctionArguments::List(list), true) = (&call.name.0[..], &call.args, self.settings.dialect.is_mysql())
        else {
            return None;
        };
        let function = match name.as_ident()?.value.to_lowercase().as_str() {
            "last_insert_id" if !list.args.is_empty() => OperatorFunction::SetInsertId,
            "get_lock" => OperatorFunction::GetLock,
            "release_lock" => OperatorFunction::ReleaseLock,
            "release_all_locks" => OperatorFunction::ReleaseAllLocks,
            "is_free_lock" => OperatorFunction::IsFreeLock,
            "is_used_lock" => OperatorFunction::IsUsedLock,
            _ => return None,
        };
        call.over.is_none().then_some(Function::Operator(function))
    }
}

impl Namespace<'_> {
    /// Fails in an expression that outlives the session.
    pub(super) fn require_session(&mut self, what: &str, settings: &mut Settings<'_>) -> Result<(), SqlError> {
        settings.mark_single_use();
        if self.views > 0 || self.definition.is_some() || !settings.has_sequences() {
            return Err(SqlError::unsupported(format!("{what} in a view or stored expression")));
        }
        Ok(())
    }
}
