//! Selected rows in both forms, for reading several columns.

use stoa_kernels::mask;

/// A mask and its row numbers. They agree by construction, so reads need not validate their order.
#[derive(Debug, Default)]
pub struct Selection {
    mask: Vec<u64>,
    rows: Vec<u32>,
}

impl Selection {
    /// Selects the rows of a mask, reusing the memory.
    pub fn assign(&mut self, words: &[u64]) {
        assert!(words.len() <= 1 << 26, "row numbers have 32 bits");
        words.clone_into(&mut self.mask);
        self.rows.clear();
        mask::to_selection(words, &mut self.rows);
    }

    /// The row numbers, ascending.
    #[must_use]
    pub fn rows(&self) -> &[u32] {
        &self.rows
    }

    pub(super) fn mask(&self) -> &[u64] {
        &self.mask
    }
}
