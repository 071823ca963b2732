//! Radix partitioning: rows in parts by the lowest bits of their hashes, and shares of a part by further bits.
//!
//! An oversized part is split into shares. Small shares are spilled again, so that each need not read the whole part.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, DictionaryArray, UInt32Array, make_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow::compute::concat;
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, UInt32Type};
use stoa_functions::masks::{flags_of, passing, rows_of};
use stoa_kernels::{elementwise, prefetch};

use crate::batch::codes::is_coded;
use crate::batch::columns::{SameCodes, gather, gather_batch, own_bytes};
use crate::context::disk::Stored;
use crate::context::piece::compact;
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
/// Bits of the shares whose rows are written again. A share that is still too large below them is mostly one key, which no copy divides.
const REWRITTEN: RangeInclusive<u32> = 2..=6;

impl Share {
    pub fn has(self, hash: u64) -> bool {
        (hash / PARTS as u64) & ((1 << self.bits) - 1) == self.value
    }

    /// Whether it can be cut into smaller ones.
    pub fn is_divisible(self) -> bool {
        self.bits < MOST_BITS
    }

    /// The rows with these hashes that it has; `None` if these are all.
    pub fn rows(self, hashes: &[u64]) -> Option<UInt32Array> {
        let own = (self.bits > 0).then(|| passing(hashes, |hash| self.has(hash)))?;
        (own.count_set_bits() < hashes.len()).then(|| rows_of(&own).into())
    }

    /// Has `work` take this share of some `rows`, or its quarters where that gives `None`, and so on; false once `work` gives that. Each
    /// quarter reads all of the rows, so that those of a smaller share are written again by `rewrite`: the cost grows with the depth.
    pub fn each<T>(
        self,
        rows: &T,
        work: &mut dyn FnMut(Share, &T) -> Result<Option<bool>>,
        rewrite: &dyn Fn(Share, &T) -> Result<T>,
    ) -> Result<bool> {
        if let Some(more) = work(self, rows)? {
            return Ok(more);
        }
        let own = REWRITTEN.contains(&self.bits).then(|| rewrite(self, rows)).transpose()?;
        for quarter in 0..4 {
            let share = Share { bits: self.bits + 2, value: self.value | quarter << self.bits };
            if !share.each(own.as_ref().unwrap_or(rows), work, rewrite)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Its rows among some batches, which `store` keeps in pieces of a size that is worth a write.
    pub fn rewritten<S>(
        self,
        ctx: &QueryContext,
        batches: impl Iterator<Item = Result<Batch>>,
        hashes: impl Fn(&Batch) -> Result<ScalarBuffer<u64>>,
        store: impl Fn(&Batch) -> Result<S>,
    ) -> Result<Vec<S>> {
        let (mut stored, mut waiting, mut bytes) = (vec![], Vec::<Batch>::new(), 0);
        let mut flush = |waiting: Vec<Batch>| {
            let Some(first) = waiting.first() else { return Ok(()) };
            let column = |at: usize| Ok(concat(&waiting.iter().map(|batch| &*batch.columns[at]).collect::<Vec<_>>())?);
            let columns = (0..first.columns.len()).map(column).collect::<Result<_>>()?;
            store(&Batch { columns, rows: waiting.iter().map(|batch| batch.rows).sum() }).map(|piece| stored.push(piece))
        };
        for batch in batches {
            ctx.cancel.check()?;
            let batch = batch?;
            let own = self.rows(&hashes(&batch)?).map_or_else(|| Ok(batch.clone()), |rows| gather_batch(&batch, &rows))?;
            let columns: Vec<ArrayRef> = own.columns.iter().map(compact).collect::<Result<_>>()?;
            // Decimals of one column may have 64 bits in some batches and 128 in others.
            let differs = |last: &Batch| last.columns.iter().zip(&columns).any(|(a, b)| a.data_type() != b.data_type());
            if bytes >= ctx.piece() || waiting.last().is_some_and(differs) {
                flush(std::mem::take(&mut waiting))?;
                bytes = 0;
            }
            bytes += columns.iter().map(own_bytes).sum::<usize>();
            waiting.push(Batch { columns, rows: own.rows });
        }
        flush(waiting)?;
        Ok(stored)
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

/// The parts of rows.
#[derive(Debug, Default)]
pub(crate) struct Ranks {
    parts: Vec<u8>,
}

impl Ranks {
    /// Adds rows with these hashes.
    pub fn extend(&mut self, hashes: &[u64]) {
        assert!(u32::try_from(self.len() + hashes.len()).is_ok(), "rows of one batch");
        self.parts.extend(elementwise::map(hashes, |hash| part_of(hash) as u8));
    }

    /// Number of rows.
    pub fn len(&self) -> usize {
        self.parts.len()
    }

    /// Where the rows go.
    pub fn scatter(self) -> Scatter {
        // Each quarter of the rows has its own counters, so that consecutive increments rarely wait for each other.
        let (parts, quarter) = (self.parts.as_slice(), self.len() / 4);
        let mut next = [[0u32; PARTS]; 4];
        interleaved(parts, quarter, |lane, _, part| next[lane][part] += 1);
        let (mut end, mut ranges) = (0, Vec::with_capacity(PARTS));
        for part in 0..PARTS {
            let start = end;
            next.iter_mut().for_each(|counts| end += std::mem::replace(&mut counts[part], end));
            ranges.push(start as usize..end as usize);
        }
        let mut places = vec![0; parts.len()];
        interleaved(parts, quarter, |lane, row, part| {
            places[row] = next[lane][part];
            next[lane][part] += 1;
        });
        Scatter { places, parts: ranges }
    }
}

/// Visits the four quarters of the rows in turns, with the quarter, the row and its part. The last quarter includes the remainder.
#[inline(always)]
fn interleaved(parts: &[u8], quarter: usize, mut visit: impl FnMut(usize, usize, usize)) {
    let lanes: [&[u8]; 4] = std::array::from_fn(|lane| &parts[lane * quarter..][..quarter]);
    for at in 0..quarter {
        for (lane, parts) in lanes.iter().enumerate() {
            visit(lane, lane * quarter + at, usize::from(parts[at]) % PARTS);
        }
    }
    (4 * quarter..parts.len()).for_each(|row| visit(3, row, usize::from(parts[row]) % PARTS));
}

impl Scatter {
    /// Of rows with these hashes.
    pub fn new(hashes: &[u64]) -> Scatter {
        let mut ranks = Ranks::default();
        ranks.extend(hashes);
        ranks.scatter()
    }

    /// The values of all rows at their new places.
    pub fn values<'a, T: Copy + 'a>(&self, pieces: impl IntoIterator<Item = &'a [T]>) -> Vec<T> {
        let (mut out, mut left) = (Vec::<T>::with_capacity(self.places.len()), self.places.as_slice());
        let room = out.spare_capacity_mut();
        for values in pieces {
            for (value, place) in values.iter().zip(left) {
                // The processor does not prefetch for so many streams.
                let written = room[*place as usize].write(*value);
                prefetch::address(std::ptr::from_mut(written).cast_const().wrapping_byte_add(64));
            }
            left = &left[values.len()..];
        }
        assert!(left.is_empty(), "a value for each row");
        // SAFETY: the places are a permutation, and each was written.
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
    scatter: &Scatter,
    mut stored: impl FnMut(usize, Stored),
) -> Result<()> {
    let rows = if scatter.places.is_sorted() { rows.clone() } else { scatter.batch(rows)? };
    let filled = || scatter.parts.iter().enumerate().filter(|(_, range)| !range.is_empty());
    let pieces = filled().map(|(_, range)| ctx.cancel.check().map(|()| rows.slice(range.start, range.len())));
    filled().zip(ctx.file()?.store_each(pieces)?).for_each(|((part, _), piece)| stored(part, piece));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use arrow::array::{StringViewArray, UInt64Array};
    use arrow::datatypes::UInt64Type;

    use super::*;
    use crate::{CancelToken, MemoryBudget, Settings};

    /// Rows of one part: a string of each, and its hash.
    fn rows(numbers: Range<u64>) -> Batch {
        let strings = StringViewArray::from_iter_values(numbers.clone().map(|n| format!("the string of row {n}")));
        let hashes = UInt64Array::from_iter_values(numbers.map(|n| n * PARTS as u64));
        Batch { rows: hashes.len(), columns: vec![Arc::new(strings), Arc::new(hashes)] }
    }

    fn hashes(rows: &Batch) -> Result<ScalarBuffer<u64>> {
        Ok(rows.columns[1].as_primitive::<UInt64Type>().values().clone())
    }

    #[test]
    fn rows_go_to_their_parts_in_their_order() {
        let hashes: Vec<u64> = (0..1000).map(|row| row * row % 997).collect();
        let mut ranks = Ranks::default();
        hashes.chunks(300).for_each(|hashes| ranks.extend(hashes));
        let (scatter, numbers) = (ranks.scatter(), (0..1000).collect::<Vec<usize>>());
        let moved = scatter.values(numbers.chunks(7));
        for (part, range) in scatter.parts.iter().enumerate() {
            let own: Vec<usize> = numbers.iter().copied().filter(|row| part_of(hashes[*row]) == part).collect();
            assert_eq!(moved[range.clone()], own, "part {part}");
        }
    }

    #[test]
    fn a_part_of_many_shares_is_not_read_for_each() {
        const ROWS: u64 = 4096;
        let ctx =
            QueryContext { settings: Settings::default(), cancel: CancelToken::default(), memory: MemoryBudget::new(1 << 20) };
        let (read, mut found) = (Cell::new(0), vec![]);
        let load = |batch: &Batch| {
            read.set(read.get() + batch.rows);
            Ok(batch.clone())
        };
        let mut work = |share: Share, pieces: &Vec<Batch>| {
            if share.bits < 8 {
                return Ok(None);
            }
            for piece in pieces {
                let piece = load(piece)?;
                let hashes = hashes(&piece)?;
                let own = hashes.iter().zip(piece.columns[0].as_string_view()).filter(|(hash, _)| share.has(**hash));
                found.extend(own.map(|(hash, string)| (hash / PARTS as u64, string.unwrap().to_owned())));
            }
            Ok(Some(true))
        };
        let rewrite =
            |share: Share, pieces: &Vec<Batch>| share.rewritten(&ctx, pieces.iter().map(load), hashes, |own| Ok(own.clone()));
        assert!(Share::default().each(&vec![rows(0..1000), rows(1000..ROWS)], &mut work, &rewrite).unwrap());
        found.sort();
        assert_eq!(found, (0..ROWS).map(|n| (n, format!("the string of row {n}"))).collect::<Vec<_>>());
        // Four times on each of four levels, for 256 shares.
        assert_eq!(read.get(), 16 * ROWS as usize);
    }
}
