//! Outer rows that must not share one evaluation of a subquery although their correlated columns compare equal.

use hashbrown::HashMap;

use super::{Unnester, column};
use crate::functions::{Function, HashFunction};
use crate::optimizer::predicates::substitute;
use crate::{DataType, Expr, Field, Join, Node, Plan, keys};

/// Whether a subquery may give different results for equal values of an outer column.
pub(super) fn needs_exact_value(subquery: &Plan, field: &Field) -> bool {
    let mut found = !keys::is_invertible(field.ty);
    if keys::has_variants(field.ty) {
        subquery
            .walk(&mut |node| found = found || node.expressions().iter().any(|expr| keys::tells_variants_apart(expr, field.id)));
    }
    found
}

impl Unnester<'_> {
    /// Correlates a join on an exact form of each column that [`needs_exact_value`].
    pub(super) fn distinguish_variants(&mut self, join: &mut Join, outer: &mut Vec<Field>) {
        let (mut texts, mut further, mut restored) = (vec![], vec![], HashMap::new());
        for field in outer.iter_mut().filter(|field| needs_exact_value(&join.right, field)) {
            let (value, ty) = (column(field), field.ty);
            let exact = if ty.is_nested() || ty.is_numeric() { keys::to_bytes(value) } else { value.cast(DataType::Utf8) };
            let text = self.field(&field.name, exact.data_type(), field.nullable);
            texts.push((text.clone(), exact));
            if keys::is_invertible(ty) {
                // Floats and vectors stay beside their bytes, so that they are not decoded for every inner row.
                further.push(text);
                continue;
            }
            restored.insert(field.id, if ty.is_nested() { keys::from_bytes(column(&text), ty) } else { column(&text).cast(ty) });
            *field = text;
        }
        outer.append(&mut further);
        if !texts.is_empty() {
            extend(&mut join.left, texts);
            join.right.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(|expr| substitute(expr, &restored)));
        }
    }

    /// Correlates a join on a unique value of each outer row, so that a volatile subquery is evaluated once per row.
    pub(super) fn distinguish_rows(&mut self, join: &mut Join, outer: &mut Vec<Field>) {
        if self.reads_round(&join.left) {
            // The rows of a recursive step cannot be materialized together with their ids.
            *outer = join.left.fields();
            return;
        }
        // Unlike a row number, a UUID needs no coordination between partitions.
        let id = self.field("row id", DataType::Utf8, false);
        let unique = Expr::Function { function: Function::Hash(HashFunction::Uuid), args: vec![], ty: id.ty };
        extend(&mut join.left, vec![(id.clone(), unique)]);
        outer.push(id);
    }
}

pub(super) fn extend(plan: &mut Plan, new: Vec<(Field, Expr)>) {
    let exprs = plan.fields().into_iter().map(|field| (field.clone(), column(&field))).chain(new).collect();
    *plan = Plan::new(Node::Project { input: Box::new(plan.take()), exprs });
}
