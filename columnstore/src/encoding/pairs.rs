//! Comparisons of two bit-packed columns, by the sign of their difference in the narrowest integer that holds it.

use stoa_kernels::bitpack::{Affine, Output, retain_difference};
use stoa_kernels::{compare, elementwise, mask};

use super::bitpacked::BitPacked;
use super::body::Body;
use super::loading::Used;
use super::width::PACKED;
use super::{EncodedColumn, bulk};
use crate::{Error, Result};

/// With at most one selected row in this many, only those rows are decoded.
const SPARSE: usize = 128;

/// How the left value relates to the right one.
#[derive(Clone, Copy, Debug)]
pub enum Relation {
    /// `=`
    Equal,
    /// `<>`
    NotEqual,
    /// `>`
    Greater,
    /// `>=`
    AtLeast,
}

/// A comparison of two columns of a segment.
#[derive(Clone, Copy, Debug)]
pub struct PairFilter {
    relation: Relation,
    /// No two values are further apart.
    distance: i64,
}

impl PairFilter {
    /// Declines unless both columns are bit-packed, of one type, and their differences fit 64 bits.
    #[must_use]
    pub fn new(relation: Relation, [left, right]: [&EncodedColumn; 2]) -> Option<PairFilter> {
        let (Body::BitPacked(a), Body::BitPacked(b)) = (&left.opened().ok()?.body, &right.opened().ok()?.body) else {
            return None;
        };
        let highest = |body: &BitPacked| {
            let residual = (0..body.blocks.blocks()).map(|block| body.blocks.max(block)).max()?;
            i128::from(residual).checked_mul(body.frame.divisor.into())?.checked_add(body.frame.base)
        };
        let distance = highest(a)?.max(highest(b)?).checked_sub(a.frame.base.min(b.frame.base))?;
        (left.ty == right.ty).then_some(PairFilter { relation, distance: distance.try_into().ok()? })
    }

    /// As [`EncodedColumn::filter_prepared`], for the columns that the filter was made for.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the rows or the mask do not match the columns.
    pub fn apply(&self, columns: [&EncodedColumn; 2], first_row: usize, rows: usize, words: &mut [u64]) -> Result<()> {
        let [left, right] = columns.map(|column| {
            column.check_range(first_row, rows)?;
            column.load(first_row..first_row + rows, Used::Mask(words))
        });
        let columns = [left?, right?];
        let is_aligned = first_row.is_multiple_of(PACKED) && words.len() == mask::words(rows);
        let (Body::BitPacked(left), Body::BitPacked(right), true) = (&columns[0].body, &columns[1].body, is_aligned) else {
            return Err(Error::Invalid(format!("cannot compare rows {first_row}+{rows} of two columns")));
        };
        mask::clear_tail(words, rows);
        for column in columns {
            column.nulls()?.retain(true, first_row, rows, words);
        }
        match self.distance {
            ..0x8000 => retain([left, right], first_row, self.range(u16::MAX, u16::MAX / 2), u16::wrapping_sub, words),
            0x8000..0x8000_0000 => retain([left, right], first_row, self.range(u32::MAX, u32::MAX / 2), u32::wrapping_sub, words),
            _ => retain([left, right], first_row, self.range(u64::MAX, u64::MAX / 2), u64::wrapping_sub, words),
        }
        Ok(())
    }

    /// The unsigned differences that pass.
    fn range<T: From<u8>>(&self, max: T, max_positive: T) -> (T, T) {
        match self.relation {
            Relation::Equal => (T::from(0), T::from(0)),
            Relation::NotEqual => (T::from(1), max),
            Relation::Greater => (T::from(1), max_positive),
            Relation::AtLeast => (T::from(0), max_positive),
        }
    }
}

fn retain<T: Output + compare::Element + Into<u64>>(
    columns: [&BitPacked; 2],
    first_row: usize,
    (low, high): (T, T),
    subtract: impl Fn(T, T) -> T + Copy,
    words: &mut [u64],
) {
    let columns = columns.map(|BitPacked { frame, blocks }| (blocks, Affine { base: frame.base as u64, factor: frame.divisor }));
    // Wider differences take longer per block.
    if !bulk::is_sparse(words, SPARSE * 2 / size_of::<T>())
        && let [Some(left), Some(right)] = columns.map(|(blocks, map)| Some((blocks.reader()?, map)))
    {
        return retain_difference([left, right], size_of::<T>(), (low.into(), high.into()), first_row / PACKED, words);
    }
    let rows = words.len() * 64;
    bulk::retain_selected(words, &|selection, passes| {
        let [mut left, right] = columns.map(|(blocks, map)| blocks.read::<T>(first_row, rows, Some(selection), map));
        elementwise::update_by(&mut left, &right, subtract);
        compare::range(&left, low, high, passes);
    });
}
