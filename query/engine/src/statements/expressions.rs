//! The stored expressions of a table: defaults, generated columns and CHECK constraints. Validates them, and keeps their column references
//! intact across renames.

pub(crate) mod zones;

use std::sync::Arc;

use arrow::array::ArrayRef;
use stoa_columnstore::{AlterTable, Computed, TableDef};
use stoa_error::Cause;
use stoa_files::internal::is_year;
use stoa_plan::internal::has_volatile_calls;
use stoa_plan::names::{TableName, without_tags};
use stoa_plan::types::declarations::KeyValue;
use stoa_plan::{DataType, Query};
use stoa_sql::internal::{StoredSql, with_renamed_column};
use stoa_sql::{Catalog, ColumnReference, RowQuery, RowScope, RowSelection, RowValue, SessionNames, quote_identifier};

use super::Queries;
use crate::names::view::table_info;
use crate::{Error, Result};

/// The name of a table as its own expressions write it.
pub(crate) fn plain_name(def: &TableDef) -> String {
    without_tags(TableName::decode(&def.name).table)
}

/// The columns of a table to which `slot` assigns a slot.
pub(crate) fn scope(def: &TableDef, slot: impl Fn(usize) -> Option<usize>) -> Arc<RowScope> {
    let columns = def.columns.iter().enumerate().filter_map(|(ordinal, column)| Some((column.name.clone(), slot(ordinal)?)));
    Arc::new(RowScope { table: plain_name(def), columns: columns.collect() })
}

/// Has the expressions of a query read slots as queries read the columns of a table. `slots` are pairs of an ordinal and a slot.
pub(crate) fn declare_columns(query: &mut RowQuery, def: &TableDef, slots: impl Iterator<Item = (usize, usize)>) {
    for (ordinal, slot) in slots {
        let column = &def.columns[ordinal];
        if column.ty.is_temporal() {
            query.declare_precision(slot, column.declared_second_digits());
        } else if is_year(&column.ty, &column.sql_type) {
            query.declare_year(slot);
        }
    }
}

/// A query over the rows of a table.
pub(crate) fn row_query(def: &TableDef) -> RowQuery {
    let mut query = RowQuery::new(def.columns.len());
    declare_columns(&mut query, def, (0..def.columns.len()).enumerate());
    query
}

pub(crate) fn is_generated(def: &TableDef, ordinal: usize) -> bool {
    matches!(def.computed(ordinal), Some(Computed::Generated(_)))
}

/// Whether the expression of a generated column reads other generated columns. If it does not, they are left out of its scope, and so out
/// of a reference to the whole row.
fn is_chained(def: &TableDef, ordinal: usize, text: &str) -> bool {
    if !(0..ordinal).any(|at| is_generated(def, at)) {
        return false;
    }
    let given = scope(def, |at| (!is_generated(def, at)).then_some(at));
    !bind(def, &SessionNames::default(), RowValue::Expression(text.to_owned(), given)).is_ok_and(|(_, immutable)| immutable)
}

/// Marks the generated columns that read others, so that older releases refuse the table.
pub(crate) fn with_chain_marks(mut def: TableDef) -> TableDef {
    for ordinal in 0..def.columns.len() {
        let Some(Computed::Generated(text)) = def.computed(ordinal) else { continue };
        if is_chained(&def, ordinal, text) {
            let computed = Computed::Generated(StoredSql { is_chained: true, ..StoredSql::decode(text) }.encode());
            def = def.with_computed(ordinal, Some(computed));
        }
    }
    def
}

/// The columns that the expression of a generated column can read: the given ones, and the generated ones before it.
pub(crate) fn generation_scope(
    def: &TableDef,
    ordinal: usize,
    text: &str,
    slot: impl Fn(usize) -> Option<usize>,
) -> Arc<RowScope> {
    let reads_generated = is_chained(def, ordinal, text);
    scope(def, |at| slot(at).filter(|_| !is_generated(def, at) || reads_generated && at < ordinal))
}

/// A default expression, which reads no columns. It has the rules of queries, as where a statement says DEFAULT.
pub(crate) fn default(text: &str, ty: DataType) -> RowValue {
    assigned(&StoredSql::with_query_rules(text), &Arc::default(), ty)
}

/// The value that an expression gives a column of a type, by the assignment cast of the expression's dialect.
pub(crate) fn assigned(text: &str, scope: &Arc<RowScope>, ty: DataType) -> RowValue {
    RowValue::Assigned(Box::new(RowValue::Expression(text.to_owned(), scope.clone())), ty, stoa_sql::Source::of(text).dialect())
}

/// True for the rows that violate a condition.
pub(crate) fn violation(condition: &str, scope: &Arc<RowScope>) -> RowValue {
    RowValue::IsFalse(Box::new(RowValue::Expression(condition.to_owned(), scope.clone())))
}

/// The plan of one value for each row of a table, and whether it is independent of the time of the statement.
pub(crate) fn bind(def: &TableDef, names: &SessionNames, value: RowValue) -> Result<(Query, bool)> {
    let mut query = row_query(def);
    let slot = query.push(value);
    Ok(query.bind(&table_info(def), names, RowSelection::All, &[slot])?)
}

/// Gives new generated columns and CHECK constraints the rules of queries, unless an older node would evaluate them by its own.
pub(crate) fn with_query_rules(
    queries: &Queries,
    mut def: TableDef,
    is_new_column: impl Fn(usize) -> bool,
    is_new_check: impl Fn(&str) -> bool,
) -> TableDef {
    // Both arrive with feature level 2.
    if queries.store().deployment().lacks_collation_weights() {
        return def;
    }
    for check in def.checks.iter_mut().filter(|check| is_new_check(&check.name)) {
        check.condition = StoredSql::with_query_rules(&check.condition);
    }
    for ordinal in (0..def.columns.len()).filter(|ordinal| is_new_column(*ordinal)) {
        let Some(Computed::Generated(text)) = def.computed(ordinal) else { continue };
        let computed = Computed::Generated(StoredSql::with_query_rules(text));
        def = def.with_computed(ordinal, Some(computed));
    }
    def
}

/// Checks that all expressions of a definition are valid.
pub(crate) fn check(queries: &Queries, def: &TableDef) -> Result<()> {
    let names = queries.view().session();
    let is_immutable = |what: &str, value: RowValue| match bind(def, &names, value) {
        Ok((_, immutable)) => Ok(immutable),
        Err(error) => Err(Error::Known(error.cause(), format!("table '{}', {what}: {error}", def.name))),
    };
    let all = scope(def, Some);
    for (ordinal, column) in def.columns.iter().enumerate() {
        match def.computed(ordinal) {
            Some(Computed::Default(text)) => {
                is_immutable(&format!("DEFAULT of column '{}'", column.name), default(text, column.logical_type()))?;
            }
            Some(Computed::Generated(text)) => {
                let what = format!("generated column '{}'", column.name);
                let invalid = |why: &str| format!("table '{}', {what}: {why}", def.name);
                let value = |scope: &Arc<RowScope>| assigned(text, scope, column.logical_type());
                let visible = generation_scope(def, ordinal, text, Some);
                match is_immutable(&what, value(&visible)) {
                    Ok(true) => {}
                    Ok(false) => return Err(Error::Invalid(invalid("its expression must be immutable"))),
                    Err(error) if error.cause() == Cause::NoColumn && bind(def, &names, value(&all)).is_ok() => {
                        return Err(Error::Invalid(invalid("it can read only the generated columns that precede it")));
                    }
                    Err(error) => return Err(error),
                }
                // An older coordinator could not write to the table.
                if queries.store().deployment().lacks_collation_weights()
                    && visible.columns.iter().any(|(_, at)| is_generated(def, *at))
                {
                    let why = invalid("it cannot read another generated column until all nodes are upgraded");
                    return Err(Error::Known(Cause::NotSupported, why));
                }
            }
            Some(Computed::Numbered { .. }) | None => {}
        }
    }
    def.row_policies().iter().try_for_each(|policy| queries.bind_policy(def, policy).map(drop))?;
    def.checks
        .iter()
        .try_for_each(|check| is_immutable(&format!("CHECK '{}'", check.name), violation(&check.condition, &all)).map(drop))
}

/// The value of a new column's default in the existing rows; `None` if the expression is volatile.
pub(crate) fn initial_value(queries: &Queries, ty: DataType, declared: &str, text: &str) -> Result<Option<ArrayRef>> {
    let mut query = RowQuery::new(0);
    let slot = query.push(default(text, ty));
    if is_year(&ty.to_arrow(), declared) {
        query.declare_year(slot);
    }
    let (query, _) = query.bind_in(&table_info(&TableDef::default()), &queries.view(), RowSelection::All, &[slot])?;
    if query.plans().into_iter().any(has_volatile_calls) {
        return Ok(None);
    }
    let rows = queries.store().execute(&queries.physical(query)?, &queries.cx().cancel_token())?;
    let value = rows.batches.iter().find(|rows| rows.num_rows() == 1).map(|rows| rows.column(0).clone());
    let value = value.ok_or_else(|| Error::Invalid(format!("DEFAULT {text} has no value")))?;
    Ok(Some(value))
}

/// The value of a constant default that its logical type does not determine: a YEAR, or a TIMESTAMPTZ. As in PostgreSQL, the latter is
/// read in the time zone of the session that declares it.
pub(crate) fn resolved_constant(queries: &Queries, ty: DataType, declared: &str, text: &str) -> Result<Option<stoa_plan::Value>> {
    let is_constant =
        || bind(&TableDef::default(), &SessionNames::default(), default(text, ty)).is_ok_and(|(_, immutable)| immutable);
    let needs_context = ty.contains(&|ty| ty == DataType::Instant) || is_year(&ty.to_arrow(), declared);
    if !needs_context || !is_constant() {
        return Ok(None);
    }
    let value = initial_value(queries, ty, declared, text)?.map(|value| stoa_exec::value_at(&value, 0));
    Ok(value.transpose().map_err(stoa_exec::Error::from)?)
}

/// A declared column with its [`resolved_constant`], for which the parser gives both a provisional value and the text.
pub(crate) fn with_resolved_default(queries: &Queries, column: &stoa_sql::ColumnDef) -> Result<stoa_sql::ColumnDef> {
    let (Some(provisional), Some(stoa_sql::Computed::Default(text))) = (&column.default, &column.computed) else {
        return Ok(column.clone());
    };
    let default = resolved_constant(queries, column.ty, &column.sql_type, text)?.or_else(|| Some(provisional.clone()));
    Ok(stoa_sql::ColumnDef { default, computed: None, ..column.clone() })
}

/// The definition with a column renamed, in its expressions too.
pub(crate) fn rename_column(queries: &Queries, def: &TableDef, ordinal: usize, to: &str) -> Result<TableDef> {
    let change = AlterTable::RenameColumn { from: def.columns[ordinal].name.clone(), to: to.to_owned(), expressions: vec![] };
    let mut policies = def.row_policies().to_vec();
    for policy in &mut policies {
        policy.condition = with_renamed_column(&policy.condition, &def.columns[ordinal].name, to);
    }
    rewrite(queries, def, def.altered(&change)?.with_row_policies(policies), |reference| reference.ordinal == ordinal)
}

/// The definition without the table's name in its expressions, so that it is valid under any name.
pub(crate) fn unqualified(queries: &Queries, def: &TableDef) -> Result<TableDef> {
    // A table whose expressions are invalid already can still be renamed, which may be what repairs it.
    if check(queries, def).is_err() {
        return Ok(def.clone());
    }
    rewrite(queries, def, def.clone(), |reference| reference.qualified)
}

/// Spells some references in the expressions of `old` with the column names of `new`.
fn rewrite(queries: &Queries, old: &TableDef, mut new: TableDef, wanted: impl Fn(&ColumnReference) -> bool) -> Result<TableDef> {
    let names = queries.view().session();
    let [before, after] = [old, &new].map(|def| (scope(def, Some), table_info(def)));
    let rewritten = |text: &str| {
        let references = stoa_sql::column_references(text, &before.0, &before.1, &names)?;
        let mut result = text.to_owned();
        for reference in references.iter().rev().filter(|reference| wanted(reference)) {
            result.replace_range(reference.range.clone(), &quote_identifier(&after.1.columns[reference.ordinal].name));
        }
        // The new name may capture a word that meant something else, such as `user`.
        let resolved = stoa_sql::column_references(&result, &after.0, &after.1, &names)?;
        if !resolved.iter().map(|reference| reference.ordinal).eq(references.iter().map(|reference| reference.ordinal)) {
            let text = StoredSql::decode(text).text;
            return Err(Error::Invalid(format!("table '{}': the new name would change the meaning of {text}", old.name)));
        }
        Ok(result)
    };
    for part in new.declarations_mut().keys.iter_mut().flat_map(|key| &mut key.parts) {
        // An index whose column was dropped goes after the last clause.
        if let KeyValue::Expression(text) = &mut part.value
            && let Ok(changed) = rewritten(text)
        {
            *text = changed;
        }
    }
    for check in &mut new.checks {
        check.condition = rewritten(&check.condition)?;
    }
    for ordinal in 0..old.columns.len() {
        if let Some(Computed::Generated(text)) = old.computed(ordinal) {
            new = new.with_computed(ordinal, Some(Computed::Generated(rewritten(text)?)));
        }
    }
    Ok(new)
}

#[cfg(test)]
mod tests {
    use stoa_sql::Dialect;

    use super::*;

    #[test]
    fn expressions_of_older_releases_keep_their_rules() {
        let mysql = |text: &str| StoredSql::new(text, Dialect::mysql("mysql_conversions")).encode();
        let plan = |text: String| {
            bind(&TableDef::default(), &SessionNames::default(), RowValue::Expression(text, Arc::default())).unwrap()
        };
        assert_eq!(plan(mysql("upper('ß')")), plan(mysql("upper('ss')")));
        assert_ne!(plan(StoredSql::with_query_rules(&mysql("upper('ß')"))), plan(mysql("upper('ß')")));
    }
}
