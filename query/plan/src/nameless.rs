//! Plans without the names of their columns: two that do the same are equal.

use hashbrown::HashMap;

use crate::{ColumnId, ExchangeKind, Expr, FilterId, Node, NodeId, Plan};

/// Numbers by where something appears first.
struct Numbers<T>(HashMap<T, u32>);

impl<T: Eq + std::hash::Hash + Copy> Numbers<T> {
    fn of(&mut self, id: T) -> u32 {
        let next = self.0.len() as u32;
        *self.0.entry(id).or_insert(next)
    }
}

/// The plan with its columns, and the run-time filters that it publishes, numbered by where they appear first.
#[must_use]
pub fn nameless(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    let (mut columns, mut filters) = (Numbers::<ColumnId>(HashMap::new()), Numbers::<FilterId>(HashMap::new()));
    let mut rounds = Numbers::<u32>(HashMap::new());
    plan.walk_mut(&mut |node| {
        (node.id, node.rows) = (NodeId::default(), 0.0);
        let mut number = |id: &mut ColumnId| *id = ColumnId(columns.of(*id));
        for field in node.defines_mut() {
            number(&mut field.id);
            field.name.clear();
        }
        let mut within = |expr: &mut Expr| {
            expr.walk_mut(&mut |part| {
                if let Expr::Column(id, _) = part {
                    number(id);
                }
            });
        };
        node.expressions_mut().into_iter().for_each(&mut within);
        match &mut node.node {
            Node::Exchange { kind: ExchangeKind::Shuffle(by) | ExchangeKind::SkewedShuffle(by, _), .. } => {
                by.iter_mut().for_each(within);
            }
            Node::Join(join) | Node::AsofJoin(join) => {
                join.publishes.iter_mut().for_each(|(filter, _)| *filter = FilterId(filters.of(*filter)));
            }
            Node::Scan(scan) => {
                for (filter, column) in &mut scan.runtime_filters {
                    // Those from outside of the plan are what they are.
                    *filter = filters.0.get(filter).map_or(FilterId(u32::MAX - filter.0), |known| FilterId(*known));
                    number(column);
                }
            }
            Node::Recursive(recursive) => {
                recursive.number = u32::MAX - rounds.of(recursive.number);
                recursive.seed.1.iter_mut().chain(&mut recursive.step.1).for_each(number);
            }
            Node::SubplanScan(scan) if let Some(round) = rounds.0.get(&scan.subplan) => {
                scan.subplan = u32::MAX - round;
                scan.columns.iter_mut().for_each(|(id, _)| number(id));
            }
            Node::Union { inputs, .. } => inputs.iter_mut().flat_map(|(_, ids)| ids).for_each(number),
            _ => {}
        }
    });
    plan
}

#[cfg(test)]
mod tests {
    use super::nameless;
    use crate::{ColumnId, DataType, ExchangeKind, Expr, Field, Node, Plan, Scan, ScanColumn};

    /// A table's rows shuffled by one of its columns, which have these numbers and names.
    fn shuffled(ids: [u32; 2], name: &str, by: usize) -> Plan {
        let field = |id| Field { id: ColumnId(id), name: format!("{name}{id}"), ty: DataType::Int64, nullable: true };
        let columns = (0..).zip(ids).map(|(ordinal, id)| ScanColumn { ordinal, field: field(id) }).collect();
        let scan = Scan {
            table: "t".into(),
            columns,
            filters: vec![],
            filter_columns: vec![],
            runtime_filters: vec![],
            reference: false,
            shard_key: vec![0],
            revision: 0,
        };
        let by = vec![Expr::Column(ColumnId(ids[by]), DataType::Int64)];
        let (input, kind) = (Box::new(Plan::new(Node::Scan(scan))), ExchangeKind::Shuffle(by));
        Plan { rows: f64::from(ids[0]), ..Plan::new(Node::Exchange { input, kind }) }
    }

    #[test]
    fn names_make_no_difference_and_columns_do() {
        assert_eq!(nameless(&shuffled([3, 4], "a", 0)), nameless(&shuffled([8, 7], "b", 0)));
        assert_ne!(nameless(&shuffled([3, 4], "a", 0)), nameless(&shuffled([3, 4], "a", 1)));
    }
}
