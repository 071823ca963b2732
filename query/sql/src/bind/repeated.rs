//! Gives a literal that every branch of an OR repeats one parameter, so that the optimizer can still take common conditions out of
//! the branches. The plan is then valid only while these literals are equal.

use std::collections::{BTreeMap, BTreeSet};

use stoa_plan::{BinaryOp, Expr, ParameterId, Query};

use crate::parameters::{Conversion, Lifted, Operand, Record};

/// For each parameter that must have the value of an earlier one while their literals are equal: that one, and the numbers of both literals.
type Repeats = BTreeMap<u32, (ParameterId, [usize; 2])>;

impl Record {
    /// See the module.
    pub(super) fn merge_repeated(&mut self, query: &mut Query) {
        let repeats = self.repeats();
        for plan in query.plans_mut().into_iter().filter(|_| !repeats.is_empty()) {
            plan.walk_mut(&mut |node| {
                for conjunct in node.expressions_mut().into_iter().flat_map(|expr| operands(expr, BinaryOp::And)) {
                    merge_in_branches(operands(conjunct, BinaryOp::Or), &repeats, &mut self.equal);
                }
            });
        }
    }

    fn repeats(&self) -> Repeats {
        let literals = &self.text.shape.literals;
        let pair = |first: &Lifted, later: &Lifted| {
            let (Operand::Literal(a, before), Operand::Literal(b, after)) =
                (&first.conversion.operand, &later.conversion.operand)
            else {
                return None;
            };
            let like_first = || Conversion { operand: first.conversion.operand.clone(), ..later.conversion.clone() };
            let is_equal = literals[*a] == literals[*b] && before == after && first.conversion == like_first();
            (is_equal && first.is_used && !first.is_pinned).then_some((later.id.0, (first.id, [*a, *b])))
        };
        self.lifted
            .iter()
            .enumerate()
            .filter_map(|(at, later)| self.lifted[..at].iter().find_map(|first| pair(first, later)))
            .collect()
    }
}

fn merge_in_branches(branches: Vec<&mut Expr>, repeats: &Repeats, equal: &mut BTreeSet<[usize; 2]>) {
    let originals = |branch: &Expr| {
        let mut found = BTreeSet::new();
        branch.walk(&mut |part| {
            if let Expr::Parameter(id, _) = part {
                found.insert(repeats.get(&id.0).map_or(id.0, |(first, _)| first.0));
            }
        });
        found
    };
    let sets = branches.iter().filter(|_| branches.len() > 1).map(|branch| originals(branch));
    let Some(common) = sets.reduce(|a, b| &a & &b).filter(|common| !common.is_empty()) else { return };
    for branch in branches {
        branch.walk_mut(&mut |part| {
            if let Expr::Parameter(id, _) = part
                && let Some((first, literals)) = repeats.get(&id.0).filter(|(first, _)| common.contains(&first.0))
            {
                *id = *first;
                equal.insert(*literals);
            }
        });
    }
}

/// The operands of nested ANDs or ORs.
fn operands(expr: &mut Expr, of: BinaryOp) -> Vec<&mut Expr> {
    let (mut open, mut found) = (vec![expr], vec![]);
    while let Some(expr) = open.pop() {
        if !matches!(expr, Expr::Binary { op, .. } if *op == of) {
            found.push(expr);
        } else if let Expr::Binary { left, right, .. } = expr {
            open.extend([&mut **left, &mut **right]);
        }
    }
    found
}
