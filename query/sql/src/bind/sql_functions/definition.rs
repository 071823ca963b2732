//! Checks a new function, with the privileges of its creator, and makes its stored text.

use stoa_admin::quote_identifier;
use stoa_error::{Cause, FailureKind};
use stoa_plan::names::TableName;
use stoa_plan::{Collation, DataType};

use super::{Given, absolute};
use crate::bind::scope::{Clause, Scope};
use crate::bind::view_text::Definition;
use crate::bind::{Binder, NoTables, column, null, template, zones};
use crate::search_path::SearchPath;
use crate::statement::function::{FunctionDefinition, function_name, shown_function};
use crate::token::on_deep_stack;
use crate::{Catalog, Dialect, SqlError};

/// No built-in function needs more arguments.
const MAX_REQUIRED_ARGUMENTS: usize = 7;

/// A function that may be stored.
#[derive(Debug)]
pub struct CheckedFunction {
    /// What the catalog stores.
    pub text: String,
    /// An error message for each call of a function that does not exist yet. As in MySQL, a dump may create it later.
    pub missing: Vec<String>,
}

/// What binding a body has found.
struct Checked {
    edits: Option<Definition>,
    /// Those of a table function.
    columns: Vec<(String, DataType)>,
    missing: Vec<String>,
}

/// Whether a name is that of a built-in function, in either dialect. Many are rules of the binder and in no table, so it is asked.
pub(super) fn is_built_in(name: &str) -> bool {
    let binds = |dialect: Dialect, arguments: usize| {
        let Some(call) = template::call_with_nulls(name, arguments, dialect) else { return false };
        let mut binder = Binder::new(&NoTables, dialect);
        binder.scopes.push(Scope::new(vec![], Clause::Items));
        !binder.queries().expressions().expr(&call).is_err_and(|error| error.cause == Cause::NoFunction)
    };
    let in_dialect = |dialect| (0..=MAX_REQUIRED_ARGUMENTS).any(|arguments| binds(dialect, arguments));
    // A new binder sets the zone of the thread.
    zones::within(None, || [Dialect::Stoa, Dialect::mysql("")].into_iter().any(in_dialect))
}

/// Binds the function that is to be stored under a key. Its strings get `collation`, unless they declare one.
///
/// # Errors
/// If a built-in function has its name, its body is invalid, or the session may not read what the body does.
pub fn check_function(
    key: &str,
    function: &FunctionDefinition,
    collation: Option<Collation>,
    catalog: &dyn Catalog,
) -> Result<CheckedFunction, SqlError> {
    let name = function_name(key).unwrap_or(key).to_lowercase();
    if is_built_in(&name) {
        return Err(SqlError::new(format!("'{name}' is a built-in function: choose another name")).because(Cause::NotSupported));
    }
    if template::reads_files(&function.body, function.dialect)? {
        return Err(SqlError::unsupported("a file in a function"));
    }
    // What is checked is what a call will read.
    let stored = |body: &str| {
        let native_types = function.native_types || catalog.native_types();
        let text = FunctionDefinition { body: body.to_owned(), native_types, ..function.clone() }.encode(collation);
        let function = FunctionDefinition::decode(&text)?;
        let checked = match checked(key, &function, catalog, false) {
            // A parameter may be where only a constant can, as in LIMIT.
            Err(error) if error.kind == FailureKind::User => checked(key, &function, catalog, true),
            checked => checked,
        };
        checked.map(|checked| (text, checked)).map_err(|error| SqlError { location: None, ..error })
    };
    let (_, first) = stored(&function.body)?;
    let edited = |with_stars: bool| {
        // A parameter would hide a column that has no table.
        let is_parameter =
            |column: &str| function.parameters.iter().any(|own| quote_identifier(&own.name).eq_ignore_ascii_case(column));
        let expands = |columns: &str| with_stars && !columns.split(", ").any(is_parameter);
        let body = first.edits.as_ref().and_then(|edits| edits.apply(&function.body, expands));
        stored(&body.ok_or_else(|| SqlError::new("list the columns of the function instead of *"))?)
    };
    // Where names are ambiguous the star stays.
    let expanded =
        function.returns.is_none().then(|| edited(true).ok()).flatten().filter(|(_, own)| own.columns == first.columns);
    let (text, Checked { missing, .. }) = expanded.map_or_else(|| edited(false), Ok)?;
    Ok(CheckedFunction { text, missing })
}

/// Binds a body with a column for each parameter, or else with a constant.
fn checked(key: &str, function: &FunctionDefinition, catalog: &dyn Catalog, with_constants: bool) -> Result<Checked, SqlError> {
    let (name, tokens) = (shown_function(key), template::view_tokens(&function.body, function.dialect)?);
    on_deep_stack(&tokens, || {
        let mut binder = Binder::new(catalog, function.dialect);
        (binder.settings.native_types, binder.variables.is_nested) = (function.native_types, true);
        binder.context.tokens = function.dialect.is_mysql().then(|| tokens.as_slice().into());
        (binder.namespace.definition, binder.namespace.search_path) = (Some(Definition::of_function()), SearchPath::NewView);
        binder.namespace.database = TableName::decode(key).database.map(str::to_owned);
        binder.namespace.functions.open.push(absolute(key, &binder.settings));
        binder.namespace.functions.missing = function.signature_dialect.is_mysql().then(Vec::new);
        let (mut queries, mut given) = (binder.queries(), vec![]);
        for parameter in &function.parameters {
            super::arguments::default_argument(&mut queries.expressions(), parameter)?;
            let field = queries.columns.field(&parameter.name, parameter.ty.ty, true);
            given.push(Given::new(if with_constants { sample(field.ty) } else { column(&field) }));
        }
        let columns = match &function.returns {
            Some(returns) => super::scalar_body(&mut queries, &name, (function, returns), given, &tokens).map(|_| vec![])?,
            None => super::table_body(&mut queries, &name, function, given, &tokens)?.columns,
        };
        let columns = columns.into_iter().map(|field| (field.name, field.ty)).collect();
        Ok(Checked {
            edits: binder.namespace.definition,
            columns,
            missing: binder.namespace.functions.missing.unwrap_or_default(),
        })
    })
}

/// A constant for a parameter of a type.
fn sample(ty: DataType) -> stoa_plan::Expr {
    if ty.is_integer() { crate::bind::integer(1) } else { null(ty) }
}
