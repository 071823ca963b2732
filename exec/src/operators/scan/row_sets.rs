//! The scan of a DELETE: the mask of a morsel leaves as one bitmap of addresses. A segment that zone maps decide is never decoded.

use std::sync::Arc;

use arrow::array::{AsArray, BinaryArray};
use arrow::datatypes::UInt64Type;
use stoa_columnstore::RowSet;
use stoa_plan::{DataType, ROW_ADDRESS, ScanColumn};

use super::{ScanSource, ScanState};
use crate::{Batch, Error, Result};

/// Whether a scan with these output columns yields bitmaps.
pub(super) fn is_requested(columns: &[&ScanColumn]) -> Result<bool> {
    let requested = columns.iter().any(|column| column.ordinal == ROW_ADDRESS && column.field.ty == DataType::Binary);
    if requested && columns.len() > 1 {
        return Err(Error::Unsupported("a scan that yields both row bitmaps and other columns".into()));
    }
    Ok(requested)
}

impl ScanSource {
    /// Ends the morsel: one row with the addresses of its matching rows, if there are any.
    pub(super) fn next_row_set(&self, state: &mut ScanState) -> Result<Option<Batch>> {
        let Some(morsel) = state.morsel else { return Ok(None) };
        let first = self.segments[morsel.segment].scanned.address + morsel.first_row as u64;
        if !self.is_decided(&morsel) {
            let mut mask = vec![0; state.mask.len()];
            while let Some(batch) = self.next_rows(state)? {
                for row in batch.columns[0].as_primitive::<UInt64Type>().values().iter().map(|address| address - first) {
                    mask[row as usize / 64] |= 1 << (row % 64);
                }
            }
            state.mask = mask;
        }
        state.morsel = None;
        let rows = RowSet::of_mask(first, &state.mask);
        Ok((!rows.is_empty())
            .then(|| Batch { columns: vec![Arc::new(BinaryArray::from_iter_values([rows.to_bytes()]))], rows: 1 }))
    }
}
