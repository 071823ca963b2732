//! Frames as ranges of rows.

use std::iter::repeat_n;
use std::ops::Range;

use stoa_plan::{Frame, FrameBound, FrameExclusion, FrameUnits, Literal, Value};

use super::compiled::Compiled;
use super::offsets::Offsets;
use super::{Sorted, number};
use crate::{Error, Result};

/// The frame of every row. Within a partition neither start nor end ever goes back.
pub(super) struct Frames {
    pub starts: Vec<u32>,
    /// Not before the start.
    pub ends: Vec<u32>,
    pub excluded: Option<Excluded>,
}

/// Rows that do not count.
pub(super) struct Excluded {
    starts: Vec<u32>,
    ends: Vec<u32>,
    /// But for the current row.
    has_current: bool,
}

/// The rows of a frame that count.
pub(super) struct Pieces {
    /// Before what is excluded.
    pub first: Range<usize>,
    /// The current row, if it counts although its peers do not.
    pub current: Option<usize>,
    /// Behind what is excluded.
    pub last: Range<usize>,
}

impl Frames {
    pub fn new(frame: &Frame, compiled: &Compiled, sorted: &Sorted<'_>) -> Result<Frames> {
        let starts = bound(&frame.start, frame.units, compiled, sorted, false)?;
        let mut ends = bound(&frame.end, frame.units, compiled, sorted, true)?;
        ends.iter_mut().zip(&starts).for_each(|(end, start)| *end = (*end).max(*start));
        Ok(Frames { starts, ends, excluded: excluded(frame.exclude, sorted) })
    }

    /// Empties the frames outside a non-empty range of rows, so that they cost nothing and cannot overflow.
    pub fn restrict(&mut self, rows: Range<usize>) {
        let (first, last) = (self.starts[rows.start], self.ends[rows.end - 1]);
        for bounds in [&mut self.starts, &mut self.ends] {
            bounds[..rows.start].fill(first);
            bounds[rows.end..].fill(last);
        }
    }

    /// The frames after adding rows at both ends. Those of the rows `wanted` cover the added rows, and the others are empty.
    pub fn widened(&self, before: usize, after: usize, wanted: &Range<usize>) -> Frames {
        let end = number(before + self.starts.len() + after);
        let shifted = |bounds: &[u32], widened: Option<u32>| -> Vec<u32> {
            let own = bounds.iter().map(|bound| widened.unwrap_or(bound + number(before)));
            repeat_n(0, before).chain(own).chain(repeat_n(end, after)).collect()
        };
        let excluded = self.excluded.as_ref().map(|rows| Excluded {
            starts: shifted(&rows.starts, None),
            ends: shifted(&rows.ends, None),
            has_current: rows.has_current,
        });
        let starts = shifted(&self.starts, (before > 0).then_some(0));
        let mut frames = Frames { starts, ends: shifted(&self.ends, (after > 0).then_some(end)), excluded };
        frames.restrict(before + wanted.start..before + wanted.end);
        frames
    }

    /// The whole frame of a row.
    #[inline]
    pub fn range(&self, row: usize) -> Range<usize> {
        self.starts[row] as usize..self.ends[row] as usize
    }

    /// The rows of a frame that count.
    #[inline]
    pub fn pieces(&self, row: usize) -> Pieces {
        let frame = self.range(row);
        let Some(excluded) = &self.excluded else {
            return Pieces { last: frame.end..frame.end, first: frame, current: None };
        };
        let (from, to) = (excluded.starts[row] as usize, excluded.ends[row] as usize);
        Pieces {
            first: frame.start..from.clamp(frame.start, frame.end),
            current: (excluded.has_current && frame.contains(&row)).then_some(row),
            last: to.clamp(frame.start, frame.end)..frame.end,
        }
    }
}

impl Pieces {
    /// Its rows in order.
    pub fn parts(&self) -> [Range<usize>; 3] {
        let current = self.current.map_or(0..0, |row| row..row + 1);
        [self.first.clone(), current, self.last.clone()]
    }
}

fn excluded(exclude: FrameExclusion, sorted: &Sorted<'_>) -> Option<Excluded> {
    let rows = number(sorted.rows.rows);
    if exclude == FrameExclusion::CurrentRow {
        return Some(Excluded { starts: (0..rows).collect(), ends: (1..=rows).collect(), has_current: false });
    }
    let (mut starts, mut ends) = (vec![], vec![]);
    for peers in sorted.places.peers() {
        starts.resize(peers.end, number(peers.start));
        ends.resize(peers.end, number(peers.end));
    }
    let has_current = exclude == FrameExclusion::Ties;
    (exclude != FrameExclusion::NoOthers).then_some(Excluded { starts, ends, has_current })
}

/// One bound for every row: the first row of the frame, or with `end` the one behind the last.
pub(super) fn bound(
    bound: &FrameBound,
    units: FrameUnits,
    compiled: &Compiled,
    sorted: &Sorted<'_>,
    end: bool,
) -> Result<Vec<u32>> {
    let rows = sorted.rows.rows;
    let (offset, following) = match bound {
        FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => {
            let mut edges = Vec::with_capacity(rows);
            for partition in sorted.places.partitions() {
                edges.resize(partition.end, number(if end { partition.end } else { partition.start }));
            }
            return Ok(edges);
        }
        FrameBound::CurrentRow if units == FrameUnits::Rows => {
            let first = u32::from(end);
            return Ok((first..first + number(rows)).collect());
        }
        FrameBound::CurrentRow => return Ok(groups(0, false, sorted, end)),
        FrameBound::Preceding(offset) => (offset, false),
        FrameBound::Following(offset) => (offset, true),
    };
    match units {
        FrameUnits::Rows => Ok(rows_away(count(offset)?, following, sorted, end)),
        FrameUnits::Groups => Ok(groups(count(offset)?, following, sorted, end)),
        FrameUnits::Range => Offsets::new(compiled, sorted)?.bound(offset, following, sorted, end),
    }
}

fn count(offset: &Literal) -> Result<usize> {
    match offset.value {
        Value::UInt(count) => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        _ => Err(Error::Internal("a frame of rows has an offset that is not a number".into())),
    }
}

fn rows_away(count: usize, following: bool, sorted: &Sorted<'_>, end: bool) -> Vec<u32> {
    let mut bounds = Vec::with_capacity(sorted.rows.rows);
    for partition in sorted.places.partitions() {
        bounds.extend(partition.clone().map(|row| {
            let row = row + usize::from(end);
            let bound = if following { row.saturating_add(count) } else { row.saturating_sub(count) };
            number(bound.clamp(partition.start, partition.end))
        }));
    }
    bounds
}

/// The start or the end of the group of peers that is so many groups away.
fn groups(count: usize, following: bool, sorted: &Sorted<'_>, end: bool) -> Vec<u32> {
    let peers = &sorted.places.peers;
    let mut bounds = Vec::with_capacity(sorted.rows.rows);
    let mut first = 0;
    for partition in sorted.places.partitions() {
        // Groups `first..last` are those of the partition.
        let mut last = first;
        while (peers[last] as usize) < partition.end {
            last += 1;
        }
        for group in first..last {
            let at = group + usize::from(end);
            let at = if following { at.saturating_add(count) } else { at.saturating_sub(count) };
            bounds.resize(peers[group + 1] as usize, peers[at.clamp(first, last)]);
        }
        first = last;
    }
    bounds
}
