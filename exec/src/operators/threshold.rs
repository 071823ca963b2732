//! Top-N thresholds: a run-time filter that an ORDER BY ... LIMIT gives to the scan below it.
//!
//! Once `wanted` rows are known, a row whose first key sorts behind the last of them cannot be in the result. The filter only gets
//! narrower; a scan that works with an older one reads more rows than it must, and never fewer.
//!
//! The scans of all partitions share one threshold.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Scalar, UInt32Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::SortOptions;
use arrow::compute::kernels::cmp::{gt, gt_eq, lt, lt_eq};
use arrow::datatypes::{DataType as Arrow, UInt32Type};
use arrow::row::{RowConverter, SortField};
use parking_lot::Mutex;
use stoa_columnstore::internal::CollatedFilter;
use stoa_columnstore::{BLOCK_ROWS, Column, Datum, Encoding, FilterCounters, Predicate, PreparedFilter, Verdict};
use stoa_functions::by_length;
use stoa_functions::floats::normalized;
use stoa_functions::masks::{flags_of, passing, rows_of};
use stoa_plan::{Collation, DataType};

use crate::batch::canonical;
use crate::batch::columns::gather;
use crate::context::fast_paths::FastPath;
use crate::expression::{datum, in_sql_order};
use crate::operators::sort::least;
use crate::operators::sort::order::OrderKeys;
use crate::operators::sort::packed::ordinals;
use crate::operators::sort::ties::Ties;
use crate::{CancelToken, Result, Settings};

/// What the first key of a row must be for the row to be among the first ones.
pub(crate) struct Threshold {
    ty: DataType,
    options: SortOptions,
    converter: RowConverter,
    wanted: usize,
    pub settings: Settings,
    bound: Mutex<Option<Arc<Bound>>>,
    /// What decides between rows with the same first key, if there are further ones.
    pub ties: Option<Ties>,
}

/// One state of a threshold.
pub(crate) struct Bound {
    /// The key in arrow's row format.
    key: Box<[u8]>,
    /// The key, an array of one element.
    last: ArrayRef,
    /// What passes of the values that are not NULL; without, none does.
    values: Option<Predicate>,
    /// Whether NULL passes.
    nulls: bool,
}

/// A bound in the terms of one segment.
pub(crate) struct PreparedBound {
    pub bound: Arc<Bound>,
    /// A row passes that passes any of these.
    any: Vec<PreparedFilter>,
    /// Testing a row costs as much as reading its key.
    only_zones: bool,
}

impl Threshold {
    /// A threshold for the first `wanted` rows by a key of this type, which lets everything pass.
    pub fn new(ty: DataType, options: SortOptions, wanted: usize) -> Result<Threshold> {
        let converter = RowConverter::new(vec![SortField::new_with_options(ty.to_arrow(), options)])?;
        Ok(Threshold { ty, options, converter, wanted, settings: Settings::default(), bound: Mutex::new(None), ties: None })
    }

    /// How many rows are the first ones.
    pub fn wanted(&self) -> usize {
        self.wanted
    }

    /// Whether some of so many rows may be known not to be among the first ones.
    pub fn excludes(&self, rows: usize) -> bool {
        rows > self.wanted || self.bound.lock().is_some()
    }

    /// Whether the greatest values come first.
    pub fn descending(&self) -> bool {
        self.options.descending
    }

    /// Whether NULLs come first.
    pub fn nulls_first(&self) -> bool {
        self.options.nulls_first
    }

    /// The type of the key.
    pub fn data_type(&self) -> DataType {
        self.ty
    }

    /// The bound as it is.
    pub fn bound(&self) -> Option<Arc<Bound>> {
        self.bound.lock().clone()
    }

    /// Takes the first key of the last of `wanted` rows, an array of one element.
    pub fn lower(&self, last: &ArrayRef) -> Result<()> {
        let last = by_length(normalized(&canonical(last, self.ty)?));
        let key = self.order_keys(&last)?.row(0).as_ref().into();
        let mut bound = self.bound.lock();
        if bound.as_ref().is_none_or(|known| key < known.key)
            && let Some(new) = self.bound_of(&last, key)?
        {
            *bound = Some(Arc::new(new));
        }
        Ok(())
    }

    fn bound_of(&self, last: &ArrayRef, key: Box<[u8]>) -> Result<Option<Bound>> {
        let nulls = self.options.nulls_first;
        let last = last.clone();
        if last.is_null(0) {
            // NULLs behind all values: everything passes.
            return Ok(nulls.then_some(Bound { key, last, values: None, nulls }));
        }
        if self.ty == DataType::Interval {
            // Storage cannot compare intervals, so they are compared after decoding.
            return Ok(Some(Bound { key, last, values: Some(Predicate::IsNotNull), nulls }));
        }
        let Some(value) = datum(&last, self.ty)? else { return Ok(None) };
        // Storage orders -0.0 before 0.0, and both are peers of the bound.
        let is_lower_zero = self.options.descending && value == Datum::Float(0.0);
        let value = Some((if is_lower_zero { Datum::Float(-0.0) } else { value }, true));
        let (low, high) = if self.options.descending { (value, None) } else { (None, value) };
        Ok(Some(Bound { key, last, values: Some(Predicate::Range { low, high }), nulls }))
    }

    /// The rows with these first keys that may be among the first ones, if not all.
    pub fn passing(&self, keys: &ArrayRef) -> Result<Option<UInt32Array>> {
        let passes = self.compared(keys, true)?.filter(|passes| passes.count_set_bits() < keys.len());
        Ok(passes.map(|passes| rows_of(&passes).into()))
    }

    /// The keys that sort before the bound, if that is a value. Only these can lower it.
    pub fn before(&self, keys: &ArrayRef) -> Result<Option<ArrayRef>> {
        self.compared(keys, false)?.map(|before| gather(keys, &rows_of(&before).into())).transpose()
    }

    /// Which keys sort before the bound, if that is a value; with `peers` also its own. To compare values takes far less than the row format.
    pub fn compared(&self, keys: &ArrayRef, peers: bool) -> Result<Option<BooleanBuffer>> {
        let Some(bound) = self.bound().filter(|bound| bound.values.is_some()) else { return Ok(None) };
        if let Some(coded) = keys.as_dictionary_opt::<UInt32Type>()
            && coded.keys().null_count() == 0
            && coded.values().len() <= keys.len() / 2
            && self.settings.uses(FastPath::DictionaryThreshold)
        {
            let entries = self.compared(coded.values(), peers)?.map(|passes| flags_of(&passes));
            return Ok(entries.map(|entries| passing(coded.keys().values(), |code: u32| entries[code as usize] != 0)));
        }
        let compare = match (self.options.descending, peers) {
            (true, true) => gt_eq,
            (true, false) => gt,
            (false, true) => lt_eq,
            (false, false) => lt,
        };
        let (passes, nulls) = match self.compared_as_integers(keys, &bound.last, peers) {
            Some(passes) => (passes, keys.nulls().cloned()),
            None => compare(&by_length(normalized(&canonical(keys, self.ty)?)), &Scalar::new(bound.last.clone()))?.into_parts(),
        };
        Ok(Some(match nulls {
            Some(nulls) if bound.nulls => &passes | &!nulls.inner(),
            Some(nulls) => &passes & nulls.inner(),
            None => passes,
        }))
    }

    /// The vectorized comparison, which does not widen 64-bit decimals and ignores NULLs.
    fn compared_as_integers(&self, keys: &ArrayRef, last: &ArrayRef, peers: bool) -> Option<BooleanBuffer> {
        let same_unit = match (keys.data_type(), last.data_type()) {
            (Arrow::Decimal64(_, a), Arrow::Decimal64(_, b) | Arrow::Decimal128(_, b)) => a == b,
            (a, b) => a == b,
        };
        let last = (same_unit && self.settings.uses(FastPath::IntegerThreshold)).then(|| last.to_data())?;
        let flip = -i64::from(self.options.descending);
        let end = (ordinals(&last)?[0] ^ flip).checked_add(i64::from(peers))?;
        Some(passing(&ordinals(&keys.to_data())?, move |key: i64| (key ^ flip) < end))
    }

    /// Which of the rows with these first keys may be among the first ones, if not all. Only for rows that all reach the sort: they
    /// lower the bound, if enough of them sort before it.
    pub fn candidates(&self, keys: &ArrayRef) -> Result<Option<BooleanArray>> {
        let Some(passes) = self.compared(keys, true)? else { return self.first_of(&canonical(keys, self.ty)?) };
        if passes.count_set_bits() > self.wanted
            && let Some(before) = self.before(keys)?.filter(|before| before.len() > self.wanted)
        {
            self.least(&before)?;
            return Ok(Some(self.compared(keys, true)?.unwrap_or(passes).into()));
        }
        Ok(Some(passes.into()))
    }

    /// The least `wanted` of more keys than that, which lower the bound.
    pub fn least(&self, keys: &ArrayRef) -> Result<ArrayRef> {
        let keys = canonical(keys, self.ty)?;
        let pack = || OrderKeys::packed(std::slice::from_ref(&keys), &[self.options], keys.len(), &CancelToken::default());
        let packed = self.settings.uses(FastPath::PackedSortKeys).then(pack).transpose()?.flatten();
        let least = least(&packed.map_or_else(|| self.order_keys(&keys), Ok)?, self.wanted);
        let least = gather(&keys, &least.into_iter().map(|(_, row)| row).collect())?;
        self.lower(&least.slice(self.wanted - 1, 1))?;
        Ok(least)
    }

    /// Canonical keys in the row format.
    fn order_keys(&self, keys: &ArrayRef) -> Result<OrderKeys> {
        OrderKeys::new(&self.converter, std::slice::from_ref(keys), keys.len(), &CancelToken::default())
    }

    /// [`Threshold::candidates`], by the row format of canonical keys.
    fn first_of(&self, keys: &ArrayRef) -> Result<Option<BooleanArray>> {
        let count = keys.len();
        let rows = self.order_keys(keys)?;
        let mut last = None;
        if count > self.wanted {
            let (_, row) = least(&rows, self.wanted)[self.wanted - 1];
            self.lower(&keys.slice(row as usize, 1))?;
            last = Some(rows.row(row));
        }
        let bound = self.bound();
        let Some(last) = bound.as_ref().map(|bound| &*bound.key).or(last.as_ref().map(AsRef::as_ref)) else { return Ok(None) };
        Ok(Some((0..count as u32).map(|row| Some(rows.row(row).as_ref() <= last)).collect()))
    }
}

impl PreparedBound {
    /// The bound for a column of one segment, or for its keys under a collation.
    pub fn new(bound: Arc<Bound>, column: &Column, collation: Option<Collation>) -> Result<PreparedBound> {
        let values = match (&bound.values, collation) {
            (None, _) => None,
            (Some(values), None) => Some(column.prepare(&in_sql_order(values, column.zone()))),
            (Some(keys), Some(collation)) => {
                Some(column.prepare_collated(&Arc::new(CollatedFilter::of_keys(collation, keys.clone(), false)?)))
            }
        };
        let nulls = (bound.nulls && column.zone().nulls > 0).then(|| column.prepare(&Predicate::IsNull));
        let only_zones = match column.encoded().encoding() {
            // The filter mostly decides by the first characters, which costs far less than a collation key.
            Encoding::Fsst | Encoding::Lz4 | Encoding::Zstd => collation.is_none(),
            encoding => encoding == Encoding::Shredded,
        };
        Ok(PreparedBound { bound, any: values.into_iter().chain(nulls).collect(), only_zones })
    }

    /// Clears the mask of rows that do not pass: the number of blocks that zone maps excluded.
    pub fn filter(&self, column: &Column, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<u64> {
        if self.only_zones {
            return Ok(self.exclude_blocks(column, first_row, mask));
        }
        let Some((last, others)) = self.any.split_last() else {
            mask.fill(0);
            return Ok(0);
        };
        let mut passed = vec![0; if others.is_empty() { 0 } else { mask.len() }];
        let mut blocks = FilterCounters::default();
        for filter in others {
            let mut own = mask.to_vec();
            column.filter_prepared(filter, first_row, rows, &mut own, &mut blocks)?;
            passed.iter_mut().zip(own).for_each(|(word, own)| *word |= own);
        }
        column.filter_prepared(last, first_row, rows, mask, &mut blocks)?;
        mask.iter_mut().zip(passed).for_each(|(word, passed)| *word |= passed);
        Ok(if others.is_empty() { blocks.blocks_skipped } else { 0 })
    }

    /// Clears the mask of blocks without a row that passes, by their zone maps: how many. Rows are not worth decompressing for it.
    fn exclude_blocks(&self, column: &Column, first_row: usize, mask: &mut [u64]) -> u64 {
        let excludes = |block| self.any.iter().all(|filter| column.block_verdict(filter, block) == Verdict::None);
        let mut excluded = 0;
        for (block, words) in mask.chunks_mut(BLOCK_ROWS / 64).enumerate() {
            if excludes(first_row / BLOCK_ROWS + block) {
                words.fill(0);
                excluded += 1;
            }
        }
        excluded
    }
}
