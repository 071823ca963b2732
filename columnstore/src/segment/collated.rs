//! Collated columns of a segment. Their summary serves only the collation that it was written with; without one, keys are computed.

use std::sync::OnceLock;

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use stoa_kernels::hash::shard_hash_bytes;
use stoa_types::Collation;

use super::Segment;
use super::collated_filter::CollatedFilter;
use super::footer::ColumnFooter;
use crate::cache::Charged;
use crate::encoding::{EncodedColumn, Encoding};
use crate::index::alphabet::Alphabet;
use crate::index::collated::CollatedSummary;
use crate::index::zone::{KeySpace, ZoneMaps};
use crate::predicate::TextFilter;
use crate::values::types::Domain;
use crate::{BLOCK_ROWS, Datum, Predicate, Result, Verdict};

/// What an open column knows of its collation keys.
pub(super) struct ColumnKeys {
    pub(super) collation: Collation,
    pub(super) zones: ZoneMaps,
    alphabet: Alphabet,
    /// The estimated number of different strings.
    distinct: usize,
    /// A hash of the key of each entry of a large dictionary.
    hashes: OnceLock<Charged<Vec<u16>>>,
}

impl ColumnKeys {
    pub(super) fn new(summary: &CollatedSummary, zones: ZoneMaps, distinct: usize) -> ColumnKeys {
        ColumnKeys { collation: summary.collation, zones, alphabet: summary.alphabet, distinct, hashes: OnceLock::new() }
    }

    /// Up to so many rows are tested one by one, because preparing the filter would test each entry of a large dictionary.
    pub(super) fn few_rows(&self, filter: &CollatedFilter, column: &EncodedColumn) -> usize {
        let has_entries = !matches!(column.encoding(), Encoding::Plain | Encoding::Fsst | Encoding::Lz4 | Encoding::Zstd);
        let is_on_bytes = filter.listed().is_some() && self.alphabet.has_one_spelling(self.collation);
        if has_entries && self.distinct > BLOCK_ROWS && !is_on_bytes { self.distinct / 8 } else { 0 }
    }

    /// The cheapest predicate on the strings that is equivalent to a filter, and its text filter.
    pub(super) fn translate(&self, filter: &CollatedFilter, column: &EncodedColumn) -> Result<(Predicate, Option<TextFilter>)> {
        if let Some(found) = filter.on_bytes(self.alphabet) {
            return Ok(found);
        }
        if let Some(keys) = filter.listed().filter(|_| self.distinct > BLOCK_ROWS)
            && let Some(entries) = column.dictionary()
        {
            let found = self.entries_with(&entries, keys)?;
            let passing = found.as_string_view().bytes_iter().zip(filter.test(&found)?).filter(|(_, passes)| *passes);
            return Ok((Predicate::In(passing.map(|(entry, _)| Datum::Bytes(entry.to_vec())).collect()), None));
        }
        Ok((filter.predicate(), filter.prefilter(self.alphabet)))
    }

    /// The entries of the dictionary that may have one of these keys.
    fn entries_with<'a>(&self, entries: &ArrayRef, keys: impl Iterator<Item = &'a [u8]>) -> Result<ArrayRef> {
        let hash = |key: &[u8]| shard_hash_bytes(key) as u16;
        let hashes = self.hashes.get_or_init(|| {
            let (mut hashes, strings) = (Vec::with_capacity(entries.len()), entries.as_string_view());
            self.collation.for_each_key(strings.iter().map(Option::unwrap_or_default), |key| hashes.push(hash(key)));
            Charged::new(hashes, entries.len() * size_of::<u16>())
        });
        let mut wanted = vec![false; 1 << u16::BITS];
        keys.for_each(|key| wanted[usize::from(hash(key))] = true);
        let codes = (0u32..).zip(hashes.iter()).filter(|(_, hash)| wanted[usize::from(**hash)]).map(|(code, _)| code);
        Ok(arrow::compute::take(entries, &UInt32Array::from_iter_values(codes), None)?)
    }
}

impl CollatedFilter {
    /// As [`Segment::verdict`].
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn verdict(&self, segment: &Segment, ordinal: usize) -> Result<Verdict> {
        let footer = segment.footer(ordinal)?;
        let Some(summary) = footer.summary_for(self.collation) else { return Ok(Verdict::Some) };
        let space = KeySpace::of_zone(Domain::Bytes, &summary.zone);
        Ok(self.zone_test(&space).verdict(&space.span(&summary.zone)))
    }

    /// Keeps those of a few ascending rows that pass.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn retain_passing(&self, segment: &Segment, ordinal: usize, rows: &mut Vec<u32>) -> Result<()> {
        for at in (0..rows.len()).rev() {
            if self.test(&segment.value_array(ordinal, rows[at] as usize)?)? != [true] {
                rows.remove(at);
            }
        }
        Ok(())
    }
}

#[doc(hidden)]
impl Segment {
    /// Strings with the least and the greatest key, as arrays of one element, if the footer tells their rows.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn collated_extremes(&self, ordinal: usize, collation: Collation) -> Result<Option<[ArrayRef; 2]>> {
        let Some(extremes) = self.footer(ordinal)?.summary_for(collation).map(|summary| summary.extremes) else {
            return Ok(None);
        };
        let [least, greatest] = extremes.map(|row| self.value_array(ordinal, row as usize));
        Ok(Some([least?, greatest?]))
    }

    /// The alphabet of a collated column, if it is known. That of rows in memory is computed on each call.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn alphabet(&self, ordinal: usize, collation: Collation) -> Result<Option<Alphabet>> {
        Ok(match self.unencoded(ordinal) {
            Some(values) => values.as_string_view_opt().map(|strings| Alphabet::of(strings, collation)),
            None => self.footer(ordinal)?.summary_for(collation).map(|summary| summary.alphabet),
        })
    }

    /// Whether the summary and the zone maps of a column's keys, if it has any, are those of its values.
    pub(crate) fn has_keys_of(&self, ordinal: usize, values: &ArrayRef) -> Result<bool> {
        let footer = self.footer(ordinal)?;
        let Some((stated, strings)) = footer.collated.as_deref().zip(values.as_string_view_opt()) else { return Ok(true) };
        let (found, blob) = CollatedSummary::of(strings, stated.collation);
        Ok(found == *stated && (blob.is_empty() || crate::checksum::checksum(&blob) == footer.key_zones.checksum))
    }
}

impl ColumnFooter {
    fn summary_for(&self, collation: Collation) -> Option<&CollatedSummary> {
        self.collated.as_deref().filter(|summary| summary.collation == collation)
    }
}
