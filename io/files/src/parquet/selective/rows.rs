//! The rows that a column has to decode.

use std::borrow::Cow;
use std::ops::Range;

use stoa_kernels::mask;

/// Some rows of a row group or page, or some values of a page.
pub(super) struct Rows<'a> {
    pub range: Range<usize>,
    /// Ascending, and relative to the start of the range; `None`: all.
    pub selection: Option<Cow<'a, [u32]>>,
    /// The selection as a mask, if one is at hand and is not known to be sparse.
    pub mask: Option<Vec<u64>>,
}

impl Rows<'_> {
    pub fn all(range: Range<usize>) -> Rows<'static> {
        Rows { range, selection: None, mask: None }
    }

    pub fn len(&self) -> usize {
        self.selection.as_deref().map_or(self.range.len(), <[u32]>::len)
    }

    /// The selected row at a position.
    pub fn get(&self, position: usize) -> Option<usize> {
        match &self.selection {
            Some(selection) => selection.get(position).map(|row| self.range.start + *row as usize),
            None => self.range.clone().nth(position),
        }
    }

    /// Those in a page that overlaps the range, relative to the page.
    pub fn within(&self, page: &Range<usize>) -> Rows<'_> {
        let (start, end) = (self.range.start.max(page.start), self.range.end.min(page.end));
        let (low, high) = ((start - self.range.start) as u32, (end - self.range.start) as u32);
        let selection = self.selection.as_deref().map(|all| {
            let inside = &all[all.partition_point(|row| *row < low)..all.partition_point(|row| *row < high)];
            if low == 0 { Cow::Borrowed(inside) } else { inside.iter().map(|row| row - low).collect() }
        });
        let mask = self.mask.as_deref().map(|all| {
            let mut inside: Vec<u64> = (low..high).step_by(64).map(|row| mask::window(all, row.into())).collect();
            mask::clear_tail(&mut inside, end - start);
            inside
        });
        Rows { range: start - page.start..end - page.start, selection, mask }
    }

    /// Keeps the selected rows at some positions, which are also given as a mask.
    pub fn retain(&mut self, mut positions: Vec<u32>, mask: Vec<u64>) {
        self.mask = (self.selection.is_none() && 3 * positions.len() > self.range.len()).then_some(mask);
        if let Some(selection) = self.selection.as_deref() {
            for position in &mut positions {
                *position = selection[*position as usize];
            }
        }
        self.selection = Some(positions.into());
    }
}
