//! Queries that the engine builds over the rows of one table, to compute defaults and generated columns, test constraints and convert
//! columns. The only text in them is that of stored expressions, each of which is parsed and bound separately.

use std::ops::Range;
use std::sync::Arc;

use sqlparser::ast::Ident;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::{DataType, Expr, Field, Literal, Node, Plan, Query, SortKey, UnaryOp};

use super::literals::{cast, string};
use super::scope::{Clause, Scope, Visible};
use super::{Binder, Queries, Relation, column, extended, filter, mysql, project, template, zones};
use crate::dialect::stored::{StoredRules, StoredSql};
use crate::over::OneTable;
use crate::token::{self, Lines};
use crate::variables::session_functions;
use crate::{Catalog, Dialect, SessionNames, SqlError, TableInfo};

/// The names that an expression can use.
#[derive(Clone, Debug, Default)]
pub struct RowScope {
    /// The qualifier of the columns.
    pub table: String,
    /// Column names with their slots.
    pub columns: Vec<(String, usize)>,
}

/// A value that is computed for each row.
#[derive(Clone, Debug)]
pub enum RowValue {
    /// The value in a slot of the [`RowQuery`].
    Slot(usize),
    /// A constant.
    Literal(Literal),
    /// A stored expression.
    Expression(String, Arc<RowScope>),
    /// `CAST(value AS type)`.
    Cast(Box<RowValue>, DataType),
    /// A value as an assignment in this dialect converts it.
    Assigned(Box<RowValue>, DataType, Dialect),
    /// `value IS FALSE`.
    IsFalse(Box<RowValue>),
    /// `value IS NULL`.
    IsNull(Box<RowValue>),
}

impl RowValue {
    /// `CAST(self AS ty)`.
    #[must_use]
    pub fn cast(self, ty: DataType) -> RowValue {
        RowValue::Cast(Box::new(self), ty)
    }

    fn dialect(&self) -> Dialect {
        match self {
            RowValue::Slot(_) | RowValue::Literal(_) => Dialect::Stoa,
            RowValue::Expression(text, _) => StoredSql::decode(text).dialect,
            RowValue::Assigned(_, _, dialect) => *dialect,
            RowValue::Cast(value, _) | RowValue::IsFalse(value) | RowValue::IsNull(value) => value.dialect(),
        }
    }

    /// Whether it assigns a MySQL expression over a row to a DECIMAL. A default sees no row.
    fn generates_decimal(&self) -> bool {
        let RowValue::Assigned(input, DataType::Decimal { .. }, Dialect::MySql(_)) = self else { return false };
        matches!(&**input, RowValue::Expression(_, scope) if !scope.columns.is_empty())
    }

    fn text(&self) -> Option<&str> {
        match self {
            RowValue::Slot(_) | RowValue::Literal(_) => None,
            RowValue::Expression(text, _) => Some(text),
            RowValue::Cast(value, _) | RowValue::Assigned(value, ..) | RowValue::IsFalse(value) | RowValue::IsNull(value) => {
                value.text()
            }
        }
    }
}

/// The rows that a [`RowQuery`] returns.
#[derive(Clone, Copy, Debug)]
pub enum RowSelection {
    /// Every row.
    All,
    /// One row in which a slot is true.
    AnyWhere(usize),
    /// The row with the largest value in a slot.
    Largest(usize),
}

/// Numbered values of a row, called slots: first the columns of the table, then values that are computed from earlier slots.
#[derive(Clone, Debug)]
pub struct RowQuery {
    width: usize,
    values: Vec<RowValue>,
    timestamp: Option<i64>,
    /// Slots with their declared fractional seconds precisions. A later entry replaces an earlier one.
    precisions: Vec<(usize, Option<u8>)>,
    /// The slots of YEAR columns.
    years: Vec<usize>,
    /// Whether its expressions are part of a table's definition.
    is_stored: bool,
}

impl RowQuery {
    /// A query over a table with `width` columns.
    #[must_use]
    pub fn new(width: usize) -> RowQuery {
        RowQuery { width, values: vec![], timestamp: None, precisions: vec![], years: vec![], is_stored: true }
    }

    /// The same at the time of [`crate::Catalog::timestamp`].
    #[must_use]
    pub fn at(self, timestamp: Option<i64>) -> RowQuery {
        RowQuery { timestamp, ..self }
    }

    /// Has expressions read a slot as a column with this fractional seconds precision, or without one.
    #[doc(hidden)]
    pub fn declare_precision(&mut self, slot: usize, digits: Option<u8>) {
        self.precisions.push((slot, digits));
    }

    /// Makes a slot a YEAR column, both for the assignment that computes it and for the expressions that read it.
    #[doc(hidden)]
    pub fn declare_year(&mut self, slot: usize) {
        self.years.push(slot);
    }

    /// Binds its expressions by the rules of queries, because they need not reproduce stored values.
    #[doc(hidden)]
    #[must_use]
    pub fn evaluated_once(self) -> RowQuery {
        RowQuery { is_stored: false, ..self }
    }

    /// Adds a value and returns its slot.
    pub fn push(&mut self, value: RowValue) -> usize {
        if let RowValue::Slot(slot) = value {
            return slot;
        }
        self.values.push(value);
        self.width + self.values.len() - 1
    }

    /// The plan that returns the slots in `output`, and whether it can be cached. A table without columns stands for one row. Privileges are not
    /// checked.
    ///
    /// # Errors
    /// If an expression or a cast is invalid.
    pub fn bind(
        &self,
        table: &TableInfo,
        session: &SessionNames,
        selection: RowSelection,
        output: &[usize],
    ) -> Result<(Query, bool), SqlError> {
        self.bind_with(
            table,
            &OneTable { table: None, session, values: &[], parameters: None },
            self.timestamp,
            selection,
            output,
        )
    }

    /// As [`RowQuery::bind`], with the time and the session functions of a catalog.
    ///
    /// # Errors
    /// As [`RowQuery::bind`].
    #[doc(hidden)]
    pub fn bind_in(
        &self,
        table: &TableInfo,
        catalog: &dyn Catalog,
        selection: RowSelection,
        output: &[usize],
    ) -> Result<(Query, bool), SqlError> {
        let values = session_functions().map(|(_, variable)| catalog.variable(&variable).map(|value| (variable, value)));
        let values = values.collect::<Result<Vec<_>, _>>()?;
        let now = self.timestamp.or_else(|| catalog.timestamp());
        let catalog = OneTable { table: None, session: &catalog.session(), values: &values, parameters: catalog.parameters() };
        self.bind_with(table, &catalog, now, selection, output)
    }

    fn bind_with(
        &self,
        table: &TableInfo,
        catalog: &OneTable<'_>,
        now: Option<i64>,
        selection: RowSelection,
        output: &[usize],
    ) -> Result<(Query, bool), SqlError> {
        let tokens = self.values.iter().map(|value| value.text().map_or(Ok(vec![]), template::definition_tokens));
        let tokens = tokens.collect::<Result<Vec<_>, _>>()?;
        let deepest = tokens.iter().find(|tokens| !token::is_shallow(tokens));
        over_table(table, catalog, deepest.map_or(&[], Vec::as_slice), |mut binder, Relation { mut plan, columns: mut slots }| {
            binder.columns.of_stored_expressions = self.is_stored;
            if let Some(now) = now {
                binder.settings.set_now(now);
            }
            // Values share a projection until one reads another.
            let mut layer: Vec<(Field, Expr)> = vec![];
            for (value, tokens) in self.values.iter().zip(&tokens) {
                let stored = value.text().map(StoredSql::decode).unwrap_or_default();
                binder.settings.native_types = stored.native_types;
                let is_legacy = self.is_stored && stored.rules == StoredRules::Legacy;
                binder.columns.has_legacy_rules = is_legacy;
                binder.columns.assigns_hidden_digits = stored.rules == StoredRules::Query && value.generates_decimal();
                binder.columns.years =
                    self.years.iter().filter(|_| !is_legacy).filter_map(|at| Some(slots.get(*at)?.id)).collect();
                let declared = self.precisions.iter().filter_map(|(at, digits)| Some((slots.get(*at)?, *digits)));
                binder.columns.declare_precisions(declared, value.dialect());
                let is_year = self.years.contains(&slots.len());
                let expr = zones::within(stored.zone, || binder.queries().row_value(value, tokens, &slots, is_year))?;
                if expr.columns().iter().any(|id| layer.iter().any(|(field, _)| field.id == *id)) {
                    plan = extended(plan, std::mem::take(&mut layer));
                }
                let field = binder.plans().field_of(slots.len().to_string(), &expr);
                slots.push(field.clone());
                layer.push((field, expr));
            }
            let plan = select(extended(plan, layer), selection, &slots)?;
            let mut exprs = vec![];
            for at in output {
                let expr = slot(&slots, *at)?;
                exprs.push((binder.plans().field_of(exprs.len().to_string(), &expr), expr));
            }
            let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
            binder.finish(Relation { plan: project(plan, exprs), columns })
        })
    }
}

/// A place where a stored expression names a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnReference {
    /// The column.
    pub ordinal: usize,
    /// The bytes of its name and qualifiers.
    pub range: Range<usize>,
    /// Whether it has a qualifier.
    pub qualified: bool,
}

/// The names in an expression that the binder resolves to columns of a table, in the order of the text.
///
/// # Errors
/// If the expression is invalid.
pub fn column_references(
    expression: &str,
    scope: &RowScope,
    table: &TableInfo,
    session: &SessionNames,
) -> Result<Vec<ColumnReference>, SqlError> {
    let tokens = template::definition_tokens(expression)?;
    let names =
        over_table(table, &OneTable { table: None, session, values: &[], parameters: None }, &tokens, |mut binder, rows| {
            let stored = StoredSql::decode(expression);
            binder.settings.native_types = stored.native_types;
            binder.columns.has_legacy_rules = stored.rules == StoredRules::Legacy;
            Ok(binder.queries().row_expression(&tokens, scope, &rows.columns)?.1)
        })?;
    let (lines, mut references) = (Lines::new(expression), vec![]);
    for (ordinal, name) in names {
        let is_name = |token: &TokenWithSpan| {
            token.span == name.span && matches!(&token.token, Token::Word(word) if word.value == name.value)
        };
        let unplaced = || SqlError::unsupported(format!("renaming column '{}' in this expression", name.value));
        let last = tokens.iter().position(is_name).ok_or_else(unplaced)?;
        let mut first = last;
        while first >= 2 && tokens[first - 1].token == Token::Period {
            first -= 2;
        }
        let range = lines.offset(tokens[first].span.start)..lines.offset(name.span.end);
        references.push(ColumnReference { ordinal, range, qualified: first < last });
    }
    references.sort_by_key(|reference| reference.range.start);
    references.dedup();
    Ok(references)
}

impl StoredSql<'_> {
    /// The encoded expression with the offset of UTC in each date or timestamp literal that has none. It serves to find out whether
    /// anything but these literals depends on the time zone, and is never run.
    #[must_use]
    pub fn with_utc_literals(self) -> String {
        self.with_zoned_literals("+00:00", |_, _| true)
    }

    /// The encoded expression with `zone` appended to date and timestamp literals. `accepts` sees it before and after each edit.
    #[must_use]
    pub fn with_zoned_literals(self, zone: &str, accepts: impl Fn(&str, &str) -> bool) -> String {
        let stored = self.encode();
        let (lines, mut result) = (Lines::new(&stored), stored.clone());
        for token in template::definition_tokens(&stored).unwrap_or_default().iter().rev() {
            let Token::SingleQuotedString(text) = &token.token else { continue };
            let suffix = if text.contains(':') { zone.to_owned() } else { format!(" 00:00:00{zone}") };
            if let Some(before) = stored[..lines.offset(token.span.end)].strip_suffix('\'')
                && result.starts_with(before)
                && cast(string(&format!("{text}{suffix}")), DataType::Instant).is_ok()
            {
                let edited = format!("{before}{suffix}{}", &result[before.len()..]);
                if accepts(&result, &edited) {
                    result = edited;
                }
            }
        }
        result
    }
}

/// Runs `bind` on a scan of a table, with enough stack for `tokens`.
fn over_table<T: Send>(
    table: &TableInfo,
    catalog: &OneTable<'_>,
    tokens: &[TokenWithSpan],
    bind: impl FnOnce(Binder<'_>, Relation) -> Result<T, SqlError> + Send,
) -> Result<T, SqlError> {
    token::on_deep_stack(tokens, || {
        let mut binder = Binder::new(catalog, Dialect::Stoa);
        binder.columns.of_stored_expressions = true;
        let one_row = || Relation { plan: super::single_row(), columns: vec![] };
        let rows = if table.columns.is_empty() { one_row() } else { binder.queries().scan(table, false) };
        bind(binder, rows)
    })
}

fn slot(slots: &[Field], at: usize) -> Result<Expr, SqlError> {
    slots.get(at).map(column).ok_or_else(|| SqlError::new(format!("slot {at} is read before it is computed")))
}

fn select(plan: Plan, selection: RowSelection, slots: &[Field]) -> Result<Plan, SqlError> {
    Ok(match selection {
        RowSelection::All => plan,
        RowSelection::AnyWhere(at) => {
            Plan::new(Node::Limit { input: Box::new(filter(plan, slot(slots, at)?)), fetch: Some(1), skip: 0 })
        }
        RowSelection::Largest(at) => {
            let keys = vec![SortKey { expr: slot(slots, at)?, descending: true, nulls_first: false }];
            Plan::new(Node::Sort { input: Box::new(plan), keys, fetch: Some(1), skip: 0 })
        }
    })
}

impl Queries<'_, '_> {
    /// `tokens` are those of the expression in the value. `is_year`: the value is for a YEAR column.
    fn row_value(
        &mut self,
        value: &RowValue,
        tokens: &[TokenWithSpan],
        slots: &[Field],
        is_year: bool,
    ) -> Result<Expr, SqlError> {
        match value {
            RowValue::Slot(at) => slot(slots, *at),
            RowValue::Literal(literal) => Ok(Expr::Literal(literal.clone())),
            RowValue::Expression(_, scope) => Ok(self.row_expression(tokens, scope, slots)?.0),
            RowValue::Assigned(input, ty, dialect) => {
                let input = self.cast_operand(input, *ty, tokens, slots)?;
                let input = if is_year { mysql::assigned_year(input) } else { input };
                let outside = (
                    std::mem::replace(&mut self.settings.dialect, *dialect),
                    std::mem::replace(&mut self.settings.changes, true),
                );
                let input = if self.columns.assigns_hidden_digits { input } else { self.conversions().as_shown(input) };
                let value = self.conversions().assigned(input, *ty);
                (self.settings.dialect, self.settings.changes) = outside;
                value
            }
            RowValue::Cast(input, ty) => {
                let input = self.cast_operand(input, *ty, tokens, slots)?;
                self.conversions().explicit_cast(input, if *ty == DataType::Null { DataType::Utf8 } else { *ty }, false)
            }
            RowValue::IsFalse(input) => {
                let input = self.row_value(input, tokens, slots, false)?;
                let outside = std::mem::replace(&mut self.settings.dialect, value.dialect());
                let input = mysql::checked_condition(&self.conversions(), input, &[]);
                self.settings.dialect = outside;
                Ok(Expr::Unary { op: UnaryOp::IsFalse, input: Box::new(self.conversions().truth(input)?) })
            }
            RowValue::IsNull(input) => {
                Ok(Expr::Unary { op: UnaryOp::IsNull, input: Box::new(self.row_value(input, tokens, slots, false)?) })
            }
        }
    }

    /// A stored column keeps its NaN and infinities under either setting of `native_types`.
    fn cast_operand(
        &mut self,
        value: &RowValue,
        ty: DataType,
        tokens: &[TokenWithSpan],
        slots: &[Field],
    ) -> Result<Expr, SqlError> {
        let input = self.row_value(value, tokens, slots, false)?;
        let becomes_text = value.text().is_none() && input.data_type().is_nested() && super::literals::is_text(ty);
        Ok(if becomes_text { super::zones::nested_text(input) } else { input })
    }

    /// An expression, and the names in it with the slots that they resolve to.
    fn row_expression(
        &mut self,
        tokens: &[TokenWithSpan],
        names: &RowScope,
        slots: &[Field],
    ) -> Result<(Expr, Vec<(usize, Ident)>), SqlError> {
        let written = template::expr_of_tokens(tokens)?;
        let visible = |(name, at): &(String, usize)| {
            let (table, name, value) = (Some(names.table.clone()), name.clone(), slot(slots, *at)?);
            Ok(Visible { database: None, table, name, value, starred: true, bare: true })
        };
        self.scopes.push(Scope::new(names.columns.iter().map(visible).collect::<Result<_, SqlError>>()?, Clause::Items));
        let value = self.expressions().value(&written)?;
        let value = self.expressions().lifter().session_value(value, &written);
        let is_scalar = |scope: &Scope| {
            scope.aggregates.is_empty()
                && scope.groupings.is_empty()
                && scope.windows.is_empty()
                && scope.waiting.is_empty()
                && scope.generated.is_empty()
        };
        let scope =
            self.scopes.pop().filter(is_scalar).filter(|_| self.subplans.plans.iter().all(|subplan| is_constant(&subplan.plan)));
        let unsupported =
            || SqlError::new("subqueries, aggregates and window functions are not supported").because(Cause::NotSupported);
        let mentioned = scope.ok_or_else(unsupported)?.mentioned.into_iter();
        Ok((value, mentioned.filter_map(|(id, name, _)| Some((slots.iter().position(|field| field.id == id)?, name))).collect()))
    }
}

/// Whether a subquery only computes values, as `(SELECT 1)` does.
fn is_constant(plan: &Plan) -> bool {
    matches!(plan.node, Node::Project { .. } | Node::Values(_)) && plan.inputs().into_iter().all(is_constant)
}
