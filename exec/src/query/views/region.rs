//! Finds the part of a segment that has to be rescanned: the groups that a range filter cuts, or that have lost rows.
//!
//! A region is a list of values for some of the view's keys. It may include more groups than necessary: the state gives exactly the
//! groups outside it, and the rows give exactly those inside.

use std::sync::Arc;

use hashbrown::HashSet;
use roaring::RoaringBitmap;
use stoa_plan::construct::{binary, literal, unary};
use stoa_plan::{BinaryOp, DataType, Expr, UnaryOp, Value};

use super::plans;
use super::reader::ViewReader;
use super::run::concat;
use super::segments::Covered;
use crate::batch::canonical;
use crate::context::held::{Rows, rows};
use crate::pipeline::Source;
use crate::query::executor::Scope;
use crate::{Error, Result, value_at};

/// A key with more affected values does not restrict a region.
const MOST_VALUES: usize = 1024;
/// More intervals of a column are replaced by one that includes them all.
const MOST_INTERVALS: usize = 6;

/// How much of a segment is read from its rows.
pub(super) enum Rescan {
    Nothing,
    Region(Region),
    Segment,
}

/// Some groups of a segment.
pub(super) struct Region {
    /// Conjuncts over the columns of the shape that select their rows.
    pub rows: Vec<Expr>,
    /// The filter of a state that selects all other groups.
    pub other_groups: Expr,
}

impl ViewReader<'_> {
    /// For each of these states with groups, whether a range filter cuts one of them.
    pub fn have_cut_groups(&self, covered: &[Covered]) -> Result<Vec<bool>> {
        let Some(ranges) = self.matched.ranges.as_ref().filter(|_| !covered.is_empty()) else {
            return Ok(vec![false; covered.len()]);
        };
        let plan = self.states_scan(ranges.cut.iter().cloned());
        self.with_states(&covered.iter().collect::<Vec<_>>(), |exec| {
            exec.required.to_mut().add(&plan, HashSet::new());
            match exec.open(&plan, &Scope::default())?.source {
                Source::Scan(scan) => scan.matching_segments(&exec.ctx.cancel),
                _ => Err(Error::Internal("view states are not a stored table".into())),
            }
        })
    }

    /// The rescan that replaces the cut groups of a state, and the groups of its `deleted` rows.
    pub fn rescan(&self, covered: &Covered, is_cut: bool, deleted: Option<&Arc<RoaringBitmap>>) -> Result<Rescan> {
        if !is_cut && deleted.is_none() {
            return Ok(Rescan::Nothing);
        }
        let (mut of_rows, mut of_groups, mut bucket) = (vec![], vec![], None);
        for (at, key) in self.shape.keys.iter().enumerate() {
            let is_bucket = key.as_column().is_none();
            // A range cuts a bucket for nearly all values of the other keys.
            if !has_plain_equality(key.data_type()) || !is_bucket && deleted.is_none() {
                continue;
            }
            let Some(values) = self.affected_values(covered, at, is_cut, deleted)? else { continue };
            if values.is_empty() {
                return Ok(Rescan::Nothing);
            }
            of_rows.push(one_of(key, &values));
            of_groups.push(one_of(&self.state_column(at), &values));
            bucket = bucket.or(is_bucket.then_some(at));
        }
        if of_groups.is_empty() {
            return Ok(Rescan::Segment);
        }
        let (size, mut filters) = self.extent(covered, &of_groups, bucket)?;
        Ok(if size == 0 {
            Rescan::Nothing
        } else if size > covered.rows_of_state().rows() / 2 {
            Rescan::Segment
        } else {
            filters.append(&mut of_rows);
            let other_groups = unary(UnaryOp::IsNotTrue, plans::connect(BinaryOp::And, of_groups));
            Rescan::Region(Region { rows: filters, other_groups })
        })
    }

    /// The values of a key in the affected groups; `None` if they are too many.
    fn affected_values(
        &self,
        covered: &Covered,
        key: usize,
        is_cut: bool,
        deleted: Option<&Arc<RoaringBitmap>>,
    ) -> Result<Option<Vec<Value>>> {
        let mut found = vec![];
        if let Some(ranges) = self.matched.ranges.as_ref().filter(|_| is_cut) {
            let scan = self.states_scan(ranges.cut.iter().cloned());
            found.push(self.over_states(plans::aggregate(scan, vec![self.state_column(key)], vec![]), &[covered])?);
        }
        if let Some(deleted) = deleted {
            let scan = plans::scan(&self.shape.columns, self.shape.filters.clone());
            // A projection above the scan reads JSON paths from their own columns.
            let keys = plans::project(scan, vec![self.shape.keys[key].clone()]);
            let columns = plans::columns(&keys);
            found.push(self.over_rows(plans::aggregate(keys, columns, vec![]), &[(covered, deleted)])?);
        }
        let found = concat(found);
        (rows(&found.batches) <= MOST_VALUES).then(|| values(&found, 0)).transpose()
    }

    /// The number of rows in the groups that pass `filters`, and conditions on bucketed columns that all of these rows meet. Zone maps
    /// can decide those, unlike conditions on the buckets. Each value of the key `bucket` gets an interval of its own.
    fn extent(&self, covered: &Covered, filters: &[Expr], bucket: Option<usize>) -> Result<(u64, Vec<Expr>)> {
        let bucketed = self.shape.bucketed();
        let keys: Vec<Expr> = bucket.iter().map(|at| self.state_column(*at)).collect();
        let calls = std::iter::once(0).chain(bucketed.iter().flat_map(|own| [own.count, own.min, own.max]));
        let first = keys.len();
        let plan = plans::aggregate(self.states_scan(filters.iter().cloned()), keys, calls.map(|at| self.merged(at)).collect());
        let found = self.over_states(plan, &[covered])?;
        let total = |at: usize| values(&found, at).map(|counts| counts.iter().filter_map(integer).sum::<i128>());
        let (size, mut bounds) = (total(first)?, vec![]);
        for (own, at) in bucketed.iter().zip((first + 1..).step_by(3)) {
            let intervals: Vec<(Value, Value)> = values(&found, at + 1)?.into_iter().zip(values(&found, at + 2)?).collect();
            let has_nulls = total(at)? < size;
            if !has_nulls && intervals.iter().all(|(low, _)| integer(low).is_some()) {
                bounds.extend(within(&plans::column(&self.shape.columns[own.column].field), intervals));
            }
        }
        Ok((size as u64, bounds))
    }
}

/// Whether two values of a type are in one group exactly if `=` holds for them.
fn has_plain_equality(ty: DataType) -> bool {
    use DataType::{Binary, Bool, Date, Decimal, Instant, Time, Timestamp, Utf8, Uuid};
    ty.is_integer() || matches!(ty, Bool | Decimal { .. } | Date | Time | Timestamp | Instant | Utf8 | Uuid | Binary)
}

/// The values of a result's column.
fn values(found: &Rows, column: usize) -> Result<Vec<Value>> {
    let mut values = vec![];
    for held in &found.batches {
        let batch = held.load()?;
        let array = canonical(&batch.columns[column], found.layout.columns[column].field.ty)?;
        for row in 0..batch.rows {
            values.push(value_at(&array, row)?);
        }
    }
    Ok(values)
}

fn integer(value: &Value) -> Option<i128> {
    match value {
        Value::Int(value) => Some(i128::from(*value)),
        Value::UInt(value) => Some(i128::from(*value)),
        _ => None,
    }
}

/// `key IN (values)`, where NULL matches NULL.
fn one_of(key: &Expr, values: &[Value]) -> Expr {
    let known = values.iter().filter(|value| **value != Value::Null);
    let list: Vec<Expr> = known.map(|value| literal(key.data_type(), value.clone())).collect();
    let is_null = (list.len() < values.len()).then(|| unary(UnaryOp::IsNull, key.clone()));
    let is_listed = (!list.is_empty()).then(|| Expr::InList { input: Box::new(key.clone()), list, negated: false });
    plans::connect(BinaryOp::Or, is_listed.into_iter().chain(is_null))
}

/// Conjuncts that hold for all values of a column in these closed intervals of integers.
fn within(column: &Expr, intervals: Vec<(Value, Value)>) -> Vec<Expr> {
    let between = |low: Value, high: Value| {
        [(BinaryOp::GtEq, low), (BinaryOp::LtEq, high)]
            .map(|(op, bound)| binary(column.clone(), op, literal(column.data_type(), bound)))
    };
    let least = intervals.iter().map(|(low, _)| low).min_by_key(|low| integer(low));
    let greatest = intervals.iter().map(|(_, high)| high).max_by_key(|high| integer(high));
    let Some((least, greatest)) = least.zip(greatest) else { return vec![] };
    let mut conjuncts = Vec::from(between(least.clone(), greatest.clone()));
    if (2..=MOST_INTERVALS).contains(&intervals.len()) {
        let each = intervals.into_iter().map(|(low, high)| plans::connect(BinaryOp::And, between(low, high)));
        conjuncts.push(plans::connect(BinaryOp::Or, each));
    }
    conjuncts
}
