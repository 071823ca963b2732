//! Conditions that read outer columns, moved up to the join.

use super::column;
use crate::optimizer::predicates::{conjunction, is_volatile, split_conjuncts};
use crate::{ColumnId, Expr, Field, JoinKind, Node, Plan};

/// The plan without the conditions that read outer columns, as far as they can be tested above it. Columns that they need are handed up.
pub(super) fn up(plan: Plan, outer: &[ColumnId], pulled: &mut Vec<Expr>) -> Plan {
    let reads = |expr: &Expr| expr.columns().iter().any(|id| outer.contains(id));
    let Plan { id, rows, node } = plan;
    let again = |node| Plan { id, rows, node };
    match node {
        Node::Filter { input, predicate } => {
            let input = up(*input, outer, pulled);
            let mut parts = vec![];
            split_conjuncts(predicate, &mut parts);
            let (own, rest): (Vec<Expr>, Vec<Expr>) = parts.into_iter().partition(|part| reads(part) && !is_volatile(part));
            pulled.extend(own);
            match conjunction(rest) {
                Some(predicate) => again(Node::Filter { input: Box::new(input), predicate }),
                None => input,
            }
        }
        Node::Project { input, mut exprs } => {
            let before = pulled.len();
            let input = up(*input, outer, pulled);
            let below = input.fields();
            for id in pulled[before..].iter().flat_map(Expr::columns) {
                let handed = exprs.iter().any(|(field, _)| field.id == id);
                if let Some(field) = below.iter().find(|field| field.id == id && !handed) {
                    exprs.push((field.clone(), column(field)));
                }
            }
            again(Node::Project { input: Box::new(input), exprs })
        }
        Node::Join(mut join) if join.kind == JoinKind::Inner => {
            join.left = up(join.left.take(), outer, pulled);
            join.right = up(join.right.take(), outer, pulled);
            let mut parts = vec![];
            join.residual.take().into_iter().for_each(|residual| split_conjuncts(residual, &mut parts));
            let (own, rest): (Vec<Expr>, Vec<Expr>) = parts.into_iter().partition(|part| reads(part) && !is_volatile(part));
            pulled.extend(own);
            join.residual = conjunction(rest);
            again(Node::Join(join))
        }
        Node::Join(mut join)
            if matches!(join.kind, JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_)) =>
        {
            // Rows of the left side come out as they are.
            join.left = up(join.left.take(), outer, pulled);
            again(Node::Join(join))
        }
        Node::Sort { input, fetch: None, skip: 0, .. } if reads_below(&input, outer) => up(*input, outer, pulled),
        node => again(node),
    }
}

/// Whether a plan reads an outer column.
pub(super) fn reads_below(plan: &Plan, outer: &[ColumnId]) -> bool {
    let mut found = false;
    plan.walk(&mut |node| {
        found |= !found && node.expressions().iter().any(|expr| expr.columns().iter().any(|id| outer.contains(id)));
    });
    found
}

/// Whether a column is among fields.
pub(super) fn has(fields: &[Field], expr: &Expr) -> bool {
    expr.columns().iter().all(|id| fields.iter().any(|field| field.id == *id))
}
