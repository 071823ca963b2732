//! The keys that a scan's filters allow: as hashes, for shard keys and unique keys, and as ranges, for ordered indexes.
//!
//! Both describe a superset of the matching rows, so the scan still applies every filter.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use stoa_columnstore::internal::{CollatedFilter, KeyRanges};
use stoa_columnstore::{Datum, Predicate, value_hash};
use stoa_kernels::hash::combine;
use stoa_plan::internal::operands;
use stoa_plan::types::KeyColumn;
use stoa_plan::{BinaryOp, Collation, DataType, Expr, Scan, ScanColumn};

use super::only_column;
use crate::Settings;
use crate::expression::{Parameters, key_predicate, native_predicate, text_filter};

/// The most combinations of several value lists in a composite key.
const MOST_COMBINATIONS: usize = 16 * 1024;
/// ORs within ANDs within ORs are multiplied out to this depth, and to this many branches.
const MOST_NESTED: usize = 16;

/// A condition on one column. With a collation, it is on the keys of the column.
struct Term {
    column: KeyColumn,
    ty: DataType,
    predicate: Predicate,
    /// Those of its values, if it is an equality or a list.
    hashes: Option<Vec<u64>>,
    ranges: OnceLock<Option<KeyRanges>>,
}

impl Term {
    fn new(column: KeyColumn, ty: DataType, predicate: Predicate) -> Arc<Term> {
        // NaNs are equal whatever their bits are.
        let values = predicate
            .points()
            .filter(|values| !values.iter().any(|value| matches!(value, Datum::Float(value) if value.is_nan())));
        let stored = ty.to_arrow();
        let hashes = values.map(|values| distinct(values.iter().map(|value| value_hash(&stored, value)).collect()));
        Arc::new(Term { column, ty, predicate, hashes, ranges: OnceLock::new() })
    }

    /// If it is a list, the shorter one of the values whose hashes are kept.
    fn narrowed(&self, keeps: &dyn Fn(u64) -> bool) -> Option<Arc<Term>> {
        let (values, stored) = (self.hashes.as_ref().and(self.predicate.points())?, self.ty.to_arrow());
        let kept = Vec::from_iter(values.iter().filter(|value| keeps(value_hash(&stored, value))).cloned());
        (kept.len() < values.len()).then(|| Term::new(self.column, self.ty, Predicate::In(kept)))
    }

    /// The values that it allows in a column of an index.
    fn values(&self, column: KeyColumn) -> Option<Cow<'_, KeyRanges>> {
        if self.column.ordinal != column.ordinal {
            return None;
        }
        if self.column == column || matches!(self.predicate, Predicate::IsNull | Predicate::IsNotNull) {
            return self.ranges.get_or_init(|| KeyRanges::of(&self.predicate)).as_ref().map(Cow::Borrowed);
        }
        // LIKE compares bytes under such a collation, although its keys ignore trailing spaces.
        let collation = column.collation.filter(|own| !own.ignores_case() && !own.ignores_accents())?;
        KeyRanges::of(&CollatedFilter::prefix_range(collation, self.prefix()?)?).map(Cow::Owned)
    }

    /// The prefix, if it is the range of all strings that have one.
    fn prefix(&self) -> Option<&[u8]> {
        let Predicate::Range { low: Some((Datum::Bytes(low), _)), high: Some((Datum::Bytes(high), false)) } = &self.predicate
        else {
            return None;
        };
        let (last, head) = low.split_last()?;
        (self.column.collation.is_none() && high.split_last() == Some((&last.checked_add(1)?, head))).then_some(&low[..])
    }
}

/// Conditions that all hold.
#[derive(Clone, Default)]
pub(super) struct Conjunction(Vec<Arc<Term>>);

impl Conjunction {
    fn add(&mut self, column: &ScanColumn, collation: Option<Collation>, predicate: Predicate) {
        if matches!(predicate, Predicate::NotEqual(_) | Predicate::KeySet(_) | Predicate::Function(_)) {
            return;
        }
        self.0.push(Term::new(KeyColumn { ordinal: column.ordinal, collation, prefix: None }, column.field.ty, predicate));
    }

    /// The hashes of a key, if this and another conjunction together fix all of its columns.
    pub fn hashes(&self, other: &Conjunction, mut key: impl Iterator<Item = KeyColumn>) -> Option<Vec<u64>> {
        let of_column = |column: KeyColumn| {
            let terms = self.0.iter().chain(&other.0).filter(|term| term.column == column);
            terms.filter_map(|term| term.hashes.as_ref()).min_by_key(|hashes| hashes.len())
        };
        let first = key.next()?;
        key.try_fold(of_column(first)?.clone(), |mut before, column| {
            let next = of_column(column)?;
            if let ([hash], [next]) = (&mut before[..], &next[..]) {
                *hash = combine(*hash, *next);
                return Some(before);
            }
            may_combine(before.len(), next.len())
                .then(|| distinct(before.iter().flat_map(|a| next.iter().map(move |b| combine(*a, *b))).collect()))
        })
    }

    /// The values that a column can have under this and another conjunction; `None` if it can have any.
    fn values<'a>(&'a self, other: &'a Conjunction, column: KeyColumn) -> Option<Cow<'a, KeyRanges>> {
        self.0.iter().chain(&other.0).filter_map(|term| term.values(column)).reduce(|a, b| Cow::Owned(a.intersection(&b)))
    }

    /// The same for a key: lists of values for its first columns, and ranges for the next.
    pub fn bounds(&self, other: &Conjunction, key: &[KeyColumn]) -> Option<KeyBounds> {
        let (mut ranges, mut columns) = (self.values(other, *key.first()?)?.into_owned(), 1);
        while columns < key.len()
            && ranges.are_points()
            && let Some(next) = self.values(other, key[columns]).filter(|next| may_combine(ranges.count(), next.count()))
        {
            (ranges, columns) = (ranges.followed_by(&next), columns + 1);
        }
        Some(KeyBounds { ranges, columns })
    }

    pub fn mentions(&self, ordinal: u32) -> bool {
        self.0.iter().any(|term| term.column.ordinal == ordinal)
    }
}

/// The keys that matching rows can have in an index.
pub(super) struct KeyBounds {
    pub ranges: KeyRanges,
    /// How many leading columns the ranges depend on.
    pub columns: usize,
}

fn may_combine(a: usize, b: usize) -> bool {
    a * b <= MOST_COMBINATIONS.max(a).max(b)
}

pub(super) fn distinct<T: Ord>(mut values: Vec<T>) -> Vec<T> {
    values.sort_unstable();
    values.dedup();
    values
}

/// Finds the conditions in filters. Their errors are left to their evaluation.
struct Recognizer<'a> {
    scan: &'a Scan,
    parameters: &'a Parameters,
    settings: &'a Settings,
}

impl Recognizer<'_> {
    /// Adds an expression to a conjunction, if it is a condition on one column.
    fn add_term(&self, expr: &Expr, to: &mut Conjunction) -> Option<()> {
        let column = only_column(self.scan, expr)?;
        let of_pattern = || CollatedFilter::key_range(Collation::BINARY, &text_filter(expr, self.parameters)?);
        match key_predicate(expr, column, self.parameters, self.settings) {
            Some((collation, predicate)) => to.add(column, Some(collation), predicate),
            None => {
                to.add(column, None, native_predicate(expr, column, self.parameters, self.settings).ok()?.or_else(of_pattern)?);
            }
        }
        Some(())
    }

    /// Conjunctions of which one holds if an OR does; `None` if a branch has no condition.
    fn branches(&self, expr: &Expr, depth: usize) -> Option<Vec<Conjunction>> {
        if depth > MOST_NESTED || !matches!(expr, Expr::Binary { op: BinaryOp::Or, .. }) {
            return None;
        }
        let mut all = vec![];
        for branch in operands(expr, BinaryOp::Or) {
            let (mut terms, mut nested) = (Conjunction::default(), None);
            for operand in operands(branch, BinaryOp::And) {
                if self.add_term(operand, &mut terms).is_none() && nested.is_none() {
                    nested = self.branches(operand, depth + 1).filter(|inner| inner.len() <= MOST_NESTED);
                }
            }
            match nested {
                Some(nested) => all.extend(nested.iter().map(|inner| Conjunction([&terms.0[..], &inner.0].concat()))),
                None if terms.0.is_empty() => return None,
                None => all.push(terms),
            }
        }
        Some(all)
    }
}

/// The conditions on single columns among the filters of a scan.
#[derive(Default)]
pub(super) struct KeyConditions {
    pub common: Conjunction,
    /// The branches of each OR.
    pub disjunctions: Vec<Vec<Conjunction>>,
}

impl KeyConditions {
    /// Those that are known before the query runs.
    pub fn of(scan: &Scan, parameters: &Parameters) -> KeyConditions {
        let mut keys = KeyConditions::default();
        scan.filters.iter().for_each(|filter| keys.add_filter(scan, filter, parameters, &Settings::default()));
        keys
    }

    pub fn add(&mut self, column: &ScanColumn, predicate: &Predicate) {
        self.add_keys(column, None, predicate);
    }

    /// With a collation, the predicate is on the keys of the column.
    pub fn add_keys(&mut self, column: &ScanColumn, collation: Option<Collation>, predicate: &Predicate) {
        self.common.add(column, collation, predicate.clone());
    }

    /// Adds a conjunct.
    pub fn add_filter(&mut self, scan: &Scan, filter: &Expr, parameters: &Parameters, settings: &Settings) {
        let recognizer = Recognizer { scan, parameters, settings };
        if recognizer.add_term(filter, &mut self.common).is_none() {
            self.disjunctions.extend(recognizer.branches(filter, 0));
        }
    }

    /// The conditions of the rows whose hashes in a column are kept; `None` if no list of its values shrinks them.
    pub fn narrowed(&self, column: KeyColumn, keeps: &dyn Fn(u64) -> bool) -> Option<KeyConditions> {
        let mut lists = self.common.0.iter().enumerate().filter(|(_, term)| term.column == column);
        let (at, term) = lists.find_map(|(at, term)| Some((at, term.narrowed(keeps)?)))?;
        let mut common = self.common.clone();
        common.0[at] = term;
        Some(KeyConditions { common, disjunctions: self.disjunctions.clone() })
    }

    /// Whether any condition is on a column.
    pub fn mentions(&self, ordinal: u32) -> bool {
        self.common.mentions(ordinal) || self.disjunctions.iter().flatten().any(|branch| branch.mentions(ordinal))
    }

    /// The hashes that a key can have in a matching row; `None` if it can have any.
    pub fn hashes(&self, key: impl Iterator<Item = KeyColumn> + Clone) -> Option<Vec<u64>> {
        let common = self.common.hashes(&Conjunction::default(), key.clone());
        let of_branches = move |branches: &Vec<Conjunction>| {
            let mut all = vec![];
            for branch in branches {
                all.extend(self.common.hashes(branch, key.clone()).filter(|_| all.len() <= MOST_COMBINATIONS + branches.len())?);
            }
            Some(distinct(all))
        };
        common.into_iter().chain(self.disjunctions.iter().filter_map(of_branches)).min_by_key(Vec::len)
    }

    /// The same as ranges.
    pub fn bounds(&self, key: &[KeyColumn]) -> Option<KeyBounds> {
        let of_branches = |branches: &Vec<Conjunction>| {
            let (mut sets, mut columns, mut left) = (vec![], 0, MOST_COMBINATIONS + branches.len());
            for branch in branches {
                let own = key.iter().any(|column| branch.mentions(column.ordinal)).then(|| self.common.bounds(branch, key))??;
                (columns, left) = (own.columns.max(columns), left.checked_sub(own.ranges.count())?);
                sets.push(own.ranges);
            }
            Some(KeyBounds { ranges: KeyRanges::union(sets), columns })
        };
        let all =
            self.common.bounds(&Conjunction::default(), key).into_iter().chain(self.disjunctions.iter().filter_map(of_branches));
        all.reduce(|a, b| KeyBounds { ranges: a.ranges.intersection(&b.ranges), columns: a.columns.max(b.columns) })
    }

    /// The values that a column can have, if they are a list.
    pub fn points(&self, column: KeyColumn) -> Option<KeyRanges> {
        Some(self.bounds(&[column])?.ranges).filter(KeyRanges::are_points)
    }
}

/// The hashes that the shard key can have in the rows of a scan; `None` if it can have any.
#[must_use]
pub fn scan_shard_hashes(scan: &Scan) -> Option<Vec<u64>> {
    shard_hashes_with(scan, &Parameters::default())
}

/// The same for a scan with parameters.
#[must_use]
pub fn shard_hashes_with(scan: &Scan, parameters: &Parameters) -> Option<Vec<u64>> {
    KeyConditions::of(scan, parameters).hashes(scan.shard_key.iter().copied().map(KeyColumn::decode))
}
