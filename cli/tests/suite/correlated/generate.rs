//! Random queries whose subqueries read the queries around them.

use rand::RngExt;
use rand::rngs::StdRng;

use super::query::{Aggregate, COLUMNS, Compare, Condition, Join, Query, Rows, Scalar, Select, SetOperator, TABLES};

/// How deep subqueries nest.
const MAX_DEPTH: usize = 3;

pub struct Generator<'a> {
    random: &'a mut StdRng,
    /// What each enclosing query may read, the innermost last.
    levels: Vec<Vec<Scalar>>,
    names: usize,
}

impl<'a> Generator<'a> {
    pub fn new(random: &'a mut StdRng) -> Generator<'a> {
        Generator { random, levels: vec![], names: 0 }
    }

    /// Over one or two tables, with a subquery at least.
    pub fn query(&mut self) -> Query {
        let from = self.from(1);
        self.levels.push(columns(&from));
        let mut items = self.levels[0].clone();
        items.truncate(2);
        let condition = if self.chance(0.5) { Some(self.subquery_condition()) } else { None };
        if condition.is_none() || self.chance(0.3) {
            items.push(self.subquery_value());
        }
        Query::Select(Select { distinct: false, items, from, condition, group: None, having: None }.into())
    }

    fn chance(&mut self, share: f64) -> bool {
        self.random.random_bool(share)
    }

    fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.random.random_range(0..of.len())].clone()
    }

    fn is_deep(&self) -> bool {
        self.levels.len() >= MAX_DEPTH
    }

    /// Names of a FROM differ, those of enclosing queries may come again.
    fn name(&mut self, place: usize) -> String {
        if self.chance(0.2) {
            return ["s", "t"][place].to_owned();
        }
        self.names += 1;
        format!("{}{}", ["s", "t"][place], self.names)
    }

    fn from(&mut self, single: usize) -> Rows {
        let left = self.table(0);
        if self.random.random_range(0..3) < single {
            return left;
        }
        let right = self.table(1);
        if self.chance(0.4) {
            return Rows::Cross(left.into(), right.into());
        }
        let (a, b) = (columns(&left), columns(&right));
        let (a, b) = (self.pick(&a), self.pick(&b));
        let mut on = Condition::Compare(a, Compare::Equal, b.clone());
        if let Some(outer) = self.outer().filter(|_| self.random.random_bool(0.1)) {
            on = Condition::And(on.into(), Condition::Compare(b, Compare::Equal, outer).into());
        }
        let join = self.pick(&[Join::Inner, Join::Inner, Join::Left, Join::Left, Join::Right, Join::Full]);
        Rows::Join(left.into(), join, right.into(), on)
    }

    fn table(&mut self, place: usize) -> Rows {
        let name = self.name(place);
        if self.is_deep() || self.chance(0.85) {
            return Rows::Table(self.pick(&TABLES), name);
        }
        // A derived table sees what is around the query, not the tables beside it.
        let query = self.rows(2);
        Rows::Derived(query.into(), name)
    }

    /// A column of an enclosing query.
    fn outer(&mut self) -> Option<Scalar> {
        let levels = self.levels.len();
        let level = if levels > 1 && self.chance(0.2) { self.random.random_range(0..levels) } else { levels.checked_sub(1)? };
        let columns = self.levels[level].clone();
        // A table further in may have taken the name.
        let name = |column: &Scalar| if let Scalar::Column(table, _) = column { table.clone() } else { String::new() };
        let hidden: Vec<String> = self.levels[level + 1..].iter().flatten().map(name).collect();
        let seen: Vec<Scalar> = columns.into_iter().filter(|column| !hidden.contains(&name(column))).collect();
        if seen.is_empty() { None } else { Some(self.pick(&seen)) }
    }

    /// A subquery of one or two columns.
    fn rows(&mut self, width: usize) -> Query {
        if self.chance(0.07) {
            let operator = self.pick(&[SetOperator::Union, SetOperator::Intersect, SetOperator::Except]);
            let (left, all) = (self.select(width), self.chance(0.5));
            return Query::Set(Query::Select(left.into()).into(), operator, all, Query::Select(self.select(width).into()).into());
        }
        Query::Select(self.select(width).into())
    }

    fn select(&mut self, width: usize) -> Select {
        let from = self.from(2);
        let own = columns(&from);
        let outer: Vec<Option<Scalar>> = (0..3).map(|_| self.outer()).collect();
        let condition = self.ties(&own, outer);
        let hidden = |column: &Scalar| matches!(column, Scalar::Column(table, _) if own.iter().any(|own| matches!(own, Scalar::Column(name, _) if name == table)));
        let beside = self.outer().filter(|column| !hidden(column) && self.random.random_bool(0.12));
        let kind = self.random.random_range(0..10);
        let (group, readable) = match kind {
            0..=5 => (None, own.clone()),
            6..=7 => (Some(vec![]), vec![]),
            _ => {
                let key = self.pick(&own);
                (Some(vec![key.clone()]), vec![key])
            }
        };
        self.levels.push(own.clone());
        let condition = match condition {
            Some(condition) if !self.is_deep() && self.chance(0.25) => {
                Some(Condition::And(condition.into(), self.subquery_condition().into()))
            }
            condition => condition,
        };
        self.levels.pop();
        let mut items: Vec<Scalar> = (0..width).map(|_| self.item(&own, &readable, group.is_some())).collect();
        if let Some(beside) = beside {
            items[0] = Scalar::Plus(items[0].clone().into(), beside.into());
        }
        let having = group.is_some() && self.chance(0.25);
        let having = having.then(|| Condition::Compare(self.call(&own), Compare::AtLeast, Scalar::Number(Some(1))));
        let distinct = self.chance(0.1);
        Select { distinct, items, from, condition, group, having }
    }

    /// Conditions between the tables of a subquery and the queries around it.
    fn ties(&mut self, own: &[Scalar], outer: Vec<Option<Scalar>>) -> Option<Condition> {
        let mut condition: Option<Condition> = None;
        let count = self.pick(&[0, 1, 1, 1, 2, 2, 3]);
        for outer in outer.into_iter().take(count) {
            let is_hidden = |name: &str| own.iter().any(|own| matches!(own, Scalar::Column(table, _) if table == name));
            let outer = outer.filter(|outer| !matches!(outer, Scalar::Column(table, _) if is_hidden(table)));
            let other = outer.filter(|_| self.random.random_bool(0.9)).unwrap_or_else(|| self.pick(own));
            let other = if self.chance(0.1) { Scalar::Plus(other.into(), Scalar::Number(Some(1)).into()) } else { other };
            let compare =
                self.pick(&[Compare::Equal, Compare::Equal, Compare::Equal, Compare::Equal, Compare::Less, Compare::Different]);
            let mut next = Condition::Compare(self.pick(own), compare, other.clone());
            if self.chance(0.07) {
                next = Condition::Or(next.into(), Condition::IsNull(other).into());
            }
            condition = Some(match condition {
                None => next,
                Some(before) => Condition::And(before.into(), next.into()),
            });
        }
        condition
    }

    fn item(&mut self, own: &[Scalar], readable: &[Scalar], grouped: bool) -> Scalar {
        if grouped && (readable.is_empty() || self.chance(0.6)) {
            let call = self.call(own);
            return match self.random.random_range(0..4) {
                0 => Scalar::Coalesce(call.into(), 7),
                1 => Scalar::Plus(call.into(), self.call(own).into()),
                _ => call,
            };
        }
        self.pick(readable)
    }

    fn call(&mut self, own: &[Scalar]) -> Scalar {
        if self.chance(0.3) {
            return Scalar::CountAll;
        }
        let function = self.pick(&[Aggregate::Count, Aggregate::Sum, Aggregate::Min, Aggregate::Max]);
        Scalar::Call(function, self.pick(own).into())
    }

    /// A value of an enclosing query, for a comparison with a subquery.
    fn operand(&mut self) -> Scalar {
        self.outer().unwrap_or(Scalar::Number(Some(1)))
    }

    fn subquery_condition(&mut self) -> Condition {
        let condition = match self.random.random_range(0..10) {
            0..=3 => {
                let query = self.rows(1);
                let limited = self.chance(0.08);
                let query =
                    if limited { Query::Limit(query.into(), self.pick(&[0, 1, 2]), self.pick(&[0, 0, 1])) } else { query };
                Condition::Exists(query.into())
            }
            4..=6 => Condition::In(self.operand(), self.rows(1).into()),
            7 => {
                let compare = self.pick(&[Compare::Equal, Compare::Different, Compare::Less, Compare::AtLeast]);
                Condition::Quantified(self.operand(), compare, self.chance(0.5), self.rows(1).into())
            }
            _ => {
                let compare = self.pick(&[Compare::Equal, Compare::Less, Compare::AtLeast]);
                Condition::Compare(self.operand(), compare, self.value().into_scalar())
            }
        };
        match self.random.random_range(0..8) {
            0 | 1 => Condition::Not(condition.into()),
            2 => Condition::Or(
                condition.into(),
                Condition::Compare(self.operand(), Compare::Equal, Scalar::Number(Some(1))).into(),
            ),
            _ => condition,
        }
    }

    fn subquery_value(&mut self) -> Scalar {
        if self.chance(0.25) {
            return Scalar::Truth(self.subquery_condition().into());
        }
        self.value().into_scalar()
    }

    /// A subquery that mostly has one row.
    fn value(&mut self) -> Query {
        let mut query = self.rows(1);
        for _ in 0..8 {
            let one_row = matches!(&query, Query::Select(select) if select.group.as_ref().is_some_and(Vec::is_empty));
            if one_row || self.chance(0.1) {
                break;
            }
            query = self.rows(1);
        }
        query
    }
}

impl Query {
    fn into_scalar(self) -> Scalar {
        Scalar::Query(self.into())
    }
}

fn columns(rows: &Rows) -> Vec<Scalar> {
    match rows {
        Rows::Table(_, alias) | Rows::Derived(_, alias) => {
            COLUMNS.iter().map(|column| Scalar::Column(alias.clone(), column)).collect()
        }
        Rows::Cross(a, b) | Rows::Join(a, _, b, _) => columns(a).into_iter().chain(columns(b)).collect(),
    }
}
