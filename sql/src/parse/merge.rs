//! MERGE: its syntax is the parser's, its clauses are checked here.

use sqlparser::ast::{Ident, MergeAction, MergeUpdateExpr, OutputClause, Statement as Ast};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;

use super::change::assigned_columns;
use super::cursor::{is_word, table_name};
use super::insert::column_name;
use super::target::Target;
use crate::token::{self, Lines, folded};
use crate::{Merge, QueryText, SqlError, Statement};

/// The column by which a clause that does nothing is known: the parser takes no DO NOTHING.
pub(crate) const NOTHING: &str = "$nothing";

/// `MERGE INTO t [AS a] USING s ON c WHEN ...`.
pub(super) fn merge(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let place = tokens[0].span.start;
    let parsed = without_nothing(tokens);
    let (Ast::Merge(merge), _) = token::parse_change(&parsed)? else {
        return Err(SqlError::at("expected MERGE INTO", place));
    };
    if let Some(OutputClause::Output { .. }) = merge.output {
        return Err(SqlError::at("OUTPUT is not supported in MERGE: use RETURNING", place).because(Cause::NotSupported));
    }
    if merge.clauses.is_empty() {
        return Err(SqlError::at("MERGE requires WHEN MATCHED or WHEN NOT MATCHED", place));
    }
    let target = Target::of_merge(&merge)?;
    let table = table_name(&target.name, place)?;
    let source = QueryText::new(parsed, lines.slice(tokens)).of(lines.dialect);
    let returning = merge.output.is_some();
    let mut found = Merge { table, assigned: vec![], inserts: false, inserted: vec![], deletes: false, returning, source };
    for clause in &merge.clauses {
        match &clause.action {
            MergeAction::Insert(insert) if insert.columns.iter().any(|column| column.to_string() == QUOTED) => {}
            MergeAction::Insert(insert) => {
                found.inserts = true;
                found.inserted.push(insert.columns.iter().filter_map(column_name).collect());
            }
            MergeAction::Delete { .. } => found.deletes = true,
            MergeAction::Update(MergeUpdateExpr { assignments, update_predicate: None, delete_predicate: None, .. }) => {
                let columns = assigned_columns(assignments, &[&target.alias])?;
                found.assigned.extend(columns.into_iter().map(folded).filter(|column| column != NOTHING));
            }
            MergeAction::Update(_) => {
                let message = "WHERE in a MERGE clause is not supported: use WHEN MATCHED AND condition";
                return Err(SqlError::at(message, clause.when_token.0.span.start).because(Cause::NotSupported));
            }
        }
    }
    Ok(Statement::Merge(found))
}

/// [`NOTHING`] as the parser shows it.
const QUOTED: &str = "\"$nothing\"";

/// `DO NOTHING` as an assignment of a column that no table has, or an insertion into it.
fn without_nothing(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let word = |at: usize, word: &str| is_word(tokens.get(at).map(|token| &token.token), word);
    let column = Ident::with_quote('"', NOTHING);
    let (mut all, mut inserts, mut at) = (Vec::with_capacity(tokens.len()), false, 0);
    while at < tokens.len() {
        if word(at, "WHEN") && (word(at + 1, "MATCHED") || word(at + 1, "NOT")) {
            inserts = word(at + 1, "NOT") && !word(at + 4, "SOURCE");
        }
        if !(word(at, "DO") && word(at + 1, "NOTHING")) {
            all.push(tokens[at].clone());
            at += 1;
            continue;
        }
        let column = Token::make_word(&column.value, column.quote_style);
        let zero = || Token::Number("0".to_owned(), false);
        let keyword = Token::make_keyword;
        let written = if inserts {
            let values = [keyword("VALUES"), Token::LParen, zero(), Token::RParen];
            [keyword("INSERT"), Token::LParen, column, Token::RParen].into_iter().chain(values).collect::<Vec<_>>()
        } else {
            vec![keyword("UPDATE"), keyword("SET"), column, Token::Eq, zero()]
        };
        all.extend(written.into_iter().map(|token| TokenWithSpan::new(token, tokens[at].span)));
        at += 2;
    }
    all
}
