//! Names of a query: what its FROM yields, and what its SELECT list calls its values.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::rc::Rc;

use sqlparser::ast::{Expr as Ast, Function, FunctionArguments, Ident, Query, WindowSpec};
use sqlparser::tokenizer::Location;
use stoa_error::Cause;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{AggregateCall, ColumnId, Expr, Field, JoinKind, Plan, SortKey};

use super::nested_operators::is_container;
use super::recursion::Rounds;
use super::row_markers::RowMarker;
use super::sql_functions::Arguments;
use super::wide_tables::{Lookup, WideTable};
use super::windows::Call;
use super::with::Named;
use super::{Expressions, Namespace, Settings};
use crate::SqlError;
use crate::dialect::SqlMode;
use crate::error::nearest;
use crate::search_path::SearchPath;
use crate::token::folded;

/// More columns than this are found by a map.
const FEW: usize = 32;
/// What each expansion of an alias adds to the size of a statement.
const ALIAS_SIZE: usize = 16;

/// A column that a FROM yields.
#[derive(Clone, Debug)]
pub(super) struct Visible {
    /// The database of that table, if it is not the session's.
    pub(super) database: Option<String>,
    /// The table that it can be qualified with.
    pub(super) table: Option<String>,
    pub(super) name: String,
    pub(super) value: Expr,
    /// Whether `*` stands for it too.
    pub(super) starred: bool,
    /// Whether it is found without its table: not where a common column of USING takes its place.
    pub(super) bare: bool,
}

impl Visible {
    /// Whether it is a column of `[database.]table`; `own`: that is the database of the session.
    pub(super) fn is_of(&self, table: &Ident, database: Option<&Ident>, own: bool) -> bool {
        let is_there = match (&self.database, database) {
            (_, None) => true,
            (Some(of), Some(database)) => matches(database, of),
            (None, Some(_)) => own,
        };
        is_there && self.table.as_ref().is_some_and(|of| matches(table, of))
    }
}

/// What a clause may have besides columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clause {
    /// The name of the clause, in which there are neither aggregates nor window functions.
    Rows(&'static str),
    /// HAVING: aggregates.
    Groups,
    /// The SELECT list, QUALIFY and ORDER BY: both.
    Items,
}

/// A subquery that waits to be joined with the rows that its expression is computed for.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    pub(super) kind: JoinKind,
    pub(super) plan: Plan,
    pub(super) on: Vec<(Expr, Expr)>,
    /// Whether it is an argument of an aggregate, so that rows need it and not groups.
    pub(super) of_rows: bool,
}

impl Waiting {
    /// The columns that it adds to the rows that it is joined with.
    pub(super) fn defines(&self) -> Vec<ColumnId> {
        let mark = if let JoinKind::LeftMark(mark) = &self.kind { Some(mark.id) } else { None };
        self.plan.fields().into_iter().map(|field| field.id).chain(mark).collect()
    }
}

/// A query that is being bound.
#[derive(Debug)]
pub(super) struct Scope {
    columns: Vec<Visible>,
    index: OnceCell<HashMap<String, Vec<usize>>>,
    /// Names that the SELECT list gives, which are found behind the columns.
    pub(super) aliases: Vec<(String, Expr)>,
    /// The same before their values are bound, for other items and WHERE: they are found behind all columns.
    pub(super) items: Vec<(Ident, Option<Ast>)>,
    /// Those that are found before the columns, outside of aggregates.
    pub(super) first_aliases: Vec<(String, Expr)>,
    /// The parameters of the enclosing lambdas, innermost first. They hide all other names.
    pub(super) lambda_parameters: Vec<(String, Expr)>,
    /// The arguments of the function whose body this scope begins. They hide all names but those of lambdas.
    pub(super) arguments: Arguments,
    pub(super) clause: Clause,
    /// Whether an item of the SELECT list that cannot be bound calls COLUMNS, and so stands for several.
    pub(super) meets_columns: bool,
    /// Whether the SELECT list has been bound.
    pub(super) after_items: bool,
    pub(super) aggregates: Vec<(Field, AggregateCall)>,
    pub(super) in_aggregate: bool,
    /// The order in which aggregates without an ORDER BY of their own collect the rows.
    pub(super) row_order: Vec<SortKey>,
    pub(super) windows: Vec<Call>,
    pub(super) named_windows: Vec<(String, WindowSpec)>,
    pub(super) waiting: Vec<Waiting>,
    /// What the SELECT list has of subqueries and functions that give rows, as they were written.
    pub(super) listed: Vec<(Ast, Expr)>,
    /// Subqueries of which several columns are assigned, with their values.
    pub(super) rows: Vec<(Query, Vec<Expr>)>,
    /// Functions of the SELECT list that give rows.
    pub(super) generated: Vec<stoa_plan::Generate>,
    /// Values of `grouping(x)`: the column and its arguments.
    pub(super) groupings: Vec<(Field, Vec<Expr>)>,
    /// Names of columns as they were written, for errors about groups.
    pub(super) mentioned: Vec<(ColumnId, Ident, String)>,
    /// The calls of volatile functions in the value that is being bound, by their place in the text.
    pub(super) volatile_calls: Vec<(Location, Expr)>,
    pub(super) row_markers: Vec<RowMarker>,
}

impl Scope {
    pub(super) fn new(columns: Vec<Visible>, clause: Clause) -> Scope {
        Scope {
            columns,
            index: OnceCell::new(),
            aliases: vec![],
            items: vec![],
            first_aliases: vec![],
            lambda_parameters: vec![],
            arguments: Arguments::default(),
            clause,
            meets_columns: false,
            after_items: false,
            aggregates: vec![],
            in_aggregate: false,
            row_order: vec![],
            windows: vec![],
            named_windows: vec![],
            waiting: vec![],
            listed: vec![],
            rows: vec![],
            generated: vec![],
            groupings: vec![],
            mentioned: vec![],
            volatile_calls: vec![],
            row_markers: vec![],
        }
    }

    pub(super) fn columns(&self) -> &[Visible] {
        &self.columns
    }

    /// Gives a column a new value for all that is bound from now on.
    pub(super) fn reassign(&mut self, old: &Expr, new: &Expr) {
        self.columns.iter_mut().filter(|column| column.value == *old).for_each(|column| column.value = new.clone());
        self.listed.clear();
    }

    /// The candidates that have a name. If `is_strict`, case does not decide between the columns of different tables.
    fn named<'s>(&'s self, name: &Ident, is_strict: bool, is_candidate: impl Fn(&Visible) -> bool) -> Vec<&'s Visible> {
        let is = |column: &&Visible| matches(name, &column.name) && is_candidate(column);
        let found: Vec<&Visible> = if self.columns.len() <= FEW {
            self.columns.iter().filter(is).collect()
        } else {
            let index = self.index.get_or_init(|| {
                let mut index: HashMap<String, Vec<usize>> = HashMap::new();
                for (at, column) in self.columns.iter().enumerate() {
                    index.entry(column.name.to_lowercase()).or_default().push(at);
                }
                index
            });
            let found = index.get(&name.value.to_lowercase());
            found.into_iter().flatten().map(|at| &self.columns[*at]).filter(is).collect()
        };
        if is_strict && found.iter().any(|column| column.table != found[0].table) {
            return found;
        }
        // Without quotes a name in lower case is meant, if several differ in case alone.
        let wanted = if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() };
        let exact: Vec<&Visible> = found.iter().copied().filter(|column| column.name == wanted).collect();
        if exact.is_empty() { found } else { exact }
    }
}

/// The value of a name among those that a SELECT list gives.
fn alias(name: &Ident, aliases: &[(String, Expr)]) -> Option<Expr> {
    let lower = name.value.to_lowercase();
    let is = |alias: &str| if name.quote_style == Some('"') { alias == name.value } else { alias.to_lowercase() == lower };
    aliases.iter().find(|(alias, _)| is(alias)).map(|(_, value)| value.clone())
}

/// Whether a name means a column or table. Only double quotes ask for the same case.
pub(super) fn matches(written: &Ident, name: &str) -> bool {
    if written.quote_style.is_some_and(|quote| quote != '`') {
        return written.value == name;
    }
    written.value.eq_ignore_ascii_case(name) || (!name.is_ascii() && written.value.to_lowercase() == name.to_lowercase())
}

fn missing_column(binder: &Expressions<'_, '_>, parts: &[Ident]) -> SqlError {
    // The reader of a stored view may have no privilege on its tables.
    let is_hidden = binder.namespace.search_path == SearchPath::StoredView && binder.namespace.has_hidden_scans(0);
    binder.scopes.missing(parts, &|column| !is_hidden && binder.columns.is_readable(&column.value))
}

impl Expressions<'_, '_> {
    /// The value of a name.
    pub(super) fn name(&mut self, parts: &[Ident]) -> Result<Expr, SqlError> {
        if let Some(value) = self.scopes.column_or_alias(parts, self.namespace, self.settings)? {
            return self.columns.check_readable(&value, parts).map(|()| value);
        }
        match (self.field_within(parts), parts) {
            (Err(missing), [name]) => self.item_named(name)?.ok_or(missing),
            (found, _) => found,
        }
    }

    /// The value of an item of the SELECT list whose name another item or WHERE reads. One that is another each time has no such name.
    fn item_named(&mut self, name: &Ident) -> Result<Option<Expr>, SqlError> {
        let Some(scope) = self.scopes.stack.last_mut() else { return Ok(None) };
        let at = scope.items.iter().position(|(alias, written)| written.is_some() && matches(name, &folded(alias)));
        let Some(at) = at else { return Ok(None) };
        // While it is bound it is not there: it may read a name that is its own.
        let written = scope.items[at].1.take();
        let value = written.as_ref().map(|written| self.expr(written)).transpose();
        self.scopes.current()?.items[at].1 = written;
        self.budget.charge(ALIAS_SIZE, self.columns)?;
        Ok(value?.filter(|value| !is_volatile(value)))
    }

    /// `s.a`, `t.s.a.b`: a field of a struct, map or document.
    fn field_within(&mut self, parts: &[Ident]) -> Result<Expr, SqlError> {
        // `s.a.b` is first what the column `a` of a table `s` has, then what a column `s` has.
        let whole = (1..parts.len().min(4)).rev().find_map(|length| {
            let (column, keys) = parts.split_at(length);
            let value = self
                .scopes
                .column_or_alias(column, self.namespace, self.settings)
                .ok()
                .flatten()
                .filter(|value| is_container(value) || self.columns.is_element(value))?;
            Some((value, keys))
        });
        let Some((mut value, keys)) = whole else {
            // The name of a table is its whole row.
            return match parts {
                [table] if !self.scopes.stack.is_empty() => {
                    let as_struct: fn(stoa_plan::DataType) -> bool =
                        if self.settings.native_types { |_| true } else { super::results::has_instant };
                    self.whole_row(table, as_struct)?.ok_or_else(|| missing_column(self, parts))
                }
                _ => Err(missing_column(self, parts)),
            };
        };
        self.columns.check_readable(&value, parts)?;
        for key in keys {
            value = self.functions().member(value, &key.value)?;
        }
        Ok(value)
    }

    /// The column that is meant by what the parser takes for a function without parentheses: `t.user`, and `user` where there is one.
    pub(super) fn column_not_call(&mut self, function: &Function) -> Option<Result<Expr, SqlError>> {
        let parts: Vec<Ident> = function.name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
        if !matches!(function.args, FunctionArguments::None) || function.over.is_some() {
            return None;
        }
        match &parts[..] {
            [name] if name.value.eq_ignore_ascii_case("user") => self.name(&parts).ok().map(Ok),
            [_] | [] => None,
            _ => Some(self.name(&parts)),
        }
    }
}

/// The names that the part of a statement that is being bound can see.
#[derive(Default)]
pub(super) struct Scopes {
    /// The queries around that part, the innermost last.
    pub(super) stack: Vec<Scope>,
    /// Whether that part is inside a FROM clause.
    pub(super) in_from: bool,
    /// Queries of WITH.
    pub(super) named: Vec<Named>,
    /// Recursive queries around that part.
    pub(super) rounds: Vec<Rounds>,
    /// Whether a query of WITH RECURSIVE is being bound.
    pub(super) in_recursive_with: bool,
    /// Subqueries that are values and read nothing around them, each with the number of CTEs that it saw and its value: equal ones run once.
    pub(super) values: Vec<(Query, usize, Expr)>,
    /// Where a subquery first names a column of a query around it.
    pub(super) outer_column: Option<Location>,
    /// The tables of the statement whose scans lack some columns.
    pub(super) wide_tables: HashMap<Lookup, Rc<WideTable>>,
}

impl Scopes {
    pub(super) fn push(&mut self, scope: Scope) {
        self.stack.push(scope);
    }

    pub(super) fn pop(&mut self) -> Option<Scope> {
        self.stack.pop()
    }

    pub(super) fn last(&self) -> Option<&Scope> {
        self.stack.last()
    }

    pub(super) fn depth(&self) -> usize {
        self.stack.len()
    }

    /// The query that is being bound.
    pub(super) fn current(&mut self) -> Result<&mut Scope, SqlError> {
        self.stack.last_mut().ok_or_else(|| SqlError::new("an expression outside of a query"))
    }

    /// The value of a column, or of an item of the SELECT list.
    fn column_or_alias(
        &mut self,
        parts: &[Ident],
        namespace: &mut Namespace<'_>,
        settings: &Settings<'_>,
    ) -> Result<Option<Expr>, SqlError> {
        let (database, table, name) = match parts {
            [name] if let Some(value) = self.read_argument(name, namespace.views) => return Ok(Some(value)),
            [name] => (None, None, name),
            [table, name] => (None, Some(table), name),
            [database, table, name] => (Some(database), Some(table), name),
            _ => return Ok(None),
        };
        let is_own = database.is_some_and(|database| namespace.own.is_some() || namespace.is_database(database, settings));
        for depth in (0..self.depth()).rev() {
            let scope = &self.stack[depth];
            if let Some(value) = alias(&parts[0], &scope.lambda_parameters) {
                // Further parts are fields of the parameter, if it has any.
                if table.is_none() || value.data_type().is_nested() {
                    return Ok(table.is_none().then_some(value));
                }
            }
            if table.is_none()
                && !scope.in_aggregate
                && let Some(value) = alias(name, &scope.first_aliases)
            {
                return Ok(Some(value));
            }
            let found = scope.named(name, settings.dialect.has(SqlMode::COLUMN_CASE), |column| match table {
                Some(table) => column.is_of(table, database, is_own),
                None => column.bare,
            });
            match found[..] {
                [column] => {
                    let (value, shown) = (column.value.clone(), shown(column));
                    if let (true, Some(database), Some(table)) = (is_own, database, table) {
                        let resolved = column.table.clone().unwrap_or_default();
                        namespace.note_own_database(database, table, &resolved)?;
                    }
                    if let Some(id) = value.as_column() {
                        self.stack[depth].mentioned.push((id, name.clone(), shown));
                    }
                    if depth + 1 < self.depth() {
                        self.outer_column.get_or_insert(name.span.start);
                    }
                    return Ok(Some(value));
                }
                [] => {}
                _ => {
                    let name = qualified(table, name);
                    let message = format!("column '{name}' is ambiguous: qualify it with a table name");
                    return Err(SqlError::at(message, parts[0].span.start).because(Cause::AmbiguousColumn));
                }
            }
            if table.is_none()
                && let Some(value) = alias(name, &scope.aliases)
            {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    fn missing(&self, parts: &[Ident], may_suggest: &dyn Fn(&Visible) -> bool) -> SqlError {
        let written = parts.iter().map(folded).collect::<Vec<_>>().join(".");
        let mut message = format!("column '{written}' does not exist");
        let name = parts.last().map(|name| name.value.as_str()).unwrap_or_default();
        let is_shown = |column: &&Visible| !stoa_plan::names::has_reserved_character(&column.name);
        let columns = || self.stack.iter().rev().flat_map(|scope| &scope.columns).filter(is_shown);
        let suggested = || columns().filter(|column| may_suggest(column));
        let omitted = || {
            self.wide_tables
                .iter()
                .filter(|((search_path, ..), _)| *search_path != SearchPath::StoredView)
                .flat_map(|(_, table)| table.names())
                .filter(|name| !stoa_plan::names::has_reserved_character(name))
        };
        let near = match parts {
            [.., table, _] => {
                let is_of = |column: &&Visible| column.table.as_ref().is_some_and(|of| matches(table, of));
                if columns().any(|column| is_of(&column)) {
                    nearest(
                        name,
                        suggested().filter(is_of).map(|column| column.name.as_str()).chain(omitted().filter(|own| *own != name)),
                    )
                } else {
                    message.push_str(&format!(": missing FROM entry for table '{}'", folded(table)));
                    nearest(&table.value, columns().filter_map(|column| column.table.as_deref()))
                }
            }
            _ => nearest(name, suggested().map(|column| column.name.as_str()).chain(omitted().filter(|own| *own != name))),
        };
        if let Some(near) = near {
            message.push_str(&format!("; did you mean '{near}'?"));
        }
        SqlError::at(message, parts[0].span.start).because(Cause::NoColumn)
    }
}

impl Namespace<'_> {
    /// Whether what stands before the name of a table is the database of the session.
    pub(super) fn is_database(&self, name: &Ident, settings: &Settings<'_>) -> bool {
        let own = self.database.clone().or_else(|| settings.session().database);
        own.is_some_and(|own| matches(name, &own)) || self.is_default_schema(name)
    }
}

/// `t.a`, or `a` of a table without a name.
pub(super) fn shown(column: &Visible) -> String {
    match &column.table {
        Some(table) => format!("{table}.{}", column.name),
        None => column.name.clone(),
    }
}

fn qualified(table: Option<&Ident>, name: &Ident) -> String {
    match table {
        Some(table) => format!("{}.{}", folded(table), folded(name)),
        None => folded(name),
    }
}
