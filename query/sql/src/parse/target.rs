//! Which table an UPDATE or a DELETE changes, and which tables it joins that with.
//!
//! PostgreSQL names the joined tables in a clause of their own (`UPDATE a SET ... FROM b`, `DELETE FROM a USING b`), MySQL joins them
//! with the changed one (`UPDATE a JOIN b ... SET`, `DELETE a FROM a JOIN b`). Both become the FROM of one SELECT.

use sqlparser::ast::{
    Assignment, AssignmentTarget, Delete, FromTable, Ident, Merge, ObjectName, Spanned, TableAlias, TableFactor, TableWithJoins,
    Update, UpdateTableFromKind,
};
use sqlparser::tokenizer::Location;
use stoa_error::Cause;

use super::clauses;
use super::cursor::table_name;
use crate::syntax::name_of;
use crate::token::folded;
use crate::{Catalog, SqlError, TableInfo};

/// MySQL's limit on the tables of a join.
const MAX_TARGETS: usize = 61;

/// The tables of an UPDATE or DELETE.
pub(crate) struct Target {
    /// The table that is changed.
    pub(crate) name: ObjectName,
    /// What its columns are qualified with: its alias, or else its name.
    pub(crate) alias: Ident,
    /// It and the tables that it is joined with.
    pub(crate) from: Vec<TableWithJoins>,
}

impl Target {
    /// The tables of an UPDATE. In a join that is the table whose columns SET names, otherwise `resolved` or the first.
    pub(crate) fn of_update(update: &Update, resolved: Option<&Ident>) -> Result<Target, SqlError> {
        let mut from = vec![update.table.clone()];
        let changed = match &update.from {
            Some(UpdateTableFromKind::BeforeSet(others) | UpdateTableFromKind::AfterSet(others)) => {
                from.extend(others.iter().cloned());
                match update.table.joins.first() {
                    Some(join) => return Err(SqlError::at("UPDATE cannot have both joins and FROM", join.relation.span().start)),
                    None => None,
                }
            }
            None if update.table.joins.is_empty() => None,
            None => qualifier(&update.assignments, &update.table)?.or_else(|| resolved.cloned()),
        };
        Target::among(from, changed, "UPDATE")
    }

    /// The tables of a DELETE.
    pub(crate) fn of_delete(delete: &Delete) -> Result<Target, SqlError> {
        let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &delete.from;
        Target::deleted(delete, tables.first().ok_or_else(|| SqlError::new("DELETE requires a table"))?)
    }

    /// The targets after this one in `DELETE a, b FROM t AS a, t AS b`. All must be the same table.
    pub(crate) fn further(&self, delete: &Delete) -> Result<Vec<Target>, SqlError> {
        let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &delete.from;
        let name = |target: &Target| target.name.0.iter().filter_map(|part| part.as_ident()).map(folded).collect::<Vec<_>>();
        let further = |table: &TableWithJoins| {
            let other = Target::deleted(delete, table)?;
            let is_same =
                name(&other) == name(self) && other.from == self.from && self.is_joined() && tables.len() <= MAX_TARGETS;
            if is_same { Ok(other) } else { Err(several_tables("DELETE", table.span().start)) }
        };
        tables.iter().skip(1).map(further).collect()
    }

    fn deleted(delete: &Delete, table: &TableWithJoins) -> Result<Target, SqlError> {
        if let Some(join) = table.joins.first() {
            let message = "DELETE with joins requires the target table before FROM: DELETE a FROM a JOIN b ON ...";
            return Err(SqlError::at(message, join.relation.span().start));
        }
        let (_, alias) = named_table(&table.relation, "DELETE")?;
        let using = delete.using.clone().unwrap_or_default();
        // In MySQL's form the changed table is among the joined ones.
        let is_among = using.iter().flat_map(factors).any(|factor| is_called(factor, &alias) && may_be(factor, &table.relation));
        let from = if is_among { using } else { std::iter::once(table.clone()).chain(using).collect() };
        Target::among(from, Some(alias), "DELETE")
    }

    /// The table of a MERGE, without its source.
    pub(crate) fn of_merge(merge: &Merge) -> Result<Target, SqlError> {
        Target::among(vec![TableWithJoins { relation: merge.table.clone(), joins: vec![] }], None, "MERGE")
    }

    /// The table that is called `changed`, otherwise the first.
    fn among(from: Vec<TableWithJoins>, changed: Option<Ident>, statement: &str) -> Result<Target, SqlError> {
        let all: Vec<&TableFactor> = from.iter().flat_map(factors).collect();
        let Some(first) = all.first() else { return Err(SqlError::new(format!("{statement} requires a table"))) };
        let alias = match changed {
            Some(alias) => alias,
            None => named_table(first, statement)?.1,
        };
        let called: Vec<&&TableFactor> = all.iter().filter(|factor| is_called(factor, &alias)).collect();
        match called[..] {
            [factor] => Ok(Target { name: named_table(factor, statement)?.0, alias, from }),
            [] => {
                let message = format!("table '{}' does not exist in this {statement}", alias.value);
                Err(SqlError::at(message, alias.span.start).because(Cause::NoTable))
            }
            [_, second, ..] => {
                let message = format!("{statement} specifies table name '{}' more than once: use an alias", alias.value);
                Err(SqlError::at(message, second.span().start))
            }
        }
    }

    /// Whether a row may meet several rows of other tables.
    pub(crate) fn is_joined(&self) -> bool {
        self.from.len() > 1 || self.from.iter().any(|table| !table.joins.is_empty())
    }

    /// The tables, with `table` in the place of the changed one.
    pub(crate) fn replaced_by(mut self, table: &Ident) -> Vec<TableWithJoins> {
        for tables in &mut self.from {
            let all = std::iter::once(&mut tables.relation).chain(tables.joins.iter_mut().map(|join| &mut join.relation));
            for factor in all.filter(|factor| is_called(factor, &self.alias)) {
                if let TableFactor::Table { name, alias, .. } = factor {
                    *name = ObjectName::from(vec![table.clone()]);
                    *alias = Some(TableAlias { explicit: true, name: self.alias.clone(), columns: vec![], at: None });
                }
            }
        }
        self.from
    }
}

impl crate::Update {
    /// The statement with another target, if only a later table of its join has the unqualified columns of SET.
    #[must_use]
    pub fn with_resolved_target(&self, catalog: &dyn Catalog) -> Option<Self> {
        let is_assigned = |column: &str| self.assigned.iter().any(|name| name.eq_ignore_ascii_case(column));
        let has_column = |info: TableInfo| info.columns.iter().any(|column| is_assigned(&column.name));
        if !self.joined || self.target.is_some() || has_column(catalog.table(&self.table)?) {
            return None;
        }
        let candidates = self.source.bound(|| match self.source.dml_tree()? {
            (sqlparser::ast::Statement::Update(update), with) if qualifier(&update.assignments, &update.table)?.is_none() => {
                let ctes: Vec<String> =
                    with.iter().flat_map(|with| &with.cte_tables).map(|cte| folded(&cte.alias.name)).collect();
                Ok(factors(&update.table).filter_map(stored_table).filter(|(table, _)| !ctes.contains(table)).collect::<Vec<_>>())
            }
            _ => Ok(vec![]),
        });
        let mut owners = candidates.ok()?;
        owners.retain(|(table, _)| catalog.table(table).is_some_and(has_column));
        let (table, alias) = owners.pop()?;
        owners.is_empty().then(|| Self { table, target: Some(alias), ..self.clone() })
    }
}

fn stored_table(factor: &TableFactor) -> Option<(String, Ident)> {
    let (name, alias) = named_table(factor, "UPDATE").ok()?;
    Some((table_name(&name, alias.span.start).ok()?, alias))
}

/// The table that the assignments name; `None` if they name none.
fn qualifier(assignments: &[Assignment], joined: &TableWithJoins) -> Result<Option<Ident>, SqlError> {
    let mut found: Option<&Ident> = None;
    for assignment in assignments {
        let AssignmentTarget::ColumnName(name) = &assignment.target else { continue };
        let is_table = |name| factors(joined).any(|factor| is_called(factor, name));
        let table = match name.0.iter().filter_map(|part| part.as_ident()).collect::<Vec<_>>()[..] {
            [table, _] => table,
            [table, column, _, ..] if is_table(table) && !is_table(column) => table,
            _ => continue,
        };
        if found.is_some_and(|found| folded(found) != folded(table)) {
            return Err(several_tables("UPDATE", table.span.start));
        }
        found = Some(table);
    }
    Ok(found.cloned())
}

fn several_tables(statement: &str, place: Location) -> SqlError {
    SqlError::at(format!("multi-table {statement} is not supported: use one statement per table in a transaction"), place)
}

fn factors(table: &TableWithJoins) -> impl Iterator<Item = &TableFactor> {
    std::iter::once(&table.relation).chain(table.joins.iter().map(|join| &join.relation))
}

fn is_called(factor: &TableFactor, name: &Ident) -> bool {
    name_of(factor).is_some_and(|own| folded(&own) == folded(name))
}

/// Whether a joined table can be the one that is named as changed: `shop.t` is not another `t`.
fn may_be(joined: &TableFactor, changed: &TableFactor) -> bool {
    match (joined, changed) {
        (TableFactor::Table { name, alias: None, .. }, TableFactor::Table { name: changed, .. }) => {
            changed.0.len() < 2 || name.to_string().eq_ignore_ascii_case(&changed.to_string())
        }
        _ => true,
    }
}

/// The name and the qualifier of what must be a table.
fn named_table(factor: &TableFactor, statement: &str) -> Result<(ObjectName, Ident), SqlError> {
    let TableFactor::Table { name, alias, args: None, .. } = factor else {
        return Err(SqlError::at(format!("{statement} requires a table name with an optional alias"), factor.span().start));
    };
    clauses::of_table(factor)?;
    if let Some(column) = alias.iter().flat_map(|alias| &alias.columns).next() {
        return Err(SqlError::at(format!("column aliases are not supported in {statement}"), column.name.span.start));
    }
    let last = name.0.last().and_then(|part| part.as_ident()).cloned();
    let alias = alias.as_ref().map(|alias| alias.name.clone()).or(last);
    let no_name = || SqlError::at(format!("'{name}' is not a table name"), factor.span().start);
    Ok((name.clone(), alias.ok_or_else(no_name)?))
}
