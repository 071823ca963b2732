//! Calls of functions that are written in SQL. A call becomes the body with its arguments in the place of the parameters; the aggregates of the body
//! get its DISTINCT, FILTER and OVER.

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Function, FunctionArgumentList, FunctionArguments};

use super::definitions::DEFINED;
use super::spelling::{binary, plain_args};
use super::{aggregates, template};
use crate::walk;

/// What takes the place of a call.
pub(super) fn expanded(name: &str, call: &Function) -> Option<Expr> {
    let mut forms = DEFINED.iter().filter(|defined| defined.name == name).peekable();
    forms.peek()?;
    let FunctionArguments::List(list) = &call.args else { return None };
    let bare = FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, ..list.clone() });
    let args = plain_args(&Function { args: bare, filter: None, over: None, ..call.clone() })?;
    let form = forms.find(|form| form.parameters.len() == args.len())?;
    let mut body = template::expr(form.body, &[]).ok()?;
    let mut is_aggregate = false;
    // Visits never break off, and do not enter what they have put in.
    let _ = walk::expressions_mut(&mut body, |expr| {
        match expr {
            Expr::Identifier(name) => {
                if let Some(at) = form.parameters.iter().position(|parameter| *parameter == name.value) {
                    *expr = Expr::Nested(Box::new(args[at].clone()));
                }
            }
            Expr::Function(inner) if is_of_rows(inner) => {
                is_aggregate = true;
                inherit(inner, call, list);
            }
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    (is_aggregate || plain_args(call).is_some()).then(|| Expr::Nested(Box::new(body)))
}

fn is_of_rows(call: &Function) -> bool {
    aggregates::named(&call.name.to_string()).is_some()
}

/// Gives an aggregate of a body the clauses of the call.
fn inherit(aggregate: &mut Function, call: &Function, list: &FunctionArgumentList) {
    aggregate.over.clone_from(&call.over);
    aggregate.filter = match (aggregate.filter.take(), call.filter.clone()) {
        (Some(own), Some(given)) => Some(Box::new(binary(own, BinaryOperator::And, given))),
        (own, given) => own.or(given),
    };
    if let FunctionArguments::List(own) = &mut aggregate.args {
        own.duplicate_treatment = own.duplicate_treatment.or(list.duplicate_treatment);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_are_expressions_whose_own_names_have_a_blank() {
        for defined in DEFINED {
            let body = template::expr(defined.body, &[]).unwrap_or_else(|error| panic!("{}: {error}", defined.body));
            let hiding = walk::expressions(&body, |expr| match expr {
                Expr::Identifier(name) if !name.value.contains(' ') && !defined.parameters.contains(&name.value.as_str()) => {
                    ControlFlow::Break(name.value.clone())
                }
                _ => ControlFlow::Continue(()),
            });
            assert_eq!(hiding, ControlFlow::Continue(()), "{}", defined.name);
        }
    }
}
