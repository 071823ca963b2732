//! Tables of a FROM.

use sqlparser::ast::{
    Expr as Ast, FunctionArguments, Ident, ObjectName, Query, Spanned, TableAlias, TableFactor, TableWithJoins,
};
use stoa_error::Cause;
use stoa_plan::names::{shown, without_tags};
use stoa_plan::{DataType, Expr, Field, JoinKind, Literal, Node, Plan, ROW_ADDRESS, ScanColumn, Values};

use super::join::Joined;
use super::scope::{Clause, Scope, Visible};
use super::with::renamed;
use super::{Namespace, Queries, Relation, clauses, column, extended, single_row, summary, table_functions};
use crate::error::nearest;
use crate::search_path::SearchPath;
use crate::token::folded;
use crate::{SqlError, SystemTable, TableInfo};

/// More tables than this in one FROM are refused.
const MAX_TABLES: usize = 500;
/// What a table counts as in the size of a statement.
const TABLE_SIZE: usize = 16;

/// What an item of FROM yields.
pub(super) struct Source {
    pub(super) plan: Plan,
    pub(super) columns: Vec<Visible>,
}

impl Source {
    /// One row without columns.
    pub(super) fn nothing() -> Source {
        Source { plan: single_row(), columns: vec![] }
    }
}

/// The columns of a relation under a name.
pub(super) fn visible(relation: &Relation, table: Option<&str>) -> Vec<Visible> {
    let one = |field: &Field| Visible {
        database: None,
        table: table.map(str::to_owned),
        name: field.name.clone(),
        value: column(field),
        starred: true,
        bare: true,
    };
    relation.columns.iter().map(one).collect()
}

impl Queries<'_, '_> {
    pub(super) fn from(&mut self, tables: &[TableWithJoins]) -> Result<Source, SqlError> {
        if tables.len() > MAX_TABLES {
            return Err(SqlError::at(format!("more than {MAX_TABLES} tables in one FROM"), tables[0].span().start));
        }
        let mut source: Option<Source> = None;
        let in_from = std::mem::replace(&mut self.scopes.in_from, true);
        for table in tables {
            source = Some(self.joined(table, source).map_err(|error| super::placed(error, &table.relation))?);
        }
        self.scopes.in_from = in_from;
        Ok(source.unwrap_or_else(Source::nothing))
    }

    /// One item of FROM with its joins, beside what stands to its left.
    fn joined(&mut self, table: &TableWithJoins, left: Option<Source>) -> Result<Source, SqlError> {
        let reshaped = self.reshaped(table)?;
        let table = reshaped.as_ref().unwrap_or(table);
        let mut source = match left {
            Some(left) if table.joins.is_empty() => return self.beside(left, &table.relation, &Joined::cross()),
            // Joins bind closer than commas: only functions and LATERAL queries see the tables before the comma.
            Some(left) => {
                let right = self.item_after(&left, table)?;
                return self.join(left, right, &Joined::cross());
            }
            None => self.factor(&table.relation)?,
        };
        for join in &table.joins {
            let how = Joined::of(&join.join_operator).map_err(|error| super::placed(error, &join.relation))?;
            let joined = self.bounded_plan(|source: &Source| &source.plan, |binder| binder.beside(source, &join.relation, &how));
            source = joined.map_err(|error| super::placed(error, &join.relation))?;
        }
        Ok(source)
    }

    /// An item of FROM whose functions and LATERAL queries may read `left`.
    pub(super) fn item_after(&mut self, left: &Source, table: &TableWithJoins) -> Result<Source, SqlError> {
        if !is_lateral(table) {
            return self.joined(table, None);
        }
        self.scopes.push(Scope::new(left.columns.clone(), Clause::Rows("FROM")));
        let item = self.joined(table, None);
        self.scopes.pop();
        item
    }

    /// A join with a table that may read those to its left.
    fn beside(&mut self, left: Source, right: &TableFactor, how: &Joined<'_>) -> Result<Source, SqlError> {
        if let Some(rows) = super::sql_functions::inline_table(self, right, &left.columns)? {
            return self.join(left, rows, how);
        }
        if let Some((call, numbered, alias)) = function(right)? {
            return self.beside_function(left, &call, numbered, alias, how, right);
        }
        if let TableFactor::Derived { lateral: true, subquery, alias, .. } = right {
            self.scopes.push(Scope::new(left.columns.clone(), Clause::Rows("a LATERAL query")));
            let relation = self.derived(subquery, alias.as_ref());
            self.scopes.pop();
            return self.join(left, relation?, how);
        }
        let right = self.factor(right)?;
        self.join(left, right, how)
    }

    /// A function that gives rows is called for each row of the tables to its left.
    fn beside_function(
        &mut self,
        left: Source,
        call: &table_functions::Written<'_>,
        numbered: bool,
        alias: Option<&TableAlias>,
        how: &Joined<'_>,
        place: &TableFactor,
    ) -> Result<Source, SqlError> {
        self.scopes.push(Scope::new(left.columns.clone(), Clause::Rows("the arguments of a function in FROM")));
        let generated = self.expressions().generate(single_row(), call, numbered, alias);
        self.scopes.pop();
        let (mut generate, columns) = generated.map_err(|error| super::placed(error, place))?;
        let own: Vec<_> = left.plan.fields().iter().map(|field| field.id).collect();
        let reads = generate.args.iter().flat_map(stoa_plan::Expr::columns).any(|id| own.contains(&id));
        if !reads || how.is_asof() || (how.kind != JoinKind::Inner && !(how.kind == JoinKind::Left && how.is_unconditional())) {
            let right = Source { plan: Plan::new(Node::Generate(Box::new(generate))), columns };
            return self.join(left, right, how);
        }
        if how.kind == JoinKind::Left {
            generate.outer = true;
            self.columns.pad(&generate.defines().cloned().collect::<Vec<_>>());
        }
        generate.input = left.plan;
        let mut all = left.columns;
        all.extend(columns);
        let source = Source { plan: Plan::new(Node::Generate(Box::new(generate))), columns: all };
        if how.kind == JoinKind::Inner { self.where_joined(source, how) } else { Ok(source) }
    }

    /// A table by itself.
    fn factor(&mut self, factor: &TableFactor) -> Result<Source, SqlError> {
        clauses::of_table(factor)?;
        if let Some(rows) = super::sql_functions::inline_table(self, factor, &[])? {
            return Ok(rows);
        }
        if let Some((call, numbered, alias)) = function(factor)? {
            let generated = self.expressions().generate(single_row(), &call, numbered, alias);
            let (generate, columns) = generated.map_err(|error| super::placed(error, factor))?;
            return Ok(Source { plan: Plan::new(Node::Generate(Box::new(generate))), columns });
        }
        match factor {
            TableFactor::Table { name, alias, .. } => self.table(name, alias.as_ref()),
            TableFactor::Derived { subquery, alias, .. } => self.derived(subquery, alias.as_ref()),
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let mut source = self.joined(table_with_joins, None)?;
                if let Some(alias) = alias {
                    let name = folded(&alias.name);
                    source.columns.retain(|column| column.starred);
                    source.columns.iter_mut().for_each(|column| column.table = Some(name.clone()));
                    if alias.columns.len() > source.columns.len() {
                        let (has, given) = (source.columns.len(), alias.columns.len());
                        return Err(SqlError::at(
                            format!("'{name}' has {has} columns, but {given} aliases were specified"),
                            alias.name.span.start,
                        ));
                    }
                    source.columns.iter_mut().zip(&alias.columns).for_each(|(column, own)| column.name = folded(&own.name));
                }
                Ok(source)
            }
            other => {
                let message = format!("{other} is not supported in FROM");
                Err(SqlError::at(message, other.span().start).because(Cause::NotSupported))
            }
        }
    }

    /// A query in parentheses.
    fn derived(&mut self, query: &Query, alias: Option<&TableAlias>) -> Result<Source, SqlError> {
        if summary::is_summary(alias) {
            let relation = self.summarized(query)?;
            return Ok(Source { columns: visible(&relation, None), plan: relation.plan });
        }
        let first_column = self.columns.count();
        let mut relation = self.query(query)?;
        let name = alias.map(|alias| folded(&alias.name));
        self.note_item(first_column, name.as_deref().unwrap_or_default());
        if let Some(alias) = alias {
            relation = renamed(relation, alias, self.settings.dialect)?;
        }
        self.columns.lineages.note_item(alias.map_or("", |alias| alias.name.value.as_str()), &relation.columns);
        let columns = visible(&relation, name.as_deref());
        Ok(Source { plan: relation.plan, columns })
    }

    fn table(&mut self, name: &ObjectName, alias: Option<&TableAlias>) -> Result<Source, SqlError> {
        let parts: Vec<Ident> = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
        let (database, own) = match &parts[..] {
            [own] => (None, own),
            [database, own] => (Some(database), own),
            _ => return Err(SqlError::at(format!("'{name}' is not a table name"), name.span().start)),
        };
        self.budget.charge(TABLE_SIZE, self.columns)?;
        let first_column = self.columns.count();
        // A forwarded statement names a temporary table by its key, but qualifies columns as the user did.
        let shown = alias.map_or_else(|| without_tags(&folded(own)), |alias| folded(&alias.name));
        let mentions = self.context.mentions.clone().filter(|mentions| !mentions.has_row_of(&shown));
        let relation = self.relation(own, database, mentions.as_deref()).map_err(|error| super::placed(error, name))?;
        let relation = match alias {
            Some(alias) => renamed(relation, alias, self.settings.dialect)?,
            None => relation,
        };
        self.note_item(first_column, &shown);
        self.columns.lineages.note_item(&without_tags(&alias.map_or(own, |alias| &alias.name).value), &relation.columns);
        let mut columns = visible(&relation, Some(&shown));
        if let (Some(database), None) = (database.filter(|database| !self.namespace.is_database(database, self.settings)), alias)
        {
            let database = folded(database);
            columns.iter_mut().for_each(|column| column.database = Some(database.clone()));
        }
        Ok(Source { plan: relation.plan, columns })
    }

    /// Rows that are made now: the plan is not for later.
    pub(super) fn system_table(&mut self, name: &str, mut table: SystemTable) -> Relation {
        for (_, ty) in table.columns.iter_mut().filter(|(_, ty)| *ty == stoa_plan::DataType::Utf8) {
            *ty = self.conversions().connection_text();
        }
        self.settings.mark_single_use();
        let types: Vec<_> = table.columns.iter().map(|(_, ty)| *ty).collect();
        let fields: Vec<Field> = table.columns.into_iter().map(|(name, ty)| self.columns.field(name, ty, true)).collect();
        if self.namespace.catalog.has_fixed_names(name) {
            self.columns.fixed_names.extend(fields.iter().map(|field| field.id));
        }
        let literal = |(value, ty): (_, &_)| Expr::Literal(Literal { ty: *ty, value });
        let rows = table.rows.into_iter().map(|row| row.into_iter().zip(&types).map(literal).collect()).collect();
        Relation { plan: Plan::new(Node::Values(Values { fields: fields.clone(), rows })), columns: fields }
    }

    pub(super) fn scan(&mut self, info: &TableInfo, addressed: bool) -> Relation {
        self.scan_columns(info, &Vec::from_iter(0..info.columns.len()), addressed)
    }

    /// Scans the columns at ascending ordinals, which include all unique keys.
    pub(super) fn scan_columns(&mut self, info: &TableInfo, ordinals: &[usize], addressed: bool) -> Relation {
        let declared = || ordinals.iter().map(|at| &info.columns[*at]);
        let last = info.columns.len().saturating_sub(1);
        let columns = ordinals.iter().copied().zip(declared()).map(|(at, column)| {
            let ordinal = if addressed && at == last { ROW_ADDRESS } else { at as u32 };
            let ty = if column.array && column.ty == DataType::Json { DataType::JsonArray } else { column.ty };
            ScanColumn { ordinal, field: self.columns.field(&column.name, ty, column.nullable) }
        });
        let columns: Vec<ScanColumn> = columns.collect();
        let mut fields: Vec<Field> = columns.iter().map(|column| column.field.clone()).collect();
        if let (Some(first), Some(last)) = (fields.first(), fields.last()) {
            self.columns.stored.push(first.id.0..last.id.0 + 1);
        }
        self.note_declared_precisions(&info.name, ordinals, &fields);
        super::mysql::note_years(self, &info.name, ordinals, &fields);
        let mut intervals = vec![];
        for (_, field) in declared().zip(&mut fields).filter(|(column, _)| column.interval) {
            let read = Expr::Cast { input: Box::new(column(field)), ty: DataType::Interval, safe: false };
            *field = self.plans().field_of(&field.name, &read);
            intervals.push((field.clone(), read));
        }
        let defaults = declared().zip(&fields).filter(|(own, _)| own.default.is_some() || own.expression.is_some());
        self.columns.defaults.extend(defaults.map(|(own, field)| (field.id, own.clone())));
        for key in &info.unique_keys {
            let key = key.iter().filter_map(|at| Some(fields[ordinals.binary_search(&(*at as usize)).ok()?].id)).collect();
            self.columns.unique_keys.push((key, fields.iter().map(|field| field.id).collect()));
        }
        self.columns.lineages.note_table(&info.name, ordinals, &fields);
        if self.namespace.search_path == SearchPath::StoredView && self.namespace.filtered.is_empty() {
            self.namespace.stored_scans.push(info.name.clone());
        }
        let scan = info.scan(columns);
        self.note_scan(&scan);
        Relation { plan: extended(Plan::new(Node::Scan(scan)), intervals), columns: fields }
    }
}

impl Namespace<'_> {
    pub(super) fn missing_table(&self, name: &str) -> SqlError {
        let names = self.catalog.names();
        let mut message = format!("table '{}' does not exist", shown(name));
        if let Some(near) = nearest(name, names.iter().map(String::as_str)) {
            message.push_str(&format!("; did you mean '{near}'?"));
        }
        SqlError::new(message).because(Cause::NoTable)
    }
}

type FunctionInFrom<'f> = (table_functions::Written<'f>, bool, Option<&'f TableAlias>);

/// Functions belong to no database, so `main.range` is `range`.
fn function_name(name: &ObjectName) -> ObjectName {
    let is_schema = |schema: &Ident| crate::DEFAULT_SCHEMAS.contains(&folded(schema).as_str());
    match &name.0[..] {
        [schema, plain] if schema.as_ident().is_some_and(is_schema) => ObjectName(vec![plain.clone()]),
        _ => name.clone(),
    }
}

/// The function that an item of FROM calls.
fn function(factor: &TableFactor) -> Result<Option<FunctionInFrom<'_>>, SqlError> {
    Ok(match factor {
        TableFactor::Table { name, args: Some(args), with_ordinality, alias, .. } => {
            Some((table_functions::written(&function_name(name), &args.args)?, *with_ordinality, alias.as_ref()))
        }
        TableFactor::Function { name, args, with_ordinality, alias, .. } => {
            Some((table_functions::written(&function_name(name), args)?, *with_ordinality, alias.as_ref()))
        }
        TableFactor::TableFunction { expr: Ast::Function(call), alias } => match &call.args {
            FunctionArguments::List(list) => Some((table_functions::written(&call.name, &list.args)?, false, alias.as_ref())),
            _ => None,
        },
        TableFactor::UNNEST { array_exprs, with_ordinality, alias, with_offset: false, .. } => {
            Some((table_functions::unnest(array_exprs)?, *with_ordinality, alias.as_ref()))
        }
        _ => None,
    })
}

/// Whether an item of FROM may read the tables before it.
fn is_lateral(table: &TableWithJoins) -> bool {
    let mut factors = std::iter::once(&table.relation).chain(table.joins.iter().map(|join| &join.relation));
    factors.any(|factor| {
        matches!(factor, TableFactor::Derived { lateral: true, .. }) || !function(factor).is_ok_and(|call| call.is_none())
    })
}
