//! GROUP BY, and what the clauses above it see of the rows.

use sqlparser::ast::{Expr as Ast, Function as Call, GroupByExpr, GroupByWithModifier, Select, SelectItem, Spanned};
use sqlparser::tokenizer::Location;
use stoa_error::Cause;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Phase, Plan, UnaryOp,
    Value,
};

use super::aggregates::one_of;
use super::literals::cast_later;
use super::scope::{Clause, matches};
use super::select::{Bound, Item};
use super::volatile::are_alike;
use super::{Expressions, Plans, Queries, Scopes, column, dependencies, extended, numbers, order};
use crate::SqlError;
use crate::dialect::SqlMode;

/// The grouping id has a bit for each key.
const MAX_GROUPING_KEYS: usize = 32;
/// Keys of one CUBE: it has a set for each combination.
const MAX_CUBE_KEYS: usize = 12;
/// Grouping sets of one query, as in PostgreSQL.
const MAX_GROUPING_SETS: usize = 4096;

/// What the rows are grouped by.
#[derive(Default)]
struct Keys {
    exprs: Vec<Expr>,
    /// Where they are written.
    places: Vec<Location>,
    /// The keys that each set keeps; none: one set of all.
    sets: Vec<Vec<u32>>,
}

impl Queries<'_, '_> {
    /// Turns constant items that are keys of grouping sets into columns, since they are NULL in the sets without them.
    pub(super) fn constant_keys(&mut self, select: &Select, items: &mut [Item]) -> Result<Vec<(Field, Expr)>, SqlError> {
        let mut constants = vec![];
        for key in keys_of_sets(&select.group_by) {
            let repeats = |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } if expr == key);
            let at = match (order::position(key), key) {
                (Some(digits), _) => digits.parse::<usize>().ok().and_then(|at| at.checked_sub(1)),
                (_, Ast::Identifier(name))
                    if self.scopes.current()?.columns().iter().any(|column| matches(name, &column.name)) =>
                {
                    None
                }
                (_, Ast::Identifier(name)) => items.iter().position(|item| matches(name, &item.name)),
                _ => select.projection.iter().position(repeats).filter(|_| select.projection.len() == items.len()),
            };
            if let Some(item) = at.and_then(|at| items.get_mut(at))
                && matches!(&item.value, Expr::Literal(literal) if literal.value != Value::Null)
            {
                let field = self.plans().field_of(&item.name, &item.value);
                item.text = Some(Box::new(key.clone()));
                constants.push((field.clone(), std::mem::replace(&mut item.value, column(&field))));
            }
        }
        Ok(constants)
    }

    /// The groups of the rows, if there are any, and the clauses above in terms of these.
    pub(super) fn groups(&mut self, select: &Select, plan: Plan, bound: &mut Bound) -> Result<Plan, SqlError> {
        let Keys { exprs, sets, .. } = self.keys(&select.group_by, &bound.items)?;
        let scope = self.scopes.current()?;
        let (calls, waiting) = (std::mem::take(&mut scope.aggregates), std::mem::take(&mut scope.waiting));
        let mut groupings = std::mem::take(&mut scope.groupings);
        for arg in groupings.iter_mut().flat_map(|(_, args)| args) {
            if let Some((field, _)) = bound.constants.iter().find(|(_, constant)| constant == arg) {
                *arg = column(field);
            }
        }
        // In MySQL a HAVING without groups filters rows.
        let one_group = select.having.is_some() && !self.settings.dialect.is_mysql() || is_empty_set(&select.group_by);
        if exprs.is_empty() && sets.is_empty() && calls.is_empty() && !one_group {
            if !groupings.is_empty() {
                return Err(SqlError::new("grouping() requires GROUP BY"));
            }
            bound.waiting = waiting;
            return Ok(plan);
        }
        let read: Vec<ColumnId> = exprs.iter().flat_map(Expr::columns).collect();
        let (below, above) = super::subqueries::split_needed(waiting, read.clone(), |waiting| waiting.of_rows);
        let input = self.plans().with_waiting(extended(plan, std::mem::take(&mut bound.constants)), below);
        // Of a function whose values are grouped by, each row has its own.
        let mut read = read;
        for generate in bound.generated.iter().rev() {
            if read.contains(&generate.field.id) {
                read.extend(generate.args.iter().flat_map(Expr::columns));
            }
        }
        let grouped = bound.generated.extract_if(.., |generate| read.contains(&generate.field.id)).collect();
        let input = self.plans().with_generated(input, grouped)?;
        let rows: Vec<ColumnId> = input.fields().iter().map(|field| field.id).collect();
        let mut groups = self.plans().grouped_by(input, exprs, sets, calls);
        bound.waiting = above;
        self.above_groups(bound, &mut groups, &rows, &groupings)?;
        // MySQL returns each subtotal after the rows that it sums up.
        let with_rollup =
            matches!(&select.group_by, GroupByExpr::Expressions(_, with) if with[..] == [GroupByWithModifier::Rollup]);
        if with_rollup && self.settings.dialect.is_mysql() && bound.order_by.is_empty() && select.distinct.is_none() {
            for (key, value) in &groups.shown {
                let keys = [grouping_value(std::slice::from_ref(key), &groups)?, value.clone()];
                bound.order_by.extend(keys.map(|key| self.conversions().sort_key(key, &Default::default())));
            }
        }
        Ok(groups.plan)
    }

    fn keys(&mut self, group_by: &GroupByExpr, items: &[Item]) -> Result<Keys, SqlError> {
        let scope = self.scopes.current()?;
        let aggregated: Vec<ColumnId> =
            scope.aggregates.iter().map(|(field, _)| field.id).chain(scope.windows.iter().map(|w| w.field.id)).collect();
        scope.clause = Clause::Rows("GROUP BY");
        let is_plain = |value: &Expr| !value.columns().iter().any(|id| aggregated.contains(id));
        let (written, modifiers) = match group_by {
            GroupByExpr::All(_) => {
                let plain = items.iter().filter(|item| is_plain(&item.value) && !matches!(item.value, Expr::Literal(_)));
                return Ok(Keys { exprs: plain.map(|item| item.value.clone()).collect(), ..Keys::default() });
            }
            GroupByExpr::Expressions(written, modifiers) => (written, modifiers),
        };
        let mut keys = Keys::default();
        let mut sets: Option<Vec<Vec<u32>>> = None;
        let mut plain: Vec<u32> = vec![];
        for key in written {
            let own = match key {
                Ast::Rollup(parts) => Some(rollup(&self.key_sets(parts, items, &mut keys)?)?),
                Ast::Cube(parts) => Some(cube(&self.key_sets(parts, items, &mut keys)?)?),
                Ast::GroupingSets(parts) => Some(self.key_sets(parts, items, &mut keys)?),
                Ast::Tuple(parts) => {
                    for part in parts {
                        plain.push(self.key(part, items, &mut keys)?);
                    }
                    None
                }
                key => {
                    plain.push(self.key(key, items, &mut keys)?);
                    None
                }
            };
            sets = crossed(sets, own)?;
        }
        match modifiers[..] {
            [] => {}
            [GroupByWithModifier::Rollup] if sets.is_none() => sets = Some(rollup(&alone(&mut plain))?),
            [GroupByWithModifier::Cube] if sets.is_none() => sets = Some(cube(&alone(&mut plain))?),
            _ => return Err(SqlError::unsupported("this combination of ROLLUP, CUBE and GROUPING SETS")),
        }
        if let Some(key) = keys.exprs.iter().position(|key| !is_plain(key)) {
            return Err(SqlError::at(format!("aggregates are not allowed in GROUP BY (key {})", key + 1), keys.places[key]));
        }
        match sets {
            Some(sets) => {
                if keys.exprs.len() > MAX_GROUPING_KEYS {
                    return Err(SqlError::new(format!("more than {MAX_GROUPING_KEYS} keys in grouping sets")));
                }
                let with_plain = |set: Vec<u32>| plain.iter().copied().chain(set).collect();
                keys.sets = sets.into_iter().map(with_plain).collect();
            }
            // Constants are the same in all rows.
            None if keys.exprs.iter().any(|key| !matches!(key, Expr::Literal(_))) => {
                keys.exprs.retain(|key| !matches!(key, Expr::Literal(_)));
            }
            None => {}
        }
        Ok(keys)
    }

    fn key(&mut self, written: &Ast, items: &[Item], keys: &mut Keys) -> Result<u32, SqlError> {
        let value = self.expressions().listed(written, items, "GROUP BY")?;
        let value = self.conversions().coerced_value(value);
        let known = keys.exprs.iter().position(|key| *key == value);
        Ok(known.unwrap_or_else(|| {
            keys.exprs.push(value);
            keys.places.push(written.span().start);
            keys.exprs.len() - 1
        }) as u32)
    }

    fn key_sets(&mut self, parts: &[Vec<Ast>], items: &[Item], keys: &mut Keys) -> Result<Vec<Vec<u32>>, SqlError> {
        parts.iter().map(|part| part.iter().map(|key| self.key(key, items, keys)).collect()).collect()
    }

    /// Puts what the groups have in the place of the keys, in all clauses above them.
    fn above_groups(
        &mut self,
        bound: &mut Bound,
        groups: &mut Groups,
        rows: &[ColumnId],
        groupings: &[(Field, Vec<Expr>)],
    ) -> Result<(), SqlError> {
        let mut values = vec![];
        for (field, args) in groupings {
            values.push((column(field), grouping_value(args, groups)?));
        }
        // One pass, since the operand of a collated key may contain another key.
        let mut shown = groups.shown.clone();
        shown.extend(groups.shown.iter().filter_map(|(key, value)| super::collations::grouped_operand(key, value)));
        replace_all(bound, &shown);
        replace_all(bound, &values);
        let mut read: Vec<ColumnId> = bound.expressions_mut().flat_map(|expr| expr.columns()).collect();
        for waiting in &bound.waiting {
            read.extend(stoa_plan::unnest::free_columns(&waiting.plan));
            read.extend(waiting.on.iter().flat_map(|(outer, _)| outer.columns()));
        }
        read.retain(|id| rows.contains(id));
        read.sort_unstable();
        read.dedup();
        let beside = read.into_iter().map(|id| self.beside_groups(groups, id)).collect::<Result<Vec<_>, _>>()?;
        if !beside.is_empty() {
            replace_all(bound, &beside);
        }
        Ok(())
    }

    /// A column that is no key of the groups, and its value for a group: there must be no other one, or any will do.
    fn beside_groups(&mut self, groups: &mut Groups, id: ColumnId) -> Result<(Expr, Expr), SqlError> {
        let Node::Aggregate(aggregate) = &mut groups.plan.node else { return Err(SqlError::new("expected groups")) };
        let is_key = |wanted: &ColumnId| aggregate.keys.iter().any(|(_, key)| key.as_column() == Some(*wanted));
        let determines = |(key, all): &(Vec<ColumnId>, Vec<ColumnId>)| all.contains(&id) && key.iter().all(is_key);
        let is_determined = aggregate.grouping_sets.is_empty() && self.columns.unique_keys.iter().any(determines);
        let any = self.settings.dialect.is_mysql() && !self.settings.dialect.has(SqlMode::ONLY_FULL_GROUP_BY);
        let is_dependent = || {
            let keys = aggregate.keys.iter().filter_map(|(_, key)| key.as_column()).collect();
            aggregate.grouping_sets.is_empty()
                && dependencies::determined(&aggregate.input, keys, &self.columns.unique_keys).contains(&id)
        };
        if !(is_determined || any || self.settings.dialect.is_mysql() && is_dependent()) {
            return Err(self.scopes.not_grouped(id));
        }
        let value = Expr::Column(id, self.columns.types[id.0 as usize].0);
        let field = self.plans().field_of("value", &value);
        // A group without keys may have no rows.
        if aggregate.keys.is_empty() || !aggregate.grouping_sets.is_empty() {
            self.columns.pad(std::slice::from_ref(&field));
        }
        let shown = column(&field);
        aggregate.calls.push((Field { nullable: true, ..field }, one_of(&value)));
        Ok((value, shown))
    }
}

impl Expressions<'_, '_> {
    /// `grouping(a, b)`: which of the keys a row was not grouped by.
    pub(super) fn grouping(&mut self, call: &Call) -> Result<Expr, SqlError> {
        let args = self.calls().arguments("grouping", call)?;
        let args: Vec<Expr> = args.into_iter().map(|arg| self.conversions().coerced_value(arg)).collect();
        let field = self.columns.field("grouping", DataType::Int32, false);
        let value = column(&field);
        self.scopes.current()?.groupings.push((field, args));
        Ok(value)
    }
}

impl Plans<'_, '_> {
    fn grouped_by(
        &mut self,
        input: Plan,
        exprs: Vec<Expr>,
        sets: Vec<Vec<u32>>,
        mut calls: Vec<(Field, AggregateCall)>,
    ) -> Groups {
        let rolled = !sets.is_empty();
        let mut keys = vec![];
        let mut shown = vec![];
        let fields = input.fields();
        for exact in exprs {
            // MySQL groups quotients by the digits that it shows.
            let key = self.conversions().as_shown(exact.clone());
            let own = key.as_column().and_then(|id| fields.iter().find(|field| field.id == id));
            let name = own.map_or("key", |field| &field.name);
            let nullable = rolled || self.columns.is_nullable(&key);
            let field = self.columns.field(name, key.data_type(), nullable);
            self.columns.note_value(&field, &key, self.settings.dialect);
            let mut value = column(&field);
            if key.data_type() != exact.data_type() {
                // Expressions above the groups still compute with the hidden digits.
                let least = self.columns.field(name, exact.data_type(), true);
                self.columns.note_value(&least, &exact, self.settings.dialect);
                // The key is NULL in a grouping set without it.
                let has_key = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) };
                value = Expr::Case { branches: vec![(has_key, column(&least))], otherwise: None, ty: least.ty };
                calls.push((least, AggregateCall { function: AggregateFunction::Min, ..one_of(&exact) }));
            }
            shown.push((exact, value));
            keys.push((field, key));
        }
        let grouping_id = rolled.then(|| self.columns.field("grouping id", DataType::UInt32, false));
        let aggregate =
            Aggregate { input, keys, grouping_sets: sets, grouping_id: grouping_id.clone(), calls, phase: Phase::Single };
        Groups { plan: Plan::new(Node::Aggregate(Box::new(aggregate))), shown, grouping_id }
    }
}

impl Scopes {
    fn not_grouped(&self, column: ColumnId) -> SqlError {
        let mentioned = self.stack.last().and_then(|scope| scope.mentioned.iter().rev().find(|(id, ..)| *id == column));
        match mentioned {
            Some((_, name, shown)) => {
                let message = format!("column '{shown}' must appear in the GROUP BY clause or be used in an aggregate function");
                SqlError::at(message, name.span.start).because(Cause::NotGrouped)
            }
            None => SqlError::new("every column of * must appear in the GROUP BY clause").because(Cause::NotGrouped),
        }
    }
}

/// The keys that some grouping sets may leave out.
fn keys_of_sets(group_by: &GroupByExpr) -> Vec<&Ast> {
    let GroupByExpr::Expressions(keys, modifiers) = group_by else { return vec![] };
    let each = keys.iter().flat_map(|key| match key {
        Ast::Rollup(parts) | Ast::Cube(parts) | Ast::GroupingSets(parts) => parts.iter().flatten().collect(),
        _ if modifiers.is_empty() => vec![],
        key => vec![key],
    });
    each.collect()
}

/// `GROUP BY ()`: all rows are one group.
fn is_empty_set(group_by: &GroupByExpr) -> bool {
    matches!(group_by, GroupByExpr::Expressions(keys, _) if matches!(&keys[..], [Ast::Tuple(parts)] if parts.is_empty()))
}

/// Groups, and which of their columns stand for which expressions over the rows.
struct Groups {
    plan: Plan,
    shown: Vec<(Expr, Expr)>,
    grouping_id: Option<Field>,
}

/// Replaces whole expressions in all clauses above the groups, and in their subqueries.
fn replace_all(bound: &mut Bound, map: &[(Expr, Expr)]) {
    bound.expressions_mut().for_each(|expr| replace_keys(expr, map));
    for waiting in &mut bound.waiting {
        waiting.on.iter_mut().for_each(|(outer, _)| replace(outer, map));
        waiting.plan.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(|expr| replace(expr, map)));
    }
}

/// As [`replace`]. An expression that repeats a volatile key also means that key.
pub(super) fn replace_keys(expr: &mut Expr, keys: &[(Expr, Expr)]) {
    if !is_volatile(expr) {
        return replace(expr, keys);
    }
    match key_position(expr, keys) {
        Some(at) => *expr = keys[at].1.clone(),
        None => expr.children_mut().into_iter().for_each(|child| replace_keys(child, keys)),
    }
}

fn key_position(expr: &Expr, keys: &[(Expr, Expr)]) -> Option<usize> {
    keys.iter().position(|(key, _)| key == expr).or_else(|| keys.iter().position(|(key, _)| are_alike(key, expr)))
}

/// Replaces whole expressions, the outermost first.
pub(super) fn replace(expr: &mut Expr, map: &[(Expr, Expr)]) {
    if matches!(expr, Expr::Literal(_)) {
        return;
    }
    let same = map.iter().find(|(from, _)| from == expr).map(|(_, to)| to.clone());
    match same.or_else(|| map.iter().find_map(|(from, to)| super::elements::through_key(expr, from, to))) {
        Some(to) => *expr = to,
        None => expr.children_mut().into_iter().for_each(|child| replace(child, map)),
    }
}

/// Each key as a part of its own.
fn alone(keys: &mut Vec<u32>) -> Vec<Vec<u32>> {
    keys.drain(..).map(|key| vec![key]).collect()
}

/// `(a, b, c)`, `(a, b)`, `(a)`, `()`.
fn rollup(parts: &[Vec<u32>]) -> Result<Vec<Vec<u32>>, SqlError> {
    if parts.len() > MAX_GROUPING_KEYS {
        return Err(SqlError::new(format!("more than {MAX_GROUPING_KEYS} keys in grouping sets")));
    }
    Ok((0..=parts.len()).rev().map(|kept| parts[..kept].concat()).collect())
}

fn cube(parts: &[Vec<u32>]) -> Result<Vec<Vec<u32>>, SqlError> {
    if parts.len() > MAX_CUBE_KEYS {
        return Err(SqlError::new(format!("more than {MAX_CUBE_KEYS} keys in CUBE")));
    }
    let set =
        |bits: usize| parts.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1).flat_map(|(_, part)| part.clone()).collect();
    Ok((0..1usize << parts.len()).rev().map(set).collect())
}

/// Each set of one clause with each of the other.
fn crossed(sets: Option<Vec<Vec<u32>>>, own: Option<Vec<Vec<u32>>>) -> Result<Option<Vec<Vec<u32>>>, SqlError> {
    if sets.iter().chain(&own).map(Vec::len).product::<usize>() > MAX_GROUPING_SETS {
        return Err(SqlError::new(format!("more than {MAX_GROUPING_SETS} grouping sets")));
    }
    Ok(match (sets, own) {
        (Some(sets), Some(own)) => Some(sets.iter().flat_map(|a| own.iter().map(|b| [&a[..], b].concat())).collect()),
        (sets, own) => sets.or(own),
    })
}

/// The bits of the grouping id that belong to some keys.
fn grouping_value(args: &[Expr], groups: &Groups) -> Result<Expr, SqlError> {
    let Some(id) = &groups.grouping_id else {
        return Ok(Expr::Literal(Literal { ty: DataType::Int32, value: Value::Int(0) }));
    };
    let mut sum: Option<Expr> = None;
    for (at, arg) in args.iter().enumerate() {
        let key = key_position(arg, &groups.shown);
        let key = key.ok_or_else(|| SqlError::new("the arguments of grouping() must be GROUP BY expressions"))?;
        let bit = Literal { ty: DataType::UInt32, value: Value::UInt(1 << (groups.shown.len() - 1 - key)) };
        let masked = Expr::Binary {
            op: BinaryOp::BitAnd,
            left: Box::new(column(id)),
            right: Box::new(Expr::Literal(bit.clone())),
            ty: DataType::UInt32,
        };
        let is_set =
            Expr::Binary { op: BinaryOp::Eq, left: Box::new(masked), right: Box::new(Expr::Literal(bit)), ty: DataType::Bool };
        let weight = super::integer(1 << (args.len() - 1 - at));
        let value =
            Expr::Case { branches: vec![(is_set, weight)], otherwise: Some(Box::new(super::integer(0))), ty: DataType::Int64 };
        sum = Some(match sum {
            Some(sum) => numbers::arithmetic(BinaryOp::Add, sum, value)?,
            None => value,
        });
    }
    Ok(cast_later(sum.ok_or_else(|| SqlError::new("the arguments of grouping() must be GROUP BY expressions"))?, DataType::Int32))
}
