//! The stored text of a policy's condition, in which [`TABLE`] qualifies every column of the policy's table.
//!
//! The text is therefore valid under any name of the table, and a subquery never takes one of its columns for another table's or the
//! reverse, whatever columns are added or dropped later.

use std::collections::BTreeSet;
use std::ops::Range;

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_admin::quote_identifier;
use stoa_plan::names::TableName;
use stoa_plan::types::declarations::is_same_column;

use super::{Filtered, table_scope};
use crate::bind::{Binder, template};
use crate::dialect::StoredSql;
use crate::statement::row_policy::{PolicyCondition, RowFilter};
use crate::token::{Lines, is_one_of};
use crate::{Catalog, Dialect, SqlError, TableInfo};

/// The qualifier.
pub(super) const TABLE: &str = "$this";

fn is_table(token: &Token) -> bool {
    matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(TABLE))
}

fn qualified(table: &str, column: &str) -> String {
    format!("{}.{}", quote_identifier(table), quote_identifier(column))
}

/// The text with other words in some places, which ascend.
fn replaced(text: &str, places: impl IntoIterator<Item = (Range<usize>, String)>) -> String {
    let (mut result, mut end) = (String::new(), 0);
    for (place, words) in places {
        result.extend([text.get(end..place.start).unwrap_or_default(), &words]);
        end = place.end;
    }
    result + text.get(end..).unwrap_or_default()
}

/// The stored form of a condition as its author wrote it.
///
/// # Errors
/// If the condition is invalid.
pub fn stored_condition(policy: &PolicyCondition, table: &TableInfo, catalog: &dyn Catalog) -> Result<String, SqlError> {
    let sql = StoredSql::decode(&policy.condition);
    let (tokens, lines) = (template::view_tokens(sql.text, sql.dialect)?, Lines::new(sql.text));
    if tokens.iter().any(|token| is_table(&token.token)) {
        return Err(SqlError::new(format!("the name '{TABLE}' is reserved in row policies")));
    }
    let mut binder = Binder::new(catalog, Dialect::Stoa);
    let rows = binder.queries().scan(table, false);
    let scope = table_scope(TableName::decode(&table.name).table, &rows.columns, true);
    let (_, scope) =
        super::apart_from_statement(&mut binder.queries(), Filtered::of(&table.name, &rows.plan), None, scope, |binder| {
            super::in_policy(binder, policy, |binder, written| binder.restricted(rows.plan, written))
        })?;
    let mut places = vec![];
    for (id, name, _) in scope.into_iter().flat_map(|scope| scope.mentioned) {
        let Some(field) = rows.columns.iter().find(|field| field.id == id) else { continue };
        let is_name = |token: &TokenWithSpan| {
            token.span == name.span && matches!(&token.token, Token::Word(word) if word.value == name.value)
        };
        let unplaced = || SqlError::unsupported(format!("this use of column '{}' in a row policy", field.name));
        let mut first = tokens.iter().position(is_name).ok_or_else(unplaced)?;
        while first >= 2 && tokens[first - 1].token == Token::Period {
            first -= 2;
        }
        places.push((lines.offset(tokens[first].span.start)..lines.offset(name.span.end), qualified(TABLE, &field.name)));
    }
    places.sort_by_key(|(place, _)| place.start);
    places.dedup();
    Ok(StoredSql { text: &replaced(sql.text, places), ..sql }.encode())
}

/// A column of the table in a stored condition.
struct Reference {
    /// The bytes of its name and its qualifier.
    place: Range<usize>,
    column: String,
    may_be_in_subquery: bool,
}

fn references(condition: &str) -> Vec<Reference> {
    let (tokens, lines) = (template::written_tokens(condition), Lines::new(condition));
    let (mut found, mut outer, mut may_be_in_subquery) = (vec![], vec![], false);
    for (at, token) in tokens.iter().enumerate() {
        match (&token.token, tokens.get(at + 2)) {
            (Token::LParen, _) => outer.push(may_be_in_subquery),
            (Token::RParen, _) => may_be_in_subquery = outer.pop().unwrap_or(false),
            (word, Some(TokenWithSpan { token: Token::Word(column), span })) if is_table(word) => {
                let place = lines.offset(token.span.start)..lines.offset(span.end);
                found.push(Reference { place, column: column.value.clone(), may_be_in_subquery });
            }
            (word, _) => may_be_in_subquery |= is_one_of(word, &["SELECT", "FROM", "VALUES"]),
        }
    }
    found
}

/// The columns of a table that the conditions of a filter read.
pub(super) fn ordinals(filter: &RowFilter, table: &TableInfo) -> BTreeSet<usize> {
    let named = filter.policies.iter().flat_map(|policy| references(&policy.condition));
    named.filter_map(|named| table.columns.iter().position(|column| is_same_column(&column.name, &named.column))).collect()
}

/// A stored condition in which a column has another name.
#[must_use]
pub fn with_renamed_column(condition: &str, from: &str, to: &str) -> String {
    let renamed = references(condition).into_iter().filter(|named| is_same_column(&named.column, from));
    replaced(condition, renamed.map(|named| (named.place, qualified(TABLE, to))))
}

/// A stored condition as users write it, for a table of this name.
#[must_use]
pub fn written_condition(condition: &str, table: &str) -> String {
    let written = |Reference { place, column, may_be_in_subquery }| {
        (place, if may_be_in_subquery { qualified(table, &column) } else { quote_identifier(&column) })
    };
    replaced(condition, references(condition).into_iter().map(written))
}
