//! Radix partitioning: rows in parts by the lowest bits of their hashes, and shares of a part by further bits.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, DictionaryArray, UInt32Array, make_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, UInt32Type};
use stoa_functions::masks::{flags_of, passing};

use crate::batch::codes::is_coded;
use crate::batch::columns::{SameCodes, gather};
use crate::context::disk::Stored;
use crate::{Batch, QueryContext, Result};

/// Parts, by the lowest bits of the hash.
pub(crate) const PARTS: usize = 64;
/// The part of a hash.
pub(crate) fn part_of(hash: u64) -> usize {
    hash as usize & (PARTS - 1)
}

/// A share of a part, by further bits of the hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub bits: u32,
    value: u64,
}

/// Bits of the smallest shares.
const MOST_BITS: u32 = 16;

impl Share {
    pub fn has(self, hash: u64) -> bool {
        (hash / PARTS as u64) & ((1 << self.bits) - 1) == self.value
    }

    /// Whether it can be cut into smaller ones.
    pub fn is_divisible(self) -> bool {
        self.bits < MOST_BITS
    }

    pub fn divided(self) -> impl Iterator<Item = Share> {
        (0..4).map(move |n| Share { bits: self.bits + 2, value: self.value | n << self.bits })
    }

    /// The rows with these hashes that it has; `None` if these are all.
    pub fn rows(self, hashes: &[u64]) -> Option<UInt32Array> {
        let rows = || hashes.iter().enumerate().filter(|(_, hash)| self.has(**hash)).map(|(row, _)| row as u32);
        (self.bits > 0).then(|| UInt32Array::from_iter_values(rows()))
    }
}

/// Where rows go so that those of each part are together: a counting sort. Columns are read in order and written at the end of each
/// part, where a gather would pass over all of a column for every part.
pub(crate) struct Scatter {
    /// The new place of each row: a permutation.
    places: Vec<u32>,
    /// The places of each part.
    pub parts: Vec<Range<usize>>,
}

impl Scatter {
    /// Of rows with these hashes, which come in pieces.
    pub fn new<'a>(hashes: impl Iterator<Item = &'a [u64]>) -> Scatter {
        let (mut places, mut next) = (Vec::new(), [0u32; PARTS]);
        hashes.for_each(|hashes| places.extend(hashes.iter().map(|hash| part_of(*hash) as u32)));
        assert!(u32::try_from(places.len()).is_ok(), "rows of one batch");
        places.iter().for_each(|part| next[*part as usize % PARTS] += 1);
        let (mut parts, mut start) = (Vec::with_capacity(PARTS), 0);
        for next in &mut next {
            start += std::mem::replace(next, start);
            parts.push(*next as usize..start as usize);
        }
        for place in &mut places {
            let next = &mut next[*place as usize % PARTS];
            (*place, *next) = (*next, *next + 1);
        }
        Scatter { places, parts }
    }

    /// The values of all rows at their new places.
    pub fn values<'a, T: Copy + 'a>(&self, pieces: impl IntoIterator<Item = &'a [T]>) -> Vec<T> {
        let (mut out, mut left) = (Vec::with_capacity(self.places.len()), self.places.as_slice());
        let room = out.spare_capacity_mut();
        for values in pieces {
            values.iter().zip(left).for_each(|(value, place)| _ = room[*place as usize].write(*value));
            left = &left[values.len()..];
        }
        assert!(left.is_empty(), "a value for each row");
        // SAFETY: a value was written to each of the places, which are a permutation of the rows.
        unsafe { out.set_len(self.places.len()) };
        out
    }

    /// The same of bits.
    fn bits(&self, bits: &BooleanBuffer) -> BooleanBuffer {
        passing(&self.values([&flags_of(bits)[..]]), |flag| flag != 0)
    }

    /// The same of a column.
    pub fn column(&self, column: &ArrayRef) -> Result<ArrayRef> {
        fn moved<T: ArrowNativeType>(scatter: &Scatter, data: &ArrayData) -> Buffer {
            Buffer::from_vec(scatter.values([&data.buffer::<T>(0)[..data.len()]]))
        }
        let data = column.to_data();
        let first = match (data.data_type(), data.data_type().primitive_width()) {
            (Arrow::Null, _) => return Ok(column.clone()),
            (Arrow::Utf8View | Arrow::BinaryView | Arrow::Decimal128(..), _) => moved::<i128>(self, &data),
            (_, Some(8)) => moved::<u64>(self, &data),
            (_, width) if width == Some(4) || is_coded(column) => moved::<u32>(self, &data),
            (_, Some(2)) => moved::<u16>(self, &data),
            (_, Some(1)) => moved::<u8>(self, &data),
            _ => return gather(column, &self.values([&(0..data.len() as u32).collect::<Vec<_>>()[..]]).into()),
        };
        let nulls = column.nulls().map(|nulls| NullBuffer::new(self.bits(nulls.inner())));
        if let Some(coded) = column.as_dictionary_opt::<UInt32Type>() {
            return Ok(Arc::new(DictionaryArray::try_new(UInt32Array::new(first.into(), nulls), coded.values().clone())?));
        }
        let buffers = [first].into_iter().chain(data.buffers()[1..].iter().cloned()).collect();
        // SAFETY: the values or views are those of a valid array in another order, with the same further buffers.
        Ok(make_array(unsafe { data.into_builder().offset(0).buffers(buffers).nulls(nulls).build_unchecked() }))
    }

    /// The same of a batch.
    pub fn batch(&self, batch: &Batch) -> Result<Batch> {
        let mut codes = SameCodes::default();
        let columns = batch.columns.iter().map(|column| codes.column(column, |column| self.column(column)));
        Ok(Batch { columns: columns.collect::<Result<_>>()?, rows: batch.rows })
    }
}

/// Writes rows to disk, those of each part by themselves.
pub(crate) fn store_by_part(
    ctx: &QueryContext,
    rows: &Batch,
    hashes: &[u64],
    mut stored: impl FnMut(usize, Stored),
) -> Result<()> {
    let scatter = Scatter::new([hashes].into_iter());
    let rows = scatter.batch(rows)?;
    let file = ctx.file()?;
    for (part, range) in scatter.parts.into_iter().enumerate().filter(|(_, range)| !range.is_empty()) {
        ctx.cancel.check()?;
        stored(part, file.store(&rows.slice(range.start, range.len()).columns, range.len())?);
    }
    Ok(())
}
