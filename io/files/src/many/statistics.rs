//! What the optimizer is given of files: their rows, by their sizes, and what the footer of the first one has of its columns.

use std::path::Path;

use stoa_plan::{ColumnStatistics, TableStatistics};

use super::{Files, LOOKED_AT};

/// Bytes of a value in a text, about.
const VALUE_BYTES: usize = 8;
/// Bytes of a pipe, and of a file at an address: what may be large is rather not the build side of a join.
const UNKNOWN_BYTES: u64 = 1 << 28;

fn bytes(path: &Path) -> f64 {
    std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file).map_or(UNKNOWN_BYTES, |about| about.len().max(1)) as f64
}

impl Files {
    /// Estimates for the optimizer; no row is read for them.
    #[must_use]
    pub fn statistics(&self) -> TableStatistics {
        let some = self.paths.iter().step_by(self.paths.len().div_ceil(LOOKED_AT).max(1));
        let all = some.clone().map(|path| bytes(path)).sum::<f64>() * self.paths.len() as f64 / some.len().max(1) as f64;
        let first = self.first.lock();
        let (Some(file), Some(path)) = (first.as_ref().and_then(crate::Source::parquet), self.paths.first()) else {
            let rows = (all / (VALUE_BYTES * self.own()).max(1) as f64).ceil() as u64;
            return TableStatistics { rows, columns: vec![ColumnStatistics::default(); self.columns.len()], partitions: 1 };
        };
        // Other files have other ranges of values.
        let known = if self.paths.len() == 1 { file.statistics() } else { vec![] };
        let columns =
            known.into_iter().chain(std::iter::repeat_with(ColumnStatistics::default)).take(self.columns.len()).collect();
        TableStatistics { rows: (file.rows() as f64 * all / bytes(path)).round() as u64, columns, partitions: 1 }
    }
}
