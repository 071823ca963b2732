//! Merging sorted runs into one order, on all threads.
//!
//! The runs are cut at the same keys into ranges of about equal size; each range is merged by itself, through a heap of the first row
//! of every run that is left. Equal keys are in the order of the runs, and within a run in the order of its rows.

use std::cmp::Reverse;
use std::ops::Range;

use arrow::row::Row;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};

use crate::operators::sort::heap::{Heads, merge_heads};
use crate::operators::sort::order::{OrderKeys, Prefixed};
use crate::{CancelToken, Result};

/// Of each run, every row with a multiple of this number is a candidate to cut the runs at.
const SAMPLED: usize = 8 * 1024;
/// Candidates between two cuts: a range has about `CANDIDATES * SAMPLED` rows.
const CANDIDATES: usize = 8;
/// Rows that are merged between two looks at the cancel token.
const MERGED: usize = 8 * 1024;

/// Runs of rows, each in order.
pub(crate) struct SortedRuns {
    pub keys: OrderKeys,
    pub runs: Vec<Vec<Prefixed>>,
}

impl SortedRuns {
    /// The rows of these keys, of which every part, `parts` rows each, becomes a run. It is sorted if it is not in order.
    pub fn new(keys: OrderKeys, parts: &[usize], cancel: &CancelToken) -> Result<SortedRuns> {
        let mut rest = keys.all();
        let mut runs = Vec::with_capacity(parts.len());
        for rows in parts {
            let behind = rest.split_off((*rows).min(rest.len()));
            let mut run = std::mem::replace(&mut rest, behind);
            keys.sort_unless_sorted(&mut run, cancel)?;
            runs.push(run);
        }
        Ok(SortedRuns { keys, runs })
    }

    /// One run that includes the sorted positions in `page`, and the number of rows that were dropped before it.
    pub fn around(keys: OrderKeys, page: &Range<usize>, cancel: &CancelToken) -> Result<(SortedRuns, usize)> {
        let mut run = keys.all();
        let dropped = super::page::narrow(&mut run, page, cancel)?;
        keys.sort_unless_sorted(&mut run, cancel)?;
        Ok((SortedRuns { keys, runs: vec![run] }, dropped))
    }

    fn head(&self, run: usize, (word, row): Prefixed) -> Head<'_> {
        Head { word, rest: self.keys.rest(row), run, row }
    }

    /// The rows of all runs in order, in parts; as many parts as have the first `wanted` rows.
    pub fn merge(&self, wanted: Option<usize>, cancel: &CancelToken) -> Result<Vec<Vec<u32>>> {
        let mut ranges = self.cut();
        let mut before = 0;
        ranges.retain(|range| {
            let needed = wanted.is_none_or(|wanted| before < wanted);
            before += range.iter().map(Range::len).sum::<usize>();
            needed
        });
        ranges.par_iter().map(|range| self.merge_range(range, cancel)).collect()
    }

    /// Cuts all runs at the same keys: for each range the places of its rows in every run.
    fn cut(&self) -> Vec<Vec<Range<usize>>> {
        let runs = &self.runs;
        let sampled = |(run, rows): (usize, &Vec<Prefixed>)| (SAMPLED..rows.len()).step_by(SAMPLED).map(move |at| (run, at));
        let samples = runs.iter().enumerate().flat_map(sampled).map(|(run, at)| self.head(run, runs[run][at]));
        let mut samples: Vec<Head<'_>> = samples.collect();
        samples.sort_unstable();
        let mut from = vec![0; runs.len()];
        let mut ranges = Vec::with_capacity(samples.len() / CANDIDATES + 1);
        for sample in samples.iter().skip(CANDIDATES - 1).step_by(CANDIDATES) {
            let below = |(run, rows): (usize, &Vec<Prefixed>)| rows.partition_point(|row| self.head(run, *row) < *sample);
            let to: Vec<usize> = runs.iter().enumerate().map(below).collect();
            ranges.push(from.iter().zip(&to).map(|(from, to)| *from..*to).collect());
            from = to;
        }
        ranges.push(from.iter().zip(runs).map(|(from, run)| *from..run.len()).collect());
        ranges
    }

    /// Merges one range.
    fn merge_range(&self, range: &[Range<usize>], cancel: &CancelToken) -> Result<Vec<u32>> {
        cancel.check()?;
        let mut rest: Vec<_> = self.runs.iter().zip(range).map(|(run, range)| run[range.clone()].iter()).collect();
        let mut merged = Vec::with_capacity(range.iter().map(Range::len).sum());
        let mut heads: Heads<Head<'_>> = Heads::with_capacity(rest.len());
        for (run, rest) in rest.iter_mut().enumerate() {
            heads.extend(rest.next().map(|row| Reverse(self.head(run, *row))));
        }
        merge_heads(&mut heads, 1, |&Head { run, row, .. }| {
            merged.push(row);
            if merged.len() % MERGED == 0 {
                cancel.check()?;
            }
            Ok(rest[run].next().map(|row| self.head(run, *row)))
        })?;
        if let Some(Reverse(Head { run, row, .. })) = heads.pop() {
            merged.push(row);
            merged.extend(rest[run].as_slice().iter().map(|(_, row)| row));
        }
        Ok(merged)
    }
}

/// A row among those of all runs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head<'a> {
    word: u64,
    rest: (u64, Option<Row<'a>>),
    run: usize,
    row: u32,
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, StringViewArray};
    use arrow::compute::SortOptions;
    use arrow::datatypes::DataType;
    use arrow::row::{RowConverter, SortField};

    use super::*;

    type Text = Option<String>;

    /// The runs of these texts.
    fn runs(texts: &[Vec<Text>], options: SortOptions) -> SortedRuns {
        let column: ArrayRef = Arc::new(StringViewArray::from_iter(texts.concat()));
        let converter = RowConverter::new(vec![SortField::new_with_options(DataType::Utf8View, options)]).unwrap();
        let cancel = CancelToken::default();
        let keys = OrderKeys::new(&converter, std::slice::from_ref(&column), column.len(), &cancel).unwrap();
        SortedRuns::new(keys, &texts.iter().map(Vec::len).collect::<Vec<_>>(), &cancel).unwrap()
    }

    /// Texts of which many are equal, some only behind their first eight bytes differ, and some are NULL.
    fn texts(count: usize, seed: usize) -> Vec<Text> {
        let text = |i: usize| {
            let n = (i + seed) * 7919 % 1013;
            (!n.is_multiple_of(50)).then(|| "common prefix"[..n % 14].to_owned() + &(n % 201).to_string())
        };
        (0..count).map(text).collect()
    }

    #[test]
    fn runs_are_merged_as_a_stable_sort_would() {
        let counts: [&[usize]; 7] = [&[], &[0], &[3, 0, 1], &[1; 40], &[100_000], &[70_000, 5, 90_001], &[20_000; 9]];
        for (counts, options) in counts.iter().flat_map(|counts| {
            [(false, false), (false, true), (true, false), (true, true)]
                .map(|(descending, nulls_first)| (*counts, SortOptions { descending, nulls_first }))
        }) {
            let all: Vec<Vec<Text>> = counts.iter().enumerate().map(|(seed, count)| texts(*count, seed)).collect();
            let runs = runs(&all, options);
            let all = all.concat();
            let mut want: Vec<u32> = (0..all.len() as u32).collect();
            want.sort_by(|a, b| {
                let (a, b) = (&all[*a as usize], &all[*b as usize]);
                let values = if options.descending { b.cmp(a) } else { a.cmp(b) };
                let nulls = if options.nulls_first { b.is_none().cmp(&a.is_none()) } else { a.is_none().cmp(&b.is_none()) };
                nulls.then(values)
            });
            let parts = runs.merge(None, &CancelToken::default()).unwrap();
            let largest = parts.iter().map(Vec::len).max().unwrap_or(0);
            assert!(largest <= (CANDIDATES + counts.len()) * SAMPLED, "{largest} rows of {counts:?} in one part");
            assert!(parts.concat() == want, "{counts:?} {options:?}");
            let wanted = all.len() / 3;
            let first = runs.merge(Some(wanted), &CancelToken::default()).unwrap();
            assert!(first.len() <= parts.len() && first.concat()[..wanted] == want[..wanted]);
        }
    }

    #[test]
    fn what_is_in_order_stays_and_a_merge_can_be_cancelled() {
        let sorted: Vec<Text> = (0..50_000).map(|i| Some(format!("{:05}", i / 2))).collect();
        let runs = runs(&[sorted], SortOptions::default());
        assert!(runs.runs[0].iter().map(|(_, row)| *row).eq(0..50_000));
        let cancelled = CancelToken::default();
        cancelled.cancel();
        assert!(runs.merge(None, &cancelled).is_err());
    }
}
