//! ORDER BY and LIMIT.

use std::borrow::Cow;

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    Expr as Ast, Fetch, LimitClause, OrderBy, OrderByExpr, OrderByKind, OrderByOptions, Query, Value as Written,
};
use stoa_plan::functions::Function;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{BinaryOp, DataType, Expr, Frame, Literal, Node, Plan, SortKey, Value, Window, WindowCall, WindowFunction};

use super::literals::cast;
use super::scope::{Clause, Scope, Visible};
use super::{Conversions, Expressions, Plans, Queries, Relation, column, extended, filter, integer};
use crate::SqlError;

/// The keys of an ORDER BY; that of ORDER BY ALL is `*`.
pub(super) fn keys(order_by: Option<&OrderBy>) -> Cow<'_, [OrderByExpr]> {
    match order_by.map(|order_by| &order_by.kind) {
        Some(OrderByKind::Expressions(keys)) => Cow::Borrowed(keys),
        Some(OrderByKind::All(options)) => {
            let expr = Ast::Wildcard(AttachedToken::empty());
            Cow::Owned(vec![OrderByExpr { expr, options: *options, with_fill: None }])
        }
        None => Cow::Borrowed(&[]),
    }
}

/// The number of an item that a key is, from 1.
pub(super) fn position(key: &Ast) -> Option<&str> {
    match key {
        Ast::Nested(inner) => position(inner),
        Ast::Value(value) => match &value.value {
            Written::Number(digits, _) if digits.bytes().all(|digit| digit.is_ascii_digit()) => Some(digits),
            _ => None,
        },
        _ => None,
    }
}

/// The item at a position that GROUP BY or ORDER BY names.
pub(super) fn at<'i, T>(digits: &str, items: &'i [T], clause: &str) -> Result<&'i T, SqlError> {
    let found = digits.parse::<usize>().ok().and_then(|at| items.get(at.checked_sub(1)?));
    found.ok_or_else(|| SqlError::new(format!("{clause} position {digits} is not in the select list of length {}", items.len())))
}

/// How many rows are kept, and how many dropped before them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Rows {
    pub(super) fetch: Option<Count>,
    pub(super) skip: Option<Count>,
    /// Whether rows that are equal to the last one by the keys of ORDER BY are kept too.
    pub(super) ties: bool,
}

/// A number of rows.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Count {
    Constant(u64),
    /// A BIGINT that subqueries give when the query runs; NULL is no number.
    Computed(Expr),
}

impl Count {
    /// As a value; `otherwise` where there is no number.
    fn value(count: Option<Count>, otherwise: i64) -> Expr {
        match count {
            None => integer(otherwise),
            Some(Count::Constant(count)) => integer(i64::try_from(count).unwrap_or(i64::MAX)),
            Some(Count::Computed(count)) => {
                Expr::Function { function: Function::COALESCE, args: vec![count, integer(otherwise)], ty: DataType::Int64 }
            }
        }
    }
}

impl Rows {
    /// The rows that are kept and those that are dropped, if no rank has to be computed for them.
    pub(super) fn constants(&self) -> Option<(Option<u64>, u64)> {
        let constant = |count: &Option<Count>| match count {
            None => Some(None),
            Some(Count::Constant(count)) => Some(Some(*count)),
            Some(Count::Computed(_)) => None,
        };
        let (fetch, skip) = (constant(&self.fetch)?, constant(&self.skip)?);
        (!self.ties || fetch.is_none()).then_some((fetch, skip.unwrap_or(0)))
    }
}

impl Queries<'_, '_> {
    pub(super) fn rows_of_query(&mut self, query: &Query) -> Result<Rows, SqlError> {
        let mut rows = match &query.limit_clause {
            None => Rows::default(),
            Some(LimitClause::LimitOffset { limit_by, .. }) if !limit_by.is_empty() => {
                return Err(SqlError::unsupported("LIMIT ... BY"));
            }
            Some(LimitClause::LimitOffset { limit, offset, .. }) => Rows {
                fetch: limit.as_ref().map(|limit| self.count(limit)).transpose()?.flatten(),
                skip: offset.as_ref().map(|offset| self.count(&offset.value)).transpose()?.flatten(),
                ties: false,
            },
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => {
                Rows { fetch: self.count(limit)?, skip: self.count(offset)?, ties: false }
            }
        };
        if let Some(Fetch { quantity, with_ties, .. }) = &query.fetch {
            rows.ties = *with_ties;
            rows.fetch = match quantity {
                Some(quantity) => self.count(quantity)?,
                None => Some(Count::Constant(1)),
            };
        }
        Ok(rows)
    }

    /// A whole number; NULL is none.
    pub(super) fn count(&mut self, written: &Ast) -> Result<Option<Count>, SqlError> {
        self.scopes.push(Scope::new(vec![], Clause::Rows("LIMIT")));
        let value = self.expressions().value(written);
        self.scopes.pop();
        let wrong = || {
            let what = "LIMIT and OFFSET must be non-negative integer constants or scalar subqueries";
            super::placed(SqlError::new(what), written)
        };
        match value {
            Ok(Expr::Literal(Literal { value: Value::Null, .. })) => Ok(None),
            // Node's mysql2 and PDO send the values of parameters as strings.
            Ok(Expr::Literal(Literal { value: Value::Str(text), .. })) => {
                text.parse().map(|count| Some(Count::Constant(count))).map_err(|_| wrong())
            }
            Ok(Expr::Literal(literal)) => match cast(Expr::Literal(literal.clone()), DataType::UInt64) {
                Ok(Expr::Literal(Literal { value: Value::UInt(count), .. })) if is_whole(&literal) => {
                    Ok(Some(Count::Constant(count)))
                }
                _ => Err(wrong()),
            },
            Ok(value) if value.columns().is_empty() && value.data_type().is_numeric() && !is_volatile(&value) => {
                // The first cast refuses a negative number.
                Ok(Some(Count::Computed(cast(cast(value, DataType::UInt64)?, DataType::Int64)?)))
            }
            Err(error) if !matches!(written, Ast::Identifier(_)) => Err(error),
            _ => Err(wrong()),
        }
    }

    /// The rows of a relation in the order of keys over its columns.
    pub(super) fn ordered(&mut self, relation: Relation, order_by: Option<&OrderBy>, rows: Rows) -> Result<Relation, SqlError> {
        let written = keys(order_by);
        if written.is_empty() {
            return Ok(Relation { plan: self.plans().sorted(relation.plan, vec![], rows), columns: relation.columns });
        }
        let visible = relation.columns.iter().map(|field| Visible {
            database: None,
            table: None,
            name: field.name.clone(),
            value: column(field),
            starred: true,
            bare: true,
        });
        self.scopes.push(Scope::new(visible.collect(), Clause::Rows("the ORDER BY of a set operation")));
        let keys = written.iter().map(|key| {
            let bind = |binder: &mut Expressions<'_, '_>, key: &Ast| match position(key) {
                Some(digits) => at(digits, &relation.columns, "ORDER BY").map(column).map_err(|error| super::placed(error, key)),
                None => binder.value(key),
            };
            let values = match &key.expr {
                Ast::Wildcard(_) => relation.columns.iter().map(column).collect(),
                key => vec![self.expressions().sorted_by(key, bind)?],
            };
            Ok(values.into_iter().map(|value| self.conversions().sort_key(value, &key.options)).collect::<Vec<_>>())
        });
        let keys = keys.collect::<Result<Vec<_>, SqlError>>().map(|keys| keys.concat());
        let scope = self.scopes.pop();
        let plan = self.plans().with_waiting(relation.plan, scope.map(|scope| scope.waiting).unwrap_or_default());
        Ok(Relation { plan: self.plans().sorted(plan, keys?, rows), columns: relation.columns })
    }
}

impl Plans<'_, '_> {
    /// The rows in an order. Keys that are no columns are computed before.
    pub(super) fn sorted(&mut self, plan: Plan, mut keys: Vec<SortKey>, rows: Rows) -> Plan {
        keys.retain(|key| !matches!(key.expr, Expr::Literal(_) | Expr::Parameter(..)));
        let mut computed = Vec::new();
        for key in keys.iter_mut().filter(|key| key.expr.as_column().is_none()) {
            let field = self.field_of("sort key", &key.expr);
            let value = column(&field);
            computed.push((field, std::mem::replace(&mut key.expr, value)));
        }
        let input = extended(plan, computed);
        match rows.constants() {
            Some((fetch, skip)) => kept(input, keys, fetch, skip),
            None => self.by_rank(input, keys, rows),
        }
    }

    /// The rows whose numbers are within the counts; with ties, all whose rank is not above the last number.
    fn by_rank(&mut self, input: Plan, keys: Vec<SortKey>, rows: Rows) -> Plan {
        let mut number = |name: &str, function| {
            let frame = Frame::default();
            let call = WindowCall { function, args: vec![], distinct: false, filter: None, ignore_nulls: false, frame };
            (self.columns.field(name, DataType::Int64, false), call)
        };
        let mut calls = vec![number("row", WindowFunction::RowNumber)];
        calls.extend(rows.ties.then(|| number("rank", WindowFunction::Rank)));
        let binary = |op, left, right, ty| Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty };
        let (skips, rank) = (rows.skip.is_some(), column(&calls[calls.len() - 1].0));
        let skip = Count::value(rows.skip, 0);
        // Subtracted here, as the sum of both counts may overflow.
        let rank = if skips { binary(BinaryOp::Sub, rank, skip.clone(), DataType::Int64) } else { rank };
        let last = binary(BinaryOp::LtEq, rank, Count::value(rows.fetch, i64::MAX), DataType::Bool);
        let first = skips.then(|| binary(BinaryOp::Gt, column(&calls[0].0), skip, DataType::Bool));
        let window = Window { input, partition_by: vec![], order_by: keys.clone(), calls, first: None };
        let within = first.into_iter().fold(filter(Plan::new(Node::Window(Box::new(window))), last), filter);
        kept(within, keys, None, 0)
    }
}

impl Conversions<'_> {
    /// A key; NULLs are the largest values by default, in MySQL the smallest.
    pub(super) fn sort_key(&self, expr: Expr, options: &OrderByOptions) -> SortKey {
        let descending = options.asc == Some(false);
        SortKey { expr, descending, nulls_first: options.nulls_first.unwrap_or(descending != self.settings.dialect.is_mysql()) }
    }
}

fn is_whole(literal: &Literal) -> bool {
    match (&literal.value, literal.ty) {
        (Value::Decimal(value), DataType::Decimal { scale, .. }) => value % 10i128.pow(u32::from(scale.unsigned_abs())) == 0,
        (Value::Float(value), _) => value.fract() == 0.0,
        (Value::Int(_) | Value::UInt(_), _) => true,
        _ => false,
    }
}

/// Some rows of a plan in the order of keys, which are columns.
pub(super) fn kept(plan: Plan, keys: Vec<SortKey>, fetch: Option<u64>, skip: u64) -> Plan {
    // MySQL's idiom for all remaining rows is `LIMIT n, 18446744073709551615`.
    let fetch = fetch.filter(|fetch| fetch.checked_add(skip).is_some());
    match (keys.is_empty(), fetch, skip) {
        (true, None, 0) => plan,
        (true, ..) => Plan::new(Node::Limit { input: Box::new(plan), fetch, skip }),
        (false, ..) => Plan::new(Node::Sort { input: Box::new(plan), keys, fetch, skip }),
    }
}
