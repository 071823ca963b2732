//! Recognizes updates that assign an auto-increment column its own value: `SET id = id`, or `SET id = s.id` under `ON t.id = s.id`.

use stoa_columnstore::TableDef;
use stoa_plan::internal::operands;
use stoa_plan::{BinaryOp, ColumnId, Expr, Join, Node, Plan, Query, Value};

use crate::writes::numbers;

/// Whether an update may write ids that the sequence must pass. The leaves do not report those, so it must run in the session.
/// With a `step`, the query yields the tagged rows of a MERGE.
pub(super) fn may_be_new(def: &TableDef, assigned: &[String], query: &Query, step: Option<usize>) -> bool {
    numbers::assigned_ids(def, assigned).into_iter().any(|ordinal| is_kept(query, ordinal, step) != Some(true))
}

fn is_kept(query: &Query, ordinal: usize, step: Option<usize>) -> Option<bool> {
    let mut lineage = Lineage { nodes: vec![] };
    query.root.walk(&mut |plan| lineage.nodes.push(&plan.node));
    let output = |at: usize| query.output.get(at).map(|field| lineage.origin(field.id));
    let first = usize::from(step.is_some());
    let (old, mut new) = (lineage.scanned_with(output(first)?, ordinal)?, output(first + 1 + ordinal)?);
    if let Some(step) = step {
        new = lineage.in_step(new, output(0)?, step);
    }
    Some(new == old || lineage.nodes.iter().any(|node| matches!(node, Node::Join(join) if lineage.equates(join, old, new))))
}

/// Traces columns through the projections of a plan.
struct Lineage<'a> {
    nodes: Vec<&'a Node>,
}

impl Lineage<'_> {
    fn definition(&self, id: ColumnId) -> Option<&Expr> {
        self.nodes.iter().find_map(|node| {
            let Node::Project { exprs, .. } = node else { return None };
            exprs.iter().find(|(field, expr)| field.id == id && expr.as_column() != Some(id)).map(|(_, expr)| expr)
        })
    }

    /// The first column in a chain of copies.
    fn origin(&self, id: ColumnId) -> ColumnId {
        self.definition(id).and_then(copied).map_or(id, |source| self.origin(source))
    }

    /// A column of the scan that yields these row addresses.
    fn scanned_with(&self, address: ColumnId, ordinal: usize) -> Option<ColumnId> {
        self.nodes.iter().find_map(|node| match node {
            Node::Scan(scan) if scan.columns.iter().any(|column| column.field.id == address) => {
                scan.columns.iter().find(|column| column.ordinal as usize == ordinal).map(|column| column.field.id)
            }
            _ => None,
        })
    }

    /// The origin of a column in the rows of one step, if it is a CASE over their tag.
    fn in_step(&self, id: ColumnId, tag: ColumnId, step: usize) -> ColumnId {
        let Some(Expr::Case { branches, .. }) = self.definition(id) else { return id };
        let is_own = |condition: &Expr| {
            matches!(condition, Expr::Binary { op: BinaryOp::Eq, left, right, .. }
                if left.as_column() == Some(tag) && matches!(&**right, Expr::Literal(number) if number.value == Value::Int(step as i64)))
        };
        let own = branches.iter().find(|(condition, _)| is_own(condition));
        own.and_then(|(_, value)| copied(value)).map_or(id, |source| self.origin(source))
    }

    /// Whether two columns are equal after a join, unless it has padded one with NULL.
    fn equates(&self, join: &Join, a: ColumnId, b: ColumnId) -> bool {
        let mut pairs = Vec::from_iter(join.on.iter().map(|(left, right)| (left, right)));
        for conjunct in join.residual.iter().flat_map(|residual| operands(residual, BinaryOp::And)) {
            if let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = conjunct {
                pairs.extend([(&**left, &**right), (&**right, &**left)]);
            }
        }
        let key = |expr: &Expr, side: &Plan| {
            copied(expr).filter(|id| side.fields().iter().any(|field| field.id == *id)).map(|id| self.origin(id))
        };
        let mut keys = pairs.into_iter().filter_map(|(left, right)| key(left, &join.left).zip(key(right, &join.right)));
        keys.any(|pair| pair == (a, b) || pair == (b, a))
    }
}

/// The column whose value an expression returns.
fn copied(expr: &Expr) -> Option<ColumnId> {
    match expr {
        Expr::Cast { input, ty, safe: false } if ty.is_integer() && input.data_type().is_integer() => copied(input),
        _ => expr.as_column(),
    }
}
