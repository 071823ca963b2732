//! Whole queries: WITH, set operations, VALUES, ORDER BY and LIMIT.

use sqlparser::ast::{Expr as Ast, Ident, Query, SetExpr, SetOperator, Spanned, Values as Written};
use stoa_plan::{BinaryOp, DataType, Expr, Field, Generate, Node, Plan, TableFunction, Values};

use super::literals::cast_later;
use super::order::{Rows, keys};
use super::scope::{Clause, Scope};
use super::{EXCLUDE, Queries, Relation, clauses, column, common_type, integer, placed, project, single_row, template};
use crate::SqlError;
use crate::rewrite::exclusions;

/// Set operations in a row. Those of plain SELECTs have a lower limit when they are tokenized.
const MAX_SET_OPERATIONS: usize = stoa_plan::stack::MAX_PLAN_DEPTH;

impl Queries<'_, '_> {
    /// A query, also one in parentheses or in another one.
    pub(crate) fn query(&mut self, query: &Query) -> Result<Relation, SqlError> {
        self.bounded_plan(|relation: &Relation| &relation.plan, |binder| binder.unless_subquery(|binder| binder.with_ctes(query)))
    }

    fn with_ctes(&mut self, query: &Query) -> Result<Relation, SqlError> {
        clauses::of_query(query)?;
        let outside = self.scopes.named.len();
        if let Some(with) = &query.with {
            self.scopes.define(with, query);
        }
        let bound = self.with_order(query);
        self.scopes.undefine(outside);
        bound.map_err(|error| placed(error, query))
    }

    fn with_order(&mut self, query: &Query) -> Result<Relation, SqlError> {
        let rows = self.rows_of_query(query)?;
        match &*query.body {
            SetExpr::Select(select) => self.select(select, &keys(query.order_by.as_ref()), rows),
            body => {
                let relation = self.body(body)?;
                self.ordered(relation, query.order_by.as_ref(), rows)
            }
        }
    }

    /// What stands on a side of a set operation.
    pub(super) fn body(&mut self, body: &SetExpr) -> Result<Relation, SqlError> {
        match body {
            SetExpr::Select(select) => self.select(select, &[], Rows::default()),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) => self.values(values, None),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                self.variables.is_nested = true;
                let op = if *op == SetOperator::Minus { SetOperator::Except } else { *op };
                // Chains lean to the left and may be long.
                let mut rights = vec![(op, *set_quantifier, &**right)];
                let mut first = &**left;
                while let SetExpr::SetOperation { left, op, set_quantifier, right } = first {
                    let op = if *op == SetOperator::Minus { SetOperator::Except } else { *op };
                    rights.push((op, *set_quantifier, right));
                    first = left;
                }
                if rights.len() > MAX_SET_OPERATIONS {
                    return Err(SqlError::new(format!(
                        "more than {MAX_SET_OPERATIONS} set operations in a row; use VALUES or a table"
                    )));
                }
                rights.reverse();
                self.set_operations(first, &rights)
            }
            SetExpr::Table(table) => {
                let name = table.schema_name.iter().chain(&table.table_name).map(Ident::new).collect();
                self.query(&template::query("SELECT * FROM source", Some(template::table(name)), &[])?)
            }
            other => Err(SqlError::at("a data-modifying statement cannot be used as a query", other.span().start)),
        }
    }

    /// Literal rows. `types`: those of the columns that they are for, and whether each is a YEAR.
    pub(super) fn values(&mut self, written: &Written, types: Option<&[(DataType, bool)]>) -> Result<Relation, SqlError> {
        let width = written.rows.first().map_or(0, |row| row.content.len());
        self.scopes.push(Scope::new(vec![], Clause::Rows("VALUES")));
        let rows = written.rows.iter().map(|row| {
            if row.content.len() != width {
                let error =
                    SqlError::new(format!("VALUES lists must have the same length, found {width} and {}", row.content.len()));
                return Err(row.content.first().map_or(error.clone(), |value| placed(error, value)));
            }
            let values = row.content.iter().map(|value| {
                self.scopes.forget_volatile_calls();
                self.expressions().value(value)
            });
            values.collect()
        });
        let rows = rows.collect::<Result<Vec<Vec<Expr>>, SqlError>>();
        let waiting = self.scopes.pop().map(|scope| scope.waiting).unwrap_or_default();
        let mut rows = rows?;
        let mut fields: Vec<Field> = Vec::with_capacity(width);
        for at in 0..width {
            let ty = match types.and_then(|types| types.get(at)) {
                Some((ty, _)) => *ty,
                None => {
                    let column: Vec<Expr> = rows.iter().map(|row| row[at].clone()).collect();
                    let cells = written.rows.iter().map(|row| &row.content[at]);
                    let column = super::string_constants::resolved(self.settings, column, cells);
                    rows.iter_mut().zip(&column).for_each(|(row, value)| row[at].clone_from(value));
                    let ty = common_type::result_type(
                        &self
                            .conversions()
                            .nested_beside(self.conversions().elements_beside(self.conversions().coerced(column))?)?,
                    )?;
                    super::coercibility::in_values(&self.conversions(), ty, rows.iter().map(|row| &row[at]))
                }
            };
            for (row, written) in rows.iter_mut().zip(&written.rows) {
                let value = std::mem::replace(&mut row[at], super::null(ty));
                row[at] = if let Some(types) = types {
                    let value = if matches!(types.get(at), Some((_, true))) { super::mysql::assigned_year(value) } else { value };
                    let value = self.conversions().stored_later(value, ty);
                    self.expressions().lifter().lifted_cell(value, &written.content[at], ty)
                } else if ty.is_json() {
                    self.conversions().stored_later(value, ty)
                } else {
                    cast_later(value, ty)
                };
            }
            let nullable = rows.iter().any(|row| self.columns.is_nullable(&row[at]));
            let field = self.columns.field(format!("column{}", at + 1), ty, nullable);
            self.columns.origins.extend(
                rows.iter().filter_map(|row| self.columns.origin_before_cast(&row[at])).max().map(|origin| (field.id, origin)),
            );
            fields.push(field);
        }
        let reads = |row: &Vec<Expr>| row.iter().any(|value| !value.columns().is_empty());
        if !rows.iter().any(reads) {
            return Ok(Relation { plan: Plan::new(Node::Values(Values { fields: fields.clone(), rows })), columns: fields });
        }
        let input = self.plans().with_waiting(single_row(), waiting);
        if rows.len() == 1 {
            let exprs = fields.iter().cloned().zip(rows.remove(0)).collect();
            return Ok(Relation { plan: project(input, exprs), columns: fields });
        }
        let number = self.columns.field("row", DataType::Int64, false);
        Ok(Relation { plan: computed_rows(input, &number, &fields, &rows), columns: fields })
    }
}

/// A row for each `number`, in which the values of that row are computed.
fn computed_rows(input: Plan, number: &Field, fields: &[Field], rows: &[Vec<Expr>]) -> Plan {
    let args = vec![integer(1), integer(rows.len() as i64), integer(1)];
    let rows_of =
        Generate { input, function: TableFunction::Series, args, field: number.clone(), ordinality: None, outer: false };
    let exprs = fields.iter().enumerate().map(|(at, field)| {
        let branches = rows.iter().zip(1..).map(|(row, place)| {
            let (left, right) = (Box::new(column(number)), Box::new(integer(place)));
            (Expr::Binary { op: BinaryOp::Eq, left, right, ty: DataType::Bool }, row[at].clone())
        });
        (field.clone(), Expr::Case { branches: branches.collect(), otherwise: None, ty: field.ty })
    });
    let exprs = exprs.collect();
    project(Plan::new(Node::Generate(Box::new(rows_of))), exprs)
}

/// The name of an item that has none: its text.
pub(super) fn text_name(expr: &Ast) -> String {
    /// Longest name that is made of an expression's text.
    const MAX_NAME: usize = 120;
    let text = expr.to_string();
    let text = if text.contains(EXCLUDE) { exclusions::as_written(&text) } else { text };
    match text.char_indices().nth(MAX_NAME) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
