//! Rows on their way to a part: their keys encoded, and what the slots take in of them.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, UInt32Array, UInt64Array};
use arrow::buffer::ScalarBuffer;
use arrow::compute::take;
use arrow::datatypes::UInt64Type;
use stoa_kernels::prefetch;
use stoa_plan::DataType;

use super::GroupedAggregation;
use super::inputs::Inputs;
use super::keys::{KeyFormat, KeyRows};
use crate::batch::columns::{concat_arrays, gather, own_bytes};
use crate::operators::radix::Scatter;
use crate::{Batch, Error, Result};

/// Some rows.
#[derive(Clone, Debug)]
pub(super) struct EncodedRows {
    pub(super) rows: usize,
    pub(super) keys: KeyRows,
    /// If the format of the keys keeps them.
    pub(super) hashes: Option<ScalarBuffer<u64>>,
    pub(super) inputs: Inputs,
}

fn cut_off() -> Error {
    Error::Internal("rows of another aggregation".into())
}

impl EncodedRows {
    /// All rows of several batches, one behind the other or scattered; `types` are those of the inputs.
    pub(super) fn joined(batches: &[EncodedRows], types: &[DataType], scatter: Option<&Scatter>) -> Result<EncodedRows> {
        let first = batches.first().ok_or_else(cut_off)?;
        let words = |of: &dyn Fn(&EncodedRows) -> &[u64]| -> ScalarBuffer<u64> {
            let pieces: Vec<&[u64]> = batches.iter().map(of).collect();
            scatter.map_or_else(|| pieces.concat(), |scatter| scatter.values(pieces.iter().copied())).into()
        };
        let arrays = |of: &dyn Fn(&EncodedRows) -> ArrayRef, ty: DataType| {
            let all = concat_arrays(&batches.iter().map(of).collect::<Vec<_>>(), ty)?;
            scatter.map_or_else(|| Ok(all.clone()), |scatter| scatter.column(&all))
        };
        let texts = (0..first.keys.texts.len()).map(|i| arrays(&|batch| batch.keys.texts[i].clone(), DataType::Utf8));
        let computed = types.iter().enumerate().map(|(i, ty)| arrays(&|batch| batch.inputs.computed[i].clone(), *ty));
        let mask = |i: usize| Ok(arrays(&|batch| Arc::new(batch.inputs.masks[i].clone()), DataType::Bool)?.as_boolean().clone());
        Ok(EncodedRows {
            rows: batches.iter().map(|batch| batch.rows).sum(),
            keys: KeyRows {
                words: (0..first.keys.words.len()).map(|i| words(&|batch| &batch.keys.words[i])).collect(),
                texts: texts.collect::<Result<_>>()?,
            },
            hashes: first.hashes.is_some().then(|| words(&|batch| batch.hashes.as_deref().unwrap_or_default())),
            inputs: Inputs {
                computed: computed.collect::<Result<_>>()?,
                masks: (0..first.inputs.masks.len()).map(mask).collect::<Result<_>>()?,
            },
        })
    }

    /// The hashes of the keys, which are in this format.
    pub(super) fn hashes(&self, format: &KeyFormat) -> Result<ScalarBuffer<u64>> {
        self.hashes.clone().map_or_else(|| Ok(format.hashes(&self.keys, self.rows)?.into()), Ok)
    }

    pub(super) fn gather(&self, order: &UInt32Array) -> Result<EncodedRows> {
        let words = |word: &ScalarBuffer<u64>| order.values().iter().map(|row| word[*row as usize]).collect();
        let arrays = |arrays: &[ArrayRef]| arrays.iter().map(|array| gather(array, order)).collect::<Result<Vec<_>>>();
        let mask = |mask: &BooleanArray| Ok(take(mask, order, None)?.as_boolean().clone());
        Ok(EncodedRows {
            rows: order.len(),
            keys: self.keys.gather(order)?,
            hashes: self.hashes.as_ref().map(words),
            inputs: Inputs {
                computed: arrays(&self.inputs.computed)?,
                masks: self.inputs.masks.iter().map(mask).collect::<Result<_>>()?,
            },
        })
    }

    pub(super) fn slice(&self, start: usize, rows: usize) -> EncodedRows {
        let sliced = |arrays: &[ArrayRef]| arrays.iter().map(|array| array.slice(start, rows)).collect();
        let masks = self.inputs.masks.iter().map(|mask| mask.slice(start, rows)).collect();
        EncodedRows {
            rows,
            keys: self.keys.slice(start, rows),
            hashes: self.hashes.as_ref().map(|hashes| hashes.slice(start, rows)),
            inputs: Inputs { computed: sliced(&self.inputs.computed), masks },
        }
    }

    /// Prefetches the start of each column. A partition's pieces are too short for the hardware prefetcher to get ahead.
    pub(super) fn prefetch(&self) {
        const MOST_LINES: usize = 256;
        let lines = |bytes: &[u8]| bytes.chunks(64).take(MOST_LINES).for_each(|line| prefetch::address(line.as_ptr()));
        self.keys.words.iter().chain(&self.hashes).for_each(|word| lines(word.inner()));
        self.keys.texts.iter().filter_map(AsArray::as_string_view_opt).for_each(|text| lines(text.views().inner()));
        for input in self.inputs.computed.iter().filter(|input| input.data_type().is_primitive()) {
            input.to_data().buffers().iter().for_each(|values| lines(values));
        }
    }

    /// Bytes that it holds.
    pub(super) fn bytes(&self) -> usize {
        let arrays = self.keys.texts.iter().chain(&self.inputs.computed).map(own_bytes).sum::<usize>();
        self.rows * 8 * (self.keys.words.len() + usize::from(self.hashes.is_some()))
            + arrays
            + self.inputs.masks.len() * self.rows / 8
    }

    /// As columns: words, hashes, strings, inputs, masks.
    pub(super) fn columns(&self) -> Vec<ArrayRef> {
        let words = self.keys.words.iter().chain(&self.hashes);
        let mut columns: Vec<ArrayRef> = words.map(|word| Arc::new(UInt64Array::new(word.clone(), None)) as ArrayRef).collect();
        columns.extend(self.keys.texts.iter().chain(&self.inputs.computed).cloned());
        columns.extend(self.inputs.masks.iter().map(|mask| Arc::new(mask.clone()) as ArrayRef));
        columns
    }

    /// The opposite of [`EncodedRows::columns`].
    pub(super) fn of(batch: &Batch, plan: &GroupedAggregation) -> Result<EncodedRows> {
        let ((words, texts), hashed) = (plan.format.sizes(), plan.format.keeps_hashes());
        let word = |column: &ArrayRef| column.as_primitive_opt::<UInt64Type>().map(|word| word.values().clone());
        let masks = texts + plan.input_types.len();
        let (encoded, arrays) = batch
            .columns
            .split_at_checked(words + usize::from(hashed))
            .filter(|(_, rest)| rest.len() >= masks)
            .ok_or_else(cut_off)?;
        let mut words = encoded.iter().map(|column| word(column).ok_or_else(cut_off)).collect::<Result<Vec<_>>>()?;
        let hashes = words.pop_if(|_| hashed);
        Ok(EncodedRows {
            rows: batch.rows,
            keys: KeyRows { words, texts: arrays[..texts].to_vec() },
            hashes,
            inputs: Inputs {
                computed: arrays[texts..masks].to_vec(),
                masks: arrays[masks..].iter().map(|mask| mask.as_boolean().clone()).collect(),
            },
        })
    }
}
