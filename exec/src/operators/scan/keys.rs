//! The keys that a scan's filters allow, as hashes. They select partitions by the shard key, and rows by indexes.
//!
//! Both yield a superset of the matching rows, so the scan still applies every filter.

use std::borrow::Cow;

use roaring::RoaringBitmap;
use stoa_columnstore::{Datum, Predicate, Segment, TableDef, value_hash};
use stoa_kernels::hash::combine;
use stoa_plan::types::KeyColumn;
use stoa_plan::{BinaryOp, Collation, Expr, Scan, ScanColumn};

use super::only_column;
use crate::Settings;
use crate::expression::{Parameters, native_predicate};

/// The most combinations of several value lists in a composite key.
const MOST_COMBINATIONS: usize = 16 * 1024;
/// A probe, or reading a row that it finds, costs about as much as scanning this many rows.
const ROWS_PER_PROBE: usize = 64;
/// This many probes and candidates are cheap in a segment of any size.
const FEW: usize = 16;

/// A conjunction: each of these columns has a value with one of its hashes.
#[derive(Default)]
struct Equalities(Vec<(KeyColumn, Vec<u64>)>);

impl Equalities {
    /// With a collation, the predicate is on the keys of the column.
    fn add(&mut self, column: &ScanColumn, collation: Option<Collation>, predicate: &Predicate) {
        let values = match predicate {
            Predicate::In(values) => &values[..],
            Predicate::Range { low: Some((low, true)), high: Some(high) } if is_point(low, high) => std::slice::from_ref(low),
            _ => return,
        };
        // NaNs are equal whatever their bits are.
        if !values.iter().any(|value| matches!(value, Datum::Float(value) if value.is_nan())) {
            let ty = column.field.ty.to_arrow();
            self.0.push((
                KeyColumn { ordinal: column.ordinal, collation, prefix: None },
                distinct(values.iter().map(|value| value_hash(&ty, value)).collect()),
            ));
        }
    }

    /// The hashes of a key, if this and another conjunction together fix all of its columns.
    fn hashes(&self, other: &Equalities, mut key: impl Iterator<Item = KeyColumn>) -> Option<Vec<u64>> {
        let of_column = |column: KeyColumn| {
            let lists = self.0.iter().chain(&other.0).filter(|(own, _)| *own == column);
            lists.map(|(_, hashes)| hashes).min_by_key(|hashes| hashes.len())
        };
        let first = key.next()?;
        key.try_fold(of_column(first)?.clone(), |mut before, column| {
            let next = of_column(column)?;
            if let ([hash], [next]) = (&mut before[..], &next[..]) {
                *hash = combine(*hash, *next);
                return Some(before);
            }
            let fits = before.len() * next.len() <= MOST_COMBINATIONS.max(before.len()).max(next.len());
            fits.then(|| distinct(before.iter().flat_map(|a| next.iter().map(move |b| combine(*a, *b))).collect()))
        })
    }
}

fn is_point(low: &Datum, high: &(Datum, bool)) -> bool {
    match (low, high) {
        (Datum::Int(low), (Datum::Int(high), false)) => low.checked_add(1) == Some(*high),
        (low, (high, _)) => low == high,
    }
}

fn distinct<T: Ord>(mut values: Vec<T>) -> Vec<T> {
    values.sort_unstable();
    values.dedup();
    values
}

/// An equality or IN list on the collation key of a column, with the column in place of its key.
fn on_collation_key(filter: &Expr) -> Option<(Expr, Collation)> {
    let (Expr::Binary { op: BinaryOp::Eq, left: key, .. } | Expr::InList { input: key, .. }) = filter else { return None };
    let (column, collation) = key.as_collation_key().filter(|(text, _)| text.as_column().is_some())?;
    let mut plain = filter.clone();
    if let Expr::Binary { left: key, .. } | Expr::InList { input: key, .. } = &mut plain {
        **key = column.clone();
    }
    Some((plain, collation))
}

/// The operands of nested ANDs or ORs.
fn operands(expr: &Expr, of: BinaryOp) -> Vec<&Expr> {
    let (mut open, mut found) = (vec![expr], vec![]);
    while let Some(expr) = open.pop() {
        match expr {
            Expr::Binary { op, left, right, .. } if *op == of => open.extend([&**right, &**left]),
            _ => found.push(expr),
        }
    }
    found
}

/// The equalities among the filters of a scan.
#[derive(Default)]
pub(super) struct KeyConditions {
    common: Equalities,
    /// The branches of each OR.
    disjunctions: Vec<Vec<Equalities>>,
}

impl KeyConditions {
    /// Those that are known before the query runs.
    fn of(scan: &Scan, parameters: &Parameters) -> KeyConditions {
        let mut keys = KeyConditions::default();
        scan.filters.iter().for_each(|filter| keys.add_filter(scan, filter, parameters, &Settings::default()));
        keys
    }

    pub fn add(&mut self, column: &ScanColumn, predicate: &Predicate) {
        self.common.add(column, None, predicate);
    }

    /// Adds a conjunct. Its errors are left to its evaluation.
    pub fn add_filter(&mut self, scan: &Scan, filter: &Expr, parameters: &Parameters, settings: &Settings) {
        let native = |expr: &Expr| {
            let column = only_column(scan, expr)?;
            let (expr, collation) = on_collation_key(expr)
                .map_or((Cow::Borrowed(expr), None), |(expr, collation)| (Cow::Owned(expr), Some(collation)));
            Some((column, collation, native_predicate(&expr, column, parameters, settings).ok()??))
        };
        let branch = |branch: &Expr| {
            let mut found = Equalities::default();
            for (column, collation, predicate) in operands(branch, BinaryOp::And).into_iter().filter_map(native) {
                found.add(column, collation, &predicate);
            }
            (!found.0.is_empty()).then_some(found)
        };
        if let Some((column, collation, predicate)) = native(filter) {
            self.common.add(column, collation, &predicate);
        } else if let Expr::Binary { op: BinaryOp::Or, .. } = filter {
            self.disjunctions.extend(operands(filter, BinaryOp::Or).into_iter().map(branch).collect::<Option<Vec<_>>>());
        }
    }

    /// The hashes that a key can have in a matching row; `None` if it can have any.
    pub fn hashes(&self, key: impl Iterator<Item = KeyColumn> + Clone) -> Option<Vec<u64>> {
        let common = self.common.hashes(&Equalities::default(), key.clone());
        let of_branches = move |branches: &Vec<Equalities>| {
            let mut all = vec![];
            for branch in branches {
                all.extend(self.common.hashes(branch, key.clone()).filter(|_| all.len() <= MOST_COMBINATIONS + branches.len())?);
            }
            Some(distinct(all))
        };
        common.into_iter().chain(self.disjunctions.iter().filter_map(of_branches)).min_by_key(Vec::len)
    }

    /// The indexes of a table that can find all matching rows.
    pub fn index_filter(&self, def: &TableDef) -> IndexFilter {
        let (mut paths, mut last) = (vec![], None);
        for (index, (name, key)) in def.index_keys().enumerate() {
            // Only the longest prefix of an index is used.
            let is_prefix = last.is_some_and(|(of, longer): (&str, &[u32])| of == name && longer.starts_with(key));
            if !is_prefix && let Some(hashes) = self.hashes(def.key_columns(key)) {
                paths.push(vec![Probe { index, key: key.to_vec(), hashes }]);
                last = Some((name, key));
            }
        }
        let unions = self.disjunctions.iter().filter(|branches| branches.len() <= FEW);
        for probes in
            unions.filter_map(|branches| branches.iter().map(|branch| self.probe(branch, def)).collect::<Option<Vec<_>>>())
        {
            if probes.iter().any(|probe| probe.index != probes[0].index) {
                paths.push(probes);
            }
        }
        IndexFilter { paths }
    }

    /// The first index that finds the rows of one branch of an OR.
    fn probe(&self, branch: &Equalities, def: &TableDef) -> Option<Probe> {
        let mut keys = def.index_keys().enumerate();
        keys.find_map(|(index, (_, key))| {
            Some(Probe { index, hashes: self.common.hashes(branch, def.key_columns(key))?, key: key.to_vec() })
        })
    }
}

/// Keys to look up in one index.
struct Probe {
    /// Its position in [`TableDef::index_keys`].
    index: usize,
    key: Vec<u32>,
    hashes: Vec<u64>,
}

/// The access paths of a scan. The probes of any one path together find all matching rows.
#[derive(Default)]
pub(super) struct IndexFilter {
    paths: Vec<Vec<Probe>>,
}

/// The rows of a segment that an access path found.
pub(super) struct Candidates {
    pub path: usize,
    /// Ascending.
    pub rows: Vec<u32>,
}

impl IndexFilter {
    /// The most keys that are looked up in a segment.
    pub fn keys(&self) -> usize {
        self.paths.iter().flatten().map(|probe| probe.hashes.len()).sum()
    }

    /// The columns and the hash of the first path, if that looks up a single key.
    pub fn single_key(&self) -> Option<(&[u32], u64)> {
        let [Probe { key, hashes, .. }] = &self.paths.first()?[..] else { return None };
        if let [hash] = hashes[..] { Some((key, hash)) } else { None }
    }

    /// The rows that the most selective path finds; `None` if scanning the segment is cheaper.
    pub fn candidates(&self, segment: &Segment, deleted: Option<&RoaringBitmap>) -> Option<Candidates> {
        let (mut best, mut most) = (None, (segment.rows() / ROWS_PER_PROBE).max(FEW));
        for (path, probes) in self.paths.iter().enumerate() {
            let found = probes.iter().try_fold(vec![], |before: Vec<u32>, Probe { key, hashes, .. }| {
                let left = most.checked_sub(before.len()).filter(|left| hashes.len() <= *left)?;
                let rows = segment.live_candidates(key, hashes, left, deleted)?;
                Some(if before.is_empty() { rows } else { distinct([before, rows].concat()) })
            });
            let Some(rows) = found else { continue };
            most = rows.len();
            best = Some(Candidates { path, rows });
            if most <= FEW {
                break;
            }
        }
        best
    }

    /// The indexes of a path and their columns, for EXPLAIN.
    pub fn describe(&self, path: usize, def: &TableDef) -> String {
        let used = def.index_keys().enumerate().filter(|(index, _)| self.paths[path].iter().any(|probe| probe.index == *index));
        used.map(|(_, (name, key))| describe_index(def, name, key)).collect::<Vec<_>>().join(" or ")
    }
}

fn describe_index(def: &TableDef, name: &str, key: &[u32]) -> String {
    let columns: Vec<&str> = key.iter().map(|ordinal| def.columns[*ordinal as usize].name.as_str()).collect();
    format!("{name} ({})", columns.join(", "))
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

/// The lines of EXPLAIN that name the indexes which the filters of a scan can use.
#[must_use]
pub fn explain_indexes(scan: &Scan, def: &TableDef) -> Vec<String> {
    let filter = KeyConditions::of(scan, &Parameters::default()).index_filter(def);
    (0..filter.paths.len()).map(|path| format!("index: {}", filter.describe(path, def))).collect()
}
