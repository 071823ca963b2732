//! Builds syntax trees for constructs that are defined in terms of others. No other module of the binder parses SQL.
//!
//! Printing a tree is lossy, so a template is a `&'static str` that is parsed first and gets subtrees afterwards: expressions for `$1`,
//! `$2` and so on, and a relation for the table `source`. Subtrees are not searched for these, and keep their grouping.

use std::convert::Infallible;
use std::ops::ControlFlow;

use sqlparser::ast::{
    Assignment, BinaryOperator, Expr, Ident, ObjectName, Query, SelectItem, SetExpr, TableAlias, TableAliasColumnDef,
    TableFactor, Value, ValueWithSpan, VisitMut, VisitorMut,
};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, TokenWithSpan};

use super::spelling::binary;
use crate::dialect::StoredSql;
use crate::parse::tree;
use crate::rewrite;
use crate::{Dialect, SqlError, file_tables, token, walk};

/// An expression from a template.
pub(super) fn expr(template: &'static str, args: &[&Expr]) -> Result<Expr, SqlError> {
    Ok(filled(expr_of_tokens(&stored_tokens(template)?)?, None, args))
}

/// A query from a template.
pub(super) fn query(template: &'static str, source: Option<TableFactor>, args: &[&Expr]) -> Result<Query, SqlError> {
    let tokens = stored_tokens(template)?;
    Ok(filled(token::on_deep_stack(&tokens, || tree::parse_query(&tokens))?, source, args))
}

/// As [`query`], with `items` as its SELECT list.
pub(super) fn select(
    template: &'static str,
    items: Vec<SelectItem>,
    source: Option<TableFactor>,
    args: &[&Expr],
) -> Result<Query, SqlError> {
    let mut query = query(template, source, args)?;
    if let SetExpr::Select(select) = &mut *query.body {
        select.projection = detached(items);
    }
    Ok(query)
}

/// The tokens of the stored definition of a view.
pub(super) fn view_tokens(definition: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>, SqlError> {
    Ok(file_tables::of_view(rewrite::tokenize_as(definition, dialect)?)?.0)
}

/// Whether a stored body names a file.
pub(super) fn reads_files(definition: &str, dialect: Dialect) -> Result<bool, SqlError> {
    Ok(!file_tables::of_view(rewrite::tokenize_as(definition, dialect)?)?.1.is_empty())
}

/// A call with NULL arguments. `None` unless the name is a plain word.
pub(super) fn call_with_nulls(name: &str, arguments: usize, dialect: Dialect) -> Option<Expr> {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_').then_some(())?;
    expr_of_tokens(&rewrite::tokenize_as(&format!("{name}({})", vec!["NULL"; arguments].join(", ")), dialect).ok()?).ok()
}

/// The tokens of a stored condition before any rewriting, for edits of its text.
pub(super) fn written_tokens(condition: &str) -> Vec<TokenWithSpan> {
    token::lex(condition, Dialect::Stoa).unwrap_or_default()
}

/// The query of [`view_tokens`].
pub(super) fn view_query(tokens: &[TokenWithSpan]) -> Result<Query, SqlError> {
    tree::parse_query(tokens)
}

/// The tokens of an expression that is stored as its user wrote it. They have no position in the statement.
pub(super) fn stored_tokens(definition: &str) -> Result<Vec<TokenWithSpan>, SqlError> {
    let mut tokens = definition_tokens(definition)?;
    tokens.iter_mut().for_each(|token| token.span = Span::empty());
    Ok(tokens)
}

/// As [`stored_tokens`], with their positions in the definition.
pub(super) fn definition_tokens(definition: &str) -> Result<Vec<TokenWithSpan>, SqlError> {
    let mut tokens = rewrite::tokenize(definition)?;
    crate::variables::pin_functions(&mut tokens, StoredSql::decode(definition).dialect);
    Ok(tokens)
}

/// The tokens of a stored clause of a pipeline.
pub(super) fn pipeline_tokens(clause: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>, SqlError> {
    rewrite::tokenize_as(clause, dialect)
}

/// Parses a SET list.
pub(super) fn assignments_of_tokens(tokens: &[TokenWithSpan]) -> Result<Vec<Assignment>, SqlError> {
    let mut parser = tree::parser(tokens);
    let assignments = parser.parse_comma_separated(Parser::parse_assignment).map_err(SqlError::from_parser)?;
    tree::expect_end(&parser).map(|()| assignments)
}

/// The expression that tokens are.
pub(super) fn expr_of_tokens(tokens: &[TokenWithSpan]) -> Result<Expr, SqlError> {
    token::on_deep_stack(tokens, || {
        let mut parser = tree::parser(tokens);
        let expr = parser.parse_expr().map_err(SqlError::from_parser)?;
        tree::expect_end(&parser).map(|()| expr)
    })
}

fn filled<T: VisitMut>(mut tree: T, source: Option<TableFactor>, args: &[&Expr]) -> T {
    let ControlFlow::Continue(()) = walk::visit_mut(&mut tree, &mut Holes { source, args });
    detached(tree)
}

/// Fills holes on the way up, so that it never enters what it has put in.
struct Holes<'a> {
    source: Option<TableFactor>,
    args: &'a [&'a Expr],
}

impl VisitorMut for Holes<'_> {
    type Break = Infallible;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Infallible> {
        if let Expr::Value(ValueWithSpan { value: Value::Placeholder(hole), .. }) = expr
            && let Some(arg) = hole[1..].parse::<usize>().ok().and_then(|number| self.args.get(number.checked_sub(1)?))
        {
            *expr = (*arg).clone();
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Infallible> {
        if super::name_of(factor).is_some_and(|name| name.value == "source")
            && let Some(source) = self.source.take()
        {
            *factor = source;
        }
        ControlFlow::Continue(())
    }
}

/// Drops the positions of literals. They may have shaped the tree or named its columns, so the plan cache must not parameterize them.
fn detached<T: VisitMut>(mut tree: T) -> T {
    struct Literals;
    impl VisitorMut for Literals {
        type Break = Infallible;

        fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> ControlFlow<Infallible> {
            value.span = Span::empty();
            ControlFlow::Continue(())
        }
    }
    let ControlFlow::Continue(()) = walk::visit_mut(&mut tree, &mut Literals);
    tree
}

/// An identifier that means exactly this name.
pub(super) fn ident(name: impl Into<String>) -> Ident {
    Ident::with_quote('"', name)
}

/// A reference to the column of exactly this name.
pub(super) fn column(name: impl Into<String>) -> Expr {
    Expr::Identifier(ident(name))
}

/// `expr AS alias`.
pub(super) fn item(expr: Expr, alias: Ident) -> SelectItem {
    SelectItem::ExprWithAlias { expr, alias }
}

/// `AS name (columns)`.
pub(super) fn alias(name: &str, columns: impl IntoIterator<Item = Ident>) -> TableAlias {
    let columns = columns.into_iter().map(|name| TableAliasColumnDef { name, data_type: None }).collect();
    TableAlias { explicit: true, name: ident(name), columns, at: None }
}

/// `(query) AS name (columns)`.
pub(super) fn derived(query: Query, name: &str, columns: impl IntoIterator<Item = Ident>) -> TableFactor {
    TableFactor::Derived { lateral: false, subquery: Box::new(query), alias: Some(alias(name, columns)), sample: None }
}

/// The table of a name.
pub(super) fn table(name: Vec<Ident>) -> TableFactor {
    TableFactor::Table {
        name: ObjectName::from(name),
        alias: None,
        args: None,
        with_hints: vec![],
        version: None,
        with_ordinality: false,
        partitions: vec![],
        json_path: None,
        sample: None,
        index_hints: vec![],
    }
}

/// Operands joined by an associative operator.
pub(super) fn joined(operands: impl IntoIterator<Item = Expr>, op: &BinaryOperator) -> Option<Expr> {
    balanced(operands.into_iter().collect(), &|left, right| binary(Box::new(left), op.clone(), Box::new(right)))
}

/// Reduces a list to a tree that stays shallow however long the list is.
pub(super) fn balanced<T>(mut parts: Vec<T>, join: &impl Fn(T, T) -> T) -> Option<T> {
    /// Lists up to this length lean to the left, as written chains do.
    const SHORT: usize = 8;
    if parts.len() <= SHORT {
        return parts.into_iter().reduce(join);
    }
    let right = parts.split_off(parts.len() / 2);
    Some(join(balanced(parts, join)?, balanced(right, join)?))
}
