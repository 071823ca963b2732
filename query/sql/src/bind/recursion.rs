//! Recursive queries of WITH.

use sqlparser::ast::{
    Cte, DataType as SqlType, ExactNumberInfo, Expr as Ast, Ident, Query, SelectItem, SetExpr, SetOperator, SetQuantifier,
};
use stoa_error::Cause;
use stoa_plan::functions::{Function, NumberFunction, common_type};
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Node, Plan, Recursive, Value};

use super::scope::matches;
use super::with::{at_name, reads, renamed};
use super::{Queries, Relation, Scopes};
use crate::SqlError;

/// A recursive query whose second part is being bound.
#[derive(Clone)]
pub(super) struct Rounds {
    name: String,
    number: u32,
    fields: Vec<Field>,
}

/// Whether a query of WITH RECURSIVE is a recursive one.
pub(super) fn reads_itself(name: &str, query: &Query) -> bool {
    reads(name, query)
}

/// Whether a column of the first rows is cast to a type that fixes its digits.
fn has_declared_type(seed: &SetExpr, at: usize) -> bool {
    let value = match seed {
        SetExpr::Query(query) => return has_declared_type(&query.body, at),
        SetExpr::Values(values) => values.rows.first().and_then(|row| row.content.get(at)),
        SetExpr::Select(select) => match select.projection.get(at) {
            Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => Some(expr),
            _ => None,
        },
        _ => None,
    };
    match value {
        Some(Ast::Cast { data_type: SqlType::Numeric(digits) | SqlType::Decimal(digits) | SqlType::Dec(digits), .. }) => {
            *digits != ExactNumberInfo::None
        }
        other => matches!(other, Some(Ast::Cast { .. })),
    }
}

/// The expression that computes a column of a plan.
pub(super) fn definition(plan: &Plan, column: &Field) -> Expr {
    let exprs = if let Node::Project { exprs, .. } = &plan.node { &exprs[..] } else { &[] };
    exprs.iter().find(|(field, _)| field.id == column.id).map_or_else(|| super::column(column), |(_, value)| value.clone())
}

/// A wider type for a column, if a cast to its current type would silently cut off part of a value.
fn widened(current: DataType, value: &Expr) -> Option<DataType> {
    use NumberFunction::{Ceil, Floor, Round, Truncate};
    if (current, value.data_type()) == (DataType::Date, DataType::Timestamp) {
        let has_time = |operand: &Expr| matches!(operand, Expr::Literal(Literal { value: Value::Interval { nanos, .. }, .. }) if *nanos != 0);
        return value.children().into_iter().any(has_time).then_some(DataType::Timestamp);
    }
    if current.is_nested() && super::string_constants::read_as(value, current).is_some() {
        return None;
    }
    if current.is_nested() || matches!(current, DataType::Enum(_)) && super::literals::is_text(value.data_type()) {
        return common_type(&[current, value.data_type()]).filter(|wider| *wider != current);
    }
    // Digits after the point; a floating-point number counts as having more than any DECIMAL.
    let scale = |ty: DataType| match ty {
        DataType::Decimal { scale, .. } => i64::from(scale),
        DataType::Float32 => i64::MAX - 1,
        DataType::Float64 => i64::MAX,
        _ => 0,
    };
    let rounded_to = match value {
        Expr::Function { function: Function::Number(Ceil | Floor | Round | Truncate), args, .. } => match args.get(1) {
            None => 0,
            Some(Expr::Literal(Literal { value: Value::Int(digits), .. })) => *digits,
            Some(_) => i64::MAX,
        },
        _ => i64::MAX,
    };
    if !current.is_numeric() || scale(value.data_type()).min(rounded_to) <= scale(current) {
        return None;
    }
    Some(match common_type(&[current, value.data_type()])? {
        DataType::Decimal { scale, .. } => DataType::Decimal { precision: 38, scale },
        wider => wider,
    })
}

impl Queries<'_, '_> {
    /// `first rows UNION [ALL] next rows`. Its columns have the types of the first ones, [widened] if the next ones have more digits.
    pub(super) fn recursive(&mut self, name: &str, cte: &Cte) -> Result<Relation, SqlError> {
        let query = &cte.query;
        let rest = [
            ("ORDER BY", query.order_by.is_some()),
            ("LIMIT", query.limit_clause.is_some() || query.fetch.is_some()),
            ("WITH", query.with.is_some()),
        ];
        if let Some((clause, _)) = rest.iter().find(|(_, there)| *there) {
            let message = format!("{clause} is not supported in recursive query '{name}': move it to the outer query");
            return Err(at_name(message, cte).because(Cause::NotSupported));
        }
        let SetExpr::SetOperation { op: SetOperator::Union, set_quantifier, left, right } = &*query.body else {
            return Err(at_name(
                format!("recursive query '{name}' must have the form non-recursive term UNION [ALL] recursive term"),
                cte,
            ));
        };
        if reads(name, &**left) {
            return Err(at_name(format!("recursive query '{name}' cannot reference itself in its non-recursive term"), cte));
        }
        let seed = self.body(left)?;
        let seed = renamed(seed, &cte.alias, self.settings.dialect)?;
        if let Some(column) = seed.columns.iter().find(|column| column.ty == DataType::Null) {
            let way_out = "add a cast in the non-recursive term, such as CAST(NULL AS INT)";
            let message = format!("column '{}' of the recursive query '{name}' has no type: {way_out}", column.name);
            return Err(at_name(message, cte));
        }
        let number = self.subplans.next_number();
        let mut rounds = Rounds {
            name: name.to_owned(),
            number,
            fields: seed.columns.iter().map(|column| self.plans().copy_of(column, true)).collect(),
        };
        // Later rounds may have more fractional digits.
        self.columns.precisions.retain(|id, _| rounds.fields.iter().all(|field| field.id != *id));
        let step = self.step(&mut rounds, cte, left, right)?;
        let fields = rounds.fields;
        let types: Vec<DataType> = fields.iter().map(|field| field.ty).collect();
        let seed = self.plans().cast_to(seed, &types)?;
        let step = self.plans().cast_to(step, &types)?;
        let input = |relation: Relation| -> (Plan, Vec<ColumnId>) {
            (relation.plan, relation.columns.iter().map(|column| column.id).collect())
        };
        let distinct = !matches!(set_quantifier, SetQuantifier::All);
        let node = Recursive { seed: input(seed), step: input(step), number, fields: fields.clone(), distinct };
        Ok(Relation { plan: Plan::new(Node::Recursive(Box::new(node))), columns: fields })
    }

    /// Binds the recursive term, and again after each widening of the columns that it reads.
    fn step(&mut self, rounds: &mut Rounds, cte: &Cte, seed: &SetExpr, term: &SetExpr) -> Result<Relation, SqlError> {
        let initial: Vec<DataType> = rounds.fields.iter().map(|field| field.ty).collect();
        loop {
            self.scopes.rounds.push(rounds.clone());
            let step = self.body(term);
            self.scopes.rounds.pop();
            let step = step?;
            if step.columns.len() != initial.len() {
                let (name, a, b) = (&rounds.name, initial.len(), step.columns.len());
                return Err(at_name(format!("the terms of recursive query '{name}' have {a} and {b} columns"), cte));
            }
            let mut is_stable = true;
            for (at, (field, next)) in rounds.fields.iter_mut().zip(&step.columns).enumerate() {
                // MySQL always converts to the types of the first rows.
                let is_fixed = self.settings.dialect.is_mysql() && field.ty.is_numeric() || has_declared_type(seed, at);
                let Some(wider) = widened(field.ty, &definition(&step.plan, next)).filter(|_| !is_fixed) else { continue };
                // A scale that grows with every round, as that of a product does, fits no DECIMAL.
                let widest = match field.ty {
                    DataType::Struct(_) | DataType::Map(_) => DataType::Json,
                    DataType::List(_) => DataType::JsonArray,
                    _ => DataType::Float64,
                };
                *field = self.columns.field(&field.name, if field.ty == initial[at] { wider } else { widest }, true);
                is_stable = false;
            }
            if is_stable {
                return Ok(step);
            }
        }
    }

    /// The rows of the round before, if that is what a name means.
    pub(super) fn round(&mut self, name: &Ident) -> Option<Relation> {
        let rounds = self.scopes.rounds.iter().rev().find(|rounds| matches(name, &rounds.name))?.clone();
        Some(self.plans().scan_of(rounds.number, &rounds.fields))
    }
}

impl Scopes {
    /// Whether a plan reads the round before of a query around it.
    pub(super) fn reads_round(&self, plan: &Plan) -> bool {
        let mut found = false;
        plan.walk(&mut |node| {
            if let Node::SubplanScan(scan) = &node.node {
                found |= self.rounds.iter().any(|rounds| rounds.number == scan.subplan);
            }
        });
        found
    }
}
