//! Statistics of files for the optimizer and the executor: from manifests or Parquet footers, or else from file sizes.

use std::path::Path;
use std::sync::atomic::Ordering;

use stoa_plan::{ColumnStatistics, DataType, TableStatistics};

use super::snapshot_statistics::summarize;
use super::{Files, LOOKED_AT};
use crate::parquet::ColumnSummary;
use crate::{ColumnClaims, Filters};

/// Bytes of a value in a text, about.
pub(super) const VALUE_BYTES: usize = 8;
/// Bytes of a pipe, and of a file at an address: what may be large is rather not the build side of a join.
const UNKNOWN_BYTES: u64 = 1 << 28;

fn bytes(path: &Path) -> f64 {
    std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file).map_or(UNKNOWN_BYTES, |about| about.len().max(1)) as f64
}

fn claims(summary: Option<ColumnSummary>, ty: DataType) -> ColumnClaims {
    summary.filter(|summary| summary.ty == ty).map(|summary| summary.claims()).unwrap_or_default()
}

impl Files {
    /// Estimates for the optimizer; no row is read for them.
    #[must_use]
    pub fn statistics(&self) -> TableStatistics {
        let column = |at: usize| self.summary(at).map_or_else(ColumnStatistics::default, |summary| summary.statistics());
        TableStatistics { rows: self.estimated_rows(), columns: (0..self.columns.len()).map(column).collect(), partitions: 1 }
    }

    /// Lets [`Files::statistics`] of a snapshot describe its columns. This reads all manifests, which pays only if the table is joined.
    #[doc(hidden)]
    pub fn gather_statistics(&self) {
        if let Some(table) = &self.snapshot {
            let columns: Vec<usize> = (0..self.columns.len()).collect();
            table.summaries.get_or_init(|| summarize(&*table.snapshot, &columns, &Filters::default(), &self.options.cancel));
        }
    }

    fn estimated_rows(&self) -> u64 {
        if let Some(table) = &self.snapshot {
            return table.snapshot.rows();
        }
        if self.summaries.len() == self.paths.len() {
            return self.summaries.iter().map(|summary| summary.rows).fold(0, u64::saturating_add);
        }
        let some = self.paths.iter().step_by(self.paths.len().div_ceil(LOOKED_AT).max(1));
        let all = some.clone().map(|path| bytes(path)).sum::<f64>() * self.paths.len() as f64 / some.len().max(1) as f64;
        match self.summaries.first().zip(self.paths.first()) {
            Some((first, path)) => (first.rows as f64 * all / bytes(path)).round() as u64,
            None => (all / (VALUE_BYTES * self.own()).max(1) as f64).ceil() as u64,
        }
    }

    /// The summary of a column, if all files were inspected and have it in one type.
    fn summary(&self, column: usize) -> Option<ColumnSummary> {
        if let Some(table) = &self.snapshot {
            return *table.summaries.get()?.get(column)?;
        }
        let (name, ty) = self.columns.get(column).filter(|_| self.summaries.len() == self.paths.len())?;
        let with_rows = self.summaries.iter().filter(|summary| summary.rows > 0);
        with_rows.map(|summary| summary.column(name).filter(|own| own.ty == *ty)).reduce(|a, b| Some(a?.merge(b?)))?
    }

    /// What the footers say about a column that is read as `ty`.
    #[must_use]
    pub fn claims(&self, column: u32, ty: DataType) -> ColumnClaims {
        claims(self.summary(column as usize), ty)
    }

    /// As [`Files::claims`] for the columns of a scan. Those of a snapshot may hold only for the files that its filters keep.
    #[doc(hidden)]
    #[must_use]
    pub fn scan_claims(&self, columns: &[(u32, DataType)], filters: &Filters) -> Vec<ColumnClaims> {
        let Some(table) = self.snapshot.as_ref().filter(|table| table.summaries.get().is_none() && self.allows_claims()) else {
            return columns.iter().map(|(column, ty)| self.claims(*column, *ty)).collect();
        };
        let ordinals: Vec<usize> = columns.iter().map(|(column, _)| *column as usize).collect();
        let summaries =
            if columns.is_empty() { vec![] } else { summarize(&*table.snapshot, &ordinals, filters, &self.options.cancel) };
        summaries.into_iter().zip(columns).map(|(summary, (_, ty))| claims(summary, *ty)).collect()
    }

    /// Lets scans rely on claims. The caller must repeat a statement that fails with [`Files::has_wrong_claims`].
    pub fn allow_claims(&self) {
        self.allows_claims.store(true, Ordering::Relaxed);
    }

    /// Whether scans may rely on claims.
    #[must_use]
    pub fn allows_claims(&self) -> bool {
        self.allows_claims.load(Ordering::Relaxed)
    }

    /// Records that a value has contradicted a claim.
    pub fn refute_claims(&self) {
        self.has_wrong_claims.store(true, Ordering::Relaxed);
    }

    /// Whether a value has contradicted a claim.
    #[must_use]
    pub fn has_wrong_claims(&self) -> bool {
        self.has_wrong_claims.load(Ordering::Relaxed)
    }
}
