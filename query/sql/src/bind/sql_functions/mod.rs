//! Calls of the functions that CREATE FUNCTION stores. A call is replaced by the function's body, as a view is by its query.
//!
//! The arguments are bound where they are written. The body is bound apart from the statement, in the function's database and dialect, and
//! sees only the bound arguments. A built-in function always wins, so no stored function can change the meaning of other SQL.

mod arguments;
mod definition;
mod misfit;
mod values;

use sqlparser::ast::{
    Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, Spanned, TableAlias,
    TableFactor,
};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::names::{LocalName, TableName};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::unnest::free_columns;
use stoa_plan::{ColumnId, DataType, Expr, JoinKind};

use super::calls::{no_function, plain_arguments, refuse_clauses};
use super::from::{Source, visible};
use super::scope::{Clause, Scope, Visible, Waiting};
use super::with::renamed;
use super::{Expressions, Namespace, Queries, Relation, Scopes, Settings, column, null, single_row, template, volatile, zones};
use crate::parse::clauses;
use crate::search_path::{MAX_VIEW_DEPTH, SearchPath};
use crate::statement::function::{FunctionDefinition, ValueType, function_name, shown_function};
use crate::token::folded;
use crate::{Catalog, SqlError};
pub(super) use arguments::Arguments;
use arguments::Given;
pub use definition::{CheckedFunction, check_function};
pub use misfit::function_misfit;
pub(super) use values::converted;

/// The most calls that one call of a statement may expand to. Bodies that each call the next function twice reach it quickly.
const MAX_EXPANSIONS: usize = 1000;

/// The state of a statement's calls.
#[derive(Default)]
pub(super) struct Inlining {
    /// What is being bound, if that must not call SQL functions, such as "a materialized view".
    pub(super) refused_in: Option<&'static str>,
    /// The functions around the part that is bound, each by its key in lower case and with its database.
    open: Vec<String>,
    /// The calls since the outermost one began.
    expansions: usize,
    /// Present while a function may be defined before those that it calls: the errors that these calls would have.
    missing: Option<Vec<String>>,
}

impl Inlining {
    pub(super) fn new(refused_in: Option<&'static str>) -> Inlining {
        Inlining { refused_in, ..Inlining::default() }
    }
}

/// A stored function: its key and its text.
pub(super) struct Found(String, String);

/// `[database.]name`.
fn parts(name: &ObjectName) -> Option<(Option<&Ident>, &Ident)> {
    match &name.0[..] {
        [own] => Some((None, own.as_ident()?)),
        [database, own] => Some((Some(database.as_ident()?), own.as_ident()?)),
        _ => None,
    }
}

fn absolute(key: &str, settings: &Settings<'_>) -> String {
    let (name, current) = (TableName::decode(key), settings.session().database.unwrap_or_default());
    TableName { database: Some(name.database_or(&current)), ..name }.encode().to_lowercase()
}

impl Namespace<'_> {
    fn function_key(&self, name: &ObjectName) -> Option<String> {
        let (qualifier, own) = parts(name).filter(|_| self.functions.refused_in.is_none())?;
        let local = LocalName::Function(&folded(own)).encode();
        let (key, _) = self.search_path.key(self.catalog, self.database.as_deref(), qualifier.map(folded).as_deref(), &local);
        function_name(&key).is_some().then_some(key)
    }

    /// The stored function of a name. Fails if it is among those whose bodies are being bound.
    pub(super) fn find_function(&self, name: &ObjectName, settings: &Settings<'_>) -> Result<Option<Found>, SqlError> {
        let Some(key) = self.function_key(name) else { return Ok(None) };
        if !self.functions.open.is_empty() && self.functions.open.contains(&absolute(&key, settings)) {
            return Err(SqlError::new(format!("function '{}' calls itself: recursion is not supported", shown_function(&key))));
        }
        Ok(self.catalog.function(&key).map(|text| Found(key, text)))
    }

    /// The value of a function of the session. In a body, `database()` is that of the function.
    pub(super) fn session_value(&self, name: &str, value: Expr) -> Expr {
        let names_database = matches!(name, "database" | "schema" | "current_database" | "current_schema");
        self.database
            .as_deref()
            .filter(|_| names_database && !self.functions.open.is_empty())
            .map_or(value, super::literals::string)
    }

    fn check_execute(&self, key: &str) -> Result<(), SqlError> {
        if self.search_path == SearchPath::StoredView { Ok(()) } else { self.catalog.may_read_stored(key) }
    }
}

/// Whether the stored expression of a table in `database` has the name of a SQL function before a parenthesis.
#[must_use]
pub fn calls_sql_function(expression: &str, database: Option<&str>, catalog: &dyn Catalog) -> bool {
    let tokens = template::written_tokens(expression);
    let word =
        |at: Option<usize>| if let Token::Word(word) = &tokens.get(at?)?.token { Some(word.value.to_lowercase()) } else { None };
    (0..tokens.len()).filter(|at| tokens[*at].token == Token::LParen).any(|at| {
        let Some(name) = word(at.checked_sub(1)) else { return false };
        let qualifier = word(at.checked_sub(3)).filter(|_| tokens[at - 2].token == Token::Period);
        let (key, _) = SearchPath::Session.key(catalog, database, qualifier.as_deref(), &LocalName::Function(&name).encode());
        catalog.function(&key).is_some()
    })
}

/// A call of a name that no built-in function has.
pub(super) fn other_call(binder: &mut Expressions<'_, '_>, name: &str, call: &Call) -> Result<Expr, SqlError> {
    if let Some(found) = binder.namespace.find_function(&call.name, binder.settings)? {
        return stored_call(binder, call, &found);
    }
    let error = no_function(name, binder.namespace.functions.refused_in);
    let may_follow = binder.namespace.functions.missing.is_some() && !definition::is_built_in(name);
    let Some(key) = binder.namespace.function_key(&call.name).filter(|_| may_follow) else { return Err(error) };
    binder.namespace.check_execute(&key)?;
    binder.calls().arguments(name, call)?;
    binder.namespace.functions.missing.get_or_insert_default().push(error.message);
    Ok(null(DataType::Null))
}

/// A call of a stored function.
pub(super) fn stored_call(binder: &mut Expressions<'_, '_>, call: &Call, found: &Found) -> Result<Expr, SqlError> {
    let subqueries =
        |binder: &Expressions<'_, '_>| binder.subplans.plans.len() + binder.scopes.last().map_or(0, |scope| scope.waiting.len());
    let (written, before, mut is_shared) = (Ast::Function(call.clone()), subqueries(binder), true);
    // GROUP BY must find the subqueries of a call that the SELECT list has too.
    let value = binder.bound_once(&written, |binder| {
        let value = binder.inline(call, found)?;
        is_shared = subqueries(binder) > before && !is_volatile(&value);
        Ok(value)
    })?;
    let Some(scope) = binder.scopes.stack.last_mut().filter(|_| !is_shared) else { return Ok(value) };
    scope.listed.pop_if(|(own, _)| *own == written);
    let place = call.name.span().start;
    if !is_volatile(&value) {
        return Ok(value);
    }
    // Calls at one place are copies that a macro made of its argument.
    let same = scope.volatile_calls.iter().find(|(at, own)| place.line > 0 && *at == place && volatile::are_alike(own, &value));
    if let Some((_, known)) = same {
        return Ok(known.clone());
    }
    scope.volatile_calls.push((place, value.clone()));
    Ok(value)
}

/// Replaces the call of a scalar function with its body.
pub(super) fn inline_scalar(binder: &mut Queries<'_, '_>, call: &Call, found: &Found) -> Result<Expr, SqlError> {
    let (function, name) = (callable(binder, &call.name, found)?, shown_function(&found.0));
    let Some(returns) = &function.returns else {
        return Err(SqlError::of_type(format!("'{name}' is a table function: call it in FROM")));
    };
    refuse_clauses(&name, call)?;
    if call.over.is_some() {
        return Err(SqlError::new(format!("'{name}' is not a window function: OVER is not allowed")));
    }
    let mut given = arguments::given(&mut binder.expressions(), &name, &function, &plain_arguments(&name, call)?)?;
    // The body reads a column in place of a volatile argument.
    let mut once = vec![];
    for Given { value, .. } in given.iter_mut().filter(|given| is_volatile(&given.value)) {
        let field = binder.plans().field_of("argument", value);
        once.push((std::mem::replace(value, column(&field)), field));
    }
    let (mut value, waiting) =
        in_body(binder, &found.0, &function, |binder, tokens| scalar_body(binder, &name, (&function, returns), given, tokens))?;
    for subquery in waiting {
        let mut read = free_columns(&subquery.plan);
        read.extend(subquery.on.iter().flat_map(|(outer, _)| outer.columns()));
        if once.iter().any(|(_, field)| read.contains(&field.id)) || binder.scopes.computes_after_subqueries(&read) {
            return Err(unreadable_argument(&name));
        }
        binder.scopes.wait(subquery.kind, subquery.plan, subquery.on)?;
    }
    for (argument, field) in once {
        value = values::with_value(&mut binder.functions(), &field, argument, value)?;
    }
    Ok(value)
}

/// The rows of an item of FROM, if it calls a stored function. Its arguments may read the columns to its `left`.
pub(super) fn inline_table(
    binder: &mut Queries<'_, '_>,
    factor: &TableFactor,
    left: &[Visible],
) -> Result<Option<Source>, SqlError> {
    let Some((written, args, alias)) = call_in_from(factor) else { return Ok(None) };
    let Some(found) = binder.namespace.find_function(written, binder.settings)? else { return Ok(None) };
    clauses::of_table(factor)?;
    let (function, name) = (callable(binder, written, &found)?, shown_function(&found.0));
    if function.returns.is_some() {
        return Err(SqlError::of_type(format!("'{name}' is not a table function: call it in an expression")));
    }
    if let TableFactor::Table { with_ordinality: true, .. } | TableFactor::Function { with_ordinality: true, .. } = factor {
        return Err(SqlError::unsupported(format!("WITH ORDINALITY after function '{name}'")));
    }
    let args = args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        other => Err(SqlError::new(format!("{name}() has no argument {other}"))),
    });
    let args = args.collect::<Result<Vec<_>, _>>()?;
    binder.scopes.push(Scope::new(left.to_vec(), Clause::Rows("the arguments of a function in FROM")));
    let given = arguments::given(&mut binder.expressions(), &name, &function, &args);
    let (mut waiting, given) = (binder.scopes.pop().map(|scope| scope.waiting).unwrap_or_default(), given?);
    if given.iter().any(|given| is_volatile(&given.value)) {
        return Err(unreadable_argument(&name));
    }
    let first_column = binder.columns.count();
    let mut relation =
        in_body(binder, &found.0, &function, |binder, tokens| table_body(binder, &name, &function, given, tokens))?;
    if !waiting.is_empty() {
        waiting.push(Waiting { kind: JoinKind::Inner, plan: relation.plan, on: vec![], of_rows: false });
        relation.plan = binder.plans().with_waiting(single_row(), waiting);
    }
    let table = alias.map_or_else(|| function_name(&found.0).unwrap_or_default().to_owned(), |alias| folded(&alias.name));
    if let Some(alias) = alias {
        relation = renamed(relation, alias, binder.settings.dialect)?;
    }
    binder.note_item(first_column, &table);
    relation.columns.iter().for_each(|field| binder.columns.lineages.forget(field.id));
    binder.columns.lineages.note_item(&table, &relation.columns);
    Ok(Some(Source { columns: visible(&relation, Some(&table)), plan: relation.plan }))
}

/// The definition of a function, if it may be called here.
fn callable(
    binder: &mut Queries<'_, '_>,
    written: &ObjectName,
    Found(key, text): &Found,
) -> Result<FunctionDefinition, SqlError> {
    if let Some((qualifier, name)) = parts(written) {
        binder.note_table(name, qualifier)?;
    }
    binder.namespace.check_execute(key)?;
    FunctionDefinition::decode(text).map_err(|error| within(key, error))
}

/// Binds the body of a function, which sees nothing of the statement that calls it.
fn in_body<'b, 'a, T>(
    binder: &mut Queries<'b, 'a>,
    key: &str,
    function: &FunctionDefinition,
    bind: impl FnOnce(&mut Queries<'b, 'a>, &[TokenWithSpan]) -> Result<T, SqlError>,
) -> Result<T, SqlError> {
    let calls = &mut binder.namespace.functions;
    calls.expansions = if calls.open.is_empty() { 1 } else { calls.expansions + 1 };
    if calls.expansions > MAX_EXPANSIONS {
        return Err(SqlError::new(format!("a call expands to more than {MAX_EXPANSIONS} calls of SQL functions")));
    }
    if binder.namespace.views >= MAX_VIEW_DEPTH {
        return Err(SqlError::new(format!("functions and views are nested more than {MAX_VIEW_DEPTH} levels deep")));
    }
    // Inside a definer's function or view, the definer is the invoker.
    let as_invoker = function.as_invoker && binder.namespace.search_path != SearchPath::StoredView;
    let search_path = if as_invoker { SearchPath::InvokerView } else { SearchPath::StoredView };
    let tokens = template::view_tokens(&function.body, function.dialect)?;
    binder.namespace.functions.open.push(absolute(key, binder.settings));
    let bound = binder.apart(key, function.stored_body(), &tokens, search_path, |binder| {
        zones::within(function.zone, || bind(binder, &tokens))
    });
    binder.namespace.functions.open.pop();
    bound.map_err(|error| within(key, error))
}

/// The value of a call, and the subqueries that it needs joined with the rows of the caller.
fn scalar_body(
    binder: &mut Queries<'_, '_>,
    name: &str,
    (function, returns): (&FunctionDefinition, &ValueType),
    given: Vec<Given>,
    tokens: &[TokenWithSpan],
) -> Result<(Expr, Vec<Waiting>), SqlError> {
    let first_scan = binder.namespace.stored_scans.len();
    let checks = arguments::open_arguments(&mut binder.expressions(), name, function, given, tokens, Clause::Rows("a function"))?;
    // As in MySQL's strict mode, a division by zero or an invalid number is an error, whatever statement makes the call.
    let changes = std::mem::replace(&mut binder.settings.changes, function.dialect.is_mysql());
    let value = template::expr_of_tokens(tokens).and_then(|body| binder.expressions().value(&body));
    binder.settings.changes = changes;
    let waiting = binder.scopes.pop().map(|scope| scope.waiting).unwrap_or_default();
    // Only another argument can select the rows for which one fails.
    if checks.is_incomplete && function.parameters.len() > 1 && binder.namespace.has_hidden_scans(first_scan) {
        return Err(fallible_argument());
    }
    let value = checks.value(value?, !waiting.is_empty() && binder.namespace.has_hidden_scans(first_scan));
    Ok((converted(&mut binder.plans(), value, returns, &format!("the result of function {name}"))?, waiting))
}

fn table_body(
    binder: &mut Queries<'_, '_>,
    name: &str,
    function: &FunctionDefinition,
    given: Vec<Given>,
    tokens: &[TokenWithSpan],
) -> Result<Relation, SqlError> {
    let first_scan = binder.namespace.stored_scans.len();
    let checks = arguments::open_arguments(&mut binder.expressions(), name, function, given, tokens, Clause::Rows("FROM"))?;
    let relation = template::view_query(tokens).and_then(|query| binder.query(&query));
    binder.scopes.pop();
    if checks.is_incomplete && binder.namespace.has_hidden_scans(first_scan) {
        return Err(fallible_argument());
    }
    relation.map(|rows| Relation { plan: checks.rows(binder.namespace.guarded(binder.columns, rows.plan, first_scan)), ..rows })
}

impl Scopes {
    /// Whether one of the columns is the value of a window function or a set-returning function of the current query.
    fn computes_after_subqueries(&self, columns: &[ColumnId]) -> bool {
        self.last().is_some_and(|scope| {
            let mut fields = scope.windows.iter().map(|call| &call.field).chain(scope.generated.iter().map(|call| &call.field));
            fields.any(|field| columns.contains(&field.id))
        })
    }
}

/// The name, arguments and alias of a call in FROM, unless the function is built in.
fn call_in_from(factor: &TableFactor) -> Option<(&ObjectName, &[FunctionArg], Option<&TableAlias>)> {
    let (name, args, alias) = match factor {
        TableFactor::Table { name, args: Some(args), alias, .. } => (name, &args.args, alias),
        TableFactor::Function { name, args, alias, .. } => (name, args, alias),
        TableFactor::TableFunction { expr: Ast::Function(Call { name, args: FunctionArguments::List(list), .. }), alias } => {
            (name, &list.args, alias)
        }
        _ => return None,
    };
    let is_built_in = matches!(parts(name)?, (None, own) if super::table_functions::named(&folded(own)).is_some());
    (!is_built_in).then_some((name, &args[..], alias.as_ref()))
}

fn unreadable_argument(name: &str) -> SqlError {
    let message = format!(
        "a query in function '{name}' cannot read an argument with a volatile, window or set-returning function: \
         compute the argument in a subquery in FROM"
    );
    SqlError::new(message).because(Cause::NotSupported)
}

fn fallible_argument() -> SqlError {
    let message = "an argument that may fail requires SELECT on the tables of the function: compute it in a subquery in FROM";
    SqlError::new(message).because(Cause::NotSupported)
}

/// An error of a body, whose positions are not those of the statement.
fn within(key: &str, mut error: SqlError) -> SqlError {
    (error.message, error.location) = (format!("in function '{}': {}", shown_function(key), error.message), None);
    error
}
