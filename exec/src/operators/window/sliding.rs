//! Aggregates over frames that move forward, by two stacks: the values behind the middle are combined as they come, those before it into
//! the combination of each with all up to the middle. When the start of the frame passes the middle, that is moved to the end. So every value
//! is combined twice at most, whatever the width of the frame, and none is ever taken out of a result.

use std::ops::Range;

use super::frames::Frames;
use crate::{CancelToken, Result};

/// A frame that moves forward.
struct Sliding<T> {
    /// For rows before the middle the combination of their values up to it.
    before: Vec<T>,
    /// The row that `before` begins with.
    first: usize,
    middle: usize,
    end: usize,
    /// The combination from the middle to the end.
    behind: T,
}

/// How values are combined.
pub(super) trait Combine {
    type Value: Copy;

    /// The combination of no values.
    fn empty(&self) -> Self::Value;

    /// The value of a row.
    fn value(&self, row: usize) -> Self::Value;

    /// The combination of the values of earlier and of later rows.
    fn combine(&self, earlier: Self::Value, later: Self::Value) -> Self::Value;
}

impl<T: Copy> Sliding<T> {
    fn new(empty: T) -> Sliding<T> {
        Sliding { before: vec![], first: 0, middle: 0, end: 0, behind: empty }
    }

    /// Moves the frame, whose start and end never go back; the combination of its values.
    #[inline]
    fn move_to<C: Combine<Value = T>>(&mut self, range: Range<usize>, of: &C) -> T {
        if range.start >= self.end {
            (self.middle, self.end, self.behind) = (range.start, range.start, of.empty());
        }
        for row in self.end..range.end {
            self.behind = of.combine(self.behind, of.value(row));
        }
        self.end = self.end.max(range.end);
        if range.start > self.middle {
            self.pass_middle(range.start, of);
        }
        match range.start < self.middle {
            true => of.combine(self.before[range.start - self.first], self.behind),
            false => self.behind,
        }
    }

    fn pass_middle<C: Combine<Value = T>>(&mut self, start: usize, of: &C) {
        self.before.clear();
        self.before.resize(self.end - start, of.empty());
        let mut all = of.empty();
        for (slot, row) in self.before.iter_mut().zip(start..self.end).rev() {
            all = of.combine(of.value(row), all);
            *slot = all;
        }
        (self.first, self.middle, self.behind) = (start, self.end, of.empty());
    }
}

/// The combination of the values in the frame of every row.
pub(super) fn combined<C: Combine>(frames: &Frames, of: &C, cancel: &CancelToken) -> Result<Vec<C::Value>> {
    let mut results = Vec::with_capacity(frames.starts.len());
    let mut first = Sliding::new(of.empty());
    let mut last = Sliding::new(of.empty());
    for piece in cancel.pieces(frames.starts.len()) {
        let piece = piece?;
        if frames.excluded.is_none() {
            // Frames with the same rows are of one partition, in which none goes back: all between them are the same.
            if frames.range(piece.start) == frames.range(piece.end - 1) && !frames.range(piece.start).is_empty() {
                results.resize(piece.end, first.move_to(frames.range(piece.start), of));
            } else {
                results.extend(piece.map(|row| first.move_to(frames.range(row), of)));
            }
            continue;
        }
        for row in piece {
            let pieces = frames.pieces(row);
            let mut all = first.move_to(pieces.first, of);
            if let Some(current) = pieces.current {
                all = of.combine(all, of.value(current));
            }
            results.push(of.combine(all, last.move_to(pieces.last, of)));
        }
    }
    Ok(results)
}
