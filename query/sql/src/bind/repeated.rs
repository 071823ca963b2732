//! Gives a condition that every branch of an OR repeats the same parameters, so that the optimizer can still take it out of the branches.
//!
//! Conditions that differ only in their literals are either repeated or not. A plan is valid for the statements that agree in this.

use stoa_plan::internal::operands_mut;
use stoa_plan::{BinaryOp, Expr, ParameterId, Query};

use crate::parameters::{Conversion, FIRST, Operand, Record, Repetition};

impl Record {
    /// See the module.
    pub(super) fn merge_repeated(&mut self, query: &mut Query) {
        for plan in query.plans_mut() {
            plan.walk_mut(&mut |node| {
                for conjunct in node.expressions_mut().into_iter().flat_map(|expr| operands_mut(expr, BinaryOp::And)) {
                    if self.lifted.len() > 1 && matches!(conjunct, Expr::Binary { op: BinaryOp::Or, .. }) {
                        self.merge_in_branches(conjunct);
                    }
                }
            });
        }
    }

    fn merge_in_branches(&mut self, or: &mut Expr) {
        let conditions = |branch| Vec::from_iter(operands_mut(branch, BinaryOp::And).into_iter().map(Condition::new));
        let mut branches = Vec::from_iter(operands_mut(or, BinaryOp::Or).into_iter().map(conditions));
        let Some((first, others)) = branches.split_first_mut() else { return };
        for condition in first.iter().filter(|condition| !condition.parameters.is_empty()) {
            let alike = others.iter_mut().map(|branch| branch.iter_mut().find(|own| own.outline == condition.outline));
            let Some(alike) = alike.collect::<Option<Vec<_>>>() else { continue };
            let pairs = alike.iter().flat_map(|own| condition.parameters.iter().zip(&own.parameters)).filter(|(a, b)| a != b);
            let Some(pairs) = pairs.map(|(a, b)| self.literals_of(*a, *b)).collect::<Option<Vec<_>>>() else { continue };
            let repetition = Repetition::of(pairs, &self.text.shape.literals);
            for own in alike.into_iter().filter(|_| repetition.is_repeated) {
                own.expr.clone_from(condition.expr);
                own.parameters.clone_from(&condition.parameters);
            }
            self.repetitions.push(repetition);
        }
    }

    /// The numbers of the literals of two parameters, if these are equal whenever the literals are.
    fn literals_of(&self, first: ParameterId, second: ParameterId) -> Option<[usize; 2]> {
        let conversion = |id| self.lifted.iter().find(|own| own.id == id).map(|own| &own.conversion);
        let (first, second) = (conversion(first)?, conversion(second)?);
        let (Operand::Literal(a, before), Operand::Literal(b, after)) = (&first.operand, &second.operand) else { return None };
        (before == after && *first == Conversion { operand: first.operand.clone(), ..second.clone() }).then_some([*a, *b])
    }
}

/// A conjunct of a branch.
struct Condition<'a> {
    expr: &'a mut Expr,
    /// The same with one number for all lifted parameters.
    outline: Expr,
    parameters: Vec<ParameterId>,
}

impl Condition<'_> {
    fn new(expr: &mut Expr) -> Condition<'_> {
        let (mut outline, mut parameters) = (expr.clone(), vec![]);
        outline.walk_mut(&mut |part| {
            if let Expr::Parameter(id @ ParameterId(FIRST..), _) = part {
                parameters.push(std::mem::replace(id, ParameterId(FIRST)));
            }
        });
        Condition { expr, outline, parameters }
    }
}
