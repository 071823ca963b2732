//! Expressions over one string column, once per dictionary entry.

use std::fmt;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, DictionaryArray, UInt32Array, new_null_array};
use arrow::compute::{concat, is_null, take};
use arrow::datatypes::{DataType as Arrow, UInt32Type};
use parking_lot::Mutex;
use stoa_functions::masks::{bits_of, or_else, replaced, words_of};
use stoa_plan::DataType;

use super::node::{Compiled, booleans};
use super::value::Evaluated;
use crate::{Batch, Result};

/// Wraps an expression that reads one string column only.
pub(crate) struct PerEntry {
    column: usize,
    inner: Compiled,
    cache: Mutex<Vec<Known>>,
}

/// The results for one dictionary.
#[derive(Clone)]
struct Known {
    entries: ArrayRef,
    /// One per entry; `None` if the expression fails for some entry, which rows may not hold.
    results: Option<ArrayRef>,
    /// For NULL.
    for_null: Option<ArrayRef>,
    /// Whether the results are texts behind the last of which is the one for NULL.
    with_null: bool,
}

/// Dictionaries remembered.
const REMEMBERED: usize = 32;

impl PerEntry {
    pub(crate) fn new(column: usize, inner: Compiled) -> PerEntry {
        PerEntry { column, inner, cache: Mutex::new(Vec::new()) }
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let array = &batch.columns[self.column];
        let Some(dictionary) = array.as_dictionary_opt::<UInt32Type>() else { return self.inner.evaluate(batch) };
        let known = self.known(dictionary.values());
        let Some(results) = known.results else { return self.inner.evaluate(batch) };
        let keys = dictionary.keys();
        if *results.data_type() == Arrow::Utf8View && known.for_null.is_none() && results.null_count() == 0 {
            let keys = if known.with_null { without_nulls(keys, results.len() - 1) } else { keys.clone() };
            return Ok(Evaluated::Array(Arc::new(DictionaryArray::<UInt32Type>::new(keys, results))));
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
        if let Some(at) = cache.iter().position(|k| same(&k.entries, entries)) {
            return cache[at].clone();
        }
        drop(cache);
        let mut known = Known {
            entries: entries.clone(),
            results: self.over(entries.clone()).ok(),
            for_null: self.over(new_null_array(&DataType::Utf8.to_arrow(), 1)).ok().filter(|v| v.is_valid(0)),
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
