//! Estimates from samples of tables, which see the skew and correlation that column statistics hide.
//!
//! A formula is kept while the sample does not contradict it, so sampling noise changes no plan.

use std::cell::RefCell;
use std::rc::Rc;

use hashbrown::HashSet;

use super::{ColumnEstimate, CommonValues, Estimate, Estimator};
use crate::optimizer::predicates::is_volatile;
use crate::optimizer::selectivity::listed_values;
use crate::optimizer::single_row::is_key_lookup;
use crate::{BinaryOp, ColumnId, Expr, Node, Query, Scan, ScanColumn, TableStatistics};

/// The number of rows that the sample of a large table has, about.
pub const SAMPLE_ROWS: u64 = 4096;
/// Columns with longer values are not sampled.
const MAX_AVERAGE_BYTES: f64 = 256.0;
/// A sample says little about a condition that at most so many of its rows can meet.
const FEW_MATCHES: f64 = 2.0;
/// The estimates of joins are off by more than this factor anyway, so a smaller correction only flips close decisions.
const CLOSE: f64 = 1.5;
/// The most frequent value of a skewed column has this many times the rows of an average one.
const SKEW: f64 = 2.0;

/// What the optimizer asks of the sample of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct SampleRequest {
    /// The columns that the filters read, and the keys.
    pub columns: Vec<ScanColumn>,
    /// Conjuncts.
    pub filters: Vec<Expr>,
    /// The columns whose common values are wanted.
    pub keys: Vec<ColumnId>,
}

/// The answer to a [`SampleRequest`].
#[derive(Debug)]
pub struct Sampled {
    /// The rows of the sample.
    pub rows: usize,
    /// Those that pass the evaluated filters.
    pub kept: usize,
    /// Whether the sample had all rows of the table.
    pub is_whole: bool,
    /// The share of the table that was added since.
    pub growth: f64,
    /// The filters that could be evaluated.
    pub evaluated: Vec<Expr>,
    /// The common values of the keys in the rows that pass.
    pub common: Vec<(ColumnId, CommonValues)>,
}

impl Sampled {
    /// The share of rows that pass: the guess of a formula, unless it is neither close nor within two standard deviations.
    pub(super) fn share(&self, guess: f64) -> f64 {
        let (rows, kept) = (self.rows.max(1) as f64, self.kept as f64);
        let noise = if self.is_whole { 0.0 } else { 2.0 * kept.sqrt() + 1.0 };
        let plausible = (kept - noise).min(kept / CLOSE) / rows..=(kept + noise).max(kept * CLOSE) / rows + self.growth;
        if plausible.contains(&guess) { guess } else { kept.max(0.5) / rows }
    }
}

/// The table of a request, and its answer.
type Answered = (String, SampleRequest, Option<Rc<Sampled>>);

/// The use of samples for one query.
pub(super) struct Samples {
    /// The columns that are compared with other columns for equality.
    keys: HashSet<ColumnId>,
    answers: RefCell<Vec<Answered>>,
}

impl Estimator<'_> {
    /// Makes later estimates use samples, if these can change the order of joins. EXPLAIN also shows them for a lone scan.
    pub fn use_samples(&mut self, query: &Query) {
        let (mut keys, mut has_join, mut is_scan) = (HashSet::new(), false, true);
        let mut add = |left: &Expr, right: &Expr| {
            let columns = [left, right].map(|side| side.without_collation_key().as_column());
            keys.extend(columns.into_iter().flatten().filter(|_| columns.iter().all(Option::is_some)));
        };
        for plan in query.plans() {
            plan.walk(&mut |plan| {
                is_scan &= matches!(plan.node, Node::Scan(_) | Node::Filter { .. } | Node::Project { .. });
                if let Node::Join(join) | Node::AsofJoin(join) = &plan.node {
                    has_join = true;
                    join.on.iter().for_each(|(left, right)| add(left, right));
                }
                for expr in plan.expressions() {
                    expr.walk(&mut |part| {
                        if let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = part {
                            add(left, right);
                        }
                    });
                }
            });
        }
        let is_large = |scan: &&Scan| self.table(&scan.table).is_some_and(|t| t.rows as f64 >= self.costs.min_sampled_table);
        if (has_join || is_scan && self.statistics.is_explained()) && query.scans().iter().any(is_large) {
            self.samples = Some(Samples { keys, answers: RefCell::default() });
        }
    }

    /// Whether estimates use samples.
    pub fn has_samples(&self) -> bool {
        self.samples.is_some()
    }

    /// What the sample says about a scan. `whole` is the estimate of its table.
    pub(super) fn sampled(&self, scan: &Scan, whole: &Estimate) -> Option<Rc<Sampled>> {
        let (samples, table) = (self.samples.as_ref()?, self.table(&scan.table)?);
        if scan.filters.iter().any(|filter| is_rare(filter, whole)) || !scan.filters.is_empty() && is_key_lookup(scan, 1, self) {
            return None;
        }
        let request = request(scan, &table, whole, &samples.keys)?;
        let mut answers = samples.answers.borrow_mut();
        if let Some((.., known)) = answers.iter().find(|(table, own, _)| *table == scan.table && *own == request) {
            return known.clone();
        }
        let answer = self.statistics.sample(scan, &request).map(Rc::new);
        answers.push((scan.table.clone(), request, answer.clone()));
        answer
    }
}

fn request(scan: &Scan, table: &TableStatistics, whole: &Estimate, keys: &HashSet<ColumnId>) -> Option<SampleRequest> {
    let is_small = |column: &&ScanColumn| {
        let known = table.columns.get(column.ordinal as usize);
        !column.field.ty.is_nested() && known.is_some_and(|known| known.average_length.unwrap_or(0.0) <= MAX_AVERAGE_BYTES)
    };
    let small = || scan.columns.iter().chain(&scan.filter_columns).filter(is_small);
    let is_suited = |filter: &&Expr| {
        let reads_small = filter.columns().iter().all(|id| small().any(|column| column.field.id == *id));
        reads_small && !is_volatile(filter) && !has_open_bound(filter)
    };
    let filters = Vec::from_iter(scan.filters.iter().filter(is_suited).cloned());
    // The rows of a small table that pass may be the frequent keys of a large one.
    let lists_keys = !filters.is_empty() && table.rows <= SAMPLE_ROWS;
    let is_wanted = |id: &ColumnId| keys.contains(id) && (lists_keys || whole.columns.get(id).is_some_and(is_skewed));
    let keys = Vec::from_iter(small().map(|column| column.field.id).filter(is_wanted));
    let read = HashSet::<ColumnId>::from_iter(filters.iter().flat_map(Expr::columns).chain(keys.iter().copied()));
    let mut columns = Vec::from_iter(small().filter(|column| read.contains(&column.field.id)).cloned());
    columns.sort_by_key(|column| column.ordinal);
    (!columns.is_empty()).then_some(SampleRequest { columns, filters, keys })
}

fn is_skewed(column: &ColumnEstimate) -> bool {
    column.frequent.0 * column.distinct >= SKEW && column.frequent.0 * SAMPLE_ROWS as f64 > FEW_MATCHES
}

/// Whether a filter keeps few rows, whatever values it lists.
fn is_rare(filter: &Expr, whole: &Estimate) -> bool {
    let column = listed_values(filter).and_then(|(id, values)| Some((whole.columns.get(&id)?, values as f64)));
    column
        .is_some_and(|(column, values)| values * column.frequent.0.max(1.0 / column.distinct) * SAMPLE_ROWS as f64 <= FEW_MATCHES)
}

/// Whether a range or a pattern is a parameter. The binder leaves it one only where the plan does not depend on it, as in a page.
fn has_open_bound(filter: &Expr) -> bool {
    use BinaryOp::{Gt, GtEq, Lt, LtEq};
    let mut found = false;
    filter.walk(&mut |part| {
        found |=
            matches!(part, Expr::Binary { op: Lt | LtEq | Gt | GtEq, .. } | Expr::Like { .. }) && part.has_parameter(|_| true);
    });
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guess_stands_unless_the_sample_contradicts_it() {
        let sampled = |kept, is_whole, growth| Sampled { rows: 1000, kept, is_whole, growth, evaluated: vec![], common: vec![] };
        assert_eq!([0.09, 0.12, 0.01, 0.5].map(|guess| sampled(100, false, 0.0).share(guess)), [0.09, 0.12, 0.1, 0.1]);
        assert_eq!([1e-6, 0.03].map(|guess| sampled(0, false, 0.0).share(guess)), [1e-6, 0.0005]);
        assert_eq!([0.03, 0.3].map(|guess| sampled(0, false, 0.05).share(guess)), [0.03, 0.0005]);
        assert_eq!([0.14, 0.16].map(|guess| sampled(100, true, 0.0).share(guess)), [0.14, 0.1]);
    }
}
