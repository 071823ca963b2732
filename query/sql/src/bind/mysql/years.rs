//! Two-digit years in casts and assignments to YEAR, and in comparisons with a YEAR column.

use stoa_functions::internal::mysql::{is_year, is_zero_for_2000, with_year_2000};
use stoa_plan::{BinaryOp, DataType, Expr, Field};

use crate::bind::cases::chosen;
use crate::bind::common_type::comparison;
use crate::bind::expression::constant_text;
use crate::bind::literals::{is_text, plain_text, string};
use crate::bind::{Conversions, Functions, Queries, integer, numbers};
use crate::{Catalog, SqlError, TableInfo};

/// Records which of a table's columns are a YEAR with MySQL's semantics.
pub(in crate::bind) fn note_years(binder: &mut Queries<'_, '_>, table: &str, ordinals: &[usize], fields: &[Field]) {
    if binder.settings.dialect.is_mysql() && fields.iter().any(|field| field.ty == DataType::Int16) {
        let declared = binder.namespace.catalog.declared_types(table);
        for (field, at) in fields.iter().zip(ordinals) {
            if declared.get(*at).is_some_and(|declared| is_year(&field.ty.to_arrow(), declared)) {
                binder.columns.years.push(field.id);
            }
        }
    }
}

/// Whether the column at each ordinal is a YEAR.
pub(in crate::bind) fn year_targets(catalog: &dyn Catalog, table: &TableInfo, targets: &[usize]) -> Vec<bool> {
    if targets.iter().all(|at| table.columns[*at].ty != DataType::Int16) {
        return vec![false; targets.len()];
    }
    let declared = catalog.declared_types(&table.name);
    let is_year_at = |at: usize| declared.get(at).is_some_and(|own| is_year(&table.columns[at].ty.to_arrow(), own));
    targets.iter().copied().map(is_year_at).collect()
}

/// A value for a YEAR column. Storage adds the century, but cannot tell `'0'` from 0.
pub(in crate::bind) fn assigned_year(value: Expr) -> Expr {
    match value {
        _ if !is_text(value.data_type()) => value,
        _ if constant_text(&value).is_some_and(is_zero_for_2000) => string("2000"),
        Expr::Literal(_) => value,
        _ => with_year_2000(plain_text(value)),
    }
}

/// A number or string with its century.
fn with_century(rules: &Conversions<'_>, value: Expr) -> Result<Expr, SqlError> {
    let year = rules.explicit_cast(assigned_year(value), DataType::Int64, false)?;
    let below = |end| comparison(BinaryOp::Lt, year.clone(), integer(end));
    let century = chosen(vec![below(1)?, below(70)?, below(100)?], [0, 2000, 1900, 0].map(integer).into())?;
    numbers::arithmetic(BinaryOp::Add, year, century)
}

/// The input of `CAST(value AS YEAR)`.
pub(super) fn cast_input(binder: &mut Functions<'_, '_>, value: Expr) -> Result<Expr, SqlError> {
    // `with_century` repeats the value.
    (1..if is_text(value.data_type()) { 16 } else { 4 }).try_for_each(|_| binder.copied(&value).map(drop))?;
    with_century(&binder.conversions(), value)
}

/// The operands of a comparison. Beside a YEAR column, an integer constant is read as a year.
pub(super) fn compared(rules: &Conversions<'_>, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    if !values.iter().filter_map(Expr::as_column).any(|id| rules.columns.years.contains(&id)) {
        return Ok(values);
    }
    let is_year = |value: &Expr| {
        matches!(value, Expr::Literal(literal) if literal.ty == DataType::Int64)
            || constant_text(value).is_some_and(|text| text.parse::<u8>().is_ok())
    };
    values.into_iter().map(|value| if is_year(&value) { with_century(rules, value) } else { Ok(value) }).collect()
}
