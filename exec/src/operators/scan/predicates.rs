//! The predicates of a scan, and their form in the terms of a segment.

use std::sync::Arc;

use roaring::RoaringBitmap;
use stoa_columnstore::internal::CollatedFilter;
use stoa_columnstore::predicate::{KeyMembers, TextFilter};
use stoa_columnstore::{Datum, KeySet, Predicate, PreparedFilter, Segment, Verdict};
use stoa_plan::{DataType, Expr};

use super::ScanSource;
use super::compound::{Compound, PreparedCompound};
use super::indexes::{Candidates, IndexFilter};
use super::paths::{Paths, SegmentPaths};
use crate::Bounds;
use crate::expression::in_sql_order;

/// A filter that keeps more than this of a column's range costs more than it saves.
const WORTHWHILE: f64 = 0.8;

/// A predicate on one column.
pub(super) struct ScanPredicate {
    /// The column.
    pub ordinal: usize,
    /// What must hold.
    pub predicate: Predicate,
    /// A run-time filter other than a range: rows that it lets pass in error are dropped later, so it may be skipped where it does not help.
    pub optional: bool,
    /// The same condition, for strings without a dictionary.
    pub text: Option<Arc<TextFilter>>,
    /// The same condition, if it uses a collation.
    pub collated: Option<Arc<CollatedFilter>>,
}

impl ScanPredicate {
    /// Adds a conjunct of the query. A lower and an upper bound of one column become one range.
    pub fn add(all: &mut Vec<ScanPredicate>, ordinal: usize, predicate: Predicate, text: Option<Arc<TextFilter>>) {
        for known in all.iter_mut().filter(|known| known.ordinal == ordinal) {
            if let Some(both) = crate::expression::intersect(&known.predicate, &predicate) {
                (known.predicate, known.text) = (both, None);
                return;
            }
        }
        all.push(ScanPredicate { ordinal, predicate, optional: false, text, collated: None });
    }

    /// See [`guess`].
    pub fn guess(&self) -> u32 {
        guess(self.collated.as_ref().and_then(|own| own.exact_keys(own.collation)).unwrap_or(&self.predicate))
    }

    /// The verdict of a segment's zone map.
    fn verdict(&self, segment: &Segment) -> stoa_columnstore::Result<Verdict> {
        match &self.collated {
            Some(collated) => collated.verdict(segment, self.ordinal),
            None => segment.pin_footer(self.ordinal, &[]).map(|own| own.verdict(&in_sql_order(&self.predicate, own.zone()))),
        }
    }

    fn prepare(&self, segment: &Segment) -> stoa_columnstore::Result<PreparedFilter> {
        let column = segment.pin(self.ordinal)?;
        Ok(match &self.collated {
            Some(collated) => column.prepare_collated(collated),
            None => column.prepare(&in_sql_order(&self.predicate, column.zone())).with_text(self.text.clone()),
        })
    }

    /// Keeps those of a few rows that pass. Returns false if it cannot test single values.
    fn retain_passing(&self, segment: &Segment, rows: &mut Vec<u32>) -> stoa_columnstore::Result<bool> {
        match &self.collated {
            Some(collated) => collated.retain_passing(segment, self.ordinal, rows).map(|()| true),
            None => segment.retain_passing(self.ordinal, &self.predicate, rows),
        }
    }

    /// A run-time filter; nothing if it excludes few of the values within `bounds`.
    pub fn of_keys(ordinal: usize, keys: Arc<KeySet>, bounds: Bounds) -> Option<ScanPredicate> {
        let covers = bounds.range.is_some_and(|(low, high)| i128::from(keys.min) <= low && high <= i128::from(keys.max));
        let most = bounds.range.is_some_and(|(low, high)| {
            let outside = (low - i128::from(keys.min)).max(0) + (i128::from(keys.max) - high).max(0);
            (keys.len() as i128 - outside) as f64 > WORTHWHILE * (high - low + 1) as f64
        });
        let predicate = match &keys.members {
            _ if keys.is_empty() => Predicate::KeySet(keys),
            KeyMembers::All if covers => return None,
            KeyMembers::All => range_of(&keys),
            KeyMembers::Bits(_) if most => return None,
            KeyMembers::Bits(_) | KeyMembers::Bloom(_) => Predicate::KeySet(keys),
        };
        // A range costs next to nothing, and zone maps skip blocks by it.
        Some(ScanPredicate {
            ordinal,
            optional: !matches!(predicate, Predicate::Range { .. }),
            predicate,
            text: None,
            collated: None,
        })
    }
}

fn range_of(keys: &KeySet) -> Predicate {
    Predicate::Range { low: Some((Datum::Int(keys.min.into()), true)), high: Some((Datum::Int(keys.max.into()), true)) }
}

impl ScanSource {
    /// Keeps exactly the rows whose output column has one of the keys, which must be an exact set. Returns false if it cannot.
    pub fn require_keys(&mut self, output: usize, keys: &Arc<KeySet>) -> bool {
        let ordinal = self.outputs[output];
        let is_stored = ordinal < self.table.def.columns.len() && self.paths.get(ordinal).is_none();
        if !is_stored || self.segments.iter().any(|segment| segment.prepared.has_begun()) {
            return false;
        }
        let predicate = if matches!(keys.members, KeyMembers::All) { range_of(keys) } else { Predicate::KeySet(keys.clone()) };
        let is_same = |known: &Predicate| match (known, &predicate) {
            (Predicate::KeySet(known), Predicate::KeySet(own)) => Arc::ptr_eq(known, own),
            (Predicate::Range { low, high }, Predicate::Range { low: from, high: to }) => (low, high) == (from, to),
            _ => false,
        };
        self.predicates.retain(|known| known.ordinal != ordinal || !is_same(&known.predicate));
        self.predicates.push(ScanPredicate { ordinal, predicate, optional: false, text: None, collated: None });
        true
    }

    /// Stops yielding a column.
    pub fn remove_output(&mut self, output: usize) {
        self.outputs.remove(output);
    }
}

/// Whether a run-time filter excludes enough of the values within `bounds` to be worth its cost.
pub(crate) fn are_selective_keys(keys: &Arc<KeySet>, bounds: Bounds) -> bool {
    ScanPredicate::of_keys(0, keys.clone(), bounds).is_some()
}

/// A guess of the cost of a row, for the order before anything is measured.
pub(super) fn guess(predicate: &Predicate) -> u32 {
    match predicate {
        Predicate::IsNull | Predicate::IsNotNull => 1,
        Predicate::Range { .. } => 2,
        Predicate::In(_) => 3,
        Predicate::NotEqual(_) => 4,
        Predicate::KeySet(_) => 5,
        Predicate::Function(_) => 20,
    }
}

/// Whether a value may set the size of a string or list, as in `repeat('x', n)`. A lookup table could then cost far more than the rows.
pub(super) fn may_grow_with_value(filter: &Expr) -> bool {
    let mut grows = false;
    filter.walk(&mut |expr| {
        if let Expr::Function { args, ty, .. } = expr {
            let is_string = matches!(ty, DataType::Utf8 | DataType::Binary | DataType::Collated(_));
            let may_be_size = |arg: &Expr| matches!(ty, DataType::List(_)) || is_string && arg.data_type().is_numeric();
            grows |= args.iter().any(|arg| may_be_size(arg) && !arg.columns().is_empty());
        }
    });
    grows
}

/// The predicates in the terms of one segment.
pub(super) struct Prepared {
    /// No row can pass.
    pub none: bool,
    /// The predicates that the segment's zone maps leave open, by their index.
    pub open: Vec<(usize, PreparedFilter)>,
    /// The compound conditions that the segment decides, by their index.
    pub compounds: Vec<(usize, PreparedCompound)>,
    /// The only rows that can pass, if an index was used.
    pub candidates: Option<Candidates>,
    pub paths: SegmentPaths,
}

impl Prepared {
    /// Whether no filter is left to apply to a mask.
    pub fn is_unfiltered(&self) -> bool {
        self.open.is_empty() && self.compounds.is_empty() && self.paths.filters.is_empty()
    }

    /// Asks the segment's zone maps and indexes, and prepares the predicates that remain.
    pub fn new(
        predicates: &[ScanPredicate],
        compounds: &[(usize, Compound)],
        indexes: &IndexFilter,
        paths: &Paths,
        segment: &Segment,
        may_tabulate: bool,
    ) -> stoa_columnstore::Result<Prepared> {
        let prepared = Prepared::new_if(predicates, indexes, paths, segment, None, &|| true)?;
        let mut prepared = prepared.ok_or_else(|| stoa_columnstore::Error::Invalid("a scan declined to open a column".into()))?;
        prepared.open = prepared.open.into_iter().map(|(i, filter)| (i, filter.with_lookup_table(may_tabulate))).collect();
        for (i, (conjunct, compound)) in compounds.iter().enumerate() {
            if !prepared.none
                && let Some(compound) = compound.prepare(segment)?
            {
                prepared.compounds.push((i, compound));
                prepared.paths.decided.push(*conjunct);
            }
        }
        Ok(prepared)
    }

    /// The same without compound conditions; `None` if it needs a column and the file is not intact. No `deleted` row is a candidate.
    pub fn new_if(
        predicates: &[ScanPredicate],
        indexes: &IndexFilter,
        paths: &Paths,
        segment: &Segment,
        deleted: Option<&RoaringBitmap>,
        is_intact: &dyn Fn() -> bool,
    ) -> stoa_columnstore::Result<Option<Prepared>> {
        let nothing = |candidates| {
            Ok(Some(Prepared { none: true, open: vec![], compounds: vec![], candidates, paths: SegmentPaths::default() }))
        };
        // The zone maps of rows in memory are built on first use, which a run with few candidates never needs.
        let (mut undecided, mut open) = (Vec::from_iter(predicates.iter().enumerate()), vec![]);
        if !segment.is_in_memory() && !retain_undecided(&mut undecided, segment)? {
            return nothing(None);
        }
        let mut candidates = indexes.candidates(segment, deleted, is_intact);
        if let Some(Candidates { rows, .. }) = &mut candidates {
            test_by_value(&mut undecided, rows, segment, is_intact)?;
            if rows.is_empty() {
                return nothing(candidates);
            }
        }
        for (i, p) in undecided {
            if !is_intact() {
                return Ok(None);
            }
            let filter = p.prepare(segment)?;
            match filter.verdict() {
                Verdict::None => return nothing(None),
                Verdict::All => {}
                Verdict::Some => open.push((i, filter)),
            }
        }
        let Some(paths) = SegmentPaths::new(paths, segment)? else { return nothing(None) };
        Ok(Some(Prepared { none: false, open, compounds: vec![], candidates, paths }))
    }
}

/// Predicates with their indexes.
type Undecided<'a> = Vec<(usize, &'a ScanPredicate)>;

/// Whether the zone maps of a segment let any row pass.
pub(super) fn may_match(predicates: &[ScanPredicate], segment: &Segment) -> stoa_columnstore::Result<bool> {
    retain_undecided(&mut predicates.iter().enumerate().collect(), segment)
}

/// Keeps the predicates that the zone maps of a segment leave open. Returns false if no row passes.
fn retain_undecided(predicates: &mut Undecided<'_>, segment: &Segment) -> stoa_columnstore::Result<bool> {
    let mut at = 0;
    while let Some((_, p)) = predicates.get(at) {
        match p.verdict(segment)? {
            Verdict::None => return Ok(false),
            Verdict::All => _ = predicates.remove(at),
            Verdict::Some => at += 1,
        }
    }
    Ok(true)
}

/// Applies predicates to a few rows one by one, which costs less than preparing filters. Keeps the predicates that it cannot apply.
fn test_by_value(
    predicates: &mut Undecided<'_>,
    rows: &mut Vec<u32>,
    segment: &Segment,
    is_intact: &dyn Fn() -> bool,
) -> stoa_columnstore::Result<()> {
    let (few, mut at) = (if segment.is_in_memory() { 32 } else { 256 }, 0);
    while let Some((_, p)) = predicates.get(at).filter(|_| (1..=few).contains(&rows.len())) {
        if (segment.is_in_memory() || is_intact()) && p.retain_passing(segment, rows)? {
            predicates.remove(at);
        } else {
            at += 1;
        }
    }
    Ok(())
}
