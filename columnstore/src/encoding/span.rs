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

    /// Whether at least one row in so many is wanted.
    pub(super) fn has_one_in(&self, rows: usize) -> bool {
        self.picks.is_none_or(|picks| picks.len() * rows >= PACKED.min(self.skip + self.rows))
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

    /// Appends the selected values of a block. Where nearly all are selected, most follow each other and are copied eight at a time.
    fn pick<T: Copy>(&self, picks: &[u32], values: &[T; PACKED], out: &mut Vec<T>) {
        let (eights, rest) = if picks.len() * 32 > self.rows * 31 { picks.as_chunks::<8>() } else { (&[][..], picks) };
        for eight in eights {
            if eight[7] - eight[0] == 7 {
                out.extend_from_slice(&values[self.position(eight[0])..][..8]);
            } else {
                out.extend(eight.iter().map(|&pick| values[self.position(pick)]));
            }
        }
        let span = *self;
        out.extend(rest.iter().map(move |&pick| values[span.position(pick)]));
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

/// Values of a whole block that are unpacked in the time of a single one.
const SPARSE: usize = 12;

/// Appends the values of some rows of a block.
pub(super) type Gather<'a, T> = &'a dyn Fn(usize, &[u32], &mut Vec<T>);

/// Collects fixed-width values: whole blocks straight into the result, dense selections by way of a decoded block, sparse ones value
/// by value if `get` is given.
pub(super) fn collect<T: Copy + Default>(
    first_row: usize,
    rows: usize,
    selection: Option<&[u32]>,
    mut decode: impl FnMut(usize, &mut [T; PACKED]),
    get: Option<Gather<'_, T>>,
) -> Vec<T> {
    let total = selection.map_or(rows, <[u32]>::len);
    if selection.is_none() && first_row.is_multiple_of(PACKED) {
        let mut out: Vec<[T; PACKED]> = Vec::with_capacity(rows.div_ceil(PACKED));
        for block in 0..rows.div_ceil(PACKED) {
            // Cleared block by block, so that it is in the first-level cache when it is written.
            out.resize_with(block + 1, || [T::default(); PACKED]);
            decode(first_row / PACKED + block, &mut out[block]);
        }
        let mut out = out.into_flattened();
        out.truncate(rows);
        return out;
    }
    let mut out = Vec::with_capacity(total);
    let mut decoded = None;
    let mut picks = Vec::new();
    for span in spans(first_row, rows, selection) {
        match get {
            Some(get) if !span.has_one_in(SPARSE) => {
                span.positions(&mut picks);
                get(span.block, &picks, &mut out);
            }
            _ => {
                let decoded = decoded.get_or_insert_with(|| [T::default(); PACKED]);
                decode(span.block, decoded);
                match span.picks {
                    None => out.extend_from_slice(&decoded[span.skip..span.skip + span.rows]),
                    Some(picks) => span.pick(picks, decoded, &mut out),
                }
            }
        }
    }
    out
}
