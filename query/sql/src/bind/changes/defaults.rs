//! DEFAULT as a value, in the rows of INSERT and MERGE and in SET.

use sqlparser::ast::{Assignment, AssignmentTarget, Expr, Ident, Insert, ObjectName, SetExpr, Value};
use sqlparser::tokenizer::TokenWithSpan;
use stoa_error::Cause;
use stoa_plan::DataType;

use crate::bind::{Calls, Expressions, null, template, zones};
use crate::dialect::StoredSql;
use crate::literal_tokens;
use crate::parse::change::set_targets;
use crate::syntax::{self, COMPUTED_DEFAULT};
use crate::{SqlError, TableColumn, TableInfo};

/// Puts defaults in the place of the word, and makes rows of the forms of INSERT that have none: `DEFAULT VALUES` and `SET c = e, ...`.
pub(super) fn in_insert(insert: &mut Insert, info: &TableInfo) -> Result<(), SqlError> {
    if insert.source.is_none() {
        let mut source = template::query("VALUES (1)", None, &[])?;
        let assignments = std::mem::take(&mut insert.assignments);
        let given = assignments.into_iter().map(|assignment| match assignment.target {
            AssignmentTarget::ColumnName(column) => Ok((column, assignment.value)),
            AssignmentTarget::Tuple(_) => {
                let message = "multi-column assignment is not supported here: assign each column separately";
                Err(SqlError::new(message).because(Cause::NotSupported))
            }
        });
        let (columns, mut values): (Vec<ObjectName>, Vec<Expr>) = given.collect::<Result<Vec<_>, _>>()?.into_iter().unzip();
        if columns.is_empty() {
            values = info.columns.iter().map(|_| Expr::Identifier(Ident::new("DEFAULT"))).collect();
        }
        if let SetExpr::Values(rows) = &mut *source.body {
            rows.rows.iter_mut().for_each(|row| row.content = std::mem::take(&mut values));
        }
        (insert.columns, insert.source) = (columns, Some(Box::new(source)));
    }
    if let Some(SetExpr::Values(values)) = insert.source.as_mut().map(|source| &mut *source.body) {
        if insert.columns.is_empty() && values.rows.iter().all(|row| row.content.is_empty()) {
            values
                .rows
                .iter_mut()
                .for_each(|row| row.content = vec![Expr::Identifier(Ident::new("DEFAULT")); info.columns.len()]);
        }
        values.rows.iter_mut().try_for_each(|row| in_row(&mut row.content, &insert.columns, info))?;
    }
    Ok(())
}

/// The same in one row of values for these columns; none named: all.
pub(super) fn in_row(row: &mut [Expr], columns: &[ObjectName], info: &TableInfo) -> Result<(), SqlError> {
    for (at, value) in row.iter_mut().enumerate().filter(|(_, value)| is_default(value)) {
        let column = match columns.get(at) {
            Some(name) => of_name(name, info),
            None => info.columns.get(at).filter(|_| columns.is_empty()),
        };
        *value = column.map_or_else(|| Ok(Expr::value(Value::Null)), default)?;
    }
    Ok(())
}

/// The same in SET.
pub(super) fn in_assignments(assignments: &mut [Assignment], table: &Ident, info: &TableInfo) -> Result<(), SqlError> {
    for assignment in assignments.iter_mut().filter(|assignment| is_default(&assignment.value)) {
        let Some(target) = set_targets(std::slice::from_ref(assignment), table)?.pop() else { continue };
        let Some(at) = super::position(target.column, info) else { continue };
        if let Some(field) = target.fields.last() {
            return Err(SqlError::at("cannot set a field to DEFAULT", field.span.start));
        }
        assignment.value = default(&info.columns[at])?;
    }
    Ok(())
}

impl Calls<'_, '_> {
    /// A call of [`COMPUTED_DEFAULT`]. As for an omitted column, the default is evaluated and assigned in its own dialect and zone.
    pub(in crate::bind) fn computed_default(&mut self, args: &[&Expr]) -> Result<stoa_plan::Expr, SqlError> {
        let text = |at: usize| if let Expr::Value(text) = args.get(at)? { text.value.clone().into_string() } else { None };
        let (Some(value), Some(definition), Some(ty)) = (args.first(), text(1), text(2)) else {
            return Err(SqlError::new("expected a default"));
        };
        let StoredSql { dialect, zone, .. } = StoredSql::decode(&definition);
        if dialect == self.dialect() && zone.is_none() {
            return self.expr(value);
        }
        // Labels are assigned alike in all dialects, and only the column knows their numbers.
        let ty = crate::parse_type(&ty).ok().filter(|parsed| parsed.name() == ty && !matches!(parsed, DataType::Enum(_)));
        let outside = std::mem::replace(&mut self.functions().settings.dialect, dialect);
        let value = zones::within(zone, || {
            let value = self.expr(value).map(|value| self.conversions().as_shown(value));
            value.map(|value| if let Some(ty) = ty { self.conversions().stored_later(value, ty) } else { value })
        });
        self.functions().settings.dialect = outside;
        value
    }
}

impl Expressions<'_, '_> {
    /// `DEFAULT(column)`.
    pub(in crate::bind) fn default_of(&mut self, written: &Expr) -> Result<stoa_plan::Expr, SqlError> {
        let column = self.expr(written)?;
        let id = column.as_column().filter(|id| self.columns.stored.iter().any(|table| table.contains(&id.0)));
        let id = id.ok_or_else(|| SqlError::new("DEFAULT() requires a column of a table"))?;
        match self.columns.defaults.get(&id).map(default).transpose()? {
            Some(value) => {
                let value = self.expr(&value)?;
                Ok(self.conversions().stored_later(value, column.data_type()))
            }
            None if self.columns.is_nullable(&column) => Ok(null(column.data_type())),
            None => Err(SqlError::new(format!("column {written} has no default value"))),
        }
    }
}

fn of_name<'a>(name: &ObjectName, info: &'a TableInfo) -> Option<&'a TableColumn> {
    info.columns.get(super::position(name.0.last()?.as_ident()?, info)?)
}

fn is_default(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(name) if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("DEFAULT"))
}

/// What a column holds where nothing is given.
pub(super) fn default(column: &TableColumn) -> Result<Expr, SqlError> {
    if let Some(expression) = &column.expression {
        let value = template::expr_of_tokens(&template::stored_tokens(expression)?)?;
        let ty = match column.ty {
            _ if column.interval => DataType::Interval,
            DataType::Collated(_) => DataType::Utf8,
            ty => ty,
        };
        let [definition, ty] = [expression.clone(), ty.name()].map(|text| Expr::value(Value::SingleQuotedString(text)));
        return Ok(syntax::call(COMPUTED_DEFAULT, vec![value, definition, ty]));
    }
    let stoa_plan::Expr::Literal(value) = super::insert::default(column)? else { return Ok(Expr::value(Value::Null)) };
    let literal = literal_tokens::literal(&value);
    let literal = literal
        .ok_or_else(|| SqlError::new(format!("the default of column '{}' cannot be written as a literal", column.name)))?;
    let tokens: Vec<TokenWithSpan> = literal.into_iter().map(TokenWithSpan::wrap).collect();
    template::expr_of_tokens(&tokens)
}
