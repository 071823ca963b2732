//! Random access to single rows of a segment. It prepares no filter, and encodes no rows in memory.

use arrow::array::ArrayRef;

use super::Segment;
use crate::encoding::{ValueTest, array_of, is_scalar, value_at};
use crate::{BLOCK_ROWS, Datum, Predicate, Result};

#[doc(hidden)]
impl Segment {
    /// Whether the values of a column are [`Datum`]s.
    #[must_use]
    pub fn is_scalar(&self, ordinal: usize) -> bool {
        self.def.columns.get(ordinal).is_some_and(|column| is_scalar(&column.ty))
    }

    /// A value of a scalar column; `None` is NULL.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn value(&self, ordinal: usize, row: usize) -> Result<Option<Datum>> {
        match self.unencoded(ordinal) {
            Some(values) => value_at(values, row),
            None => self.pin(ordinal)?.encoded().value(row),
        }
    }

    /// The same as an array of the canonical type, which keeps no other row alive.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn value_array(&self, ordinal: usize, row: usize) -> Result<ArrayRef> {
        match self.unencoded(ordinal) {
            Some(values) => array_of(value_at(values, row)?, values.data_type()),
            None => self.pin(ordinal)?.encoded().value_array(row),
        }
    }

    /// Keeps the ascending rows that satisfy a predicate. Returns false, and keeps all, for functions and for float or nested columns.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn retain_passing(&self, ordinal: usize, predicate: &Predicate, rows: &mut Vec<u32>) -> Result<bool> {
        let Some(test) = ValueTest::new(predicate, &self.def.columns[ordinal].ty)? else { return Ok(false) };
        let mut gathered = None;
        // Some encodings decode a block for each single value.
        if let ([first, _, _, .., last], false) = (&rows[..], self.is_in_memory()) {
            let first = *first as usize / BLOCK_ROWS * BLOCK_ROWS;
            let end = (*last as usize + 1).next_multiple_of(BLOCK_ROWS).min(self.rows());
            let selection = Vec::from_iter(rows.iter().map(|row| row - first as u32));
            gathered = Some(self.values(ordinal, first, end - first, Some(&selection))?);
        }
        for at in (0..rows.len()).rev() {
            let value =
                gathered.as_ref().map_or_else(|| self.value(ordinal, rows[at] as usize), |values| value_at(values, at))?;
            if !test.passes(value.as_ref()) {
                rows.remove(at);
            }
        }
        Ok(true)
    }
}
