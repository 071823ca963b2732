//! Which executions a plan is for, and the values of its parameters in each.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use stoa_plan::{Expr, Field, Literal, Node, ParameterId, Plan, Query, Subplan, SubplanKind, Values};

use super::conversion::Moment;
use super::settings;
use crate::parameters::{Conversion, FIRST, Input, Lifted, Operand, Parameters, Read, Record, Repetition};
use crate::{Catalog, Shape};

/// A longer value is seldom repeated, so a plan that is valid only for it is not cached.
const MAX_FIXED_BYTES: usize = 1 << 16;

/// Which texts of a shape a plan is for.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Sharing {
    lifted: Vec<(ParameterId, Conversion)>,
    /// How many literals the shape has.
    literals: usize,
    /// They follow any number of cells, which the plan takes as rows.
    follows_cells: bool,
    /// The items of an IN list that are all parameters. A shorter list repeats its first item.
    list: Range<usize>,
    /// Literals that must be the same, by their number.
    fixed: Vec<(usize, Literal)>,
    /// The unusual spellings among them.
    spellings: Vec<(usize, String)>,
    repetitions: Vec<Repetition>,
    /// Values of the session that must be the same.
    guards: Vec<Read>,
}

impl Sharing {
    /// For one text.
    #[must_use]
    pub fn only(shape: &Shape) -> Sharing {
        Sharing::new(shape, vec![], |_| true)
    }

    fn new(shape: &Shape, lifted: Vec<(ParameterId, Conversion)>, is_fixed: impl Fn(usize) -> bool) -> Sharing {
        let fixed = shape.literals.iter().enumerate().filter(|(at, _)| is_fixed(*at)).map(|(at, own)| (at, own.clone()));
        let spellings = shape.spellings.iter().filter(|(at, _)| is_fixed(*at)).cloned().collect();
        let items = lifted.iter().filter_map(|(_, own)| match own.operand {
            Operand::Literal(at, _) => (own.kind.is_some() && shape.list.contains(&at) && !is_fixed(at)).then_some(at),
            Operand::Session(..) => None,
        });
        let list = if BTreeSet::from_iter(items).len() == shape.list.len() { shape.list.clone() } else { 0..0 };
        Sharing { lifted, literals: shape.literals.len(), list, fixed: fixed.collect(), spellings, ..Sharing::default() }
    }

    /// As many literals as the plan has; `None` if they need another plan.
    fn padded<'l>(&self, literals: &'l [Literal]) -> Option<Cow<'l, [Literal]>> {
        match self.literals.checked_sub(literals.len())? {
            0 => Some(literals.into()),
            missing if missing < self.list.len() => {
                let (before, rest) = literals.split_at(self.list.start);
                Some(before.iter().chain(std::iter::repeat_n(&rest[0], missing)).chain(rest).cloned().collect())
            }
            _ => None,
        }
    }

    fn is_fixed(&self, literal: usize) -> bool {
        self.fixed.binary_search_by_key(&literal, |(at, _)| *at).is_ok()
    }

    /// Whether a text of the same shape spells the fixed literals alike. `1e3` and `10e2` are equal, but name a column differently.
    #[must_use]
    pub fn has_spellings_of(&self, shape: &Shape) -> bool {
        let cells = if self.follows_cells { shape.cells } else { 0 };
        let padding = |at: usize| if at < shape.list.end { 0 } else { self.list.len().saturating_sub(shape.list.len()) };
        let spellings =
            shape.spellings.iter().filter_map(|(at, spelling)| Some((at.checked_sub(cells)? + padding(*at), spelling)));
        spellings.filter(|(at, _)| self.is_fixed(*at)).eq(self.spellings.iter().map(|(at, spelling)| (*at, spelling)))
    }

    /// The literals of a text that the plan takes as rows, and the others.
    #[doc(hidden)]
    #[must_use]
    pub fn split<'l>(&self, literals: &'l [Literal]) -> (&'l [Literal], &'l [Literal]) {
        literals.split_at(if self.follows_cells { literals.len().saturating_sub(self.literals) } else { 0 })
    }

    /// The values of the parameters for the literals of a text of the same shape; `None` if it needs another plan.
    #[must_use]
    pub fn values(&self, literals: &[Literal]) -> Option<Vec<(ParameterId, Literal)>> {
        self.values_in(literals, Moment::NONE.session)
    }

    /// As [`Sharing::values`], with the variables and the time of a session.
    #[doc(hidden)]
    #[must_use]
    pub fn values_in(&self, literals: &[Literal], session: &dyn Catalog) -> Option<Vec<(ParameterId, Literal)>> {
        let holds = |(input, value): &Read| settings::read(session, input, 0).is_ok_and(|own| own == *value);
        let literals = &*self.padded(self.split(literals).1)?;
        let repeats_alike = self.repetitions.iter().all(|repetition| repetition.holds_for(literals));
        if !repeats_alike || !self.fixed.iter().all(|(at, fixed)| literals[*at] == *fixed) || !self.guards.iter().all(holds) {
            return None;
        }
        let (mut values, mut moment) = (Vec::with_capacity(self.lifted.len()), None);
        for (id, conversion) in &self.lifted {
            let moment = match conversion.operand {
                Operand::Literal(..) => Moment::NONE,
                Operand::Session(..) => *moment.get_or_insert_with(|| Moment { session, now: settings::now(session) }),
            };
            values.push((*id, conversion.apply(literals, moment)?));
        }
        Some(values)
    }

    /// About how much memory it takes.
    #[doc(hidden)]
    #[must_use]
    pub fn bytes(&self) -> usize {
        /// The syntax tree of a short expression.
        const EXPRESSION: usize = 1024;
        let expressions = self.lifted.iter().filter(|(_, own)| matches!(own.operand, Operand::Session(..))).count();
        let values = self.fixed.iter().map(|(_, value)| value).chain(self.guards.iter().map(|(_, value)| value));
        size_of_val(&self.lifted[..]) + expressions * EXPRESSION + values.map(literal_bytes).sum::<usize>()
    }

    /// Turns parameters of a query back into literals, which become part of the cache key.
    pub fn fix(&mut self, parameters: &[ParameterId], query: &mut Query, shape: &Shape) {
        let number = |own: &Conversion| if let Operand::Literal(at, _) = own.operand { Some(at) } else { None };
        let chosen = self.lifted.iter().filter(|(id, _)| parameters.contains(id));
        let literals: Vec<usize> = chosen.filter_map(|(_, own)| number(own)).collect();
        if !literals.is_empty()
            && let Some(mut values) = self.values(&shape.literals)
        {
            self.lifted.retain(|(_, own)| number(own).is_none_or(|at| !literals.contains(&at)));
            values.retain(|(id, _)| self.lifted.iter().all(|(own, _)| own != id));
            *query = query.with_values(&values);
            let repetitions = std::mem::take(&mut self.repetitions);
            *self = Sharing {
                repetitions,
                ..Sharing::new(shape, self.lifted.clone(), |at| self.is_fixed(at) || literals.contains(&at))
            };
        }
    }

    /// A query with subplans for its parameters, as the optimizer needs it.
    #[must_use]
    pub fn define(&self, query: Query, shape: &Shape) -> Query {
        defined(query, self.values(&shape.literals).unwrap_or_default())
    }

    /// The query without them: a plan that values are put into.
    #[must_use]
    pub fn undefine(&self, query: Query) -> Query {
        undefined(query)
    }
}

/// About how much memory a literal takes.
#[must_use]
pub fn literal_bytes(literal: &Literal) -> usize {
    fn heap(value: &stoa_plan::Value) -> usize {
        use stoa_plan::Value::{Bytes, List, Str, Struct};
        match value {
            Str(text) => text.len(),
            Bytes(bytes) => bytes.len(),
            List(values) | Struct(values) => size_of_val(&values[..]) + values.iter().map(heap).sum::<usize>(),
            _ => 0,
        }
    }
    size_of::<Literal>() + heap(&literal.value)
}

fn defined(mut query: Query, values: Vec<(ParameterId, Literal)>) -> Query {
    let first = query.next_column().0;
    let subplans = values.into_iter().zip(first..).map(|((id, value), column)| {
        let field = Field { id: stoa_plan::ColumnId(column), name: "literal".to_owned(), ty: value.ty, nullable: false };
        let values = Values { fields: vec![field], rows: vec![vec![Expr::Literal(value)]] };
        Subplan { kind: SubplanKind::Scalar(id), plan: Plan::new(Node::Values(values)) }
    });
    query.subplans.splice(..0, subplans);
    query
}

fn undefined(mut query: Query) -> Query {
    query.subplans.retain(|subplan| !matches!(subplan.kind, SubplanKind::Scalar(id) if id.0 >= FIRST));
    query
}

impl Record {
    /// Whether the plan is valid for one value of a literal only. `(a, b) > (1, 2)` compares 1 three times, and may lift it once.
    fn is_fixed(&self, literal: usize) -> bool {
        let (bound, taken) = self.uses[literal];
        self.fixes_literals || taken == 0 || bound != taken
    }

    /// Makes guards of the inputs of some parameters.
    pub(super) fn pin(&mut self, is_chosen: impl Fn(&Lifted) -> bool) {
        for lifted in self.lifted.iter_mut().filter(|lifted| !lifted.is_pinned && is_chosen(lifted)) {
            lifted.is_pinned = true;
            self.guards.extend(lifted.reads.iter().cloned());
            if let Operand::Literal(at, _) = lifted.conversion.operand {
                self.uses[at].0 += 1;
            }
        }
    }

    /// Replaces the parameters that can have only one value with it, because the optimizer does more with literals.
    pub(super) fn inline_fixed(&mut self, query: &mut Query) {
        let mut values = vec![];
        for at in 0..self.lifted.len() {
            let lifted = &self.lifted[at];
            if lifted.is_pinned || matches!(lifted.conversion.operand, Operand::Literal(literal, _) if self.is_fixed(literal)) {
                values.push((lifted.id, lifted.value.clone()));
            } else {
                self.lifted[at].is_used = true;
            }
        }
        let value = |id| values.iter().find(|(own, _)| *own == id).map(|(_, value)| value.clone());
        for plan in query.plans_mut().into_iter().filter(|_| !values.is_empty()) {
            plan.inline_parameters(&value);
        }
    }

    pub(crate) fn sharing(&self) -> Sharing {
        let lifted = self.lifted.iter().filter(|own| own.is_used).map(|own| (own.id, own.conversion.clone()));
        let mut sharing = Sharing::new(&self.text.shape, lifted.collect(), |at| self.is_fixed(at));
        sharing.follows_cells = self.with_cells.is_some();
        sharing.repetitions.clone_from(&self.repetitions);
        for read in &self.guards {
            if !sharing.guards.contains(read) {
                sharing.guards.push(read.clone());
            }
        }
        sharing
    }
}

impl Parameters {
    /// Optimizes a query that was bound with these parameters. `deciding`: those whose values decide which plan is possible.
    ///
    /// # Errors
    /// Those of `optimize`.
    pub fn optimized<E>(
        &self,
        mut query: Query,
        deciding: &[ParameterId],
        optimize: impl FnOnce(Query) -> Result<Query, E>,
    ) -> Result<Query, E> {
        if !deciding.is_empty() {
            let mut record = self.record();
            record.pin(|lifted| deciding.contains(&lifted.id));
            record.inline_fixed(&mut query);
        }
        optimize(defined(query, self.values())).map(undefined)
    }

    /// The executions that the plans are for; `None` if only for this one.
    #[must_use]
    pub fn sharing(&self) -> Option<Sharing> {
        let record = self.record();
        let is_repeatable = !record.is_single_use && record.guards.iter().all(|(input, _)| *input != Input::Time);
        let sharing = is_repeatable.then(|| record.sharing())?;
        sharing.fixed.iter().all(|(_, value)| literal_bytes(value) <= MAX_FIXED_BYTES).then_some(sharing)
    }
}
