//! A filtered morsel in its encoded form, for a sink that reads columns itself.

use std::sync::Arc;

use stoa_columnstore::{Column, Segment};
use stoa_plan::ROW_ADDRESS;

use super::piece::Pins;
use super::{ScanSource, ScanState};
use crate::Result;

/// Some blocks of a segment, and their rows that pass the scan's filters.
pub(crate) struct EncodedMorsel<'a> {
    segment: &'a Segment,
    pins: &'a Pins,
    ordinals: &'a [usize],
    /// Identifies the segment within the scan.
    pub segment_number: usize,
    /// The start of a block.
    pub first_row: usize,
    pub rows: usize,
    /// The sink clears the bits of the rows that it takes. The scan yields the others as batches.
    pub mask: &'a mut [u64],
}

impl EncodedMorsel<'_> {
    /// The rows of the whole segment.
    pub fn segment_rows(&self) -> usize {
        self.segment.rows()
    }

    /// The output columns of the scan.
    pub fn columns(&self) -> Result<Vec<Arc<Column>>> {
        self.ordinals.iter().map(|ordinal| Ok(self.pins.column(self.segment, *ordinal)?.into_owned())).collect()
    }
}

impl ScanSource {
    /// The morsel that has just begun, if its mask is final and all outputs are stored columns.
    pub fn encoded<'a>(&'a self, state: &'a mut ScanState) -> Option<EncodedMorsel<'a>> {
        let is_stored = |ordinal: &usize| *ordinal != ROW_ADDRESS as usize && self.paths.get(*ordinal).is_none();
        let morsel =
            state.morsel.filter(|morsel| self.is_decided(morsel) && self.top.is_none() && self.outputs.iter().all(is_stored))?;
        Some(EncodedMorsel {
            segment: &self.segments[morsel.segment].scanned.segment,
            pins: &state.pins,
            ordinals: &self.outputs,
            segment_number: morsel.segment,
            first_row: morsel.first_row,
            rows: morsel.rows,
            mask: &mut state.mask,
        })
    }
}
