//! Sorting rows by keys, on all threads, in pieces between which it can be cancelled.

use std::cmp::Ordering;

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::row::{Row, RowConverter, Rows};
use rayon::iter::{IndexedParallelIterator, IntoParallelRefIterator, ParallelIterator};
use rayon::slice::{ParallelSlice, ParallelSliceMut};
use stoa_functions::floats::normalized;

use super::packed::{Words, pack, per_piece};
use super::radix;
use super::word::{Word, piece};
use crate::context::PIECE;
use crate::{CancelToken, Error, Result};

/// Rows of a sorted run; from here on a sort runs on all threads.
pub(super) const RUN: usize = 32 * 1024;
/// Rows of a merge between two looks at the cancel token.
const MERGE_ROWS: usize = 8 * 1024;

/// Sort keys, either packed into words or in Arrow's row format, whose bytes compare as the keys do.
pub(crate) struct OrderKeys {
    /// The row format: [`PIECE`] rows each, but the last. Empty for packed keys.
    pieces: Vec<Rows>,
    word: Word,
    /// The first word of packed keys.
    first: Option<Words>,
    /// The second word of each row, where two are all of the keys: ties are decided by one load.
    pub(super) second: Option<Words>,
}

/// A row with the word of its key.
pub(crate) type Prefixed = (u64, u32);

impl OrderKeys {
    /// The keys of `rows` rows in the row format.
    pub fn new(converter: &RowConverter, columns: &[ArrayRef], rows: usize, cancel: &CancelToken) -> Result<OrderKeys> {
        let pieces = per_piece(rows, cancel, &|start, rows| {
            let part = |column: &ArrayRef| stoa_functions::by_length(normalized(&column.slice(start, rows)));
            Ok(converter.convert_columns(&columns.iter().map(part).collect::<Vec<_>>())?)
        })?;
        let (word, second) = Word::new(&pieces);
        let words = |second: Word| {
            per_piece(rows, cancel, &|start, rows| {
                let mut words = vec![0; rows];
                second.fill(&pieces[start / PIECE], &mut words, |slot, _, word| *slot = word);
                Ok(words)
            })
        };
        // Fewer rows are in the cache.
        let second = second.filter(|_| pieces.len() > 1).map(words).transpose()?.map(Words);
        Ok(OrderKeys { pieces, word, first: None, second })
    }

    /// Packed keys of columns in any encoding, if they fit. They compare only with each other, and have no [`OrderKeys::row`].
    pub fn packed(columns: &[ArrayRef], options: &[SortOptions], rows: usize, cancel: &CancelToken) -> Result<Option<OrderKeys>> {
        Ok(pack(columns, options, rows, cancel)?.map(|(first, second)| OrderKeys {
            pieces: vec![],
            word: Word::packed(second.is_none()),
            first: Some(first),
            second,
        }))
    }

    /// Whether rows with equal words have equal keys.
    pub fn is_one_word(&self) -> bool {
        self.word.exact
    }

    /// The key of a row in the row format.
    pub fn row(&self, row: u32) -> Row<'_> {
        self.pieces[row as usize / PIECE].row(row as usize % PIECE)
    }

    /// The part of a key that orders rows with equal words.
    pub fn rest(&self, row: u32) -> (u64, Option<Row<'_>>) {
        match &self.second {
            Some(second) => (second.get(row), None),
            None => (0, (!self.word.exact).then(|| self.row(row))),
        }
    }

    /// A row in the form that sorts fast among the rows of these keys.
    #[inline]
    pub fn prefixed(&self, row: u32) -> Prefixed {
        match &self.first {
            Some(first) => (first.get(row), row),
            None => (self.word.of(self.row(row).data()), row),
        }
    }

    /// Some rows in that form.
    pub fn of_rows(&self, rows: &[u32]) -> Vec<Prefixed> {
        match &self.first {
            _ if rows.len() > 2 * RUN => rows.par_iter().map(|row| self.prefixed(*row)).collect(),
            Some(first) => rows.iter().map(|row| (first.get(*row), *row)).collect(),
            None => rows.iter().map(|row| self.prefixed(*row)).collect(),
        }
    }

    /// Moves the row with a sorted position there, and the earlier ones before it.
    pub fn select(&self, rows: &mut [Prefixed], position: usize) {
        match self.word.exact {
            // One wide comparison has no branch.
            true => rows.select_nth_unstable_by_key(position, |row| u128::from(row.0) << 64 | u128::from(row.1)),
            false => rows.select_nth_unstable_by(position, |a, b| self.compare(a, b)),
        };
    }

    /// The first bytes of the key of a row.
    pub fn first_bytes(&self, row: u32) -> u64 {
        prefix(self.row(row).data())
    }

    /// All rows in that form.
    pub fn all(&self) -> Vec<Prefixed> {
        if let Some(first) = &self.first {
            return first.numbered();
        }
        let mut all = vec![(0, 0); self.pieces.iter().map(Rows::num_rows).sum()];
        let fill = |(piece, (rows, keys)): (usize, (&mut [Prefixed], &Rows))| {
            self.word.fill(keys, rows, |slot, row, word| *slot = (word, (piece * PIECE + row) as u32));
        };
        match self.pieces.len() {
            0 | 1 => all.chunks_mut(PIECE).zip(&self.pieces).enumerate().for_each(fill),
            _ => all.par_chunks_mut(PIECE).zip(&self.pieces).enumerate().for_each(fill),
        }
        all
    }

    /// The order of two rows; equal keys are in the order of the rows.
    #[inline]
    pub fn compare(&self, a: &Prefixed, b: &Prefixed) -> Ordering {
        a.0.cmp(&b.0).then_with(|| self.compare_rests(a.1, b.1)).then(a.1.cmp(&b.1))
    }

    /// The order of the keys of two rows whose words are equal.
    #[inline]
    fn compare_rests(&self, a: u32, b: u32) -> Ordering {
        match &self.second {
            Some(second) => second.get(a).cmp(&second.get(b)),
            None if self.word.exact => Ordering::Equal,
            None => self.row(a).cmp(&self.row(b)),
        }
    }

    /// Whether two rows have equal keys.
    #[inline]
    pub fn same(&self, a: &Prefixed, b: &Prefixed) -> bool {
        a.0 == b.0 && self.compare_rests(a.1, b.1).is_eq()
    }

    /// Sorts rows by their keys.
    pub fn sort(&self, rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()> {
        cancel.check()?;
        radix::sort(rows, cancel)?;
        if self.word.exact { Ok(()) } else { self.refine(rows, self.word.next, cancel) }
    }

    /// Sorts rows that may be in order already.
    pub fn sort_unless_sorted(&self, rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()> {
        for piece in cancel.pieces(rows.len()) {
            let piece = piece?;
            let with_next = piece.start..rows.len().min(piece.end + 1);
            if !rows[with_next].is_sorted_by(|a, b| self.compare(a, b) == Ordering::Less) {
                return self.sort(rows, cancel);
            }
        }
        Ok(())
    }
}

/// The first bytes of a key, which compare fast.
pub(crate) fn prefix(key: &[u8]) -> u64 {
    piece(key, 0)
}

/// Sorts runs, then merges pairs of runs until one is left.
pub(super) fn sort<T: Copy + Send + Sync>(
    rows: &mut [T],
    compare: impl Fn(&T, &T) -> Ordering + Sync,
    cancel: &CancelToken,
) -> Result<()> {
    cancel.check()?;
    if rows.len() <= RUN {
        rows.sort_unstable_by(compare);
        return Ok(());
    }
    rows.par_chunks_mut(RUN).try_for_each(|run| {
        cancel.check()?;
        run.sort_unstable_by(&compare);
        Ok::<_, Error>(())
    })?;
    let mut scratch = rows.to_vec();
    let (mut from, mut to) = (&mut *rows, scratch.as_mut_slice());
    let mut run = RUN;
    let mut swapped = false;
    while run < from.len() {
        let pairs = from.par_chunks(2 * run).zip(to.par_chunks_mut(2 * run));
        pairs.try_for_each(|(from, to)| {
            let (left, right) = from.split_at(run.min(from.len()));
            merge(left, right, to, &compare, cancel)
        })?;
        std::mem::swap(&mut from, &mut to);
        swapped = !swapped;
        run *= 2;
    }
    if swapped {
        rows.copy_from_slice(&scratch);
    }
    Ok(())
}

/// Sorts the rows of each part by themselves, on all threads. Parts begin at `starts`, the last of which is the end.
pub(crate) fn sort_parts<T: Copy + Send + Sync>(
    starts: &[usize],
    rows: &mut [T],
    compare: &(impl Fn(&T, &T) -> Ordering + Sync),
    cancel: &CancelToken,
) -> Result<()> {
    cancel.check()?;
    let Some((first, parts)) = starts.first().zip(starts.len().checked_sub(1)) else { return Ok(()) };
    if parts <= 1 {
        return sort(rows, compare, cancel);
    }
    if rows.len() <= RUN {
        starts.array_windows().for_each(|[start, end]| rows[start - first..end - first].sort_unstable_by(compare));
        return Ok(());
    }
    let middle = starts.partition_point(|start| start - first < rows.len() / 2).clamp(1, parts - 1);
    let (left, right) = rows.split_at_mut(starts[middle] - first);
    let (left, right) = rayon::join(
        || sort_parts(&starts[..=middle], left, compare, cancel),
        || sort_parts(&starts[middle..], right, compare, cancel),
    );
    left.and(right)
}

/// Merges two sorted runs.
fn merge<T: Copy>(
    left: &[T],
    right: &[T],
    to: &mut [T],
    compare: &impl Fn(&T, &T) -> Ordering,
    cancel: &CancelToken,
) -> Result<()> {
    let (mut l, mut r) = (0, 0);
    for part in to.chunks_mut(MERGE_ROWS) {
        cancel.check()?;
        for slot in part {
            let from_left = r == right.len() || (l < left.len() && compare(&left[l], &right[r]) != Ordering::Greater);
            *slot = if from_left { left[l] } else { right[r] };
            l += usize::from(from_left);
            r += usize::from(!from_left);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Float64Array, Int64Array, StringViewArray};
    use arrow::datatypes::DataType;
    use arrow::row::SortField;

    use super::*;

    fn sorted(texts: &[String], cancel: &CancelToken) -> Result<Vec<u32>> {
        let column: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
        let converter = RowConverter::new(vec![SortField::new(DataType::Utf8View)]).unwrap();
        let keys = OrderKeys::new(&converter, &[column], texts.len(), cancel)?;
        let mut rows: Vec<Prefixed> = (0..texts.len() as u32).map(|row| keys.prefixed(row)).collect();
        assert_eq!(rows, keys.all());
        keys.sort(&mut rows, cancel)?;
        Ok(rows.into_iter().map(|(_, row)| row).collect())
    }

    /// Keys of more than one word and no more than two, with many ties in the first.
    #[test]
    fn second_words_decide_ties() {
        let count = 3 * PIECE + 5;
        let value = |row: usize| (!row.is_multiple_of(11)).then(|| (row * 7919 % 101) as f64 / 7.0 - 3.0);
        let other = |row: usize| (row * 31 % 1009) as i64;
        let columns: [ArrayRef; 2] = [
            Arc::new((0..count).map(value).collect::<Float64Array>()),
            Arc::new(Int64Array::from_iter_values((0..count).map(other))),
        ];
        let converter =
            RowConverter::new(columns.iter().map(|column| SortField::new(column.data_type().clone())).collect()).unwrap();
        let keys = OrderKeys::new(&converter, &columns, count, &CancelToken::default()).unwrap();
        assert!(keys.second.is_some());
        let mut rows = keys.all();
        keys.sort(&mut rows, &CancelToken::default()).unwrap();
        for [a, b] in rows.array_windows() {
            let key = |row: u32| (value(row as usize), other(row as usize));
            assert!((key(a.1), a.1) < (key(b.1), b.1) && keys.compare(a, b).is_lt());
            assert_eq!(keys.same(a, b), key(a.1) == key(b.1));
        }
    }

    /// Whatever the number of runs and pieces, rows are in the order of their keys, equal ones in their own.
    #[test]
    fn rows_are_in_order() {
        for count in [0, 1, 7, PIECE + 1, RUN, RUN + 1, 2 * RUN, 5 * RUN + 3] {
            // Longer than all that a word is made of, with what differs at any place.
            let common = "common prefix ".repeat(9);
            let text = |i: usize| common[..i * 7 % common.len()].to_owned() + &(i * 7919 % 1009).to_string();
            let texts: Vec<String> = (0..count).map(text).collect();
            let mut expected: Vec<u32> = (0..count as u32).collect();
            expected.sort_by_key(|row| &texts[*row as usize]);
            assert_eq!(sorted(&texts, &CancelToken::default()).unwrap(), expected, "{count} rows");
        }
        let cancelled = CancelToken::default();
        cancelled.cancel();
        assert!(matches!(sorted(&["a".into()], &cancelled), Err(Error::Cancelled)));
    }
}
