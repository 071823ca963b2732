//! The groups of an aggregation: numbers for distinct keys.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, DictionaryArray, UInt32Array};
use stoa_plan::DataType;

use super::by_row::{RowGroups, share_rows};
use super::determined::DeterminedGroups;
use super::keys::{KeyFormat, KeyRows};
use super::numbers::StringNumbers;
use super::ordered::Ascending;
use super::packed::PackedGroups;
use super::seen::SeenCodes;
use super::wide::WideGroups;
use crate::batch::codes::is_coded;
use crate::batch::columns::{distinct_bytes, gather};
use crate::context::PIECE;
use crate::context::fast_paths::FastPath;
use crate::{Batch, Bounds, CancelToken, Error, Result, Settings};

/// Rows with codes, for each group, after which keys are packed again.
const CODED_ROWS_A_GROUP: usize = 8;

/// Distinct keys, numbered from 0 in order of appearance.
#[derive(Debug)]
pub(crate) struct Groups {
    types: Vec<(DataType, Bounds)>,
    kind: Kind,
    /// Combinations of build rows whose groups are known.
    by_row: Option<Box<RowGroups>>,
    seen: SeenCodes,
    /// Of keys that were packed once: the rows since the last batch that had strings without a dictionary.
    coded_rows: Option<usize>,
    choice: Choice,
}

#[derive(Debug)]
enum Kind {
    /// No keys: one group.
    One,
    Packed(Box<PackedGroups>),
    Determined(Box<DeterminedGroups>),
    Wide(Box<WideGroups>),
    /// Distinct keys without an index: a slice of other groups.
    Listed(Batch),
}

/// How groups are to be found.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    /// Most bits of packed keys for a direct array.
    pub(crate) dense_bits: u32,
    pub(crate) settings: Settings,
    /// By position: strings that are worth a number, which is the same for all workers.
    pub(crate) strings: Vec<Option<Arc<StringNumbers>>>,
    /// Looked at within work on many groups.
    pub(crate) cancel: CancelToken,
}

impl Choice {
    /// With the default settings.
    pub(crate) fn new(dense_bits: u32, cancel: &CancelToken) -> Choice {
        Choice { dense_bits, settings: Settings::default(), strings: vec![], cancel: cancel.clone() }
    }

    /// Without fast paths.
    pub(super) fn plain(cancel: &CancelToken) -> Choice {
        Choice { settings: Settings { no_fast_paths: true, ..Settings::default() }, ..Choice::new(0, cancel) }
    }

    /// Whether all strings among the keys have numbers.
    fn numbers_all(&self, keys: &[(DataType, Bounds)]) -> bool {
        let numbered = |at: usize| self.strings.get(at).is_some_and(Option::is_some);
        !self.strings.is_empty() && (0..keys.len()).all(|at| keys[at].0 != DataType::Utf8 || numbered(at))
    }
}

impl Groups {
    pub(crate) fn new(keys: &[(DataType, Bounds)], choice: Choice) -> Result<Groups> {
        Ok(Groups::within(keys, keys, choice))
    }

    /// Groups that pack keys by `narrow`er bounds. Encoded keys have the format of `keys`.
    pub(super) fn within(keys: &[(DataType, Bounds)], narrow: &[(DataType, Bounds)], choice: Choice) -> Groups {
        let uses = |path| choice.settings.uses(path);
        let kind = match PackedGroups::new(narrow, &choice) {
            _ if keys.is_empty() => Kind::One,
            Some(packed) if uses(FastPath::PackedGroupKeys) => Kind::Packed(Box::new(packed)),
            _ => match DeterminedGroups::new(narrow, &choice)
                .filter(|_| !choice.numbers_all(keys) && uses(FastPath::DeterminedKeys))
            {
                Some(determined) => Kind::Determined(Box::new(determined)),
                None => Kind::Wide(Box::new(WideGroups::new(keys, &choice))),
            },
        };
        Groups { types: keys.to_vec(), kind, by_row: None, seen: SeenCodes::default(), coded_rows: None, choice }
    }

    /// Groups that take encoded rows.
    pub(crate) fn wide(keys: &[(DataType, Bounds)], choice: &Choice) -> Groups {
        let kind = Kind::Wide(Box::new(WideGroups::new(keys, choice)));
        Groups { types: keys.to_vec(), kind, by_row: None, seen: SeenCodes::default(), coded_rows: None, choice: choice.clone() }
    }

    /// One group without keys.
    pub(crate) fn one() -> Groups {
        let choice = Choice::plain(&CancelToken::default());
        Groups { types: vec![], kind: Kind::One, by_row: None, seen: SeenCodes::default(), coded_rows: None, choice }
    }

    pub(crate) fn len(&self) -> usize {
        match &self.kind {
            Kind::One => 1,
            Kind::Packed(packed) => packed.len(),
            Kind::Determined(determined) => determined.len(),
            Kind::Wide(wide) => wide.len(),
            Kind::Listed(keys) => keys.rows,
        }
    }

    pub(crate) fn memory(&self) -> usize {
        let by_row = self.by_row.as_ref().map_or(0, |groups| groups.memory());
        by_row
            + self.seen.memory()
            + match &self.kind {
                Kind::One => 0,
                Kind::Packed(packed) => packed.memory(),
                Kind::Determined(determined) => determined.memory(),
                Kind::Wide(wide) => wide.memory(),
                Kind::Listed(keys) => distinct_bytes(keys),
            }
    }

    pub(crate) fn describe(&self) -> String {
        match &self.kind {
            Kind::One => "no keys".into(),
            Kind::Packed(packed) => packed.describe(),
            Kind::Determined(determined) => determined.describe(),
            Kind::Listed(_) => "list of keys".into(),
            Kind::Wide(_) => "hash table over words and strings of keys".into(),
        }
    }

    /// Makes room for so many groups in all.
    pub(crate) fn expect(&mut self, groups: usize) -> Result<()> {
        let more = groups.saturating_sub(self.len());
        match &mut self.kind {
            Kind::Wide(wide) => wide.expect(more)?,
            Kind::Packed(packed) => packed.expect(more),
            Kind::One | Kind::Determined(_) | Kind::Listed(_) => {}
        }
        Ok(())
    }

    /// Whether there is exactly one group always.
    pub(crate) fn is_one(&self) -> bool {
        matches!(self.kind, Kind::One)
    }

    /// Whether they are found in a direct array of at most so many bits, of which few threads have one each.
    pub(crate) fn has_array_of(&self, most: u32) -> bool {
        /// With more threads, merging their arrays takes longer than parts do.
        const FEW_THREADS: usize = 8;
        let bits = if let Kind::Packed(packed) = &self.kind { packed.array_bits() } else { None };
        bits.is_some_and(|bits| bits <= most) && rayon::current_num_threads() <= FEW_THREADS
    }

    /// Whether the keys are in a bitmap, and so few threads have one that merging these is faster than partitioning.
    pub(crate) fn has_bitmap(&self) -> bool {
        const FEW_THREADS: usize = 4;
        matches!(&self.kind, Kind::Packed(packed) if packed.has_bitmap()) && rayon::current_num_threads() <= FEW_THREADS
    }

    /// Whether the keys are packed integers and few strings, which are cheap to unpack and to look up elsewhere.
    pub(crate) fn is_packed(&self) -> bool {
        matches!(&self.kind, Kind::Packed(packed) if packed.has_few_strings())
    }

    /// A range of packed groups.
    pub(crate) fn slice(&self, groups: Range<usize>) -> Result<Groups> {
        let Kind::Packed(packed) = &self.kind else { return Err(Error::Internal("a slice of groups of another kind".into())) };
        let keys = Batch { rows: groups.len(), columns: packed.keys(0..self.types.len(), groups)? };
        Ok(Groups::listed(&self.types, &self.choice, keys))
    }

    /// Groups with these distinct keys.
    pub(super) fn listed(types: &[(DataType, Bounds)], choice: &Choice, keys: Batch) -> Groups {
        Groups {
            types: types.to_vec(),
            kind: Kind::Listed(keys),
            by_row: None,
            seen: SeenCodes::default(),
            coded_rows: None,
            choice: choice.clone(),
        }
    }

    /// Adds the keys of rows that do not need their groups. A bitmap of up to `bitmap_bytes` may replace the hash table.
    pub(crate) fn insert(&mut self, keys: &[ArrayRef], rows: usize, bitmap_bytes: usize) -> Result<()> {
        let new = if keys.iter().all(|key| is_coded(key)) && self.choice.settings.uses(FastPath::SeenCodes) {
            self.seen.new_rows(keys)
        } else {
            None
        };
        let of_new = new.as_ref().map(|new| keys.iter().map(|key| gather(key, new)).collect::<Result<Vec<_>>>()).transpose()?;
        let (keys, rows) = of_new.as_ref().map_or((keys, rows), |keys| (&keys[..], keys[0].len()));
        for piece in self.choice.cancel.clone().pieces(rows) {
            let piece = piece?;
            let keys: Vec<ArrayRef> = keys.iter().map(|key| key.slice(piece.start, piece.len())).collect();
            let is_done = match &mut self.kind {
                Kind::Packed(packed) if !share_rows(&keys) => packed.insert(&keys, piece.len(), bitmap_bytes)?,
                _ => false,
            };
            if !is_done {
                self.assign_piece(&keys, piece.len(), &mut vec![])?;
            }
        }
        Ok(())
    }

    /// Numbers that stand for the keys of the groups, if the rows came in their order.
    pub(super) fn ascending(&self) -> Option<(&[u64], &Ascending)> {
        if let Kind::Packed(packed) = &self.kind { packed.ascending() } else { None }
    }

    /// Copies strings out of buffers that hold much else.
    pub(crate) fn let_go(&mut self) {
        if let Kind::Wide(wide) = &mut self.kind {
            wide.let_go();
        }
    }

    /// Whether integer keys determine the others.
    pub(super) fn is_determined(&self) -> bool {
        matches!(self.kind, Kind::Determined(_))
    }

    /// The group of every row.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<()> {
        if rows <= PIECE {
            return self.assign_piece(keys, rows, ids);
        }
        ids.clear();
        let cancel = self.choice.cancel.clone();
        let mut of_piece = Vec::new();
        for piece in cancel.pieces(rows) {
            let piece = piece?;
            let keys: Vec<ArrayRef> = keys.iter().map(|key| key.slice(piece.start, piece.len())).collect();
            self.assign_piece(&keys, piece.len(), &mut of_piece)?;
            ids.extend_from_slice(&of_piece);
        }
        Ok(())
    }

    /// The group of every row; only groups made by [`Groups::wide`] take them.
    pub(crate) fn assign_encoded(&mut self, keys: &KeyRows, hashes: &[u64], ids: &mut Vec<u32>) -> Result<()> {
        match &mut self.kind {
            Kind::Wide(groups) => groups.assign_encoded(keys, hashes, ids),
            _ => Err(Error::Internal("encoded rows for groups of another kind".into())),
        }
    }

    /// The groups of codes that [`Groups::ascending`] gave of others by the same keys.
    pub(crate) fn assign_packed(&mut self, codes: &[u64], ids: &mut Vec<u32>) -> Result<()> {
        match &mut self.kind {
            Kind::Packed(groups) => groups.assign_packed(codes, ids),
            _ => Err(Error::Internal("packed keys for groups of another kind".into())),
        }
    }

    /// The keys of all groups in a format, and their hashes.
    pub(crate) fn encoded(&self, format: &KeyFormat) -> Result<(KeyRows, Vec<u64>)> {
        if let Kind::Wide(groups) = &self.kind {
            return groups.encoded();
        }
        let rows = format.encode(&self.keys()?, self.len())?;
        let hashes = format.hashes(&rows, self.len())?;
        Ok((rows, hashes))
    }

    fn assign_piece(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<()> {
        if share_rows(keys)
            && !self.by_row.as_ref().is_some_and(|groups| groups.is_useless())
            && self.choice.settings.uses(FastPath::BuildRowGroups)
        {
            let known = self.by_row.take().filter(|groups| groups.has(keys));
            let groups = known.or_else(|| RowGroups::new(keys, &self.types, &self.choice).map(Box::new));
            if let Some(mut groups) = groups
                && let Some(fresh) = groups.assign(keys, rows, ids)?
            {
                if self.len() == 0 && !self.is_determined() {
                    // Few rows are left, each of another string: none is worth a number of its own.
                    self.kind = Groups::wide(&self.types, &self.choice).kind;
                }
                let mut of_fresh = vec![];
                if !fresh.is_empty() {
                    let keys = keys.iter().map(|key| gather(key, &fresh)).collect::<Result<Vec<_>>>()?;
                    self.assign_rows(&keys, fresh.len(), &mut of_fresh)?;
                }
                groups.learn(&of_fresh, ids);
                self.by_row = Some(groups);
                return Ok(());
            }
        }
        self.assign_rows(keys, rows, ids)
    }

    /// Returns to packed keys once strings come as codes again. Rows in memory, small segments and the first rows of an expression have none,
    /// and would otherwise have all later rows hashed and compared as strings.
    fn pack_again(&mut self, keys: &[ArrayRef], rows: usize) -> Result<()> {
        let Some(before) = self.coded_rows else { return Ok(()) };
        let is_flat = |key: &ArrayRef, at: usize| self.types[at].0 == DataType::Utf8 && !is_coded(key);
        let (groups, coded) =
            (self.len(), if keys.iter().zip(0..).any(|(key, at)| is_flat(key, at)) { 0 } else { before + rows });
        self.coded_rows = (coded <= CODED_ROWS_A_GROUP * groups || groups > PIECE).then_some(coded);
        if self.coded_rows.is_none()
            && let Some(mut packed) = PackedGroups::new(&self.types, &self.choice)
        {
            let (all, mut ids) = (UInt32Array::from_iter_values(0..groups as u32), vec![]);
            let as_codes = |(key, at)| {
                Ok(if is_flat(&key, at) { Arc::new(DictionaryArray::try_new(all.clone(), key)?) as ArrayRef } else { key })
            };
            let known = self.keys()?.into_iter().zip(0..).map(as_codes).collect::<Result<Vec<_>>>()?;
            if packed.assign(&known, groups, &mut ids)? && ids == all.values()[..] {
                self.kind = Kind::Packed(Box::new(packed));
            }
        }
        Ok(())
    }

    fn assign_rows(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<()> {
        self.pack_again(keys, rows)?;
        let found = match &mut self.kind {
            Kind::One => {
                ids.clear();
                ids.resize(rows, 0);
                true
            }
            Kind::Listed(_) => false,
            Kind::Packed(groups) => groups.assign(keys, rows, ids)?,
            Kind::Determined(groups) => groups.assign(keys, rows, ids)?,
            Kind::Wide(groups) => {
                groups.assign(keys, rows, ids)?;
                true
            }
        };
        if found {
            return Ok(());
        }
        let mut groups = WideGroups::new(&self.types, &self.choice);
        let so_far = self.keys()?;
        for piece in self.choice.cancel.pieces(self.len()) {
            let piece = piece?;
            let keys: Vec<ArrayRef> = so_far.iter().map(|key| key.slice(piece.start, piece.len())).collect();
            groups.add(&keys, piece.len())?;
        }
        groups.assign(keys, rows, ids)?;
        self.coded_rows = matches!(self.kind, Kind::Packed(_)).then_some(0);
        self.kind = Kind::Wide(Box::new(groups));
        Ok(())
    }

    /// The keys of all groups, one column per key.
    pub(crate) fn keys(&self) -> Result<Vec<ArrayRef>> {
        self.keys_among(0..self.types.len())
    }

    /// Some of the keys of all groups.
    pub(crate) fn keys_among(&self, wanted: Range<usize>) -> Result<Vec<ArrayRef>> {
        match &self.kind {
            Kind::One => Ok(vec![]),
            Kind::Packed(packed) => packed.keys(wanted, 0..packed.len()),
            Kind::Listed(keys) => Ok(keys.columns[wanted].to_vec()),
            Kind::Determined(determined) => Ok(determined.keys()?[wanted].to_vec()),
            Kind::Wide(wide) => wide.keys(wanted),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float32Array, Float64Array, StringViewArray};

    use super::*;

    #[test]
    fn keys_are_packed_again_when_strings_have_codes_again() {
        let entries = (0..20).map(|n| (n != 3).then(|| format!("a string longer than a view {n}")));
        let entries: ArrayRef = Arc::new(entries.collect::<StringViewArray>());
        let types = [(DataType::Utf8, Bounds::default()), (DataType::UInt32, Bounds { range: Some((0, 2)) })];
        for dense_bits in [0, 20] {
            let choice = Choice::new(dense_bits, &CancelToken::default());
            let (mut reference, mut groups) = (Groups::wide(&types, &choice), Groups::new(&types, choice).unwrap());
            for (batch, has_codes) in (0..).zip([false, true, true, false, false, true]) {
                let codes: UInt32Array = (0..1000).map(|row| (row % 11 > 0).then_some(row * 7 % (10 + 2 * batch))).collect();
                let coded: ArrayRef = Arc::new(DictionaryArray::new(codes, entries.clone()));
                let strings = if has_codes { coded } else { crate::batch::canonical(&coded, DataType::Utf8).unwrap() };
                let keys = [strings, Arc::new(UInt32Array::from_iter_values((0..1000).map(|row| row % 3)))];
                let (mut ids, mut expected) = (vec![], vec![]);
                groups.assign(&keys, 1000, &mut ids).unwrap();
                reference.assign(&keys, 1000, &mut expected).unwrap();
                assert_eq!((ids, matches!(groups.kind, Kind::Packed(_))), (expected, has_codes), "batch {batch}");
            }
        }
    }

    #[test]
    fn a_large_array_waits_for_enough_rows() {
        let types = [(DataType::UInt32, Bounds { range: Some((0, 1_000_000)) })];
        let choice = Choice::new(20, &CancelToken::default());
        let (mut reference, mut groups) = (Groups::wide(&types, &choice), Groups::new(&types, choice).unwrap());
        for batch in 0..6 {
            let key = UInt32Array::from_iter_values((0..1000).map(|row| (batch * 500 + row) * 7919 % 1_000_000));
            let (keys, mut ids, mut expected) = ([Arc::new(key) as ArrayRef], vec![], vec![]);
            groups.assign(&keys, 1000, &mut ids).unwrap();
            reference.assign(&keys, 1000, &mut expected).unwrap();
            assert_eq!((ids, groups.memory() > 4 << 20), (expected, batch >= 4), "batch {batch}");
        }
    }

    #[test]
    fn zeros_are_one_group_and_so_are_nans() {
        let nan = f64::from_bits(f64::NAN.to_bits() | 1 << 63 | 5);
        let doubles: ArrayRef =
            Arc::new(Float64Array::from(vec![Some(0.0), Some(-0.0), Some(f64::NAN), None, Some(nan), Some(1.5)]));
        let nan = f32::from_bits(f32::NAN.to_bits() | 1 << 31 | 5);
        let floats: ArrayRef =
            Arc::new(Float32Array::from(vec![Some(-0.0), Some(0.0), Some(f32::NAN), None, Some(nan), Some(1.5)]));
        for (ty, key) in [(DataType::Float64, doubles), (DataType::Float32, floats)] {
            for choice in [Choice::new(20, &CancelToken::default()), Choice::plain(&CancelToken::default())] {
                let mut groups = Groups::new(&[(ty, Bounds::default())], choice).unwrap();
                let mut ids = vec![];
                groups.assign(std::slice::from_ref(&key), 6, &mut ids).unwrap();
                assert_eq!(ids, [0, 0, 1, 2, 1, 3]);
            }
        }
    }
}
