//! The counters and notes of a scan in EXPLAIN ANALYZE.

use std::borrow::Cow;
use std::collections::BTreeSet;

use stoa_columnstore::{BLOCK_ROWS, Segment, StoredColumn};

use super::visit::Summary;
use super::{ScanSource, SegmentSource};
use crate::context::profile::{Recorder, ScanCounters};
use crate::operators::pushed_key::PushedKey;

impl ScanSource {
    /// Notes what all workers counted together, and what was done to the encoded columns.
    pub fn describe(&self, counted: Option<ScanCounters>, recorder: &Recorder) {
        if counted.is_some() || self.pruned.blocks > 0 {
            let mut counted = counted.unwrap_or_default();
            counted.add(&self.pruned);
            self.discount_overlaps(&mut counted);
            recorder.add_scan(self.node, &ScanCounters { bytes: self.bytes_read(&counted), ..counted });
        }
        let path = |source: &SegmentSource| self.summary(source)?.path;
        for path in self.segments.iter().filter_map(path).chain(self.skips_runs.then_some(0)).collect::<BTreeSet<_>>() {
            recorder.note(self.node, format!("searched index {}", self.indexes.describe(path, &self.table.def)));
        }
        self.walked.iter().for_each(|index| recorder.note(self.node, format!("searched index {index}")));
        for (index, predicate) in self.predicates.iter().enumerate() {
            if let Some(encodings) = self.encodings(predicate.ordinal) {
                let name = &self.table.def.columns[predicate.ordinal].name;
                let kernels = self.kernels(index).map_or(String::new(), |kernels| format!(" by {kernels}"));
                recorder.note(self.node, format!("filtered {name} ({encodings}): {}{kernels}", predicate.predicate));
            }
        }
        for note in self.visited().flat_map(|(_, summary)| summary.path_notes.clone()).collect::<BTreeSet<_>>() {
            recorder.note(self.node, note);
        }
        if self.visited().any(|(_, summary)| summary.has_compounds) {
            recorder.note(self.node, "compound filter on encoded data".to_string());
        }
        if let Some(top) = &self.top {
            let key = match &top.key {
                PushedKey::Column(ordinal) => self.name(*ordinal).unwrap_or_default(),
                PushedKey::Computed(expression, _) => expression.description(),
            };
            recorder.note(self.node, format!("first rows by {key}"));
        }
        let read = |ordinal: &usize| {
            let name = self.name(*ordinal)?;
            self.encodings(*ordinal).map(|encodings| format!("{name} ({encodings})"))
        };
        let read: Vec<String> = self.outputs.iter().filter_map(read).collect();
        if !read.is_empty() {
            recorder.note(self.node, format!("read {}", read.join(", ")));
        }
    }

    /// Stored bytes of the columns that were read, of the segments that were looked into: as much of them as blocks were not skipped.
    fn bytes_read(&self, counted: &ScanCounters) -> u64 {
        let filtered = self.predicates.iter().map(|predicate| predicate.ordinal);
        let residual = self.residual.iter().flat_map(|residual| residual.columns.iter().copied());
        let read: BTreeSet<usize> = self.outputs.iter().copied().chain(filtered).chain(residual).collect();
        let (mut bytes, mut blocks) = (0, 0);
        for (segment, summary) in self.visited() {
            blocks += segment.rows().div_ceil(BLOCK_ROWS);
            bytes += read.iter().filter_map(|at| self.stored(segment, &summary, *at)).map(|(bytes, _)| bytes).sum::<u64>();
        }
        let share = counted.blocks.saturating_sub(counted.blocks_skipped) as f64 / blocks.max(1) as f64;
        (bytes as f64 * share.min(1.0)) as u64
    }

    /// How a predicate was decided in the segments that were looked into.
    fn kernels(&self, predicate: usize) -> Option<String> {
        let kernel = |summary: &Summary| summary.kernels.iter().find(|(index, _)| *index == predicate).map(|(_, name)| *name);
        let mut names: Vec<&str> = self.visited().filter_map(|(_, summary)| kernel(&summary)).collect();
        names.sort_unstable();
        names.dedup();
        (!names.is_empty()).then(|| names.join(" or "))
    }

    /// The encodings of a column in the segments that were looked into.
    fn encodings(&self, ordinal: usize) -> Option<String> {
        let mut names: Vec<&str> = Vec::new();
        for (_, name) in self.visited().filter_map(|(segment, summary)| self.stored(segment, &summary, ordinal)) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// The segments that were looked into.
    fn visited(&self) -> impl Iterator<Item = (&Segment, Cow<'_, Summary>)> {
        let all = self.segments.iter().filter_map(|source| Some((&*source.scanned.segment, self.summary(source)?)));
        all.filter(|(_, summary)| !summary.none)
    }

    /// The size of the stored column or child that a column is read from, and its encoding or access method.
    fn stored(&self, segment: &Segment, summary: &Summary, ordinal: usize) -> Option<(u64, &'static str)> {
        let (ordinal, child, method) = match summary.sources.iter().find(|(own, ..)| *own == ordinal) {
            Some((_, child, method)) => (self.paths.get(ordinal)?.ordinal, &child[..], *method),
            None => (ordinal, &[][..], None),
        };
        let StoredColumn { bytes, encoding, .. } = segment.pin_footer(ordinal, child).ok()?.stored();
        Some((bytes, method.unwrap_or(encoding.name())))
    }

    fn name(&self, ordinal: usize) -> Option<&str> {
        self.paths.get(ordinal).map(|path| &*path.field.name).or_else(|| Some(&self.table.def.columns.get(ordinal)?.name))
    }
}
