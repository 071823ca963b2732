//! Records the time zone of the session in the expressions of a table that depend on it.

use stoa_columnstore::{Computed, TableDef};
use stoa_plan::DataType;
use stoa_sql::internal::StoredSql;

use super::definition::literal_text;
use crate::Result;
use crate::statements::Queries;
use crate::statements::expressions::zones::Expression;
use crate::statements::expressions::{is_generated, resolved_constant};

/// `is_exempt` tells the expressions that followed the session before this statement, whose zone is unknown.
pub(super) fn recorded(queries: &Queries, def: &TableDef, is_exempt: impl Fn(Expression<'_>, &str) -> bool) -> Result<TableDef> {
    let mut new = def.clone();
    let with_zone = |text: &str| StoredSql { zone: Some(queries.cx().variables.zone()), ..StoredSql::decode(text) }.encode();
    for (ordinal, column) in def.columns.iter().enumerate() {
        let Some(own) = Expression::of_column(def, ordinal).filter(|own| own.follows_session() && !is_exempt(*own, &column.name))
        else {
            continue;
        };
        let computed = if is_generated(def, ordinal) {
            Computed::Generated(with_zone(own.text))
        } else if let Some(value) = resolved_constant(queries, column.logical_type(), &column.sql_type, own.text)? {
            let (text, on_update) = (&literal_text(column.logical_type(), &value)?, StoredSql::decode(own.text).on_update);
            Computed::Default(StoredSql { text, on_update, ..StoredSql::default() }.encode())
        } else if only_literals_depend(own) {
            Computed::Default(with_zone(own.text))
        } else {
            Computed::Default(own.with_fixed_literals(queries.cx().variables.zone()))
        };
        new = new.with_computed(ordinal, Some(computed));
    }
    let is_local = |at: usize| matches!(def.columns[at].logical_type(), DataType::Date | DataType::Time | DataType::Timestamp);
    for (at, check) in new.checks.iter_mut().enumerate() {
        let own = Expression::of_check(def, at);
        // `local <= now()` has to accept the `now()` that any session stores.
        if own.follows_session()
            && !is_exempt(own, &check.name)
            && (own.is_immutable() || own.is_independent_of(&is_local) || only_literals_depend(own))
        {
            check.condition = with_zone(own.text);
        }
    }
    Ok(new)
}

/// As in PostgreSQL, a literal is fixed when it is declared, while the current date and time are those of the writer.
fn only_literals_depend(own: Expression<'_>) -> bool {
    let text = &StoredSql::decode(own.text).with_utc_literals();
    text != own.text && !Expression { text, ..own }.follows_session()
}
