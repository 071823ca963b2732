//! Token rewriters, for syntax that `sqlparser` cannot be taught. New tokens take the position of those that they replace.
//!
//! A dialect has hooks for operands, operators and whole statements, but none inside a query or the tokenizer. Expressions belong in
//! `dialect/` and statements in `parse/`. A rewriter needs a reason:
//!
//! | Module | Syntax | Why no hook suffices |
//! |---|---|---|
//! | `asof` | `ASOF [LEFT] JOIN ... ON` | Joins have no hook, and the parser requires `MATCH_CONDITION` |
//! | `calls` | `pg_catalog.f(x)` | Functions in FROM have no hook |
//! | `calls` | `NEXT VALUE FOR s` | Sequence calls are found and replaced among the tokens |
//! | `dml` | `BY NAME`, `DO NOTHING`, MySQL's joined UPDATE and DELETE | A hook would have to parse the whole statement |
//! | `dml` | `INSERT INTO t AS a`, `(VALUES ...)`, a trailing comma, `SELECT 1 ON CONFLICT` | The clauses of INSERT have no hook |
//! | `element_targets` | `SET a[i] = x` | The target of an assignment has no hook |
//! | `exclusions` | `EXCLUDE` in a window frame | Frames have no hook, and no field for it |
//! | `from_first` | `FROM t WHERE ...`, `TABLE t ORDER BY ...` | The parser ends the query after the table |
//! | `json_keys` | `a::$b`, `a::%b`, `a#>b`, `a@>b` | The tokenizer splits them wrongly, and `$b` would count as a parameter |
//! | `locks` | `FOR UPDATE OF a, b`, `FOR NO KEY UPDATE`, `LOCK IN SHARE MODE` | Locking clauses have no hook |
//! | `ordered_operands` | `SELECT ... ORDER BY a UNION ...` | The parser ends the query after ORDER BY |
//! | `pivots`, `summaries` | `PIVOT t ON ...`, `SUMMARIZE t` | They can be subqueries, which have no hook |
//! | `respelled` | `AS [NOT] MATERIALIZED` | The parser accepts it for its own PostgreSQL dialect only |
//! | `respelled` | `a ? 'key'` | Parameters are counted and replaced before parsing |
//! | `respelled` | `1_000` | The tokenizer's option keeps the underscores and also accepts `1_a` |
//! | `samples` | `USING SAMPLE` | Tables have no hook |
//! | `soft_keywords` | `top`, `sample` and others as names | The parser tests for these clauses without asking the dialect |
//!
//! A word is rewritten only where it cannot be a name, which `positions` decides. What the binder must recognize is a `token::marker`.

pub(crate) mod asof;
pub(crate) mod calls;
pub(crate) mod dml;
pub(crate) mod element_targets;
pub(crate) mod exclusions;
pub(crate) mod from_first;
mod json_keys;
pub(crate) mod locks;
mod ordered_operands;
pub(crate) mod pivots;
mod positions;
pub(crate) mod respelled;
mod samples;
mod soft_keywords;
pub(crate) mod summaries;

use sqlparser::tokenizer::TokenWithSpan;

use crate::{Dialect, SqlError, nesting, token};

/// The rewriters whose result every reader of tokens sees, in their order.
fn after_lexing(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let rewriters = [
        samples::of_tables,
        json_keys::as_names,
        respelled::respelled,
        pivots::as_queries,
        summaries::as_queries,
        from_first::with_lists,
        asof::with_conditions,
    ];
    rewriters.into_iter().fold(tokens, |tokens, rewrite| rewrite(tokens))
}

/// The rewriters whose result only the parser sees.
pub(crate) fn before_parsing(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    ordered_operands::parenthesized(locks::normalized(exclusions::as_keys(soft_keywords::as_names(tokens.to_vec()))))
}

/// The tokens of a text in Stoa's dialect, white space and comments left out.
pub(crate) fn tokenize(sql: &str) -> Result<Vec<TokenWithSpan>, SqlError> {
    tokenize_as(sql, Dialect::Stoa)
}

/// The tokens of a text, white space and comments left out.
pub(crate) fn tokenize_as(sql: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>, SqlError> {
    rewritten(token::lex(sql, dialect)?)
}

/// Checks the limits on the output of a lexer, and applies the rewriters.
pub(crate) fn rewritten(tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, SqlError> {
    let tokens = calls::unqualified_functions(tokens);
    token::check_chains(&tokens)?;
    nesting::depth(&tokens)?;
    Ok(after_lexing(tokens))
}
