//! Values for auto-increment columns: finds the rows that lack one, and fills them from a range of a sequence.

use std::ops::AddAssign;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::kernels::zip::zip;
use arrow::compute::{CastOptions, cast, cast_with_options, is_null, nullif};
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::{Computed, TableDef};
use stoa_plan::write::IdRule;

use crate::Result;

/// The ordinals of a table's auto-increment columns.
pub fn id_columns(def: &TableDef) -> impl Iterator<Item = usize> {
    (0..def.columns.len()).filter(|ordinal| matches!(def.computed(*ordinal), Some(Computed::Numbered { .. })))
}

/// A request to the sequence of a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdDemand {
    /// The number of rows without a value.
    pub missing: u64,
    /// The largest explicit value, which generated ones must exceed.
    pub largest: Option<i64>,
}

impl AddAssign for IdDemand {
    fn add_assign(&mut self, more: IdDemand) {
        self.missing += more.missing;
        self.largest = self.largest.max(more.largest);
    }
}

/// Consecutive values of a sequence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdRange {
    /// The first value.
    pub first: i64,
    /// The distance between values.
    pub increment: i64,
    /// Their number.
    pub count: u64,
}

impl IdRange {
    fn at(&self, position: u64) -> i64 {
        self.first.wrapping_add(self.increment.wrapping_mul(position as i64))
    }

    /// Replaces the NULLs of a column with its values, starting at a position.
    pub(super) fn fill(&self, values: &ArrayRef, offset: u64) -> Result<ArrayRef> {
        if values.null_count() == 0 {
            return Ok(values.clone());
        }
        let (missing, mut ids) = (is_null(values)?, (offset..u64::MAX).map(|position| self.at(position)));
        let ids: Int64Array = missing.values().iter().map(|missing| if missing { ids.next() } else { None }).collect();
        let ids = cast_with_options(&ids, values.data_type(), &CastOptions { safe: false, ..CastOptions::default() })?;
        Ok(zip(&missing, &ids, values)?)
    }

    /// `None` if the range is empty.
    #[must_use]
    pub fn last(&self) -> Option<i64> {
        Some(self.at(self.count.checked_sub(1)?))
    }

    /// The value to report among those that were written: the smallest of this range, or else the largest.
    pub fn insert_id(&self, written: impl Iterator<Item = i64>) -> Option<i64> {
        written.min_by_key(|id| if self.contains(*id) { (false, *id) } else { (true, !*id) })
    }

    /// Whether a value lies between the first and the last.
    #[must_use]
    pub fn contains(&self, id: i64) -> bool {
        self.first <= id && Some(id) <= self.last()
    }
}

/// The input of an auto-increment column.
pub struct IdColumn {
    /// NULL where a value is to be generated.
    pub(super) values: ArrayRef,
    /// Its request to the sequence.
    pub demand: IdDemand,
    /// The value of the last row.
    pub last: Option<i64>,
}

impl IdColumn {
    /// Inspects values of the column's type.
    ///
    /// # Errors
    /// If they are not numeric.
    pub fn new(values: &ArrayRef, rule: IdRule) -> Result<IdColumn> {
        // A value beyond the range of sequences becomes NULL here. It cannot collide with a generated one.
        let given = cast(values, &DataType::Int64)?;
        let given = given.as_primitive::<Int64Type>();
        let missing = BooleanBuffer::collect_bool(values.len(), |row| match rule {
            IdRule::Always => true,
            IdRule::IfNull => values.is_null(row),
            IdRule::IfNullOrZero => values.is_null(row) || (given.is_valid(row) && given.value(row) == 0),
        });
        let largest = given.iter().zip(&missing).filter_map(|(value, missing)| value.filter(|_| !missing)).max();
        let demand = IdDemand { missing: missing.count_set_bits() as u64, largest };
        let values = if demand.missing == 0 { values.clone() } else { nullif(values, &BooleanArray::from(missing))? };
        Ok(IdColumn { values, demand, last: given.iter().next_back().flatten() })
    }

    /// Fills the missing values from a range, starting at a position in it.
    ///
    /// # Errors
    /// If a value does not fit the type.
    pub fn filled(&self, range: &IdRange, offset: u64) -> Result<ArrayRef> {
        range.fill(&self.values, offset)
    }
}
