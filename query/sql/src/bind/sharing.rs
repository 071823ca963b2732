//! One plan for all values of a literal.
//!
//! A literal that is compared with a stored column, or assigned by UPDATE, becomes a parameter of the plan with a [`Conversion`]. Every
//! other literal is part of the cache key, with its spelling.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr as Ast, Select, SelectItem, TableFactor, Visit, Visitor};
use sqlparser::tokenizer::Location;
use stoa_plan::{BinaryOp, DataType, Expr, Field, Literal, Node, ParameterId, Plan, Query, Subplan, SubplanKind, Value, Values};

use super::Lifter;
use super::conversion::{Conversion, is_identical, prefixed_literal};
use super::scope::Clause;
use crate::{Shape, Zone, walk};

/// The ids of parameters that stand for literals begin here; below are those of subqueries.
const FIRST: u32 = 1 << 31;
/// With more literals, a text is seldom asked again.
const MAX_LITERALS: usize = 64;

/// Which texts of a shape a plan is for.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Sharing {
    lifted: Vec<Lifted>,
    /// Literals that must be the same, by their number.
    fixed: Vec<(usize, Literal)>,
    /// The unusual spellings among them.
    spellings: Vec<(usize, String)>,
}

/// A literal that is a parameter of the plan.
#[derive(Clone, Debug, PartialEq)]
struct Lifted {
    id: ParameterId,
    literal: usize,
    conversion: Conversion,
    /// Whether estimates depend on its value.
    in_range: bool,
}

impl Sharing {
    /// For one text.
    #[must_use]
    pub fn only(shape: &Shape) -> Sharing {
        Sharing::new(shape, vec![])
    }

    fn new(shape: &Shape, lifted: Vec<Lifted>) -> Sharing {
        let is_fixed = |at: &usize| lifted.iter().all(|own| own.literal != *at);
        let fixed = shape.literals.iter().cloned().enumerate().filter(|(at, _)| is_fixed(at)).collect();
        let spellings = shape.spellings.iter().filter(|(at, _)| is_fixed(at)).cloned().collect();
        Sharing { lifted, fixed, spellings }
    }

    /// Whether a text of the same shape spells the fixed literals alike. `1e3` and `10e2` are equal, but name a column differently.
    #[must_use]
    pub fn has_spellings_of(&self, shape: &Shape) -> bool {
        shape.spellings.iter().filter(|(at, _)| self.lifted.iter().all(|own| own.literal != *at)).eq(&self.spellings)
    }

    /// The values of the parameters for the literals of a text of the same shape; `None` if it needs another plan.
    #[must_use]
    pub fn values(&self, literals: &[Literal]) -> Option<Vec<(ParameterId, Literal)>> {
        let is_same = |a: &Literal, b: &Literal| a.ty == b.ty && is_identical(&a.value, &b.value);
        if !self.fixed.iter().all(|(at, fixed)| literals.get(*at).is_some_and(|literal| is_same(literal, fixed))) {
            return None;
        }
        let mut values = Vec::with_capacity(self.lifted.len());
        for lifted in &self.lifted {
            values.push((lifted.id, lifted.conversion.apply(literals.get(lifted.literal)?)?));
        }
        Some(values)
    }

    /// Turns parameters of a query back into literals, which become part of the cache key.
    pub fn fix(&mut self, parameters: &[ParameterId], query: &mut Query, shape: &Shape) {
        let literals: Vec<usize> = self.lifted.iter().filter(|own| parameters.contains(&own.id)).map(|own| own.literal).collect();
        if !literals.is_empty()
            && let Some(mut values) = self.values(&shape.literals)
        {
            self.lifted.retain(|own| !literals.contains(&own.literal));
            values.retain(|(id, _)| self.lifted.iter().all(|own| own.id != *id));
            *query = query.with_values(&values);
            *self = Sharing::new(shape, std::mem::take(&mut self.lifted));
        }
    }

    /// A query with subplans for its parameters, as the optimizer needs it.
    #[must_use]
    pub fn define(&self, mut query: Query, shape: &Shape) -> Query {
        let mut next = query.next_column();
        for (id, value) in self.values(&shape.literals).unwrap_or_default() {
            let field = Field { id: next, name: "literal".to_owned(), ty: value.ty, nullable: false };
            next.0 += 1;
            let values = Values { fields: vec![field], rows: vec![vec![Expr::Literal(value)]] };
            query.subplans.insert(0, Subplan { kind: SubplanKind::Scalar(id), plan: Plan::new(Node::Values(values)) });
        }
        query
    }

    /// The query without them: a plan that values are put into.
    #[must_use]
    pub fn undefine(&self, mut query: Query) -> Query {
        query.subplans.retain(|subplan| !matches!(subplan.kind, SubplanKind::Scalar(id) if id.0 >= FIRST));
        query
    }
}

/// What the binder knows of the literals of a text.
pub(super) struct Lifting {
    locations: Vec<Location>,
    literals: Vec<Literal>,
    /// How often each was bound, and lifted.
    uses: Vec<(u32, u32)>,
    lifted: Vec<Lifted>,
    /// All literals are part of the plan.
    none: bool,
}

impl Lifting {
    pub(super) fn new(shape: &Shape, text: &str) -> Option<Lifting> {
        let uses = vec![(0, 0); shape.literals.len()];
        let lifting =
            Lifting { locations: shape.locations(text), literals: shape.literals.clone(), uses, lifted: vec![], none: false };
        (lifting.literals.len() <= MAX_LITERALS && lifting.locations.len() == lifting.literals.len()).then_some(lifting)
    }

    /// Excludes the literals that are part of the query's column names.
    pub(super) fn without_column_names(mut self, query: &impl Visit) -> Lifting {
        if !self.lifted.is_empty() {
            // The visit never breaks.
            let _ = walk::visit(query, &mut ColumnNames(&mut self));
        }
        self
    }

    fn find(&self, place: Location) -> Option<usize> {
        self.locations.binary_search_by_key(&(place.line, place.column), |other| (other.line, other.column)).ok()
    }

    /// The plan, and which texts it is for. `scans`: how many tables it reads.
    pub(super) fn finish(self, query: Query, scans: usize, shape: &Shape) -> (Query, Sharing) {
        // The order of joins hangs on estimates.
        let in_range = |literal: usize| self.lifted.iter().any(|lifted| lifted.literal == literal && lifted.in_range);
        // A literal is a parameter at all of its places or at none: `(a, b) > (1, 2)` compares 1 three times.
        let is_shared = |lifted: &Lifted| {
            let (bound, taken) = self.uses[lifted.literal];
            !self.none && bound == taken && !(scans > 1 && in_range(lifted.literal))
        };
        let (lifted, not): (Vec<Lifted>, Vec<Lifted>) = self.lifted.iter().cloned().partition(is_shared);
        let values: Vec<_> =
            not.iter().filter_map(|own| Some((own.id, own.conversion.apply(&self.literals[own.literal])?))).collect();
        let query = if values.is_empty() { query } else { query.with_values(&values) };
        (query, Sharing::new(shape, lifted))
    }
}

/// Keeps literals in the cache key if they appear in a column name, as in `SELECT (SELECT n FROM t WHERE id = 1)`.
struct ColumnNames<'a>(&'a mut Lifting);

impl ColumnNames<'_> {
    fn fix(&mut self, named: &impl Visit) -> ControlFlow<()> {
        walk::expressions(named, |expr| {
            if let Some(at) = prefixed_literal(expr).and_then(|(place, _)| self.0.find(place)) {
                self.0.uses[at].0 += 1;
            }
            ControlFlow::Continue(())
        })
    }
}

impl Visitor for ColumnNames<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        select.projection.iter().filter(|item| matches!(item, SelectItem::UnnamedExpr(_))).try_for_each(|item| self.fix(item))
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Pivot { aggregate_functions, .. } => self.fix(aggregate_functions),
            _ => ControlFlow::Continue(()),
        }
    }
}

impl Lifter<'_> {
    /// Notes that a literal was bound.
    pub(super) fn note_literal(&mut self, place: Location) {
        if self.namespace.views == 0
            && let Some(lifting) = &mut self.lifting
            && let Some(at) = lifting.find(place)
        {
            lifting.uses[at].0 += 1;
        }
    }

    /// One part of the plan is for literals at several places.
    pub(super) fn share_no_literals(&mut self) {
        if let Some(lifting) = &mut self.lifting {
            lifting.none = true;
        }
    }

    /// A comparison of a stored column and a literal, with a parameter in the place of the literal.
    pub(super) fn lifted(&mut self, comparison: Expr, written: [&Ast; 2]) -> Expr {
        let in_rows = matches!(self.scopes.last().map(|scope| scope.clause), Some(Clause::Rows("WHERE" | "ON")));
        let Expr::Binary { op, left, mut right, ty } = comparison else { return comparison };
        let in_range = matches!(op, BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq);
        // The binder has moved a literal to the right.
        let column = left.as_collation_key().map_or(&*left, |(text, _)| text);
        let is_stored = column.as_column().is_some_and(|id| self.columns.stored.iter().any(|ids| ids.contains(&id.0)));
        if in_rows
            && self.namespace.views == 0
            && is_stored
            && (in_range || op == BinaryOp::Eq)
            && let Some(parameter) = self.parameter_for(&right, written, Some((column.data_type(), op)))
        {
            *right = parameter;
        }
        Expr::Binary { op, left, right, ty }
    }

    /// A literal that UPDATE assigns to a column, as a parameter.
    pub(super) fn lifted_value(&mut self, value: Expr, written: &Ast) -> Expr {
        let assigned = self.settings.changes
            && self.namespace.views == 0
            && self.scopes.depth() == 1
            && !self.settings.dialect.has(crate::dialect::SqlMode::LATIN1);
        let parameter = if assigned { self.parameter_for(&value, [written; 2], None) } else { None };
        parameter.unwrap_or(value)
    }

    /// The same of `n = n + 1`, where the other operand is no constant.
    pub(super) fn lifted_operands(&mut self, left: Expr, right: Expr, written: [&Ast; 2]) -> (Expr, Expr) {
        let in_items = self.scopes.last().is_some_and(|scope| scope.clause == Clause::Items);
        let is_number = |value: &Expr| value.data_type().is_numeric();
        let is_literal = |value: &Expr| matches!(value, Expr::Literal(_));
        if !in_items || !is_number(&left) || !is_number(&right) || is_literal(&left) == is_literal(&right) {
            return (left, right);
        }
        (self.lifted_value(left, written[0]), self.lifted_value(right, written[1]))
    }

    fn parameter_for(&mut self, value: &Expr, written: [&Ast; 2], comparison: Option<(DataType, BinaryOp)>) -> Option<Expr> {
        let Expr::Literal(value) = value else { return None };
        let lifting = self.lifting.as_mut().filter(|_| self.settings.session().zone == Zone::UTC)?;
        let (place, prefixes) = written.into_iter().find_map(prefixed_literal)?;
        let literal = lifting.find(place)?;
        let conversion = Conversion::record(self.settings.dialect, (&lifting.literals[literal], &prefixes), comparison, value)?;
        lifting.uses[literal].1 += 1;
        if let Some(known) = lifting.lifted.iter().find(|own| own.literal == literal && own.conversion == conversion) {
            // A common table expression is bound where it is read: its copies stay equal, so that it can run once.
            return Some(Expr::Parameter(known.id, value.ty));
        }
        let id = ParameterId(FIRST + lifting.lifted.len() as u32);
        let in_range = comparison.is_some_and(|(_, op)| op != BinaryOp::Eq);
        lifting.lifted.push(Lifted { id, literal, conversion, in_range });
        Some(Expr::Parameter(id, value.ty))
    }
}

/// Whether an expression is a constant of each text that a plan is for.
pub(super) fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(literal) => literal.value != Value::Null,
        Expr::Parameter(id, _) => id.0 >= FIRST,
        _ => false,
    }
}
