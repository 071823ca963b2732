//! Restricts the work of a sort to the rows between OFFSET and LIMIT.

use std::ops::Range;

use rayon::iter::{IntoParallelIterator, ParallelIterator};
use rayon::slice::ParallelSlice;
use stoa_functions::masks::bits_of;

use super::order::{Prefixed, RUN};
use crate::batch::columns::filter_batch;
use crate::{Batch, CancelToken, Result};

const SAMPLES: usize = 4096;
/// Four standard deviations of the median's position in the sample.
const MARGIN: usize = 128;

/// Drops most rows whose sorted positions are outside `page`, by two words from a sample. Returns the number dropped before the page.
/// If the sample was misleading, nothing is dropped.
pub(super) fn narrow(rows: &mut Vec<Prefixed>, page: &Range<usize>, cancel: &CancelToken) -> Result<usize> {
    let (count, step) = (rows.len(), rows.len() / SAMPLES);
    let page = page.start.min(count)..page.end.min(count);
    if count <= RUN || page.len() > count / 2 {
        return Ok(0);
    }
    // Irregular steps, because data may be periodic.
    let mut sample: Vec<u64> = (0..SAMPLES).map(|at| rows[at * count / SAMPLES + ((at * 0x9e37_79b9) >> 16) % step].0).collect();
    sample.sort_unstable();
    let low = (page.start * SAMPLES / count).checked_sub(MARGIN).map_or(0, |at| sample[at]);
    let high = sample.get(page.end * SAMPLES / count + MARGIN).map_or(u64::MAX, |word| *word);
    let pieces = rows.par_chunks(RUN).map(|rows| {
        cancel.check()?;
        let inside: Vec<Prefixed> = rows.iter().filter(|row| row.0.wrapping_sub(low) <= high - low).copied().collect();
        Ok((rows.iter().filter(|row| row.0 < low).count(), inside))
    });
    let pieces = pieces.collect::<Result<Vec<_>>>()?;
    let before: usize = pieces.iter().map(|piece| piece.0).sum();
    if before > page.start || before + pieces.iter().map(|piece| piece.1.len()).sum::<usize>() < page.end {
        return Ok(0);
    }
    rows.clear();
    pieces.iter().for_each(|piece| rows.extend_from_slice(&piece.1));
    Ok(before)
}

/// Keeps the positions in `page` of the concatenated parts.
pub(crate) fn trim(parts: &mut Vec<Vec<u32>>, page: &Range<usize>) {
    let mut end = 0;
    parts.retain_mut(|part| {
        let start = end;
        end += part.len();
        part.truncate(page.end.saturating_sub(start));
        part.drain(..page.start.saturating_sub(start).min(part.len()));
        !part.is_empty()
    });
}

/// If the parts list few rows of the batches, drops the others and renumbers the parts. This saves concatenating unused rows.
pub(crate) fn drop_unlisted(batches: Vec<Batch>, parts: &mut [Vec<u32>], cancel: &CancelToken) -> Result<Vec<Batch>> {
    let rows: usize = batches.iter().map(|batch| batch.rows).sum();
    if rows <= RUN || parts.iter().map(Vec::len).sum::<usize>() > rows / 3 {
        return Ok(batches);
    }
    let mut listed = vec![0u64; rows.div_ceil(64)];
    parts.iter().flatten().for_each(|row| listed[*row as usize / 64] |= 1 << (row % 64));
    let before: Vec<u32> = listed.iter().scan(0u32, |sum, word| Some(std::mem::replace(sum, *sum + word.count_ones()))).collect();
    for row in parts.iter_mut().flatten() {
        let word = *row as usize / 64;
        *row = before[word] + (listed[word] & !(u64::MAX << (*row % 64))).count_ones();
    }
    let (listed, mut start, mut used) = (bits_of(listed, rows), 0, vec![]);
    for batch in batches {
        let own = listed.slice(start, batch.rows);
        start += batch.rows;
        used.extend((own.count_set_bits() > 0).then_some((batch, own)));
    }
    used.into_par_iter().map(|(batch, own)| cancel.check().and_then(|()| filter_batch(&batch, &own.into()))).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{AsArray, UInt32Array};
    use arrow::datatypes::UInt32Type;

    use super::*;

    #[test]
    fn a_page_has_the_rows_of_a_full_sort() {
        let (count, cancel) = (RUN + 7000, CancelToken::default());
        let numbers = Batch { columns: vec![Arc::new(UInt32Array::from_iter_values(0..count as u32))], rows: count };
        for values in [7, 100_003] {
            let all: Vec<Prefixed> = (0..count as u32).map(|row| (u64::from(row).pow(2) % 100_003 % values, row)).collect();
            let mut sorted = all.clone();
            sorted.sort_unstable();
            for page in [0..10, 20_000..23_000, count - 5..usize::MAX, count + 1..count + 9] {
                let mut rows = all.clone();
                let before = narrow(&mut rows, &page, &cancel).unwrap();
                assert!(rows.len() < count / 2, "{page:?}");
                rows.sort_unstable();
                let mut parts: Vec<Vec<u32>> = rows.chunks(999).map(|rows| rows.iter().map(|row| row.1).collect()).collect();
                trim(&mut parts, &(page.start - before..page.end - before));
                let batches = vec![numbers.slice(0, 77), numbers.slice(77, count - 77)];
                let kept = drop_unlisted(batches, &mut parts, &cancel).unwrap();
                let kept: Vec<u32> =
                    kept.iter().flat_map(|b| b.columns[0].as_primitive::<UInt32Type>().values().to_vec()).collect();
                let expected = sorted.iter().take(page.end).skip(page.start).map(|row| row.1);
                assert_eq!(kept.len(), expected.len());
                assert!(parts.iter().flatten().map(|row| kept[*row as usize]).eq(expected), "{page:?}");
            }
        }
    }
}
