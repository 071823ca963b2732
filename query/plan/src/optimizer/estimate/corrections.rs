//! Corrections of estimates by the rows that a run of the query has counted.
//!
//! A count is recorded for a set of *sources*: the scans, aggregations and similar nodes that the joins combine. Their column IDs identify
//! them in every plan of one bound query. The correction is a factor, which applies where all sources of the set first come together. So it
//! holds in any join order, and for all larger sets.

use std::sync::Arc;

use hashbrown::HashMap;

use super::Estimate;
use crate::{ColumnId, Node, Plan, Query};

/// A set of sources.
pub type Sources = u128;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Corrections {
    sources: Arc<HashMap<ColumnId, Sources>>,
    factors: Vec<(Sources, f64)>,
}

fn is_source(plan: &Plan) -> bool {
    use Node::{Aggregate, Recursive, Scan, SubplanScan, Union};
    matches!(plan.node, Scan(_) | Aggregate(_) | Union { .. } | SubplanScan(_) | Recursive(_))
}

impl Corrections {
    /// None yet, for a query before its optimization.
    pub fn of(bound: &Query) -> Corrections {
        let (mut sources, mut bits) = (HashMap::new(), (0..Sources::BITS).map(|at| 1 << at));
        for plan in bound.plans() {
            plan.walk(&mut |node| {
                if let Some(bit) = is_source(node).then(|| bits.next()).flatten() {
                    sources.extend(node.defines().iter().map(|field| (field.id, bit)));
                }
            });
        }
        Corrections { sources: Arc::new(sources), factors: vec![] }
    }

    fn own(&self, plan: &Plan) -> Option<Sources> {
        is_source(plan).then(|| plan.defines().iter().find_map(|field| self.sources.get(&field.id).copied()))?
    }

    /// The sources that a plan combines.
    pub fn sources(&self, plan: &Plan) -> Sources {
        let of_inputs = || plan.inputs().into_iter().fold(0, |all, input| all | self.sources(input));
        if self.sources.is_empty() { 0 } else { self.own(plan).unwrap_or_else(of_inputs) }
    }

    /// Whether the rows of a plan say anything about other plans of its sources. They do not after a LIMIT or an operator that a rewrite added.
    pub fn can_learn_from(&self, plan: &Plan) -> bool {
        use Node::{AsofJoin, Exchange, Filter, Join, Project, Window};
        let combines = matches!(plan.node, Filter { .. } | Project { .. } | Exchange { .. } | Window(_) | Join(_) | AsofJoin(_));
        self.own(plan).is_some() || combines && plan.inputs().into_iter().all(|input| self.can_learn_from(input))
    }

    /// Notes that a plan has this many times the rows that it was estimated to have, with the earlier corrections.
    pub fn add(&mut self, plan: &Plan, factor: f64) {
        self.factors.push((self.sources(plan), factor));
    }

    /// Corrects the estimate of a node whose inputs have been corrected.
    pub(super) fn apply(&self, plan: &Plan, estimate: &mut Estimate) {
        if !self.factors.is_empty() {
            let inputs = Vec::from_iter(plan.inputs().into_iter().map(|input| self.sources(input)));
            self.apply_to(self.sources(plan), &inputs, estimate);
        }
    }

    /// The same for a node with these sources, whose inputs have those.
    pub fn apply_to(&self, sources: Sources, inputs: &[Sources], estimate: &mut Estimate) {
        let is_completed = |set: Sources| set & !sources == 0 && inputs.iter().all(|input| set & !input != 0);
        for (set, factor) in self.factors.iter().filter(|(set, _)| is_completed(*set)) {
            if *factor < 1.0 {
                estimate.reduce(*factor);
                continue;
            }
            estimate.rows = estimate.rows.max(1.0) * factor;
            estimate.unfiltered = estimate.unfiltered.max(estimate.rows);
            // A filter that keeps more rows keeps more values. A join that makes more rows repeats them.
            for column in estimate.columns.values_mut().filter(|_| set.is_power_of_two()) {
                column.distinct = (column.distinct * factor).min(column.domain.max(column.distinct));
                column.origin.iter_mut().for_each(|origin| origin.rows *= factor);
            }
        }
    }
}
