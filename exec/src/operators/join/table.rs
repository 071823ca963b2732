//! The build side of a join, complete.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arrow::array::{ArrayRef, BooleanArray};
use arrow::buffer::BooleanBuffer;
use stoa_columnstore::KeySet;

use super::alternatives::Alternatives;
use super::band::Band;
use super::index::Index;
use super::keys::KeyForm;
use super::members::Members;
use super::narrow::Frame;
use super::nearest::Nearest;
use crate::{Reservation, Result};

/// The build side of a join: its rows, and an index from keys to them.
pub(crate) struct JoinTable {
    /// Whether [`JoinTable::direct_pairs`] may be used.
    pub probes_directly: bool,
    /// The columns that are read above the build or by the residual, contiguous.
    pub columns: Vec<ArrayRef>,
    /// The frame of each column that is stored as offsets; may be empty.
    pub frames: Vec<Option<Frame>>,
    /// Positions of strings that leave as numbers of their rows.
    pub by_row: Vec<usize>,
    /// Number of rows.
    pub rows: usize,
    /// Whether the build side has no rows, here or elsewhere.
    pub is_empty: bool,
    /// Form of the keys.
    pub form: KeyForm,
    /// From keys to rows.
    pub index: Index,
    /// The order of the rows of each key, if the join compares something besides.
    pub band: Option<Band>,
    /// The meaning of the band of an ASOF join.
    pub nearest: Option<Nearest>,
    /// What gives the candidate pairs in place of the index, if the join is by one of several equalities.
    pub alternatives: Option<Alternatives>,
    /// Turns the codes of keys into those of the index, where it has others.
    pub ranks: Option<Members>,
    /// The runtime filter of the only key, if it has no false positives.
    pub exact_keys: Option<Arc<KeySet>>,
    /// Whether a build row has a NULL among its keys.
    pub null_keys: bool,
    /// One bit a row: it has a match. Empty unless build rows are output.
    pub matched: Bits,
    /// A probe row was seen.
    pub probed: AtomicBool,
    /// A probe row with a NULL key was seen.
    pub probed_null: AtomicBool,
    /// For each row, whether it has a NULL key; kept only for marks on the build side.
    pub null_rows: Option<BooleanArray>,
    /// The memory of all that.
    #[allow(dead_code, reason = "held until the table is dropped")]
    pub reservation: Reservation,
}

impl JoinTable {
    /// The values of rows that were taken from a column.
    pub fn decode(&self, column: usize, stored: ArrayRef) -> Result<ArrayRef> {
        match self.frames.get(column) {
            Some(Some(frame)) => frame.widen(&stored),
            _ => Ok(stored),
        }
    }

    /// For people.
    pub fn description(&self) -> String {
        if let Some(alternatives) = &self.alternatives {
            return format!("join by one of {} keys", alternatives.count());
        }
        let unique = if self.index.is_unique() { ", unique keys" } else { "" };
        let form = match &self.form {
            KeyForm::Hashed(_, table) => format!("hash join{unique}, {} slots", table.slots()),
            KeyForm::Bucketed(_, buckets) => format!("bucket join{unique}, {} entries", buckets.entries()),
            KeyForm::Dense(_) => self.index.description(),
            KeyForm::Stretched(_, outliers) => format!("{}, {} outliers", self.index.description(), outliers.count()),
        };
        let by_rank = if self.ranks.is_some() { ", by rank" } else { "" };
        let in_order = if self.band.is_some() { ", in the order of a value" } else { "" };
        let narrowed = if self.frames.iter().any(Option::is_some) { ", narrowed columns" } else { "" };
        let coded = if self.by_row.is_empty() { "" } else { ", strings as codes" };
        format!("{form}{by_rank}{in_order}{narrowed}{coded}")
    }
}

/// Bits that several workers set.
#[derive(Debug, Default)]
pub(crate) struct Bits(Vec<AtomicU64>);

impl Bits {
    /// `bits` zeros.
    pub fn new(bits: usize) -> Bits {
        Bits((0..bits.div_ceil(64)).map(|_| AtomicU64::new(0)).collect())
    }

    /// Sets bits. Neighbours in one word share an atomic operation.
    pub fn set(&self, bits: &[u32]) {
        let words = self.0.as_slice();
        let flush = |at: usize, mask: u64| {
            if mask != 0 {
                words[at].fetch_or(mask, Ordering::Relaxed);
            }
        };
        let (mut current, mut pending) = (0, 0);
        for (at, mask) in bits.iter().map(|bit| (*bit as usize / 64, 1u64 << (bit % 64))) {
            if words[at].load(Ordering::Relaxed) & mask == 0 {
                if at != current {
                    flush(current, pending);
                    (current, pending) = (at, 0);
                }
                pending |= mask;
            }
        }
        flush(current, pending);
    }

    /// The bits `start..start + len`.
    pub fn range(&self, start: usize, len: usize) -> BooleanBuffer {
        let words = self.0[start / 64..(start + len).div_ceil(64)].iter().map(|word| word.load(Ordering::Relaxed));
        BooleanBuffer::new(words.collect::<Vec<u64>>().into(), start % 64, len)
    }
}
