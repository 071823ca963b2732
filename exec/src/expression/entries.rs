//! Expressions over one column, once per entry of its dictionary, or once per number within its bounds (a lookup table).

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, DictionaryArray, UInt32Array, new_null_array};
use arrow::compute::{concat, is_null, take};
use arrow::datatypes::{DataType as Arrow, UInt32Type};
use parking_lot::Mutex;
use stoa_functions::budget::{Mark, WORKING_MEMORY};
use stoa_functions::masks::{bits_of, or_else, replaced, words_of};
use stoa_kernels::elementwise;
use stoa_plan::DataType;

use super::node::{Compiled, booleans};
use super::value::{Evaluated, Ints, from_i64};
use crate::{Batch, LayoutColumn, Result};

/// Cost of an expression from which on a lookup is cheaper.
const WORTH_A_TABLE: u32 = 8;
/// Entries of a table for days: 179 years.
const MOST_DAYS: i128 = 1 << 16;
/// Those for other numbers, which may be lengths of results, as in `repeat`.
const MOST_NUMBERS: i128 = 1 << 12;
/// Those for long expressions without functions, such as a CASE of many branches, and the cost from which on they are long.
const MOST_FOR_LONG: i128 = 1 << 18;
const LONG: u32 = 64;

/// The values that a column can have.
pub(crate) enum Domain {
    /// Strings, where they come with a dictionary.
    Dictionary,
    Numbers(Numbers),
}

/// The numbers within the bounds of a column.
pub(crate) struct Numbers {
    ty: DataType,
    first: i64,
    count: usize,
    /// Rows that were computed one by one: the table is made when it costs less than they did.
    rows: AtomicUsize,
    entries: OnceLock<Option<ArrayRef>>,
}

impl Domain {
    /// That of a column, if an expression of this cost is better computed for it than for the rows.
    pub(crate) fn of(column: &LayoutColumn, cost: u32, has_calls: bool) -> Option<Domain> {
        let most = match column.field.ty {
            DataType::Utf8 => return Some(Domain::Dictionary),
            DataType::Date => MOST_DAYS,
            DataType::Int16 | DataType::Int32 | DataType::Int64 if cost >= LONG && !has_calls => MOST_FOR_LONG,
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => MOST_NUMBERS,
            _ => return None,
        };
        let (low, high) = column.bounds.range.filter(|(low, high)| cost >= WORTH_A_TABLE && (0..most).contains(&(high - low)))?;
        let (first, count) = (i64::try_from(low).ok().filter(|_| i64::try_from(high).is_ok())?, (high - low + 1) as usize);
        Some(Domain::Numbers(Numbers { ty: column.field.ty, first, count, rows: AtomicUsize::new(0), entries: OnceLock::new() }))
    }

    fn data_type(&self) -> DataType {
        match self {
            Domain::Dictionary => DataType::Utf8,
            Domain::Numbers(numbers) => numbers.ty,
        }
    }

    /// A column as codes, and the entries that these stand for.
    fn coded(&self, column: &ArrayRef) -> Option<(UInt32Array, ArrayRef)> {
        let Domain::Numbers(Numbers { ty, first, count, rows, entries }) = self else {
            return column.as_dictionary_opt::<UInt32Type>().map(|coded| (coded.keys().clone(), coded.values().clone()));
        };
        if entries.get().is_none() && rows.fetch_add(column.len(), Ordering::Relaxed) + column.len() < 2 * count {
            return None;
        }
        let entries = entries.get_or_init(|| from_i64((0..*count as i64).map(|at| first + at).collect(), None, *ty).ok());
        let ints = Ints::<i64>::of(&Evaluated::Array(column.clone())).ok()?;
        // Under a NULL may be any value.
        let codes = elementwise::map(ints.slice()?, |value| (value.wrapping_sub(*first) as u64).min(*count as u64 - 1) as u32);
        Some((UInt32Array::new(codes.into(), ints.nulls), entries.clone()?))
    }
}

/// Wraps an expression that reads one column only.
pub(crate) struct PerEntry {
    column: usize,
    domain: Domain,
    inner: Compiled,
    cache: Mutex<Vec<Known>>,
}

/// The results for one dictionary.
#[derive(Clone)]
struct Known {
    /// Reserves the address of the dictionary without preventing its eviction.
    entries: Weak<dyn Array>,
    /// One per entry; `None` if the expression fails for some entry or for NULL, which rows may not hold.
    results: Option<ArrayRef>,
    /// For NULL.
    for_null: Option<ArrayRef>,
    /// Whether the results are texts behind the last of which is the one for NULL.
    with_null: bool,
}

/// Dictionaries remembered.
const REMEMBERED: usize = 32;

impl PerEntry {
    pub(crate) fn new(column: usize, domain: Domain, inner: Compiled) -> PerEntry {
        PerEntry { column, domain, inner, cache: Mutex::new(Vec::new()) }
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let Some((keys, entries)) = &self.domain.coded(&batch.columns[self.column]) else { return self.inner.evaluate(batch) };
        let known = self.known(entries);
        let Some(results) = known.results else { return self.inner.evaluate(batch) };
        if *results.data_type() == Arrow::Utf8View && known.for_null.is_none() && results.null_count() == 0 {
            let keys = if known.with_null { without_nulls(keys, results.len() - 1) } else { keys.clone() };
            assert!(results.len() >= entries.len(), "an entry without a result");
            // SAFETY: each key is that of an entry or of the last result, and every entry has a result.
            return Ok(Evaluated::Array(Arc::new(unsafe { DictionaryArray::<UInt32Type>::new_unchecked(keys, results) })));
        }
        if let Some(truths) = results.as_boolean_opt().filter(|truths| truths.null_count() == 0 && known.for_null.is_none()) {
            let mut words = vec![u64::MAX; keys.len().div_ceil(64)];
            stoa_kernels::probe::bitset_probe(keys.values(), 0, &words_of(truths.values()), &mut words);
            return Ok(booleans(BooleanArray::new(bits_of(words, keys.len()), keys.nulls().cloned())));
        }
        let mut result = take(&results, keys, None)?;
        if let (Some(value), true) = (known.for_null, keys.null_count() > 0) {
            result = replaced(&result, is_null(keys)?.values(), &value)?;
        }
        Ok(Evaluated::Array(result))
    }

    fn known(&self, entries: &ArrayRef) -> Known {
        let mut cache = self.cache.lock();
        if let Some(at) = cache.iter().position(|k| std::ptr::addr_eq(k.entries.as_ptr(), Arc::as_ptr(entries))) {
            return cache[at].clone();
        }
        drop(cache);
        let for_null = self.over(new_null_array(&self.domain.data_type().to_arrow(), 1));
        let mark = Mark::here();
        // The cache is not charged to the query, so it keeps no large results.
        let results = self.over(entries.clone()).ok().filter(|_| for_null.is_ok() && mark.bytes() <= WORKING_MEMORY);
        let mut known = Known {
            entries: Arc::downgrade(entries),
            results,
            for_null: for_null.ok().filter(|v| v.is_valid(0)),
            with_null: false,
        };
        if let (Some(results), Some(for_null)) = (&known.results, &known.for_null)
            && *results.data_type() == Arrow::Utf8View
            && results.null_count() == 0
            && let Ok(all) = concat(&[results, for_null])
        {
            known = Known { results: Some(all), for_null: None, with_null: true, ..known };
        }
        cache = self.cache.lock();
        cache.retain(|known| known.entries.strong_count() > 0);
        if cache.len() >= REMEMBERED {
            cache.remove(0);
        }
        cache.push(known.clone());
        known
    }

    fn over(&self, entries: ArrayRef) -> Result<ArrayRef> {
        let rows = entries.len();
        let batch = Batch { columns: vec![entries; self.column + 1], rows };
        let value = self.inner.evaluate(&batch)?.into_array(rows)?;
        crate::batch::canonical(&value, self.inner.ty)
    }
}

/// Keys with a code in the place of NULL.
fn without_nulls(keys: &UInt32Array, code: usize) -> UInt32Array {
    if keys.null_count() == 0 {
        return keys.clone();
    }
    or_else(keys.values(), keys.nulls(), code as u32).into_owned().into()
}

/// Whether two dictionaries are one object.
pub(crate) fn same(a: &ArrayRef, b: &ArrayRef) -> bool {
    std::ptr::addr_eq(Arc::as_ptr(a), Arc::as_ptr(b))
}

impl fmt::Debug for PerEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PerEntry").field("column", &self.column).field("inner", &self.inner).finish_non_exhaustive()
    }
}
