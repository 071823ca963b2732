//! Subtracts the groups of deleted rows from those of states.

use std::sync::Arc;

use stoa_plan::construct::{binary, count, integer, literal, unary};
use stoa_plan::materialized::{Shape, is_subtractable, merge_call};
use stoa_plan::{AggregateCall, AggregateFunction, BinaryOp, DataType, Expr, Field, Node, Plan, SubplanScan, UnaryOp, Value};

use super::plans;
use super::reader::{Measure, ViewReader};
use super::run::collect;
use crate::context::held::{Rows, rows};
use crate::query::executor::Scope;
use crate::{Layout, Result};

/// The aggregates that both sides of a subtraction compute.
pub(super) struct Subtraction {
    /// Those of the query, then the counts that it lacks.
    pub measures: Vec<Measure>,
    /// The position of `count(*)`. A group without rows is removed.
    rows: usize,
    /// For each measure of the query that is a sum, the position of the count of its values. A sum without values is NULL.
    counts: Vec<Option<usize>>,
}

impl Subtraction {
    /// `None` unless all measures can be subtracted exactly.
    pub fn of(shape: &Shape, wanted: &[Measure]) -> Option<Subtraction> {
        let mut measures = wanted.to_vec();
        let mut position = |state: usize, call: AggregateCall| {
            measures.iter().position(|known| known.state == state).unwrap_or_else(|| {
                measures.push(Measure { call, state });
                measures.len() - 1
            })
        };
        let (rows, mut counts) = (position(0, count()), vec![]);
        for Measure { call, state } in wanted {
            counts.push(match call.function {
                AggregateFunction::Count => None,
                AggregateFunction::Sum if is_subtractable(call) => Some(position(
                    shape.count_of(*state)?,
                    AggregateCall { args: call.args.clone(), filter: call.filter.clone(), ..count() },
                )),
                _ => return None,
            });
        }
        Some(Subtraction { measures, rows, counts })
    }

    /// The plan over the shared rows 0 and 1. Each side is summed by itself, because unsigned sums cannot be negated.
    fn plan(&self, fields: &[Field], keys: usize) -> Plan {
        let both = both_sides(fields);
        let columns = plans::columns(&both);
        let is_deleted = &columns[fields.len()];
        let sides = [unary(UnaryOp::Not, is_deleted.clone()), is_deleted.clone()];
        let mut calls = vec![];
        for (measure, column) in self.measures.iter().zip(&columns[keys..]) {
            calls.extend(
                sides.clone().map(|side| AggregateCall { filter: Some(side), ..merge_call(&measure.call, column.clone()) }),
            );
        }
        let mut groups = plans::aggregate(both, columns[..keys].to_vec(), calls);
        let sums = plans::columns(&groups);
        let difference = |at: usize| {
            let [left, right] = [0, 1].map(|side| Box::new(plans::or_zero(sums[keys + 2 * at + side].clone())));
            Expr::Binary { op: BinaryOp::Sub, left, right, ty: self.measures[at].call.ty }
        };
        let remains = |count: usize| binary(difference(count), BinaryOp::Gt, integer(0));
        if keys > 0 {
            groups = Plan::new(Node::Filter { input: Box::new(groups), predicate: remains(self.rows) });
        }
        let values = self.counts.iter().enumerate().map(|(at, count)| match count {
            Some(count) => {
                Expr::Case { branches: vec![(remains(*count), difference(at))], otherwise: None, ty: self.measures[at].call.ty }
            }
            None => difference(at),
        });
        plans::project(groups, sums[..keys].iter().cloned().chain(values).collect())
    }
}

/// The shared rows 0 and 1, with a last column that is true for the latter.
fn both_sides(fields: &[Field]) -> Plan {
    let side = |subplan: u32| {
        let columns = fields.iter().map(|field| (field.id, field.clone())).collect();
        let flag = literal(DataType::Bool, Value::Bool(subplan == 1));
        let scan = Plan::new(Node::SubplanScan(SubplanScan { subplan, columns }));
        plans::project(scan, fields.iter().map(plans::column).chain([flag]).collect())
    };
    let sides = [0, 1].map(side);
    let fields = sides[0].fields();
    let inputs = sides.into_iter().map(|side| (side, fields.iter().map(|field| field.id).collect())).collect();
    Plan { rows: f64::MAX, ..Plan::new(Node::Union { inputs, fields }) }
}

impl ViewReader<'_> {
    /// The groups of the query. Both inputs have its keys and the measures of the subtraction.
    pub fn subtract(&self, subtraction: &Subtraction, all: Rows, deleted: Rows) -> Result<Rows> {
        let types = self.node.keys.iter().map(|(field, _)| field.ty).chain(subtraction.measures.iter().map(|own| own.call.ty));
        let fields: Vec<Field> = types.zip(0..).map(|(ty, id)| plans::field(id, ty)).collect();
        let input_rows = (rows(&all.batches) + rows(&deleted.batches)) as u64;
        self.with_table(self.base.table.clone(), |exec| {
            for (number, side) in [(0, all), (1, deleted)] {
                exec.shared.insert(number, Arc::new(Rows { layout: Layout::of(&fields, &[]), ..side }));
            }
            collect(exec, subtraction.plan(&fields, self.node.keys.len()), input_rows, &Scope::default())
        })
    }
}
