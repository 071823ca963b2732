//! Join order by cost: dynamic programming over sets of items, greedy where there are too many.
//!
//! The cost of a join is what it reads and makes, and twice what it builds; rows that must leave their partition cost more. The
//! cheapest plan of every set is kept, of sets that are connected ([`links`]), and what a set yields is one estimate, however it
//! is joined.
//!
//! Between several leaves a row costs by its width, because it is written, sent and read there. The place of the joined rows counts too:
//! groups that are whole in one partition are finished, sorted and cut on their leaf, and only rows of the result are gathered. In TPC-H
//! Q10 it is therefore cheaper to shuffle many narrow rows of `orders` than half as many wide rows of `customer`, whose groups would then
//! be gathered as a whole. Semi and anti joins on equal shard keys move nothing.

mod greedy;
mod links;

use std::collections::BTreeMap;
use std::rc::Rc;

use hashbrown::HashMap;

use self::links::Links;
use super::estimate::corrections::Corrections;
use super::estimate::{Estimate, Estimator, JoinShape, equalities, joined};
use super::filter_pushdown::filtered;
use super::predicates::{binary, conjunction};
use super::region::{Dependent, Region, Set, bit};
use super::runtime_filters::droppable;
use super::{eager_aggregation, selectivity};
use crate::cost::COSTS;
use crate::distribute::joins::row_bytes;
use crate::distribute::{HashKey, Place, partitioning};
use crate::{BinaryOp, ColumnId, DataType, Expr, Join, JoinKind, Node, Plan, Side};

/// Items up to which all orders are tried.
const EXHAUSTIVE: usize = 11;

/// The keys by which a set's rows are partitioned, as classes; `None`: they are everywhere or merged.
type Keys = Option<Vec<Vec<usize>>>;

/// Expressions that are equal, of two sides.
type Pairs = Vec<(Expr, Expr)>;

/// How a set of items is joined.
#[derive(Clone)]
struct Entry {
    cost: f64,
    estimate: Rc<Estimate>,
    /// Bytes of a row, about.
    width: f64,
    keys: Keys,
    /// Left and right set, build side; `None` for a single item.
    split: Option<(Set, Set, Side)>,
}

struct Search<'a> {
    region: &'a Region,
    leaves: f64,
    corrections: &'a Corrections,
    /// By which the joined rows are grouped.
    groups: &'a [(ColumnId, DataType)],
    /// The items whose rows are apart.
    apart: Set,
    /// Class of each column that takes part in an equality or a shard key.
    classes: HashMap<ColumnId, usize>,
    entries: HashMap<Set, Entry>,
}

/// The region as a plan. Its rows will be grouped by `groups`.
pub fn run(mut region: Region, estimator: &Estimator<'_>, groups: &[(ColumnId, DataType)]) -> Plan {
    let count = region.items.len();
    if count == 0 {
        return Plan::empty();
    }
    let all: Set = (0..count).map(bit).sum();
    let entries = {
        let classes = classes(&region, groups);
        let (leaves, corrections) = (estimator.leaves as f64, &estimator.corrections);
        let mut search = Search { region: &region, leaves, corrections, groups, apart: 0, classes, entries: HashMap::new() };
        search.singles();
        if count <= EXHAUSTIVE {
            search.exhaustive(all);
        } else {
            search.greedy();
        }
        search.entries
    };
    let mut plans: Vec<Plan> = region.items.iter_mut().map(|item| item.plan.take()).collect();
    build(&region, &entries, &mut plans, all)
}

fn classes(region: &Region, groups: &[(ColumnId, DataType)]) -> HashMap<ColumnId, usize> {
    let mut classes = HashMap::new();
    for (number, class) in region.classes.iter().enumerate() {
        classes.extend(class.iter().map(|(id, ..)| (*id, number)));
    }
    let mut next = region.classes.len();
    let dependents = region.items.iter().filter_map(|item| item.dependent.as_ref());
    let joined = dependents.flat_map(|dependent| &dependent.on).flat_map(|(left, right)| [left, right]);
    let joined = joined.filter_map(Expr::as_column);
    for id in joined.chain(groups.iter().map(|(id, _)| *id)) {
        classes.entry(id).or_insert_with(|| {
            next += 1;
            next
        });
    }
    classes
}

impl Search<'_> {
    fn singles(&mut self) {
        for (at, item) in self.region.items.iter().enumerate() {
            let keys = match partitioning(&item.plan) {
                Place::Partitioned(keys) | Place::Spread(keys) => {
                    let known = |key: &Vec<HashKey>| {
                        key.iter().map(|by| self.classes.get(&by.column).copied().filter(|_| by.collation.is_none())).collect()
                    };
                    Some(keys.iter().filter_map(known).collect())
                }
                Place::Everywhere | Place::Merged => None,
            };
            self.apart |= if keys.is_some() { bit(at) } else { 0 };
            let width = row_bytes(item.plan.fields().iter().map(|field| field.ty));
            let entry = Entry { cost: 0.0, estimate: Rc::new(item.estimate.clone()), width, keys, split: None };
            self.entries.insert(bit(at), entry);
        }
    }

    fn exhaustive(&mut self, all: Set) {
        let links = Links::of(self.region);
        self.orders(all, &|set| links.are_worth_joining(set, all));
        if !self.entries.contains_key(&all) {
            self.orders(all, &|_| true);
        }
    }

    fn orders(&mut self, all: Set, joins: &dyn Fn(Set) -> bool) {
        for set in 1..=all {
            if set.count_ones() < 2 || !self.region.is_closed(set) || !joins(set) {
                continue;
            }
            for cross in [false, true] {
                let mut left = (set - 1) & set;
                while left != 0 {
                    self.try_split(left, set & !left, cross);
                    left = (left - 1) & set;
                }
                if self.entries.contains_key(&set) {
                    break;
                }
            }
        }
    }

    /// Considers joining two sets; the right one is built, or is a dependent.
    fn try_split(&mut self, left: Set, right: Set, cross: bool) {
        if let Some(entry) = self.joined(left, right, cross) {
            let set = left | right;
            let price = |entry: &Entry| entry.cost + self.regrouped(set, entry) - self.saved_strings(set, entry);
            if self.entries.get(&set).is_none_or(|known| price(&entry) < price(known)) {
                self.entries.insert(set, entry);
            }
        }
    }

    /// What it costs to bring the groups of a set together whose rows are all the rows that are apart.
    fn regrouped(&self, set: Set, entry: &Entry) -> f64 {
        let Some(keys) = entry.keys.as_ref().filter(|_| self.leaves > 1.0 && set & self.apart == self.apart) else { return 0.0 };
        let has = |class: &usize| self.groups.iter().any(|(id, _)| self.classes.get(id) == Some(class));
        if self.groups.is_empty() || keys.iter().any(|key| !key.is_empty() && key.iter().all(has)) {
            return 0.0;
        }
        let distinct = self.groups.iter().map(|(id, ty)| entry.estimate.distinct(&Expr::Column(*id, *ty)));
        let groups = (distinct.fold(1.0, f64::max) * self.leaves).min(entry.estimate.rows);
        groups * (COSTS.gather_row + COSTS.send_byte * (COSTS.group_state + row_bytes(self.groups.iter().map(|(_, ty)| *ty))))
    }

    /// What eager aggregation saves if the last join brings all strings that are grouped by: they meet groups in place of rows.
    fn saved_strings(&self, set: Set, entry: &Entry) -> f64 {
        let Some((left, right, _)) = entry.split.filter(|_| set.count_ones() as usize == self.region.items.len()) else {
            return 0.0;
        };
        let columns = self.groups.iter().map(|(id, ty)| Expr::Column(*id, *ty));
        let (strings, others): (Vec<Expr>, Vec<Expr>) = columns.partition(|key| key.data_type() == DataType::Utf8);
        if strings.is_empty() || self.region.lone_dependent(right).is_some() {
            return 0.0;
        }
        let has = |side: Set, key: &Expr| self.region.owner(key).is_some_and(|item| side & bit(item) != 0);
        let Some((wide, grouped)) =
            [(left, right), (right, left)].into_iter().find(|(wide, _)| strings.iter().all(|key| has(*wide, key)))
        else {
            return 0.0;
        };
        let joined = self.region.equalities(grouped, wide).into_iter().map(|(key, _)| key);
        let keys: Vec<Expr> = joined.chain(others.into_iter().filter(|key| has(grouped, key))).collect();
        let (wide, grouped) = (&self.entries[&wide].estimate, &self.entries[&grouped].estimate);
        let a_group = grouped.rows / grouped.groups_by(keys.iter()).max(1.0);
        if !eager_aggregation::pays(&COSTS, a_group, self.leaves)
            || !eager_aggregation::saves_strings(&COSTS, grouped.rows, entry.estimate.rows, wide, strings.iter())
        {
            return 0.0;
        }
        let saved = entry.estimate.rows * (1.0 - 1.0 / a_group) * COSTS.group_string * strings.len() as f64;
        (saved - COSTS.group_row * grouped.rows).max(0.0)
    }

    fn joined(&self, left: Set, right: Set, cross: bool) -> Option<Entry> {
        let region = self.region;
        if region.lone_dependent(left).is_some() {
            return None;
        }
        let dependent = region.lone_dependent(right);
        match dependent {
            Some(at) if region.items[at].needs & !left != 0 => return None,
            Some(_) => {}
            None if !region.is_closed(left) || !region.is_closed(right) => return None,
            None => {}
        }
        let (l, r) = (self.entries.get(&left)?, self.entries.get(&right)?);
        let on = region.equalities(left, right);
        if dependent.is_none() && on.is_empty() && !cross {
            return None;
        }
        let estimate = match self.entries.get(&(left | right)) {
            Some(known) => known.estimate.clone(),
            None => Rc::new(self.estimate(left, right)),
        };
        let split = (left, right);
        let dependent = dependent.and_then(|at| region.items[at].dependent.as_ref());
        let (cost, keys, side) = match dependent {
            None => {
                let (cost, keys, side) = self.inner_cost(&on, l, r, &estimate);
                (cost - self.index_saving(left, &on, r), keys, side)
            }
            Some(dependent) => self.dependent_cost(dependent, right, (l, r), &estimate),
        };
        let adds = dependent.is_none_or(|dependent| dependent.kind == JoinKind::Left);
        let width = l.width + if adds { r.width } else { 0.0 };
        Some(Entry { cost, estimate, width, keys, split: Some((split.0, split.1, side)) })
    }

    /// What a set yields, that of two parts which can be joined. It is that of all but one item, joined with that one: the smallest that
    /// can come last, so that it does not depend on how the set is joined.
    fn estimate(&self, left: Set, right: Set) -> Estimate {
        let (set, region) = (left | right, self.region);
        let comes_last = |at: &usize| {
            let (item, rest) = (&region.items[*at], set & !bit(*at));
            set & bit(*at) != 0 && item.needs & !rest == 0 && rest != 0 && self.entries.contains_key(&rest)
        };
        let rank = |at: &usize| (region.items[*at].dependent.is_none(), region.items[*at].estimate.rows);
        let last = (0..region.items.len()).filter(comes_last);
        let last = last.min_by(|a, b| rank(a).partial_cmp(&rank(b)).unwrap_or(std::cmp::Ordering::Equal));
        let (left, right) = last.map_or((left, right), |at| (set & !bit(at), bit(at)));
        let (Some(l), Some(r)) = (self.entries.get(&left), self.entries.get(&right)) else { return Estimate::default() };
        let (l, r, on) = (&l.estimate, &r.estimate, region.equalities(left, right));
        let dependent = region.lone_dependent(right).and_then(|at| region.items[at].dependent.as_ref());
        let mut out = match dependent {
            None => {
                let agree = Some(agree(region, &on, l, r));
                joined(&JoinShape { kind: &JoinKind::Inner, on: &on, residual: None, agree }, l, r)
            }
            Some(d) => joined(&JoinShape { kind: &d.kind, on: &d.on, residual: d.residual.as_ref(), agree: None }, l, r),
        };
        if dependent.is_some() {
            on.iter().for_each(|(l, r)| out.reduce(1.0 / out.distinct(l).max(out.distinct(r))));
        }
        for condition in region.conditions(left, right) {
            let share = condition.selectivity.unwrap_or_else(|| selectivity::of(&condition.expr, &out));
            out.reduce(share);
        }
        self.corrections.apply_to(region.sources(set), &[region.sources(left), region.sources(right)], &mut out);
        out
    }

    /// What an index saves if a set probes with the first expressions of the equalities.
    fn index_saving(&self, probe: Set, on: &[(Expr, Expr)], build: &Entry) -> f64 {
        let item = &self.region.items[probe.trailing_zeros() as usize];
        if probe.is_power_of_two() { item.lookups.saving(on, &item.estimate, &build.estimate) } else { 0.0 }
    }

    fn inner_cost(&self, on: &[(Expr, Expr)], l: &Entry, r: &Entry, out: &Estimate) -> (f64, Keys, Side) {
        let mut cost = l.cost + r.cost + work(l.estimate.rows, r.estimate.rows, out.rows);
        if on.is_empty() {
            cost += l.estimate.rows * r.estimate.rows;
        }
        let keys = match (&l.keys, &r.keys) {
            (Some(left), Some(right)) => {
                if !self.collocated(on, left, right) {
                    cost += COSTS.exchange(self.leaves) + self.moved(on, l, r);
                }
                Some(left.clone())
            }
            (Some(left), None) => Some(left.clone()),
            (None, Some(right)) => Some(right.clone()),
            (None, None) => None,
        };
        (cost, keys, Side::Right)
    }

    /// The better of building the dependent item and of building what is there and marking its rows.
    fn dependent_cost(&self, dependent: &Dependent, item: Set, (l, r): (&Entry, &Entry), out: &Estimate) -> (f64, Keys, Side) {
        let (left, right) = (l.estimate.rows, r.estimate.rows);
        let collocated = match (&l.keys, &r.keys) {
            (Some(a), Some(b)) => self.collocated(&dependent.on, a, b),
            _ => false,
        };
        let spread = |keys: &Keys| keys.is_some();
        let base = l.cost + r.cost;
        let moved = if spread(&l.keys) && spread(&r.keys) && !collocated { self.moved(&dependent.on, l, r) } else { 0.0 };
        // Rows of the left side that every fragment has cannot be emitted by each of them.
        let merge = if !spread(&l.keys) && spread(&r.keys) { COSTS.gather_row * right } else { 0.0 };
        let build_right = base + work(left, right, out.rows) + moved + merge;
        // In one process a gather costs what a broadcast does, and a few left rows that probe would keep one worker busy with all pairs.
        let fans_out = self.leaves < 2.0 && dependent.kind == JoinKind::Left && out.rows > COSTS.min_probe_fan_out * left;
        let gathered = if fans_out { COSTS.broadcast_row } else { COSTS.gather_row };
        let merge = if collocated || !spread(&r.keys) { 0.0 } else { gathered * (left + self.reduced(dependent, l, r)) };
        let mut build_left = base + work(right, left, out.rows) + merge;
        if !dependent.null_equals_null && droppable(&dependent.kind, Side::Right) {
            let mirrored: Pairs = dependent.on.iter().map(|(left, right)| (right.clone(), left.clone())).collect();
            build_left -= self.index_saving(item, &mirrored, l);
        }
        if build_left < build_right && !dependent.on.is_empty() {
            let keys = if merge > 0.0 { None } else { l.keys.clone() };
            return (build_left, keys, Side::Left);
        }
        (build_right, l.keys.clone(), Side::Right)
    }

    /// What it costs to bring the rows of the right side to those of the left side, where the keys of that one are known, or to all of
    /// them; or those of both sides to other places, which takes a second exchange.
    fn moved(&self, on: &[(Expr, Expr)], l: &Entry, r: &Entry) -> f64 {
        if self.leaves < 2.0 {
            return COSTS.broadcast_row * r.estimate.rows;
        }
        let (left, right) = (l.estimate.rows * l.width, r.estimate.rows * r.width);
        let others = (self.leaves - 1.0) / self.leaves;
        let joined = |class: &usize| on.iter().any(|(l, _)| self.class(l) == Some(*class));
        if l.keys.iter().flatten().any(|key| !key.is_empty() && key.iter().all(joined)) {
            return COSTS.send_byte * right * others;
        }
        let broadcast = COSTS.send_byte * (right * (self.leaves - 1.0));
        let shuffled = COSTS.send_byte * (2.0 * (left + right) * others) + COSTS.exchange(self.leaves);
        if on.is_empty() { broadcast } else { broadcast.min(shuffled) }
    }

    fn class(&self, e: &Expr) -> Option<usize> {
        self.classes.get(&e.as_column()?).copied()
    }

    /// Rows of the right side that are left once the left side's keys have filtered it.
    fn reduced(&self, dependent: &Dependent, l: &Entry, r: &Entry) -> f64 {
        if matches!(dependent.kind, JoinKind::LeftMark(_)) {
            return r.estimate.rows;
        }
        let share = |(a, b): &(Expr, Expr)| (l.estimate.distinct(a) / r.estimate.domain(b)).min(1.0);
        r.estimate.rows * dependent.on.iter().map(share).fold(1.0, f64::min)
    }

    /// Whether equalities connect the two sides' shard keys, in order.
    fn collocated(&self, on: &[(Expr, Expr)], left: &[Vec<usize>], right: &[Vec<usize>]) -> bool {
        let pairs: Vec<(usize, usize)> = on.iter().filter_map(|(l, r)| self.class(l).zip(self.class(r))).collect();
        let matches = |l: &Vec<usize>, r: &Vec<usize>| {
            !l.is_empty() && l.len() == r.len() && l.iter().zip(r).all(|(l, r)| pairs.contains(&(*l, *r)))
        };
        left.iter().any(|l| right.iter().any(|r| matches(l, r)))
    }
}

/// The work of a hash join.
pub(super) fn work(probe: f64, build: f64, out: f64) -> f64 {
    let factor = if build > COSTS.min_uncached_table { COSTS.build_uncached_row } else { COSTS.build_row };
    probe + factor * build + COSTS.output_row * out
}

/// The fraction of all pairs of two sets that agree on the equalities. Several between the same two tables are one key.
fn agree(region: &Region, on: &[(Expr, Expr)], left: &Estimate, right: &Estimate) -> f64 {
    let mut keys: BTreeMap<(Option<usize>, Option<usize>), Pairs> = BTreeMap::new();
    for (l, r) in on {
        keys.entry((region.owner(l), region.owner(r))).or_default().push((l.clone(), r.clone()));
    }
    let rows = |item: Option<usize>, all: &Estimate| item.map_or(all.unfiltered, |at| region.items[at].estimate.unfiltered);
    keys.iter().map(|((l, r), on)| equalities(on, left, right, (rows(*l, left), rows(*r, right)))).product()
}

/// The plan of a set.
fn build(region: &Region, entries: &HashMap<Set, Entry>, plans: &mut [Plan], set: Set) -> Plan {
    let Some((left_set, right_set, side)) = entries.get(&set).and_then(|e| e.split) else {
        return plans[set.trailing_zeros() as usize].take();
    };
    let left = build(region, entries, plans, left_set);
    let right = build(region, entries, plans, right_set);
    let equalities = region.equalities(left_set, right_set);
    let conditions = region.conditions(left_set, right_set).map(|c| c.expr.clone());
    let join = |kind, on, null_equals_null, residual| {
        let (left, right) = (left, right);
        Plan::new(Node::Join(Box::new(Join {
            kind,
            left,
            right,
            on,
            null_equals_null,
            residual,
            build: side,
            publishes: vec![],
        })))
    };
    match region.lone_dependent(right_set).and_then(|at| region.items[at].dependent.as_ref()) {
        None => join(JoinKind::Inner, equalities, false, conjunction(conditions)),
        Some(d) => {
            let above = equalities.into_iter().map(|(l, r)| binary(BinaryOp::Eq, l, r)).chain(conditions).collect();
            filtered(join(d.kind.clone(), d.on.clone(), d.null_equals_null, d.residual.clone()), above)
        }
    }
}
