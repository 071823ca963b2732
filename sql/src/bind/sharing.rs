//! One plan for all values of a literal.
//!
//! A literal that a stored column is compared with becomes a parameter of the plan, in the type of the column. All others are part of the plan:
//! it is used where they are the same. So whatever the binder makes of a constant is right for each text that finds the plan.

use sqlparser::ast::{Expr as Ast, UnaryOperator};
use sqlparser::tokenizer::Location;
use stoa_plan::{BinaryOp, DataType, Expr, Field, Literal, Node, ParameterId, Plan, Query, Subplan, SubplanKind, Value, Values};

use super::common_type::converted;
use super::scope::Clause;
use super::{Binder, numbers};
use crate::Shape;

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
}

/// A literal that is a parameter of the plan.
#[derive(Clone, Debug, PartialEq)]
struct Lifted {
    id: ParameterId,
    literal: usize,
    /// Whether a minus stands before it.
    negative: bool,
    ty: DataType,
    /// Whether estimates depend on its value.
    in_range: bool,
}

impl Sharing {
    /// For one text.
    #[must_use]
    pub fn only(shape: &Shape) -> Sharing {
        Sharing { lifted: vec![], fixed: shape.literals.iter().cloned().enumerate().collect() }
    }

    /// The values of the parameters for the literals of a text of the same shape; `None` if it needs another plan.
    #[must_use]
    pub fn values(&self, literals: &[Literal]) -> Option<Vec<(ParameterId, Literal)>> {
        if !self.fixed.iter().all(|(at, literal)| literals.get(*at) == Some(literal)) {
            return None;
        }
        let mut values = Vec::with_capacity(self.lifted.len());
        for lifted in &self.lifted {
            values.push((lifted.id, lifted.value(literals.get(lifted.literal)?)?));
        }
        Some(values)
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

impl Lifted {
    /// The value for a literal, if that is exactly one of the type.
    fn value(&self, literal: &Literal) -> Option<Literal> {
        let literal = if self.negative { &negated(literal)? } else { literal };
        if literal.value == Value::Null || literal.ty == self.ty {
            return (literal.value != Value::Null).then(|| literal.clone());
        }
        converted(literal, self.ty)
    }
}

fn negated(literal: &Literal) -> Option<Literal> {
    match numbers::negated(Expr::Literal(literal.clone())) {
        Ok(Expr::Literal(literal)) => Some(literal),
        _ => None,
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
        let values: Vec<_> = not.iter().filter_map(|own| Some((own.id, own.value(&self.literals[own.literal])?))).collect();
        let query = if values.is_empty() { query } else { query.with_values(&values) };
        let fixed = shape.literals.iter().cloned().enumerate();
        let fixed = fixed.filter(|(at, _)| !lifted.iter().any(|own| own.literal == *at)).collect();
        (query, Sharing { lifted, fixed })
    }
}

/// The place of the literal that a written value is.
fn place(written: &Ast) -> Option<Location> {
    match written {
        Ast::Value(value) => Some(value.span.start),
        Ast::TypedString(typed) => Some(typed.value.span.start),
        Ast::Nested(inner) | Ast::UnaryOp { op: UnaryOperator::Minus, expr: inner } => place(inner),
        _ => None,
    }
}

impl Binder<'_> {
    /// Notes that a literal was bound.
    pub(super) fn note_literal(&mut self, place: Location) {
        if self.views == 0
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
        let Expr::Binary { op, left, right, ty } = comparison else { return comparison };
        let in_range = matches!(op, BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq);
        let (mut left, mut right) = (left, right);
        if in_rows && self.views == 0 && (in_range || op == BinaryOp::Eq) {
            let stored = |expr: &Expr| expr.as_column().is_some_and(|id| self.stored.iter().any(|ids| ids.contains(&id.0)));
            let (is_left, is_right) = (stored(&left), stored(&right));
            if is_left && let Some(parameter) = self.parameter_for(&right, written, in_range) {
                *right = parameter;
            } else if is_right && let Some(parameter) = self.parameter_for(&left, written, in_range) {
                *left = parameter;
            }
        }
        Expr::Binary { op, left, right, ty }
    }

    /// A literal that UPDATE assigns to a column, as a parameter.
    pub(super) fn lifted_value(&mut self, value: Expr, written: &Ast) -> Expr {
        let assigned = self.changes && self.views == 0 && self.scopes.len() == 1;
        let parameter = if assigned { self.parameter_for(&value, [written; 2], false) } else { None };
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

    fn parameter_for(&mut self, value: &Expr, written: [&Ast; 2], in_range: bool) -> Option<Expr> {
        let Expr::Literal(value) = value else { return None };
        let lifting = self.lifting.as_mut()?;
        let literal = written.into_iter().find_map(|written| lifting.find(place(written)?))?;
        let id = ParameterId(FIRST + lifting.lifted.len() as u32);
        let lifted = |negative| Lifted { id, literal, negative, ty: value.ty, in_range };
        let is_value = |lifted: &Lifted| lifted.value(&lifting.literals[literal]).as_ref() == Some(value);
        let found = [lifted(false), lifted(true)].into_iter().find(is_value)?;
        lifting.uses[literal].1 += 1;
        let is_same = |own: &&mut Lifted| (own.literal, own.negative, own.ty) == (literal, found.negative, found.ty);
        if let Some(known) = lifting.lifted.iter_mut().find(is_same) {
            // A common table expression is bound where it is read: its copies stay equal, so that it can run once.
            known.in_range |= in_range;
            return Some(Expr::Parameter(known.id, value.ty));
        }
        lifting.lifted.push(found);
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

/// A number as it is written.
pub(crate) fn number(digits: &str) -> Option<Literal> {
    match super::literals::number(digits) {
        Ok(Expr::Literal(literal)) => Some(literal),
        _ => None,
    }
}
