//! A range of rows and a selection in it, block by block.

use super::width::PACKED;

/// The part of a read that falls into one block.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockSpan<'a> {
    /// The block.
    pub(super) block: usize,
    /// First row of the read within the block.
    pub(super) skip: usize,
    /// Rows of the read within the block.
    pub(super) rows: usize,
    /// The selected rows, relative to the read's first row.
    picks: Option<&'a [u32]>,
    /// The read's first row minus the block's.
    shift: isize,
}

impl BlockSpan<'_> {
    /// Rows that are wanted.
    pub(super) fn len(&self) -> usize {
        self.picks.map_or(self.rows, <[u32]>::len)
    }

    /// Replaces `out` by the positions of the wanted rows within the block.
    pub(super) fn positions(&self, out: &mut Vec<u32>) {
        out.clear();
        match self.picks {
            None => out.extend(self.skip as u32..(self.skip + self.rows) as u32),
            Some(picks) => out.extend(picks.iter().map(|&pick| self.position(pick) as u32)),
        }
    }

    /// Calls with each wanted row, as its position within the block.
    #[inline]
    pub(super) fn each(&self, mut visit: impl FnMut(usize)) {
        match self.picks {
            None => (self.skip..self.skip + self.rows).for_each(visit),
            Some(picks) => picks.iter().for_each(|&pick| visit(self.position(pick))),
        }
    }

    /// Appends a function of the position of each wanted row.
    #[inline]
    pub(super) fn extend<T>(self, out: &mut Vec<T>, value: impl Fn(usize) -> T) {
        match self.picks {
            None => out.extend((self.skip..(self.skip + self.rows).min(PACKED)).map(value)),
            Some(picks) => out.extend(picks.iter().map(move |&pick| value(self.position(pick)))),
        }
    }

    /// The position of a selected row within the block. The mask lets the compiler drop the bounds check.
    #[inline]
    fn position(&self, pick: u32) -> usize {
        (pick as isize + self.shift) as usize & (PACKED - 1)
    }
}

/// The spans of a read. The selection is ascending and within `rows`.
pub(super) fn spans<'a>(first_row: usize, rows: usize, selection: Option<&'a [u32]>) -> impl Iterator<Item = BlockSpan<'a>> {
    let end = first_row + rows;
    let blocks = if rows == 0 { 0..0 } else { first_row / PACKED..end.div_ceil(PACKED) };
    let mut rest = selection;
    blocks.filter_map(move |block| {
        let start = block * PACKED;
        let skip = first_row.saturating_sub(start);
        let rows = (end - start).min(PACKED) - skip;
        let picks = rest.map(|all| {
            let limit = start + skip + rows - first_row;
            let count = if all.last().is_some_and(|&last| (last as usize) < limit) {
                all.len()
            } else {
                all.partition_point(|&p| (p as usize) < limit)
            };
            let (mine, others) = all.split_at(count);
            rest = Some(others);
            mine
        });
        let span = BlockSpan { block, skip, rows, picks, shift: first_row as isize - start as isize };
        (span.len() > 0).then_some(span)
    })
}
