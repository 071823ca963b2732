//! Scans of given rows, and the search for segments with matching rows.

use std::sync::Arc;

use roaring::RoaringBitmap;

use super::{Morsel, ScanSource};
use crate::{CancelToken, Result};

impl ScanSource {
    /// Reads only these rows of its first segments.
    pub fn restrict(&mut self, subsets: &[Arc<RoaringBitmap>]) {
        for (source, rows) in self.segments.iter_mut().zip(subsets) {
            source.subset = Some(rows.clone());
        }
    }

    /// If the segment of a morsel is restricted, the rows to read. `candidates` are those that an index found in the morsel.
    pub(super) fn subset(&self, morsel: Morsel, candidates: Option<&[u32]>) -> Option<Vec<u32>> {
        let subset = self.segments[morsel.segment].subset.as_ref()?;
        Some(match candidates {
            Some(rows) => rows.iter().copied().filter(|row| subset.contains(*row)).collect(),
            None => {
                let range = morsel.first_row as u32..(morsel.first_row + morsel.rows) as u32;
                let mut rows = Vec::with_capacity(subset.range_cardinality(range.clone()) as usize);
                // Internal iteration dispatches once per container.
                subset.range(range).for_each(|row| rows.push(row));
                rows
            }
        })
    }

    /// For each segment, whether a row passes the filters.
    pub fn matching_segments(&self, cancel: &CancelToken) -> Result<Vec<bool>> {
        let mut found = vec![false; self.segments.len()];
        for (at, morsel) in self.morsels.iter().enumerate() {
            if !found[morsel.segment] {
                cancel.check()?;
                // A new state, because the previous morsel may not have been read to its end.
                let mut state = self.state();
                self.begin(&mut state, at)?;
                found[morsel.segment] = self.next(&mut state)?.is_some();
            }
        }
        Ok(found)
    }
}
