//! UNION, INTERSECT and EXCEPT.
//!
//! With ALL, rows of both sides are counted by value, `l` times on the left and `r` times on the right, and come out `least(l, r)` times or
//! `l - r` times.

use std::collections::BTreeMap;

use sqlparser::ast::{Expr as Ast, SelectItem, SetExpr, SetOperator, SetQuantifier};
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, Phase, Plan,
    Side, barrier,
};

use super::elements::Origin;
use super::literals::{cast_later, is_text, is_text_literal, literal};
use super::string_constants::resolve;
use super::{Plans, Queries, Relation, column, common_type, extended, integer, placed, project};
use crate::SqlError;

fn is_by_name(quantifier: SetQuantifier) -> bool {
    matches!(quantifier, SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName)
}

/// The string literals that are whole items of a select list.
fn selected_strings(body: &SetExpr) -> Vec<Expr> {
    fn string(written: &Ast) -> Option<Expr> {
        match written {
            Ast::Nested(inner) => string(inner),
            Ast::Value(value) => literal(value).ok().filter(is_text_literal),
            _ => None,
        }
    }
    let of_item = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => string(expr),
        _ => None,
    };
    match body {
        SetExpr::Query(query) => selected_strings(&query.body),
        SetExpr::Select(select) => select.projection.iter().filter_map(of_item).collect(),
        _ => vec![],
    }
}

/// The constant that a select list gives a column, below its ORDER BY and LIMIT.
pub(super) fn selected_constant(mut plan: &Plan, mut id: ColumnId) -> Option<Expr> {
    loop {
        let exprs = match &plan.node {
            Node::Project { exprs, .. } => &exprs[..],
            Node::Aggregate(groups) if groups.grouping_sets.is_empty() => &groups.keys[..],
            _ => &[],
        };
        match exprs.iter().find(|(field, _)| field.id == id) {
            Some((_, Expr::Column(source, _))) => id = *source,
            Some((_, value)) => return super::conversion::constant(value).cloned().map(Expr::Literal),
            None => {}
        }
        let [input] = plan.inputs()[..] else { return None };
        plan = input;
    }
}

impl Queries<'_, '_> {
    /// A chain of operations, each with its right operand.
    pub(super) fn set_operations(
        &mut self,
        first: &SetExpr,
        rest: &[(SetOperator, SetQuantifier, &SetExpr)],
    ) -> Result<Relation, SqlError> {
        let written = std::iter::once(first).chain(rest.iter().map(|(.., right)| *right));
        let mut operands =
            written.map(|body| Ok((self.body(body)?, selected_strings(body)))).collect::<Result<Vec<_>, SqlError>>()?;
        if !self.settings.dialect.is_mysql() && operands.iter().any(|(_, strings)| !strings.is_empty()) {
            let by_name = rest.first().is_some_and(|(_, quantifier, _)| is_by_name(*quantifier));
            let alike = rest.iter().take_while(|(_, quantifier, _)| is_by_name(*quantifier) == by_name).count();
            self.plans().resolve_literals(&mut operands[..=alike], by_name);
        }
        let (mut relation, _) = operands.remove(0);
        for ((other, _), (op, quantifier, right)) in operands.into_iter().zip(rest) {
            relation = self.plans().set_operation(*op, *quantifier, relation, other).map_err(|error| placed(error, *right))?;
        }
        Ok(relation)
    }
}

impl Plans<'_, '_> {
    /// Gives the string literals that each operand selects the types of the other operands' columns.
    fn resolve_literals(&mut self, operands: &mut [(Relation, Vec<Expr>)], by_name: bool) {
        let mut columns: BTreeMap<_, (Vec<_>, Vec<_>)> = BTreeMap::new();
        for (operand, (relation, strings)) in operands.iter().enumerate() {
            for (at, field) in relation.columns.iter().enumerate() {
                let key = if by_name { (0, field.name.to_ascii_lowercase()) } else { (at, String::new()) };
                let (places, values) = columns.entry(key).or_default();
                let string = selected_constant(&relation.plan, field.id).filter(|value| strings.contains(value));
                places.push((operand, at));
                values.push(string.unwrap_or_else(|| column(field)));
            }
        }
        let mut added = vec![vec![]; operands.len()];
        for (places, values) in columns.into_values() {
            for ((operand, at), value) in places.into_iter().zip(resolve(self.settings, values, std::iter::repeat(true))) {
                let field = &mut operands[operand].0.columns[at];
                if value.data_type() != field.ty {
                    *field = self.field_of(&field.name, &value);
                    added[operand].push((field.clone(), value));
                }
            }
        }
        for ((relation, _), added) in operands.iter_mut().zip(added).filter(|(_, added)| !added.is_empty()) {
            relation.plan = extended(relation.plan.take(), added);
        }
    }

    fn set_operation(
        &mut self,
        op: SetOperator,
        quantifier: SetQuantifier,
        mut left: Relation,
        mut right: Relation,
    ) -> Result<Relation, SqlError> {
        if is_by_name(quantifier) {
            if op != SetOperator::Union {
                return Err(SqlError::unsupported(format!("{op} BY NAME")));
            }
            (left, right) = self.by_name(left, right)?;
        }
        let all = matches!(quantifier, SetQuantifier::All | SetQuantifier::AllByName);
        if left.columns.len() != right.columns.len() {
            let (a, b) = (left.columns.len(), right.columns.len());
            return Err(SqlError::new(format!("each {op} query must have the same number of columns, found {a} and {b}")));
        }
        let types = left.columns.iter().zip(&right.columns).map(|(a, b)| {
            let named = |error: SqlError| SqlError { message: format!("{op} column '{}': {}", a.name, error.message), ..error };
            let both =
                self.conversions().elements_beside(vec![self.set_operand(&left.plan, a), self.set_operand(&right.plan, b)])?;
            common_type::of_types(&super::coercibility::in_set_operation(&both)).map_err(named)
        });
        let types = types.collect::<Result<Vec<_>, _>>()?;
        let (left, right) = (self.cast_to(left, &types)?, self.cast_to(right, &types)?);
        Ok(match (op, all) {
            (SetOperator::Union, true) => self.union(vec![left, right]),
            (SetOperator::Union, false) => {
                let union = self.union(vec![left, right]);
                self.distinct(union)
            }
            (op, false) => {
                let kind = if op == SetOperator::Intersect { JoinKind::LeftSemi } else { JoinKind::LeftAnti };
                let left = self.distinct(left);
                matched(kind, left, right)
            }
            (op, true) => self.counted(op, left, right),
        })
    }

    /// A value with the type that a column contributes. In INSERT and UPDATE, a selected literal has no collation yet.
    fn set_operand(&self, plan: &Plan, field: &Field) -> Expr {
        let is_literal = self.settings.changes
            && field.ty == DataType::Utf8
            && matches!(super::recursion::definition(plan, field), Expr::Literal(_));
        if is_literal { Expr::Column(field.id, self.conversions().connection_text()) } else { column(field) }
    }

    /// Both sides with the columns of both, matched by their names; a column that a side lacks is NULL there.
    fn by_name(&mut self, left: Relation, right: Relation) -> Result<(Relation, Relation), SqlError> {
        fn find<'f>(columns: &'f [Field], name: &str) -> Option<&'f Field> {
            columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))
        }
        let further = right.columns.iter().filter(|column| find(&left.columns, &column.name).is_none());
        let all: Vec<Field> = left.columns.iter().chain(further).cloned().collect();
        let [left, right] = [left, right].map(|side| {
            let exprs: Vec<(Field, Expr)> = all
                .iter()
                .map(|wanted| {
                    let value = find(&side.columns, &wanted.name).map_or_else(|| super::null(wanted.ty), column);
                    (self.field_of(&wanted.name, &value), value)
                })
                .collect();
            let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
            Relation { plan: project(side.plan, exprs), columns }
        });
        Ok((left, right))
    }

    /// All rows of all relations, which have columns of the same types.
    pub(super) fn union(&mut self, relations: Vec<Relation>) -> Relation {
        let width = relations.first().map_or(0, |relation| relation.columns.len());
        let fields: Vec<Field> = (0..width)
            .map(|at| {
                let nullable = relations.iter().any(|relation| self.columns.types[relation.columns[at].id.0 as usize].1);
                let field = self.copy_of(&relations[0].columns[at], nullable);
                self.columns.lineages.forget(field.id);
                let origins = || relations.iter().map(|relation| self.columns.origin(&column(&relation.columns[at])));
                // Other values must not get the quotes of JSON.
                let are_entries = origins().all(|origin| origin == Some(Origin::Entry));
                let origin = origins().flatten().max().min(Some(if are_entries { Origin::Entry } else { Origin::Element }));
                self.columns.origins.extend(origin.map(|origin| (field.id, origin)));
                // The others have digits of their own.
                self.columns.quotients.remove(&field.id);
                let is_utc_text = relations.iter().all(|relation| self.columns.is_utc_text(&column(&relation.columns[at])));
                self.columns.note_utc_text(&field, is_utc_text);
                for relation in &relations {
                    self.columns.note_precision(&field, &column(&relation.columns[at]), self.settings.dialect);
                }
                field
            })
            .collect();
        let mut inputs: Vec<(Plan, Vec<ColumnId>)> = Vec::with_capacity(relations.len());
        for relation in relations {
            let ids = relation.columns.iter().map(|column| column.id).collect();
            match relation.plan.node {
                // Chains of UNION ALL are one node.
                Node::Union { inputs: own, fields }
                    if fields.iter().map(|field| field.id).eq(relation.columns.iter().map(|c| c.id)) =>
                {
                    inputs.extend(own);
                }
                _ => inputs.push((relation.plan, ids)),
            }
        }
        Relation { plan: Plan::new(Node::Union { inputs, fields: fields.clone() }), columns: fields }
    }

    /// The same rows with columns of these types.
    pub(super) fn cast_to(&mut self, relation: Relation, types: &[DataType]) -> Result<Relation, SqlError> {
        let twice = (0..relation.columns.len()).any(|at| relation.columns[..at].iter().any(|c| c.id == relation.columns[at].id));
        if !twice && relation.columns.iter().zip(types).all(|(column, ty)| column.ty == *ty) {
            return Ok(relation);
        }
        let exprs: Vec<(Field, Expr)> = relation
            .columns
            .iter()
            .zip(types)
            .map(|(own, ty)| {
                let has_mysql_text = self.conversions().is_mysql_time(&column(own))
                    || self.settings.dialect.is_mysql() && own.ty == DataType::Float64;
                // The step of a recursive query may give a date as the number YYYYMMDD.
                let is_numeric_time = own.ty.is_numeric() && self.conversions().is_mysql_time(&super::null(*ty));
                let value = match own.ty == *ty || ty.is_json() || is_numeric_time || is_text(*ty) && has_mysql_text {
                    true => self.conversions().stored_later(column(own), *ty),
                    false => self.conversions().with_origin_of(own, cast_later(column(own), *ty)),
                };
                (self.field_of(&own.name, &value), value)
            })
            .collect();
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        Ok(Relation { plan: project(relation.plan, exprs), columns })
    }

    /// Every row once.
    pub(super) fn distinct(&mut self, relation: Relation) -> Relation {
        let keys: Vec<(Field, Expr)> = relation
            .columns
            .iter()
            .map(|own| {
                let value = column(own);
                (self.field_of(&own.name, &value), value)
            })
            .collect();
        let columns = keys.iter().map(|(field, _)| field.clone()).collect();
        Relation { plan: grouped(relation.plan, keys, vec![]), columns }
    }

    fn counted(&mut self, op: SetOperator, left: Relation, right: Relation) -> Relation {
        let names: Vec<String> = left.columns.iter().map(|column| column.name.clone()).collect();
        let sides = [(left, 1, 0), (right, 0, 1)].map(|(relation, l, r)| {
            let counts = [("on the left", l), ("on the right", r)]
                .map(|(name, count)| (self.columns.field(name, DataType::Int64, false), integer(count)));
            let own = relation.columns.iter().map(|own| (self.field_of(&own.name, &column(own)), column(own)));
            let exprs: Vec<(Field, Expr)> = own.collect::<Vec<_>>().into_iter().chain(counts).collect();
            let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
            Relation { plan: project(relation.plan, exprs), columns }
        });
        let both = self.union(sides.into());
        let (own, counts) = both.columns.split_at(names.len());
        let keys: Vec<(Field, Expr)> = own.iter().map(|own| (self.field_of(&own.name, &column(own)), column(own))).collect();
        let sums = counts.iter().map(|count| {
            let function = AggregateFunction::Sum;
            let call = AggregateCall {
                function,
                args: vec![column(count)],
                distinct: false,
                filter: None,
                order_by: vec![],
                ty: DataType::Int64,
            };
            (self.columns.field(&count.name, DataType::Int64, true), call)
        });
        let sums: Vec<(Field, AggregateCall)> = sums.collect();
        let (l, r) = (column(&sums[0].0), column(&sums[1].0));
        let binary = |op, left: &Expr, right: &Expr, ty| Expr::Binary {
            op,
            left: Box::new(left.clone()),
            right: Box::new(right.clone()),
            ty,
        };
        let times = match op {
            SetOperator::Intersect => {
                let fewer = binary(BinaryOp::Lt, &l, &r, DataType::Bool);
                Expr::Case { branches: vec![(fewer, l)], otherwise: Some(Box::new(r)), ty: DataType::Int64 }
            }
            _ => binary(BinaryOp::Sub, &l, &r, DataType::Int64),
        };
        let columns = keys.iter().map(|(field, _)| field.clone()).collect();
        let input = Box::new(grouped(both.plan, keys, sums));
        Relation { plan: Plan::new(Node::Repeat { input, times }), columns }
    }
}

pub(super) fn grouped(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>) -> Plan {
    let aggregate = Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single };
    Plan::new(Node::Aggregate(Box::new(aggregate)))
}

/// The rows of the left side that are, or are not, on the right one too.
fn matched(kind: JoinKind, left: Relation, right: Relation) -> Relation {
    let on = left.columns.iter().zip(&right.columns).map(|(a, b)| (column(a), column(b))).collect();
    let join = Join {
        kind,
        left: left.plan,
        right: right.plan,
        on,
        null_equals_null: true,
        residual: None,
        build: Side::Right,
        publishes: vec![],
    };
    Relation { plan: barrier::above(Plan::new(Node::Join(Box::new(join)))), columns: left.columns }
}
