//! The binder: from a parsed statement to a plan. Names, types and meanings end here.
//!
//! A table gets the ids of its columns when it is bound, and from there nothing compares names. A subquery that reads columns of the
//! query around it names them as they are: it becomes the right side of a join that depends on its left one, and `stoa_plan::unnest`
//! makes a plain join of that.
//!
//! Clauses are bound in logical order: FROM, WHERE, GROUP BY, windows, SELECT, ORDER BY. A `Scope` holds the names of a query and
//! collects its aggregates, window functions and subqueries. Only a PIVOT without a value list reads rows during binding, through
//! `Catalog::texts`.

mod access;
mod aggregates;
mod array_sizes;
mod array_subqueries;
mod arrays;
mod asof;
mod budget;
mod calls;
mod cases;
mod changes;
pub(crate) mod clauses;
mod coercibility;
mod collations;
mod common_type;
mod composite_aggregates;
mod conditional_subqueries;
mod constructors;
mod conversion;
mod defined;
mod definitions;
mod dependencies;
mod elements;
mod expression;
mod external;
mod fields;
mod formats;
mod from;
mod grouping;
mod intervals;
mod join;
mod json;
mod json_table;
pub(crate) mod keys;
mod lambdas;
mod lineage;
mod listing;
mod literals;
mod locking;
mod mysql;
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
mod reshaped;
mod results;
mod row_markers;
mod row_query;
pub(crate) mod rows;
mod scope;
pub(crate) mod search_path;
mod select;
mod sequences;
mod series;
mod session;
mod set_operations;
mod sharing;
mod shorthand;
mod special_calls;
mod spelling;
mod spelling_reference;
mod stored;
pub(crate) mod stored_defaults;
mod string_constants;
mod subqueries;
mod summary;
mod table_functions;
mod template;
mod user_variables;
mod view_text;
mod volatile;
mod wanted;
mod wildcards;
mod windows;
mod with;
mod zipped;
mod zones;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use sqlparser::ast::{Expr as Written, Ident, Query as Ast, Spanned, TableFactor};
use sqlparser::tokenizer::{Location, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Node, ParameterId, Plan, Query, Subplan, SubplanKind, Value};

pub(crate) use changes::ROW_COLUMN;
pub use changes::{
    BoundMerge, BoundPipeline, CHANGED, DUPLICATES, ON_UPDATE, PipelineField, StepKind, bind_delete, bind_duplicate_update,
    bind_insert, bind_merge_steps, bind_pipeline, bind_shared_delete, bind_shared_update, bind_update,
};
use nodes::{boolean, column, extended, filter, integer, null, project, single_row};
use recursion::Rounds;
use scope::Scope;
use search_path::SearchPath;
use sharing::Lifting;
use with::Named;

pub use definitions::{DEFINED, Defined};
pub use lineage::{Lineage, ResultColumn, bind_result};
pub use listing::Listing;
pub(crate) use literals::bytes;
pub use locking::{LockWait, LockingQuery, bind_locking};
pub use row_query::{ColumnReference, RowQuery, RowScope, RowSelection, RowValue, column_references};
pub use sharing::Sharing;
pub(crate) use sharing::number;
pub(crate) use spelling::call;
pub use spelling_reference::{SPELLINGS, Spelling};
pub use view_text::{bind_stored_view, bind_view, check_stored_view, relocatable_view_text, temporary_view_text, view_text};

use crate::{Catalog, Dialect, QueryText, Shape, SqlError, TableInfo, Wanted};

/// An EXCLUDE of a window's frame, among its PARTITION BY keys: the parser does not know it.
pub(crate) const EXCLUDE: &str = "exclude ";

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
        let relation = binder.query(&tree)?;
        let relation = binder.shown(relation, Instants::OfColumns)?;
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

/// As [`bind_query_once`], for all texts of a shape: the query has parameters in the place of literals, and [`Sharing`] their values. `text`
/// has the shape and is the query.
///
/// # Errors
/// As [`bind_query`].
pub fn bind_shared(
    query: &QueryText,
    catalog: &dyn Catalog,
    shape: &Shape,
    text: &str,
) -> Result<(Query, bool, Sharing), SqlError> {
    bind_shared_result(query, catalog, shape, text).map(|(query, timeless, sharing, _)| (query, timeless, sharing))
}

/// As [`bind_shared`], with the columns of [`bind_result`].
///
/// # Errors
/// As [`bind_query`].
pub fn bind_shared_result(
    query: &QueryText,
    catalog: &dyn Catalog,
    shape: &Shape,
    text: &str,
) -> Result<(Query, bool, Sharing, Vec<ResultColumn>), SqlError> {
    query.bound(|| {
        let mut binder = Binder::of(query, catalog);
        binder.lifting = Lifting::new(shape, text);
        let tree = query.tree()?;
        let (relation, columns) = binder.client_result(&tree)?;
        let (lifting, scans) = (binder.lifting.take(), binder.stored.len());
        let (query, timeless) = binder.finish(relation)?;
        let (query, sharing) = match lifting {
            Some(lifting) => lifting.without_column_names(&*tree).finish(query, scans, shape),
            None => (query, Sharing::only(shape)),
        };
        Ok((query, timeless, sharing, columns))
    })
}

/// What becomes of points in time among the columns of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Instants {
    /// They are shown as clocks of the session show them.
    Shown,
    /// The same for DESCRIBE, which tells UUID from TEXT.
    Described,
    /// So are those that are computed; columns of tables stay as they are.
    OfColumns,
    /// All stay as they are.
    Kept,
}

/// The value of an expression without columns, as one of the type; `None` if it is no constant.
pub(crate) fn constant(expr: &Written, ty: DataType, dialect: Dialect) -> Result<Option<Value>, SqlError> {
    let mut binder = Binder::new(&NoTables, dialect);
    binder.changes = true;
    binder.scopes.push(Scope::new(vec![], scope::Clause::Rows("a DEFAULT")));
    let value = binder.value(expr)?;
    if !binder.timeless || !matches!(value, Expr::Literal(_)) {
        return Ok(None);
    }
    Ok(match binder.stored(value, ty, false)? {
        Expr::Literal(literal) => Some(literal.value),
        _ => None,
    })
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

    fn names(&self) -> Vec<String> {
        vec![]
    }
}

/// What columns of a table are called by.
pub(crate) fn name_of(factor: &TableFactor) -> Option<Ident> {
    match factor {
        TableFactor::Table { alias: Some(alias), .. } | TableFactor::Derived { alias: Some(alias), .. } => {
            Some(alias.name.clone())
        }
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

/// Rows, and what their columns are called.
pub(crate) struct Relation {
    pub(crate) plan: Plan,
    /// In order; one may be there twice, and the plan may have others besides.
    pub(crate) columns: Vec<Field>,
}

/// A table that only one statement has.
pub(crate) struct OwnTable {
    /// The name by which the statement knows it.
    pub(crate) name: String,
    pub(crate) info: TableInfo,
    /// Whether its last column is the address of the row.
    pub(crate) addressed: bool,
}

/// What the parts of one statement share.
pub(crate) struct Binder<'a> {
    catalog: &'a dyn Catalog,
    /// The dialect of what is bound.
    dialect: Dialect,
    /// See [`Binder::native_types`].
    native_types: bool,
    /// Whether the statement changes rows.
    changes: bool,
    /// The tokens of the statement, if its columns are called as it was written.
    tokens: Option<Arc<[TokenWithSpan]>>,
    /// The ids of columns that are read from tables, a range for each table.
    stored: Vec<Range<u32>>,
    /// The SERIES TIMESTAMP columns among them.
    series: Vec<ColumnId>,
    lineages: lineage::Lineages,
    /// Literals of the text that may become parameters of the plan.
    lifting: Option<Lifting>,
    /// The scanned columns that have a default.
    defaults: HashMap<ColumnId, crate::TableColumn>,
    /// Unique keys of tables that are read, each with all columns of its table.
    unique_keys: Vec<(Vec<ColumnId>, Vec<ColumnId>)>,
    /// Columns that derive from elements, while `native_types` is off.
    origins: HashMap<ColumnId, elements::Origin>,
    /// Columns that have more digits behind the point than MySQL shows, and how many it shows.
    quotients: HashMap<ColumnId, i8>,
    /// The fractional seconds precision of temporal columns.
    precisions: HashMap<ColumnId, u8>,
    /// Columns of files and DataFrames whose type may lose information, with the type that does not.
    exact_types: HashMap<ColumnId, DataType>,
    /// Where a subquery first names a column of a query around it.
    outer_column: Option<Location>,
    /// When the statement began, in microseconds since 1970.
    now: i64,
    /// By id: type, and whether there may be NULLs.
    columns: Vec<(DataType, bool)>,
    subplans: Vec<Subplan>,
    /// By id: whether the value may be NULL.
    parameters: Vec<bool>,
    /// Numbers of shared subplans and recursive queries.
    shared: u32,
    /// Whether the plan is the same whenever the statement is bound.
    timeless: bool,
    own: Option<OwnTable>,
    /// The queries around the part that is bound, the innermost last.
    scopes: Vec<Scope>,
    /// Queries of WITH.
    named: Vec<Named>,
    /// Subqueries that are values and read nothing around them, each with its value: equal ones run once.
    values: Vec<(Ast, usize, Expr)>,
    /// Recursive queries around the part that is bound.
    rounds: Vec<Rounds>,
    /// Whether a query of WITH RECURSIVE is being bound.
    in_recursive_with: bool,
    views: u32,
    budget: budget::Budget,
    variables: user_variables::Assignments,
    search_path: SearchPath,
    /// What WHERE demands of the table that is all of the FROM that is bound.
    wanted: Wanted,
    /// The database of the view that is bound, if that is another one than the session's.
    database: Option<String>,
    /// The edits to the text of a view that is being defined.
    definition: Option<view_text::Definition>,
    /// The tables that FOR UPDATE may cover, while the FROM of a locking query is bound.
    from_tables: Option<Vec<locking::FromTable>>,
    /// The record that an expression of a pipeline reads.
    record: Option<Box<records::Record>>,
}

impl<'a> Binder<'a> {
    /// For a text.
    fn of(text: &QueryText, catalog: &'a dyn Catalog) -> Binder<'a> {
        let mut binder = Binder::new(catalog, text.dialect());
        binder.tokens = binder.dialect.is_mysql().then(|| text.tokens().into());
        binder
    }

    pub(crate) fn new(catalog: &'a dyn Catalog, dialect: Dialect) -> Binder<'a> {
        zones::begin(catalog.session().zone);
        Binder {
            catalog,
            dialect,
            native_types: catalog.native_types(),
            changes: false,
            tokens: None,
            stored: vec![],
            series: vec![],
            lineages: lineage::Lineages::default(),
            lifting: None,
            defaults: HashMap::new(),
            unique_keys: vec![],
            origins: HashMap::new(),
            quotients: HashMap::new(),
            precisions: HashMap::new(),
            exact_types: HashMap::new(),
            outer_column: None,
            now: catalog.timestamp().unwrap_or_else(|| chrono::Utc::now().timestamp_micros()),
            columns: vec![],
            subplans: vec![],
            parameters: vec![],
            shared: 0,
            timeless: true,
            own: None,
            scopes: vec![],
            named: vec![],
            values: vec![],
            rounds: vec![],
            in_recursive_with: false,
            views: 0,
            budget: budget::Budget::default(),
            variables: user_variables::Assignments::default(),
            search_path: SearchPath::Session,
            wanted: Wanted::default(),
            database: None,
            definition: None,
            from_tables: None,
            record: None,
        }
    }

    /// The `native_types` setting of the session, or of the view or stored expression that is being bound.
    pub(crate) fn native_types(&self) -> bool {
        self.native_types
    }

    pub(crate) fn with_table(catalog: &'a dyn Catalog, dialect: Dialect, table: OwnTable) -> Binder<'a> {
        Binder { own: Some(table), ..Binder::new(catalog, dialect) }
    }

    /// A whole query, and whether its plan can be kept.
    pub(crate) fn bind(mut self, query: &Ast, instants: Instants) -> Result<(Query, bool), SqlError> {
        let relation = self.query(query)?;
        let relation = self.shown(relation, instants)?;
        self.finish(relation)
    }

    /// The plan of the statement.
    pub(crate) fn finish(self, relation: Relation) -> Result<(Query, bool), SqlError> {
        let depth = self.subplans.iter().map(|subplan| subplan.plan.depth()).fold(relation.plan.depth(), usize::max);
        stoa_plan::stack::with_depth(depth, || self.run_passes(relation))
    }

    fn run_passes(mut self, mut relation: Relation) -> Result<(Query, bool), SqlError> {
        self.charge(0)?;
        self.cast_native_columns(&mut relation.plan);
        self.evaluate_calls_once(&mut relation.plan);
        self.defer_row_checks(&mut relation.plan);
        let mut query = Query { subplans: self.subplans, root: relation.plan, output: relation.columns };
        stoa_plan::barrier::remove_unneeded(&mut query);
        let place = self.outer_column.unwrap_or_else(Location::empty);
        let query = stoa_plan::unnest::unnest(query);
        let query = query.map_err(|error| SqlError::at(error.to_string(), place).because(Cause::NotSupported))?;
        Ok((stored::stored(query), self.timeless))
    }

    fn field(&mut self, name: impl Into<String>, ty: DataType, nullable: bool) -> Field {
        let id = ColumnId(u32::try_from(self.columns.len()).unwrap_or(u32::MAX));
        self.columns.push((ty, nullable));
        Field { id, name: name.into(), ty, nullable }
    }

    /// A parameter that holds the only value of a plan.
    fn parameter(&mut self, plan: Plan, value: &Field) -> Expr {
        let id = ParameterId(u32::try_from(self.parameters.len()).unwrap_or(u32::MAX));
        self.parameters.push(self.columns[value.id.0 as usize].1 || !has_one_row(&plan));
        // Its rows are that value and nothing else.
        let plan = match plan.fields().len() {
            1 => plan,
            _ => project(plan, vec![(value.clone(), column(value))]),
        };
        self.subplans.push(Subplan { kind: SubplanKind::Scalar(id), plan });
        Expr::Parameter(id, value.ty)
    }
}

/// Whether a plan has exactly one row.
fn has_one_row(plan: &Plan) -> bool {
    match &plan.node {
        Node::Project { input, .. } => has_one_row(input),
        Node::Aggregate(aggregate) => aggregate.keys.is_empty() && aggregate.grouping_sets.is_empty(),
        Node::Values(values) => values.rows.len() == 1,
        _ => false,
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
