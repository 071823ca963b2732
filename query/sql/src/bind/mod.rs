//! The binder: from a parsed statement to a plan. Names, types and meanings end here.
//!
//! A table gets the ids of its columns when it is bound, and from there nothing compares names. A subquery that reads columns of the
//! query around it names them as they are: it becomes the right side of a join that depends on its left one, and `stoa_plan::unnest`
//! makes a plain join of that.
//!
//! Clauses are bound in logical order: FROM, WHERE, GROUP BY, windows, SELECT, ORDER BY. A `Scope` holds the names of a query and
//! collects its aggregates, window functions and subqueries. Only a PIVOT without a value list reads rows during binding, through
//! `Catalog::texts`.
//!
//! A `Binder` owns the state of a statement: `Settings`, `Columns`, `Scopes`, `Namespace`, `Subplans` and `Budget`. The types in `layers`
//! borrow parts of it and do the work. A file covers one feature of SQL, and has an `impl` block for each layer that the feature needs.

mod access;
mod aggregates;
mod array_sizes;
mod array_subqueries;
mod arrays;
mod asof;
mod assignment;
mod budget;
mod calls;
mod cases;
mod changes;

mod coercibility;
mod collations;
mod column_privileges;
mod columns;
mod common_type;
mod comparison;
mod composite_aggregates;
mod constructors;
mod conversion;
mod defined;
mod definitions;
mod dependencies;
mod distinct_on;
mod elements;
mod expression;
mod external;
mod fields;
mod formats;
mod from;
mod grouping;
mod hidden_rows;
mod intervals;
mod join;
mod json;
mod json_table;
pub(crate) mod keys;
mod lambdas;
mod layers;
mod lifting;
mod lineage;
mod listing;
mod literals;
mod locking;
mod mysql;
mod namesakes;
mod namespace;
mod nested_operators;
mod nodes;
mod nullability;
mod numbered;
mod numbers;
mod operators;
mod order;
mod overloads;
mod pivot;
mod query;
mod records;
mod recursion;
mod repeated;
mod reshaped;
mod results;
mod row_markers;
pub(crate) mod row_policies;
mod row_query;
mod rows;
mod scope;
mod search_path;
mod select;
mod sequences;
mod series;
mod session;
mod set_operations;
mod settings;
mod sharing;
mod shorthand;
mod special_calls;
mod spelling;
mod spelling_reference;
mod sql_functions;
mod stored;
pub(crate) mod stored_defaults;
mod string_constants;
mod subplans;
mod subqueries;
mod summary;
mod table_functions;
mod template;
mod user_variables;
mod view_text;
mod volatile;
mod wanted;
mod wide_decimals;
mod wide_tables;
mod wildcards;
mod windows;
mod with;
mod zipped;
mod zones;

use sqlparser::ast::{Expr as Written, Query as Ast, Spanned};
use sqlparser::tokenizer::Location;
use stoa_error::Cause;
use stoa_plan::{DataType, Expr, Field, Literal, Plan, Query, Value};

use crate::statement::ROW_COLUMN;
use budget::Budget;
use changes::own_table::OwnTable;
pub use changes::{
    BoundMerge, BoundPipeline, BoundStream, CHANGED, DUPLICATES, PipelineField, StepKind, bind_delete, bind_duplicate_update,
    bind_insert, bind_merge_steps, bind_pipeline, bind_stream, bind_table_rows, bind_update,
};
pub(crate) use changes::{deleted_rows, updated_rows};
use columns::Columns;
use layers::{Aggregates, Calls, Conversions, Expressions, Functions, Lifter, Plans, Queries, QueryContext};
use lifting::Lifting;
use namespace::Namespace;
use nodes::{boolean, column, extended, filter, integer, null, project, single_row};
use scope::{Scope, Scopes};
use settings::Settings;
use subplans::Subplans;

pub use definitions::{DEFINED, Defined};
pub(crate) use lineage::client_result;
pub use lineage::{Lineage, ResultColumn, bind_result};
pub use listing::Listing;

pub use external::external_type;
pub use locking::{LockWait, LockingQuery, bind_locking};
pub use results::bind_export;
pub use row_query::{ColumnReference, RowQuery, RowScope, RowSelection, RowValue, column_references};
pub use sharing::{Sharing, literal_bytes};

pub use spelling_reference::{SPELLINGS, Spelling};
pub use sql_functions::{CheckedFunction, calls_sql_function, check_function, function_misfit};
pub use view_text::{bind_stored_view, bind_view, check_stored_view, relocatable_view_text, temporary_view_text, view_text};

use crate::parse::clauses;
use crate::rewrite::exclusions::EXCLUDE;
use crate::syntax::name_of;
use crate::{Catalog, Dialect, QueryText, SqlError, TableInfo};

/// Binds a query: its columns and tables are found in `catalog`, everything is typed, subqueries are joins and the result is a plan in the
/// order in which the query was written (the optimizer of `stoa-plan` orders the joins).
///
/// # Errors
/// What is wrong with the query, with the place where it is known.
pub fn bind_query(query: &QueryText, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    Ok(bind_query_once(query, catalog)?.0)
}

/// As [`bind_query`], and whether the plan can be cached while the catalog is the same: no function in it depends on the time of
/// the query.
///
/// # Errors
/// As [`bind_query`].
pub fn bind_query_once(query: &QueryText, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
    bind_as(query, catalog, Instants::Shown)
}

/// As [`bind_query`], for rows that a table is made of: its columns that are points in time stay that. With it, whether each column has arrays.
///
/// # Errors
/// As [`bind_query`].
pub fn bind_table_query(query: &QueryText, catalog: &dyn Catalog) -> Result<(Query, Vec<bool>), SqlError> {
    query.bound(|| {
        let tree = query.tree()?;
        let mut binder = Binder::of(query, catalog);
        binder.settings.stores_result = true;
        let relation = binder.queries().query(&tree)?;
        let relation = binder.plans().shown(relation, Instants::OfColumns)?;
        let arrays = relation.columns.iter().map(|column| column.ty == DataType::JsonArray).collect();
        Ok((binder.finish(relation)?.0, arrays))
    })
}

/// As [`bind_query`], for the types that DESCRIBE shows.
///
/// # Errors
/// As [`bind_query`].
pub fn describe_query(query: &QueryText, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    Ok(bind_as(query, catalog, Instants::Described)?.0)
}

/// As [`bind_query_once`], for rows that are written into a table.
pub(crate) fn bind_stored(query: &QueryText, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
    bind_as(query, catalog, Instants::Kept)
}

fn bind_as(query: &QueryText, catalog: &dyn Catalog, instants: Instants) -> Result<(Query, bool), SqlError> {
    query.bound(|| {
        let tree = query.tree()?;
        Binder::of(query, catalog).bind(&tree, instants)
    })
}

/// What becomes of points in time among the columns of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Instants {
    /// They are shown as clocks of the session show them.
    Shown,
    /// The same for DESCRIBE, which tells UUID from TEXT.
    Described,
    /// They stay as they are, in the columns of CREATE TABLE AS.
    OfColumns,
    /// All stay as they are.
    Kept,
}

/// The value of an expression without columns in a column of a type; `None` if it is no constant. Only a TIMESTAMPTZ may depend on the
/// time zone, and is read in UTC.
pub(crate) fn constant(expr: &Written, ty: DataType, dialect: Dialect) -> Result<Option<Value>, SqlError> {
    let in_zone = |zone| {
        let mut binder = Binder::new(&NoTables, dialect);
        zones::begin(zone);
        binder.settings.changes = true;
        binder.scopes.push(Scope::new(vec![], scope::Clause::Rows("a DEFAULT")));
        let value = binder.queries().expressions().value(expr)?;
        if !binder.settings.is_immutable() || !matches!(value, Expr::Literal(_)) {
            return Ok(None);
        }
        let assigned = binder.conversions().assigned(value.clone(), ty);
        Ok::<_, SqlError>(match assigned.map_err(|error| binder.conversions().as_misfit(error, &value, ty))? {
            Expr::Literal(literal) => Some(literal.value),
            _ => None,
        })
    };
    // At any instant, one of these has another date than UTC.
    let elsewhere = [-12, 12].map(|hours| in_zone(crate::Zone::Offset(hours * 3600 + 60)).ok().flatten());
    let is_zoned = ty.contains(&|ty| ty == DataType::Instant);
    let is_everywhere = |value: &Value| elsewhere.iter().flatten().all(|other| value.is_identical(other));
    Ok(in_zone(crate::Zone::UTC)?.filter(|value| is_zoned || is_everywhere(value)))
}

/// A constant reads no tables.
pub(crate) struct NoTables;

impl Catalog for NoTables {
    /// Any value will do: an expression with a variable is not a constant until the session has inlined it.
    fn variable(&self, _variable: &crate::Variable) -> Result<Literal, SqlError> {
        Ok(Literal { ty: DataType::Null, value: Value::Null })
    }

    fn table(&self, _name: &str) -> Option<TableInfo> {
        None
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn refuses_functions(&self) -> Option<&'static str> {
        Some("a default, generated column, constraint or index")
    }

    fn names(&self) -> Vec<String> {
        vec![]
    }
}

/// Rows, and what their columns are called.
pub(crate) struct Relation {
    pub(crate) plan: Plan,
    /// In order; one may be there twice, and the plan may have others besides.
    pub(crate) columns: Vec<Field>,
}

/// Owns the state of one statement, and lends it to the [`layers`].
struct Binder<'a> {
    settings: Settings<'a>,
    columns: Columns,
    budget: Budget<'a>,
    subplans: Subplans,
    scopes: Scopes,
    namespace: Namespace<'a>,
    /// Present if constants may become parameters of the plan.
    lifting: Option<Lifting>,
    variables: user_variables::Assignments,
    context: QueryContext,
}

impl<'a> Binder<'a> {
    /// For a text.
    fn of(text: &QueryText, catalog: &'a dyn Catalog) -> Binder<'a> {
        let mut binder = Binder::new(catalog, text.dialect());
        binder.context.tokens = text.dialect().is_mysql().then(|| text.tokens().into());
        binder.begin_text(text);
        binder
    }

    /// Lets the literals of a text become parameters, if it is the statement that the catalog has them for.
    fn begin_text(&mut self, text: &QueryText) {
        if let Some(parameters) = &text.parameters {
            self.lifting = Some(Lifting::of(parameters));
        }
        if let Some(lifting) = self.lifting.as_mut().filter(|_| text.shape().is_some()) {
            lifting.begin_text(self.settings.changes);
        }
    }

    fn new(catalog: &'a dyn Catalog, dialect: Dialect) -> Binder<'a> {
        Binder {
            settings: Settings::new(catalog, dialect),
            columns: Columns::default(),
            budget: Budget::new(catalog),
            subplans: Subplans::default(),
            scopes: Scopes::default(),
            namespace: Namespace::new(catalog),
            lifting: catalog.parameters().map(Lifting::of),
            variables: user_variables::Assignments::default(),
            context: QueryContext::default(),
        }
    }

    fn with_table(catalog: &'a dyn Catalog, dialect: Dialect, table: OwnTable) -> Binder<'a> {
        let mut binder = Binder::new(catalog, dialect);
        binder.namespace.own = Some(table);
        binder
    }

    fn queries(&mut self) -> Queries<'_, 'a> {
        let Binder { settings, columns, budget, subplans, scopes, namespace, lifting, variables, context } = self;
        Queries { settings, columns, budget, subplans, scopes, namespace, lifting, variables, context }
    }

    fn plans(&mut self) -> Plans<'_, 'a> {
        let Binder { settings, columns, budget, subplans, .. } = self;
        Plans { settings, columns, budget, subplans }
    }

    fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: &self.settings, columns: &self.columns }
    }

    /// A whole query, and whether its plan can be kept.
    fn bind(mut self, query: &Ast, instants: Instants) -> Result<(Query, bool), SqlError> {
        let relation = self.queries().query(query)?;
        let relation = self.plans().shown(relation, instants)?;
        self.finish(relation)
    }

    /// The plan of the statement.
    fn finish(self, relation: Relation) -> Result<(Query, bool), SqlError> {
        let depth = self.subplans.plans.iter().map(|subplan| subplan.plan.depth()).fold(relation.plan.depth(), usize::max);
        stoa_plan::stack::with_depth(depth, || self.run_passes(relation))
    }

    fn run_passes(mut self, mut relation: Relation) -> Result<(Query, bool), SqlError> {
        self.budget.charge(0, &self.columns)?;
        let mut plans = self.plans();
        plans.cast_native_columns(&mut relation.plan);
        plans.evaluate_calls_once(&mut relation.plan)?;
        let mut query = Query { subplans: self.subplans.plans, root: relation.plan, output: relation.columns };
        wide_decimals::compare_as_numbers(&mut query, &self.columns);
        stoa_plan::internal::evaluate_copies_once(&mut query).map_err(SqlError::unsupported)?;
        stoa_plan::internal::guard_subqueries(&mut query);
        hidden_rows::settle_barriers(&mut query, self.columns.has_hidden_rows);
        let place = self.scopes.outer_column.unwrap_or_else(Location::empty);
        let query = stoa_plan::unnest::unnest(query);
        let query = query.map_err(|error| SqlError::at(error.to_string(), place).because(Cause::NotSupported))?;
        let mut query = stored::stored(query);
        if let Some(lifting) = self.lifting {
            lifting.finish(&mut query, self.columns.stored.len());
        }
        Ok((query, self.settings.is_immutable()))
    }
}

/// An error that has a place: its own, or where the expression is.
fn placed(mut error: SqlError, part: &impl Spanned) -> SqlError {
    if error.location.is_none() {
        let start = part.span().start;
        error.location = (start.line > 0).then(|| start.into());
    }
    error
}
