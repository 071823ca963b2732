//! The arguments of a call, and the names by which its body reads them. As in MySQL, a parameter hides a column.
//!
//! A literal of the statement stays one when it is passed, so the body can make it a parameter of a cached plan. The plan cache then counts
//! each read in the body as a use of the literal, and the call itself as none.

use sqlparser::ast::{Expr as Ast, Ident};
use sqlparser::tokenizer::TokenWithSpan;
use stoa_error::Cause;
use stoa_plan::Expr;

use super::converted;
use crate::SqlError;
use crate::bind::conversion::constant;
use crate::bind::hidden_rows::ArgumentChecks;
use crate::bind::scope::{Clause, Scope, matches};
use crate::bind::{Expressions, Scopes, template};
use crate::parameters::{Parameters, Prefix};
use crate::search_path::SearchPath;
use crate::statement::function::{FunctionDefinition, FunctionParameter};
use crate::token::is_one_of;

/// A literal of the statement, with the conversions that it has passed.
#[derive(Clone)]
struct PassedLiteral {
    parameters: Parameters,
    number: usize,
    prefixes: Vec<Prefix>,
}

impl PassedLiteral {
    fn uses(&self) -> u32 {
        self.parameters.record().uses[self.number].0
    }

    fn set_uses(&self, uses: u32) {
        self.parameters.record().uses[self.number].0 = uses;
    }
}

/// A bound argument.
pub(super) struct Given {
    pub(super) value: Expr,
    literal: Option<PassedLiteral>,
}

impl Given {
    pub(super) fn new(value: Expr) -> Given {
        Given { value, literal: None }
    }
}

/// The converted arguments of the body that a scope begins.
#[derive(Default)]
pub(in crate::bind) struct Arguments {
    values: Vec<(String, Given)>,
    /// The number of views and functions around the body. Other stored SQL within it does not see them.
    level: u32,
}

impl std::fmt::Debug for Arguments {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.values.iter().map(|(name, given)| (name, &given.value))).finish()
    }
}

impl Scopes {
    fn argument(&self, name: &Ident, level: u32) -> Option<&Given> {
        let arguments = &self.stack.first().filter(|scope| scope.arguments.level == level)?.arguments;
        let (_, given) = arguments.values.iter().find(|(own, _)| matches(name, own))?;
        let is_hidden = self.stack.iter().flat_map(|scope| &scope.lambda_parameters).any(|(own, _)| matches(name, own));
        (!is_hidden).then_some(given)
    }

    /// Whether a name means a parameter of the function whose body is bound. `level` is the number of views and functions around it.
    pub(in crate::bind) fn is_argument(&self, name: &Ident, level: u32) -> bool {
        self.argument(name, level).is_some()
    }

    /// The value of such a parameter.
    pub(in crate::bind) fn read_argument(&self, name: &Ident, level: u32) -> Option<Expr> {
        let given = self.argument(name, level)?;
        given.literal.iter().for_each(|literal| literal.set_uses(literal.uses() + 1));
        Some(given.value.clone())
    }

    /// The number and the prefixes of the statement's literal that such a parameter stands for.
    pub(in crate::bind) fn passed_literal(&self, written: &Ast, level: u32) -> Option<(usize, Vec<Prefix>)> {
        let Ast::Identifier(name) = written else { return None };
        self.argument(name, level)?.literal.as_ref().map(|literal| (literal.number, literal.prefixes.clone()))
    }
}

/// Binds the arguments of a call in the scope of the caller.
pub(super) fn given(
    binder: &mut Expressions<'_, '_>,
    name: &str,
    function: &FunctionDefinition,
    written: &[&Ast],
) -> Result<Vec<Given>, SqlError> {
    let most = function.parameters.len();
    let least = function.parameters.iter().take_while(|parameter| parameter.default.is_none()).count();
    if !(least..=most).contains(&written.len()) {
        let expected = if least == most { most.to_string() } else { format!("{least} to {most}") };
        let message = format!("wrong number of arguments for function '{name}': expected {expected}, got {}", written.len());
        return Err(SqlError::of_type(message));
    }
    let bind = |argument: &&Ast| {
        let literal = binder.lifter().literal_of(argument).filter(|_| function.zone.is_none());
        let literal = literal.map(|(parameters, number, prefixes)| PassedLiteral { parameters, number, prefixes });
        let before = literal.as_ref().map(PassedLiteral::uses);
        let value = binder.expr(argument)?;
        Ok(Given { value, literal: literal.filter(|literal| Some(literal.uses()) == before.map(|uses| uses + 1)) })
    };
    written.iter().map(bind).collect()
}

/// Begins the scope of a body, with the arguments in the types of their parameters.
pub(super) fn open_arguments(
    binder: &mut Expressions<'_, '_>,
    name: &str,
    function: &FunctionDefinition,
    given: Vec<Given>,
    body: &[TokenWithSpan],
    clause: Clause,
) -> Result<ArgumentChecks, SqlError> {
    let mut checks = ArgumentChecks::new(function.returns.is_some());
    let (mut given, mut values, catalog) = (given.into_iter(), vec![], binder.namespace.catalog);
    let is_definer = binder.namespace.search_path == SearchPath::StoredView;
    // Its tables are not known before the body is bound.
    let may_read_hidden = || is_definer && body.iter().any(|token| is_one_of(&token.token, &["FROM"])) && catalog.hides(None);
    for parameter in &function.parameters {
        let Given { value, literal } = given.next().map_or_else(|| default_argument(binder, parameter), Ok)?;
        let what = format!("argument {} of function {name}", parameter.name);
        let value = converted(&mut binder.plans(), value, &parameter.ty, &what)?;
        let value = checks.argument(&mut binder.plans(), value, may_read_hidden);
        let is_plain = constant(&value).is_some_and(|own| !own.ty.is_nested() && !own.ty.is_json());
        let mut literal = literal.filter(|_| is_plain);
        if let Some(literal) = &mut literal {
            literal.set_uses(literal.uses().saturating_sub(1));
            literal.prefixes.push(Prefix::Argument(parameter.ty.clone(), binder.settings.dialect));
        }
        values.push((parameter.name.clone(), Given { value, literal }));
    }
    let mut scope = Scope::new(vec![], clause);
    scope.arguments = Arguments { values, level: binder.namespace.views };
    binder.scopes.push(scope);
    Ok(checks)
}

/// The DEFAULT of a parameter.
pub(super) fn default_argument(binder: &mut Expressions<'_, '_>, parameter: &FunctionParameter) -> Result<Given, SqlError> {
    let mut tokens = template::view_tokens(parameter.default.as_deref().unwrap_or("NULL"), binder.settings.dialect)?;
    // Positions would be taken for those of the body.
    tokens.iter_mut().for_each(|token| token.span = sqlparser::tokenizer::Span::empty());
    let written = template::expr_of_tokens(&tokens)?;
    let outside = binder.namespace.functions.refused_in.replace("the DEFAULT of a parameter");
    binder.scopes.push(Scope::new(vec![], Clause::Rows("a DEFAULT")));
    let value = binder.expr(&written);
    binder.scopes.pop();
    binder.namespace.functions.refused_in = outside;
    let value = value?;
    if constant(&value).is_none() {
        let message = format!("the DEFAULT of parameter '{}' must be a constant", parameter.name);
        return Err(SqlError::new(message).because(Cause::NotSupported));
    }
    Ok(Given::new(value))
}
